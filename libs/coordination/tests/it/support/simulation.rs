//! A simulated lock register in virtual time, with the faults of a real network: requests and
//! replies are lost or late, writes land late or twice, watches are late, skip events and end,
//! clients are disconnected for a while or forever, and their clocks have different rates.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, future::BoxFuture, stream::BoxStream};
use jiff::Timestamp;
use quorate_coordination::{
    Clock, LockState, Random, Register, RegisterError, Versioned,
    lock::{Mailboxes, RenewalRequest},
};
use quorate_testing::lock::{
    client::{TestEnv, choose},
    history::{Event, Grant, LeaseSeen},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

/// The faults of a simulation.
#[derive(Clone, Debug)]
pub struct FaultProfile {
    /// The percentage of calls that meet a fault.
    pub faults: usize,
    /// The longest delay of a request or a reply.
    pub latency: Duration,
    /// The time-out of a call.
    pub limit: Duration,
    /// The longest disconnection of a client.
    pub cut: Duration,
    /// Whether writes based on an old version are rejected. Without this, the checks must fail.
    pub checks_versions: bool,
    /// Whether the protected resource rejects lower tokens.
    pub fenced: bool,
}

/// The register, and a record of everything that happens.
pub struct Simulation {
    profile: FaultProfile,
    began: Instant,
    present: watch::Sender<Versioned<LockState, u64>>,
    versions: Mutex<Vec<LeaseSeen>>,
    events: Mutex<Vec<Event>>,
    mailboxes: Mutex<HashMap<u32, RenewalRequest>>,
    /// The last heartbeat of each claim, and the earliest time at which it can expire.
    heartbeats: Mutex<HashMap<String, (u64, Duration)>>,
    /// The claims that were considered valid beyond that time.
    overrated: Mutex<Vec<String>>,
    /// The highest token that the protected resource has seen, for each slot.
    highest: Mutex<HashMap<u32, u64>>,
}

impl Simulation {
    pub fn new(profile: FaultProfile) -> Arc<Self> {
        Arc::new(Self {
            profile,
            began: Instant::now(),
            present: watch::Sender::new(Versioned {
                state: LockState::default(),
                version: 0,
            }),
            versions: Mutex::default(),
            events: Mutex::default(),
            mailboxes: Mutex::default(),
            heartbeats: Mutex::default(),
            overrated: Mutex::default(),
            highest: Mutex::default(),
        })
    }

    pub fn versions(&self) -> Vec<LeaseSeen> {
        locked(&self.versions).clone()
    }

    pub fn events(&self) -> Vec<Event> {
        locked(&self.events).clone()
    }

    /// Checks that no holder counted on more time than its heartbeat in the lock gave it. Unlike
    /// two holders at once, this needs no waiter that strikes at the right moment.
    pub fn check_validity(&self) -> Result<(), String> {
        let first = locked(&self.overrated).first().cloned();
        first.map_or(Ok(()), |claim| {
            Err(format!("claim {claim} outlives its heartbeat"))
        })
    }

    fn write_state(&self, base: u64, next: &LockState) -> Result<u64, RegisterError> {
        let present = self.present.borrow().version;
        if present != base && self.profile.checks_versions {
            return Err(RegisterError::Conflict);
        }
        let version = present + 1;
        for holder in &next.holders {
            let heartbeat = (holder.renewals, self.now() + holder.ttl());
            let mut heartbeats = locked(&self.heartbeats);
            let last = heartbeats
                .entry(holder.claim.id.to_string())
                .or_insert(heartbeat);
            if last.0 != holder.renewals {
                *last = heartbeat;
            }
        }
        locked(&self.versions).push(LeaseSeen {
            token: version,
            state: next.clone(),
        });
        self.present.send_replace(Versioned {
            state: next.clone(),
            version,
        });
        Ok(version)
    }
}

impl TestEnv for Simulation {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn note(&self, event: Event) {
        if let Event::ValidUntil { claim, until } = &event
            // The rates of clocks are rounded.
            && *until > locked(&self.heartbeats)[claim].1 + Duration::from_micros(1)
        {
            locked(&self.overrated).push(claim.clone());
        }
        locked(&self.events).push(event);
    }

    async fn write(&self, grant: &Grant, slots: &[u32]) -> Option<bool> {
        let slots = if slots.is_empty() { &[0] } else { slots };
        let mut highest = locked(&self.highest);
        let is_current = |slot| highest.get(slot).is_none_or(|seen| *seen <= grant.token);
        let good = !self.profile.fenced || slots.iter().all(is_current);
        if good {
            highest.extend(slots.iter().map(|slot| (*slot, grant.token)));
        }
        Some(good)
    }
}

/// A client's connection to the register. Clones are the same connection.
#[derive(Clone)]
pub struct Link {
    simulation: Arc<Simulation>,
    random: Arc<Random>,
    /// The end of the current disconnection.
    cut: Arc<Mutex<Instant>>,
    dead: Arc<AtomicBool>,
}

impl Link {
    pub fn new(simulation: &Arc<Simulation>, seed: &str) -> Self {
        let random = Arc::new(Random::from_seed(&format!("{seed} link")));
        Self {
            simulation: Arc::clone(simulation),
            random,
            cut: Arc::new(Mutex::new(Instant::now())),
            dead: Arc::default(),
        }
    }

    /// Disconnects the client forever.
    pub fn kill(&self) {
        self.dead.store(true, Ordering::Relaxed);
    }

    fn is_faulty(&self) -> bool {
        choose(&self.random, 100) < self.simulation.profile.faults
    }

    async fn latency(&self) {
        sleep(self.random.up_to(self.simulation.profile.latency)).await;
    }

    /// Delays a request or a reply. During a disconnection it arrives afterwards, if at all.
    async fn way(&self, deadline: Instant) -> Result<(), RegisterError> {
        if self.is_faulty() && choose(&self.random, 4) == 0 {
            *locked(&self.cut) = Instant::now() + self.random.up_to(self.simulation.profile.cut);
        }
        self.latency().await;
        let cut = *locked(&self.cut);
        if cut > deadline || self.dead.load(Ordering::Relaxed) {
            sleep_until(deadline).await;
            return lost();
        }
        sleep_until(cut).await;
        Ok(())
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.simulation.profile.limit
    }
}

impl Register for Link {
    type State = LockState;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<LockState, u64>, RegisterError> {
        let deadline = self.deadline();
        self.way(deadline).await?;
        if self.is_faulty() {
            // An expired credential, for example, or a temporarily missing permission.
            let refused = choose(&self.random, 2) == 0;
            return Err(if refused {
                RegisterError::Refused("403".to_owned())
            } else {
                RegisterError::Unknown("503".to_owned())
            });
        }
        let present = self.simulation.present.borrow().clone();
        self.way(deadline).await?;
        Ok(present)
    }

    async fn compare_and_swap(&self, base: &u64, next: &LockState) -> Result<u64, RegisterError> {
        let deadline = self.deadline();
        self.way(deadline).await?;
        let fault = if self.is_faulty() {
            choose(&self.random, 4)
        } else {
            usize::MAX
        };
        let answer = match fault {
            // Rejected before it had any effect, as with 429 or 500.
            0 => return lost(),
            // Done, and the reply is lost.
            1 => {
                let _ = self.simulation.write_state(*base, next);
                sleep_until(deadline).await;
                return lost();
            }
            // Done twice by a proxy, which returns the second reply.
            2 => self
                .simulation
                .write_state(*base, next)
                .and_then(|_| self.simulation.write_state(*base, next)),
            // No reply, and the write is done later.
            3 => {
                let (simulation, base, next) = (Arc::clone(&self.simulation), *base, next.clone());
                let late = self.random.up_to(self.simulation.profile.limit * 4);
                tokio::spawn(async move {
                    sleep(late).await;
                    let _ = simulation.write_state(base, &next);
                });
                sleep_until(deadline).await;
                return lost();
            }
            _ => self.simulation.write_state(*base, next),
        };
        self.way(deadline).await?;
        answer
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<LockState, u64>>> {
        let (link, present, from) = (self.clone(), self.simulation.present.subscribe(), *from);
        futures::stream::unfold(
            (link, present, from),
            |(link, mut present, from)| async move {
                let newer = present.wait_for(|at| at.version > from).await.ok()?.clone();
                link.way(link.deadline()).await.ok()?;
                let fault = if link.is_faulty() {
                    choose(&link.random, 3)
                } else {
                    usize::MAX
                };
                match fault {
                    0 => return None,
                    1 => sleep(link.random.up_to(link.simulation.profile.cut)).await,
                    2 => return Some((None, (link, present, newer.version))),
                    _ => {}
                }
                let version = newer.version;
                Some((Some(newer), (link, present, version)))
            },
        )
        .boxed()
    }

    fn name(&self) -> String {
        "a register in virtual time".to_owned()
    }
}

impl Mailboxes<u64> for Link {
    fn post(&self, _: &u64, slot: u32, request: RenewalRequest) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let deadline = self.deadline();
            // With a fault, the request is lost although the reply reports success.
            if self.way(deadline).await.is_ok() && !self.is_faulty() {
                locked(&self.simulation.mailboxes).insert(slot, request);
            }
            self.way(deadline).await.is_ok()
        })
    }

    fn collect(&self) -> BoxFuture<'_, Option<Vec<RenewalRequest>>> {
        Box::pin(async {
            let requests = locked(&self.simulation.mailboxes)
                .values()
                .cloned()
                .collect();
            self.way(self.deadline()).await.ok().map(|()| requests)
        })
    }
}

/// A clock with its own rate, whose wall-clock time is off by up to an hour.
pub struct Skewed {
    began: Instant,
    rate: f64,
    wall: Timestamp,
}

impl Skewed {
    pub fn new(rate: f64, random: &Random) -> Self {
        let hour = Duration::from_secs(3600);
        let wall = Timestamp::UNIX_EPOCH + random.up_to(hour * 2);
        Self {
            began: Instant::now(),
            rate,
            wall,
        }
    }
}

impl Clock for Skewed {
    fn now(&self) -> Duration {
        self.began.elapsed().mul_f64(self.rate)
    }

    fn wall(&self) -> Timestamp {
        self.wall + self.began.elapsed()
    }
}

fn lost<T>() -> Result<T, RegisterError> {
    Err(RegisterError::Unknown("no answer".to_owned()))
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
