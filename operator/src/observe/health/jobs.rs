//! Reads what a pod of a Job is doing. Pure.

use kube::api::ObjectMeta;
use quorate_crds::JOB_LABEL;
use quorate_judge::observed::jobs::{JobPod, JobState};

use super::{ContainerStatus, INJECTED, PodSpec, PodStatus, template};

/// Returns `None` for a pod that no Job has made. Only the watch of starting pods can tell that a
/// sidecar has no files yet, so the state is never [`JobState::Starting`].
pub(in crate::observe) fn read(
    metadata: &ObjectMeta,
    spec: &PodSpec,
    status: &PodStatus,
) -> Option<JobPod> {
    let job = metadata.labels.as_ref()?.get(JOB_LABEL)?;
    let mut owners = metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.kind == "Job")?;
    let own = || {
        let all = (status.container_statuses.iter()).chain(&status.init_container_statuses);
        all.filter(|container| !container.name.starts_with(INJECTED))
    };
    let has_failed = |container: &ContainerStatus| {
        let is_down = container.state.running.is_none() && !container.has_succeeded();
        is_down && container.ends().any(|end| end.exit_code != 0)
    };
    let main = &status.container_statuses;
    let state = if !main.is_empty() && main.iter().all(ContainerStatus::has_succeeded) {
        JobState::Succeeded
    } else if !own().any(has_failed) {
        JobState::Running
    } else if spec.restart_policy.as_deref() == Some("Never") {
        JobState::Failed
    } else {
        JobState::Retrying
    };
    Some(JobPod {
        uid: metadata.uid.clone()?,
        name: metadata.name.clone().unwrap_or_default(),
        job: job.clone(),
        // The API server accepts any text as the name of an owner.
        job_name: format!("{:.63}", owner.name),
        spec: template::digest(spec),
        images: template::images(spec),
        state,
        started_at: own().flat_map(ContainerStatus::starts).max(),
        files: None,
    })
}
