//! Every window of time that a decision uses, and the phase of a published revision.
//!
//! Guarantees that each window ends: by the clock, or, while no pod has tried a revision, one bake
//! time and one observation period after the first pod does. All times are in seconds.

use jiff::Timestamp;
use quorate_crds::{Rollout, Span, head::Head};
use quorate_protection::bake;

use super::proofs;

/// The windows of time. The short ones are constants, because they follow from kubelet and from
/// probes. The long ones are methods, because tests in real time shorten them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Times {
    scale: u8,
}

impl Times {
    /// The clock difference between operators that is tolerated. A start time further in the future
    /// comes from a clock that was set back since.
    pub const CLOCK_SKEW: i64 = 10;
    /// How far apart kubelet may date two sides of one event, or report it late.
    pub const REPORT_LAG: i64 = 5;
    /// How much newer than the published Secret the content of a new version may be.
    pub const WATCH_LAG: i64 = 3;

    /// The shortest time in which a pod may regain its readiness, and the time that a pod must be
    /// ready to count as steady.
    pub const GRACE: i64 = 10;
    /// How long before a switch of files a crash makes a pod unhealthy.
    pub const LOOKBACK: i64 = 120;
    /// How long a pod may be down after a stray crash, or take for a planned restart beyond its
    /// probes. Incidents that are further apart have nothing to do with each other.
    pub const STRAY: i64 = 60;
    /// The least time that a surge pod gets to become ready, and any container to be created.
    pub const SHORTEST_START: i64 = 30;
    /// How long a failure waits for pods without the revision to show the same.
    pub const CONFIRMATION: i64 = 2;
    /// How far apart pods may notice one outage.
    pub const OUTAGE_SPREAD: i64 = 15;

    /// How long a pod with a readiness probe may fail the gates after its start.
    pub const GATE_FAILURE: i64 = 10;
    /// The same without such a probe, since the pod is then ready before it listens.
    pub const GATE_FAILURE_UNPROBED: i64 = 30;
    /// How long the answer of a gate about a pod counts.
    pub const GATE_ANSWER_AGE: i64 = 90;
    /// How long gates have for their last check after a bake time that ends late.
    pub const LAST_GATE_CHECK: u64 = 10;

    /// How much longer than the bake time a workload waits by itself. The operator ends the wait
    /// before that, so a crash in its last seconds counts even if it is reported or handled late.
    pub const WAIT_MARGIN: i64 = 30;
    /// How long before the end of that wait the operator extends it, if it has yet to decide.
    pub const WAIT_RENEWAL: i64 = 20;
    /// How long a change waits for the pods of a StatefulSet or DaemonSet to become old enough.
    pub const AGEING: u64 = 120;
    /// How much longer the first new pod of such a workload is tried, if a second one must confirm
    /// what its log shows, and none comes.
    pub const SECOND_WITNESS: u64 = 120;
    /// How long a renewal of a Secret that has passed speaks for the next ones.
    pub const RENEWALS: i64 = 600;
    /// How long the errors of a pod that has just started do not count.
    pub const WARM_UP: u64 = 20;
    /// How long a step waits for a canary pod that does not report.
    pub const REPORT_TIMEOUT: u64 = 60;
    /// After how long such a pod gets a successor, if only a few are silent.
    pub const SUCCESSION: u64 = 20;
    /// How long before its end the confirmation of a step is renewed. It covers a fail-over.
    pub const RENEWAL_MARGIN: i64 = 50;
    /// How long a step that has lapsed waits for the verdict on a canary pod that is down.
    pub const LATE_VERDICT: u64 = 180;
    /// How long an application may take to notice new files, before a gate asks it about an offer.
    pub const RELOAD: i64 = 3;
    /// How long further changes may join a restart, unless the config says so.
    pub const DEFAULT_SETTLE_TIME: Span = bake::DEFAULT_SETTLE_TIME;
    /// How long a restart waits for checks. It covers three attempts of a check that hangs, with
    /// the default time limit.
    pub const CHECKS: u64 = 45;
    /// How long a canary step goes on while the old pods fail a gate that they had passed. The
    /// change may be what overloads their database.
    pub const SHARED_OUTAGE: i64 = 30;

    /// How long a canary may leave a gate unanswered. When its node shuts down, a pod closes its
    /// port, but shows no sign of the shutdown until its containers have stopped. That silence must
    /// not count against the change.
    pub const SILENCE: i64 = 30;
    /// How long the next step of a release may take to show, after a source or a hook.
    pub const NEXT_RELEASE_STEP: i64 = 5;
    /// How long a change waits for the configs that have had no run since the operator's start.
    pub const FIRST_RUNS: i64 = 30;

    /// How long a config waits for another reader of a shared change. With its own steps, that
    /// stays within the five minutes for which Helm waits.
    pub const TURN: u64 = 100;

    /// How long after its publication a config without pods follows the verdict of other readers.
    /// That is three default deadlines, after which those that have passed may have other changes.
    pub const SHARED_VERDICT: u64 = 1800;

    /// How long a pod gets to recover on its old files, and how long all pods must be healthy
    /// before content is tried again.
    pub const RECOVERY: i64 = 20;
    /// A pod that stays down for this long on the old content has failed with that too.
    pub const STILL_DOWN: i64 = 30;
    /// How long failures count against a revision that is no change, such as the first.
    pub const FIRST_OBSERVATION: u64 = 120;
    /// How long before a new pod spec its content may have been written.
    pub const RELEASE_LEAD: i64 = 120;
    /// How long after its content a deploy tool usually writes a workload.
    pub const RELEASE_LAG: i64 = 2;

    /// The windows, with the long ones divided by `scale`.
    #[must_use]
    pub const fn scaled(scale: u8) -> Self {
        Self { scale }
    }

    fn long(self, seconds: i64) -> i64 {
        seconds / i64::from(self.scale.max(1))
    }

    /// The observation period: how long the health gate goes on after the bake time, and how long
    /// the effects of a rollback are followed.
    #[must_use]
    pub fn observation(self) -> i64 {
        self.long(600)
    }

    /// How long pods get to recover from content that was rolled back.
    #[must_use]
    pub fn aftermath(self) -> i64 {
        self.long(120)
    }

    /// The pause before a change is tried again, after so many retries; `None` if there is no
    /// further retry.
    #[must_use]
    pub fn retry_pause(self, retries: u8) -> Option<i64> {
        let pause = [120, 300].get(usize::from(retries))?;
        Some(self.long(*pause))
    }

    /// The same for Secrets with which no pod has served.
    #[must_use]
    pub fn secret_pause(self, retries: u8) -> i64 {
        self.long(120 << retries.min(10))
    }

    /// The pause before the refused value of an independent Secret is offered again, after so many
    /// offers.
    #[must_use]
    pub fn offer_pause(self, offers: u8) -> i64 {
        self.long(10 << offers.min(10)).max(1)
    }

    /// How long pods may fail to start on content that has returned this often because the old
    /// content failed too.
    #[must_use]
    pub fn excuse(self, excuses: u8) -> i64 {
        self.long(60 << excuses.clamp(1, 4))
    }

    /// How long a pod that has failed on both contents stays on the published one.
    #[must_use]
    pub fn fallback_rest(self) -> i64 {
        self.long(300)
    }

    /// How long content is remembered after another change has followed it, and how late an
    /// operator may still act on rejections.
    #[must_use]
    pub fn memory(self) -> i64 {
        self.long(3600)
    }

    /// How long sources wait for a pending release. The wait needs a limit, because a release stays
    /// pending if Helm was killed.
    #[must_use]
    pub fn pending_release(self) -> i64 {
        self.long(1800)
    }

    /// How long a deploy tool gets to see that its release has failed, before the content is rolled
    /// back.
    #[must_use]
    pub fn tool_answer(self) -> i64 {
        self.long(30)
    }

    /// The time in which several changes show that a source keeps changing.
    #[must_use]
    pub fn restlessness(self, settle_time: Span) -> i64 {
        self.long(300).max(6 * settle_time.seconds().cast_signed())
    }

    /// The observation of a change that was published at this time.
    #[must_use]
    pub fn observation_after(self, published: Timestamp, bake: u64) -> Window {
        Window::Until((published.as_second() + self.observation()).saturating_add_unsigned(bake))
    }
}

/// The time in which failures count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Window {
    /// None count.
    #[default]
    Closed,
    /// Those count that begin before this Unix second.
    Until(i64),
    /// All count, since the time has yet to begin running out.
    Open,
}

impl Window {
    /// Whether a failure counts that began at this Unix second.
    #[must_use]
    pub const fn covers(self, second: i64) -> bool {
        match self {
            Self::Closed => false,
            Self::Until(end) => second < end,
            Self::Open => true,
        }
    }
}

/// How pods get a published revision.
#[derive(Clone, Copy, Debug)]
pub enum Arrival<'a> {
    /// As new files.
    Files {
        /// The bake time, which their probes may have extended.
        bake: u64,
    },
    /// By a restart with a new pin.
    Pin {
        /// The seconds since a workload has last been restarting.
        restart_age: Option<u64>,
    },
    /// By a new stamp of their protected workload.
    Stamp {
        /// The digest of its pod spec.
        code: &'a str,
    },
}

/// How far a published revision has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Any failure beyond `maxRejected` counts.
    Baking,
    /// Grave failures count.
    Observed,
    /// No new failure counts.
    Settled,
}

/// The times of one published revision.
#[derive(Clone, Copy)]
pub struct Timeline<'a> {
    /// The config's rules.
    pub rollout: &'a Rollout,
    /// The published revision.
    pub head: &'a Head,
    /// The windows.
    pub times: Times,
    /// The current time.
    pub now: Timestamp,
}

impl Timeline<'_> {
    /// The phase for pods that get the revision in this way.
    #[must_use]
    pub fn phase(&self, arrival: Arrival<'_>) -> Phase {
        if self.head.rollout_state.baking_since.is_some() {
            Phase::Baking
        } else if self.window(arrival).covers(self.now.as_second()) {
            Phase::Observed
        } else {
            Phase::Settled
        }
    }

    /// Whether the health gate observes a change of files. It is for callers that have no pods at
    /// hand, and so goes by the bake time of the rules.
    #[must_use]
    pub fn is_observed(&self) -> bool {
        let bake = self.rollout.bake_time.map_or(0, Span::seconds);
        self.is_change() && self.phase(Arrival::Files { bake }) == Phase::Observed
    }

    /// The time in which failures count, of pods that get the revision in this way.
    #[must_use]
    pub fn window(&self, arrival: Arrival<'_>) -> Window {
        let head = self.head;
        match arrival {
            _ if head.rollout_state.baking_since.is_some() => Window::Open,
            Arrival::Files { bake } => self.window_of_files(bake),
            // After a rollback, pods may still suffer from the revision that was replaced. Their
            // failures must not count against the restored content.
            _ if head.restored.is_some() => Window::Closed,
            Arrival::Pin { restart_age } => restart_age.map_or(Window::Closed, |age| {
                Window::Until(self.now.as_second() - age.cast_signed() + self.times.observation())
            }),
            Arrival::Stamp { code } => (self.proven_at(code))
                .map_or(Window::Open, |at| self.times.observation_after(at, 0)),
        }
    }

    /// The Unix second by which an incident must have ended in order not to count. Such an incident
    /// is put down to a candidate that was rolled back in an outage, or the pods have started
    /// successfully on the content since.
    #[must_use]
    pub fn forgiven_until(&self, code: Option<&String>) -> Option<i64> {
        let withdrawn_at = self.head.rollout_state.health.withdrawn_at;
        let aftermath = withdrawn_at.map(|at| at.as_second() + self.times.aftermath());
        let proven_at = code.and_then(|code| self.proven_at(code));
        aftermath.max(proven_at.map(Timestamp::as_second))
    }

    /// Since when the published content counts as working with this pod spec. That is never before
    /// its publication, although content that has returned has an older record of a start.
    fn proven_at(&self, code: &str) -> Option<Timestamp> {
        let proof = proofs::of_content(self.head, &self.head.hash, code)?;
        Some(proof.at.max(self.head.decided_at))
    }

    const fn is_change(&self) -> bool {
        self.head.previous_hash.is_some()
    }

    fn window_of_files(&self, bake: u64) -> Window {
        let (head, rollout) = (self.head, self.rollout);
        let is_rollback = head.restored.is_some() && head.restored == head.last_good;
        let has_aftermath = self.forgiven_until(None) > Some(self.now.as_second());
        let after_publication =
            |length| Window::Until(head.decided_at.as_second().saturating_add_unsigned(length));
        if is_rollback || has_aftermath {
            Window::Closed
        } else if self.is_change() {
            let bake = rollout.bake_time.map_or(0, |_| bake);
            self.times.observation_after(head.decided_at, bake)
        } else if head.rollout_state.highest > head.revision {
            // Pods may suffer from a later candidate, so their failures do not count against the
            // published revision.
            Window::Closed
        } else if rollout.bake_time.is_some() {
            after_publication(bake)
        } else {
            let deadline = rollout.progress_deadline().seconds();
            after_publication(Times::FIRST_OBSERVATION.min(deadline).max(bake))
        }
    }
}
