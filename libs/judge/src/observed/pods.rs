//! What is known of a config's pods.

use jiff::Timestamp;
use quorate_crds::{ContentRef, Refuser, ReplicaState};

use super::{
    Part, Reception, Rights,
    health::{PodHealth, PodTemplate},
};

/// A pod that has not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pod {
    /// metadata.uid.
    pub uid: String,
    /// metadata.name.
    pub name: String,
    /// Whether the pod's condition Ready is true.
    pub ready: bool,
    /// Whether the pod is being deleted. On an unreachable node that may last forever, so the pod
    /// stays an eligible voter. It takes no other part.
    pub terminating: bool,
    /// The labels and the node that the steps of a Canary ask for.
    pub placement: quorate_crds::Placement,
    /// Crashes, changes of readiness, and probes.
    pub health: PodHealth,
    /// Its part in a trial. Only the inputs of a reconcile have it.
    pub part: Part,
}

impl Pod {
    /// What its part allows.
    #[must_use]
    pub const fn rights(&self) -> Rights {
        let reception = match self.health.origin {
            Some(_) => Reception::Replacement,
            None => Reception::Files,
        };
        Rights::of(self.part, reception)
    }

    /// Its template, if it has a sidecar and a workload.
    #[must_use]
    pub fn template(&self) -> Option<&PodTemplate> {
        self.health.template.as_deref()
    }
}

/// The report of a pod: its ConfigReplica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaReport {
    /// The pod's uid.
    pub pod_uid: String,
    /// The pod's name.
    pub pod: String,
    /// The revision of the pod's files.
    pub running_revision: Option<i64>,
    /// The reported state. The next three fields identify the content it applies to.
    pub state: ReplicaState,
    /// The revision that the state applies to.
    pub revision: Option<i64>,
    /// The hash of that revision's content.
    pub hash: Option<String>,
    /// The uid of the Secret that the content was read from.
    pub proposal: Option<String>,
    /// The reason for the state.
    pub message: Option<String>,
    /// The Lamport stamp of the report.
    pub lamport: i64,
    /// Whether the sidecar reads compressed files.
    pub reads_gzip: bool,
    /// The creation time of the ConfigReplica, by the API server's clock.
    pub created_at: Timestamp,
    /// The last switch of the pod's files.
    pub reload: Reload,
}

/// What a report says of the last switch of files, and of its reload hooks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reload {
    /// When the files were switched, by the node's clock.
    pub applied_at: Option<Timestamp>,
    /// When the reported state began, by the node's clock.
    pub since: Option<Timestamp>,
    /// The revision whose files the pod has while hooks are still due.
    pub revision: Option<i64>,
    /// Why hooks fail, whatever the files are.
    pub error: Option<String>,
    /// Whether a hook that fails has succeeded earlier.
    pub has_hook_worked: bool,
    /// What has refused the files, if the pod rejects them.
    pub refused_by: Option<Refuser>,
    /// Whether a program takes the files through the local API, which counts as a reload hook.
    pub has_subscriber: bool,
}

impl ReplicaReport {
    /// Whether the application can read the files of this revision.
    #[must_use]
    pub fn has_files_of(&self, revision: i64) -> bool {
        self.reload.revision.or(self.running_revision) == Some(revision)
    }

    /// When the pod got its files, in Unix seconds by the node's clock.
    #[must_use]
    pub fn switched_at(&self) -> Option<i64> {
        let since = self
            .reload
            .since
            .filter(|_| self.state == ReplicaState::Applied);
        self.reload.applied_at.or(since).map(Timestamp::as_second)
    }

    /// Whether the pod says that it has the files of a config that exists.
    #[must_use]
    pub fn claims_files(&self) -> bool {
        self.running_revision.is_some() && self.state != ReplicaState::Orphaned
    }

    /// Whether the report is about exactly this candidate. A report about another one does not
    /// count.
    #[must_use]
    pub fn refers_to(&self, proposal: &ContentRef) -> bool {
        self.proposal.as_deref() == Some(proposal.uid.as_str())
            && self.revision == Some(proposal.revision)
            && self.hash.as_deref() == Some(proposal.hash.as_str())
    }

    /// Whether the pod cannot follow the head.
    ///
    /// A pending check of a candidate is no reason: the candidate's content may be what makes it
    /// hang.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        match self.state {
            ReplicaState::Orphaned => true,
            ReplicaState::Stale => self.revision == self.running_revision,
            ReplicaState::Staged
            | ReplicaState::Applied
            | ReplicaState::Rejected
            | ReplicaState::Unknown => false,
        }
    }
}
