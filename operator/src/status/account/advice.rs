//! Words the next step, and says which commands have an effect.

use kube::ResourceExt;
use quorate_crds::{Account, WorkloadAction, WorkloadChange, WorkloadKind, WorkloadState, names};

use super::{
    Facts,
    reading::{About, Advice, Reading},
};
use crate::{
    decide::{
        delivery::{halt, rotation::ServingPods},
        facts::{proofs, words::name_list},
        verdict::good,
    },
    status::LackingSource,
    store::{Succession, Tool},
};

/// The next step as a clause that begins with a verb. Its commands can be pasted as they are.
#[allow(clippy::too_many_lines, reason = "a table with one row for each kind")]
pub(super) fn next_step(
    facts: &Facts<'_>,
    reading: &Reading,
    change: Option<&WorkloadChange>,
) -> Option<String> {
    let (namespace, workload) = (facts.config.namespace()?, &facts.workload.reference);
    let target = target(facts);
    let plugin = |command: &str| format!("`kubectl quorate {command} {target}`");
    let sources = sources_to_correct(facts, reading, change);
    let brought_template = brought_template(facts, change);
    let way_back = || {
        let way_back = way_back(facts, change);
        if may_helm_wait(facts) {
            format!("stop any running upgrade and {way_back}")
        } else {
            way_back
        }
    };
    let describe = |object: &str| format!("`kubectl describe {object}`");
    let or_recreate = if may_have_met_a_lock(facts, reading) {
        format!(
            "; if two pods cannot run at once, as on a locked volume, set the strategy Recreate \
             and run {}",
            plugin("retry")
        )
    } else {
        String::new()
    };
    Some(match reading.advice.clone()? {
        Advice::Correct | Advice::FindOutage
            if let Some(old) = facts
                .serving_pods()
                .filter(ServingPods::fail_with_the_secrets) =>
        {
            format!(
                "check {}, with which the old version fails too, and then correct the release, or \
                 {}",
                name_list(old.rotation.secrets.iter().map(String::as_str)),
                way_back()
            )
        }
        Advice::Correct | Advice::SuspectRelease
            if is_restart_on_untried_sources(facts, change) =>
        {
            "check the ConfigMaps and Secrets, which may have an old mistake; a correction rolls \
             out by itself"
                .to_owned()
        }
        Advice::Correct if brought_template => {
            format!("correct the release, or {}{or_recreate}", way_back())
        }
        Advice::Correct => format!("correct the change, which is still in {sources}{or_recreate}"),
        Advice::SuspectRelease => format!("if the release is the cause, {}", way_back()),
        Advice::FindOutage if facts.is_baking() && halt::is_possible(facts.head, facts.inputs) => {
            format!(
                "look for an outage of a database or another dependency, or run {} if this change \
                 is the fix and needs all pods",
                plugin("promote --force")
            )
        }
        Advice::AskGates => format!("see what the pods answer with {}", plugin("gates")),
        Advice::FindOutage => {
            "look for an outage of a database or another dependency, since the change may not be \
             the cause"
                .to_owned()
        }
        Advice::Inspect(pod) => format!(
            "find the cause with {}{or_recreate}",
            describe(&format!("pod {pod} -n {namespace}"))
        ),
        Advice::CheckImage => format!(
            "check the image's name and its pull secret, or {}",
            way_back()
        ),
        Advice::ReadEvents => format!("find the cause with `kubectl events -n {namespace}`"),
        Advice::DecideOnUndo if brought_template && !can_take_back(facts) => {
            format!(
                "look for another cause, and if there is none, {}",
                way_back()
            )
        }
        Advice::DecideOnUndo => format!(
            "look for another cause, and if there is none, run {}",
            plugin("undo")
        ),
        Advice::MindQuorum => {
            "look for another cause, and if there is none, correct the change and delete the pods"
                .to_owned()
        }
        Advice::FinishUndo if brought_template => {
            format!("to take the release back, {}", way_back())
        }
        Advice::FinishUndo => format!(
            "undo it in {sources} too, or bring it back with {}",
            plugin("retry")
        ),
        Advice::Allow => format!(
            "correct {sources}, or run {} if the change is meant",
            plugin("allow")
        ),
        Advice::Create => match facts.lacking().find(|lacking| lacking.source.is_secret) {
            Some(LackingSource { source, .. }) => format!(
                "create what is missing; to revoke the old values, give it new ones and run \
                 `kubectl quorate erase {source} -n {namespace}`"
            ),
            None => "create what is missing".to_owned(),
        },
        Advice::RetryHeld => format!(
            "deploy again, or try the change anyway with {}",
            plugin("retry")
        ),
        Advice::Resume if workload.kind == WorkloadKind::Deployment => {
            format!("run `kubectl rollout resume {target}`")
        }
        Advice::Resume => "delete the old pods, one at a time".to_owned(),
        Advice::LowerPartition => {
            "lower the partition when the other pods are to follow".to_owned()
        }
        Advice::DeleteLeftovers => {
            "delete the pods on the new version, which their workload does not replace by itself"
                .to_owned()
        }
        Advice::RevertSources => format!(
            "revert the ConfigMaps and Secrets too, or get the present ones with `kubectl rollout \
             restart {target}`"
        ),
        Advice::BeginNow => format!("to begin now, run `kubectl rollout restart {target}`"),
        Advice::CheckAndRestart => {
            format!("check {sources}, and then run `kubectl rollout restart {target}`")
        }
        Advice::DeleteStrays => {
            "delete the pod without copies when you can afford its restart".to_owned()
        }
        Advice::JudgeSlowStart(pod) => {
            format!(
                "read `kubectl logs {pod} -n {namespace}`, and correct the change if the pod \
                 hangs on it"
            )
        }
        Advice::EndSlowStart(pod) => {
            format!("if it hangs, run `kubectl delete pod {pod} -n {namespace}`")
        }
        Advice::Unpin => format!("run {} when the pods are to get it", plugin("unpin")),
        Advice::Unsuspend => format!(
            "remove `spec.suspend` from dcfg/{}",
            facts.config.name_any()
        ),
        Advice::SeeOtherWorkload(other) => {
            let other = format!("{:?}/{}", other.kind, other.name).to_lowercase();
            format!("run `kubectl quorate status {other} -n {namespace}`, and follow its next step")
        }
        Advice::AllowCopies if !facts.workload.template.is_aside() => {
            format!(
                "once your admission policies accept pods that name a ConfigMap or Secret \
                 NAME.q-SUFFIX, each new pod is protected again, and `kubectl rollout restart \
                 {target}` brings the present sources to all"
            )
        }
        Advice::AllowCopies => format!(
            "let your admission policies accept pods that name a ConfigMap or Secret \
             NAME.q-SUFFIX, and then change the pod template's annotation {} from {:?} to any \
             other value, which turns protection on again",
            names::STAMP,
            names::STAMP_ASIDE
        ),
    })
}

/// Names the sources of a change, except a password that was taken back with it and has gone on
/// alone.
fn sources_to_correct(
    facts: &Facts<'_>,
    reading: &Reading,
    change: Option<&WorkloadChange>,
) -> String {
    let sources = change.iter().flat_map(|change| &change.sources);
    let mut names: Vec<_> = sources.map(|source| source.name.as_str()).collect();
    let is_lacking = |name: &&str| {
        facts
            .lacking()
            .any(|lacking| lacking.source.to_string() == *name)
    };
    if reading.about == About::Rejected && names.iter().any(is_lacking) {
        names.retain(is_lacking);
    }
    if names.is_empty() {
        return "the ConfigMaps and Secrets".to_owned();
    }
    name_list(names.into_iter())
}

/// Whether only a restart has brought sources on which no pod has worked. The template before it
/// would read the same sources.
fn is_restart_on_untried_sources(facts: &Facts<'_>, change: Option<&WorkloadChange>) -> bool {
    change.is_some_and(|change| change.fields == [WorkloadChange::RESTART])
        && proofs::of_code(facts.head, &facts.workload.template.code).is_none()
}

/// Whether a Helm upgrade may still be waiting for the pods. A rollback beside it makes them ready,
/// so that upgrade would report success for a release that does not run.
fn may_helm_wait(facts: &Facts<'_>) -> bool {
    let write = facts.workload.template_write.as_ref();
    facts.is_baking() && write.is_some_and(|write| write.tool == Tool::Helm)
}

/// Whether the new pod has failed beside a Deployment's only pod, with which it shares a volume.
/// If that is locked, every change fails.
fn may_have_met_a_lock(facts: &Facts<'_>, reading: &Reading) -> bool {
    let workload = facts.workload;
    matches!(
        reading.state,
        WorkloadState::Halted | WorkloadState::TakenBack
    ) && workload.shares_a_volume
        && workload.reference.kind == WorkloadKind::Deployment
        && (workload.state.succession, workload.state.desired) == (Succession::Surge, 1)
}

/// The workload as commands take it: `deployment/web -n shop`.
fn target(facts: &Facts<'_>) -> String {
    let (namespace, workload) = (facts.config.namespace(), &facts.workload.reference);
    let namespace = namespace.unwrap_or_default();
    format!("{:?}/{} -n {namespace}", workload.kind, workload.name).to_lowercase()
}

/// Whether a change has brought the present pod template, and still has its content.
pub(super) fn brought_template(facts: &Facts<'_>, change: Option<&WorkloadChange>) -> bool {
    let versions = change.and_then(|change| change.from.as_ref().zip(change.to.as_ref()));
    versions.is_some_and(|(from, to)| {
        from.template != to.template && to.hash.as_ref() == Some(&facts.head.hash)
    })
}

/// How the tool that has made a release takes it back. Another tool's rollback would go to another
/// version, or be undone by self-healing.
pub(super) fn way_back(facts: &Facts<'_>, change: Option<&WorkloadChange>) -> String {
    let (workload, target) = (facts.workload, target(facts));
    let tool = workload.template_write.as_ref().map(|write| &write.tool);
    let good = change.and_then(|change| change.from.as_ref()?.name.as_ref());
    let good = (workload.versions.iter()).find(|version| Some(&version.name) == good);
    // A plain rollback goes back by one release, which may have failed too.
    let is_further_back = good
        .zip(workload.predecessor())
        .filter(|(good, previous)| !good.template.is_like(&previous.template));
    match (tool, &workload.deployer.helm_release, is_further_back) {
        (Some(Tool::ArgoCd | Tool::Flux), ..) => "revert its commit".to_owned(),
        (Some(Tool::Helm), Some(name), _) => {
            let namespace = workload.deployer.helm_namespace.clone();
            let namespace = namespace.or_else(|| facts.config.namespace());
            let namespace = namespace.unwrap_or_default();
            match change.and_then(|change| last_good_revision(facts, change)) {
                Some(number) => format!("run `helm rollback {name} {number} -n {namespace}`"),
                None => format!(
                    "roll back to the last good one of `helm history {name} -n {namespace}`"
                ),
            }
        }
        (.., Some((good, _))) => {
            format!(
                "run `kubectl rollout undo {target} --to-revision={}`",
                good.number
            )
        }
        (.., None) => format!("run `kubectl rollout undo {target}`"),
    }
}

/// The last revision of the Helm release before the workload left the version that has worked.
/// Helm's own verdict is not enough, since it reports success for whatever it does not wait for.
fn last_good_revision(facts: &Facts<'_>, change: &WorkloadChange) -> Option<i64> {
    let good = &change.from.as_ref()?.template;
    let is_away =
        |earlier: &&WorkloadChange| earlier.to.as_ref().is_none_or(|to| to.template != *good);
    let since_then = facts
        .previous
        .into_iter()
        .flat_map(Account::changes)
        .take_while(is_away);
    let releases = since_then.filter(|earlier| {
        earlier
            .from
            .as_ref()
            .is_some_and(|from| from.template == *good)
    });
    let left_at = releases
        .map(|earlier| earlier.time.0)
        .fold(change.time.0, Ord::min);
    let until_then = facts
        .helm_history
        .iter()
        .rev()
        .filter(|revision| revision.began <= left_at);
    Some(
        until_then
            .skip(1)
            .find(|revision| revision.has_succeeded)?
            .number,
    )
}

fn can_take_back(facts: &Facts<'_>) -> bool {
    good::has_way_back(facts.head, facts.log, facts.inputs)
}

/// The commands that have an effect on what the state is about.
pub(super) fn actions(
    facts: &Facts<'_>,
    reading: &Reading,
    change: Option<&WorkloadChange>,
) -> Vec<WorkloadAction> {
    let (head, inputs, is_baking) = (facts.head, facts.inputs, facts.is_baking());
    if facts.config.spec.pin.is_some() {
        return vec![WorkloadAction::Unpin];
    }
    let has_failed = halt::standing(head, inputs).is_some();
    let can_retry = has_failed
        || head.rollout_state.rolled_back.is_some()
        || facts.lacking().any(LackingSource::needs_person);
    let is_pod_spec_alone = brought_template(facts, change)
        && change.is_some_and(|change| {
            change.sources.is_empty() && change.fields != [WorkloadChange::RESTART]
        });
    let can_undo = match (reading.about, reading.state) {
        // Older content is no cure for a pod spec.
        _ if is_pod_spec_alone => false,
        _ if is_baking => can_take_back(facts),
        (About::Rejected | About::Lacking, _) => false,
        (About::Current, WorkloadState::Failing) if !can_take_back(facts) => false,
        _ => good::before_last_change(head, facts.log).is_some(),
    };
    let can_halt = is_baking && !can_undo && !has_failed && halt::is_possible(head, inputs);
    let all = [
        (WorkloadAction::Allow, facts.findings.denied.is_some()),
        (WorkloadAction::Retry, can_retry),
        (WorkloadAction::Promote, is_baking),
        (WorkloadAction::Undo, can_undo),
        (WorkloadAction::Halt, can_halt),
    ];
    let fitting = all.into_iter().filter(|(_, fits)| *fits);
    fitting.map(|(action, _)| action).collect()
}
