//! Carries out a [`Trial`]: keeps the set that the application last accepted, and switches between
//! that and the new one.

use std::{collections::BTreeSet, mem, path::PathBuf, sync::Arc};

use jiff::Timestamp;
use quorate_crds::ContentRef;
use quorate_telemetry::Category;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{CheckResult, ContentError, ContentManager, is_same, unwritten};
use crate::{
    files::{atomic_writer::FileSet, disk::Disk},
    hooks::{
        changed_paths,
        notify::LimitedHook,
        reloads::{ConfigReloads, Reloads},
        trial::{Phase, Step, Trial},
    },
    report::replica_report::Delivery,
};

/// Where the [`Record`] is saved.
pub const RECORD: &str = "..trial";

/// A set, and the name of its folder.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stored {
    pub folder: PathBuf,
    pub set: FileSet,
}

/// What outlives a restart, after which an unfinished trial begins again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// The set to return to, during a trial.
    pub fallback: Option<Stored>,
    /// See [`Step::Count`].
    pub is_counted: bool,
    /// The content that the application refused, with the reason.
    pub refused: Vec<(ContentRef, String)>,
    /// The content among that which a subscriber refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub by_subscriber: Vec<ContentRef>,
}

fn content_of(set: &FileSet) -> ContentRef {
    ContentRef {
        uid: String::new(),
        revision: set.revision,
        hash: set.hash.clone(),
    }
}

impl<D: Disk + Send + Sync + 'static> ContentManager<D> {
    /// Waits until [`Self::follow_reloads`] may have something to do.
    pub(crate) async fn reloads_changed(&mut self) {
        // The sender lives as long as `self.shared`.
        let _ = self.reloads.changed().await;
    }

    /// Takes the step that the hooks' answers call for. Returns whether a rejection was made or
    /// forgotten, so that the head has to be applied again.
    pub(crate) async fn follow_reloads(&mut self) -> Result<bool, ContentError> {
        let has_forgotten = self.forget_rejections().await;
        let (Some((trial, new)), Some(old)) = (&mut self.trial, &self.record.fallback) else {
            return Ok(has_forgotten);
        };
        let step = {
            let reloads = self.reloads.borrow();
            let outcome = |hook| reloads.get(&self.config)?.outcomes.get(&hook).cloned();
            if let Some(own) = reloads
                .get(&self.config)
                .filter(|_| new.set.candidate.is_some())
            {
                trial.trusted.clone_from(&own.have_worked);
            }
            trial.next(outcome, reloads.others_are_tried(&self.config))
        };
        let (old, new) = (old.clone(), new.clone());
        match step {
            Step::Count if !self.record.is_counted => {
                self.record.is_counted = true;
                self.share(|_| {});
                self.save_record().await;
            }
            Step::Wait | Step::Count => {}
            Step::Enter(phase) => {
                (trial.phase, self.record.is_counted) = (phase, false);
                if matches!(phase, Phase::Control(_)) {
                    self.switch_to(old).await?;
                } else {
                    // At once, so that no other config begins its second attempt as well.
                    self.share(|_| {});
                    self.switch_to(new).await?;
                }
            }
            Step::Dismiss(hook, error) => {
                trial.judges.remove(&hook);
                let error = error.zip(self.shared.reload_hooks.get(hook));
                let error = error.map(|(refusal, of)| of.as_error(&refusal));
                let before = mem::replace(&mut trial.phase, Phase::First);
                self.share(|own| own.errors.extend(error.map(|error| (hook, error))));
                if matches!(before, Phase::Control(_)) {
                    self.switch_to(new).await?;
                }
            }
            Step::Accept => {
                (self.trial, self.record.fallback) = (None, None);
                self.share(|own| own.accepted += 1);
                self.save_record().await;
                self.clean().await;
            }
            Step::Reject(hook, reason) => return self.reject((old, &new.set), hook, reason).await,
            Step::RejectBoth(hook, error) => {
                let reason = format!("{error}, and then refused the previous files too");
                self.share(|own| drop(own.errors.insert(hook, error)));
                return self.reject((old, &new.set), hook, reason).await;
            }
        }
        Ok(has_forgotten)
    }

    /// Returns to the old set, and records that a hook has refused the new one.
    async fn reject(
        &mut self,
        (old, new): (Stored, &FileSet),
        hook: usize,
        reason: String,
    ) -> Result<bool, ContentError> {
        self.fall_back(old).await?;
        tracing::warn!(
            config = self.config,
            revision = new.revision,
            "rejected by the application; the previous files are back: {reason}"
        );
        let Record {
            refused,
            by_subscriber,
            ..
        } = &mut self.record;
        by_subscriber.retain(|one| refused.iter().any(|(other, _)| one == other));
        let hook = self.shared.reload_hooks.get(hook);
        if hook.is_some_and(LimitedHook::is_subscribers) {
            by_subscriber.push(content_of(new));
        }
        refused.push((content_of(new), reason));
        self.save_record().await;
        Ok(true)
    }

    /// Calls the hooks that will judge the staged candidate once with the active files, unless they
    /// have run before. Otherwise a refusal of both sets could not be told from a hook that is
    /// broken.
    pub(super) async fn test_hooks(&mut self) {
        let Some((active, staged)) = self.active.as_ref().zip(self.staged.as_ref()) else {
            return;
        };
        if staged.set.candidate.is_none() || self.trial.is_some() {
            return;
        }
        let changed = changed_paths(active, &staged.set);
        let mut hooks = self.shared.judges(&self.config);
        hooks.retain(|index| {
            let hook = self.shared.reload_hooks.get(*index);
            hook.is_some_and(|hook| {
                !hook.is_subscribers()
                    && changed.iter().any(|path| hook.selects(&self.config, path))
            })
        });
        self.share(|own| {
            hooks.retain(|hook| !own.have_worked.contains(hook) && !own.errors.contains_key(hook));
            own.to_test = hooks;
        });
        let mut reloads = self.shared.reloads.subscribe();
        let have_answered = |all: &Reloads| {
            all.get(&self.config)
                .is_none_or(|own| own.to_test.is_empty())
        };
        // A slow reload goes on meanwhile, and its success counts whenever it comes.
        let _ = timeout(
            self.shared.options.check_timeout(),
            reloads.wait_for(have_answered),
        )
        .await
        .map(drop);
        self.share(|own| own.to_test.clear());
    }

    /// Why the application refused this content.
    pub(crate) fn refusal(&self, content: &ContentRef) -> Option<&str> {
        let mut refused = self.record.refused.iter();
        refused.find_map(|(other, reason)| is_same(other, content).then_some(reason.as_str()))
    }

    /// Whether the application's refusal of this content came through the local API.
    pub(crate) fn is_refused_by_subscriber(&self, content: &ContentRef) -> bool {
        let mut refused = self.record.by_subscriber.iter();
        refused.any(|other| is_same(other, content))
    }

    /// The revision that the application runs, and how the active set has fared.
    pub(crate) fn delivery(&self) -> (Option<i64>, Delivery) {
        let active = self.active.as_ref().map(|set| set.revision);
        let fallback = self.record.fallback.as_ref();
        let fallback = fallback.filter(|_| self.trial.is_some() && !self.record.is_counted);
        let first_error = |own: &ConfigReloads| own.errors.values().next().cloned();
        let subscribers = self.shared.events.subscribers();
        let delivery =
            Delivery {
                applied_at: self.applied_at,
                reloading: fallback.and(active),
                error: self
                    .reloads
                    .borrow()
                    .get(&self.config)
                    .and_then(first_error),
                has_hook_worked: self.reloads.borrow().get(&self.config).is_some_and(|own| {
                    own.errors.keys().any(|hook| own.have_worked.contains(hook))
                }),
                has_subscriber: subscribers.is_accepted(&self.config)
                    || fallback.is_some() && subscribers.is_followed(&self.config),
            };
        (fallback.map(|old| old.set.revision).or(active), delivery)
    }

    /// Keeps the active set for the trial of the next one, unless it is on trial itself.
    pub(super) async fn keep_fallback(&mut self) {
        let is_undecided = self.record.fallback.is_some() && !self.record.is_counted;
        if is_undecided || self.shared.judges(&self.config).is_empty() {
            return;
        }
        if let Some((folder, set)) = self.writer.active_folder().zip(self.active.clone()) {
            (self.record.fallback, self.record.is_counted) = (Some(Stored { folder, set }), false);
            self.save_record().await;
        }
    }

    /// Begins the trial of the set on disk, if there is another one to return to.
    pub(super) fn begin_trial(&mut self, set: &FileSet) {
        self.record.fallback.take_if(|old| old.set == *set);
        self.trial = self.record.fallback.as_ref().and_then(|_| {
            let (phase, judges) = (Phase::First, self.shared.judges(&self.config));
            let (folder, set) = (self.writer.active_folder()?, set.clone());
            Some((
                Trial {
                    phase,
                    judges,
                    trusted: BTreeSet::new(),
                },
                Stored { folder, set },
            ))
        });
    }

    /// Ends the trial with the old set.
    pub(super) async fn fall_back(&mut self, old: Stored) -> Result<(), ContentError> {
        let now = Timestamp::now();
        self.switch_to(old.clone()).await?;
        (self.trial, self.record.fallback) = (None, None);
        (self.active, self.applied_at) = (Some(old.set), Some(now));
        self.share(|_| {});
        self.clean().await;
        Ok(())
    }

    async fn switch_to(&mut self, stored: Stored) -> Result<(), ContentError> {
        let Stored { folder, set } = stored;
        let on_trial = self.trial.as_ref().map(|(_, new)| new.folder.clone());
        let staged = self.staged.as_ref().map(|staged| staged.folder.clone());
        let kept = on_trial.into_iter().chain(staged).collect();
        let switched = self.switch(folder, set.clone(), kept).await;
        switched.map_err(unwritten(&content_of(&set)))?;
        self.announce(set);
        Ok(())
    }

    /// The application judges all configs together, so what it lacked may have come with another
    /// one. Returns whether there was a rejection to forget.
    async fn forget_rejections(&mut self) -> bool {
        let accepted = self.reloads.borrow().accepted_by_others(&self.config);
        if mem::replace(&mut self.accepted_by_others, accepted) == accepted {
            return false;
        }
        let checked = self.check_results.len();
        if self.shared.options.companion_checks {
            self.check_results
                .retain(|(_, result)| *result == CheckResult::Accepted);
        }
        if mem::take(&mut self.record.refused).is_empty() {
            return self.check_results.len() < checked;
        }
        self.save_record().await;
        true
    }

    /// Tells the hooks and the other configs how far the trial is, together with a change.
    pub(super) fn share(&self, change: impl FnOnce(&mut ConfigReloads)) {
        self.shared.reloads.send_modify(|reloads| {
            let own = reloads.of(&self.config);
            own.phase = self.trial.as_ref().map(|(trial, _)| trial.phase);
            own.is_counted = self.record.is_counted;
            change(own);
        });
    }

    async fn save_record(&self) {
        let (writer, record) = (Arc::clone(&self.writer), self.record.clone());
        if let Err(error) = self.on_disk(move || writer.save(RECORD, &record)).await {
            self.shared.metrics.error(Category::Disk);
            tracing::warn!(
                config = self.config,
                "the answers of the reload hooks cannot be saved for the next start: {error}"
            );
        }
    }
}
