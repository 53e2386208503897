//! Says how many old and new pods serve, and which of the others needs attention.

use quorate_crds::{PodGroup, PodVersion, WorkloadState};

use super::Facts;
use crate::{
    decide::{
        delivery::strays::{Evidence, Strays},
        facts::{PodRow, RolloutInputs, Times, proofs},
        pods::{Stage, started},
        sources::Hold,
    },
    observed::{
        Part, Pod,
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
pub(super) fn has_change(facts: &Facts<'_>, reading: &Reading, row: &PodRow) -> bool {
    let head = facts.head;
    let is_stray = Strays::of(head, facts.inputs).evidence(row) == Some(Evidence::Started);
    match reading.about {
        About::Rejected | About::Lacking if is_stray => true,
        About::Rejected => {
            let rollback = head.rollout_state.rolled_back.as_ref();
            let failed = rollback.and_then(|rollback| facts.log.get(&rollback.revision));
            let hash = failed.map(|entry| &entry.hash);
            row.hash().is_some() && row.hash() == hash.or(rollback.map(|of| &of.hash))
        }
        // A release may have brought the held change, or may need it. So the pods of a new pod spec
        // count as having the change.
        About::Lacking => {
            let is_new_pod_spec = proofs::of_code(head, &facts.workload.template.code).is_none();
            let awaits_restart = facts
                .lacking()
                .any(|lacking| lacking.hold == Some(Hold::NoWayBack));
            row.is_current() && is_new_pod_spec && !awaits_restart
        }
        // The content of a pod without copies is not known, so only its template counts.
        About::Current | About::Tried | About::Pods
            if !facts.is_baking() && row.hash().is_none() =>
        {
            row.is_current()
        }
        About::Current | About::Tried | About::Pods => {
            // The sources may have changed again since a pod of the new pod spec was created.
            let mut all = facts.inputs.pods.staying_fixed();
            let is_release = all.any(|other| !other.has_current_code());
            (row.is_current() && row.has(head)) || (is_release && row.has_current_code())
        }
    }
}

/// Whether the state is about a rejected change, and a change of other sources has passed it.
pub(super) fn has_later_change(facts: &Facts<'_>, reading: &Reading) -> bool {
    let head = facts.head;
    let mut last = head.rollout_state.rolled_back.iter();
    reading.about == About::Rejected
        && head.restored.is_none()
        && last.any(|last| last.revision < head.revision)
}

/// Groups the pods of a workload that stay.
pub(super) fn groups(
    inputs: &RolloutInputs,
    version: impl Fn(&PodRow) -> PodVersion,
) -> Vec<PodGroup> {
    let running =
        (inputs.pods.staying_fixed()).map(|row| (&row.pod, version(row), describe(&row.pod)));
    let standbys = inputs
        .pods
        .playing(Part::Standby)
        .map(|row| (&row.pod, version(row), "Not ready (a standby)".to_owned()));
    let shut_out = inputs.pods.playing(Part::ShutOut).map(|row| {
        (
            &row.pod,
            PodVersion::New,
            "Kept from starting by the halt".to_owned(),
        )
    });
    grouped(running.chain(standbys).chain(shut_out))
}

/// Counts the ready pods: `3 of 3 pods are serving, all on the old version`.
pub(super) fn serving(
    groups: &[PodGroup],
    desired: usize,
    reading: &Reading,
    has_later_change: bool,
) -> String {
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
        (_, 0) if has_later_change => format!(", {all}without that change"),
        (_, 0) => format!(", {all}on the old version"),
        _ => format!(", {old} old and {new} new"),
    };
    format!("{amount} {verb} {doing}{versions}")
}

/// A pod of the present template that cannot start, with the reason. Every pod waits for a moment
/// while its containers are created, so that wait counts only once it has lasted.
pub(super) fn waiting(inputs: &RolloutInputs) -> Option<(&Pod, &Waits)> {
    let current = inputs.pods.staying_fixed().filter(|row| row.is_current());
    let waiting = current.filter_map(|PodRow { pod, .. }| {
        let waits = pod.health.waits.as_deref()?;
        let age = pod.health.listed_at - pod.health.created_at;
        (waits.what != Awaited::Creation || age >= Times::SHORTEST_START).then_some((pod, waits))
    });
    waiting.min_by_key(|(pod, _)| &pod.name)
}

/// Whether at least half of the wanted pods serve. Without a probe, a pod that keeps crashing is
/// ready after each start, so a pod with two recent crashes does not count.
pub(super) fn half_serve(facts: &Facts<'_>) -> bool {
    let serves = |row: &&PodRow| {
        let health = &row.pod.health;
        let recent = health
            .ends()
            .filter(|end| end.is_crash() && health.listed_at - end.seen_at < Times::LOOKBACK);
        row.pod.ready && recent.count() < 2
    };
    facts.inputs.pods.staying_fixed().filter(serves).count() * 2 >= facts.workload.state.desired
}

/// The pod to look at first.
pub(super) fn most_troubled(inputs: &RolloutInputs) -> Option<&Pod> {
    let all = inputs.pods.staying_fixed();
    let troubled = all.filter(|PodRow { pod, .. }| !pod.ready || pod.health.crashes() > 0);
    // Pods are ordered by name, so that the status keeps naming the same pod while several pods
    // crash in turn.
    let first = troubled.min_by_key(|row| {
        (
            !row.is_current(),
            row.pod.health.crashes() == 0,
            &row.pod.name,
        )
    });
    first.map(|row| &row.pod)
}

/// Whether a pod fails that is like the pods which the workload would create now.
pub(super) fn has_unready_successor(facts: &Facts<'_>) -> bool {
    let mut unready = (facts.inputs.pods.staying_fixed()).filter(|row| !row.pod.ready);
    unready.any(|row| {
        row.has_current_code() && (row.has(facts.head) || row.pod.health.waits.is_some())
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
