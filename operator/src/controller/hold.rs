//! Holds back new content that looks like an accident, violates a transition rule, or comes from a
//! config whose own rollout has not accepted it.

use std::{sync::Arc, time::Duration};

use quorate_crds::{DistributedConfig, head::Head};
use quorate_judge::{
    Key,
    decide::{Desired, inputs_hash, rollout::passed},
    observed::{HeadSnapshot, ObservedHead, PublishedHead, SourceSnapshot},
    status::Findings,
};
use quorate_resolve::{
    Bundle, Notes, Problem, ProblemKind, Problems, Sources, change, compat::Rules, merged_configs,
    shared,
};

use super::{
    RunError,
    resolve::{Resolved, resolve},
};
use crate::{Operator, apply::ApplyError, observe::ReadError, revisions, store::Verdict};

/// How long an optional source may be gone before files are made without it.
const GRACE: Duration = Duration::from_secs(10);

/// Resolves a config, and checks the change.
pub(super) struct Screening<'a> {
    pub operator: &'a Operator,
    pub config: &'a Arc<DistributedConfig>,
    pub sources: SourceSnapshot,
    pub findings: &'a mut Findings,
}

impl Screening<'_> {
    /// Returns the desired content, or why there is none for now.
    pub async fn desired(
        self,
        snapshot: &HeadSnapshot,
    ) -> Result<Result<Desired, Problems>, RunError> {
        self.screen(snapshot, None, false).await
    }

    /// The same for sources that have some of the `published` values in the place of their own.
    pub async fn partial(
        self,
        snapshot: &HeadSnapshot,
        published: &Sources,
        has_published_edit: bool,
    ) -> Result<Result<Desired, Problems>, RunError> {
        self.screen(snapshot, Some(published), has_published_edit)
            .await
    }

    /// Resolves by these rules, and salts the content.
    pub async fn resolve(
        &mut self,
        snapshot: &HeadSnapshot,
        rules: Rules,
    ) -> Result<Resolved, RunError> {
        self.sources.content.rules = rules;
        let mut resolved = resolve(self.operator, self.config, &self.sources, None).await?;
        // These files lack those of the ConfigMaps that are held back.
        if resolved.as_ref().is_ok_and(|(_, notes)| notes.holds_back)
            && let Some(kept) = Box::pin(self.last_files(snapshot)).await?
        {
            self.sources.content.published = Some(Arc::new(kept));
            resolved = resolve(self.operator, self.config, &self.sources, None).await?;
        }
        Ok(resolved.map(|(desired, notes)| (self.salted(desired, snapshot), notes)))
    }

    async fn screen(
        mut self,
        snapshot: &HeadSnapshot,
        stored: Option<&Sources>,
        has_published_edit: bool,
    ) -> Result<Result<Desired, Problems>, RunError> {
        let (store, config) = (&self.operator.store, self.config);
        let published = match &snapshot.observed {
            ObservedHead::Owned(published) => Some(published),
            _ => None,
        };
        let resolved = Box::pin(self.resolve_by_its_rules(snapshot, has_published_edit)).await?;
        self.findings.awaits_other_config = self.awaits_publication();
        let (desired, notes) = match resolved {
            Ok(resolved) => resolved,
            Err(problems) => return Ok(Err(problems)),
        };
        (self.findings.warnings).extend(notes.warnings.iter().map(ToString::to_string));
        self.findings.bypassed.clone_from(&notes.bypassed);
        let mut awaited = self.awaited_configs();
        if published.is_some() || !snapshot.log.is_empty() {
            awaited.extend(self.untried_files(stored));
        }
        self.findings.awaits_other_config = !awaited.is_empty();
        let mut declared = config.spec.files.iter();
        let lacks_sources = !notes.absent.is_empty()
            || !notes.absent_objects.is_empty()
            || declared.any(|file| !desired.bundle.files.contains_key(&file.path));
        let is_change = config.spec.pin.is_none()
            && published.is_none_or(|published| is_new(&desired, &published.head));
        if stored.is_none() && (!is_change || !lacks_sources) {
            store.vanished_for(&Key::of(&**config), &[]);
        }
        let problems = match published {
            _ if !is_change => Vec::new(),
            Some(published) if awaited.is_empty() && (lacks_sources || self.may_deny(&notes)) => {
                Box::pin(self.compare(published, &desired, &notes, stored.is_some())).await?
            }
            _ => awaited,
        };
        Ok(if problems.is_empty() {
            Ok(desired)
        } else {
            Err(Problems(problems))
        })
    }

    /// Clusters that agree on content must compute the same hash, so theirs has no salt.
    fn salted(&self, mut desired: Desired, snapshot: &HeadSnapshot) -> Desired {
        if self.config.spec.agreement.is_none() {
            let logged = snapshot.log.values().map(|entry| &entry.hash);
            let salting = self.sources.salting(snapshot.head(), logged);
            salting.apply(&mut desired.bundle);
        }
        if desired.bundle.salt.is_some() {
            desired.hash = desired.bundle.hash();
        }
        desired
    }

    fn may_deny(&self, notes: &Notes) -> bool {
        !notes.blank.is_empty() || !change::transitions(&self.config.spec).is_empty()
    }

    /// Reads the published files or, if the head is lost, those of the newest log entry.
    async fn last_files(&self, snapshot: &HeadSnapshot) -> Result<Option<Bundle>, RunError> {
        if let ObservedHead::Owned(published) = &snapshot.observed {
            return Ok(Some(self.published_files(published).await?));
        }
        let Some(revision) = snapshot.log.keys().next_back() else {
            return Ok(None);
        };
        let entry = revisions::log::read(&self.operator.client, self.config, *revision).await;
        Ok(entry.map_err(ReadError::Head)?.map(|entry| entry.bundle))
    }

    pub async fn published_files(&self, published: &PublishedHead) -> Result<Bundle, RunError> {
        // The next write of the head names this version, so it replaces exactly these files.
        match revisions::head::observe(&self.operator.client, self.config)
            .await
            .map_err(ReadError::Head)?
        {
            (ObservedHead::Owned(read), Some(bundle)) if read.version == published.version => {
                Ok(bundle)
            }
            _ => {
                let key = Key::of(&**self.config);
                self.operator.store.invalidate_head(&key);
                Err(ApplyError::Conflict.into())
            }
        }
    }

    async fn compare(
        &mut self,
        published: &PublishedHead,
        desired: &Desired,
        notes: &Notes,
        is_partial: bool,
    ) -> Result<Vec<Problem>, RunError> {
        let (store, config, key) = (&self.operator.store, self.config, Key::of(&**self.config));
        let old = self.published_files(published).await?;
        let vanished = change::vanished(&config.spec, [&old, &desired.bundle], notes);
        // Only the whole change may leave a source out, so that one clock is enough.
        let wait = if is_partial {
            GRACE
        } else {
            GRACE.saturating_sub(store.vanished_for(&key, &vanished))
        };
        if !vanished.is_empty() && !wait.is_zero() {
            self.findings.recheck_after = Some(wait);
            let reason = format!(
                "the optional source of {} is gone; it is left out unless it returns within {} s",
                vanished.join(", "),
                GRACE.as_secs()
            );
            return Ok(vec![Problem::new(ProblemKind::SourceMissing, reason)]);
        }
        let name = change::name(&published.head.hash, &desired.hash);
        if self.may_deny(notes)
            && !change::is_allowed(config, &name)
            && let Err(problems) = resolve(self.operator, config, &self.sources, Some(old)).await?
        {
            self.findings.denied = Some(name);
            return Ok(problems.0);
        }
        Ok(Vec::new())
    }

    /// Whether a file is missing only because its config has yet to publish it, or to try it.
    fn awaits_publication(&self) -> bool {
        let content = &self.sources.content;
        shared::wanted(self.config, content)
            .iter()
            .any(|reference| {
                let file = content.shared.get(reference);
                file.is_none_or(|file| {
                    file.as_ref()
                        .is_err_and(|problem| problem.kind == ProblemKind::SourceMissing)
                })
            })
    }

    /// Returns a problem for each awaited file of a first revision that has not passed, unless the
    /// `stored` inputs show that the pods have it.
    fn untried_files(&self, stored: Option<&Sources>) -> impl Iterator<Item = Problem> {
        let untried = self
            .sources
            .content
            .shared
            .iter()
            .filter(move |(reference, file)| {
                let published = self.sources.publications.get(&reference.config);
                reference.waits
                    && published
                        .is_some_and(|published| published.content.head.last_passed().is_none())
                    && stored.is_none_or(|stored| stored.shared.get(reference) != Some(file))
            });
        untried.map(|(reference, _)| reference.untried())
    }

    /// Returns a problem for each merged config that must still publish its layers, and warns
    /// of those that hold theirs back.
    fn awaited_configs(&mut self) -> Vec<Problem> {
        let merged = merged_configs(self.config, &self.sources.content);
        let mut problems = Vec::new();
        // A config without files has no pods.
        for target in merged
            .iter()
            .skip(1)
            .filter(|target| target.spec.has_files())
        {
            let key = Key::of(&**target);
            let is_awaited = merged.iter().any(|config| waits_for(config, &key));
            let verdict = self.operator.store.verdict(&key);
            if !is_awaited && verdict.rejected.is_none() && verdict.held.is_none() {
                continue;
            }
            let inputs = Some(inputs_hash(target, &self.sources));
            if is_awaited && verdict.accepted != inputs {
                let reason = format!(
                    "waitForRollout: DistributedConfig {key} has not finished a rollout of its current layers; its status says why"
                );
                problems.push(Problem::new(ProblemKind::SourceMissing, reason));
            } else if !is_awaited && verdict.rejected == inputs {
                self.findings.warnings.push(format!(
                    "the layers of DistributedConfig {key} were rolled back there, but this config has \
                     them; correct them, and set `file` and `waitForRollout: true` in the configRef"
                ));
            } else if verdict.held == inputs {
                self.findings.warnings.push(format!(
                    "the layers of DistributedConfig {key} are held back there, but this config has \
                     them; set `file` in the configRef to read only what is published"
                ));
            }
        }
        problems
    }
}

fn waits_for(config: &DistributedConfig, target: &Key) -> bool {
    let mut references = config
        .spec
        .layers
        .iter()
        .filter_map(|layer| layer.config_ref.as_ref());
    references.any(|to| {
        to.wait_for_rollout
            && to.file.is_none()
            && to.name == target.name
            && to.namespace.as_ref().or(config.metadata.namespace.as_ref())
                == Some(&target.namespace)
    })
}

/// Whether content is neither published nor in a rollout, before which it was checked.
pub(super) fn is_new(desired: &Desired, head: &Head) -> bool {
    let mut active = head.rollout_state.rollout.iter();
    !desired.is_known_as(&head.hash, head.inputs.as_ref())
        && !active.any(|active| desired.is_known_as(&active.proposal.hash, active.inputs.as_ref()))
}

/// Returns what has become of a config's layers, which gave this content or none.
pub(super) fn verdict(
    config: &DistributedConfig,
    sources: &SourceSnapshot,
    snapshot: &HeadSnapshot,
    own: Option<&(String, Option<String>)>,
) -> Verdict {
    let Some((hash, inputs)) = own else {
        return Verdict {
            held: Some(inputs_hash(config, sources)),
            ..Verdict::default()
        };
    };
    let Some(head) = snapshot.head() else {
        return Verdict::default();
    };
    let is_stopped = config.spec.pin.is_some() || config.spec.suspend;
    let is_published = head.hash == *hash || head.inputs == *inputs;
    let is_baking = snapshot.baking_since().is_some() || passed::is_owed(head);
    let mut rolled_back = head.rollout_state.rolled_back.iter();
    let is_rejected = rolled_back.any(|entry| entry.hash == *hash || entry.inputs == *inputs);
    let inputs = inputs.as_deref().map(Desired::without_selected);
    Verdict {
        accepted: inputs.clone().filter(|_| is_published && !is_baking),
        held: inputs.clone().filter(|_| is_stopped && !is_published),
        rejected: inputs.filter(|_| is_rejected && !is_published),
    }
}
