//! Lists the contents that a config with stored inputs may desire, in their order. The operator
//! renders one after the other, and takes the first that passes the checks of a change.

use quorate_resolve::inputs::Parts;

use super::{Choice, Comparison};
use crate::decide::facts::Desired;

/// What the operator knows beside the parts.
#[derive(Clone, Copy)]
pub struct Situation<'a> {
    /// The content of all sources, if they have any.
    pub written: Option<&'a Desired>,
    /// The parts of the candidate.
    pub proposed: Option<&'a Parts>,
    /// Whether `kubectl apply` has dropped a null, which is an edit that no part shows.
    pub has_hidden_edit: bool,
    /// Whether the operator could read all sources.
    pub is_complete: bool,
}

/// One thing to do in the place of what the sources ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wish {
    /// These new parts go to the pods without the others.
    Parts(Choice),
    /// These new parts are in a candidate, which stays on trial while the sources are invalid.
    OnTrial(Choice),
    /// The candidate must not go on.
    NoCandidate,
    /// These rejected parts are offered to one pod.
    Offer(Choice),
    /// These rejected parts are desired, so that the status reports them and they can return.
    Rejected(Choice),
}

impl Comparison<'_> {
    /// Whether all sources go to the pods as they are. New values go first if the edit is held:
    /// by a stalled release, whose old pods may be the only ones that serve, or by another reader.
    #[must_use]
    pub fn goes_whole(&self, written: Option<&Desired>, is_held: impl Fn() -> bool) -> bool {
        let Some(written) = written else {
            return false;
        };
        let has_values = || (self.choices().iter()).any(|of| !of.contains(&self.written.edit));
        let edit_waits = || self.is_pinned || (self.has_edit() && has_values() && is_held());
        written.is_known_as(&self.head.hash, self.head.inputs.as_ref())
            || (self.rejection(&self.written.all()).is_none() && !edit_waits())
    }

    /// What to do while the sources cannot go to the pods as they are.
    #[must_use]
    pub fn wishes(&self, situation: Situation<'_>) -> Vec<Wish> {
        let mut all = self.wishes_for_new_parts(situation);
        if situation.proposed.is_some_and(|of| self.is_stray(of)) {
            all.push(Wish::NoCandidate);
        }
        let blocking = self.blocking();
        let offer = (blocking.tries()).find(|of| of.trial().is_some_and(|trial| trial.is_offer));
        all.extend(offer.map(|offer| Wish::Offer(offer.parts.clone())));
        let last = blocking.standing().max_by_key(|of| of.rollback.revision);
        if self.head.rollout_state.rollout.is_none() {
            all.extend(last.map(|last| Wish::Rejected(last.parts.clone())));
        } else if situation.written.is_some() && last.or(offer).is_some() {
            all.push(Wish::NoCandidate);
        }
        all
    }

    fn wishes_for_new_parts(&self, situation: Situation<'_>) -> Vec<Wish> {
        let edits = [&self.published.edit, &self.written.edit];
        let mut all = Vec::new();
        for choice in self.choices() {
            let brings_it = |proposed: &Parts| {
                !edits.contains(&&proposed.edit) && choice.is_subset(&proposed.all())
            };
            if situation.written.is_none() && situation.proposed.is_some_and(brings_it) {
                all.push(Wish::OnTrial(choice));
                break;
            }
            let is_everything = self.with(&choice) == self.written.all()
                && !situation.has_hidden_edit
                && !self.is_pinned;
            let lacks_sources = choice.contains(&self.written.edit) && !situation.is_complete;
            if !is_everything && !lacks_sources {
                all.push(Wish::Parts(choice));
            }
        }
        all
    }
}
