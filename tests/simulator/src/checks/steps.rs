//! The steps of a Canary: which pods they choose, and when they end.

use std::time::Duration;

use quorate_crds::{ActiveRollout, RolloutMode, names};
use quorate_testing::{
    history::{Check, annotation},
    require,
};

use super::{
    Transition,
    rollouts::{votes, was_commanded},
    rules::{PodView, asked, count, is_pause, matches, span, virtual_time},
};
use crate::{node, trace::Trace};

pub const CHECKS: &[Check<Trace>] = &[
    ("step-pods", step_pods),
    ("step-size", step_size),
    ("new-pods-wait", new_pods_wait),
    ("canary-steps", canary_steps),
    ("pause-steps", pause_steps),
    ("ready-gate", ready_gate),
];

/// How long a step waits for silent pods.
pub(super) const SILENCE: Duration = Duration::from_secs(60);

/// Times in a status, and those of the creation of objects, are whole seconds.
const ROUNDING: Duration = Duration::from_secs(1);

/// A write that begins a step, or chooses other pods for it.
struct Choice<'a> {
    write: Transition<'a>,
    before: Option<&'a ActiveRollout>,
    after: &'a ActiveRollout,
}

impl Choice<'_> {
    fn was_chosen(&self, pod: &PodView<'_>) -> bool {
        self.before.is_some_and(|before| pod.is_chosen(before))
    }

    fn adds(&self, pod: &PodView<'_>) -> bool {
        pod.is_chosen(self.after) && !self.was_chosen(pod)
    }
}

fn choices(trace: &Trace) -> impl Iterator<Item = Choice<'_>> {
    trace.transitions().filter_map(|write| {
        let after = write.after.rollout_state.rollout.as_ref()?;
        let before = write.before.rollout_state.rollout.as_ref();
        let before = before.filter(|before| before.proposal == after.proposal);
        let is_new = after.mode.step().is_some() && before.is_none_or(|one| one.mode != after.mode);
        is_new.then_some(Choice {
            write,
            before,
            after,
        })
    })
}

/// Returns the writes that end a step without `promote`, each with the rollout in that step.
pub(super) fn ends(trace: &Trace) -> impl Iterator<Item = (Transition<'_>, &ActiveRollout)> {
    trace.transitions().filter_map(|write| {
        let active = write.before.rollout_state.rollout.as_ref()?;
        let (revision, step) = (active.proposal.revision, active.mode.step()?);
        let is_end = if let Some(next) = &write.after.rollout_state.rollout {
            next.mode.step() != Some(step)
        } else {
            let mut commands = [names::PROMOTE, names::FORCE_PROMOTE].into_iter();
            write.after.revision == revision
                && !commands.any(|command| was_commanded(trace, command, revision))
        };
        is_end.then_some((write, active))
    })
}

/// A step only adds pods, and only those that match all its fields. A pause adds none.
fn step_pods(trace: &Trace) -> Result<(), String> {
    for choice in choices(trace) {
        let (step, at) = (trace.rules().step(choice.after), choice.write.at);
        for pod in trace.pods_before(&choice.write) {
            let name = pod.name;
            require!(
                pod.is_chosen(choice.after) || !choice.was_chosen(&pod),
                "at {at:?}, {step} drops {name}"
            );
            require!(
                !choice.adds(&pod) || matches(step, pod.pod) && !is_pause(step),
                "at {at:?}, {step} adds {name}"
            );
        }
    }
    Ok(())
}

/// A step has as many of the matching pods that report as it asks for, rounded up.
fn step_size(trace: &Trace) -> Result<(), String> {
    for choice in choices(trace) {
        let (step, at) = (trace.rules().step(choice.after), choice.write.at);
        let mut pods = trace.pods_before(&choice.write);
        pods.retain(|pod| matches(step, pod.pod) && pod.may_report());
        let fewest = asked(step, count(&pods, PodView::surely_follows));
        let chosen = count(&pods, |pod| pod.is_chosen(choice.after));
        require!(chosen >= fewest, "at {at:?}, {step} has {chosen} pods");
        // The hash also takes in the new pods that it ranks before an earlier canary pod.
        let has_new_pods = choice.before.is_some_and(|before| {
            let RolloutMode::CanaryStep { created_before, .. } = before.mode else {
                return false;
            };
            let mut created = trace.of("ConfigReplica").filter(|one| one.before.is_null());
            created.any(|one| {
                (virtual_time(created_before)..=at).contains(&one.at.saturating_sub(ROUNDING))
            })
        });
        let most = asked(step, pods.len());
        // A canary pod that has fallen silent keeps its place beside its successor.
        let lost = choice
            .write
            .after
            .rollout_state
            .health
            .lost_canaries
            .as_ref();
        let most = most + lost.map_or(0, |lost| lost.successors.len());
        pods.retain(PodView::surely_follows);
        let chosen = count(&pods, |pod| pod.is_chosen(choice.after));
        require!(
            chosen <= most || has_new_pods || !pods.iter().any(|pod| choice.adds(pod)),
            "at {at:?}, {step} has {chosen} pods"
        );
    }
    Ok(())
}

/// A pod that is created during a step reads the published revision until pods are chosen again.
fn new_pods_wait(trace: &Trace) -> Result<(), String> {
    for (at, files) in trace.files() {
        let Some((revision, _)) = files.set else {
            continue;
        };
        let mut heads = trace.heads().take_while(|(since, _)| *since <= at);
        if heads.any(|(_, head)| head.revision == revision) {
            continue;
        }
        let created = trace.named("Pod", &files.pod).next().unwrap().at;
        let was_there = choices(trace).any(|choice| {
            choice.after.proposal.revision == revision
                && (created.saturating_sub(ROUNDING)..=at).contains(&choice.write.at)
        });
        require!(was_there, "at {at:?}: {files:?}");
    }
    Ok(())
}

/// No step is skipped. It ends when its canary pods have answered, and one that matches it has run
/// the candidate for the bake time.
fn canary_steps(trace: &Trace) -> Result<(), String> {
    let rules = trace.rules();
    for (write, active) in ends(trace) {
        let (step, at, revision) = (rules.step(active), write.at, active.proposal.revision);
        let next = write.after.rollout_state.rollout.as_ref();
        let next = next.map_or(Some(rules.steps().len()), |next| next.mode.step());
        require!(
            next == active.mode.step().map(|index| index + 1),
            "at {at:?}, {next:?} follows {active:?}"
        );
        if is_pause(step) {
            continue;
        }
        let pod = |name| &trace.named("Pod", name).next().unwrap().after;
        let first = votes(trace, active, at).find(|vote| matches(step, pod(&vote.by)));
        let first = first.ok_or_else(|| format!("at {at:?}, no pod of {step} has run it"))?;
        if trace.has_wrong_clocks {
            continue;
        }
        let began = virtual_time(active.since);
        require!(
            at + ROUNDING >= first.at.max(began) + span(&step["bakeTime"]),
            "at {at:?}, {step} has not baked: {active:?}"
        );
        for pod in trace.pods_before(&write) {
            let is_silent = !pod.may_say("Applied", revision) && !pod.may_say("Rejected", revision);
            require!(
                !(pod.surely_follows() && pod.is_chosen(active) && is_silent)
                    || at >= began + SILENCE,
                "at {at:?}, {step} has not waited for {}",
                pod.name
            );
        }
    }
    Ok(())
}

/// A pause step ends only by a `resume` that names the revision and the step.
fn pause_steps(trace: &Trace) -> Result<(), String> {
    for (write, active) in ends(trace).filter(|(_, active)| is_pause(trace.rules().step(active))) {
        let number = active.mode.step().unwrap() + 1;
        let wanted = format!("{}/{number}", active.proposal.revision);
        let mut configs = trace.configs().take_while(|config| config.at <= write.at);
        require!(
            configs.any(|config| annotation(&config.after, names::RESUME) == Some(&wanted)),
            "at {:?}, nobody has resumed {wanted}",
            write.at
        );
    }
    Ok(())
}

/// With `podsReady`, a step ends only if the pods with the candidate are ready after its bake time.
fn ready_gate(trace: &Trace) -> Result<(), String> {
    if trace.has_wrong_clocks || trace.rules().0["gates"].is_null() {
        return Ok(());
    }
    for (write, active) in ends(trace) {
        let (step, at) = (trace.rules().step(active), write.at);
        let baked = (virtual_time(active.since) + span(&step["bakeTime"])).saturating_sub(ROUNDING);
        for pod in trace.pods_before(&write) {
            let has_it = pod.surely_follows()
                && pod.is_chosen(active)
                && pod.may_say("Applied", active.proposal.revision);
            let mut early_votes = votes(trace, active, baked.max(write.since));
            if has_it && early_votes.any(|vote| vote.by == pod.name) {
                let versions = trace.versions(("Pod", pod.name), (baked.max(write.since), at));
                require!(
                    versions.into_iter().any(node::is_ready),
                    "at {at:?}, {step} ends although {} is not ready",
                    pod.name
                );
            }
        }
    }
    Ok(())
}
