//! What the logs of a config's pods have shown, without any of their text.
//!
//! This is kept apart from the other gates, because a log never makes a change wait.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::LogVerdict;
use quorate_logs::{Container, Gap, Harm, Outcome, Sign, Trouble};

/// For how many seconds after a rollback a flood that begins has to do with it.
const AFTERMATH: i64 = 120;

/// What logs are read for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Topic {
    /// The trial of a change, in all its steps.
    Trial {
        /// The revision.
        revision: i64,
        /// What tells two trials of that revision apart.
        id: String,
    },
    /// The old content, since the rollback at this time.
    Rollback(Timestamp),
}

/// What is known of the logs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Logs {
    /// Whether the operator has the right to read them.
    pub are_readable: bool,
    /// What they have shown in the last trial.
    pub trial: Option<TrialLogs>,
    /// What they have shown since the last rollback.
    pub old: Option<OldLogs>,
}

/// What the logs say about a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrialLogs {
    /// The trial.
    pub topic: Topic,
    /// When the last reads began.
    pub read_at: Timestamp,
    /// What they say.
    pub outcome: Outcome,
    /// Since when they say that.
    pub since: Timestamp,
    /// Whether the trial has ended. Only the inputs of a reconcile have it.
    pub is_over: bool,
}

impl TrialLogs {
    /// The state after some reads. A result outlasts the pods that have shown it, so it is not lost
    /// when the last old pod goes, or when a halted release has its canary ended.
    #[must_use]
    pub fn after(before: Option<Self>, topic: Topic, outcome: Outcome, now: Timestamp) -> Self {
        let before = before.filter(|before| before.topic == topic);
        let stays = |before: &Self| match (&before.outcome, &outcome) {
            (
                Outcome::Stopped(..),
                Outcome::Stopped(..) | Outcome::Inconclusive(Gap::TooEarly | Gap::Unreadable),
            ) => true,
            (Outcome::Noisy(_) | Outcome::Sound, Outcome::Inconclusive(gap)) => {
                *gap != Gap::OldPodsFail
            }
            (earlier, now) => earlier == now,
        };
        match before.filter(stays) {
            Some(before) => Self {
                read_at: now,
                ..before
            },
            None => Self {
                topic,
                read_at: now,
                outcome,
                since: now,
                is_over: false,
            },
        }
    }

    /// Why the change was stopped, for people.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        let Outcome::Stopped(Container { pod, name }, harm) = &self.outcome else {
            return None;
        };
        Some(format!("container {name} of {pod} has {harm}"))
    }
}

/// What the logs say about the old content after they have stopped a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldLogs {
    /// The time of the rollback.
    pub rollback_at: Timestamp,
    /// When the last reads began.
    pub read_at: Timestamp,
    /// The pods that were read then, by their uids.
    pub pods: BTreeMap<String, OldPod>,
    /// Whether a flood has gone on with the old content, and has ended.
    pub is_outage_over: bool,
    /// The digests of the lines that name a file, and that the old files have given.
    pub lines: BTreeSet<String>,
}

/// What the log of one pod says about the old content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldPod {
    /// Whether it shows more failures than is usual.
    pub trouble: Trouble,
    /// The Unix second at which they were first seen to last.
    pub since: Option<i64>,
    /// Whether the pod had the change.
    pub is_victim: bool,
}

impl OldLogs {
    /// Adds what the earlier reads have shown to the result of new ones.
    #[must_use]
    pub fn continuing(mut self, before: Option<&Self>) -> Self {
        let before = before.filter(|before| before.rollback_at == self.rollback_at);
        let (now, latest) = (self.read_at.as_second(), self.end_of_aftermath());
        let mut has_recovered = before.is_some_and(|before| before.is_outage_over);
        for (uid, pod) in &mut self.pods {
            let since = before.and_then(|before| before.pods.get(uid)?.since);
            pod.since = match pod.trouble {
                Trouble::Quiet => None,
                Trouble::Begins => since,
                Trouble::Lasts => since.or(Some(now)),
            };
            has_recovered |= pod.since.is_none() && since.is_some_and(|since| since <= latest);
        }
        self.is_outage_over = has_recovered && self.restless().next().is_none();
        self
    }

    /// The uids of the pods whose logs are not quiet.
    pub fn restless(&self) -> impl Iterator<Item = &String> {
        let all = self.pods.iter();
        all.filter_map(|(uid, pod)| (pod.trouble != Trouble::Quiet).then_some(uid))
    }

    fn end_of_aftermath(&self) -> i64 {
        self.rollback_at.as_second() + AFTERMATH
    }

    /// Whether a pod floods its log because it has kept something of the change. A pod that never
    /// had the change must be quiet, or the old content fails.
    fn is_left_harmed(&self, pod: &OldPod) -> bool {
        let others = || self.pods.values().filter(|other| !other.is_victim);
        pod.is_victim
            && pod.trouble == Trouble::Lasts
            && pod.since <= Some(self.end_of_aftermath())
            && others().map(|other| other.trouble).max() == Some(Trouble::Quiet)
    }
}

impl Logs {
    fn open_trial(&self) -> Option<&TrialLogs> {
        self.trial.as_ref().filter(|trial| !trial.is_over)
    }

    /// The harm that stops the change which is on trial.
    #[must_use]
    pub fn harm(&self) -> Option<&Harm> {
        match &self.open_trial()?.outcome {
            Outcome::Stopped(_, harm) => Some(harm),
            _ => None,
        }
    }

    /// Whether a pod with that change keeps logging warnings or errors that do not stop it.
    #[must_use]
    pub fn are_noisy(&self) -> bool {
        (self.open_trial()).is_some_and(|trial| matches!(trial.outcome, Outcome::Noisy(_)))
    }

    /// The harm for people.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.open_trial()?.failure()
    }

    /// The same for the record of its rollback.
    #[must_use]
    pub fn verdict(&self) -> Option<LogVerdict> {
        let harm = self.harm()?;
        Some(LogVerdict {
            lines: match &harm.sign {
                Sign::Refusal { lines, .. } => lines.clone(),
                Sign::Requests { .. } | Sign::Flood { .. } => BTreeSet::new(),
            },
            usual_failures: harm.usual_failures,
        })
    }

    /// The container whose log has stopped this revision, even if its trial has ended.
    #[must_use]
    pub fn culprit(&self, stopped: i64) -> Option<&Container> {
        let trial = self.trial.as_ref()?;
        match (&trial.topic, &trial.outcome) {
            (Topic::Trial { revision, .. }, Outcome::Stopped(container, _)) => {
                (*revision == stopped).then_some(container)
            }
            _ => None,
        }
    }

    /// Whether a pod floods its log on the old content.
    #[must_use]
    pub fn does_old_content_flood(&self) -> bool {
        self.old.as_ref().is_some_and(|old| {
            let mut pods = old.pods.values();
            pods.any(|pod| pod.trouble == Trouble::Lasts && !old.is_left_harmed(pod))
        })
    }

    /// Since which Unix second a pod goes on flooding its log, although its old files are back.
    #[must_use]
    pub fn harmed_since(&self, uid: &str) -> Option<i64> {
        let old = self.old.as_ref()?;
        old.pods
            .get(uid)
            .filter(|pod| old.is_left_harmed(pod))?
            .since
    }

    /// Whether a flood has gone on after the rollback, and has ended.
    #[must_use]
    pub fn is_outage_over(&self) -> bool {
        self.old.as_ref().is_some_and(|old| old.is_outage_over)
    }
}
