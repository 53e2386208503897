//! Adapts the next step to a workload's release, and says which commands have an effect.

use kube_core::ResourceExt;
use quorate_crds::{Account, Rollout, WorkloadAction, WorkloadChange, WorkloadKind, WorkloadState};

use super::Facts;
use crate::{
    decide::{
        delivery::{halt, rotation::ServingPods},
        facts::{proofs, words::name_list},
        verdict::good,
    },
    observed::{Succession, Tool, target_of},
    status::{
        LackingSource,
        account::{About, Advice, Reading, Terms, advice::fitting},
    },
};

/// The next step, which differs from that of [`Advice::next_step`] if a release has a part in it.
pub(super) fn next_step(
    facts: &Facts<'_>,
    reading: &Reading,
    change: Option<&WorkloadChange>,
) -> Option<String> {
    let (namespace, advice) = (facts.config.namespace()?, reading.advice.as_ref()?);
    let mut terms = Terms {
        config: facts.config,
        target: target_of(facts.config),
        sources: Some(sources_to_correct(facts, reading, change)),
        way_back: way_back(facts, change),
    };
    if may_helm_wait(facts) {
        terms
            .way_back
            .insert_str(0, "stop any running upgrade and ");
    }
    let Terms {
        target, way_back, ..
    } = &terms;
    let brought_template = brought_template(facts, change);
    let other_way = if was_stopped_by_logs(facts, reading) {
        terms.if_lines_are_expected()
    } else if may_have_met_a_lock(facts, reading) {
        format!(
            "; if two pods cannot run at once, as on a locked volume, set the strategy Recreate \
             and run {}",
            terms.command("retry")
        )
    } else {
        String::new()
    };
    Some(match advice {
        Advice::Correct | Advice::FindOutage
            if let Some(old) =
                (facts.serving_pods()).filter(ServingPods::fail_with_the_secrets) =>
        {
            format!(
                "check {}, with which the old version fails too, and then correct the release, or \
                 {way_back}",
                name_list(old.rotation.secrets.iter().map(String::as_str)),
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
            format!("correct the release, or {way_back}{other_way}")
        }
        Advice::Correct | Advice::Inspect(Some(_)) => advice.next_step(&terms) + &other_way,
        Advice::FindOutage if facts.is_baking() && halt::is_possible(facts.head, facts.inputs) => {
            format!(
                "look for an outage of a database or another dependency, or run {} if this change \
                 is the fix and needs all pods",
                terms.command("promote --force")
            )
        }
        Advice::DecideOnUndo if brought_template && !can_take_back(facts) => {
            format!("look for another cause, and if there is none, {way_back}")
        }
        Advice::FinishUndo if brought_template => format!("to roll the release back, {way_back}"),
        Advice::Create if let Some(lacking) = facts.lacking().find(|of| of.source.is_secret) => {
            format!(
                "create what is missing; to revoke the old values, give it new ones and run \
                 `kubectl quorate erase {} -n {namespace}`",
                lacking.source
            )
        }
        Advice::Resume if facts.workload.reference.kind == WorkloadKind::Deployment => {
            format!("run `kubectl rollout resume {target}`")
        }
        Advice::AllowCopies if !facts.workload.template.is_aside() => format!(
            "once your admission policies accept pods that name a ConfigMap or Secret \
             NAME.q-SUFFIX, each new pod is protected again, and `kubectl rollout restart \
             {target}` brings the present sources to all"
        ),
        _ => advice.next_step(&terms),
    })
}

/// Whether the logs have given the verdict that the state is about.
fn was_stopped_by_logs(facts: &Facts<'_>, reading: &Reading) -> bool {
    let state = &facts.head.rollout_state;
    if reading.about == About::Rejected {
        let rejected = (state.rolled_back.as_ref()).and_then(|last| state.rejected(&last.hash));
        return rejected.is_some_and(|rejected| rejected.logs.is_some());
    }
    let stall = proofs::owed(facts.head, facts.inputs.code());
    let has_halted = stall.is_some_and(|stall| stall.gates.contains(Rollout::LOG_GATE));
    reading.about == About::Current && (has_halted || facts.inputs.logs.harm().is_some())
}

/// Names the sources of a change. A password that was rolled back with the change, and has since
/// reached the pods alone, needs no correction and is left out.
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
    let origins = &facts.findings.origins;
    let mut names: Vec<_> = (names.into_iter())
        .map(|name| origins.get(name).map_or(name, String::as_str))
        .collect();
    names.dedup();
    name_list(names.into_iter())
}

/// Whether only a restart has brought sources on which no pod has worked. The earlier template
/// would read the same sources, so a rollback of the template would not help.
fn is_restart_on_untried_sources(facts: &Facts<'_>, change: Option<&WorkloadChange>) -> bool {
    change.is_some_and(|change| change.fields == [WorkloadChange::RESTART])
        && proofs::of_code(facts.head, &facts.workload.template.code).is_none()
}

/// Whether a Helm upgrade may still be waiting for the pods. A rollback during that wait makes the
/// pods ready, and the upgrade would report success for a release that does not run. So the advice
/// is to stop the upgrade first.
fn may_helm_wait(facts: &Facts<'_>) -> bool {
    let write = facts.workload.template_write.as_ref();
    facts.is_baking() && write.is_some_and(|write| write.tool == Tool::Helm)
}

/// Whether the new pod has failed beside a Deployment's only pod, with which it shares a volume. If
/// the old pod locks that volume, every change fails.
fn may_have_met_a_lock(facts: &Facts<'_>, reading: &Reading) -> bool {
    let workload = facts.workload;
    matches!(
        reading.state,
        WorkloadState::Halted | WorkloadState::TakenBack
    ) && workload.shares_a_volume
        && workload.reference.kind == WorkloadKind::Deployment
        && (workload.state.succession, workload.state.desired) == (Succession::Surge, 1)
}

/// Whether a change has brought the present pod template, and still has its content.
pub(super) fn brought_template(facts: &Facts<'_>, change: Option<&WorkloadChange>) -> bool {
    let versions = change.and_then(|change| change.from.as_ref().zip(change.to.as_ref()));
    versions.is_some_and(|(from, to)| {
        from.template != to.template && to.hash.as_ref() == Some(&facts.head.hash)
    })
}

/// How to roll a release back with the tool that has made it. Another tool's rollback would go to
/// another version, or be undone by self-healing.
pub(super) fn way_back(facts: &Facts<'_>, change: Option<&WorkloadChange>) -> String {
    let (workload, target) = (facts.workload, target_of(facts.config));
    let tool = workload.template_write.as_ref().map(|write| &write.tool);
    let good = change.and_then(|change| change.from.as_ref()?.name.as_ref());
    let good = (workload.versions.iter()).find(|version| Some(&version.name) == good);
    // A plain rollback goes back by one release, which may have failed too. So the command names
    // the good revision if that is further back.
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

/// The last revision of the Helm release before the workload left the version that has worked. Helm
/// reports success for whatever it does not wait for, so its own verdict is not enough.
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
        || facts.lacking().any(LackingSource::needs_person)
        || facts.lacking().any(LackingSource::awaits_reader);
    let is_pod_spec_alone = brought_template(facts, change)
        && change.is_some_and(|change| {
            change.sources.is_empty() && change.fields != [WorkloadChange::RESTART]
        });
    let can_undo = match (reading.about, reading.state) {
        // `undo` only restores older content, which cannot cure a change of the pod spec alone.
        _ if is_pod_spec_alone => false,
        _ if is_baking => can_take_back(facts),
        (About::Rejected | About::Lacking, _) => false,
        (About::Current, WorkloadState::Failing) if !can_take_back(facts) => false,
        _ => good::before_last_change(head, facts.log).is_some(),
    };
    let can_halt = is_baking && !can_undo && !has_failed && halt::is_possible(head, inputs);
    fitting(&[
        (WorkloadAction::Allow, facts.findings.denied.is_some()),
        (WorkloadAction::Retry, can_retry),
        (WorkloadAction::Promote, is_baking),
        (WorkloadAction::Undo, can_undo),
        (WorkloadAction::Halt, can_halt),
    ])
}
