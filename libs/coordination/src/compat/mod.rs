//! The deprecated names of the oldest release. Each module here is re-exported by the public module
//! of the same name.

mod functions;
mod methods;

/// The remedy for a missing ClusterQuorum that may still be a `ClusterSet`.
pub const MIGRATE: &str =
    "or convert a ClusterSet of this name: kubectl quorate clusterquorum migrate";

/// Those of the crate's root.
pub(crate) mod root {
    /// The former name of [`CounterReply`](crate::CounterReply).
    #[deprecated(note = "use `CounterReply`")]
    pub type Answer = crate::CounterReply;

    /// The former name of [`Completed`](crate::Completed).
    #[deprecated(note = "use `Completed`")]
    pub type Done<R, O> = crate::Completed<R, O>;

    /// The former name of [`RegisterError`](crate::RegisterError).
    #[deprecated(note = "use `RegisterError`")]
    pub type Failure = crate::RegisterError;

    /// The former name of [`RetryPolicy`](crate::RetryPolicy).
    #[deprecated(note = "use `RetryPolicy`")]
    pub type Pace = crate::RetryPolicy;

    /// The former name of [`OperationError`](crate::OperationError).
    #[deprecated(note = "use `OperationError`")]
    pub type Undone = crate::OperationError;
}

/// Those of [`crate::clusters`].
pub(crate) mod clusters {
    use std::time::Duration;

    use crate::clusters::{
        CALL_TIMEOUT, NamedClient, OnOverload, SameCluster, check_distinct, cluster_uids,
    };

    /// The former name of [`NamedClient`](crate::clusters::NamedClient).
    #[deprecated(note = "use `NamedClient`")]
    pub type Named = crate::clusters::NamedClient;

    /// The former name of [`ClusterQuorumError`](crate::clusters::ClusterQuorumError).
    #[deprecated(note = "use `ClusterQuorumError`")]
    pub type SetError = crate::clusters::ClusterQuorumError;

    /// The former name of [`CALL_TIMEOUT`].
    #[deprecated(note = "use `CALL_TIMEOUT`")]
    pub const CALL: Duration = CALL_TIMEOUT;

    /// Returns the uid of each cluster's namespace kube-system, or why it is unknown.
    #[deprecated(note = "use `members`, which checks that the clusters are distinct")]
    pub async fn identities(members: &[NamedClient]) -> Vec<(String, Result<String, String>)> {
        cluster_uids(members, OnOverload::Fail).await
    }

    /// The former name of `check_distinct`.
    #[deprecated(note = "use `check_distinct`")]
    pub fn distinct(clusters: &[(String, Result<String, String>)]) -> Result<(), SameCluster> {
        let known = clusters
            .iter()
            .filter_map(|(name, uid)| Some((name.as_str(), uid.as_deref().ok()?)));
        check_distinct(known)
    }
}

/// Those of [`crate::counter`].
pub(crate) mod counter {
    /// The former name of [`CounterReply`](crate::counter::CounterReply).
    #[deprecated(note = "use `CounterReply`")]
    pub type Answer = crate::counter::CounterReply;

    /// The former name of [`ValueChange`](crate::counter::ValueChange).
    #[deprecated(note = "use `ValueChange`")]
    pub type Change = crate::counter::ValueChange;

    /// The former name of [`IdempotencyKey`](crate::counter::IdempotencyKey).
    #[deprecated(note = "use `IdempotencyKey`")]
    pub type Key = crate::counter::IdempotencyKey;

    /// The former name of [`InvalidKey`](crate::counter::InvalidKey).
    #[deprecated(note = "use `InvalidKey`")]
    pub type NoKey = crate::counter::InvalidKey;

    /// The former name of [`OperationOutcome`](crate::counter::OperationOutcome).
    #[deprecated(note = "use `OperationOutcome`")]
    pub type Outcome = crate::counter::OperationOutcome;

    /// The former name of [`CounterRefusal`](crate::counter::CounterRefusal).
    #[deprecated(note = "use `CounterRefusal`")]
    pub type Refusal = crate::counter::CounterRefusal;

    /// The former name of [`WriteInfo`](crate::counter::WriteInfo).
    #[deprecated(note = "use `WriteInfo`")]
    pub type Signature = crate::counter::WriteInfo;
}

/// Those of [`crate::lock`].
pub(crate) mod lock {
    use std::time::Duration;

    /// The former name of [`Heartbeat`](crate::lock::Heartbeat).
    #[deprecated(note = "use `Heartbeat`")]
    pub type Sign = crate::lock::Heartbeat;

    /// The former name of `holder_ttl`.
    #[deprecated(note = "use `holder_ttl`")]
    #[must_use]
    pub fn believed(ttl: Duration) -> Duration {
        crate::lock::holder_ttl(ttl)
    }

    /// The former name of `observer_ttl`.
    #[deprecated(note = "use `observer_ttl`")]
    #[must_use]
    pub fn patience(ttl: Duration) -> Duration {
        crate::lock::observer_ttl(ttl)
    }
}

/// Those of [`crate::queue`].
pub(crate) mod queue {
    /// The former name of [`SequenceRange`](crate::queue::SequenceRange).
    #[deprecated(note = "use `SequenceRange`")]
    pub type Numbers = crate::queue::SequenceRange;

    /// The former name of [`MessageFilter`](crate::queue::MessageFilter).
    #[deprecated(note = "use `MessageFilter`")]
    pub type Which = crate::queue::MessageFilter;

    /// The former name of [`gc`](crate::queue::gc).
    #[deprecated(note = "use `gc`")]
    pub mod janitor {
        pub use crate::queue::gc::{
            CleanupTask as Duty, GRACE, ItemSummary as Outline, KEEP_UNNAMED, MOST_ACKNOWLEDGED,
            cleanup_tasks as duties, counts, run,
        };
    }
}

/// Those of [`crate::queue::item`].
pub(crate) mod item {
    /// The former name of [`StaleReason`](crate::queue::item::StaleReason).
    #[deprecated(note = "use `StaleReason`")]
    pub type Now = crate::queue::item::StaleReason;

    /// The former name of [`SendOutcome`](crate::queue::item::SendOutcome).
    #[deprecated(note = "use `SendOutcome`")]
    pub type Sending = crate::queue::item::SendOutcome;

    /// The former name of [`Heartbeat`](crate::queue::item::Heartbeat).
    #[deprecated(note = "use `Heartbeat`")]
    pub type Sign = crate::queue::item::Heartbeat;
}

/// Those of [`crate::quorum`].
pub(crate) mod quorum {
    use std::time::Duration;

    use crate::{
        clusters::NamedClient,
        quorum::{RegisterStatus, list_registers},
    };

    /// The former name of [`AcceptorReply`](crate::quorum::AcceptorReply).
    #[deprecated(note = "use `AcceptorReply`")]
    pub type Answer<S> = crate::quorum::AcceptorReply<S>;

    /// The former name of [`ReconfigureError`](crate::quorum::ReconfigureError).
    #[deprecated(note = "use `ReconfigureError`")]
    pub type ChangeError = crate::quorum::ReconfigureError;

    /// The former name of [`KubeTransport`](crate::quorum::KubeTransport).
    #[deprecated(note = "use `KubeTransport`")]
    pub type KubeLinks = crate::quorum::KubeTransport;

    /// The former name of [`ReconfigurableRegister`](crate::quorum::ReconfigurableRegister).
    #[deprecated(note = "use `ReconfigurableRegister`")]
    pub type MovingRegister<S, L> = crate::quorum::ReconfigurableRegister<S, L>;

    /// The former name of [`NextEpoch`](crate::quorum::NextEpoch).
    #[deprecated(note = "use `NextEpoch`")]
    pub type Next = crate::quorum::NextEpoch;

    /// The former name of [`Membership`](crate::quorum::Membership).
    #[deprecated(note = "use `Membership`")]
    pub type Place = crate::quorum::Membership;

    /// The former name of [`HigherPromise`](crate::quorum::HigherPromise).
    #[deprecated(note = "use `HigherPromise`")]
    pub type Refusal = crate::quorum::HigherPromise;

    /// The former name of [`RegisterStatus`](crate::quorum::RegisterStatus).
    #[deprecated(note = "use `RegisterStatus`")]
    pub type Standing = crate::quorum::RegisterStatus;

    /// The former name of `list_registers`.
    #[deprecated(note = "use `list_registers`")]
    pub async fn survey(
        clusters: &[NamedClient],
        namespace: &str,
        limit: Duration,
    ) -> (Vec<RegisterStatus>, Vec<(String, String)>) {
        list_registers(clusters, namespace, limit).await
    }

    pub use super::functions::*;
}

/// Those of [`crate::redlock`].
pub(crate) mod redlock {
    /// The former name of [`Heartbeat`](crate::redlock::Heartbeat).
    #[deprecated(note = "use `Heartbeat`")]
    pub type Sign = crate::redlock::Heartbeat;
}

#[cfg(test)]
mod tests {
    use crate::quorum::Chosen;

    #[test]
    fn an_unfinished_change_of_members_is_read() {
        let text = r#"{"value":7,"next":{"place":{"epoch":2,"members":{"eu":"u"}},"after":{"round":1,"proposer":"p"}}}"#;
        let next = serde_json::from_str::<Chosen<i64>>(text).unwrap().next;
        assert_eq!(next.unwrap().membership.members["eu"], "u");
    }
}
