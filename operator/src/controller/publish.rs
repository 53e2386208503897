//! The first four steps of a run: read, resolve, decide and apply.

use std::{collections::BTreeSet, sync::Arc};

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{ConfigRef, DistributedConfig, Rollout, head::Head, names};
use quorate_judge::{
    Key,
    decide::{
        Action, ApplyOutcome, Decision, Desired, RestoreReason, Rule,
        sources::config_reader::SharedReads,
    },
    observed::{HeadSnapshot, ObservedCandidate, ObservedHead, SourceSnapshot, key_of},
    status,
};
use quorate_resolve::{Problem, ProblemKind, Problems, SourceRef, has_same_values};
use quorate_telemetry::Category;

use super::{
    RunError, account, compression, earlier_refusals,
    evaluate::decide_run,
    failed_pod,
    failure::Attempt,
    gate_trial,
    hold::{self, Screening},
    independent::{Detour, Independent},
    inspection::Inspection,
    protected::Protected,
    run::Run,
    sharing::Sharer,
    undone,
};
use crate::{
    Operator, agreement,
    apply::{Applier, archive_published, emit_events},
    observe::{self, ReadError, View},
    protection, revisions,
};

/// Reads, resolves, decides and applies. Takes `triggered_at` when the written head contains the
/// change. Returns `None` if the next step is due at once.
pub(super) async fn publish(
    operator: &Arc<Operator>,
    config: &Arc<DistributedConfig>,
    attempt: &Attempt<'_>,
    triggered_at: &mut Option<tokio::time::Instant>,
) -> Result<Option<Run>, RunError> {
    let (client, store) = (&operator.client, &operator.store);
    if config.spec.workload.is_some() {
        attempt.step("reading the workload");
        Box::pin(protection::observe(operator, config))
            .await
            .map_err(ReadError::Head)?;
    }
    let Some(View {
        sources,
        unknown,
        mut snapshot,
    }) = Box::pin(observe::read_view(operator, config)).await?
    else {
        return Ok(None);
    };
    if let Some(error) = unsupported(&config.name_any(), &snapshot) {
        return Err(error);
    }
    attempt.step("writing the history and events");
    Box::pin(archive_published(operator, config, &mut snapshot)).await?;
    // These events come before the next step, which may replace the state they are derived from.
    let last_account = store.account(&Key::of(&**config));
    let events =
        status::rollout_events(config, &snapshot, last_account.as_deref(), Timestamp::now());
    let notice = status::Notice::of_rollback(config, &snapshot, last_account.as_deref());
    (emit_events(operator, config, events, notice).await).map_err(RunError::Report)?;
    attempt.step(super::run_error::RESOLVING);
    let for_agreed = config.spec.agreement.as_ref().map(|_| sources.clone());
    let for_account = config.spec.workload.is_none().then(|| sources.clone());
    let inspection = Inspection {
        operator,
        config,
        sources: sources.content.clone(),
        view: snapshot.view.clone(),
    };
    let refusals = status::Refusals::of(config, &sources, &snapshot.view);
    let read = (sources, &unknown, &snapshot);
    let (desired, mut findings) = Box::pin(desired(&inspection, config, read, &refusals)).await?;
    let own = desired
        .as_ref()
        .ok()
        .map(|own| (own.hash.clone(), own.inputs.clone()));
    if let Err(problems) = &desired {
        for _ in &problems.0 {
            operator.metrics.error(Category::Config);
        }
    }
    let desired = with_published_files(operator, config, &snapshot, desired).await?;
    let published = match &snapshot.observed {
        ObservedHead::Owned(published) => Some(published.head.hash.as_str()),
        _ => None,
    };
    attempt.step("agreeing with the other clusters");
    let desired = match agreement::agree(operator, config, desired, published).await {
        // A pin or an undo needs no decision, and is the way back for a cluster that is cut off.
        Err(error) if config.spec.pin.is_some() || observe::pods::is_undone(config, &snapshot) => {
            tracing::debug!(config = %Key::of(&**config), %error, "the pin or the undo applies without a decision");
            operator.metrics.error(Category::Quorum);
            Err(Problems(Vec::new()))
        }
        agreed => agreed?,
    };
    let desired = match (desired, for_agreed) {
        (Ok(desired), Some(sources)) => {
            // Content with inputs comes from this cluster's layers.
            if desired.inputs.is_none() {
                findings.decided_by = operator.agreements.other_origin(&Key::of(&**config));
            }
            let screening = Screening {
                operator,
                config,
                sources,
                findings: &mut findings,
            };
            Box::pin(screening.agreed(&snapshot, desired)).await?
        }
        (desired, _) => desired,
    };
    let mut detour = findings.upkeep.take().map(Detour::update);
    let has_passing_source = config.spec.has_passing_source();
    if let Some(sources) = for_account.as_ref().filter(|_| has_passing_source) {
        attempt.step("reading and storing the inputs of the content");
        let independent = Independent {
            operator,
            config,
            sources,
            is_complete: unknown.is_empty()
                && observe::selected::denial(operator, config).is_none(),
            snapshot: &snapshot,
            written: &desired,
            findings: &mut findings,
        };
        detour = Box::pin(independent.detour()).await?;
    }
    if !matches!(detour, Some(Detour::First(_))) {
        let state = Box::pin(undone::with_keys(operator, config, &snapshot, &desired)).await;
        detour = (state.map_err(ReadError::Head)?.map(Detour::update)).or(detour);
    }
    attempt.step("listing pods and their reports");
    let chosen = match &detour {
        Some(Detour::Content(content) | Detour::Whole(content)) => content,
        _ => &desired,
    };
    let preliminary = match &detour {
        Some(Detour::First(preliminary)) => Some(preliminary.clone()),
        _ => None,
    };
    let sharer = Sharer {
        store,
        config,
        reads: (for_account.as_ref()).and_then(|sources| SharedReads::of(config, sources)),
        written: desired.as_ref().ok(),
        independence: findings.independence.clone(),
    };
    let (decision, inputs) = decide_run(
        operator,
        config,
        &mut snapshot,
        chosen,
        preliminary,
        &sharer,
    )
    .await?;
    let publishes = matches!(
        decision.action,
        Action::Publish(_) | Action::Restore { .. } | Action::PublishCandidate
    );
    let head_written = || {
        if publishes {
            operator.metrics.publications.inc();
        }
        if let Some(triggered_at) = triggered_at.take() {
            operator
                .metrics
                .propagation
                .observe(triggered_at.elapsed().as_secs_f64());
        }
    };
    let rollout_end = rollout_end(&decision);
    // New values follow older content at once, since its password may be revoked.
    let is_restored = matches!(
        decision.action,
        Action::Restore {
            reason: RestoreReason::Pinned | RestoreReason::Rejected(_),
            ..
        }
    );
    let has_successor = has_successor(&snapshot, &decision.action, &desired)
        || has_passing_source
            && (is_restored || detour.as_ref().is_some_and(Detour::leaves_changes));
    let is_deferred = can_defer(config, &snapshot, &decision.action)
        && store.queue.has_burst(&Key::of(&**config).namespace);
    attempt.step("writing the config's Secrets");
    let applier = Applier {
        client,
        store,
        config,
        desired: chosen,
        inputs: &inputs,
        defers_log: is_deferred,
    };
    let (snapshot, outcome) =
        Box::pin(applier.apply(snapshot, decision.action, head_written)).await?;
    sharer.tell_others(&snapshot, &inputs);
    sharer.report(&snapshot, &inputs, &mut findings);
    if let Some(rollout_end) = rollout_end {
        operator.metrics.rollout(rollout_end);
        account::note_rollback(operator, config, &snapshot, &inputs);
    }
    let is_over = match outcome {
        ApplyOutcome::Continue => false,
        ApplyOutcome::Published { .. } => !has_successor,
        ApplyOutcome::NoOp(_) | ApplyOutcome::Blocked(_) => true,
    };
    if let Some(sources) = for_account.as_ref().filter(|_| config.spec.has_files()) {
        store.set_verdict(
            &Key::of(&**config),
            hold::verdict(config, sources, &snapshot, own.as_ref()),
        );
    }
    let run = is_over.then_some(Run {
        snapshot,
        outcome,
        progress: decision.progress,
        problems: decision.problems,
        findings,
        written: None,
        is_deferred,
    });
    let Some(run) = run else {
        return Ok(None);
    };
    let mut run = Box::pin(annotate(
        operator,
        config,
        (&inspection, desired.as_ref().ok()),
        run,
    ))
    .await;
    run.findings.refused = refusals.recorded(config, &run.findings, desired.as_ref().err());
    run.written = for_account.map(|sources| account::written(config, desired, sources));
    Ok(Some(run))
}

/// Returns the content of the sources, or why there is none.
async fn desired(
    inspection: &Inspection<'_>,
    config: &Arc<DistributedConfig>,
    (sources, unknown, snapshot): (SourceSnapshot, &BTreeSet<SourceRef>, &HeadSnapshot),
    refusals: &status::Refusals,
) -> Result<(Result<Desired, Problems>, status::Findings), RunError> {
    let (operator, mut findings) = (inspection.operator, status::Findings::default());
    let unread = unknown_configs(operator, config, unknown);
    let desired =
        if let Some(problems) = unread.or_else(|| observe::selected::denial(operator, config)) {
            Err(problems)
        } else if config.spec.workload.is_some() {
            let protected = Protected {
                operator,
                config,
                sources: &sources,
                snapshot,
                inspection,
                refused: &refusals.earlier,
            };
            return Box::pin(protected.desired()).await;
        } else {
            let screening = Screening {
                operator,
                config,
                sources,
                findings: &mut findings,
            };
            let desired = screening.desired(snapshot).await?;
            Box::pin(compression::screen(operator, config, snapshot, desired)).await?
        };
    let desired = Box::pin(inspection.screen(snapshot, desired, &mut findings)).await?;
    let (was_accepted, own) = (desired.is_ok(), (&**config, snapshot.head()));
    let desired = earlier_refusals::screen(own, refusals.earlier.iter(), desired, &mut findings);
    let is_held = was_accepted && (desired.is_err() || config.spec.pin.is_some());
    findings.refused = refusals.remaining(desired.as_ref().err(), is_held);
    Ok((desired, findings))
}

/// Adds the findings that are only reported.
async fn annotate(
    operator: &Arc<Operator>,
    config: &Arc<DistributedConfig>,
    (inspection, desired): (&Inspection<'_>, Option<&Desired>),
    mut run: Run,
) -> Run {
    failed_pod::keep(operator, config, &run, &inspection.sources).await;
    inspection.describe(&mut run, desired).await;
    let doubts = config.spec.rollout.iter().flat_map(Rollout::doubts);
    run.findings
        .warnings
        .extend(doubts.map(|doubt| doubt.to_string()));
    run.findings.gate_trial = gate_trial::answers(operator, config, &run.snapshot);
    run
}

/// Whether newer content has waited for this action. A status in between would pass for the result
/// of that content.
fn has_successor(
    snapshot: &HeadSnapshot,
    action: &Action,
    desired: &Result<Desired, Problems>,
) -> bool {
    let ended = match action {
        Action::PublishCandidate => snapshot
            .active_rollout()
            .map(|active| (&active.proposal.hash, &active.inputs)),
        Action::Restore {
            reason: RestoreReason::Rejected(_),
            ..
        } => snapshot.head().map(|head| (&head.hash, &head.inputs)),
        _ => None,
    };
    ended
        .zip(desired.as_ref().ok())
        .is_some_and(|((hash, inputs), new)| !new.is_known_as(hash, inputs.as_ref()))
}

/// Whether the next run can do all that follows this action, as it would after a crash. Log and
/// status must have the revision before, so that a config that keeps changing is still reported.
fn can_defer(config: &DistributedConfig, snapshot: &HeadSnapshot, action: &Action) -> bool {
    let reported = config.status.as_ref().and_then(|status| status.revision);
    matches!(action, Action::Publish(_))
        && config.spec.workload.is_none()
        && snapshot.unarchived().is_none()
        && [snapshot.published(), reported] == [Some(snapshot.highest); 2]
}

/// Returns an error if a write could drop or contradict what a newer version has stored.
fn unsupported(config: &str, snapshot: &HeadSnapshot) -> Option<RunError> {
    let check = |name, head: &Head| {
        let unknown = head.unknown.clone()?;
        Some(RunError::Unsupported { name, unknown })
    };
    let of_head = match &snapshot.observed {
        ObservedHead::Owned(published) => check(names::head_name(config), &published.head),
        _ => None,
    };
    of_head.or_else(|| match &snapshot.candidate {
        ObservedCandidate::Owned { head, .. } => check(names::candidate_name(config), head),
        _ => None,
    })
}

/// Replaces the desired files by the published ones if these have the same values, but no hash of
/// their inputs: builds before ADR 024 wrote none. So the hash is added, and no file changes.
async fn with_published_files(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    desired: Result<Desired, Problems>,
) -> Result<Result<Desired, Problems>, RunError> {
    let (ObservedHead::Owned(published), Ok(new)) = (&snapshot.observed, &desired) else {
        return Ok(desired);
    };
    let head = &published.head;
    // Content that another cluster proposed has no hash either.
    if head.inputs.is_some() || head.hash == new.hash || config.spec.agreement.is_some() {
        return Ok(desired);
    }
    let stored = revisions::log::read(&operator.client, config, head.revision)
        .await
        .map_err(ReadError::Head)?
        .filter(|stored| stored.hash == head.hash)
        .filter(|stored| has_same_values(&config.spec.files, &stored.bundle, &new.bundle));
    let kept = stored.map(|stored| Desired::new(stored.bundle, new.inputs.clone()));
    Ok(kept.map_or(desired, Ok))
}

/// The problems of references to configs that the operator cannot read. They may exist, so they do
/// not count as missing, not even optional ones.
fn unknown_configs(
    operator: &Operator,
    config: &DistributedConfig,
    unknown: &BTreeSet<SourceRef>,
) -> Option<Problems> {
    let problems: Vec<Problem> = unknown
        .iter()
        .map(|target| {
            let namespace = &target.namespace;
            let is_withheld = operator.store.withheld(&key_of(target)).is_some();
            let reason = if is_withheld {
                format!("{target}: the operator does not read it; its condition Ready says why")
            } else if operator.serves(namespace) {
                format!("{target}: the configs of namespace {namespace} cannot be read; see /readyz of the operator")
            } else {
                format!("{target}: the operator does not serve namespace {namespace}; start it with --namespace {namespace} too")
            };
            let own = config.metadata.namespace.as_ref();
            let layer = config.spec.layers.iter().find(|layer| {
                let named = |r: &ConfigRef| r.name == target.name && r.namespace.as_ref().or(own) == Some(namespace);
                layer.config_ref.as_ref().is_some_and(named)
            });
            let kind = if is_withheld { ProblemKind::SourceInvalid } else { ProblemKind::SourceMissing };
            let problem = Problem::new(kind, reason);
            match layer {
                Some(layer) => problem.layer(&layer.name),
                None => problem,
            }
        })
        .collect();
    (!problems.is_empty()).then_some(Problems(problems))
}

/// How the decision ends a trial: the metric's label, or `None`.
const fn rollout_end(decision: &Decision) -> Option<&'static str> {
    match (&decision.action, decision.rule) {
        (Action::Relist, _) => None,
        (
            Action::Restore {
                reason: RestoreReason::Rejected(_),
                ..
            },
            _,
        )
        | (_, Rule::CandidateFails | Rule::ReleaseHalted | Rule::CandidateTimesOut) => {
            Some("rolled_back")
        }
        (_, Rule::CandidateAccepted) => Some("accepted"),
        (
            _,
            Rule::CandidateSuperseded
            | Rule::CandidateUnwanted
            | Rule::RolloutOverruled
            | Rule::PublishedRevisionFails,
        ) => Some("superseded"),
        _ => None,
    }
}
