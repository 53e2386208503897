//! Lets a restarted process go on with a claim of its predecessor.
//!
//! A claim's id is a hash of a random key, which only its client knows. So the lock stores nothing
//! more for this, and reading the lock does not reveal a ticket.

use std::{fmt, ops::Range, sync::Arc, time::Duration};

use smol_str::{SmolStr, format_smolstr};

use super::{
    Held, Holder, Lock, LockError, LockState, address, claim_guard::ClaimGuard, limits,
    min_hold::MinHold,
};
use crate::{Random, Register, RetryPolicy, Session, Step};

/// The digits of a ticket's checksum.
const CHECK_DIGITS: usize = 6;

/// What [`Lock::resume`] needs to go on with a held claim. Its text has 48 hexadecimal digits. Keep
/// it as secret as the right to release the lock.
#[derive(Clone, PartialEq, Eq)]
pub struct Ticket {
    pub(super) key: String,
    pub(super) token: u64,
    pub(super) ttl_millis: u64,
}

impl Ticket {
    /// Reads the text of a ticket; `None` if it is none.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let number = |digits: Range<usize>| u64::from_str_radix(text.get(digits)?, 16).ok();
        let ticket = Self {
            key: text.get(..20)?.to_owned(),
            token: number(20..36)?,
            ttl_millis: number(36..42)?,
        };
        (limits::ttl(ticket.ttl()).is_ok() && ticket.to_string() == text).then_some(ticket)
    }

    /// Returns the claim's TTL.
    #[must_use]
    pub const fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_millis)
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{}{:016x}{:06x}", self.key, self.token, self.ttl_millis);
        write!(f, "{text}{:.CHECK_DIGITS$}", Random::from_seed(&text).id())
    }
}

fn hash(key: &str) -> String {
    Random::from_seed(key).short_id()
}

/// Returns a new key, and the id of its claim.
pub(super) fn new_id(session: &Session, min_hold: MinHold) -> (String, SmolStr) {
    let key = session.random.id();
    let id = format_smolstr!("{}{}", address(&session.id), hash(&key));
    (key, min_hold.append_to(id))
}

/// Returns whether a holder belongs to an earlier session of the same client. A session knows what
/// became of its own claims, and may be releasing them.
fn is_of_predecessor(Holder { claim, .. }: &Holder, session: &Session) -> bool {
    if claim.is_anonymous() {
        return claim.client != address(&session.id);
    }
    let pods = claim.process.as_deref().zip(session.process.as_ref());
    claim.client != session.id
        && (claim.identity == session.identity || claim.identity == super::anonymous::IDENTITY)
        && pods.is_none_or(|(theirs, ours)| theirs.uid == ours.uid)
}

impl<R: Register<State = LockState>> Lock<R> {
    /// Renews the claim of this [ticket](Held::ticket), and holds it with the same token. The claim
    /// must be that of an earlier session with the same identity and pod, which has ended or has
    /// [abandoned](Held::abandon) it. This handle must have the ticket's TTL.
    ///
    /// # Errors
    /// [`LockError::NoSuchClaim`] if there is no such holder, or if the API server cannot be
    /// reached. The claim is then left to expire.
    pub async fn resume(&self, ticket: &Ticket) -> Result<Held<R>, LockError> {
        let (inner, hash) = (&self.0, hash(&ticket.key));
        let session = &inner.session;
        let is_named = |holder: &Holder| {
            let id = &holder.claim.id;
            id[address(id).len()..].starts_with(&hash)
                && u128::from(holder.claim.ttl_millis) == inner.ttl.as_millis()
        };
        let mut has_written = false;
        let done = inner.run(inner.ttl, RetryPolicy::urgent(), |state, now| {
            let holder = match state.holders.iter().find(|holder| is_named(holder)) {
                Some(holder) if has_written && holder.claim.client == session.id => {
                    return Step::Answer(true);
                }
                Some(holder) if is_of_predecessor(holder, session) => holder,
                _ => return Step::Answer(false),
            };
            let number = (holder.claim.mode).next_renewal(holder.renewals, &session.random);
            let Step::Write(mut next, _) = state.renew(&holder.claim.id, number, now) else {
                return Step::Answer(false);
            };
            for own in next.holders.iter_mut().filter(|one| is_named(one)) {
                own.claim.client = session.id.as_str().into();
            }
            if !next.notifies_all() {
                next.granted = Some(session.id.clone());
            }
            has_written = true;
            Step::Write(next, true)
        });
        let done = Box::pin(done).await?;
        let holder = done.at.state.holders.iter().find(|one| is_named(one));
        let Some(holder) = holder.filter(|_| done.outcome) else {
            let lock = inner.name.clone();
            return Err(LockError::NoSuchClaim { lock, claim: hash });
        };
        let mut guard = ClaimGuard::new(Arc::clone(inner), holder.claim.clone());
        (guard.key, guard.settled) = (ticket.key.clone(), true);
        Ok(Held::new(guard, holder, ticket.token, done.sent))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_with_any_wrong_digit_is_none() {
        let ticket = Ticket {
            key: Random::from_seed("key").id(),
            token: u64::MAX - 7,
            ttl_millis: 3_600_000,
        };
        let text = ticket.to_string();
        assert!(text.len() == 48 && Ticket::parse(&text) == Some(ticket));
        for at in 0..text.len() {
            for wrong in ["0", "1", "ü", ""] {
                let mut changed = text.clone();
                changed.replace_range(at..=at, wrong);
                assert!(changed == text || Ticket::parse(&changed).is_none(), "{at}");
            }
        }
    }
}
