//! Lets the changes of Secrets and independent sources go on while others cannot.
//!
//! 1. Compares the sources with the stored inputs of the published content.
//! 2. If all changes can go to the pods, stores their inputs.
//! 3. Otherwise fulfils the first wish of [`quorate_judge::decide::independent`] whose content
//!    passes the checks of a change.
//!
//! Guarantees that partial content is published only after its inputs are stored. Without them, the
//! rejected edit would look new.

use std::{sync::Arc, time::Duration};

use kube::ResourceExt;
use quorate_coordination::Random;
use quorate_crds::{DistributedConfig, RolloutControl, RolloutState, head::Head};
use quorate_judge::{
    Key,
    decide::{
        Desired,
        facts::{Extent, Preliminary, Times},
        independent::{Choice, Comparison, Situation, Wish, Writes},
        releases,
    },
    observed::{HeadSnapshot, SourceSnapshot},
    status::{Findings, Independence, Refusals, ValueState},
};
use quorate_resolve::{
    LAST_APPLIED, Problem, ProblemKind, Problems,
    inputs::{Input, Parts, StoredInputs},
    manifest_with_nulls,
};

use super::{
    RunError, compression, earlier_refusals,
    hold::{Screening, is_new},
    inspection::Inspection,
    sharing,
};
use crate::{
    Operator,
    apply::ApplyError,
    observe::{ReadError, pods},
    revisions::inputs::{InputHistory, InputsError},
    store::KnownInputs,
};

/// When inputs are stored again after a failure that may pass.
const RETRY: Duration = Duration::from_secs(1);

/// What a run does in the place of what the sources ask for.
pub(super) enum Detour {
    /// It has this settled first.
    First(Preliminary),
    /// It decides with this content.
    Content(Result<Desired, Problems>),
    /// It decides with the content of all sources, which has got its parts.
    Whole(Result<Desired, Problems>),
}

impl Detour {
    /// Whether other changes may follow once this is done.
    pub const fn leaves_changes(&self) -> bool {
        !matches!(self, Self::Whole(_))
    }

    /// Has this state written first.
    pub fn update(state: RolloutState) -> Self {
        Self::First(Preliminary::OutdatedRecords(Box::new(state)))
    }
}

/// One run of a sidecar's config.
pub(super) struct Independent<'a> {
    pub operator: &'a Operator,
    pub config: &'a Arc<DistributedConfig>,
    pub sources: &'a SourceSnapshot,
    /// Whether the operator could read all sources.
    pub is_complete: bool,
    pub snapshot: &'a HeadSnapshot,
    /// The content of all sources, or why there is none.
    pub written: &'a Result<Desired, Problems>,
    pub findings: &'a mut Findings,
}

impl Independent<'_> {
    fn history(&self) -> InputHistory<'_> {
        InputHistory {
            client: &self.operator.client,
            store: &self.operator.store,
            config: self.config,
        }
    }

    async fn known(&self, hash: Option<&String>) -> Result<Option<Arc<KnownInputs>>, RunError> {
        match hash {
            Some(hash) => Ok(self.history().known(hash).await.map_err(ReadError::Head)?),
            None => Ok(None),
        }
    }

    fn report(&mut self) -> &mut Independence {
        self.findings.independence.get_or_insert_default()
    }

    fn recheck(&mut self, after: Option<Duration>) {
        self.findings.recheck_after = self.findings.recheck_after.into_iter().chain(after).min();
    }

    /// Returns `None` if the run goes on as for any config.
    pub async fn detour(mut self) -> Result<Option<Detour>, RunError> {
        let (spec, head) = (&self.config.spec, self.snapshot.head());
        let awaits_pin = spec.pin.as_ref().is_some_and(|pin| {
            head.is_none_or(|head| {
                let has_content =
                    head.revision == pin.revision || head.restored == Some(pin.revision);
                head.applied_pin(spec).is_none()
                    && (!has_content || head.rollout_state.rollout.is_some())
            })
        });
        let passes_no_pin = spec.pin.is_some() && !spec.has_independent_source();
        if spec.suspend || awaits_pin || passes_no_pin {
            return Ok(None);
        }
        let published = self.known(head.map(|head| &head.hash)).await?;
        let Some((head, published)) = head.zip(published) else {
            let own = self
                .known(self.written.as_ref().ok().map(|content| &content.hash))
                .await?;
            let salt = own
                .map(|own| own.salt.clone())
                .or_else(new_salt)
                .ok_or(RunError::Bug)?;
            return Ok(self.store_all(&salt).await);
        };
        let written = &Parts::of(self.config, &self.sources.content, &published.salt);
        let writes = &Writes::of(self.config, self.sources, &published.parts, written);
        let comparison = Comparison {
            head,
            published: &published.parts,
            written,
            writes,
            binds_secrets: published.binds_secrets,
            is_pinned: spec.pin.is_some(),
            retry: RolloutControl::from_annotations(self.config.annotations()).retry,
            split: Arc::default(),
            times: Times::scaled(self.operator.store.time_scale),
            now: jiff::Timestamp::now(),
        }
        .divided();
        if let Some(upkeep) = self.remember(&comparison).await? {
            return Ok(Some(Detour::First(upkeep)));
        }
        let inputs = || pods::rollout_inputs(&self.operator.store, self.config, self.snapshot);
        let is_held = || {
            releases::is_any_stalled(head, &inputs())
                || sharing::has_untried_edit(&self.operator.store, &Key::of(&**self.config))
        };
        if comparison.goes_whole(self.written.as_ref().ok(), is_held) {
            return Box::pin(self.whole(&comparison, &published.salt)).await;
        }
        *self.report() = Independence::of(&comparison, Input::all(self.config));
        self.recheck(comparison.recheck_after());
        let proposed = self.proposed().await?;
        let situation = Situation {
            written: self.written.as_ref().ok(),
            proposed: proposed.as_ref().map(|known| &known.parts),
            has_hidden_edit: self.written.is_err() && manifest_with_nulls(self.config).is_some(),
            is_complete: self.is_complete,
        };
        for wish in comparison.wishes(situation) {
            let detour = match wish {
                Wish::Parts(choice) => Box::pin(self.new_parts(&comparison, &choice)).await?,
                Wish::OnTrial(choice) => {
                    self.report().set(&choice, &ValueState::OnItsWay);
                    None
                }
                Wish::NoCandidate => Some(Detour::First(Preliminary::UnwantedCandidate)),
                Wish::Offer(choice) => Box::pin(self.offer(&comparison, &choice)).await?,
                Wish::Rejected(choice) => Box::pin(self.rejected(&comparison, &choice)).await?,
            };
            if detour.is_some() {
                return Ok(detour);
            }
        }
        Ok(Self::with_parts(&comparison, self.written.clone()))
    }

    /// Lets all sources go to the pods as they are.
    async fn whole(
        &mut self,
        comparison: &Comparison<'_>,
        salt: &str,
    ) -> Result<Option<Detour>, RunError> {
        let written = comparison.written;
        self.report().edit = Some(written.edit.clone());
        self.report().dependent = Some(written.dependent.clone());
        self.report().has_own_values = comparison.has_own_values();
        if let Some(waiting) = self.store_all(salt).await {
            return Ok(Some(waiting));
        }
        if comparison.is_pinned
            && let Some(proposed) = self.proposed().await?
            && comparison.is_stray(&proposed.parts)
        {
            return Ok(Some(Detour::First(Preliminary::UnwantedCandidate)));
        }
        if self.is_written(comparison.head) {
            return Ok(None);
        }
        let mut content = self.written.clone();
        if !comparison.has_edit() && written.values != comparison.published.values {
            let describe = |content| comparison.describe(written, content);
            return Ok(Some(Detour::Whole(content.map(describe))));
        }
        let undo = content.as_mut().ok().and_then(|of| of.undo.as_mut());
        let Some(undo) = undo.filter(|_| comparison.new_values().next().is_none()) else {
            return Ok(Self::with_parts(comparison, content));
        };
        // An undo also returns to a kept revision if a password was rotated since.
        for entry in self.snapshot.log.values() {
            let known = self.known(Some(&entry.hash)).await?;
            if known.is_some_and(|known| known.parts.edit == written.edit) {
                undo.alike.push(entry.hash.clone());
            }
        }
        let describe = |content| comparison.with_parts(written, content);
        Ok(Some(Detour::Whole(content.map(describe))))
    }

    /// Gives the content of all sources its parts, if a rejection needs them.
    fn with_parts(
        comparison: &Comparison<'_>,
        content: Result<Desired, Problems>,
    ) -> Option<Detour> {
        let describe = |content| comparison.with_parts(comparison.written, content);
        let is_needed = !comparison.head.rollout_state.health.rejections.is_empty();
        is_needed.then(|| Detour::Whole(content.map(describe)))
    }

    fn is_written(&self, head: &Head) -> bool {
        (self.written.as_ref())
            .is_ok_and(|content| content.is_known_as(&head.hash, head.inputs.as_ref()))
    }

    /// Stores the inputs of all sources. New content waits for that unless it is refused.
    async fn store_all(&mut self, salt: &str) -> Option<Detour> {
        let (content, head) = (self.written.as_ref().ok()?, self.snapshot.head());
        let hash = match head.filter(|head| self.is_written(head)) {
            Some(published) => &published.hash,
            None if self.config.spec.pin.is_some() => return None,
            None => &content.hash,
        };
        let inputs = StoredInputs::of(self.config, &self.sources.content, salt);
        let error = self.store(hash, &inputs).await.err()?;
        let reason = format!("the inputs of the change are not stored yet: {error}");
        let waiting = Problems(vec![Problem::new(ProblemKind::SourceMissing, reason)]);
        (error.is_transient() && head.is_none_or(|head| is_new(content, head)))
            .then_some(Detour::Content(Err(waiting)))
    }

    async fn store(&mut self, hash: &str, inputs: &StoredInputs) -> Result<(), InputsError> {
        let stored = self.history().write(hash, inputs, self.snapshot).await;
        if let Err(error) = &stored {
            self.recheck(error.is_transient().then_some(RETRY));
            self.report().unstored = Some(error.to_string());
        }
        stored
    }

    /// Records in the head which parts the last rollback or pin has taken back.
    async fn remember(&self, comparison: &Comparison<'_>) -> Result<Option<Preliminary>, RunError> {
        let state = &comparison.head.rollout_state;
        let written = self.written.as_ref().ok();
        let unblamed = comparison.unblamed(written);
        let gone = unblamed.filter(|(_, is_written)| !is_written);
        let stored = self.known(gone.map(|(of, _)| &of.rollback.hash)).await?;
        let failed = unblamed.and_then(|(rejection, is_written)| {
            let stored = stored.as_ref().map(|known| &known.parts);
            Some((
                rejection,
                stored.or_else(|| is_written.then_some(comparison.written))?,
            ))
        });
        let replaced = self
            .known(
                state
                    .health
                    .pin
                    .as_ref()
                    .and_then(|pin| pin.replaced.as_ref()),
            )
            .await?;
        let next = comparison.remember(written, failed, replaced.as_ref().map(|of| &of.parts));
        Ok((next != *state).then(|| Preliminary::OutdatedRecords(Box::new(next))))
    }

    async fn proposed(&self) -> Result<Option<Arc<KnownInputs>>, RunError> {
        self.known(
            self.snapshot
                .active_rollout()
                .map(|active| &active.proposal.hash),
        )
        .await
    }

    /// The content with these new parts, if it passes the checks of a change.
    async fn new_parts(
        &mut self,
        comparison: &Comparison<'_>,
        choice: &Choice,
    ) -> Result<Option<Detour>, RunError> {
        let (head, spec) = (comparison.head, &self.config.spec);
        let (mut content, inputs) = match self.render(comparison, choice).await? {
            Ok(rendered) => rendered,
            Err(problems) => {
                let held = ValueState::Held(problems.to_string());
                self.report().set(choice, &held);
                return Ok(None);
            }
        };
        let has_no_effect = inputs.parts(self.config) == *comparison.published;
        if has_no_effect || self.store(&content.hash, &inputs).await.is_err() {
            return Ok(None);
        }
        self.report().set(choice, &ValueState::OnItsWay);
        if content.hash == head.hash {
            return Ok(Some(Detour::First(Preliminary::InputsStored)));
        }
        if head.is_pinned(spec) {
            if head.applied_pin(spec).is_none() {
                return Ok(Some(Detour::First(Preliminary::PinLacksRevision)));
            }
            let replaced = self.known(head.previous_hash.as_ref()).await?;
            if replaced.is_some_and(|replaced| choice.is_subset(&replaced.parts.all())) {
                content.extent = Extent::Regained;
            }
        }
        Ok(Some(Detour::Content(Ok(content))))
    }

    /// The content with these rejected parts, while it is offered to one pod again.
    async fn offer(
        &mut self,
        comparison: &Comparison<'_>,
        choice: &Choice,
    ) -> Result<Option<Detour>, RunError> {
        let Ok((content, inputs)) = self.render(comparison, choice).await? else {
            return Ok(None);
        };
        if self.store(&content.hash, &inputs).await.is_err() {
            return Ok(None);
        }
        self.report().set(choice, &ValueState::OnItsWay);
        Ok(Some(Detour::Content(Ok(content))))
    }

    /// The content with these rejected parts, which no pod gets.
    async fn rejected(
        &mut self,
        comparison: &Comparison<'_>,
        choice: &Choice,
    ) -> Result<Option<Detour>, RunError> {
        let written = self.written.clone().ok();
        let whole = written.map(|of| comparison.with_parts(comparison.written, partial(of)));
        let content = if comparison.with(choice) == comparison.written.all() {
            whole.clone()
        } else {
            let rendered = self.render(comparison, choice).await?;
            rendered.ok().map(|(content, _)| content)
        };
        // Rejected parts may give no other files by themselves, but they do beside the rest.
        let content = content.filter(|content| content.hash != comparison.head.hash);
        let content = content.or_else(|| whole.filter(|_| !comparison.is_pinned));
        Ok(content.map(|content| Detour::Content(Ok(content))))
    }

    /// Renders the published inputs with these new parts, and checks the result as a change.
    async fn render(
        &mut self,
        comparison: &Comparison<'_>,
        choice: &Choice,
    ) -> Result<Result<(Desired, StoredInputs), Problems>, RunError> {
        let (operator, snapshot) = (self.operator, self.snapshot);
        let read = self
            .history()
            .read(&comparison.head.hash)
            .await
            .map_err(ReadError::Head)?;
        let (stored, _) = (read.filter(|(_, known)| known.parts == *comparison.published))
            .ok_or(ApplyError::Conflict)?;
        let (mut config, mut sources) =
            (DistributedConfig::clone(self.config), self.sources.clone());
        let has_published_edit = !comparison.brings_edit(choice);
        if has_published_edit {
            (config, sources.content) = (stored.config(self.config), stored.sources.clone());
            config.annotations_mut().remove(LAST_APPLIED);
        }
        config.spec.pin = None;
        let mut values = Input::all(&config);
        values.retain(|input| {
            !input.belongs_to_edit() && comparison.published.values.contains_key(&input.name())
        });
        // Two sources may read the same key. The last copy decides, which is an independent one.
        let is_taken = |input: &Input| comparison.takes(choice, &input.name());
        values.sort_by_cached_key(|input| (input.is_independent, is_taken(input)));
        for input in &values {
            let origin = if is_taken(input) {
                &self.sources.content
            } else {
                &stored.sources
            };
            input.copy(origin, &mut sources.content);
        }
        let (config, mut findings) = (Arc::new(config), Findings::default());
        let inspection = Inspection {
            operator,
            config: &config,
            sources: sources.content.clone(),
            view: snapshot.view.clone(),
        };
        let screening = Screening {
            operator,
            config: &config,
            sources,
            findings: &mut findings,
        };
        let content =
            Box::pin(screening.partial(snapshot, &stored.sources, has_published_edit)).await?;
        let content = Box::pin(compression::screen(operator, &config, snapshot, content)).await?;
        let content =
            Box::pin(inspection.screen(snapshot, content.map(partial), &mut findings)).await?;
        let taken = values.iter().filter(|input| is_taken(input));
        let taken = taken.filter_map(|input| Some(input.object()?.to_string()));
        let edit = (!has_published_edit).then(|| Refusals::name_of_edit(self.config));
        let brought: Vec<_> = taken.chain(edit).collect();
        let refused = (self.findings.refused.iter()).filter(|of| brought.contains(&of.source));
        let own = (&*config, snapshot.head());
        let content = earlier_refusals::screen(own, refused, content, &mut findings);
        self.recheck(findings.recheck_after);
        let inputs = StoredInputs::of(&config, &inspection.sources, &stored.salt);
        let parts = inputs.parts(self.config);
        Ok(content.map(|content| (comparison.describe(&parts, content), inputs)))
    }
}

fn partial(content: Desired) -> Desired {
    Desired {
        extent: Extent::Partial,
        ..content
    }
}

fn new_salt() -> Option<String> {
    let random = Random::from_system().ok()?;
    Some(format!("{:016x}{:016x}", random.bits(), random.bits()))
}
