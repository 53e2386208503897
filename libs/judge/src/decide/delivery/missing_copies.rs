//! Spares the pods of a protected workload while their successors could get no copies.
//!
//! A pod without copies reads the sources. Guarantees that while those hold a rejected change, no
//! stamp and no eviction replaces a pod by one that would read it.

use quorate_crds::head::Head;

use crate::{
    decide::{
        facts::{PodRow, RolloutInputs},
        pods::plain::{first_read_at, is_plain},
    },
    observed::{ObservedWorkload, TemplateVersion},
};

/// Whether the sources have a change that must stay away from the pods.
#[must_use]
pub fn is_change_withheld(head: &Head, inputs: &RolloutInputs) -> bool {
    head.rollout_state.rolled_back.is_some() || inputs.protected.plain.is_change_withheld
}

/// Whether a pod of a version without copies would read such a change.
#[must_use]
pub fn endanger_new_pods(head: &Head, inputs: &RolloutInputs) -> bool {
    inputs.protected.copy_obstacle.is_some() && is_change_withheld(head, inputs)
}

fn pods_of<'a>(
    version: &'a TemplateVersion,
    workload: &'a ObservedWorkload,
    inputs: &'a RolloutInputs,
) -> impl Iterator<Item = &'a PodRow> {
    let all = inputs.pods.staying_fixed();
    all.filter(|row| {
        row.version(workload)
            .is_some_and(|of| of.uid == version.uid)
    })
}

/// Whether the next pod of a version needs no new object. Pods that have all missed their copies
/// suggest that only the record could be made.
#[must_use]
pub fn has_copies(
    version: &TemplateVersion,
    workload: &ObservedWorkload,
    inputs: &RolloutInputs,
) -> bool {
    let pods = || pods_of(version, workload, inputs);
    version.content.is_some() && (pods().any(PodRow::has_copies) || pods().next().is_none())
}

/// Whether a pod of a stamped version has missed its copies.
#[must_use]
pub fn were_missed(workload: &ObservedWorkload, inputs: &RolloutInputs) -> bool {
    inputs.pods.staying_fixed().any(|row| {
        let template = row.version(workload).map(|version| &version.template);
        is_plain(&row.pod) && template.is_some_and(|of| of.stamp.is_some() && !of.is_aside())
    })
}

/// An earlier version without copies whose pods have served since before the sources changed.
/// Returning to it keeps those pods, and ends only pods of the present template.
#[must_use]
pub fn serving_version<'a>(
    workload: &'a ObservedWorkload,
    inputs: &'a RolloutInputs,
) -> Option<&'a TemplateVersion> {
    let plain = &inputs.protected.plain;
    let is_untouched =
        |row: &&PodRow| row.pod.ready && !plain.follows_last_change(first_read_at(&row.pod));
    let serving = |version: &TemplateVersion| {
        let pods = pods_of(version, workload, inputs);
        pods.filter(is_untouched).count()
    };
    let earlier = workload.versions.iter().filter(|version| {
        version.content.is_none()
            && version.template.stamp.is_some()
            && version.template.is_like(&workload.template)
            && version.template != workload.template
    });
    let best = earlier.max_by_key(|version| serving(version))?;
    (serving(best) > workload.current().map_or(0, serving)).then_some(best)
}
