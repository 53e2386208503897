//! Reads the proofs of release 6f9c403, whose digests of a pod spec include the names of its
//! sources.

use quorate_crds::{RolloutState, head::Head};
use quorate_judge::{decide::rejections::Rejections, observed::TemplateId};

/// Returns the rollout state with the present digests of these templates, if it has older ones.
pub fn with_places<'a>(
    head: &Head,
    templates: impl IntoIterator<Item = &'a TemplateId>,
) -> Option<RolloutState> {
    let mut state = head.rollout_state.clone();
    for template in templates {
        for proof in &mut state.proven {
            if proof.code == template.spec {
                proof.code.clone_from(&template.code);
            }
        }
        Rejections::of(&mut state).rename_pod_spec(&template.spec, &template.code);
    }
    (state != head.rollout_state).then_some(state)
}
