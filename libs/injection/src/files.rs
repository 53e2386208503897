//! Which containers get the files, and where. In CEL: `_injection-files.tpl`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    companion,
    hooks::CREDENTIALS_PATH,
    platform,
    problems::{matches, problem_if},
    request::{InjectionProblem, PREFIX, Request, SIDECAR, list},
    sidecar::TOKEN_PATH,
    startup,
    volumes::{self, VOLUME},
};

/// The start of the annotations `mount.CONFIG`.
pub const MOUNT: &str = "mount.";

/// Paths that the system or the sidecar uses.
const RESERVED: [&str; 6] = [
    "/dev",
    "/proc",
    "/sys",
    "/tools",
    TOKEN_PATH,
    CREDENTIALS_PATH,
];

/// A container of the pod, other than those that injection adds.
pub struct Container<'v> {
    /// Its list in the spec of the pod, and its index there.
    pub place: (&'static str, usize),
    /// The UID that the spec gives it, or 0.
    pub user: i64,
    /// Whether it starts before the sidecar.
    pub is_earlier: bool,
    pub(super) is_selected: bool,
    pub(super) spec: &'v Value,
}

impl Container<'_> {
    /// Whether it gets this mount. kubelet would create the directory of a config for a container
    /// that starts earlier, with a mode that keeps other users from following the links in it.
    #[must_use]
    pub const fn gets(&self, mount: &Mount<'_>) -> bool {
        self.is_selected && (mount.config.is_none() || !self.is_earlier)
    }
}

/// A mount of the files.
pub struct Mount<'r> {
    annotation: &'r str,
    /// The directory in the container.
    pub path: &'r str,
    /// The config whose files are there. `None`: all configs, each in its folder.
    pub config: Option<&'r str>,
}

fn selected_names<'r>(request: &'r Request<'_>) -> Option<BTreeSet<&'r str>> {
    Some(
        request
            .annotation("containers")?
            .split(',')
            .map(str::trim)
            .collect(),
    )
}

pub(super) fn containers<'v>(request: &Request<'v>) -> Vec<Container<'v>> {
    let user_of = |value: &Value| value["securityContext"]["runAsUser"].as_i64();
    let selected = selected_names(request);
    let mut containers = Vec::new();
    for (key, is_earlier) in [
        ("initContainers", !request.is_first()),
        ("containers", false),
    ] {
        for (index, spec) in list(&request.spec[key]).iter().enumerate() {
            let name = spec["name"].as_str().unwrap_or_default();
            let is_own =
                name != SIDECAR && !(key == "initContainers" && companion::adds(request, name));
            containers.extend(is_own.then(|| Container {
                place: (key, index),
                user: user_of(spec).or(user_of(request.spec)).unwrap_or_default(),
                is_earlier,
                is_selected: selected.as_ref().is_none_or(|names| names.contains(&name)),
                spec,
            }));
        }
    }
    containers
}

/// Returns the containers that run while the sidecar does.
#[must_use]
pub fn peers<'v>(request: &Request<'v>) -> Vec<Container<'v>> {
    let mut peers = containers(request);
    peers.retain(|peer| !peer.is_earlier || peer.spec["restartPolicy"] == "Always");
    peers
}

/// Returns the mount of all configs, and then those of single ones.
#[must_use]
pub fn mounts<'r>(request: &'r Request<'_>) -> Vec<Mount<'r>> {
    let of_all = Mount {
        annotation: "path",
        path: request.setting("path"),
        config: None,
    };
    let of_one = request.annotations.iter().filter_map(|(annotation, path)| {
        let config = Some(annotation.strip_prefix(MOUNT)?);
        Some(Mount {
            annotation,
            path,
            config,
        })
    });
    [of_all].into_iter().chain(of_one).collect()
}

/// Whether containers get the folder with all configs. If all of them replace volumes, it would
/// only show the files to containers that did not have them before.
pub(super) fn has_folder(request: &Request<'_>) -> bool {
    let has = |name: &str| request.annotation(name).is_some();
    let mut configs = request.configs.iter();
    configs.any(|config| !has(&format!("{VOLUME}{config}")))
        || mounts(request).len() > 1
        || startup::is_by_hook(request)
        || ["api", "containers", "check-http"].into_iter().any(has)
}

/// Whether this mount of a ConfigMap or Secret gives way to `mount.CONFIG` at the same path. A tool
/// that applies the original manifest again brings such a mount back, and leaves the annotation.
pub(super) fn gives_way(request: &Request<'_>, mount: &Value) -> bool {
    let path = mount["mountPath"].as_str().unwrap_or_default();
    let path = path.strip_suffix('/').unwrap_or(path);
    request.with_prefix(MOUNT).any(|(_, own)| own == path)
        && !volumes::is_partial(mount)
        && volumes::source(request, mount["name"].as_str().unwrap_or_default()).is_some()
}

/// Whether injection may replace the volume `quorate`: an `emptyDir` that no container mounts. A
/// workload must declare the volume that its `fileKeyRef` names.
#[must_use]
pub fn has_placeholder(request: &Request<'_>) -> bool {
    // A volume without a source is an emptyDir.
    let named = request
        .volumes()
        .iter()
        .filter(|volume| volume["name"] == "quorate");
    let mut fields = named.filter_map(Value::as_object).flatten();
    fields.all(|(key, _)| key == "name" || key == "emptyDir")
        && containers(request)
            .iter()
            .flat_map(|container| list(&container.spec["volumeMounts"]))
            .all(|mount| mount["name"] != "quorate")
}

/// Returns the containers without the files that would get the pod's token although nobody asked
/// for it. With the token, they could read the files from the API server.
#[must_use]
pub fn denied_the_token<'v>(request: &Request<'v>) -> Vec<Container<'v>> {
    let is_own_choice = |mount: &Value| {
        let name = mount["name"].as_str().unwrap_or_default();
        mount["mountPath"] == TOKEN_PATH && !name.starts_with("kube-api-access-")
    };
    let mut denied = containers(request);
    denied.retain(|container| {
        request.spec["automountServiceAccountToken"].is_null()
            && !container.is_selected
            && !list(&container.spec["volumeMounts"])
                .iter()
                .any(is_own_choice)
    });
    denied
}

/// Says what the pod's token means for containers without the files.
#[must_use]
pub fn warning(request: &Request<'_>) -> Option<InjectionProblem> {
    let reason = match request.spec["automountServiceAccountToken"].as_bool() {
        Some(false) => return None,
        Some(true) => {
            "hides the files, but the pod's token lets the other containers ask the API server for \
             them: remove automountServiceAccountToken"
        }
        None => {
            "hides the pod's token from the other containers too: if they need it, set \
             automountServiceAccountToken: true"
        }
    };
    let hides = containers(request).iter().any(|of| !of.is_selected);
    problem_if(hides, "containers", reason)
}

pub(super) fn problems(request: &Request<'_>) -> Vec<InjectionProblem> {
    let (mounts, mut problems) = (mounts(request), Vec::new());
    for (index, mount) in mounts.iter().enumerate() {
        problems.extend(mount_problem(request, mount, &mounts[..index]));
    }
    problems.extend(selection_problem(request));
    for container in containers(request) {
        for variable in list(&container.spec["env"]) {
            problems.extend(variable_problem(request, &container, variable));
        }
    }
    problems
}

fn mount_problem(
    request: &Request<'_>,
    mount: &Mount<'_>,
    before: &[Mount<'_>],
) -> Option<InjectionProblem> {
    let Mount {
        annotation,
        path,
        config,
    } = *mount;
    let problem = |reason: &str| Some(InjectionProblem::of(annotation, reason));
    let overlaps = |other: &str| is_at_or_below(other, path) || is_at_or_below(path, other);
    if config.is_some_and(|config| !request.has_config(config)) {
        return problem("names no config of quorate.io/config");
    }
    if !matches(path, "^(/[A-Za-z0-9_.-]+)+$")
        || matches(path, "/[.][.]?(/|$)")
        || RESERVED.into_iter().any(overlaps)
    {
        return problem(
            "must be an absolute path such as /etc/quorate, and none that the system or the \
             sidecar uses",
        );
    }
    if before.iter().any(|other| overlaps(other.path)) {
        return problem(
            "overlaps quorate.io/path or the mount of another config: each needs a directory of \
             its own",
        );
    }
    let is_taken = peers(request)
        .iter()
        .filter(|peer| peer.gets(mount))
        .flat_map(|peer| list(&peer.spec["volumeMounts"]))
        .filter(|other| is_at_or_below(other["mountPath"].as_str().unwrap_or_default(), path))
        .any(|other| !gives_way(request, other));
    (!request.is_injected() && is_taken).then(|| {
        let other_way = mount.config.map_or_else(String::new, |config| {
            format!(
                ", or let the config replace the volume at that path by {PREFIX}{VOLUME}{config}, \
                 which keeps the mounts inside it"
            )
        });
        InjectionProblem::of_spec(format!(
            "a container mounts something at or below {path} already: choose another \
             {PREFIX}{annotation}{other_way}"
        ))
    })
}

fn selection_problem(request: &Request<'_>) -> Option<InjectionProblem> {
    let (names, peers) = (selected_names(request)?, peers(request));
    let is_peer = |name: &&str| peers.iter().any(|peer| peer.spec["name"] == *name);
    // A process reads the mounts of another one of its user through /proc/PID/root. The sidecar
    // forbids that, but the programs that it runs do not.
    let hook_user = request.exec_hooks().next().map(|_| platform::user(request));
    let has_user_of_reader = |hidden: &Container<'_>| {
        hook_user == Some(hidden.user.to_string())
            || peers
                .iter()
                .any(|peer| peer.is_selected && peer.user == hidden.user)
    };
    let reason = if !names.iter().all(is_peer) {
        "must be names of containers that run while the sidecar does, with commas between"
    } else if request.annotation("api").is_some_and(|api| api != "unix") {
        "needs quorate.io/api to be unix: every container could read the files from a port"
    } else if !request.is_injected()
        && (request.spec["shareProcessNamespace"] == true || request.spec["hostPID"] == true)
        && peers
            .iter()
            .filter(|peer| !peer.is_selected)
            .any(has_user_of_reader)
    {
        "hides nothing from a container of the same user in a pod with shareProcessNamespace or \
         hostPID: give the other containers a runAsUser of their own"
    } else {
        return None;
    };
    Some(InjectionProblem::of("containers", reason))
}

/// kubelet would wait forever for the file of such a variable.
fn variable_problem(
    request: &Request<'_>,
    container: &Container<'_>,
    variable: &Value,
) -> Option<InjectionProblem> {
    let reference = &variable["valueFrom"]["fileKeyRef"];
    if reference["volumeName"] != "quorate" {
        return None;
    }
    let name = variable["name"].as_str().unwrap_or_default();
    if container.is_earlier {
        return Some(InjectionProblem::of_spec(format!(
            "the variable {name} is read before the sidecar starts: set quorate.io/order: first"
        )));
    }
    // The pod may have been injected with other defaults.
    if reference["path"] == startup::FILE && (startup::is_by_hook(request) || request.is_injected())
    {
        return None;
    }
    let parts = reference["path"]
        .as_str()
        .and_then(|path| path.split_once('/'));
    parts
        .is_none_or(|(config, _)| !request.has_config(config))
        .then(|| {
            InjectionProblem::of_spec(format!(
                "the fileKeyRef of the variable {name} needs a path that begins with a config of \
             quorate.io/config, such as web/app.env"
            ))
        })
}

pub(super) fn is_at_or_below(path: &str, other: &str) -> bool {
    format!("{path}/").starts_with(&format!("{other}/"))
}
