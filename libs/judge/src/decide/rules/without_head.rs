//! The rule for a config whose published Secret is lost, or has yet to exist.

use quorate_crds::Strategy;

use crate::{
    decide::{
        facts::{Action, BlockReason, DecisionInput, RestoreReason, rollout_of},
        verdict::good,
    },
    observed::LogEntry,
};

/// Pods that start without a published Secret find no files, so content is published at once. If
/// the desired content needs a vote or a canary, the last revision is restored first. The last
/// revision is also restored if it has the desired inputs, because the pods then have the same
/// content as an earlier version of the operator has rendered it.
pub(super) fn action(context: &DecisionInput<'_>) -> Action {
    let DecisionInput { spec, desired, .. } = context;
    // Transition rules and accidents need published files to compare with.
    let needs_candidate = rollout_of(spec).strategy != Strategy::Immediate
        || (spec.holds_accidents() && quorate_resolve::accidents::are_possible(spec))
        || !quorate_resolve::change::transitions(spec).is_empty();
    match (desired, last_running(context)) {
        (Ok(desired), Some((revision, entry)))
            if entry.hash != desired.hash
                && (needs_candidate || desired.is_known_as(&entry.hash, entry.inputs.as_ref())) =>
        {
            Action::Restore {
                revision,
                reason: RestoreReason::HeadLost,
            }
        }
        // The first revision skips its trial too, because no pod can be ready before it exists.
        (Ok(desired), _) => Action::Publish(desired.clone()),
        (Err(problems), Some((revision, _))) => Action::Restore {
            revision,
            reason: RestoreReason::InvalidLayers(problems.clone()),
        },
        (Err(problems), None) => Action::Block(BlockReason::Invalid(problems.clone())),
    }
}

/// The revision to restore after the published Secret was lost. This is the newest revision of the
/// history, or the last good revision if pods have rejected the newest.
pub(super) fn last_running<'a>(context: &DecisionInput<'a>) -> Option<(i64, &'a LogEntry)> {
    let (&newest, entry) = context.log.last_key_value()?;
    let rollout = rollout_of(context.spec);
    // Only Immediate needs this check. Under the other strategies, pods have accepted each revision
    // before its publication.
    if rollout.strategy == Strategy::Immediate
        && !good::is_running(&rollout, newest, context.inputs)
        && let Some((&good, entry)) = entry
            .last_good
            .and_then(|good| context.log.get_key_value(&good))
    {
        return Some((good, entry));
    }
    Some((newest, entry))
}
