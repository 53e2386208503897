//! `dev`: stands in for the sidecar on a machine without a cluster.
//!
//! It serves the sidecar's local API. `project` reads the manifests, `configs` delivers their
//! files, and `memory` stores locks, counters and queues.

mod child;
mod configs;
mod memory;
mod project;

use std::{
    convert::Infallible,
    io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use quorate_coordination::Session;
use quorate_local_api::{Api, Pod, server};
use tokio::{net::TcpListener, task::spawn_blocking, time::sleep};

use self::{configs::Configs, memory::Memory, project::Project};
use crate::{
    exit::{CliError, Exit, Result},
    manifest::files::{self, ManifestText},
    options::DevArgs,
    printer::{note, write_stdout},
};

/// The port that the documentation of the local API uses.
const DEFAULT_PORT: u16 = 8082;
/// The time between two looks at the manifests.
const POLL: Duration = Duration::from_millis(200);

/// Runs the command until the process is ended, or its command ends.
///
/// # Errors
/// Fails when the manifests have a problem at the start, or the port is taken.
pub async fn run(namespace: String, options: &DevArgs) -> Result {
    if options.filename.iter().any(|name| name == Path::new("-")) {
        let message = "dev follows files and cannot read standard input: write it to a file";
        return Err(CliError::new(message));
    }
    let dev = Dev {
        namespace,
        filenames: options.filename.clone(),
        configs: Arc::new(Configs::new(options.directory.clone())),
        memory: Memory::default(),
    };
    let texts = files::read(&dev.filenames)?;
    dev.apply(texts.clone()).await?;

    let is_alone = options.command.is_empty();
    let port = options.port.or(is_alone.then_some(DEFAULT_PORT));
    let port = port.unwrap_or_default();
    let unusable = |error: io::Error| {
        CliError::new(format!(
            "cannot listen on 127.0.0.1:{port}: {error}; choose another --port"
        ))
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener.map_err(unusable)?;
    let url = format!("http://{}", listener.local_addr().map_err(unusable)?);
    let session = Session::new("dev")
        .map_err(|error| CliError::new(format!("no random numbers: {error}")))?;
    let api = Api::new(Arc::clone(&dev.configs), dev.memory.clone(), session);
    let server = server(listener.into(), api.router(), dev.configs.max_connections());
    let ended = async {
        if let Some((program, arguments)) = options.command.split_first() {
            return child::run(program, arguments, &url).await;
        }
        note("Give your program this variable. Ctrl-C ends the local API.");
        write_stdout(&format!("QUORATE_URL={url}\n"))?;
        std::future::pending().await
    };
    tokio::select! {
        () = server.run() => Ok(Exit::Ok),
        never = dev.follow(texts) => match never {},
        ended = ended => ended,
    }
}

struct Dev {
    namespace: String,
    filenames: Vec<PathBuf>,
    configs: Arc<Configs>,
    memory: Memory,
}

impl Dev {
    /// Applies these manifests, unless any of them has a problem.
    async fn apply(&self, texts: Vec<ManifestText>) -> Result<()> {
        let namespace = self.namespace.clone();
        let project = spawn_blocking(move || Project::of(&texts, &namespace)).await;
        let project = project.map_err(|_| CliError::new("the manifests were not read"))??;
        self.memory.declare(project.counters, project.queues).await;
        let mut configs = project.configs.into_iter();
        configs.try_for_each(|config| self.configs.propose(&config.name, config.bundle))
    }

    async fn follow(&self, first: Vec<ManifestText>) -> Infallible {
        let (mut handled, mut seen) = (Ok(first.clone()), Ok(first));
        loop {
            sleep(POLL).await;
            self.memory.collect_garbage();
            self.configs.follow_verdicts();
            let now = files::read(&self.filenames);
            // An editor may be halfway through a file, so it must look the same twice.
            if now == seen && now != handled {
                handled.clone_from(&now);
                let applied = match now.clone() {
                    Ok(texts) => self.apply(texts).await,
                    Err(error) => Err(error),
                };
                if let Err(error) = applied {
                    note(&format!("the edit is not applied: {error}"));
                }
            }
            seen = now;
        }
    }
}
