//! Puts into words what the published Secret records of a rollback, beside its reason.

use quorate_crds::{
    ContentStanding, DistributedConfig, Doubt, RollbackCause, RolledBack, head::Head,
};

use super::compat::before_next_try;
use crate::decide::facts::words::rough_duration;

/// Says when the content is tried again by itself.
pub(super) fn next_try(head: &Head, rollback: &RolledBack) -> Option<String> {
    let rejected = head.rollout_state.rejected(&rollback.hash)?;
    if before_next_try(&rollback.reason).is_some() {
        return None;
    }
    if rejected.standing == ContentStanding::Withdrawn {
        let clause = match rejected.doubt {
            Some(Doubt::ApiServerDown) => {
                "the API server was down at that time, so it is tried once more when the pods are \
                 healthy"
            }
            _ => "it is tried once more when they are healthy",
        };
        return Some(clause.to_owned());
    }
    let pause = rejected.retry_at?.as_second() - rejected.rollback.at.as_second();
    let why = match rejected.cause {
        Some(RollbackCause::NeverWorked | RollbackCause::Crashed) => {
            "since a start can fail by chance, "
        }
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

/// The recorded cause of a rollback. The cause is never guessed from the reason, because the guess
/// would depend on the output that the reason quotes.
pub(super) fn cause(head: &Head, rollback: &RolledBack) -> RollbackCause {
    let rejected = head.rollout_state.rejected(&rollback.hash);
    let own = rejected.filter(|rejected| rejected.rollback.revision == rollback.revision);
    (own.and_then(|own| own.cause)).unwrap_or(RollbackCause::Unknown)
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
        for (reason, standing, retry_at, expected) in [
            ("why", "Final", None, "why"),
            (
                "why",
                "Final",
                later,
                "why; the change is tried again after 5 min",
            ),
            ("why", "Withdrawn", None, explained),
            (stored, "Withdrawn", None, stored),
        ] {
            let entry = json!({"revision": 2, "hash": "sha256:1", "reason": reason, "at": at});
            let rejected = json!({"rollback": entry, "standing": standing, "retryAt": retry_at});
            let mut head = Head::next(None, 3, Bundle::default(), at);
            (head.rollout_state.health.rejected).push(from_value(rejected).unwrap());
            assert_eq!(explain(&head, &from_value(entry).unwrap()), expected);
        }
    }
}
