//! Chooses the [merge rules](quorate_resolve::compat) for a config that an earlier release has
//! published. It keeps that release's rules until its next edit, which gets the current ones.

use quorate_crds::{DistributedConfig, Phase, head::Head};
use quorate_judge::{
    decide::{Desired, inputs_hash},
    observed::{HeadSnapshot, ObservedHead, PublishedHead},
};
use quorate_resolve::{Problems, compat::Rules, inputs::Parts, limits::MAX_WARNINGS};

use super::{RunError, hold::Screening, resolve::Resolved};
use crate::{observe::ReadError, revisions::inputs::InputHistory};

impl Screening<'_> {
    /// Resolves by the rules that apply. With `has_published_edit`, only values are new.
    pub(super) async fn resolve_by_its_rules(
        &mut self,
        snapshot: &HeadSnapshot,
        has_published_edit: bool,
    ) -> Result<Resolved, RunError> {
        // A workload's files are copies, which all rules leave alike.
        let published = match &snapshot.observed {
            ObservedHead::Owned(published)
                if published.rules.are_old() && self.config.spec.workload.is_none() =>
            {
                published
            }
            _ => return self.resolve(snapshot, Rules::CURRENT).await,
        };
        if has_published_edit || self.has_no_edit(snapshot, published).await? {
            self.by_published_rules(snapshot, published).await
        } else {
            self.after_edit(snapshot, published).await
        }
    }

    async fn by_published_rules(
        &mut self,
        snapshot: &HeadSnapshot,
        published: &PublishedHead,
    ) -> Result<Resolved, RunError> {
        let mut refusal = None;
        if !self.config.spec.layers.is_empty() {
            refusal = self.resolve(snapshot, Rules::CURRENT).await?.err();
        }
        let mut resolved = Err(Problems(Vec::new()));
        for rules in published.rules.earlier() {
            resolved = self.resolve(snapshot, rules).await?;
            if resolved.is_ok() {
                self.warn_of_next_edit(refusal.as_ref());
                break;
            }
        }
        Ok(resolved)
    }

    /// Earlier rules go on if they give the files of a trial, a rollback or an earlier revision,
    /// which are known by their hash.
    async fn after_edit(
        &mut self,
        snapshot: &HeadSnapshot,
        published: &PublishedHead,
    ) -> Result<Resolved, RunError> {
        let is_known = |resolved: &Resolved| {
            (resolved.as_ref()).is_ok_and(|(content, _)| has_files(snapshot, content))
        };
        let current = self.resolve(snapshot, Rules::CURRENT).await?;
        if is_known(&current) {
            return Ok(current);
        }
        let oldest = published.rules.earlier().pop();
        for rules in Rules::EARLIER.into_iter().filter(|of| Some(*of) >= oldest) {
            let earlier = self.resolve(snapshot, rules).await?;
            let is_published =
                (earlier.as_ref()).is_ok_and(|(of, _)| of.hash == published.head.hash);
            if is_known(&earlier) && !is_published {
                self.warn_of_next_edit(current.as_ref().err());
                return Ok(earlier);
            }
        }
        self.sources.content.rules = Rules::CURRENT;
        Ok(current)
    }

    /// Whether the spec and the ConfigMaps are those of the published files. The provenance and the
    /// stored inputs tell for certain, but older revisions have neither.
    async fn has_no_edit(
        &self,
        snapshot: &HeadSnapshot,
        published: &PublishedHead,
    ) -> Result<bool, RunError> {
        let (config, head) = (&**self.config, &published.head);
        let recorded = published.rules.has_edit_of(config, &self.sources.content);
        let has_same_inputs = || match &head.inputs {
            Some(inputs) => Desired::without_selected(inputs) == inputs_hash(config, &self.sources),
            // Only the rules of the oldest release can show that its sources are unchanged.
            None => config.spec.agreement.is_none(),
        };
        if recorded.unwrap_or_else(has_same_inputs) {
            return Ok(true);
        }
        let history = InputHistory {
            client: &self.operator.client,
            store: &self.operator.store,
            config,
        };
        if config.spec.has_passing_source()
            && let Some(stored) = history.known(&head.hash).await.map_err(ReadError::Head)?
        {
            let written = Parts::of(config, &self.sources.content, &stored.salt);
            return Ok(written.edit == stored.parts.edit);
        }
        Ok(recorded.is_none() && is_shown_as_published(config, snapshot))
    }

    fn warn_of_next_edit(&mut self, refusal: Option<&Problems>) {
        let problems = refusal.iter().flat_map(|all| &all.0).take(MAX_WARNINGS);
        let warning =
            |problem| format!("the next edit is refused unless it corrects this: {problem}");
        self.findings.warnings.extend(problems.map(warning));
    }
}

/// Whether the head or the history has exactly these files.
fn has_files(snapshot: &HeadSnapshot, content: &Desired) -> bool {
    let named = snapshot.head().into_iter().flat_map(hashes);
    let logged = snapshot.log.values().map(|entry| &entry.hash);
    named.chain(logged).any(|hash| *hash == content.hash)
}

/// The hashes of the contents that are published, on trial or rolled back.
fn hashes(head: &Head) -> impl Iterator<Item = &String> {
    let state = &head.rollout_state;
    let on_trial = state.rollout.iter().map(|active| &active.proposal.hash);
    let rejected = state.health.rejections.iter().map(|of| &of.rollback);
    let rolled_back = rejected.chain(&state.rolled_back).map(|of| &of.hash);
    on_trial.chain(rolled_back).chain([&head.hash])
}

/// Whether the last status says that this spec and these ConfigMaps were published. Nothing else
/// can tell if a Secret has changed during the upgrade.
fn is_shown_as_published(config: &DistributedConfig, snapshot: &HeadSnapshot) -> bool {
    let is_at_rest = config.status.as_ref().is_some_and(|status| {
        status.phase == Some(Phase::Published) && status.waiting_sources.is_empty()
    });
    is_at_rest
        && config.spec.pin.is_none()
        && snapshot.is_described_by(config, |source| !source.starts_with("Secret "))
}
