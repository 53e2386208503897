//! The names of locks, which may be any text, and of their Leases.

use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use quorate_crds::head::hex;
use sha2::{Digest, Sha256};

use super::{Invalid, LockState, limits, object_name};
use crate::{KubeNamespace, KubeRegister, Session};

/// Annotation on a Lease: the name of its lock, if that is not the Lease's name.
pub const LOCK_NAME: &str = "quorate.io/lock-name";
/// The most bytes of a name in [`LOCK_NAME`]. The claims need the rest of the annotations' room.
const LONGEST_RECORDED: usize = 1024;
/// The most characters before the hash, so that a derived name has at most 63.
const LONGEST_HINT: usize = 30;

/// Returns the name of a lock's Lease. That is the lock's own name if a Lease can have it.
/// Otherwise it consists of the name's first letters and digits, and 128 bits of its SHA-256.
///
/// # Errors
/// If the name is empty.
pub fn lease_name(lock: &str) -> Result<String, Invalid> {
    if lock.is_empty() || object_name(lock).is_ok() {
        return object_name(lock).map(|()| lock.to_owned());
    }
    let words = lock.split(|c: char| !c.is_ascii_alphanumeric());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    let mut hint = words.join("-").to_ascii_lowercase();
    hint.truncate(LONGEST_HINT);
    let hash = hex(&Sha256::digest(lock)[..16]);
    Ok(match hint.trim_end_matches('-') {
        "" => format!("lock-{hash}"),
        hint => format!("{hint}-{hash}"),
    })
}

/// Returns the name of a Lease's lock, if the Lease records one that leads to it.
#[must_use]
pub fn recorded_name(lease: &Lease) -> Option<&str> {
    let name = lease.annotations().get(LOCK_NAME)?;
    (lease_name(name).ok() == lease.metadata.name).then_some(name)
}

/// Returns the register of the lock with this name.
pub fn register(
    namespace: &KubeNamespace,
    lock: &str,
    session: &Session,
    ttl: std::time::Duration,
) -> Result<KubeRegister<LockState>, Invalid> {
    let lease = lease_name(lock)?;
    let register = KubeRegister::new(namespace, &lease, limits::call_limit(ttl))
        .with_longest_limit(limits::longest_call(ttl))
        .with_writer(session);
    Ok(if lease != lock && lock.len() <= LONGEST_RECORDED {
        register.with_annotation(LOCK_NAME, lock)
    } else {
        register
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn a_valid_name_keeps_its_lease() {
        for name in ["a", "web-0", "a.b-c.9", &"x".repeat(253)] {
            assert_eq!(lease_name(name).unwrap(), name);
        }
        assert!(lease_name("").unwrap_err().to_string().contains("empty"));
    }

    #[test]
    fn any_other_text_gets_a_lease_of_its_own() {
        let long = ["x".repeat(254), "x".repeat(255), "abcd/".repeat(999)];
        let short = ["A", "a_", "a/", "-a", ".", "..", " ", "\0", "ü", "u\u{308}"];
        let mut leases = HashSet::new();
        for name in long.iter().map(String::as_str).chain(short) {
            let lease = lease_name(name).unwrap();
            assert!(object_name(&lease).is_ok() && lease.len() <= 63, "{lease}");
            assert!(leases.insert(lease), "{name}");
        }
    }

    /// Clients of all versions must agree on it.
    #[test]
    fn the_derived_name_never_changes() {
        let lease = lease_name("order:123/ü").unwrap();
        assert_eq!(lease, "order-123-339c4b87a2e62b8ba7297bbfacb8b776");
    }
}
