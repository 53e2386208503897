//! A namespace on a cluster, which holds the objects of locks, counters and queues.

use std::{fmt, sync::Arc};

use kube::{Api, Client, Resource, core::NamespaceResourceScope};

use crate::register::throttle::Throttle;

/// A namespace on a cluster. Clones share the connection.
///
/// Any [`Client`] will do. By default, kube repeats a request after some errors, although the first
/// one may have been done. Only the primitives know how to go on after that, so their requests are
/// sent once. A watch on a silent connection ends, and `Retry-After` is honoured.
#[derive(Clone)]
pub struct KubeNamespace {
    client: Client,
    name: String,
    throttle: Option<Arc<Throttle>>,
}

impl KubeNamespace {
    /// Creates a handle for this namespace. It must be called in a tokio runtime.
    #[must_use]
    pub fn new(client: Client, name: &str) -> Self {
        Self {
            client: quorate_client::wrap(client),
            name: name.to_owned(),
            throttle: None,
        }
    }

    /// Creates a handle for the client's default namespace, which is also kubectl's. It must be
    /// called in a tokio runtime.
    #[must_use]
    pub fn default_of(client: Client) -> Self {
        let name = client.default_namespace().to_owned();
        Self::new(client, &name)
    }

    /// Returns another namespace of the same cluster.
    #[must_use]
    pub fn sibling(&self, name: &str) -> Self {
        Self {
            client: self.client.clone(),
            name: name.to_owned(),
            throttle: None,
        }
    }

    /// Returns the namespace's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a handle whose registers all wait when one of them is asked to. It is for registers
    /// that last for one operation, and so cannot remember that themselves.
    pub(crate) fn with_one_throttle(&self) -> Self {
        Self {
            throttle: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// Returns the throttle for a new register.
    pub(crate) fn throttle(&self) -> Arc<Throttle> {
        self.throttle.clone().unwrap_or_default()
    }

    pub(crate) const fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn api<K>(&self) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        Api::namespaced(self.client.clone(), &self.name)
    }
}

impl fmt::Display for KubeNamespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
        time::Duration,
    };

    use futures::StreamExt;
    use http::{Request, Response};
    use k8s_openapi::api::coordination::v1::Lease;
    use kube::{
        api::PostParams,
        client::{Body, retry::RetryPolicy},
    };
    use tower::{BoxError, retry::Retry, service_fn};

    use crate::{
        KubeRegister, LockState, ObjectVersion, OperationError, Register, Session, Step, Versioned,
        queue::{Item, KubeStore, MessageFilter, Store},
    };

    #[tokio::test(start_paused = true)]
    async fn retry_after_outlasts_the_limit_of_a_call() {
        for (header, expected) in [("retry-after", 3..=3), ("x-other", 10..=30)] {
            let sent = Arc::new(AtomicUsize::new(0));
            let counted = Arc::clone(&sent);
            let overloaded = service_fn(move |_: Request<Body>| {
                counted.fetch_add(1, Ordering::SeqCst);
                let response = Response::builder().status(429).header(header, "4");
                async { response.body(Body::empty()) }
            });
            let namespace = KubeNamespace::default_of(Client::new(overloaded, "default"));
            let register =
                KubeRegister::<LockState>::new(&namespace, "a", Duration::from_millis(200));
            let session = Session::new("a").unwrap();
            assert!(
                session
                    .driver(Duration::from_secs(11))
                    .read(&register)
                    .await
                    .is_err()
            );
            assert!(expected.contains(&sent.load(Ordering::SeqCst)), "{sent:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_watch_waits_as_long_as_asked() {
        let overloaded = service_fn(|_: Request<Body>| async {
            let response = Response::builder().status(429).header("retry-after", "30");
            response.body(Body::empty())
        });
        let namespace = KubeNamespace::default_of(Client::new(overloaded, "default"));
        let register = KubeRegister::<LockState>::new(&namespace, "a", Duration::from_secs(1));
        let began = tokio::time::Instant::now();
        assert_eq!(register.watch(&ObjectVersion::default()).count().await, 0);
        assert_eq!(began.elapsed().as_secs(), 30);
    }

    #[tokio::test(start_paused = true)]
    async fn lists_and_watches_of_a_queue_are_throttled() {
        let sent = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&sent);
        let overloaded = service_fn(move |_: Request<Body>| {
            counted.fetch_add(1, Ordering::SeqCst);
            let response = Response::builder().status(429).header("retry-after", "30");
            async { response.body(Body::empty()) }
        });
        let namespace = KubeNamespace::default_of(Client::new(overloaded, "default"));
        let store = KubeStore::new(&namespace, "q", Duration::from_secs(1));
        for _ in 0..3 {
            assert!(
                store
                    .list(MessageFilter::Live, &mut |_, _| {})
                    .await
                    .is_err()
            );
            let _ = tokio::time::timeout(Duration::from_secs(5), store.watch(1).next()).await;
        }
        assert_eq!(sent.load(Ordering::SeqCst), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn writes_are_sent_once_even_if_kube_retries() {
        let sent = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&sent);
        let overloaded = service_fn(move |_: Request<Body>| {
            counted.fetch_add(1, Ordering::SeqCst);
            async { Ok::<_, BoxError>(Response::builder().status(503).body(Body::empty())?) }
        });
        let milli = Duration::from_millis(1);
        let twice_more = RetryPolicy::new(milli, milli * 2, 2, false).unwrap();
        let client = Client::new(Retry::new(twice_more, overloaded), "default");
        let write = async |leases: Api<Lease>| {
            let (params, lease) = (PostParams::default(), Lease::default());
            assert!(leases.create(&params, &lease).await.is_err());
            sent.swap(0, Ordering::SeqCst)
        };
        assert_eq!(write(Api::default_namespaced(client.clone())).await, 3);
        assert_eq!(write(KubeNamespace::default_of(client).api()).await, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_throttled_write_is_known_to_be_unsent() {
        let overloaded = service_fn(|_: Request<Body>| async {
            Response::builder()
                .status(429)
                .header("retry-after", "30")
                .body(Body::empty())
        });
        let namespace = KubeNamespace::default_of(Client::new(overloaded, "default"));
        let store = KubeStore::new(&namespace, "q", Duration::from_secs(1));
        let session = Session::new("a").unwrap();
        let write = async |name| {
            let known = Versioned {
                state: Item::default(),
                version: ObjectVersion::default(),
            };
            let driver = session.driver(Duration::from_secs(3));
            driver
                .run(&store.item(name), Some(known), |at| {
                    Step::Write(at.state.clone(), ())
                })
                .await
                .err()
        };
        assert!(matches!(
            write("a").await,
            Some(OperationError::Unknown { .. })
        ));
        assert!(matches!(
            write("b").await,
            Some(OperationError::TimedOut { .. })
        ));
    }
}
