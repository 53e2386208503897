//! The options of `lock` and `counter`.

use std::{ffi::OsString, str::FromStr, time::Duration};

use clap::{ArgGroup, Args, Subcommand};
use quorate_coordination::Mode;
use quorate_crds::Span;

/// The commands of `lock`.
#[derive(Subcommand, Clone, Debug)]
pub enum LockCommand {
    /// Run a command while holding a lock.
    ///
    /// The lock is released when the command ends. The environment of the command has QUORATE_LOCK,
    /// QUORATE_NAMESPACE, QUORATE_CLAIM, QUORATE_SLOTS (the numbers of its permits) and
    /// QUORATE_TOKEN (the fencing token). The token rises with each exclusive grant, so that
    /// the target of the command's writes can reject a former holder. Signals are forwarded to the
    /// command's process group. Ctrl-Z does not suspend it.
    ///
    /// Locks are not reentrant. A "lock run" within the command fails at once if it would wait for
    /// an enclosing one, whose claims it finds in QUORATE_CLAIMS.
    ///
    /// If the lock is lost or cannot be renewed, the command gets SIGTERM. Its process group gets
    /// SIGKILL before the lock expires.
    ///
    /// Exit codes: that of the command, or 128 + N if signal N ended it; 122 the API server is not
    /// available or rejects the request, 123 the lock was lost, 124 the lock was not acquired in
    /// time, 125 wrong usage, 126 the command cannot be run, 127 the command is not found.
    ///
    /// In a pod, set CONTAINER_NAME, and POD_NAME and POD_UID from the downward API: they identify
    /// the holder, and the lock is released as soon as the kubelet reports the end of the
    /// container.
    Run(LockRunArgs),
    /// Create a lock of a ClusterQuorum ahead of its use. This needs all members.
    Create(LockCreateArgs),
    /// List locks, their holders and the number of waiters.
    List(LockListArgs),
    /// Show the holders of a lock, and its waiters in their order.
    Show(LockArgs),
    /// Take a lock from its holder, or remove a waiter, by force.
    Release(LockReleaseArgs),
    /// Delete the Leases of locks that are free and have not been used for a while.
    ///
    /// The operator does this by itself for Leases with the annotation quorate.io/delete-when-idle.
    /// This command also finds those without it. It leaves the Leases of RedLocks, those within a
    /// minimum hold time, and those that are known to have been made beforehand. Fencing tokens go
    /// on rising.
    Prune(LockPruneArgs),
}

impl LockCommand {
    /// Whether the command names a ClusterQuorum.
    #[must_use]
    pub const fn is_of_quorum(&self) -> bool {
        match self {
            Self::Create(_) => true,
            Self::Run(LockRunArgs { cluster_quorum, .. })
            | Self::Show(LockArgs { cluster_quorum, .. })
            | Self::Release(LockReleaseArgs { cluster_quorum, .. }) => cluster_quorum.is_some(),
            Self::List(_) | Self::Prune(_) => false,
        }
    }
}

/// Arguments of lock create.
#[derive(Args, Clone, Debug)]
pub struct LockCreateArgs {
    /// Name of the lock.
    #[arg(value_name = "NAME")]
    pub lock: String,

    /// Name of the ClusterQuorum whose clusters hold the lock.
    #[arg(long, value_name = "CLUSTERQUORUM")]
    pub cluster_quorum: String,

    /// Create a RedLock. Do so once, and not at each start: only you can know that it is new.
    #[arg(long)]
    pub redlock: bool,

    /// Continue a RedLock that most clusters have lost. Give the highest token that your resources
    /// have seen.
    #[arg(long, value_name = "TOKEN", requires = "redlock")]
    pub above_token: Option<u64>,

    /// With --above-token: the longest --ttl of the lock's users, for which the command waits.
    #[arg(long, default_value = "15s", requires = "above_token")]
    pub ttl: Span,
}

/// Arguments of commands that take only a lock.
#[derive(Args, Clone, Debug)]
pub struct LockArgs {
    /// Name of the lock.
    #[arg(value_name = "NAME")]
    pub lock: String,

    /// Name of the ClusterQuorum whose clusters hold the lock.
    #[arg(long, value_name = "CLUSTERQUORUM")]
    pub cluster_quorum: Option<String>,
}

/// Arguments of lock run.
#[derive(Args, Clone, Debug)]
pub struct LockRunArgs {
    /// Name of the lock, which may be any text. Its Lease is created if it does not exist.
    #[arg(value_name = "NAME")]
    pub lock: String,

    /// How long to wait for the lock, such as 90s or 5m, before exiting with code 124. 0s tries
    /// once, which is the default with --min-hold. Otherwise the default is forever.
    #[arg(long)]
    pub wait: Option<Span>,

    /// Lease duration, from 1s to 1h: how long others wait before they replace a holder that has
    /// crashed.
    #[arg(long, default_value = "15s")]
    pub ttl: Span,

    /// Time before SIGKILL after the lock is lost, or after an interrupted command has ended: at
    /// most a third of --ttl, by default a quarter.
    #[arg(long)]
    pub grace: Option<Span>,

    /// Keep the lock taken for this time after the grant, even if the command ends sooner, so that
    /// a job on several replicas runs once in this time.
    #[arg(long, conflicts_with_all = ["shared", "permits"])]
    pub min_hold: Option<Span>,

    /// Share the lock with other holders that use --shared.
    #[arg(long, conflicts_with = "permits")]
    pub shared: bool,

    /// Use the lock as a semaphore: take K of N permits. All users must give the same N.
    #[arg(long, value_name = "K/N")]
    pub permits: Option<Permits>,

    /// Name of a ClusterQuorum: hold the lock on a majority of its clusters instead of by a Lease
    /// in this cluster. All users must give the same one.
    #[arg(long, value_name = "CLUSTERQUORUM")]
    pub cluster_quorum: Option<String>,

    /// Take the RedLock of this name, which is a Lease in each cluster. "lock create" makes it.
    #[arg(long, requires = "cluster_quorum", conflicts_with_all = ["shared", "permits", "min_hold"])]
    pub redlock: bool,

    /// Command and its arguments, after --.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

impl LockRunArgs {
    /// The longest wait for the lock, if there is a limit. Replicas that waited for a minimum hold
    /// time to end would each repeat the job.
    #[must_use]
    pub fn longest_wait(&self) -> Option<Duration> {
        let has_min_hold = self.min_hold.is_some_and(|hold| hold.seconds() > 0);
        let stated = self.wait.map(Duration::from);
        stated.or(has_min_hold.then_some(Duration::ZERO))
    }

    /// The lock mode that the options select.
    #[must_use]
    pub const fn mode(&self) -> Mode {
        match (self.permits, self.shared) {
            (Some(Permits { take, of }), _) => Mode::Permits { take, of },
            (None, true) => Mode::Shared,
            (None, false) => Mode::Exclusive,
        }
    }
}

/// Permits of a semaphore, written as `1/3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permits {
    /// The permits to take.
    pub take: u32,
    /// The permits in total.
    pub of: u32,
}

impl FromStr for Permits {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text
            .split_once('/')
            .and_then(|(take, of)| Some((take.parse().ok()?, of.parse().ok()?)));
        let (take, of) = parts.ok_or("expected K/N, such as 1/3 for one of three permits")?;
        Ok(Self { take, of })
    }
}

/// Arguments of lock list.
#[derive(Args, Clone, Debug)]
pub struct LockListArgs {
    /// The Leases to list.
    #[command(flatten)]
    pub list: super::ListArgs,

    /// Include Leases that are not Quorate locks, such as leader elections and node heartbeats.
    #[arg(long)]
    pub all: bool,
}

/// Arguments of lock release.
#[derive(Args, Clone, Debug)]
pub struct LockReleaseArgs {
    /// Name of the lock.
    #[arg(value_name = "NAME")]
    pub lock: String,

    /// Confirm the release (required). The holder may still be working, and does not notice at
    /// once.
    #[arg(long)]
    pub force: bool,

    /// ID of the claim, from "lock show". By default the claim of the only holder.
    #[arg(long, value_name = "ID")]
    pub claim: Option<String>,

    /// Name of the ClusterQuorum whose clusters hold the lock.
    #[arg(long, value_name = "CLUSTERQUORUM")]
    pub cluster_quorum: Option<String>,
}

/// Arguments of lock prune.
#[derive(Args, Clone, Debug)]
pub struct LockPruneArgs {
    /// How long a lock must have been unused.
    #[arg(long, default_value = "1h")]
    pub idle: Span,

    /// Delete the Leases. Without this they are only listed.
    #[arg(long)]
    pub force: bool,
}

/// The commands of `counter`.
#[derive(Subcommand, Clone, Debug)]
pub enum CounterCommand {
    /// Print the value, by a consistent read.
    Get(CounterArgs),
    /// Add to the counter, exactly once, and print the new value.
    Add(CounterAddArgs),
    /// Set the counter if it has the expected value, and print the new value.
    Set(CounterSetArgs),
    /// Resume a counter that was restored from a backup, and print its value.
    Resume(CounterResumeArgs),
}

/// Arguments of counter resume.
#[derive(Args, Clone, Debug)]
pub struct CounterResumeArgs {
    /// Name of the counter.
    #[arg(value_name = "NAME")]
    pub counter: String,

    /// New value. For unique IDs, it must exceed every issued ID, including those issued since the
    /// backup.
    #[arg(allow_negative_numbers = true)]
    pub value: i64,
}

/// Arguments of commands that take only a counter.
#[derive(Args, Clone, Debug)]
pub struct CounterArgs {
    /// Name of the counter.
    #[arg(value_name = "NAME")]
    pub counter: String,
}

/// Arguments of counter add.
#[derive(Args, Clone, Debug)]
pub struct CounterAddArgs {
    /// Name of the counter.
    #[arg(value_name = "NAME")]
    pub counter: String,

    /// Number to add; may be negative.
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    pub delta: i64,

    /// Idempotency key: a repetition with the same key within an hour changes nothing, and prints
    /// the first result.
    #[arg(long)]
    pub key: Option<String>,
}

/// Arguments of counter set.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("condition").required(true).args(["expect", "force"]))]
pub struct CounterSetArgs {
    /// Name of the counter.
    #[arg(value_name = "NAME")]
    pub counter: String,

    /// New value.
    #[arg(allow_negative_numbers = true)]
    pub value: i64,

    /// Expected current value. If it differs, nothing is changed and the exit code is 3.
    #[arg(long, allow_negative_numbers = true, value_name = "VALUE")]
    pub expect: Option<i64>,

    /// Overwrite any value. The output has the previous one.
    #[arg(long)]
    pub force: bool,

    /// Idempotency key: a repetition with the same key within an hour changes nothing, and prints
    /// the first result.
    #[arg(long, conflicts_with = "force")]
    pub key: Option<String>,
}
