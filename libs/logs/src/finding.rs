//! What a log can say about a change, and its words for people.

use std::{collections::BTreeSet, fmt};

use crate::Quotes;

/// What a log says about a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The change does harm, as these lines show.
    Harm(Harm, Quotes),
    /// The container keeps logging a new kind of warning or error, which is as often harmless.
    Noisy,
    /// The log is no worse than the others.
    Sound,
    /// It says nothing.
    Unjudged(Gap),
}

/// The harm of a change, without any text of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Harm {
    /// How it shows.
    pub sign: Sign,
    /// The errors or failed requests of an old pod in a minute.
    pub usual_failures: u32,
}

/// How the harm of a change shows. Counts are those of the last minute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sign {
    /// The application has refused a file.
    Refusal {
        /// The path of the file.
        file: String,
        /// The digests of the lines that name a file.
        lines: BTreeSet<String>,
    },
    /// Most requests fail.
    Requests {
        /// The percentage of successful requests with the change.
        new: u32,
        /// The same without it.
        old: u32,
    },
    /// The container keeps logging many errors.
    Flood {
        /// The errors or failed requests.
        count: u32,
        /// The seconds in which it has logged them.
        seconds: u32,
    },
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.sign {
            Sign::Refusal { file, .. } => {
                write!(
                    f,
                    "logged an error or a warning about {file} after it got the change"
                )
            }
            Sign::Requests { new, old } => write!(
                f,
                "logged a failure for {} % of its requests, and the old pods for {} %",
                100_u32.saturating_sub(*new),
                100_u32.saturating_sub(*old)
            ),
            Sign::Flood { count, seconds } => write!(
                f,
                "logged {count} errors in {seconds} s, and an old pod {} in a minute",
                self.usual_failures
            ),
        }
    }
}

/// Why a log says nothing, from the least to the most telling reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    /// No pod has run the change for long enough.
    TooEarly,
    /// The log cannot be read.
    Unreadable,
    /// It has no line.
    Silent,
    /// No line has a level or a status.
    UnknownFormat,
    /// There is no log of an old pod.
    NoOldPod,
    /// Most requests fail or many errors come, with and without the change.
    OldPodsFail,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooEarly => "too little time has passed",
            Self::Unreadable => "it cannot be read",
            Self::Silent => "the new pods log nothing",
            Self::UnknownFormat => "no line has a level or a status",
            Self::NoOldPod => "there is no old pod to compare with",
            Self::OldPodsFail => "it shows many failures, also without the change",
        })
    }
}
