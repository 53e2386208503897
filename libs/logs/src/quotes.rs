//! Keeps a few lines of a log, which show its owner why a change was stopped.

use std::{collections::VecDeque, fmt};

use crate::{entries::Entry, words::Words};

/// The most entries that are kept, and the most bytes of each.
const MAX_ENTRIES: usize = 6;
const MAX_BYTES: usize = 2048;

/// Lines of a log. They may have passwords.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Quotes(pub String);

impl fmt::Debug for Quotes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Quotes({} bytes)", self.0.len())
    }
}

impl Quotes {
    /// The first line of an entry and its last ones, which have the cause of a stack trace. No line
    /// is cut, because half of a password could not be found and hidden.
    pub(crate) fn of(entry: &Entry<'_>) -> Self {
        let mut statements = entry.statements();
        let choices = [statements.next().unwrap_or_default(), &entry.message];
        let first = choices.into_iter().find(|text| text.len() < MAX_BYTES);
        let first = first.unwrap_or("(a line that is too long to keep)");
        let mut room = MAX_BYTES - first.len();
        let mut rest: Vec<_> = statements.collect();
        rest.reverse();
        rest.retain(|line| {
            let left = room.checked_sub(line.len() + 1);
            room = left.unwrap_or(room);
            left.is_some()
        });
        let lines = [first].into_iter().chain(rest.into_iter().rev());
        Self(lines.flat_map(|line| [line, "\n"]).collect())
    }
}

impl<'a> FromIterator<&'a Self> for Quotes {
    fn from_iter<I: IntoIterator<Item = &'a Self>>(all: I) -> Self {
        Self(all.into_iter().map(|quotes| quotes.0.as_str()).collect())
    }
}

/// The newest entry of each of the last few kinds.
#[derive(Debug, Default)]
pub struct Newest(VecDeque<(Words, Quotes)>);

impl Newest {
    pub fn add(&mut self, entry: &Entry<'_>) {
        self.0.retain(|(words, _)| !words.are_like(entry.words));
        self.0.push_back((entry.words, Quotes::of(entry)));
        self.0.drain(..self.0.len().saturating_sub(MAX_ENTRIES));
    }

    pub fn quotes(&self, matters: impl Fn(Words) -> bool) -> Quotes {
        let mattering = self.0.iter().filter(|(words, _)| matters(*words));
        mattering.map(|(_, quotes)| quotes).collect()
    }
}
