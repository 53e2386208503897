//! Describes a rollback for the list of rejections.
//!
//! A verdict is about one content with one pod spec. So a protected workload's new pod spec tries
//! rejected content anew, and the result of that try says nothing about the earlier pod spec.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::{
    FurtherTry, LogVerdict, Outage, PodSet, Proof, Rejection, ReplicaState, RollbackCause,
    RolledBack, Rollout, RolloutState, head::Head, pod_id,
};

use super::{Case, implied_gates::has_failed_for_refusals, offers, returns};
use crate::{
    decide::{
        facts::{DecisionInput, RolloutInputs, Times, Verdict, proofs},
        pods::{
            Exposure, Finding, Victims,
            stage::{is_at_work, running_for},
        },
        rejections::{Facts, Failure, Rejections, next_try, pause_after},
    },
    observed::{
        Pod, ReplicaReport, Succession,
        health::{ExitCause, Incident},
    },
};

/// The most characters of each reason.
const MAX_REASON: usize = 1000;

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
    /// Whether the content had passed its trial.
    pub has_passed: bool,
    /// Whether it was published, so that no pod with a sidecar lacked it.
    pub is_published: bool,
}

impl Rollback<'_> {
    /// Records the rollback in the state that follows it.
    pub fn record(&self, state: &mut RolloutState, rollback: &RolledBack) {
        let heeds_health = self.inputs.defaults.heeds_health(rollback.revision);
        let mut new = self.describe(state, rollback);
        let earlier = state.rejected(&rollback.hash).filter(|of| !of.stands());
        if let Some(earlier) = earlier {
            (new.tries, new.excuses) = (earlier.tries, earlier.excuses);
            new.first_at = Some(earlier.since());
            new.last_try = earlier.last_try.map(|last| FurtherTry {
                after: last.after.min(rollback.revision - 1),
                ..last
            });
        }
        let has_failed_pods = self.finding.has_failures() || new.outage.is_some();
        if new.is_first_failure() && !new.is_aborted() && has_failed_pods {
            new.alternative = self.alternative;
        }
        new.has_spare_pod = self.has_spare_pod(&new);
        new.retry_at = pause_after(&new, self.failure(&new), self.inputs.times);

        let health = &mut state.health;
        health.starts.retain(|known| known.hash != rollback.hash);
        health.withdrawn_at = self
            .is_shared()
            .then_some(rollback.at)
            .or(health.withdrawn_at);
        health.victims = self.victims(&rollback.hash).filter(|_| heeds_health);
        health.interrupted = None;
        Rejections::of(state).reject(new);
    }

    fn describe(&self, state: &RolloutState, rollback: &RolledBack) -> Rejection {
        let failed = self.finding.failed().map(|failed| failed.pod);
        let mut objectors = failed.chain(self.refusals(&rollback.hash).map(|(pod, _)| pod));
        let objector = objectors.next().filter(|pod| pod.health.origin.is_none());
        let shortened = RolledBack {
            reason: rollback.reason.chars().take(MAX_REASON).collect(),
            ..rollback.clone()
        };
        Rejection {
            pod_specs: match self.inputs.code() {
                Some(code) => [code.clone()].into(),
                None => self.judges(&rollback.hash),
            },
            outage: self.outage(&rollback.hash),
            failed_after: self.time_until_joint_failure(),
            refused_by: objector.map(|pod| pod_id(&pod.uid)),
            refuses_requests: self.cause == RollbackCause::Gate
                && has_failed_for_refusals(self.inputs),
            logs: self.log_verdict(state),
            ..Rejection::new(shortened, self.cause)
        }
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

    fn outage(&self, hash: &str) -> Option<Outage> {
        let has_recovered = |failed: Exposure<'_>| {
            failed.pod.ready
                && failed.pod.health.origin.is_none()
                && failed.incidents().count() == 1
        };
        if matches!(
            self.cause,
            RollbackCause::Aborted | RollbackCause::Elsewhere
        ) {
            None
        } else if self.is_shared() {
            Some(Outage::OldPods)
        } else if self.stuck_pods(hash).next().is_some() {
            Some(Outage::Hook)
        } else if self.finding.has_crashed_in_outage(&self.inputs.sight) {
            Some(Outage::ApiServer)
        } else if self.finding.has_only_old_failures() {
            Some(Outage::OldFiles)
        } else if self.cause == RollbackCause::Unready && self.finding.failed().all(has_recovered) {
            Some(Outage::Ended)
        } else {
            None
        }
    }

    /// The seconds for which the pods had the content, if they have then failed together as in an
    /// outage, and no pod without it could show one. Before the content has passed, only a loss of
    /// readiness leaves that much doubt.
    fn time_until_joint_failure(&self) -> Option<u64> {
        let may_be_outage = match self.cause {
            RollbackCause::Unready => self.has_passed || self.inputs.pods.has_followers(),
            RollbackCause::Crashed => self.has_passed,
            _ => false,
        };
        let exposed = self.finding.exposed();
        let troubled = exposed.iter().filter(|(_, is_troubled)| *is_troubled);
        if !self.is_published || !may_be_outage || troubled.count() * 2 <= exposed.len() {
            return None;
        }
        let lately = self.inputs.now.as_second() - Times::LOOKBACK;
        let (mut times, mut longest) = (BTreeSet::new(), 0);
        for failed in self.finding.failed() {
            let health = &failed.pod.health;
            let is_failure = |incident: &&Incident| {
                let is_lasting = incident.until.is_none() || incident.from >= lately;
                let has_worked = health.start.ready.is_some_and(|of| of.at <= incident.from);
                is_lasting && has_worked && !incident.is_finish()
            };
            if health.ends().any(has_hit_its_limit) {
                return None;
            }
            let failures = failed.incidents().filter(is_failure);
            let began = failures.map(|incident| incident.from).min()?;
            times.insert(began);
            longest = longest.max(began - failed.since.max(health.created_at));
        }
        let spread = times.last()? - times.first()?;
        (spread <= Times::OUTAGE_SPREAD).then(|| (longest + Times::GRACE).cast_unsigned())
    }

    /// Whether each pod that has failed has a peer that works.
    fn have_serving_peers(&self) -> bool {
        self.finding.failed().all(|failed| {
            let mut others = self.inputs.pods.staying_fixed().map(|row| &row.pod);
            others.any(|of| is_at_work(of) && of.health.workload == failed.pod.health.workload)
        })
    }

    /// Whether one pod could try the content again while another serves. Content that has passed,
    /// or that has returned because the old content fails too, may have met an outage of all pods
    /// that is just ending. It is then enough that the workload can spare one pod.
    fn has_spare_pod(&self, new: &Rejection) -> bool {
        let inputs = self.inputs;
        if inputs.pods.has_followers() {
            return inputs.pods.staying_followers().count() > 1
                || offers::leaves_the_pod_serving(new);
        }
        let may_end_outage = self.has_passed || new.excuses > 0 || !self.finding.has_failures();
        if may_end_outage && inputs.can_spare_a_pod() == Some(true) {
            return true;
        }
        self.finding.has_failures() && self.have_serving_peers()
    }

    /// How the pods have failed. A controller stops by itself at a pod that cannot start, but only
    /// the wait holds it at one that works for a while. A parallel StatefulSet ignores that wait
    /// before Kubernetes 1.34.
    fn failure(&self, new: &Rejection) -> Failure {
        let inputs = self.inputs;
        let deadline = self.rollout.progress_deadline().seconds().cast_signed();
        let has_failed_soon = |pod: &Pod| pod.health.crashes() > 0 || running_for(pod) < deadline;
        let has_only_failed_starts = |pod: &Pod| {
            let mut crashes = pod.health.ends().filter(|end| end.is_crash());
            crashes.all(|crash| crash.run_time() < Some(Times::GRACE))
        };
        let failed = || self.finding.failed().map(|exposure| exposure.pod);
        let are_starts = match self.cause {
            RollbackCause::NeverWorked => true,
            RollbackCause::Crashed => self.has_passed && failed().all(has_only_failed_starts),
            _ => false,
        };
        let can_wait = (inputs.workload.as_deref())
            .is_some_and(|of| of.can_wait() && of.state.succession != Succession::Parallel);
        let wait = inputs.workload.as_ref().and_then(|workload| workload.wait);
        let can_outwait =
            |seconds: u64| wait.is_some_and(|of| of.longest_trial() >= seconds.cast_signed());
        let is_canary = !self.has_passed
            && matches!(self.cause, RollbackCause::Crashed | RollbackCause::Unready)
            && !failed().any(|pod| pod.health.ends().any(has_hit_its_limit));
        if !self.finding.has_failures() {
            Failure::Other
        } else if inputs.pods.has_followers() {
            new.failed_after.map_or(Failure::Other, |_| Failure::AtWork)
        } else if are_starts && failed().all(has_failed_soon) {
            Failure::AtStart
        } else if can_wait && (is_canary || new.failed_after.is_some_and(can_outwait)) {
            Failure::AtWork
        } else {
            Failure::Other
        }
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

/// Whether a container has ended at a limit of its own, which no outage explains.
fn has_hit_its_limit(end: &Incident) -> bool {
    let mut exits = end.exit.iter();
    exits.any(|exit| matches!(exit.cause, ExitCause::OutOfMemory | ExitCause::Eviction))
}

/// The good revision to restore next, if pods fail on the restored one too.
#[must_use]
pub fn alternative(head: &Head) -> Option<i64> {
    head.restored?;
    head.rollout_state.standing_rejection()?.alternative
}

/// Records that the alternative is restored, and restarts the affected pods' time to recover.
pub fn record_alternative(state: &mut RolloutState, now: Timestamp) {
    Rejections::of(state).use_up_alternatives();
    if let Some(victims) = &mut state.health.victims {
        victims.at = now;
    }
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
    let (rejection, rollback, good) = if let Some(rollback) = &state.rolled_back {
        (state.rejection_of(rollback)?, rollback, &head.hash)
    } else {
        let tried = on_trial(head).filter(|tried| !tried.pod_specs.contains(code))?;
        let good = context.log.get(&head.last_good?)?;
        (tried, &tried.rollback, &good.hash)
    };
    let current = workload.current().and_then(|version| version.hash());
    let has_that_content = desired.is_known_as(&rollback.hash, rollback.inputs.as_ref())
        && current.is_none_or(|current| *current == rollback.hash);
    let facts = Facts {
        has_new_protected_spec: has_that_content && proofs::of_code(head, code).is_none(),
        ..Facts::NONE
    };
    let reason = next_try(rejection, &facts)?;
    let mut change = returns::everything(&Case::new(context, head), desired, rejection);
    change.rollback.hash.clone_from(&rollback.hash);
    let mut next = state.clone();
    Rejections::of(&mut next).try_again(change, reason, context.inputs);
    let inherited = proofs::with_any_code(head, good).map(|proof| Proof {
        code: code.clone(),
        ..proof.clone()
    });
    Some(proofs::with(&next, inherited))
}

/// The record of the published content, if the content has returned from a rollback and has not
/// worked yet.
fn on_trial(head: &Head) -> Option<&Rejection> {
    let rejected = head.rollout_state.rejected(&head.hash)?;
    let is_unproven = proofs::with_any_code(head, &head.hash).is_none();
    (!rejected.stands() && is_unproven).then_some(rejected)
}

/// Rejected content may have returned for a new pod spec. If that pod spec is gone before the
/// content has worked, the earlier verdict holds again.
pub(super) fn verdict_for_other_code(head: &Head, inputs: &RolloutInputs) -> Option<Verdict> {
    let rejected = on_trial(head)?;
    let (specs, code) = (&rejected.pod_specs, inputs.code()?);
    (!specs.is_empty() && !specs.contains(code)).then(|| Verdict {
        cause: RollbackCause::Rejected,
        reason: format!(
            "it was tried again for a release that is gone, and has never worked: {}",
            rejected.rollback.reason
        ),
    })
}
