//! The end of some seeds of `rollouts`. Without faults, a change has exactly one right outcome, and
//! one right time for it.

use std::time::Duration;

use quorate_sim_kernel::now;
use quorate_testing::{history::Event, require};
use serde_json::Value;

use super::{
    config::{self, QUIET},
    rollouts::live_pods,
};
use crate::{
    checks::{rules::span, values},
    dice, node,
    world::World,
};

/// The operator counts whole seconds, and its timers may be 5 % slow.
const TOLERANCE: Duration = Duration::from_millis(2500);

pub fn run(world: &mut World) {
    // Some watches may still be behind.
    world.run_for(QUIET * 3);
    let good = world.trace.writes.len();
    change(world, "good", "rolls-back", Some(good));
    if dice::chance(0.35) {
        change(world, "bad", "rolls-back", Some(good));
        let pods = live_pods(world);
        return world.trace.record(Event::Settled { pods });
    }
    let (pods, rules) = (live_pods(world), world.trace.rules());
    let (total, rejecting) = (
        pods.len(),
        pods.iter().filter(|pod| node::is_picky(pod)).count(),
    );
    let rollout = &world.get("DistributedConfig", "web")["spec"]["rollout"];
    let is_accepted = match () {
        // A bake time does not end while a pod is unready.
        () if !rollout["bakeTime"].is_null() && pods.iter().any(|pod| node::is_fragile(pod)) => {
            None
        }
        () if rules.is("Immediate") => Some(rejecting <= rules.tolerated(total)),
        () if rules.is("Quorum") => Some(total - rejecting >= rules.quorum(total)),
        // It depends on the pods that are chosen.
        () => None,
    };
    let mixed = world.trace.writes.len();
    let expected = is_accepted.map(|is_accepted| if is_accepted { mixed } else { good });
    change(world, "mixed", "thresholds", expected);
    world.trace.expect("true-counts", shows_pods(world));
    let result = keep_silent(world);
    world.trace.expect("deadlines", result);
}

/// Edits the config, and expects that this edit is published in the end.
fn change(world: &mut World, quality: &str, check: &str, expected: Option<usize>) {
    config::edit(world, quality);
    world.settle(check, QUIET / 2, |world| {
        config::is_reconciled(world)?;
        let published = values(config::head(world)?);
        require!(
            expected.is_none_or(|edit| published["spec"] == edit),
            "after {quality} content: {published}"
        );
        Ok(())
    });
}

/// Checks that the status counts the pods with and without the published revision, and that the
/// conditions show a rollback.
fn shows_pods(world: &World) -> Result<(), String> {
    let (config, pods) = (world.get("DistributedConfig", "web"), live_pods(world));
    let (status, published) = (&config["status"], values(config::head(world)?));
    let applied = pods.iter().filter(|pod| node::accepts(pod, &published));
    let (applied, counts) = (applied.count(), &status["pods"]);
    require!(
        counts["desired"] == pods.len()
            && counts["applied"] == applied
            && counts["rejected"] == pods.len() - applied
            && counts["stale"] == 0,
        "{applied} of {pods:?} have it: {counts}"
    );
    let is_true = |type_: &str| {
        let mut all = status["conditions"].as_array().into_iter().flatten();
        all.any(|one: &Value| one["type"] == type_ && one["status"] == "True")
    };
    let is_rolled_back = published["quality"] == "good";
    require!(
        is_true("Stalled") == is_rolled_back && !is_true("Reconciling"),
        "{status}"
    );
    Ok(())
}

/// Stops all sidecars before a change. A candidate is rolled back at its deadline. With Immediate,
/// rejections after the deadline restore nothing.
fn keep_silent(world: &mut World) -> Result<(), String> {
    let (sidecars, end) = (world.running("pod"), now() + Duration::from_secs(200));
    world.trace.note("silent rollouts", "");
    for sidecar in &sidecars {
        sidecar.process.stop_until(end);
    }
    let edit = world.trace.writes.len();
    config::edit(world, "bad");
    let rules = world.trace.rules();
    if rules.is("Immediate") {
        let limit = rules.deadline().max(span(&rules.0["bakeTime"]));
        world.run_for(limit + TOLERANCE);
        for sidecar in &sidecars {
            sidecar.process.stop_until(Duration::ZERO);
        }
        world.run_for(QUIET);
        let published = values(config::head(world)?);
        require!(published["spec"] == edit, "{published} is restored");
        return Ok(());
    }
    // The step that has begun last, and when it did.
    let mut running = None;
    while now() < end {
        world.run_for(Duration::from_millis(250));
        let active = config::head(world)?.rollout_state.rollout.clone();
        match (&running, active) {
            (Some((known, _)), Some(active)) if *known == active => {}
            (_, Some(active)) => running = Some((active, now())),
            (Some((last, began)), None) => {
                let (limit, took) = (
                    world.trace.rules().time_limit(last),
                    now().saturating_sub(*began),
                );
                require!(
                    took.abs_diff(limit) <= TOLERANCE,
                    "rolled back after {took:?}, not {limit:?}: {last:?}"
                );
                return Ok(());
            }
            (None, None) => {}
        }
    }
    Err(format!("not rolled back: {running:?}"))
}
