//! Says what else the owner must know: why pods lack other changes, and who still reads a source
//! that was rejected.

use std::collections::BTreeSet;

use quorate_crds::{
    Account, ChangeOutcome, ChangedSource, WorkloadChange, WorkloadState, names::CRON_JOB_RECIPE,
};

use super::{Facts, helm, missing_copies, plain_pods, pods, state};
use crate::{
    decide::facts::{PodRow, words::name_list},
    status::{
        LackingSource,
        account::{
            About, MAX_TEXT_BYTES, Reading, advice::Terms, history::revision_of, refused_pods,
        },
        rollbacks,
        sources::differing_secrets,
        truncated,
    },
};

/// The most notes of a status, besides the notes on other readers.
const MAX_NOTES: usize = 8;

pub(super) fn of(
    facts: &Facts<'_>,
    reading: &Reading,
    (change, newest): (Option<&WorkloadChange>, Option<&WorkloadChange>),
) -> Vec<String> {
    let is_subject = |lacking: &&LackingSource| {
        let mut sources = change.iter().flat_map(|change| &change.sources);
        matches!(reading.about, About::Rejected | About::Lacking)
            && sources.any(|source| source.name == lacking.source.to_string())
    };
    let lacking = facts.lacking().filter(|lacking| !is_subject(lacking));
    let lacking = lacking.map(|lacking| {
        let reason = lacking.reason().map(|reason| format!(", because {reason}"));
        let (source, reason) = (lacking.as_changed(), reason.unwrap_or_default());
        format!("the pods lack the change of {source}{reason}")
    });
    let problems = state::problems(facts).filter(|_| reading.about != About::Lacking);
    let outdated = facts.findings.outdated_by.keys().map(|source| {
        format!(
            "pods are older than the last change of {source}, which is live and restarts nothing"
        )
    });
    let is_stable = reading.state == WorkloadState::Stable;
    let waiting = pods::waiting(facts.inputs).filter(|_| is_stable);
    let is_pinned = facts.config.spec.pin.is_some() && reading.about != About::Lacking;
    let is_unattended_safe = reading.state == WorkloadState::Halted
        && !reading.old_pods_fail
        && !facts.inputs.wants_no_pods()
        && !facts.head.rollout_state.proven.is_empty();
    // A later change of the pod spec alone keeps the record of a return.
    let is_about_content = change.is_none_or(|change| !change.sources.is_empty());
    let single = [
        crate::status::returns::note(facts.head).filter(|_| is_about_content),
        newest.and_then(|newest| later_change(facts, reading, newest)),
        rollbacks::undone_values(facts.head, &Terms::of(facts.config, None).command("retry")),
        refused_pods::note(facts.config, facts.inputs, reading),
        facts.findings.failure_elsewhere.clone(),
        without_rotated_secrets(facts),
        helm::missed_rollback(facts, reading),
        is_unattended_safe.then(|| {
            "the rollout stays halted, and a lost old pod is replaced by one of the old version"
                .into()
        }),
        (reading.state == WorkloadState::Halted && facts.inputs.wants_no_pods()).then(|| {
            "scaling up starts only the failed version, so roll the release back first".into()
        }),
        problems.map(|problems| problems.without_advice().to_string()),
        waiting.map(|(pod, waits)| format!("{} cannot start: {}", pod.name, waits.reason)),
        plain_pods::note_on_strays(facts).or_else(|| without_copies(facts)),
        differing_secrets(facts.findings).filter(|_| !reading.state.needs_person()),
        is_pinned
            .then(|| "a pin keeps later changes of ConfigMaps and Secrets from the pods".into()),
    ];
    let all = lacking.chain(single.into_iter().flatten()).chain(outdated);
    (all.take(MAX_NOTES)
        .map(|note| truncated(&note, MAX_TEXT_BYTES)))
    .collect()
}

/// Says how far a change has got that came after the one which the state is about.
fn later_change(facts: &Facts<'_>, reading: &Reading, newest: &WorkloadChange) -> Option<String> {
    let is_published = revision_of(newest) == Some(facts.head.revision);
    let reached = (facts.inputs.pods.staying_fixed()).filter(|row| row.has(facts.head));
    (is_published && pods::has_later_change(facts, reading)).then(|| {
        format!(
            "{} came later, and has reached {} of {} pods",
            newest.subject(),
            reached.filter(|row| row.pod.ready).count(),
            facts.workload.state.desired
        )
    })
}

fn without_rotated_secrets(facts: &Facts<'_>) -> Option<String> {
    let old = facts.without_rotated_secrets()?;
    let secrets = name_list(old.rotation.secrets.iter().map(String::as_str));
    let pods = name_list(old.lacking().map(|pod| pod.name.as_str()));
    let and_then = if old.have_unready_successor() {
        "and delete none of these pods while one with the new values is not ready"
    } else {
        "or delete one of these pods and see whether its successor works"
    };
    Some(format!(
        "old pods lack the new values of {secrets}, so keep the earlier ones valid, {and_then}: \
         {pods}"
    ))
}

fn without_copies(facts: &Facts<'_>) -> Option<String> {
    let is_protected = facts.workload.template.stamp.is_some() && !facts.inputs.is_aside();
    let plain = (facts.inputs.pods.staying_fixed())
        .filter(|row| is_protected && (row.is_current() || row.was_refused()) && !row.has_copies());
    let cause = if facts.inputs.pods.staying_fixed().any(PodRow::was_refused) {
        ", which the API server has refused".to_owned()
    } else if let Some(obstacle) = &facts.inputs.protected.copy_obstacle {
        format!(", because {}", missing_copies::because(obstacle))
    } else {
        ", as happens if the operator is unreachable or a source is missing at their start"
            .to_owned()
    };
    let names = name_list(plain.map(|row| row.pod.name.as_str()));
    (!names.is_empty()).then(|| {
        format!(
            "these pods got no copies{cause}, so they are not protected until they are replaced: \
             {names}"
        )
    })
}

/// The sources that still have a change with which this workload's pods have failed.
#[must_use]
pub fn rejected_sources(account: &Account) -> &[ChangedSource] {
    match &account.change {
        Some(change)
            if matches!(
                change.outcome,
                ChangeOutcome::Halted | ChangeOutcome::TakenBack
            ) =>
        {
            &change.sources
        }
        _ => &[],
    }
}

/// Adds the other workloads that read those sources, each with the source.
pub fn add_readers(account: &mut Account, readers: &[(String, String)]) {
    let sources: BTreeSet<_> = readers.iter().map(|(source, _)| source).collect();
    let notes = sources.into_iter().map(|source| {
        let own = readers.iter().filter(|(of, _)| of == source);
        let names = name_list(own.map(|(_, reader)| reader.as_str()));
        let mut own = readers.iter().filter(|(of, _)| of == source);
        let has_cron_job = own.any(|(_, reader)| reader.starts_with("CronJob "));
        let recipe = if has_cron_job && source.starts_with("configmap/") {
            format!("; {CRON_JOB_RECIPE}")
        } else {
            String::new()
        };
        format!("{source} is also read by {names}, whose next pods get the failed change{recipe}")
    });
    account.notes.splice(..0, notes.take(MAX_NOTES));
}
