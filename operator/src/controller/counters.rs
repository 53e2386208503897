//! Finds out before the first change whether the metrics of a config's pods can judge one.

use std::sync::Arc;

use quorate_crds::{DistributedConfig, head::Head};
use quorate_judge::{
    Key,
    decide::{
        facts::{RolloutInputs, rollout_of},
        pods::Exposure,
        verdict::implied_gates::with_implied,
    },
};

use super::gates::subject;
use crate::{Operator, store::counters::CounterLook};

/// Returns a warning if a pod's metrics have no counter of requests, and looks again if that is
/// due.
pub(super) fn warning(
    operator: &Arc<Operator>,
    config: &DistributedConfig,
    head: &Head,
    inputs: &RolloutInputs,
) -> Option<String> {
    let (store, key, rollout) = (&operator.store, Key::of(config), rollout_of(&config.spec));
    if config.spec.workload.is_some() || rollout.gates.is_empty() {
        return None;
    }
    let gates = with_implied(&rollout.gates, inputs);
    let (gate, rules) = (gates.iter()).find_map(|gate| Some((gate, gate.metrics.as_ref()?)))?;
    let pod = inputs.pods.followers().find(|pod| {
        let declares = (pod.health.endpoints.as_ref()).is_some_and(|of| of.metrics.is_some());
        let works = !pod.terminating && Exposure { pod, since: 0 }.works();
        works && (declares || rules.port.is_some())
    });
    let template = pod.and_then(|pod| pod.health.template.as_ref());
    let look = CounterLook {
        generation: config.metadata.generation,
        spec: template.map(|template| template.spec.clone()),
    };
    if let Some(pod) = pod.filter(|_| head.rollout_state.rollout.is_none())
        && store.begin_counter_look(&key, look)
    {
        let (operator, key, pod) = (Arc::clone(operator), key.clone(), subject(pod));
        let gate = gate.clone();
        tokio::spawn(async move {
            let _turn = operator.store.gate_checks.take(&key.namespace).await;
            let look =
                (operator.gates).has_counter(&operator.client, &key.namespace, (&gate, &pod));
            let found = Box::pin(look).await;
            operator.store.end_counter_look(&key, found);
        });
    }
    store.lacks_counter(&key).then(|| {
        format!(
            "the metrics of the pods have no counter of requests that the gate {} can use so far, so \
             a change that fails requests would pass. Name the counters in a gate `metrics`, with \
             `requests` and `errors`",
            gate.name
        )
    })
}
