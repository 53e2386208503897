//! Keeps Helm waiting for the trial of its change, and fails it if the change fails.
//!
//! Helm 4 reads the conditions `Reconciling` and `Stalled` of any object. A workload has one of
//! them only while its Helm release is pending. A condition that stayed would fail the correction
//! if the operator were down by then.
//!
//! Helm does not wait for an unchanged workload, so admission sets `Reconciling` before Helm's
//! write returns. That also tells the leader that the release has reached the workload. A new
//! template keeps Helm waiting by itself, until the leader has set the condition.

use std::collections::BTreeSet;

use jiff::Timestamp;
use kube::api::Patch;
use quorate_client::ApiError;
use quorate_crds::names::SIGNAL_REASON;
use quorate_judge::{
    Key,
    observed::{Answer, Tool, Writer},
};
use quorate_resolve::workload::Source;
use serde_json::{Value, json};

use super::{Holder, workload::Workload};

const WAITING: &str = "Quorate: Helm waits until the change has passed its trial";

/// The sources of the Helm release that waits for the workload, if one does. A workload that Helm
/// has not applied lately costs no call.
pub async fn awaiting_release(holder: &Holder<'_>) -> Option<BTreeSet<Source>> {
    let (workload, inputs, key) = (holder.workload, holder.inputs, Key::of(holder.config));
    let name = workload.deployer.helm_release.as_ref()?;
    let protections = &holder.operator.store.protections;
    let known = protections.get(&key);
    let signal = workload.state.marks.signal.or(known.signal);
    let applied_at = (workload.template_write.as_ref())
        .filter(|write| matches!(write.tool, Tool::Helm | Tool::Flux))
        .map(|write| write.at);
    let is_news = |at: Timestamp| {
        Some(at) != known.answered_write
            && inputs.seconds_since(at).cast_signed() < inputs.times.pending_release()
    };
    if signal.is_none() && !applied_at.is_some_and(is_news) {
        return None;
    }
    let tool = holder.reader(&key.namespace).read(&[Writer::Helm]).await;
    if !tool.awaits_workload(signal, applied_at, holder.moment(inputs.now)) {
        protections.amend(&key, |known| known.answered_write = applied_at);
        return None;
    }
    let is_own = |source: &&Source| {
        let write = holder.sources.writes.get(&source.within(&key.namespace));
        write.is_some_and(|write| tool.answers_for(*write, name))
    };
    Some(workload.uses.keys().filter(is_own).cloned().collect())
}

/// The condition for an answer. `failure` is the message of [`Answer::Fail`].
pub(super) fn condition(answer: Answer, failure: &str, now: Timestamp) -> Value {
    let message = match answer {
        Answer::Wait => WAITING,
        Answer::Fail => failure,
    };
    json!({"type": answer.condition(), "status": "True", "reason": SIGNAL_REASON,
        "message": message, "lastTransitionTime": format!("{now:.0}")})
}

/// Whether a condition is an answer to Helm.
pub(super) fn is_signal(condition: &Value) -> bool {
    condition["reason"] == SIGNAL_REASON
}

/// Replaces the answer to an earlier release: by `Reconciling` if Helm `must_wait`, or by none.
///
/// # Errors
/// Those of the API server.
pub async fn begin_release(api: &Workload<'_>, must_wait: bool) -> Result<(), ApiError> {
    let conditions = Answer::ALL.map(|answer| {
        if answer == Answer::Wait && must_wait {
            condition(answer, "", Timestamp::now())
        } else {
            json!({"type": answer.condition(), "$patch": "delete"})
        }
    });
    let patch = json!({"status": {"conditions": conditions}});
    api.patch_status(Patch::Strategic(patch)).await
}
