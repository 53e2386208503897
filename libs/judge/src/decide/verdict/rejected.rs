//! Describes a rollback for its record, and finds the earlier rollbacks that count again.
//!
//! A verdict is about one content with one pod spec. So a protected workload's new pod spec tries
//! rejected content anew, and the result of that try says nothing about the earlier pod spec.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::{
    ContentStanding as Standing, Doubt, LogVerdict, PodSet, Proof, RejectedContent, ReplicaState,
    ReturnReason, RollbackCause, RolledBack, Rollout, RolloutState, head::Head, pod_id,
};

use super::{good::with_proof, implied_gates::has_failed_for_refusals};
use crate::{
    decide::{
        facts::{DecisionInput, Desired, RolloutInputs, Times, Verdict, proofs},
        pods::{
            Exposure, Finding, Victims,
            stage::{is_at_work, running_for},
        },
        rejected_changes::{Comeback, Occasion, RejectedChanges},
    },
    observed::{Pod, ReplicaReport},
};

/// The most characters of each reason.
const MAX_REASON: usize = 300;

/// The most affected pods that the published Secret names.
const MAX_VICTIMS: usize = 1000;

/// A rollback, with what the pods have said of its content.
pub struct Rollback<'a> {
    /// The config's rules.
    pub rollout: &'a Rollout,
    /// What the pods have said.
    pub finding: &'a Finding<'a>,
    /// The pods and the time.
    pub inputs: &'a RolloutInputs,
    /// Why the content is rolled back.
    pub cause: RollbackCause,
    /// Another good revision that could have been restored.
    pub alternative: Option<i64>,
    /// Whether the config has an independent source, whose refused values are offered again.
    pub makes_offers: bool,
}

impl Rollback<'_> {
    /// Records the rollback in the state that follows it.
    pub fn record(&self, state: &mut RolloutState, rollback: RolledBack) {
        let heeds_health = self.inputs.defaults.heeds_health(rollback.revision);
        let returned = state.rejected(&rollback.hash);
        let returned = returned.filter(|before| before.standing.has_returned());
        let (retries, excuses) = returned.map_or((0, 0), |before| (before.retries, before.excuses));
        // A try that new pods have earned begins with its counts at zero. Older versions of the
        // operator have not counted tries, and have recorded neither a pod spec nor a reason.
        let is_uncounted =
            returned.is_some_and(|before| before.code.is_none()) && state.health.returned.is_none();
        let has_had_second_try = retries > 0 || excuses > 0 || is_uncounted;
        let offered_since = returned.and_then(|before| before.offered_since);
        let doubt = self.doubt(&rollback.hash);
        let standing = self.standing(has_had_second_try, doubt);
        let failed = self.finding.failed().map(|failed| failed.pod);
        let mut objectors = failed.chain(self.refusals(&rollback.hash).map(|(pod, _)| pod));
        let refused_by = objectors
            .next()
            .filter(|_| self.makes_offers)
            .map(|pod| pod_id(&pod.uid));
        drop(objectors);
        let pause = self.inputs.times.retry_pause(retries);
        let has_passed = state.proven.iter().any(|proof| proof.hash == rollback.hash);
        let pause = pause.filter(|_| self.may_retry(has_passed, excuses > 0));
        let new = RejectedContent {
            rollback: RolledBack {
                reason: rollback.reason.chars().take(MAX_REASON).collect(),
                ..rollback.clone()
            },
            standing,
            alternative: self.alternative.filter(|_| standing != Standing::Final),
            cause: Some(self.cause),
            code: self.inputs.code().cloned(),
            retry_at: pause
                .and_then(|pause| Timestamp::from_second(rollback.at.as_second() + pause).ok()),
            retries,
            excuses,
            doubt,
            offered_since,
            refused_by,
            judges: self.judges(&rollback.hash),
            refuses_requests: self.cause == RollbackCause::Gate
                && has_failed_for_refusals(self.inputs),
            logs: self.log_verdict(state),
        };
        let health = &mut state.health;
        health.starts.retain(|known| known.hash != rollback.hash);

        health.withdrawn_at = self
            .is_shared()
            .then_some(rollback.at)
            .or(health.withdrawn_at);
        health.victims = self.victims(&rollback.hash).filter(|_| heeds_health);
        health.interrupted = None;
        RejectedChanges::of(state).reject(rollback, new);
    }

    /// What the logs have shown, if they have given the verdict. A halted release is rolled back
    /// later, perhaps by an operator that has not read them.
    fn log_verdict(&self, state: &RolloutState) -> Option<LogVerdict> {
        if self.cause != RollbackCause::Gate {
            return None;
        }
        let mut halts = state.health.stall.iter();
        let has_halted = halts.any(|stall| stall.gates.contains(Rollout::LOG_GATE));
        (self.inputs.logs.verdict()).or_else(|| has_halted.then(LogVerdict::default))
    }

    /// The pod specs of the pods that have refused the content or failed with it. If the verdict
    /// came only from a gate or a deadline, the pod specs of all pods that had the content.
    fn judges(&self, hash: &str) -> BTreeSet<String> {
        let refused = self.refusals(hash).map(|(pod, _)| pod);
        let mut pods: Vec<_> = refused
            .chain(self.finding.failed().map(|of| of.pod))
            .collect();
        if pods.is_empty() {
            pods.extend(self.finding.exposed().into_iter().map(|(pod, _)| pod));
        }
        let templates = pods.iter().filter_map(|pod| pod.health.template.as_ref());
        templates
            .map(|of| of.spec.clone())
            .take(MAX_VICTIMS)
            .collect()
    }

    /// Whether the pods without the content have failed too, whichever gate was the first to tell.
    fn is_shared(&self) -> bool {
        self.cause == RollbackCause::SharedOutage
            || (self.finding.blame().is_none() && self.finding.shared_failure().is_some())
    }

    /// The pods whose check or reload hook has refused the content with this hash.
    fn refusals(&self, hash: &str) -> impl Iterator<Item = (&Pod, &ReplicaReport)> {
        self.inputs.judging().filter(move |(_, report)| {
            report.state == ReplicaState::Rejected && report.hash.as_deref() == Some(hash)
        })
    }

    /// The refusing pods whose hook refuses the old files too, so that they may still run the new
    /// files.
    fn stuck_pods(&self, hash: &str) -> impl Iterator<Item = &Pod> {
        let stuck = self
            .refusals(hash)
            .filter(|(_, report)| report.reload.has_hook_worked);
        stuck.map(|(pod, _)| pod)
    }

    fn doubt(&self, hash: &str) -> Option<Doubt> {
        let has_recovered = |failed: Exposure<'_>| {
            failed.pod.ready
                && failed.pod.health.origin.is_none()
                && failed.incidents().count() == 1
        };
        if self.cause == RollbackCause::Aborted {
            None
        } else if self.stuck_pods(hash).next().is_some() {
            Some(Doubt::OldFilesRefused)
        } else if !self.is_shared() && self.finding.has_crashed_in_outage(&self.inputs.sight) {
            Some(Doubt::ApiServerDown)
        } else if self.finding.has_only_old_failures() {
            Some(Doubt::BrokenBefore)
        } else if self.cause == RollbackCause::Unready && self.finding.failed().all(has_recovered) {
            Some(Doubt::RecoveredWithIt)
        } else {
            None
        }
    }

    fn standing(&self, has_had_second_try: bool, doubt: Option<Doubt>) -> Standing {
        let has_failures = self.finding.has_failures() || doubt.is_some();
        if has_had_second_try || self.cause == RollbackCause::Aborted {
            Standing::Final
        } else if self.is_shared() || doubt == Some(Doubt::ApiServerDown) {
            Standing::Withdrawn
        } else if has_failures || self.finding.cannot_start() {
            Standing::Blamed
        } else {
            Standing::Final
        }
    }

    /// Whether another try costs little: the pods have failed soon after a start, and other pods of
    /// their workloads have kept serving. Content that has passed its bake time, or was retried
    /// because the old content fails too, may have met an outage of all pods that is just ending.
    /// For such content it is enough that the workload can spare one pod.
    fn may_retry(&self, has_passed: bool, was_excused: bool) -> bool {
        let inputs = self.inputs;
        let has_serving_peer = |pod: &Pod| {
            let mut others = inputs.pods.staying_fixed().map(|row| &row.pod);
            others.any(|other| is_at_work(other) && other.health.workload == pod.health.workload)
        };
        let deadline = self.rollout.progress_deadline().seconds().cast_signed();
        let has_failed_soon = |pod: &Pod| pod.health.crashes() > 0 || running_for(pod) < deadline;
        let has_only_failed_starts = |pod: &Pod| {
            let mut crashes = pod.health.ends().filter(|end| end.is_crash());
            crashes.all(|crash| crash.run_time() < Some(Times::GRACE))
        };
        let failed = || self.finding.failed().map(|exposure| exposure.pod);
        let are_starts = match self.cause {
            RollbackCause::NeverWorked => true,
            RollbackCause::Crashed => has_passed && failed().all(has_only_failed_starts),
            _ => false,
        };
        let is_in_doubt = (has_passed || was_excused) && inputs.can_spare_a_pod() == Some(true);
        are_starts
            && !inputs.pods.has_followers()
            && self.finding.has_failures()
            && failed().all(|pod| (is_in_doubt || has_serving_peer(pod)) && has_failed_soon(pod))
    }

    /// The pods that this rollback affects, with the pods that are still down from the last one.
    fn victims(&self, hash: &str) -> Option<PodSet> {
        let reloads = |pod: &Pod| {
            let report = self.inputs.replicas.get(&pod.uid);
            report.is_some_and(|report| report.reload.error.is_none())
        };
        let exposed = self.finding.exposed().into_iter();
        let exposed = exposed.filter(|(pod, is_troubled)| *is_troubled || reloads(pod));
        let earlier = Victims::of(self.inputs).into_iter().flat_map(Victims::down);
        let away = self.inputs.pods.away().filter(|pod| {
            let report = self.inputs.replicas.get(&pod.uid);
            report.is_some_and(|report| report.hash.as_deref() == Some(hash))
        });
        let all = earlier
            .chain(away)
            .chain(self.stuck_pods(hash))
            .chain(exposed.map(|(pod, _)| pod));
        let all = all.filter(|pod| pod.health.origin.is_none());
        let set = PodSet {
            at: self.inputs.now,
            pods: all.take(MAX_VICTIMS).map(|pod| pod_id(&pod.uid)).collect(),
        };
        (!set.pods.is_empty()).then_some(set)
    }
}

/// The good revision to restore next, if pods fail on the restored one too.
#[must_use]
pub fn alternative(head: &Head) -> Option<i64> {
    let state = &head.rollout_state;
    head.restored?;
    state
        .rejected(&state.rolled_back.as_ref()?.hash)?
        .alternative
}

/// Records that the alternative is restored, and restarts the affected pods' time to recover.
pub fn record_alternative(state: &mut RolloutState, now: Timestamp) {
    RejectedChanges::of(state).use_up_alternatives();
    if let Some(victims) = &mut state.health.victims {
        victims.at = now;
    }
}

/// The earlier rollbacks whose content is not proposed again by itself.
pub fn remembered(head: &Head, times: Times, now: Timestamp) -> impl Iterator<Item = &RolledBack> {
    let all = head.rollout_state.health.rejected.iter();
    all.filter(|rejected| !rejected.standing.has_returned())
        .map(|rejected| &rejected.rollback)
        .filter(move |rollback| now.as_second() - rollback.at.as_second() < times.memory())
}

/// The state in which an earlier rollback counts again, since its content is desired again.
#[must_use]
pub fn recall(head: &Head, desired: &Desired, inputs: &RolloutInputs) -> Option<RolloutState> {
    let is_desired =
        |rollback: &&RolledBack| desired.is_known_as(&rollback.hash, rollback.inputs.as_ref());
    let state = &head.rollout_state;
    if state.rolled_back.iter().any(|last| is_desired(&last)) {
        return None;
    }
    let earlier = remembered(head, inputs.times, inputs.now).find(is_desired)?;
    let mut next = state.clone();
    RejectedChanges::of(&mut next).reject_again(earlier);
    Some(next)
}

/// The state in which a new pod spec tries the rejected content of its sources, because the content
/// may be written for that pod spec. This happens before the first new pod exists, so that neither
/// a verdict nor a retry of the old pod spec applies to the new template.
///
/// The release has not changed the content. So the new pod spec inherits the record of a successful
/// start on the last good content, and may be rolled back to that content.
#[must_use]
pub fn try_with_new_code(context: &DecisionInput<'_>, head: &Head) -> Option<RolloutState> {
    let (state, workload) = (&head.rollout_state, context.inputs.workload.as_ref()?);
    let (code, desired) = (&workload.template.code, context.desired.as_ref().ok()?);
    let (rejected, good) = match &state.rolled_back {
        Some(rollback) => (rollback, &head.hash),
        None => (
            &on_trial(head)
                .filter(|trial| trial.code.as_ref() != Some(code))?
                .rollback,
            &context.log.get(&head.last_good?)?.hash,
        ),
    };
    let current = workload.current().and_then(|version| version.hash());
    let has_that_content = desired.is_known_as(&rejected.hash, rejected.inputs.as_ref())
        && current.is_none_or(|current| *current == rejected.hash);
    if !has_that_content {
        return None;
    }
    let mut next = state.clone();
    let comeback = Comeback::on(
        Occasion::PodSpec(code),
        ReturnReason::NewPodSpec,
        context.inputs,
    );
    let has_returned = RejectedChanges::of(&mut next).bring_back(rejected, comeback);
    let inherited = proofs::with_any_code(head, good).map(|proof| Proof {
        code: code.clone(),
        ..proof.clone()
    });
    has_returned.then(|| with_proof(&next, inherited))
}

/// The record of the published content, if the content has returned from a rollback and has not
/// worked yet.
fn on_trial(head: &Head) -> Option<&RejectedContent> {
    let rejected = head.rollout_state.rejected(&head.hash)?;
    let is_unproven = proofs::with_any_code(head, &head.hash).is_none();
    (rejected.standing.has_returned() && is_unproven).then_some(rejected)
}

/// Rejected content may have returned for a new pod spec. If that pod spec is gone before the
/// content has worked, the earlier verdict holds again.
pub(super) fn verdict_for_other_code(head: &Head, inputs: &RolloutInputs) -> Option<Verdict> {
    let rejected = on_trial(head)?;
    (rejected.code.as_ref()? != inputs.code()?).then(|| Verdict {
        cause: RollbackCause::Rejected,
        reason: format!(
            "it was tried again for a release that is gone, and has never worked: {}",
            rejected.rollback.reason
        ),
    })
}
