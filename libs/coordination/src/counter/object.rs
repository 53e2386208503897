//! The counter's state in a DistributedCounter. Users write the spec; the status is the counter.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Resource, api::ObjectMeta};
use quorate_crds::{CounterKeyBucket, CounterKeyBucketSpec, DistributedCounter, MAX_BUCKET_KEYS};

use super::{anonymous, bucket::Bucket, limits, state::CounterState};
use crate::{
    KubeState, OutOfRange,
    out_of_range::within,
    restore::{self, Numbered, Restored},
};

/// Reasons why the status of a DistributedCounter cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCounter {
    /// The object exceeds a limit.
    #[error(transparent)]
    OutOfRange(#[from] OutOfRange),
    /// An entry of `status.anonymousWriters` cannot be read.
    #[error(
        "entry {number} of status.anonymousWriters is invalid, so another program wrote it: remove the field"
    )]
    AnonymousWriter {
        /// The entry's number, from 1.
        number: usize,
    },
    /// The object was restored from a backup.
    #[error(transparent)]
    Restored(#[from] Restored),
    /// The counter counts over several clusters.
    #[error(
        "it counts over ClusterQuorum {cluster_quorum}, and its status is not used: open it with kubectl quorate counter, or Counter::open"
    )]
    InQuorum {
        /// The ClusterQuorum.
        cluster_quorum: String,
    },
}

impl KubeState for CounterState {
    type Object = DistributedCounter;
    type Error = InvalidCounter;

    const IN_STATUS: bool = true;
    const WATCH_FIELD: Option<&'static str> = Some("status.next");

    /// Users choose the bounds, so they create the object.
    fn when_missing() -> Option<Self> {
        None
    }

    fn from_object(object: &DistributedCounter) -> Result<Self, InvalidCounter> {
        if let Some(set) = &object.spec.cluster_quorum_ref {
            return Err(InvalidCounter::InQuorum {
                cluster_quorum: set.name.clone(),
            });
        }
        restore::check::<Self>(&object.metadata)?;
        let status = object.status.clone().map(anonymous::unpacked).transpose()?;
        status.iter().try_for_each(limits::check)?;
        let fresh = Self {
            uid: object.metadata.uid.clone().unwrap_or_default(),
            ..Self::new(object.spec.clone())
        };
        Ok(match status {
            Some(status) => Self { status, ..fresh },
            None => fresh,
        })
    }

    fn to_object(&self, metadata: ObjectMeta) -> DistributedCounter {
        DistributedCounter {
            metadata,
            spec: self.spec.clone(),
            status: Some(anonymous::packed(&self.status)),
        }
    }
}

impl Numbered for CounterState {
    const COMMAND: &'static str = "counter";
    const LEAVES_TRACE: bool = true;

    fn is_used(&self) -> bool {
        self.status != Self::new(self.spec.clone()).status
    }

    fn last(object: &DistributedCounter) -> Option<i64> {
        Some(object.status.as_ref()?.value)
    }

    fn resume(&mut self, last: i64) {
        self.status.value = last;
        // An old entry would deny a write that its writer made after the backup.
        self.status.writers.clear();
        self.status.next.clear();
        // The new value is not the last writer's.
        self.status.last_write = None;
    }
}

impl KubeState for Bucket {
    type Object = CounterKeyBucket;
    type Error = OutOfRange;

    fn when_missing() -> Option<Self> {
        Some(Self::default())
    }

    fn from_object(object: &CounterKeyBucket) -> Result<Self, Self::Error> {
        let CounterKeyBucketSpec { counter, keys } = object.spec.clone();
        within(
            "the size of a bucket of its keys",
            keys.len(),
            MAX_BUCKET_KEYS,
        )?;
        Ok(Self { counter, keys })
    }

    fn to_object(&self, mut metadata: ObjectMeta) -> CounterKeyBucket {
        let Self { counter, keys } = self.clone();
        // Kubernetes deletes the buckets together with the counter, whose uid is in their names.
        let uid = metadata
            .name
            .as_deref()
            .and_then(|name| name.split('.').next());
        let owner = OwnerReference {
            api_version: DistributedCounter::api_version(&()).into_owned(),
            kind: DistributedCounter::kind(&()).into_owned(),
            name: counter.clone(),
            uid: uid.unwrap_or_default().to_owned(),
            ..OwnerReference::default()
        };
        metadata.owner_references.get_or_insert(vec![owner]);
        CounterKeyBucket {
            metadata,
            spec: CounterKeyBucketSpec { counter, keys },
        }
    }
}
