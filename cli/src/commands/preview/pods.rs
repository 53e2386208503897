//! The pods that a rollout would ask, if it began now.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams, core::Selector};
use quorate_crds::{DistributedConfig, Placement, ReplicaState, Rollout, Strategy, names};
use serde::Serialize;

use crate::{
    cluster::{Cluster, list_readable},
    exit::{CliError, Result},
    format::{Style, count},
};

/// The most names in a line, without `-o wide`.
const MAX_NAMES: usize = 10;

/// A pod of a config.
pub struct Participant {
    name: String,
    placement: Placement,
    /// Whether it counts in a Quorum.
    votes: bool,
    /// Whether it reports that it follows the published Secret.
    follows: bool,
}

/// A vote, a step of a Canary, or the publication.
#[derive(Serialize)]
pub struct Stage {
    name: String,
    /// How many of the pods must accept, or are chosen. Which ones depends on the candidate's uid.
    needed: usize,
    pods: Vec<String>,
    pause: bool,
}

pub async fn list(cluster: &Cluster, config: &DistributedConfig) -> Result<Vec<Participant>> {
    let of_config =
        ListParams::default().labels(&format!("{}={}", names::LABEL_CONFIG, config.name_any()));
    let reports = list_readable(&cluster.replicas(), &of_config)
        .await?
        .into_iter();
    let reports: BTreeMap<_, _> = reports
        .map(|report| (report.spec.pod_uid, report.spec.state))
        .collect();
    let selector = Selector::try_from(config.spec.selector.clone().unwrap_or_default());
    let selector = selector.map_err(|error| CliError::new(format!("spec.selector: {error}")))?;
    let living = ListParams::default()
        .labels_from(&selector)
        .fields("status.phase!=Succeeded,status.phase!=Failed");
    let pods = list_readable(
        &Api::namespaced(cluster.client.clone(), &cluster.namespace),
        &living,
    )
    .await?;
    let participant = |pod: Pod| {
        let (report, stays) = (
            reports.get(&pod.uid()?),
            pod.metadata.deletion_timestamp.is_none(),
        );
        let mut conditions = pod
            .status
            .iter()
            .flat_map(|status| status.conditions.iter().flatten());
        let is_ready =
            conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True");
        let is_pinned = pod
            .annotations()
            .contains_key(&names::pin(&config.name_any()));
        (report.is_some() || config.spec.selector.is_some() && !is_pinned).then(|| Participant {
            name: pod.name_any(),
            placement: Placement {
                labels: pod.labels().clone(),
                node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            },
            votes: report.is_some() || is_ready && stays,
            follows: stays
                && !matches!(
                    report,
                    None | Some(ReplicaState::Stale | ReplicaState::Orphaned)
                ),
        })
    };
    Ok(pods.into_iter().filter_map(participant).collect())
}

pub fn stages(rollout: &Rollout, pods: &[Participant]) -> Vec<Stage> {
    let (has_default_steps, rollout) = (rollout.has_default_steps(), rollout.with_defaults());
    let stage = |name: &str, takes_part: &dyn Fn(&Participant) -> bool| {
        let pods: Vec<_> = pods
            .iter()
            .filter(|pod| takes_part(pod))
            .map(|pod| pod.name.clone())
            .collect();
        Stage {
            name: name.to_owned(),
            needed: pods.len(),
            pods,
            pause: false,
        }
    };
    let vote = (rollout.strategy == Strategy::Quorum).then(|| {
        let all = stage("vote", &|pod| pod.votes);
        Stage {
            needed: rollout.quorum.unwrap_or_default().needed(all.needed),
            ..all
        }
    });
    let steps = rollout.steps.iter().zip(1..).map(|(step, number)| {
        let (matches, pause) = (step.matcher(), step.pause.is_some());
        let all = stage(&format!("step {number}"), &|pod| {
            !pause && pod.follows && matches(&pod.placement)
        });
        Stage {
            needed: step.size(all.needed),
            pause,
            ..all
        }
    });
    let mut steps: Vec<_> = steps.collect();
    if has_default_steps {
        // A default step that adds no pod is skipped.
        steps.retain(|step| !step.pods.is_empty());
        steps.dedup_by_key(|step| step.needed);
    }
    vote.into_iter()
        .chain(steps)
        .chain([stage("publication", &|_| true)])
        .collect()
}

impl Stage {
    pub fn text(&self, style: Style) -> String {
        let Self {
            name,
            needed,
            pods,
            pause,
        } = self;
        let names = match pods.len() {
            _ if *pause => return format!("{name}: waits for `resume`\n"),
            0 => return format!("{name}: no pod\n"),
            many if many > MAX_NAMES && !style.wide => {
                pods[..MAX_NAMES].join(", ") + ", … (-o wide lists all)"
            }
            _ => pods.join(", "),
        };
        format!(
            "{name}: {needed} of {}: {names}\n",
            count(pods.len(), "pod", "pods")
        )
    }
}
