//! Lets an `undo` of shared defaults skip the trials of the configs that read them.
//!
//! A harmful default that no probe shows may have reached production. Its undo would wait in each
//! stage for a trial of content that has passed there before. So each config consults its own
//! history, and publishes such content at once. The content becomes an ordinary revision, which is
//! still rolled back if pods fail.

use quorate_crds::{DistributedConfigSpec, head::Head};

use super::good::good_revisions;
use crate::{
    decide::facts::{Desired, RolloutInputs, Undo, proofs, rollout_of},
    observed::{Log, LogEntry, Pod, SourceSnapshot},
};

/// Content skips its trial only if it was replaced at most this many seconds ago. The systems
/// around the pods change, so an older success says too little.
const LONGEST_ABSENCE: u64 = 24 * 3600;

/// The latest undo among the configs whose files are read. A file with values of Secrets does not
/// count, because it may bring back a password that was revoked.
#[must_use]
pub fn among(sources: &SourceSnapshot) -> Option<Undo> {
    let mut latest = None;
    for (reference, file) in &sources.content.shared {
        let head = &sources.publications.get(&reference.config)?.content.head;
        if head.rollout_state.health.undo == Some(head.revision) {
            file.as_ref().ok().filter(|file| !file.is_secret)?;
            latest = latest.max(Some(head.decided_at));
        }
    }
    latest.map(|at| Undo {
        at,
        alike: Vec::new(),
    })
}

/// Whether the desired content comes from an undo, and has passed its trial in this config before.
#[must_use]
pub fn skips_trial(
    spec: &DistributedConfigSpec,
    desired: &Desired,
    (head, log): (&Head, &Log),
    inputs: &RolloutInputs,
) -> bool {
    let (Some(undo), Some(passed)) = (&desired.undo, head.last_passed()) else {
        return false;
    };
    let needs_approval = rollout_of(spec)
        .steps
        .iter()
        .any(|step| step.pause.is_some());
    if needs_approval || head.rollout_state.rejected(&desired.hash).is_some() {
        return false;
    }
    let is_alike =
        |entry: &LogEntry| entry.hash == desired.hash || undo.alike.contains(&entry.hash);
    let Some((&revision, _)) = log.iter().rfind(|(_, entry)| is_alike(entry)) else {
        return false;
    };
    let Some((_, successor)) = log.range(revision + 1..).next() else {
        return false;
    };
    // The newest revision that has passed may have failed afterwards, so the revision must also be
    // among the good revisions.
    let has_passed = revision <= passed
        && (head.last_good)
            .is_some_and(|newest| good_revisions(newest, log).any(|good| good == revision));
    let was_undone = successor.restored.is_some()
        || log
            .range(..revision)
            .any(|(_, earlier)| earlier.hash == successor.hash);
    // An undo from before the content was replaced cannot be what brings the content back now, so
    // such an undo skips no trial.
    let is_its_undo = successor.time <= undo.at;
    let has_run_it = |pod: &Pod| {
        let is_older = |pod: &Pod| pod.health.created_at < successor.time.as_second();
        let is_same_spec =
            |other: &&Pod| pod.health.code.is_some() && other.health.code == pod.health.code;
        is_older(pod)
            || inputs.pods.followers().filter(is_same_spec).any(is_older)
            || proofs::starts(head, pod.health.code.as_deref())
                .any(|known| known.revision <= revision)
    };
    has_passed
        && !was_undone
        && is_its_undo
        && inputs.seconds_since(successor.time) <= LONGEST_ABSENCE
        && !inputs.pods.has_fixed()
        && inputs.pods.staying_followers().all(has_run_it)
}
