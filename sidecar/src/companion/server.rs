//! The companion's command line, and its answers to the sidecar.

use std::{
    env,
    fs::{self, Permissions},
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::exit,
    time::Duration,
};

use anyhow::{Context, Result, bail};
use clap::{Parser, Subcommand};
use tokio::{
    net::UnixListener,
    signal::unix::{SignalKind, signal},
    time::{Instant, timeout},
};

use super::{Reply, Request, process, receive, send, view};
use crate::{
    files::volume::{Volume, VolumeOptions},
    hooks::{
        self, program,
        reload_hook::{Action, ReloadHooks},
    },
    lock_run::LockRun,
    probe,
};

/// The longest time for a request to arrive, and for its commands.
const MAX_TIME: Duration = Duration::from_secs(45);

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

#[derive(Debug, clap::Args)]
pub struct Server {
    /// Unix socket to listen on.
    #[arg(long)]
    socket: PathBuf,
    /// Mount of the sidecar's directory.
    #[arg(long)]
    files: PathBuf,
    /// Empty, writable directory at the path where the application finds the files.
    #[arg(long)]
    view: PathBuf,
    /// Memory limit of this container, in bytes.
    #[arg(long)]
    memory: u64,
    /// Commands that must exit with 0 for new files, one on each line.
    #[arg(long)]
    check_command: Option<String>,
    /// The same as the sidecar's option.
    #[arg(long, value_parser = ReloadHooks::parser(Action::Signal))]
    notify_signal: Vec<ReloadHooks>,
    /// The same as the sidecar's option.
    #[arg(long, value_parser = ReloadHooks::parser(Action::Exec))]
    notify_command: Vec<ReloadHooks>,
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
            Self::InstallCompanion { file, volumes } => {
                let prepared = volumes.all().iter().try_for_each(Volume::prepare_checks);
                prepared.context("cannot prepare the companion's copies of the volumes")?;
                create_placeholders();
                install(&file)
                    .with_context(|| format!("cannot copy this program to {}", file.display()))
            }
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

/// Where Kubernetes mounts a pod's token. The companion has a folder of its own there.
const CREDENTIALS: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Creates empty files in place of the credentials, because checkers such as `promtool` reject a
/// configuration that names a missing file.
fn create_placeholders() {
    for name in ["token", "ca.crt", "namespace"] {
        // It exists after an interrupted attempt, and most checks work without it.
        let _ = fs::File::create_new(Path::new(CREDENTIALS).join(name))
            .and_then(|file| file.set_permissions(Permissions::from_mode(0o444)));
    }
}

fn install(file: &Path) -> Result<()> {
    let next = file.with_extension("new");
    // An interrupted attempt leaves a file that cannot be overwritten.
    let _ = fs::remove_file(&next);
    fs::copy(env::current_exe()?, &next)?;
    fs::set_permissions(&next, Permissions::from_mode(0o555))?;
    Ok(fs::rename(next, file)?)
}

impl Server {
    async fn run(&self) -> Result<()> {
        // The image chooses the signal that stops its containers: QUIT for nginx, USR1 for HAProxy
        // and WINCH for Apache.
        let kinds = [
            SignalKind::terminate(),
            SignalKind::interrupt(),
            SignalKind::quit(),
            SignalKind::user_defined1(),
            SignalKind::user_defined2(),
            SignalKind::window_change(),
        ];
        let mut stops = kinds
            .into_iter()
            .map(signal)
            .collect::<Result<Vec<_>, _>>()?;
        let stopped =
            futures::future::select_all(stops.iter_mut().map(|stop| Box::pin(stop.recv())));
        tokio::select! {
            _ = stopped => Ok(()),
            failed = self.serve() => {
                failed.with_context(|| format!("cannot listen on {}", self.socket.display()))
            }
        }
    }

    async fn serve(&self) -> Result<()> {
        let _ = fs::remove_file(&self.socket);
        let listener = UnixListener::bind(&self.socket)?;
        // The sidecar is another user, and no third container mounts the folder.
        fs::set_permissions(&self.socket, Permissions::from_mode(0o666))?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let Ok(Ok(request)) = timeout(MAX_TIME, receive::<Request>(&mut stream)).await else {
                continue;
            };
            let what = request.hook.map_or("check", |_| "reload");
            let what = format!(
                "{what} of {}, revision {}",
                request.config, request.revision
            );
            eprintln!("--- {what}");
            let reply = self.answer(&request).await.unwrap_or_else(|error| {
                eprintln!("{error:#}");
                Reply::NotRun
            });
            eprintln!("--- {what}: {reply:?}");
            // A sidecar that has restarted asks again.
            let _ = send(&mut stream, &reply).await;
        }
    }

    async fn answer(&self, request: &Request) -> Result<Reply> {
        let Some(index) = request.hook else {
            let commands = self
                .check_command
                .as_ref()
                .context("--check-command is missing")?;
            return self.execute(commands, request).await;
        };
        let lists = self.notify_signal.iter().chain(&self.notify_command);
        let hook = lists.flat_map(|hooks| &hooks.0).nth(index);
        match hook.map(|hook| &hook.action) {
            Some(Action::Exec(command)) => self.execute(command, request).await,
            Some(Action::Signal(to)) => {
                hooks::signal(to.clone()).await?;
                Ok(Reply::Exited(0))
            }
            Some(Action::Http(_)) | None => {
                bail!("--notify-signal and --notify-command must be the same as the sidecar's")
            }
        }
    }

    /// Runs each line as a command, until one fails.
    async fn execute(&self, commands: &str, request: &Request) -> Result<Reply> {
        for (config, set) in &request.sets {
            view::point(&self.view, &self.files, config, set)
                .with_context(|| format!("the files of {config} cannot be linked"))?;
        }
        let deadline = Instant::now() + request.time_limit.min(MAX_TIME);
        let staged = request
            .hook
            .is_none()
            .then(|| self.view.join(&request.config));
        for line in commands.lines() {
            let words = shlex::split(line).context("a quote of the command is not closed")?;
            let Some(name) = words.first() else { continue };
            let words = words.iter().map(String::as_str);
            let command =
                program::command(words, &request.config, request.revision, staged.as_deref());
            let reply = process::run(command, deadline, self.memory).await;
            match reply.with_context(|| format!("{name} cannot be run in this image"))? {
                Reply::Exited(0) => {}
                failure => return Ok(failure),
            }
        }
        Ok(Reply::Exited(0))
    }
}
