//! Finds the controllers whose pods the webhook for sidecars has refused by not answering.
//!
//! A pod that was never created shows only in an event of its controller. So the leader watches
//! those events, and reads each such controller until it has its pods.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, future::join_all};
use k8s_openapi::api::core::v1::Event;
use kube::{
    api::{ListParams, ObjectMeta},
    runtime::watcher,
};
use quorate_client::{ApiError, found};
use quorate_crds::WorkloadKind;
use quorate_judge::{
    Key,
    observed::{RefusedPods, TemplateKind},
};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{MissedTickBehavior, interval};

use super::health::waiting::{MAX_CONFIGS, named_configs};
use crate::{
    Operator,
    api::{call, in_scope, of_kind, scopes},
    store::refused_pods::Shortfall,
};

/// How often the controllers are read.
const INTERVAL: Duration = Duration::from_secs(3);

/// The longest delay before a broken watch is retried.
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// The most controllers that are followed in one scope.
const MAX_CONTROLLERS: usize = 500;

/// A controller whose last failure was at the webhook.
struct Refused {
    kind: TemplateKind,
    name: String,
    uid: Option<String>,
    /// The time of that failure, in Unix seconds.
    at: i64,
}

/// Runs forever.
pub async fn watch(operator: &Operator) {
    let scopes = scopes(&operator.namespaces);
    join_all(scopes.into_iter().map(|scope| follow(operator, scope))).await;
}

async fn follow(operator: &Operator, scope: Option<&str>) {
    let api = in_scope::<Event>(operator.client.clone(), scope);
    let params = ListParams::default().fields("reason=FailedCreate");
    let mut events = quorate_client::watch(api, params, LONGEST_DELAY);
    let (mut refused, mut ticks) = (BTreeMap::new(), interval(INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            Some(event) = events.next() => match event {
                Ok(watcher::Event::InitApply(raw) | watcher::Event::Apply(raw)) => {
                    if let Ok(event) = raw.parse() {
                        note(operator, &mut refused, &event);
                    }
                }
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "refused pods show late"),
            },
            _ = ticks.tick(), if !refused.is_empty() => read_all(operator, &mut refused).await,
            else => return,
        }
    }
}

/// Keeps the controller of an event if the webhook was the cause, and drops it for a later failure
/// with another cause.
fn note(operator: &Operator, refused: &mut BTreeMap<Key, Refused>, event: &Event) {
    let Some((key, controller)) = controller_of(event) else {
        return;
    };
    if (refused.get(&key)).is_some_and(|known| known.at > controller.at) {
        return;
    }
    if !is_of_webhook(event.message.as_deref().unwrap_or_default()) {
        refused.remove(&key);
        operator.store.set_shortfall(&key, None);
    } else if refused.len() < MAX_CONTROLLERS {
        refused.insert(key, controller);
    }
}

/// Only the API server's message says which webhook has failed.
fn is_of_webhook(message: &str) -> bool {
    ["sidecar", "namespace"].iter().any(|name| {
        message.contains(&format!(
            "failed calling webhook \"{name}-injection.quorate.io\""
        ))
    })
}

fn controller_of(event: &Event) -> Option<(Key, Refused)> {
    let object = &event.involved_object;
    let (kind_name, name) = (object.kind.as_deref()?, object.name.clone()?);
    let kind = match kind_name {
        "ReplicaSet" => TemplateKind::ReplicaSet,
        "StatefulSet" => TemplateKind::Workload(WorkloadKind::StatefulSet),
        "DaemonSet" => TemplateKind::Workload(WorkloadKind::DaemonSet),
        _ => return None,
    };
    let key = Key {
        namespace: event.metadata.namespace.clone()?,
        name: format!("{}/{name}", kind_name.to_lowercase()),
    };
    let at = (event.last_timestamp.as_ref()).map_or(0, |time| time.0.as_second());
    let uid = object.uid.clone();
    Some((
        key,
        Refused {
            kind,
            name,
            uid,
            at,
        },
    ))
}

async fn read_all(operator: &Operator, refused: &mut BTreeMap<Key, Refused>) {
    let mut complete = Vec::new();
    for (key, controller) in &*refused {
        match read(operator, key, controller).await {
            Ok(shortfall) => {
                complete.extend(shortfall.is_none().then(|| key.clone()));
                operator.store.set_shortfall(key, shortfall);
            }
            Err(error) => tracing::debug!(%error, "refused pods stay as last read"),
        }
    }
    for key in complete {
        refused.remove(&key);
    }
}

async fn read(
    operator: &Operator,
    key: &Key,
    controller: &Refused,
) -> Result<Option<Shortfall>, ApiError> {
    let api = of_kind(&operator.client, &key.namespace, controller.kind);
    let read = quorate_client::get(api, &controller.name);
    let raw = found(call(|| format!("get {key}"), read).await)?;
    let object = raw.and_then(|raw| serde_json::from_str::<Value>(raw.json()).ok());
    let shortfall = object.and_then(|object| shortfall(&key.name, &object));
    Ok(shortfall.filter(|shortfall| Some(&shortfall.uid) == controller.uid.as_ref()))
}

/// What a controller lacks; `None` if it wants to create no pod now.
fn shortfall(controller: &str, object: &Value) -> Option<Shortfall> {
    let (spec, status) = (&object["spec"], &object["status"]);
    let count = |field: &str| status[field].as_i64().unwrap_or_default();
    let missing = match spec["replicas"].as_i64() {
        Some(wanted) => wanted - count("replicas"),
        None => count("desiredNumberScheduled") - count("currentNumberScheduled"),
    };
    let waits_for_member =
        spec["podManagementPolicy"] == "OrderedReady" && count("readyReplicas") < count("replicas");
    let template = ObjectMeta::deserialize(&spec["template"]["metadata"]).ok()?;
    let configs = named_configs(&template).take(MAX_CONFIGS);
    let shortfall = Shortfall {
        uid: object["metadata"]["uid"].as_str()?.to_owned(),
        configs: configs.map(str::to_owned).collect(),
        pods: RefusedPods {
            controller: controller.to_owned(),
            missing,
        },
    };
    (missing > 0 && !waits_for_member).then_some(shortfall)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_controller_falls_short_only_while_it_tries_to_create_pods() {
        let ordered = json!({"replicas": 3, "podManagementPolicy": "OrderedReady"});
        let daemons = json!({"desiredNumberScheduled": 4, "currentNumberScheduled": 3});
        for (mut spec, status, missing) in [
            (json!({"replicas": 2}), json!({}), Some(2)),
            (json!({"replicas": 2}), json!({"replicas": 2}), None),
            (json!({}), daemons, Some(1)),
            (
                ordered.clone(),
                json!({"replicas": 1, "readyReplicas": 1}),
                Some(2),
            ),
            (ordered, json!({"replicas": 1}), None),
        ] {
            spec["template"] = json!({"metadata": {"annotations": {"quorate.io/config": "a, b"}}});
            let object = json!({"metadata": {"uid": "u"}, "spec": spec, "status": status});
            let found = shortfall("kind/name", &object);
            assert_eq!(
                found.as_ref().map(|of| of.pods.missing),
                missing,
                "{object}"
            );
            assert!(found.is_none_or(|of| of.configs == ["a", "b"]));
        }
    }

    #[test]
    fn other_webhooks_and_quotas_are_not_taken_for_this_one() {
        let failed = |name| format!("Error creating: failed calling webhook \"{name}\": EOF");
        assert!(is_of_webhook(&failed("sidecar-injection.quorate.io")));
        assert!(is_of_webhook(&failed("namespace-injection.quorate.io")));
        assert!(!is_of_webhook(&failed("sidecar-injector.istio.io")));
        assert!(!is_of_webhook("Error creating: exceeded quota: pods"));
    }
}
