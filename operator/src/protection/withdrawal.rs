//! Removes what would hinder a workload that is no longer protected: its wait, its small batch, its
//! verdict, and the pods that a halt keeps from running.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client,
    api::{DeleteParams, DynamicObject, ListParams},
    core::PartialObjectMeta,
};
use quorate_client::{ApiError, Cause, found};
use quorate_crds::{WorkloadKind, WorkloadRef, names};
use quorate_judge::{
    Key, Reason,
    observed::{Acceptance, ObservedWorkload, TemplateKind},
    status::workload_event,
};
use quorate_protection::{batch, pacing};
use tokio::time::{Instant, sleep};

use super::{verdict, workload::Workload};
use crate::{
    api::{call, in_scope, resource, scopes},
    apply::write_event,
    workloads::template,
};

/// The pause between two passes over all workloads.
const PASS_INTERVAL: Duration = Duration::from_secs(1);

/// For how long the first pass is repeated.
const PATIENCE: Duration = Duration::from_secs(45);

/// How often a workload is tried that its controller keeps changing.
const ATTEMPTS: usize = 5;

/// Withdraws from one workload. Returns whether anything has hindered it.
pub(super) async fn withdraw(api: &Workload<'_>) -> Result<bool, ApiError> {
    let Some(read) = api.get(Timestamp::now()).await? else {
        return Ok(false);
    };
    let usual = batch::kept([&read.batch; 2], false);
    let patch = pacing::patch(
        None,
        waits(&read).then_some(0),
        (usual != read.batch).then_some(&usual),
    );
    let is_slowed = !patch.is_null();
    if is_slowed {
        api.patch(&read, patch).await?;
    }
    let has_verdict = read.state.marks.has_verdict;
    if has_verdict {
        let selector = format!("{},{}", read.state.selector, names::HALTED);
        delete_pods(api.client, Some(api.namespace), &selector).await?;
        verdict::show(api, None, &verdict::Wanted::default()).await?;
    }
    Ok(is_slowed || has_verdict)
}

fn waits(workload: &ObservedWorkload) -> bool {
    workload.template.stamp.is_some() && workload.wait.is_some_and(|wait| wait.seconds > 0)
}

/// What the end of its verdict exposes a workload to.
fn exposure(workload: &ObservedWorkload) -> Option<&'static str> {
    let verdict =
        (workload.shown.as_ref()).filter(|shown| shown.acceptance == Acceptance::Refused)?;
    let are_pods_failing = verdict.reason == Reason::PodsFailing.as_str();
    let is_halted = waits(workload)
        && !workload.is_set()
        && (are_pods_failing || verdict.failed_template.is_some());
    Some(if is_halted {
        "the halted release now goes on, because protection has ended. Correct it, or roll it back"
    } else if are_pods_failing {
        "failing pods are no longer reported, because protection has ended"
    } else if verdict.failed_template.is_some() {
        "the next pods get the release that has failed, because protection has ended. Correct it, or roll it back"
    } else {
        "the next pods get the change that was rolled back or held, because protection has ended. Correct the ConfigMaps and Secrets"
    })
}

/// Returns whether there were any.
async fn delete_pods(
    client: &Client,
    scope: Option<&str>,
    selector: &str,
) -> Result<bool, ApiError> {
    let pods = in_scope::<PartialObjectMeta<Pod>>(client.clone(), scope);
    let (params, mut keys) = (ListParams::default().labels(selector), Vec::new());
    let listed = quorate_client::list(&pods, &params, |raw| {
        let is_ending = raw
            .parse()
            .is_ok_and(|pod| pod.metadata.deletion_timestamp.is_some());
        keys.extend((!is_ending).then(|| Key::from(raw.identity())));
    });
    call(|| "list the pods of halted releases".to_owned(), listed).await?;
    let params = DeleteParams::default();
    for key in &keys {
        let pods = Api::<Pod>::namespaced(client.clone(), &key.namespace);
        found(
            call(
                || format!("delete Pod {key}"),
                pods.delete(&key.name, &params),
            )
            .await,
        )?;
    }
    Ok(!keys.is_empty())
}

/// Withdraws from all workloads of these kinds in these namespaces (none is all).
///
/// The upgrade that starts this is still removing the webhooks, which put waits back and shut out
/// new pods. So it ends only after a pass that has found nothing.
///
/// # Errors
/// The last one of the API server, or a time-out if something keeps coming back. The other
/// workloads are still dealt with.
pub async fn withdraw_from_all(
    client: &Client,
    namespaces: &[String],
    kinds: &[WorkloadKind],
) -> Result<(), ApiError> {
    let mut sweep = Sweep {
        client,
        announced: BTreeSet::new(),
        has_found: Ok(false),
    };
    let mut deadline = None;
    loop {
        for scope in scopes(namespaces) {
            sweep.pass(scope, kinds).await;
        }
        let is_late = Instant::now() >= *deadline.get_or_insert(Instant::now() + PATIENCE);
        match std::mem::replace(&mut sweep.has_found, Ok(false)) {
            Ok(false) => return Ok(()),
            Ok(true) if is_late => {
                return Err(ApiError {
                    call: "withdraw while an operator with --protect-workloads still runs".into(),
                    cause: Cause::TimeOut(PATIENCE),
                });
            }
            Err(error) if is_late => return Err(error),
            _ => sleep(PASS_INTERVAL).await,
        }
    }
}

/// A withdrawal from all workloads.
struct Sweep<'a> {
    client: &'a Client,
    /// The uids of the workloads that were told what they are exposed to.
    announced: BTreeSet<String>,
    /// Whether the present pass has found anything, or its last error.
    has_found: Result<bool, ApiError>,
}

impl Sweep<'_> {
    fn record(&mut self, has_found: Result<bool, ApiError>) {
        if has_found.is_err() || matches!(self.has_found, Ok(false)) {
            self.has_found = has_found;
        }
    }

    async fn pass(&mut self, scope: Option<&str>, kinds: &[WorkloadKind]) {
        let client = self.client;
        for &kind in kinds.iter().filter(|kind| **kind != WorkloadKind::Rollout) {
            let marked = list_marked(client, scope, kind)
                .await
                .unwrap_or_else(|error| {
                    self.record(Err(error));
                    Vec::new()
                });
            for Key { namespace, name } in marked {
                let workload = Workload {
                    client,
                    namespace: &namespace,
                    reference: &WorkloadRef { kind, name },
                };
                if let Err(error) = Box::pin(self.announce(&workload)).await {
                    tracing::warn!(%error, "an event is lost");
                }
                self.record(persist(&workload).await);
            }
        }
        self.record(delete_pods(client, scope, names::HALTED).await);
    }

    /// Says once, in the log and in an event, what a workload is about to be exposed to.
    async fn announce(&mut self, api: &Workload<'_>) -> Result<(), ApiError> {
        let now = Timestamp::now();
        if let Some(read) = api.get(now).await?
            && let Some(note) = exposure(&read)
            && self.announced.insert(read.state.uid.clone())
        {
            tracing::warn!(namespace = api.namespace, workload = %api.reference, "{note}");
            let about = (api.namespace, api.reference, read.state.uid.as_str());
            write_event(
                self.client,
                &workload_event(about, "ProtectionEnded", note, now),
            )
            .await?;
        }
        Ok(())
    }
}

/// The workloads that have a verdict, or may have a wait.
async fn list_marked(
    client: &Client,
    scope: Option<&str>,
    kind: WorkloadKind,
) -> Result<Vec<Key>, ApiError> {
    let template_kind = TemplateKind::Workload(kind);
    let api: Api<DynamicObject> = match scope {
        Some(namespace) => {
            Api::namespaced_with(client.clone(), namespace, &resource(template_kind))
        }
        None => Api::all_with(client.clone(), &resource(template_kind)),
    };
    let (params, mut marked) = (ListParams::default(), Vec::new());
    let listed = quorate_client::list(&api, &params, |raw| {
        let marks = template::parse(template_kind, raw.json()).map(|read| read.marks);
        if marks.is_some_and(|marks| marks.may_wait || marks.has_verdict) {
            marked.push(Key::from(raw.identity()));
        }
    });
    call(|| format!("list {kind:?}s"), listed).await?;
    Ok(marked)
}

async fn persist(workload: &Workload<'_>) -> Result<bool, ApiError> {
    for _ in 1..ATTEMPTS {
        match Box::pin(withdraw(workload)).await {
            Err(error) if error.code() == Some(409) => {}
            result => return result,
        }
    }
    Box::pin(withdraw(workload)).await
}
