//! Says what the status shows of content that comes with a new pod spec.

use kube_core::ResourceExt;
use quorate_crds::{
    DistributedConfig, Phase, Release, ReleaseStage, RollbackCause, Strategy, head::Head,
};

use super::{
    ConditionSet,
    conditions::{reconciling, stalled},
};
use crate::{
    Reason,
    decide::{
        facts::{RolloutInputs, rollout_of, words::name_list},
        releases::{Restraint, may_get_new_judges, restraint, waits_for_end_of_outage},
        verdict::returns,
    },
    observed::{Part, Pod},
};

/// Keeps deploy tools waiting while the outcome of a release is open.
#[must_use]
pub fn with_releases(
    conditions: ConditionSet,
    config: &DistributedConfig,
    head: &Head,
    inputs: &RolloutInputs,
) -> ConditionSet {
    let rolled_back = head
        .rollout_state
        .rolled_back
        .as_ref()
        .map(|of| of.revision);
    let is_announced = config.status.as_ref().is_some_and(|status| {
        status.phase == Some(Phase::RolledBack) && status.rolled_back == rolled_back
    });
    let keeps_other_files = || {
        let mut pods = inputs.reporting();
        pods.any(|(pod, report)| pod.part == Part::Unsuited && !report.has_files_of(head.revision))
    };
    let is_open = || {
        let has_waited = rollout_of(&config.spec).strategy == Strategy::Canary;
        !has_waited && !is_announced && may_get_new_judges(head, inputs)
    };
    match conditions.reason {
        Reason::RolledBack if is_open() => reconciling(
            Reason::RolloutProgressing,
            "the old pods have rejected it, and pods of a new version would try it again"
                .to_owned(),
        ),
        Reason::RolledBack if waits_for_end_of_outage(head, &rollout_of(&config.spec), inputs) => {
            reconciling(
                Reason::RolloutProgressing,
                "the old pods fail too, so the trial waits until the pods are healthy".to_owned(),
            )
        }
        Reason::RolledBack if awaits_second_try(config, head, inputs) => reconciling(
            Reason::RolloutProgressing,
            "a pod has crashed with it while the API server was down, so the pods have their old \
             files, and try it once more when they are healthy"
                .to_owned(),
        ),
        Reason::Published if let Some(workload) = failing_after_abort(head) => stalled(
            Reason::PodsFailing,
            format!(
                "the release of {workload} was aborted, and its older pods keep their earlier files, since one of them has failed with the published ones"
            ),
        ),
        Reason::Published if conditions.ready == Some(true) && keeps_other_files() => {
            ConditionSet {
                ready: Some(false),
                reconciling: true,
                ..conditions
            }
        }
        _ => conditions,
    }
}

/// Whether a deploy tool is to wait for the try that follows an outage of the API server. A pod
/// that does not recover in time turns the wait into a failure.
fn awaits_second_try(config: &DistributedConfig, head: &Head, inputs: &RolloutInputs) -> bool {
    let patience = inputs.times.aftermath().cast_unsigned();
    let mut last = head.rollout_state.rolled_back.iter();
    config.spec.workload.is_none()
        && returns::follows_api_outage(head)
        && last.any(|rollback| inputs.seen_since(rollback.at) < patience)
}

/// A workload whose older pods cannot use the files of its aborted release.
fn failing_after_abort(head: &Head) -> Option<&String> {
    let mut releases = head.rollout_state.health.releases.iter();
    let (workload, _) = releases.find(|(_, release)| release.fails_after_abort(head.revision))?;
    Some(workload)
}

/// Whether [`with_releases`] has kept the last rollback out of these conditions. No other field of
/// the status may show it then.
pub(super) fn is_verdict_open(conditions: &ConditionSet, head: &Head) -> bool {
    let state = &head.rollout_state;
    let is_idle = state.rollout.is_none() && state.baking_since.is_none();
    let may_wait = !state.health.releases.is_empty() || returns::follows_api_outage(head);
    conditions.reason == Reason::RolloutProgressing && is_idle && may_wait
}

/// The next step if the content of a release was rolled back, but its new pods are not known to
/// start on the published files.
pub(super) fn next_step(
    config: &DistributedConfig,
    head: &Head,
    inputs: &RolloutInputs,
) -> Option<String> {
    let state = &head.rollout_state;
    if let Some(workload) = failing_after_abort(head) {
        return Some(format!(
            "revert the change, or deploy the version of {workload} again that it was written for"
        ));
    }
    // A record outlasts the pods that a rollback of the workload has ended.
    let in_stage = |stage: ReleaseStage| {
        let releases = state.health.releases.iter().filter(|(workload, release)| {
            let mut staying = inputs.pods.staying_followers();
            let is_own = release.content.iter().any(|content| !content.follows_abort);
            is_own
                && release.stage() == Some(stage)
                && staying.any(|pod| is_new(pod, workload, release))
        });
        Some(name_list(releases.map(|(workload, _)| workload.as_str())))
            .filter(|names| !names.is_empty())
    };
    let is_rolled_back = state.rolled_back.is_some();
    let was_only_unready = (state.rolled_back.iter())
        .any(|rollback| state.rollback_cause(rollback) == RollbackCause::Unready);
    let mut contents = (state.health.releases.values()).filter_map(|of| of.content.as_ref());
    let may_be_outage = was_only_unready && contents.all(|content| !content.is_retried);
    let unproven = "have not started on the old files";
    let (workloads, doubt) = match in_stage(ReleaseStage::Stranded) {
        Some(workloads) if may_be_outage => (workloads, unproven),
        Some(workloads) => (workloads, "fail on the old files too"),
        None if is_rolled_back => (in_stage(ReleaseStage::Probing)?, unproven),
        None => return None,
    };
    let way_back = tool_of(config);
    let outage = if may_be_outage {
        "look for an outage, after which the change returns by itself; otherwise "
    } else {
        ""
    };
    Some(format!(
        "{outage}correct the release of {workloads}, whose new pods {doubt}, or roll back its pod \
         spec and its files together {way_back}"
    ))
}

/// How to roll back the published content together with the pod spec that it came with, if it did.
pub(super) fn way_back(config: &DistributedConfig, head: &Head) -> Option<String> {
    (head.rollout_state.comes_with_release(&head.hash)).then(|| {
        format!(
            "roll back the pod spec and its files together {}",
            tool_of(config)
        )
    })
}

/// The end of a sentence that says how the config's deploy tool rolls a release back.
fn tool_of(config: &DistributedConfig) -> String {
    let annotations = config.annotations();
    match annotations.get(quorate_crds::names::HELM_RELEASE) {
        Some(release) if !config.labels().contains_key("helm.toolkit.fluxcd.io/name") => {
            let namespace = annotations.get("meta.helm.sh/release-namespace").cloned();
            let namespace = namespace.or_else(|| config.namespace()).unwrap_or_default();
            format!(
                "with `helm rollback {release:.53} -n {namespace:.63}`, which after several failed \
                 upgrades needs the last good revision of `helm history`"
            )
        }
        _ => "by reverting their commit, or by applying the previous manifests".to_owned(),
    }
}

/// What the releases wait for, and which of their old pods keep older files. `is_withheld` says
/// whether the sources have a change that is neither published nor on trial.
pub(super) fn notes(
    config: &DistributedConfig,
    head: &Head,
    (inputs, is_withheld): (&RolloutInputs, bool),
) -> Vec<String> {
    let state = &head.rollout_state;
    let step = state.rollout.as_ref().and_then(|active| active.mode.step());
    let obstacle = match restraint(&config.spec, step, inputs) {
        _ if state.rollout.is_none() && !is_withheld => None,
        Some(Restraint::Pin) => Some("the pin is removed"),
        Some(Restraint::Suspension) => Some("`spec.suspend` is removed"),
        _ if state.rollout.is_none() => Some("it is no longer held"),
        Some(Restraint::Pause) => Some("the rollout has passed its pause"),
        Some(Restraint::TargetedStep) => Some("its steps by label, zone or node are complete"),
        None => None,
    };
    let mut notes = Vec::new();
    if inputs.pods.playing(Part::Waiting).next().is_some() {
        notes.push(format!(
            "the further pods of the restart wait for their files until its first pod has passed, \
             for at most two minutes; {} ends the wait",
            inputs.command("promote")
        ));
    }
    for (workload, release) in &state.health.releases {
        let pods = || inputs.pods.staying_followers();
        let is_waiting = |pod: &Pod| is_new(pod, workload, release) && !pod.ready;
        let lacks_content = release.since.is_some() && release.current.needs.is_none();
        if let Some(obstacle) = obstacle.filter(|_| lacks_content && pods().any(is_waiting)) {
            notes.push(format!(
                "the release of {workload} may be waiting for this change: its new pods are not \
                 ready, and start on the earlier files until {obstacle}"
            ));
        }
        let is_held = |pod: &&Pod| {
            let is_own = (pod.health.template.iter()).any(|of| of.workload == *workload);
            let has_hold = state.holds(&pod.uid) && !is_new(pod, workload, release);
            is_own && (has_hold || pod.health.awaits_restart)
        };
        let is_probing = release.stage() == Some(ReleaseStage::Probing);
        if is_probing && release.content.iter().any(|content| content.follows_abort) {
            notes.push(format!(
                "the release of {workload} was aborted, so its older pods keep their earlier files \
                 until one of them has worked with the published ones"
            ));
        }
        let held = name_list(pods().filter(is_held).map(|pod| pod.name.as_str()));
        if !held.is_empty() {
            notes.push(format!(
                "the old pods of {workload} keep their earlier files until they are replaced: {held}"
            ));
        }
    }
    notes
}

fn is_new(pod: &Pod, workload: &str, release: &Release) -> bool {
    (pod.health.template.iter()).any(|of| of.workload == workload && release.current.has(&of.hash))
}
