//! Reads etcd itself, by its JSON gateway. An API server that was killed does not deliver the
//! versions before its start, but etcd has them all.

use std::{pin::pin, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use futures::{AsyncBufReadExt, StreamExt};
use k8s_openapi::ByteString;
use quorate_harness::wait::DEADLINE;
use quorate_testing::history::Event;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{
    history::History,
    json_api::{JsonApi, request},
};

/// A member that is silent for this long may be stopped.
const SILENCE: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub struct Etcd(pub JsonApi);

fn encode(key: &str) -> ByteString {
    ByteString(key.into())
}

pub fn decode(field: &Value) -> String {
    let bytes = ByteString::deserialize(field).unwrap_or_default();
    String::from_utf8_lossy(&bytes.0).into_owned()
}

/// The gateway writes numbers as strings.
fn number(field: &Value) -> Result<u64> {
    Ok(field.as_str().context("etcd names no revision")?.parse()?)
}

fn all_keys() -> Value {
    json!({"key": encode("/registry/"), "range_end": encode("/registry0")})
}

fn is_in(namespace: &str, pair: &Value) -> bool {
    decode(&pair["key"]).contains(&format!("/{namespace}/"))
}

impl Etcd {
    /// Makes a write, and returns its revision.
    pub async fn advance(&self) -> Result<u64> {
        let put = self
            .0
            .post("/v3/kv/put", json!({"key": encode("/registry/faults")}));
        number(&put.await?["header"]["revision"])
    }

    /// Returns the keys and values of a namespace, and their revision.
    pub async fn list(&self, namespace: &str) -> Result<(Vec<Value>, u64)> {
        let mut range = self.0.post("/v3/kv/range", all_keys()).await?;
        let mut pairs: Vec<Value> = serde_json::from_value(range["kvs"].take())?;
        pairs.retain(|pair| is_in(namespace, pair));
        Ok((pairs, number(&range["header"]["revision"])?))
    }

    /// Does what `etcdutl snapshot restore --bump-revision --mark-compacted` does.
    pub async fn bump_above(&self, revision: u64) -> Result<()> {
        while self.advance().await? <= revision {}
        let compaction = json!({"revision": self.advance().await?});
        self.0.post("/v3/kv/compaction", compaction).await.map(drop)
    }

    /// Raises or clears the alarm with which etcd rejects writes beyond its quota.
    pub async fn set_full(&self, is_full: bool) -> Result<()> {
        let action = if is_full { "ACTIVATE" } else { "DEACTIVATE" };
        let alarm = json!({"action": action, "memberID": 1, "alarm": "NOSPACE"});
        self.0.post("/v3/maintenance/alarm", alarm).await.map(drop)
    }
}

/// Records every version of the objects of a namespace.
pub struct Recorder {
    watcher: Watcher,
    task: JoinSet<()>,
}

#[derive(Clone)]
struct Watcher {
    etcd: Etcd,
    namespace: String,
    history: History,
    recorded: watch::Sender<u64>,
}

impl Recorder {
    pub async fn start(etcd: &Etcd, namespace: &str, history: &History) -> Result<Self> {
        let (pairs, revision) = etcd.list(namespace).await?;
        let watcher = Watcher {
            etcd: etcd.clone(),
            namespace: namespace.to_owned(),
            history: history.clone(),
            recorded: watch::Sender::new(revision),
        };
        for pair in pairs {
            watcher.record(&json!({"kv": pair}))?;
        }
        let (mut task, own) = (JoinSet::new(), watcher.clone());
        task.spawn(async move {
            loop {
                // The next member continues. `catch_up` reports it if none does.
                let _ = own.watch().await;
                sleep(Duration::from_millis(100)).await;
            }
        });
        Ok(Self { watcher, task })
    }

    /// Waits until all earlier writes are recorded. Returns a revision above them.
    pub async fn catch_up(&self) -> Result<u64> {
        let revision = self.watcher.etcd.advance().await?;
        let mut recorded = self.watcher.recorded.subscribe();
        timeout(
            DEADLINE,
            recorded.wait_for(|recorded| *recorded >= revision),
        )
        .await
        .with_context(|| format!("no member of etcd delivers revision {revision}"))??;
        Ok(revision)
    }

    pub async fn stop(&mut self) {
        self.task.shutdown().await;
    }
}

impl Watcher {
    async fn watch(&self) -> Result<()> {
        let mut keys = all_keys();
        keys["start_revision"] = json!(*self.recorded.borrow() + 1);
        keys["prev_kv"] = json!(true);
        let request = request("POST", "/v3/watch", &json!({"create_request": keys}))?;
        let client = self.etcd.0.next_client();
        let mut lines = pin!(
            timeout(SILENCE, client.request_stream(request))
                .await??
                .lines()
        );
        while let Some(line) = timeout(SILENCE, lines.next()).await? {
            let message: Value = serde_json::from_str(&line?)?;
            for event in message["result"]["events"].as_array().into_iter().flatten() {
                if is_in(&self.namespace, &event["kv"]) {
                    self.record(event)?;
                }
                self.recorded
                    .send_replace(number(&event["kv"]["mod_revision"])?);
            }
        }
        Ok(())
    }

    fn record(&self, event: &Value) -> Result<()> {
        let deleted = event["type"] == "DELETE";
        let pair = &event[if deleted { "prev_kv" } else { "kv" }];
        let mut object: Value = serde_json::from_str(&decode(&pair["value"]))?;
        let metadata = object["metadata"].as_object_mut().context("no metadata")?;
        metadata.remove("managedFields");
        metadata.insert(
            "resourceVersion".into(),
            event["kv"]["mod_revision"].clone(),
        );
        let object = Arc::new(object);
        self.history.record(Event::Stored { object, deleted });
        Ok(())
    }
}
