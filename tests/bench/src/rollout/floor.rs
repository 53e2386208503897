//! The minimum for a rollout: a process with many plain watches, which write once for each change.
//!
//! They watch a Secret of the same size, and write a ConfigReplica as large as a sidecar's, with
//! the same permissions. Each has its own client, like the sidecars. There is no operator between
//! the first write and them, and they write no files.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::StreamExt;
use k8s_openapi::{
    api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::MicroTime, jiff::Timestamp,
};
use kube::{
    Api, ResourceExt,
    api::{ListParams, PostParams, WatchEvent, WatchParams},
};
use quorate_crds::{ConfigReplica, ConfigReplicaSpec, ReplicaState, names};
use tokio::{task::JoinSet, time::sleep};

/// The namespace of the Secret and the watches' objects. No operator watches it.
pub const NAMESPACE: &str = "floor";
/// Named like a head, because sidecars may only read those.
pub const SECRET: &str = "web.quorate";

/// The delay after a rejected request.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Runs the watches of these pods (`NAME=UID`) forever.
pub async fn run(pods: &[&str]) -> Result<()> {
    debug_assert_eq!(SECRET, names::head_name("web"));
    let mut watches = JoinSet::new();
    for pod in pods {
        let (name, uid) = pod.split_once('=').context("write NAME=UID")?;
        watches.spawn(follow(name.to_owned(), uid.to_owned()));
    }
    match watches.join_next().await {
        Some(ended) => bail!("a bare watch ended: {:?}", ended?),
        None => bail!("no pods"),
    }
}

async fn follow(name: String, uid: String) -> Result<()> {
    let client = quorate_client::connect().await?;
    let secrets: Api<Secret> = Api::namespaced(client.clone(), NAMESPACE);
    let mut writer = ReplicaWriter {
        replicas: Api::namespaced(client, NAMESPACE),
        name,
        uid,
        stored: None,
    };
    let selector = format!("metadata.name={SECRET}");
    let (list, watch) = (
        ListParams::default().fields(&selector),
        WatchParams::default().fields(&selector),
    );
    // The API server ends watches after a while.
    loop {
        let listed = accepted(|| secrets.list(&list)).await?;
        let version = listed.metadata.resource_version.unwrap_or_default();
        let mut events = accepted(|| secrets.watch(&watch, &version)).await?.boxed();
        // The first report means that the watch is open.
        for secret in &listed.items {
            writer.saw(secret).await?;
        }
        while let Some(Ok(event)) = events.next().await {
            if let WatchEvent::Modified(secret) = event {
                writer.saw(&secret).await?;
            }
        }
    }
}

/// The API server queues a limited number of requests of one account and rejects the others with
/// 429. This happens when all watches start at once.
async fn accepted<T, F: Future<Output = kube::Result<T>>>(
    mut call: impl FnMut() -> F,
) -> kube::Result<T> {
    loop {
        match call().await {
            Err(kube::Error::Api(status)) if status.code == 429 => sleep(RETRY_DELAY).await,
            answer => return answer,
        }
    }
}

/// Returns the object that one watch writes.
struct ReplicaWriter {
    replicas: Api<ConfigReplica>,
    name: String,
    uid: String,
    stored: Option<ConfigReplica>,
}

impl ReplicaWriter {
    async fn saw(&mut self, secret: &Secret) -> Result<()> {
        let value = secret
            .data
            .as_ref()
            .and_then(|data| data.get("value"))
            .context("a Secret without a value")?;
        let sample: i64 = std::str::from_utf8(value.0.get(..8).context("too short")?)?.parse()?;
        if self
            .stored
            .as_ref()
            .is_some_and(|stored| stored.spec.running_revision == Some(sample))
        {
            return Ok(());
        }
        let spec = ConfigReplicaSpec {
            config: "web".into(),
            pod: self.name.clone(),
            pod_uid: self.uid.clone(),
            node: Some("node-a".into()),
            running_revision: Some(sample),
            state: ReplicaState::Applied,
            revision: Some(sample),
            hash: Some(format!("sha256:{sample:064}")),
            proposal: secret.uid(),
            message: None,
            lamport: sample,
            since: MicroTime(Timestamp::now()),
            applied_at: None,
            reloading_revision: None,
            reload_error: None,
            refused_by: None,
            features: vec![ConfigReplica::GZIP.into()],
        };
        let put = PostParams::default();
        let mut written = match self.stored.take() {
            None => {
                let new = ConfigReplica::of_pod(NAMESPACE, spec);
                accepted(|| self.replicas.create(&put, &new)).await?
            }
            Some(stored) => {
                let (name, new) = (stored.name_any(), ConfigReplica { spec, ..stored });
                accepted(|| self.replicas.replace(&name, &put, &new)).await?
            }
        };
        written.metadata.managed_fields = None;
        self.stored = Some(written);
        Ok(())
    }
}
