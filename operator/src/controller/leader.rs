//! Leader election: of several replicas, only the leader writes. The others watch, so that they can
//! take over at once.
//!
//! The term is the fencing token of the leader's Lease, and heads contain it. An admission policy
//! rejects the writes of a leader that was replaced without knowing it. A leader whose Lease has
//! expired stops writing by itself.

use std::{
    convert::Infallible,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll},
    time::Duration,
};

use http::{Method, Request, Response};
use kube::{Client, client::Body};
use parking_lot::Mutex;
use quorate_client::Backoff;
use quorate_coordination::{KubeNamespace, KubeRegister, Leadership, LockState, Process, Session};
use tower::{BoxError, Service};

use crate::server::health::Health;

/// The limits of the first and of the longest delay after the API server rejected an election.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(10));

/// How long resigning may delay the exit.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a former leader tries to release its Lease before it stands by. It is below the time
/// after which `/livez` fails.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(45);

/// The name of the election in `/readyz`.
const READINESS_CHECK: &str = "leader election";

/// The parameters of the leader election.
#[derive(Clone, Debug)]
pub struct Election {
    /// The Lease's namespace.
    pub namespace: String,
    /// The Lease's name.
    pub lease: String,
    /// The lease duration: how long standbys wait before they replace an unreachable leader.
    pub ttl: Duration,
    /// The name of this operator in the Lease.
    pub identity: String,
    /// The container of this operator, if it runs in a pod.
    pub process: Option<Process>,
    /// Whether the client has the token of that pod, and so may sign its writes.
    pub signs: bool,
}

type Candidacy = quorate_coordination::Election<KubeRegister<LockState>>;

/// This operator's part in the leader election.
#[derive(Default)]
pub struct Leader {
    candidate: OnceLock<Candidacy>,
    leadership: Mutex<Option<Arc<Leadership<KubeRegister<LockState>>>>>,
}

impl Leader {
    /// Waits until this operator is elected. Returns its term.
    ///
    /// # Errors
    /// The parameters of the election are invalid.
    pub async fn elected(
        &self,
        client: Client,
        election: &Election,
        health: &Health,
    ) -> anyhow::Result<u64> {
        let Election {
            namespace,
            lease,
            identity,
            ..
        } = election;
        let elected = if let Some(known) = self.candidate.get() {
            known
        } else {
            let new = candidacy(client, election)?;
            self.candidate.get_or_init(|| new)
        };
        tracing::info!(lease = %format!("{namespace}/{lease}"), identity, "waiting to be elected as the leader");
        let mut backoff = Backoff::new(BACKOFF.0, BACKOFF.1, identity);
        loop {
            let campaign = tokio::select! {
                campaign = elected.campaign() => campaign,
                never = keep_alive(health) => match never {},
            };
            match campaign {
                Ok(leadership) => {
                    health.set_up(READINESS_CHECK);
                    let term = leadership.term();
                    *self.leadership.lock() = Some(Arc::new(leadership));
                    return Ok(term);
                }
                Err(error) => {
                    if health.set_down(READINESS_CHECK, &error.to_string()) {
                        tracing::warn!(%error, "cannot take part in the leader election; retrying");
                    }
                    tokio::time::sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    /// Waits until this operator loses its leadership. Returns the reason.
    pub async fn lost(&self) -> String {
        let leadership = self.leadership.lock().clone();
        match leadership {
            Some(leadership) => leadership.lost().await,
            None => "it was never elected".to_owned(),
        }
    }

    /// Gives up the leadership, or the candidacy, so that standbys need not wait for the Lease to
    /// expire.
    pub async fn resign(&self) {
        self.release(RESIGN_TIMEOUT).await;
    }

    /// Releases the Lease of a lost leadership, as soon as an API server responds. A renewal that
    /// arrives late would otherwise make standbys wait for another lease duration.
    pub async fn clean_up(&self) {
        self.release(RELEASE_TIMEOUT).await;
    }

    async fn release(&self, limit: Duration) {
        let leadership = self.leadership.lock().take().and_then(Arc::into_inner);
        let released = async {
            // After an error, the release goes on in the background.
            if let Some(leadership) = leadership
                && let Err(error) = leadership.resign().await
            {
                tracing::warn!(%error, "could not resign as the leader yet");
            }
            if let Some(candidate) = self.candidate.get() {
                candidate.drained().await;
            }
        };
        if tokio::time::timeout(limit, released).await.is_err() {
            tracing::warn!("could not resign as the leader in time; the lease expires by itself");
        }
    }

    fn is_leader(&self) -> bool {
        self.leadership
            .lock()
            .as_ref()
            .is_some_and(|leadership| !leadership.valid_for().is_zero())
    }
}

fn candidacy(client: Client, election: &Election) -> anyhow::Result<Candidacy> {
    let Election {
        namespace,
        lease,
        ttl,
        identity,
        process,
        signs,
    } = election;
    let mut session = Session::new(identity)?;
    session.signs = *signs;
    if let Some(mut process) = process.clone() {
        if let Err(error) = process.mark_instance(quorate_coordination::TERMINATION_LOG) {
            tracing::warn!(%error, "the termination log cannot be written: after a crash, standbys wait until the Lease expires");
        }
        session = session.with_process(process);
    }
    let leases = KubeNamespace::new(client, namespace);
    Ok(Candidacy::on_lease(&leases, lease, session, *ttl)?)
}

/// Reports the operator as alive while it waits.
async fn keep_alive(health: &Health) -> Infallible {
    loop {
        health.record_turn();
        tokio::time::sleep(super::LOOP_INTERVAL).await;
    }
}

/// A client that rejects writes while this operator is not the leader.
#[must_use]
pub fn writing_client(client: &Client, leader: &Arc<Leader>) -> Client {
    let namespace = client.default_namespace().to_owned();
    Client::new(
        LeaderOnly {
            client: client.clone(),
            leader: Arc::clone(leader),
        },
        namespace,
    )
}

struct LeaderOnly {
    client: Client,
    leader: Arc<Leader>,
}

impl Service<Request<Body>> for LeaderOnly {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if request.method() != Method::GET && !self.leader.is_leader() {
            let error = "this operator is not the leader, so it must not write";
            return Box::pin(async move { Err(error.into()) });
        }
        let client = self.client.clone();
        Box::pin(async move { Ok(client.send(request).await?) })
    }
}
