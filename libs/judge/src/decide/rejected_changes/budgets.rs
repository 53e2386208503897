//! How often each reason may bring the same change back, and whether it has done so.

use jiff::Timestamp;
use quorate_crds::{RejectedSource, ReleaseContent, ReleaseStage, RolledBack, RolloutState};

use super::{is_secret, sources};
use crate::decide::facts::Times;

/// Content stays for good once it has returned this often because the old content fails too.
pub const LAST_EXCUSE: u8 = 5;

/// The most candidates after the published revision for which bare pods end a rollback. Pods that
/// keep being replaced, as those of a `CronJob`, would otherwise vote forever.
const MAX_CANDIDATES: i64 = 6;

/// How often a reason may bring the same change back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Budget {
    /// Only if the change has not returned before.
    Once,
    /// Until the change has been retried this often.
    Retries(u8),
    /// Until it has returned [`LAST_EXCUSE`] times for this reason. It is then no longer rolled
    /// back for the health of its pods.
    Excuses,
    /// With growing pauses, for an hour.
    Hour,
    /// Once for each of these.
    OnceFor(Unit),
}

/// What earns a change one more try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// The values of the rejected Secrets.
    Value,
    /// Two rejected sources.
    Pair,
    /// A pod spec.
    PodSpec,
    /// A release.
    Release,
    /// A password.
    Password,
    /// A replacement of the pods.
    Replacement,
}

/// What a budget must know beside the records of rejected changes.
#[derive(Clone, Copy, Debug)]
pub enum Occasion<'a> {
    /// Evidence from pods and gates, under these windows of time.
    Evidence(Times),
    /// These sources are rejected, the last of which has just failed.
    Sources(&'a [RejectedSource]),
    /// A protected workload has the pod spec with this digest.
    PodSpec(&'a str),
    /// A workload with a sidecar has a release, which has this record of the change if it has any.
    Release(Option<&'a ReleaseContent>),
    /// A password waits behind the content of a release.
    Password {
        /// That content.
        content: &'a ReleaseContent,
        /// Whether the last try of that content had this password.
        was_tried: bool,
    },
    /// A password has failed without a rejected edit.
    LonePassword {
        /// Whether the edit had failed together with this password just before.
        was_tried: bool,
    },
    /// A workload of pods with fixed content got a new template at this time.
    NewTemplate(Timestamp),
    /// Pods without a template have been replaced.
    NewBarePods {
        /// The published revision.
        published: i64,
    },
}

impl Budget {
    /// Whether the content of this rollback has had its tries. An occasion that does not fit the
    /// budget earns none.
    pub(super) fn is_spent(
        self,
        state: &RolloutState,
        rollback: &RolledBack,
        occasion: Occasion<'_>,
    ) -> bool {
        let record = state.rejected(&rollback.hash);
        match (self, occasion) {
            (Self::Once, _) => record.is_some_and(|of| of.retries > 0 || of.excuses > 0),
            (Self::Retries(most), _) => record.is_some_and(|of| of.retries >= most),
            (Self::Excuses, _) => record.is_some_and(|of| of.excuses >= LAST_EXCUSE),
            (Self::Hour, Occasion::Evidence(times)) => record
                .and_then(|record| record.offered_since)
                .is_some_and(|first| rollback.at.as_second() >= last_offer_at(first, times)),
            (Self::Hour, _) => true,
            (Self::OnceFor(unit), _) => unit.has_had_its_try(state, rollback, occasion),
        }
    }
}

/// The Unix second of the last offer of a value that was first rolled back at this time.
pub(super) fn last_offer_at(first: Timestamp, times: Times) -> i64 {
    first.as_second() + times.memory()
}

impl Unit {
    fn has_had_its_try(
        self,
        state: &RolloutState,
        rollback: &RolledBack,
        occasion: Occasion<'_>,
    ) -> bool {
        match (self, occasion) {
            (Self::Value, _) => !has_untried_secrets(&state.health.rejected_sources),
            (Self::Pair, Occasion::Sources(all)) => !sources::has_untried_pair(all),
            // A pod spec inherits a record of a successful start together with its try.
            (Self::PodSpec, Occasion::PodSpec(code)) => {
                state.proven.iter().any(|proof| proof.code == code)
            }
            // Content that is still to be tried was rejected before, and has been written again for
            // this release.
            (Self::PodSpec, Occasion::Release(content)) => content.is_some_and(|content| {
                content.stage != ReleaseStage::Trying || rollback.revision > content.after
            }),
            (Self::Release, Occasion::Release(content)) => {
                content.is_some_and(|content| content.is_retried)
            }
            (Self::Password, Occasion::Password { content, was_tried }) => {
                was_tried && content.is_retried
            }
            (Self::Password, Occasion::LonePassword { was_tried }) => was_tried,
            (Self::Replacement, Occasion::NewTemplate(at)) => {
                at.as_second() < rollback.at.as_second()
            }
            (Self::Replacement, Occasion::NewBarePods { published }) => {
                !(1..MAX_CANDIDATES).contains(&rollback.revision.saturating_sub(published))
            }
            _ => true,
        }
    }
}

/// Whether Secrets are withheld that have yet to be tried without a withheld ConfigMap.
fn has_untried_secrets(all: &[RejectedSource]) -> bool {
    let digests = sources::withheld_secrets(all);
    let mut maps = all.iter().filter(|of| !of.is_released && !is_secret(of));
    !digests.is_empty() && maps.any(|map| map.tried_without != digests)
}
