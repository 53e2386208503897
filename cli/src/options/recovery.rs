//! The options of the commands for a cluster that was restored or rebuilt.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{ConfigFollowArgs, global::config_name};

/// The commands for a cluster that was restored or rebuilt.
#[derive(Subcommand, Clone, Debug)]
pub enum RecoveryCommand {
    /// Restore the history of configs from a backup, before or after the configs.
    Restore(RestoreArgs),
    /// Let pods start without a history, by removing the pins and the suspension.
    Start(ConfigFollowArgs),
    /// Repair a cluster whose resourceVersions went back, as in a migration of etcd.
    Repair(RecoveryGroup),
}

/// Arguments of restore.
#[derive(Args, Clone, Debug)]
pub struct RestoreArgs {
    /// Restore only the configs of this name. With --namespace, only those of that namespace.
    #[arg(value_parser = config_name)]
    pub name: Option<String>,

    /// The output of "kubectl get secrets -A -l quorate.io/kind -o json"; - is standard input.
    #[arg(short, long, required = true)]
    pub filename: Vec<PathBuf>,

    /// Also replace a history that has changes which the backup lacks. They are lost.
    #[arg(long)]
    pub overwrite: bool,

    /// The group to write as.
    #[command(flatten)]
    pub group: RecoveryGroup,
}

/// The group that the admission policies allow to repair.
#[derive(Args, Clone, Debug)]
pub struct RecoveryGroup {
    /// A group of the chart's policies.recoveryGroups, which you join by impersonation.
    #[arg(long, default_value = "quorate:recovery")]
    pub recovery_group: String,
}
