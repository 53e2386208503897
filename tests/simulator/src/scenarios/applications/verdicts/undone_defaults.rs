//! Shared `defaults` reach `production` through the staging service `web`, and are then undone.

use quorate_crds::names;
use quorate_testing::require;
use serde_json::{Value, json};

use super::{Outcome, Stage, pods_of, until};
use crate::{checks::values, dice, scenarios::config, world::World};

fn apply(world: &mut World, name: &str, spec: &Value) {
    world
        .api("DistributedConfig")
        .apply(name, json!({"spec": spec}));
}

fn set_discount(world: &mut World, discount: u32) {
    let layers = json!([{"name": "own", "inline": {"discount": discount}}]);
    apply(
        world,
        "defaults",
        &json!({"layers": layers, "files": [{"path": "app.json"}]}),
    );
}

fn published(world: &World, config: &str, key: &str) -> Value {
    let name = names::head_name(config);
    let write = world.trace.of("Secret").rfind(|write| write.name() == name);
    let head = write.and_then(|write| write.content.as_ref());
    head.map_or_default(values)[key].take()
}

fn production_gets(stage: &mut Stage<'_>, seconds: u64, discount: u32) -> Outcome {
    until(stage.world, (seconds, "discount in production"), |world| {
        published(world, "production", "discount") == discount
    })
}

/// The undo needs no trial, also after a rotation or without a pod in staging. The same content as
/// an ordinary edit does.
pub fn run(stage: &mut Stage<'_>) -> Outcome {
    let gates = json!([{"name": "up", "podsReady": {}}]);
    let rollout = dice::pick(&[
        json!({"strategy": "Canary", "stepBakeTime": "30s"}),
        json!({"strategy": "Immediate", "bakeTime": "60s", "gates": gates}),
    ]);
    set_discount(stage.world, 10);
    stage.begin(&rollout, false);
    let mut layers = stage.world.get("DistributedConfig", "web")["spec"]["layers"].clone();
    layers[2]["independent"] = true.into();
    layers[1] = json!({"name": "shared", "at": "/shared", "configRef": {"name": "defaults", "file": "app.json"}});
    let files = json!([{"path": "app.json"}, {"path": "app.env"}, {"path": "tested.json", "from": "/shared"}]);
    config::patch(stage.world, json!({"layers": layers, "files": files}));
    let tested = json!({"name": "web", "file": "tested.json", "waitForRollout": true});
    let layers = json!([{"name": "tested", "configRef": tested}]);
    apply(
        stage.world,
        "production",
        &json!({"layers": layers, "files": [{"path": "app.json"}]}),
    );
    production_gets(stage, 90, 10)?;
    stage.pass(10);
    set_discount(stage.world, 90);
    production_gets(stage, 90, 90)?;
    config::edit_secret(stage.world);
    stage.pass(dice::pick(&[80, 800]));
    let password = published(stage.world, "web", "password");
    if stage.is_control {
        set_discount(stage.world, 10);
        stage.pass(50);
        require!(
            published(stage.world, "production", "discount") == 90,
            "an edit has skipped its trial"
        );
        return production_gets(stage, 30, 10);
    }
    if dice::chance(0.5) {
        stage.replicas.set(0);
        for pod in pods_of(stage.world, "web") {
            stage.world.api("Pod").delete(&pod);
        }
    }
    if dice::chance(0.5) {
        apply(stage.world, "defaults", &json!({"pin": {"revision": 1}}));
    } else {
        let status = &stage.world.get("DistributedConfig", "defaults")["status"];
        let undone = format!(
            "{}/{}",
            status["revision"],
            status["hash"].as_str().unwrap()
        );
        let command = json!({"metadata": {"annotations": {names::UNDO: undone}}});
        stage
            .world
            .api("DistributedConfig")
            .apply("defaults", command);
    }
    production_gets(stage, 3, 10)?;
    require!(
        published(stage.world, "web", "password") == password,
        "the password has gone back"
    );
    Ok(())
}
