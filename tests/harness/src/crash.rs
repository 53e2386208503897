//! Simulates crashes of an operator in this process, right before or right after one of its writes.
//! All its state is in memory, so dropping it has the effect of a kill.

use std::{
    collections::BTreeMap,
    future::Future,
    path::Path,
    pin::Pin,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::{Duration, Instant},
};

use anyhow::Result;
use http::{Method, Request};
use kube::{Client, client::ClientBuilder};
use tokio::sync::Notify;
use tower::{Layer, Service};

use crate::cluster::config;

/// The n-th write of a kind. Kinds are counted separately, because the number of status writes
/// varies between runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Write {
    /// The method and path, such as `PUT secrets/web.quorate`.
    pub kind: String,
    /// The number of earlier writes of this kind.
    pub number: usize,
}

impl Write {
    /// Whether this is a write to a status.
    #[must_use]
    pub fn is_status(&self) -> bool {
        self.kind.ends_with("/status")
    }
}

/// The moment of the crash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CrashPoint {
    /// Before this write is sent.
    Before(Write),
    /// After the API server has applied this write, and before the operator gets the reply.
    After(Write),
    /// No crash.
    Never,
}

/// Counts the writes, and stops the operator at the crash point.
#[derive(Debug)]
pub struct Plan {
    crash_point: CrashPoint,
    writes: Mutex<BTreeMap<String, usize>>,
    slowest_call: Mutex<Duration>,
    over: AtomicBool,
    ended: Notify,
}

impl Plan {
    /// Creates a plan with this crash point.
    #[must_use]
    pub fn new(crash_point: CrashPoint) -> Arc<Self> {
        Arc::new(Self {
            crash_point,
            writes: Mutex::default(),
            slowest_call: Mutex::default(),
            over: AtomicBool::new(false),
            ended: Notify::new(),
        })
    }

    /// Returns the writes so far.
    #[must_use]
    pub fn writes(&self) -> Vec<Write> {
        let writes = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
        let of_kind = |(kind, count): (&String, &usize)| {
            (0..*count)
                .map(|number| Write {
                    kind: kind.clone(),
                    number,
                })
                .collect::<Vec<_>>()
        };
        writes.iter().flat_map(of_kind).collect()
    }

    /// Returns the longest time that the operator has waited for the API server to answer a call.
    #[must_use]
    pub fn slowest_call(&self) -> Duration {
        *self
            .slowest_call
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the operator has crashed.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.over.load(Ordering::SeqCst)
    }

    /// Waits for the crash.
    pub async fn ended(&self) {
        self.ended.notified().await;
    }

    fn count(&self, kind: String) -> Write {
        let mut writes = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
        let count = writes.entry(kind.clone()).or_default();
        *count += 1;
        Write {
            kind,
            number: *count - 1,
        }
    }

    fn end(&self) {
        self.over.store(true, Ordering::SeqCst);
        self.ended.notify_one();
    }
}

/// Records the time of a call when it is answered or given up.
struct Stopwatch(Arc<Plan>, Instant);

impl Drop for Stopwatch {
    fn drop(&mut self) {
        let Self(plan, sent) = self;
        let mut slowest = plan
            .slowest_call
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *slowest = sent.elapsed().max(*slowest);
    }
}

fn timed<F: Future>(plan: &Arc<Plan>, answer: F) -> impl Future<Output = F::Output> + use<F> {
    let stopwatch = Stopwatch(Arc::clone(plan), Instant::now());
    async move {
        let _stopwatch = stopwatch;
        answer.await
    }
}

/// Returns a client that follows the plan.
///
/// # Errors
/// When the kubeconfig cannot be used.
pub async fn client(kubeconfig: &Path, plan: &Arc<Plan>) -> Result<Client> {
    Ok(ClientBuilder::try_from(config(kubeconfig).await?)?
        .with_layer(&Crashes(Arc::clone(plan)))
        .build())
}

struct Crashes(Arc<Plan>);

impl<S> Layer<S> for Crashes {
    type Service = Crashing<S>;

    fn layer(&self, inner: S) -> Crashing<S> {
        Crashing {
            inner,
            plan: Arc::clone(&self.0),
        }
    }
}

/// The service that applies a [`Plan`].
#[derive(Clone)]
pub struct Crashing<S> {
    inner: S,
    plan: Arc<Plan>,
}

impl<S, B> Service<Request<B>> for Crashing<S>
where
    S: Service<Request<B>>,
    S::Future: Send + 'static,
    S::Response: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let plan = Arc::clone(&self.plan);
        if plan.is_over() {
            return Box::pin(std::future::pending());
        }
        if request.method() == Method::GET {
            return Box::pin(timed(&plan, self.inner.call(request)));
        }
        let write = plan.count(kind(&request));
        if matches!(&plan.crash_point, CrashPoint::Before(last) if *last == write) {
            plan.end();
            return Box::pin(std::future::pending());
        }
        let answer = timed(&plan, self.inner.call(request));
        if matches!(&plan.crash_point, CrashPoint::After(last) if *last == write) {
            // From now on, no other request is sent, even if one is in progress.
            plan.over.store(true, Ordering::SeqCst);
            return Box::pin(async move {
                let _ = answer.await;
                plan.end();
                std::future::pending().await
            });
        }
        Box::pin(answer)
    }
}

/// Returns the method and the path below the namespace.
fn kind<B>(request: &Request<B>) -> String {
    let path = request.uri().path();
    let below = path
        .split_once("/namespaces/")
        .and_then(|(_, rest)| rest.split_once('/'));
    format!(
        "{} {}",
        request.method(),
        below.map_or(path, |(_, rest)| rest)
    )
}
