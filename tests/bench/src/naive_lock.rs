//! A mutex or semaphore on a Lease, as people often write it: all clients watch the Lease, and try
//! once for each version that has room.

use anyhow::Result;
use futures::StreamExt;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use kube::{
    Api, Client,
    api::PostParams,
    runtime::{WatchStreamExt, watcher},
};
use tokio::sync::watch;

pub struct NaiveLock {
    leases: Api<Lease>,
    name: String,
    identity: String,
    permits: usize,
    seen: watch::Receiver<Lease>,
}

impl NaiveLock {
    /// Returns client `number` of an existing Lease.
    pub async fn new(client: Client, name: &str, number: usize, permits: usize) -> Result<Self> {
        let leases: Api<Lease> = Api::namespaced(client, "default");
        let (newest, seen) = watch::channel(leases.get(name).await?);
        let only = watcher::Config::default().fields(&format!("metadata.name={name}"));
        let versions = watcher(leases.clone(), only)
            .default_backoff()
            .applied_objects();
        tokio::spawn(async move {
            let follow = versions.for_each(|lease| async {
                if let Ok(lease) = lease {
                    newest.send_replace(lease);
                }
            });
            tokio::select! {
                () = follow => {}
                () = newest.closed() => {}
            }
        });
        Ok(Self {
            leases,
            name: name.to_owned(),
            identity: format!("client-{number}"),
            permits,
            seen,
        })
    }

    pub async fn acquire(&mut self) -> Result<Lease> {
        let mut tried = None;
        loop {
            let has_room = |lease: &Lease| {
                holders(lease).count() < self.permits && lease.metadata.resource_version != tried
            };
            let lease = self.seen.wait_for(has_room).await?.clone();
            let with_own = holders(&lease).chain([self.identity.as_str()]).collect();
            if let Some(held) = self.put(&lease, with_own).await? {
                return Ok(held);
            }
            tried = lease.metadata.resource_version;
        }
    }

    pub async fn release(&self, mut lease: Lease) -> Result<()> {
        loop {
            let others = holders(&lease)
                .filter(|holder| *holder != self.identity)
                .collect();
            if self.put(&lease, others).await?.is_some() {
                return Ok(());
            }
            let is_other =
                |seen: &Lease| seen.metadata.resource_version != lease.metadata.resource_version;
            lease = self.seen.clone().wait_for(is_other).await?.clone();
        }
    }

    /// Returns `None` after a conflict.
    async fn put(&self, lease: &Lease, holders: Vec<&str>) -> kube::Result<Option<Lease>> {
        let spec = LeaseSpec {
            holder_identity: Some(holders.join(" ")),
            ..LeaseSpec::default()
        };
        let next = Lease {
            metadata: lease.metadata.clone(),
            spec: Some(spec),
        };
        match self
            .leases
            .replace(&self.name, &PostParams::default(), &next)
            .await
        {
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(None),
            written => written.map(Some),
        }
    }
}

fn holders(lease: &Lease) -> impl Iterator<Item = &str> {
    let all = lease
        .spec
        .as_ref()
        .and_then(|spec| spec.holder_identity.as_deref());
    all.unwrap_or_default().split_whitespace()
}
