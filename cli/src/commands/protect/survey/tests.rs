use quorate_crds::WorkloadKind::{DaemonSet, Deployment, StatefulSet};

use super::*;
use crate::format::Style;

/// Parses the fields of an object `web`, in which `T1` to `T9` are hours of one day.
fn object(fields: &str) -> Value {
    let text = (1..10).fold(fields.to_owned(), |text, hour| {
        text.replace(
            &format!(" T{hour}"),
            &format!(" '2026-01-01T0{hour}:00:00Z'"),
        )
    });
    let mut object: Value = serde_yaml::from_str(&format!("{{{text}}}")).unwrap();
    (object["metadata"]["namespace"], object["metadata"]["name"]) = (json!("shop"), json!("web"));
    object
}

const VARIABLES: &str = "containers: [{name: app, envFrom: [configMapRef: {name: web}]}]";
const ONE_KEY: &str =
    "containers: [{name: app, env: [valueFrom: {configMapKeyRef: {name: web, key: a}}]}]";

fn mounted(mount: &str) -> String {
    format!(
        "containers: [{{name: app, volumeMounts: [{{{mount}}}]}}], volumes: [{{name: v, configMap: {{name: web}}}}]"
    )
}

fn with_workload(kind: WorkloadKind, spec: &str, pod: &str) -> Snapshot {
    let mut workload = object(&format!(
        "spec: {{{spec}, template: {{spec: {{{pod}}}}}}}, status: {{desiredNumberScheduled: 5}}"
    ));
    let owned = workload["spec"]
        .as_object()
        .unwrap()
        .keys()
        .map(String::as_str)
        .chain(["selector"]);
    let owned: BTreeMap<_, _> = owned
        .map(|field| (format!("f:{field}"), json!({})))
        .collect();
    workload["metadata"]["managedFields"] =
        json!([{"manager": "helm", "fieldsV1": {"f:spec": owned}}]);
    if kind == Deployment && workload["spec"]["strategy"].is_null() {
        workload["spec"]["strategy"] =
            json!({"rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}});
    }
    let mut snapshot = Snapshot::default();
    snapshot.add_workload(kind, workload);
    snapshot
}

fn survey(snapshot: &Snapshot) -> Survey {
    Survey::of(snapshot, "2026-01-01T10:00:00Z".parse().unwrap())
}

/// The cells of the only row, from its outcomes on.
fn row(snapshot: &Snapshot) -> String {
    let text = text::of(&survey(snapshot), Style::default(), Some("shop"));
    let cells = text.lines().nth(1).unwrap().split("  ").map(str::trim);
    cells
        .filter(|cell| !cell.is_empty())
        .skip(1)
        .collect::<Vec<_>>()
        .join(" | ")
}

#[test]
fn a_row_follows_the_strategy() {
    #[rustfmt::skip]
    let cases = [
        (Deployment, "replicas: 1", "rolled back | halted | 1 of 1 | 1m | crashes,logs"),
        (Deployment, "replicas: 12", "rolled back | halted | 2 of 12 | 1m | crashes,logs"),
        (Deployment, "replicas: 300", "rolled back | halted | 1 of 300 | 1m | crashes,logs"),
        (Deployment, "replicas: 12, strategy: {rollingUpdate: {maxSurge: 50%, maxUnavailable: 0}}", "rolled back | halted | 6 of 12 | 1m | crashes,logs"),
        (Deployment, "replicas: 2, strategy: {rollingUpdate: {maxSurge: 200%, maxUnavailable: 0}}", "rolled back | halted | 2 of 2 | 1m | crashes,logs"),
        (Deployment, "replicas: 12, minReadySeconds: 0", "rolled back | reported | 6 of 12 | 0s | crashes,logs | NoReadinessProbe,NoCanaryWait"),
        (Deployment, "replicas: 3, progressDeadlineSeconds: 40", "rolled back | halted | 1 of 3 | 30s | crashes,logs | ShortDeadline"),
        (Deployment, "replicas: 3, strategy: {type: Recreate}", "outage, rolled back | outage, reported | 3 of 3 | 0s | crashes,logs | Outage"),
        (Deployment, "replicas: 3, paused: true", "not tried | not tried | 0 of 3 | 0s | crashes,logs | Paused"),
        (Deployment, "replicas: 0", "not tried | not tried | 0 of 0 | 0s | crashes,logs | NoPods"),
        (StatefulSet, "replicas: 3", "rolled back | reported | 1 of 3 | 1m | crashes,logs"),
        (StatefulSet, "replicas: 3, minReadySeconds: 0", "rolled back | reported | 1 of 3 | 0s | crashes,logs | NoReadinessProbe,NoCanaryWait"),
        (StatefulSet, "replicas: 3, updateStrategy: {type: Recreate}", "outage, rolled back | outage, reported | 3 of 3 | 0s | crashes,logs | Outage"),
        (StatefulSet, "replicas: 1", "outage, rolled back | outage, reported | 1 of 1 | 0s | crashes,logs | Outage"),
        (StatefulSet, "replicas: 3, updateStrategy: {rollingUpdate: {partition: 3}}", "not tried | not tried | 0 of 3 | 0s | crashes,logs | Partition"),
        (DaemonSet, "updateStrategy: {rollingUpdate: {maxUnavailable: 25%}}", "rolled back | reported | 2 of 5 | 1m | crashes,logs"),
    ];
    for (kind, spec, expected) in cases {
        assert_eq!(
            row(&with_workload(kind, spec, VARIABLES)),
            expected,
            "{kind:?} {spec}"
        );
    }
}

#[test]
fn a_row_follows_the_pods_and_the_namespaces_label() {
    #[rustfmt::skip]
    let cases = [
        ("readinessProbe: {tcpSocket: {}}", "1m | crashes,logs,port"),
        ("readinessProbe: {periodSeconds: 30, failureThreshold: 3}", "1m33s | crashes,logs,probe"),
        ("ports: [{name: http-metrics, containerPort: 90}]", "1m | crashes,logs,metrics"),
        ("ports: [{containerPort: 80, hostPort: 80}]", "1m | crashes,logs | HostPort"),
    ];
    for (container, expected) in cases {
        let snapshot = with_workload(
            Deployment,
            "replicas: 2",
            &format!("containers: [{{{container}}}]"),
        );
        assert_eq!(
            row(&snapshot),
            format!("no sources | halted | 1 of 2 | {expected}")
        );
    }
    let mut snapshot = with_workload(Deployment, "replicas: 2", &mounted("name: v"));
    snapshot.add_source(false, &object("data: {ca.crt: ''}"));
    snapshot.add_namespace(
        &json!({"metadata": {"name": "shop", "labels": {"quorate.io/protect": "true"}}}),
    );
    assert!(row(&snapshot).starts_with("not covered | not covered"));
    assert_eq!(survey(&snapshot).summary.requested, 1);
}

#[test]
fn logs_judge_nothing_if_all_lines_are_ignored() {
    let mut snapshot = Snapshot::default();
    let mut workload = object("spec: {template: {spec: {containers: [name: app]}}}");
    workload["metadata"]["annotations"] = json!({"quorate.io/ignore-logs": "*"});
    snapshot.add_workload(Deployment, workload);
    let row = row(&snapshot);
    assert!(row.contains("crashes") && !row.contains("logs"), "{row}");
}

#[test]
fn a_reloader_beside_the_application_is_named() {
    for (container, is_named) in [
        ("name: config-reloader, volumeMounts: [name: v]", true),
        ("image: configmap-reload:1, volumeMounts: [name: v]", true),
        ("name: config-reloader, volumeMounts: [name: tmp]", false),
        ("name: exporter, volumeMounts: [name: v]", false),
    ] {
        let pod = format!(
            "containers: [{{name: app, volumeMounts: [name: v]}}, {{{container}}}],
             volumes: [{{name: v, configMap: {{name: web}}}}, name: tmp]"
        );
        let mut snapshot = with_workload(StatefulSet, "replicas: 2", &pod);
        snapshot.add_source(false, &object("data: {a: b}"));
        let row = row(&snapshot);
        assert_eq!(row.contains("ReloadingContainer"), is_named, "{row}");
    }
}

#[test]
fn a_volume_for_one_pod_hinders_a_rolling_update() {
    for (spec, mode, is_in_the_way) in [
        ("replicas: 1", "ReadWriteOnce", true),
        ("replicas: 1", "ReadWriteOncePod", true),
        ("replicas: 1", "ReadWriteMany", false),
        (
            "replicas: 1, strategy: {type: Recreate}",
            "ReadWriteOnce",
            false,
        ),
    ] {
        let mut snapshot = with_workload(
            Deployment,
            spec,
            "volumes: [persistentVolumeClaim: {claimName: web}]",
        );
        snapshot.add_claim(&object(&format!("spec: {{accessModes: [{mode}]}}")));
        assert_eq!(
            row(&snapshot).ends_with("ExclusiveVolume"),
            is_in_the_way,
            "{spec} {mode}"
        );
    }
}

/// The risks of a pod that started at T5, with a question mark for a guess.
fn risks_of([template, pod]: [&str; 2], source: Option<&str>) -> String {
    let mut snapshot = with_workload(Deployment, "replicas: 1", template);
    let owner = "{apiVersion: apps/v1, kind: ReplicaSet, name: web-h, controller: true}";
    snapshot.add_pod(&object(&format!(
        "metadata: {{resourceVersion: '50', labels: {{pod-template-hash: h}}, ownerReferences: [{owner}]}}, spec: {{{pod}}},
         status: {{startTime: T1, containerStatuses: [{{name: app, state: {{running: {{startedAt: T5}}}}}}]}}"
    )));
    if let Some(source) = source {
        snapshot.add_source(false, &object(source));
    }
    let found = |risk: &Risk| {
        format!(
            "{}{}",
            json!(risk)["reason"].as_str().unwrap(),
            if risk.guess { "?" } else { "" }
        )
    };
    survey(&snapshot).workloads[0]
        .risks
        .iter()
        .map(found)
        .collect()
}

#[test]
fn pods_older_than_a_change_are_at_risk() {
    let written = |created: &str, at: &str, fields: &str| {
        format!(
            "metadata: {{creationTimestamp: {created}, managedFields: [{{time: {at}, fieldsV1: {{{fields}}}}}]}}, data: {{a: x, b: y}}"
        )
    };
    let key = "'f:data': {'f:a': {}}";
    let changed = written("T1", "T6", key);
    let with_version = |version: u8, source: String| {
        source.replace(
            "creationT",
            &format!("resourceVersion: '{version}', creationT"),
        )
    };
    #[rustfmt::skip]
    let cases = [
        (VARIABLES, changed.clone(), "ChangedSinceStart"),
        (&mounted("name: v"), changed.clone(), "ChangedSinceStart"),
        (&mounted("name: other"), changed.clone(), ""),
        (&mounted("name: v"), changed.replace("b: y", "tls.crt: y"), ""),
        (VARIABLES, format!("{changed}, immutable: true"), ""),
        (VARIABLES, written("T1", "T4", key), ""),
        (VARIABLES, with_version(49, written("T1", "T4", key)), ""),
        (VARIABLES, with_version(51, written("T1", "T4", key)), "ChangedSinceStart?"),
        (VARIABLES, with_version(51, written("T1", "T6", "'f:metadata': {}")), ""),
        (VARIABLES, written("T1", "T6", "'f:metadata': {}"), ""),
        (VARIABLES, written("T1", "T6", &format!("{key}, 'f:metadata': {{}}")), "ChangedSinceStart?"),
        (VARIABLES, written("T6", "T6", key), "ChangedSinceStart?"),
        (ONE_KEY, written("T1", "T6", "'f:data': {'f:b': {}}"), ""),
        (ONE_KEY, written("T1", "T6", "'f:data': {'f:a': {}, 'f:b': {}}"), "ChangedSinceStart?"),
    ];
    for (pod, source, expected) in cases {
        assert_eq!(
            risks_of([pod; 2], Some(&source)),
            expected,
            "{pod} {source}"
        );
    }
    let with_copies = VARIABLES.replace("web", "web.q-1");
    assert_eq!(risks_of([VARIABLES, &with_copies], Some(&changed)), "");
}

#[test]
fn a_required_source_or_key_that_is_gone_is_a_risk() {
    #[rustfmt::skip]
    let cases = [
        (VARIABLES, None, "SourceMissing"),
        (&VARIABLES.replace("web", "web, optional: true"), None, ""),
        (&mounted("name: other"), None, ""),
        (ONE_KEY, Some("data: {a: x}"), ""),
        (ONE_KEY, Some("data: {tls.crt: x}"), "KeyMissing"),
        (ONE_KEY, Some("binaryData: {a: eA==}"), "KeyMissing"),
        (&ONE_KEY.replace("web", "web, optional: true"), Some("data: {}"), ""),
        (&mounted("name: v, subPath: a"), Some("data: {b: x}"), "KeyMissing"),
    ];
    for (pod, source, expected) in cases {
        assert_eq!(risks_of([pod; 2], source), expected, "{pod} {source:?}");
    }
}

#[test]
fn the_summary_names_other_owners_of_pods() {
    let mut snapshot = Snapshot::default();
    let owned = |owner: &str| {
        object(&format!(
            "metadata: {{ownerReferences: [{{{owner}, name: db, controller: true}}]}}"
        ))
    };
    let member = owned("apiVersion: postgresql.cnpg.io/v1, kind: Cluster");
    for pod in [
        &member,
        &member,
        &object(""),
        &owned("apiVersion: batch/v1, kind: Job"),
    ] {
        snapshot.add_pod(pod);
    }
    snapshot.add_uncovered("Job", &owned("kind: CronJob"));
    snapshot.add_uncovered("CronJob", &object(""));
    assert_eq!(
        json!(survey(&snapshot).summary.not_covered),
        json!({"Cluster.postgresql.cnpg.io": 1, "CronJob": 1, "Pod": 1})
    );
}

#[test]
fn the_survey_names_who_waits_under_a_label() {
    for (spec, has_source, reason) in [
        ("replicas: 3", true, None),
        ("replicas: 1", true, Some("out of service")),
        ("replicas: 3", false, Some("has changed")),
    ] {
        let mut snapshot = with_workload(StatefulSet, spec, VARIABLES);
        if has_source {
            snapshot.add_source(false, &object("data: {a: ''}"));
        }
        let text = text::of(&survey(&snapshot), Style::default(), Some("shop"));
        let section = text
            .split_once("their next change or restart:")
            .map(|(_, rest)| rest);
        assert_eq!(section.is_some(), reason.is_some(), "{text}");
        if let Some((section, reason)) = section.zip(reason) {
            assert!(
                section.contains(reason) && section.contains("rollout restart"),
                "{text}"
            );
        }
    }
}
