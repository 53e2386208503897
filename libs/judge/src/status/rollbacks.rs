//! Puts into words what the published Secret records of a rollback, beside its reason.

use std::collections::BTreeSet;

use quorate_crds::{DistributedConfig, Outage, RollbackCause, RolledBack, head::Head};
use quorate_resolve::public_keys;

use super::compat::before_next_try;
use crate::decide::{
    facts::words::{name_list, rough_duration},
    rejections::undone_keys,
};

/// Says when the content is tried again by itself.
pub(super) fn next_try(head: &Head, rollback: &RolledBack) -> Option<String> {
    let rejected = head.rollout_state.rejection_of(rollback)?;
    if before_next_try(&rollback.reason).is_some() {
        return None;
    }
    if rejected.is_withdrawn() {
        let clause = match rejected.outage {
            Some(Outage::ApiServer) => {
                "the API server was down at that time, so it is tried once more when the pods are \
                 healthy"
            }
            _ => "it is tried once more when they are healthy",
        };
        return Some(clause.to_owned());
    }
    let pause = rejected.retry_at?.as_second() - rejected.rollback.at.as_second();
    let why = match rejected.cause {
        _ if rejected.kind.has_only_values() => "",
        _ if rejected.failed_after.is_some() => "since all pods failed as in an outage, ",
        RollbackCause::NeverWorked => "since a start can fail by chance, ",
        RollbackCause::Crashed | RollbackCause::Unready => "since a pod can fail by chance, ",
        _ => "",
    };
    let pause = rough_duration(pause.try_into().unwrap_or_default());
    Some(format!("{why}the change is tried again after {pause}"))
}

/// The reason of a rollback, and then its next try.
pub(super) fn explain(head: &Head, rollback: &RolledBack) -> String {
    let next_try = next_try(head, rollback).map(|clause| format!("; {clause}"));
    rollback.reason.clone() + &next_try.unwrap_or_default()
}

/// Names the undone values that keep later edits from the pods.
pub(super) fn undone_values(head: &Head, retry: &str) -> Option<String> {
    let mut all = head.rollout_state.health.rejections.iter();
    let keys = all.find_map(undone_keys)?.keys();
    let names: BTreeSet<_> = keys.map(|key| public_keys::describe(key)).collect();
    Some(format!(
        "edits that still have the undone value of {} stay away from the pods: correct that, or run {retry}",
        name_list(names.iter().map(String::as_str))
    ))
}

/// What a chat gets in place of a reason, if reasons of this cause may quote a check or a hook.
pub(super) fn without_output(config: &DistributedConfig, cause: RollbackCause) -> Option<String> {
    use RollbackCause as Cause;
    let clause = match cause {
        Cause::VotedDown => "pods have voted against it",
        Cause::RefusedByCanary => "the pre-publish check of a canary pod has rejected it",
        Cause::RefusedBeforeRestart => "pods have rejected it before their restart",
        Cause::Rejected => "pods have rejected it",
        // A canary step that times out names the errors of reload hooks.
        Cause::Deadline if config.spec.workload.is_none() => "it has exceeded its deadline",
        Cause::Unknown => "it has failed",
        Cause::Aborted
        | Cause::Gate
        | Cause::Deadline
        | Cause::SharedOutage
        | Cause::Elsewhere
        | Cause::NeverWorked
        | Cause::Crashed
        | Cause::Unready => return None,
    };
    Some(clause.to_owned())
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_crds::head::Bundle;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_next_try_is_named_once_and_follows_the_record() {
        let (at, later) = (Timestamp::UNIX_EPOCH, Some("1970-01-01T00:05:00Z"));
        let stored = "why; it is tried once more when they are well";
        let explained = "why; it is tried once more when they are healthy";
        for (reason, outage, retry_at, expected) in [
            ("why", None, None, "why"),
            (
                "why",
                None,
                later,
                "why; the change is tried again after 5 min",
            ),
            ("why", Some("OldPods"), None, explained),
            (stored, Some("OldPods"), None, stored),
        ] {
            let entry = json!({"revision": 2, "hash": "sha256:1", "reason": reason, "at": at});
            let rejection =
                json!({"rollback": entry, "cause": "Gate", "outage": outage, "retryAt": retry_at});
            let mut head = Head::next(None, 3, Bundle::default(), at);
            (head.rollout_state.health.rejections).push(from_value(rejection).unwrap());
            assert_eq!(explain(&head, &from_value(entry).unwrap()), expected);
        }
    }
}
