//! What each pod says about a revision: by its crashes, its readiness and its reports.
//!
//! A revision gets the blame only if more pods fail than `maxRejected` allows. A failure counts
//! only within a bounded window, and only if the pod can be compared with its own past or with
//! other pods.

pub mod absences;
mod exposure;
mod groups;
pub mod old_side;
mod outdated;
pub mod plain;
pub mod rejections;
pub mod restarted;
mod sides;
pub mod stage;
pub mod standbys;
mod starts;
mod trial;
pub mod unseen;
pub mod usual_exits;
mod victims;

use quorate_crds::{ActiveRollout, Proof, Rollout, Span, Strategy, head::Head};
use quorate_protection::bake;

use super::{
    facts::{Arrival, Defaults, RolloutInputs, Runs, Times, Window, proofs},
    rejections::least_bake_time,
};
use crate::observed::{Part, Pod};

pub use exposure::{Baseline, Exposure};
pub use groups::{Groups, old_pods};
pub use old_side::OldSide;
pub use outdated::History;
pub use sides::{Row, Sides, has_second_witness, needs_second_witness, working_times};
pub use stage::Stage;
pub use starts::{Starts, has_only_crashed_early, start_up};
pub use trial::{Finding, Trial};
pub use victims::{Damage, Victims};

/// The pods that have the files of a candidate, or had them until their step lapsed.
#[must_use]
pub fn canaries<'a>(active: &ActiveRollout, inputs: &'a RolloutInputs) -> Vec<Exposure<'a>> {
    let trying = inputs.following().filter(|(pod, _)| pod.rights().tries);
    trying
        .filter_map(|(pod, report)| {
            let since = if report.has_files_of(active.proposal.revision) {
                report.switched_at().unwrap_or(active.since.as_second())
            } else {
                pod.health.lapse?.got_at
            };
            Some(Exposure { pod, since })
        })
        .collect()
}

/// The pods that have the published revision, or may have it since they have no current report.
#[must_use]
pub fn readers<'a>(head: &Head, inputs: &'a RolloutInputs) -> Vec<Exposure<'a>> {
    let exposure = |pod: &'a Pod| {
        let report = inputs
            .replicas
            .get(&pod.uid)
            .filter(|report| !report.is_stale());
        let since = match report {
            Some(report) if !report.has_files_of(head.revision) => return None,
            Some(report) => report.switched_at(),
            None => None,
        };
        Some(Exposure {
            pod,
            since: since.unwrap_or(head.decided_at.as_second()),
        })
    };
    inputs
        .pods
        .followers()
        .filter(|pod| !pod.terminating && pod.rights().judges)
        .filter_map(exposure)
        .collect()
}

/// The pods that have started on the published content.
#[must_use]
pub fn started<'a>(head: &Head, inputs: &'a RolloutInputs) -> Vec<Exposure<'a>> {
    let exposure = |pod: &'a Pod| Exposure {
        pod,
        since: pod.health.origin.as_ref().map_or(0, |of| of.created_at),
    };
    let exposed = inputs.pods.staying_fixed().filter(|pod| pod.has(head));
    exposed.map(|of| exposure(&of.pod)).collect()
}

/// The record of how the ready pods have started on the published content.
#[must_use]
pub fn new_proof(head: &Head, inputs: &RolloutInputs) -> Option<Proof> {
    let started = started(head, inputs).into_iter();
    let ready = started.map(|exposure| exposure.pod).filter(|pod| pod.ready);
    Some(Proof {
        hash: head.hash.clone(),
        code: inputs.code()?.clone(),
        start: start_up(ready)?,
        at: inputs.now,
    })
}

/// The pods that have ended for good with a revision, by their own fault.
fn ended(revision: i64, inputs: &RolloutInputs) -> impl Iterator<Item = Exposure<'_>> {
    let failed = inputs.pods.playing(Part::Failed);
    failed.filter_map(move |row| match row.runs {
        Runs::Ended {
            revision: own,
            since,
        } if own == revision => Some(Exposure {
            pod: &row.pod,
            since,
        }),
        _ => None,
    })
}

/// What is expected of pods that start on the published content, and for how long.
#[must_use]
pub fn starts(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Starts {
    let (usual, arrival) = if let Some(code) = inputs.code() {
        // The first pods of a rollout are no measure for its later ones.
        let early = proofs::of_running_bake(head);
        let all = || (head.rollout_state.proven.iter()).filter(|proof| Some(*proof) != early);
        let alike = all()
            .find(|proof| proof.code == *code)
            .or_else(|| all().next());
        (alike.map(|proof| proof.start), Arrival::Stamp { code })
    } else {
        let earlier = inputs.pods.fixed().filter(|pod| !pod.has(head));
        let restart_age = inputs.last_restart_age;
        // The pods that have shown how long a start takes may all be gone. The newest record of a
        // successful start then gives that time.
        let recorded = head
            .rollout_state
            .health
            .starts
            .first()
            .map(|known| known.start);
        (
            start_up(earlier.map(|row| &row.pod).chain(inputs.pods.followers())).or(recorded),
            Arrival::Pin { restart_age },
        )
    };
    let window = inputs.timeline(rollout, head).window(arrival);
    Starts {
        usual,
        deadline: rollout.progress_deadline().seconds().cast_signed(),
        window,
        are_surplus: has_surplus(head, inputs),
        have_nothing_to_recover: have_nothing_to_recover(head, inputs),
        forgives: window == Window::Open,
    }
}

/// Whether the new pods are surge pods, which run in addition to the pods that serve. Without a
/// protected workload, the only sign of that is a ready pod of a ReplicaSet on other content.
fn has_surplus(head: &Head, inputs: &RolloutInputs) -> bool {
    let mut ready = inputs.pods.staying_fixed().filter(|row| row.pod.ready);
    match &inputs.workload {
        Some(workload) => {
            ready.next().is_some() && inputs.pods.staying_fixed().count() > workload.state.desired
        }
        None => ready.any(|row| {
            let origin = row.pod.health.origin.as_ref();
            !row.has(head) && origin.is_some_and(|origin| origin.version.is_empty())
        }),
    }
}

/// Whether a pod of a set that starts slowly can only be hanging. Its peers are healthy if some are
/// ready, and the others are starting too, or are no more than the strategy replaces at once.
fn have_nothing_to_recover(head: &Head, inputs: &RolloutInputs) -> bool {
    let Some(set) = (inputs.workload.as_ref()).filter(|of| of.is_set() && !of.keeps_data) else {
        return false;
    };
    let staying = || inputs.pods.staying_fixed().map(|row| Stage::of(&row.pod));
    let ready = staying().filter(|stage| *stage == Stage::Ready).count();
    let starting = staying().filter(|stage| *stage == Stage::Starting).count();
    let away = staying().filter(|stage| stage.lacks_node()).count();
    ready > 0
        && ready + away + starting.max(set.max_unavailable) >= set.state.desired
        && proofs::of_code(head, &set.template.code).is_some()
}

/// A bake time in seconds, extended to what the probes of these pods need.
#[must_use]
pub fn bake_time(asked: Option<Span>, pods: &[Exposure<'_>]) -> u64 {
    let notices = pods.iter().map(|pod| pod.notice());
    notices.fold(asked.map_or(0, Span::seconds), u64::max)
}

/// The bake time of the published revision. A deploy tool waits for the bake time of a protected
/// workload, and an observation period follows anyway. So for such a workload only the default bake
/// time is extended, and only for a readiness probe.
#[must_use]
pub fn bake_time_of_head(
    head: &Head,
    asked: Option<Span>,
    pods: &[Exposure<'_>],
    inputs: &RolloutInputs,
) -> u64 {
    if !inputs.defaults.heeds_health(head.revision) {
        return bake_time(asked, &[]);
    }
    if inputs.defaults.has_no_rules {
        return bake_time(asked, pods).min(Defaults::LONGEST_BAKE);
    }
    if inputs.workload.is_none() {
        return bake_time(asked, pods);
    }
    let notices = (pods.iter()).map(|exposure| exposure.pod.health.probes.readiness_notice);
    let usual = bake::seconds(asked, inputs.protected.has_own_bake_time, notices);
    usual.max(least_bake_time(head, &head.hash))
}

/// Judges a candidate in a step with this bake time, in which `allowed` pods may still fail.
#[must_use]
pub fn of_candidate<'a>(
    (rollout, head): (&Rollout, &Head),
    active: &ActiveRollout,
    (bake, allowed): (u64, usize),
    inputs: &'a RolloutInputs,
) -> Finding<'a> {
    let groups = Groups::of_candidate(active, inputs);
    let mut exposed = groups.new.clone();
    exposed.extend(ended(active.proposal.revision, inputs));
    let (began, newest) = (
        active.since.as_second(),
        exposed.iter().map(|pod| pod.since).max(),
    );
    let newest = newest.unwrap_or(began);
    // Earlier steps have judged the earlier incidents, perhaps by comparison with pods that are
    // canary pods now. So this step does not judge those incidents again.
    let from = began.min(newest) - Times::REPORT_LAG;
    let last = (inputs.sight).shift_second(began.max(newest), inputs.now.as_second());
    let trial = Trial {
        exposed,
        has_old_pods: !groups.old.is_empty(),
        judged_until: Some(from),
        window: Window::Until(
            last.saturating_add_unsigned(bake + rollout.progress_deadline().seconds()),
        ),
        bake: i64::try_from(bake).unwrap_or(i64::MAX),
        forgiven_until: None,
        allowed,
        allowed_each: rollout.max_rejected(),
        old_side: OldSide::of(&groups, (rollout, head), inputs),
        is_protected: false,
        starts: Starts {
            deadline: rollout.progress_deadline().seconds().cast_signed(),
            forgives: true,
            ..Starts::default()
        },
    };
    trial.judge()
}

/// Judges the published revision.
#[must_use]
pub fn of_head<'a>(rollout: &Rollout, head: &Head, inputs: &'a RolloutInputs) -> Finding<'a> {
    let groups = Groups::of_published(head, inputs);
    let mut exposed = groups.new.clone();
    // `freshness.onStale` may make a stale pod unready, which is not the fault of the revision. So
    // stale pods are left out.
    exposed.retain(|one| {
        inputs
            .replicas
            .get(&one.pod.uid)
            .is_none_or(|report| !report.is_stale())
    });
    exposed.extend(ended(head.revision, inputs));
    let timeline = inputs.timeline(rollout, head);
    let bake = bake_time_of_head(head, rollout.bake_time, &exposed, inputs);
    // The steps of a Canary have judged the incidents before the publication, so those incidents do
    // not count again.
    let is_canary = rollout.strategy == Strategy::Canary;
    let rejected = rejections::counted(rollout, head, inputs);

    let trial = Trial {
        allowed: rollout
            .max_rejected()
            .at_most(exposed.len() + rejected)
            .saturating_sub(rejected),
        exposed,
        has_old_pods: !groups.old.is_empty(),
        starts: starts(rollout, head, inputs),
        judged_until: is_canary.then(|| head.decided_at.as_second() - Times::REPORT_LAG),
        window: timeline.window(Arrival::Files { bake }),
        forgiven_until: timeline.forgiven_until(inputs.code()),
        allowed_each: rollout.max_rejected(),
        old_side: OldSide::of(&groups, (rollout, head), inputs),
        is_protected: inputs.workload.is_some(),
        bake: i64::try_from(bake).unwrap_or(i64::MAX),
    };
    trial.judge()
}

/// Whether pods may yet roll the published revision back, or have failed with it.
#[must_use]
pub fn is_in_doubt(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let finding = of_head(rollout, head, inputs);
    // A failure that has not rolled the revision back in the observation period was a stray
    // failure. After that period, only a grave failure keeps the revision in doubt.
    let has_passed = !inputs.pods.has_fixed() && !finding.window().covers(inputs.now.as_second());
    finding.is_suspect() && (!has_passed || finding.is_grave())
}

/// Whether a pod has so much trouble that it could not judge a revision that it got now.
#[must_use]
pub fn is_unhealthy(pod: &Pod) -> bool {
    let since = pod.health.listed_at + 1;
    pod.health.lasting().is_some() || Exposure { pod, since }.baseline() == Baseline::Unhealthy
}
