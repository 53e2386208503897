//! Why a register cannot be opened, and what to do about it.

use crate::{lock::Invalid, register::kube_register::FORBIDDEN};

/// Reasons why a register cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The name is invalid.
    #[error("{0}")]
    Invalid(#[from] Invalid),
    /// The clusters are not named, or two have the same name.
    #[error("register {register}: each of its clusters needs a unique name: {given}")]
    Names {
        /// Namespace and name.
        register: String,
        /// The names given.
        given: String,
    },
    /// Too few clusters reply to find out the register's members.
    #[error(
        "register {register}: {known} of {members} clusters know it; {needed} are needed to open it, and all to create it: {why}"
    )]
    Unknown {
        /// Namespace and name.
        register: String,
        /// The number of clusters that know it.
        known: usize,
        /// The number of clusters.
        members: usize,
        /// The number needed.
        needed: usize,
        /// The problem with each of the others.
        why: String,
    },
    /// Two of the clusters are the same one.
    #[error(
        "register {register}: {one} and {other} are the same cluster, since they have the same acceptor: remove one of them, because they would fail together and yet count twice"
    )]
    Same {
        /// Namespace and name.
        register: String,
        /// The first name of the cluster.
        one: String,
        /// Its second name.
        other: String,
    },
    /// Too few of the register's clusters are known to the caller.
    #[error(
        "register {register} is on the clusters {actual}, and too few of them are among {given}: add them"
    )]
    Members {
        /// Namespace and name.
        register: String,
        /// The register's clusters.
        actual: String,
        /// The clusters given.
        given: String,
    },
    /// The clusters have two registers of this name.
    #[error(
        "register {register} exists twice, in {one} and in {other}, with different members: check the kubeconfigs and the members of the ClusterQuorum in each cluster, or delete the acceptors of the register that is not used"
    )]
    Split {
        /// Namespace and name.
        register: String,
        /// A cluster with one of the registers.
        one: String,
        /// A cluster with the other.
        other: String,
    },
    /// The creation of the register began with other acceptors.
    #[error(
        "register {register} is half-created on {actual}, and the acceptors on {given} are not the same: give the ClusterQuorum the same members in all clusters; if a member was lost, run kubectl quorate clusterquorum members forget {forget}"
    )]
    HalfCreated {
        /// Namespace and name.
        register: String,
        /// The clusters that the creation began with.
        actual: String,
        /// The clusters given.
        given: String,
        /// The arguments of the command: ClusterQuorum and register.
        forget: String,
    },
    /// A cluster did not agree to the creation.
    #[error("register {register} is not created, which needs every cluster: {cluster}: {why}")]
    NotCreated {
        /// Namespace and name.
        register: String,
        /// The cluster.
        cluster: String,
        /// The problem.
        why: String,
    },
    /// The register existed and has lost all its data.
    #[error(
        "register {register} existed, and all its acceptors are gone, with its data: to create it again, run kubectl quorate clusterquorum members forget {cluster_quorum} {name}"
    )]
    Lost {
        /// Namespace and name.
        register: String,
        /// The name without the namespace.
        name: String,
        /// The ClusterQuorum.
        cluster_quorum: String,
    },
    /// The name is reserved.
    #[error(
        "register {register}: names that begin with registry. or config-registry. are reserved: choose another one"
    )]
    Reserved {
        /// Namespace and name.
        register: String,
    },
    /// The ClusterQuorum's registry cannot be read or written.
    #[error("registry {registry}, which records registers before they are created: {why}")]
    Registry {
        /// Namespace and name.
        registry: String,
        /// The reason.
        why: String,
    },
    /// The acceptors have content that does not belong to such a register.
    #[error("register {register} cannot be read: {why}")]
    Unreadable {
        /// Namespace and name.
        register: String,
        /// The problem in each cluster.
        why: String,
    },
}

impl OpenError {
    /// Returns whether clusters are out of reach, so that a later attempt may succeed.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        match self {
            Self::Unknown { why, .. }
            | Self::NotCreated { why, .. }
            | Self::Registry { why, .. } => !why.contains(FORBIDDEN),
            _ => false,
        }
    }
}
