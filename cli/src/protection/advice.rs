//! Finds what a config cannot guard in a pod template, and `quorate.io/protect` can. Pure.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, OutputKind, names::PROTECT};
use quorate_protection::{Level, Settings};
use quorate_resolve::workload::{Reference, references};
use serde_json::Value;

use crate::manifest::pods::volume_annotation;

const HOOKS: [&str; 4] = ["http", "signal", "command", "exec"];

/// A field of a pod template, and what is wrong with it.
pub struct Gap {
    pub field: Vec<String>,
    pub reason: String,
}

/// Whether the annotations of a pod template say that its application reloads its files.
pub fn reloads(template: &Value) -> bool {
    let annotations = &template["metadata"]["annotations"];
    let has_hook = |hook: &&str| annotations[format!("quorate.io/notify-{hook}")].is_string();
    HOOKS.iter().any(has_hook) || annotations["quorate.io/watches-files"] == "true"
}

/// Returns the gaps of a workload, which the config restarts if `is_restarted`.
pub fn gaps(config: &DistributedConfig, workload: &Value, is_restarted: bool) -> Vec<Gap> {
    let kind = workload["kind"].as_str().unwrap_or_default();
    if !["Deployment", "StatefulSet", "DaemonSet"].contains(&kind) {
        return Vec::new();
    }
    let template = &workload["spec"]["template"];
    let is_protected = Settings::of(workload).level > Some(Level::Off);
    let variables = variables(config, template).filter(|_| !is_protected);
    let checksum = checksum(&config.name_any(), template, is_restarted);
    checksum.into_iter().chain(variables).collect()
}

fn checksum(config: &str, template: &Value, is_restarted: bool) -> Option<Gap> {
    let annotations = template["metadata"]["annotations"].as_object()?;
    let key = annotations.keys().find(|key| is_checksum(key))?;
    let effect = if is_restarted {
        format!("{config} restarts them again")
    } else if annotations.contains_key(&volume_annotation(config)) && !reloads(template) {
        format!("they may start before {config} has published it")
    } else {
        return None;
    };
    Some(Gap {
        field: vec!["metadata".into(), "annotations".into(), key.clone()],
        reason: format!(
            "the annotation {key} replaces the pods for a change, and {effect}: for one rollout with the new content, annotate the workload with {PROTECT}: \"true\" in place of reading {config}"
        ),
    })
}

/// Charts write `checksum/config`, `config-hash` and the like.
fn is_checksum(key: &str) -> bool {
    let key = key.to_lowercase();
    key.contains("checksum")
        || key.contains("hash") && (key.contains("config") || key.contains("secret"))
}

fn variables(config: &DistributedConfig, template: &Value) -> Option<Gap> {
    let Reference {
        pointer, source, ..
    } = references(template).into_iter().find(|reference| {
        let mut outputs = config.spec.outputs.iter();
        !reference.pointer.starts_with("/spec/volumes/")
            && outputs.any(|output| {
                output.name == reference.source.name
                    && (output.kind == OutputKind::Secret) == reference.source.is_secret
            })
    })?;
    Some(Gap {
        field: pointer.split('/').skip(1).map(Into::into).collect(),
        reason: format!(
            "variables come from {source}, an output of {}, so a bad value also reaches pods of the old template when they start again: annotate the workload with {PROTECT}: \"true\", which gives each version of the template its own copy",
            config.name_any()
        ),
    })
}
