//! Reads the pods of new claims in the background. The watch may have shown the end of a process
//! before its claim was known.
//!
//! Calls the API server.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use quorate_client::found;
use quorate_judge::Key;
use tokio::{sync::mpsc, task::JoinSet, time::sleep};

use super::{ATTEMPTS, RETRY};
use crate::api::{call, get_raw};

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
    for _ in 0..ATTEMPTS {
        match found(call(|| format!("get Pod {pod}"), get_raw::<Pod>(&client, &pod)).await) {
            Ok(raw) => {
                if let Some(pod) = raw.and_then(|raw| raw.parse().ok()) {
                    let _ = pods.send(pod).await;
                }
                return;
            }
            Err(error) => {
                tracing::debug!(%error, "the pod of a claim cannot be read");
                if error.is_rejection() {
                    return;
                }
            }
        }
        sleep(RETRY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{convert::Infallible, time::Duration};

    use http::{Request, Response};
    use kube::client::Body;

    const POD: &[u8] = br#"{"metadata": {}}"#;

    #[tokio::test(start_paused = true)]
    async fn pods_of_new_claims_are_read_once_and_together() {
        let slow = tower::service_fn(|_: Request<Body>| async {
            sleep(Duration::from_secs(2)).await;
            Ok::<_, Infallible>(Response::new(Body::from(POD.to_vec())))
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

    #[tokio::test(start_paused = true)]
    async fn a_failed_read_of_a_pod_is_repeated() {
        let mut codes = [500, 503, 200].into_iter();
        let server = tower::service_fn(move |_: Request<Body>| {
            let response = Response::builder().status(codes.next().unwrap());
            async { response.body(Body::from(POD.to_vec())) }
        });
        let (sender, pods) = mpsc::channel(1);
        let pod = Key {
            namespace: "shop".into(),
            name: "web".into(),
        };
        read(Client::new(server, "shop"), pod, sender).await;
        assert_eq!(pods.len(), 1);
    }
}
