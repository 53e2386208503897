//! Has a gate ask the pods with a change, and the pods without it at the same moment.

use std::time::Duration;

use futures::future::join_all;
use quorate_crds::{Gate, RollbackCause, Rollout, Span, head::Head};
use quorate_judge::{
    Key,
    decide::{
        delivery::rotation,
        facts::{PodRow, RolloutInputs, Times},
        pods::{self, Baseline, Exposure, Groups, OldSide},
        verdict::{
            baseline::{Answers, digest},
            gates_after_rollback::open_rollback,
            implied_gates::{accepts_redirects, is_required},
        },
    },
    observed::{GateError, Pod},
};

use super::gates::{check, concerned, subject, warm_up};
use crate::{
    Operator,
    gates::{Check, Pods, Readings, Subject},
};

/// The most old pods that are asked. One that passes is enough.
const MAX_OLD_PODS: usize = 3;

/// What an old pod makes of a gate. The best answer counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OldAnswer {
    Silent,
    Wrong,
    Right,
}

/// What one check needs to know of a trial.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct BothSides {
    /// The new pods to ask, and the baseline of a comparison.
    pods: Pods,
    /// The old pods to ask: ready ones, whose content is known to work.
    old: Vec<Subject>,
    /// Whether the gate can say anything about a change now.
    has_new_side: bool,
    has_just_asked_them: bool,
    has_ever_passed: bool,
    /// Whether a wrong answer about the old pods may be an echo of the change that was rolled back.
    may_echo: bool,
    /// Whether only the old side of a comparison counts: the change has left all pods, or no canary
    /// pod is fit to be read yet, which a required gate must wait for.
    lacks_new_side: bool,
    is_protected: bool,
    /// The circumstances, without any answer.
    answers: Answers,
}

impl BothSides {
    pub fn of(gate: &Gate, (rollout, head): (&Rollout, &Head), inputs: &RolloutInputs) -> Self {
        let (state, rollback) = (&head.rollout_state, open_rollback(head, inputs));
        let mut groups = Groups::of(head, inputs);
        if rollback.is_some() {
            groups.old = groups.new.drain(..).map(|exposure| exposure.pod).collect();
        }
        let (is_trial, is_protected) = (groups.began.is_some(), inputs.workload.is_some());
        // A gate that names no pod speaks of the old ones only while they are alone.
        let can_tell_them =
            gate.needs_pods() || !is_trial || (is_protected && groups.new.is_empty());
        let old = controls(&groups, head, inputs)
            .into_iter()
            .filter(|_| can_tell_them);
        let wait = inputs.workload.as_ref().and_then(|workload| workload.wait);
        let waits = state.rollout.is_some() || wait.is_some_and(|wait| wait.seconds > 0);
        let last = inputs.gates.get(&gate.name).and_then(|state| state.old);
        let age = (groups.began).map(|since| inputs.seconds_since(since).cast_signed());
        let lately = inputs.now.as_second() - warm_up(rollout).as_secs().cast_signed();
        let young = groups.new.iter().filter(|new| {
            let start = new.pod.health.start;
            start.has_several_containers && start.ready.is_some_and(|ready| ready.seen_at > lately)
        });
        let is_required = is_required(gate, inputs);
        let pods = Pods {
            is_required,
            accepts_redirects: accepts_redirects(gate, inputs),
            ..subjects(&groups, (rollout, head), inputs)
        };
        let lacks_pods = gate.needs_pods() && pods.changed.is_empty();
        let awaits_canary = is_required
            && state.rollout.is_some()
            && !groups.new.is_empty()
            && pods.changed.is_empty()
            && gate.metrics.is_some();
        let has_no_working_pod = is_protected && pods::working_times(head, inputs).next().is_none();
        Self {
            pods: concerned(gate, pods),
            old: old.take(MAX_OLD_PODS).map(subject).collect(),
            has_new_side: is_trial && !lacks_pods && !has_no_working_pod,
            has_just_asked_them: last
                .is_some_and(|last| inputs.seconds_since(last.at) < gate.interval().seconds()),
            has_ever_passed: state.health.passed_gates.contains(&digest(gate)),
            // A query may look back for minutes.
            may_echo: gate.prometheus.is_some()
                && rollback.is_some_and(|rejected| rejected.cause == RollbackCause::Gate),
            lacks_new_side: rollback.is_some() || awaits_canary,
            is_protected,
            answers: Answers {
                digest: digest(gate),
                // Without a wait, the change goes on to other pods meanwhile.
                patience: if waits {
                    Times::SILENCE
                } else {
                    Times::REPORT_LAG
                },
                are_old_pods_down: is_trial
                    && OldSide::of(&groups, (rollout, head), inputs).has_gone_down(),
                has_failed_before: state.health.failing_gates.contains(&gate.name),
                is_required,
                is_first_look: !gate.compares() && age.is_some_and(|age| age < Times::GRACE),
                warming_up: young.map(|new| new.pod.name.clone()).collect(),
                ..Answers::default()
            },
        }
    }

    const fn asks_new_pods(&self, gate: &Gate) -> bool {
        gate.metrics.is_some() || self.has_new_side
    }

    /// Whether there is a pod to ask.
    pub fn is_due(&self, gate: &Gate) -> bool {
        let asks_old_pods = !gate.compares() && !self.old.is_empty() && !self.has_just_asked_them;
        asks_old_pods || self.asks_new_pods(gate)
    }

    /// Returns `None` if the pods have left meanwhile.
    pub async fn ask(
        self,
        operator: &Operator,
        key: &Key,
        gate: &Gate,
        readings: &Readings,
    ) -> Option<Answers> {
        let pods = &self.pods;
        let asked = Check {
            gate,
            pods,
            readings,
        };
        let of_new = async {
            if self.asks_new_pods(gate) {
                Box::pin(check(operator, key, asked)).await
            } else {
                None
            }
        };
        let (new, mut old) = futures::join!(of_new, self.ask_old(operator, key, asked));
        let has_failed =
            (new.as_ref()).is_some_and(|new| new.as_ref().is_err_and(GateError::is_failure));
        if has_failed && old == Some(OldAnswer::Right) {
            // An outage may have reached the new pods a moment before the old ones.
            tokio::time::sleep(Duration::from_secs(Times::CONFIRMATION.cast_unsigned())).await;
            old = self.ask_old(operator, key, asked).await;
        }
        let old_pass = if gate.metrics.is_some() {
            let is_down = readings.is_baseline_down(&gate.name, pods.is_required);
            let is_down = is_down.map(|is_down| is_down && !pods.baseline.is_empty());
            // The old pods of a protected workload may be gone before their second reading.
            is_down
                .map(|is_down| !is_down)
                .or(self.is_protected.then_some(true))
        } else {
            old.map(|old| old == OldAnswer::Right)
        };
        let is_answered =
            old == Some(OldAnswer::Wrong) || matches!(new, Some(Err(GateError::Pod { .. })));
        let new = if self.lacks_new_side { None } else { new };
        (new.is_some() || old_pass.is_some()).then_some(Answers {
            new,
            old_pass,
            is_sound: self.has_ever_passed && is_answered,
            ..self.answers
        })
    }

    async fn ask_old(&self, operator: &Operator, key: &Key, asked: Check<'_>) -> Option<OldAnswer> {
        let ask = async |pod: Subject| {
            let pods = &concerned(
                asked.gate,
                Pods {
                    changed: vec![pod],
                    ..Pods::default()
                },
            );
            let result = Box::pin(check(operator, key, Check { pods, ..asked })).await?;
            Some(match result {
                Err(error) if error.silent_party().is_some() => OldAnswer::Silent,
                Err(error) if error.is_failure() && !self.may_echo => OldAnswer::Wrong,
                _ => OldAnswer::Right,
            })
        };
        let count = match asked.gate {
            gate if gate.compares() => 0,
            gate if gate.needs_pods() => MAX_OLD_PODS,
            _ => 1,
        };
        let questions: Vec<_> = self.old.iter().take(count).cloned().map(ask).collect();
        join_all(questions).await.into_iter().max()?
    }
}

/// The new pods that gates ask or ask about, and the ready old pods.
fn subjects(
    groups: &Groups<'_>,
    (rollout, head): (&Rollout, &Head),
    inputs: &RolloutInputs,
) -> Pods {
    // Without a readiness probe, a pod is ready before its application listens.
    let patience = rollout.bake_time.map_or(0, Span::seconds) / 2;
    let state = &head.rollout_state;
    let tried = (state.rollout.as_ref()).map_or(&head.hash, |active| &active.proposal.hash);
    let has_returned = state.rejected(tried).is_some_and(|of| !of.stands());
    let newest = head.revision.max(head.rollout_state.highest);
    let heeds_health = inputs.defaults.heeds_health(newest);
    let can_answer = |new: &&Exposure<'_>| match (&new.pod.health.origin, new.baseline()) {
        // The pod may be failing on a revoked password, until it has read the new one.
        (None, _) if has_returned && inputs.now.as_second() < new.since + Times::RELOAD => false,
        (Some(_), _) if new.pod.health.probes.recovery == 0 => {
            new.is_steady(patience.cast_signed())
        }
        (Some(_), _) => new.pod.ready,
        // The health gate knows better whose fault it is that a pod is not ready.
        (None, Baseline::Healthy) => new.pod.ready || !heeds_health,
        (None, Baseline::Unhealthy | Baseline::Unknown) => new.is_steady(0),
    };
    let new: Vec<_> = groups
        .new
        .iter()
        .filter(can_answer)
        .map(|new| new.pod)
        .collect();
    let has_started = new.iter().any(|pod| pod.health.origin.is_some());
    let old = if inputs.workload.is_some() {
        let old = inputs.pods.staying_fixed().filter(|row| !row.has(head));
        rotation::witnesses(head, old).map(|row| &row.pod).collect()
    } else {
        groups.old.clone()
    };
    Pods {
        changed: new.into_iter().map(subject).collect(),
        baseline: old
            .into_iter()
            .filter(|pod| pod.ready)
            .map(subject)
            .collect(),
        warm_up: if has_started {
            warm_up(rollout)
        } else {
            Duration::ZERO
        },
        has_own_past: head.rollout_state.rollout.is_some()
            && groups.old.is_empty()
            && groups.new.iter().all(has_run_without_change),
        ..Pods::default()
    }
}

/// Whether the counters of a pod have requests from before it got the change.
fn has_run_without_change(new: &Exposure<'_>) -> bool {
    !new.has_started_with_files() && new.pod.health.start.oldest_run < Some(new.since)
}

/// The ready pods that show what a gate says without the change. Those of a protected workload must
/// have a record of a successful start, and outside a trial they are its present pods.
fn controls<'a>(groups: &Groups<'a>, head: &Head, inputs: &'a RolloutInputs) -> Vec<&'a Pod> {
    if inputs.workload.is_none() {
        return groups.old.iter().copied().filter(|pod| pod.ready).collect();
    }
    let is_trial = groups.began.is_some();
    let is_control = |row: &&PodRow| {
        let is_old = if is_trial {
            !row.has(head)
        } else {
            row.has(head) && row.is_current()
        };
        is_old && row.pod.ready && inputs.is_proven(row, head)
    };
    let controls = rotation::witnesses(head, inputs.pods.staying_fixed().filter(is_control));
    controls.map(|row| &row.pod).collect()
}
