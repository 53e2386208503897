//! The sidecar's calls to the companion.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use tokio::{
    net::UnixStream,
    sync::{Mutex, watch},
    time::{Instant, sleep, timeout},
};

use super::{Reply, Request, receive, send};
use crate::{
    files::{atomic_writer::store_of, volume::Volume},
    hooks::{HookError, HookPayload},
    options::Options,
};

/// How long a call waits for what starts together with the sidecar, and for a reply that is due.
const PATIENCE: Duration = Duration::from_secs(3);

/// The way to the companion, which all configs share.
pub struct Companion {
    socket: PathBuf,
    check_timeout: Duration,
    reload_timeout: Duration,
    configs: Vec<String>,
    directory: PathBuf,
    volumes: Vec<Volume>,
    /// The command that prints the companion's log.
    log: String,
    /// The set of each config that commands for other configs see.
    sets: watch::Sender<BTreeMap<String, Set>>,
    /// The folder of each config that the running command sees.
    in_use: watch::Sender<BTreeMap<String, PathBuf>>,
    /// The companion runs one command at a time, and waiting must not count as a hanging check.
    turn: Mutex<()>,
}

/// A set in a config's store.
#[derive(Clone)]
struct Set {
    /// The name of its folder.
    folder: PathBuf,
    is_active: bool,
}

impl Companion {
    pub fn of(options: &Options) -> Option<Self> {
        let (namespace, pod) = (&options.namespace, &options.pod_name);
        Some(Self {
            socket: options.companion.clone()?,
            check_timeout: options.check_timeout(),
            reload_timeout: options.reload_timeout(),
            configs: options.config.clone(),
            directory: options.directory.clone(),
            volumes: options.volumes.all(),
            log: format!("kubectl logs -n {namespace} {pod} -c quorate-check"),
            sets: watch::Sender::default(),
            in_use: watch::Sender::default(),
            turn: Mutex::default(),
        })
    }

    /// Shows later commands the set in this folder as the active one of a config.
    pub fn activated(&self, config: &str, folder: &Path) {
        let set = Set {
            folder: folder.file_name().unwrap_or_default().into(),
            is_active: true,
        };
        self.sets.send_modify(|sets| {
            sets.insert(config.to_owned(), set);
        });
    }

    /// The folder of a config that has to stay, because a command is reading it.
    pub fn folder_in_use(&self, config: &str) -> Option<PathBuf> {
        self.in_use.borrow().get(config).cloned()
    }

    /// Checks a staged set. The first checks wait until all configs are staged, because the files
    /// of one may refer to those of another.
    pub async fn check(&self, payload: &HookPayload<'_>) -> Result<(), HookError> {
        self.sets.send_modify(|sets| {
            if sets.get(payload.config).is_none_or(|set| !set.is_active) {
                sets.extend(staged(payload));
            }
        });
        let missing =
            |sets: &BTreeMap<_, _>| self.configs.iter().find(|name| !sets.contains_key(*name));
        let mut sets = self.sets.subscribe();
        let _ = timeout(PATIENCE, sets.wait_for(|sets| missing(sets).is_none())).await;
        let missing = missing(&sets.borrow());
        match missing {
            None => self.call("the check command", None, Some(payload)).await,
            Some(config) => Err(HookError::Unavailable(format!(
                "the check command waits for the first files of config {config}"
            ))),
        }
    }

    /// Runs the companion's reload hook with this index.
    pub async fn reload(&self, hook: usize, payload: &HookPayload<'_>) -> Result<(), HookError> {
        self.call("the reload hook", Some(hook), Some(payload))
            .await
    }

    /// Runs the gate command, which sees the active sets.
    pub async fn gate(&self) -> Result<(), HookError> {
        self.call("the gate command", None, None).await
    }

    async fn call(
        &self,
        what: &str,
        hook: Option<usize>,
        payload: Option<&HookPayload<'_>>,
    ) -> Result<(), HookError> {
        use HookError::{NoAnswer, Rejected, Unavailable};
        let says = |how: &str| format!("{what} {how}, see `{}`", self.log);
        let time_limit = hook.map_or(self.check_timeout, |_| self.reload_timeout);
        let limit = time_limit + PATIENCE;
        let _turn = timeout(limit, self.turn.lock())
            .await
            .map_err(|_| Unavailable(says("waits for other commands")))?;
        let connected = self.connect().await;
        let mut stream =
            connected.map_err(|error| Unavailable(says(&format!("cannot be reached: {error}"))))?;
        let mut sets = self.sets.borrow().clone();
        sets.extend(payload.and_then(staged));
        let sets: BTreeMap<_, _> = (sets.into_iter())
            .map(|(config, set)| (config, set.folder))
            .collect();
        for volume in &self.volumes {
            if let Some(set) = sets.get(&volume.config) {
                let store = store_of(&self.directory.join(&volume.config));
                let shown = volume.show_to_checks(&store.join(set));
                shown.map_err(|error| {
                    Unavailable(format!("{what} cannot get its files: {error}"))
                })?;
            }
        }
        self.in_use.send_replace(sets.clone());
        let request = Request {
            hook,
            is_gate: payload.is_none(),
            config: payload.map_or("", |of| of.config).to_owned(),
            revision: payload.map_or(0, |of| of.revision),
            sets,
            time_limit,
        };
        let exchange = async {
            send(&mut stream, &request).await?;
            receive(&mut stream).await
        };
        let reply = timeout(limit, exchange).await;
        self.in_use.send_replace(BTreeMap::new());
        Err(match reply.unwrap_or(Ok(Reply::TimedOut)) {
            Ok(Reply::Exited(0)) => return Ok(()),
            Ok(Reply::Exited(code)) => Rejected(says(&format!("exited with {code}"))),
            Ok(Reply::Crashed) | Err(_) => NoAnswer(says("crashed")),
            Ok(Reply::TimedOut) => NoAnswer(says(&format!(
                "did not end within {} s (quorate.io/hook-timeout)",
                time_limit.as_secs()
            ))),
            Ok(Reply::OutOfMemory) => NoAnswer(says("needs more than quorate.io/check-memory")),
            Ok(Reply::NotRun) => Unavailable(says("cannot be run")),
        })
    }

    /// The companion has no startup probe, which would cost each pod a second.
    async fn connect(&self) -> io::Result<UnixStream> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match UnixStream::connect(&self.socket).await {
                Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(20)).await,
                connected => return connected,
            }
        }
    }
}

fn staged(payload: &HookPayload<'_>) -> Option<(String, Set)> {
    let set = Set {
        folder: payload.staged?.file_name()?.into(),
        is_active: false,
    };
    Some((payload.config.to_owned(), set))
}
