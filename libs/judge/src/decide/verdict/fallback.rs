//! Gives older content to a pod that cannot start on the published revision, as a boot loader falls
//! back to its other slot. A reload shows only that a running process survives the files, so the
//! older content must have a record of a successful start.
//!
//! Guarantees that the pod has the images and commands that have started on the older content, that
//! no Secret has changed since, and that running pods stay as they are. A pod returns to the
//! published revision if it fails on the older content too, or if it runs and can reload its files.

use std::collections::BTreeSet;

use quorate_crds::{
    Fallback, FallbackStage, Fallbacks, KnownStart, Release, ReplicaState, RollbackCause,
    RolloutState, head::Head, pod_id,
};

use crate::{
    decide::{
        facts::{Action, DecisionInput, RolloutInputs, Verdict, proofs, words::name_list},
        pods::{self, Exposure},
    },
    observed::{Part, Pod, ReplicaReport},
};

/// The most successful starts that the published Secret records.
const MAX_STARTS: usize = 32;

/// The most pods with older content that the published Secret names.
const MAX_PODS: usize = 1000;

fn update(head: &Head, change: impl FnOnce(&mut RolloutState)) -> Action {
    let mut state = head.rollout_state.clone();
    change(&mut state);
    Action::UpdateRollout(Box::new(state))
}

/// The pod since it got the files of this revision; `None` if it has other files.
fn with_files<'a>(pod: &'a Pod, report: &ReplicaReport, revision: i64) -> Option<Exposure<'a>> {
    let since = report.switched_at()?;
    report
        .has_files_of(revision)
        .then_some(Exposure { pod, since })
}

fn is_known(head: &Head, code: &str) -> bool {
    proofs::starts(head, Some(code)).any(|known| known.hash == head.hash)
}

/// Records that a pod spec has started on the published revision. The previous record of that pod
/// spec is kept too.
#[must_use]
pub fn record_start(context: &DecisionInput<'_>, head: &Head) -> Option<Action> {
    let inputs = context.inputs;
    let (pod, code) = inputs.pods.followers().find_map(|pod| {
        let code = pod.health.code.as_deref()?;
        let one = with_files(pod, inputs.replicas.get(&pod.uid)?, head.revision)?;
        let has_started = pod.health.start.oldest_run >= Some(one.since) && one.works();
        (has_started && !is_known(head, code)).then_some((pod, code))
    })?;
    if inputs.defaults.tolerates_all {
        return None;
    }
    let desired = context.desired.as_ref().ok();
    let desired = desired.filter(|new| new.is_known_as(&head.hash, head.inputs.as_ref()));
    let new = KnownStart {
        revision: head.revision,
        hash: head.hash.clone(),
        code: code.to_owned(),
        secrets: desired.and_then(|desired| desired.secrets.clone()),
        start: pods::start_up([pod].into_iter())?,
    };
    let in_use: BTreeSet<_> = (inputs.pods.followers())
        .filter_map(|pod| pod.health.code.as_deref())
        .collect();
    let mut starts = head.rollout_state.health.starts.clone();
    let mut own = 0;
    starts.retain(|known| {
        own += usize::from(known.code == code);
        in_use.contains(known.code.as_str()) && (known.code != code || own == 1)
    });
    if starts.len() >= MAX_STARTS {
        // If a start on the published content were dropped, the next run would record it again,
        // without end. So only a start on other content makes room.
        starts.remove(starts.iter().rposition(|known| known.hash != head.hash)?);
    }
    starts.insert(0, new);
    Some(update(head, |state| state.health.starts = starts))
}

/// The revisions that pods have in place of the published one.
#[must_use]
pub fn in_use(head: &Head) -> BTreeSet<i64> {
    let all = head.rollout_state.health.fallbacks.iter();
    let specs = (head.rollout_state.health.releases.values()).flat_map(Release::specs);
    all.flat_map(|all| all.pods.values())
        .map(|own| own.revision)
        .chain(specs.filter_map(|spec| Some(spec.hold?.revision)))
        .collect()
}

/// The revisions that pods have, or may get, in place of the published revision.
#[must_use]
pub fn needed(head: &Head) -> BTreeSet<i64> {
    let mut codes = BTreeSet::new();
    let all = head.rollout_state.health.starts.iter();
    let newest = all.filter(|known| codes.insert(&known.code) && known.hash != head.hash);
    newest
        .map(|known| known.revision)
        .chain(in_use(head))
        .collect()
}

/// Moves pods to older content, or back to the published revision.
#[must_use]
pub fn advance(context: &DecisionInput<'_>, head: &Head) -> Option<Action> {
    let (inputs, health) = (context.inputs, &head.rollout_state.health);
    if health.starts.is_empty() && health.fallbacks.is_none() {
        return None;
    }
    let before = health.fallbacks.clone().unwrap_or(Fallbacks {
        revision: head.revision,
        ..Fallbacks::default()
    });
    let mut next = before.clone();
    let has_fallen_back = next.pods.values().any(|own| !own.is_hold);
    if inputs.control.retry == Some(head.revision) && !next.is_retried && has_fallen_back {
        next.pods.retain(|_, own| own.is_hold);
        (next.started, next.is_retried) = (0, true);
        return Some(update(head, |state| state.health.fallbacks = Some(next)));
    }
    if next.pods.len() >= MAX_PODS {
        let living: BTreeSet<_> = inputs
            .pods
            .followers()
            .map(|pod| pod_id(&pod.uid))
            .collect();
        next.pods.retain(|id, _| living.contains(id));
    }
    for (pod, report) in inputs.reporting() {
        let follows_its_spec =
            !matches!(pod.part, Part::Ordinary | Part::Aside) || head.rollout_state.holds(&pod.uid);
        if follows_its_spec || next.pods.is_empty() && pod.ready {
            continue;
        }
        let id = pod_id(&pod.uid);
        let old = next.pods.remove(&id);
        let new = follow(context, head, (pod, report), old);
        next.started += u32::from(new.is_some_and(has_started) && !old.is_some_and(has_started));
        let has_room = next.pods.len() < MAX_PODS;
        next.pods
            .extend(new.filter(|_| has_room).map(|new| (id, new)));
    }
    (next != before).then(|| update(head, |state| state.health.fallbacks = Some(next)))
}

/// The next state of one pod's fallback; `None` if the pod just follows the published revision.
fn follow(
    context: &DecisionInput<'_>,
    head: &Head,
    (pod, report): (&Pod, &ReplicaReport),
    old: Option<Fallback>,
) -> Option<Fallback> {
    let inputs = context.inputs;
    let code = pod.health.code.as_deref();
    // No pod falls back if its pod spec has started on the published revision, because the content
    // is then not at fault. Nor does it if a person has chosen the revision with a pin.
    if code.is_some_and(|code| is_known(head, code)) || context.spec.pin.is_some() {
        return None;
    }
    let enter = |revision, stage| Fallback {
        revision,
        stage,
        at: inputs.now,
        is_hold: false,
        has_started: old.is_some_and(has_started),
    };
    let is_refused = |revision| {
        report.state == ReplicaState::Rejected
            && (report.revision, report.running_revision) == (Some(revision), None)
    };
    match old.map(|old| (old.stage, old.revision, old.at)) {
        Some((FallbackStage::Trying, revision, _)) => {
            let one = with_files(pod, report, revision);
            let has_restarted =
                |one: Exposure<'_>| pod.health.start.running_since >= Some(one.since);
            if is_refused(revision) || one.is_some_and(Exposure::has_crashed_anew) {
                Some(Fallback {
                    has_started: false,
                    ..enter(revision, FallbackStage::Futile)
                })
            } else if one.is_some_and(|one| has_restarted(one) && one.works()) {
                // The failure may have been an outage, and its peers run the published files. A pod
                // that needs the older files a second time keeps them.
                let reloads = pod.health.is_told && !old.is_some_and(has_started);
                let stage = if reloads {
                    FallbackStage::Futile
                } else {
                    FallbackStage::Started
                };
                Some(Fallback {
                    has_started: true,
                    ..enter(revision, stage)
                })
            } else {
                old
            }
        }
        Some((FallbackStage::Started, ..)) => old,
        Some((FallbackStage::Futile, _, at))
            if inputs.seconds_since(at).cast_signed() < inputs.times.fallback_rest()
                && !old.is_some_and(has_started) =>
        {
            old
        }
        Some((FallbackStage::Futile, ..)) | None => {
            let known = proofs::starts(head, code).next()?;
            let secrets = context.desired.as_ref().ok()?.secrets.as_ref();
            let is_safe = secrets.is_some() && secrets == known.secrets.as_ref();
            let is_there =
                (context.log.get(&known.revision)).is_some_and(|of| of.hash == known.hash);
            let cannot_start = is_refused(head.revision)
                || with_files(pod, report, head.revision)
                    .is_some_and(|one| !pod.ready && one.failed_starts() > known.start.crashes + 1);
            let is_due = is_safe && is_there && cannot_start;
            let record = old.filter(|old| old.has_started);
            is_due
                .then(|| enter(known.revision, FallbackStage::Trying))
                .or(record)
        }
    }
}

/// Whether a pod has started on older content, even if it has the published files again.
fn has_started(own: Fallback) -> bool {
    !own.is_hold && (own.has_started || own.stage == FallbackStage::Started)
}

/// The pods that have started on older content, and have reloaded the published files since.
pub fn reloaded<'a>(head: &'a Head, inputs: &'a RolloutInputs) -> impl Iterator<Item = &'a Pod> {
    let all = head.rollout_state.health.fallbacks.as_ref();
    inputs.pods.staying_followers().filter(move |pod| {
        let own = all.and_then(|all| all.pods.get(&pod_id(&pod.uid)));
        own.is_some_and(|own| own.stage == FallbackStage::Futile && own.has_started && pod.ready)
    })
}

/// The older revision that a pod has, because it could not start on the published one.
#[must_use]
pub fn of_pod(head: &Head, pod: &Pod, inputs: &RolloutInputs) -> Option<i64> {
    let revision = head.rollout_state.fallback(head.revision, &pod.uid)?;
    let report = inputs.replicas.get(&pod.uid)?;
    (report.has_files_of(revision) && !head.rollout_state.holds(&pod.uid)).then_some(revision)
}

/// Why the published revision is suspect: pods that could not start on it have started on older
/// content. That takes two such pods, or the only pod of a workload.
#[must_use]
pub fn suspicion(head: &Head, inputs: &RolloutInputs) -> Option<Verdict> {
    let all = head.rollout_state.health.fallbacks.as_ref()?;
    let has_needed_it = |pod: &&Pod| {
        let own = all.pods.get(&pod_id(&pod.uid));
        own.copied().is_some_and(has_started)
    };
    let staying = || inputs.pods.staying_followers();
    let first = staying().find(has_needed_it)?;
    let mates = staying().filter(|pod| pod.health.workload == first.health.workload);
    (all.started > 1 || mates.count() == 1).then(|| {
        let names = name_list(staying().filter(has_needed_it).map(|pod| pod.name.as_str()));
        Verdict {
            cause: RollbackCause::NeverWorked,
            reason: format!("pods that cannot start on it have started on older content: {names}"),
        }
    })
}
