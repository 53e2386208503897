//! Gives each pod its part. No other code writes a part.

use quorate_crds::{Rollout, Strategy, head::Head};

use super::{
    facts::{PodRow, RolloutInputs, Runs},
    pods::{Stage, absences, standbys},
    releases::roles,
};
use crate::observed::{Part, health::Lifetime};

/// Assigns the parts: first those that follow from a pod alone, and then those that depend on the
/// other pods.
pub(super) fn assign(inputs: &mut RolloutInputs, rollout: &Rollout, head: Option<&Head>) {
    // A Job uses other parts of the files than a service, so it cannot speak for serving pods.
    let are_jobs_aside = rollout.strategy == Strategy::Canary && inputs.has_serving_pods();
    let rows = inputs.pods.rows.iter();
    let parts: Vec<_> = rows
        .map(|row| own_part(row, are_jobs_aside, head, inputs))
        .collect();
    for (row, part) in inputs.pods.rows.iter_mut().zip(parts) {
        row.pod.part = part;
    }
    if let Some(head) = head {
        roles::describe(inputs, rollout, head);
    }

    let away = absences::followers_away(inputs, head);
    for row in &mut inputs.pods.rows {
        if away.pods.contains(&row.pod.uid) {
            row.pod.part = match row.pod.part {
                Part::Replaced => Part::ReplacedAway,
                _ => Part::Away,
            };
        }
        row.starts_from
            .take_if(|template| away.has_node_of(template));
    }
    for pod in inputs.pods.taking_part_mut() {
        absences::forgive(&mut pod.health);
    }

    let expected = head.and_then(|head| head.rollout_state.health.standbys);
    let has_standbys = standbys::are_expected(inputs, expected);
    for row in &mut inputs.pods.rows {
        if !matches!(row.runs, Runs::Fixed(_)) {
            continue;
        }
        if has_standbys && standbys::stands_by(row) {
            row.pod.part = Part::Standby;
        } else if Stage::of(&row.pod) == Stage::Lost {
            row.pod.part = Part::Away;
        }
    }
    standbys::shrink_workload(inputs);
}

/// The part that a pod has by what it runs, and by what the published Secret records of its
/// workload.
fn own_part(
    row: &PodRow,
    are_jobs_aside: bool,
    head: Option<&Head>,
    inputs: &RolloutInputs,
) -> Part {
    let pod = &row.pod;
    let report = inputs.replicas.get(&pod.uid);
    let start = row.starts_from.as_ref().zip(head);
    if report.is_none() && start.is_some_and(|(template, head)| roles::must_wait(template, head)) {
        return Part::Waiting;
    }
    let is_shut_off = pod.health.origin.iter().any(|origin| origin.is_shut_off);
    let is_job = pod.health.lifetime != Lifetime::Service;
    match (&row.runs, head) {
        (Runs::Ended { .. }, _) => Part::Failed,
        (Runs::Nothing, _) if is_shut_off => Part::ShutOut,
        (Runs::Nothing, _) => Part::Unlisted,
        (Runs::Fixed(_), _) | (Runs::Files, None) => Part::Ordinary,
        (Runs::Files, Some(_)) if is_job && are_jobs_aside => Part::Aside,
        (Runs::Files, Some(head)) => roles::in_release(pod, report, head).unwrap_or_default(),
    }
}
