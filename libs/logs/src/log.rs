//! Follows the log of one container, read by read.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use crate::{
    Ignored, Trouble,
    entries::{Class, Entry, entries, lines},
    quotes::Newest,
    refusals::Refusals,
    window::{Counts, INTERVAL, WINDOW, Window},
};

/// The most lines and bytes of a read.
const MAX_LINES: u32 = 1000;
const MAX_BYTES: u32 = 256 << 10;

/// The most bytes that are read right after a switch of files, where a single line matters.
const MAX_BYTES_AFTER_SWITCH: u32 = 1 << 20;

/// The part of a log that is wanted next, in the terms of the API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request {
    /// The time of the first line, in whole seconds.
    pub since_time: Timestamp,
    /// The most lines, counted from the end of the log.
    pub tail_lines: Option<u32>,
    /// The most bytes, counted from the first of those lines.
    pub limit_bytes: u32,
}

/// What is known of the last two minutes of a container's log.
#[derive(Debug)]
pub struct Log {
    /// The time of the first line that counts, by the node's clock.
    pub(crate) from: Timestamp,
    /// The same for the last one, if this is a part of the past.
    until: Option<Timestamp>,
    /// The time of the last line that was read, by the node's clock.
    cursor: Option<Timestamp>,
    /// The time of the last read, by the reader's clock.
    read_at: Option<Timestamp>,
    /// Whether the first read must have the first lines, and not the last ones.
    needs_start: bool,
    /// The counts, by the number of their interval on the reader's clock.
    intervals: BTreeMap<i64, Counts>,
    pub(crate) refusals: Refusals,
    pub(crate) errors: Newest,
    pub(crate) failed_requests: Newest,
}

impl Log {
    /// The log from this time on.
    #[must_use]
    pub fn since(from: Timestamp) -> Self {
        Self {
            from,
            until: None,
            cursor: None,
            read_at: None,
            needs_start: false,
            intervals: BTreeMap::new(),
            refusals: Refusals::default(),
            errors: Newest::default(),
            failed_requests: Newest::default(),
        }
    }

    /// The log of an application that has got new files at these paths.
    #[must_use]
    pub fn since_switch(switch: Timestamp, files: BTreeSet<String>) -> Self {
        Self {
            needs_start: true,
            refusals: Refusals::of(files),
            ..Self::since(switch)
        }
    }

    /// A part of the past, which one read completes.
    #[must_use]
    pub fn between(from: Timestamp, until: Timestamp) -> Self {
        Self {
            until: Some(until),
            needs_start: true,
            ..Self::since(from)
        }
    }

    /// What to read next; `None` if the log is complete.
    #[must_use]
    pub fn request(&self) -> Option<Request> {
        let is_first = self.read_at.is_none();
        let second = self.cursor.unwrap_or(self.from).as_second();
        let (tail_lines, limit_bytes) = match self.until {
            Some(_) if !is_first => return None,
            Some(_) => (None, MAX_BYTES),
            None if is_first && self.needs_start => (None, MAX_BYTES_AFTER_SWITCH),
            None => (Some(MAX_LINES), MAX_BYTES),
        };
        Some(Request {
            since_time: Timestamp::from_second(second).ok()?,
            tail_lines,
            limit_bytes,
        })
    }

    /// Adds the answer to [`Self::request`], which has a timestamp before each line.
    pub fn add(&mut self, answer: &[u8], now: Timestamp, ignored: &Ignored) {
        let Some(request) = self.request() else {
            return;
        };
        let answer = &answer[..answer.len().min(request.limit_bytes as usize)];
        let text = String::from_utf8_lossy(answer);
        let mut lines: Vec<_> = lines(&text).collect();
        let is_known = |at: Timestamp| at < self.from || Some(at) <= self.cursor;
        let is_too_late = |at: Timestamp| self.until.is_some_and(|until| at >= until);
        let lacks_end = answer.len() == request.limit_bytes as usize
            && !lines.last().is_some_and(|(at, _)| is_too_late(*at));
        let has_all_lines = (request.tail_lines).is_none_or(|most| lines.len() < most as usize);
        let lacks_start = request.tail_lines.is_some()
            && (lacks_end || !has_all_lines)
            && !lines.first().is_some_and(|(at, _)| is_known(*at));
        lines.retain(|(at, _)| !is_known(*at) && !is_too_late(*at));

        let times = || lines.iter().map(|(at, _)| *at);
        let span = times().min().zip(times().max());
        let skew = span.map_or_default(|(first, last)| self.skew(first, last, now));
        let on_own_clock = |at: Timestamp| at.checked_add(skew).unwrap_or(now);
        let start = match span {
            Some((first, _)) if lacks_start => on_own_clock(first),
            _ => self.read_at.unwrap_or(self.from),
        };
        let end = match span {
            Some((_, last)) if lacks_end => on_own_clock(last),
            None if lacks_end => start,
            _ => self.until.unwrap_or(now),
        };
        let newest = self.until.unwrap_or(now).as_second();
        let kept = newest - 2 * WINDOW..=newest;
        self.cover(start, end, *kept.start());
        for entry in entries(&lines, ignored) {
            self.refusals.add(&entry);
            let second = on_own_clock(entry.at).as_second().min(newest);
            if kept.contains(&second) {
                self.count(second, &entry);
            }
        }
        self.intervals = (self.intervals).split_off(&kept.start().div_euclid(INTERVAL));
        self.cursor = span.map(|(_, last)| last).or(self.cursor);
        self.read_at = Some(now);
    }

    /// What to add to the node's times, so that new lines fall between the last read and this one.
    fn skew(&self, first: Timestamp, last: Timestamp, now: Timestamp) -> SignedDuration {
        let behind = (self.read_at).map_or_default(|before| before.duration_since(first));
        behind
            .max(SignedDuration::ZERO)
            .min(now.duration_since(last))
    }

    /// Records that all lines of this time were read, as far as it is after the second `oldest`.
    fn cover(&mut self, start: Timestamp, end: Timestamp, oldest: i64) {
        let first = start.as_second().max(oldest).div_euclid(INTERVAL);
        for number in first..=end.as_second().div_euclid(INTERVAL) {
            let bound = |number: i64| SignedDuration::from_secs(number * INTERVAL);
            let from = start.as_duration().max(bound(number));
            let until = end.as_duration().min(bound(number + 1));
            let seconds = (until - from).as_secs_f64().max(0.0);
            self.intervals.entry(number).or_default().seconds += seconds;
        }
    }

    fn count(&mut self, second: i64, entry: &Entry<'_>) {
        let counts = self.intervals.entry(second.div_euclid(INTERVAL));
        (counts.or_default()).add((entry.class, entry.words), entry.status);
        if entry.class == Class::Error {
            self.errors.add(entry);
        } else if entry.status >= Some(400) {
            self.failed_requests.add(entry);
        }
    }

    /// The time of the last read.
    #[must_use]
    pub const fn read_at(&self) -> Option<Timestamp> {
        self.read_at
    }

    /// The intervals from one Unix second to another.
    pub(crate) fn window(&self, from: i64, until: i64) -> Window<'_> {
        Window::of(&self.intervals, from, until)
    }

    /// The last minute that was read.
    pub(crate) fn last_minute(&self) -> Window<'_> {
        let end = self.until.or(self.read_at).unwrap_or(self.from).as_second();
        self.window(end - WINDOW, end)
    }

    /// Compares the errors and failed requests of the last minute with their usual number. They
    /// last only if they go on after the Unix second `warm_at`.
    #[must_use]
    pub fn trouble(&self, warm_at: i64, usual: u32) -> Trouble {
        self.last_minute().trouble(warm_at, usual)
    }

    /// The digests of the lines that name a file, and that the files of this switch give.
    pub fn lines_of_load(&self, switch: Timestamp) -> impl Iterator<Item = &String> {
        let now = self.read_at.unwrap_or(switch);
        let all = self.refusals.all.iter();
        all.filter(move |line| line.follows_load(switch, now))
            .map(|line| &line.digest)
    }
}
