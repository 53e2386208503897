//! The strategy Quorum: pods vote on a candidate before any pod writes it to its files. The
//! published Secret changes only after enough pods have accepted the candidate (the two phases of
//! Paxos, with pods as acceptors).
//!
//! Eligible voters are all pods that were ready when the candidate was created, are ready now, or
//! have reported before. Silence never counts as consent. No pod runs the candidate, so a bad
//! candidate cannot reduce the number of voters.
//!
//! A pod that loses its readiness stays a voter, or the few ready pods would decide for all during
//! an incident. A terminating pod keeps its vote too, because pods on unreachable nodes stay in
//! that state.
//!
//! If the candidate came with a release, its new pods vote for the pods that they replace.

use quorate_crds::{ActiveRollout, ReplicaState, RollbackCause, Rollout};

use super::{Evaluation, RolloutOutcome};
use crate::{
    decide::facts::{
        Progress, RolloutInputs, Times, Verdict,
        words::{name_list, rejection_reasons, rough_duration},
    },
    observed::{Part, Pod, ReplicaReport},
};

/// The report that counts as a pod's vote.
///
/// A pod that is being replaced may refuse files that only its successor understands. So a new pod
/// of its workload votes in its place. If no new pod has voted for a while, the old pod's own
/// consent counts, but its refusal never does.
fn ballot<'a>(
    pod: &Pod,
    active: &ActiveRollout,
    inputs: &'a RolloutInputs,
) -> Option<&'a ReplicaReport> {
    let vote_of = |voter: &Pod| {
        let report = inputs.replicas.get(&voter.uid)?;
        report.refers_to(&active.proposal).then_some(report)
    };
    if !pod.rights().has_proxy {
        return vote_of(pod);
    }
    let is_refusal = |report: &&ReplicaReport| report.state == ReplicaState::Rejected;
    let successors = inputs
        .pods
        .followers()
        .filter(|other| other.part == Part::New && other.health.workload == pod.health.workload);
    let is_late = inputs.seen_since(active.since) >= Times::REPORT_TIMEOUT;
    let own = || vote_of(pod).filter(|report| is_late && !is_refusal(report));
    successors
        .filter_map(vote_of)
        .max_by_key(is_refusal)
        .or_else(own)
}

/// The votes on a candidate.
#[derive(Default)]
struct Votes<'a> {
    /// The number of eligible voters.
    total: usize,
    accepted: usize,
    rejections: Vec<&'a ReplicaReport>,
    /// The names of the pods that have not voted.
    silent: Vec<&'a str>,
}

impl<'a> Votes<'a> {
    fn count(active: &ActiveRollout, inputs: &'a RolloutInputs) -> Self {
        let mut votes = Self::default();
        // A pod on a lost node may still serve, so it stays a voter.
        for pod in inputs.pods.enrolled().filter(|pod| inputs.is_eligible(pod)) {
            votes.total += 1;
            let report = ballot(pod, active, inputs);
            match report.map(|report| (report.state, report)) {
                Some((ReplicaState::Staged | ReplicaState::Applied, _)) => votes.accepted += 1,
                Some((ReplicaState::Rejected, report)) => votes.rejections.push(report),
                Some((ReplicaState::Stale | ReplicaState::Orphaned | ReplicaState::Unknown, _))
                | None => {
                    votes.silent.push(&pod.name);
                }
            }
        }
        votes
    }

    /// What an undecided rollout waits for, until it times out after `remaining` seconds.
    fn pending(&self, needed: usize, remaining: u64) -> String {
        let Self {
            total, accepted, ..
        } = self;
        let remaining = rough_duration(remaining);
        if needed > *total {
            return format!(
                "spec.rollout.quorum: {needed} pods must accept, but only {total} exist; times out in {remaining}"
            );
        }
        let mut message = format!(
            "{accepted} of {total} pods accepted it (needed: {needed}); waiting for {}; times out in {remaining}",
            name_list(self.silent.iter().copied())
        );
        if !self.rejections.is_empty() {
            message += &format!(
                "; {} rejected it: {}",
                self.rejections.len(),
                self.reasons()
            );
        }
        message
    }

    /// Why pods have rejected the candidate.
    fn reasons(&self) -> String {
        rejection_reasons(self.rejections.iter().copied())
    }
}

pub(super) fn evaluate(
    rollout: &Rollout,
    active: &ActiveRollout,
    inputs: &RolloutInputs,
) -> Evaluation {
    let votes = Votes::count(active, inputs);
    let (total, accepted, rejected) = (votes.total, votes.accepted, votes.rejections.len());
    let needed = rollout.quorum.unwrap_or_default().needed(total);
    let deadline = rollout.progress_deadline();
    let remaining = deadline
        .seconds()
        .saturating_sub(inputs.seen_since(active.since));
    let (outcome, message) = if total == 0 {
        // Without voters, nobody is late, and pods that come later would find the deadline used up.
        // So the time begins anew whenever half of it has passed.
        let outcome = if remaining * 2 < deadline.seconds() {
            RolloutOutcome::Update(ActiveRollout {
                since: inputs.now,
                ..active.clone()
            })
        } else {
            RolloutOutcome::Wait
        };
        let message =
            "spec.selector matches no pod that is ready or has reported, so none can vote".into();
        (outcome, message)
    } else if accepted >= needed {
        let message = format!("{accepted} of {total} pods accepted it (needed: {needed})");
        (RolloutOutcome::Accept, message)
    } else if needed <= total && total - rejected < needed {
        let reason = format!(
            "{rejected} of {total} pods rejected it (needed to accept it: {needed}): {}",
            votes.reasons()
        );
        let cause = RollbackCause::VotedDown;
        (
            RolloutOutcome::RollBack(Verdict { cause, reason }),
            String::new(),
        )
    } else if remaining == 0 {
        let reason = format!(
            "only {accepted} of {total} pods accepted it within {deadline} (needed: {needed}); no report from {}",
            name_list(votes.silent.iter().copied())
        );
        (RolloutOutcome::TimeOut(reason), String::new())
    } else {
        (RolloutOutcome::Wait, votes.pending(needed, remaining))
    };
    let progress = Progress {
        total,
        accepted,
        rejected,
        message,
        awaited_pod: votes.silent.iter().min().map(|pod| (*pod).to_owned()),
        recheck_after: Some(remaining.max(1)),
        ..Progress::default()
    };
    (outcome, progress)
}
