//! Joins the lines of one event, such as an error and its stack trace.

use std::borrow::Cow;

use jiff::{SignedDuration, Timestamp};
use regex::regex;

use crate::{
    Ignored,
    formats::{Level, Line, is_probe, reports_failure, without_colours},
    words::Words,
};

/// How long after its first line an entry may go on.
const LONGEST_ENTRY: SignedDuration = SignedDuration::from_millis(50);

/// What an entry counts as.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// It has no level, and no word of failure.
    Unknown,
    /// It has a level below that of a warning.
    Routine,
    Warning,
    Error,
}

impl Class {
    pub const fn is_problem(self) -> bool {
        matches!(self, Self::Warning | Self::Error)
    }
}

/// One event.
pub struct Entry<'a> {
    /// When its first line was written, by the node's clock.
    pub at: Timestamp,
    pub class: Class,
    /// The HTTP status of the request that it reports.
    pub status: Option<u16>,
    pub words: Words,
    /// What its first line says.
    pub message: String,
    /// Its lines, without colours.
    pub lines: Vec<Cow<'a, str>>,
    /// The level that its first line names.
    level: Option<Level>,
}

impl Entry<'_> {
    fn begin(at: Timestamp, line: Line<'_>) -> Self {
        let class = match line.level {
            Some(Level::Error) => Class::Error,
            Some(Level::Warning) => Class::Warning,
            Some(Level::Info | Level::Debug) => Class::Routine,
            None if line.status.is_some() => Class::Routine,
            None if reports_failure(&line.message) => Class::Error,
            None => Class::Unknown,
        };
        Self {
            at,
            class,
            status: line.status,
            words: Words::of(&line.message),
            message: line.message.into_owned(),
            lines: Vec::new(),
            level: line.level,
        }
    }

    /// Whether a line without a level belongs to it. A trace that follows a line of the level debug
    /// is no error, since a higher log level would otherwise look like a flood.
    fn takes(&self, at: Timestamp) -> bool {
        let goes_on = self.class.is_problem() || self.level == Some(Level::Debug);
        goes_on && at.duration_since(self.at) <= LONGEST_ENTRY
    }

    /// Whether it may be a refusal. PostgreSQL logs those at the level of its ordinary lines.
    pub fn complains(&self) -> bool {
        self.class.is_problem()
            || (self.level == Some(Level::Info) && reports_failure(&self.message))
    }

    /// Its lines without the frames of stack traces.
    pub fn statements(&self) -> impl Iterator<Item = &str> {
        let lines = self.lines.iter().map(AsRef::as_ref);
        lines.filter(|line| !is_frame(line))
    }
}

/// Whether a line is empty or indented.
fn is_frame(text: &str) -> bool {
    text.chars().next().is_none_or(char::is_whitespace)
}

/// Whether a line begins with a time, or is an object of JSON. A program that buffers its output
/// writes many such lines at once.
fn has_own_start(text: &str) -> bool {
    regex!(r"^(?:\{|\[?[0-9])").is_match(text)
}

/// Splits a log with timestamps into whole lines. A limit of bytes may have cut the last one.
pub fn lines(log: &str) -> impl Iterator<Item = (Timestamp, &str)> {
    log.split_inclusive('\n').filter_map(|line| {
        let (time, text) = line.strip_suffix('\n')?.split_once(' ')?;
        Some((time.parse().ok()?, text.trim_end()))
    })
}

/// The entries of these lines, without those of probes and the ignored ones.
pub fn entries<'a>(lines: &[(Timestamp, &'a str)], ignored: &Ignored) -> Vec<Entry<'a>> {
    let mut all: Vec<Entry<'a>> = Vec::new();
    for &(at, text) in lines {
        let text = without_colours(text);
        let open = all.last_mut().filter(|last| last.takes(at));
        if is_frame(&text) {
            if let Some(open) = open {
                open.lines.push(text);
            }
            continue;
        }
        let line = Line::parse(&text);
        let is_bare = line.level.is_none() && line.status.is_none() && !has_own_start(&text);
        if let Some(open) = open.filter(|_| is_bare) {
            open.words = open.words.with(Words::of(&text));
            open.lines.push(text);
        } else {
            let mut entry = Entry::begin(at, line);
            entry.lines.push(text);
            all.push(entry);
        }
    }
    all.retain(|entry| {
        let is_left_out = |line: &Cow<'_, str>| is_probe(line) || ignored.matches(line);
        !entry.lines.iter().any(is_left_out) && !ignored.matches(&entry.message)
    });
    all
}
