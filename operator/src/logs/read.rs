//! Calls the API server for pods and their logs.

use std::{future::Future, time::Duration};

use futures::AsyncReadExt;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::LogParams};
use quorate_client::describe;
use quorate_judge::Key;
use quorate_logs::Request;
use tokio::{sync::Semaphore, time::timeout};

use crate::{NamespaceLimit, Operator};

/// How long a call may take. A kubelet that hangs must not keep a turn for long.
const TIME_LIMIT: Duration = Duration::from_secs(4);

/// The most calls at a time for one namespace, and for all.
const CALLS_OF_NAMESPACE: usize = 8;
const ALL_CALLS: usize = 32;

/// The turns to read logs. They are not those of the other gates, which a log must never delay.
pub struct Turns {
    of_namespace: NamespaceLimit<CALLS_OF_NAMESPACE>,
    all: Semaphore,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            of_namespace: NamespaceLimit::new(),
            all: Semaphore::new(ALL_CALLS),
        }
    }
}

/// Reads for one config.
pub struct Reader<'a> {
    pub key: &'a Key,
    pods: Api<Pod>,
    turns: &'a Turns,
}

impl<'a> Reader<'a> {
    pub fn new(operator: &'a Operator, key: &'a Key) -> Self {
        Self {
            key,
            pods: Api::namespaced(operator.client.clone(), &key.namespace),
            turns: &operator.store.log_reads,
        }
    }

    /// Runs some work in its turn. The work includes what is done with the answer, so that the
    /// turns also bound the memory of all answers.
    pub async fn in_turn<T>(&self, work: impl Future<Output = T>) -> T {
        let _own = self.turns.of_namespace.take(&self.key.namespace).await;
        let _any = self.turns.all.acquire().await;
        work.await
    }

    pub async fn pod(&self, name: &str) -> Option<Pod> {
        self.in_time(name, self.pods.get(name)).await
    }

    pub async fn log(&self, pod: &str, container: &str, request: Request) -> Option<Vec<u8>> {
        let params = LogParams {
            container: Some(container.to_owned()),
            since_time: Some(request.since_time),
            tail_lines: request.tail_lines.map(i64::from),
            timestamps: true,
            ..LogParams::default()
        };
        let read = bounded(&self.pods, pod, params, request.limit_bytes);
        self.in_time(pod, read).await
    }

    async fn in_time<T>(
        &self,
        pod: &str,
        call: impl Future<Output = kube::Result<T>>,
    ) -> Option<T> {
        let problem = match timeout(TIME_LIMIT, Box::pin(call)).await {
            Ok(Ok(answer)) => return Some(answer),
            Ok(Err(error)) => describe(&error),
            Err(error) => error.to_string(),
        };
        tracing::debug!(config = %self.key, pod, problem, "the log of a pod cannot be read");
        None
    }
}

/// Reads at most so many bytes of a log, whatever kubelet sends.
///
/// # Errors
/// Those of the API server.
pub async fn bounded(
    pods: &Api<Pod>,
    pod: &str,
    params: LogParams,
    bytes: u32,
) -> kube::Result<Vec<u8>> {
    let params = LogParams {
        limit_bytes: Some(bytes.into()),
        ..params
    };
    let stream = pods.log_stream(pod, &params).await?;
    let (mut bounded, mut log) = (Box::pin(stream.take(bytes.into())), Vec::new());
    let read = bounded.read_to_end(&mut log).await;
    // Kubelet sends this with the status 200 when the container has been removed.
    if log.starts_with(b"unable to retrieve container logs for ") {
        log.clear();
    }
    read.map(|_| log).map_err(kube::Error::ReadEvents)
}
