//! The account of each state, and the history of changes.
//!
//! The plugin and the dashboard print the accounts in `cli/tests/states`. To write them anew, run
//! `QUORATE_UPDATE=1 cargo test -p quorate-judge --lib account`.

mod history;
mod states;
mod story;
mod stuck;
