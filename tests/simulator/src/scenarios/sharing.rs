//! Shared `defaults`, the staging service `web` with an independent password, and `production`,
//! which waits for it.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_crds::names;
use quorate_operator::Settings;
use quorate_testing::require;
use serde_json::{Value, json};

use super::config::{self, QUIET};
use crate::{
    checks::{self, PASSWORD, values},
    dice,
    world::World,
};

const QUALITIES: [&str; 5] = ["good", "good", "bad", "bad", "invalid"];

pub fn run(world: &mut World) {
    let faults = world.faults.clone();
    world.end_faults();
    start(world);
    world.faults = faults;
    for _ in 0..10 {
        act(world);
        world.run_for(dice::skewed(0.3));
        if dice::chance(0.4) {
            world.disturb(1);
        }
        world.run_for(dice::skewed(15.0));
    }
    world.heal();
    config::await_reports(world);
    expect_rotation(world);
    if world.get("DistributedConfig", "web")["status"]["phase"] != "Published" {
        world.trace.note("rotations beside a stuck edit", "");
    }
    if world.seed.is_multiple_of(2) {
        undo_a_value(world);
    } else {
        change_beside_a_trial(world);
    }
    world.trace.check(&[checks::sharing::CHECKS]);
}

fn start(world: &mut World) {
    let gates = json!([{"name": "ready", "podsReady": {}}]);
    let rollout = dice::pick(&[
        json!({"strategy": "Immediate", "bakeTime": "4s"}),
        json!({"strategy": "Immediate", "bakeTime": "4s", "gates": gates}),
        json!({"strategy": "Quorum"}),
        json!({"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "3s"}], "gates": gates}),
    ]);
    let password = rotate(world, "good");
    edit_defaults(world, "good");
    edit_web(world, "good");
    edit_production(world);
    let selector = json!({"matchLabels": {"app": "web"}});
    config::patch(
        world,
        json!({"rollout": rollout, "selector": selector, "revisionHistoryLimit": dice::pick(&[2, 4])}),
    );
    for _ in 0..2 {
        world.create_pod(json!({"metadata": {"labels": {"app": "web"}}}));
    }
    world.start_operators(&Settings {
        disable_coordination: true,
        ..Settings::default()
    });
    world.start_node();
    world.settle("chain-starts", QUIET, |world| have(world, &password));
}

fn act(world: &mut World) {
    let quality = dice::pick(&QUALITIES);
    match dice::below(11) {
        0 | 1 => edit_defaults(world, quality),
        2 | 3 => edit_web(world, quality),
        4 => edit_production(world),
        5 => drop(rotate(world, quality)),
        6 => toggle_pin(world, "defaults"),
        7 => toggle_pin(world, "web"),
        _ => drop(rotate(world, "good")),
    }
}

fn set_layers(world: &mut World, name: &str, layers: &Value) {
    world.trace.note("edits", name);
    let spec = json!({"layers": layers, "files": [{"path": "app.json"}, {"path": "app.env"}]});
    world
        .api("DistributedConfig")
        .apply(name, json!({"spec": spec}));
}

/// An edit has a rising number. An invalid one has a key that no `.env` file can hold.
fn edited(world: &World, key: &str, quality: &str) -> Value {
    let number = world.trace.writes.len();
    match quality {
        "good" => json!({key: number}),
        "bad" => json!({key: number, "quality": quality, "badEdit": true}),
        _ => json!({key: number, "quality": quality, "QUALITY": ""}),
    }
}

fn edit_defaults(world: &mut World, quality: &str) {
    let layers = json!([
        {"name": "base", "inline": {"quality": "good"}},
        {"name": "own", "inline": edited(world, "defaults", quality)},
    ]);
    set_layers(world, "defaults", &layers);
}

fn edit_web(world: &mut World, quality: &str) {
    let layers = json!([
        {"name": "shared", "configRef": {"name": "defaults", "file": "app.json"}},
        {"name": "own", "inline": edited(world, "spec", quality)},
        {"name": "secret", "secretRef": {"name": "secret"}, "independent": true},
    ]);
    set_layers(world, "web", &layers);
}

fn edit_production(world: &mut World) {
    let layers = json!([
        {"name": "tested", "configRef": {"name": "web", "file": "app.json", "waitForRollout": true}},
        {"name": "own", "inline": edited(world, "own", "good")},
    ]);
    set_layers(world, "production", &layers);
}

/// Returns the new password.
fn rotate(world: &mut World, quality: &str) -> String {
    let password = format!("{PASSWORD}-{}", world.trace.writes.len());
    let data = json!({
        "password": BASE64_STANDARD.encode(&password),
        "quality": (quality != "good").then(|| BASE64_STANDARD.encode(quality)),
        "QUALITY": (quality == "invalid").then_some(""),
    });
    let secret = world.get("Secret", "secret");
    let data = if secret.is_null() {
        json!({"password": data["password"]})
    } else {
        data
    };
    world.api("Secret").apply("secret", json!({"data": data}));
    password
}

/// Pins a good revision of the history, or ends the pin.
fn toggle_pin(world: &mut World, name: &str) {
    let config = world.get("DistributedConfig", name);
    let mut history = config["status"]["history"]
        .as_array()
        .into_iter()
        .flatten()
        .skip(dice::below(2));
    let good = history
        .find(|entry| world.trace.values(entry["hash"].as_str().unwrap())["quality"] == "good");
    let pin = good.filter(|_| config["spec"]["pin"].is_null());
    let pin = pin.map(|entry| json!({"revision": entry["revision"]}));
    world
        .api("DistributedConfig")
        .apply(name, json!({"spec": {"pin": pin}}));
}

/// Returns the values that a config has published last.
pub fn published(world: &World, config: &str) -> Value {
    let name = names::head_name(config);
    let write = world.trace.of("Secret").rfind(|write| write.name() == name);
    write
        .and_then(|write| write.content.as_ref())
        .map_or_default(values)
}

/// Checks that production has these values of staging beside its own last edit.
fn production_has(world: &World, mut expected: Value) -> Result<(), String> {
    let config = world.get("DistributedConfig", "production");
    expected["own"] = config["spec"]["layers"][1]["inline"]["own"].clone();
    let found = published(world, "production");
    require!(
        found == expected,
        "production has {found}, not {expected}: {}",
        config["status"]
    );
    Ok(())
}

/// Checks that staging and production have a password.
fn have(world: &World, password: &str) -> Result<(), String> {
    let (staging, config) = (
        published(world, "web"),
        world.get("DistributedConfig", "web"),
    );
    require!(
        staging["password"] == password,
        "web has {staging}, not {password}: {}",
        config["status"]
    );
    let is_stuck = staging["spec"] != config["spec"]["layers"][1]["inline"]["spec"]
        || staging["defaults"] != published(world, "defaults")["defaults"];
    require!(
        !is_stuck || config["status"]["account"]["state"] != "Stable",
        "a stuck edit is hidden: {config}"
    );
    production_has(world, staging)
}

fn expect_rotation(world: &mut World) -> String {
    world.run_for(QUIET);
    // The pinned revision may have been pruned before the operator saw the pin.
    if world.get("DistributedConfig", "web")["status"]["conditions"][0]["reason"]
        == "PinnedRevisionGone"
    {
        toggle_pin(world, "web");
    }
    let password = rotate(world, "good");
    world.settle("rotation-passes", QUIET, |world| have(world, &password));
    password
}

fn undo_a_value(world: &mut World) {
    let earlier = published(world, "web")["password"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    expect_rotation(world);
    world.trace.note("values undone", "");
    world.command("rollback web");
    world.settle("undone-value-stays", QUIET, |world| have(world, &earlier));
    expect_rotation(world);
}

fn change_beside_a_trial(world: &mut World) {
    let passed = published(world, "web");
    config::patch(world, json!({"rollout": {"bakeTime": "1h"}}));
    rotate(world, "good");
    world.run_for(Duration::from_secs(20));
    world.trace.note("changes beside a trial", "");
    edit_production(world);
    world.run_for(Duration::from_secs(20));
    world
        .trace
        .expect("own-change-goes-on", production_has(world, passed));
}
