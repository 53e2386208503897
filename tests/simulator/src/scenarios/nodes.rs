//! A node is lost at any moment of a change, and may come back. The pods have sidecars, or belong
//! to a protected workload.

use std::time::Duration;

use quorate_sim_kernel::now;
use quorate_testing::require;
use serde_json::{Value, json};

use super::{
    applications::{Outcome, status, until},
    protection::{
        self,
        controller::{Shape, own_pods},
    },
    starts::{PATIENCE, Team, edit_in, write_settings},
};
use crate::{
    dice,
    lost_nodes::{GRACE, node_of},
    node::is_ready,
    world::World,
};

/// An absence that outlasts each change.
const LONG: Duration = Duration::from_secs(900);

/// The seconds within which the operator looks at the pods of a config that is at rest.
const RESYNC: u64 = 310;

pub fn run(world: &mut World) {
    if dice::chance(0.35) {
        let result = protected(world);
        return world.trace.expect("lost-node-stops-no-restart", result);
    }
    let mut team = Team::install(world);
    let (check, result) = if team.replicas == 4 && dice::chance(0.5) {
        ("fatal-change-stops", fatal_change(&mut team))
    } else {
        ("lost-node-stops-no-change", with_sidecars(&mut team))
    };
    team.world.trace.expect(check, result);
    team.check_heads();
}

/// Makes a change, and loses the node of any pod before, during or after it. Returns that node, and
/// for how long it is lost.
fn lose_around(world: &mut World, change: impl FnOnce(&mut World)) -> (String, Duration) {
    let node = node_of(&dice::any(own_pods(world)).unwrap()).to_owned();
    let time = dice::pick(&[LONG, LONG, dice::up_to(120.0)]);
    if dice::chance(0.5) {
        world.lose_node(&node, time);
        world.run_for(dice::up_to(70.0));
        change(world);
    } else {
        change(world);
        world.run_for(dice::up_to(40.0));
        world.lose_node(&node, time);
    }
    (node, time)
}

fn with_sidecars(team: &mut Team<'_>) -> Outcome {
    let before = edit_in(team.world, &own_pods(team.world)[0]).unwrap();
    let is_good = dice::chance(0.7);
    let mut change = 0;
    let quality = if is_good { "good" } else { "crash" };
    let (node, time) = lose_around(team.world, |world| {
        change = write_settings(world, quality, "old");
    });
    let (expected, phase) = if is_good {
        (change, "Published")
    } else {
        (before, "RolledBack")
    };
    let began = now();
    team.ends_on(expected, phase)?;
    let took = now().saturating_sub(began);
    require!(took < GRACE * 6, "the change has taken {took:?}");
    let names_node = |world: &World| status(world)["warnings"].to_string().contains(&node);
    let has_lost_pod = own_pods(team.world).iter().any(|pod| node_of(pod) == node);
    if time == LONG && has_lost_pod {
        until(team.world, (RESYNC, "warning"), names_node)?;
    }
    team.world.run_for(time);
    team.ends_on(expected, phase)?;
    until(team.world, (RESYNC, "end of the warning"), |world| {
        !names_node(world)
    })
}

/// Each node is lost as soon as its pod has the change.
fn fatal_change(team: &mut Team<'_>) -> Outcome {
    let before = edit_in(team.world, &own_pods(team.world)[0]).unwrap();
    let rollout = json!({"rollout": {"stepBakeTime": "60s"}});
    super::config::patch(team.world, rollout);
    let change = team.write("good", "old");
    team.world.control(move |world| {
        for pod in own_pods(world) {
            let is_first = !world.network.lost_nodes.contains_key(node_of(&pod));
            if is_first && edit_in(world, &pod) == Some(change) {
                world.lose_node(node_of(&pod), LONG);
            }
        }
    });
    team.ends_on(before, "RolledBack")?;
    let lost = team.world.network.lost_nodes.len();
    require!(lost == 2, "the change has taken {lost} nodes down");
    Ok(())
}

fn protected(world: &mut World) -> Outcome {
    let shape = dice::pick(&[Shape::Rolling, Shape::StatefulSet]);
    protection::install(world, shape);

    let mut settings = Value::Null;
    let (node, time) = lose_around(world, |world| settings = protection::edit(world, "good"));
    let name = format!("{}-web", shape.kind().to_lowercase());
    let status = |world: &World| world.get("DistributedConfig", &name)["status"].clone();
    let has_arrived = |world: &World| {
        let mut pods = own_pods(world);
        pods.retain(|pod| !world.is_out_of_reach(pod));
        let runs = |pod: &Value| is_ready(pod) && protection::settings_of(world, pod) == settings;
        pods.iter().all(|pod| runs(pod)) && status(world)["phase"] == "Published"
    };
    world.run_for(Duration::from_secs(PATIENCE));
    // Kubernetes itself replaces no member while another one is lost.
    let names_node = status(world)["account"].to_string().contains(&node);
    require!(
        has_arrived(world) || (shape == Shape::StatefulSet && names_node),
        "{}",
        status(world)
    );
    world.run_for(time);
    let result = until(world, (PATIENCE, "the change"), has_arrived);
    result.map_err(|_| format!("after the return: {}", status(world)))
}
