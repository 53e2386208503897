//! Decides whether a refused reload is the fault of the content or of the hook.
//!
//! One refusal proves nothing, because a wrong address refuses everything. So the hook gets the old
//! files as a control, and then the new ones once more.
//!
//! Some applications keep a bad value, and then refuse the old files as well. So a candidate is
//! also rejected if its hook has worked before, and now refuses both.

use std::collections::BTreeSet;

/// What a hook has made of the files that are on disk now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It succeeded, or none of its files changed.
    Done,
    /// It answered with a failure.
    Refused(String),
    /// It could not be reached for long, and no reload seems to run.
    Unreachable,
}

/// How far a trial is. A number is the index of the hook that refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The new files are on disk.
    First,
    /// The old files are on disk.
    Control(usize),
    /// The new files are on disk again.
    Second(usize),
}

/// The trial of a new set of files.
#[derive(Debug)]
pub struct Trial {
    pub phase: Phase,
    /// The hooks whose answer counts.
    pub judges: BTreeSet<usize>,
    /// Those of them that are known to work, if the new files are a candidate's.
    pub trusted: BTreeSet<usize>,
}

/// What a trial does next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    Wait,
    /// The pod counts as having the new files, but a hook that returns may still refuse them.
    Count,
    Enter(Phase),
    /// The trial begins again without this hook, which is broken if there is an error.
    Dismiss(usize, Option<String>),
    Accept,
    /// This hook has refused the new files twice, for this reason.
    Reject(usize, String),
    /// This hook has worked before, and has refused the new files and then the old ones.
    RejectBoth(usize, String),
}

impl Trial {
    /// Decides the next step. A hook without an outcome is still due. An application reloads all
    /// its configs together, so nothing is concluded while `others_are_tried`.
    pub fn next(&self, outcome: impl Fn(usize) -> Option<Outcome>, others_are_tried: bool) -> Step {
        match self.phase {
            Phase::First => {
                let mut step = Step::Accept;
                for &hook in &self.judges {
                    match outcome(hook) {
                        Some(Outcome::Refused(_)) => return Step::Enter(Phase::Control(hook)),
                        None => step = Step::Wait,
                        Some(Outcome::Unreachable) if step == Step::Accept => step = Step::Count,
                        Some(Outcome::Unreachable | Outcome::Done) => {}
                    }
                }
                step
            }
            Phase::Control(_) | Phase::Second(_) if others_are_tried => Step::Wait,
            Phase::Control(hook) => match outcome(hook) {
                None => Step::Wait,
                Some(Outcome::Done) => Step::Enter(Phase::Second(hook)),
                Some(Outcome::Refused(reason)) if self.trusted.contains(&hook) => {
                    Step::RejectBoth(hook, reason)
                }
                Some(Outcome::Refused(error)) => Step::Dismiss(hook, Some(error)),
                Some(Outcome::Unreachable) => Step::Dismiss(hook, None),
            },
            Phase::Second(hook) => match outcome(hook) {
                None => Step::Wait,
                Some(Outcome::Refused(reason)) => Step::Reject(hook, reason),
                Some(Outcome::Done | Outcome::Unreachable) => Step::Dismiss(hook, None),
            },
        }
    }
}
