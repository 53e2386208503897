//! Counters under `/v1/counters`, and blocks of unique ids.

use std::sync::Arc;

use axum::{
    extract::{FromRequestParts, State},
    routing::{get, post},
};
use http::{StatusCode, request::Parts};
use quorate_coordination::{
    Counter, CounterError, CounterReply, OperationError,
    counter::{CounterRefusal, IdempotencyKey as Key, Operation},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{
    Api,
    backend::{Backend, OPEN_LIMIT},
    extract::{Container, JsonBody, PathParams, valid_name},
    json::{Json, integer},
    operation::Route,
    problem::Problem,
};

/// The header that makes an operation take effect once, however often it is sent.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// The problems of operations on counters.
const PROBLEMS: &[u16] = &[404, 409, 422, 502, 503, 504];
/// The most ids in a block.
const MAX_IDS: u32 = 1_000_000;

/// An addition to a counter.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Add {
    /// The summand, which may be negative.
    #[serde(default = "one", deserialize_with = "integer")]
    #[schemars(range(min = i64::MIN, max = i64::MAX))]
    by: i64,
}

const fn one() -> i64 {
    1
}

/// A change of a counter that must have the expected value.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CompareAndSet {
    /// The value that the counter must have.
    #[schemars(range(min = i64::MIN, max = i64::MAX))]
    #[serde(deserialize_with = "integer")]
    expected: i64,
    /// The value that it gets.
    #[schemars(range(min = i64::MIN, max = i64::MAX))]
    #[serde(deserialize_with = "integer")]
    new: i64,
}

/// A request for unique ids.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ids {
    /// The number of ids. Take as many as the application uses within minutes: the rest of a block
    /// is lost when the application ends.
    #[schemars(range(min = 1, max = MAX_IDS))]
    #[serde(deserialize_with = "integer")]
    count: u32,
}

/// The value of a counter.
#[derive(Serialize, JsonSchema)]
pub struct CounterValue {
    /// The value before the operation.
    before: i64,
    /// The value after the operation.
    value: i64,
    /// The version of the counter: later values have higher tokens.
    token: u64,
    /// The Lamport stamp of this version.
    lamport: i64,
    /// The HLC stamp of this version.
    hlc: String,
}

/// A block of unique ids, from `first` to `last`. Nobody else gets any of them.
#[derive(Serialize, JsonSchema)]
pub struct Block {
    /// The first id.
    first: i64,
    /// The last id.
    last: i64,
}

impl From<CounterReply> for CounterValue {
    fn from(answer: CounterReply) -> Self {
        let CounterReply {
            before,
            after,
            token,
            lamport,
            hlc,
        } = answer;
        Self {
            before,
            value: after,
            token,
            lamport,
            hlc: hlc.to_string(),
        }
    }
}

/// The value of the `Idempotency-Key` header, if there is one.
pub struct IdempotencyKey(Option<Key>);

impl<S: Send + Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let mut values = parts.headers.get_all(IDEMPOTENCY_KEY).iter();
        let Some(value) = values.next() else {
            return Ok(Self(None));
        };
        if values.next().is_some() {
            return Err(Problem::invalid(
                "there are several Idempotency-Key headers: send one",
            ));
        }
        let text = value
            .to_str()
            .map_err(|_| Problem::invalid("the Idempotency-Key is not ASCII text"))?;
        // The header is specified as a quoted string, but most clients omit the quotes.
        let quoted = text
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'));
        let key = Key::new(quoted.filter(|key| !key.is_empty()).unwrap_or(text))
            .map_err(|error| Problem::invalid(error.to_string()))?;
        Ok(Self(Some(key)))
    }
}

/// The routes of counters.
pub fn routes<B: Backend>() -> [Route<B>; 4] {
    [
        Route::new(
            ("get", "/v1/counters/{name}"),
            "getCounter",
            "Get a counter's value, by a consistent read",
            get(get_counter::<B>),
        )
        .returns::<CounterValue>(200, "The value")
        .problems(&[404, 502, 503, 504]),
        Route::new(
            ("post", "/v1/counters/{name}/add"),
            "addToCounter",
            "Add to a counter; a negative number subtracts",
            post(add::<B>),
        )
        .headers(&[IDEMPOTENCY_KEY])
        .body::<Add>()
        .returns::<CounterValue>(200, "The new value")
        .problems(PROBLEMS),
        Route::new(
            ("post", "/v1/counters/{name}/compare-and-set"),
            "compareAndSetCounter",
            "Set a counter if it has the expected value",
            post(compare_and_set::<B>),
        )
        .headers(&[IDEMPOTENCY_KEY])
        .body::<CompareAndSet>()
        .returns::<CounterValue>(200, "The new value")
        .problems(PROBLEMS),
        Route::new(
            ("post", "/v1/counters/{name}/ids"),
            "takeIds",
            "Take a block of unique ids from a counter",
            post(ids::<B>),
        )
        .headers(&[IDEMPOTENCY_KEY])
        .body::<Ids>()
        .returns::<Block>(200, "The block")
        .problems(PROBLEMS),
    ]
}

/// `GET /v1/counters/{name}`
async fn get_counter<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
) -> Result<Json<CounterValue>, Problem> {
    perform(&api, &name, Operation::Get, None).await
}

/// `POST /v1/counters/{name}/add`
async fn add<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
    IdempotencyKey(key): IdempotencyKey,
    JsonBody(request): JsonBody<Add>,
) -> Result<Json<CounterValue>, Problem> {
    perform(&api, &name, Operation::Add(request.by), key).await
}

/// `POST /v1/counters/{name}/compare-and-set`
async fn compare_and_set<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
    IdempotencyKey(key): IdempotencyKey,
    JsonBody(request): JsonBody<CompareAndSet>,
) -> Result<Json<CounterValue>, Problem> {
    let CompareAndSet { expected, new } = request;
    perform(&api, &name, Operation::CompareAndSet { expected, new }, key).await
}

/// `POST /v1/counters/{name}/ids`
async fn ids<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
    IdempotencyKey(key): IdempotencyKey,
    JsonBody(request): JsonBody<Ids>,
) -> Result<Json<Block>, Problem> {
    if !(1..=MAX_IDS).contains(&request.count) {
        return Err(Problem::invalid(format!("count must be 1 to {MAX_IDS}")));
    }
    let Json(counter) = perform(&api, &name, Operation::Add(request.count.into()), key).await?;
    Ok(Json(Block {
        first: counter.before.saturating_add(1),
        last: counter.value,
    }))
}

async fn perform<B: Backend>(
    api: &Api<B>,
    name: &str,
    operation: Operation,
    key: Option<Key>,
) -> Result<Json<CounterValue>, Problem> {
    let name = valid_name(name)?;
    let session = || api.session_of(Container::default());
    let own = || api.backend.counter(name, session());
    let (counter, mut is_of_quorum) = api
        .counters
        .get(name, || own().map(|counter| (counter, false)))?;
    let mut answer = counter.perform(operation, key.clone()).await;
    // The object of a counter over a ClusterQuorum refuses every operation.
    if !is_of_quorum
        && matches!(
            answer,
            Err(CounterError::Operation(OperationError::Refused { .. }))
        )
        && let Some(opened) = by_spec(api, name).await?
    {
        answer = opened.perform(operation, key).await;
        is_of_quorum = true;
    }
    // The kubeconfigs of the members may have changed.
    if is_of_quorum && matches!(answer, Err(CounterError::Operation(_))) {
        api.counters.remove(name);
    }
    Ok(Json(answer?.into()))
}

/// Replaces the handle of a counter by the one that its spec calls for.
async fn by_spec<B: Backend>(api: &Api<B>, name: &str) -> Result<Option<Counter>, Problem> {
    let session = api.session_of(Container::default());
    let opening = Box::pin(api.backend.counter_by_spec(name, session));
    let opened = timeout(OPEN_LIMIT, opening).await.map_err(|_| {
        Problem::unavailable(format!(
            "counter {name}: its clusters gave no answer in time"
        ))
    })?;
    let Some(opened) = opened? else {
        return Ok(None);
    };
    // A request that came at the same time may have replaced it already.
    if !matches!(api.counters.find(name), Some((_, true))) {
        api.counters.remove(name);
    }
    let kept = api
        .counters
        .get(name, || Ok::<_, Problem>((opened, true)))?;
    Ok(Some(kept.0))
}

impl From<CounterError> for Problem {
    fn from(error: CounterError) -> Self {
        let (detail, is_unknown) = (error.to_string(), error.is_unknown());
        match error {
            CounterError::Operation(error) => error.into(),
            _ if is_unknown => Self::uncertain(detail),
            CounterError::Invalid(_) | CounterError::InvalidKey(_) => Self::invalid(detail),
            CounterError::Refused {
                why: CounterRefusal::Mismatch { .. },
                ..
            } => Self::conflict(
                "mismatch",
                "The counter has another value than expected",
                detail,
            ),
            CounterError::Refused {
                why: CounterRefusal::KeyReused { .. },
                ..
            } => {
                let title = "The idempotency key was used for another operation";
                Self::new(
                    StatusCode::UNPROCESSABLE_ENTITY,
                    "key-reused",
                    title,
                    detail,
                )
            }
            CounterError::Refused {
                why: CounterRefusal::KeysFull,
                ..
            }
            | CounterError::Full { .. } => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "counter-full",
                "The counter is full",
                detail,
            ),
            CounterError::Refused { .. } => {
                Self::conflict("bounds", "The counter's bounds forbid the value", detail)
            }
            CounterError::Forgotten { .. } | CounterError::Ended => Self::uncertain(detail),
        }
    }
}
