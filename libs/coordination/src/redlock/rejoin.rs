//! How members get a Lease: when the lock is created, after they lost it, and after most did.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    Inner, LONGEST_WAIT, MemberState, RedLock, RedLockError,
    member::{Member, MemberSnapshot, MemberStatus},
    state::{HIGHEST_TOKEN, token_floor},
};
use crate::{Register, lock::observer_ttl};

/// How long the creation of a lock waits for its slowest member. A grant can do without that
/// member, so the time limit of one call is too short for it.
const CREATION_LIMIT: Duration = Duration::from_secs(5);

/// What a read of all members showed.
struct Survey<'a, R: Register<State = MemberState>> {
    /// The members that replied.
    snapshots: Vec<(&'a Member<R>, MemberSnapshot)>,
    /// The others, and why they did not.
    silent: Vec<String>,
    /// The time before the read, so that the read shows every earlier grant.
    began: Duration,
    /// The highest token of any member.
    token: u64,
    /// The longest TTL that any member has granted, or this client's.
    longest: Duration,
}

impl<R: Register<State = MemberState>> Survey<'_, R> {
    /// Returns the members that take no part, and since when.
    fn absent(&self) -> Vec<(&Member<R>, Duration)> {
        let snapshots = self.snapshots.iter();
        let absent = snapshots.filter_map(|(member, snapshot)| match snapshot.status {
            MemberStatus::Absent(since) => Some((*member, since)),
            MemberStatus::Free | MemberStatus::Held(_) => None,
        });
        absent.collect()
    }

    /// Raises the token of all members, since a new client cannot tell which were restored. Returns
    /// the problems.
    async fn raise(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (member, _) in &self.snapshots {
            if let Err(why) = member.raise(self.token).await {
                problems.push(format!("{}: {why}", member.name));
            }
        }
        problems
    }

    /// Lets those members join that were absent for so long, and begins the time of others. Returns
    /// the problems.
    async fn join(&self, after: Duration) -> Vec<String> {
        let mut joins = Vec::new();
        for (member, since) in self.absent() {
            joins.push(async move {
                let done = if after.is_zero() {
                    member.join(self.token, self.longest, Duration::MAX).await
                } else if since + after <= self.began {
                    member.join(self.token, self.longest, since).await
                } else if since >= self.began {
                    member.create_placeholder().await
                } else {
                    return None;
                };
                Some(format!("{}: {}", member.name, done.err()?))
            });
        }
        join_all(joins).await.into_iter().flatten().collect()
    }
}

impl<R: Register<State = MemberState>> RedLock<R> {
    /// Creates the Leases of a new lock. Call it when the lock is set up, not at each start of a
    /// client: only the caller can know that the lock is new, and was not lost by all members.
    ///
    /// # Errors
    /// [`RedLockError::Exists`] if a member has granted the lock, and [`RedLockError::NoMajority`]
    /// unless all members are reachable.
    pub async fn create(&self) -> Result<(), RedLockError> {
        let clock = &self.0.session.clock;
        let deadline = clock.now() + CREATION_LIMIT;
        loop {
            match self.create_missing().await {
                Err(RedLockError::NoMajority { .. }) if clock.now() < deadline => {
                    sleep(LONGEST_WAIT).await;
                }
                result => return result,
            }
        }
    }

    async fn create_missing(&self) -> Result<(), RedLockError> {
        let (inner, survey) = (&self.0, self.0.survey().await);
        if let Some((member, _)) = survey.snapshots.iter().find(|(_, one)| one.token > 0) {
            return Err(RedLockError::Exists {
                lock: inner.name.clone(),
                member: member.name.clone(),
            });
        }
        inner.require_all(&survey.silent)?;
        inner.require_all(&survey.join(Duration::ZERO).await)
    }

    /// Continues a lock after [`RedLockError::Missing`]. Later tokens are above `token`, which must
    /// be the highest of all that the protected resources have seen and that the clients' errors
    /// name. Waits for this client's TTL first, which must be the longest of all clients, since a
    /// holder may still be at work.
    ///
    /// # Errors
    /// [`RedLockError::NoMajority`] unless all members are reachable, and [`RedLockError::Token`].
    pub async fn recover(&self, token: u64) -> Result<(), RedLockError> {
        let inner = &self.0;
        if token >= HIGHEST_TOKEN {
            let lock = inner.name.clone();
            return Err(RedLockError::Token { lock, token });
        }
        let began = inner.session.clock.now();
        loop {
            let mut survey = inner.survey().await;
            inner.require_all(&survey.silent)?;
            // Running clients ignore a member below the last token that they saw. No resource may
            // have seen that one, but it is below the floor by now, unless a clock was ahead.
            let floor = token_floor(inner.session.clock.wall());
            survey.token = survey.token.max(token).max(floor);
            let wait = observer_ttl(survey.longest);
            if survey.absent().is_empty() && began + wait <= survey.began {
                return inner.require_all(&survey.raise().await);
            }
            inner.require_all(&survey.join(wait).await)?;
            sleep(LONGEST_WAIT).await;
        }
    }
}

impl<R: Register<State = MemberState>> Inner<R> {
    /// Lets members rejoin after they were absent for so long that no holder can still count on
    /// them. Fails if so many are absent that they never can.
    pub(super) async fn rejoin_members(&self) -> Result<(), RedLockError> {
        let any_absent = self.members.iter().any(|member| {
            let cached = member.cached_snapshot();
            cached.is_some_and(|snapshot| matches!(snapshot.status, MemberStatus::Absent(_)))
        });
        if !any_absent {
            return Ok(());
        }
        let survey = self.survey().await;
        let absent: Vec<_> = survey
            .absent()
            .iter()
            .map(|(member, _)| member.name.clone())
            .collect();
        if self.members.len() - absent.len() < self.majority() {
            let seen = survey
                .snapshots
                .iter()
                .map(|(_, snapshot)| snapshot.highest_token);
            return Err(RedLockError::Missing {
                lock: self.name.clone(),
                absent: absent.join(", "),
                highest_token: seen.max().unwrap_or_default(),
            });
        }
        if survey.snapshots.len() - absent.len() >= self.majority() {
            for why in survey.join(observer_ttl(survey.longest)).await {
                tracing::debug!(lock = self.name, "joining {why}");
            }
        }
        Ok(())
    }

    async fn survey(&self) -> Survey<'_, R> {
        let mut survey = Survey {
            snapshots: Vec::new(),
            silent: Vec::new(),
            began: self.session.clock.now(),
            token: 0,
            longest: self.ttl,
        };
        let replies = join_all(self.members.iter().map(|member| member.refresh())).await;
        for (member, reply) in self.members.iter().zip(replies) {
            match reply {
                Ok(snapshot) => {
                    survey.token = survey.token.max(snapshot.token);
                    survey.longest = survey.longest.max(snapshot.longest);
                    survey.snapshots.push((&**member, snapshot));
                }
                Err(why) => survey.silent.push(format!("{}: {why}", member.name)),
            }
        }
        survey
    }

    fn require_all(&self, problems: &[String]) -> Result<(), RedLockError> {
        if problems.is_empty() {
            return Ok(());
        }
        Err(RedLockError::NoMajority {
            lock: self.name.clone(),
            needed: self.members.len(),
            members: self.members.len(),
            why: problems.join("; "),
        })
    }
}
