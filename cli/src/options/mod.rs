//! The command-line options of all commands.
// Doc comments here are the help text, where backticks would be noise.
#![allow(clippy::doc_markdown)]

mod cluster_quorum;
mod coordination;
mod dev;
mod examples;
mod global;
mod groups;
mod migration;
mod namespaces;
mod questions;
mod queue;
mod recovery;

use std::{ffi::OsString, path::PathBuf};

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use quorate_crds::Span;
use quorate_resolve::SourceKind;

use crate::exit::Exit;
pub use cluster_quorum::{ClusterQuorumCommand, Members, MembersChange, MembersForget, MembersOf};
pub use coordination::{
    CounterAddArgs, CounterArgs, CounterCommand, CounterSetArgs, LockArgs, LockCommand,
    LockCreateArgs, LockListArgs, LockPruneArgs, LockReleaseArgs, LockRunArgs, Permits,
};
pub use dev::DevArgs;
pub use global::{DryRun, ListArgs, Output, Target};
pub(crate) use migration::workload_ref;
pub use migration::{AdoptArgs, ImportArgs, ProtectArgs, Source, Workload, WorkloadKind};
pub use questions::{DiffArgs, ExplainArgs, HistoryArgs, OtherEnvironment};
pub use queue::{
    DeadLetterArgs, QueueArgs, QueueCommand, QueueExtendArgs, QueuePeekArgs, QueuePurgeArgs,
    QueueReceiveArgs, QueueReleaseArgs, QueueSendArgs, ReceiptArgs,
};
pub use recovery::{RecoveryCommand, RecoveryGroup, RestoreArgs};

/// Protect workloads from bad changes, deliver configs, and use locks, counters and queues.
///
/// Exit codes: 0 success, 1 wrong usage or another error, 2 not found, 3 not ready, rolled back or
/// problems found, 4 timed out or in progress, 5 differences (diff --exit-code). "lock run" has
/// exit codes of its own.
#[derive(Parser, Clone, Debug)]
#[command(
    name = "kubectl-quorate",
    bin_name = "kubectl quorate",
    version,
    propagate_version = true,
    // As in kubectl, the last value of an option counts, so that one can override an alias.
    args_override_self = true
)]
pub struct Options {
    /// Cluster and namespace.
    #[command(flatten)]
    pub target: Target,

    /// Output format.
    #[arg(short, long, global = true, default_value = "table", value_parser = global::OutputParser)]
    pub output: Output,

    /// When to use colours. The environment variable NO_COLOR turns them off too.
    #[arg(long, global = true, default_value = "auto", value_enum)]
    pub color: Color,

    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

/// When to use colours.
#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Color {
    /// On a terminal only.
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

/// The commands.
#[derive(Subcommand, Clone, Debug)]
pub enum Command {
    /// Show whether workloads and configs are healthy, what has changed, and what to do.
    Status(StatusArgs),
    /// Follow a change to its end: exit code 0 if it runs, and 3 if it was stopped.
    Watch(WatchArgs),
    /// Show where each value comes from and what it overrides, or search all configs.
    Explain(ExplainArgs),
    /// List the last changes: when, by whom, what, and how each has ended.
    History(HistoryArgs),
    /// Compare revisions or environments, or preview manifests. Secrets are not shown.
    Diff(DiffArgs),
    /// Show workloads, configs, locks, counters and queues live in your browser.
    Dashboard(DashboardArgs),
    /// Go back to the content of an earlier revision, and stay there until unpin.
    Rollback(RollbackArgs),
    /// Roll back the last change of content, but no pod spec.
    Undo(UndoArgs),
    /// Return to the current content after a rollback.
    Unpin(ConfigFollowArgs),
    /// Skip the remaining steps of a Canary rollout, or with --force a whole trial.
    Promote(PromoteArgs),
    /// Stop the change that is being tried: roll its content back, or halt its release.
    Abort(ConfigFollowArgs),
    /// Try a change again that was halted or rolled back, or that pods fell back from.
    Retry(ConfigFollowArgs),
    /// Let a held change pass, which breaks a transition rule or looks like an accident.
    Allow(ConfigArgs),
    /// Try the gates on the running pods: exit code 3 if one fails, 4 if inconclusive.
    Gates(ConfigArgs),
    /// Pause the rollouts of a config with strategy Quorum or Canary.
    Pause(ConfigArgs),
    /// Resume the rollouts of a config, or continue a Canary after its pause step.
    Resume(ConfigFollowArgs),
    /// Show what protection would do for all workloads or for one; --apply turns it on.
    Protect(ProtectArgs),
    /// Delete earlier values of a Secret: exit code 3 if some are still in use.
    Erase(EraseArgs),
    /// Print a config that publishes the keys of a ConfigMap or Secret, or create it.
    Import(ImportArgs),
    /// Switch a workload from a ConfigMap or Secret to a config; --apply does it.
    Adopt(AdoptArgs),
    /// Check operator, protection, CRDs, rights and clocks: exit code 3 if one fails.
    Check(CheckArgs),
    /// The commands for a cluster that was restored or rebuilt.
    #[command(flatten)]
    Recovery(RecoveryCommand),
    /// Print the versions of plugin, operator and Kubernetes.
    Version {
        /// Print only the plugin's version, without contacting a cluster.
        #[arg(long)]
        client: bool,
    },
    /// Render the files that pods would read from the configs in manifests.
    Render(RenderArgs),
    /// Report mistakes in manifests, with file and line.
    Lint(LintArgs),
    /// Stand in for the sidecar, with the configs, counters and queues in manifests.
    Dev(DevArgs),
    /// Add the sidecar to annotated pods in manifests, like the chart's admission policy.
    Inject(InjectArgs),
    /// Run a command under a lock, and inspect locks.
    #[command(subcommand)]
    Lock(LockCommand),
    /// Read and change counters, each operation exactly once.
    #[command(subcommand)]
    Counter(CounterCommand),
    /// Send and receive messages, which are redelivered until they are acknowledged.
    #[command(subcommand)]
    Queue(QueueCommand),
    /// Manage the member clusters of a ClusterQuorum.
    #[command(subcommand, name = "clusterquorum")]
    ClusterQuorum(ClusterQuorumCommand),
    /// Print a completion script for a shell.
    Completion {
        /// Shell to print the script for.
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Completion for kubectl, called by kubectl_complete-quorate.
    #[command(name = "__complete", hide = true)]
    Complete {
        /// The command line so far; the last argument is incomplete.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// The process that "lock run" starts, and which then executes the command.
    #[command(name = "__exec", hide = true)]
    Exec {
        /// Process ID of "lock run": the command ends with it.
        parent: i32,
        /// The command and its arguments.
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// The helper that kills the command's processes if "lock run" is killed.
    #[command(name = "__guard", hide = true)]
    Guard {
        /// Process group of the command.
        // To the kernel, group 1 means all processes.
        #[arg(value_parser = clap::value_parser!(i32).range(2..))]
        group: i32,
    },
    /// The helper that reclaims the terminal for "lock run".
    #[command(name = "__foreground", hide = true)]
    Foreground {
        /// Process group that gets the terminal.
        group: i32,
    },
}

/// Parses a command line. The help groups the commands by task, and has examples.
///
/// # Errors
/// Fails for wrong usage, and for `--help` and `--version`.
pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Options, clap::Error> {
    let mut command = groups::grouped(examples::added(Options::command()));
    let matches = command.try_get_matches_from_mut(arguments)?;
    Options::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

/// The exit code for wrong usage. That of `lock run` differs, so that callers can distinguish it
/// from the exit code of their command.
#[must_use]
pub fn usage_exit(arguments: impl IntoIterator<Item = OsString>) -> Exit {
    let read = Options::command()
        .ignore_errors(true)
        .try_get_matches_from(arguments);
    let runs = read.is_ok_and(|read| {
        read.subcommand_matches("lock")
            .is_some_and(|lock| lock.subcommand_name() == Some("run"))
    });
    if runs {
        Exit::LockRunUsage
    } else {
        Exit::Error
    }
}

/// Arguments of commands that take only a config.
#[derive(Args, Clone, Debug)]
pub struct ConfigArgs {
    /// Name of the config, or a protected workload such as deployment/web.
    #[arg(value_parser = global::config_name)]
    pub name: String,
}

/// Arguments of status.
#[derive(Args, Clone, Debug)]
pub struct StatusArgs {
    /// Name of a config to show in detail, a protected workload such as deployment/web, or
    /// configmap/NAME for the state of each of its readers. By default all configs of the namespace
    /// are listed.
    #[arg(conflicts_with_all = ["all_namespaces", "selector"], value_parser = global::config_or_map)]
    pub name: Option<String>,

    /// The configs to list.
    #[command(flatten)]
    pub list: ListArgs,

    /// Exit with code 3 if a config is rolled back or not ready, and with 4 if a rollout is in
    /// progress.
    #[arg(long, conflicts_with = "watch")]
    pub exit_code: bool,
}

/// Arguments of erase.
#[derive(Args, Clone, Debug)]
pub struct EraseArgs {
    /// secret/NAME. Its current values stay.
    #[arg(value_parser = secret_name)]
    pub secret: String,
}

fn secret_name(text: &str) -> Result<String, &'static str> {
    let source = text.parse::<Source>().ok();
    let secret = source.filter(|source| source.kind == SourceKind::Secret);
    Ok(secret.ok_or("expected secret/NAME")?.name)
}

/// Arguments of dashboard.
#[derive(Args, Clone, Debug)]
pub struct DashboardArgs {
    /// Show all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,

    /// Port on 127.0.0.1; by default a free one.
    #[arg(long)]
    pub port: Option<u16>,

    /// The environment that the page Compare shows beside this one.
    #[command(flatten)]
    pub other: OtherEnvironment,
}

/// How long to follow a rollout.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct TimeoutArgs {
    /// How long "watch" or --wait follows the rollout, such as 90s or 5m, before exiting with
    /// code 4. By default forever.
    #[arg(long)]
    pub timeout: Option<Span>,
}

/// Arguments of watch.
#[derive(Args, Clone, Debug)]
pub struct WatchArgs {
    /// Name of the config, a protected workload such as deployment/web, or configmap/NAME to wait
    /// until all its readers have its last edit.
    #[arg(value_parser = global::config_or_map)]
    pub name: String,

    /// Wait for all configs that read its files, even if the config has pods of its own.
    #[arg(long)]
    pub users: bool,

    /// The timeout.
    #[command(flatten)]
    pub limit: TimeoutArgs,
}

/// One side of a diff.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The published revision.
    Current,
    /// The revision before the newer side.
    Previous,
    /// The revision that a rollout proposes.
    Candidate,
    /// The revision that was rolled back.
    Rejected,
    /// A revision by its number.
    Revision(i64),
}

impl std::str::FromStr for Side {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "current" => Ok(Self::Current),
            "previous" => Ok(Self::Previous),
            "candidate" => Ok(Self::Candidate),
            "rejected" => Ok(Self::Rejected),
            number => match number.trim_start_matches('r').parse() {
                Ok(revision) if revision > 0 => Ok(Self::Revision(revision)),
                _ => Err(
                    "expected a revision such as 7, or current, previous, candidate or rejected"
                        .into(),
                ),
            },
        }
    }
}

/// Arguments of commands that change a config and can follow the rollout.
#[derive(Args, Clone, Debug)]
pub struct ConfigFollowArgs {
    /// Name of the config, or a protected workload such as deployment/web.
    #[arg(value_parser = global::config_name)]
    pub name: String,

    /// Whether to follow the rollout.
    #[command(flatten)]
    pub follow: FollowArgs,
}

/// Whether to follow the rollout that a command causes.
#[derive(Args, Clone, Copy, Debug, Default)]
#[command(mut_arg("timeout", |timeout| timeout.requires("wait")))]
pub struct FollowArgs {
    /// Follow the rollout to its end, with the output and exit codes of "watch".
    #[arg(long)]
    pub wait: bool,

    /// The timeout.
    #[command(flatten)]
    pub limit: TimeoutArgs,
}

/// Arguments of rollback.
#[derive(Args, Clone, Debug)]
pub struct RollbackArgs {
    /// Name of the config, or a protected workload such as deployment/web.
    #[arg(value_parser = global::config_name)]
    pub name: String,

    /// Revision to roll back to; by default the newest earlier one with different content that no
    /// rollback has replaced.
    #[arg(long)]
    pub to: Option<i64>,

    /// Whether to follow the rollout.
    #[command(flatten)]
    pub follow: FollowArgs,
}

/// Arguments of undo.
#[derive(Args, Clone, Debug)]
pub struct UndoArgs {
    /// Name of the config, or a protected workload such as deployment/web.
    #[arg(value_parser = global::config_name)]
    pub name: String,

    /// Revision to roll back to; 0 is the one before the last change.
    #[arg(long, default_value_t = 0)]
    pub to_revision: i64,

    /// Whether to follow the rollout.
    #[command(flatten)]
    pub follow: FollowArgs,
}

/// Arguments of promote.
#[derive(Args, Clone, Debug)]
pub struct PromoteArgs {
    /// Name of the config, or a protected workload such as deployment/web.
    #[arg(value_parser = global::config_name)]
    pub name: String,

    /// Publish the candidate now, regardless of votes, gates and rejections.
    #[arg(long)]
    pub force: bool,

    /// Whether to follow the rollout.
    #[command(flatten)]
    pub follow: FollowArgs,
}

/// The manifests to read.
#[derive(Args, Clone, Debug)]
pub struct ManifestArgs {
    /// YAML or JSON file, folder of such files, or - for standard input. Can be repeated.
    #[arg(short, long = "filename", required = true, num_args = 1..)]
    pub filename: Vec<PathBuf>,
}

/// Arguments of render.
#[derive(Args, Clone, Debug)]
pub struct RenderArgs {
    /// The manifests to read.
    #[command(flatten)]
    pub manifests: ManifestArgs,

    /// Folder to write the files to, in a subfolder for each config, instead of printing them.
    /// Files with values from Secrets are skipped without --show-secrets.
    #[arg(long)]
    pub directory: Option<PathBuf>,

    /// Include files with values from Secrets. Written files are readable by you alone.
    #[arg(long)]
    pub show_secrets: bool,
}

/// Arguments of check.
#[derive(Args, Clone, Copy, Debug)]
pub struct CheckArgs {
    /// Also start one pod with a sidecar, which shows whether a node gets the sidecar's image. The
    /// pod is deleted afterwards.
    #[arg(long)]
    pub trial_pod: bool,

    /// How long that pod may take to start.
    #[arg(long, default_value = "2m", requires = "trial_pod")]
    pub timeout: Span,
}

/// Arguments of lint.
#[derive(Args, Clone, Debug)]
pub struct LintArgs {
    /// The manifests to read.
    #[command(flatten)]
    pub manifests: ManifestArgs,

    /// Accept references to objects that are missing in the manifests. All that does not depend on
    /// them is checked, and a violation that they could cure is a warning.
    #[arg(long)]
    pub allow_missing: bool,

    /// Also read the subfolders of a folder, except hidden ones.
    #[arg(short = 'R', long)]
    pub recursive: bool,
}

/// Arguments of inject.
#[derive(Args, Clone, Debug)]
pub struct InjectArgs {
    /// The manifests to read.
    #[command(flatten)]
    pub manifests: ManifestArgs,

    /// File with the chart's ConfigMap RELEASE-injection-…, which holds the image and the defaults.
    /// Without it, the chart's default values apply.
    #[arg(long = "params")]
    pub parameters: Option<PathBuf>,

    /// Image of the sidecar; by default that of --params, or the chart's default.
    #[arg(long)]
    pub image: Option<String>,
    /// Warn instead of failing if the injection label is outside a pod template, as in an Argo
    /// Workflow.
    #[arg(long)]
    pub skip_unsupported: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_usage_of_lock_run_has_its_own_exit_code() {
        let ends = |line: &str| {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert!(Options::try_parse_from(&words).is_err(), "{line}");
            usage_exit(words)
        };
        for line in [
            "q lock run",
            "q lock run x",
            "q -n shop lock run x --ttl never -- true",
            "q lock run x --nope -- a",
        ] {
            assert_eq!(ends(line), Exit::LockRunUsage, "{line}");
        }
        for line in ["q lock", "q lock show", "q stauts", "q counter set x 1"] {
            assert_eq!(ends(line), Exit::Error, "{line}");
        }
    }

    #[test]
    fn the_command_of_lock_run_follows_the_dashes() {
        let read = |line: &str| match Options::try_parse_from(line.split(' ')).unwrap().command {
            Command::Lock(LockCommand::Run(run)) => run,
            other => panic!("{other:?}"),
        };
        let run = read("q lock run x --permits 2/3 -- make -j --wait 3 -- x");
        assert_eq!(
            run.command,
            ["make", "-j", "--wait", "3", "--", "x"].map(OsString::from)
        );
        assert_eq!(
            (run.permits, run.wait),
            (Some(Permits { take: 2, of: 3 }), None)
        );
        assert_eq!(
            read("q lock run x --wait 0s -- true").wait,
            Some(Span::of_seconds(0))
        );
        for line in [
            "q lock run x --shared --permits 1/2 -- true",
            "q lock run x --permits 3 -- true",
        ] {
            assert!(Options::try_parse_from(line.split(' ')).is_err(), "{line}");
        }
    }

    #[test]
    fn counter_set_needs_expect_or_force() {
        let read =
            |line: &str| Options::try_parse_from(line.split(' ')).map(|options| options.command);
        assert!(
            read("q counter set x -1 --expect -2").is_ok()
                && read("q counter set x 1 --force").is_ok()
        );
        assert!(
            read("q counter set x 1").is_err()
                && read("q counter set x 1 --expect 2 --force").is_err()
        );
        assert!(matches!(
            read("q counter add x -5"),
            Ok(Command::Counter(CounterCommand::Add(CounterAddArgs {
                delta: -5,
                ..
            })))
        ));
        assert!(read("q counter add x 9223372036854775808").is_err());
    }
}
