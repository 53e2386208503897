//! Changes the configs all the while, in their specs and in their ConfigMaps.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use tokio::{sync::watch, task::JoinSet, time::sleep};

use crate::json_api::{JsonApi, path, retry};

/// One config for each strategy.
pub const CONFIGS: [&str; 3] = ["immediate", "quorum", "canary"];
/// The file with all values: `spec` and `map` count the changes of each, and pods reject `bad`.
pub const FILE: &str = "values.json";

fn layers(config: &str, number: usize, is_bad: bool) -> Value {
    json!([
        {"name": "spec", "inline": {"spec": number, "bad": is_bad}},
        {"name": "map", "configMapRef": {"name": config, "key": FILE}},
    ])
}

fn data(number: usize) -> Value {
    json!({FILE: json!({"map": number}).to_string()})
}

#[derive(Clone)]
pub struct Configs {
    pub api: JsonApi,
    pub namespace: String,
}

impl Configs {
    pub async fn create(&self, name: &str) -> Result<()> {
        let rollout = match name {
            "quorum" => json!({"strategy": "Quorum"}),
            "canary" => json!({"strategy": "Canary", "steps": [{"pods": 1}, {"pods": "50%"}]}),
            _ => json!({"strategy": "Immediate"}),
        };
        let map = json!({"metadata": {"name": name}, "data": data(0)});
        self.api
            .post(&path(&self.namespace, "configmaps"), map)
            .await?;
        let config = json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": name},
            "spec": {
                "layers": layers(name, 0, false), "files": [{"path": FILE}, {"path": "values.yaml"}],
                "selector": {"matchLabels": {"app": name}}, "rollout": rollout,
                "access": {"serviceAccounts": ["default"]}, "freshness": {"maxAge": "15s"},
            },
        });
        self.api
            .post(&path(&self.namespace, "distributedconfigs"), config)
            .await
            .map(drop)
    }

    async fn change_spec(&self, name: &str, number: usize, is_bad: bool) -> Result<()> {
        let patch = json!({"spec": {"layers": layers(name, number, is_bad)}});
        self.change(&format!("distributedconfigs/{name}"), &patch)
            .await
    }

    async fn change_map(&self, name: &str, number: usize) -> Result<()> {
        self.change(
            &format!("configmaps/{name}"),
            &json!({"data": data(number)}),
        )
        .await
    }

    /// Names the version, so that an attempt that timed out cannot overwrite a later change.
    async fn change(&self, object: &str, patch: &Value) -> Result<()> {
        let path = path(&self.namespace, object);
        retry(|| async {
            let (mut patch, stored) = (
                patch.clone(),
                self.api.once("GET", &path, &Value::Null).await?,
            );
            patch["metadata"]["resourceVersion"] = stored["metadata"]["resourceVersion"].clone();
            self.api.once("PATCH", &path, &patch).await.map(drop)
        })
        .await
    }
}

pub struct Author {
    /// The number of changes so far.
    pub changes: watch::Receiver<usize>,
    finishes: watch::Sender<bool>,
    task: JoinSet<Result<()>>,
}

impl Author {
    pub fn start(configs: Configs, ttl: Duration) -> Self {
        let ((finishes, finishing), (count, changes)) = (watch::channel(false), watch::channel(0));
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut number = 1;
            while !*finishing.borrow() {
                let name = CONFIGS[number % CONFIGS.len()];
                match number % 5 {
                    1 | 2 => configs.change_map(name, number).await?,
                    turn => configs.change_spec(name, number, turn == 0).await?,
                }
                count.send_replace(number);
                number += 1;
                sleep(ttl / 12).await;
            }
            for name in CONFIGS {
                configs.change_spec(name, number, false).await?;
                configs.change_map(name, number).await?;
            }
            Ok(())
        });
        Self {
            changes,
            finishes,
            task,
        }
    }

    /// Begins the last change of each config, which pods accept.
    pub fn finish(&self) {
        self.finishes.send_replace(true);
    }

    /// Waits until the last changes are stored.
    pub async fn finished(&mut self) -> Result<()> {
        self.finish();
        self.task.join_next().await.transpose()?.unwrap_or(Ok(()))
    }
}
