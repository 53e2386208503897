//! The program `quorate-sidecar`.

use std::{fs::File, io};

use anyhow::Context;
use quorate_sidecar::{companion, hooks, options::Options};
use quorate_telemetry::start_log;
use tokio::signal::unix::{SignalKind, signal};

/// How the program is linked. Cargo links it again when these change: release/static.sh.
const _: Option<&str> = option_env!("QUORATE_LINK");
const _: &str = include_str!("../cold-code.ld");

fn main() -> anyhow::Result<()> {
    // Otherwise, in a pod that shares its process namespace, a process of the same user could read
    // the sidecar's token through /proc.
    #[cfg(target_os = "linux")]
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    if let Some(arguments) = companion::Arguments::of_process() {
        return arguments.run();
    }
    let mut options = Options::of_process();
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
        quorate_sidecar::startup::wait(file);
        return Ok(());
    }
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
        quorate_sidecar::run(client, options, listener, shutdown).await
    })
}
