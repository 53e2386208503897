//! Reload hooks as the user writes them: one on each line, as `[PATTERN, … ->] ACTION`.

use std::{fmt::Display, str::FromStr};

use super::pattern::Pattern;
use crate::options::SignalTo;

/// What a reload hook does.
#[derive(Clone, Debug)]
pub enum Action {
    /// Posts to an address.
    Http(http::Uri),
    /// Sends a signal.
    Signal(SignalTo),
    /// Runs a program.
    Exec(String),
}

/// An action, and the files whose change causes it.
#[derive(Clone, Debug)]
pub struct ReloadHook {
    patterns: Vec<Pattern>,
    /// The action.
    pub action: Action,
}

impl ReloadHook {
    /// Whether a change of this file causes the action.
    #[must_use]
    pub fn selects(&self, config: &str, path: &str) -> bool {
        self.patterns
            .iter()
            .any(|pattern| pattern.matches(config, path))
    }

    /// Returns the configs that the patterns name.
    pub fn configs(&self) -> impl Iterator<Item = &str> {
        self.patterns.iter().filter_map(Pattern::config)
    }
}

/// The hooks in the value of one option.
#[derive(Clone, Debug)]
pub struct ReloadHooks(pub Vec<ReloadHook>);

impl ReloadHooks {
    /// Returns the parser of an option whose actions are of one kind.
    pub fn parser<T: FromStr<Err: Display>>(
        kind: fn(T) -> Action,
    ) -> impl Fn(&str) -> Result<Self, String> + Clone {
        move |text| {
            let mut hooks = Vec::new();
            for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
                // After the path of a program, an arrow is an argument.
                let parts = line.split_once(" -> ").filter(|_| !line.starts_with('/'));
                let (patterns, action) = parts.unwrap_or(("*", line));
                let patterns = patterns.split(',').map(|pattern| pattern.trim().parse());
                let action = action.trim().parse::<T>();
                hooks.push(ReloadHook {
                    patterns: patterns.collect::<Result<_, _>>()?,
                    action: kind(action.map_err(|error| error.to_string())?),
                });
            }
            Ok(Self(hooks))
        }
    }
}
