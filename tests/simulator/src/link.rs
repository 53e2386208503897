//! What a simulated process has of the world: a tower service behind `kube::Client`, and a way to
//! record what it did.

use std::{
    fmt, io,
    sync::{Arc, mpsc},
};

use futures::channel::{mpsc::UnboundedReceiver, oneshot};
use http::header::{ACCEPT, CONTENT_TYPE};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Bytes, Frame};
use kube::{Client, client::Body};
use quorate_coordination::{KubeNamespace, Session};
use quorate_operator::clusters::MemberNetwork;
use quorate_sim_api_server::{Request, User};
use quorate_sim_kernel::Process;
use quorate_testing::history::Event;

use crate::{cluster::NAMESPACE, world::World};

pub type Chunk = io::Result<Frame<Bytes>>;
pub type Response = http::Response<StreamBody<UnboundedReceiver<Chunk>>>;

/// What the world does for a process as soon as that waits.
pub type Message = Box<dyn FnOnce(&mut World) + Send>;

/// A request on its way.
pub struct Call {
    pub from: Link,
    pub cluster: usize,
    pub request: Request,
    /// Dropping it resets the connection.
    pub reply: Option<oneshot::Sender<Response>>,
}

#[derive(Clone)]
pub struct Link {
    pub user: Arc<User>,
    pub process: Process,
    pub outbox: mpsc::Sender<Message>,
}

impl Link {
    pub fn name(&self) -> &str {
        &self.user.name
    }

    pub fn tell(&self, message: impl FnOnce(&mut World) + Send + 'static) {
        self.outbox.send(Box::new(message)).unwrap();
    }

    pub fn record(&self, event: Event) {
        self.tell(|world| world.trace.record(event));
    }

    pub fn client(&self, cluster: usize) -> Client {
        let link = self.clone();
        let service = tower::service_fn(move |request| link.clone().call(cluster, request));
        Client::new(service, NAMESPACE)
    }

    pub fn namespace(&self, cluster: usize) -> KubeNamespace {
        KubeNamespace::default_of(self.client(cluster))
    }

    pub fn session(&self) -> Session {
        let of_pod = |uid| quorate_coordination::Process::of_pod(self.name().into(), uid, None);
        Session {
            process: self.user.pod_uid.clone().map(of_pod),
            ..Session::new(self.name()).unwrap()
        }
    }

    async fn call(self, cluster: usize, request: http::Request<Body>) -> io::Result<Response> {
        let (parts, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let header = |name| parts.headers.get(name).map_or("", |v| v.to_str().unwrap());
        let is_known_patch = (["/merge-patch", "/json-patch"].iter())
            .any(|kind| header(CONTENT_TYPE).contains(kind));
        let is_modelled = parts.method != "PATCH" || is_known_patch;
        assert!(is_modelled, "not modelled: {}", header(CONTENT_TYPE));
        let request = Request {
            metadata_only: header(ACCEPT).contains("PartialObjectMetadata"),
            method: parts.method,
            uri: parts.uri.to_string(),
            body: str::from_utf8(&body).unwrap().parse().unwrap_or_default(),
            user: User::clone(&self.user),
        };
        let (reply, response) = oneshot::channel();
        let call = Call {
            from: self.clone(),
            cluster,
            request,
            reply: Some(reply),
        };
        self.tell(|world| world.send(call));
        response
            .await
            .map_err(|_| io::ErrorKind::ConnectionReset.into())
    }
}

impl MemberNetwork for Link {
    /// The port is the number of the cluster, from 1.
    fn connect(&self, config: &kube::Config) -> Client {
        let port = config.cluster_url.port_u16().unwrap();
        quorate_client::wrap(self.client(usize::from(port - 1)))
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
