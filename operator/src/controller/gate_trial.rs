//! Tries a config's gates against its running pods, for `kubectl quorate gates`.
//!
//! The operator asks, because only its answers show what network policies, allowed destinations and
//! credentials let through. No answer has an effect on a rollout.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{DistributedConfig, Gate, GateTrial, names};
use quorate_judge::{
    Key,
    decide::{
        facts::{RolloutInputs, rollout_of, words::name_list},
        verdict::implied_gates::{accepts_redirects, with_implied},
    },
    observed::{GateError, GateResult, GateState, HeadSnapshot, Pod},
    status::gate_status,
};

use super::gates::{concerned, subject};
use crate::{
    Operator,
    gates::{Check, Pods, Readings},
    observe::pods,
};

/// A gate `metrics` gets this many readings, a second apart.
const READINGS: usize = 6;

/// The longest value of the annotation, in characters.
const MAX_ID: usize = 64;

/// Returns the answers that the annotation asks for, or starts to get them.
pub(super) fn answers(
    operator: &Arc<Operator>,
    config: &Arc<DistributedConfig>,
    snapshot: &HeadSnapshot,
) -> Option<GateTrial> {
    let (store, key) = (&operator.store, Key::of(&**config));
    let id = format!("{:.MAX_ID$}", config.annotations().get(names::TRY_GATES)?);
    let shown = config.status.as_ref().and_then(|of| of.gate_trial.clone());
    let mut known = store.gate_trial(&key).into_iter().chain(shown);
    let known = known.find(|trial| trial.id == id);
    if known.is_none() && store.begin_gate_trial(&key) {
        let (operator, config) = (Arc::clone(operator), Arc::clone(config));
        let snapshot = snapshot.clone();
        tokio::spawn(async move {
            let trial = Box::pin(run(&operator, &config, &snapshot, id)).await;
            operator.store.end_gate_trial(&key, trial);
        });
    }
    known
}

async fn run(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    id: String,
) -> GateTrial {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(config));
    if let Err(error) = pods::refresh_pods(client, store, config, Duration::ZERO).await {
        tracing::debug!(config = %key, %error, "the gates are tried on the pods as last listed");
    }
    let inputs = pods::rollout_inputs(store, config, snapshot);
    let all = inputs.pods.taking_part();
    let (ready, unready): (Vec<&Pod>, Vec<&Pod>) =
        (all.filter(|pod| !pod.terminating)).partition(|pod| pod.ready);
    let (rollout, mut gates) = (rollout_of(&config.spec), Vec::new());
    for gate in with_implied(&rollout.gates, &inputs).iter() {
        let result = match unready.as_slice() {
            _ if gate.pods_ready.is_none() => ask(operator, &key, gate, &ready, &inputs).await,
            [] if ready.is_empty() => Err(GateError::NoPods),
            [] => Ok(None),
            _ => Err(GateError::Pod {
                name: name_list(unready.iter().map(|pod| pod.name.as_str())),
                problem: "not ready".into(),
            }),
        };
        let result = result.map_err(|error| match error {
            GateError::NoPods => GateError::Inconclusive("there is no ready pod to ask".into()),
            other => other,
        });
        let has_failed = result.as_ref().is_err_and(GateError::is_failure);
        let state = GateState {
            failures: has_failed.into(),
            last: Some((Timestamp::now(), result)),
            ..GateState::default()
        };
        gates.extend(gate_status(gate, &state));
    }
    GateTrial {
        id,
        pods: ready.len().try_into().unwrap_or(i32::MAX),
        gates,
    }
}

/// In a comparison, the first pod stands for those that have a revision.
async fn ask(
    operator: &Operator,
    key: &Key,
    gate: &Gate,
    ready: &[&Pod],
    inputs: &RolloutInputs,
) -> GateResult {
    let mut changed: Vec<_> = ready.iter().map(|pod| subject(pod)).collect();
    let first = if gate.compares() { 1 } else { usize::MAX };
    let baseline = changed.split_off(first.min(changed.len()));
    let all = Pods {
        changed,
        baseline,
        accepts_redirects: accepts_redirects(gate, inputs),
        ..Pods::default()
    };
    let (pods, readings) = (concerned(gate, all), Readings::default());
    let check = Check {
        gate,
        pods: &pods,
        readings: &readings,
    };
    let (client, namespace) = (&operator.client, key.namespace.as_str());
    let _turn = operator.store.gate_checks.take(namespace).await;
    let mut result = operator.gates.check(client, namespace, check).await;
    let until = tokio::time::Instant::now() + Duration::from_secs(10);
    for _ in (1..READINGS).filter(|_| gate.metrics.is_some()) {
        if tokio::time::Instant::now() < until {
            tokio::time::sleep(Duration::from_secs(1)).await;
            result = operator.gates.check(client, namespace, check).await;
        }
    }
    match (result, gate.doubt()) {
        (Ok(_), Some(doubt)) => Err(GateError::Inconclusive(doubt)),
        (Ok(value), None) => match operator.gates.blind_spot(client, namespace, check).await {
            Some(reason) => Err(GateError::Inconclusive(reason)),
            None => Ok(value),
        },
        (failed, _) => failed,
    }
}
