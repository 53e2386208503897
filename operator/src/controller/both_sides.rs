//! Has a gate ask the old pods of a protected workload beside its new ones.

use std::time::Duration;

use futures::future::join_all;
use quorate_crds::{Gate, Rollout, head::Head};

use super::gates::{check, concerned, subject, warm_up};
use crate::{
    Key, Operator,
    decide::{
        delivery::rotation,
        facts::{PinnedPod, RolloutInputs, Times},
        pods::{self, OldSide},
        verdict::baseline::{Answers, digest},
    },
    gates::{Check, GateError, Pods, Subject},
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
pub(super) struct BothSides {
    /// The ready pods whose pod spec has worked with their content.
    old: Vec<Subject>,
    has_new_pod: bool,
    has_just_asked_them: bool,
    has_ever_passed: bool,
    /// The circumstances, without any answer.
    answers: Answers,
}

impl BothSides {
    /// Returns `None` without a protected workload.
    pub fn of(
        gate: &Gate,
        (rollout, head): (&Rollout, &Head),
        inputs: &RolloutInputs,
    ) -> Option<Self> {
        let (workload, state) = (inputs.workload.as_ref()?, &head.rollout_state);
        let (is_baking, new) = (state.baking_since.is_some(), pods::started(head, inputs));
        // A gate that names no pod speaks of the old ones only while they are alone.
        let can_tell_them = gate.needs_pods() || !is_baking || new.is_empty();
        let is_old = |pinned: &&PinnedPod| {
            can_tell_them
                && pinned.pod.ready
                && pinned.has(head) != is_baking
                && (is_baking || pinned.is_current)
                && inputs.is_proven(pinned, head)
        };
        let old =
            rotation::witnesses(head, inputs.staying_pinned().filter(is_old)).take(MAX_OLD_PODS);
        let waits = workload.wait.is_some_and(|wait| wait.seconds > 0);
        let last = inputs.gates.get(&gate.name).and_then(|state| state.old);
        let age = (state.baking_since).map(|since| inputs.seconds_since(since).cast_signed());
        let lately = inputs.now.as_second() - warm_up(rollout).as_secs().cast_signed();
        let young = new.iter().filter(|new| {
            let start = new.pod.health.start;
            start.has_several_containers && start.ready.is_some_and(|ready| ready.seen_at > lately)
        });
        Some(Self {
            old: old.map(|pinned| subject(&pinned.pod)).collect(),
            has_new_pod: is_baking && pods::working_times(head, inputs).next().is_some(),
            has_just_asked_them: last
                .is_some_and(|last| inputs.seconds_since(last.at) < gate.interval().seconds()),
            has_ever_passed: state.health.passed_gates.contains(&digest(gate)),
            answers: Answers {
                digest: digest(gate),
                // Any other workload goes on replacing pods meanwhile.
                patience: if waits {
                    Times::SILENCE
                } else {
                    Times::REPORT_LAG
                },
                are_old_pods_down: is_baking && OldSide::of(rollout, head, inputs).has_gone_down(),
                has_failed_before: state.health.failing_gates.contains(&gate.name),
                is_first_look: !gate.compares() && age.is_some_and(|age| age < Times::GRACE),
                warming_up: young.map(|new| new.pod.name.clone()).collect(),
                ..Answers::default()
            },
        })
    }

    fn asks_new_pods(&self, gate: &Gate, pods: &Pods) -> bool {
        gate.metrics.is_some()
            || (self.has_new_pod && !(gate.needs_pods() && pods.changed.is_empty()))
    }

    /// Whether there is a pod to ask.
    pub fn is_due(&self, gate: &Gate, pods: &Pods) -> bool {
        let asks_old_pods = !gate.compares() && !self.old.is_empty() && !self.has_just_asked_them;
        asks_old_pods || self.asks_new_pods(gate, pods)
    }

    /// Returns `None` if the pods have left meanwhile.
    pub async fn ask(self, operator: &Operator, key: &Key, asked: Check<'_>) -> Option<Answers> {
        let Check {
            gate,
            pods,
            readings,
        } = asked;
        let of_new = async {
            if self.asks_new_pods(gate, pods) {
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
        let old_pass = match gate.metrics {
            Some(_) => {
                Some(pods.baseline.is_empty() || !readings.has_lost_its_baseline(&gate.name))
            }
            None => old.map(|old| old == OldAnswer::Right),
        };
        let is_answered =
            old == Some(OldAnswer::Wrong) || matches!(new, Some(Err(GateError::Pod { .. })));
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
                Err(GateError::Silent { .. }) => OldAnswer::Silent,
                Err(error) if error.is_failure() => OldAnswer::Wrong,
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
