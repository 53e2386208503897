//! Keeps what a person has undone away from the pods, whatever else is edited.
//!
//! The next edit of the same ConfigMap still has the undone values, and gives other parts. So an
//! undo also names those values, and its parts follow the sources while all of them stay.

use quorate_crds::{PartSet, Rejection, RolloutState, head::Bundle};
use quorate_resolve::public_keys::{PublicKeys, Values};

use super::Rejections;
use crate::decide::facts::{Desired, Split};

/// The undone values of a rejection, while they keep edits from the pods.
#[must_use]
pub fn undone_keys(rejection: &Rejection) -> Option<&Values> {
    let keys = rejection.undone.as_ref()?;
    (!keys.is_empty() && rejection.stands()).then_some(keys)
}

/// The undo whose values have yet to be recorded. An undone Secret or independent value is known by
/// its part alone.
#[must_use]
pub fn awaiting_keys(state: &RolloutState) -> Option<&Rejection> {
    state.health.rejections.iter().find(|rejection| {
        let is_in_force =
            !rejection.parts.is_empty() || state.standing_rejection() == Some(rejection);
        rejection.is_aborted()
            && rejection.stands()
            && rejection.undone.is_none()
            && !rejection.kind.has_only_values()
            && is_in_force
    })
}

/// Whether content has all undone values of a rejection.
pub(super) fn is_in(rejection: &Rejection, desired: &Desired) -> bool {
    undone_keys(rejection).is_some_and(|keys| has_all(&PublicKeys::of(&desired.bundle), keys))
}

fn has_all(content: &PublicKeys, keys: &Values) -> bool {
    keys.iter().all(|(key, value)| content.value(key) == value)
}

impl Rejections<'_> {
    /// Records the values that the undo of a revision has taken back. `contents` has the undone one
    /// and the published one, unless they are gone.
    pub fn note_undone(&mut self, revision: i64, contents: Option<[&Bundle; 2]>) {
        let keys = contents.map_or_default(|contents| {
            let [undone, published] = contents.map(PublicKeys::of);
            undone.changes_since(&published)
        });
        for rejection in self.of_revision(revision) {
            rejection.undone = Some(keys.clone());
        }
    }

    /// Moves the blame of each undo to the present parts that have its values, which `holders`
    /// names. The undo ends if the `written` content has corrected one.
    pub fn follow_undone(
        &mut self,
        split: &Split,
        written: &Bundle,
        holders: impl Fn(&Values) -> PartSet,
    ) {
        let all = self.state.health.rejections.iter_mut();
        let mut content = None;
        for rejection in all.filter(|rejection| undone_keys(rejection).is_some()) {
            let content = content.get_or_insert_with(|| PublicKeys::of(written));
            let mut keys = rejection.undone.take().unwrap_or_default();
            let holders = holders(&keys);
            // A value that changes while its holder does not belongs to another source, or is one
            // that no pod sees.
            if holders.is_subset(&rejection.parts) {
                keys.retain(|key, value| content.value(key) == value);
            }
            if !keys.is_empty() && has_all(content, &keys) {
                let secrets = &rejection.parts & &split.secrets;
                rejection.parts = &secrets | &holders;
            } else {
                keys.clear();
            }
            rejection.undone = Some(keys);
        }
    }

    /// Lets edits pass an undo whose values the pods have again, as after a pin.
    pub fn forget_undone_in(&mut self, published: &Desired) {
        self.forget_undone(|rejection| is_in(rejection, published));
    }

    /// Lets edits pass these undos.
    pub(super) fn forget_undone(&mut self, is_meant: impl Fn(&Rejection) -> bool) {
        for rejection in &mut self.state.health.rejections {
            if undone_keys(rejection).is_some() && is_meant(rejection) {
                rejection.undone = Some(Values::new());
            }
        }
    }
}
