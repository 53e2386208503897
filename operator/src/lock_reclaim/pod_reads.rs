//! Reads the pods of new claims in the background. The watch may have shown the end of a process
//! before its claim was known.
//!
//! Calls the API server.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client};
use tokio::{sync::mpsc, task::JoinSet};

use crate::{
    Key,
    api::{call, found},
};

/// The most pods that are read at the same time.
const MAX_CONCURRENT: usize = 16;

/// Reads pods in rounds, one round at a time.
pub struct PodReads {
    client: Client,
    pods: mpsc::Sender<Pod>,
    /// The claims at the start of the last round, as pod and id.
    known: BTreeSet<(Key, String)>,
    round: JoinSet<()>,
}

impl PodReads {
    /// The pods that were read go to `pods`.
    pub fn new(client: Client, pods: mpsc::Sender<Pod>) -> Self {
        Self {
            client,
            pods,
            known: BTreeSet::new(),
            round: JoinSet::new(),
        }
    }

    /// Takes all current claims, and starts to read each pod with a new one. Returns `false` if the
    /// last round has not ended.
    pub fn start(&mut self, claims: impl Iterator<Item = (Key, String)>) -> bool {
        self.round.try_join_next();
        if !self.round.is_empty() {
            return false;
        }
        let claims: BTreeSet<_> = claims.collect();
        let new: BTreeSet<Key> = claims
            .difference(&self.known)
            .map(|(pod, _)| pod.clone())
            .collect();
        self.known = claims;
        let (client, pods) = (self.client.clone(), self.pods.clone());
        let read = move |pod| read(client.clone(), pod, pods.clone());
        self.round
            .spawn(stream::iter(new).for_each_concurrent(MAX_CONCURRENT, read));
        true
    }
}

async fn read(client: Client, pod: Key, pods: mpsc::Sender<Pod>) {
    let api: Api<Pod> = Api::namespaced(client, &pod.namespace);
    match found(call(|| format!("get Pod {pod}"), api.get(&pod.name)).await) {
        Ok(Some(pod)) => drop(pods.send(pod).await),
        Ok(None) => {}
        Err(error) => tracing::debug!(%error, "the pod of a claim cannot be read"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{convert::Infallible, time::Duration};

    use http::{Request, Response};
    use kube::client::Body;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn pods_of_new_claims_are_read_once_and_together() {
        let slow = tower::service_fn(|_: Request<Body>| async {
            sleep(Duration::from_secs(2)).await;
            Ok::<_, Infallible>(Response::new(Body::from(b"{}".to_vec())))
        });
        let (sender, pods) = mpsc::channel(1000);
        let mut reads = PodReads::new(Client::new(slow, "shop"), sender);
        let pod = |number: usize| Key {
            namespace: "shop".into(),
            name: format!("web-{number}"),
        };
        let claims = |count| (0..count).map(|id: usize| (pod(id % 32), id.to_string()));
        assert!(reads.start(claims(512)));
        sleep(Duration::from_secs(3)).await;
        assert_eq!(pods.len(), MAX_CONCURRENT);
        assert!(!reads.start(claims(513)));
        sleep(Duration::from_secs(2)).await;
        assert!(reads.start(claims(513)));
        sleep(Duration::from_secs(60)).await;
        assert_eq!(pods.len(), 32 + 1);
    }
}
