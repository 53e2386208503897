//! Locks under `/v1/locks`.

mod leases;

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::State,
    response::{IntoResponse, Response},
    routing::{delete, get, post, put},
};
use futures::stream;
use http::{HeaderValue, StatusCode, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_coordination::{
    Held, LockError, LockState, Mode, Version, Versioned,
    lock::{
        DEFAULT_TTL, LONGEST_MIN_HOLD, LONGEST_TTL, MOST_PERMITS, MinHold, lease_name,
        operation_limit,
    },
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{
    Api,
    backend::Backend,
    extract::{
        CONTAINER, Container, INSTANCE, JsonBody, LONGEST_WAIT, PathParams, as_seconds, seconds,
    },
    json::{Json, integer},
    lock_manager::{HeldLock, Slot},
    operation::Route,
    problem::Problem,
};
use leases::{API_TIMEOUT, no_answer};

/// What is escaped in a segment of a path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.');
const LOCK: &str = "/v1/locks/{name}";
const LEASE: &str = "/v1/locks/{name}/{lease}";
/// The media type of JSON lines.
const NDJSON: &str = "application/x-ndjson";

/// A request for a lock.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend(
    "if" = {"required": ["mode"], "properties": {"mode": {"const": "permits"}}},
    "then" = {"required": ["of"], "properties": {"of": {"type": "integer"}}},
    "else" = {"properties": {"take": {"type": "null"}, "of": {"type": "null"}}},
    "not" = {"required": ["mode", "minHold"], "properties": {
        "mode": {"enum": ["shared", "permits"]}, "minHold": {"type": "number", "exclusiveMinimum": 0},
    }},
))]
pub struct Acquire {
    /// The share of the lock.
    #[serde(default)]
    mode: LockMode,
    /// The number of permits to take, with mode `permits` only. More than `of` are never granted
    /// (409).
    #[schemars(range(min = 1, max = MOST_PERMITS))]
    #[serde(default, deserialize_with = "integer")]
    take: Option<u32>,
    /// The number of permits that the semaphore has, with mode `permits` only, and required there.
    /// A claim waits until those with another number have ended.
    #[schemars(range(min = 1, max = MOST_PERMITS))]
    #[serde(default, deserialize_with = "integer")]
    of: Option<u32>,
    /// The seconds after which the lock expires without a renewal. After a crash, others wait this
    /// long.
    #[serde(default = "ttl")]
    #[schemars(range(min = 1, max = 3600))]
    ttl: f64,
    /// The seconds to wait for the lock; 0 fails at once if others hold it.
    #[serde(default)]
    #[schemars(range(min = 0, max = 300))]
    wait: f64,
    /// Whether the lock outlasts a closed stream, so that its last validFor holds. The stream then
    /// renews a lease, whose id releases the lock. Without a stream, this has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    linger: Option<bool>,
    /// The seconds after the grant for which the lock stays taken, even if it is released or its
    /// holder dies. With wait 0, a job on several replicas runs once in this time. For mode
    /// `exclusive` only.
    #[serde(default, rename = "minHold", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = LONGEST_MIN_HOLD.as_secs()))]
    min_hold: Option<f64>,
}

const fn ttl() -> f64 {
    DEFAULT_TTL.as_secs_f64()
}

/// A share of a lock.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LockMode {
    /// The whole lock.
    #[default]
    Exclusive,
    /// A share together with other shared holders.
    Shared,
    /// Permits of a semaphore.
    Permits,
}

/// A lock that is held by a lease.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Lease {
    /// The lock's name.
    name: String,
    /// The lease's id, which renews and releases the lock, also after a restart of the sidecar.
    /// Keep it secret: everybody in the pod who knows it can do so.
    #[serde(rename = "lease")]
    id: String,
    /// The fencing token. A protected resource rejects a token lower than the highest it has seen.
    /// Shared holders have the same token. With permits, tokens are compared for each slot.
    token: u64,
    /// The numbers of the held permits, from 0, with mode `permits` only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    slots: Vec<u32>,
    /// The seconds for which the lock is certainly held from now on.
    valid_for: f64,
    /// The seconds after which the lock is released without a renewal.
    ttl: f64,
}

/// A renewed lease.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Renewed {
    /// The fencing token.
    token: u64,
    /// The seconds for which the lock is certainly held from now on.
    valid_for: f64,
}

/// A line of a stream that holds a lock.
#[derive(Serialize, JsonSchema)]
#[serde(
    tag = "event",
    rename_all = "lowercase",
    rename_all_fields = "camelCase"
)]
pub enum HoldEvent {
    /// The first line: the lock is held.
    Granted {
        /// The fencing token.
        token: u64,
        /// The numbers of the held permits, from 0, with mode `permits` only.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        slots: Vec<u32>,
        /// The seconds for which the lock is held from now on. Without linger, closing the stream
        /// ends them at once.
        valid_for: f64,
        /// The id of the lease that releases the lock, with linger only.
        #[serde(skip_serializing_if = "Option::is_none")]
        lease: Option<String>,
    },
    /// A heartbeat: the lock is still held.
    Held {
        /// The fencing token.
        token: u64,
        /// The seconds for which the lock is held from now on. Without linger, closing the stream
        /// ends them at once.
        valid_for: f64,
    },
    /// The last line: the lock is no longer held. Stop using what it protects.
    Lost {
        /// The fencing token.
        token: u64,
        /// Why the lock was lost.
        reason: String,
    },
}

/// The state of a lock.
#[derive(Serialize, JsonSchema)]
pub struct LockStatus {
    /// The lock's name.
    name: String,
    /// The version of the lock, which is at least the fencing token of the newest grant.
    version: u64,
    /// The holders, in the order of their grants.
    holders: Vec<LockHolder>,
    /// The number of waiting claims.
    waiting: usize,
    /// The highest Lamport stamp of an operation on the lock.
    lamport: i64,
    /// The highest HLC stamp of the lock's users.
    hlc: String,
}

/// A holder of a lock.
#[derive(Serialize, JsonSchema)]
pub struct LockHolder {
    /// The name of the holder, which is a pod's name.
    identity: String,
    /// The holder's share. Absent for holders that do not use Quorate, such as client-go.
    #[serde(skip_serializing_if = "Option::is_none")]
    mode: Option<LockMode>,
    /// The permits that the holder has of a semaphore.
    #[serde(skip_serializing_if = "Option::is_none")]
    take: Option<u32>,
    /// The holder's container.
    #[serde(skip_serializing_if = "Option::is_none")]
    container: Option<String>,
    /// The seconds after which the lock expires without a renewal.
    ttl: f64,
}

/// The routes of locks.
pub fn routes<B: Backend>() -> [Route<B>; 5] {
    [
        Route::new(
            ("get", LOCK),
            "getLock",
            "Get the holders of a lock, by a quorum read",
            get(get_lock::<B>),
        )
        .returns::<LockStatus>(200, "The lock; a lock that was never held is free")
        .problems(&[502, 503]),
        Route::new(
            ("post", LOCK),
            "acquireLock",
            "Acquire a lock with a lease, which must be renewed within its ttl",
            post(acquire::<B>),
        )
        .headers(&[CONTAINER, INSTANCE])
        .body::<Acquire>()
        .returns::<Lease>(201, "The lease")
        .problems(&[409, 410, 429, 502, 503, 504]),
        Route::new(
            ("put", LEASE),
            "renewLock",
            "Renew the lease of a lock",
            put(renew::<B>),
        )
        .returns::<Renewed>(200, "The lock is still held")
        .problems(&[404, 410, 429, 502, 503, 504]),
        Route::new(
            ("delete", LEASE),
            "releaseLock",
            "Release a lock",
            delete(release::<B>),
        )
        .problems(&[404, 410, 429, 502, 503, 504]),
        Route::new(
            ("post", "/v1/locks/{name}/hold"),
            "holdLock",
            "Acquire a lock, and hold it for as long as the response stays open",
            post(hold::<B>),
        )
        .headers(&[CONTAINER, INSTANCE])
        .body::<Acquire>()
        .returns_stream::<HoldEvent>(
            NDJSON,
            "JSON lines: granted, then held as a heartbeat, and lost at the end",
        )
        .problems(&[409, 410, 429, 502, 503, 504]),
    ]
}

impl Acquire {
    fn mode(&self) -> Result<Mode, Problem> {
        match (self.mode, self.take, self.of) {
            (LockMode::Exclusive, None, None) => Ok(Mode::Exclusive),
            (LockMode::Shared, None, None) => Ok(Mode::Shared),
            // No schema can compare two fields, so the document allows this request.
            (LockMode::Permits, Some(take @ ..=MOST_PERMITS), Some(of @ 1..)) if take > of => {
                Err(Problem::conflict(
                    "too-few-permits",
                    "The semaphore has too few permits",
                    format!("{take} of {of} permits can never be granted: take fewer"),
                ))
            }
            (LockMode::Permits, take, Some(of)) => Ok(Mode::Permits {
                take: take.unwrap_or(1),
                of,
            }),
            (LockMode::Permits, _, None) => Err(Problem::invalid(
                "of is missing: the number of permits that the semaphore has",
            )),
            _ => Err(Problem::invalid("take and of are for mode permits only")),
        }
    }

    fn ttl(&self) -> Result<Duration, Problem> {
        seconds("ttl", self.ttl, LONGEST_TTL)
    }

    fn min_hold(&self) -> Result<MinHold, Problem> {
        let asked = self.min_hold.unwrap_or(0.0);
        let time = seconds("minHold", asked, LONGEST_MIN_HOLD)?;
        if self.mode != LockMode::Exclusive && asked > 0.0 {
            return Err(Problem::invalid("minHold is for mode exclusive only"));
        }
        MinHold::new(time).map_err(|error| Problem::invalid(error.to_string()))
    }
}

/// Checks the name of a lock.
fn valid_name(name: &str) -> Result<&str, LockError> {
    lease_name(name)?;
    Ok(name)
}

/// `POST /v1/locks/{name}`
async fn acquire<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
    container: Container,
    JsonBody(request): JsonBody<Acquire>,
) -> Result<Response, Problem> {
    let ttl = request.ttl()?;
    let (slot, held) = acquire_lock(&api, &name, container, &request).await?;
    let (slots, lease) = (held.slots().to_vec(), held.ticket().to_string());
    let held = api.locks.hold(slot, held, Some(ttl));
    let (token, valid_for) = (held.token, as_seconds(held.renew().await?));
    api.locks.add_lease(lease.clone(), held);
    let location = format!("/v1/locks/{}/{lease}", utf8_percent_encode(&name, ESCAPED));
    let body = Json(Lease {
        name,
        id: lease,
        token,
        slots,
        valid_for,
        ttl: request.ttl,
    });
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], body).into_response())
}

/// `PUT /v1/locks/{name}/{lease}`
async fn renew<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((name, lease)): PathParams<(String, String)>,
) -> Result<Json<Renewed>, Problem> {
    leases::recover(&api, valid_name(&name)?, &lease).await?;
    let (token, valid_for) = api.locks.renew(&name, &lease).await?;
    Ok(Json(Renewed {
        token,
        valid_for: as_seconds(valid_for),
    }))
}

/// `DELETE /v1/locks/{name}/{lease}`
async fn release<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((name, lease)): PathParams<(String, String)>,
) -> Result<StatusCode, Problem> {
    leases::recover(&api, valid_name(&name)?, &lease).await?;
    api.locks.release(&name, &lease).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `POST /v1/locks/{name}/hold`
async fn hold<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
    container: Container,
    JsonBody(request): JsonBody<Acquire>,
) -> Result<Response, Problem> {
    let (slot, held) = acquire_lock(&api, &name, container, &request).await?;
    let slots = held.slots().to_vec();
    let lease_ttl = (request.linger == Some(true)).then_some(request.ttl()?);
    let lease = lease_ttl.map(|_| held.ticket().to_string());
    let held = api.locks.hold(slot, held, lease_ttl);
    let (token, valid_for) = (held.token, as_seconds(held.renew().await?));
    if let Some(lease) = &lease {
        api.locks.add_lease(lease.clone(), held.clone());
    }
    let (interval, first) = (
        Duration::from_secs_f64(request.ttl / 3.0),
        HoldEvent::Granted {
            token,
            slots,
            valid_for,
            lease,
        },
    );
    let lines = stream::unfold((Some(held), Some(first)), move |(held, first)| async move {
        let held = held?;
        let event = match first {
            Some(first) => first,
            None => next_event(&held, interval).await,
        };
        let is_held = !matches!(event, HoldEvent::Lost { .. });
        // Strings and numbers always serialize.
        let line = serde_json::to_string(&event).unwrap_or_default() + "\n";
        Some((Ok::<_, Infallible>(line), (is_held.then_some(held), None)))
    });
    Ok((
        [(header::CONTENT_TYPE, HeaderValue::from_static(NDJSON))],
        Body::from_stream(lines),
    )
        .into_response())
}

/// `GET /v1/locks/{name}`
async fn get_lock<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
) -> Result<Json<LockStatus>, Problem> {
    let lock = api
        .backend
        .lock(valid_name(&name)?, api.session.clone(), DEFAULT_TTL)?;
    let read = timeout(API_TIMEOUT, lock.state())
        .await
        .map_err(|_| no_answer(&name, "try again"))??;
    Ok(Json(lock_status(name, &read)))
}

/// Acquires a lock, with a slot for the task that will hold it.
async fn acquire_lock<B: Backend>(
    api: &Api<B>,
    name: &str,
    container: Container,
    request: &Acquire,
) -> Result<(Slot, Held<B::Lock>), Problem> {
    let (name, mode, ttl) = (valid_name(name)?, request.mode()?, request.ttl()?);
    let wait = seconds("wait", request.wait, LONGEST_WAIT)?;
    let min_hold = request.min_hold()?;
    let slot = api.locks.slot(name)?;
    let lock = leases::handle(api, name, container, ttl)?;
    let acquired = async {
        match mode {
            Mode::Exclusive => lock.acquire_with_min_hold(min_hold, Some(wait)).await,
            Mode::Shared | Mode::Permits { .. } => lock.acquire(mode, Some(wait)).await,
        }
    };
    // Dropping the future withdraws the claim, also when the client hangs up.
    let held = tokio::select! {
        biased;
        problem = api.locks.closing() => {
            // The sidecar waits for the slot, and its cache may no longer have this handle.
            lock.drained().await;
            return Err(problem);
        }
        held = timeout(wait + operation_limit(ttl, API_TIMEOUT), acquired) => held,
    };
    let held = held.map_err(|_| no_answer(name, "the claim is withdrawn: try again"))??;
    Ok((slot, held))
}

/// Waits for the next line of a stream that holds a lock.
async fn next_event(held: &HeldLock, interval: Duration) -> HoldEvent {
    let token = held.token;
    let lost = tokio::select! {
        reason = held.ended() => reason,
        () = sleep(interval) => match held.renew().await {
            Ok(valid_for) => return HoldEvent::Held { token, valid_for: as_seconds(valid_for) },
            Err(_) => held.ended().await,
        },
    };
    HoldEvent::Lost {
        token,
        reason: lost,
    }
}

fn lock_status<V: Version>(name: String, read: &Versioned<LockState, V>) -> LockStatus {
    let own = read.state.holders.iter().map(|holder| {
        let (mode, take) = match holder.claim.mode {
            Mode::Exclusive => (LockMode::Exclusive, None),
            Mode::Shared => (LockMode::Shared, None),
            Mode::Permits { take, .. } => (LockMode::Permits, Some(take)),
        };
        LockHolder {
            identity: holder.claim.identity.to_string(),
            mode: Some(mode),
            take,
            container: holder
                .claim
                .process
                .as_ref()
                .and_then(|process| process.container.clone()),
            ttl: as_seconds(holder.claim.ttl()),
        }
    });
    let foreign = read.state.foreign.iter().map(|foreign| LockHolder {
        identity: foreign.identity.clone(),
        mode: None,
        take: None,
        container: None,
        ttl: as_seconds(foreign.ttl),
    });
    LockStatus {
        name,
        version: read.version.token(),
        holders: own.chain(foreign).collect(),
        waiting: read.state.waiters.len(),
        lamport: read.state.lamport,
        hlc: read.state.hlc.to_string(),
    }
}
