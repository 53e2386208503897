//! What protection cannot judge in a workload, and what it costs there. Pure.

use quorate_crds::WorkloadKind;
use quorate_injection::request::list;
use quorate_protection::{
    pacing::{OtherOwner, other_owner},
    restart::{FirstBatch, keeps_data, strategy},
};
use quorate_resolve::workload::{Content, copies, references};
use serde::Serialize;
use serde_json::{Value, json};

use super::dependencies;
use crate::protection::{controller, has_stamp, keeps_its_pods};

/// A warning, with a reason for scripts.
#[derive(Debug, Serialize)]
pub struct Caveat {
    pub reason: &'static str,
    pub message: String,
}

pub fn caveat(reason: &'static str, message: impl Into<String>) -> Caveat {
    Caveat {
        reason,
        message: message.into(),
    }
}

/// Returns the warnings for a workload as the API server stores it, with its defaults.
pub fn of(kind: WorkloadKind, workload: &Value, content: &Content) -> Vec<Caveat> {
    let template = &workload["spec"]["template"];
    let missing = content.problems.iter();
    let missing = missing.map(|problem| caveat("SourceMissing", problem.to_string()));
    let others = [
        readiness(template),
        moving_tag(template),
        waits_for_a_person(workload),
        first_batch(kind, workload),
        reloader(workload),
        owner(workload),
        copied_sources(template, content),
        reloading_container(template, content),
        written_data(workload),
        scale_up(kind, workload),
        dependencies::of_the_webhook(kind, workload),
        (!has_stamp(workload) && !keeps_its_pods(workload)).then(|| {
            caveat(
                "ReplacesPods",
                "turning protection on replaces the pods once",
            )
        }),
    ];
    missing.chain(others.into_iter().flatten()).collect()
}

fn readiness(template: &Value) -> Option<Caveat> {
    let spec = &template["spec"];
    let containers = list(&spec["containers"]).iter();
    let probes = containers.map(|container| &container["readinessProbe"]);
    let mut probes = probes.filter(|probe| probe.is_object()).peekable();
    let (reason, gap) = if probes.peek().is_none() {
        ("NoReadinessProbe", "no container has a readiness probe")
    } else if probes.all(|probe| probe["tcpSocket"].is_object()) {
        ("PortProbe", "the readiness probe only opens a port")
    } else {
        return None;
    };
    let message = format!(
        "{gap}, so a pod that runs but does not work counts as healthy unless its log shows it: add a probe that makes a request, or a gate such as quorate.io/gate-http: 8080/health"
    );
    Some(caveat(reason, message))
}

/// A tag without a digit, such as `latest` or `main`, names no version.
fn moving_tag(template: &Value) -> Option<Caveat> {
    let is_moving = |image: &str| {
        let name = image.rsplit('/').next().unwrap_or(image);
        let (_, tag) = name.split_once(':').unwrap_or_default();
        !tag.contains(|letter: char| letter.is_ascii_digit())
    };
    let containers = list(&template["spec"]["containers"]).iter();
    let mut images = containers.filter_map(|container| container["image"].as_str());
    let message = "an image's tag names no version, so a new build under that tag gets no canary and cannot be rolled back: deploy by version or digest";
    images.any(is_moving).then(|| caveat("MovingTag", message))
}

fn waits_for_a_person(workload: &Value) -> Option<Caveat> {
    let strategy = strategy(workload);
    let (reason, message) = if workload["spec"]["paused"] == true {
        (
            "Paused",
            "the workload is paused, so a change reaches no pod, and is not judged, until `kubectl rollout resume`",
        )
    } else if strategy["type"] == "OnDelete" {
        (
            "OnDelete",
            "with the strategy OnDelete, mounted sources stay live, and a change of a copied source reaches a pod, and is judged, only when you delete that pod",
        )
    } else if strategy["rollingUpdate"]["partition"].as_i64() > Some(0) {
        (
            "Partition",
            "the pods below the partition keep their old content until you lower it",
        )
    } else {
        return None;
    };
    Some(caveat(reason, message))
}

/// Says why the first new pods are no canary beside pods that go on serving.
fn first_batch(kind: WorkloadKind, workload: &Value) -> Option<Caveat> {
    let strategy = strategy(workload);
    let FirstBatch { pods, ended, .. } = FirstBatch::of(kind, workload);
    let outage =
        "so each change costs an outage, which a bad change prolongs until it is rolled back";
    Some(if pods == 0 {
        caveat("NoPods", "the workload has no pod that could try a change")
    } else if strategy["type"] == "OnDelete" {
        return None;
    } else if strategy["type"] == "Recreate" {
        let message = format!("the strategy Recreate ends all pods first, {outage}");
        caveat("Outage", message)
    } else if ended >= pods {
        let all = if pods == 1 {
            "the only pod"
        } else {
            "all pods"
        };
        let message = format!("the rolling update ends {all} first, {outage}");
        caveat("Outage", message)
    } else {
        let seconds = workload["spec"]["minReadySeconds"].as_u64().unwrap_or(0);
        let owner = match other_owner(workload)? {
            OtherOwner::Manager(manager) => &format!("{manager} owns"),
            OtherOwner::Manifest => "the applied manifest sets",
            OtherOwner::Unknown => "managedFields does not show who owns",
        };
        let harm = match kind {
            WorkloadKind::Deployment => "a failing release is not halted",
            _ => "a late failure may reach all pods",
        };
        let message = format!(
            "{owner} minReadySeconds, so the first new pods get {seconds} s as a canary, and not the bake time, and {harm}: remove that field from the manifest, or if you cannot, set it to 60 so that the rollout at least waits"
        );
        caveat("NoCanaryWait", message)
    })
}

fn reloader(workload: &Value) -> Option<Caveat> {
    let annotations = [workload, &workload["spec"]["template"]]
        .into_iter()
        .filter_map(|object| object["metadata"]["annotations"].as_object());
    let (key, _) = annotations.flatten().find(|(key, value)| {
        let name = key.split_once("reloader.stakater.com/");
        name.is_some_and(|(_, name)| ["auto", "search", "reload"].contains(&name))
            && !key.contains(".exclude.")
            && *value != "false"
    })?;
    let message = format!("Reloader restarts the workload too: remove the annotation {key}");
    Some(caveat("Reloader", message))
}

fn owner(workload: &Value) -> Option<Caveat> {
    let owner = controller(workload)?;
    let [kind, name] = ["kind", "name"].map(|field| owner[field].as_str().unwrap_or_default());
    let message = format!(
        "the {kind} {name} owns the workload, and protection ends if it removes the annotations of Quorate"
    );
    Some(caveat("Owned", message))
}

fn copied_sources(template: &Value, content: &Content) -> Option<Caveat> {
    let (all, copied) = (references(template), copies(&content.bundle));
    if all.is_empty() {
        return Some(caveat(
            "NoSources",
            "the pods name no ConfigMap or Secret, and what they read through the API server is not covered",
        ));
    }
    let updated = all.iter().find(|reference| {
        let usage = &reference.usage;
        !usage.is_read_once && !usage.is_replaced && copied.contains_key(&reference.source)
    })?;
    let message = format!(
        "the files of copied sources such as {} no longer change in running pods, so an application that reloads them gets restarts instead: the annotation quorate.io/live or spec.workload.live exempts a source",
        updated.source
    );
    Some(caveat("NoReloads", message))
}

/// A container that exists to tell the application of new files, while it mounts a copied source.
fn reloading_container(template: &Value, content: &Content) -> Option<Caveat> {
    let (spec, copied) = (&template["spec"], copies(&content.bundle));
    let is_reloader = |container: &Value| {
        let texts = ["name", "image"].map(|field| container[field].as_str().unwrap_or_default());
        texts.iter().any(|text| text.contains("reload"))
    };
    let mounts_a_copy = |container: &Value| {
        let is_mounted = |volume: &&Value| {
            let mut mounts = list(&container["volumeMounts"]).iter();
            mounts.any(|mount| mount["name"] == volume["name"])
        };
        let volumes: Vec<_> = list(&spec["volumes"]).iter().filter(is_mounted).collect();
        let own = json!({"spec": {"containers": [container], "volumes": volumes}});
        (references(&own).iter())
            .any(|of| !of.usage.is_read_once && copied.contains_key(&of.source))
    };
    let mut containers = list(&spec["containers"])
        .iter()
        .chain(list(&spec["initContainers"]));
    let found = containers.find(|container| is_reloader(container) && mounts_a_copy(container))?;
    let message = format!(
        "the container {} seems to reload the application when a file changes, and protection turns each such reload into a restart of all pods: list its sources in quorate.io/live to keep the reloads, which are then not protected",
        found["name"].as_str().unwrap_or_default()
    );
    Some(caveat("ReloadingContainer", message))
}

fn written_data(workload: &Value) -> Option<Caveat> {
    let message = "a rollback restores ConfigMaps and Secrets, and not what a pod has written to its volume with a bad value, such as a shorter retention";
    keeps_data(workload).then(|| caveat("WrittenData", message))
}

fn scale_up(kind: WorkloadKind, workload: &Value) -> Option<Caveat> {
    let added = match kind {
        WorkloadKind::StatefulSet => "a member that is added or replaced",
        WorkloadKind::DaemonSet => "a node that is added",
        WorkloadKind::Deployment | WorkloadKind::Rollout => return None,
    };
    let message =
        format!("{added} during the bake time gets the change, so a scale-up enlarges the canary");
    (FirstBatch::of(kind, workload).waits).then(|| caveat("ScaleUp", message))
}

#[cfg(test)]
mod tests {
    use quorate_crds::{
        WorkloadKind::{DaemonSet, Deployment, StatefulSet},
        names::STAMP,
    };

    use super::*;

    /// The reasons for a protected workload with a probe and variables, which has these fields too.
    fn reasons(kind: WorkloadKind, fields: &str) -> String {
        let mut workload: Value = serde_yaml::from_str(&format!("{{{fields}}}")).unwrap();
        let container = json!({"readinessProbe": {}, "envFrom": [{"secretRef": {"name": "db"}}]});
        workload["spec"]["template"] = json!({
            "metadata": {"annotations": {STAMP: "1"}}, "spec": {"containers": [container, {}]},
        });
        if workload["metadata"]["managedFields"].is_null() {
            let fields = json!({"f:spec": {"f:selector": {}}});
            workload["metadata"]["managedFields"] =
                json!([{"manager": "helm", "fieldsV1": fields}]);
        }
        let all = of(kind, &workload, &Content::default());
        all.iter().map(|it| it.reason).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn an_image_without_a_version_is_named() {
        let moves = |image: &str| {
            moving_tag(&json!({"spec": {"containers": [{"image": image}]}})).is_some()
        };
        assert_eq!(
            ["web", "localhost:5000/web", "web:latest"].map(moves),
            [true; 3]
        );
        assert_eq!(["web:1.8", "web:latest@sha256:1f"].map(moves), [false; 2]);
    }

    #[test]
    fn strategies_that_end_all_pods_cost_an_outage() {
        #[rustfmt::skip]
        let cases = [
            (Deployment, 1, "rollingUpdate: {maxSurge: 25%, maxUnavailable: 25%}", ""),
            (Deployment, 1, "rollingUpdate: {maxSurge: 0, maxUnavailable: 25%}", "Outage"),
            (Deployment, 1, "rollingUpdate: {maxSurge: 1, maxUnavailable: 1}", "Outage"),
            (Deployment, 2, "rollingUpdate: {maxSurge: 0, maxUnavailable: 1}", ""),
            (Deployment, 3, "rollingUpdate: {maxSurge: 1, maxUnavailable: 100%}", "Outage"),
            (Deployment, 3, "type: Recreate", "Outage"),
            (Deployment, 0, "type: Recreate", "NoPods"),
            (StatefulSet, 1, "rollingUpdate: {partition: 0}", "Outage"),
            (StatefulSet, 2, "rollingUpdate: {partition: 1}", "Partition ScaleUp"),
            (StatefulSet, 3, "type: Recreate", "Outage"),
            (StatefulSet, 1, "type: OnDelete", "OnDelete"),
            (DaemonSet, 1, "rollingUpdate: {maxSurge: 0, maxUnavailable: 1}", "Outage"),
            (DaemonSet, 1, "rollingUpdate: {maxSurge: 1, maxUnavailable: 0}", ""),
            (DaemonSet, 2, "rollingUpdate: {maxSurge: 0, maxUnavailable: 1}", "ScaleUp"),
        ];
        for (kind, pods, strategy, expected) in cases {
            let fields = match kind {
                Deployment => format!("spec: {{replicas: {pods}, strategy: {{{strategy}}}}}"),
                StatefulSet => {
                    format!("spec: {{replicas: {pods}, updateStrategy: {{{strategy}}}}}")
                }
                _ => format!(
                    "spec: {{updateStrategy: {{{strategy}}}}}, status: {{desiredNumberScheduled: {pods}}}"
                ),
            };
            assert_eq!(reasons(kind, &fields), expected, "{kind:?} {fields}");
        }
    }

    #[test]
    fn a_claim_and_a_sets_own_wait_are_named() {
        let claim = "spec: {replicas: 3, volumeClaimTemplates: [{}]}";
        assert_eq!(reasons(StatefulSet, claim), "WrittenData ScaleUp");
        let own = "metadata: {managedFields: []}, spec: {replicas: 3}";
        assert_eq!(reasons(StatefulSet, own), "NoCanaryWait");
    }

    #[test]
    fn a_probe_that_makes_no_request_is_named() {
        let reason = |probe: Value| {
            let template = json!({"spec": {"containers": [{"readinessProbe": probe}, {}]}});
            readiness(&template).map(|it| it.reason)
        };
        assert_eq!(reason(Value::Null), Some("NoReadinessProbe"));
        assert_eq!(reason(json!({"tcpSocket": {}})), Some("PortProbe"));
        assert_eq!(reason(json!({"httpGet": {}})), None);
    }

    #[test]
    fn other_writers_of_the_workload_are_named() {
        let field = "fieldsV1: {'f:spec': {'f:minReadySeconds': {}, 'f:selector': {}}}";
        #[rustfmt::skip]
        let cases = [
            (format!("managedFields: [{{manager: helm, {field}}}]"), "NoCanaryWait"),
            (format!("managedFields: [{{manager: quorate-protection, {field}}}, {{manager: helm}}]"), ""),
            ("managedFields: []".into(), "NoCanaryWait"),
            (r#"annotations: {kubectl.kubernetes.io/last-applied-configuration: '"minReadySeconds"'}"#.into(), "NoCanaryWait"),
            ("annotations: {secret.reloader.stakater.com/reload: db}".into(), "Reloader"),
            ("annotations: {reloader.stakater.com/auto: 'false'}".into(), ""),
            ("ownerReferences: [{controller: true}]".into(), "Owned"),
            ("ownerReferences: [{}]".into(), ""),
        ];
        for (metadata, expected) in cases {
            let fields = format!("metadata: {{{metadata}}}, spec: {{replicas: 3}}");
            assert_eq!(reasons(Deployment, &fields), expected, "{metadata}");
        }
        let paused = "spec: {replicas: 3, paused: true}";
        assert_eq!(reasons(Deployment, paused), "Paused");
    }
}
