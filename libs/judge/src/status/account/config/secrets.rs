//! Names the Secrets whose new values wait for another change.

use quorate_crds::WorkloadChange;
use quorate_resolve::{SourceKind, inputs::Input};

use super::{Facts, Reading};
use crate::decide::facts::words::name_list;

/// The note about those Secrets, with the field that would let them pass. `last` is the change that
/// the sources have.
pub(super) fn waiting(
    facts: &Facts<'_>,
    reading: &Reading,
    last: Option<&WorkloadChange>,
) -> Option<String> {
    let (spec, waiting) = (&facts.config.spec, &facts.findings.waiting);
    let mut changed = last.into_iter().flat_map(|change| &change.sources);
    let has_other_obstacle = spec.pin.is_some()
        || waiting.len() > 1
        || changed.any(|source| !source.name.starts_with("secret/"));
    if !reading.state.needs_person()
        || !has_other_obstacle
        || spec.suspend
        || spec.agreement.is_some()
    {
        return None;
    }
    let is_stored = facts
        .independence()
        .is_some_and(|found| found.edit.is_some());
    let is_waiting = |input: &Input| {
        let object = input
            .object()
            .filter(|object| waiting.contains(&object.to_string()));
        object.is_some_and(|object| {
            if input.is_independent {
                !is_stored
            } else {
                object.kind == SourceKind::Secret
            }
        })
    };
    let all: Vec<_> = Input::all(facts.config)
        .into_iter()
        .filter(is_waiting)
        .collect();
    let names: Vec<_> = all.iter().map(Input::name).collect();
    let first = all.first()?;
    let place = first
        .layer
        .as_ref()
        .map_or("its item of filesFrom".into(), |layer| {
            format!("layer {layer}")
        });
    let reason = if first.is_independent {
        "`independent` takes effect with the next change that is published, because the inputs of \
         the present files are not stored"
            .to_owned()
    } else {
        format!(
            "if it suits any content, `independent: true` on {place} lets it pass the next time"
        )
    };
    Some(format!(
        "the new value of {} waits too; {reason}",
        name_list(names.iter().map(String::as_str))
    ))
}
