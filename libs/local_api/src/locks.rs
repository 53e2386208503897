//! Locks under `/v1/locks`, and those of a ClusterQuorum under `/v1/clusterquorums`.

pub mod handles;
mod leases;
mod streams;

use std::{sync::Arc, time::Duration};

use axum::{
    extract::State,
    response::{IntoResponse, Response},
    routing::{delete, get, post, put},
};
use http::{StatusCode, header};
use quorate_coordination::{
    Lock, LockState, Mode, Register, Version,
    lock::{DEFAULT_TTL, LONGEST_MIN_HOLD, LONGEST_TTL, MOST_PERMITS, MinHold, operation_limit},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{
    Api,
    backend::Backend,
    extract::{
        CONTAINER, Container, INSTANCE, JsonBody, LONGEST_WAIT, PathParams, as_seconds, seconds,
    },
    json::{Json, integer},
    lock_manager::{HeldLock, LockManager, Slot},
    operation::Route,
    problem::Problem,
};
use handles::{Handle, LockPath, Opener};
use leases::{API_TIMEOUT, no_answer};
use streams::NDJSON;

/// The paths and the operations' ids of one kind of locks.
struct Names {
    lock: &'static str,
    lease: &'static str,
    hold: &'static str,
    hold_lease: &'static str,
    ids: [&'static str; 6],
}

const OWN: Names = Names {
    lock: "/v1/locks/{name}",
    lease: "/v1/locks/{name}/{lease}",
    hold: "/v1/locks/{name}/hold",
    hold_lease: "/v1/locks/{name}/{lease}/hold",
    ids: [
        "getLock",
        "acquireLock",
        "renewLock",
        "releaseLock",
        "holdLock",
        "holdLease",
    ],
};
const OF_QUORUM: Names = Names {
    lock: "/v1/clusterquorums/{quorum}/locks/{name}",
    lease: "/v1/clusterquorums/{quorum}/locks/{name}/{lease}",
    hold: "/v1/clusterquorums/{quorum}/locks/{name}/hold",
    hold_lease: "/v1/clusterquorums/{quorum}/locks/{name}/{lease}/hold",
    ids: [
        "getQuorumLock",
        "acquireQuorumLock",
        "renewQuorumLock",
        "releaseQuorumLock",
        "holdQuorumLock",
        "holdQuorumLease",
    ],
};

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
        /// The seconds since the request arrived, on the stream of a lease. With them, a client
        /// that reads the line late knows from when validFor counts.
        #[serde(skip_serializing_if = "Option::is_none")]
        elapsed: Option<f64>,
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
pub fn routes<B: Backend>() -> impl Iterator<Item = Route<B>> {
    routes_of(&OWN).into_iter().chain(routes_of(&OF_QUORUM))
}

fn routes_of<B: Backend>(names: &Names) -> [Route<B>; 6] {
    let [
        get_id,
        acquire_id,
        renew_id,
        release_id,
        hold_id,
        hold_lease_id,
    ] = names.ids;
    [
        Route::new(
            ("get", names.lock),
            get_id,
            "Get the holders of a lock, by a consistent read",
            get(get_lock::<B>),
        )
        .returns::<LockStatus>(200, "The lock; a lock that was never held is free")
        .problems(&[502, 503]),
        Route::new(
            ("post", names.lock),
            acquire_id,
            "Acquire a lock with a lease, which must be renewed within its ttl",
            post(acquire::<B>),
        )
        .headers(&[CONTAINER, INSTANCE])
        .body::<Acquire>()
        .returns::<Lease>(201, "The lease")
        .problems(&[409, 410, 429, 502, 503, 504]),
        Route::new(
            ("put", names.lease),
            renew_id,
            "Renew the lease of a lock",
            put(renew::<B>),
        )
        .returns::<Renewed>(200, "The lock is still held")
        .problems(&[404, 410, 429, 502, 503, 504]),
        Route::new(
            ("delete", names.lease),
            release_id,
            "Release a lock",
            delete(release::<B>),
        )
        .problems(&[404, 410, 429, 502, 503, 504]),
        Route::new(
            ("post", names.hold),
            hold_id,
            "Acquire a lock, and hold it for as long as the response stays open",
            post(streams::hold::<B>),
        )
        .headers(&[CONTAINER, INSTANCE])
        .body::<Acquire>()
        .returns_stream::<HoldEvent>(
            NDJSON,
            "JSON lines: granted, then held as a heartbeat, and lost at the end",
        )
        .problems(&[409, 410, 429, 502, 503, 504]),
        Route::new(
            ("post", names.hold_lease),
            hold_lease_id,
            "Keep a lease without renewals, for as long as the response stays open",
            post(streams::hold_lease::<B>),
        )
        .returns_stream::<HoldEvent>(
            NDJSON,
            "JSON lines: held as a heartbeat, and lost at the end",
        )
        .problems(&[404, 410, 429, 502, 503, 504]),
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

/// `POST /v1/locks/{name}`
async fn acquire<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(path): PathParams<LockPath>,
    container: Container,
    JsonBody(request): JsonBody<Acquire>,
) -> Result<Response, Problem> {
    let _kept = (request.wait > 0.0).then(|| api.long_requests.keep());
    let granted = acquire_lock(&api, (&path, container), &request, true).await?;
    let location = path.of_lease(&granted.lease);
    let body = Json(Lease {
        name: path.name,
        id: granted.lease,
        token: granted.held.token,
        slots: granted.slots,
        valid_for: as_seconds(granted.valid_for),
        ttl: request.ttl,
    });
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], body).into_response())
}

/// `PUT /v1/locks/{name}/{lease}`
async fn renew<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(path): PathParams<LockPath>,
) -> Result<Json<Renewed>, Problem> {
    leases::recover(&api, &path).await?;
    let held = api.locks.lease(&path.name, &path.lease)?;
    Ok(Json(Renewed {
        token: held.token,
        valid_for: as_seconds(held.renew().await?),
    }))
}

/// `DELETE /v1/locks/{name}/{lease}`
async fn release<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(path): PathParams<LockPath>,
) -> Result<StatusCode, Problem> {
    leases::recover(&api, &path).await?;
    api.locks.release(&path.name, &path.lease).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `GET /v1/locks/{name}`
async fn get_lock<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(path): PathParams<LockPath>,
) -> Result<Json<LockStatus>, Problem> {
    path.check()?;
    let opener = Opener {
        api: &api,
        path: &path,
        container: Container::default(),
        ttl: DEFAULT_TTL,
    };
    let (state, version) = match opener.open(false).await? {
        Some(Handle::Own(lock)) => read(&lock, &path.name).await?,
        Some(Handle::OfQuorum(lock)) => read(&lock, &path.name).await?,
        None => (LockState::default(), 0),
    };
    Ok(Json(lock_status(path.name, &state, version)))
}

/// Returns the state of a lock, and its version.
async fn read<R: Register<State = LockState>>(
    lock: &Lock<R>,
    name: &str,
) -> Result<(LockState, u64), Problem> {
    let read = timeout(API_TIMEOUT, Box::pin(lock.state())).await;
    let read = read.map_err(|_| no_answer(name, "try again"))??;
    Ok((read.state, read.version.token()))
}

/// A lock that was just granted.
struct Granted {
    held: HeldLock,
    slots: Vec<u32>,
    lease: String,
    valid_for: Duration,
}

/// A valid request for a lock.
struct Claim<'a> {
    name: &'a str,
    mode: Mode,
    ttl: Duration,
    wait: Duration,
    min_hold: MinHold,
    has_lease: bool,
}

/// Acquires a lock, and starts the task that holds it.
async fn acquire_lock<B: Backend>(
    api: &Api<B>,
    (path, container): (&LockPath, Container),
    request: &Acquire,
    has_lease: bool,
) -> Result<Granted, Problem> {
    path.check()?;
    let claim = Claim {
        name: &path.name,
        mode: request.mode()?,
        ttl: request.ttl()?,
        wait: seconds("wait", request.wait, LONGEST_WAIT)?,
        min_hold: request.min_hold()?,
        has_lease,
    };
    let slot = api.locks.slot(claim.name)?;
    let opener = Opener {
        api,
        path,
        container,
        ttl: claim.ttl,
    };
    let granted = match opener.shared(true).await? {
        Some(Handle::Own(lock)) => Box::pin(claim.make(&api.locks, &lock, slot)).await,
        Some(Handle::OfQuorum(lock)) => Box::pin(claim.make(&api.locks, &lock, slot)).await,
        None => Err(no_answer(claim.name, "try again")),
    };
    opener.check(granted)
}

impl Claim<'_> {
    async fn make<R: Register<State = LockState>>(
        &self,
        locks: &LockManager,
        lock: &Lock<R>,
        slot: Slot,
    ) -> Result<Granted, Problem> {
        let (mode, wait) = (self.mode, self.wait);
        let acquired = async {
            match mode {
                Mode::Exclusive => lock.acquire_with_min_hold(self.min_hold, Some(wait)).await,
                Mode::Shared | Mode::Permits { .. } => lock.acquire(mode, Some(wait)).await,
            }
        };
        // Dropping the future withdraws the claim, also when the client hangs up.
        let held = tokio::select! {
            biased;
            problem = locks.closing() => {
                // The sidecar waits for the slot, and its cache may no longer have this handle.
                lock.drained().await;
                return Err(problem);
            }
            held = timeout(wait + operation_limit(self.ttl, API_TIMEOUT), acquired) => held,
        };
        let held =
            held.map_err(|_| no_answer(self.name, "the claim is withdrawn: try again"))??;
        let (slots, lease) = (held.slots().to_vec(), held.ticket().to_string());
        let held = locks.hold(slot, held, self.has_lease.then_some(self.ttl));
        let valid_for = held.renew().await?;
        if self.has_lease {
            locks.add_lease(lease.clone(), held.clone());
        }
        Ok(Granted {
            held,
            slots,
            lease,
            valid_for,
        })
    }
}

fn lock_status(name: String, state: &LockState, version: u64) -> LockStatus {
    let own = state.holders.iter().map(|holder| {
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
    let foreign = state.foreign.iter().map(|foreign| LockHolder {
        identity: foreign.identity.clone(),
        mode: None,
        take: None,
        container: None,
        ttl: as_seconds(foreign.ttl),
    });
    LockStatus {
        name,
        version,
        holders: own.chain(foreign).collect(),
        waiting: state.waiters.len(),
        lamport: state.lamport,
        hlc: state.hlc.to_string(),
    }
}
