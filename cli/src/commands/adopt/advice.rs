//! Says what an adopted workload still needs to get every change. Pure.

use kube::{ResourceExt, api::DynamicObject};
use quorate_crds::{
    DistributedConfig,
    names::{PIN_PREFIX, RESTART_ON},
};
use quorate_injection::Parameters;
use serde_json::Value;

use crate::{
    format::printable,
    manifest::pods::names,
    options::Workload,
    protection::advice::{gaps, reloads},
};

/// Whether the workload's pods are replaced after a change of the config.
fn is_restarted(config: &DistributedConfig, workload: &Workload, object: &DynamicObject) -> bool {
    let (name, kind) = (config.name_any(), workload.kind.name);
    let mut named = config.spec.restart.iter().flat_map(|of| &of.workloads);
    let restart_on = Value::from(object.annotations().get(RESTART_ON).cloned());
    // Each run of a CronJob starts with the newest files.
    kind == "CronJob"
        || named.any(|of| format!("{:?}", of.kind) == kind && of.name == workload.name)
        || names(&restart_on).any(|config| config == name)
}

/// The warnings of injection, except those that ask for restarts which the workload has, and what
/// only `quorate.io/protect` can guard.
pub fn warnings(
    config: &DistributedConfig,
    workload: &Workload,
    object: &DynamicObject,
) -> Vec<String> {
    let template = object.data.pointer(workload.kind.template);
    let mut template = template.cloned().unwrap_or_default();
    let is_restarted = is_restarted(config, workload, object);
    if is_restarted {
        // Injection sees no config, and knows of restarts only by the pin that they leave.
        let pin = format!("{PIN_PREFIX}{}", config.name_any());
        template["metadata"]["annotations"][pin] = "1".into();
    }
    let all = quorate_injection::warnings(&template, &Parameters::default());
    let gaps = gaps(config, &serde_json::json!(object), is_restarted);
    let reasons = gaps.into_iter().map(|gap| printable(&gap.reason));
    all.iter().map(ToString::to_string).chain(reasons).collect()
}

/// Asks how the application learns of new files, unless the workload or the config says so.
pub fn on_reloads(
    config: &DistributedConfig,
    workload: &Workload,
    object: &DynamicObject,
) -> Option<String> {
    let (name, kind) = (config.name_any(), workload.kind.name);
    let template = object.data.pointer(workload.kind.template)?;
    if is_restarted(config, workload, object) || reloads(template) {
        return None;
    }
    let namespace = config.namespace().unwrap_or_default();
    Some(format!(
        "how does the application learn of new files? A checksum annotation is not enough, because new pods start with the published revision.\n\
         - If it reads them only at its start, leave out adopt, and give the workload quorate.io/protect: see `kubectl quorate protect {workload} -n {namespace}`. Or add a selector and restart: {{workloads: [{{kind: {kind}, name: {}}}]}} to the spec of {name}, and set workloads.enabled in Quorate's chart.\n\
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
    fn a_restarted_workload_may_mount_by_sub_path() {
        let mount = json!({"name": "conf", "mountPath": "/a", "subPath": "a"});
        let object = json!({"metadata": {}, "spec": {"template": {
            "metadata": {
                "labels": {"quorate.io/inject": "true"},
                "annotations": {"quorate.io/config": "web", "quorate.io/volume.web": "conf"},
            },
            "spec": {
                "containers": [{"name": "app", "volumeMounts": [mount]}],
                "volumes": [{"name": "conf", "configMap": {"name": "web"}}],
            },
        }}});
        let restart = json!({"workloads": [{"kind": "Deployment", "name": "front"}]});
        let config = json!({"metadata": {"name": "web"}, "spec": {"restart": restart}});
        let (config, object) = (from_value(config).unwrap(), from_value(object).unwrap());
        let of = |workload: &str| warnings(&config, &workload.parse().unwrap(), &object).concat();
        assert_eq!(of("deploy/front"), "");
        assert!(of("deploy/other").contains("is mounted by subPath"));
    }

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
