//! The tests of `make chart-check`.

mod aliases;
mod content;
mod delivery;
mod install;
mod protection;
mod release;
mod requirements;
mod restore;
mod small;
mod toggles;
mod values;
