//! Shows a verdict in the status of a workload, where people and deploy tools look.
//!
//! Every kind gets a condition of Quorate's own, which is `Unknown` while a change is under way,
//! `True` while it waits for a tool or a person, and `False` after a failure.
//!
//! A Deployment whose release has failed also gets `Progressing` with
//! the reason `ProgressDeadlineExceeded`, the only failure that kubectl, Argo CD and kstatus all
//! know. Its controller would overwrite that, or leave it for the next template. So admission keeps
//! it for the failed template, and drops it in the first write for another.

use jiff::Timestamp;
use kube::api::Patch;
use quorate_client::ApiError;
use quorate_crds::names::{ACCEPTED_CONDITION, FAILED_TEMPLATE};
use quorate_judge::observed::{Acceptance, Answer, Marks, ObservedWorkload, ShownVerdict};
use serde_json::{Value, json};

use super::{
    parse::{identify, pod_template},
    signal,
    workload::Workload,
};
use crate::workloads::template::marks_of;

const PROGRESSING: &str = "Progressing";
const FAILURE: &str = "ProgressDeadlineExceeded";

fn conditions(workload: &Value) -> impl Iterator<Item = &Value> {
    workload["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten()
}

fn condition<'a>(workload: &'a Value, name: &str) -> Option<&'a Value> {
    conditions(workload).find(|condition| condition["type"] == name)
}

/// The verdict that a workload shows.
pub fn shown(workload: &Value) -> Option<ShownVerdict> {
    let own = condition(workload, ACCEPTED_CONDITION)?;
    let text = |field: &str| own[field].as_str().unwrap_or_default().to_owned();
    let failed = workload["metadata"]["annotations"][FAILED_TEMPLATE].as_str();
    let fails =
        condition(workload, PROGRESSING).is_some_and(|progress| progress["reason"] == FAILURE);
    Some(ShownVerdict {
        reason: text("reason"),
        message: text("message"),
        failed_template: failed.filter(|_| fails).map(str::to_owned),
        acceptance: [Acceptance::Open, Acceptance::Deferred]
            .into_iter()
            .find(|acceptance| own["status"] == acceptance.as_str())
            .unwrap_or_default(),
    })
}

/// The conditions of `workload` with another verdict than that of `stored`, or with none.
fn with_verdict(
    [workload, stored]: [&Value; 2],
    verdict: Option<&ShownVerdict>,
    now: Timestamp,
) -> Vec<Value> {
    let now = format!("{now:.0}");
    // A condition that stays keeps its times, so that a write which changes nothing ends there.
    let made = |name: &str, status: &str, reason: &str, message: &str| {
        let old = condition(stored, name).filter(|old| old["status"] == status);
        match old {
            Some(old) if old["reason"] == reason && old["message"] == message => old.clone(),
            _ => json!({"type": name, "status": status, "reason": reason, "message": message,
                "lastTransitionTime": old.map_or_else(|| json!(now), |old| old["lastTransitionTime"].clone())}),
        }
    };
    let was_failed = shown(stored).is_some_and(|shown| shown.failed_template.is_some());
    let is_stale = was_failed
        && condition(workload, PROGRESSING).is_some_and(|progress| progress["reason"] == FAILURE);
    let progress = match verdict.filter(|verdict| verdict.failed_template.is_some()) {
        Some(verdict) => Some(made(PROGRESSING, "False", FAILURE, &verdict.message)),
        None => is_stale.then(|| {
            made(
                PROGRESSING,
                "True",
                "ReplicaSetUpdated",
                "The rollout goes on.",
            )
        }),
    };
    let progress = progress.map(|mut progress| {
        // The controller counts its own deadline from this time.
        if progress["lastUpdateTime"].is_null() {
            progress["lastUpdateTime"] = json!(now);
        }
        progress
    });
    let is_replaced = |condition: &Value| {
        condition["type"] == ACCEPTED_CONDITION
            || (condition["type"] == PROGRESSING && progress.is_some())
    };
    let mut all: Vec<_> = conditions(workload)
        .filter(|condition| !is_replaced(condition))
        .cloned()
        .collect();
    all.extend(progress);
    all.extend(verdict.map(|verdict| {
        made(
            ACCEPTED_CONDITION,
            verdict.acceptance.as_str(),
            &verdict.reason,
            &verdict.message,
        )
    }));
    all
}

/// What the status of a workload is to say.
#[derive(Clone, Default)]
pub struct Wanted {
    /// The verdict.
    pub verdict: Option<ShownVerdict>,
    /// The answer to Helm.
    pub answer: Option<Answer>,
}

impl Wanted {
    /// Whether a workload with this verdict and these marks needs no write.
    pub(super) fn is_shown(&self, shown: Option<&ShownVerdict>, marks: Marks) -> bool {
        shown == self.verdict.as_ref() && marks.signal.map(|signal| signal.answer) == self.answer
    }
}

/// Writes a verdict or its end. With a workload that was `judged`, it does so only if neither the
/// template nor the signal has changed since, as both do when Helm begins a release.
///
/// # Errors
/// Those of the API server.
pub async fn show(
    api: &Workload<'_>,
    judged: Option<&ObservedWorkload>,
    wanted: &Wanted,
) -> Result<(), ApiError> {
    let Some(stored) = api.get_json().await? else {
        return Ok(());
    };
    let (marks, verdict) = (marks_of(&stored), wanted.verdict.as_ref());
    let has_moved_on = judged.is_some_and(|judged| {
        !judged.has_same_release(&identify(pod_template(&stored)), marks.signal)
    });
    if has_moved_on || wanted.is_shown(shown(&stored).as_ref(), marks) {
        return Ok(());
    }
    let failed = verdict.and_then(|verdict| verdict.failed_template.as_ref());
    let mut metadata = json!({"resourceVersion": stored["metadata"]["resourceVersion"]});
    if stored["metadata"]["annotations"][FAILED_TEMPLATE] != json!(failed) {
        metadata["annotations"] = json!({FAILED_TEMPLATE: failed});
    }
    let now = Timestamp::now();
    let mut conditions = with_verdict([&stored, &stored], verdict, now);
    if marks.signal.map(|signal| signal.answer) != wanted.answer {
        let failure = verdict.map_or("", |verdict| &verdict.message);
        conditions.retain(|condition| !signal::is_signal(condition));
        conditions.extend((wanted.answer).map(|answer| signal::condition(answer, failure, now)));
    }
    let patch = json!({"metadata": metadata, "status": {"conditions": conditions}});
    api.patch_status(Patch::Merge(patch)).await
}

/// The operations for a controller's write of the status of a Deployment with a verdict.
#[must_use]
pub fn admit_status([new, stored]: [&Value; 2], now: Timestamp) -> Vec<Value> {
    let template = identify(pod_template(stored)).digest();
    let verdict = shown(stored).filter(|shown| shown.failed_template.as_ref() == Some(&template));
    let mut stored = stored.clone();
    if verdict.is_none()
        && let Some(metadata) = stored.get_mut("metadata").and_then(Value::as_object_mut)
    {
        // A tool that replaces the Deployment drops the annotation, and leaves the condition.
        metadata.insert("annotations".into(), json!({FAILED_TEMPLATE: ""}));
    }
    let conditions = with_verdict([new, &stored], verdict.as_ref(), now);
    let mut operations =
        vec![json!({"op": "add", "path": "/status/conditions", "value": conditions})];
    if verdict.is_none() && new["metadata"]["annotations"][FAILED_TEMPLATE].is_string() {
        let path = format!(
            "/metadata/annotations/{}",
            FAILED_TEMPLATE.replace('/', "~1")
        );
        operations.push(json!({"op": "remove", "path": path}));
    }
    operations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deployment(image: &str, progress: &str) -> Value {
        json!({"metadata": {}, "spec": {"template": {"spec": {"containers": [{"image": image}]}}},
            "status": {"conditions": [{"type": "Available"}, {"type": PROGRESSING, "reason": progress}]}})
    }

    #[test]
    fn a_verdict_lasts_exactly_as_long_as_its_template() {
        let mut failed = deployment("bad", "ReplicaSetUpdated");
        let verdict = ShownVerdict {
            reason: "ReleaseFailed".into(),
            message: "it crashed".into(),
            failed_template: Some(identify(pod_template(&failed)).digest()),
            acceptance: Acceptance::Refused,
        };
        failed["status"]["conditions"] =
            with_verdict([&failed, &failed], Some(&verdict), Timestamp::UNIX_EPOCH).into();
        failed["metadata"]["annotations"] = json!({FAILED_TEMPLATE: verdict.failed_template});
        assert_eq!(shown(&failed), Some(verdict));

        let completed = deployment("bad", "NewReplicaSetAvailable");
        let kept = admit_status([&completed, &failed], Timestamp::now());
        assert_eq!(kept[0]["value"], failed["status"]["conditions"]);

        for annotations in [failed["metadata"]["annotations"].clone(), Value::Null] {
            let mut corrected = failed.clone();
            corrected["spec"] = deployment("good", "")["spec"].take();
            corrected["metadata"]["annotations"] = annotations;
            let operations = admit_status([&corrected, &corrected], Timestamp::now());
            let reasons = operations[0]["value"]
                .as_array()
                .unwrap()
                .iter()
                .map(|condition| &condition["reason"]);
            assert_eq!(
                json!(reasons.collect::<Vec<_>>()),
                json!([null, "ReplicaSetUpdated"])
            );
        }
    }
}
