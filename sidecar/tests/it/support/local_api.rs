//! A local API over registers in memory, without a network. Every request and response is validated
//! against the `OpenAPI` document.

use std::{
    collections::HashMap,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{Router, body::Body};
use futures::{StreamExt, stream::BoxStream};
use http::{HeaderMap, Request, header};
use http_body_util::BodyExt;
use quorate_coordination::{
    Counter, CounterError, CounterState, Fault, Lock, LockError, LockState, Queue, QueueError,
    Random, Register, Session, SimRegister, Versioned, Virtual,
    queue::{QueueState, SimStore},
};
use quorate_crds::{DistributedCounterSpec, DistributedQueueSpec};
use quorate_local_api::{
    Api, Problem,
    backend::{Backend, QuorumLockRequest},
};
use quorate_sidecar::Shared;
use serde_json::{Value, json};
use tokio::time::sleep;
use tower::ServiceExt;

use super::test_env::options;

/// Registers in memory, created when they are first opened.
#[derive(Clone, Default)]
pub struct Memory {
    locks: Arc<Mutex<HashMap<String, SimRegister<LockState>>>>,
    counters: Arc<Mutex<HashMap<String, SimRegister<CounterState>>>>,
    queues: Arc<Mutex<HashMap<String, SimStore>>>,
}

/// A register that does not exist: `missing` returns an error, and `silent` does not answer.
struct Absent(String);

impl Register for Absent {
    type State = CounterState;
    type Version = u64;

    async fn read(
        &self,
    ) -> Result<Versioned<CounterState, u64>, quorate_coordination::RegisterError> {
        if self.0 == "silent" {
            return std::future::pending().await;
        }
        Err(quorate_coordination::RegisterError::Missing)
    }

    async fn compare_and_swap(
        &self,
        _: &u64,
        _: &CounterState,
    ) -> Result<u64, quorate_coordination::RegisterError> {
        std::future::pending().await
    }

    fn watch(&self, _: &u64) -> BoxStream<'static, Option<Versioned<CounterState, u64>>> {
        futures::stream::pending().boxed()
    }

    fn name(&self) -> String {
        format!("DistributedCounter shop/{}", self.0)
    }
}

impl Memory {
    pub fn lock_register(&self, name: &str) -> SimRegister<LockState> {
        let mut locks = self.locks.lock().unwrap();
        locks
            .entry(name.to_owned())
            .or_insert_with(|| SimRegister::new(LockState::default()))
            .clone()
    }
}

impl Backend for Memory {
    type Lock = SimRegister<LockState>;
    type QuorumLock = SimRegister<LockState>;
    type Queue = SimStore;

    fn quorum_lock(
        &self,
        request: QuorumLockRequest<'_>,
        session: Session,
    ) -> impl Future<Output = Result<Option<Lock<Self::Lock>>, Problem>> + Send {
        let name = format!("{}/{}", request.cluster_quorum, request.name);
        let exists = request.may_create || self.locks.lock().unwrap().contains_key(&name);
        let lock = exists.then(|| self.lock(&name, session, request.ttl));
        std::future::ready(lock.transpose().map_err(Problem::from))
    }

    fn lock(
        &self,
        name: &str,
        session: Session,
        ttl: Duration,
    ) -> Result<Lock<Self::Lock>, LockError> {
        Lock::new(
            self.lock_register(name),
            session,
            &format!("shop/{name}"),
            ttl,
        )
    }

    fn counter(&self, name: &str, session: Session) -> Result<Counter, CounterError> {
        let limit = Duration::from_secs(10);
        if name == "missing" || name == "silent" {
            return Ok(Counter::new(Absent(name.to_owned()), session, limit));
        }
        let fresh = || {
            let spec = DistributedCounterSpec {
                initial: 0,
                min: Some(-5),
                max: Some(100),
                cluster_quorum_ref: None,
            };
            let register = SimRegister::new(CounterState::new(spec));
            if name == "lost" {
                register.inject([Fault::None]);
                register.inject([Fault::LostRequest; 1000]);
            }
            register
        };
        let register = self
            .counters
            .lock()
            .unwrap()
            .entry(name.to_owned())
            .or_insert_with(fresh)
            .clone();
        Ok(Counter::new(register, session, limit))
    }

    fn queue(&self, name: &str, session: Session) -> Result<Queue<SimStore>, QueueError> {
        let spec = DistributedQueueSpec {
            max_attempts: Some(2),
            max_length: 20,
            ..DistributedQueueSpec::default()
        };
        let fresh = || {
            SimStore::new(QueueState {
                uid: name.to_owned(),
                spec,
                ..QueueState::default()
            })
        };
        let store = self
            .queues
            .lock()
            .unwrap()
            .entry(name.to_owned())
            .or_insert_with(fresh)
            .clone();
        let store = match name {
            "far" => store.far(
                Arc::new(Random::from_seed(name)),
                Duration::from_millis(500),
            ),
            _ => store,
        };
        Queue::new(store, name, session, Duration::from_secs(10))
    }
}

/// The local API. Clones share their state.
#[derive(Clone)]
pub struct LocalApi {
    pub api: Arc<Api<Memory>>,
    pub memory: Memory,
    pub router: Router,
    document: Arc<Value>,
    shared: Arc<Shared>,
    random: Arc<Random>,
}

/// A response.
#[derive(Clone, Debug)]
pub struct ApiResponse {
    pub what: String,
    pub status: u16,
    pub headers: HeaderMap,
    pub text: String,
    pub json: Value,
}

impl ApiResponse {
    pub fn is(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}: {}", self.what, self.text);
        self
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map_or("", |value| value.to_str().unwrap())
    }

    /// The kind of the problem.
    pub fn kind(&self) -> &str {
        self.json["type"]
            .as_str()
            .unwrap()
            .trim_start_matches("tag:quorate.io,2026:")
    }

    pub fn detail(&self) -> &str {
        self.json["detail"].as_str().unwrap()
    }
}

impl LocalApi {
    /// The API of the pod web-1.
    pub async fn new(arguments: &[&str]) -> Self {
        let pod = ["--pod-name=web-1", "--pod-uid=p"];
        let arguments = [&pod[..], arguments].concat();
        let options = options(Path::new("/nonexistent"), &arguments);
        Self::of(Arc::new(Shared::new(options, Arc::new(Virtual::default())))).await
    }

    pub async fn of(shared: Arc<Shared>) -> Self {
        Self::start(shared, Memory::default(), Random::from_seed("local")).await
    }

    /// Ends this sidecar, and starts the next one of its pod.
    pub async fn restarted(&self) -> Self {
        self.api.close().await;
        let random = Random::from_seed(&self.random.id());
        Self::start(Arc::clone(&self.shared), self.memory.clone(), random).await
    }

    async fn start(shared: Arc<Shared>, memory: Memory, random: Random) -> Self {
        let random = Arc::new(random);
        let session = Session::with("web-1", Arc::new(Virtual::default()), Arc::clone(&random));
        let session = Session {
            lamport: Arc::clone(&shared.lamport),
            hlc: Arc::clone(&shared.hlc),
            ..session
        };
        let api = Api::new(Arc::clone(&shared), memory.clone(), session);
        let router = api.router();
        let request = Request::get("/v1/openapi.json")
            .header("host", "localhost")
            .body(Body::empty())
            .unwrap();
        let answer = router.clone().oneshot(request).await.unwrap();
        let document =
            serde_json::from_slice(&answer.into_body().collect().await.unwrap().to_bytes())
                .unwrap();
        Self {
            api,
            memory,
            router,
            document: Arc::new(document),
            shared,
            random,
        }
    }

    pub async fn get(&self, path: &str) -> ApiResponse {
        self.call(("GET", path), &[], None).await
    }

    pub async fn put(&self, path: &str) -> ApiResponse {
        self.call(("PUT", path), &[], None).await
    }

    pub async fn delete(&self, path: &str) -> ApiResponse {
        self.call(("DELETE", path), &[], None).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> ApiResponse {
        self.call(("POST", path), &[], Some(body)).await
    }

    pub async fn call(
        &self,
        (method, path): (&str, &str),
        headers: &[(&str, &str)],
        body: Option<&Value>,
    ) -> ApiResponse {
        let mut headers = headers.to_vec();
        if body.is_some() {
            headers.push(("content-type", "application/json"));
        }
        let response = self
            .send(
                (method, path),
                &headers,
                body.map_or_default(Value::to_string),
            )
            .await;
        if response.status < 300
            && let (Some(operation), Some(body)) = (self.operation(method, path), body)
        {
            let schema = &operation["requestBody"]["content"]["application/json"]["schema"];
            if !schema.is_null() {
                self.assert_valid(&format!("{method} {path}, the request"), schema, body);
            }
        }
        response
    }

    /// Sends a request, and reads the complete response.
    pub async fn send(
        &self,
        (method, path): (&str, &str),
        headers: &[(&str, &str)],
        body: String,
    ) -> ApiResponse {
        let what = format!("{method} {path}");
        let response = self.open((method, path), headers, body).await;
        let (parts, body) = response.into_parts();
        let bytes = body.collect().await.unwrap().to_bytes();
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let json = serde_json::from_str(&text).unwrap_or_default();
        let response = ApiResponse {
            what,
            status: parts.status.as_u16(),
            headers: parts.headers,
            text,
            json,
        };
        self.assert_documented(method, path, &response);
        response
    }

    pub async fn status(&self, method: &str, path: &str) -> u16 {
        self.open((method, path), &[], String::new())
            .await
            .status()
            .as_u16()
    }

    pub async fn open(
        &self,
        (method, path): (&str, &str),
        headers: &[(&str, &str)],
        body: String,
    ) -> http::Response<Body> {
        let mut request = Request::builder().method(method).uri(path);
        if !headers.iter().any(|(name, _)| *name == "host") {
            request = request.header("host", "localhost:8082");
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = self
            .router
            .clone()
            .oneshot(request.body(Body::from(body)).unwrap())
            .await
            .unwrap();
        if ![403, 421].contains(&response.status().as_u16()) {
            let stamped = ["quorate-lamport", "quorate-hlc"]
                .iter()
                .all(|name| response.headers().contains_key(*name));
            assert!(stamped, "every response has stamps: {method} {path}");
        }
        response
    }

    /// Opens a stream of JSON lines.
    pub async fn stream(&self, path: &str, body: &Value) -> Lines {
        let headers = [("content-type", "application/json")];
        let response = self.open(("POST", path), &headers, body.to_string()).await;
        assert_eq!(response.status(), 200);
        assert_eq!(
            response.headers()[header::CONTENT_TYPE],
            "application/x-ndjson"
        );
        let schema =
            self.operation("POST", path).unwrap()["responses"]["200"]["content"]["application/x-ndjson"]["schema"]
                .clone();
        Lines {
            local: self.clone(),
            schema,
            body: StreamExt::boxed(response.into_body().into_data_stream()),
            read: String::new(),
        }
    }

    /// Opens a stream of server-sent events.
    pub async fn events(&self, last: Option<&str>) -> Events {
        let headers: Vec<(&str, &str)> = last.map(|id| ("last-event-id", id)).into_iter().collect();
        let response = self
            .open(("GET", "/v1/events"), &headers, String::new())
            .await;
        assert_eq!(response.status(), 200);
        let mut events = Events {
            local: self.clone(),
            body: StreamExt::boxed(response.into_body().into_data_stream()),
            read: String::new(),
            id: String::new(),
            first: Vec::new(),
        };
        // The first message proves the subscription.
        let begin = events.chunk().await;
        events.read = begin;
        while let Some(event) = events.parsed() {
            events.first.push(event);
        }
        events
    }

    pub fn lock_state(&self, name: &str) -> LockState {
        self.memory.lock_register(name).now().state
    }

    pub fn counter_state(&self, name: &str) -> CounterState {
        self.memory.counters.lock().unwrap()[name].now().state
    }

    pub async fn waiters(&self, name: &str, count: usize) {
        for _ in 0..10_000 {
            if self.lock_state(name).waiters.len() == count {
                return;
            }
            sleep(Duration::from_millis(1)).await;
        }
        panic!(
            "{name} never had {count} waiters: {:?}",
            self.lock_state(name)
        );
    }

    /// Releases a lock in the name of an administrator.
    pub async fn force_release(&self, name: &str) {
        let session = Session::with(
            "admin",
            Arc::new(Virtual::default()),
            Arc::new(Random::from_seed(name)),
        );
        let lock = self
            .memory
            .lock(name, session, Duration::from_secs(15))
            .unwrap();
        let claim = lock.state().await.unwrap().state.holders[0]
            .claim
            .id
            .clone();
        lock.force_release(&claim).await.unwrap();
    }

    /// The documentation of an operation.
    fn operation(&self, method: &str, path: &str) -> Option<&Value> {
        let path = path.split('?').next()?;
        let fits = |template: &str| {
            let (path, known): (Vec<_>, Vec<_>) =
                (path.split('/').collect(), template.split('/').collect());
            let same = |(path, known): (&&str, &&str)| known.starts_with('{') || path == known;
            let open = template.ends_with("{path}") && path.len() >= known.len();
            (path.len() == known.len() || open) && path.iter().zip(&known).all(same)
        };
        let paths = self.document["paths"].as_object()?;
        // Literal path segments win over parameters, as in the router.
        let mut found: Vec<_> = paths
            .iter()
            .filter(|(template, _)| fits(template))
            .collect();
        found.sort_by_key(|(template, _)| template.matches('{').count());
        found
            .iter()
            .find_map(|(_, methods)| methods.get(method.to_lowercase()))
    }

    fn assert_documented(&self, method: &str, path: &str, response: &ApiResponse) {
        let media = response.header("content-type").to_owned();
        let problem = json!({"$ref": "#/components/schemas/Problem"});
        if response.status >= 400 {
            assert_eq!(media, "application/problem+json", "{}", response.what);
            self.assert_valid(&response.what, &problem, &response.json);
            assert_eq!(
                response.json["status"], response.status,
                "{}",
                response.what
            );
        }
        let Some(operation) = self.operation(method, path) else {
            assert!(
                [404, 405].contains(&response.status),
                "{} is not in the document: {}",
                response.what,
                response.text
            );
            return;
        };
        let documented = &operation["responses"][response.status.to_string()];
        assert!(
            !documented.is_null(),
            "{}: {} is not in the document: {}",
            response.what,
            response.status,
            response.text
        );
        if response.status < 300 {
            let schema = &documented["content"][&media]["schema"];
            match &documented["content"] {
                Value::Null => assert!(
                    response.text.is_empty(),
                    "{}: the response must have no body",
                    response.what
                ),
                content if content.get("*/*").is_some() => {}
                _ => self.assert_valid(&response.what, schema, &response.json),
            }
        }
    }

    fn assert_valid(&self, what: &str, schema: &Value, value: &Value) {
        assert!(!schema.is_null(), "{what}: no schema");
        let validator = self.validator(schema);
        let errors: Vec<String> = validator
            .iter_errors(value)
            .map(|error| error.to_string())
            .collect();
        assert!(errors.is_empty(), "{what}: {value}: {errors:?}");
    }

    /// A validator of a schema in the document, which must be valid itself.
    pub fn validator(&self, schema: &Value) -> jsonschema::Validator {
        let mut schema = schema.clone();
        schema["components"] = self.document["components"].clone();
        jsonschema::draft202012::new(&schema).unwrap()
    }
}

/// A stream of JSON lines.
pub struct Lines {
    local: LocalApi,
    schema: Value,
    body: BoxStream<'static, Result<axum::body::Bytes, axum::Error>>,
    read: String,
}

impl Lines {
    /// The next line; `None` at the end.
    pub async fn line(&mut self) -> Option<Value> {
        loop {
            if let Some(end) = self.read.find('\n') {
                let json = serde_json::from_str(&self.read[..end]).unwrap();
                self.read.drain(..=end);
                self.local.assert_valid("a line", &self.schema, &json);
                return Some(json);
            }
            let bytes = self.body.next().await?.unwrap();
            self.read += std::str::from_utf8(&bytes).unwrap();
        }
    }
}

/// A stream of server-sent events.
pub struct Events {
    local: LocalApi,
    body: BoxStream<'static, Result<axum::body::Bytes, axum::Error>>,
    read: String,
    /// The last event's id.
    pub id: String,
    /// The events in the first message.
    pub first: Vec<(String, Value)>,
}

impl Events {
    async fn chunk(&mut self) -> String {
        String::from_utf8(self.body.next().await.unwrap().unwrap().to_vec()).unwrap()
    }

    fn parsed(&mut self) -> Option<(String, Value)> {
        loop {
            let (message, rest) = self.read.split_once("\n\n")?;
            let field = |name: &str| {
                message
                    .lines()
                    .find_map(|line| line.strip_prefix(name))
                    .map(str::to_owned)
            };
            let (kind, data, id) = (field("event: "), field("data: "), field("id: "));
            self.read = rest.to_owned();
            self.id = id.unwrap_or_else(|| self.id.clone());
            if let (Some(kind), Some(data)) = (kind, data) {
                let json: Value = serde_json::from_str(&data).unwrap();
                if kind != "lagged" {
                    self.local.assert_valid(
                        &kind,
                        &json!({"$ref": "#/components/schemas/Event"}),
                        &json,
                    );
                }
                return Some((kind, json));
            }
        }
    }

    /// The next event, which must have this name.
    pub async fn next(&mut self, kind: &str) -> Value {
        loop {
            if let Some((found, json)) = self.parsed() {
                assert_eq!(found, kind, "{json}");
                return json;
            }
            let chunk = self.chunk().await;
            self.read += &chunk;
        }
    }
}
