//! Reads the state of a protected workload, and its cause, from the decision of a run.

use quorate_crds::{
    ChangeOutcome, RestartState, RolledBack, WorkloadChange, WorkloadKind, WorkloadState as State,
};
use quorate_resolve::{ProblemKind, Problems};

use super::{Facts, lost_node, missing_copies, plain_pods, pods, slow_start, stranded};
use crate::{
    Reason,
    decide::{
        ApplyOutcome, BlockReason, RestoreReason,
        delivery::{halt, set_wait::SetWait, settle_time, strays::Strays},
        facts::{Kept, PodRow, Stay, Times, proofs, words::name_list},
        pods::Row,
        sources::Hold,
        verdict::returns,
    },
    observed::health::Awaited,
    status::{
        LackingSource,
        account::{About, Advice, Detail, Reading, refused_pods},
        health::Troubles,
        protection::leak,
        rollbacks::without_output,
        sources::differing_secrets,
    },
};

/// Decides the state. `current` is the change that the workload has.
pub(super) fn read(facts: &Facts<'_>, current: Option<&WorkloadChange>) -> Reading {
    let (conditions, rollback) = (facts.conditions, &facts.head.rollout_state.rolled_back);
    let strays = Strays::of(facts.head, facts.inputs);
    let with_leftovers = |rollback: &RolledBack, advice| {
        Reading::new(State::Failing, About::Rejected, &rollback.reason, advice).after(
            facts.config,
            facts.head,
            rollback,
        )
    };
    let reading = match (conditions.reason, facts.outcome) {
        _ if facts.inputs.is_aside() => {
            let cause = "the API server refused its pods while they used Quorate's copies of \
                their ConfigMaps and Secrets";
            Reading::new(State::Unprotected, About::Pods, cause, Advice::AllowCopies)
        }
        (_, ApplyOutcome::Blocked(BlockReason::Kept(kept))) => of_kept(facts, kept),
        (_, ApplyOutcome::Blocked(BlockReason::NoGoodRevision(failure))) => {
            let cause =
                format!("{failure}, and there are no earlier ConfigMaps and Secrets to go back to");
            // Only the reports of sidecars quote the output of a program, so a chat needs a plain
            // clause only if there are reports.
            let has_reports = !facts.inputs.replicas.is_empty();
            Reading::new(State::Failing, About::Current, &cause, Advice::Correct)
                .quoting(has_reports.then(|| "it has failed".to_owned()))
        }
        (Reason::RolledBack, _)
            if returns::has_unproven_successor(facts.head, facts.inputs)
                && pods::most_fail_with_published_content(facts) =>
        {
            unwell(facts, current)
        }
        (Reason::RolledBack, _) if let Some(rollback) = rollback => taken_back(facts, rollback),
        // The restored content may get a trial of its own. That trial is nobody's change, so the
        // status goes on showing the rollback.
        (Reason::RolloutProgressing, _)
            if let Some(rollback) = rollback
                && current.is_none()
                && facts.is_baking() =>
        {
            taken_back(facts, rollback)
        }
        (Reason::RestartFailed, _)
            if let Some(rollback) = rollback
                && strays.run_other_content() =>
        {
            let advice = strays.need_a_person().then_some(Advice::DeleteStrays);
            with_leftovers(rollback, advice.unwrap_or(Advice::Correct))
        }
        // Nobody should delete a pod whose successor would fail. So the advice to delete the
        // remaining pods is given only if no such successor is failing.
        (Reason::RestartFailed, _)
            if let Some(rollback) = rollback
                && !pods::has_unready_successor(facts) =>
        {
            with_leftovers(rollback, Advice::DeleteLeftovers)
        }
        (Reason::PodsFailing | Reason::RestartFailed, _) => unwell(facts, current),
        (Reason::Invalid(_), _) if let Some(problems) = problems(facts) => refused(facts, problems),
        (Reason::PodsRefused, _) => refused_pods::reading(facts.config, facts.inputs),
        (Reason::RestartBlocked, _) => blocked(facts),
        (Reason::SecretsDiffer, _)
            if let Some((_, other)) = facts.findings.differing_secrets.first() =>
        {
            let cause = "this workload has the newest values";
            let advice = Advice::SeeOther(other.clone());
            Reading::new(State::SecretsDiffer, About::Pods, cause, advice)
        }
        (Reason::RolloutProgressing, _) => in_progress(facts),
        (Reason::Published | Reason::Pinned | Reason::Suspended, _) => at_rest(facts, current),
        _ if conditions.stalled => held(&conditions.message, None),
        _ => Reading::new(State::Waiting, About::Lacking, &conditions.message, None),
    };
    let reading = if facts.inputs.wants_no_pods() {
        at_zero(reading)
    } else {
        let reading = stranded::explain(facts, slow_start::explain(facts, reading));
        let reading = lost_node::explain(facts, reading);
        missing_copies::explain(facts, reading)
    };
    let difference = differing_secrets(facts.findings);
    let needs_person = reading.state.needs_person();
    reading.and(difference.filter(|_| needs_person))
}

fn held(cause: &str, advice: impl Into<Option<Advice>>) -> Reading {
    Reading::new(State::Held, About::Lacking, cause, advice)
}

/// A workload that is scaled to zero is not failing. A change that has failed stays in its status.
fn at_zero(mut reading: Reading) -> Reading {
    reading.state = match (reading.state, reading.about) {
        (State::Failing, About::Pods) => return Reading::plain(State::Stable, About::Current),
        (State::Failing, About::Rejected) => State::TakenBack,
        (State::Failing, _) => State::Halted,
        (state, _) => state,
    };
    reading.old_pods_fail = false;
    reading
}

/// Why the sources cannot become the content of any pod.
pub(super) fn problems<'a>(facts: &Facts<'a>) -> Option<&'a Problems> {
    match facts.outcome {
        ApplyOutcome::Blocked(BlockReason::Invalid(problems))
        | ApplyOutcome::Published {
            restored: Some(RestoreReason::InvalidLayers(problems)),
            ..
        } => Some(problems),
        _ => facts.problems,
    }
}

/// The state when the published content has failed and is not rolled back.
fn of_kept(facts: &Facts<'_>, kept: &Kept) -> Reading {
    // A later command or outage must not hide why a release has failed, so the recorded cause comes
    // first.
    let recorded = halt::standing(facts.head, facts.inputs);
    let (failure, cause) = recorded.map_or((&kept.failure, kept.cause), |failure| {
        (&failure.reason, Some(failure.cause))
    });
    let old_pods_fail = facts.sides().old_failing_for.is_some();
    let of_failure = match cause {
        _ if old_pods_fail => Advice::FindOutage,
        Some(cause) => for_workload(facts, Advice::for_cause(cause)),
        None => Advice::Correct,
    };
    let (state, advice) = match kept.stay {
        Stay::Halted => (State::Halted, of_failure),
        Stay::NewPodSpec => (State::Failing, of_failure),
        Stay::Quorum => (State::Failing, Advice::MindQuorum),
        Stay::NoPodToSpare(_) | Stay::Unexplained => (State::Failing, Advice::DecideOnUndo),
        Stay::OldContentFails => (State::Failing, Advice::FindOutage),
        Stay::Proven => {
            return Reading::new(State::Failing, About::Pods, failure, Advice::AskGates);
        }
        Stay::NoPodStarted => (State::Failing, Advice::Inspect(None)),
    };
    let obstacle = match kept.stay {
        Stay::Quorum => Some("ending a member to roll it back could cost the quorum".to_owned()),
        Stay::NoPodToSpare(deadline) => Some(format!(
            "no pod can be spared, so it is only rolled back after a crash or {deadline} without \
             readiness"
        )),
        Stay::OldContentFails => Some("pods have failed without the change too".to_owned()),
        _ => None,
    };
    let mut reading = Reading::new(state, About::Current, failure, advice)
        .quoting(cause.and_then(|cause| without_output(facts.config, cause)))
        .and(obstacle)
        .and((old_pods_fail && state == State::Halted).then(|| "the old pods fail too".to_owned()))
        .and(leak(facts.head, facts.inputs));
    reading.old_pods_fail = old_pods_fail;
    with_waiting_pod(facts, reading)
}

/// The pods of a workload show what has delayed them, so the advice is to inspect a pod.
fn for_workload(facts: &Facts<'_>, advice: Advice) -> Advice {
    match advice {
        Advice::FindDelay => inspection(facts),
        advice => advice,
    }
}

fn inspection(facts: &Facts<'_>) -> Advice {
    Advice::Inspect(pods::most_troubled(facts.inputs).map(|pod| pod.name.clone()))
}

fn taken_back(facts: &Facts<'_>, rollback: &RolledBack) -> Reading {
    let advice = for_workload(facts, Advice::after(facts.head, rollback));
    let mut reading = Reading::new(State::TakenBack, About::Rejected, &rollback.reason, advice)
        .after(facts.config, facts.head, rollback)
        .and(unwritten_rollback(facts));
    if pods::most_fail_with_published_content(facts) {
        (reading.old_pods_fail, reading.advice) = (true, Some(Advice::FindOutage));
        reading = reading.and("the pods now fail without the change too".to_owned());
    }
    with_waiting_pod(facts, reading)
}

/// Says so while the workload still has the template of the rejected change.
fn unwritten_rollback(facts: &Facts<'_>) -> Option<String> {
    let (head, workload) = (facts.head, facts.workload);
    let rejection = head.rollout_state.rejected(workload.current()?.hash()?)?;
    let is_pending = facts.restart?.state == RestartState::Pending;
    (rejection.stands() && is_pending).then(|| {
        "the rollback has yet to be written to the workload, so new pods still get the change"
            .into()
    })
}

/// The state when pods fail, and no trial blames a change for it.
fn unwell(facts: &Facts<'_>, current: Option<&WorkloadChange>) -> Reading {
    let (head, inputs) = (facts.head, facts.inputs);
    let has_new_pod_spec = current.is_some_and(|change| {
        use ChangeOutcome::{Failed, Promoted, Untried, Waiting};
        matches!(change.outcome, Waiting | Untried | Promoted | Failed) && !change.fields.is_empty()
    });
    let mut earlier = (inputs.pods.staying_fixed()).filter(|row| !row.has_current_code());
    let has_never_worked = proofs::of_code(head, &facts.workload.template.code).is_none();
    let is_about_current_suspect =
        has_new_pod_spec && (has_never_worked || earlier.any(|row| row.pod.ready));
    let troubles = Troubles::of(head, inputs);
    let cause = troubles.condition().map_or_else(
        || "the workload has not become available in time".to_owned(),
        |(_, troubles)| troubles,
    );
    let failing = |about, advice| Reading::new(State::Failing, about, &cause, advice);
    let reading = if is_about_current_suspect {
        failing(About::Current, Advice::SuspectRelease)
    } else if pods::half_serve(facts) && inputs.pods.staying_fixed().all(PodRow::is_current) {
        Reading::new(State::Waiting, About::Pods, &cause, inspection(facts)).with(Detail::Degraded)
    } else {
        failing(About::Pods, inspection(facts))
    };
    with_waiting_pod(facts, reading.quoting(troubles.without_output))
}

/// The state when a change breaks a rule, looks like an accident, or lacks what the pods require.
fn refused(facts: &Facts<'_>, problems: &Problems) -> Reading {
    let is_missing = (problems.0.iter()).all(|problem| problem.kind == ProblemKind::SourceMissing);
    let advice = match () {
        () if facts.findings.denied.is_some() => Advice::Allow,
        () if is_missing => Advice::Create,
        () => Advice::Correct,
    };
    held(&problems.without_advice().to_string(), advice).and(kept_values(facts))
}

/// Says so if pods still get what was deleted from their sources.
fn kept_values(facts: &Facts<'_>) -> Option<String> {
    let incomplete = &facts.findings.sources.as_ref()?.incomplete;
    // A template that names a source which has never existed has no copies.
    facts.workload.current()?.content.as_ref()?;
    let reduced = facts
        .lacking()
        .filter(|lacking| incomplete.contains(&lacking.source));
    let reduced: Vec<_> = reduced.map(|lacking| lacking.source.to_string()).collect();
    let names = name_list(reduced.iter().map(String::as_str));
    (!names.is_empty()).then(|| {
        format!(
            "even new pods get the earlier values of {names} from their copies, so the deletion \
             revokes nothing"
        )
    })
}

fn reasons<'a>(lacking: impl Iterator<Item = &'a LackingSource>) -> Option<String> {
    let mut all: Vec<_> = lacking.filter_map(LackingSource::reason).collect();
    all.dedup();
    (!all.is_empty()).then(|| all.join("; "))
}

/// The state when a change has failed elsewhere, or the operator cannot restart the workload.
fn blocked(facts: &Facts<'_>) -> Reading {
    let stopped = || facts.lacking().filter(|lacking| lacking.needs_person());
    let Some(reasons) = reasons(stopped()) else {
        let obstacle = facts.restart.and_then(|restart| restart.message.clone());
        return Reading::plain(State::Held, About::Current).and(obstacle);
    };
    let advice = stopped().find_map(|lacking| match &lacking.hold {
        Some(Hold::RejectedBy(other)) => Some(Advice::SeeOther(other.clone())),
        Some(Hold::NoWayBack) => Some(Advice::CheckAndRestart),
        _ => None,
    });
    held(&reasons, advice.unwrap_or(Advice::RetryHeld))
}

fn in_progress(facts: &Facts<'_>) -> Reading {
    let restart = facts.restart.map(|restart| restart.state);
    if let Some(stalled) = without_replacement(facts) {
        return stalled;
    }
    if !facts.is_baking() {
        let is_restarting = matches!(
            restart,
            Some(RestartState::Pending | RestartState::Restarting)
        );
        return match reasons(facts.lacking()).filter(|_| !is_restarting) {
            Some(reasons) => Reading::new(State::Waiting, About::Lacking, &reasons, None),
            None if let Some(outdated) = plain_pods::with_outdated_pods(facts) => outdated,
            None => with_waiting_pod(facts, Reading::plain(State::RollingOut, About::Current)),
        };
    }
    let sides = facts.sides();
    if restart == Some(RestartState::Pending) {
        let set = SetWait {
            head: facts.head,
            workload: facts.workload,
            inputs: facts.inputs,
            sides: &sides,
        };
        let cause = if set.has_only_to_age() {
            "its pods have only just started, so it begins within two minutes".to_owned()
        } else {
            let settle_time = settle_time(&facts.config.spec);
            format!("it begins after {settle_time} without a further edit")
        };
        return Reading::new(State::Waiting, About::Current, &cause, None);
    }
    let trying = |cause: &str, advice| Reading::new(State::Trying, About::Current, cause, advice);
    let mut suspect_gates = (facts.inputs.gates.iter()).filter(|(_, gate)| gate.is_suspect());
    let reading = match sides.row {
        Row::Passed | Row::Cure => Reading::plain(State::RollingOut, About::Current),
        Row::Outage if sides.old_failing_for.is_some() && !sides.old.had_failed => {
            let cause = "the old pods fail too, so the trial waits until they are healthy";
            Reading {
                old_pods_fail: true,
                ..trying(cause, Some(Advice::FindOutage))
            }
        }
        _ if let Some(gate) = &sides.owed_gate => {
            let cause = format!(
                "this pod spec has failed gate {gate} before, so it stays at its canary until it \
                 passes"
            );
            trying(&cause, Some(Advice::AskGates))
        }
        _ => trying("", None).and(suspect_gates.next().map(|(name, _)| {
            format!("gate {name} sees more errors, so the trial goes on until that is clear")
        })),
    };
    with_waiting_pod(facts, reading)
}

/// The state when the workload leaves pods on the old version until a person acts.
fn without_replacement(facts: &Facts<'_>) -> Option<Reading> {
    let state = &facts.workload.state;
    let waiting = |cause: &str, advice| Reading::new(State::Waiting, About::Current, cause, advice);
    let mut pods = facts.inputs.pods.staying_fixed();
    pods.find(|row| !row.is_current() || (facts.is_baking() && !row.has(facts.head)))?;
    if state.is_paused {
        let cause = match facts.workload.reference.kind {
            WorkloadKind::Deployment | WorkloadKind::Rollout => "the Deployment is paused",
            WorkloadKind::StatefulSet | WorkloadKind::DaemonSet => {
                "the strategy OnDelete replaces no pod by itself"
            }
        };
        return Some(waiting(cause, Advice::Resume));
    }
    (state.partition > 0 && !facts.is_baking()).then(|| {
        let partition = state.partition;
        let cause = format!("the partition keeps the pods below {partition} on the old version");
        waiting(&cause, Advice::LowerPartition)
    })
}

fn at_rest(facts: &Facts<'_>, current: Option<&WorkloadChange>) -> Reading {
    let (spec, inputs) = (&facts.config.spec, facts.inputs);
    let troubles = Troubles::of(facts.head, inputs).condition();
    let lacks_change = facts.lacking().next().is_some();
    let has_no_ready_pod = !inputs.pods.staying_fixed().any(|row| row.pod.ready);
    match troubles {
        Some((Reason::PodsCrashing | Reason::PodsUnready, _)) => unwell(facts, current),
        _ if lacks_change && spec.pin.is_some() => held("a pin keeps it away", Advice::Unpin),
        _ if spec.suspend && (lacks_change || facts.is_baking()) => {
            held("the config has `spec.suspend`", Advice::Unsuspend)
        }
        _ if inputs.is_held => held(
            "the workload is back on an earlier template, with the ConfigMaps and Secrets of \
                 that time, whose passwords may be outdated",
            Advice::RevertSources,
        ),
        _ if let Some(stalled) = without_replacement(facts) => stalled,
        _ if has_no_ready_pod && !inputs.wants_no_pods() => {
            with_waiting_pod(facts, Reading::plain(State::Waiting, About::Pods))
        }
        _ if inputs.pods.staying_fixed().any(|row| !row.is_current()) => {
            with_waiting_pod(facts, Reading::plain(State::RollingOut, About::Current))
        }
        _ if let Some(awaiting) = plain_pods::awaiting_copies(facts) => awaiting,
        _ => Reading::plain(State::Stable, About::Current),
    }
}

/// Adds why a new pod does not start, which then decides on the next step too.
fn with_waiting_pod(facts: &Facts<'_>, reading: Reading) -> Reading {
    let Some((pod, waits)) = pods::waiting(facts.inputs) else {
        // A StatefulSet lacks a pod for a moment whenever it replaces a pod. That looks like a
        // refusal of new pods, so a refusal is reported only once it has lasted.
        let has_lasted =
            |since| facts.inputs.seconds_since(since).cast_signed() >= Times::SHORTEST_START;
        let is_refused = facts.workload.refused_since.is_some_and(has_lasted);
        let refusal = is_refused.then(|| "the API server refuses new pods".to_owned());
        let advice = is_refused.then_some(Advice::Inspect(None));
        return Reading {
            advice: reading.advice.clone().or(advice),
            ..reading.and(refusal)
        };
    };
    let is_about_current = reading.about == About::Current;
    let advice = match (waits.what, &reading.advice) {
        (_, Some(advice @ (Advice::Correct | Advice::FindOutage))) => advice.clone(),
        (_, Some(Advice::FinishUndo)) if is_about_current => Advice::FinishUndo,
        (Awaited::Image, _) if is_about_current => Advice::CheckImage,
        _ => Advice::Inspect(Some(pod.name.clone())),
    };
    let cause = format!("{} cannot start: {}", pod.name, waits.reason);
    Reading {
        is_stuck: true,
        ..reading.and(cause).advising(advice)
    }
}
