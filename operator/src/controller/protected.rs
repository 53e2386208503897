//! The desired content of a config with `spec.workload`.

use std::{collections::BTreeSet, sync::Arc};

use quorate_crds::{DistributedConfig, RefusedSource, head::Bundle};
use quorate_judge::{
    Key,
    decide::{
        Desired,
        delivery::{renewals, rotation},
        facts::{Times, rollout_of},
        sources::{Comparison, Hold, Holds, choose::keep_copies},
    },
    observed::{
        HeadSnapshot, ObservedWorkload, SourceSnapshot,
        peers::{Peer, Stance},
    },
    status::{self, Findings},
};
use quorate_resolve::{
    Problem, ProblemKind, Problems,
    workload::{Content, Live, Source, with_files},
};

use super::{RunError, earlier_refusals, hold::Screening, inspection::Inspection, sharing};
use crate::{
    Operator,
    apply::ApplyError,
    compat,
    observe::{ReadError, fetch, pods},
    protection::{self, Holder, restored::Running},
    revisions,
};

/// The content that is to be published, or why there is none.
type Outcome = (Result<Desired, Problems>, Findings);

/// The sources of a protected workload during one run.
pub(super) struct Protected<'a> {
    pub operator: &'a Operator,
    pub config: &'a DistributedConfig,
    pub sources: &'a SourceSnapshot,
    pub snapshot: &'a HeadSnapshot,
    pub inspection: &'a Inspection<'a>,
    /// The changes that an earlier version has refused.
    pub refused: &'a [RefusedSource],
}

impl Protected<'_> {
    /// Returns the content of the workload's sources, or why it is not published.
    pub async fn desired(&self) -> Result<Outcome, RunError> {
        let (store, key) = (&self.operator.store, Key::of(self.config));
        let Some(choices) = &self.config.spec.workload else {
            return Ok((Err(Problems(Vec::new())), Findings::default()));
        };
        let mut peer = Peer::unknown(choices.reference().into());
        let failure = |kind, reason: String| {
            (
                Err(Problems(vec![Problem::new(kind, reason)])),
                Findings::default(),
            )
        };
        let outcome = if let Some(reason) = protection::refusal(store, self.config) {
            failure(ProblemKind::SourceInvalid, reason)
        } else if let Some(workload) = store.protections.get(&key).workload {
            let content =
                |choices: &_| (self.sources).of_workload(&key.namespace, choices, &workload.uses);
            let mut present = content(choices);
            let is_on_delete = present
                .live
                .values()
                .any(|reason| *reason == Live::OnDelete);
            if let Some(head) = self.snapshot.head().filter(|_| is_on_delete) {
                let published = Box::pin(self.inspection.published(head)).await?;
                present = keep_copies(choices, &present, published.paths())
                    .map_or(present, |kept| content(&kept));
            }
            let present = Box::pin(self.salted(present, &workload)).await?;
            Box::pin(self.of_workload(&workload, &present, &mut peer)).await?
        } else {
            let reason = format!("spec.workload: {} does not exist", choices.reference());
            failure(ProblemKind::SourceMissing, reason)
        };
        // Only the run after the first revision knows what the workload has made of its sources.
        // Until then the other workloads must wait, or they would try a shared change beside it.
        let is_stopped = self.config.spec.suspend || self.config.spec.pin.is_some();
        let gets_first_revision =
            self.snapshot.head().is_none() && outcome.0.is_ok() && !is_stopped;
        if !gets_first_revision {
            store.set_peer(&key, Some(peer));
        }
        Ok(outcome)
    }

    /// Salts the content. A Secret that the pods read directly, and that is copied by default, is
    /// left out until something else replaces them.
    async fn salted(
        &self,
        present: Content,
        workload: &ObservedWorkload,
    ) -> Result<Content, RunError> {
        let (namespace, head) = (Key::of(self.config).namespace, self.snapshot.head());
        let salted = |content| {
            self.sources
                .salted_for(&namespace, content, (workload, head))
        };
        let (running, present) = (
            present.until_rollout(self.config).map(salted),
            salted(present),
        );
        let Some((running, head)) = running.zip(head) else {
            return Ok(present);
        };
        let (hash, version) = (present.bundle.hash(), workload.current());
        if hash == head.hash || version.and_then(|version| version.hash()) == Some(&hash) {
            return Ok(present);
        }
        if running.bundle.hash() == head.hash {
            return Ok(running);
        }
        let read = revisions::head::observe(&self.operator.client, self.config).await;
        let published = read
            .map_err(ReadError::Head)?
            .1
            .ok_or(ApplyError::Conflict)?;
        let is_unchanged = Comparison::new(&running, &published, &workload.uses).is_alike();
        Ok(if is_unchanged { running } else { present })
    }

    async fn of_workload(
        &self,
        workload: &ObservedWorkload,
        present: &Content,
        peer: &mut Peer,
    ) -> Result<Outcome, RunError> {
        let (store, key) = (&self.operator.store, Key::of(self.config));
        let running = Running {
            operator: self.operator,
            key: &key,
            workload,
            sources: self.sources,
            present,
        };
        Box::pin(running.note()).await.map_err(ReadError::Head)?;
        let inputs = pods::rollout_inputs(store, self.config, self.snapshot);

        let (desired, mut findings) = if let Some(head) = self.snapshot.head() {
            let mut holder = Holder {
                operator: self.operator,
                config: self.config,
                snapshot: self.snapshot,
                head,
                workload,
                sources: self.sources,
                inputs: &inputs,
                is_awaited: false,
            };
            let awaiting_release = Box::pin(protection::awaiting_release(&holder)).await;
            holder.is_awaited = awaiting_release.is_some();
            Box::pin(holder.note_waiting_tool()).await;
            let returned = Box::pin(holder.returned_to(present))
                .await
                .map_err(ReadError::Head)?;
            let present = returned.as_ref().unwrap_or(present);
            let (desired, mut findings, holds) =
                Box::pin(self.beside_head(&holder, present, returned.is_some())).await?;
            let lacking = store.protections.get(&key).lacking;
            *peer = holder.peer(present, &lacking, &holds);
            findings.awaiting_release = awaiting_release;
            findings.differing_secrets = holder.compare_secrets(peer);
            // Every other hold names its own cause.
            let is_news = |stance: &Stance| {
                let mut own = lacking
                    .keys()
                    .filter(|of| of.within(&key.namespace) == stance.source);
                own.all(|source| holds.get(source) == Some(&Hold::FailedRelease))
            };
            findings.failure_elsewhere = sharing::failure_elsewhere(store, &key, is_news);
            findings.lacking = status::lacking_sources(&lacking, &holds);
            let templates = workload.versions.iter().map(|version| &version.template);
            let migrated = compat::proofs::with_places(head, templates.chain([&workload.template]));
            findings.upkeep = migrated.or(findings.upkeep);
            (desired, findings)
        } else {
            Box::pin(self.first(&running)).await?
        };
        let last_write = |source: &Source| {
            let write = self.sources.last_write(&source.within(&key.namespace))?;
            Some((source.clone(), write))
        };
        findings.writes = workload.uses.keys().filter_map(last_write).collect();
        let spec = &self.config.spec;
        let is_blocked = desired.is_err() || spec.pin.is_some() || spec.suspend;
        Box::pin(running.note_plain_pods(self.snapshot.head(), &findings, is_blocked)).await;
        findings.behind_pin = (self.config.spec.pin.as_ref()).map(|_| present.bundle.hash());
        findings.template = Some(workload.template.clone());
        findings.signal = workload.state.marks.signal;
        findings.is_template_refused =
            Box::pin(self.is_template_refused(workload, present, &findings)).await?;
        let written = |source: &Source| Some(findings.writes.get(source)?.at);
        findings.outdated_by = status::outdating_sources(present, &inputs, written);
        let is_baking = self.snapshot.baking_since().is_some();
        let warnings = status::workload_warnings(workload, &findings, is_baking);
        findings.warnings.extend(status::trial_warnings(
            self.config,
            self.snapshot.head(),
            &inputs,
        ));
        findings.warnings.extend(warnings);
        let writers = store.output_writers(&key.namespace, self.sources);
        status::add_output_writers(&mut findings, writers);
        Ok((desired, findings))
    }

    /// Whether the template has brought a change that is refused. The watch of a source may lag
    /// behind that of the workload, so a consistent read must show that it is not corrected yet.
    async fn is_template_refused(
        &self,
        workload: &ObservedWorkload,
        present: &Content,
        findings: &Findings,
    ) -> Result<bool, RunError> {
        let Some(source) = status::refused_with_template(workload, present, findings) else {
            return Ok(false);
        };
        if (workload.shown.as_ref()).is_some_and(|shown| shown.fails(&workload.template)) {
            return Ok(true);
        }
        let source = source.within(&Key::of(self.config).namespace);
        let stored = fetch(&self.operator.client, &source)
            .await
            .map_err(ReadError::Head)?;
        Ok(stored.resource_version.as_deref() == self.sources.version(&source).resource_version())
    }

    /// What the pods run is the first revision, so that the sources have something to go back to.
    async fn first(&self, running: &Running<'_>) -> Result<Outcome, RunError> {
        let present = running.present;
        if self.snapshot.log.is_empty()
            && let Some(content) = running.first_content().await.map_err(ReadError::Head)?
        {
            let mut findings = Findings {
                sources: Some(present.clone()),
                ..Findings::default()
            };
            let desired = Ok(Desired::new(content, None));
            return Ok((
                self.inspection
                    .screen(self.snapshot, desired, &mut findings)
                    .await?,
                findings,
            ));
        }
        let (desired, findings) = self.screen(present.clone(), &present.bundle).await?;
        // Without a first revision nothing would be protected. The next run holds every change.
        let is_of_rule = |problem: &Problem| problem.kind == ProblemKind::RuleInvalid;
        Ok(match desired {
            Err(problems) if problems.0.iter().all(is_of_rule) => {
                (Ok(Desired::new(present.bundle.clone(), None)), findings)
            }
            desired => (desired, findings),
        })
    }

    /// Nothing is held of content that the workload `has_returned` to.
    async fn beside_head(
        &self,
        holder: &Holder<'_>,
        present: &Content,
        has_returned: bool,
    ) -> Result<(Result<Desired, Problems>, Findings, Holds), RunError> {
        let (store, key) = (&self.operator.store, Key::of(self.config));
        if has_returned || present.bundle.hash() == holder.head.hash {
            store.protections.amend(&key, |known| {
                (known.contents, known.lacking) = Default::default();
            });
            let (desired, findings) = self.screen(present.clone(), &present.bundle).await?;
            return Ok((desired, findings, Holds::new()));
        }
        let Some(published) = holder.published().await.map_err(ReadError::Head)? else {
            store.invalidate_head(&key);
            return Err(ApplyError::Conflict.into());
        };
        let comparison = Comparison::new(present, &published, &holder.workload.uses);
        let mut held = Box::pin(holder.hold(&comparison))
            .await
            .map_err(ReadError::Head)?;
        Box::pin(self.expose_unfit(holder, &comparison, &mut held.holds)).await?;
        let (mut desired, mut findings) =
            Box::pin(self.without(holder, &comparison, &held.holds)).await?;
        if desired.is_err() {
            let unfit = Box::pin(self.unfit_sources(holder, &comparison, &held.holds)).await?;
            let later = self.has_later_change(&comparison, &unfit, &held.holds);
            for source in unfit {
                held.holds.entry(source).or_insert(Hold::Unfit);
            }
            if later
                && holder.pace().occasion().honours(&Hold::Unfit)
                && let (Ok(rest), found) =
                    Box::pin(self.without(holder, &comparison, &held.holds)).await?
            {
                (desired, findings) = (Ok(rest), found);
            }
        }
        findings.upkeep = held.upkeep.or_else(|| {
            let spec = &self.config.spec;
            let next = desired
                .as_ref()
                .ok()
                .filter(|_| spec.pin.is_none() && !spec.suspend)?;
            let changed = comparison
                .changed()
                .filter(|source| !held.holds.contains_key(source));
            let (head, inputs, changed) = (holder.head, holder.inputs, Vec::from_iter(changed));
            rotation::note(head, inputs, &changed, &next.hash)
                .or_else(|| renewals::note((&rollout_of(spec), head), inputs, &changed, &next.hash))
        });
        findings.recheck_after = findings
            .recheck_after
            .into_iter()
            .chain(held.recheck_after)
            .min();
        Ok((desired, findings, held.holds))
    }

    /// Ends the wait of a change that a template has brought, if it is refused anyway. Its tool
    /// must learn that before its release ends, and the failed release must not replace the cause.
    async fn expose_unfit(
        &self,
        holder: &Holder<'_>,
        comparison: &Comparison<'_>,
        holds: &mut Holds,
    ) -> Result<(), RunError> {
        let namespace = Key::of(self.config).namespace;
        let is_brought = |source: &Source, hold: &Hold| {
            let write = self.sources.last_write(&source.within(&namespace));
            matches!(hold, Hold::PendingRelease | Hold::FailedRelease)
                && !comparison.content.incomplete.contains(source)
                && write.is_some_and(|write| status::came_with_template(holder.workload, &write))
        };
        let mut others = holds.clone();
        others.retain(|source, hold| !is_brought(source, hold));
        if others.len() < holds.len() && self.without(holder, comparison, &others).await?.0.is_err()
        {
            *holds = others;
        }
        Ok(())
    }

    /// The sources that are incomplete, or whose change is refused even alone.
    async fn unfit_sources(
        &self,
        holder: &Holder<'_>,
        comparison: &Comparison<'_>,
        holds: &Holds,
    ) -> Result<BTreeSet<Source>, RunError> {
        let mut unfit = comparison.content.incomplete.clone();
        let changed = comparison
            .changed()
            .filter(|source| !holds.contains_key(source) && !unfit.contains(source));
        for source in changed.collect::<Vec<_>>() {
            let others = holder.workload.uses.keys().filter(|other| *other != source);
            let others = others.map(|other| (other.clone(), Hold::Unfit)).collect();
            if self.without(holder, comparison, &others).await?.0.is_err() {
                unfit.insert(source.clone());
            }
        }
        Ok(unfit)
    }

    /// Whether a source has changed after those that are unfit. One that changed with them may
    /// depend on them.
    fn has_later_change(
        &self,
        comparison: &Comparison<'_>,
        unfit: &BTreeSet<Source>,
        holds: &Holds,
    ) -> bool {
        let key = Key::of(self.config);
        let lacking = self.operator.store.protections.get(&key).lacking;
        let written = |source: &Source| {
            let write = self.sources.writes.get(&source.within(&key.namespace));
            (write.map(|write| write.at)).or_else(|| Some(lacking.get(source)?.seen_at))
        };
        let last_unfit = unfit.iter().filter_map(written).max();
        let mut others = (comparison.changed())
            .filter(|source| !unfit.contains(source) && !holds.contains_key(source));
        others.any(|source| {
            let both = written(source).zip(last_unfit);
            both.is_some_and(|(own, unfit)| {
                own.duration_since(unfit).as_secs() >= Times::NEXT_RELEASE_STEP
            })
        })
    }

    /// The outcome if these sources keep their published content.
    async fn without(
        &self,
        holder: &Holder<'_>,
        comparison: &Comparison<'_>,
        holds: &Holds,
    ) -> Result<Outcome, RunError> {
        let pace = holder.pace();
        let selection = pace.select(comparison, holds);
        let mut content = comparison.content.clone();
        content.bundle.clone_from(&selection.for_pods);
        if content.incomplete.iter().all(|source| {
            matches!(
                holds.get(source),
                Some(Hold::Unfit | Hold::FirstPods | Hold::NoWayBack)
            )
        }) {
            content.problems.clear();
        }
        let (desired, mut findings) = self.screen(content, &selection.desired).await?;
        let namespace = Key::of(self.config).namespace;
        let brought = comparison.changed().filter(|of| !holds.contains_key(of));
        let brought: Vec<_> = brought
            .map(|of| of.within(&namespace).to_string())
            .collect();
        let refused = self
            .refused
            .iter()
            .filter(|of| brought.contains(&of.source));
        let own = (self.config, Some(holder.head));
        let desired = earlier_refusals::screen(own, refused, desired, &mut findings);
        let describe = |desired| pace.describe(comparison, &selection, desired);
        Ok((desired.map(describe), findings))
    }

    /// Applies the config's rules to the `wanted` files. New pods are to get `content`.
    async fn screen(&self, content: Content, wanted: &Bundle) -> Result<Outcome, RunError> {
        let problems = Problems(content.problems.clone());
        let mut findings = Findings {
            sources: Some(content),
            ..Findings::default()
        };
        if !problems.0.is_empty() {
            return Ok((Err(problems), findings));
        }
        let screening = Screening {
            operator: self.operator,
            config: &Arc::new(with_files(self.config, wanted)),
            sources: self
                .sources
                .with_content(&Key::of(self.config).namespace, wanted),
            findings: &mut findings,
        };
        let desired = Box::pin(screening.desired(self.snapshot)).await?;
        let desired = Box::pin(
            self.inspection
                .screen(self.snapshot, desired, &mut findings),
        )
        .await?;
        Ok((desired, findings))
    }
}
