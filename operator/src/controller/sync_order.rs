//! Allows for the order in which deploy tools write. Argo CD prunes first, and then applies wave by
//! wave, and the Secret of an `ExternalSecret` appears after the workload that names it.

use std::time::Duration;

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, WorkloadRef};
use quorate_judge::{
    Key,
    decide::{ApplyOutcome, BlockReason},
    observed::{Template, TemplateKind},
    status::{LaterWave, wave_of},
};
use quorate_resolve::{ProblemKind, Problems};

use super::run::Run;
use crate::store::Store;

/// How long a source may be missing before the status says so.
const GRACE: Duration = Duration::from_secs(15);

/// Returns how much longer the status waits for a source that has just been deleted or named. The
/// pods keep what they have meanwhile.
pub(super) fn time_for_successor(
    store: &Store,
    config: &DistributedConfig,
    run: &Run,
) -> Option<Duration> {
    let is_awaited = lacks_only_sources(run) && has_newly_missing_source(config, run);
    let waited = store.awaits_successor(&Key::of(config), is_awaited)?;
    Some(GRACE.saturating_sub(waited)).filter(|left| !left.is_zero())
}

fn lacks_only_sources(run: &Run) -> bool {
    let problems = match (&run.outcome, &run.written) {
        (ApplyOutcome::Blocked(BlockReason::Invalid(problems)), _) => Some(problems),
        (_, Some(written)) => written.content.as_ref().err(),
        (_, None) => run.problems.as_ref(),
    };
    problems.is_some_and(|Problems(all)| all.iter().all(|of| of.kind == ProblemKind::SourceMissing))
}

/// Whether the status is about the config's spec and published revision, and does not yet say that
/// a source is missing.
fn has_newly_missing_source(config: &DistributedConfig, run: &Run) -> bool {
    let Some(status) = &config.status else {
        return false;
    };
    let is_reported =
        |name: &String| (status.observed_sources.get(name)).is_some_and(String::is_empty);
    let mut sources = run.snapshot.view.versions();
    status.observed_generation == config.metadata.generation
        && status.revision == run.snapshot.published()
        && sources.any(|(name, version)| version.is_empty() && !is_reported(&name))
}

/// The first reader of a config with a rollback that is in a later wave.
pub(super) fn later_wave(
    store: &Store,
    config: &DistributedConfig,
    run: &Run,
) -> Option<LaterWave> {
    run.snapshot.head()?.rollout_state.rolled_back.as_ref()?;
    let (name, own) = (config.name_any(), wave_of(config));
    let is_later = |_, _: &str, of: &Template| of.sync_wave > own && of.configs.contains(&name);
    let readers = store
        .select_templates(&Key::of(config).namespace, is_later)
        .ok()?;
    let ((TemplateKind::Workload(kind), name), template) = readers.into_iter().next()? else {
        return None;
    };
    Some(LaterWave {
        workload: WorkloadRef { kind, name },
        wave: template.sync_wave,
    })
}
