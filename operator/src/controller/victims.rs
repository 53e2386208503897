//! Asks the gates about single pods: whether a rollback has ended the damage, and whether a pod
//! works that has started on a change. Has the pods replaced that stay broken after a rollback.

use std::time::Duration;

use futures::future::join_all;
use quorate_crds::{DistributedConfig, Gate, RollbackCause};
use quorate_judge::{
    Key,
    decide::{
        delivery::replace::{Ending, victims_to_evict},
        facts::rollout_of,
        pods::{Victims, restarted},
        verdict::{implied_gates::with_implied, offers},
    },
    observed::{GateError, HeadSnapshot, Pod, WorkloadsUnknown, health::Recheck},
    status::PodEnding,
};
use tokio::time::timeout;

use super::gates::{concerned, subject};
use crate::{
    Operator,
    gates::{Check, Pods, Readings},
    observe::pods,
    workloads::stuck::evict,
};

/// How many pods the gates are asked about in one run.
const RECHECKS: usize = 8;

/// How long they may take, and the least time between two checks of a pod.
const RECHECK_TIME: Duration = Duration::from_secs(2);

/// The time until the next run while pods are down: after a recent change, and later.
const INTERVALS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(30));

/// Returns when to go on.
pub(super) async fn mend(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Option<Duration> {
    let (head, rollout) = (snapshot.head()?, rollout_of(&config.spec));
    if head.previous_hash.is_none() && head.rollout_state.health.victims.is_none() {
        return None;
    }
    let (store, key) = (&operator.store, Key::of(config));
    let inputs = pods::rollout_inputs(store, config, snapshot);
    let victims = Victims::of(&inputs);
    // The right comes with that to restart workloads.
    let may_evict = store.templates(&key, &[]).err() != Some(WorkloadsUnknown::Disabled);
    if may_evict && !config.spec.suspend && !offers::are_going_on(head) {
        let deadline = rollout.progress_deadline().seconds().cast_signed();
        for pod in victims_to_evict(&inputs, deadline) {
            let ending = PodEnding {
                config,
                workload: None,
                pod,
                ending: Ending::StaysBroken,
            };
            if let Err(error) = evict(operator, &ending).await {
                tracing::info!(config = %key, %error, "a broken pod stays for now");
                break;
            }
        }
    }
    let gates = with_implied(&rollout.gates, &inputs);
    let last_cause = head.rollout_state.last_rejection().map(|last| last.cause);
    // A gate that the pods without the change fail too shows no damage by that change.
    let fails_everywhere = |gate: &Gate| {
        let state = inputs.gates.get(&gate.name);
        last_cause != Some(RollbackCause::Gate)
            && state.is_some_and(|state| state.old_failing_for().is_some())
    };
    let gates: Vec<_> = gates
        .iter()
        .filter(|gate| asks_pods(gate) && !fails_everywhere(gate))
        .collect();
    let last = |pod: &Pod| pod.health.recheck.map(|recheck| recheck.at);
    let latest = inputs.now.as_second() - RECHECK_TIME.as_secs().cast_signed();
    let mut unchecked = restarted::unasked(&rollout, head, &inputs);
    unchecked.extend(victims.into_iter().flat_map(Victims::unchecked));
    unchecked.retain(|_| !gates.is_empty());
    let has_work = !unchecked.is_empty()
        || victims
            .is_some_and(|victims| victims.obstacle().is_some() || victims.down().next().is_some());
    unchecked.retain(|pod| last(pod) <= Some(latest));
    unchecked.sort_by_key(|pod| (last(pod), &pod.uid));
    unchecked.dedup_by_key(|pod| &pod.uid);
    let checks = unchecked.into_iter().take(RECHECKS);
    join_all(checks.map(|pod| recheck(operator, &key, &gates, pod))).await;
    let is_recent =
        victims.is_some_and(Victims::is_recent) || inputs.timeline(&rollout, head).is_observed();
    has_work.then_some(if is_recent { INTERVALS.0 } else { INTERVALS.1 })
}

/// Whether a gate has an answer for each pod.
fn asks_pods(gate: &Gate) -> bool {
    gate.needs_pods() && gate.prometheus.is_none()
}

async fn recheck(operator: &Operator, key: &Key, gates: &[&Gate], pod: &Pod) {
    let ask = async |gate: &Gate| {
        let pods = Pods {
            changed: vec![subject(pod)],
            ..Pods::default()
        };
        let check = Check {
            gate,
            pods: &concerned(gate, pods),
            readings: &Readings::default(),
        };
        let answer = (operator.gates).check(&operator.client, &key.namespace, check);
        match timeout(RECHECK_TIME, answer).await {
            Ok(Ok(_) | Err(GateError::NoPods | GateError::Inconclusive(_))) => true,
            Ok(Err(_)) => false,
            // Some gates are slow on a healthy pod too.
            Err(_) => gate.command.is_some() || gate.timeout() > Some(RECHECK_TIME),
        }
    };
    let passes = join_all(gates.iter().map(|gate| ask(gate))).await;
    let at = jiff::Timestamp::now().as_second();
    let before = pod.health.recheck.and_then(|last| last.failing_since);
    let recheck = Recheck {
        at,
        failing_since: passes.contains(&false).then(|| before.unwrap_or(at)),
    };
    operator.store.pod_rechecked(key, &pod.uid, recheck);
}
