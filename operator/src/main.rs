//! The operator's program.

use std::{fs::File, io::Write};

use anyhow::Context;
use clap::Parser;
use quorate_coordination::TERMINATION_LOG;
use quorate_operator::{Settings, options::Options, protection};
use quorate_telemetry::start_log;
use tokio::signal::unix::{SignalKind, signal};

/// How the program is linked. Cargo links it again when this changes: hack/release/static.sh.
const _: Option<&str> = option_env!("QUORATE_LINK");

fn main() -> anyhow::Result<()> {
    quorate_resolver::serve_if_worker();
    quorate_tls::install();
    run().inspect_err(|error| {
        // The election writes to the termination log, so the kubelet does not show the last log
        // lines instead. Outside of a pod, there is no such file.
        let log = File::options().append(true).open(TERMINATION_LOG);
        let _ = log.and_then(|mut log| writeln!(log, "{error:#}"));
    })
}

fn run() -> anyhow::Result<()> {
    // Otherwise a process of the same user, such as a debug container, could read the operator's
    // token and cached Secrets through /proc.
    #[cfg(target_os = "linux")]
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    let options = Options::parse();
    start_log(options.log_format);
    // One thread serves all I/O, since switching threads costs more than the work between two
    // calls. Each worker has a blocking thread that waits for it, beside those of the webhook.
    let resolvers = options.resolvers();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .max_blocking_threads(4 + usize::from(resolvers.workers))
        .enable_all()
        .build()?;
    let result = runtime.block_on(async {
        let client = quorate_client::connect()
            .await
            .context("cannot connect to an API server: set KUBECONFIG, or run in a pod")?;
        if options.withdraw {
            let (namespaces, kinds) = (options.namespaces(), &options.workload_kinds);
            let withdrawn = protection::withdraw_from_all(&client, &namespaces, kinds);
            return Ok(Box::pin(withdrawn).await?);
        }
        let listener = tokio::net::TcpListener::bind(options.listen)
            .await
            .with_context(|| format!("--listen {}: cannot listen there", options.listen))?;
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
        let (namespaces, election) = (options.namespaces(), options.election());
        let settings = Settings {
            namespaces,
            refresh_volumes: options.refresh_volumes,
            workload_kinds: options.workload_kinds.clone(),
            protect_workloads: options.protect_workloads,
            collectors: options.collectors.clone(),
            disable_coordination: options.disable_coordination,
            allowed_destinations: options.allowed_destinations.clone(),
            member_network: None,
            reveal_gate_values: options.reveal_gate_values,
            notify_url: options.notify_url.clone(),
            notify_proxy: options.notify_proxy.clone(),
            election,
            webhook: options.webhook(),
            report_refused_pods: options.report_refused_pods,
            namespace_budget_mib: Some(options.namespace_budget_mib),
            resolvers: Some(resolvers),
            time_scale: options.time_scale,
        };
        quorate_operator::run(client, settings, listener, shutdown).await
    });
    // A busy worker must not delay the exit.
    runtime.shutdown_background();
    result
}
