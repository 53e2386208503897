//! A lock in memory whose clients see what they would see of a Lease: only the events that its
//! label addresses to them. Clients can be cut off.

use std::{
    collections::BTreeMap,
    future::ready,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, future::BoxFuture, stream::BoxStream};
use jiff::Timestamp;
use quorate_coordination::{
    Held, Lock, LockState, Mode, Random, Register, RegisterError, Session, SimRegister, Step,
    Versioned, Virtual,
    lock::{Claim, MANY, Mailboxes, RenewalRequest, address},
};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use super::boxed::{Boxed, boxed};

pub const TTL: Duration = Duration::from_secs(15);
/// The longest delay of a request or a reply.
const LATENCY: Duration = Duration::from_millis(4);

/// The Lease. Clones are the same Lease.
#[derive(Clone)]
pub struct SimLease {
    pub register: SimRegister<LockState>,
    pub reads: Arc<AtomicUsize>,
    pub conflicts: Arc<AtomicUsize>,
    pub mailboxes: Arc<Mutex<BTreeMap<u32, RenewalRequest>>>,
    pub forbids_mailboxes: Arc<AtomicBool>,
    pub lists: Arc<AtomicUsize>,
    pub lists_hang: Arc<AtomicBool>,
}

/// A client of the lock.
pub struct Client {
    pub lock: Lock<Boxed<LockState>>,
    id: String,
    online: watch::Sender<bool>,
}

/// A client's connection to the Lease.
#[derive(Clone)]
struct Connection {
    lease: SimLease,
    client: String,
    online: watch::Sender<bool>,
}

impl SimLease {
    pub fn new() -> Self {
        let random = Arc::new(Random::from_seed("latency"));
        Self {
            register: SimRegister::new(LockState::default()).far(random, LATENCY),
            reads: Arc::default(),
            conflicts: Arc::default(),
            mailboxes: Arc::default(),
            forbids_mailboxes: Arc::default(),
            lists: Arc::default(),
            lists_hang: Arc::default(),
        }
    }

    pub fn state(&self) -> LockState {
        self.register.now().state
    }

    pub fn client(&self, name: &str) -> Client {
        let random = Arc::new(Random::from_seed(name));
        let session = Session::with(name, Arc::new(Virtual::default()), random);
        let online = watch::Sender::new(true);
        let connection = Connection {
            lease: self.clone(),
            client: session.id.clone(),
            online: online.clone(),
        };
        Client {
            id: session.id.clone(),
            lock: Lock::new(boxed(connection.clone()), session, "n/l", TTL)
                .unwrap()
                .with_mailboxes(connection),
            online,
        }
    }

    /// Changes the state as another program would.
    pub async fn change(&self, change: impl FnOnce(&mut LockState)) {
        let Versioned { mut state, version } = self.register.now();
        change(&mut state);
        let written = self.register.compare_and_swap(&version, &state).await;
        written.unwrap();
    }

    /// Adds the claims of clients that die at once.
    pub async fn add_dead(&self, count: usize, mode: Mode) {
        let version = self.register.now().version;
        let add = |state: &mut LockState| {
            for number in 0..count {
                let claim = Claim {
                    id: format!("dead-{version}-{number}").into(),
                    client: "dead".into(),
                    identity: "dead".into(),
                    mode,
                    ttl_millis: TTL.as_secs() * 1000,
                    process: None,
                };
                match state.acquire(&claim, true, Timestamp::UNIX_EPOCH) {
                    Step::Write(next, _) => *state = next,
                    Step::Answer(answer) => panic!("{answer:?}"),
                }
            }
        };
        self.change(add).await;
    }

    /// Lets a client wait for the lock, and returns once it is in the queue.
    pub async fn enqueue(&self, client: &Client, mode: Mode) -> JoinHandle<Held<Boxed<LockState>>> {
        let waiting = client.spawn(mode);
        let is_own = |claim: &Claim| client.id.starts_with(claim.client.as_str());
        self.until(|state| state.waiters.iter().any(is_own)).await;
        waiting
    }

    /// Waits for a state, and returns its time.
    pub async fn until(&self, condition: impl Fn(&LockState) -> bool) -> Instant {
        let mut versions = self.register.watch(&0);
        let reached = async {
            while !condition(&self.state()) {
                versions.next().await;
            }
        };
        timeout(TTL * 10, reached).await.unwrap();
        let at = Instant::now();
        // The writer gets its reply.
        sleep(LATENCY * 2).await;
        at
    }
}

impl Client {
    pub fn spawn(&self, mode: Mode) -> JoinHandle<Held<Boxed<LockState>>> {
        let lock = self.lock.clone();
        tokio::spawn(async move { lock.acquire(mode, Some(TTL * 20)).await.unwrap() })
    }

    pub async fn hold(&self, mode: Mode) -> Held<Boxed<LockState>> {
        self.spawn(mode).await.unwrap()
    }

    /// Holds back the client's requests, or lets them through again.
    pub fn set_online(&self, online: bool) {
        self.online.send_replace(online);
    }
}

impl Connection {
    async fn mailboxes(&self) -> Option<MutexGuard<'_, BTreeMap<u32, RenewalRequest>>> {
        self.until_online().await;
        sleep(LATENCY).await;
        let is_allowed = !self.lease.forbids_mailboxes.load(Ordering::Relaxed);
        is_allowed.then(|| self.lease.mailboxes.lock().unwrap())
    }

    async fn until_online(&self) {
        self.online.subscribe().wait_for(|is| *is).await.unwrap();
    }
}

impl Register for Connection {
    type State = LockState;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<LockState, u64>, RegisterError> {
        self.until_online().await;
        self.lease.reads.fetch_add(1, Ordering::Relaxed);
        self.lease.register.read().await
    }

    async fn compare_and_swap(&self, base: &u64, next: &LockState) -> Result<u64, RegisterError> {
        self.until_online().await;
        let written = self.lease.register.compare_and_swap(base, next).await;
        let conflicts = usize::from(written == Err(RegisterError::Conflict));
        self.lease.conflicts.fetch_add(conflicts, Ordering::Relaxed);
        written
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<LockState, u64>>> {
        let (client, mut matched) = (self.client.clone(), false);
        let events = self.lease.register.watch(from).filter_map(move |at| {
            let named = |to: &String| to == MANY || *to == client || to == address(&client);
            let at = at.filter(|at| at.state.granted.as_ref().is_some_and(named));
            let matched_before = std::mem::replace(&mut matched, at.is_some());
            ready((matched || matched_before).then_some(at))
        });
        events.boxed()
    }

    fn is_selective(&self) -> bool {
        true
    }

    fn name(&self) -> String {
        self.lease.register.name()
    }
}

impl Mailboxes<u64> for Connection {
    fn post(&self, _: &u64, slot: u32, request: RenewalRequest) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let mailboxes = self.mailboxes().await;
            mailboxes.map(|mut all| all.insert(slot, request)).is_some()
        })
    }

    fn collect(&self) -> BoxFuture<'_, Option<Vec<RenewalRequest>>> {
        self.lease.lists.fetch_add(1, Ordering::Relaxed);
        if self.lease.lists_hang.load(Ordering::Relaxed) {
            return Box::pin(std::future::pending());
        }
        Box::pin(async { Some(self.mailboxes().await?.values().cloned().collect()) })
    }
}
