//! Fills a control plane with configs that have ten revisions, three layers and access each.
//!
//! kubectl and the operator make the first one. Its objects are then copied within etcd, which
//! saves 50 writes through the API server for each config. All names have the same length, so they
//! can be replaced within protobuf.

use std::{fs, sync::Arc};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::{
    ByteString,
    api::core::v1::{ConfigMap, Pod, Secret},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{Api, Client, Config, api::PostParams};
use quorate_crds::{ConfigReplica, DistributedConfig};
use quorate_harness::Cluster;
use quorate_judge::{
    decide::inputs_hash,
    observed::{SourceContent, SourceSnapshot},
};
use quorate_resolve::{Keys, SourceKind, SourceRef};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::BenchEnv;

/// The ConfigMap and the Secret that all configs of a namespace use.
pub const SOURCE: &str = "shared";

/// How configs are divided among namespaces.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// Ten in each.
    Spread,
    /// All in one.
    Together,
}

impl Layout {
    /// The namespace and the name of a config.
    pub fn place(self, number: usize) -> (String, String) {
        let team = if self == Self::Spread { number / 10 } else { 0 };
        (format!("team-{team:06}"), format!("app-{number:06}"))
    }
}

#[derive(Deserialize, Serialize)]
struct Entry {
    key: ByteString,
    value: ByteString,
}

pub fn layers(version: usize) -> Value {
    json!([
        {"name": "defaults", "configMapRef": {"name": SOURCE}},
        {"name": "credentials", "secretRef": {"name": SOURCE}},
        {"name": "own", "inline": {"version": version, "server": {"port": 8080, "timeout": "30s"}}},
    ])
}

/// Returns a control plane with this many configs, and without an operator.
pub async fn cluster(size: usize, layout: Layout) -> Result<Cluster> {
    let env = BenchEnv::start(&[]).await?;
    let (namespace, name) = layout.place(0);
    let original = Original::create(&env, &namespace, &name).await?;
    let BenchEnv {
        operator,
        mut cluster,
        ..
    } = env;
    drop(operator);
    cluster.kill_api_server(0);

    let etcd = Client::try_from(Config::new(
        format!("http://{}", cluster.etcd_address()).parse()?,
    ))?;
    let call = async |method: &str, body: Value| {
        let request =
            http::Request::post(format!("/v3/kv/{method}")).body(serde_json::to_vec(&body)?)?;
        anyhow::Ok(etcd.request::<Value>(request).await?)
    };
    let all = json!({"key": ByteString("/registry/".into()), "range_end": ByteString("/registry0".into())});
    let mut entries: Vec<Entry> = serde_json::from_value(call("range", all).await?["kvs"].take())?;
    let has = |entry: &Entry, part: &str| String::from_utf8_lossy(&entry.key.0).contains(part);
    entries.retain(|entry| has(entry, &namespace) && !has(entry, "/events/"));
    let old = original.texts(layout.place(0));
    let templates: Vec<_> = entries
        .iter()
        .map(|entry| {
            (
                has(entry, &name),
                template(&entry.key, &old),
                template(&entry.value, &old),
            )
        })
        .collect();
    let copy = |number: usize| {
        let new = original.texts(layout.place(number));
        let opens_namespace = new[0] != layout.place(number - 1).0;
        let puts: Vec<Value> = templates.iter()
            .filter(|(is_of_config, ..)| *is_of_config || opens_namespace)
            .map(|(_, key, value)| json!({"request_put": Entry { key: key(&new), value: value(&new) }}))
            .collect();
        anyhow::Ok(json!({"success": puts}))
    };
    stream::iter((1..size).map(copy))
        .try_for_each_concurrent(16, |body| async { call("txn", body).await.map(drop) })
        .await?;
    cluster.restart_api_server(0).await?;
    // The cache of a custom resource is filled at its first use, which no start should pay for.
    let configs: Api<DistributedConfig> = Api::namespaced(cluster.client().await?, "default");
    let cached = kube::api::ListParams::default().match_any().labels("none");
    quorate_harness::wait::wait_for("the API server's cache", || async {
        configs
            .list(&cached)
            .await
            .map_err(|error| error.to_string())
    })
    .await?;
    Ok(cluster)
}

/// Gives every second config a pod that reports its revision, and waits until the last one counts.
/// Returns their number.
pub async fn pods(cluster: &Cluster, size: usize, layout: Layout) -> Result<usize> {
    let (client, put) = (cluster.client().await?, PostParams::default());
    let add = async |number: usize| {
        let (namespace, name) = layout.place(number);
        let configs: Api<DistributedConfig> = Api::namespaced(client.clone(), &namespace);
        let status = configs.get(&name).await?.status.context("no status")?;
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": name}, "spec": {"containers": [{"name": "app", "image": "none"}]}
        }))?;
        let pod = Api::namespaced(client.clone(), &namespace)
            .create(&put, &pod)
            .await?;
        let report = serde_json::from_value(json!({
            "config": name, "pod": name, "podUID": pod.metadata.uid, "state": "Applied",
            "revision": status.revision, "runningRevision": status.revision, "hash": status.hash,
            "since": MicroTime(Timestamp::now()),
        }))?;
        let report = ConfigReplica::of_pod(&namespace, report);
        Api::namespaced(client.clone(), &namespace)
            .create(&put, &report)
            .await?;
        anyhow::Ok(())
    };
    let numbers = (0..size).step_by(2);
    let (namespace, name) = layout.place(numbers.clone().next_back().unwrap_or_default());
    stream::iter(numbers)
        .map(Ok)
        .try_for_each_concurrent(4, add)
        .await?;
    let counts = |config: &Value| config["status"]["pods"]["applied"] == 1;
    cluster
        .until(("dcfg", &namespace, &name), "its pod", counts)
        .await?;
    Ok(size.div_ceil(2))
}

/// What differs between copies: namespace, name and the hash of the inputs.
type Texts = [String; 3];

/// Returns a function that writes other texts where `bytes` has the old ones.
fn template(bytes: &ByteString, old: &Texts) -> impl Fn(&Texts) -> ByteString {
    let text_at = |at| {
        Some((
            at,
            old.iter()
                .position(|text| bytes.0[at..].starts_with(text.as_bytes()))?,
        ))
    };
    let places: Vec<(usize, usize)> = (0..bytes.0.len()).filter_map(text_at).collect();
    move |new| {
        let mut copy = bytes.clone();
        for &(at, text) in &places {
            copy.0[at..at + new[text].len()].copy_from_slice(new[text].as_bytes());
        }
        copy
    }
}

/// The config that is copied, and its sources.
struct Original {
    config: DistributedConfig,
    map: ConfigMap,
    secret: Secret,
}

impl Original {
    async fn create(env: &BenchEnv, namespace: &str, name: &str) -> Result<Self> {
        let (cluster, put) = (&env.cluster, PostParams::default());
        cluster.kubectl(&["create", "namespace", namespace])?;
        cluster.kubectl(&["-n", namespace, "create", "serviceaccount", "default"])?;
        let source = |data| json!({"metadata": {"name": SOURCE}, "data": data});
        let map = serde_json::from_value(source(json!({"level": "info"})))?;
        let secret =
            serde_json::from_value(source(json!({"password": ByteString("none".into())})))?;
        let map = Api::namespaced(env.client.clone(), namespace)
            .create(&put, &map)
            .await?;
        let secret = Api::namespaced(env.client.clone(), namespace)
            .create(&put, &secret)
            .await?;
        let (file, mut stored) = (cluster.folder().join("original.json"), Value::Null);
        for revision in 1..=10 {
            // Without pods, a revision is good after its deadline.
            let config = json!({
                "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
                "metadata": {"name": name, "namespace": namespace},
                "spec": {"layers": layers(revision), "files": [{"path": "app.yaml"}],
                    "access": {"serviceAccounts": [name]}, "rollout": {"strategy": "Immediate", "progressDeadline": "1s"}},
            });
            fs::write(&file, config.to_string())?;
            cluster.kubectl(&[
                "apply",
                "--validate=false",
                "-f",
                file.to_str().context("no path")?,
            ])?;
            let is_shown = |config: &Value| config["status"]["revision"] == revision;
            stored = cluster
                .until(("dcfg", namespace, name), "the revision", is_shown)
                .await?;
        }
        Ok(Self {
            config: serde_json::from_value(stored)?,
            map,
            secret,
        })
    }

    fn texts(&self, (namespace, name): (String, String)) -> Texts {
        let mut config = DistributedConfig::new(&name, self.config.spec.clone());
        config.metadata.namespace = Some(namespace.clone());
        let mut sources = SourceSnapshot::default();
        for (kind, keys, metadata) in [
            (
                SourceKind::ConfigMap,
                Keys::from(&self.map),
                &self.map.metadata,
            ),
            (
                SourceKind::Secret,
                Keys::from(&self.secret),
                &self.secret.metadata,
            ),
        ] {
            let content = SourceContent {
                uid: metadata.uid.clone(),
                keys: Some(Arc::new(keys)),
                ..SourceContent::default()
            };
            content.add_to(
                &SourceRef {
                    kind,
                    namespace: namespace.clone(),
                    name: SOURCE.into(),
                },
                &mut sources,
            );
        }
        [namespace, name, inputs_hash(&config, &sources)]
    }
}
