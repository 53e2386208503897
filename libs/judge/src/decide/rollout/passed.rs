//! Records the last revision that has passed its trial, for the configs that wait for it.
//!
//! Guarantees that only evidence ends a trial. The trial stays open if the bake time runs out
//! without a pod, or while pods fail. It is also open for a first revision, and for a revision that
//! replaces a lost published Secret, until a pod has been healthy with that revision for as long as
//! a change would bake. The same holds for a change that no pod could try. Only a config that is
//! meant for no pods has no trial then.

use quorate_crds::{DistributedConfigSpec, OpenTrial, Rollout, Span, Strategy, head::Head};

use crate::{
    decide::{
        facts::{Action, RestoreReason, RolloutInputs, rollout_of},
        pods::{self, Exposure, rejections},
        verdict::{archive::archived_as, good::good_revisions},
    },
    observed::{Log, health::PodHealth},
};

/// Whether anything judges a change before it counts as passed.
#[must_use]
pub fn has_trial(rollout: &Rollout) -> bool {
    rollout.strategy != Strategy::Immediate || rollout.bake_time.is_some()
}

/// Whether the published revision has yet to pass.
#[must_use]
pub fn is_open(head: &Head) -> bool {
    head.last_passed() != Some(head.revision)
}

/// Whether the steps of the published revision ended early, because the revision cured failing
/// pods. The configs that wait for this config are in no such hurry, so the revision must still
/// bake before they get it.
#[must_use]
pub fn was_cut_short(head: &Head) -> bool {
    (head.rollout_state.health.cure).is_some_and(|cure| cure.revision == head.revision)
}

/// Whether the published revision had no trial, because there was no pod to try it.
#[must_use]
pub fn had_no_pod(head: &Head) -> bool {
    head.rollout_state.health.untried == Some(head.revision)
}

/// Whether a `subPath` has hidden the change from the canary pods, and would from any other pod.
#[must_use]
pub fn are_all_blind(inputs: &RolloutInputs) -> bool {
    let pods = || inputs.pods.staying_followers().map(|pod| &pod.health);
    pods().any(PodHealth::misses_a_change) && pods().all(|pod| pod.blind_readers().next().is_some())
}

/// Whether the steps have left the trial of the published revision to the time after them.
#[must_use]
pub fn is_owed(head: &Head) -> bool {
    is_open(head) && (was_cut_short(head) || had_no_pod(head))
}

/// Whether nothing suggests that a pod will ever try the config's changes.
fn is_for_no_pods(spec: &DistributedConfigSpec, inputs: &RolloutInputs) -> bool {
    let has_bake_time = spec.rollout.iter().any(|own| own.bake_time.is_some());
    inputs.has_no_pod_for_steps()
        && !spec.expects_pods()
        && !has_bake_time
        && !inputs.is_for_restarts()
}

/// Whether a person has ended the trial of the published revision before its time.
#[must_use]
pub fn was_skipped(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let has_skipped_steps =
        rollout.strategy == Strategy::Canary && inputs.control.promote == Some(head.revision);
    has_skipped_steps || inputs.control.force_promote == Some(head.revision)
}

/// Whether the evidence ends the open trial of the published revision.
#[must_use]
pub fn passes(spec: &DistributedConfigSpec, head: &Head, inputs: &RolloutInputs) -> bool {
    let (rollout, state) = (&rollout_of(spec), &head.rollout_state);
    if state.baking_since.is_some() {
        return false;
    }
    let is_forced = inputs.control.force_promote == Some(head.revision);
    let needs_no_pod =
        is_for_no_pods(spec, inputs) && !inputs.defaults.began_earlier(head.revision);
    if !has_trial(rollout) || is_forced || needs_no_pod {
        return true;
    }
    let of_steps = rollout.steps.iter().filter_map(|step| step.bake_time).max();
    let bake = rollout.bake_time.or(of_steps).map_or(0, Span::seconds);
    let has_been_well = |Exposure { pod, .. }: &Exposure<'_>| {
        let since = pod.health.changed_at.max(head.decided_at.as_second());
        // A sidecar that is silent or cut off may still have older files, so the health of its pod
        // does not count for this revision.
        let report = inputs.replicas.get(&pod.uid);
        let has_it = pod.health.origin.is_some()
            || report.map_or(!pod.health.has_sidecar, |report| !report.is_stale());
        let since = inputs.sight.shift_second(since, pod.health.listed_at);
        has_it
            && !pod.health.misses_a_change()
            && pod.ready
            && pod.health.listed_at - since >= bake.cast_signed()
    };
    let mut pods = pods::readers(head, inputs);
    pods.extend(pods::started(head, inputs));
    let is_witnessed = if pods.is_empty() {
        !spec.expects_pods() && state.blamed.is_none() && inputs.seen_since(head.decided_at) >= bake
    } else {
        pods.iter().any(has_been_well)
    };
    let has_failed = state.blamed.is_some() || pods::is_in_doubt(rollout, head, inputs);
    let have_recovered = pods
        .iter()
        .all(|pod| pod.is_steady(inputs.times.observation()));
    is_witnessed
        && (!has_failed || have_recovered)
        && rejections::excess(rollout, head, inputs).is_none()
}

/// The trial that is open after an action has made `head` of `before`. `before` is absent if the
/// published Secret was lost.
#[must_use]
pub fn open_trial(
    spec: &DistributedConfigSpec,
    action: &Action,
    before: Option<&Head>,
    head: &Head,
    log: &Log,
    inputs: &RolloutInputs,
) -> Option<OpenTrial> {
    let is_pin = matches!(
        action,
        Action::Restore {
            reason: RestoreReason::Pinned,
            ..
        }
    );
    if spec.workload.is_some() || !has_trial(&rollout_of(spec)) || is_for_no_pods(spec, inputs) {
        return None;
    }
    let open = |passed| OpenTrial {
        revision: head.revision,
        passed,
    };
    let Some(before) = before else {
        return Some(open(None));
    };
    if before.revision == head.revision {
        return (is_open(before) && !passes(spec, head, inputs))
            .then(|| open(before.last_passed()));
    }
    let is_taken_back = head.restored.is_some();
    let passed = if is_open(before) && (is_taken_back || !passes(spec, before, inputs)) {
        before.last_passed()
    } else {
        archived_as(before, log)
    };
    let is_untried = match head.restored {
        Some(_) if is_pin || inputs.protected.is_undone => {
            !passed.is_some_and(|passed| was_good(&head.hash, passed, log))
        }
        Some(source) => is_open(before) && passed.is_none_or(|passed| source > passed),
        None => {
            head.rollout_state.baking_since.is_some() || was_cut_short(head) || had_no_pod(head)
        }
    };
    is_untried.then(|| open(passed))
}

/// Whether the last revision that has passed, or a good revision before it, has this content. A pin
/// may name any revision, so pinned content needs this check before it counts as passed.
fn was_good(hash: &str, passed: i64, log: &Log) -> bool {
    good_revisions(passed, log).any(|good| log.get(&good).is_some_and(|entry| entry.hash == hash))
}
