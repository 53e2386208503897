//! Why a change that was rolled back is tried again without a person's command.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// What has brought a rejected change back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReturnReason {
    /// The pods without the change had failed too or the API server was down, and all pods are
    /// healthy again.
    OutageOver,
    /// The old files did not cure the failed pods.
    OldFilesDidNotHelp,
    /// A gate went on failing with the old files, and passes now.
    GateRecovered,
    /// A failed pod has recovered while it still had the change.
    RecoveredWithIt,
    /// New pods had failed only to start, and a pause is over.
    StartMayHaveFailedByChance,
    /// Pods fail with the old content too.
    OldContentFails,
    /// Pods fail with the old content too, and the rejected Secrets are tried by themselves.
    SecretsFirst,
    /// Another workload has got the rejected Secret since, and may be its server.
    ServerHasSecret,
    /// Two sources have failed one after the other, and are tried together.
    JointTrial,
    /// The refused value of an independent source is offered to one pod.
    Offer,
    /// An edit had failed while a password was being rotated, and the rotation is over.
    RotationOver,
    /// A protected workload has got a new pod spec.
    NewPodSpec,
    /// Only the pods that a release replaces had rejected the change.
    OnlyOldPodsRejected,
    /// The new pods of a release cannot start on the published files.
    NewPodsCannotStart,
    /// The new pods of a release have all recovered with the change.
    NewPodsRecovered,
    /// A new password may reach the pods only together with the change.
    PasswordNeedsIt,
    /// The pods whose checks had refused the change have been replaced.
    PodsReplaced,
    /// Another version of the operator has recorded a reason that this one cannot tell.
    #[serde(other)]
    Unknown,
}

/// The last return of a rejected change, as the published Secret records it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returned {
    /// The revision in which the change was rolled back.
    pub revision: i64,
    /// What has brought it back.
    pub reason: ReturnReason,
    /// The time of the return.
    pub at: Timestamp,
    /// The highest revision at that time. The new try has a later one.
    pub after: i64,
}

/// A change that was rolled back, and that Quorate has tried again by itself.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReturnStatus {
    /// The revision in which the change was rolled back.
    pub revision: i64,
    /// What has brought it back, as one word such as `OutageOver`.
    pub reason: String,
    /// The same for people.
    pub message: String,
    /// The time of the return.
    pub time: Time,
}
