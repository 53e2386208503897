//! Faults at the moments that matter, which random ones rarely hit. Each part begins with a
//! reconciled config.

use std::time::Duration;

use quorate_sim_kernel::now;
use quorate_testing::history::meta;
use serde_json::json;

use super::live_pods;
use crate::{
    dice, node,
    scenarios::config::{self, QUIET},
    targeted_faults::{Effect, TargetedFault},
    world::World,
};

pub fn run(world: &mut World) {
    // Some watches may still be behind.
    world.run_for(QUIET * 3);
    let freshness = &world.get("DistributedConfig", "web")["spec"]["freshness"];
    let mut parts: Vec<fn(&mut World)> = vec![
        delete_reports,
        change_between_watches,
        change_between_watches,
        change_during_a_read,
        overtake_a_write,
    ];
    if freshness["maxAge"] == "20s" {
        parts.extend([read_slowly, lose_the_reply_to_a_report, overtake_a_watch].repeat(2));
    }
    if world.trace.rules().is("Immediate") {
        parts.extend([edit_while_reports_lag as fn(&mut World)].repeat(2));
    } else if world.trace.rules().is("Quorum") {
        parts.extend([break_a_silent_voter as fn(&mut World)].repeat(4));
    }
    world.trace.count("targeted faults of rollouts");
    dice::pick(&parts)(world);
    world.heal();
    world.settle("reconciles", QUIET, config::is_reconciled);
}

fn delete_reports(world: &mut World) {
    world
        .trace
        .note("hostile objects", "the reports are deleted");
    for report in world.list("ConfigReplica") {
        world.api("ConfigReplica").delete(meta(&report, "name"));
    }
    config::await_reports(world);
}

/// No watch shows the change: only the next list does.
fn change_between_watches(world: &mut World) {
    world.cut_watches(|_| true);
    match dice::below(6) {
        0 => config::edit(world, "good"),
        1 => config::edit_source(world),
        2 => drop(world.api("ConfigMap").delete("source")),
        3 => config::edit_secret(world),
        _ => drop(world.api("Secret").delete("web.quorate")),
    }
    // A watch resumes after its last event, so that must be older than the compaction.
    world.api("ConfigMap").apply("other", json!({}));
    world.clusters[0].store.compact();
}

/// The event of a source arrives before the reply to an earlier read of it.
fn change_during_a_read(world: &mut World) {
    let slow = Effect::SlowReply(Duration::from_secs(1));
    world
        .targeted_faults
        .push(TargetedFault::read("operator", "/configmaps", slow));
    for _ in 0..2 {
        config::edit_source(world);
        world.run_for(Duration::from_millis(500));
    }
}

/// A write lands after its repetition, and after the writes of the next change.
fn overtake_a_write(world: &mut World) {
    let (victim, resource) = dice::pick(&[
        ("operator", "/secrets/web.quorate?"),
        ("operator", "/distributedconfigs"),
        ("pod", "/configreplicas"),
    ]);
    let effect = Effect::Overtaken(QUIET * 3 / 2);
    world
        .targeted_faults
        .push(TargetedFault::write(victim, resource, effect));
    edit_twice(world);
}

fn edit_twice(world: &mut World) {
    for _ in 0..2 {
        config::edit(world, "good");
        world.run_for(QUIET);
    }
}

/// A read of the head takes seconds, and is the last one for longer than `maxAge`.
fn read_slowly(world: &mut World) {
    for time in [8, 25].map(Duration::from_secs) {
        for pod in live_pods(world) {
            world.network.partitions.insert((pod, 0), now() + time);
        }
        world.run_for(time + Duration::from_millis(100));
    }
}

/// A pod reports that it is stale, and is fresh again before it knows that the report has landed.
fn lose_the_reply_to_a_report(world: &mut World) {
    let unanswered = Effect::Overtaken(Duration::ZERO);
    world.targeted_faults = vec![
        TargetedFault::write("pod", "/configreplicas", unanswered).all_after(0),
        TargetedFault::read("pod", "", Effect::Lost).all_after(0),
    ];
    world.run_for(Duration::from_secs(25));
    world.targeted_faults[1] =
        TargetedFault::read("pod", "/configreplicas", Effect::Lost).all_after(0);
    world.run_for(QUIET);
    world.targeted_faults.clear();
    world.run_for(Duration::from_secs(45));
    world
        .trace
        .expect("true-reports", config::are_reports_true(world));
}

/// The regular reads of the sidecars show revisions before their watches do.
fn overtake_a_watch(world: &mut World) {
    world.faults.lagging_kind = "Secret";
    edit_twice(world);
    world.run_for(QUIET * 3);
}

/// All pods run a revision, but the operator's watch has not shown that when the next one comes.
fn edit_while_reports_lag(world: &mut World) {
    world.faults.lagging_kind = "ConfigReplica";
    edit_twice(world);
}

/// A pod that has not voted becomes unready during the vote.
fn break_a_silent_voter(world: &mut World) {
    let mut pods = live_pods(world);
    pods.truncate(1 + dice::below(2));
    for link in pods.iter().flat_map(|pod| world.running(pod)) {
        link.process.stop_until(now() + QUIET * 2);
    }
    config::edit(world, "good");
    for (wait, mark) in [(QUIET / 12, Some("true")), (QUIET * 2, None)] {
        world.run_for(wait);
        for pod in &pods {
            let patch = json!({"metadata": {"annotations": {node::BROKEN: mark}}});
            world.api("Pod").apply(pod, patch);
        }
    }
}
