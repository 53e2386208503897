//! Gathers the facts for [`next_try`], and chooses which rejected sources the next try has.
//!
//! If both contents keep failing, the newer content stays in the end, as it would without Quorate.

use jiff::Timestamp;
use quorate_crds::{
    Outage, PartSet, RejectedKind, Rejection, ReturnReason, RolledBack, head::Head,
};

use super::{Case, aftermath::Aftermath, rejected};
use crate::decide::{
    facts::{Desired, RolloutInputs, Split, Times, Traits, proofs},
    pods::{Exposure, Finding},
    rejections::{Facts, LAST_EXCUSE, next_try},
};

/// A try that is due.
pub struct Return {
    /// What is tried.
    pub change: Rejection,
    /// Why.
    pub reason: ReturnReason,
}

/// The try that is due while the desired content is blocked.
#[must_use]
pub fn due(case: &Case<'_>, desired: &Desired) -> Option<Return> {
    let standing = Standing::of(case, desired);
    if let Some(change) = standing.together() {
        let facts = Facts {
            has_changed: true,
            ..Facts::NONE
        };
        let reason = next_try(&change, &facts)?;
        return Some(Return { change, reason });
    }
    standing.all.iter().enumerate().find_map(|(index, own)| {
        // Only the pods' last failure says something about the old content.
        let is_newest = index == 0;
        let facts = Facts {
            has_changed: standing.has_outlasted_a_rotation(own),
            ..Aftermath::of(case, own).map_or(Facts::NONE, |aftermath| aftermath.facts(is_newest))
        };
        let reason = next_try(own, &facts)?;
        let change = match reason {
            ReturnReason::OldContentFails => standing.excused()?,
            _ => (*own).clone(),
        };
        Some(Return { change, reason })
    })
}

/// A rejection with the parts of all that stand, for a try of the sources as they are.
pub(super) fn everything(case: &Case<'_>, desired: &Desired, last: &Rejection) -> Rejection {
    let blocking = desired.blocking(&case.head.rollout_state, case.inputs);
    let others = blocking.standing().flat_map(|of| of.parts.clone());
    let parts: PartSet = others.chain(last.parts.clone()).collect();
    Rejection {
        kind: desired.split.kind_of(&parts),
        parts,
        ..last.clone()
    }
}

/// The rejections that keep the present sources from the pods.
struct Standing<'a> {
    case: &'a Case<'a>,
    split: &'a Split,
    /// Those that no person has asked for, the last to fail first.
    all: Vec<&'a Rejection>,
}

impl<'a> Standing<'a> {
    fn of(case: &'a Case<'a>, desired: &'a Desired) -> Self {
        let state = &case.head.rollout_state;
        let mut all: Vec<_> = desired.blocking(state, case.inputs).standing().collect();
        all.extend(state.standing_rejection().filter(|own| !all.contains(own)));
        all.retain(|rejection| !rejection.is_aborted() && rejection.stands());
        all.sort_by_key(|rejection| std::cmp::Reverse(rejection.rollback.revision));
        let split = &desired.split;
        Self { case, split, all }
    }

    fn listed(&self) -> impl Iterator<Item = &'a Rejection> {
        self.case.head.rollout_state.health.rejections.iter()
    }

    /// One rejection for the new parts of several.
    fn join(&self, some: &[&Rejection]) -> Option<Rejection> {
        let first = some.first()?;
        if some.len() == 1 {
            return Some((*first).clone());
        }
        let parts = some.iter().flat_map(|one| self.split.new_parts(one));
        let parts: PartSet = parts.collect();
        let known = self.listed().find(|known| known.parts == parts);
        Some(Rejection {
            kind: self.split.kind_of(&parts),
            parts,
            ..known.unwrap_or(first).clone()
        })
    }

    /// The sources that have failed one after the other and never together, as a login and its
    /// password do. A change that returns after its outage anyway waits for that.
    fn together(&self) -> Option<Rejection> {
        let mut some = self.all.clone();
        some.retain(|one| one.kind != RejectedKind::Independent && !one.parts.is_empty());
        if some.len() < 2 || some.first()?.is_withdrawn() {
            return None;
        }
        let joint = self.join(&some)?;
        let was_tried = self.listed().any(|old| joint.parts.is_subset(&old.parts));
        (!was_tried).then_some(joint)
    }

    /// Whether an edit has failed beside a new value that no longer stands in its way. A password
    /// that is not valid yet, or not any more, fails a canary as a bad edit does.
    fn has_outlasted_a_rotation(&self, edit: &Rejection) -> bool {
        let Case {
            inputs, context, ..
        } = self.case;
        let has_failed_alone = |value: &Rejection| {
            value.kind == RejectedKind::Independent
                && !value.parts.is_disjoint(&edit.beside)
                && value.since() >= edit.rollback.at
        };
        let was_canary =
            inputs.workload.is_some() || !context.log.contains_key(&edit.rollback.revision);
        let may_have_lacked_it = was_canary
            && Traits::of(edit.cause).may_be_a_password
            && !edit.beside.is_disjoint(&self.split.published);
        let is_first_failure = edit.last_try.is_none() && edit.is_first_failure();
        is_first_failure && (may_have_lacked_it || self.listed().any(has_failed_alone))
    }

    /// What is tried because the old content fails. Its password may have been revoked, so the
    /// Secrets go alone at first, and then in turns with all that was rejected.
    fn excused(&self) -> Option<Rejection> {
        let excuses = self.all.iter().map(|one| one.excuses).max()?;
        let change = match self.secrets_alone() {
            Some(secrets) if secrets.excuses == 0 => return Some(secrets),
            Some(secrets) if excuses.is_multiple_of(2) => secrets,
            _ => self.join(&self.all)?,
        };
        (excuses < LAST_EXCUSE).then_some(Rejection { excuses, ..change })
    }

    /// The rejected Secrets and independent values without the other sources.
    fn secrets_alone(&self) -> Option<Rejection> {
        let mut values = self.all.clone();
        values.retain(|one| one.kind.has_only_values());
        self.join(&values).or_else(|| {
            let mixed = (self.all.iter()).find(|one| one.kind == RejectedKind::Mixed)?;
            let parts = &self.split.new_parts(mixed) & &self.split.secrets;
            (!parts.is_empty()).then(|| Rejection {
                kind: RejectedKind::Secrets,
                parts,
                ..(*mixed).clone()
            })
        })
    }
}

/// Whether these failures do not roll the published content back, because the old content has
/// failed too. A pod that has worked since the content returned shows that the outage is over, so a
/// later failure of that pod counts.
#[must_use]
pub fn excuses(head: &Head, finding: &Finding<'_>, inputs: &RolloutInputs) -> bool {
    let holds = |rejection: &&Rejection| {
        let specs = &rejection.pod_specs;
        let is_for_this_code =
            (inputs.code()).is_none_or(|code| specs.is_empty() || specs.contains(code));
        let reason = rejection.trial().map(|trial| trial.reason);
        // If the Secrets do not help by themselves, the other rejected sources are tried with them.
        let leaves_others_untried = inputs.workload.is_some()
            && head.rollout_state.rolled_back.is_some()
            && rejection.excuses == 1;
        reason == Some(ReturnReason::OldContentFails) && is_for_this_code && !leaves_others_untried
    };
    let Some(rejection) = head.rollout_state.rejected(&head.hash).filter(holds) else {
        return false;
    };
    let since = head.decided_at.as_second();
    let is_recent = inputs.now.as_second() < since + inputs.times.excuse(rejection.excuses);
    finding.failed().all(|failed| {
        if failed.pod.health.origin.is_none() {
            return failed.is_judged_by_start();
        }
        let has_worked = Exposure { since, ..failed }.has_worked();
        rejection.excuses >= LAST_EXCUSE || (!has_worked && (is_recent || failed.pod.ready))
    })
}

/// Whether a protected workload has got another change since its last rollback, and has never
/// worked with that. Its failures then say nothing about the old content.
#[must_use]
pub fn has_unproven_successor(head: &Head, inputs: &RolloutInputs) -> bool {
    let state = &head.rollout_state;
    let mut last = state.rolled_back.iter();
    inputs.workload.is_some()
        && head.restored.is_none()
        && last.any(|last| last.revision < head.revision)
        && state.rejected(&head.hash).is_none()
        && proofs::with_any_code(head, &head.hash).is_none()
}

/// Whether rolled back content may return soon, so that the pods must be listed.
#[must_use]
pub fn is_open(head: &Head, times: Times, now: Timestamp) -> bool {
    let state = &head.rollout_state;
    let mut all = state.health.rejections.iter();
    state.rolled_back.is_some() && all.any(|rejection| is_watched(rejection, times, now))
}

/// Whether the end of a pause or of an outage can still bring a change back.
pub(super) fn is_watched(rejection: &Rejection, times: Times, now: Timestamp) -> bool {
    let age = now.as_second() - rejection.rollback.at.as_second();
    if let Some(at) = rejection.retry_at {
        return now.as_second() < at.as_second() + times.memory();
    }
    // Without the right to evict, a broken pod stays until a person replaces it. That may take
    // long, so a sign of an outage counts after the observation period too.
    let limit = match rejection.outage {
        Some(_) => times.memory(),
        None if Traits::of(rejection.cause).is_refusal => 0,
        None => times.observation(),
    };
    rejection.stands() && rejection.is_first_failure() && age < limit
}

/// Whether the last rollback of a config was for a crash in an outage of the API server, and its
/// change is due to return as soon as the pods are healthy.
#[must_use]
pub fn follows_api_outage(head: &Head) -> bool {
    let last = head.rollout_state.standing_rejection();
    last.is_some_and(|last| last.is_withdrawn() && last.outage == Some(Outage::ApiServer))
}

/// Whether a rollback is about to end a pod that has failed. Content that returned now would keep
/// that pod, and be rejected for the same failure. So the content waits, but only briefly, because
/// the pod may never be ended.
#[must_use]
pub fn awaits_take_back(rollback: &RolledBack, inputs: &RolloutInputs) -> bool {
    let is_fresh = inputs.seconds_since(rollback.at).cast_signed() < Times::GRACE;
    let has_failed_pod = inputs
        .pods
        .staying_fixed()
        .any(|row| row.hash() == Some(&rollback.hash) && !row.pod.ready);
    inputs.workload.is_some() && is_fresh && has_failed_pod
}

/// The still older revision to restore first, when pods fail on the restored revision too. The
/// restored revision was under observation at the rollback, so it may be the cause, but only of a
/// failure that follows soon. A Secret that the pods lack is tried before the older revision,
/// because their password may have been revoked.
#[must_use]
pub fn older_alternative(case: &Case<'_>, next: &Return) -> Option<i64> {
    let (state, inputs) = (&case.head.rollout_state, case.inputs);
    let rollback = state.rolled_back.as_ref()?;
    let is_recent = inputs.seconds_since(rollback.at).cast_signed() < inputs.times.observation();
    let has_untried_secret = inputs.workload.is_some()
        && next.change.kind == RejectedKind::Secrets
        && next.change.excuses == 0;
    let older = rejected::alternative(case.head)?;
    let is_due = next.reason == ReturnReason::OldContentFails && is_recent && !has_untried_secret;
    (is_due && case.context.log.contains_key(&older)).then_some(older)
}
