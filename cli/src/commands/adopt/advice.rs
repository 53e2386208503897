//! Says what an adopted workload still needs to get every change. Pure.

use kube::{ResourceExt, api::DynamicObject};
use quorate_crds::{DistributedConfig, names::RESTART_ON};
use serde_json::Value;

use crate::{manifest::pods::names, options::Workload};

const HOOKS: [&str; 4] = ["http", "signal", "command", "exec"];

/// Asks how the application learns of new files, unless the workload or the config says so.
pub fn on_reloads(
    config: &DistributedConfig,
    workload: &Workload,
    object: &DynamicObject,
) -> Option<String> {
    let (name, kind) = (config.name_any(), workload.kind.name);
    let template = object.data.pointer(workload.kind.template)?;
    let mut named = config.spec.restart.iter().flat_map(|of| &of.workloads);
    let restart_on = Value::from(object.annotations().get(RESTART_ON).cloned());
    // Each run of a CronJob starts with the newest files.
    if kind == "CronJob"
        || named.any(|of| format!("{:?}", of.kind) == kind && of.name == workload.name)
        || names(&restart_on).any(|config| config == name)
    {
        return None;
    }
    let annotations = &template["metadata"]["annotations"];
    let has_hook = |hook: &&str| annotations[format!("quorate.io/notify-{hook}")].is_string();
    if HOOKS.iter().any(has_hook) || annotations["quorate.io/watches-files"] == "true" {
        return None;
    }
    Some(format!(
        "how does the application learn of new files? A checksum annotation is not enough, because new pods start with the published revision.\n\
         - If it reads them only at its start, add restart: {{workloads: [{{kind: {kind}, name: {}}}]}} to the spec of {name}, and set workloads.enabled in Quorate's chart.\n\
         - If it reloads on a signal or a request, give its pods quorate.io/notify-signal or quorate.io/notify-http.\n\
         - If it watches them, give its pods quorate.io/watches-files: \"true\".",
        workload.name
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn advice_ends_when_changes_reach_the_application() {
        let pod = "/spec/template/metadata/annotations";
        let hook = (pod, "quorate.io/notify-http", "x");
        let restart_on = ("/metadata/annotations", RESTART_ON, "db, web");
        for (restarted, changes, expected) in [
            ("other", vec![], Some("how does")),
            ("front", vec![], None),
            ("other", vec![restart_on], None),
            ("other", vec![hook], None),
            (
                "other",
                vec![(pod, "quorate.io/watches-files", "true")],
                None,
            ),
        ] {
            let restart = json!({"workloads": [{"kind": "Deployment", "name": restarted}]});
            let config =
                json!({"metadata": {"name": "web"}, "spec": {"layers": [], "restart": restart}});
            let mut object = json!({"metadata": {"annotations": {}}, "spec": {"template": {
                "metadata": {"annotations": {}},
            }}});
            for (place, key, value) in &changes {
                object.pointer_mut(place).unwrap()[*key] = json!(value);
            }
            let workload = "deploy/front".parse().unwrap();
            let advice = on_reloads(
                &from_value(config).unwrap(),
                &workload,
                &from_value(object).unwrap(),
            );
            assert_eq!(
                advice.as_ref().map(|text| &text[..8]),
                expected,
                "{changes:?}"
            );
        }
    }
}
