//! The state of one RedLock member as a pure state machine.
//!
//! A member's token never falls: neither a release nor a failed attempt lowers it. Any two grants
//! share a member, since each has a majority. So the later grant has the higher token.

use std::time::Duration;

use jiff::Timestamp;

/// The highest token: the fencing policy accepts 18 digits.
pub const HIGHEST_TOKEN: u64 = 999_999_999_999_999_999;

/// Returns the number that a token requested at this time must exceed.
///
/// A member restored from a backup looks like one that missed the latest grants, so only the time
/// can keep it from granting their tokens again. The floor moves in whole seconds: contenders then
/// request the same token, and the winner can regain the members that a loser had.
pub fn token_floor(now: Timestamp) -> u64 {
    u64::try_from(now.as_second()).unwrap_or_default() * 1_000_000
}

/// A member's state. The default is a member without a Lease, which is not a free member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberState {
    /// Whether the member takes part. After it lost its Lease, it must rejoin first.
    pub joined: bool,
    /// The highest token that the member accepted.
    pub token: u64,
    /// The longest TTL that the member ever granted. An unknown holder may live this long.
    pub longest: Duration,
    /// The current holder.
    pub holder: Option<Holder>,
    /// The time of the last write by the writer's clock, which [`super::RedLock`] sets. It changes
    /// with every write.
    pub written: Option<Timestamp>,
}

/// The holder of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The claim's id. It is empty if the holder does not use this crate.
    pub claim: String,
    /// The holder's name, shown to users.
    pub identity: String,
    /// The holder's TTL.
    pub ttl: Duration,
    /// The number of renewals.
    pub renewals: u64,
}

/// A holder's heartbeat, which changes with every renewal.
pub type Heartbeat = (String, u64, Option<Timestamp>);

impl MemberState {
    /// Returns whether the member has no Lease, not even a placeholder.
    #[must_use]
    pub const fn is_missing(&self) -> bool {
        !self.joined && self.written.is_none()
    }

    /// Returns the holder's heartbeat: its claim and renewals, or the time of the last write if the
    /// holder does not use this crate.
    #[must_use]
    pub fn heartbeat(&self) -> Option<Heartbeat> {
        let holder = self.holder.as_ref()?;
        let ours = !holder.claim.is_empty();
        let who = if ours {
            &holder.claim
        } else {
            &holder.identity
        };
        Some((
            who.clone(),
            holder.renewals,
            if ours { None } else { self.written },
        ))
    }

    /// Grants the member with this token, if it is free or its holder is `expired`. Returns `None`
    /// if it cannot be granted.
    #[must_use]
    pub fn grant(&self, holder: &Holder, token: u64, expired: Option<&Heartbeat>) -> Option<Self> {
        let heartbeat = self.heartbeat();
        let free = heartbeat.is_none() || heartbeat.as_ref() == expired;
        (self.joined && free && token > self.token).then(|| Self {
            joined: true,
            token,
            longest: self.longest.max(holder.ttl),
            holder: Some(holder.clone()),
            written: self.written,
        })
    }

    /// Renews the holder, whose token a majority accepted. If the member was absent at that time,
    /// grants it now if it is free. Returns `None` if another client holds it.
    #[must_use]
    pub fn renew(&self, holder: &Holder, token: u64, expired: Option<&Heartbeat>) -> Option<Self> {
        if self.joined
            && self
                .holder
                .as_ref()
                .is_some_and(|present| present.claim == holder.claim)
        {
            return Some(Self {
                holder: Some(holder.clone()),
                ..self.clone()
            });
        }
        // No other holder was ever granted this token.
        let before = Self {
            token: self.token.saturating_sub(u64::from(self.token == token)),
            ..self.clone()
        };
        before.grant(holder, token, expired)
    }

    /// Releases the member if this claim holds it. The token stays.
    #[must_use]
    pub fn release(&self, claim: &str) -> Option<Self> {
        let held = self
            .holder
            .as_ref()
            .is_some_and(|holder| holder.claim == claim);
        held.then(|| Self {
            holder: None,
            ..self.clone()
        })
    }

    /// Lets the member take part, free and with the majority's token.
    #[must_use]
    pub fn join(&self, token: u64, longest: Duration) -> Self {
        let (token, longest) = (token.max(self.token), longest.max(self.longest));
        Self {
            joined: true,
            token,
            longest,
            holder: None,
            written: self.written,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holder(claim: &str) -> Holder {
        Holder {
            claim: claim.into(),
            identity: "pod".into(),
            ttl: Duration::from_secs(15),
            renewals: 0,
        }
    }

    fn joined() -> MemberState {
        MemberState::default().join(4, Duration::from_secs(1))
    }

    #[test]
    fn a_member_without_a_lease_cannot_be_granted() {
        assert_eq!(MemberState::default().grant(&holder("a"), 1, None), None);
    }

    #[test]
    fn a_grant_needs_a_free_member_and_a_higher_token() {
        assert_eq!(joined().grant(&holder("a"), 4, None), None);
        let held = joined().grant(&holder("a"), 5, None).unwrap();
        assert_eq!((held.token, held.longest), (5, Duration::from_secs(15)));
        assert_eq!(held.grant(&holder("b"), 6, None), None);
        let heartbeat = held.heartbeat();
        assert!(held.grant(&holder("b"), 6, heartbeat.as_ref()).is_some());
        let renewed = held
            .renew(
                &Holder {
                    renewals: 1,
                    ..holder("a")
                },
                5,
                None,
            )
            .unwrap();
        assert_eq!(
            renewed.grant(&holder("b"), 6, heartbeat.as_ref()),
            None,
            "it lives"
        );
    }

    #[test]
    fn only_the_holder_releases_and_the_token_stays() {
        let held = joined().grant(&holder("a"), 5, None).unwrap();
        assert_eq!(
            (held.release("b"), held.renew(&holder("b"), 6, None)),
            (None, None)
        );
        let free = held.release("a").unwrap();
        assert_eq!((free.holder.is_none(), free.token), (true, 5));
    }

    #[test]
    fn a_holder_regains_a_member_that_was_absent() {
        assert_eq!(
            joined().renew(&holder("a"), 3, None),
            None,
            "others were granted it since"
        );
        for token in [4, 5] {
            let regained = joined().renew(&holder("a"), token, None).unwrap();
            assert_eq!(
                (regained.token, regained.holder),
                (token, Some(holder("a")))
            );
        }
    }

    #[test]
    fn a_member_joins_with_the_majoritys_state() {
        let stale = joined().grant(&holder("a"), 5, None).unwrap();
        let again = stale.join(9, Duration::from_secs(60));
        assert_eq!(
            (again.token, again.longest, again.holder),
            (9, Duration::from_secs(60), None)
        );
    }
}
