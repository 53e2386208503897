//! Decides whether a candidate is published, rolled back, taken to the next step, or waited for.
//!
//! [`evaluate`] covers candidates (Quorum and Canary), and [`bake`] revisions that are published.
//! A new strategy needs a file here and an arm in [`evaluate`] and [`begin`].
//!
//! `spec.suspend` pauses a rollout, because a candidate must not time out while nobody may act. A
//! pin or invalid rules end the rollout, because a candidate must not stay on pods that nobody
//! evaluates.

pub mod bake;
mod canary;
mod guests;
pub mod passed;
mod quorum;
pub(super) mod records;
mod selection;
mod steps;
mod successors;

use quorate_crds::{
    ActiveRollout, ContentRef, Cure, JobRun, LostCanaries, OnChange, Rollout, RolloutMode,
    Strategy,
    head::{Head, hex},
};
use sha2::{Digest, Sha256};

use self::selection::Choice;
use super::{
    facts::{Progress, RolloutInputs, Times, Verdict},
    verdict::offers,
};

pub use steps::{findings_of_step, rules_of_step};

/// How many candidates in a row newer content replaces, unless `onChange` says otherwise.
pub const MAX_SUPERSEDED: i64 = 3;

/// The decision about a candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutOutcome {
    /// Wait for pods, gates or the bake time.
    Wait,
    /// Change the rollout state: begin the next step, pause or resume.
    Update(ActiveRollout),
    /// Go on with successors for canary pods whose nodes do not answer.
    Replace(ActiveRollout, LostCanaries),
    /// End the bake time of this step, since the candidate cures failing pods.
    Cure(Cure),
    /// Publish the candidate.
    Accept,
    /// Roll the candidate back, since pods or gates rejected it or a user aborted it.
    RollBack(Verdict),
    /// Roll the candidate back, since it exceeded the deadline.
    TimeOut(String),
}

/// The outcome and the progress of a candidate.
pub type Evaluation = (RolloutOutcome, Progress);

/// Evaluates the active rollout.
#[must_use]
pub fn evaluate(
    (rollout, head): (&Rollout, &Head),
    active: &ActiveRollout,
    inputs: &RolloutInputs,
) -> Evaluation {
    let revision = active.proposal.revision;
    // The clock stands still during a pause.
    let at_pause = active.paused.then(|| RolloutInputs {
        now: active.since,
        ..inputs.clone()
    });
    let at_pause = at_pause.as_ref().unwrap_or(inputs);
    let (outcome, mut progress) = match active.mode {
        RolloutMode::Vote => quorum::evaluate(rollout, active, at_pause),
        RolloutMode::CanaryStep { .. } | RolloutMode::CanaryPods { .. } => {
            canary::evaluate((rollout, head), active, at_pause)
        }
    };
    if inputs.control.abort == Some(revision) {
        return (RolloutOutcome::RollBack(Verdict::aborted()), progress);
    }
    if inputs.control.force_promote == Some(revision) {
        return (RolloutOutcome::Accept, progress);
    }
    // The canary pods keep the candidate during a pause, so a rollback does not wait for the end of
    // the pause. Every other outcome does.
    if matches!(outcome, RolloutOutcome::RollBack(_)) {
        return (outcome, progress);
    }
    if active.since.as_second() > inputs.now.as_second() + Times::CLOCK_SKEW {
        // The clock was set back, and the step would last too long. So its time begins anew.
        return (
            RolloutOutcome::Update(ActiveRollout {
                since: inputs.now,
                ..active.clone()
            }),
            progress,
        );
    }
    if inputs.control.paused != active.paused {
        // The duration of a pause must not count, so a resumed step begins its time anew.
        let since = if active.paused {
            inputs.now
        } else {
            active.since
        };
        let next = ActiveRollout {
            paused: inputs.control.paused,
            since,
            ..active.clone()
        };
        return (RolloutOutcome::Update(next), progress);
    }
    if active.paused {
        progress.message = format!("paused; {}", progress.message);
        progress.recheck_after = None;
        progress.gates_due.clear();
        return (RolloutOutcome::Wait, progress);
    }
    let choice = Choice {
        head,
        proposal: &active.proposal,
        inputs,
    };
    if choice.awaits_turn(active) {
        return (outcome, progress);
    }
    if inputs.has_no_pod_for_steps() && !has_failed_job(head, active) {
        return (RolloutOutcome::Accept, progress);
    }
    if inputs.is_for_restarts() && inputs.pods.staying_fixed().next().is_some() {
        return (
            for_restarts((rollout, head), active, outcome, inputs),
            progress,
        );
    }
    (outcome, progress)
}

/// Whether a Job has failed with the candidate. Its pod is gone, but what it has shown still
/// counts.
fn has_failed_job(head: &Head, active: &ActiveRollout) -> bool {
    let mut jobs = head.rollout_state.health.jobs.values();
    jobs.any(|job| job.change == active.proposal.hash && job.run == JobRun::FailedWithChange)
}

/// How many candidates newer content has replaced since the last publication, before this one.
#[must_use]
pub fn superseded_before(head: &Head, revision: i64) -> i64 {
    let follows_one = head.rollout_state.superseded == Some(revision - 1);
    if follows_one {
        revision - head.revision - 1
    } else {
        0
    }
}

/// Whether newer content waits for the end of this rollout. By default it does once changes come
/// faster than rollouts end, but not for a step that is stuck, since it may be the correction.
#[must_use]
pub fn finishes_first(
    (rollout, head): (&Rollout, &Head),
    active: &ActiveRollout,
    inputs: &RolloutInputs,
) -> bool {
    if let Some(choice) = rollout.on_change {
        return choice == OnChange::Finish;
    }
    let needs_person = active.paused || rollout.steps.iter().any(|step| step.pause.is_some());
    let is_on_time = || {
        let bake = steps::bake_time((rollout, head), active, inputs);
        inputs.seen_since(active.since) < bake + Times::REPORT_TIMEOUT
    };
    superseded_before(head, active.proposal.revision) >= MAX_SUPERSEDED
        && !needs_person
        && is_on_time()
}

/// Pods with fixed content cannot run a candidate. So the candidate is published, and their
/// restarts try it under the same gates. Only pause steps come before the publication.
fn for_restarts(
    (rollout, head): (&Rollout, &Head),
    active: &ActiveRollout,
    outcome: RolloutOutcome,
    inputs: &RolloutInputs,
) -> RolloutOutcome {
    let current = active.mode.step().unwrap_or_default();
    let mut rest = rollout.steps.iter().enumerate().skip(current);
    match rest.find(|(_, step)| step.pause.is_some()) {
        None => RolloutOutcome::Accept,
        Some((index, _)) if index == current => outcome,
        Some(pause) => RolloutOutcome::Update(ActiveRollout {
            mode: Choice {
                head,
                proposal: &active.proposal,
                inputs,
            }
            .extend(active.mode.clone(), pause),
            since: inputs.now,
            ..active.clone()
        }),
    }
}

/// The first state of a candidate's rollout, or `None` for a strategy without candidates.
#[must_use]
pub fn begin(
    (rollout, head): (&Rollout, &Head),
    proposal: ContentRef,
    inputs: &RolloutInputs,
) -> Option<ActiveRollout> {
    let is_offer = offers::running(head, &proposal.hash).is_some();
    let mode = match rollout.strategy {
        Strategy::Immediate if !is_offer => return None,
        Strategy::Quorum if !is_offer => RolloutMode::Vote,
        Strategy::Immediate | Strategy::Quorum | Strategy::Canary => {
            let choice = Choice {
                head,
                proposal: &proposal,
                inputs,
            };
            let nobody = selection::nobody(rollout, inputs);
            if inputs.sharing.holds() || choice.awaits_release(inputs.now) {
                nobody
            } else {
                choice.first_pods(nobody, (0, &*rules_of_step(rollout, 0)?))
            }
        }
    };
    Some(ActiveRollout {
        proposal,
        mode,
        // The operator before this one must recognize the plan after a downgrade.
        plan: if inputs.defaults.was_always_judged {
            plan(rollout)
        } else {
            plan(&with_own_gates(rollout))
        },
        since: inputs.now,
        inputs: None,
        paused: inputs.control.paused,
    })
}

fn with_own_gates(rollout: &Rollout) -> Rollout {
    Rollout {
        gates: rollout.own_gates().cloned().collect(),
        ..rollout.clone()
    }
}

/// Whether a rollout with this plan runs under these rules. A plan may leave out the health gate
/// that every config gets.
#[must_use]
pub fn is_plan_of(recorded: &str, rollout: &Rollout) -> bool {
    let is_of =
        |rules: &Rollout| recorded == plan(rules) || recorded == quorate_crds::compat::plan(rules);
    is_of(rollout) || is_of(&with_own_gates(rollout))
}

/// A hash that identifies the rules of a rollout.
#[must_use]
pub fn plan(rollout: &Rollout) -> String {
    // Strings and numbers: serializing them cannot fail.
    let text = serde_json::to_vec(rollout).unwrap_or_default();
    hex(&Sha256::digest(text))[..16].to_owned()
}
