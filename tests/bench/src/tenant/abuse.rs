//! The hostile tenant: random objects of every kind that Quorate reads, and floods.

use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use http::Request;
use kube::Client;
use quorate_coordination::Random;
use quorate_crds::names;
use quorate_harness::{Cluster, costly, flood, programs::http_get, seed, soak::Soak};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

const NAMESPACE: &str = "hostile";
/// The pause between two objects. Limiting a client's rate is the API server's task.
const PAUSE: Duration = Duration::from_millis(200);
/// The number of names of each kind, which keeps etcd within its quota.
const NAMES: u64 = 150;
const OURS: &str = "quorate.io/v1alpha1";
const TIMES: [&str; 4] = [
    "2026-01-01T00:00:00.000000Z",
    "0001-01-01T00:00:01.000000Z",
    "9999-12-31T23:59:59.000000Z",
    "2026-01-01T00:00:00+99:99",
];

/// Creates the tenant's namespace, in which it may do everything: more than an editor, who writes
/// neither ConfigReplicas nor heads.
pub fn kubeconfig(cluster: &Cluster) -> Result<PathBuf> {
    let account = format!("{NAMESPACE}:default");
    for object in [
        format!("namespace {NAMESPACE}"),
        "serviceaccount default".to_owned(),
        format!("rolebinding all --clusterrole=cluster-admin --serviceaccount={account}"),
    ] {
        let command = format!("create -n {NAMESPACE} {object}");
        cluster.kubectl(&command.split(' ').collect::<Vec<_>>())?;
    }
    cluster.kubeconfig_of(&account)
}

/// Keeps more unfinished requests open on each port than it serves. Ends when a probe fails.
pub async fn flood_ports(ports: [(String, &str); 3]) -> Result<Infallible> {
    let mut open = VecDeque::new();
    loop {
        for text in flood::unfinished_requests() {
            for _ in 0..flood::CONNECTIONS {
                for (address, _) in &ports {
                    open.push_front(flood::open(address, &text).await?);
                }
                open.truncate(flood::CONNECTIONS * ports.len());
                sleep(Duration::from_millis(10)).await;
            }
            for (address, path) in &ports {
                let probe = timeout(Duration::from_secs(10), http_get(address, path)).await;
                let (status, _) = probe?.with_context(|| format!("GET {address}{path}"))?;
                ensure!(status == 200, "GET {address}{path}: {status}");
            }
        }
    }
}

pub struct Tenant {
    client: Client,
    random: Random,
}

impl Tenant {
    pub fn new(client: Client) -> Self {
        Self {
            client,
            random: seed::random("the hostile tenant"),
        }
    }

    /// Replaces random objects until the time is over, and the API server has stored some of every
    /// kind.
    pub async fn write_during(&self, soak: &Soak) -> Result<()> {
        // Stored and rejected objects, and the stored bytes.
        let mut counts: BTreeMap<&str, [usize; 3]> = BTreeMap::new();
        let mut has_all_kinds = false;
        while soak.goes_on(has_all_kinds) {
            let (version, kind, mut object) = self.object();
            let name = self.name(kind);
            object["apiVersion"] = json!(version);
            object["kind"] = json!(kind);
            object["metadata"] = self.metadata(&name, version);
            let root = if version == "v1" { "api" } else { "apis" };
            let path = format!(
                "/{root}/{version}/namespaces/{NAMESPACE}/{}s",
                kind.to_lowercase()
            );
            let delete = Request::delete(format!("{path}/{name}")).body(Vec::new())?;
            // Most often it does not exist.
            let _ = self.client.request_text(delete).await;
            let create = Request::post(path).header("content-type", "application/json");
            let [stored, rejected, bytes] = counts.entry(kind).or_default();
            match self
                .client
                .request_text(create.body(object.to_string().into())?)
                .await
            {
                Ok(text) => (*stored, *bytes) = (*stored + 1, *bytes + text.len()),
                Err(_) => *rejected += 1,
            }
            has_all_kinds = counts.values().all(|[stored, ..]| *stored > 0);
            sleep(PAUSE).await;
        }
        for (kind, [stored, rejected, bytes]) in counts {
            println!(
                "{kind}: {stored} stored ({} MiB), {rejected} rejected",
                bytes >> 20
            );
        }
        ensure!(
            has_all_kinds,
            "the API server rejected all objects of a kind"
        );
        Ok(())
    }

    fn below(&self, limit: u64) -> u64 {
        self.random.bits() % limit
    }

    fn one_of<T: Copy>(&self, all: &[T]) -> T {
        all[usize::try_from(self.below(all.len() as u64)).unwrap_or_default()]
    }

    fn number(&self) -> i64 {
        self.one_of(&[1, 1, 1, 7, 0, -1, i64::MAX, i64::MAX, i64::MIN])
    }

    fn text(&self, most: usize) -> String {
        // JSON writes `<` as six bytes.
        self.one_of(&["x", "x", "x", "<"])
            .repeat(self.one_of(&[1, most / 10, most]))
    }

    /// Returns a name of at most 63 characters. Low numbers are frequent, so that references hit.
    fn label(&self) -> String {
        let number = self.below(self.one_of(&[5, NAMES]));
        format!(
            "n{number}{}",
            "x".repeat(if number % 5 == 4 { 59 } else { 0 })
        )
    }

    fn name(&self, kind: &str) -> String {
        let label = self.label();
        match kind {
            "Secret" => label + self.one_of(&["", ".quorate", ".quorate-next", ".quorate-r1"]),
            "QueueItem" => format!("n0.{label}"),
            "Acceptor" => names::config_register(&label),
            _ => label,
        }
    }

    fn metadata(&self, name: &str, version: &str) -> Value {
        let annotation = self.one_of(&["a", names::LOCK, names::REVISION, names::HASH]);
        let mut metadata = json!({
            "name": name, "annotations": {annotation: self.text(255_000)},
            "labels": {"app": "a", names::LABEL_CONFIG: self.label(), names::LOCK_GRANTED: "true"},
        });
        if self.below(4) == 0 {
            metadata["managedFields"] = json!([{
                "manager": "m", "operation": "Apply", "apiVersion": version, "fieldsType": "FieldsV1",
                "time": self.one_of(&TIMES[..3]), "fieldsV1": nested(self.one_of(&[1, 200])),
            }]);
        }
        metadata
    }

    fn object(&self) -> (&'static str, &'static str, Value) {
        let (number, time, label) = (self.number(), self.one_of(&TIMES), self.label());
        let ours = |kind, spec: Value| (OURS, kind, json!({"spec": spec}));
        let member = |name| json!({"name": name, "kubeconfigSecretRef": {"name": self.label()}});
        match self.below(15) {
            0 | 1 => (
                "v1",
                "ConfigMap",
                json!({"data": {"a.json": self.value().to_string()}}),
            ),
            2 => {
                let long = self.text(700_000);
                let type_ = self.one_of(&["Opaque", &long, names::HEAD_TYPE, names::REVISION_TYPE]);
                (
                    "v1",
                    "Secret",
                    json!({"type": type_, "stringData": {"a": self.text(700_000)}}),
                )
            }
            3 => (
                "v1",
                "Pod",
                json!({"spec": {"containers": [{"name": "a", "image": "a", "args": [self.text(100_000)]}]}}),
            ),
            4 => (
                "coordination.k8s.io/v1",
                "Lease",
                json!({"spec": {"renewTime": time, "holderIdentity": self.text(100_000)}}),
            ),
            5 => ours(
                "ConfigReplica",
                json!({
                    "config": label, "pod": self.label(), "podUID": self.random.id(), "since": time,
                    "state": self.one_of(&["Applied", "Rejected"]), "message": self.text(1024),
                    "revision": number, "runningRevision": self.number(), "lamport": self.number(),
                }),
            ),
            6 => ours(
                "DistributedCounter",
                json!({"initial": number, "max": self.number()}),
            ),
            7 => ours("DistributedQueue", json!({"maxLength": number})),
            8 => ours(
                "QueueItem",
                json!({"queue": "n0", "sequence": number, "operation": self.random.id(), "payload": self.text(60_000)}),
            ),
            9 => ours(
                "Acceptor",
                json!({"promised": {"round": number, "proposer": "a"}}),
            ),
            10 => ours(
                "ClusterQuorum",
                json!({"members": [{"name": "a", "self": true}, member("b"), member("c")]}),
            ),
            _ => ours("DistributedConfig", self.config()),
        }
    }

    fn config(&self) -> Value {
        if self.below(4) == 0 {
            let all = costly::all();
            let inline: Vec<_> = all.iter().filter(|costly| costly.data.is_null()).collect();
            let mut spec = self.one_of(&inline).spec.clone();
            // The operator remembers an input that it has refused.
            spec["layers"][0]["inline"]["new"] = json!(self.random.id());
            return spec;
        }
        let mut layers = vec![json!({"name": "own", "inline": self.value()})];
        layers.extend((0..self.one_of(&[0, 0, 2, 30])).map(|number| {
            let (name, source) = (format!("l{number}"), self.label());
            match self.below(8) {
                0 => json!({"name": name, "configRef": {"name": source, "optional": true}}),
                _ => json!({"name": name, "configMapRef": {"name": source, "key": "a.json", "optional": true}}),
            }
        }));
        let mut spec = json!({"layers": layers, "files": [{"path": "a.yaml"}]});
        match self.below(8) {
            0 => spec["pin"] = json!({"revision": self.number()}),
            1 => spec["agreement"] = json!({"clusterQuorumRef": {"name": self.label()}}),
            2 | 3 => {
                spec["selector"] = json!({"matchLabels": {"app": "a"}});
                spec["rollout"] = json!({"strategy": self.one_of(&["Immediate", "Quorum"])});
            }
            _ => {}
        }
        spec
    }

    fn value(&self) -> Value {
        match self.below(6) {
            0 => nested(self.one_of(&[60, 200])),
            1 => json!({"a": vec![json!({"a": 0}); self.one_of(&[1000, 15_000, 50_000])]}),
            2 => json!({"a": [self.number(), u64::MAX, f64::MAX]}),
            _ => json!({"a": self.text(self.one_of(&[900_000, 1_400_000]))}),
        }
    }
}

fn nested(levels: usize) -> Value {
    (0..levels).fold(json!({}), |inner, _| Value::from_iter([("f:a", inner)]))
}
