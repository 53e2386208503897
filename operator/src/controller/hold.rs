//! Holds back new content that looks like an accident, violates a transition rule, or comes from a
//! config whose own rollout has not accepted it.

use std::{iter, sync::Arc, time::Duration};

use quorate_crds::{DistributedConfig, head::Head};
use quorate_resolve::{Bundle, Notes, Problem, ProblemKind, Problems, change};

use super::{RunError, resolve::resolve};
use crate::{
    Key, Operator,
    apply::ApplyError,
    decide::{Desired, inputs_hash},
    observe::ReadError,
    revisions,
    status::Findings,
    store::{HeadSnapshot, ObservedHead, PublishedHead, SourceSnapshot, Verdict},
};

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
        mut self,
        snapshot: &HeadSnapshot,
    ) -> Result<Result<Desired, Problems>, RunError> {
        let (store, config) = (&self.operator.store, self.config);
        let published = match &snapshot.observed {
            ObservedHead::Owned(published) => Some(published),
            _ => None,
        };
        let mut resolved = resolve(self.operator, config, &self.sources, None).await?;
        if resolved.as_ref().is_ok_and(|(_, notes)| notes.holds_back) {
            // These files lack those of the ConfigMaps that are held back.
            let kept = Box::pin(self.last_files(snapshot)).await?;
            if let Some(kept) = kept {
                self.sources.content.published = Some(Arc::new(kept));
                resolved = resolve(self.operator, config, &self.sources, None).await?;
            }
        }
        let (desired, notes) = match resolved {
            Ok(resolved) => resolved,
            Err(problems) => return Ok(Err(problems)),
        };
        self.findings.warnings = notes.warnings.iter().map(ToString::to_string).collect();
        let awaited = self.awaited_configs();
        self.findings.awaits_other_config = !awaited.is_empty();
        let mut declared = config.spec.files.iter();
        let lacks_sources = !notes.absent.is_empty()
            || !notes.absent_objects.is_empty()
            || declared.any(|file| !desired.bundle.files.contains_key(&file.path));
        let is_change = config.spec.pin.is_none()
            && published.is_none_or(|published| is_new(&desired, &published.head));
        if !is_change || !lacks_sources {
            store.vanished_for(&Key::of(&**config), &[]);
        }
        let problems = match published {
            _ if !is_change => Vec::new(),
            Some(published) if awaited.is_empty() && (lacks_sources || self.may_deny(&notes)) => {
                Box::pin(self.compare(published, &desired, &notes)).await?
            }
            _ => awaited,
        };
        Ok(if problems.is_empty() {
            Ok(desired)
        } else {
            Err(Problems(problems))
        })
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
    ) -> Result<Vec<Problem>, RunError> {
        let (store, config, key) = (&self.operator.store, self.config, Key::of(&**self.config));
        let old = self.published_files(published).await?;
        let vanished = change::vanished(&config.spec, [&old, &desired.bundle], notes);
        let wait = GRACE.saturating_sub(store.vanished_for(&key, &vanished));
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

    /// Returns a problem for each referenced config that must still publish its layers, and warns
    /// of other ones whose pods have rejected theirs.
    fn awaited_configs(&mut self) -> Vec<Problem> {
        let reached = || self.sources.content.configs.values().flatten();
        let mut problems = Vec::new();
        // A config without files has no pods.
        for target in reached().filter(|target| target.spec.has_files()) {
            let key = Key::of(&**target);
            let is_awaited = iter::once(self.config)
                .chain(reached())
                .any(|config| waits_for(config, &key));
            let verdict = self.operator.store.verdict(&key);
            if !is_awaited && verdict.rejected.is_none() {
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
                     them; correct them, and set `waitForRollout: true` in the configRef"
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

/// Returns what has become of a config's layers, which gave this content.
pub(super) fn verdict(snapshot: &HeadSnapshot, own: Option<&(String, Option<String>)>) -> Verdict {
    let (ObservedHead::Owned(PublishedHead { head, .. }), Some((hash, inputs))) =
        (&snapshot.observed, own)
    else {
        return Verdict::default();
    };
    let is_published = head.hash == *hash || head.inputs == *inputs;
    let mut rolled_back = head.rollout_state.rolled_back.iter();
    let is_rejected = rolled_back.any(|entry| entry.hash == *hash || entry.inputs == *inputs);
    let inputs = inputs.as_deref().map(Desired::without_selected);
    Verdict {
        accepted: inputs
            .clone()
            .filter(|_| is_published && snapshot.baking_since().is_none()),
        rejected: inputs.filter(|_| is_rejected && !is_published),
    }
}
