//! Warns of pods and Jobs that have started on other files than were written at that time.

use kube_core::ResourceExt;
use quorate_crds::{DistributedConfig, JobRun, JobStart, head::Head};

use crate::decide::facts::words::name_list;

/// The most warnings about workloads. Many workloads may share a config.
const MAX_WORKLOADS: usize = 3;

/// The warnings about starts that the published Secret records.
#[must_use]
pub fn start_warnings(config: &DistributedConfig, head: &Head) -> Vec<String> {
    let namespace = config.namespace().unwrap_or_default();
    let mut warnings = of_workloads(head, &namespace);
    warnings.extend(of_jobs(head, &namespace));
    warnings
}

/// Whether the files with this hash are what pods are meant to have, since the change that was to
/// replace them was rolled back.
fn is_back(hash: &str, head: &Head) -> bool {
    let state = &head.rollout_state;
    hash == head.hash && state.rolled_back.is_some() && state.rollout.is_none()
}

/// When the advice for a start on the files with this hash can be followed.
fn moment(hash: &str, head: &Head) -> &'static str {
    if hash == head.hash {
        " once the change is published"
    } else {
        ""
    }
}

fn of_workloads(head: &Head, namespace: &str) -> Vec<String> {
    let releases = head.rollout_state.health.releases.iter();
    let warnings = releases.filter_map(|(workload, release)| {
        let starts = release.deploy.as_ref()?.older_starts.as_ref()?;
        let command = (starts.kind.as_ref()).map(|kind| {
            format!(" with `kubectl rollout restart {kind}/{workload} -n {namespace}`")
        });
        (!is_back(&starts.files, head)).then(|| {
            format!(
                "new pods of {workload} have started on the files from before a change that was \
                 pending. If their program reads a changed setting only at its start, \
                 restart them{}{}",
                command.unwrap_or_default(),
                moment(&starts.files, head),
            )
        })
    });
    warnings.take(MAX_WORKLOADS).collect()
}

fn of_jobs(head: &Head, namespace: &str) -> Vec<String> {
    let state = &head.rollout_state;
    let jobs = |is_meant: &dyn Fn(&JobStart) -> bool| {
        let meant: Vec<_> = state
            .health
            .jobs
            .values()
            .filter(|job| is_meant(job))
            .collect();
        let names = name_list(meant.iter().map(|job| job.name.as_str()));
        let subject = match meant.len() {
            1 => format!("Job {names} has"),
            _ => format!("each of the Jobs {names} has"),
        };
        Some((*meant.first()?, subject))
    };
    let is_gone = |job: &JobStart| {
        let is_on_trial = (state.rollout.iter()).any(|active| active.proposal.hash == job.change);
        let was_proposed = job.candidate.is_some();
        was_proposed && job.change != head.hash && !is_on_trial
    };
    let older = jobs(&|job| job.run == JobRun::OnOlderFiles && !is_back(&job.published, head));
    let failed = jobs(&|job| job.run == JobRun::FailedWithChange);
    let undone = jobs(&|job| job.run == JobRun::OnChange && is_gone(job));
    let warnings = [
        older.map(|(first, subject)| {
            format!(
                "{subject} started on the files from before a change that was pending. If it \
                 needs that change, as a migration may, run it again{}",
                moment(&first.published, head)
            )
        }),
        failed.map(|(first, subject)| {
            format!(
                "{subject} failed with the change: `kubectl logs job/{} -n {namespace}` shows \
                 why",
                first.name
            )
        }),
        undone.map(|(_, subject)| {
            format!(
                "{subject} run with a change that was then rolled back or reverted. Its work \
                 is not undone, so check that it suits the files that the pods have"
            )
        }),
    ];
    warnings.into_iter().flatten().collect()
}
