//! Lets the changes of Secrets and independent sources go on while others cannot.
//!
//! 1. Compares the sources with the stored inputs of the published content.
//! 2. If all changes can go to the pods, stores their inputs.
//! 3. Otherwise renders each choice of [`quorate_judge::decide::independent`], and checks it like
//!    any change. The first that passes is desired.
//! 4. If none does, the content of the last rollback is desired, so that it can return.
//!
//! Guarantees that partial content is published only after its inputs are stored. Without them, the
//! rejected edit would look new.

use std::{sync::Arc, time::Duration};

use kube::ResourceExt;
use quorate_coordination::Random;
use quorate_crds::{
    DistributedConfig, RejectedContent, RejectedParts, RolloutControl, RolloutState, head::Head,
};
use quorate_judge::{
    Key,
    decide::{
        Desired,
        facts::{Extent, Preliminary, Times},
        independent::{Choice, Comparison, Writes, carry_over},
        releases, undone,
        verdict::offers,
    },
    observed::{HeadSnapshot, SourceSnapshot},
    status::{Findings, Independence, ValueState},
};
use quorate_resolve::{
    LAST_APPLIED, Problem, ProblemKind, Problems,
    inputs::{Input, Parts, StoredInputs},
    manifest_with_nulls,
};

use super::{
    RunError, compression,
    hold::{Screening, is_new},
    inspection::Inspection,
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
#[expect(clippy::large_enum_variant, reason = "a run has one at most")]
pub(super) enum Detour {
    /// It has this settled first.
    First(Preliminary),
    /// It decides with this content.
    Content(Result<Desired, Problems>),
}

impl Detour {
    /// Has the sources wait as a whole while they have an undone edit.
    fn for_undone_edit(
        config: &DistributedConfig,
        head: Option<&Head>,
        written: &Result<Desired, Problems>,
    ) -> Option<Self> {
        undone::keep_out(&config.spec, head?, written.as_ref().ok()?).map(Self::update)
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
    pub async fn detour(self) -> Result<Option<Detour>, RunError> {
        let (config, head) = (self.config, self.snapshot.head());
        let account = self.operator.store.account(&Key::of(&**config));
        let written = self.written.as_ref().ok();
        if let Some(head) = head
            && let Some(state) =
                undone::upkeep(config, head, self.sources, written, account.as_deref())
        {
            return Ok(Some(Detour::update(state)));
        }
        if config.spec.has_passing_source() {
            Box::pin(self.by_parts()).await
        } else {
            Ok(Detour::for_undone_edit(config, head, self.written))
        }
    }

    async fn by_parts(mut self) -> Result<Option<Detour>, RunError> {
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
            if let Some(detour) = Detour::for_undone_edit(self.config, head, self.written) {
                return Ok(Some(detour));
            }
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
        let comparison = Comparison {
            head,
            published: &published.parts,
            written,
            writes: &Writes::of(self.config, self.sources, &published.parts, written),
            binds_secrets: published.binds_secrets,
            is_pinned: spec.pin.is_some(),
            times: Times::scaled(self.operator.store.time_scale),
            now: jiff::Timestamp::now(),
        };
        if let Some(upkeep) = self.remember(&comparison).await? {
            return Ok(Some(Detour::First(upkeep)));
        }
        let is_rejected = comparison.rejection(&comparison.written.all()).is_some();
        let is_published = self.is_written(head);
        let has_edit = comparison.has_edit();
        let edit_waits = comparison.is_pinned || has_edit && self.edit_yields(&comparison);
        if is_published || self.written.is_ok() && !is_rejected && !edit_waits {
            self.report().edit = Some(written.edit.clone());
            self.report().dependent = Some(written.dependent.clone());
            let stray = self
                .stray_candidate(&comparison)
                .await?
                .filter(|_| comparison.is_pinned);
            let detour = self.store_all(&published.salt).await.or(stray);
            return match detour {
                None if !is_published && !has_edit && written.values != published.parts.values => {
                    let describe = |content| comparison.describe(written, content);
                    Ok(Some(Detour::Content(self.written.clone().map(describe))))
                }
                None if !is_published => Box::pin(self.undo_beside_values(&comparison)).await,
                detour => Ok(detour),
            };
        }
        *self.report() = Independence::of(&comparison, Input::all(self.config));
        self.recheck(comparison.recheck_after());
        if let Some(detour) = Box::pin(self.first_choice(&comparison)).await? {
            return Ok(Some(detour));
        }
        match self.stray_candidate(&comparison).await? {
            None => Box::pin(self.standing_rollback(&comparison)).await,
            stray => Ok(stray),
        }
    }

    /// Whether new values go to the pods before an edit that waits for its release. Such an edit
    /// stays away from the old pods, which may be the only ones that serve.
    fn edit_yields(&self, comparison: &Comparison<'_>) -> bool {
        let has_values =
            (comparison.choices().iter()).any(|choice| !choice.contains(&comparison.written.edit));
        let inputs = || pods::rollout_inputs(&self.operator.store, self.config, self.snapshot);
        has_values && releases::is_any_stalled(comparison.head, &inputs())
    }

    /// Names the kept revisions to which an undo returns, although a password was rotated since.
    async fn undo_beside_values(
        &self,
        comparison: &Comparison<'_>,
    ) -> Result<Option<Detour>, RunError> {
        let follows_undo =
            |content: &&Desired| content.undo.is_some() && comparison.new_values().next().is_none();
        let Some(mut content) = self.written.as_ref().ok().filter(follows_undo).cloned() else {
            return Ok(None);
        };
        for entry in self.snapshot.log.values() {
            let known = self.known(Some(&entry.hash)).await?;
            if known.is_some_and(|known| known.parts.edit == comparison.written.edit)
                && let Some(undo) = &mut content.undo
            {
                undo.alike.push(entry.hash.clone());
            }
        }
        Ok(Some(Detour::Content(Ok(content))))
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
        let rollback = state.rolled_back.as_ref();
        let is_written = (rollback.zip(self.written.as_ref().ok()))
            .is_some_and(|(last, content)| content.is_known_as(&last.hash, last.inputs.as_ref()));
        let unrecorded = rollback.filter(|last| {
            !is_written
                && (state.health.rejected_parts.iter())
                    .all(|known| known.rollback.revision != last.revision)
        });
        let stored = self.known(unrecorded.map(|last| &last.hash)).await?;
        let replaced = self
            .known(
                state
                    .health
                    .pin
                    .as_ref()
                    .and_then(|pin| pin.replaced.as_ref()),
            )
            .await?;
        let next = comparison.remember(
            stored
                .as_ref()
                .map(|known| &known.parts)
                .or(is_written.then_some(comparison.written)),
            replaced.as_ref().map(|known| &known.parts),
            RolloutControl::from_annotations(self.config.annotations()).retry,
        );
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

    /// Ends the rollout of values that must not go on.
    async fn stray_candidate(
        &self,
        comparison: &Comparison<'_>,
    ) -> Result<Option<Detour>, RunError> {
        let proposed = self.proposed().await?;
        let is_stray = proposed.is_some_and(|proposed| comparison.is_stray(&proposed.parts));
        Ok(is_stray.then_some(Detour::First(Preliminary::UnwantedCandidate)))
    }

    /// The first choice that passes the checks of a change.
    async fn first_choice(
        &mut self,
        comparison: &Comparison<'_>,
    ) -> Result<Option<Detour>, RunError> {
        let (head, proposed) = (comparison.head, self.proposed().await?);
        for choice in comparison.choices() {
            // An earlier edit stays on trial while the sources are invalid, and brings these
            // values.
            let is_on_its_way = proposed.as_ref().is_some_and(|proposed| {
                ![&comparison.published.edit, &comparison.written.edit]
                    .contains(&&proposed.parts.edit)
                    && choice.is_subset(&proposed.parts.all())
            });
            if is_on_its_way && self.written.is_err() {
                self.report().set(&choice, &ValueState::OnItsWay);
                return Ok(None);
            }
            // A null that `kubectl apply` has dropped is an edit that no part shows.
            let has_hidden_edit =
                self.written.is_err() && manifest_with_nulls(self.config).is_some();
            let is_everything =
                comparison.with(&choice) == comparison.written.all() && !has_hidden_edit;
            let lacks_sources = choice.contains(&comparison.written.edit) && !self.is_complete;
            if is_everything && !comparison.is_pinned || lacks_sources {
                continue;
            }
            let (mut content, inputs) = match self.render(comparison, &choice).await? {
                Ok(rendered) => rendered,
                Err(problems) => {
                    self.report()
                        .set(&choice, &ValueState::Held(problems.to_string()));
                    continue;
                }
            };
            let has_no_effect = inputs.parts(self.config) == *comparison.published;
            if has_no_effect || self.store(&content.hash, &inputs).await.is_err() {
                continue;
            }
            self.report().set(&choice, &ValueState::OnItsWay);
            if content.hash == head.hash {
                return Ok(Some(Detour::First(Preliminary::InputsStored)));
            }
            let spec = &self.config.spec;
            if head.is_pinned(spec) {
                if head.applied_pin(spec).is_none() {
                    return Ok(Some(Detour::First(Preliminary::PinLacksRevision)));
                }
                let replaced = self.known(head.previous_hash.as_ref()).await?;
                if replaced.is_some_and(|replaced| choice.is_subset(&replaced.parts.all())) {
                    content.extent = Extent::Regained;
                }
            }
            return Ok(Some(Detour::Content(Ok(content))));
        }
        Ok(None)
    }

    /// Has the last rollback reported, retried and excused as it would be without later values.
    async fn standing_rollback(
        &mut self,
        comparison: &Comparison<'_>,
    ) -> Result<Option<Detour>, RunError> {
        let (head, Some(standing)) = (comparison.head, comparison.standing()) else {
            return Ok(None);
        };
        if let Some(offer) = Box::pin(self.offer(comparison, standing)).await? {
            return Ok(Some(offer));
        }
        if head.rollout_state.rollout.is_some() {
            let unwanted = Detour::First(Preliminary::UnwantedCandidate);
            return Ok(self.written.is_ok().then_some(unwanted));
        }
        let content = if comparison.with(&standing.parts) == comparison.written.all() {
            self.written.clone().map(partial)
        } else {
            self.render(comparison, &standing.parts)
                .await?
                .map(|(content, _)| content)
        };
        // Rejected parts may give no other files by themselves, but they do beside the rest.
        let content = content.ok().filter(|content| content.hash != head.hash);
        let whole = || self.written.clone().ok().filter(|_| !comparison.is_pinned);
        let Some(content) = content.or_else(|| whole().map(partial)) else {
            return Ok(None);
        };
        let is_recorded = head.rollout_state.rolled_back.as_ref().is_some_and(|last| {
            last.revision == standing.rollback.revision
                && content.is_known_as(&last.hash, last.inputs.as_ref())
        });
        Ok(Some(if is_recorded {
            Detour::Content(Ok(content))
        } else {
            Detour::update(carry_over(head, &standing.rollback, &content.hash))
        }))
    }

    /// The content with these rejected values, while it is offered to the pods again.
    async fn offer(
        &mut self,
        comparison: &Comparison<'_>,
        rejected: &RejectedParts,
    ) -> Result<Option<Detour>, RunError> {
        let (head, state) = (comparison.head, &comparison.head.rollout_state);
        let is_offered = |content: &RejectedContent| {
            content.rollback.revision == rejected.rollback.revision
                && offers::running(head, &content.rollback.hash).is_some()
        };
        if state.rolled_back.is_some() || !state.health.rejected.iter().any(is_offered) {
            return Ok(None);
        }
        let Ok((content, inputs)) = self.render(comparison, &rejected.parts).await? else {
            return Ok(None);
        };
        if offers::running(head, &content.hash).is_none()
            || self.store(&content.hash, &inputs).await.is_err()
        {
            return Ok(None);
        }
        self.report().set(&rejected.parts, &ValueState::OnItsWay);
        Ok(Some(Detour::Content(Ok(content))))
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
