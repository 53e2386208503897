//! Runs the reload hooks after each change of content, except for the first set.
//!
//! Each hook follows the files by itself, so one that hangs or waits delays no other. The set that
//! it was last called for is saved on disk. If the sidecar ends before the call, the call follows
//! the next start. Changes that come during a call cause one more call afterwards. A failed call is
//! repeated, with the newest set, until it succeeds.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_client::Backoff;
use quorate_telemetry::Category;
use tokio::{
    sync::{Mutex, watch},
    task::spawn_blocking,
    time::{Instant, sleep_until, timeout},
};

use crate::{
    Shared,
    files::{
        atomic_writer::{AtomicWriter, FileSet},
        disk::Disk,
    },
    hooks::{
        self, HookError, HookPayload,
        reload_hook::{Action, ReloadHook},
    },
};

/// Where the set is saved that the first hook was last called for. Other hooks add their index.
const NOTIFIED: &str = "..notified";
/// The first and the longest delay after a failed hook.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// A reload hook with its rate limit, which all configs share.
pub struct LimitedHook {
    hook: ReloadHook,
    next_call: Mutex<Instant>,
}

impl LimitedHook {
    /// Wraps a hook that may be called at once.
    #[must_use]
    pub fn new(hook: ReloadHook) -> Self {
        Self {
            hook,
            next_call: Mutex::new(Instant::now()),
        }
    }

    /// Waits until the hook may be called. The mutex is fair, so no config starves.
    async fn turn(&self, interval: Duration) {
        let mut next_call = self.next_call.lock().await;
        wait_until(*next_call).await;
        *next_call = Instant::now() + interval;
    }
}

/// A timer waits for its next tick even if its time has come, which would delay every reload.
async fn wait_until(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}

/// The changes that a hook does not know of yet.
struct Backlog {
    newest: FileSet,
    /// A path stays here if its content returns: the application may have read what was between.
    changed: BTreeSet<String>,
}

/// Runs the reload hooks of one config.
pub struct Notifier<D> {
    /// The shared parts of the sidecar.
    pub shared: Arc<Shared>,
    /// The config's name.
    pub config: String,
    /// The writer of the config's directory.
    pub writer: Arc<AtomicWriter<D>>,
    /// The active set.
    pub active: watch::Receiver<Option<FileSet>>,
}

impl<D: Disk + Send + Sync + 'static> Notifier<D> {
    /// Runs until the sender of the active set is dropped.
    pub async fn run(self) {
        let hooks = self.shared.reload_hooks.iter().enumerate();
        join_all(hooks.map(|(index, hook)| self.follow(index, hook))).await;
    }

    /// Calls one hook after each change of its files. Returns `None` when the sidecar ends.
    async fn follow(&self, index: usize, limited: &LimitedHook) -> Option<()> {
        let file = match index {
            0 => NOTIFIED.to_owned(),
            _ => format!("{NOTIFIED}.{index}"),
        };
        let mut active = self.active.clone();
        let first = active.wait_for(Option::is_some).await.ok()?.clone()?;
        let mut backlog = Backlog {
            newest: self.load_or_save(&file, first).await,
            changed: BTreeSet::new(),
        };
        loop {
            self.catch_up(&limited.hook, &mut backlog);
            if !backlog.changed.is_empty() {
                // Later changes do not extend the delay, or a stream of them would never arrive.
                wait_until(Instant::now() + self.shared.options.notify_delay.into()).await;
                self.deliver(limited, &mut backlog).await?;
                backlog.changed.clear();
                self.save(&file, backlog.newest.clone()).await;
            }
            active.changed().await.ok()?;
        }
    }

    /// Adds the changes up to the active set.
    fn catch_up(&self, hook: &ReloadHook, backlog: &mut Backlog) {
        if let Some(active) = self.active.borrow().as_ref() {
            let changed = hooks::changed_paths(&backlog.newest, active).into_iter();
            backlog
                .changed
                .extend(changed.filter(|path| hook.selects(&self.config, path)));
            backlog.newest.clone_from(active);
        }
    }

    /// Calls a hook until it succeeds. Returns `None` when the sidecar ends.
    async fn deliver(&self, limited: &LimitedHook, backlog: &mut Backlog) -> Option<()> {
        let new_backoff = || Backoff::new(BACKOFF.0, BACKOFF.1, &self.shared.seed(&self.config));
        let (mut backoff, mut active) = (new_backoff(), self.active.clone());
        loop {
            limited
                .turn(self.shared.options.notify_interval.into())
                .await;
            self.catch_up(&limited.hook, backlog);
            let Err(error) = self.call(&limited.hook.action, backlog).await else {
                return Some(());
            };
            self.shared.metrics.error(Category::ReloadHook);
            let (config, FileSet { revision, hash, .. }) = (&self.config, &backlog.newest);
            tracing::warn!(config, revision, "a reload hook failed; retrying: {error}");
            // Other content may be the remedy, so it does not wait for the backoff.
            let other = active.wait_for(|set| set.as_ref().is_some_and(|set| set.hash != *hash));
            if let Ok(changed) = timeout(backoff.next_delay(), other).await {
                changed.ok()?;
                backoff = new_backoff();
            }
        }
    }

    async fn call(&self, action: &Action, backlog: &Backlog) -> Result<(), HookError> {
        let (options, limit) = (&self.shared.options, self.shared.options.hook_timeout);
        let payload = HookPayload {
            config: &self.config,
            namespace: &options.namespace,
            revision: backlog.newest.revision,
            hash: &backlog.newest.hash,
            changed: &backlog.changed,
            staged: None,
        };
        let credentials = options.notify_credentials.as_deref();
        match action {
            Action::Http(uri) => hooks::post(uri, credentials, &payload, limit).await,
            Action::Signal(to) => hooks::signal(to.clone()).await,
            Action::Exec(command) => hooks::exec(command, &payload, limit).await,
        }
    }

    /// Returns the saved set. Without one, the application starts with the first set.
    async fn load_or_save(&self, file: &str, first: FileSet) -> FileSet {
        let (writer, name) = (Arc::clone(&self.writer), file.to_owned());
        if let Ok(Some(saved)) = spawn_blocking(move || writer.load(&name)).await {
            return saved;
        }
        self.save(file, first.clone()).await;
        first
    }

    async fn save(&self, file: &str, set: FileSet) {
        let (writer, name) = (Arc::clone(&self.writer), file.to_owned());
        if let Ok(Err(error)) = spawn_blocking(move || writer.save(&name, &set)).await {
            self.shared.metrics.error(Category::Disk);
            tracing::warn!(
                config = self.config,
                "the reload hooks may run again after a restart, as their success cannot be saved: \
                 {error}"
            );
        }
    }
}
