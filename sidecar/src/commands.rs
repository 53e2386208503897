//! Chooses what the program does, from its command line. Without a command, it is the sidecar.

use std::{env, fs::File, io, net::SocketAddr, path::PathBuf, process::exit};

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};
use quorate_telemetry::start_log;
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    companion::{install, server::Server},
    files::volume::VolumeOptions,
    hooks,
    lock_run::LockRun,
    options::Options,
    probe, startup,
};

/// Does what the command line of this process says.
///
/// # Errors
/// When the command or the sidecar fails.
pub fn run() -> Result<()> {
    if let Some(arguments) = Arguments::of_process() {
        return arguments.run();
    }
    let options = Options::of_process();
    if let Some(config) = &options.check_output {
        let mut output = File::open(hooks::output_file(&options.directory, config))
            .with_context(|| format!("no check has left output about config {config}"))?;
        io::copy(&mut output, &mut io::stdout())?;
        return Ok(());
    }
    if let Some(file) = options
        .started_file
        .as_ref()
        .filter(|_| options.await_start)
    {
        startup::wait(file);
        return Ok(());
    }
    sidecar(options)
}

/// The tasks of this program beside being the sidecar.
// What runs in the application's image reads no option from a variable, since those are the
// application's.
#[derive(Debug, Parser)]
#[command(name = "quorate-sidecar")]
pub enum Arguments {
    /// Copy this program into a volume, from which another image can run it.
    InstallCompanion {
        /// Path of the copy.
        file: PathBuf,
        /// The volumes whose copies the companion mounts.
        #[command(flatten)]
        volumes: VolumeOptions,
    },
    /// Run checks and reload hooks for the sidecar, in the application's image.
    Companion(Server),
    /// Run a command while holding a lock of the local API.
    Lock(LockRun),
    /// Exit with 0 if the sidecar is ready, and otherwise print what it waits for.
    Probe {
        /// The same as the sidecar's option.
        #[arg(long, env = "QUORATE_LISTEN", default_value = "0.0.0.0:8081")]
        listen: SocketAddr,
    },
}

impl Arguments {
    /// Parses the arguments of this process; `None` if it is to be the sidecar.
    #[must_use]
    pub fn of_process() -> Option<Self> {
        Self::has_subcommand(env::args_os().nth(1)?.to_str()?).then(Self::parse)
    }

    /// Does what the arguments say.
    ///
    /// # Errors
    /// When a file or the socket cannot be created, the lock is lost, or the sidecar is not ready.
    pub fn run(self) -> Result<()> {
        let runtime = || {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().build()
        };
        match self {
            Self::InstallCompanion { file, volumes } => install::run(&file, &volumes),
            Self::Companion(server) => runtime()?.block_on(server.run()),
            Self::Lock(lock) => exit(runtime()?.block_on(lock.run())?),
            Self::Probe { listen } => match probe::obstacle(listen)? {
                Some(reason) => {
                    println!("waiting for config {reason}");
                    exit(1)
                }
                None => Ok(()),
            },
        }
    }
}

/// Runs the sidecar until a signal ends it.
fn sidecar(mut options: Options) -> Result<()> {
    options.has_other_credentials = !quorate_client::connects_as_pod();
    start_log(options.log_format);
    // The sidecar runs in every pod: one thread and another for the disk are enough.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .max_blocking_threads(1)
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let client = quorate_client::connect()
            .await
            .context("cannot connect to an API server: set KUBECONFIG, or run in a pod")?;
        let listener = tokio::net::TcpListener::bind(options.listen)
            .await
            .with_context(|| {
                format!("--listen {}: cannot listen on this address", options.listen)
            })?;
        let (mut terminate, mut interrupt) = (
            signal(SignalKind::terminate())?,
            signal(SignalKind::interrupt())?,
        );
        let shutdown = async {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        };
        crate::run(client, options, listener, shutdown).await
    })
}
