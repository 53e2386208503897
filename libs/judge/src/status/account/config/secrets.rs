//! Names the Secrets whose new values wait for another change.

use quorate_crds::WorkloadChange;
use quorate_resolve::inputs::Input;

use super::{Facts, Reading};
use crate::decide::facts::words::name_list;

/// The note about those Secrets, with the reason why they cannot pass. `last` is the change that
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
    let is_pinned = |input: &Input| spec.pin.is_some() && !input.is_independent;
    let is_waiting = |input: &Input| {
        let is_listed = (input.object()).is_some_and(|of| waiting.contains(&of.to_string()));
        is_listed && !input.belongs_to_edit() && (!is_stored || is_pinned(input))
    };
    let mut all = Input::all(facts.config);
    all.retain(is_waiting);
    let names: Vec<_> = all.iter().map(Input::name).collect();
    let reason = if !spec.has_passing_source() {
        "a Secret passes other changes only if each configRef has a `file`"
    } else if is_pinned(all.first()?) {
        "only a source with `independent: true` passes a pin"
    } else {
        "it can pass other changes only after the next one is published, because the inputs of the \
         present files are not stored"
    };
    let names = name_list(names.iter().map(String::as_str));
    (!all.is_empty()).then(|| format!("the new value of {names} waits too; {reason}"))
}
