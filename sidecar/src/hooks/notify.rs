//! Runs the reload hooks after each change of content, except for the first set.
//!
//! Each hook follows the files by itself, so one that hangs or waits delays no other. The set that
//! it was last called for is saved on disk. If the sidecar ends before the call, the call follows
//! the next start. Changes that come during a call cause one more call afterwards. A failed call is
//! repeated, with the newest set, until it succeeds. The outcomes decide the trial of the set.
//!
//! A hook has one call at a time. A call that takes too long is reported, but has no outcome,
//! because the files may be what makes the application hang.

use std::{collections::BTreeSet, future::pending, sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_client::Backoff;
use quorate_telemetry::Category;
use tokio::{
    sync::{Mutex, MutexGuard, watch},
    task::spawn_blocking,
    time::{Instant, sleep, sleep_until, timeout},
};

use crate::{
    Shared,
    files::{
        atomic_writer::{AtomicWriter, FileSet},
        disk::Disk,
    },
    hooks::{
        self, Check, HookError, HookPayload,
        post::TimeLimits,
        reload_hook::{Action, ReloadHook},
        reloads::Reloads,
        trial::{Outcome, Phase},
    },
    options::{NotifyFailure, Options},
};

/// Where the set is saved that the first hook was last called for. Other hooks add their index.
const NOTIFIED: &str = "..notified";
/// The first and the longest delay after a failed hook.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// A hook that gives no answer for this long is broken.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(30);
/// Closing a request does not end its reload, so it stays open for at least this long, unless other
/// files wait.
const REQUEST_LOST_AFTER: Duration = Duration::from_secs(600);

/// A reload hook with its rate limit, which all configs share.
pub struct LimitedHook {
    hook: Hook,
    next_call: Mutex<Instant>,
}

enum Hook {
    Own(ReloadHook),
    /// With its index among the companion's hooks.
    OfCompanion(ReloadHook, usize),
    Function(Check),
    /// The programs that follow the config through the local API.
    Subscribers,
}

impl LimitedHook {
    /// Wraps a hook that may be called at once.
    #[must_use]
    pub fn new(hook: ReloadHook) -> Self {
        Self::wrap(Hook::Own(hook))
    }

    /// A hook for all files within this process. The simulator has neither programs nor sockets.
    #[must_use]
    pub fn function(hook: Check) -> Self {
        Self::wrap(Hook::Function(hook))
    }

    /// Returns the hooks of a command line.
    pub(crate) fn all(options: &Options) -> Vec<Self> {
        let lists = [
            (&options.notify_http, false),
            (&options.notify_signal, options.companion.is_some()),
            (&options.notify_exec, false),
            (&options.notify_command, true),
        ];
        let (mut all, mut index) = (Vec::new(), 0);
        for (list, is_of_companion) in lists {
            for hook in list.iter().flat_map(|hooks| &hooks.0).cloned() {
                if is_of_companion {
                    all.push(Self::wrap(Hook::OfCompanion(hook, index)));
                    index += 1;
                } else {
                    all.push(Self::new(hook));
                }
            }
        }
        all.extend(options.serves_api().then(|| Self::wrap(Hook::Subscribers)));
        all
    }

    fn wrap(hook: Hook) -> Self {
        Self {
            hook,
            next_call: Mutex::new(Instant::now()),
        }
    }

    const fn written(&self) -> Option<&ReloadHook> {
        match &self.hook {
            Hook::Own(hook) | Hook::OfCompanion(hook, _) => Some(hook),
            Hook::Function(_) | Hook::Subscribers => None,
        }
    }

    /// Whether a change of this file is a reason to call the hook.
    pub(crate) fn selects(&self, config: &str, path: &str) -> bool {
        self.written().is_none_or(|hook| hook.selects(config, path))
    }

    /// Whether the hook stands for the programs that follow a config through the local API.
    pub(crate) const fn is_subscribers(&self) -> bool {
        matches!(self.hook, Hook::Subscribers)
    }

    /// Words a refusal as a `reloadError`. That reaches the config's status and events, so it never
    /// has a program's text, which only the refusal of a subscriber can contain.
    pub(crate) fn as_error(&self, refusal: &str) -> String {
        if self.is_subscribers() {
            "the program refuses its files through the local API, see the sidecar's log".to_owned()
        } else {
            refusal.to_owned()
        }
    }

    /// Whether the hook says what the application made of the files, which a signal does not.
    pub(crate) fn answers(&self, has_subscribers: bool) -> bool {
        if self.is_subscribers() {
            return has_subscribers;
        }
        self.written()
            .is_none_or(|hook| !matches!(hook.action, Action::Signal(_)))
    }

    /// Waits until the hook may be called. The result keeps other configs from calling it, which a
    /// signal does not need. The mutex is fair, so no config starves.
    async fn turn(&self, interval: Duration) -> Option<MutexGuard<'_, Instant>> {
        if self.is_subscribers() {
            return None;
        }
        let mut next_call = self.next_call.lock().await;
        wait_until(*next_call).await;
        *next_call = Instant::now() + interval;
        self.answers(false).then_some(next_call)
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
    /// The hook's index.
    hook: usize,
    /// Shows a change if files were switched since `newest`, even back to the same ones.
    active: watch::Receiver<Option<FileSet>>,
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
            hook: index,
            active,
            newest: self.load_or_save(&file, first).await,
            changed: BTreeSet::new(),
        };
        loop {
            self.catch_up(limited, &mut backlog);
            if backlog.changed.is_empty() {
                self.record(&backlog, Outcome::Done, None);
            } else {
                // Later changes do not extend the delay, or a stream of them would never arrive.
                wait_until(Instant::now() + self.delay()).await;
                self.deliver(limited, &mut backlog).await?;
                backlog.changed.clear();
                self.note_success(index, limited);
                self.save(&file, backlog.newest.clone()).await;
                self.record(&backlog, Outcome::Done, None);
            }
            self.wait_for_change(limited, &mut backlog).await?;
        }
    }

    /// Waits for other files, and meanwhile makes the calls that only test the hook.
    async fn wait_for_change(&self, limited: &LimitedHook, backlog: &mut Backlog) -> Option<()> {
        let (mut reloads, index) = (self.shared.reloads.subscribe(), backlog.hook);
        let is_wanted = |all: &Reloads| {
            all.get(&self.config)
                .is_some_and(|own| own.to_test.contains(&index))
        };
        loop {
            tokio::select! {
            biased;
            changed = backlog.active.changed() => return changed.ok(),
            wanted = async { reloads.wait_for(is_wanted).await.map(drop) } => wanted.ok()?,
            }
            // The call for the new files follows at once, so this one does not count for the rate
            // limit.
            let turn = limited.turn(Duration::ZERO).await;
            let result = tokio::select! {
            biased;
            result = self.call(&limited.hook, backlog) => result,
            error = self.supervise(limited, backlog) => Err(error),
            };
            drop(turn);
            if result.is_ok() {
                self.note_success(index, limited);
            }
            self.shared.reloads.send_modify(|reloads| {
                reloads.of(&self.config).to_test.remove(&index);
            });
        }
    }

    /// Records that a hook works. Subscribers come and go, so their answers prove nothing of the
    /// next.
    fn note_success(&self, index: usize, limited: &LimitedHook) {
        self.shared.reloads.send_if_modified(|reloads| {
            !limited.is_subscribers() && reloads.of(&self.config).have_worked.insert(index)
        });
    }

    fn phase(&self) -> Option<Phase> {
        self.shared.reloads.borrow().get(&self.config)?.phase
    }

    /// Files that were refused once stay on disk no longer than necessary.
    fn delay(&self) -> Duration {
        match self.phase() {
            None | Some(Phase::First) => self.shared.options.notify_delay.into(),
            Some(Phase::Control(_) | Phase::Second(_)) => Duration::ZERO,
        }
    }

    /// Adds the changes up to the active set.
    fn catch_up(&self, limited: &LimitedHook, backlog: &mut Backlog) {
        let selects = |path: &String| limited.selects(&self.config, path);
        if let Some(active) = backlog.active.borrow_and_update().as_ref() {
            let changed = hooks::changed_paths(&backlog.newest, active).into_iter();
            backlog.changed.extend(changed.filter(selects));
            backlog.newest.clone_from(active);
        }
    }

    /// Records what a hook made of the active set, and its error if the hook is broken.
    fn record(&self, backlog: &Backlog, outcome: Outcome, error: Option<String>) {
        if self.shared.options.notify_failure == NotifyFailure::Retry {
            return;
        }
        self.shared.reloads.send_modify(|reloads| {
            let own = reloads.of(&self.config);
            if outcome == Outcome::Done {
                own.errors.remove(&backlog.hook);
            }
            own.errors.extend(error.map(|error| (backlog.hook, error)));
            if matches!(backlog.active.has_changed(), Ok(false)) {
                own.outcomes.insert(backlog.hook, outcome);
            }
        });
    }

    /// Reports the error of a hook for which the trial still waits.
    fn record_overdue(&self, backlog: &Backlog, error: String) {
        if self.shared.options.notify_failure == NotifyFailure::Reject {
            self.shared.reloads.send_modify(|reloads| {
                reloads.of(&self.config).errors.insert(backlog.hook, error);
            });
        }
    }

    /// Runs beside a call, and reports when that is overdue. Returns only if the call is a request
    /// that has to make way for other files, which may be the remedy.
    async fn supervise(&self, limited: &LimitedHook, backlog: &Backlog) -> HookError {
        let (began, limit) = (Instant::now(), self.shared.options.reload_timeout());
        let patience = limit.max(Options::DEFAULT_RELOAD);
        let is_request = match limited.written().map(|hook| &hook.action) {
            // A program is killed at its limit.
            Some(Action::Exec(_) | Action::Signal(_)) => return pending().await,
            Some(Action::Http(_)) => true,
            None => !limited.is_subscribers(),
        };
        let due = if is_request {
            limit.max(UNREACHABLE_AFTER)
        } else {
            patience
        };
        sleep(due).await;
        let error = format!(
            "the reload has not answered within {} s: raise quorate.io/hook-timeout if it needs \
             longer",
            due.as_secs()
        );
        tracing::warn!(config = self.config, "{error}");
        self.record_overdue(backlog, error.clone());
        wait_until(began + patience).await;
        let mut active = backlog.active.clone();
        if is_request && active.changed().await.is_ok() {
            return HookError::NoAnswer(error);
        }
        pending().await
    }

    /// Calls a hook until it succeeds. Returns `None` when the sidecar ends.
    async fn deliver(&self, limited: &LimitedHook, backlog: &mut Backlog) -> Option<()> {
        let new_backoff = || Backoff::new(BACKOFF.0, BACKOFF.1, &self.shared.seed(&self.config));
        let (mut backoff, mut active) = (new_backoff(), self.active.clone());
        let switches = || self.shared.reloads.borrow().switches;
        let mut silent_since = None;
        // The hash of the files whose reload ran for long, and gave no answer.
        let mut hung_on = None;
        loop {
            let turn = limited
                .turn(self.shared.options.notify_interval.into())
                .await;
            // The companion does not wait itself, because that would hold up its checks.
            if let Some(Action::Signal(to)) = limited.written().map(|hook| &hook.action) {
                hooks::handlers::wait_for_handler(to).await;
            }
            self.catch_up(limited, backlog);
            let (began, switches_before) = (Instant::now(), switches());
            let result = tokio::select! {
                biased;
                result = self.call(&limited.hook, backlog) => result,
                error = self.supervise(limited, backlog) => Err(error),
            };
            drop(turn);
            let Err(error) = result else {
                // If the files went back and forth meanwhile, the application may have read either.
                let is_same = active.borrow().as_ref() == Some(&backlog.newest);
                if is_same && matches!(backlog.active.has_changed(), Ok(true)) {
                    continue;
                }
                return Some(());
            };
            self.shared.metrics.error(Category::ReloadHook);
            let (config, revision) = (&self.config, backlog.newest.revision);
            tracing::warn!(config, revision, "a reload hook failed; retrying: {error}");
            let mut delay = backoff.next_delay();
            if let HookError::Rejected(reason) = error {
                silent_since = None;
                if switches() == switches_before {
                    // During a trial, it is still open whether the hook is to blame.
                    let is_broken = self.phase().is_none()
                        && !self.shared.reloads.borrow().others_are_tried(config);
                    let error = is_broken.then(|| limited.as_error(&reason));
                    self.record(backlog, Outcome::Refused(reason), error);
                }
            } else {
                if matches!(error, HookError::NoAnswer(_))
                    && began.elapsed() >= self.shared.options.check_timeout()
                {
                    hung_on = Some(backlog.newest.hash.clone());
                }
                let silence = silent_since.get_or_insert(began).elapsed();
                match UNREACHABLE_AFTER.saturating_sub(silence) {
                    Duration::ZERO if hung_on.as_ref() == Some(&backlog.newest.hash) => {
                        self.record_overdue(backlog, error.to_string());
                        // The companion must be free when the check of a correction is repeated.
                        delay = delay.max(UNREACHABLE_AFTER);
                    }
                    Duration::ZERO => {
                        self.record(backlog, Outcome::Unreachable, Some(error.to_string()));
                    }
                    left => delay = delay.min(left),
                }
            }
            // Other content may be the remedy, so it does not wait for the backoff.
            let other = active.wait_for(|set| set.as_ref() != Some(&backlog.newest));
            if let Ok(changed) = timeout(delay, other).await {
                changed.ok()?;
                backoff = new_backoff();
            }
        }
    }

    async fn call(&self, hook: &Hook, backlog: &Backlog) -> Result<(), HookError> {
        let (options, limit) = (&self.shared.options, self.shared.options.reload_timeout());
        let payload = HookPayload {
            config: &self.config,
            namespace: &options.namespace,
            revision: backlog.newest.revision,
            hash: &backlog.newest.hash,
            changed: &backlog.changed,
            staged: None,
        };
        let credentials = options.notify_credentials.as_deref();
        let action = match hook {
            Hook::Own(hook) => &hook.action,
            Hook::Function(function) => return function(&payload).await,
            Hook::Subscribers => {
                return hooks::subscribers::verdict(&self.shared, &self.config).await;
            }
            Hook::OfCompanion(hook, index) => {
                let missing = || HookError::Unavailable("--companion is missing".into());
                let companion = self.shared.companion.as_ref().ok_or_else(missing)?;
                return match (companion.reload(*index, &payload).await, &hook.action) {
                    // The program of another container may have the sidecar's user.
                    (Err(error), Action::Signal(to)) => {
                        let recipients = hooks::handlers::recipients(to).await;
                        let recipients = recipients.map_err(HookError::Unavailable)?;
                        hooks::signal_processes(to, recipients).or(Err(error))
                    }
                    (result, _) => result,
                };
            }
        };
        match action {
            Action::Http(uri) => {
                let limits = TimeLimits {
                    connection: options.check_timeout(),
                    answer: limit.max(REQUEST_LOST_AFTER),
                };
                hooks::post::reload(uri, credentials, &payload, limits).await
            }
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
