//! A Deployment that restarts for its config, an output, and a person who undoes rollouts.

use quorate_crds::{WorkloadKind, names};
use quorate_operator::Settings;
use quorate_testing::{history::meta, require};
use serde_json::{Value, json};

use super::config::{self, QUIET};
use crate::{
    checks, dice, node,
    targeted_faults::{Effect, TargetedFault},
    world::World,
};

pub fn run(world: &mut World) {
    world.faults.lagging_kind = dice::pick(&["ReplicaSet", ""]);
    let has_output = dice::chance(0.5);
    let output = json!([{"kind": "Secret", "name": "output", "files": [{"path": "app.json"}]}]);
    config::create(
        world,
        json!({
            "selector": {"matchLabels": {"app": "web"}},
            "rollout": {"strategy": "Immediate", "progressDeadline": "15s"},
            "restart": {"settleTime": "1s"},
            "outputs": has_output.then_some(output),
            "access": dice::chance(0.3).then(|| json!({"serviceAccounts": ["default"]})),
        }),
    );
    world.api("Deployment").apply(
        "web",
        json!({
            "metadata": {"annotations": {names::RESTART_ON: "web"}},
            "spec": {"replicas": 1, "template": {"metadata": {"labels": {"app": "web"}}}},
        }),
    );
    world.start_operators(&Settings {
        workload_kinds: vec![WorkloadKind::Deployment],
        disable_coordination: true,
        ..Settings::default()
    });
    world.start_node();
    let mut seen = 0;
    world.control(move |world| {
        let news = &world.trace.writes[seen..];
        seen += news.len();
        if news
            .iter()
            .any(|write| matches!(write.kind, "Deployment" | "Pod"))
        {
            roll(world);
        }
    });
    world.run_for(dice::up_to(10.0));
    for _ in 0..9 {
        match dice::below(10) {
            0..=3 => config::edit(world, dice::pick(&["good", "good", "good", "bad"])),
            4 | 5 => undo(world),
            6 => drop(
                dice::any(world.list("Pod")).map(|pod| world.api("Pod").delete(meta(&pod, "name"))),
            ),
            // After a short pin, the same content has a new revision.
            7 => config::patch(
                world,
                json!({"pin": config::head(world).ok().map(|head| json!({"revision": (head.revision - 1).max(1)}))}),
            ),
            _ => {
                world.api("Secret").delete("output");
                if dice::chance(0.5) {
                    world
                        .trace
                        .note("hostile objects", "somebody takes the name of the output");
                    world
                        .api("Secret")
                        .apply("output", json!({"data": {"mine": "e30="}}));
                }
            }
        }
        world.run_for(dice::skewed(2.0));
        config::patch(world, json!({"pin": null}));
        if dice::chance(0.3) {
            world.disturb(1);
        }
        world.run_for(dice::skewed(15.0));
    }
    world.heal();
    if checks::workloads::is_foreign(&world.get("Secret", "output")) {
        world.api("Secret").delete("output");
    }
    world.settle("delivers", QUIET, |world| is_delivered(world, has_output));
    if dice::chance(0.3) {
        disturb_a_restart(world);
        world.settle("delivers", QUIET, |world| is_delivered(world, has_output));
    }
    world
        .trace
        .check(&[checks::heads::CHECKS, checks::workloads::CHECKS]);
}

/// Good content stays, although the watch does not show that its restart has ended in time, or the
/// patch of the restart before lands late.
fn disturb_a_restart(world: &mut World) {
    if dice::chance(0.5) {
        let effect = Effect::Overtaken(QUIET * 3 / 2);
        world
            .targeted_faults
            .push(TargetedFault::write("operator", "/deployments", effect));
        config::edit(world, "good");
        world.run_for(QUIET);
    } else {
        // Some watches may still be behind.
        world.run_for(QUIET * 3);
        world.faults.lagging_kind = "Deployment";
    }
    let edit = world.trace.writes.len();
    config::edit(world, "good");
    world.run_for(QUIET * 3);
    world.heal();
    let result = config::head(world).map(checks::values).and_then(|values| {
        require!(values["spec"] == edit, "{values} is restored");
        Ok(())
    });
    world.trace.expect("rollback-has-cause", result);
}

/// Acts as the controllers of Deployments and of their pods: an old pod stays until the new one is
/// ready.
fn roll(world: &mut World) {
    let deployment = world.get("Deployment", "web");
    let template = &deployment["spec"]["template"];
    let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": meta(&deployment, "uid")});
    let set = json!({"metadata": {"ownerReferences": [owner]}, "spec": {"template": template}});
    world
        .api("ReplicaSet")
        .apply(&format!("web-{}", node::pin(template).unwrap_or(0)), set);
    let pods = world.list("Pod");
    let (new, old): (Vec<_>, Vec<_>) = pods
        .iter()
        .partition(|pod| node::pin(pod) == node::pin(template));
    if new.is_empty() {
        world.create_pod(template.clone());
    }
    let is_available = new.iter().any(|pod| node::is_ready(pod));
    for pod in old
        .iter()
        .filter(|pod| is_available || !node::is_ready(pod))
    {
        world.api("Pod").delete(meta(pod, "name"));
    }
    let pods = world.list("Pod");
    world.api("Deployment").set_status(
        "web",
        json!({
            "observedGeneration": deployment["metadata"]["generation"],
            "replicas": pods.len(),
            "updatedReplicas": 1,
            "availableReplicas": pods.iter().filter(|pod| node::is_ready(pod)).count(),
        }),
    );
}

fn pin(workload: &Value) -> Option<i64> {
    node::pin(&workload["spec"]["template"])
}

/// Acts as `kubectl rollout undo`, which knows a template once the controller has seen it.
fn undo(world: &mut World) {
    let current = pin(&world.get("Deployment", "web"));
    let pins: Vec<_> = world
        .list("ReplicaSet")
        .iter()
        .map(|set| pin(set))
        .collect();
    let earlier = pins.iter().filter(|pin| **pin < current).max();
    if let Some(earlier) = earlier.filter(|_| pins.contains(&current)) {
        world
            .trace
            .note("rollouts undone", &format!("to {earlier:?}"));
        let annotations = json!({names::pin("web"): earlier.map(|pin| pin.to_string())});
        let patch = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
        world.api("Deployment").apply("web", patch);
    }
}

fn is_delivered(world: &World, has_output: bool) -> Result<(), String> {
    config::is_reconciled(world)?;
    let file = |secret| world.get("Secret", secret)["data"]["app.json"].clone();
    require!(
        !has_output || file("output") == file("web.quorate"),
        "the output differs from the head"
    );
    for revision in world.list("ReplicaSet").iter().filter_map(|set| pin(set)) {
        let entry = world.get("Secret", &names::revision_name("web", revision));
        require!(
            !entry.is_null(),
            "the pinned revision {revision} is not in the history"
        );
    }
    let (head, config) = (config::head(world)?, world.get("DistributedConfig", "web"));
    let restart = &config["status"]["restarts"][0];
    let last = world
        .trace
        .of("Deployment")
        .rfind(|write| pin(&write.before) != pin(&write.after));
    if checks::values(head)["quality"] == "good" {
        require!(
            restart["state"] != "Pending" && restart["state"] != "Restarting",
            "{restart}"
        );
        if let Some(pinned) = last
            .filter(|write| write.is_by_operator())
            .and_then(|write| pin(&write.after))
        {
            let has_content = world.trace.hash_of(pinned) == Some(&head.hash);
            require!(
                has_content,
                "nobody chose revision {pinned}, but it stays: {restart}"
            );
        }
    }
    Ok(())
}
