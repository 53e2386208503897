//! Says why a change that was rolled back has been tried again.

use jiff::Timestamp;
use k8s_openapi::{api::events::v1::Event, apimachinery::pkg::apis::meta::v1::Time};
use quorate_crds::{DistributedConfig, FurtherTry, Rejection, ReturnStatus, head::Head};

use super::{events::Draft, whole_seconds};
use crate::decide::rejections::because;

/// The reason of the event of a return.
pub const RETURNED: &str = "Returned";

/// The last further try, until it fails or another change follows.
fn last_try(head: &Head) -> Option<(&Rejection, FurtherTry)> {
    let state = &head.rollout_state;
    let all = state.health.rejections.iter();
    let tries = all.filter_map(|rejection| Some((rejection, rejection.trial()?)));
    let (rejection, last) = tries.max_by_key(|(_, trial)| trial.at)?;
    let newest = (state.rollout.as_ref()).map_or(&head.hash, |active| &active.proposal.hash);
    let is_current = state.highest <= last.after || rejection.rollback.hash == *newest;
    let has_no_later_rollback = state.last_rejection()?.rollback.revision <= last.after;
    (is_current && has_no_later_rollback).then_some((rejection, last))
}

/// The last return, as the status shows it.
pub(super) fn status(head: &Head) -> Option<ReturnStatus> {
    let (rejection, last) = last_try(head)?;
    let because = because(last.reason);
    Some(ReturnStatus {
        revision: rejection.rollback.revision,
        reason: format!("{:?}", last.reason),
        message: format!("the change was rolled back, and got another try because {because}"),
        time: Time(whole_seconds(last.at)),
    })
}

/// The note of the account, while pods try the change or have it.
pub(super) fn note(head: &Head) -> Option<String> {
    let (rejection, _) = last_try(head)?;
    let is_published = rejection.rollback.hash == head.hash && head.restored.is_none();
    let has_pods = is_published || head.rollout_state.rollout.is_some();
    has_pods.then_some(status(head)?.message)
}

/// The event of a return that the status does not show yet.
pub(super) fn event(config: &DistributedConfig, head: &Head, now: Timestamp) -> Option<Event> {
    let new = status(head)?;
    let shown = (config.status.as_ref()).and_then(|status| status.returned.as_deref());
    if shown.is_some_and(|shown| (shown.revision, &shown.time) == (new.revision, &new.time)) {
        return None;
    }
    let note = format!(
        "revision {}: {} ({})",
        new.revision, new.message, new.reason
    );
    let step = format!("{RETURNED} {} {}", new.reason, new.time.0);
    Some(
        Draft::normal(new.revision, RETURNED, &note)
            .of_step(&step)
            .build(config, now),
    )
}
