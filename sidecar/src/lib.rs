//! Quorate's sidecar mirrors the published Secrets (heads) of configs into files: `watch -> check
//! -> publish -> notify -> report`.

pub mod api;
pub mod commands;
pub mod companion;
pub mod files;
pub mod head;
pub mod health;
pub mod hooks;
mod lock_run;
pub mod metrics;
pub mod options;
mod pins;
mod probe;
pub mod report;
mod serve;
pub mod startup;

use std::{collections::BTreeSet, future, sync::Arc};

use anyhow::Context;
use kube::Client;
use quorate_coordination::{Boottime, Clock, Hlc, KubeNamespace, Lamport};
use quorate_http_server::Server;
use quorate_local_api::{Api, backend::KubeBackend, events};
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

use api::listen::{self, Address};
use companion::client::Companion;
use files::{
    atomic_writer::AtomicWriter,
    content::ContentManager,
    disk::{Disk, RealDisk},
};
use head::{preview::Preview, strong_reads::StrongReads, watcher::HeadWatcher};
use hooks::notify::{LimitedHook, Notifier};
use options::{NotifyFailure, Options};
use report::reporter::Reporter;

/// State that all parts of a running sidecar share.
pub struct Shared {
    /// The command line.
    pub options: Options,
    /// The metrics.
    pub metrics: metrics::Metrics,
    /// The health of each config.
    pub health: health::Health,
    /// The pod's Lamport clock.
    pub lamport: Arc<Lamport>,
    /// The pod's hybrid logical clock.
    pub hlc: Arc<Hlc>,
    /// Events for the application.
    pub events: events::Events,
    /// The reload hooks.
    pub reload_hooks: Vec<LimitedHook>,
    /// Pending strong reads.
    pub strong_reads: StrongReads,
    /// A pre-publish check within this process. The simulator has neither programs nor sockets.
    pub check: Option<hooks::Check>,
    reloads: watch::Sender<hooks::reloads::Reloads>,
    companion: Option<Companion>,
    gate_runs: companion::gate::GateRuns,
}

impl Shared {
    /// Creates the state of a sidecar that starts now. Freshness is measured by this clock.
    #[must_use]
    pub fn new(options: Options, clock: Arc<dyn Clock>) -> Self {
        let health = health::Health::new(&options.config, clock);
        let strong_reads = StrongReads::new(&options.config);
        let (metrics, events) = (metrics::Metrics::default(), events::Events::default());
        Self {
            reload_hooks: LimitedHook::all(&options),
            reloads: watch::Sender::default(),
            companion: Companion::of(&options),
            gate_runs: companion::gate::GateRuns::default(),
            options,
            metrics,
            health,
            lamport: Arc::default(),
            hlc: Arc::default(),
            events,
            strong_reads,
            check: None,
        }
    }

    /// Whether the pod has a pre-publish check.
    const fn has_check(&self) -> bool {
        let options = &self.options;
        self.check.is_some()
            || options.companion_checks
            || options.check_exec.is_some()
            || options.check_http.is_some()
    }

    /// The indexes of the reload hooks that can refuse files of this config.
    fn judges(&self, config: &str) -> BTreeSet<usize> {
        let may_refuse = self.options.notify_failure == NotifyFailure::Reject && !self.options.once;
        let is_followed = self.events.subscribers().is_followed(config);
        let hooks = self.reload_hooks.iter().enumerate();
        hooks
            .filter_map(|(index, hook)| (may_refuse && hook.answers(is_followed)).then_some(index))
            .collect()
    }

    /// Returns the text that Prometheus scrapes.
    #[must_use]
    pub fn metrics(&self) -> String {
        for (config, age, stale) in self.health.ages() {
            self.metrics.set_age(&config, age, stale);
        }
        self.metrics.text()
    }

    /// Whether the pod reports its state as a `ConfigReplica`. With `--once`, a report would be
    /// outdated at once; without a pod's name and uid, there is no pod to report about.
    #[must_use]
    pub fn reports(&self) -> bool {
        !self.options.once && !self.options.pod_name.is_empty() && !self.options.pod_uid.is_empty()
    }

    /// The seed of the sidecar's random choices for a config. It differs from those of all other
    /// pods.
    #[must_use]
    pub fn seed(&self, config: &str) -> String {
        let Options { pod_uid, salt, .. } = &self.options;
        format!("{pod_uid}{salt}/{config}")
    }
}

/// A config that this pod reads, and what its tasks need.
#[derive(Clone)]
pub struct ConfigContext {
    /// The shared parts of the sidecar.
    pub shared: Arc<Shared>,
    /// The client of the API server.
    pub client: Client,
    /// The config's name.
    pub config: String,
}

/// Runs the sidecar until `shutdown`, or with `--once` until every config is published.
///
/// # Errors
/// When a listener or a task fails.
pub async fn run(
    client: Client,
    mut options: Options,
    listener: TcpListener,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    options.pins = pins::read(&options.pod_annotations)?;
    options.watches_files = pins::watches_files(&options.pod_annotations);
    let labels = options.pod_annotations.with_file_name("labels");
    (options.template, options.job) = (pins::template(&labels), pins::job(&labels));
    let shared = Arc::new(Shared::new(options, Arc::new(Boottime)));
    let address = listener.local_addr()?;
    let (pod, uid) = (&shared.options.pod_name, &shared.options.pod_uid);
    tracing::info!(%address, pod, uid, configs = ?shared.options.config, "listening");
    if !shared.reports() && !shared.options.once {
        tracing::info!(
            "POD_NAME and POD_UID are not set: this sidecar does not report its state and cannot \
             vote"
        );
    }
    // An init container ends soon, so it serves no local API.
    let api = match shared.options.api.as_ref().filter(|_| !shared.options.once) {
        Some(address) => Some(local_api(&shared, client.clone(), address).await?),
        None => None,
    };
    let mut tasks = JoinSet::new();
    // A config that is named twice still has a single directory.
    for config in shared.options.config.iter().collect::<BTreeSet<_>>() {
        let context = ConfigContext {
            shared: Arc::clone(&shared),
            client: client.clone(),
            config: config.clone(),
        };
        start(context, RealDisk, &mut tasks);
    }
    let all_ended = async {
        while let Some(ended) = tasks.join_next().await {
            // The error is left out: it holds the text of the panic.
            anyhow::ensure!(
                ended.is_ok(),
                "a task of the sidecar panicked, which is a bug: the sidecar ends"
            );
        }
        // A sidecar without configs has no tasks, and still serves the local API.
        if api.is_some() && shared.options.config.is_empty() {
            future::pending::<()>().await;
        }
        Ok(())
    };
    let serve_api = async {
        match &api {
            Some((server, _)) => server.run().await,
            None => future::pending().await,
        }
    };
    let probes = Server::new(listener, serve::routes(Arc::clone(&shared)));
    let ended = tokio::select! {
        () = serve_api => Ok(()),
        () = probes.run() => Ok(()),
        Err(error) = startup::announce(&shared) => Err(error),
        ended = all_ended => ended,
        () = shutdown => {
            tracing::info!("ending");
            Ok(())
        }
    };
    if let Some((server, api)) = &api {
        api.close().await;
        server.end().await;
    }
    probes.end().await;
    ended
}

/// Creates the local API and its server.
async fn local_api(
    shared: &Arc<Shared>,
    client: Client,
    address: &Address,
) -> anyhow::Result<(Server, Arc<Api<KubeBackend>>)> {
    let listener = listen::bind(address).await?;
    let session = api::session(shared).context("the system has no randomness")?;
    let objects = KubeBackend {
        namespace: KubeNamespace::new(client, &shared.options.namespace),
    };
    let api = Api::new(Arc::clone(shared), objects, session);
    let server =
        quorate_local_api::server(listener, api.router(), shared.options.api_max_connections);
    Ok((server, api))
}

/// Starts the tasks of one config.
pub fn start<D: Disk + Send + Sync + 'static>(
    context: ConfigContext,
    disk: D,
    tasks: &mut JoinSet<()>,
) {
    let (shared, config) = (&context.shared, &context.config);
    let writer = AtomicWriter::open(disk, shared.options.directory.join(config));
    let mut volumes = shared.options.volumes.of(config);
    if shared.options.mount.contains(config) {
        let directory = shared.options.directory.join(".mounts").join(config);
        volumes.push(files::volume::Volume::plain(directory));
    }
    let writer = Arc::new(writer.with_volumes(volumes));
    let (active_sender, active) = watch::channel(None);
    let content = ContentManager::new(
        Arc::clone(shared),
        config.clone(),
        Arc::clone(&writer),
        active_sender,
    );
    let notifier = Notifier {
        shared: Arc::clone(shared),
        config: config.clone(),
        writer: Arc::clone(&writer),
        active: active.clone(),
    };
    tasks.spawn(notifier.run());
    if shared.options.serves_api() {
        tasks.spawn(hooks::subscribers::remember(&context, Arc::clone(&writer)));
    }
    let (report_sender, reports) = watch::channel(None);
    let (created_at_sender, created_at) = watch::channel(None);
    if shared.reports() && !shared.options.pins.contains_key(config) {
        tasks.spawn(Reporter::new(context.clone(), reports, created_at_sender).run());
    } else if shared.reports() && shared.has_check() {
        // A pinned pod takes no part in rollouts, and only says what its check finds.
        let (sender, verdicts) = watch::channel(None);
        tasks.spawn(Reporter::run_pinned(context.clone(), verdicts));
        let preview = Preview {
            context: context.clone(),
            writer,
            active,
            own: reports,
            verdicts: sender,
        };
        tasks.spawn(preview.run());
    }
    tasks.spawn(HeadWatcher::new(context, content, report_sender, created_at).run());
}
