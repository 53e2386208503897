//! The config that sidecars read, the pod template that asks for them, and the file that they
//! write.

use anyhow::Result;
use serde_json::{Value, json};

use crate::{
    gate,
    manifests::{self, APP, LOGIN, SETTINGS},
    scenario::{Config, Content, Gate, Reload, Rollout},
    time::{PROGRESS_DEADLINE, STEP_BAKE_TIME, span},
};

/// The config's only file.
pub const FILE: &str = "app.json";
/// The name of the injected container.
pub const SIDECAR: &str = "quorate-sidecar";

/// The spec of the config. Its password is an independent source.
pub fn spec(config: Config, gate: Gate) -> Result<Value> {
    Ok(json!({
        "layers": [
            {"name": SETTINGS, "configMapRef": {"name": SETTINGS}},
            {"name": LOGIN, "secretRef": {"name": LOGIN}, "independent": true},
        ],
        "files": [{"path": FILE}],
        "access": {"serviceAccounts": [APP]},
        "selector": config.has_selector.then(|| json!({"matchLabels": {"app": APP}})),
        "rollout": rollout(config.rollout, gate)?,
    }))
}

fn rollout(rollout: Rollout, gate: Gate) -> Result<Value> {
    let bake = span(STEP_BAKE_TIME);
    let mut rules = match rollout {
        Rollout::AtOnce => return Ok(json!({"strategy": "Immediate"})),
        Rollout::DefaultSteps => json!({"stepBakeTime": bake}),
        Rollout::OwnSteps => json!({"steps": [{"pods": 1, "bakeTime": bake}]}),
        Rollout::Immediate => json!({"strategy": "Immediate", "bakeTime": bake}),
        Rollout::Quorum => json!({"strategy": "Quorum", "bakeTime": bake}),
    };
    rules["progressDeadline"] = span(PROGRESS_DEADLINE).into();
    let gates = Vec::from_iter(manifests::gate(gate)?);
    if !gates.is_empty() {
        rules["gates"] = gates.into();
    }
    Ok(rules)
}

/// Gives a pod template a sidecar in place of its volumes.
pub fn ask_for_sidecar(template: &mut Value, config: Config, gate: Gate) {
    template["spec"]["volumes"].take();
    template["spec"]["containers"][0]["volumeMounts"].take();
    template["metadata"]["labels"]["quorate.io/inject"] = "true".into();
    let annotations = &mut template["metadata"]["annotations"];
    annotations["quorate.io/config"] = APP.into();
    if config.reload == Reload::Watch {
        annotations["quorate.io/watches-files"] = "true".into();
    }
    // Without a port, a pod fails when it begins to answer, and so ends its scenario.
    if let (Gate::ErrorRates | Gate::DeclaredMetrics, Ok(port)) = (gate, gate::port()) {
        annotations["prometheus.io/scrape"] = "true".into();
        annotations["prometheus.io/port"] = port.to_string().into();
        annotations["prometheus.io/path"] = gate::METRICS_PATH.into();
    }
}

/// Whether admission has injected a sidecar into a pod's spec.
pub fn has_sidecar(spec: &Value) -> bool {
    manifests::items(&spec["initContainers"]).any(|container| container["name"] == SIDECAR)
}

/// Reads the text of [`FILE`].
pub fn content(text: &str) -> Option<Content> {
    let values: Value = serde_json::from_str(text).ok()?;
    manifests::parse_content(&values, values["PASSWORD"].as_str()?)
}
