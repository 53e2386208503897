//! Which Leases may be deleted when their locks are idle.
//!
//! Deleting a free Lease is safe at any time: tokens are resourceVersions, which go on rising, and
//! the next claim creates the Lease again. But a client may lack the right to create it, and a
//! Lease that somebody else made is theirs.

use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    ResourceExt,
    api::{DeleteParams, ObjectMeta, Preconditions},
};
use quorate_crds::names;

use super::LockState;

/// Annotation on a Lease: `true` if a claim has created it, and `false` if it was made beforehand.
pub const DELETE_WHEN_IDLE: &str = "quorate.io/delete-when-idle";

/// Records who made a Lease, in the first write that makes it a lock.
pub(super) fn mark(metadata: &mut ObjectMeta) {
    let is_new = metadata.resource_version.is_none();
    let annotations = metadata.annotations.get_or_insert_default();
    if !annotations.contains_key(names::LOCK) {
        let mark = annotations.entry(DELETE_WHEN_IDLE.to_owned());
        mark.or_insert_with(|| is_new.to_string());
    }
}

/// A version of a Lease that nobody holds, and that nothing is known to depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FreeLease {
    name: String,
    uid: String,
    version: String,
    is_marked: bool,
}

impl FreeLease {
    /// Returns the Lease with this state, unless it has to stay. Waiters do not keep it: a live one
    /// takes a free lock at once, or claims it again.
    #[must_use]
    pub fn of(lease: &Lease, state: &LockState) -> Option<Self> {
        let annotations = lease.annotations();
        let has = |key: &str| annotations.contains_key(key);
        let is_needed = !state.is_free()
            || has(names::REDLOCK)
            || has(names::FENCING_TOKEN)
            || !lease.owner_references().is_empty()
            || !lease.finalizers().is_empty();
        let mut keys = annotations.keys().chain(lease.labels().keys());
        let mark = annotations.get(DELETE_WHEN_IDLE);
        let may_go = match mark {
            Some(mark) => mark == "true",
            // Helm, `kubectl apply` and their like leave traces.
            None => keys.all(|key| key.starts_with("quorate.io/")),
        };
        if is_needed || !may_go || !has(names::LOCK) {
            return None;
        }
        Some(Self {
            name: lease.name_any(),
            uid: lease.uid()?,
            version: lease.resource_version()?,
            is_marked: mark.is_some(),
        })
    }

    /// Returns the Lease's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns whether the Lease is marked for deletion. Otherwise an older client used it first,
    /// and it may have been made beforehand.
    #[must_use]
    pub const fn is_marked(&self) -> bool {
        self.is_marked
    }

    /// Returns the parameters of a deletion that fails if the Lease has changed since this version.
    #[must_use]
    pub fn deletion(&self) -> DeleteParams {
        DeleteParams::default().preconditions(Preconditions {
            uid: Some(self.uid.clone()),
            resource_version: Some(self.version.clone()),
        })
    }
}
