//! A config with three layers and three pods, and what people and pods do to it.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use quorate_crds::{Account, DistributedConfig};
use serde_json::{Value, from_value, json};
use tokio::task::JoinSet;

use crate::support::shop::{CONFIGS, PODS, REPLICAS, SECRETS, Shop, pass};

pub const MAPS: &str = "/api/v1/namespaces/shop/configmaps";
pub const ALL: [&str; 3] = ["web-1", "web-2", "web-3"];

pub struct Story {
    pub shop: Shop,
    pub operator: JoinSet<anyhow::Result<()>>,
}

/// The wall clock stands almost still in virtual time, so pods have done everything a while ago.
fn ago(seconds: i64) -> Timestamp {
    Timestamp::now() - SignedDuration::from_secs(seconds)
}

fn metadata(name: &str, manager: &str) -> Value {
    json!({"name": name, "uid": name, "namespace": "shop",
        "managedFields": [{"manager": manager, "time": format!("{:.0}", ago(0))}]})
}

impl Story {
    /// All pods have the first revision of a config with these further fields.
    pub async fn new(more: Value) -> Self {
        let mut story = Self {
            shop: Shop::new(),
            operator: JoinSet::new(),
        };
        story.shop.api.remove(&format!("{PODS}/a"));
        for pod in ALL {
            story.shop.pod(pod, "web");
            story.set_container(
                pod,
                true,
                &json!({"running": {"startedAt": format!("{:.0}", ago(3600))}}),
            );
        }
        story.size(20).await;
        story.rotate("hunter2").await;
        story
            .set(json!({"layers": [
                {"name": "base", "inline": {"pool": {"size": 5, "idle": 1}}},
                {"name": "prod", "configMapRef": {"name": "web-prod", "key": "app.yaml"}},
                {"name": "login", "secretRef": {"name": "db", "key": "db.yaml"}},
            ]}))
            .await;
        story.set(more).await;
        story.restart().await;
        story.follow().await;
        story
    }

    pub async fn restart(&mut self) {
        self.operator.shutdown().await;
        self.operator = self.shop.operator().await;
    }

    /// Sets fields of the spec.
    pub async fn set(&self, fields: Value) {
        let fields = fields.as_object().unwrap().clone();
        (self.shop)
            .change("web", |spec| spec.as_object_mut().unwrap().extend(fields))
            .await;
    }

    pub async fn pin(&self, revision: i64) {
        self.set(json!({"pin": {"revision": revision}})).await;
        self.follow().await;
    }

    pub async fn write(&self, text: &str) {
        let map = json!({"metadata": metadata("web-prod", "argocd-controller"), "data": {"app.yaml": text}});
        self.shop.api.put(MAPS, map);
        pass(3).await;
    }

    pub async fn size(&self, size: i64) {
        self.write(&format!("pool: {{size: {size}}}")).await;
    }

    pub async fn rotate(&self, password: &str) {
        let document = ByteString(format!("password: {password}").into());
        let secret =
            json!({"metadata": metadata("db", "external-secrets"), "data": {"db.yaml": document}});
        self.shop.api.put(SECRETS, secret);
        pass(3).await;
    }

    pub fn report(&self, pod: &str, running: i64, state: &str) {
        self.shop.put_report(pod, running, state);
        self.shop
            .api
            .edit(&format!("{REPLICAS}/web.{pod}"), |report| {
                report["spec"]["appliedAt"] = json!(format!("{:.6}", ago(30)));
                if state == "Rejected" {
                    report["spec"]["message"] =
                        json!("rejected by the pre-publish check: exit code 1");
                    report["spec"]["refusedBy"] = json!("Check");
                }
            });
    }

    /// All pods take the published revision.
    pub async fn follow(&self) {
        self.answer(&ALL, "Applied").await;
    }

    /// These pods answer a candidate, and keep the published revision.
    pub async fn answer(&self, pods: &[&str], state: &str) {
        for pod in pods {
            self.report(pod, self.shop.head().revision, state);
        }
        pass(6).await;
    }

    /// The canary pod takes the candidate.
    pub async fn try_it(&self) {
        let active = self.shop.head().rollout_state.rollout.unwrap();
        let canary = ALL
            .into_iter()
            .find(|pod| active.selects(pod, Timestamp::MIN))
            .unwrap();
        self.report(canary, active.proposal.revision, "Applied");
        pass(6).await;
    }

    pub async fn crash(&self, pods: &[&str]) {
        let [started, ended] = [3600, 20].map(|seconds| format!("{:.0}", ago(seconds)));
        let end = json!({"terminated": {"exitCode": 2, "startedAt": started, "finishedAt": ended}});
        for pod in pods {
            self.set_container(pod, false, &end);
        }
        pass(40).await;
    }

    /// One pod, which has just started, takes the place of all others.
    pub async fn replace_pods(&self, is_ready: bool) {
        let now = format!("{:.0}", ago(0));
        let status = if is_ready { "True" } else { "False" };
        let conditions = ["Ready", "ContainersReady"]
            .map(|type_| json!({"type": type_, "status": status, "lastTransitionTime": now}));
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"name": "app"}]},
            "metadata": {"name": "new", "uid": "new", "namespace": "shop", "labels": {"app": "web"},
                "creationTimestamp": now, "annotations": {"quorate.io/watches-files": "true"}},
            "status": {"phase": "Running", "startTime": now, "conditions": conditions, "containerStatuses": [
                {"name": "app", "ready": is_ready, "restartCount": 0, "state": {"running": {"startedAt": now}}}]}});
        self.shop.api.put(PODS, pod);
        self.report("new", self.shop.head().revision, "Applied");
        pass(1).await;
        let old = ALL.map(|pod| format!("{PODS}/{pod}"));
        for path in old.iter().filter(|path| self.shop.api.get(path).is_some()) {
            self.shop.api.remove(path);
        }
        // The operator lists the pods at intervals.
        pass(40).await;
    }

    /// All pods turn out to have started on the published revision.
    pub async fn start_on_it(&self) {
        for pod in ALL {
            self.shop
                .api
                .edit(&format!("{REPLICAS}/web.{pod}"), |report| {
                    report["spec"]["appliedAt"] = json!(format!("{:.6}", ago(4000)));
                });
        }
        pass(40).await;
    }

    /// A pod that asks for the files, does not report and keeps crashing replaces all others.
    pub async fn replace_by_failing_pod(&self, labels: Value) {
        let now = format!("{:.0}", ago(0));
        let conditions = ["Ready", "ContainersReady"]
            .map(|type_| json!({"type": type_, "status": "False", "lastTransitionTime": now}));
        let end = json!({"terminated": {"exitCode": 2, "startedAt": now, "finishedAt": now}});
        let container = json!({"name": "app", "restartCount": 1, "state": end, "lastState": end});
        let pod = json!({"spec": {"containers": [{"name": "app"}]},
            "metadata": {"name": "new", "uid": "new", "namespace": "shop", "labels": labels,
                "creationTimestamp": now, "annotations": {"quorate.io/config": "web"}},
            "status": {"phase": "Running", "conditions": conditions, "containerStatuses": [container]}});
        self.shop.api.put(PODS, pod);
        for old in ALL {
            self.shop.api.remove(&format!("{PODS}/{old}"));
        }
        pass(40).await;
    }

    fn set_container(&self, pod: &str, is_ready: bool, state: &Value) {
        let (status, since) = if is_ready {
            ("True", 3600)
        } else {
            ("False", 20)
        };
        let since = format!("{:.0}", ago(since));
        self.shop.api.edit(&format!("{PODS}/{pod}"), |pod| {
            pod["metadata"]["annotations"] = json!({"quorate.io/watches-files": "true"});
            pod["spec"]["containers"] = json!([{"name": "app"}]);
            pod["status"]["conditions"] = ["Ready", "ContainersReady"]
                .map(|type_| json!({"type": type_, "status": status, "lastTransitionTime": since}))
                .into();
            pod["status"]["containerStatuses"] =
                json!([{"name": "app", "ready": is_ready, "restartCount": 0, "state": state}]);
        });
    }

    pub fn config(&self) -> DistributedConfig {
        from_value(self.shop.api.get(&format!("{CONFIGS}/web")).unwrap()).unwrap()
    }

    pub fn account(&self) -> Account {
        *self.config().status.unwrap().account.unwrap()
    }

    /// The notes of the events with this reason.
    pub fn events(&self, reason: &str) -> Vec<String> {
        let all = self.shop.api.under("events/").into_iter();
        let own = all.filter(|event| event["reason"] == reason);
        own.map(|event| event["note"].as_str().unwrap().to_owned())
            .collect()
    }
}

pub fn quorum() -> Value {
    json!({"rollout": {"strategy": "Quorum"}})
}

/// All pods get a change at once, and keep it whatever their health.
pub fn keeping() -> Value {
    json!({"rollout": {"strategy": "Immediate", "maxRejected": "100%"}})
}

pub fn canary() -> Value {
    json!({"rollout": {"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "3h"}, {"pods": 2}],
        "progressDeadline": "3h", "gates": [{"name": "ready", "podsReady": {}}]}})
}

pub fn positive() -> Value {
    json!({"validation": {"rules": [{"rule": "self.pool.size > 0", "message": "the pool must not be empty"}]}})
}
