//! Says how many old and new pods serve, and which of the others needs attention.

use quorate_crds::{PodGroup, PodVersion, WorkloadState};

use super::Facts;
use crate::{
    decide::{
        delivery::strays::{Evidence, Strays},
        facts::{PinnedPod, RolloutInputs, Times, proofs},
        pods::{Stage, started},
        sources::Hold,
    },
    observed::{
        Pod,
        health::{Awaited, Waits},
    },
    status::{
        account::{
            About, Reading,
            pods::{describe, grouped},
        },
        count,
    },
};

/// Whether a pod has the change that the state is about.
pub(super) fn has_change(facts: &Facts<'_>, reading: &Reading, pinned: &PinnedPod) -> bool {
    let head = facts.head;
    let is_stray = Strays::of(head, facts.inputs).evidence(pinned) == Some(Evidence::Started);
    match reading.about {
        About::Rejected | About::Lacking if is_stray => true,
        About::Rejected => {
            let rollback = head.rollout_state.rolled_back.as_ref();
            let failed = rollback.and_then(|rollback| facts.log.get(&rollback.revision));
            let hash = failed.map(|entry| &entry.hash);
            pinned.hash.is_some() && pinned.hash.as_ref() == hash.or(rollback.map(|of| &of.hash))
        }
        // A release may have brought the held change, or may need it. So the pods of a new pod spec
        // count as having the change.
        About::Lacking => {
            let is_new_pod_spec = proofs::of_code(head, &facts.workload.template.code).is_none();
            let awaits_restart = facts
                .lacking()
                .any(|lacking| lacking.hold == Some(Hold::NoWayBack));
            pinned.is_current && is_new_pod_spec && !awaits_restart
        }
        // The content of a pod without copies is not known, so only its template counts.
        About::Current | About::Tried | About::Pods
            if !facts.is_baking() && pinned.hash.is_none() =>
        {
            pinned.is_current
        }
        About::Current | About::Tried | About::Pods => {
            // The sources may have changed again since a pod of the new pod spec was created.
            let mut all = facts.inputs.staying_pinned();
            let is_release = all.any(|other| !other.has_current_code);
            (pinned.is_current && pinned.has(head)) || (is_release && pinned.has_current_code)
        }
    }
}

/// Groups the pods of a workload that stay.
pub(super) fn groups(
    inputs: &RolloutInputs,
    version: impl Fn(&PinnedPod) -> PodVersion,
) -> Vec<PodGroup> {
    let running = (inputs.staying_pinned())
        .map(|pinned| (&pinned.pod, version(pinned), describe(&pinned.pod)));
    let standbys = (inputs.protected.standbys.iter()).map(|pinned| {
        (
            &pinned.pod,
            version(pinned),
            "Not ready (a standby)".to_owned(),
        )
    });
    let shut_out = (inputs.protected.shut_out.iter()).map(|pod| {
        (
            pod,
            PodVersion::New,
            "Kept from starting by the halt".to_owned(),
        )
    });
    grouped(running.chain(standbys).chain(shut_out))
}

/// Counts the ready pods: `3 of 3 pods are serving, all on the old version`.
pub(super) fn serving(groups: &[PodGroup], desired: usize, reading: &Reading) -> String {
    let ready = |version| {
        let own = groups
            .iter()
            .filter(|group| group.ready && group.version == version);
        own.map(|group| group.count).sum::<i32>()
    };
    let (old, new, desired) = (
        ready(PodVersion::Old),
        ready(PodVersion::New),
        count(desired),
    );
    // While the workload is failing, ready pods may be failing their requests. So they are called
    // ready, and not serving.
    let is_in_doubt = reading.state == WorkloadState::Failing || reading.old_pods_fail;
    let doing = if is_in_doubt { "ready" } else { "serving" };
    let (amount, verb) = match (old + new, desired) {
        (0, 0) => return "it is scaled to zero".to_owned(),
        (0, _) => return format!("no pod is {doing}"),
        (1, 0 | 1) => ("1 pod".to_owned(), "is"),
        (1, _) => (format!("1 of {desired} pods"), "is"),
        (all, _) if all > desired => (format!("{all} pods"), "are"),
        (all, _) => (format!("{all} of {desired} pods"), "are"),
    };
    let is_uniform = reading.about == About::Pods || reading.state == WorkloadState::Stable;
    let all = if old + new > 1 { "all " } else { "" };
    let versions = match (old, new) {
        (0, _) if is_uniform => String::new(),
        (0, _) => format!(", {all}on the new version"),
        (_, 0) => format!(", {all}on the old version"),
        _ => format!(", {old} old and {new} new"),
    };
    format!("{amount} {verb} {doing}{versions}")
}

/// A pod of the present template that cannot start, with the reason. Every pod waits for a moment
/// while its containers are created, so that wait counts only once it has lasted.
pub(super) fn waiting(inputs: &RolloutInputs) -> Option<(&Pod, &Waits)> {
    let current = inputs.staying_pinned().filter(|pinned| pinned.is_current);
    let waiting = current.filter_map(|PinnedPod { pod, .. }| {
        let waits = pod.health.waits.as_deref()?;
        let age = pod.health.listed_at - pod.health.created_at;
        (waits.what != Awaited::Creation || age >= Times::SHORTEST_START).then_some((pod, waits))
    });
    waiting.min_by_key(|(pod, _)| &pod.name)
}

/// Whether at least half of the wanted pods serve. Without a probe, a pod that keeps crashing is
/// ready after each start, so a pod with two recent crashes does not count.
pub(super) fn half_serve(facts: &Facts<'_>) -> bool {
    let serves = |pinned: &&PinnedPod| {
        let health = &pinned.pod.health;
        let recent = health
            .ends()
            .filter(|end| end.is_crash() && health.listed_at - end.seen_at < Times::LOOKBACK);
        pinned.pod.ready && recent.count() < 2
    };
    facts.inputs.staying_pinned().filter(serves).count() * 2 >= facts.workload.state.desired
}

/// The pod to look at first.
pub(super) fn most_troubled(inputs: &RolloutInputs) -> Option<&Pod> {
    let all = inputs.staying_pinned();
    let troubled = all.filter(|PinnedPod { pod, .. }| !pod.ready || pod.health.crashes() > 0);
    // Pods are ordered by name, so that the status keeps naming the same pod while several pods
    // crash in turn.
    let first = troubled.min_by_key(
        |PinnedPod {
             pod, is_current, ..
         }| (!is_current, pod.health.crashes() == 0, &pod.name),
    );
    first.map(|pinned| &pinned.pod)
}

/// Whether a pod fails that is like the pods which the workload would create now.
pub(super) fn has_unready_successor(facts: &Facts<'_>) -> bool {
    let mut unready = (facts.inputs.staying_pinned()).filter(|pinned| !pinned.pod.ready);
    unready.any(|pinned| {
        pinned.has_current_code && (pinned.has(facts.head) || pinned.pod.health.waits.is_some())
    })
}

/// Whether most pods with the published content have started, and are down.
pub(super) fn most_fail_with_published_content(facts: &Facts<'_>) -> bool {
    let pods = started(facts.head, facts.inputs);
    let is_down = |stage| matches!(stage, Stage::Crashing | Stage::Unready);
    let down = pods
        .iter()
        .filter(|exposure| is_down(Stage::of(exposure.pod)));
    down.count() * 2 > pods.len()
}
