//! Says what a Helm release that waits for a protected workload is told.
//!
//! Helm answers only for what its release has brought. A change that somebody else has made, or an
//! outage, must not fail the deploy that may be the cure.

use quorate_crds::{ChangeOutcome, WorkloadChange, WorkloadKind, WorkloadState as State};

use super::Facts;
use crate::{
    decide::{ApplyOutcome, BlockReason, delivery::halt},
    observed::{Answer, Tool},
    status::{
        ConditionSet,
        account::{About, Reading},
    },
};

/// `change` is the one that the reading is about.
pub(super) fn answer(
    facts: &Facts<'_>,
    reading: &Reading,
    change: Option<&WorkloadChange>,
    conditions: &ConditionSet,
) -> Option<Answer> {
    let own = facts.findings.awaiting_release.as_ref()?;
    let lacks_own_change = facts.lacking().any(|of| own.contains(&of.source));
    let is_about_own_change = change.is_some_and(|change| {
        let is_changed = |name: String| change.sources.iter().any(|source| source.name == name);
        change.outcome != ChangeOutcome::First
            && own.iter().map(ToString::to_string).any(is_changed)
    });
    let is_concerned = lacks_own_change || is_about_own_change;
    // Only the run after a publication knows which changes the pods lack, and only the first pod of
    // a template shows which content that template has brought.
    let workload = facts.workload;
    let awaits_first_pod = facts.replaces_pods()
        && workload.current().is_none_or(|of| of.content.is_none())
        && !facts.findings.is_template_refused;
    if awaits_first_pod || matches!(facts.outcome, ApplyOutcome::Published { .. }) {
        let was_waiting = workload.state.marks.signal.is_some();
        return (is_concerned || was_waiting).then_some(Answer::Wait);
    }
    let has_failed_trial = reading.about == About::Current
        && matches!(
            facts.outcome,
            ApplyOutcome::Blocked(BlockReason::Kept(_) | BlockReason::NoGoodRevision(_))
        );
    // A halt leaves the first pods time to recover, before the release counts as failed.
    let failure = halt::failure(facts.head, facts.inputs);
    let may_recover = workload.can_halt() && failure.is_some_and(|of| of.told_at.is_none());
    let is_under_way = conditions.reconciling
        && facts.replaces_pods()
        && (reading.state != State::Waiting || reading.advice.is_none());
    if conditions.stalled && (lacks_own_change || has_failed_trial) && !may_recover {
        Some(Answer::Fail)
    } else {
        (is_concerned && (is_under_way || may_recover)).then_some(Answer::Wait)
    }
}

/// Says so if Helm has reported success for a change that was then rolled back.
pub(super) fn missed_rollback(facts: &Facts<'_>, reading: &Reading) -> Option<String> {
    let writes = (facts.lacking()).filter_map(|of| facts.findings.writes.get(&of.source));
    let by_helm = writes.filter(|write| write.tool == Tool::Helm);
    let written_at = by_helm.map(|write| write.at).max()?;
    let revision = (facts.helm_history.iter()).rfind(|revision| revision.began <= written_at)?;
    if reading.about != About::Rejected || !revision.has_succeeded {
        return None;
    }
    let mut note = format!(
        "Helm has reported success for this change, because it did not wait for the trial. Helm 4 \
         does so with `--wait --server-side=true`, and after Helm 3 you can run {}",
        facts.inputs.command("watch")
    );
    if facts.workload.reference.kind == WorkloadKind::StatefulSet {
        let protect = facts.inputs.command("protect");
        note +=
            &format!(". Before Kubernetes 1.37, add the config that {protect} prints to the chart");
    }
    Some(note)
}
