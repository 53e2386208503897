//! A config with any strategy, pods that come and go, and people who edit, command and damage.

mod targeted;

use std::sync::Arc;

use quorate_crds::names;
use quorate_operator::Settings;
use quorate_testing::history::{annotation, meta};
use serde_json::{Value, json};

use super::{
    calm,
    config::{self, QUIET},
};
use crate::{
    checks::{self, rules},
    cluster::wall,
    dice, node,
    world::World,
};

/// The track, the zone and the node of a pod.
const PLACES: [[&str; 3]; 4] = [
    ["canary", "a", "node-1"],
    ["stable", "b", "node-2"],
    ["canary", "b", "node-3"],
    ["stable", "a", "node-1"],
];

pub fn run(world: &mut World) {
    let rollout = any_rollout();
    let has_selector = rollout["strategy"] != "Immediate" || dice::chance(0.5);
    config::create(
        world,
        json!({
            "rollout": rollout,
            "selector": has_selector.then(|| json!({"matchLabels": {"app": "web"}})),
            "freshness": {
                "maxAge": dice::pick(&["20s", "5m", "5m"]),
                "onStale": dice::pick(&["Keep", "Unready"]),
            },
        }),
    );
    for place in &PLACES[..dice::pick(&[2, 3, 3])] {
        world.create_pod(pod_at(*place));
    }
    if world.trace.rules().steps().iter().any(rules::is_pause) {
        world.control(approve);
    }
    world.start_operators(&Settings {
        disable_coordination: true,
        ..Settings::default()
    });
    world.start_node();
    world.run_for(dice::up_to(10.0));
    let mut backups = Vec::new();
    for _ in 0..10 {
        act(world);
        world.run_for(dice::skewed(0.3));
        backups.push(world.clusters[0].store.snapshot());
        if dice::chance(0.4) {
            world.disturb(1);
        }
        world.run_for(dice::skewed(15.0));
    }
    for person in world.running("person") {
        person.process.kill();
    }
    world.heal();
    let checks = [
        checks::heads::CHECKS,
        checks::rollouts::CHECKS,
        checks::steps::CHECKS,
        checks::limits::CHECKS,
        checks::freshness::CHECKS,
    ];
    let is_restored = dice::chance(0.12);
    if is_restored {
        // A restore takes back what was promised before it. Everything must still settle.
        world.trace.check(&checks);
        world.trace.note("fault: etcd restored", "");
        world.clusters[0].store.restore(dice::pick(&backups));
        world.cut_watches(|_| true);
    }
    set_unknown_field(world, false);
    fill_steps(world);
    let released = json!({
        "metadata": {"annotations": {names::PAUSED: null}},
        "spec": {"pin": null, "suspend": null},
    });
    world.api("DistributedConfig").apply("web", released);
    if is_restored {
        // A rollout may wait for reports that the restore has taken.
        config::await_reports(world);
    }
    world.settle("reconciles", QUIET, config::is_reconciled);
    config::await_reports(world);
    if !is_restored {
        if dice::chance(0.18) {
            calm::run(world);
        } else if dice::chance(0.6) {
            targeted::run(world);
        }
        world.trace.check(&checks);
    }
}

fn any_rollout() -> Value {
    let canary = json!({"matchLabels": {"track": "canary"}});
    let steps = dice::pick(&[
        json!([{"pods": 1, "bakeTime": "3s"}, {"pods": "60%"}]),
        json!([{"pods": "40%", "bakeTime": "3s"}, {"pause": {}}]),
        json!([{"selector": canary, "bakeTime": "3s"}, {"zones": ["b"], "pods": "50%"}]),
        json!([{"nodes": ["node-2", "node-3"], "pods": 1}, {"pause": {}}, {"pods": "60%"}]),
        json!([{"pause": {}}, {"selector": canary, "zones": ["b"], "bakeTime": "3s"}]),
    ]);
    let mut rollout = match dice::below(10) {
        0..=3 => json!({"strategy": "Immediate",
            "maxRejected": dice::pick(&[Value::Null, Value::Null, json!(1), json!("40%")])}),
        4 | 5 => json!({"strategy": "Quorum",
            "quorum": dice::pick(&[json!("Majority"), json!("All"), json!("40%"), json!(2)])}),
        _ => json!({"strategy": "Canary", "steps": steps,
            "gates": [{"name": "ready", "podsReady": {}}],
            "maxRejected": dice::pick(&[Value::Null, Value::Null, json!(1), json!("50%")])}),
    };
    rollout["bakeTime"] = dice::chance(0.25).then_some("4s").into();
    rollout["progressDeadline"] = dice::pick(&["10s", "20s"]).into();
    rollout
}

fn pod_at([track, zone, node]: [&str; 3]) -> Value {
    json!({
        "metadata": {"labels": {"app": "web", "track": track, rules::ZONE: zone}},
        "spec": {"nodeName": node},
    })
}

/// Adds a pod for each step that matches none, since such a step may wait forever.
fn fill_steps(world: &mut World) {
    for step in world.trace.rules().steps().to_vec() {
        let pods = world.list("Pod");
        if !pods
            .iter()
            .any(|pod| node::is_live(pod) && rules::matches(&step, pod))
        {
            world.trace.note("steps without pods", "");
            let mut fitting = PLACES.into_iter().map(pod_at);
            world.create_pod(fitting.find(|pod| rules::matches(&step, pod)).unwrap());
        }
    }
}

/// Resumes a pause step some time after the status shows it. Aborts if a pod is still not ready
/// then, since the step has no deadline.
fn approve(world: &mut World) {
    let config = world.get("DistributedConfig", "web");
    let (phase, candidate) = (&config["status"]["phase"], &config["status"]["candidate"]);
    let number = candidate["step"]
        .as_u64()
        .and_then(|number| usize::try_from(number).ok());
    let is_pause = |number: usize| rules::is_pause(&world.trace.rules().steps()[number - 1]);
    if !number.is_some_and(is_pause) || !dice::chance(0.15) {
        return;
    }
    let revision = candidate["revision"].to_string();
    let step = format!("{revision}/{}", candidate["step"]);
    let is_unready = |pod: &Arc<Value>| pod["status"]["conditions"][0]["status"] == "False";
    let (name, value) = if annotation(&config, names::RESUME) != Some(&step) {
        // An edit that is stuck comes first in the phase, also while a password is on trial.
        if phase != "Paused" && phase != "Failed" && phase != "RolledBack" {
            return;
        }
        world.trace.note("pause steps resumed", &step);
        (names::RESUME, step)
    } else if world.list("Pod").iter().any(is_unready) && dice::chance(0.5) {
        (names::ABORT, revision)
    } else {
        return;
    };
    let patch = json!({"metadata": {"annotations": {name: value}}});
    world.api("DistributedConfig").apply("web", patch);
}

pub fn live_pods(world: &World) -> Vec<String> {
    let pods = world
        .list("Pod")
        .into_iter()
        .filter(|pod| node::is_live(pod));
    pods.map(|pod| meta(&pod, "name").to_owned()).collect()
}

fn act(world: &mut World) {
    match dice::below(22) {
        0..=6 => config::edit(
            world,
            dice::pick(&[
                "good", "good", "good", "good", "mixed", "mixed", "bad", "bad", "invalid",
            ]),
        ),
        7 | 8 => config::edit_source(world),
        9 => config::edit_secret(world),
        10 => drop(world.api("ConfigMap").delete("source")),
        11 | 12 => {
            let pod = dice::pick(&live_pods(world));
            world.trace.note("pods replaced", &pod);
            if dice::chance(0.5) {
                world.finish_pod(&pod);
            } else {
                world.api("Pod").delete(&pod);
            }
            world.create_pod(pod_at(dice::pick(&PLACES)));
        }
        13..=17 => command(world),
        18 | 19 => outdate_a_vote(world),
        _ => damage(world),
    }
}

/// Stops the first pod that reports on a change, and makes the next change.
fn outdate_a_vote(world: &mut World) {
    let before = world.trace.of("ConfigReplica").count();
    config::edit(world, "good");
    for _ in 0..200 {
        world.run_for(dice::up_to(0.01));
        let voter = world.trace.of("ConfigReplica").nth(before);
        if let Some(voter) = voter.and_then(|write| world.running(&write.by).pop()) {
            world.trace.note("fault: process stopped", voter.name());
            voter
                .process
                .stop_until(quorate_sim_kernel::now() + dice::up_to(60.0));
            config::edit(world, "good");
            return world.run_for(dice::skewed(30.0));
        }
    }
}

/// Does what a person might who has just read the status.
fn command(world: &mut World) {
    let config = world.get("DistributedConfig", "web");
    let line = match config["status"]["phase"].as_str().unwrap_or_default() {
        "Progressing" => dice::pick(&[
            "abort web",
            "pause web",
            "promote web",
            "promote web --force",
        ]),
        "Paused" => dice::pick(&["resume web", "abort web"]),
        "RolledBack" => "retry web",
        "Pinned" => "unpin web",
        phase if phase == "Suspended" || dice::chance(0.15) => {
            config::patch(world, json!({"suspend": phase != "Suspended"}));
            return config::edit(world, "good");
        }
        _ => dice::pick(&["rollback web", "pause web", "resume web"]),
    };
    world.command(line);
}

fn damage(world: &mut World) {
    let Ok(head) = config::head(world).cloned() else {
        return;
    };
    // Without its log entry, nobody may remember the number of a lost head.
    let entry = world.get("Secret", &names::revision_name("web", head.revision));
    let may_lose = !entry.is_null() && world.is_drained();
    let what = match (dice::below(6), head.rollout_state.rollout) {
        (0, _) if may_lose => {
            world.api("Secret").delete("web.quorate");
            "the head is deleted"
        }
        (1, _) if may_lose => {
            world
                .api("Secret")
                .apply("web.quorate", json!({"data": {"app.json": "e30="}}));
            "a file of the head is changed"
        }
        (2, _) => {
            set_unknown_field(world, true);
            config::edit_source(world);
            world.after(dice::up_to(10.0), |world| set_unknown_field(world, false));
            "a newer version writes the head"
        }
        (3, Some(_)) => {
            world.api("Secret").delete("web.quorate-next");
            "the candidate is deleted"
        }
        (_, Some(active)) => {
            let vote = json!({"metadata": {"labels": {names::LABEL_CONFIG: "web"}}, "spec": {
                "config": "web", "pod": "ghost", "podUID": "ghost", "state": "Applied",
                "revision": active.proposal.revision, "hash": active.proposal.hash,
                "proposal": active.proposal.uid, "lamport": i64::MAX,
                "since": format!("{:.6}", wall()),
            }});
            world.api("ConfigReplica").apply("web.ghost", vote);
            "a pod votes that does not exist"
        }
        _ => {
            let layers = json!([{"name": "own", "configRef": {"name": "cycle"}}]);
            world
                .api("DistributedConfig")
                .apply("cycle", json!({"spec": {"layers": layers}}));
            "a config refers to itself"
        }
    };
    world.trace.note("hostile objects", what);
}

/// Adds or removes a field of the rollout state that this version does not know.
fn set_unknown_field(world: &mut World, is_set: bool) {
    if let Some(text) = annotation(&world.get("Secret", "web.quorate"), names::ROLLOUT) {
        let known = text.replace(r#""future":1,"#, "");
        let text = if is_set {
            known.replacen('{', r#"{"future":1,"#, 1)
        } else {
            known
        };
        let patch: Value = json!({"metadata": {"annotations": {names::ROLLOUT: text}}});
        world.api("Secret").apply("web.quorate", patch);
    }
}
