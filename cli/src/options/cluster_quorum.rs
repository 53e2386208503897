//! The options of `clusterquorum`.

use clap::{Args, Subcommand};

use crate::compat::cluster_sets::MigrateArgs;

/// The commands of `clusterquorum`.
#[derive(Subcommand, Clone, Debug)]
pub enum ClusterQuorumCommand {
    /// List, change and replace the member clusters of registers. A register is the replicated
    /// state of one config, counter or lock.
    #[command(subcommand)]
    Members(Members),
    /// Copy ClusterSets, which are deprecated, to ClusterQuorums; a preview without --apply.
    Migrate(MigrateArgs),
}

/// The commands of `clusterquorum members`.
#[derive(Subcommand, Clone, Debug)]
pub enum Members {
    /// List the registers of a ClusterQuorum, their member clusters, and lost members.
    List(MembersOf),
    /// Change the members of registers to the clusters in the spec of the ClusterQuorum.
    ///
    /// Edit the ClusterQuorum in each cluster first. All new members must be reachable, and a
    /// majority of the current members. Clients can use the registers meanwhile.
    ///
    /// To replace all clusters, take two steps: each time, keep a majority of the current members.
    ///
    /// To restore a member that has lost its data, run this command without editing the
    /// ClusterQuorum: it creates the acceptor again, which joins as a new member.
    Change(MembersChange),
    /// Forget a register that is half-created, or has lost its acceptors in all clusters.
    ///
    /// The ClusterQuorum keeps a registry of created registers, so that a register whose state is
    /// lost is never created again by mistake. After this command, its next client creates it
    /// again.
    Forget(MembersForget),
}

/// Arguments of commands that take only a ClusterQuorum.
#[derive(Args, Clone, Debug)]
pub struct MembersOf {
    /// Name of the ClusterQuorum.
    #[arg(value_name = "CLUSTERQUORUM")]
    pub set: String,
}

/// Arguments of clusterquorum members forget.
#[derive(Args, Clone, Debug)]
pub struct MembersForget {
    /// The ClusterQuorum.
    #[command(flatten)]
    pub of: MembersOf,

    /// Name of the register: config.NAME, counter.NAME or lock.NAME.
    #[arg(value_name = "REGISTER")]
    pub register: String,
}

/// Arguments of clusterquorum members change.
#[derive(Args, Clone, Debug)]
pub struct MembersChange {
    /// The ClusterQuorum.
    #[command(flatten)]
    pub of: MembersOf,

    /// Names of registers, from clusterquorum members list. By default all registers that have a
    /// member in the ClusterQuorum, and were not created for another one.
    #[arg(value_name = "REGISTER")]
    pub registers: Vec<String>,
}
