//! Reads the proofs of release 6f9c403, whose digests of a pod spec include the names of its
//! sources.

use quorate_crds::{RolloutState, head::Head};

use crate::store::TemplateId;

/// Returns the rollout state with the present digests of these templates, if it has older ones.
pub fn with_places<'a>(
    head: &Head,
    templates: impl IntoIterator<Item = &'a TemplateId>,
) -> Option<RolloutState> {
    let mut state = head.rollout_state.clone();
    for template in templates {
        let proven = state.proven.iter_mut().map(|proof| &mut proof.code);
        let rejected =
            (state.health.rejected.iter_mut()).filter_map(|rejected| rejected.code.as_mut());
        for code in proven
            .chain(rejected)
            .filter(|code| **code == template.spec)
        {
            code.clone_from(&template.code);
        }
    }
    (state != head.rollout_state).then_some(state)
}
