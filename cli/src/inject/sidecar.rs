//! Builds the sidecar container, its volumes and mounts.

use serde_json::{Map, Value, json};

use super::{
    Parameters,
    request::{Request, SIDECAR},
};

/// The annotations that become environment variables unchanged.
const OPTIONS: [&str; 7] = [
    "check-exec",
    "check-http",
    "notify-exec",
    "notify-http",
    "notify-signal",
    "hook-timeout",
    "api",
];

/// The path where Kubernetes clients read their token.
pub const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The additions to a pod.
pub struct SidecarPatch {
    fs_group: i64,
    volumes: [Value; 2],
    mount: Value,
    /// Indices of the init containers that get the mount; all containers get it.
    init_readers: Vec<usize>,
    sidecar: Value,
    is_first: bool,
}

/// Builds the additions for a request without problems.
#[must_use]
pub fn sidecar_patch(request: &Request<'_>, parameters: &Parameters) -> SidecarPatch {
    let readers = request
        .init_containers()
        .iter()
        .enumerate()
        .filter(|(_, container)| request.reads(container));
    SidecarPatch {
        fs_group: request.fs_group(),
        volumes: [files_volume(request), token_volume()],
        mount: json!({"name": "quorate", "mountPath": request.setting("path"), "readOnly": true}),
        init_readers: readers.map(|(index, _)| index).collect(),
        sidecar: sidecar(request, parameters),
        is_first: request.is_first(),
    }
}

impl SidecarPatch {
    /// Applies the additions to the spec of a pod. They come first in each list, so that the result
    /// does not depend on when other admission plugins append theirs.
    pub fn apply(self, spec: &mut Value) {
        spec["securityContext"]["fsGroup"] = self.fs_group.into();
        for volume in self.volumes.into_iter().rev() {
            insert(&mut spec["volumes"], true, volume);
        }
        for container in spec["containers"].as_array_mut().into_iter().flatten() {
            insert(&mut container["volumeMounts"], true, self.mount.clone());
        }
        for index in self.init_readers {
            insert(
                &mut spec["initContainers"][index]["volumeMounts"],
                true,
                self.mount.clone(),
            );
        }
        insert(&mut spec["initContainers"], self.is_first, self.sidecar);
    }
}

/// Inserts an item at the front or the end of a list, which is created if missing.
fn insert(list: &mut Value, at_front: bool, item: Value) {
    match list {
        Value::Array(items) => items.insert(if at_front { 0 } else { items.len() }, item),
        _ => *list = vec![item].into(),
    }
}

/// The volume with the files: in memory, since they may have values from Secrets.
fn files_volume(request: &Request<'_>) -> Value {
    json!({"name": "quorate", "emptyDir": {"medium": "Memory", "sizeLimit": request.setting("volume-size")}})
}

/// The token of the sidecar, so that the pod can set `automountServiceAccountToken: false`.
fn token_volume() -> Value {
    json!({"name": "quorate-token", "projected": {"defaultMode": 0o644, "sources": [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [
            {"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}},
            // The sidecar reads its pins here.
            {"path": "annotations", "fieldRef": {"fieldPath": "metadata.annotations"}},
        ]}},
    ]}})
}

fn sidecar(request: &Request<'_>, parameters: &Parameters) -> Value {
    let number = |name: &str| request.setting(name).parse::<i64>().unwrap_or_default();
    let probe = |path: &str, period: u32, failures: u32| {
        json!({"httpGet": {"path": path, "port": "quorate"}, "periodSeconds": period, "timeoutSeconds": 5,
            "failureThreshold": failures})
    };
    json!({
        "name": SIDECAR,
        "image": parameters.get("image"),
        "imagePullPolicy": parameters.get("image-pull-policy"),
        "restartPolicy": "Always",
        "env": env(request, parameters),
        "ports": [{"name": "quorate", "containerPort": number("port")}],
        "resources": {"requests": quantities(request, "request"), "limits": quantities(request, "limit")},
        "startupProbe": probe("/readyz", 1, 600),
        "livenessProbe": probe("/livez", 30, 3),
        "readinessProbe": probe("/readyz", 5, 2),
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": number("user"),
            // Gives files the group of the pod: folders lose their set-group ID bit with their
            // mode.
            "runAsGroup": request.fs_group(),
            "readOnlyRootFilesystem": true,
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": mounts(request),
    })
}

/// Options are environment variables, since tools merge `env` by name, but replace `args` as a
/// whole.
fn env(request: &Request<'_>, parameters: &Parameters) -> Vec<Value> {
    let of_pod = [
        ("POD_NAME", "metadata.name"),
        ("POD_NAMESPACE", "metadata.namespace"),
        ("POD_UID", "metadata.uid"),
        ("NODE_NAME", "spec.nodeName"),
    ];
    let of_pod = of_pod
        .into_iter()
        .map(|(name, path)| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}));
    let settings = [
        ("CONFIG", request.configs.join(",")),
        ("DIRECTORY", request.setting("path").to_owned()),
        (
            "LISTEN",
            format!("{}:{}", parameters.get("listen"), request.setting("port")),
        ),
        ("LOG_FORMAT", parameters.get("log-format").to_owned()),
    ];
    let settings = settings
        .into_iter()
        .map(|(name, value)| json!({"name": format!("QUORATE_{name}"), "value": value}));
    let options = OPTIONS
        .into_iter()
        .filter_map(|name| Some((name, request.annotation(name)?)));
    let options = options.map(|(name, value)| {
        let value = match (name, value) {
            // No config's name begins with a dot.
            ("api", "unix") => format!("unix:{}/.api.sock", request.setting("path")),
            _ => value.to_owned(),
        };
        let name = name.to_ascii_uppercase().replace('-', "_");
        json!({"name": format!("QUORATE_{name}"), "value": value})
    });
    of_pod.chain(settings).chain(options).collect()
}

fn quantities(request: &Request<'_>, bound: &str) -> Value {
    let quantities = ["cpu", "memory"]
        .into_iter()
        .map(|name| (name, request.setting(&format!("{name}-{bound}"))));
    let given = quantities.filter(|(_, quantity)| !quantity.is_empty());
    Value::Object(
        given
            .map(|(name, quantity)| (name.to_owned(), quantity.into()))
            .collect::<Map<_, _>>(),
    )
}

fn mounts(request: &Request<'_>) -> Vec<Value> {
    let mut mounts = vec![
        json!({"name": "quorate", "mountPath": request.setting("path")}),
        json!({"name": "quorate-token", "mountPath": TOKEN_PATH, "readOnly": true}),
    ];
    if let Some(tools) = request.tools() {
        mounts.push(json!({"name": tools["name"], "mountPath": "/tools", "readOnly": true}));
    }
    mounts
}
