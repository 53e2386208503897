//! The trace that a used counter leaves in its namespace, by which its successor is recognised.
//!
//! It is a CounterKeyBucket without an owner, because the counter's clients may write those. Its
//! annotation has the uid of the counter that uses the name. A client that may not read or write it
//! goes on without, and leaves that to the operator.

use std::time::Duration;

use kube::{Api, ResourceExt, api::PostParams};
use quorate_crds::{CounterKeyBucket, CounterKeyBucketSpec, names::RECORDED_UID};

use crate::{KubeNamespace, RegisterError, lock::lease_name, register::kube_register::timed_call};

/// The trace of one name.
pub(super) struct Trace<'a> {
    api: Api<CounterKeyBucket>,
    counter: &'a str,
    name: String,
    limit: Duration,
}

impl<'a> Trace<'a> {
    pub(super) fn of(namespace: &KubeNamespace, counter: &'a str, limit: Duration) -> Self {
        Self {
            api: namespace.api(),
            counter,
            // Only an empty name is invalid, and a name that is too long gets a hash.
            name: lease_name(&format!("{counter}.used")).unwrap_or_default(),
            limit,
        }
    }

    async fn read(&self) -> Result<Option<CounterKeyBucket>, RegisterError> {
        match timed_call(self.limit, "get", self.api.get_opt(&self.name)).await {
            Err(RegisterError::Refused(_)) => Ok(None),
            read => read,
        }
    }

    /// Returns the uid of the counter that has used the name, unless that is this one.
    pub(super) async fn predecessor(&self, uid: &str) -> Result<Option<String>, RegisterError> {
        let trace = self.read().await?;
        let user = trace.and_then(|mut trace| trace.annotations_mut().remove(RECORDED_UID));
        Ok(user.filter(|user| user != uid))
    }

    /// Records that the counter with this uid uses the name.
    pub(super) async fn leave(&self, uid: &str) -> Result<(), RegisterError> {
        let spec = CounterKeyBucketSpec {
            counter: self.counter.to_owned(),
            ..CounterKeyBucketSpec::default()
        };
        let stored = self.read().await?;
        let (exists, params) = (stored.is_some(), PostParams::default());
        let mut trace = stored.unwrap_or_else(|| CounterKeyBucket::new(&self.name, spec));
        let before = trace
            .annotations_mut()
            .insert(RECORDED_UID.to_owned(), uid.to_owned());
        let written = if before.as_deref() == Some(uid) {
            return Ok(());
        } else if exists {
            timed_call(
                self.limit,
                "update",
                self.api.replace(&self.name, &params, &trace),
            )
            .await
        } else {
            timed_call(self.limit, "create", self.api.create(&params, &trace)).await
        };
        match written {
            // At a conflict, another client of the same counter was first.
            Ok(_) | Err(RegisterError::Conflict | RegisterError::Refused(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
