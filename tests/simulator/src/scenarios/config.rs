//! The config `web`. Its content tells what it was made from: each edit has a rising number.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_crds::{RolledBack, head::Head, names};
use quorate_testing::{
    history::{annotation, meta},
    require,
};
use serde_json::{Value, json};

use crate::{
    checks::{PASSWORD, values},
    dice, node,
    world::World,
};

/// How long nothing may happen for a state to count as stable.
pub const QUIET: Duration = Duration::from_secs(12);

/// Creates the config and its sources, with these further fields. Without the field `rollout`, its
/// changes reach all pods at once.
pub fn create(world: &mut World, mut spec: Value) {
    if spec.get("rollout").is_none() {
        spec["rollout"] = json!({"strategy": "Immediate"});
    }
    edit_secret(world);
    edit_source(world);
    spec["layers"] = layers(world, "good");
    spec["files"] = json!([{"path": "app.json"}, {"path": "app.env"}]);
    spec["revisionHistoryLimit"] = dice::pick(&[1, 3]).into();
    patch(world, spec);
}

pub fn patch(world: &mut World, spec: Value) {
    world
        .api("DistributedConfig")
        .apply("web", Value::from_iter([("spec", spec)]));
}

fn layers(world: &World, quality: &str) -> Value {
    json!([
        {"name": "own", "inline": {"spec": world.trace.writes.len(), "quality": quality}},
        {"name": "source", "configMapRef": {"name": "source", "key": "v.json", "optional": true}},
        {"name": "secret", "secretRef": {"name": "secret"}},
    ])
}

/// Changes the inline layer. All pods accept `good` content, some `mixed`, and none `bad`.
pub fn edit(world: &mut World, quality: &str) {
    world.trace.note("edits", quality);
    // Parsing a rule in each run is slow.
    let validation = (quality == "invalid").then(|| json!({"rules": [{"rule": "self.spec < 0"}]}));
    patch(
        world,
        json!({"layers": layers(world, quality), "validation": validation}),
    );
}

pub fn edit_source(world: &mut World) {
    let text = json!({"source": world.trace.writes.len()}).to_string();
    world
        .api("ConfigMap")
        .apply("source", json!({"data": {"v.json": text}}));
}

pub fn edit_secret(world: &mut World) {
    let password = BASE64_STANDARD.encode(format!("{PASSWORD}-{}", world.trace.writes.len()));
    world
        .api("Secret")
        .apply("secret", json!({"data": {"password": password}}));
}

/// Returns the password that the Secret has now.
pub fn password(world: &World) -> String {
    let secret = world.get("Secret", "secret");
    let bytes = BASE64_STANDARD.decode(secret["data"]["password"].as_str().unwrap());
    String::from_utf8(bytes.unwrap()).unwrap()
}

/// Returns the values that the layers have now, without the resolver's code.
fn desired(world: &World) -> Value {
    let mut values = world.get("DistributedConfig", "web")["spec"]["layers"][0]["inline"].clone();
    if let Some(text) = world.get("ConfigMap", "source")["data"]["v.json"].as_str() {
        values["source"] = text.parse::<Value>().unwrap()["source"].take();
    }
    values["password"] = password(world).into();
    values
}

pub fn head(world: &World) -> Result<&Head, String> {
    let stored = world.get("Secret", "web.quorate");
    let write = world
        .trace
        .of("Secret")
        .rfind(|write| std::sync::Arc::ptr_eq(&write.after, &stored));
    write
        .and_then(|write| write.content.as_ref())
        .ok_or_else(|| "no valid head".to_owned())
}

/// Checks that head, log, status and files all agree with the layers.
pub fn is_reconciled(world: &World) -> Result<(), String> {
    let (config, desired) = (world.get("DistributedConfig", "web"), desired(world));
    let (status, is_invalid) = (&config["status"], desired["quality"] == "invalid");
    require!(
        status["observedGeneration"] == config["metadata"]["generation"],
        "old status {status}"
    );
    // A restore of etcd may take the published Secret away, while the status keeps its revision.
    let is_head_lost = world.trace.has_counted("fault: etcd restored") && head(world).is_err();
    if is_invalid && (status["revision"].is_null() || is_head_lost) {
        return Ok(());
    }
    let head = head(world)?;
    let (state, published) = (&head.rollout_state, values(head));
    // Failed content without a way back keeps baking, so that it never counts as good.
    let is_aborted = annotation(&config, names::ABORT) == Some(&head.revision.to_string());
    let may_bake = (is_aborted || published["quality"] != "good") && head.last_good.is_none();
    require!(
        state.rollout.is_none() && (state.baking_since.is_none() || may_bake),
        "a rollout goes on: {status}"
    );
    let values_of = |last: &RolledBack| {
        let contents = (world.trace.writes.iter()).filter_map(|write| write.content.as_ref());
        let tried = contents.rev().find(|tried| tried.revision == last.revision);
        let mut rejected = tried.map_or_else(|| world.trace.values(&last.hash), values);
        // A later password has gone on without the rejected edit.
        if published["password"] == desired["password"] {
            rejected["password"] = desired["password"].clone();
        }
        rejected
    };
    let rolled_back = state.rolled_back.as_ref().map(values_of);
    // After the rollback of an edit, its password is tried alone, and can be rolled back too.
    let mut earlier = state.health.rejections.iter();
    let are_both_rejected = earlier.any(|edit| values_of(&edit.rollback) == desired)
        && (rolled_back.as_ref()).is_some_and(|last| last["password"] == desired["password"]);
    let restart = &status["restarts"][0];
    let pinned = restart["pinned"]
        .as_i64()
        .and_then(|pin| world.trace.hash_of(pin));
    let is_held_on_it =
        restart["state"] == "Held" && pinned == state.rolled_back.as_ref().map(|last| &last.hash);
    let phases: &[&str] = match () {
        () if is_invalid => &["Failed"],
        () if published == desired
            && desired["quality"] == "good"
            && status["restarts"].is_null() =>
        {
            &["Published"]
        }
        () if published == desired => &["Published", "Failed", "RolledBack"],
        // `RolledBack` does not stand over pods that a person has sent back to the rejected
        // content.
        () if rolled_back.as_ref() == Some(&desired) && is_held_on_it => &["Failed"],
        () if rolled_back.as_ref() == Some(&desired) || are_both_rejected => &["RolledBack"],
        () => return Err(format!("{published} is published, not {desired}: {status}")),
    };
    let is_shown =
        status["revision"] == head.revision && phases.iter().any(|p| status["phase"] == *p);
    require!(
        is_shown,
        "revision {} should be {phases:?}: {status}",
        head.revision
    );
    let candidate = world.get("Secret", "web.quorate-next");
    let proposed = candidate["metadata"]["annotations"][names::REVISION].as_str();
    let rejected = state
        .rolled_back
        .as_ref()
        .map(|last| last.revision.to_string());
    require!(
        proposed.is_none() || proposed == rejected.as_deref(),
        "a candidate is left"
    );
    let entry = names::revision_name("web", head.revision);
    require!(!world.get("Secret", &entry).is_null(), "{entry} is missing");
    for pod in world
        .list("Pod")
        .iter()
        .filter(|pod| node::is_live(pod) && node::pin(pod).is_none())
    {
        let name = meta(pod, "name");
        let (files, accepts) = (world.trace.files_of(name), node::accepts(name, &published));
        let has_head = files == Some(&(head.revision, head.hash.clone()));
        require!(
            has_head == accepts,
            "{name} has {files:?}, the head {} {}",
            head.revision,
            head.hash
        );
    }
    Ok(())
}

/// Checks that each pod reports the revision that it runs.
pub fn are_reports_true(world: &World) -> Result<(), String> {
    for pod in world.list("Pod").iter().filter(|pod| node::is_live(pod)) {
        let running = world.trace.files_of(meta(pod, "name")).map(|set| set.0);
        let replica = world.get("ConfigReplica", &format!("web.{}", meta(pod, "uid")));
        let report = &replica["spec"];
        let is_true = report["runningRevision"].as_i64() == running && report["state"] != "Stale";
        require!(is_true, "a pod has {running:?}, and reports {report}");
    }
    Ok(())
}

/// Expects true reports, if only after each pod has read its report again.
pub fn await_reports(world: &mut World) {
    for _ in 0..40 {
        if are_reports_true(world).is_err() {
            world.run_for(Duration::from_secs(10));
        }
    }
    world.trace.expect("true-reports", are_reports_true(world));
}
