//! Says why a change that was rolled back has been tried again.

use jiff::Timestamp;
use k8s_openapi::{api::events::v1::Event, apimachinery::pkg::apis::meta::v1::Time};
use quorate_crds::{DistributedConfig, ReturnStatus, head::Head};

use super::{events::Draft, whole_seconds};
use crate::decide::rejected_changes::ReturnRule;

/// The reason of the event of a return.
pub const RETURNED: &str = "Returned";

/// The last return, as the status shows it.
pub(super) fn status(head: &Head) -> Option<ReturnStatus> {
    let last = head.rollout_state.health.returned?;
    let because = ReturnRule::of(last.reason).because;
    Some(ReturnStatus {
        revision: last.revision,
        reason: format!("{:?}", last.reason),
        message: format!("the change was rolled back, and got another try because {because}"),
        time: Time(whole_seconds(last.at)),
    })
}

/// The note of the account, while pods try the change or have it.
pub(super) fn note(head: &Head) -> Option<String> {
    let state = &head.rollout_state;
    let is_published = head.revision > state.health.returned?.after && head.restored.is_none();
    let has_pods = is_published || state.rollout.is_some();
    has_pods.then_some(status(head)?.message)
}

/// The event of a return that the status does not show yet.
pub(super) fn event(config: &DistributedConfig, head: &Head, now: Timestamp) -> Option<Event> {
    let new = status(head)?;
    let shown = (config.status.as_ref()).and_then(|status| status.returned.as_deref());
    if shown == Some(&new) {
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
