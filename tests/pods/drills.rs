//! Bad and good changes to real applications, and what they cost a client. The tests run a few of
//! them. With the variable DRILLS, as in `make drills`, they run all that it selects.

mod recipes;
mod workloads;

use std::env;

/// The texts of DRILLS, which select the rows whose titles contain one of them.
struct Choice(String);

impl Choice {
    /// Returns the choice, or none without the variable.
    fn of_user() -> Option<Self> {
        let choice = Self(env::var("DRILLS").ok()?);
        let titles = [recipes::titles(), workloads::titles()].concat();
        let selects = titles.iter().any(|title| choice.has(title));
        assert!(selects, "DRILLS selects nothing");
        Some(choice)
    }

    fn has(&self, title: &str) -> bool {
        self.0.split(',').any(|text| title.contains(text))
    }
}
