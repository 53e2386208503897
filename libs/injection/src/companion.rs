//! The companion, which runs checks and reload hooks in the application's image. In CEL:
//! `_injection-companion.tpl`.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    Parameters,
    files::{self, is_at_or_below},
    hooks::any_action,
    locks,
    problems::{matches, problem_if},
    request::{InjectionProblem, Request, list},
    resources,
    sidecar::{self, TOKEN_PATH, without_nulls},
    volumes,
};

/// The name of the companion, and of its volume.
pub const NAME: &str = "quorate-check";
/// The init container that copies the program into that volume.
pub const INSTALLER: &str = "quorate-install";
pub const PROGRAM: &str = "/.quorate/bin/quorate-sidecar";
const SOCKET: &str = "/.quorate/socket/companion";

/// Words as a shell reads them, with all quotes closed.
const COMMAND: &str = r#"^([^'"\\]|\\.|'[^']*'|"([^"\\]|\\.)*")+$"#;
/// At least 32Mi, which is above the request.
const MEMORY: &str = "^((3[2-9]|[4-9][0-9]|[1-9][0-9]{2,5})Mi|[1-9][0-9]{0,2}Gi)$";

pub fn is_requested(request: &Request<'_>) -> bool {
    request.annotation("check-container").is_some()
}

/// Whether Quorate's program runs in an image of the application, and so has to be installed.
fn has_installer(request: &Request<'_>) -> bool {
    is_requested(request) || locks::are_requested(request)
}

/// Whether injection adds a container of this name.
pub fn adds(request: &Request<'_>, name: &str) -> bool {
    has_installer(request) && [NAME, INSTALLER].contains(&name)
}

/// Whether the pod has the name of the companion, its volume or its installer.
pub fn has_names(request: &Request<'_>) -> bool {
    let mut named = request.containers().iter().chain(request.init_containers());
    named.any(|other| other["name"] == NAME || other["name"] == INSTALLER)
        || request
            .volumes()
            .iter()
            .any(|volume| volume["name"] == NAME)
}

/// The container whose image the companion has.
pub fn application<'v>(request: &Request<'v>) -> Option<&'v Value> {
    let name = request.annotation("check-container")?;
    let mut peers = files::peers(request).into_iter();
    Some(
        peers
            .find(|peer| peer.is_selected && peer.spec["name"] == name)?
            .spec,
    )
}

pub fn writable<'r>(request: &'r Request<'_>) -> Vec<&'r str> {
    let paths = request.annotation("check-writable").into_iter();
    paths
        .flat_map(|paths| paths.split(','))
        .map(str::trim)
        .collect()
}

pub fn memory<'r>(request: &'r Request<'_>) -> &'r str {
    request.annotation("check-memory").unwrap_or("256Mi")
}

pub fn problems(request: &Request<'_>) -> Vec<InjectionProblem> {
    let has = |name: &&str| request.annotation(name).is_some();
    if !is_requested(request) {
        let reason = "needs quorate.io/check-container, which names the container with the image";
        let options = [
            "check-command",
            "notify-command",
            "gate-command",
            "check-writable",
            "check-memory",
            "check-memory-request",
            "check-cpu-request",
            "check-cpu-limit",
        ];
        let given = options.into_iter().filter(has);
        return given
            .map(|name| InjectionProblem::of(name, reason))
            .collect();
    }
    let command = |name| {
        problem_if(
            any_action(request, name, |line| {
                !matches(line.trim(), COMMAND) || line.starts_with('#')
            }),
            name,
            "must be a command on each line, with all quotes closed",
        )
    };
    let is_taken = has_names(request);
    let problems = [
        problem_if(
            application(request).is_none(),
            "check-container",
            "must name a container that gets the files",
        ),
        problem_if(
            ![
                "check-command",
                "notify-command",
                "notify-signal",
                "gate-command",
            ]
            .iter()
            .any(has),
            "check-container",
            "needs quorate.io/check-command, notify-command, notify-signal or gate-command",
        ),
        problem_if(
            is_taken && !request.is_injected(),
            "check-container",
            "needs the names quorate-check and quorate-install: give containers and volumes others",
        ),
        problem_if(
            !is_taken && request.is_injected(),
            "check-container",
            "has no effect in a pod that has its sidecar already: inject the original manifest",
        ),
        command("check-command"),
        command("notify-command"),
        command("gate-command"),
        writable_problem(request),
        problem_if(
            !matches(memory(request), MEMORY),
            "check-memory",
            "must be at least 32Mi, in Mi or Gi",
        ),
    ];
    problems.into_iter().flatten().collect()
}

fn writable_problem(request: &Request<'_>) -> Option<InjectionProblem> {
    let (paths, mounts) = (writable(request), files::mounts(request));
    let is_valid = |path: &&str| {
        let reserved = ["/.quorate", "/dev", "/proc", "/sys", TOKEN_PATH];
        let mut taken = mounts.iter().map(|mount| mount.path).chain(reserved);
        matches(path, "^(/[A-Za-z0-9_.-]+)+$")
            && !matches(path, "/[.][.]?(/|$)")
            && !taken.any(|other| is_at_or_below(path, other))
    };
    let valid: BTreeSet<_> = paths.iter().copied().filter(is_valid).collect();
    problem_if(
        valid.len() < paths.len() || paths.len() > 16,
        "check-writable",
        "must be up to 16 different directories such as /tmp,/run, and none of a config or of the \
         system",
    )
}

/// In memory, since a check may write secrets, and autoscalers do not evict pods with local disks.
pub fn volume(request: &Request<'_>) -> Option<Value> {
    has_installer(request).then(|| json!({"name": NAME, "emptyDir": {"medium": "Memory"}}))
}

/// Unlike variables, unknown arguments stop an older sidecar, which would accept all files.
pub fn sidecar_arguments(request: &Request<'_>) -> Option<Vec<String>> {
    is_requested(request).then(|| {
        let checks = request
            .annotation("check-command")
            .map(|_| "--companion-checks".to_owned());
        let socket = [format!("--companion={SOCKET}")].into_iter();
        socket
            .chain(checks)
            .chain(argument(request, "notify-command"))
            .collect()
    })
}

pub fn sidecar_mounts(request: &Request<'_>) -> impl Iterator<Item = Value> {
    let socket = is_requested(request).then(|| folder("socket", "/.quorate/socket", true));
    socket.into_iter().chain(checked_volumes(request))
}

/// The folder in which the sidecar prepares the replaced volumes as the companion sees them.
fn checked_volumes(request: &Request<'_>) -> Option<Value> {
    (is_requested(request) && !volumes::replaced(request).is_empty())
        .then(|| folder("volumes", "/.quorate/checked", false))
}

/// The mount with [`PROGRAM`].
pub fn program_mount() -> Value {
    folder("bin", "/.quorate/bin", true)
}

fn argument(request: &Request<'_>, name: &str) -> Option<String> {
    Some(format!("--{name}={}", request.annotation(name)?))
}

/// Mounts a folder of the companion's volume.
fn folder(name: &str, path: &str, is_read_only: bool) -> Value {
    without_nulls(json!({
        "name": NAME, "subPath": name, "mountPath": path, "readOnly": is_read_only.then_some(true),
    }))
}

/// Returns the containers that start before the sidecar.
pub fn containers(request: &Request<'_>, parameters: &Parameters) -> Vec<Value> {
    let installer = has_installer(request).then(|| installer(request, parameters));
    let companion = application(request).map(|application| container(request, application));
    installer.into_iter().chain(companion).collect()
}

fn installer(request: &Request<'_>, parameters: &Parameters) -> Value {
    let mut arguments = vec!["install-companion".to_owned(), PROGRAM.to_owned()];
    let mut mounts = vec![
        folder("bin", "/.quorate/bin", false),
        folder("empty", TOKEN_PATH, false),
    ];
    if let Some(mount) = checked_volumes(request) {
        arguments.extend(volumes::arguments(request));
        mounts.push(mount);
    }
    let resources = if is_requested(request) {
        resources::of_companion(request, memory(request))
    } else {
        resources::of_sidecar(request)
    };
    json!({
        "name": INSTALLER,
        "image": parameters.get("image"),
        "imagePullPolicy": parameters.get("image-pull-policy"),
        "args": arguments,
        "resources": resources,
        "securityContext": sidecar::security_context(request),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": mounts,
    })
}

fn container(request: &Request<'_>, application: &Value) -> Value {
    let mut arguments = vec![
        format!("--socket={SOCKET}"),
        "--files=/.quorate/files".to_owned(),
        format!("--view={}", request.setting("path")),
        "--memory=$(QUORATE_MEMORY)".to_owned(),
    ];
    let hooks = [
        "check-command",
        "notify-signal",
        "notify-command",
        "gate-command",
    ];
    arguments.extend(hooks.into_iter().filter_map(|name| argument(request, name)));
    let limit = json!({"resourceFieldRef": {"resource": "limits.memory", "divisor": "1"}});
    let limit = json!({"name": "QUORATE_MEMORY", "valueFrom": limit});
    // kubelet would wait for files that wait for the companion.
    let is_available = |variable: &&Value| {
        let reference = &variable["valueFrom"]["fileKeyRef"];
        reference.is_null() || !request.is_first() && reference["volumeName"] != "quorate"
    };
    let variables = list(&application["env"]).iter().filter(is_available);
    // No termination message is taken from the log, which may quote secrets.
    let mut companion = json!({
        "name": NAME,
        "restartPolicy": "Always",
        "command": [PROGRAM, "companion"],
        "args": arguments,
        "env": ([&limit].into_iter().chain(variables).collect::<Vec<_>>()),
        "resources": resources::of_companion(request, memory(request)),
        "volumeMounts": mounts(request, application),
    });
    for field in [
        "image",
        "imagePullPolicy",
        "workingDir",
        "envFrom",
        "securityContext",
    ] {
        companion[field] = application[field].clone();
    }
    without_nulls(companion)
}

fn mounts(request: &Request<'_>, application: &Value) -> Vec<Value> {
    // The companion runs the application's code, so it gets no config that the application lacks.
    let is_mounted =
        |of: &volumes::Replaced<'_>| !volumes::mounts_in(application, of.name).is_empty();
    let sees_all = files::has_folder(request) || volumes::replaced(request).iter().all(is_mounted);
    let all = json!({"name": "quorate", "mountPath": "/.quorate/files", "readOnly": true});
    let mut mounts = Vec::from_iter(sees_all.then_some(all));
    mounts.extend([
        program_mount(),
        folder("socket", "/.quorate/socket", false),
        // Kubernetes mounts no token where the path is taken.
        folder("empty", TOKEN_PATH, true),
    ]);
    for mount in files::mounts(request) {
        let name = mount
            .config
            .map_or_else(|| "view".to_owned(), |config| format!("view/{config}"));
        mounts.push(folder(&name, mount.path, false));
    }
    let writable = writable(request);
    for (index, path) in writable.iter().enumerate() {
        mounts.push(folder(&format!("writable-{index}"), path, false));
    }
    let path_of = |mount: &Value| mount["mountPath"].as_str().unwrap_or_default().to_owned();
    let theirs = list(&application["volumeMounts"]);
    let mut paths: Vec<_> = mounts.iter().chain(theirs).map(path_of).collect();
    // In most images, /var/run is a link to /run.
    paths.push("/run/secrets".to_owned());
    for mount in theirs {
        let path = path_of(mount);
        let path = path.strip_suffix('/').unwrap_or(&path);
        if writable.contains(&path)
            || is_at_or_below(path, TOKEN_PATH)
            || has_token(request, mount)
            || files::gives_way(request, mount)
        {
            continue;
        }
        if volumes::is_replaced(request, &mount["name"]) {
            let parts = ["name", "subPath"].map(|key| mount[key].as_str().unwrap_or_default());
            let below = if parts[1].is_empty() { "" } else { "/" };
            let name = format!("volumes/{}{below}{}", parts[0], parts[1]);
            mounts.push(folder(&name, &path_of(mount), true));
            continue;
        }
        // The runtime cannot create a mount point within a read-only mount.
        let inside = format!("{path}/");
        let is_parent = paths
            .iter()
            .any(|other| other.starts_with(&inside) && *other != inside);
        mounts.push(without_nulls(json!({
            "name": mount["name"], "mountPath": mount["mountPath"],
            "subPath": mount["subPath"], "subPathExpr": mount["subPathExpr"],
            "readOnly": (mount["readOnly"] == true || !is_parent).then_some(true),
        })));
    }
    mounts
}

fn has_token(request: &Request<'_>, mount: &Value) -> bool {
    let volumes = request.volumes().iter();
    volumes
        .filter(|volume| volume["name"] == mount["name"])
        .flat_map(|volume| list(&volume["projected"]["sources"]))
        .any(|source| !source["serviceAccountToken"].is_null())
}
