//! `kubectl quorate`, the kubectl plugin: inspects configs, controls their rollouts, and gives
//! scripts locks, counters and queues.
//!
//! Each command has a file in [`commands`]. Most of a command is pure functions: from API objects
//! to a serializable struct, and from that struct to text. [`mod@format`] holds colours and tables,
//! [`printer`] the output formats, [`exit`] the exit codes. Only [`cluster`] and functions that
//! take a [`Cluster`] call the API server.

mod account;
pub mod cluster;
pub mod commands;
mod compat;
pub mod delivery;
pub mod difference;
pub mod dry_run;
pub mod exit;
pub mod format;
pub mod goal;
pub mod identity;
pub mod installation;
pub mod intent;
pub mod jsonpath;
pub mod kubeconfig;
pub mod listing;
pub mod manifest;
mod observed;
pub mod options;
pub mod outcome;
mod overload;
pub mod patch;
pub mod pause;
mod pending;
pub mod pointer;
pub mod printer;
mod protection;
pub mod rejected;
pub mod resolver;
pub mod revision_store;
mod shared;
#[cfg(test)]
mod testing;
mod values;

use cluster::Cluster;
use commands::{
    adopt, check, cluster_quorum, completion, counter, diff, explain, history, import, inject,
    lint, lock, queue, readers, render, rollback, rollout_control, status, version,
    watch::{self, ConfigTarget},
};
use exit::Result;
use options::{Command, Options};
use printer::Printer;

/// Runs a command and returns the exit code of the process.
///
/// # Errors
/// Returns the message to print and the exit code.
pub async fn run(options: Options) -> Result {
    let printer = Printer::of(&options)?;
    let result = Box::pin(dispatch(&options, printer)).await;
    if printer.dry_run {
        printer::note("(server dry run: nothing was stored)");
    }
    result
}

async fn dispatch(options: &Options, printer: Printer) -> Result {
    let mut options = options.clone();
    let named = options.take_namespaces()?;
    let (target, options) = (&options.target, &options);
    // Offline commands have no context whose namespace could be the default.
    let offline = target
        .namespace
        .clone()
        .unwrap_or_else(|| "default".to_owned());
    match &options.command {
        Command::Render(options) => return render::run(printer, &offline, options),
        Command::Lint(options) => return lint::run(printer, &offline, options),
        Command::Dev(options) => return Box::pin(commands::dev::run(offline, options)).await,
        Command::Inject(options) => return inject::run(printer, options),
        Command::Version { client } => return version::run(target, printer, *client).await,
        Command::Completion { shell } => return completion::script(*shell),
        Command::Complete { arguments } => return completion::answer(arguments, target).await,
        #[cfg(windows)]
        Command::Lock(options::LockCommand::Run(_)) => return Err(lock::windows::unsupported()),
        // `lock run` connects by itself: it has an exit code of its own for a failed connection.
        #[cfg(unix)]
        Command::Lock(options::LockCommand::Run(options)) => {
            return lock::run::run(target, options).await;
        }
        #[cfg(unix)]
        Command::Exec { parent, command } => return lock::child::become_command(*parent, command),
        #[cfg(unix)]
        Command::Guard { group } => return lock::guardian::guard(*group),
        #[cfg(unix)]
        Command::Foreground { group } => return lock::terminal::reclaim(*group),
        _ => {}
    }
    let cluster = &Cluster {
        named,
        ..Cluster::connect(target)?
    };
    let command = async |cluster: &Cluster| Box::pin(run_online(cluster, options, printer)).await;
    match options.command {
        Command::Lock(_) | Command::Counter(_) | Command::Queue(_) if printer.dry_run => {
            dry_run::until_first_write(cluster, command).await
        }
        _ => command(cluster).await,
    }
}

/// Runs a command that needs an API server, over this connection.
///
/// # Errors
/// Returns the message to print and the exit code.
pub async fn run_online(cluster: &Cluster, options: &Options, printer: Printer) -> Result {
    let options = Box::pin(protection::lookup::resolve(cluster, options)).await?;
    let of_config = |name| ConfigTarget {
        cluster,
        printer,
        name,
    };
    match &options.command {
        Command::Status(options)
            if let Some(map) = options.name.as_deref().and_then(readers::named) =>
        {
            Box::pin(readers::status(cluster, printer, map, options)).await
        }
        Command::Watch(options) if let Some(map) = readers::named(&options.name) => {
            Box::pin(readers::watch(cluster, printer, map, options.limit)).await
        }
        Command::Status(options) => status::run(cluster, printer, options).await,
        Command::Watch(options) => watch::run(of_config(&options.name), options).await,
        Command::Explain(options) => Box::pin(explain::run(cluster, printer, options)).await,
        Command::History(options) => history::run(cluster, printer, options).await,
        Command::Diff(args) if args.to_name.is_some() || args.other.is_given() => {
            Box::pin(commands::compare::run(
                cluster,
                printer,
                &options.target,
                args,
            ))
            .await
        }
        Command::Diff(options) => match &options.name {
            Some(name) if options.filename.is_empty() => diff::run(of_config(name), options).await,
            _ => Box::pin(commands::preview::run(cluster, printer, options)).await,
        },
        Command::Rollback(options) => rollback::rollback(of_config(&options.name), options).await,
        Command::Undo(options) => Box::pin(rollback::undo(of_config(&options.name), options)).await,
        Command::Protect(options) => commands::protect::run(cluster, printer, options).await,
        Command::Erase(options) => commands::erase::run(cluster, printer, options).await,
        Command::Import(options) => import::run(cluster, printer, options).await,
        Command::Adopt(options) => adopt::run(cluster, printer, options).await,
        Command::Dashboard(args) => commands::dashboard::run(cluster, &options.target, args).await,
        Command::Check(options) => check::run(cluster, printer, *options).await,
        Command::Recovery(command) => {
            commands::recovery::run(cluster, printer, &options.target, command).await
        }
        Command::Unpin(options) => rollback::unpin(of_config(&options.name), options.follow).await,
        Command::Promote(options) => {
            rollout_control::promote(of_config(&options.name), options).await
        }
        Command::Abort(options) => {
            rollout_control::abort(of_config(&options.name), options.follow).await
        }
        Command::Retry(options) => {
            rollout_control::retry(of_config(&options.name), options.follow).await
        }
        Command::Allow(options) => commands::allow::run(of_config(&options.name)).await,
        Command::Gates(options) => commands::gates::run(cluster, printer, &options.name).await,
        Command::Pause(options) => rollout_control::pause(of_config(&options.name)).await,
        Command::Resume(options) => {
            rollout_control::resume(of_config(&options.name), options.follow).await
        }
        Command::Lock(command) => lock::run_command(cluster, printer, command).await,
        Command::Counter(command) => counter::run(cluster, printer, command).await,
        Command::Queue(command) => queue::run(cluster, printer, command).await,
        Command::ClusterQuorum(options::ClusterQuorumCommand::Members(command)) => {
            cluster_quorum::run(cluster, printer, command).await
        }
        Command::ClusterQuorum(options::ClusterQuorumCommand::Migrate(options)) => {
            compat::cluster_sets::run(cluster, printer, options).await
        }
        Command::Render(_)
        | Command::Version { .. }
        | Command::Lint(_)
        | Command::Dev(_)
        | Command::Inject(_)
        | Command::Completion { .. }
        | Command::Complete { .. }
        | Command::Exec { .. }
        | Command::Guard { .. }
        | Command::Foreground { .. } => Ok(exit::Exit::Ok),
    }
}
