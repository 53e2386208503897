//! What the other readers of a config's sources, and the other configs of its pods, mean for it.

use std::collections::BTreeSet;

use quorate_crds::{Digests, RollbackCause, head::Head};

use super::{RolloutInputs, Times, Verdict};
use crate::observed::peers::Reader;

/// Whether a config's change may go to its pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Turn {
    /// It may.
    #[default]
    Free,
    /// The other readers are not known yet.
    Unknown,
    /// This reader tries it first.
    After(Reader),
    /// It has failed in this reader, and passed in none.
    Failed(Reader),
}

/// The facts about other configs and workloads.
#[derive(Clone, Debug, Default)]
pub struct Sharing {
    /// The turn of the change that is pending, or that was published without pods.
    pub turn: Turn,
    /// Whether the config waits for its turn. One without pods does not.
    pub can_wait: bool,
    /// The digests of the sources, if the desired content and any candidate have them.
    pub digests: Option<Digests>,
    /// Whether another config or workload of the namespace reads one of them.
    pub is_shared: bool,
    /// The uids of the pods that another of their configs has chosen as canary pods.
    pub other_canaries: BTreeSet<String>,
    /// Whether another config of the pods tries a change on them.
    pub has_other_trial: bool,
}

impl Sharing {
    /// What the other configs of the pods mean for a config with the head `own`. Two changes of one
    /// deploy may need each other, such as a host and its password.
    #[must_use]
    pub fn beside(own: &Head, others: &[&Head], inputs: &RolloutInputs) -> Self {
        let since = (own.rollout_state.rollout.as_ref()).map_or(inputs.now, |active| active.since);
        let trials = others
            .iter()
            .filter_map(|head| head.rollout_state.rollout.as_ref());
        let canaries = inputs.following().filter(|(pod, report)| {
            (trials.clone()).any(|active| active.selects(&pod.uid, report.created_at))
        });
        let other_canaries: BTreeSet<_> = canaries.map(|(pod, _)| pod.uid.clone()).collect();
        let has_just_changed = |head: &&Head| {
            head.previous_hash.is_some()
                && head.restored.is_none()
                && since.duration_since(head.decided_at).as_secs() < Times::NEXT_RELEASE_STEP
        };
        Self {
            has_other_trial: !other_canaries.is_empty() || others.iter().any(has_just_changed),
            other_canaries,
            ..Self::default()
        }
    }
    /// Whether the first step chooses no pod now.
    #[must_use]
    pub const fn holds(&self) -> bool {
        match self.turn {
            Turn::Free => false,
            Turn::Unknown | Turn::After(_) => self.can_wait,
            Turn::Failed(_) => true,
        }
    }

    /// The verdict of another reader.
    #[must_use]
    pub fn verdict(&self) -> Option<Verdict> {
        let Turn::Failed(reader) = &self.turn else {
            return None;
        };
        Some(Verdict {
            cause: RollbackCause::Elsewhere,
            reason: format!("the pods of {reader} have failed with it"),
        })
    }
}
