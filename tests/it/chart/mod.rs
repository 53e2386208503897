//! The tests of `make chart-check`.

mod content;
mod install;
mod release;
mod requirements;
mod toggles;
mod values;
