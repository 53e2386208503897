//! A repeated key or section is written at the place of the first. This finds the lines for which
//! that matters: MariaDB reads several sections and included files in order, and the last one wins.

use std::{collections::HashMap, mem};

use super::{is_include, name_of};
use crate::{Position, parse::ParseError};

const MOVES: &str = "repeats a key or a section, so it is written before an earlier line that may set \
    the same option; move it there, or remove one of them";

/// A line that was read.
struct Seen {
    line: usize,
    section: Option<String>,
    key: String,
}

/// The lines so far.
#[derive(Default)]
pub struct Order {
    section: Option<String>,
    /// The number of lines before the first section of each name.
    starts: HashMap<Option<String>, usize>,
    /// The first line of each key since the last header.
    firsts: HashMap<String, usize>,
    /// The last line of each option.
    options: HashMap<String, Seen>,
    include: Option<Seen>,
    lines: usize,
}

impl Order {
    /// Notes a header.
    pub fn begin(&mut self, section: &str) {
        self.section = Some(section.to_owned());
        self.starts
            .entry(self.section.clone())
            .or_insert(self.lines);
        self.firsts = HashMap::new();
    }

    /// Notes a key, and returns the doubt about its move.
    pub fn add(&mut self, key: &str, at: Position) -> Result<Option<&'static str>, ParseError> {
        self.lines += 1;
        let start = self.starts.get(&self.section).copied().unwrap_or_default();
        let first = *self.firsts.entry(key.to_owned()).or_insert(self.lines);
        let is_passed = |other: &Seen| other.section != self.section && other.line > start;
        if self.include.as_ref().is_some_and(is_passed) {
            let reason = "its section is repeated after an include, and would be written before \
                          it; join the sections";
            return Err(ParseError::new(at, reason));
        }
        let seen = Seen {
            line: self.lines,
            section: self.section.clone(),
            key: key.to_owned(),
        };
        if is_include(key) {
            // The included file may set any option.
            let passes = mem::take(&mut self.options).values().any(is_passed);
            self.include = Some(seen);
            return Ok(passes.then_some(MOVES));
        }
        let last = self.options.insert(option(key), seen);
        let passes = |last: Seen| is_passed(&last) || last.key != key && last.line > first;
        Ok(last.is_some_and(passes).then_some(MOVES))
    }
}

/// Returns one name for all spellings of an option.
fn option(key: &str) -> String {
    let name = name_of(key).to_lowercase().replace('_', "-");
    let prefixes = ["loose-", "skip-", "enable-", "disable-"].into_iter();
    let bare = prefixes.fold(name.as_str(), |name, start| name.trim_start_matches(start));
    // `plugin-load` discards what `plugin-load-add` has added.
    bare.trim_end_matches("-add").to_owned()
}
