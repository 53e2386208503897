//! Describes the change that the sources have now, for the pods that start while it is pending.

use jiff::Timestamp;
use quorate_crds::{ContentRef, RollbackCause, RolledBack, head::Head};

use super::content::restraint;
use crate::{
    decide::facts::{DecisionInput, Desired, Times},
    observed::ObservedCandidate,
};

/// Where the desired content stands.
#[derive(Clone, Copy)]
pub(super) enum Standing<'a> {
    Published,
    /// It is on trial as a candidate, or is about to be proposed or published.
    Pending,
    Rejected(&'a RolledBack),
}

impl<'a> Standing<'a> {
    pub fn of(desired: &Desired, context: &DecisionInput<'_>, head: &'a Head) -> Self {
        match &head.rollout_state.rolled_back {
            _ if desired.is_known_as(&head.hash, head.inputs.as_ref()) => Self::Published,
            Some(rollback)
                if desired.is_known_as(&rollback.hash, rollback.inputs.as_ref())
                    && context.inputs.control.retry != Some(rollback.revision) =>
            {
                Self::Rejected(rollback)
            }
            _ => Self::Pending,
        }
    }
}

/// The content that the sources have now.
pub(super) struct Change<'a> {
    context: &'a DecisionInput<'a>,
    head: &'a Head,
    /// The hash under which pods get it; empty if the sources are invalid.
    pub hash: &'a str,
    pub standing: Standing<'a>,
    /// Its candidate, and the time at which that was created.
    pub candidate: Option<(ContentRef, Timestamp)>,
    /// The canary step that tries it.
    pub step: Option<usize>,
}

impl<'a> Change<'a> {
    pub fn of(context: &'a DecisionInput<'a>, head: &'a Head) -> Self {
        let desired = context.desired.as_ref().ok();
        let standing = desired.map_or(Standing::Pending, |new| Standing::of(new, context, head));
        // The trial of an earlier change goes on while the sources are invalid.
        let active = head.rollout_state.rollout.as_ref().filter(|active| {
            desired.is_none_or(|new| new.is_known_as(&active.proposal.hash, active.inputs.as_ref()))
        });
        let hash = match (standing, active) {
            (Standing::Published, _) => &head.hash,
            (Standing::Rejected(rollback), _) => &rollback.hash,
            (Standing::Pending, Some(active)) => &active.proposal.hash,
            (Standing::Pending, None) => desired.map_or("", |new| &new.hash),
        };
        let candidate = match context.candidate {
            ObservedCandidate::Owned { version, head, .. } if head.hash == hash => {
                let content = ContentRef {
                    uid: version.uid.clone(),
                    revision: head.revision,
                    hash: head.hash.clone(),
                };
                Some((content, head.decided_at))
            }
            _ => None,
        };
        Self {
            context,
            head,
            hash,
            standing,
            candidate,
            step: active.and_then(|active| active.mode.step()),
        }
    }

    pub const fn is_pending(&self) -> bool {
        matches!(self.standing, Standing::Pending)
    }

    pub const fn is_published(&self) -> bool {
        matches!(self.standing, Standing::Published)
    }

    /// Whether invalid sources or a rule of the user keep it from pods that no step has chosen.
    pub fn is_withheld(&self) -> bool {
        let DecisionInput { spec, inputs, .. } = self.context;
        self.hash.is_empty() || restraint(spec, self.step, inputs).is_some()
    }

    /// Whether pods have rejected it so lately that it may belong to a deploy which is still going
    /// on. An abort is the decision of a person, and so does not count.
    pub fn was_just_rejected(&self) -> bool {
        let Standing::Rejected(rollback) = self.standing else {
            return false;
        };
        !self.was_aborted()
            && self.context.inputs.seconds_since(rollback.at).cast_signed() < Times::RELEASE_LEAD
    }

    pub fn was_aborted(&self) -> bool {
        let state = &self.head.rollout_state;
        matches!(self.standing, Standing::Rejected(rollback)
            if state.rollback_cause(rollback) == RollbackCause::Aborted)
    }

    /// The revision that has it, if there is one.
    pub fn revision(&self) -> Option<i64> {
        match self.standing {
            Standing::Published => Some(self.head.revision),
            Standing::Rejected(rollback) => Some(rollback.revision),
            Standing::Pending => self.candidate.as_ref().map(|(of, _)| of.revision),
        }
    }

    /// When the operator first proposed or published it.
    pub fn proposed_at(&self) -> Timestamp {
        match (self.standing, &self.candidate) {
            (Standing::Published, _) => self.head.decided_at,
            (_, Some((_, created_at))) => *created_at,
            (Standing::Rejected(rollback), None) => rollback.at,
            (Standing::Pending, None) => self.context.inputs.now,
        }
    }

    /// The Unix second from which a pod would have started on it without Quorate.
    ///
    /// That is the last write of a source. But a change may also come from another config, and the
    /// last write is then an unrelated one. So a write counts only if it follows the publication
    /// before. An old write counts only if the change has waited for a person or for the operator,
    /// or if the operator `has_missed` the deploy that followed the write.
    pub fn written_at(&self, has_missed: bool) -> i64 {
        let (inputs, proposed_at) = (self.context.inputs, self.proposed_at().as_second());
        let published_before = match self.standing {
            Standing::Published => {
                let mut earlier = self.context.log.range(..self.head.revision);
                earlier.next_back().map(|(_, entry)| entry.time)
            }
            Standing::Pending | Standing::Rejected(_) => Some(self.head.decided_at),
        };
        let Some(written) = inputs.changed_at.filter(|at| Some(*at) > published_before) else {
            return proposed_at;
        };
        let has_waited = self.is_pending() && self.revision().is_none() && self.is_withheld();
        let is_recent = proposed_at - inputs.shift(written).as_second() < Times::RELEASE_LEAD;
        if has_missed || has_waited || is_recent {
            written.as_second().min(proposed_at)
        } else {
            proposed_at
        }
    }

    /// Whether a run that began at this Unix second lacked it. `files` has the revision of the pod,
    /// and the Unix second at which the pod got that revision.
    pub fn was_lacking(&self, started_at: i64, files: (i64, i64)) -> bool {
        let (revision, switched_at) = files;
        Some(revision) != self.revision() || switched_at > started_at
    }
}
