//! Deletes the Leases of idle locks, and frees locks that have long been left alone.
//!
//! There may be any number of them, so only two resourceVersions are kept for each namespace. A
//! Lease is idle if it still has a version that was seen [`IDLE`] ago, and a list finds these.
//!
//! Calls the API server.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client, api::ListParams};
use quorate_client::{ApiError, Raw, error_chain, list};
use quorate_coordination::{
    KubeNamespace, Lock, LockError, LockState, Session, Version,
    lock::{DEFAULT_TTL, FreeLease, Heartbeat},
};
use quorate_crds::names;
use tokio::{task::JoinSet, time::Instant};

use super::{parse, silence::SILENT_TTLS, version_of};
use crate::{Operator, api::call};

/// How long a Lease must be unchanged. It is far longer than a request can be on its way, so no
/// delayed creation brings a deleted Lease back.
const IDLE: Duration = Duration::from_secs(300);
/// The most Leases that one list keeps.
const BATCH: usize = 4096;
/// The Leases that are changed at the same time.
const CONCURRENCY: usize = 4;

/// The next round in a namespace.
struct Round {
    due: Instant,
    /// The Leases up to this version are idle by then.
    up_to: u64,
    /// The highest version that needs a round.
    newest: u64,
}

/// Schedules and runs the rounds.
pub(super) struct Cleanup {
    cleaner: Cleaner,
    rounds: BTreeMap<String, Round>,
    /// Returns the namespaces and versions that need another round.
    running: JoinSet<Vec<(String, u64)>>,
}

impl Cleanup {
    pub(super) fn new(client: &Client, operator: &Arc<Operator>, session: &Session) -> Self {
        Self {
            cleaner: Cleaner {
                client: client.clone(),
                operator: Arc::clone(operator),
                session: session.clone(),
            },
            rounds: BTreeMap::new(),
            running: JoinSet::new(),
        }
    }

    /// Has a round look at a Lease, unless the Lease changes before that.
    pub(super) fn schedule(&mut self, namespace: &str, version: u64) {
        let random = &self.cleaner.session.random;
        let first = || Round {
            // The jitter keeps two replicas from deleting the same Leases at the same time.
            due: Instant::now() + IDLE + random.up_to(IDLE / 5),
            up_to: version,
            newest: version,
        };
        let round = self.rounds.entry(namespace.to_owned());
        let round = round.or_insert_with(first);
        round.newest = round.newest.max(version);
    }

    /// Starts the rounds that are due, unless earlier ones still run.
    pub(super) fn start_due(&mut self) {
        let unfinished = self.running.try_join_next().and_then(Result::ok);
        for (namespace, version) in unfinished.unwrap_or_default() {
            self.schedule(&namespace, version);
        }
        if !self.running.is_empty() {
            return;
        }
        let (now, mut due) = (Instant::now(), VecDeque::new());
        self.rounds.retain(|namespace, round| {
            if round.due > now {
                return true;
            }
            due.push_back((namespace.clone(), round.up_to));
            round.due = now + IDLE;
            std::mem::replace(&mut round.up_to, round.newest) < round.newest
        });
        if !due.is_empty() {
            self.running.spawn(self.cleaner.clone().run(due));
        }
    }
}

/// What a Lease needs.
enum Chore {
    Delete(FreeLease),
    /// Removes the holders of the lock with this name.
    Expire(String),
}

/// What is left after a batch, in rising urgency.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Left {
    Nothing,
    ForLater,
    ForNow,
}

#[derive(Debug, thiserror::Error)]
enum CleanupError {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Lock(#[from] LockError),
}

#[derive(Clone)]
struct Cleaner {
    /// Unlike the operator's own client, it also writes in a standby.
    client: Client,
    operator: Arc<Operator>,
    session: Session,
}

impl Cleaner {
    /// Cleans the namespaces a batch at a time. Returns those that need another round.
    async fn run(self, mut due: VecDeque<(String, u64)>) -> Vec<(String, u64)> {
        let mut unfinished = Vec::new();
        while let Some((namespace, up_to)) = due.pop_front() {
            match self.batch(&namespace, up_to).await {
                Ok(Left::Nothing) => {}
                Ok(Left::ForLater) => unfinished.push((namespace, up_to)),
                Ok(Left::ForNow) => due.push_back((namespace, up_to)),
                Err(error) => {
                    if let CleanupError::Api(error) = &error {
                        self.operator.metrics.error(error);
                    }
                    let error = error_chain(&error);
                    tracing::warn!(namespace, error, "the Leases of idle locks stay for now");
                    unfinished.push((namespace, up_to));
                }
            }
        }
        unfinished
    }

    async fn batch(&self, namespace: &str, up_to: u64) -> Result<Left, CleanupError> {
        let leases: Api<Lease> = Api::namespaced(self.client.clone(), namespace);
        let (mut chores, mut left) = (Vec::new(), Left::Nothing);
        let locks = ListParams::default().labels(names::LOCK_GRANTED);
        let listing = list(&leases, &locks, |raw| {
            if version_of(&raw) > up_to || left == Left::ForNow {
                return;
            }
            let (chore, later) = chore_of(&raw);
            chores.extend(chore);
            left = left.max(later);
            if chores.len() >= BATCH {
                left = Left::ForNow;
            }
        });
        match call(|| format!("list Leases in {namespace}"), listing).await {
            Err(error) if chores.is_empty() => return Err(error.into()),
            // The list may be too long for its time limit, until this batch is gone.
            Err(_) => left = Left::ForNow,
            Ok(_) => {}
        }
        let count = chores.len();
        let done = stream::iter(chores).map(|chore| self.perform(namespace, chore, up_to));
        let done: Vec<bool> = done.buffer_unordered(CONCURRENCY).try_collect().await?;
        // Without progress, the same batch would come again at once.
        Ok(if count > 0 && !done.contains(&true) {
            Left::ForLater
        } else {
            left
        })
    }

    /// Returns whether it changed the Lease.
    async fn perform(
        &self,
        namespace: &str,
        chore: Chore,
        up_to: u64,
    ) -> Result<bool, CleanupError> {
        let client = self.client.clone();
        match chore {
            Chore::Delete(lease) => {
                let (name, params) = (lease.name(), lease.deletion());
                let leases: Api<Lease> = Api::namespaced(client, namespace);
                let what = || format!("delete Lease {namespace}/{name}");
                match call(what, leases.delete(name, &params)).await {
                    Ok(_) => Ok(true),
                    // Another replica or a new claim came first.
                    Err(error) if matches!(error.code(), Some(404 | 409)) => Ok(false),
                    Err(error) => Err(error.into()),
                }
            }
            Chore::Expire(name) => {
                let leases = KubeNamespace::new(client, namespace);
                let lock = Lock::on_lease(&leases, &name, self.session.clone(), DEFAULT_TTL)?;
                let at = lock.state().await?;
                if at.state.min_hold_end().is_some() {
                    return Ok(Box::pin(lock.expire_min_hold()).await?);
                }
                let mut is_changed = false;
                for heartbeat in silent(&at.state).filter(|_| at.version.token() <= up_to) {
                    if Box::pin(lock.steal(&heartbeat)).await? {
                        self.operator.metrics.locks_reclaimed.inc();
                        is_changed = true;
                    }
                }
                Ok(is_changed)
            }
        }
    }
}

/// Returns what an idle Lease needs now, and whether it will need something later.
fn chore_of(raw: &Raw<Lease>) -> (Option<Chore>, Left) {
    let Some((lease, state)) = parse(raw) else {
        return (None, Left::Nothing);
    };
    if let Some(free) = FreeLease::of(&lease, &state).filter(FreeLease::is_marked) {
        return (Some(Chore::Delete(free)), Left::Nothing);
    }
    let expire = lease.metadata.name.map(Chore::Expire);
    match state.min_hold_end() {
        // This clock only saves calls. The API server's decides.
        Some(end) => (expire.filter(|_| end <= Timestamp::now()), Left::ForLater),
        None => (expire.filter(|_| silent(&state).count() > 0), Left::Nothing),
    }
}

/// Returns the holders that have expired if their Lease is idle. The watch finds them sooner,
/// unless their namespace had no room for them.
fn silent(state: &LockState) -> std::vec::IntoIter<Heartbeat> {
    let expired = state.heartbeats().filter_map(|(heartbeat, ttl)| {
        let is_claim = matches!(heartbeat, Heartbeat::Claim(..));
        (is_claim && ttl.saturating_mul(SILENT_TTLS) <= IDLE).then_some(heartbeat)
    });
    expired.collect::<Vec<_>>().into_iter()
}
