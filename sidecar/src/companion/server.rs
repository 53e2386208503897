//! The companion's command line, and its answers to the sidecar.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context, Result, bail};
use tokio::{
    net::UnixListener,
    signal::unix::{SignalKind, signal},
    time::{Instant, timeout},
};

use super::{Reply, Request, process, receive, send, view};
use crate::{
    hooks::{
        self, program,
        reload_hook::{Action, ReloadHooks},
    },
    options::Options,
};

/// The longest time for a request to arrive.
const MAX_TIME: Duration = Duration::from_secs(45);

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
    /// Commands that must exit with 0 while a revision bakes, one on each line.
    #[arg(long)]
    gate_command: Option<String>,
    /// The same as the sidecar's option.
    #[arg(long, value_parser = ReloadHooks::parser(Action::Signal))]
    notify_signal: Vec<ReloadHooks>,
    /// The same as the sidecar's option.
    #[arg(long, value_parser = ReloadHooks::parser(Action::Exec))]
    notify_command: Vec<ReloadHooks>,
}

impl Server {
    pub(crate) async fn run(&self) -> Result<()> {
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
            let what = if request.is_gate {
                "gate".to_owned()
            } else {
                format!(
                    "{what} of {}, revision {}",
                    request.config, request.revision
                )
            };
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
        if request.is_gate {
            let commands = self.gate_command.as_ref();
            return self
                .execute(commands.context("--gate-command is missing")?, request)
                .await;
        }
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
        // The directory is not mounted if it has files that the application may not read.
        for (config, set) in request.sets.iter().filter(|_| self.files.exists()) {
            view::point(&self.view, &self.files, config, set)
                .with_context(|| format!("the files of {config} cannot be linked"))?;
        }
        let deadline = Instant::now() + request.time_limit.min(Options::LONGEST_RELOAD);
        let is_check = request.hook.is_none() && !request.is_gate;
        let staged = is_check.then(|| self.view.join(&request.config));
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
