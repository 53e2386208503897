//! The reports of the pods in a namespace, from a watch on their ConfigReplicas.

use std::{collections::HashMap, time::Duration};

use anyhow::{Context, Result};
use futures::StreamExt;
use kube::{
    Api, Client,
    runtime::{WatchStreamExt, watcher},
};
use quorate_crds::{ConfigReplica, ReplicaState};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};

use super::PODS;

/// The time limit for all reports. It covers the start of all sidecars.
const LIMIT: Duration = Duration::from_secs(80);

pub struct Acknowledgements {
    reports: mpsc::Receiver<(Instant, ConfigReplica)>,
    /// The revision that each pod reports.
    applied: HashMap<String, Option<i64>>,
}

impl Acknowledgements {
    /// Starts the watch.
    pub fn watch(client: &Client, namespace: &str) -> Self {
        let replicas: Api<ConfigReplica> = Api::namespaced(client.clone(), namespace);
        let (sender, reports) = mpsc::channel(4 * PODS);
        tokio::spawn(async move {
            let seen = watcher(replicas, watcher::Config::default())
                .default_backoff()
                .applied_objects();
            let mut seen = std::pin::pin!(seen);
            while let Some(replica) = seen.next().await {
                // The watch retries errors. If a pod's report is missing for too long, the wait
                // fails.
                if let Ok(replica) = replica
                    && sender.send((Instant::now(), replica)).await.is_err()
                {
                    return;
                }
            }
        });
        Self {
            reports,
            applied: HashMap::new(),
        }
    }

    /// Returns the time when the last pod reported that it runs the revision.
    pub async fn until_all_run(&mut self, revision: i64) -> Result<Instant> {
        let mut last = Instant::now();
        let heard = timeout(LIMIT, async {
            while self.count(revision) < PODS {
                let (at, replica) = self.reports.recv().await.context("the watch ended")?;
                let spec = replica.spec;
                let applied = spec.revision.filter(|_| {
                    spec.state == ReplicaState::Applied && spec.running_revision == spec.revision
                });
                self.applied.insert(spec.pod, applied);
                last = at;
            }
            Ok(last)
        })
        .await;
        heard.unwrap_or_else(|_| {
            let (count, seconds) = (self.count(revision), LIMIT.as_secs());
            Err(anyhow::anyhow!(
                "{count} of {PODS} pods reported revision {revision} within {seconds} s"
            ))
        })
    }

    fn count(&self, revision: i64) -> usize {
        self.applied
            .values()
            .filter(|applied| **applied == Some(revision))
            .count()
    }
}
