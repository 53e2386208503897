//! Builds the sidecar container, its volumes and mounts.

use serde_json::{Value, json};

use super::{
    Parameters, annotations, companion,
    files::{self, Container, Mount},
    hooks::CREDENTIALS_PATH,
    locks, platform,
    request::{Request, SIDECAR, list},
    resources, startup, volumes,
};

/// The annotations that name a volume with credentials.
const CREDENTIALS: [&str; 2] = ["check-credentials", "notify-credentials"];

/// The path where Kubernetes clients read their token.
pub const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// An empty volume for that path. Kubernetes mounts no token where the path is taken.
pub(super) const NO_TOKEN: &str = "quorate-no-token";

/// Builds the JSON patch for a request without problems. Additions come first in each list, so that
/// the result does not depend on when other admission plugins append theirs.
#[must_use]
pub fn patch(request: &Request<'_>, parameters: &Parameters) -> Vec<Value> {
    let mut patch = SpecPatch {
        spec: request.spec,
        operations: Vec::new(),
    };
    if let Some((field, value)) = platform::membership(request) {
        patch.ensure("/securityContext", &json!({}));
        patch.add(&format!("/securityContext/{field}"), &value);
    }
    for (index, name) in resources::implied_limits(request).into_iter().enumerate() {
        if index == 0 {
            patch.ensure("/resources/limits", &json!({}));
        }
        let amount = &request.spec["resources"]["requests"][name];
        patch.add(&format!("/resources/limits/{name}"), amount);
    }
    replace_volumes(request, &mut patch);
    for (index, volume) in request.volumes().iter().enumerate().rev() {
        // The placeholder.
        if volume["name"] == "quorate" {
            patch.remove(&format!("/volumes/{index}"));
        }
    }
    patch.insert(
        "/volumes",
        0,
        [files_volume(request, &"quorate".into()), token_volume()],
    );
    withhold_token(request, &mut patch);
    if let Some(volume) = companion::volume(request) {
        patch.add("/volumes/2", &volume);
    }
    let mut wanted = files::mounts(request);
    if !files::has_folder(request) {
        wanted.clear();
    }
    for peer in files::peers(request) {
        connect(request, &peer, &wanted, &mut patch);
    }
    let place = if request.is_first() {
        0
    } else {
        request.init_containers().len()
    };
    let mut added = companion::containers(request, parameters);
    added.push(sidecar(request, parameters));
    patch.insert("/initContainers", place, added);
    patch.operations
}

/// Gives a container its files and its lock.
fn connect(
    request: &Request<'_>,
    peer: &Container<'_>,
    wanted: &[Mount<'_>],
    patch: &mut SpecPatch<'_>,
) {
    let path = format!("/{}/{}", peer.place.0, peer.place.1);
    let waits = startup::is_by_hook(request) && !peer.is_earlier;
    if waits {
        patch.insert(&format!("{path}/env"), 0, [startup::variable()]);
    }
    for (index, mount) in list(&peer.spec["volumeMounts"]).iter().enumerate().rev() {
        if peer.is_selected && !peer.is_earlier && files::gives_way(request, mount) {
            patch.remove(&format!("{path}/volumeMounts/{index}"));
        }
    }
    let words = locks::prefix(request, peer.spec["name"].as_str().unwrap_or_default());
    let program = (!words.is_empty()).then(companion::program_mount);
    patch.insert(
        &format!("{path}/command"),
        0,
        words.into_iter().map(Value::from),
    );
    let own = wanted.iter().filter(|mount| peer.gets(mount));
    let own = own.map(|mount| files_mount(mount, waits));
    let mounts = program.into_iter().chain(own);
    patch.insert(&format!("{path}/volumeMounts"), 0, mounts);
}

/// Changes the volumes and their mounts where they are, before anything else has moved them.
fn replace_volumes(request: &Request<'_>, patch: &mut SpecPatch<'_>) {
    let replaced = volumes::replaced(request);
    let is_replaced = |of: &Value| replaced.iter().any(|volume| of["name"] == volume.name);
    for (index, volume) in request.volumes().iter().enumerate() {
        if is_replaced(volume) {
            let path = format!("/volumes/{index}");
            patch.remove(&path);
            patch.add(&path, &files_volume(request, &volume["name"]));
        }
    }
    for container in files::containers(request) {
        let (key, index) = container.place;
        for (place, mount) in list(&container.spec["volumeMounts"]).iter().enumerate() {
            if is_replaced(mount) {
                let path = format!("/{key}/{index}/volumeMounts/{place}");
                let (field, value) = volumes::redirection(mount);
                patch.add(&format!("{path}/{field}"), &value.into());
                // As kubelet mounts every ConfigMap and Secret.
                patch.add(&format!("{path}/readOnly"), &true.into());
            }
        }
    }
}

fn withhold_token(request: &Request<'_>, patch: &mut SpecPatch<'_>) {
    let denied = files::denied_the_token(request);
    if !denied.is_empty() {
        // Autoscalers do not evict pods with an emptyDir on disk.
        let empty = json!({"medium": "Memory", "sizeLimit": "1Mi"});
        patch.add("/volumes/2", &json!({"name": NO_TOKEN, "emptyDir": empty}));
    }
    for (list, index) in denied.iter().map(|container| container.place) {
        let path = format!("/{list}/{index}/volumeMounts");
        let mounts = request.spec[list][index]["volumeMounts"].as_array();
        let is_token = |mount: &Value| mount["mountPath"] == TOKEN_PATH;
        // The API server may have mounted the token already.
        if let Some(place) = mounts.into_iter().flatten().position(is_token) {
            patch.remove(&format!("{path}/{place}"));
        }
        let empty = json!({"name": NO_TOKEN, "mountPath": TOKEN_PATH, "readOnly": true});
        patch.insert(&path, 0, [empty]);
    }
}

/// A JSON patch of a pod. The paths of its methods are within the spec.
struct SpecPatch<'v> {
    spec: &'v Value,
    operations: Vec<Value>,
}

impl SpecPatch<'_> {
    fn add(&mut self, path: &str, value: &Value) {
        self.operations
            .push(json!({"op": "add", "path": format!("/spec{path}"), "value": value}));
    }

    fn remove(&mut self, path: &str) {
        self.operations
            .push(json!({"op": "remove", "path": format!("/spec{path}")}));
    }

    fn ensure(&mut self, path: &str, empty: &Value) {
        if self.spec.pointer(path).is_none_or(Value::is_null) {
            self.add(path, empty);
        }
    }

    /// Inserts items into a list, which the first one creates if it is missing.
    fn insert(&mut self, list: &str, start: usize, items: impl IntoIterator<Item = Value>) {
        for (index, item) in (start..).zip(items) {
            if index == start {
                self.ensure(list, &json!([]));
            }
            self.add(&format!("{list}/{index}"), &item);
        }
    }
}

/// A volume with files: in memory, since they may have values from Secrets.
fn files_volume(request: &Request<'_>, name: &Value) -> Value {
    json!({"name": name, "emptyDir": {"medium": "Memory", "sizeLimit": request.setting("volume-size")}})
}

/// A `subPath` follows changes here: the sidecar switches the files within a config's directory,
/// and never replaces that directory. The copy in `.mounts` has the active files and nothing else.
fn files_mount(mount: &Mount<'_>, waits: bool) -> Value {
    let folder = mount.config.map(|config| format!(".mounts/{config}"));
    // A kubelet that does not know `fileKeyRef` leaves the variable empty, and then refuses this.
    let guard = (waits && mount.config.is_none()).then(|| format!("$({})", startup::VARIABLE));
    without_nulls(json!({
        "name": "quorate", "mountPath": mount.path, "subPath": folder, "readOnly": true,
        "subPathExpr": guard,
    }))
}

/// Keeps kubelet from replacing `$(NAME)` in an argument.
pub(super) fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

/// Returns the address of the local API.
pub(super) fn api_address(request: &Request<'_>) -> String {
    match request.annotation("api").unwrap_or_default() {
        // No config's name begins with a dot.
        "unix" => format!("unix:{}/.api.sock", request.setting("path")),
        address => address.to_owned(),
    }
}

pub(super) fn without_nulls(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    object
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
            // Here it reads the hash of its pod template.
            {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}},
        ]}},
    ]}})
}

fn sidecar(request: &Request<'_>, parameters: &Parameters) -> Value {
    let number = |name: &str| request.setting(name).parse::<i64>().ok();
    let probe = |path: &str, period: u32, failures: u32| {
        json!({"httpGet": {"path": path, "port": "quorate"}, "periodSeconds": period, "timeoutSeconds": 5,
            "failureThreshold": failures})
    };
    let is_by_hook = startup::is_by_hook(request);
    let mut arguments = companion::sidecar_arguments(request).unwrap_or_default();
    arguments.extend(volumes::arguments(request));
    let mounted = request.with_prefix(files::MOUNT);
    arguments.extend(mounted.map(|(config, _)| format!("--mount={config}")));
    without_nulls(json!({
        "name": SIDECAR,
        "image": parameters.get("image"),
        "imagePullPolicy": parameters.get("image-pull-policy"),
        "restartPolicy": "Always",
        "args": (!arguments.is_empty()).then_some(arguments),
        "env": env(request, parameters),
        "ports": [{"name": "quorate", "containerPort": number("port")}],
        "resources": resources::of_sidecar(request),
        "startupProbe": (!is_by_hook).then(startup::probe),
        "lifecycle": is_by_hook.then(startup::lifecycle),
        "livenessProbe": probe("/livez", 30, 3),
        "readinessProbe": probe("/readyz", 5, 2),
        "securityContext": security_context(request),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": mounts(request),
    }))
}

pub(super) fn security_context(request: &Request<'_>) -> Value {
    without_nulls(json!({
        "runAsNonRoot": true,
        "runAsUser": request.setting("user").parse::<i64>().ok(),
        "runAsGroup": platform::group(request),
        "readOnlyRootFilesystem": true,
        "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    }))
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
    let started = format!("{}/{}", request.setting("path"), startup::FILE);
    let private = volumes::kept_private(request).join(",");
    let settings = settings
        .into_iter()
        .chain(startup::is_by_hook(request).then_some(("STARTED_FILE", started)))
        .chain((!private.is_empty()).then_some(("PRIVATE_VOLUMES", private)))
        .map(|(name, value)| json!({"name": format!("QUORATE_{name}"), "value": value}));
    let options = CREDENTIALS
        .into_iter()
        .chain(annotations::variables())
        .filter_map(|name| Some((name, request.annotation(name)?)));
    let options = options.map(|(name, value)| {
        let value = match name {
            "api" => api_address(request),
            _ if CREDENTIALS.contains(&name) => format!("{CREDENTIALS_PATH}/{name}"),
            _ => value.to_owned(),
        };
        let name = name.to_ascii_uppercase().replace('-', "_");
        json!({"name": format!("QUORATE_{name}"), "value": value})
    });
    of_pod.chain(settings).chain(options).collect()
}

fn mounts(request: &Request<'_>) -> Vec<Value> {
    let mut mounts = vec![
        json!({"name": "quorate", "mountPath": request.setting("path")}),
        json!({"name": "quorate-token", "mountPath": TOKEN_PATH, "readOnly": true}),
    ];
    if let Some(tools) = request.tools() {
        mounts.push(json!({"name": tools["name"], "mountPath": "/tools", "readOnly": true}));
    }
    mounts.extend(CREDENTIALS.into_iter().filter_map(|name| {
        let (volume, path) = (
            request.annotation(name)?,
            format!("{CREDENTIALS_PATH}/{name}"),
        );
        Some(json!({"name": volume, "mountPath": path, "readOnly": true}))
    }));
    mounts.extend(companion::sidecar_mounts(request));
    mounts.extend(volumes::replaced(request).iter().map(|volume| {
        json!({"name": volume.name, "mountPath": format!("{}/{}", volumes::PATH, volume.name)})
    }));
    mounts
}
