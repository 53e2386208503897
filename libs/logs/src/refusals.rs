//! Finds the errors and warnings that name a file of the config after a switch of files.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use regex::regex;

use crate::{
    Quotes,
    entries::Entry,
    words::{Words, digest},
};

/// How long after a switch a program may notice it. Some look at their file only every 30 s, and
/// add a random delay.
pub const REFUSAL_TIME: SignedDuration = SignedDuration::from_secs(45);

/// Lines that are closer together than this belong to one load.
const LOAD_TIME: SignedDuration = SignedDuration::from_millis(500);

/// How long a line must stay away, to show that the program does not repeat it.
const SILENCE: SignedDuration = SignedDuration::from_secs(10);

/// The most kinds that are kept, and the most times of each.
const MAX_KINDS: usize = 8;
const MAX_TIMES: usize = 8;

/// One kind of such lines.
#[derive(Debug)]
pub struct Refusal {
    pub digest: String,
    pub words: Words,
    /// The path that it names.
    pub file: String,
    pub quotes: Quotes,
    /// When it was first logged, and the last times after that.
    times: Vec<Timestamp>,
    /// When it was logged last, even as a part of the load before.
    last_at: Timestamp,
}

impl Refusal {
    pub fn first_at(&self) -> Option<Timestamp> {
        self.times.first().copied()
    }

    /// Whether the files that the pod has had since `switch` give this line. A program that goes on
    /// complaining about the files before them repeats the line, and stops when it has noticed the
    /// switch.
    pub fn follows_load(&self, switch: Timestamp, now: Timestamp) -> bool {
        let (before, after) = (self.times).split_at(self.times.partition_point(|at| *at < switch));
        let is_single = |at| before.len() <= 1 && now.duration_since(at) >= SILENCE;
        match after {
            [.., last] if last.duration_since(switch) > REFUSAL_TIME => true,
            [only] => is_single(*only),
            // A rollback can be so fast that its load looks like a part of the one before.
            [] => self.last_at >= switch && is_single(self.last_at),
            _ => false,
        }
    }
}

/// The lines of one log that name a file.
#[derive(Debug, Default)]
pub struct Refusals {
    /// The paths of the config's files, as the application sees them.
    files: BTreeSet<String>,
    pub all: Vec<Refusal>,
}

impl Refusals {
    pub const fn of(files: BTreeSet<String>) -> Self {
        Self {
            files,
            all: Vec::new(),
        }
    }

    pub fn add(&mut self, entry: &Entry<'_>) {
        let Some(file) = self.named_file(entry) else {
            return;
        };
        let digest = digest(&entry.message);
        if let Some(known) = self.all.iter_mut().find(|known| known.digest == digest) {
            let is_new_load = |last: &Timestamp| entry.at.duration_since(*last) > LOAD_TIME;
            if known.times.last().is_none_or(is_new_load) {
                known.times.push(entry.at);
            }
            known.last_at = entry.at;
            if known.times.len() > MAX_TIMES {
                known.times.remove(1);
            }
        } else if self.all.len() < MAX_KINDS {
            self.all.push(Refusal {
                digest,
                words: entry.words,
                file,
                quotes: Quotes::of(entry),
                times: vec![entry.at],
                last_at: entry.at,
            });
        }
    }

    /// A client can have any path logged, so an entry that quotes a request names no file.
    fn named_file(&self, entry: &Entry<'_>) -> Option<String> {
        if self.files.is_empty() || entry.status.is_some() || !entry.complains() {
            return None;
        }
        let request = regex!(r#" HTTP/[0-9]|"(?:uri|url)" ?: ?"/|\[client "#);
        if entry.lines.iter().any(|line| request.is_match(line)) {
            return None;
        }
        let path = regex!(r"(?-u)/[\w.@+/-]+");
        let paths = entry.lines.iter().flat_map(|line| path.find_iter(line));
        let mut paths = paths.map(|path| without_links(path.as_str()));
        paths.find(|path| self.files.contains(path))
    }
}

/// A program may log where the link of a file leads, such as `/etc/web/..data/app.yaml`.
fn without_links(path: &str) -> String {
    let parts = path.trim_end_matches('.').split('/');
    let parts = parts.filter(|part| !part.is_empty() && *part != "." && !part.starts_with(".."));
    parts.flat_map(|part| ["/", part]).collect()
}
