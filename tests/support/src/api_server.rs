//! The simulator's model of kube-apiserver behind a client, whose calls are logged and may each
//! meet a [`Fault`].
//!
//! Calls pass the schemas of the CRDs and the policies of the model. What a test stores directly,
//! by [`ApiServer::put`] or [`ApiServer::edit`], only gets its defaults.

use std::{
    convert::Infallible,
    future, io,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures::{Stream, StreamExt, stream};
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::{Bytes, Frame};
use jiff::Timestamp;
use kube::{Client, client::Body};
use quorate_crds::names::WRITER;
use quorate_sim_api_server::{self as model, Reply, Server, Store, User, Watch};
use serde_json::{Value, json};
use tokio::{sync::mpsc, time::sleep};

/// A fault of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The call fails with this status and has no effect.
    Status(u16),
    /// The call fails with 429, and the server asks to wait for so many seconds.
    Overloaded(u32),
    /// The connection is refused.
    Refused,
    /// The call takes effect, but the connection is lost before the response.
    Reset,
    /// The call takes effect, but there is no response.
    Lost,
    /// The call has neither an effect nor a response.
    Ignored,
    /// The call waits for a second, and is then judged again.
    Held,
    /// The watch is accepted, but shows no events.
    Stalled,
}

/// A call to the server.
#[derive(Clone, Debug)]
pub struct Call {
    /// The verb, with an object or a collection: `get web.quorate`, `list secrets`, `watch
    /// secrets`, `post configreplicas`.
    pub name: String,
    pub method: Method,
    pub path: String,
    /// The JSON that the call sends.
    pub body: Value,
    /// Whether the call asks for metadata only.
    pub is_metadata_only: bool,
    pub query: String,
}

impl Call {
    async fn of(request: Request<Body>) -> io::Result<Self> {
        let (parts, body) = request.into_parts();
        let body = body.collect_bytes().await.map_err(io::Error::other)?;
        let (method, path) = (parts.method, parts.uri.path().to_owned());
        let query = parts.uri.query().unwrap_or_default().to_owned();
        let accept = parts
            .headers
            .get("accept")
            .and_then(|value| value.to_str().ok());
        let in_namespace = path
            .split_once("/namespaces/")
            .and_then(|(_, rest)| rest.split('/').nth(2));
        let collection = || path.rsplit('/').next().unwrap_or_default();
        let name = match (method.as_str(), in_namespace) {
            ("GET", None) if is_watch(&query) => format!("watch {}", collection()),
            ("GET", None) => format!("list {}", collection()),
            (verb, object) => {
                let verb = verb.to_lowercase();
                format!("{verb} {}", object.unwrap_or_else(collection))
            }
        };
        Ok(Self {
            name,
            method,
            path,
            body: serde_json::from_slice(&body).unwrap_or_default(),
            is_metadata_only: accept.is_some_and(|accept| accept.contains("PartialObjectMetadata")),
            query,
        })
    }

    /// Whether the call starts a watch.
    pub fn is_watch(&self) -> bool {
        self.method == Method::GET && is_watch(&self.query)
    }

    /// Clients have no credentials here, so each is the pod that it signs its write as.
    fn to_request(&self) -> model::Request {
        let signature = self.body["metadata"]["annotations"][WRITER].as_str();
        let signature = signature.or(self.body["status"]["lastWrite"]["uid"].as_str());
        let uri = format!("{}?{}", self.path, self.query);
        model::Request {
            method: self.method.clone(),
            uri: uri.trim_end_matches('?').to_owned(),
            body: self.body.clone(),
            metadata_only: self.is_metadata_only,
            user: User {
                pod_uid: signature.map(str::to_owned),
                ..User::default()
            },
        }
    }
}

fn is_watch(query: &str) -> bool {
    query.contains("watch=true")
}

/// Returns the fault of a call, if any. It may change the server, as if somebody did so right
/// before the call.
type FaultRule = Box<dyn FnMut(&Call) -> Option<Fault> + Send>;

type Answer = Response<UnsyncBoxBody<Bytes, Infallible>>;

/// The server. Clones are the same server.
#[derive(Clone, Default)]
pub struct ApiServer {
    state: Arc<Mutex<State>>,
    fault_rule: Arc<Mutex<Option<FaultRule>>>,
}

struct State {
    store: Store,
    now: Timestamp,
    watches: Vec<(Watch, mpsc::UnboundedSender<String>)>,
    calls: Vec<String>,
}

impl Default for State {
    fn default() -> Self {
        Self {
            store: Store::new(0),
            now: Timestamp::UNIX_EPOCH,
            watches: Vec::new(),
            calls: Vec::new(),
        }
    }
}

impl ApiServer {
    /// Numbers a new server among several, so that its versions and uids differ from theirs.
    pub fn set_number(&self, number: u64) {
        self.state().store.skip(number * 1_000_000);
    }

    /// Returns a client, whose default namespace is `shop`.
    pub fn client(&self) -> Client {
        let server = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move { server.respond(Call::of(request).await?).await }
        });
        Client::new(service, "shop")
    }

    async fn respond(&self, call: Call) -> io::Result<Answer> {
        self.state().calls.push(call.name.clone());
        let fault = loop {
            match self.judge(&call) {
                Some(Fault::Held) => sleep(Duration::from_secs(1)).await,
                fault => break fault,
            }
        };
        match fault {
            Some(Fault::Status(code)) => return Ok(failure(code, 0)),
            Some(Fault::Overloaded(seconds)) => return Ok(failure(429, seconds)),
            Some(Fault::Refused) => return Err(io::ErrorKind::ConnectionRefused.into()),
            Some(Fault::Ignored) => return future::pending().await,
            Some(Fault::Stalled) => return Ok(events(stream::pending())),
            _ => {}
        }
        let answer = self.state().handle(&call);
        match fault {
            None => Ok(answer),
            Some(Fault::Reset) => Err(io::ErrorKind::ConnectionReset.into()),
            Some(_) => future::pending().await,
        }
    }

    fn judge(&self, call: &Call) -> Option<Fault> {
        let mut rule = self.fault_rule.lock().unwrap();
        rule.as_mut().and_then(|rule| rule(call))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Injects faults by this rule instead of the previous one.
    pub fn inject_faults(&self, rule: impl FnMut(&Call) -> Option<Fault> + Send + 'static) {
        *self.fault_rule.lock().unwrap() = Some(Box::new(rule));
    }

    /// Returns the number of calls whose names start with this text.
    pub fn calls(&self, start: &str) -> usize {
        let state = self.state();
        let names = state.calls.iter();
        names.filter(|name| name.starts_with(start)).count()
    }

    /// Returns the names of all calls, in order.
    pub fn log(&self) -> Vec<String> {
        self.state().calls.clone()
    }

    /// Sets the server's time, in seconds, which new objects get.
    pub fn set_time(&self, second: i64) {
        self.state().now = Timestamp::from_second(second).unwrap();
    }

    /// Creates or replaces an object, as somebody else. Returns what is stored.
    pub fn put(&self, collection: &str, object: Value) -> Value {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let path = format!("{collection}/{name}");
        self.state().change(|store| store.put(&path, object))
    }

    /// Changes an object, as somebody else.
    pub fn edit(&self, path: &str, edit: impl FnOnce(&mut Value)) {
        self.state().change(|store| {
            let mut object = store.find(path).expect(path).clone();
            edit(&mut object);
            store.put(path, object);
        });
    }

    /// Deletes an object, as somebody else.
    pub fn remove(&self, path: &str) {
        self.state().change(|store| store.remove(path));
    }

    /// Shows an object to the watches, as a stale server may do.
    pub fn replay(&self, path: &str, object: &Value) {
        self.state().watches.retain(|(watch, sender)| {
            let event = watch.replay(path, object);
            event.is_none_or(|event| sender.send(event).is_ok())
        });
    }

    /// Returns an object.
    pub fn get(&self, path: &str) -> Option<Value> {
        self.state().store.find(path).cloned()
    }

    /// Returns all objects whose path contains `part`.
    pub fn under(&self, part: &str) -> Vec<Value> {
        let state = self.state();
        let found = state.store.all().filter(|(path, _)| path.contains(part));
        found.map(|(_, object)| object.clone()).collect()
    }
}

impl State {
    fn change<T>(&mut self, change: impl FnOnce(&mut Store) -> T) -> T {
        let result = change(&mut self.store);
        self.notify();
        result
    }

    fn notify(&mut self) {
        self.watches.retain_mut(|(watch, sender)| {
            let events = watch.events(&self.store).expect("nothing is compacted");
            !sender.is_closed() && events.into_iter().all(|event| sender.send(event).is_ok())
        });
    }

    fn handle(&mut self, call: &Call) -> Answer {
        let server = Server {
            now: self.now,
            cached: self.store.revision(),
            page: usize::MAX,
        };
        let mut answer = match server.handle(&mut self.store, &call.to_request()) {
            Ok(Reply::Json(code, text)) => response(code, text),
            Ok(Reply::Watch(watch)) => {
                let (sender, mut receiver) = mpsc::unbounded_channel();
                self.watches.push((*watch, sender));
                events(stream::poll_fn(move |context| receiver.poll_recv(context)))
            }
            Err(status) => response(status.0, status.to_json()),
        };
        self.notify();
        if call.path == "/version" {
            let date = self.now.strftime("%a, %d %b %Y %T GMT").to_string();
            answer.headers_mut().insert("date", date.parse().unwrap());
        }
        answer
    }
}

fn response(status: u16, body: String) -> Answer {
    let body = Full::new(Bytes::from(body)).boxed_unsync();
    Response::builder().status(status).body(body).unwrap()
}

fn events(lines: impl Stream<Item = String> + Send + 'static) -> Answer {
    let frames = lines.map(|line| Ok::<_, Infallible>(Frame::data(Bytes::from(line))));
    Response::new(StreamBody::new(frames).boxed_unsync())
}

fn failure(code: u16, retry_after: u32) -> Answer {
    let reason = match code {
        403 => "Forbidden",
        404 => "NotFound",
        409 => "Conflict",
        429 => "TooManyRequests",
        _ => "InternalError",
    };
    let status = json!({"apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Failure",
        "message": format!("scripted {reason}"), "reason": reason, "code": code,
        "details": {"retryAfterSeconds": retry_after}});
    response(code, status.to_string())
}
