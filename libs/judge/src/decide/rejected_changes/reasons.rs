//! The table of the reasons for a return. A new reason needs a row here to compile, and a row in
//! docs/config/health.md to pass the tests.

use quorate_crds::{ReturnReason, RollbackCause, RolledBack, RolloutState};

use super::{Budget, Occasion, Unit};
use crate::decide::facts::Traits;

/// How pods get a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// As new files from their sidecar.
    Sidecar,
    /// By a restart that a config asks for.
    Restart,
    /// By the rollout of a protected workload.
    Protection,
}

/// The strongest objection that a reason overrides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Objection {
    /// Pods or gates have failed with the change.
    Failure,
    /// A pre-publish check or a vote has refused it.
    Refusal,
    /// A person has aborted it.
    Abort,
}

/// The properties of a reason.
#[derive(Clone, Copy, Debug)]
pub struct ReturnRule {
    /// How often it applies.
    pub budget: Budget,
    /// The ways of delivery that it serves.
    pub serves: &'static [Way],
    /// The strongest objection that it overrides.
    pub overrides: Objection,
    /// Whether new pods have earned the try, so that the change gets all its retries anew.
    pub is_fresh_start: bool,
    /// The reason for people, as a clause after "because".
    pub because: &'static str,
}

impl ReturnRule {
    /// The properties of this reason.
    #[must_use]
    pub const fn of(reason: ReturnReason) -> Self {
        use Budget::{Excuses, Hour, Once, OnceFor, Retries};
        use Objection::{Abort, Failure, Refusal};
        use ReturnReason as Reason;
        use Unit::{Pair, Password, PodSpec, Release, Replacement, Value};
        const ALL: &[Way] = &[Way::Sidecar, Way::Restart, Way::Protection];
        const SIDECAR: &[Way] = &[Way::Sidecar];
        const CONFIG: &[Way] = &[Way::Sidecar, Way::Restart];
        const FIXED: &[Way] = &[Way::Restart, Way::Protection];
        const PROTECTION: &[Way] = &[Way::Protection];
        #[rustfmt::skip]
        let (budget, serves, overrides, is_fresh_start, because) = match reason {
            Reason::OutageOver                 => (Once,                   ALL,        Refusal, false, "the pods without it had failed too or the API server was down, and all pods are healthy again"),
            Reason::OldFilesDidNotHelp         => (Once,                   SIDECAR,    Refusal, false, "the old files did not cure the failed pods, and all pods are healthy now"),
            Reason::GateRecovered              => (Once,                   ALL,        Failure, false, "a gate went on failing with the old files, and passes now"),
            Reason::RecoveredWithIt            => (Once,                   ALL,        Failure, false, "a failed pod has recovered while it still had the change"),
            Reason::StartMayHaveFailedByChance => (Retries(2),             FIXED,      Failure, false, "its pods had failed only to start, which can happen by chance"),
            Reason::OldContentFails            => (Excuses,                ALL,        Refusal, false, "the pods fail without it too"),
            Reason::SecretsFirst               => (OnceFor(Value),         PROTECTION, Refusal, false, "the pods fail without it too, so its Secrets are tried by themselves"),
            Reason::ServerHasSecret            => (Retries(3),             PROTECTION, Failure, false, "another workload has got the same Secret since, and may be its server"),
            Reason::JointTrial                 => (OnceFor(Pair),          PROTECTION, Failure, false, "two sources have failed one after the other, and may only work together"),
            Reason::Offer                      => (Hour,                   SIDECAR,    Refusal, false, "the value of an independent source may have become valid"),
            Reason::RotationOver               => (Retries(1),             CONFIG,     Refusal, false, "it had failed while a password was being rotated, and that is over"),
            Reason::NewPodSpec                 => (OnceFor(PodSpec),       PROTECTION, Abort,   true,  "the workload has a new pod spec, which may need it"),
            Reason::OnlyOldPodsRejected        => (OnceFor(PodSpec),       SIDECAR,    Refusal, true,  "only the pods that a release replaces had rejected it"),
            Reason::NewPodsCannotStart         => (OnceFor(PodSpec),       SIDECAR,    Refusal, true,  "the new pods of a release cannot start without it"),
            Reason::NewPodsRecovered           => (OnceFor(Release),       SIDECAR,    Refusal, false, "the new pods of its release have recovered with it"),
            Reason::PasswordNeedsIt            => (OnceFor(Password),      CONFIG,     Refusal, false, "a new password may reach the pods only together with it"),
            Reason::PodsReplaced               => (OnceFor(Replacement),   CONFIG,     Refusal, true,  "the pods whose checks had refused it have been replaced"),
            Reason::Unknown                    => (Retries(0),             ALL,        Failure, false, "another version of the operator has seen a reason for it"),
        };
        Self {
            budget,
            serves,
            overrides,
            is_fresh_start,
            because,
        }
    }
}

impl Objection {
    const fn of(cause: RollbackCause) -> Self {
        match cause {
            RollbackCause::Aborted => Self::Abort,
            _ if Traits::of(cause).is_refusal => Self::Refusal,
            _ => Self::Failure,
        }
    }
}

/// Whether this reason may bring the content of a rollback back. Every return passes this check,
/// which alone enforces the budgets, and keeps a person's abort in force.
#[must_use]
pub fn may_return(
    state: &RolloutState,
    rollback: &RolledBack,
    reason: ReturnReason,
    occasion: Occasion<'_>,
) -> bool {
    let rule = ReturnRule::of(reason);
    Objection::of(state.rollback_cause(rollback)) <= rule.overrides
        && !rule.budget.is_spent(state, rollback, occasion)
}
