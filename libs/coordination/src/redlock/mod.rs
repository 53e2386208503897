//! RedLock: a lock on a majority of N Leases on N independent API servers. It is available while a
//! majority of them is, and takes two rounds of parallel requests.
//!
//! Source: Sanfilippo, "Distributed locks with Redis" (`RedLock`). It adds the rising **fencing
//! tokens** whose absence Kleppmann criticised in "How to do distributed locking", 2016. An attempt
//! reads a majority and requests the highest token plus one. A grant is a compare-and-swap on a
//! majority, so no two grants have the same token. Each client detects expired holders itself, with
//! margins for clock rates that differ by [`crate::lock::DRIFT_PERCENT`] each.
//!
//! Mutual exclusion depends on these clock rates. A lock over a [`crate::quorum::QuorumRegister`]
//! depends on them in the same way, grants claims in the order of their arrival, and needs
//! consensus. `docs/coordination/multi-cluster.md` compares the two.
//!
//! A missing Lease is not a free one: the member may have lost its data while somebody held it. It
//! gets a placeholder, and rejoins with the majority's token once that has stayed for the longest
//! TTL ever granted. If no majority is left, the lock fails closed until [`RedLock::recover`].

mod held;
mod lease;
mod member;
mod rejoin;
mod state;

use std::{future::Future, sync::Arc, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::{
    KubeNamespace, KubeRegister, Register, RegisterError, Session,
    lock::{Invalid, check_identity, check_ttl, lease_name},
};
use held::ClaimGuard;
pub use held::RedHeld;
pub use lease::InvalidRedLease;
use member::{Member, MemberError, MemberSnapshot, MemberStatus};
use state::token_floor;
pub use state::{Heartbeat, Holder, MemberState};

/// The time limit of a call to a member. A grant needs prompt replies.
const LONGEST_CALL: Duration = Duration::from_millis(500);
/// The longest wait after the first failed attempt. It doubles up to [`LONGEST_WAIT`].
const FIRST_WAIT: Duration = Duration::from_millis(20);
/// The longest wait between two attempts.
const LONGEST_WAIT: Duration = Duration::from_millis(500);

/// Returns the time limit of a call to one member.
fn call_limit(ttl: Duration) -> Duration {
    LONGEST_CALL.min(ttl / 5)
}

/// Reasons why a lock is not held.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RedLockError {
    /// A parameter is invalid.
    #[error("{0}")]
    Invalid(#[from] Invalid),
    /// The lock has no members.
    #[error("lock {lock} has no members: list the clusters that hold its Leases")]
    NoMembers {
        /// Namespace and name.
        lock: String,
    },
    /// Others hold the lock.
    #[error("lock {lock} is held by {by}: not granted within {} ms", waited.as_millis())]
    Busy {
        /// Namespace and name.
        lock: String,
        /// The current holder.
        by: String,
        /// How long the client waited.
        waited: Duration,
    },
    /// Too few members are available.
    #[error(
        "lock {lock}: {needed} of its {members} members are needed, and too few are available: {why}"
    )]
    NoMajority {
        /// Namespace and name.
        lock: String,
        /// The size of a majority.
        needed: usize,
        /// The number of members.
        members: usize,
        /// The problem with each unavailable member.
        why: String,
    },
    /// The lock was not created, or has lost its data on so many members that no majority is left.
    #[error(
        "lock {lock}: its Lease is missing or older than before on {absent}, so its last token is unknown: create a new lock by RedLock::create, and continue a used one by RedLock::recover, with the highest token that your resources or clients have seen (this client: {highest_token})"
    )]
    Missing {
        /// Namespace and name.
        lock: String,
        /// The members without a valid Lease.
        absent: String,
        /// The highest token that this client has seen. It ignores members with a lower one.
        highest_token: u64,
    },
    /// No token is above this one.
    #[error("lock {lock} cannot continue above token {token}: a token has at most 18 digits")]
    Token {
        /// Namespace and name.
        lock: String,
        /// The rejected token.
        token: u64,
    },
    /// The lock exists already.
    #[error(
        "lock {lock} exists already on member {member}: acquire it instead, and missing members rejoin by themselves"
    )]
    Exists {
        /// Namespace and name.
        lock: String,
        /// The member that has it.
        member: String,
    },
    /// The lock was lost before its release.
    #[error("lock {lock} was lost before it was released: others may have held it since")]
    Lost {
        /// Namespace and name.
        lock: String,
    },
}

/// A lock on a majority of members. Clones are the same participant.
pub struct RedLock<R: Register<State = MemberState>>(Arc<Inner<R>>);

impl<R: Register<State = MemberState>> Clone for RedLock<R> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

struct Inner<R: Register<State = MemberState>> {
    members: Vec<Arc<Member<R>>>,
    session: Session,
    name: String,
    ttl: Duration,
}

/// Why too few members agreed in a round.
#[derive(Debug, Default)]
struct RoundFailure {
    held_by: Vec<String>,
    other: Vec<String>,
    /// How many of the other problems would recur, such as a missing permission.
    refusals: usize,
}

/// Replies from all members. Requests that nobody waits for any more continue in the background.
type Answers<T> = FuturesUnordered<JoinHandle<(String, Result<T, MemberError>)>>;

impl RedLock<KubeRegister<MemberState>> {
    /// Creates a lock on the Leases `name` in these namespaces, each on an independent API server.
    /// Error messages use the names of the API servers. After a crash of the holder, others wait
    /// for `ttl`.
    ///
    /// # Errors
    /// If the name is empty, there is no member, or `ttl` is out of range.
    pub fn on_leases(
        namespaces: Vec<(String, KubeNamespace)>,
        name: &str,
        session: Session,
        ttl: Duration,
    ) -> Result<Self, RedLockError> {
        let lease = lease_name(name)?;
        let path = match namespaces.first() {
            Some((_, namespace)) => format!("{namespace}/{name}"),
            None => name.to_owned(),
        };
        // Leaves out the pod's uid: other clusters cannot verify it.
        let member = |(member, namespace): (String, KubeNamespace)| {
            (member, KubeRegister::new(&namespace, &lease, LONGEST_CALL))
        };
        Self::new(
            namespaces.into_iter().map(member).collect(),
            session,
            &path,
            ttl,
        )
    }
}

impl<R: Register<State = MemberState>> RedLock<R> {
    /// Creates a lock on these registers, each with a name for error messages. See
    /// [`RedLock::on_leases`].
    ///
    /// # Errors
    /// If there is no member, or `ttl` or the session's identity is out of range.
    pub fn new(
        members: Vec<(String, R)>,
        session: Session,
        name: &str,
        ttl: Duration,
    ) -> Result<Self, RedLockError> {
        check_ttl(ttl)?;
        check_identity(&session.identity)?;
        if members.is_empty() {
            return Err(RedLockError::NoMembers {
                lock: name.to_owned(),
            });
        }
        let members = members
            .into_iter()
            .map(|(name, register)| Arc::new(Member::new(&name, register, session.clone(), ttl)))
            .collect();
        Ok(Self(Arc::new(Inner {
            members,
            session,
            name: name.to_owned(),
            ttl,
        })))
    }

    /// Returns whether a member that answers is held by one of these claims.
    pub async fn is_held_by(&self, claims: &[String]) -> bool {
        let members = self.0.members.iter();
        let holders: FuturesUnordered<_> = members.map(|member| member.holding_claim()).collect();
        let is_one = |holder: Option<String>| holder.is_some_and(|claim| claims.contains(&claim));
        holders.map(is_one).any(std::future::ready).await
    }

    /// Acquires the lock if it is free.
    ///
    /// # Errors
    /// See [`RedLockError`].
    pub async fn try_acquire(&self) -> Result<RedHeld<R>, RedLockError> {
        self.acquire(Some(Duration::ZERO)).await
    }

    /// Acquires the lock, and waits for it up to `limit`. Without a limit it waits as long as it
    /// takes, unless so many members refuse it that no majority is left. Waiters retry at random
    /// times and are not served in order.
    ///
    /// # Errors
    /// See [`RedLockError`].
    pub async fn acquire(&self, limit: Option<Duration>) -> Result<RedHeld<R>, RedLockError> {
        let (inner, began, mut longest) = (&self.0, Instant::now(), FIRST_WAIT);
        loop {
            let failure = match inner.attempt().await {
                Ok(held) => return Ok(held),
                Err(failure) => failure,
            };
            inner.rejoin_members().await?;
            let wait = inner.session.random.up_to(longest);
            let is_hopeless = failure.refusals > inner.members.len() - inner.majority();
            if is_hopeless || limit.is_some_and(|limit| began.elapsed() + wait >= limit) {
                return Err(inner.error(&failure, began.elapsed()));
            }
            sleep(wait).await;
            longest = (longest * 2).min(LONGEST_WAIT);
        }
    }
}

impl<R: Register<State = MemberState>> Inner<R> {
    const fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    /// Makes one attempt.
    async fn attempt(self: &Arc<Self>) -> Result<RedHeld<R>, RoundFailure> {
        // The cached state saves a round. If it is outdated, the members decline the grant.
        let cached = self.members.iter();
        let cached = cached.filter_map(|member| member.cached_snapshot());
        if let Some(token) = self.next_token(cached)
            && let Ok(held) = self.granted(token).await
        {
            return Ok(held);
        }
        let token = self.read_token().await?;
        self.granted(token).await
    }

    /// Asks all members to grant the lock with this token. Releases it again if too few do.
    async fn granted(self: &Arc<Self>, token: u64) -> Result<RedHeld<R>, RoundFailure> {
        let Session {
            clock,
            random,
            identity,
            ..
        } = &self.session;
        // Each attempt has its own claim id, so that a late write is not mistaken for a later
        // attempt's.
        let holder = Holder {
            claim: random.id(),
            identity: identity.clone(),
            ttl: self.ttl,
            renewals: 0,
        };
        let guard = ClaimGuard::new(Arc::clone(self), holder.claim.clone());
        let (sent, asked, ended) = (clock.now(), holder.clone(), guard.ended());
        let round = self.round(move |member| {
            let (holder, ended) = (asked.clone(), Arc::clone(&ended));
            async move { member.grant(&holder, token, &ended).await }
        });
        if let Err(failure) = round.await {
            guard.release().await;
            return Err(failure);
        }
        let held = RedHeld::new(guard, holder, token, sent);
        if held.valid_for().is_zero() {
            // The lock is already lost, so this cannot fail in another way.
            let _ = held.release().await;
            return Err(RoundFailure::of("the replies came too late"));
        }
        Ok(held)
    }

    /// Releases the claim on all members. Returns how many held it.
    async fn release(self: &Arc<Self>, claim: &str) -> usize {
        let claim = claim.to_owned();
        let answers = self.ask_all(move |member| {
            let claim = claim.clone();
            async move { member.release(&claim).await }
        });
        let held = answers
            .filter(|answer| std::future::ready(matches!(answer, Ok((_, Ok(true))))))
            .count()
            .await;
        if (self.majority()..self.members.len()).contains(&held) {
            // A brief holder neither renews nor fails, and would never let a member rejoin.
            let inner = Arc::clone(self);
            tokio::spawn(async move { inner.rejoin_members().await });
        }
        held
    }

    /// Reads members until a majority is free. Returns the token to request.
    async fn read_token(&self) -> Result<u64, RoundFailure> {
        let mut answers = self.ask_all(|member| async move { member.refresh().await });
        let (mut snapshots, mut failure) = (Vec::new(), RoundFailure::default());
        while let Some(answer) = answers.next().await {
            // A task is cancelled only when the whole process ends.
            let Ok((name, answer)) = answer else { continue };
            match answer {
                Ok(snapshot) => {
                    failure.note(&name, &snapshot);
                    snapshots.push(snapshot);
                }
                Err(why) => failure.note_error(&name, &why),
            }
            if let Some(token) = self.next_token(snapshots.iter().cloned()) {
                return Ok(token);
            }
        }
        Err(failure)
    }

    /// Returns the token to request if a majority of these members is free.
    fn next_token(&self, snapshots: impl Iterator<Item = MemberSnapshot>) -> Option<u64> {
        let taking_part: Vec<MemberSnapshot> = snapshots
            .filter(|snapshot| !matches!(snapshot.status, MemberStatus::Absent(_)))
            .collect();
        let free = taking_part
            .iter()
            .filter(|snapshot| snapshot.status == MemberStatus::Free)
            .count();
        let highest = taking_part.iter().map(|snapshot| snapshot.token).max()?;
        let floor = token_floor(self.session.clock.wall());
        (free >= self.majority()).then(|| highest.max(floor).saturating_add(1))
    }

    /// Asks all members at once, and waits until a majority agrees or no longer can.
    async fn round<F: Future<Output = Result<bool, MemberError>> + Send + 'static>(
        &self,
        ask: impl Fn(Arc<Member<R>>) -> F,
    ) -> Result<(), RoundFailure> {
        let mut answers = self.ask_all(ask);
        let (mut agreed, mut failure) = (0, RoundFailure::default());
        while agreed + answers.len() >= self.majority() {
            let Some(answer) = answers.next().await else {
                break;
            };
            let Ok((name, answer)) = answer else { continue };
            match answer {
                Ok(true) => agreed += 1,
                Ok(false) => failure.held_by.push(format!("another at {name}")),
                Err(why) => failure.note_error(&name, &why),
            }
            if agreed >= self.majority() {
                return Ok(());
            }
        }
        Err(failure)
    }

    fn ask_all<T: Send + 'static, F: Future<Output = Result<T, MemberError>> + Send + 'static>(
        &self,
        ask: impl Fn(Arc<Member<R>>) -> F,
    ) -> Answers<T> {
        let calls = self.members.iter().map(|member| {
            let (name, answer) = (member.name.clone(), ask(Arc::clone(member)));
            tokio::spawn(async move { (name, answer.await) })
        });
        calls.collect()
    }

    fn error(&self, failure: &RoundFailure, waited: Duration) -> RedLockError {
        let (lock, needed, members) = (self.name.clone(), self.majority(), self.members.len());
        if failure.other.len() <= members - needed
            && let Some(by) = failure.held_by.first()
        {
            return RedLockError::Busy {
                lock,
                by: by.clone(),
                waited,
            };
        }
        let why = failure
            .held_by
            .iter()
            .map(|by| format!("held by {by}"))
            .chain(failure.other.iter().cloned());
        RedLockError::NoMajority {
            lock,
            needed,
            members,
            why: why.collect::<Vec<_>>().join("; "),
        }
    }
}

impl RoundFailure {
    fn of(why: &str) -> Self {
        Self {
            other: vec![why.to_owned()],
            ..Self::default()
        }
    }

    fn note_error(&mut self, name: &str, why: &MemberError) {
        self.refusals += usize::from(matches!(
            why,
            MemberError::Register(RegisterError::Refused(_))
        ));
        self.other.push(format!("{name}: {why}"));
    }

    fn note(&mut self, name: &str, snapshot: &MemberSnapshot) {
        match &snapshot.status {
            MemberStatus::Free => {}
            MemberStatus::Held(by) => self.held_by.push(by.clone()),
            MemberStatus::Absent(_) => self.other.push(format!(
                "{name}: its Lease is missing or older than before: it rejoins after the longest TTL ever granted"
            )),
        }
    }
}
