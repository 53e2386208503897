//! Answers a verdict with the mildest remedy that ends the damage.

use super::{Case, good};
use crate::decide::{
    delivery::replace::{self, Hindrance},
    facts::{Action, BlockReason, Kept, RestoreReason, Stay, Traits, Verdict},
};

/// What the operator does about a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// It keeps a Deployment's rollout where it is, while the old pods serve.
    Halt,
    /// It publishes the content of this good revision again.
    TakeBack(i64),
    /// It keeps the content, and says why.
    Report(Obstacle),
}

/// Why content that has failed is not taken back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// No other content has worked.
    NoGoodRevision,
    /// The last good content has not worked with the protected workload's present pod spec.
    OtherCode,
    /// Taking it back would end pods that may recover by themselves.
    Hindered(Hindrance),
}

impl Case<'_> {
    /// The remedy for a verdict on the published revision.
    #[must_use]
    pub fn remedy(&self, verdict: &Verdict) -> Remedy {
        let remedy = self.remedy_without_halt(verdict);
        if self.is_halted(verdict, remedy) {
            Remedy::Halt
        } else {
            remedy
        }
    }

    fn remedy_without_halt(&self, verdict: &Verdict) -> Remedy {
        let (head, log, inputs) = (self.head, self.context.log, self.inputs);
        let choices = good::choices(&self.rollout, head, log, inputs);
        let is_only_new_code =
            inputs.workload.is_some() && head.previous_hash.as_ref() == Some(&head.hash);
        if is_only_new_code && choices.is_empty() {
            return Remedy::Report(Obstacle::OtherCode);
        }
        let (Some(&newest), Some(&safest)) = (choices.first(), choices.last()) else {
            return Remedy::Report(Obstacle::NoGoodRevision);
        };
        if !good::suits(newest, head, log, inputs) {
            return Remedy::Report(Obstacle::OtherCode);
        }
        if let Some(hindrance) = self.hindrance(verdict) {
            return Remedy::Report(Obstacle::Hindered(hindrance));
        }
        // A rejection, or a failure in the bake time, points at the last change, and so does one
        // of sources that have failed before. Any other may be the work of any change that is still
        // under observation.
        let state = &head.rollout_state;
        let has_failed_before = inputs.workload.is_some() && state.rejected(&head.hash).is_some();
        let is_late = Traits::of(verdict.cause).can_be_late
            && state.baking_since.is_none()
            && !has_failed_before;
        Remedy::TakeBack(if is_late { safest } else { newest })
    }

    /// Pods that are merely down are weak evidence, since any outage looks like that.
    pub(super) fn hindrance(&self, verdict: &Verdict) -> Option<Hindrance> {
        Traits::of(verdict.cause)
            .is_weak_evidence
            .then(|| replace::hindrance(self.head, self.inputs, self.deadline()))
            .flatten()
    }

    /// Takes a change back that a person regrets after its bake time. That person knows whether the
    /// earlier content suits the pod spec.
    #[must_use]
    pub fn undo(&self) -> Option<Action> {
        let earlier = good::before_last_change(self.head, self.context.log);
        Some(Action::Restore {
            revision: earlier.filter(|_| self.inputs.protected.is_undone)?,
            reason: RestoreReason::Rejected(Verdict::aborted()),
        })
    }

    /// Whether the health of its pods takes the published revision back.
    #[must_use]
    pub fn is_collapsing(&self) -> bool {
        let remedy = self
            .verdict_of_health()
            .map(|verdict| self.remedy(&verdict));
        matches!(remedy, Some(Remedy::TakeBack(_)))
    }

    /// The action that carries out the remedy for a verdict.
    #[must_use]
    pub fn act_on(&self, verdict: Verdict) -> Action {
        let remedy = self.remedy(&verdict);
        if let Some(record) = self.record_failed_release(&verdict, remedy) {
            return if self.inputs.relisted {
                record
            } else {
                Action::Relist
            };
        }
        let kept =
            |stay| Action::Block(BlockReason::Kept(Kept::in_spite_of(verdict.clone(), stay)));
        match remedy {
            Remedy::Halt => kept(Stay::Halted),
            Remedy::Report(Obstacle::OtherCode) => kept(Stay::NewPodSpec),
            Remedy::Report(Obstacle::Hindered(Hindrance::Quorum)) => kept(Stay::Quorum),
            Remedy::Report(Obstacle::Hindered(Hindrance::Recovery)) => {
                kept(Stay::NoPodToSpare(self.rollout.progress_deadline()))
            }
            _ if !self.inputs.relisted => Action::Relist,
            Remedy::Report(Obstacle::NoGoodRevision) => {
                Action::Block(BlockReason::NoGoodRevision(verdict.reason))
            }
            Remedy::TakeBack(revision) => Action::Restore {
                revision,
                reason: RestoreReason::Rejected(verdict),
            },
        }
    }
}
