//! The condition by which a protected workload keeps Helm waiting, or fails it.

use jiff::Timestamp;

/// What Helm is told about its release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// A change of the release has yet to reach all pods.
    Wait,
    /// A change of the release does not run.
    Fail,
}

impl Answer {
    /// Both answers.
    pub const ALL: [Self; 2] = [Self::Wait, Self::Fail];

    /// The type of the condition that Helm reads as this answer, by the conventions of kstatus.
    #[must_use]
    pub const fn condition(self) -> &'static str {
        match self {
            Self::Wait => "Reconciling",
            Self::Fail => "Stalled",
        }
    }
}

/// An answer in the status of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal {
    /// The answer.
    pub answer: Answer,
    /// When it was written.
    pub since: Timestamp,
}

impl Signal {
    /// For how many seconds a wait counts as that of the present write. The API server repeats
    /// admission after each new signal, and those calls must come to an end.
    const OF_THIS_WRITE: i64 = 10;

    /// Whether admission must replace what a workload has `shown`, when Helm applies it.
    ///
    /// The wait of an earlier release is written anew. The leader may be about to end it, and
    /// notices the new release only by a new signal.
    #[must_use]
    pub fn needs_write(shown: Option<Self>, must_wait: bool, now: Timestamp) -> bool {
        let Some(Self { answer, since }) = shown else {
            return must_wait;
        };
        let is_new = now.duration_since(since).as_secs() < Self::OF_THIS_WRITE;
        !(must_wait && answer == Answer::Wait && is_new)
    }
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan;

    use super::*;

    #[test]
    fn a_release_gets_a_signal_of_its_own_once() {
        let now = Timestamp::UNIX_EPOCH;
        let shown = |answer, age: i64| {
            let since = now - age.seconds();
            Some(Signal { answer, since })
        };
        for (shown, must_wait, needs_write) in [
            (None, false, false),
            (None, true, true),
            (shown(Answer::Wait, 5), true, false),
            (shown(Answer::Wait, 60), true, true),
            (shown(Answer::Wait, 0), false, true),
            (shown(Answer::Fail, 0), true, true),
            (shown(Answer::Fail, 0), false, true),
        ] {
            let found = Signal::needs_write(shown, must_wait, now);
            assert_eq!(found, needs_write, "{shown:?}, {must_wait}");
        }
    }
}
