//! Applications that refuse a reload, crash or lose their readiness, by a change or beside one.
//! Nothing else fails, so each change has one right outcome.

pub mod container;
pub mod verdicts;

use std::{collections::BTreeSet, time::Duration};

use quorate_operator::Settings;
use quorate_sim_kernel::now;
use quorate_testing::require;
use serde_json::{Value, json};

use super::{config, rollouts::live_pods};
use crate::{
    checks::{self, values},
    dice, node,
    world::World,
};

pub type Outcome = Result<(), String>;

const FAILURES: [&str; 4] = ["crash", "late crash", "unready", "flapping"];

pub fn run(world: &mut World) {
    world.end_faults();
    let gates = json!([{"name": "up", "podsReady": {}}]);
    let steps = json!([{"pods": 1, "bakeTime": "2s"}, {"pods": 2}]);
    let mut rollout = match dice::below(10) {
        0 => json!({"strategy": "Canary"}),
        1 => {
            json!({"strategy": dice::pick(&["Immediate", "Quorum"]), "bakeTime": "2s", "gates": gates})
        }
        2 | 3 => json!({"strategy": dice::pick(&["Immediate", "Quorum"])}),
        _ => json!({"strategy": "Canary", "steps": steps, "gates": gates}),
    };
    rollout["progressDeadline"] = "20s".into();
    let is_canary = rollout["strategy"] == "Canary";
    let has_trial = is_canary || rollout["gates"].is_array();
    let has_selector = has_trial || rollout["strategy"] == "Quorum";
    let selector = has_selector.then(|| json!({"matchLabels": {"app": "web"}}));
    config::create(world, json!({"rollout": rollout, "selector": selector}));
    for _ in 0..3 {
        world.create_pod(container::pod());
    }
    world.supervise("operator", async |link| {
        let settings = Settings {
            disable_coordination: true,
            ..Settings::default()
        };
        crate::programs::operator(link, 0, settings, None).await;
    });
    world.start_node();
    container::start(world);
    world.run_for(Duration::from_secs(30) + dice::up_to(1.0));
    let mut check = |name, part: &dyn Fn(&mut World) -> Outcome| {
        let result = part(world);
        world.trace.expect(name, result);
    };
    check("refusal-reverts", &|world| bad_change(world, "refused"));
    if !has_trial {
        check("failures-show", &fail_with_a_kept_change);
        check("late-trouble", &fail_after_the_window);
    } else if is_canary {
        for _ in 0..2 {
            check("failure-reverts", &|world| {
                bad_change(world, dice::pick(&FAILURES))
            });
        }
        if dice::chance(0.8) {
            check("good-survives", &good_change);
        } else {
            check("collapse-reverts", &fail_after_the_steps);
        }
    } else {
        check("failure-reverts", &|world| {
            bad_change(world, dice::pick(&FAILURES))
        });
    }
    // These pods have no pre-publish check.
    let mut checks = checks::heads::CHECKS.to_vec();
    checks.retain(|(name, _)| *name != "checked-only");
    world.trace.check(&[&checks]);
}

pub fn status(world: &World) -> Value {
    world.get("DistributedConfig", "web")["status"].clone()
}

fn has_reason(world: &World, type_: &str, reason: &str) -> bool {
    let status = status(world);
    let mut all = status["conditions"].as_array().into_iter().flatten();
    all.any(|one| one["type"] == type_ && one["reason"] == reason)
}

pub fn until(
    world: &mut World,
    (seconds, what): (u64, &str),
    holds: impl Fn(&World) -> bool,
) -> Outcome {
    let end = now() + Duration::from_secs(seconds);
    while !holds(world) {
        require!(
            now() < end,
            "no {what} within {seconds} s: {}",
            status(world)
        );
        world.run_for(Duration::from_millis(500));
    }
    Ok(())
}

fn await_phase(world: &mut World, seconds: u64, phase: &str) -> Outcome {
    until(world, (seconds, phase), |world| {
        let config = world.get("DistributedConfig", "web");
        config["status"]["observedGeneration"] == config["metadata"]["generation"]
            && config["status"]["phase"] == phase
    })
}

/// Waits until all pods are ready with the published content.
fn recover(world: &mut World) -> Outcome {
    until(world, (60, "recovery"), |world| {
        let published = config::head(world).map(|head| &head.hash).ok();
        live_pods(world).iter().all(|pod| {
            node::is_ready(&world.get("Pod", pod))
                && world.trace.files_of(pod).map(|set| &set.1) == published
        })
    })?;
    world.run_for(Duration::from_secs(7));
    Ok(())
}

fn break_pods(world: &mut World, pods: &[String], behaviour: Option<&str>) {
    for pod in pods {
        world.api("Pod").apply(
            pod,
            json!({"metadata": {"annotations": {node::BROKEN: behaviour}}}),
        );
    }
}

/// The pods whose files have changed since a time.
fn exposed(world: &World, since: Duration) -> Vec<String> {
    let switches = world.trace.files().filter(|(at, _)| *at >= since);
    let pods: BTreeSet<_> = switches.map(|(_, files)| files.pod.clone()).collect();
    pods.into_iter().collect()
}

fn restart_operator(world: &mut World) {
    for operator in world.running("operator") {
        operator.process.kill();
    }
}

/// Bad content is taken back within 5 s of the evidence, and passes no step of a Canary.
fn bad_change(world: &mut World, quality: &str) -> Outcome {
    let (before, began) = (config::head(world)?.hash.clone(), now());
    config::edit(world, quality);
    let evidence = match quality {
        "late crash" | "flapping" => 7,
        "unready" => 16,
        "refused" => 5,
        _ => 1,
    };
    await_phase(world, evidence + 5, "RolledBack")?;
    require!(
        config::head(world)?.hash == before,
        "{quality}: other content is published"
    );
    let exposed = exposed(world, began);
    require!(
        exposed.len() == 1 || !world.trace.rules().is("Canary"),
        "{quality} has reached {exposed:?}"
    );
    world.trace.count("bad changes rolled back");
    recover(world)
}

/// Good content is published, whatever else happens to the pods.
fn good_change(world: &mut World) -> Outcome {
    let disturbance = dice::pick(&[
        "sick pod",
        "back-off",
        "outage",
        "eviction",
        "scale-down",
        "blip",
    ]);
    world
        .trace
        .note("good changes under disturbances", disturbance);
    let (pods, failure) = (live_pods(world), dice::pick(&["crash", "unready"]));
    match disturbance {
        "sick pod" => break_pods(world, &pods[..=dice::below(2)], Some(failure)),
        "back-off" => break_pods(world, &pods, Some("crash")),
        _ => {}
    }
    world.run_for(Duration::from_secs(8));
    let (began, revision) = (now(), config::head(world)?.revision);
    config::edit(
        world,
        if disturbance == "blip" {
            "blip"
        } else {
            "good"
        },
    );
    world.run_for(Duration::from_secs(2));
    if dice::chance(0.3) {
        restart_operator(world);
    }
    match disturbance {
        "back-off" => break_pods(world, &pods, None),
        "outage" => {
            break_pods(world, &pods, Some(failure));
            world.run_for(Duration::from_secs(45));
            require!(
                status(world)["revision"] == revision && status(world)["candidate"].is_null(),
                "the candidate is not withdrawn: {}",
                status(world)
            );
            break_pods(world, &pods, None);
        }
        "eviction" | "scale-down" => {
            for pod in exposed(world, began) {
                world.api("Pod").delete(&pod);
            }
            if disturbance == "eviction" {
                world.create_pod(container::pod());
            }
        }
        _ => {}
    }
    let published = await_phase(world, 400, "Published");
    if published.is_err() && disturbance == "sick pod" && spares_last_pod(world, &pods) {
        return Ok(());
    }
    published?;
    world.run_for(Duration::from_secs(30));
    await_phase(world, 0, "Published")
}

/// Whether the change waits for a person, because most pods are down after a rollback. The last
/// healthy pod does not try a change then.
fn spares_last_pod(world: &World, pods: &[String]) -> bool {
    let is_ready =
        |pod: &&String| world.get("Pod", pod)["status"]["conditions"][0]["status"] == "True";
    let account = &status(world)["account"];
    let is_held = account["state"] == "Trying" && account["next"].is_string();
    is_held && pods.iter().filter(is_ready).count() * 2 < pods.len()
}

/// After the last step, a gate takes a revision back if most pods fail, and not for one that does.
fn fail_after_the_steps(world: &mut World) -> Outcome {
    config::edit(world, "good");
    await_phase(world, 200, "Published")?;
    world.run_for(Duration::from_secs(2));
    let pods = live_pods(world);
    if dice::chance(0.5) {
        break_pods(world, &pods, Some("crash"));
        return await_phase(world, 8, "RolledBack");
    }
    break_pods(world, &pods[..1], Some("unready"));
    until(world, (40, "condition"), |world| {
        has_reason(world, "PodsHealthy", "PodsUnready")
    })?;
    await_phase(world, 0, "Published")
}

/// Without a gate, content on which pods fail stays. It is shown, and never restored.
fn fail_with_a_kept_change(world: &mut World) -> Outcome {
    world.trace.count("failures that are kept");
    config::patch(world, json!({"rollout": {"maxRejected": "100%"}}));
    let good = config::head(world)?.hash.clone();
    let (quality, reason) = dice::pick(&[("crash", "PodsCrashing"), ("unready", "PodsUnready")]);
    config::edit(world, quality);
    until(world, (35, reason), |world| {
        has_reason(world, "Ready", "PodsFailing") && has_reason(world, "PodsHealthy", reason)
    })?;
    require!(
        values(config::head(world)?)["quality"] == quality,
        "rolled back although all pods may fail"
    );
    // Neither the operator nor the pods remember.
    restart_operator(world);
    for pod in live_pods(world) {
        world.api("Pod").delete(&pod);
        world.create_pod(container::pod());
    }
    world.run_for(Duration::from_secs(20));
    config::edit(world, "refused");
    config::patch(world, json!({"rollout": {"maxRejected": null}}));
    await_phase(world, 15, "RolledBack")?;
    require!(config::head(world)?.hash == good, "{quality} was restored");
    recover(world)
}

/// Trouble after the window is shown, and changes neither `Ready` nor the last good revision.
fn fail_after_the_window(world: &mut World) -> Outcome {
    config::edit(world, "good");
    world.run_for(Duration::from_secs(dice::pick(&[625, 800])));
    let (pods, revision) = (live_pods(world), config::head(world)?.revision);
    break_pods(world, &pods, Some("crash"));
    until(world, (310, "condition"), |world| {
        has_reason(world, "PodsHealthy", "PodsCrashing")
    })?;
    world.run_for(Duration::from_secs(10));
    require!(has_reason(world, "Ready", "Published"), "{}", status(world));
    config::edit(world, "good");
    await_phase(world, 10, "Published")?;
    let good = config::head(world)?.last_good;
    require!(good == Some(revision), "the last good revision is {good:?}");
    Ok(())
}
