//! The rules that follow from what a config leaves out, and the revisions to which they apply.
//!
//! Guarantees that an upgrade of the operator judges no revision by rules that it did not begin
//! under.

use quorate_crds::{DistributedConfigSpec, IntOrPercent, Rollout, Strategy, head::Head};

/// What the rollout rules do not tell once their defaults are filled in.
#[derive(Clone, Copy, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Defaults {
    /// Whether a change goes through the default steps of a Canary. A rollout that an earlier
    /// operator has begun ends as if those steps were the user's own.
    pub has_default_steps: bool,
    /// Whether the config has a sidecar's pods and no `rollout` at all.
    pub has_no_rules: bool,
    /// Whether the error rates that pods declare are compared, although no gate asks for that.
    pub compares_error_rates: bool,
    /// Whether `maxRejected` lets all pods fail.
    pub tolerates_all: bool,
    /// Whether an earlier operator has given this config a health gate too.
    pub was_always_judged: bool,
    /// Earlier revisions began under an earlier operator.
    pub judged_from: i64,
}

impl Defaults {
    /// For how many seconds a change of a config without `rollout` bakes at most, in all its steps.
    /// That leaves two of the five minutes for which Helm waits.
    pub const LONGEST_BAKE: u64 = 180;

    /// The defaults of a config with this published revision.
    #[must_use]
    pub fn of(spec: &DistributedConfigSpec, head: Option<&Head>) -> Self {
        let (own, is_protected) = (spec.rollout.as_ref(), spec.workload.is_some());
        let names_default_steps = own.is_some_and(Rollout::has_default_steps);
        let was_always_judged = is_protected
            || names_default_steps
            || own.is_some_and(|own| own.own_health_gate().is_some());
        let judged_from = head.map_or(0, |head| {
            (head.rollout_state.health.judged_from).unwrap_or(i64::MAX)
        });
        let newest = head.map_or(0, |head| head.revision.max(head.rollout_state.highest));
        let is_canary = !is_protected && own.is_none_or(|own| own.strategy == Strategy::Canary);
        let tolerates_all = !is_protected
            && own.is_some_and(|own| own.max_rejected == Some(IntOrPercent::Percent(100)));
        let active = head.and_then(|head| head.rollout_state.rollout.as_ref());
        let has_earlier_rollout = active.is_some_and(|of| of.proposal.revision < judged_from);
        Self {
            has_default_steps: spec.has_default_steps() && !has_earlier_rollout,
            has_no_rules: !is_protected && own.is_none(),
            compares_error_rates: is_canary
                && !tolerates_all
                && (names_default_steps || newest >= judged_from),
            tolerates_all,
            was_always_judged,
            judged_from,
        }
    }

    /// Whether the health of the pods can hold this revision, or take it back.
    #[must_use]
    pub const fn heeds_health(self, revision: i64) -> bool {
        !self.tolerates_all && !self.is_inherited(revision)
    }

    /// Whether this revision began under an earlier operator.
    #[must_use]
    pub const fn began_earlier(self, revision: i64) -> bool {
        revision < self.judged_from
    }

    /// Whether this revision began without a health gate.
    #[must_use]
    pub const fn is_inherited(self, revision: i64) -> bool {
        self.began_earlier(revision) && !self.was_always_judged
    }

    /// Whether this revision of a config without `rollout` went to all pods at once.
    #[must_use]
    pub const fn was_immediate(self, revision: i64) -> bool {
        self.has_no_rules && self.is_inherited(revision)
    }
}
