//! The content of one config's directory: it is staged, checked, and then made active. Check
//! results are kept, so that the same content is not checked twice.

mod trials;
pub(crate) mod way_back;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use quorate_crds::{ContentRef, Freshness, head::Head};
use quorate_local_api::events::{ConfigChanged, Event};
use quorate_telemetry::Category;
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, sleep_until},
};

use self::trials::{RECORD, Record, Stored};
use crate::{
    Shared,
    files::{
        atomic_writer::{AtomicWriter, FileSet, StagedSet, WriteError},
        disk::Disk,
    },
    hooks::{self, HookError, HookPayload, reloads::Reloads, trial::Trial},
};

/// Where `spec.freshness` is saved for a start without an API server.
const FRESHNESS: &str = "..freshness";
/// A check that gives no answer this many times counts as a rejection. The content may be what
/// makes the check hang or crash: waiting forever would leave it published while no pod applies it.
/// Fewer times prove nothing, as the check may have been slow or restarted.
const MAX_UNANSWERED: u32 = 3;

/// The least time between two switches in a pod that watches its files. kubelet never switches in
/// quick succession, and chokidar drops a change that follows another within 50 ms.
const SWITCH_INTERVAL: Duration = Duration::from_millis(250);

/// The result of checking content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckResult {
    /// The content may be applied.
    Accepted,
    /// The content must not be applied, for this reason.
    Rejected(String),
}

/// Why content cannot be applied or checked for now. It is no rejection of the content.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ContentError {
    /// The files cannot be written.
    #[error("revision {} cannot be written: {reason}", content.revision)]
    Unwritten {
        /// The content.
        content: ContentRef,
        /// The failed system call, its path and its error.
        reason: String,
    },
    /// The check cannot be asked, or has not answered yet.
    #[error(
        "revision {} is not checked yet, and the check is repeated: {reason}",
        content.revision
    )]
    Unchecked {
        /// The content.
        content: ContentRef,
        /// The check, and why there is no result.
        reason: String,
    },
}

impl ContentError {
    /// The content.
    #[must_use]
    pub const fn content(&self) -> &ContentRef {
        match self {
            Self::Unwritten { content, .. } | Self::Unchecked { content, .. } => content,
        }
    }
}

/// Manages the content of one config's directory. Content is identified by revision and hash,
/// whether it comes from a head or from a candidate.
pub struct ContentManager<D> {
    shared: Arc<Shared>,
    config: String,
    writer: Arc<AtomicWriter<D>>,
    is_in_memory: bool,
    /// During a trial this is the new set, even while the old one is on disk as the control.
    active: Option<FileSet>,
    /// When this process switched to the active set.
    applied_at: Option<Timestamp>,
    /// When the next switch may happen, in a pod that watches its files.
    next_switch: Option<Instant>,
    trial: Option<(Trial, Stored)>,
    record: Record,
    reloads: watch::Receiver<Reloads>,
    /// [`Reloads::accepted_by_others`] when rejections were last forgotten.
    accepted_by_others: u64,
    staged: Option<StagedSet>,
    check_results: Vec<(ContentRef, CheckResult)>,
    /// How often the check gave no answer.
    unanswered: Vec<(ContentRef, u32)>,
    freshness: Freshness,
    active_sender: watch::Sender<Option<FileSet>>,
}

impl<D: Disk + Send + Sync + 'static> ContentManager<D> {
    /// Manages the directory of `writer`, and sends each set that becomes active to
    /// `active_sender`.
    pub fn new(
        shared: Arc<Shared>,
        config: String,
        writer: Arc<AtomicWriter<D>>,
        active_sender: watch::Sender<Option<FileSet>>,
    ) -> Self {
        let mut record: Record = writer.load(RECORD).unwrap_or_default();
        record
            .fallback
            .take_if(|old| writer.verified_in(&old.folder).is_none());
        Self {
            applied_at: None,
            next_switch: None,
            trial: None,
            record,
            reloads: shared.reloads.subscribe(),
            accepted_by_others: 0,
            shared,
            config,
            is_in_memory: writer.is_in_memory(),
            writer,
            active: None,
            staged: None,
            check_results: Vec::new(),
            unanswered: Vec::new(),
            freshness: Freshness::default(),
            active_sender,
        }
    }

    /// Only checks content, beside this set that another manager keeps active.
    pub(crate) fn beside(mut self, active: FileSet) -> Self {
        self.active = Some(active);
        self
    }

    /// Takes over what is on disk. A complete set counts as active at once.
    pub async fn recover(&mut self) {
        let writer = Arc::clone(&self.writer);
        if self.trial.take().is_some() {
            self.share(|_| {});
        }
        let kept = self.needed_folders();
        let recovered = self
            .on_disk(move || Ok((writer.load(FRESHNESS), writer.recover(&kept)?)))
            .await;
        if let Ok((Some(freshness), _)) = &recovered {
            self.freshness = Freshness::clone(freshness);
            self.shared
                .health
                .set_freshness(&self.config, self.freshness.clone());
        }
        match recovered.map(|(_, set)| set) {
            Ok(Some(set)) => {
                let (config, revision) = (&self.config, set.revision);
                tracing::info!(config, revision, "the files on disk are complete");
                // The recovery has removed all other folders.
                self.staged = None;
                if let Some(folder) = self.writer.active_folder() {
                    self.show_to_companion(&folder);
                }
                self.begin_trial(&set);
                self.set_active(set);
            }
            Ok(None) => {}
            // The next head or candidate writes a new set.
            Err(error) => {
                self.staged = None;
                tracing::warn!(
                    config = self.config,
                    "the files on disk are incomplete: {error}"
                );
            }
        }
    }

    /// The active set.
    #[must_use]
    pub const fn active(&self) -> Option<&FileSet> {
        self.active.as_ref()
    }

    /// Whether this content is active.
    #[must_use]
    pub fn is_active(&self, content: &ContentRef) -> bool {
        self.active.as_ref().is_some_and(|set| set.holds(content))
    }

    /// Whether the pod has no files, and cannot start on this content, which was staged last,
    /// because a volume needs a file that it lacks.
    pub(crate) fn waits_for_file(&self, content: &ContentRef) -> bool {
        let lacks = |set: &FileSet| set.holds(content) && self.writer.lack(set).is_some();
        self.active.is_none()
            && self
                .staged
                .as_ref()
                .is_some_and(|staged| lacks(&staged.set))
    }

    /// Sets the head's `spec.freshness`, and saves it for the next start.
    pub async fn set_freshness(&mut self, freshness: &Freshness) {
        if self.freshness == *freshness {
            return;
        }
        self.freshness = freshness.clone();
        self.shared
            .health
            .set_freshness(&self.config, freshness.clone());
        let (writer, freshness) = (Arc::clone(&self.writer), freshness.clone());
        if let Err(error) = self
            .on_disk(move || writer.save(FRESHNESS, &freshness))
            .await
        {
            self.shared.metrics.error(Category::Disk);
            tracing::warn!(
                config = self.config,
                "spec.freshness cannot be saved for the next start: {error}"
            );
        }
    }

    /// Drops staged files and check results of all other content.
    pub async fn retain(&mut self, content: &[&ContentRef]) {
        self.check_results
            .retain(|(checked, _)| content.iter().any(|kept| is_same(checked, kept)));
        self.record
            .refused
            .retain(|(refused, _)| content.iter().any(|kept| is_same(refused, kept)));
        self.unanswered
            .retain(|(checked, _)| content.iter().any(|kept| is_same(checked, kept)));
        if let Some(staged) = self
            .staged
            .take_if(|staged| !content.iter().any(|kept| staged.set.holds(kept)))
        {
            self.discard(staged).await;
        }
    }

    /// The result of an earlier check; `None` when the content must be prepared (again).
    #[must_use]
    pub fn check_result(&self, content: &ContentRef) -> Option<CheckResult> {
        if let Some(reason) = self.refusal(content) {
            return Some(CheckResult::Rejected(reason.to_owned()));
        }
        let (_, result) = self
            .check_results
            .iter()
            .find(|(checked, _)| is_same(checked, content))?;
        let is_on_disk = self.is_active(content)
            || self
                .staged
                .as_ref()
                .is_some_and(|staged| staged.set.holds(content));
        (is_on_disk || *result != CheckResult::Accepted).then(|| result.clone())
    }

    /// Stages and checks content of the head, or of the candidate with this uid, unless that was
    /// done before.
    ///
    /// # Errors
    /// [`ContentError`]; the active set stays.
    pub async fn prepare(
        &mut self,
        content: &ContentRef,
        head: &Arc<Head>,
        candidate: Option<&str>,
    ) -> Result<CheckResult, ContentError> {
        if let Some(result) = self.check_result(content) {
            return Ok(result);
        }
        let staged = self.stage(content, head, candidate).await?;
        let was_accepted = self
            .check_results
            .iter()
            .any(|(checked, _)| is_same(checked, content));
        let result = if was_accepted {
            Ok(CheckResult::Accepted)
        } else {
            self.check(content, &staged).await
        };
        // The first checks of other configs need these files, and one of those may be at fault.
        let is_needed = self.shared.options.companion_checks && self.active.is_none();
        match result {
            Ok(CheckResult::Rejected(_)) if !is_needed => self.discard(staged).await,
            // After an error, the next attempt uses the staged set.
            Ok(_) | Err(_) => self.staged = Some(staged),
        }
        result
    }

    /// Returns the set that an earlier attempt staged, or stages a new one.
    async fn stage(
        &mut self,
        content: &ContentRef,
        head: &Arc<Head>,
        candidate: Option<&str>,
    ) -> Result<StagedSet, ContentError> {
        match self.staged.take() {
            Some(staged) if staged.set.holds(content) => return Ok(staged),
            Some(other) => self.discard(other).await,
            None => {}
        }
        let (writer, head, uid) = (
            Arc::clone(&self.writer),
            Arc::clone(head),
            candidate.map(str::to_owned),
        );
        self.on_disk(move || writer.stage(&head, uid.as_deref()))
            .await
            .map_err(unwritten(content))
    }

    /// Makes content active, unless it is active already or the check rejects it.
    ///
    /// # Errors
    /// [`ContentError`].
    pub async fn apply(
        &mut self,
        content: &ContentRef,
        head: &Arc<Head>,
        candidate: Option<&str>,
    ) -> Result<CheckResult, ContentError> {
        if self.active.is_none() {
            // An interrupted switch may have left a set that only lacks links.
            self.recover().await;
        }
        if self.is_active(content) {
            return Ok(CheckResult::Accepted);
        }
        if let Some(old) = self
            .record
            .fallback
            .clone()
            .filter(|old| old.set.holds(content))
        {
            self.fall_back(old).await?;
            return Ok(CheckResult::Accepted);
        }
        let result = self.prepare(content, head, candidate).await?;
        if result == CheckResult::Accepted {
            self.test_hooks().await;
            self.activate(content).await?;
            let delay = Timestamp::now()
                .duration_since(head.decided_at)
                .as_secs_f64()
                .max(0.0);
            self.shared.metrics.propagation.observe(delay);
            tracing::info!(
                config = self.config,
                revision = content.revision,
                late_ms = delay * 1e3,
                "published"
            );
        }
        Ok(result)
    }

    /// Runs the checks, and keeps their result.
    async fn check(
        &mut self,
        content: &ContentRef,
        staged: &StagedSet,
    ) -> Result<CheckResult, ContentError> {
        // Checks may take long, and those of two heads may follow each other: the loop is not
        // stuck.
        self.shared.health.record_progress(&self.config);
        let checked = self.run_checks(content, staged).await;
        self.shared.health.record_progress(&self.config);
        let result = match checked {
            Ok(()) => CheckResult::Accepted,
            Err(HookError::Rejected(reason)) => self.rejected(content, reason),
            Err(HookError::NoAnswer(reason)) => match self.count_unanswered(content) {
                MAX_UNANSWERED.. => {
                    let result =
                        self.rejected(content, format!("{reason}, {MAX_UNANSWERED} times"));
                    if self.checks_again() {
                        return Ok(result);
                    }
                    result
                }
                times => {
                    return Err(unchecked(
                        content,
                        format!("{reason} ({times} of {MAX_UNANSWERED} times)"),
                    ));
                }
            },
            Err(HookError::Unavailable(reason)) => return Err(unchecked(content, reason)),
        };
        self.unanswered
            .retain(|(checked, _)| !is_same(checked, content));
        self.check_results.push((content.clone(), result.clone()));
        Ok(result)
    }

    async fn run_checks(&self, content: &ContentRef, staged: &StagedSet) -> Result<(), HookError> {
        if let Some(reason) = self.writer.lack(&staged.set) {
            // A new pod may need a file that comes with the next revision: it waits, and does not
            // vote against what the other pods run.
            return Err(match self.active {
                Some(_) => HookError::Rejected(reason),
                None => HookError::Unavailable(reason),
            });
        }
        let options = &self.shared.options;
        let payload = HookPayload {
            config: &self.config,
            namespace: &options.namespace,
            revision: content.revision,
            hash: &content.hash,
            changed: &self
                .active
                .as_ref()
                .map_or_default(|active| hooks::changed_paths(active, &staged.set)),
            staged: Some(&staged.folder),
        };
        if let Some(check) = &self.shared.check {
            check(&payload).await?;
        }
        if options.skip_first_check && self.active.is_none() {
            tracing::warn!(
                config = self.config,
                "the check command is skipped for the first files, because it may need an init \
                 container that starts later: start that one first, or set quorate.io/order: last"
            );
        } else if let Some(companion) = &self.shared.companion
            && options.companion_checks
        {
            Box::pin(companion.check(&payload)).await?;
            self.shared.health.record_progress(&self.config);
        }
        if let Some(command) = &options.check_exec {
            hooks::program::check(command, &payload, options).await?;
        }
        if let Some(uri) = &options.check_http {
            let credentials = options.check_credentials.as_deref();
            hooks::post(uri, credentials, &payload, options.check_timeout()).await?;
        }
        Ok(())
    }

    fn rejected(&self, content: &ContentRef, reason: String) -> CheckResult {
        self.shared.metrics.error(Category::CheckRejected);
        let revision = content.revision;
        tracing::warn!(
            config = self.config,
            revision,
            "rejected by the pre-publish check; the files stay as they are: {reason}"
        );
        CheckResult::Rejected(reason)
    }

    /// Whether a rejection for lack of answers is not final. The node may have been too busy, and a
    /// pod without files would never start.
    pub(crate) fn checks_again(&self) -> bool {
        self.active.is_none() && !self.unanswered.is_empty()
    }

    /// Counts how often the check gave no answer about this content, this time included.
    fn count_unanswered(&mut self, content: &ContentRef) -> u32 {
        if let Some((_, times)) = self
            .unanswered
            .iter_mut()
            .find(|(checked, _)| is_same(checked, content))
        {
            *times += 1;
            return *times;
        }
        self.unanswered.push((content.clone(), 1));
        1
    }

    /// Makes the staged set active.
    async fn activate(&mut self, content: &ContentRef) -> Result<(), ContentError> {
        let Some(staged) = self.staged.take() else {
            return Ok(());
        };
        self.keep_fallback().await;
        let (StagedSet { folder, set }, now) = (staged, Timestamp::now());
        if let Err(error) = self.switch(folder, set.clone(), Vec::new()).await {
            if self.is_active(content) {
                self.applied_at = Some(now);
            }
            return Err(unwritten(content)(error));
        }
        self.shared.metrics.applied.inc();
        self.applied_at = Some(now);
        self.begin_trial(&set);
        if self.trial.is_some() {
            self.share(|_| {});
            self.set_active(set);
        } else {
            self.set_active(set);
            self.share(|own| own.accepted += 1);
        }
        Ok(())
    }

    /// Puts the set in this folder on disk. Of the others, those in `kept` and the needed ones
    /// stay.
    async fn switch(
        &mut self,
        folder: PathBuf,
        set: FileSet,
        mut kept: Vec<PathBuf>,
    ) -> Result<(), String> {
        self.let_watchers_catch_up().await;
        // Before the switch, so that no command is given a folder that is being removed.
        self.show_to_companion(&folder);
        kept.extend(self.needed_folders());
        let writer = Arc::clone(&self.writer);
        let switched = self
            .on_disk(move || writer.activate(&folder, &set, &kept))
            .await;
        let is_watched = self.shared.options.watches_files;
        self.next_switch = is_watched.then(|| Instant::now() + SWITCH_INTERVAL);
        if switched.is_err() {
            // Either set may be active: read the disk.
            self.active = None;
            self.recover().await;
        }
        switched
    }

    /// Waits until the next switch may happen. Returns whether that took time.
    pub(crate) async fn let_watchers_catch_up(&mut self) -> bool {
        let Some(due) = self.next_switch.take().filter(|due| *due > Instant::now()) else {
            return false;
        };
        sleep_until(due).await;
        true
    }

    fn show_to_companion(&self, folder: &Path) {
        if let Some(companion) = &self.shared.companion {
            companion.activated(&self.config, folder);
        }
    }

    /// The folders of the set to return to, and of the one that a running command reads.
    fn needed_folders(&self) -> Vec<PathBuf> {
        let fallback = self.record.fallback.as_ref().map(|old| old.folder.clone());
        let companion = self.shared.companion.as_ref();
        let in_use = companion.and_then(|companion| companion.folder_in_use(&self.config));
        fallback.into_iter().chain(in_use).collect()
    }

    /// Removes the set that has lost a trial.
    async fn clean(&self) {
        let Some(set) = self.active.clone() else {
            return;
        };
        let (writer, mut kept) = (Arc::clone(&self.writer), self.needed_folders());
        kept.extend(self.staged.as_ref().map(|staged| staged.folder.clone()));
        // The next switch cleans again.
        if let Err(error) = self.on_disk(move || writer.clean(&set, &kept)).await {
            self.shared.metrics.error(Category::Disk);
            tracing::warn!(config = self.config, "old files cannot be removed: {error}");
        }
    }

    async fn discard(&self, staged: StagedSet) {
        let writer = Arc::clone(&self.writer);
        // The next set that becomes active removes what stays.
        let _ = self
            .on_disk(move || {
                writer.discard(&staged);
                Ok(())
            })
            .await;
    }

    /// Runs disk work on another thread if it may wait for a device. In memory, as in an injected
    /// pod, the work is shorter than the change of threads.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, WriteError> + Send + 'static,
    ) -> Result<T, String> {
        let result = if self.is_in_memory {
            work()
        } else {
            // The text of a panic is left out: it may hold file content.
            spawn_blocking(work)
                .await
                .map_err(|_| "the disk work was interrupted")?
        };
        result.map_err(|error| error.to_string())
    }

    fn set_active(&mut self, set: FileSet) {
        self.active = Some(set.clone());
        self.announce(set);
    }

    /// Makes known which set is on disk.
    fn announce(&self, set: FileSet) {
        self.shared.health.set_revision(&self.config, set.revision);
        self.shared.metrics.set_revision(&self.config, set.revision);
        self.shared.events.publish(Event::Config(ConfigChanged {
            config: self.config.clone(),
            revision: set.revision,
            hash: set.hash.clone(),
        }));
        // Under one lock, so that no outcome is taken for that of another set.
        self.shared.reloads.send_modify(|reloads| {
            reloads.switched(&self.config);
            reloads.has_shown_secrets |= set.files.iter().any(|file| file.secret);
            self.active_sender.send_replace(Some(set));
        });
        self.share(|_| {});
    }
}

fn is_same(a: &ContentRef, b: &ContentRef) -> bool {
    a.revision == b.revision && a.hash == b.hash
}

fn unwritten(content: &ContentRef) -> impl FnOnce(String) -> ContentError {
    move |reason| ContentError::Unwritten {
        content: content.clone(),
        reason,
    }
}

fn unchecked(content: &ContentRef, reason: String) -> ContentError {
    ContentError::Unchecked {
        content: content.clone(),
        reason,
    }
}
