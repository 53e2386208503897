//! An API server in memory. It stores objects of any kind with compare-and-swap, lists and watches
//! them by selectors, and lets each call meet a [`Fault`].

use std::{
    collections::BTreeMap,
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
use serde_json::{Value, json};
use tokio::{sync::mpsc, time::sleep};

/// The collections that exist, even without objects.
const COLLECTIONS: &[&str] = &[
    "acceptors",
    "clusterquorums",
    "configmaps",
    "configreplicas",
    "controllerrevisions",
    "deployments",
    "distributedconfigs",
    "distributedcounters",
    "distributedqueues",
    "leases",
    "pods",
    "queueitems",
    "replicasets",
    "rolebindings",
    "roles",
    "secrets",
];

/// A fault of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The call fails with this status and has no effect.
    Status(u16),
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
    /// Whether the call asks for metadata only. The response has whole objects all the same.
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

#[derive(Default)]
struct State {
    /// By path.
    objects: BTreeMap<String, Value>,
    version: u64,
    /// The server's time, in seconds.
    second: i64,
    watches: Vec<(Selection, mpsc::UnboundedSender<Value>)>,
    calls: Vec<String>,
}

impl ApiServer {
    /// Numbers a new server among several, so that its versions and uids differ from theirs.
    pub fn set_number(&self, number: u64) {
        self.state().version = number * 1_000_000;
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
            Some(Fault::Status(code)) => return Ok(failure(code)),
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
        self.state().second = second;
    }

    /// Creates or replaces an object, as somebody else. Returns what is stored.
    pub fn put(&self, collection: &str, object: Value) -> Value {
        let path = format!("{collection}/{}", name_of(&object));
        self.state().store(&path, object)
    }

    /// Changes an object, as somebody else.
    pub fn edit(&self, path: &str, edit: impl FnOnce(&mut Value)) {
        let mut state = self.state();
        let mut object = state.objects[path].clone();
        edit(&mut object);
        state.store(path, object);
    }

    /// Deletes an object, as somebody else.
    pub fn remove(&self, path: &str) {
        assert!(self.state().remove(path).is_some(), "no {path}");
    }

    /// Shows an object to the watches, as a stale server may do.
    pub fn replay(&self, path: &str, object: &Value) {
        self.state().notify("MODIFIED", path, object);
    }

    /// Returns an object.
    pub fn get(&self, path: &str) -> Option<Value> {
        self.state().objects.get(path).cloned()
    }

    /// Returns all objects whose path contains `part`.
    pub fn under(&self, part: &str) -> Vec<Value> {
        let state = self.state();
        let found = state.objects.iter().filter(|(path, _)| path.contains(part));
        found.map(|(_, object)| object.clone()).collect()
    }
}

impl State {
    /// Stores an object at a new version. A new object without a uid gets one.
    fn store(&mut self, path: &str, mut object: Value) -> Value {
        self.version += 1;
        let old = self.objects.get(path);
        let kind = if old.is_some() { "MODIFIED" } else { "ADDED" };
        let metadata = &mut object["metadata"];
        if metadata["uid"].is_null() {
            metadata["uid"] = match old {
                Some(old) => old["metadata"]["uid"].clone(),
                None => json!(format!("uid-{}", self.version)),
            };
        }
        metadata["resourceVersion"] = json!(self.version.to_string());
        self.notify(kind, path, &object);
        self.objects.insert(path.to_owned(), object.clone());
        object
    }

    fn remove(&mut self, path: &str) -> Option<Value> {
        let mut object = self.objects.remove(path)?;
        self.version += 1;
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.notify("DELETED", path, &object);
        Some(object)
    }

    fn notify(&mut self, kind: &str, path: &str, object: &Value) {
        let event = json!({"type": kind, "object": object});
        self.watches.retain(|(selection, watch)| {
            !selection.includes(path, object) || watch.send(event.clone()).is_ok()
        });
    }

    fn handle(&mut self, call: &Call) -> Answer {
        match call.method.as_str() {
            "GET" if call.is_watch() => self.watch(call),
            "GET" => self.read(call),
            "POST" => self.create(call),
            "DELETE" => self.delete(call),
            _ => self.update(call),
        }
    }

    fn watch(&mut self, call: &Call) -> Answer {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.watches.push((Selection::of(call), sender));
        events(stream::unfold(receiver, |mut receiver| async move {
            let event = receiver.recv().await?;
            Some((event, receiver))
        }))
    }

    fn read(&self, call: &Call) -> Answer {
        if let Some(object) = self.objects.get(&call.path) {
            return response(200, object);
        }
        if call.path == "/version" {
            let now = Timestamp::from_second(self.second).unwrap();
            let date = now.strftime("%a, %d %b %Y %T GMT").to_string();
            let mut answer = response(200, &json!({}));
            answer.headers_mut().insert("date", date.parse().unwrap());
            return answer;
        }
        let last = call.path.rsplit('/').next().unwrap_or_default();
        if !COLLECTIONS.contains(&last) {
            return failure(404);
        }
        let selection = Selection::of(call);
        let items: Vec<&Value> = self
            .objects
            .iter()
            .filter(|(path, object)| selection.includes(path, object))
            .map(|(_, object)| object)
            .collect();
        let list = json!({"apiVersion": "v1", "kind": "List",
            "metadata": {"resourceVersion": self.version.to_string()}, "items": items});
        response(200, &list)
    }

    fn create(&mut self, call: &Call) -> Answer {
        let mut object = call.body.clone();
        let path = format!("{}/{}", call.path, name_of(&object));
        if self.objects.contains_key(&path) {
            return failure(409);
        }
        let created_at = Timestamp::from_second(self.second).unwrap();
        object["metadata"]["uid"] = Value::Null;
        object["metadata"]["creationTimestamp"] = json!(created_at.to_string());
        response(201, &self.store(&path, object))
    }

    fn delete(&mut self, call: &Call) -> Answer {
        let Some(old) = self.objects.get(&call.path) else {
            return failure(404);
        };
        let expected = &call.body["preconditions"]["uid"];
        if !expected.is_null() && *expected != old["metadata"]["uid"] {
            return failure(409);
        }
        response(200, &self.remove(&call.path).unwrap_or_default())
    }

    /// Replaces or patches an object, or replaces its status.
    fn update(&mut self, call: &Call) -> Answer {
        let (path, is_status) = match call.path.strip_suffix("/status") {
            Some(path) => (path, true),
            None => (call.path.as_str(), false),
        };
        let Some(old) = self.objects.get(path) else {
            return failure(404);
        };
        let sent = &call.body;
        let is_outdated = ["uid", "resourceVersion"].into_iter().any(|field| {
            let expected = &sent["metadata"][field];
            !expected.is_null() && *expected != old["metadata"][field]
        });
        if is_outdated {
            return failure(409);
        }
        let mut object = old.clone();
        if is_status {
            object["status"] = sent["status"].clone();
        } else if call.method == Method::PATCH {
            merge(&mut object, sent);
            if let Some(generation) = old["metadata"]["generation"].as_i64()
                && object["spec"] != old["spec"]
            {
                object["metadata"]["generation"] = json!(generation + 1);
            }
        } else {
            object = sent.clone();
            object["metadata"]["uid"] = old["metadata"]["uid"].clone();
        }
        response(200, &self.store(path, object))
    }
}

/// The objects that a list or a watch shows.
struct Selection {
    collection: String,
    query: String,
}

impl Selection {
    fn of(call: &Call) -> Self {
        let encoded = [("%3D", "="), ("%2C", ","), ("%2F", "/"), ("%21", "!")];
        let query = encoded
            .iter()
            .fold(call.query.clone(), |query, (from, to)| {
                query.replace(from, to)
            });
        Self {
            collection: format!("{}/", call.path),
            query,
        }
    }

    fn includes(&self, path: &str, object: &Value) -> bool {
        let selectors = self
            .query
            .split('&')
            .filter_map(|pair| pair.split_once("Selector="));
        let mut terms = selectors.flat_map(|(kind, terms)| {
            let terms = terms.split(',').filter_map(|term| term.split_once('='));
            terms.map(move |(name, value)| (kind, name, value))
        });
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
        let in_any_namespace = path.replace(&format!("/namespaces/{namespace}/"), "/");
        (path.starts_with(&self.collection) || in_any_namespace.starts_with(&self.collection))
            && terms.all(|(kind, name, value)| match kind {
                "label" => object["metadata"]["labels"][name] == value,
                _ => match name.strip_suffix('!') {
                    Some(name) => *field(object, name) != value,
                    None => *field(object, name) == value,
                },
            })
    }
}

/// Returns a field by its name in selectors, such as `metadata.name`.
fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    name.split('.').fold(object, |value, part| &value[part])
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// Applies a merge patch (RFC 7396), without deletions.
fn merge(old: &mut Value, patch: &Value) {
    match patch {
        Value::Object(fields) => fields
            .iter()
            .for_each(|(name, value)| merge(&mut old[name], value)),
        other => *old = other.clone(),
    }
}

fn response(status: u16, body: &Value) -> Answer {
    let body = Full::new(Bytes::from(body.to_string())).boxed_unsync();
    Response::builder().status(status).body(body).unwrap()
}

fn events(events: impl Stream<Item = Value> + Send + 'static) -> Answer {
    let frames = events.map(|event| {
        let line = Bytes::from(format!("{event}\n"));
        Ok::<_, Infallible>(Frame::data(line))
    });
    Response::new(StreamBody::new(frames).boxed_unsync())
}

fn failure(code: u16) -> Answer {
    let reason = match code {
        403 => "Forbidden",
        404 => "NotFound",
        409 => "Conflict",
        _ => "InternalError",
    };
    let status = json!({"apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Failure",
        "message": format!("scripted {reason}"), "reason": reason, "code": code});
    response(code, &status)
}
