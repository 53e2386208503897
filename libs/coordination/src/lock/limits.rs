//! Valid ranges of a lock's parameters, and of a state that is read: anybody may have written it.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Deserializer, de::Error};

use super::{Claim, Holder, MAX_HOLDERS, MAX_WAITERS, Probe};

/// The shortest TTL. A Lease counts in seconds.
pub const SHORTEST_TTL: Duration = Duration::from_secs(1);
/// The longest TTL. After a crash, others wait this long.
pub const LONGEST_TTL: Duration = Duration::from_secs(3600);
/// The most permits of a semaphore.
pub const MOST_PERMITS: u32 = 512;
/// The most characters of an identity.
const LONGEST_IDENTITY: usize = 200;
/// The most bytes of an id. A client's id becomes the value of a label.
const LONGEST_ID: usize = 63;
/// The longest time limit of a first call. A call that hangs must not cost minutes of a long TTL.
const FIRST_CALL: Duration = Duration::from_secs(5);
/// An API server gives up a request after this time.
const LONGEST_CALL: Duration = Duration::from_secs(60);

/// A parameter is out of range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// A Kubernetes object cannot have this name.
    #[error("{name:?} is not a valid name: {}", name_rule(name))]
    Name {
        /// The rejected name.
        name: String,
    },
    /// The TTL is out of range.
    #[error(
        "the TTL of a lock must be from 1 s to 1 h, not {given:?}: it is how long others wait after a crash"
    )]
    Ttl {
        /// The rejected TTL.
        given: Duration,
    },
    /// The number of permits is out of range.
    #[error(
        "{take} of {of} permits cannot be claimed: a semaphore has 1 to {MOST_PERMITS} permits, and a claim takes 1 to all of them"
    )]
    Permits {
        /// The permits claimed.
        take: u32,
        /// All permits of the semaphore.
        of: u32,
    },
    /// The identity is invalid.
    #[error(
        "an identity has 1 to {LONGEST_IDENTITY} characters, without spaces and control characters"
    )]
    Identity,
}

const fn name_rule(name: &str) -> &'static str {
    if name.is_empty() {
        return "it must not be empty";
    }
    "it needs lower-case letters, digits, '-' and '.', a letter or digit at both ends, and 253 characters at most"
}

/// Checks that a Kubernetes object can have this name (a DNS-1123 subdomain).
pub fn object_name(name: &str) -> Result<(), Invalid> {
    let ends = |part: &str| {
        let inner = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
        part.bytes().next().is_some_and(inner) && part.bytes().last().is_some_and(inner)
    };
    let plain = name
        .bytes()
        .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-' || b == b'.');
    let good = plain && name.len() <= 253 && name.split('.').all(ends);
    if good {
        Ok(())
    } else {
        Err(Invalid::Name {
            name: name.to_owned(),
        })
    }
}

pub fn ttl(given: Duration) -> Result<(), Invalid> {
    if (SHORTEST_TTL..=LONGEST_TTL).contains(&given) {
        Ok(())
    } else {
        Err(Invalid::Ttl { given })
    }
}

pub(super) const fn mode(mode: super::Mode) -> Result<(), Invalid> {
    match mode {
        super::Mode::Permits { take, of } if take == 0 || take > of || of > MOST_PERMITS => {
            Err(Invalid::Permits { take, of })
        }
        _ => Ok(()),
    }
}

pub fn identity(identity: &str) -> Result<(), Invalid> {
    let good = (1..=LONGEST_IDENTITY).contains(&identity.chars().count())
        && !identity
            .chars()
            .any(|c| c.is_control() || c.is_whitespace());
    if good { Ok(()) } else { Err(Invalid::Identity) }
}

/// Returns the time limit of one call to the API server, for a lock with this TTL.
pub fn call_limit(ttl: Duration) -> Duration {
    FIRST_CALL.min(ttl / 5)
}

/// Returns the time limit up to which that of [`call_limit`] grows while the API server is slow.
pub(super) fn longest_call(ttl: Duration) -> Duration {
    LONGEST_CALL.min(ttl / 5)
}

/// Returns how long to wait for the API server in an operation on a lock with this TTL: a quarter
/// of the TTL up to a minute, and no less than `least`.
#[must_use]
pub fn operation_limit(ttl: Duration, least: Duration) -> Duration {
    LONGEST_CALL.min(ttl / 4).max(least)
}

pub(super) fn holders<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Holder>, D::Error> {
    let holders = Vec::<Holder>::deserialize(from)?;
    at_most(MAX_HOLDERS, holders.len(), "holders")?;
    let slots = holders.iter().map(|holder| holder.slots.len()).sum();
    at_most(MOST_PERMITS as usize, slots, "slots")?;
    holders.iter().try_for_each(|holder| claim(&holder.claim))?;
    Ok(holders)
}

pub(super) fn probes<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<BTreeMap<String, Probe>, D::Error> {
    let probes = BTreeMap::deserialize(from)?;
    at_most(MAX_WAITERS, probes.len(), "probes")?;
    Ok(probes)
}

pub(super) fn claim<E: Error>(claim: &Claim) -> Result<(), E> {
    let longest = claim.id.len().max(claim.client.len());
    at_most(LONGEST_ID, longest, "bytes in an id")?;
    ttl(claim.ttl())
        .and_then(|()| mode(claim.mode))
        .and_then(|()| identity(&claim.identity))
        .map_err(|invalid| E::custom(format_args!("claim {:?}: {invalid}", claim.id)))
}

pub(super) fn at_most<E: Error>(limit: usize, count: usize, what: &str) -> Result<(), E> {
    if count > limit {
        return Err(E::custom(format_args!("{count} {what}, more than {limit}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Mode;

    #[test]
    fn a_long_ttl_does_not_make_calls_long() {
        assert_eq!(call_limit(SHORTEST_TTL), Duration::from_millis(200));
        assert_eq!(call_limit(LONGEST_TTL), Duration::from_secs(5));
    }

    #[test]
    fn lock_parameters_out_of_range_are_rejected() {
        for good in ["a", "web-0", "a.b-c.9", &"x".repeat(253)] {
            assert_eq!(object_name(good), Ok(()), "{good}");
        }
        for bad in [
            "",
            "A",
            "a_b",
            "-a",
            "a-",
            "a..b",
            ".a",
            "a/b",
            "ä",
            &"x".repeat(254),
        ] {
            assert!(object_name(bad).is_err(), "{bad}");
        }
        for bad in [
            Duration::ZERO,
            Duration::from_millis(999),
            Duration::from_secs(365 * 86_400),
        ] {
            assert!(ttl(bad).is_err(), "{bad:?}");
        }
        for (take, of, good) in [
            (1, 1, true),
            (3, 3, true),
            (0, 3, false),
            (4, 3, false),
            (1, MOST_PERMITS + 1, false),
        ] {
            assert_eq!(
                mode(Mode::Permits { take, of }).is_ok(),
                good,
                "{take} of {of}"
            );
        }
        assert!(identity("web-0").is_ok() && identity("").is_err() && identity("a b").is_err());
    }
}
