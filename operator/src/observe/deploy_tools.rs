//! Reads how far the tool that deploys a workload has come: Helm's release Secrets by their
//! metadata, and the Jobs that run as hooks.

use jiff::Timestamp;
use k8s_openapi::api::{batch::v1::Job, core::v1::Secret};
use kube::{Api, Client, Resource, api::ListParams, core::PartialObjectMeta};
use quorate_judge::{
    decide::sources::deploy_tools::{DeployTool, Step, StepStage},
    observed::{Deployer, Writer, protections::HelmRevision},
};
use quorate_resolve::workload::is_name;
use serde_json::Value;

use crate::api::call;

/// The most revisions of a release that are kept, and the most hooks. The newest count.
const MAX_STEPS: usize = 32;

/// The reads for one workload.
pub struct Reader<'a> {
    /// The client.
    pub client: &'a Client,
    /// The workload's namespace.
    pub namespace: &'a str,
    /// Its tool.
    pub deployer: &'a Deployer,
    /// Whether its config belongs to its Helm release.
    pub wait_for_config: bool,
}

impl Reader<'_> {
    /// Reads what the changes of these writers depend on. What cannot be read holds nothing.
    pub async fn read(&self, writers: &[Writer]) -> DeployTool {
        let mut releases = DeployTool {
            wait_for_config: self.wait_for_config,
            ..DeployTool::default()
        };
        let is_by_helm = writers.contains(&Writer::Helm) || writers.contains(&Writer::HelmHook);
        if is_by_helm {
            releases.helm = self
                .helm_steps()
                .await
                .into_iter()
                .map(|(_, step)| step)
                .collect();
        }
        let is_by_argo = writers.contains(&Writer::ArgoCd);
        if is_by_argo || (is_by_helm && self.wait_for_config) {
            let application = self
                .deployer
                .argo_application
                .as_ref()
                .filter(|_| is_by_argo);
            let jobs = Api::<Job>::namespaced(self.client.clone(), self.namespace);
            let named = |job: &Value| {
                let (place, step) = hook(job, application)?;
                Some((place, (step, job["metadata"]["name"].as_str()?.to_owned())))
            };
            for (_, (step, name)) in steps(&jobs, &ListParams::default(), named).await {
                releases.hooks.push(step);
                if step.stage == StepStage::Pending {
                    releases.running_hook = Some(name);
                }
            }
        }
        releases
    }

    /// The revisions of the Helm release, oldest first.
    pub async fn helm_history(&self) -> Vec<HelmRevision> {
        let revision = |(number, step): (i64, Step)| HelmRevision {
            number,
            began: step.began,
            has_succeeded: step.stage == StepStage::Done,
        };
        self.helm_steps().await.into_iter().map(revision).collect()
    }

    async fn helm_steps(&self) -> Vec<(i64, Step)> {
        let Some(name) = &self.deployer.helm_release else {
            return Vec::new();
        };
        let params = ListParams::default().labels(&format!("owner=helm,name={name}"));
        for namespace in [self.namespace]
            .into_iter()
            .chain(self.deployer.flux_namespace.as_deref())
        {
            let secrets =
                Api::<PartialObjectMeta<Secret>>::namespaced(self.client.clone(), namespace);
            let found = steps(&secrets, &params, helm_release).await;
            if !found.is_empty() {
                return found;
            }
        }
        Vec::new()
    }
}

/// Lists objects as steps. `read` returns each with its place in their order.
async fn steps<K: Resource + Clone, S>(
    api: &Api<K>,
    params: &ListParams,
    read: impl Fn(&Value) -> Option<(i64, S)>,
) -> Vec<(i64, S)> {
    let mut all = Vec::new();
    let listed = quorate_client::list(api, params, |raw| {
        all.extend(read(&serde_json::from_str(raw.json()).unwrap_or_default()));
        all.sort_by_key(|(place, _)| *place);
        all.drain(..all.len().saturating_sub(MAX_STEPS));
    });
    if let Err(error) = call(|| format!("list {}", api.resource_url()), listed).await {
        tracing::warn!(%error, "the state of a release is not known, so nothing waits for it");
        return Vec::new();
    }
    all
}

fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

fn helm_release(secret: &Value) -> Option<(i64, Step)> {
    let metadata = &secret["metadata"];
    let stage = match metadata["labels"]["status"].as_str()? {
        "pending-install" | "pending-upgrade" | "pending-rollback" => StepStage::Pending,
        "failed" => StepStage::Failed,
        _ => StepStage::Done,
    };
    let began = time(&metadata["creationTimestamp"])?;
    let writes = metadata["managedFields"].as_array().into_iter().flatten();
    let changed = writes
        .filter_map(|entry| time(&entry["time"]))
        .fold(began, Ord::max);
    let version = metadata["labels"]["version"].as_str()?.parse().ok()?;
    Some((
        version,
        Step {
            stage,
            began,
            changed,
        },
    ))
}

/// Reads a Job, if it is a hook or in a sync wave that may come before the workloads.
fn hook(job: &Value, application: Option<&String>) -> Option<(i64, Step)> {
    let (metadata, annotations) = (&job["metadata"], &job["metadata"]["annotations"]);
    let phases = (annotations["argocd.argoproj.io/hook"].as_str())
        .or_else(|| annotations["helm.sh/hook"].as_str());
    let is_early = |phase: &str| {
        matches!(phase.trim(), "PreSync" | "Sync") || phase.trim().starts_with("pre-")
    };
    let comes_first = match phases {
        Some(phases) => phases.split(',').any(is_early),
        None => annotations["argocd.argoproj.io/sync-wave"].is_string(),
    };
    let own = deployer(metadata).argo_application;
    let is_foreign = application
        .zip(own)
        .is_some_and(|(wanted, own)| *wanted != own);
    let began = time(&metadata["creationTimestamp"]).filter(|_| comes_first && !is_foreign)?;
    let mut conditions = job["status"]["conditions"].as_array().into_iter().flatten();
    let end = conditions.find_map(|condition| {
        let stage = match condition["type"]
            .as_str()
            .filter(|_| condition["status"] == "True")?
        {
            "Complete" => StepStage::Done,
            "Failed" => StepStage::Failed,
            _ => return None,
        };
        Some((
            stage,
            time(&condition["lastTransitionTime"]).unwrap_or(began),
        ))
    });
    let (stage, changed) = end.unwrap_or((StepStage::Pending, began));
    Some((
        began.as_second(),
        Step {
            stage,
            began,
            changed,
        },
    ))
}

/// Reads the metadata of a workload or of a hook.
#[must_use]
pub fn deployer(metadata: &Value) -> Deployer {
    let text = |field: &str, key: &str| metadata[field][key].as_str();
    let tracked = text("annotations", "argocd.argoproj.io/tracking-id");
    let application = (tracked.and_then(|id| id.split(':').next()))
        .or_else(|| text("labels", "argocd.argoproj.io/instance"))
        .or_else(|| text("labels", "app.kubernetes.io/instance"));
    let name = |text: Option<&str>| text.filter(|name| is_name(name)).map(str::to_owned);
    Deployer {
        helm_release: name(text("annotations", quorate_crds::names::HELM_RELEASE)),
        helm_namespace: name(text("annotations", "meta.helm.sh/release-namespace")),
        flux_namespace: name(text("labels", "helm.toolkit.fluxcd.io/namespace")),
        argo_application: application.map(|name| format!("{name:.253}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_early_hooks_of_the_application_count() {
        let stage = |annotations: Value, condition: &str| {
            let job = json!({
                "metadata": {"creationTimestamp": "2026-01-01T00:00:00Z", "annotations": annotations},
                "status": {"conditions": [{"type": condition, "status": "True"}]},
            });
            hook(&job, Some(&"shop".to_owned())).map(|(_, step)| step.stage)
        };
        let of = |application: &str, phase: &str| json!({"argocd.argoproj.io/hook": phase, "argocd.argoproj.io/tracking-id": format!("{application}:batch/Job:a/b")});
        assert_eq!(
            stage(of("shop", "Sync"), "Suspended"),
            Some(StepStage::Pending)
        );
        assert_eq!(
            stage(of("shop", "PreSync"), "Failed"),
            Some(StepStage::Failed)
        );
        assert_eq!(
            stage(
                json!({"helm.sh/hook": "pre-install, pre-upgrade"}),
                "Complete"
            ),
            Some(StepStage::Done)
        );
        assert_eq!(stage(of("shop", "PostSync"), "Failed"), None);
        assert_eq!(stage(of("other", "Sync"), "Failed"), None);
        assert_eq!(stage(json!({}), "Failed"), None);
    }
}
