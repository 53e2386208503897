//! The load balancer between the programs and their API servers, which injects the faults of the
//! network. The first segment of a path names the program that calls.

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use anyhow::Result;
use futures::{AsyncBufReadExt, StreamExt, TryStreamExt, stream, stream::BoxStream};
use http::{HeaderValue, Method, Request, header};
use http_body_util::{BodyExt, StreamBody};
use hyper::{
    body::{Bytes, Frame, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use kube::{Client, client::Body, config::AuthInfo};
use quorate_coordination::Random;
use quorate_harness::{
    Cluster, cluster,
    faults::{self, Answer, Boxed, FaultProfile},
};
use serde_json::json;
use tokio::{net::TcpListener, sync::watch, task::JoinSet, time::sleep};

use crate::fault::Fault;

/// The longest delay of a request, and of its response, with a slow API server.
const SLOW: Duration = Duration::from_millis(1500);

/// What is wrong at present.
#[derive(Default)]
pub struct Conditions {
    faults: BTreeSet<Fault>,
    /// The programs behind a partition.
    pub partitioned: Vec<String>,
    /// The API servers that fail the health check.
    pub unready: Vec<usize>,
}

pub struct Network {
    address: String,
    proxy: Arc<Proxy>,
    _task: JoinSet<()>,
}

struct Proxy {
    servers: Vec<Client>,
    conditions: watch::Sender<Conditions>,
    profile: Arc<FaultProfile>,
    /// Each open watch holds a clone.
    watches: Arc<()>,
}

impl Network {
    pub async fn start(cluster: &Cluster, seed: &str) -> Result<Self> {
        let mut servers = Vec::new();
        for index in 0..cluster.api_servers.len() {
            let mut config = cluster::config(&cluster.kubeconfig(index)).await?;
            // Each program sends its own token.
            config.auth_info = AuthInfo::default();
            config.disable_compression = true;
            servers.push(Client::try_from(config)?);
        }
        let profile = FaultProfile {
            percent: 30,
            stall: 2 * SLOW,
            random: Random::from_seed(seed),
        };
        let proxy = Arc::new(Proxy {
            servers,
            conditions: watch::Sender::default(),
            profile: Arc::new(profile),
            watches: Arc::default(),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, mut task) = (listener.local_addr()?.to_string(), JoinSet::new());
        task.spawn(Arc::clone(&proxy).serve(listener));
        Ok(Self {
            address,
            proxy,
            _task: task,
        })
    }

    pub fn url(&self, program: &str) -> String {
        format!("http://{}/{program}", self.address)
    }

    pub fn change(&self, change: impl FnOnce(&mut Conditions)) {
        self.proxy.conditions.send_modify(change);
    }

    pub fn set(&self, fault: Fault, on: bool) {
        self.change(|now| {
            now.faults.remove(&fault);
            now.faults.extend(on.then_some(fault));
        });
    }

    pub fn open_watches(&self) -> usize {
        Arc::strong_count(&self.proxy.watches) - 1
    }
}

impl Proxy {
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut turn = 0;
        while let Ok((connection, _)) = listener.accept().await {
            turn += 1;
            let mut servers = (turn..)
                .map(|n| n % self.servers.len())
                .take(self.servers.len());
            let is_ready = |server: &usize| !self.conditions.borrow().unready.contains(server);
            if let Some(server) = servers.find(is_ready)
                && connection.set_nodelay(true).is_ok()
            {
                let proxy = Arc::clone(&self);
                let service =
                    service_fn(move |request| Arc::clone(&proxy).forward(server, request));
                let connection = TokioIo::new(connection);
                tokio::spawn(http1::Builder::new().serve_connection(connection, service));
            }
        }
    }

    fn has(&self, fault: Fault) -> bool {
        self.conditions.borrow().faults.contains(&fault)
    }

    fn coin(&self) -> bool {
        self.profile.random.bits().is_multiple_of(2)
    }

    async fn hold_while(&self, is_held: impl Fn(&Conditions) -> bool) {
        // This proxy has the sender, so the wait cannot fail.
        drop(
            self.conditions
                .subscribe()
                .wait_for(|now| !is_held(now))
                .await,
        );
    }

    /// Takes as long as a message from or to a program does.
    async fn transmit(&self, program: &str) {
        self.hold_while(|now| now.partitioned.iter().any(|name| name == program))
            .await;
        if self.has(Fault::SlowApi) {
            sleep(self.profile.random.up_to(SLOW)).await;
        }
    }

    /// An error closes the program's connection.
    async fn forward(
        self: Arc<Self>,
        server: usize,
        request: Request<Incoming>,
    ) -> Result<Answer, Boxed> {
        let (mut parts, body) = request.into_parts();
        let uri = parts.uri.to_string();
        let (program, path) = uri[1..].split_once('/').ok_or("no program in the path")?;
        parts.uri = format!("/{path}").parse()?;
        for name in [
            header::HOST,
            header::ACCEPT_ENCODING,
            header::TRANSFER_ENCODING,
        ] {
            parts.headers.remove(name);
        }
        if self.has(Fault::TokensExpired) {
            parts.headers.insert(
                header::AUTHORIZATION,
                HeaderValue::from_static("Bearer expired"),
            );
        }
        let (is_watch, is_write) = (
            quorate_client::is_watch(&parts.uri),
            parts.method != Method::GET,
        );
        let request = Request::from_parts(parts, Body::from(body.collect().await?.to_bytes()));
        self.transmit(program).await;
        let server = self.servers[server].clone();
        let answer = if self.has(Fault::RequestsFail) {
            faults::send(server, Arc::clone(&self.profile), request).await?
        } else {
            server
                .send(request)
                .await?
                .map(|body| body.map_err(Boxed::from).boxed_unsync())
        };
        self.transmit(program).await;
        if is_write && self.has(Fault::RepliesLost) {
            return Err("the reply is lost".into());
        }
        Ok(if is_watch && answer.status().is_success() {
            self.watch(program.into(), answer)
        } else {
            answer
        })
    }

    fn watch(self: Arc<Self>, program: Arc<str>, answer: Answer) -> Answer {
        answer.map(|body| {
            let events: BoxStream<'static, io::Result<String>> = body
                .into_data_stream()
                .map_err(io::Error::other)
                .into_async_read()
                .lines()
                .boxed();
            let open = Some((events, Arc::clone(&self.watches)));
            let frames = stream::unfold(open, move |open| {
                let (proxy, program) = (Arc::clone(&self), Arc::clone(&program));
                async move {
                    let mut open = open?;
                    let event = match open.0.next().await? {
                        Ok(event) => event,
                        Err(error) => return Some((Err(error), None)),
                    };
                    proxy
                        .hold_while(|now| now.faults.contains(&Fault::WatchesStale))
                        .await;
                    proxy.transmit(&program).await;
                    let (bytes, goes_on) = proxy.damage(event + "\n");
                    Some((Ok(Frame::data(bytes)), goes_on.then_some(open)))
                }
            });
            BodyExt::map_err(StreamBody::new(frames), Boxed::from).boxed_unsync()
        })
    }

    /// Returns what a program gets for an event, and whether its watch goes on.
    fn damage(&self, event: String) -> (Bytes, bool) {
        if self.has(Fault::WatchesCut) && self.coin() {
            let length = quorate_testing::lock::client::choose(&self.profile.random, event.len());
            (Bytes::from(event).slice(..length), false)
        } else if self.has(Fault::WatchesExpired) {
            let gone = json!({"type": "ERROR", "object": {
                "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 410,
                "reason": "Expired", "message": "too old resource version",
            }});
            (format!("{gone}\n").into(), false)
        } else if self.has(Fault::EventsDuplicated) {
            (event.repeat(2).into(), true)
        } else {
            (event.into(), true)
        }
    }
}
