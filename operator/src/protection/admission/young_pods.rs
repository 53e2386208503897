//! Finds out how long the pods of a StatefulSet or DaemonSet have been ready, which limits its
//! wait.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::ListParams};
use quorate_judge::{decide::delivery::set_wait, observed::ObservedWorkload};
use serde_json::Value;
use tokio::time::timeout;

use super::Admission;
use crate::protection::parse::controller;

/// The part of the webhook's time that the list may take.
const LIST_LIMIT: Duration = Duration::from_secs(2);

impl Admission<'_> {
    /// The longest wait with which a new template ends no more pods than without one. It is 0 if
    /// the pods cannot be listed in time, and the operator then raises it.
    pub(super) async fn longest_safe_wait(&self, set: &ObservedWorkload) -> i64 {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), self.namespace);
        let (params, now) = (
            ListParams::default().labels(&set.state.selector),
            self.store.clock.now(),
        );
        let mut ages = Vec::new();
        let listed = quorate_client::list(&pods, &params, |raw| {
            let pod: Value = serde_json::from_str(raw.json()).unwrap_or_default();
            if controller(&pod)["uid"] == set.state.uid {
                ages.extend(ready_since(&pod).map(|since| now.duration_since(since).as_secs()));
            }
        });
        match timeout(LIST_LIMIT, listed).await {
            Ok(Ok(_)) => set_wait::longest_beside(set, ages),
            _ => 0,
        }
    }
}

/// Returns `None` for a pod that is not ready, or is being deleted.
fn ready_since(pod: &Value) -> Option<Timestamp> {
    let mut conditions = pod["status"]["conditions"].as_array()?.iter();
    let ready = conditions.find(|of| of["type"] == "Ready" && of["status"] == "True")?;
    let since = ready["lastTransitionTime"].as_str()?.parse().ok();
    since.filter(|_| pod["metadata"]["deletionTimestamp"].is_null())
}
