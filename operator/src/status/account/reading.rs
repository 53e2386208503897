//! Reads the state of a protected workload, and its cause, from the decision of a run.

use quorate_crds::{
    ChangeOutcome, ContentStanding, RestartState, RollbackCause, RolledBack, WorkloadChange,
    WorkloadKind, WorkloadRef, WorkloadState as State,
};
use quorate_resolve::{ProblemKind, Problems, change::way_past_denial};

use super::{Facts, plain_pods, pods, slow_start};
use crate::{
    Reason,
    decide::{
        ApplyOutcome, BlockReason, RestoreReason,
        delivery::{halt, settle_time, strays::Strays},
        facts::{Kept, Stay, Times, proofs, words::name_list},
        pods::Row,
        sources::Hold,
    },
    status::{LackingSource, health::Troubles, protection::leak, sources::differing_secrets},
    store::health::Awaited,
};

/// What a state is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum About {
    /// The change that the workload has, or is getting.
    Current,
    /// The change that was taken back.
    Rejected,
    /// The changes of sources that have reached no pod.
    Lacking,
    /// The pods, whatever their version.
    Pods,
}

/// The kind of the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Advice {
    /// The change is to blame.
    Correct,
    /// Nothing has tried the release, which may be to blame.
    SuspectRelease,
    /// The old pods fail too.
    FindOutage,
    /// This pod shows the cause, which need not be the change.
    Inspect(String),
    /// A new pod cannot get its image.
    CheckImage,
    /// The workload's events show the cause.
    ReadEvents,
    /// Requests fail, and only a person can tell whether the change is the cause.
    DecideOnUndo,
    /// Several members are down, and may be waiting for their quorum.
    MindQuorum,
    /// A person has stopped the change.
    FinishUndo,
    /// A person may let a held change pass.
    Allow,
    /// A required source or key is missing.
    Create,
    /// The change has failed in its release or in another workload.
    RetryHeld,
    /// The workload replaces no pod by itself.
    Resume,
    /// Its partition keeps pods on the old version.
    LowerPartition,
    /// Pods with the rejected content are left.
    DeleteLeftovers,
    /// The workload is back on old copies.
    RevertSources,
    /// A pin holds the changes.
    Unpin,
    /// `spec.suspend` does.
    Unsuspend,
    /// Another workload has stopped the change.
    SeeOtherWorkload(WorkloadRef),
    /// Pods fail a gate, or have yet to pass it.
    AskGates,
    /// A policy refuses the copies.
    AllowCopies,
    /// The workload need not wait for its first copies.
    BeginNow,
    /// Only the user restarts pods on sources that have no way back.
    CheckAndRestart,
    /// A pod without copies is the only one that serves.
    DeleteStrays,
    /// This pod may hang on the change, or only be slow.
    JudgeSlowStart(String),
    /// The same for a pod whose change has been corrected or taken back.
    EndSlowStart(String),
}

/// What sets a reading apart from others of the same state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    /// The workload has yet to get its first copies.
    AwaitsCopies,
    /// Pods without copies run other content.
    HasStrays,
    /// Some pods fail, while at least half serve and no change is to blame.
    Degraded,
}

/// The state of a workload, before it is put into words.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub state: State,
    pub about: About,
    pub cause: Option<String>,
    pub advice: Option<Advice>,
    /// Whether the pods without the change fail too.
    pub old_pods_fail: bool,
    /// Whether a new pod cannot start.
    pub is_stuck: bool,
    pub detail: Option<Detail>,
}

impl Reading {
    pub const fn new(state: State, about: About) -> Self {
        Self {
            state,
            about,
            cause: None,
            advice: None,
            old_pods_fail: false,
            is_stuck: false,
            detail: None,
        }
    }

    pub fn because(self, cause: impl Into<String>) -> Self {
        Self {
            cause: Some(cause.into()),
            ..self
        }
    }

    pub fn advising(self, advice: Advice) -> Self {
        Self {
            advice: Some(advice),
            ..self
        }
    }

    /// Adds a clause to the cause.
    pub fn and(mut self, clause: Option<String>) -> Self {
        let clauses: Vec<_> = self.cause.take().into_iter().chain(clause).collect();
        self.cause = (!clauses.is_empty()).then(|| clauses.join("; "));
        self
    }

    /// A workload that wants no pods is not failing. What has failed stays in its account.
    fn at_zero(self) -> Self {
        let state = match (self.state, self.about) {
            (State::Failing, About::Pods) => return Self::new(State::Stable, About::Current),
            (State::Failing, About::Rejected) => State::TakenBack,
            (State::Failing, _) => State::Halted,
            (state, _) => state,
        };
        Self {
            state,
            old_pods_fail: false,
            ..self
        }
    }

    /// `current` is the change that the workload has.
    pub fn of(facts: &Facts<'_>, current: Option<&WorkloadChange>) -> Self {
        let (conditions, rollback) = (facts.conditions, &facts.head.rollout_state.rolled_back);
        let strays = Strays::of(facts.head, facts.inputs);
        let reading = match (conditions.reason, facts.outcome) {
            _ if facts.inputs.is_aside() => Self::new(State::Unprotected, About::Pods)
                .because(
                    "the API server refused its pods while they used Quorate's copies of \
                     their ConfigMaps and Secrets",
                )
                .advising(Advice::AllowCopies),
            (_, ApplyOutcome::Blocked(BlockReason::Kept(kept))) => of_kept(facts, kept),
            (_, ApplyOutcome::Blocked(BlockReason::NoGoodRevision(failure))) => {
                Self::new(State::Failing, About::Current)
                    .because(format!(
                        "{failure}, and there are no earlier ConfigMaps and Secrets to go \
                         back to"
                    ))
                    .advising(Advice::Correct)
            }
            (Reason::RolledBack, _) if let Some(rollback) = rollback => taken_back(facts, rollback),
            // The restored content may get a trial of its own, which is nobody's change.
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
                Self {
                    advice: Some(if strays.need_a_person() {
                        Advice::DeleteStrays
                    } else {
                        Advice::Correct
                    }),
                    ..Self::new(State::Failing, About::Rejected).because(&rollback.reason)
                }
            }
            // Nobody should delete a pod whose successor would fail.
            (Reason::RestartFailed, _)
                if let Some(rollback) = rollback
                    && !pods::has_unready_successor(facts) =>
            {
                Self::new(State::Failing, About::Rejected)
                    .because(&rollback.reason)
                    .advising(Advice::DeleteLeftovers)
            }
            (Reason::PodsFailing | Reason::RestartFailed, _) => unwell(facts, current),
            (Reason::Invalid(_), _) if let Some(problems) = problems(facts) => {
                refused(facts, problems)
            }
            (Reason::RestartBlocked, _) => blocked(facts),
            (Reason::SecretsDiffer, _)
                if let Some((_, other)) = facts.findings.differing_secrets.first() =>
            {
                Self::new(State::SecretsDiffer, About::Pods)
                    .because("this workload has the newest values")
                    .advising(Advice::SeeOtherWorkload(other.clone()))
            }
            (Reason::RolloutProgressing, _) => in_progress(facts),
            (Reason::Published | Reason::Pinned | Reason::Suspended, _) => at_rest(facts, current),
            _ if conditions.stalled => {
                Self::new(State::Held, About::Lacking).because(&conditions.message)
            }
            _ => Self::new(State::Waiting, About::Lacking).because(&conditions.message),
        };
        let reading = if facts.inputs.wants_no_pods() {
            reading.at_zero()
        } else {
            slow_start::explain(facts, reading)
        };
        let difference = differing_secrets(facts.findings);
        let needs_person = reading.state.needs_person();
        reading.and(difference.filter(|_| needs_person))
    }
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

/// The problems without their advice, which the next step gives.
pub(super) fn describe(facts: &Facts<'_>, problems: &Problems) -> String {
    (problems.to_string()).replace(&way_past_denial(facts.config), "")
}

/// A failure that the published content stays with.
fn of_kept(facts: &Facts<'_>, kept: &Kept) -> Reading {
    // The first cause stands, whatever a later command or outage adds.
    let recorded = halt::standing(facts.head, facts.inputs);
    let (failure, cause) = recorded.map_or((&kept.failure, kept.cause), |failure| {
        (&failure.reason, Some(failure.cause))
    });
    let old_pods_fail = facts.sides().old_failing_for.is_some();
    let of_failure = match cause {
        _ if old_pods_fail => Advice::FindOutage,
        Some(cause) => advice_for(facts, cause),
        None => Advice::Correct,
    };
    let (state, advice) = match kept.stay {
        Stay::Halted => (State::Halted, of_failure),
        Stay::NewPodSpec => (State::Failing, of_failure),
        Stay::Quorum => (State::Failing, Advice::MindQuorum),
        Stay::NoPodToSpare(_) | Stay::Unexplained => (State::Failing, Advice::DecideOnUndo),
        Stay::OldContentFails => (State::Failing, Advice::FindOutage),
        Stay::Proven => {
            return Reading::new(State::Failing, About::Pods)
                .because(failure)
                .advising(Advice::AskGates);
        }
        Stay::NoPodStarted => (State::Failing, Advice::ReadEvents),
    };
    let obstacle = match kept.stay {
        Stay::Quorum => Some("ending a member to take it back could cost the quorum".to_owned()),
        Stay::NoPodToSpare(deadline) => Some(format!(
            "no pod can be spared, so it is only taken back after a crash or {deadline} without \
             readiness"
        )),
        Stay::OldContentFails => Some("pods have failed without the change too".to_owned()),
        _ => None,
    };
    let reading = Reading {
        old_pods_fail,
        ..Reading::new(state, About::Current)
    };
    let reading = (reading.because(failure).advising(advice))
        .and(obstacle)
        .and((old_pods_fail && state == State::Halted).then(|| "the old pods fail too".to_owned()))
        .and(leak(facts.head, facts.inputs));
    with_waiting_pod(facts, reading)
}

/// Advises a correction only if the change is to blame.
fn advice_for(facts: &Facts<'_>, cause: RollbackCause) -> Advice {
    match cause {
        RollbackCause::Aborted => Advice::FinishUndo,
        RollbackCause::SharedOutage => Advice::FindOutage,
        RollbackCause::Deadline => inspection(facts),
        _ => Advice::Correct,
    }
}

fn inspection(facts: &Facts<'_>) -> Advice {
    pods::most_troubled(facts.inputs)
        .map_or(Advice::ReadEvents, |pod| Advice::Inspect(pod.name.clone()))
}

fn taken_back(facts: &Facts<'_>, rollback: &RolledBack) -> Reading {
    let state = &facts.head.rollout_state;
    let is_withdrawn = (state.rejected(&rollback.hash))
        .is_some_and(|rejected| rejected.standing == ContentStanding::Withdrawn);
    let old_pods_fail = pods::most_fail_with_published_content(facts);
    let advice = if is_withdrawn || old_pods_fail {
        Advice::FindOutage
    } else {
        advice_for(facts, state.rollback_cause(rollback))
    };
    let reading = Reading {
        old_pods_fail,
        ..Reading::new(State::TakenBack, About::Rejected)
    };
    let reading = (reading.because(&rollback.reason).advising(advice))
        .and(old_pods_fail.then(|| "the pods now fail without the change too".to_owned()));
    with_waiting_pod(facts, reading)
}

/// Pods fail, and no trial blames a change for it.
fn unwell(facts: &Facts<'_>, current: Option<&WorkloadChange>) -> Reading {
    let (head, inputs) = (facts.head, facts.inputs);
    let has_new_pod_spec = current.is_some_and(|change| {
        use ChangeOutcome::{Failed, Promoted, Untried, Waiting};
        matches!(change.outcome, Waiting | Untried | Promoted | Failed) && !change.fields.is_empty()
    });
    let mut earlier = (inputs.staying_pinned()).filter(|pinned| !pinned.has_current_code);
    let has_never_worked = proofs::of_code(head, &facts.workload.template.code).is_none();
    let is_about_current_suspect =
        has_new_pod_spec && (has_never_worked || earlier.any(|pinned| pinned.pod.ready));
    let reading = if is_about_current_suspect {
        Reading::new(State::Failing, About::Current).advising(Advice::SuspectRelease)
    } else if pods::half_serve(facts) && inputs.staying_pinned().all(|pinned| pinned.is_current) {
        Reading {
            detail: Some(Detail::Degraded),
            ..Reading::new(State::Waiting, About::Pods).advising(inspection(facts))
        }
    } else {
        Reading::new(State::Failing, About::Pods).advising(inspection(facts))
    };
    let troubles = Troubles::of(head, inputs).condition();
    let cause = troubles.map_or_else(
        || "the workload has not become available in time".to_owned(),
        |(_, troubles)| troubles,
    );
    with_waiting_pod(facts, reading.because(cause))
}

/// A change breaks a rule, looks like an accident, or lacks what the pods require.
fn refused(facts: &Facts<'_>, problems: &Problems) -> Reading {
    let is_missing = (problems.0.iter()).all(|problem| problem.kind == ProblemKind::SourceMissing);
    let advice = match () {
        () if facts.findings.denied.is_some() => Advice::Allow,
        () if is_missing => Advice::Create,
        () => Advice::Correct,
    };
    let reading = Reading::new(State::Held, About::Lacking).because(describe(facts, problems));
    reading.advising(advice).and(kept_values(facts))
}

/// Says so if pods still get what was deleted from their sources.
fn kept_values(facts: &Facts<'_>) -> Option<String> {
    let incomplete = &facts.findings.sources.as_ref()?.incomplete;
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

/// A change has failed elsewhere, or the operator cannot restart the workload.
fn blocked(facts: &Facts<'_>) -> Reading {
    let held = || facts.lacking().filter(|lacking| lacking.needs_person());
    let Some(reasons) = reasons(held()) else {
        let obstacle = facts.restart.and_then(|restart| restart.message.clone());
        return Reading::new(State::Held, About::Current).and(obstacle);
    };
    let advice = held().find_map(|lacking| match &lacking.hold {
        Some(Hold::RejectedBy(other)) => Some(Advice::SeeOtherWorkload(other.clone())),
        Some(Hold::NoWayBack) => Some(Advice::CheckAndRestart),
        _ => None,
    });
    let advice = advice.unwrap_or(Advice::RetryHeld);
    (Reading::new(State::Held, About::Lacking).because(reasons)).advising(advice)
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
            Some(reasons) => Reading::new(State::Waiting, About::Lacking).because(reasons),
            None if let Some(outdated) = plain_pods::with_outdated_pods(facts) => outdated,
            None => with_waiting_pod(facts, Reading::new(State::RollingOut, About::Current)),
        };
    }
    if restart == Some(RestartState::Pending) {
        let settle_time = settle_time(&facts.config.spec);
        return Reading::new(State::Waiting, About::Current)
            .because(format!("further changes can join it for {settle_time}"));
    }
    let (sides, trying) = (facts.sides(), Reading::new(State::Trying, About::Current));
    let mut suspect_gates = (facts.inputs.gates.iter()).filter(|(_, gate)| gate.is_suspect());
    let reading = match sides.row {
        Row::Passed | Row::Cure => Reading::new(State::RollingOut, About::Current),
        Row::Outage if sides.old_failing_for.is_some() && !sides.old.had_failed => Reading {
            old_pods_fail: true,
            ..trying
        }
        .because("the old pods fail too, so the trial waits until they are well")
        .advising(Advice::FindOutage),
        _ if let Some(gate) = &sides.owed_gate => trying
            .because(format!(
                "this pod spec has failed gate {gate} before, so it stays at its canary until it \
                 passes"
            ))
            .advising(Advice::AskGates),
        _ => trying.and(suspect_gates.next().map(|(name, _)| {
            format!("gate {name} sees more errors, so the trial goes on until that is clear")
        })),
    };
    with_waiting_pod(facts, reading)
}

/// The workload leaves pods on the old version until a person acts.
fn without_replacement(facts: &Facts<'_>) -> Option<Reading> {
    let (state, waiting) = (
        &facts.workload.state,
        Reading::new(State::Waiting, About::Current),
    );
    let mut pods = facts.inputs.staying_pinned();
    pods.find(|pinned| !pinned.is_current || (facts.is_baking() && !pinned.has(facts.head)))?;
    if state.is_paused {
        let cause = match facts.workload.reference.kind {
            WorkloadKind::Deployment | WorkloadKind::Rollout => "the Deployment is paused",
            WorkloadKind::StatefulSet | WorkloadKind::DaemonSet => {
                "the strategy OnDelete replaces no pod by itself"
            }
        };
        return Some(waiting.because(cause).advising(Advice::Resume));
    }
    (state.partition > 0 && !facts.is_baking()).then(|| {
        let partition = state.partition;
        let cause = format!("the partition keeps the pods below {partition} on the old version");
        waiting.because(cause).advising(Advice::LowerPartition)
    })
}

fn at_rest(facts: &Facts<'_>, current: Option<&WorkloadChange>) -> Reading {
    let (spec, inputs) = (&facts.config.spec, facts.inputs);
    let troubles = Troubles::of(facts.head, inputs).condition();
    let held = Reading::new(State::Held, About::Lacking);
    let lacks_change = facts.lacking().next().is_some();
    let has_no_ready_pod = !inputs.staying_pinned().any(|pinned| pinned.pod.ready);
    match troubles {
        Some((Reason::PodsCrashing | Reason::PodsUnready, _)) => unwell(facts, current),
        _ if lacks_change && spec.pin.is_some() => {
            (held.because("a pin keeps it away")).advising(Advice::Unpin)
        }
        _ if spec.suspend && (lacks_change || facts.is_baking()) => {
            (held.because("the config has `spec.suspend`")).advising(Advice::Unsuspend)
        }
        _ if inputs.is_held => held
            .because(
                "the workload is back on an earlier template, with the ConfigMaps and Secrets of \
                 that time, whose passwords may be outdated",
            )
            .advising(Advice::RevertSources),
        _ if let Some(stalled) = without_replacement(facts) => stalled,
        _ if has_no_ready_pod && !inputs.wants_no_pods() => {
            with_waiting_pod(facts, Reading::new(State::Waiting, About::Pods))
        }
        _ if inputs.staying_pinned().any(|pinned| !pinned.is_current) => {
            with_waiting_pod(facts, Reading::new(State::RollingOut, About::Current))
        }
        _ if let Some(awaiting) = plain_pods::awaiting_copies(facts) => awaiting,
        _ => Reading::new(State::Stable, About::Current),
    }
}

/// Adds why a new pod does not start, which then decides on the next step too.
fn with_waiting_pod(facts: &Facts<'_>, reading: Reading) -> Reading {
    let Some((pod, waits)) = pods::waiting(facts.inputs) else {
        // A StatefulSet lacks a pod for a moment whenever it replaces one.
        let has_lasted =
            |since| facts.inputs.seconds_since(since).cast_signed() >= Times::SHORTEST_START;
        let is_refused = facts.workload.refused_since.is_some_and(has_lasted);
        let refusal = is_refused.then(|| "the API server refuses new pods".to_owned());
        let advice = is_refused.then_some(Advice::ReadEvents);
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
        _ => Advice::Inspect(pod.name.clone()),
    };
    let cause = format!("{} cannot start: {}", pod.name, waits.reason);
    Reading {
        is_stuck: true,
        ..reading.and(Some(cause)).advising(advice)
    }
}
