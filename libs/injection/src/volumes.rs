//! ConfigMap and Secret volumes that a config replaces. In CEL: `_injection-volumes.tpl`.
//!
//! Such a volume keeps its name and its paths, and becomes an `emptyDir` that the sidecar fills.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    companion, files, platform,
    request::{InjectionProblem, Request, list},
    sidecar::literal,
};

/// The start of the annotations `volume.CONFIG`.
pub const VOLUME: &str = "volume.";

/// The sidecar's folder for the replaced volumes.
pub const PATH: &str = "/.quorate/volumes";

/// The folder of a volume that has its files. The volume itself is sticky and root's, so Linux
/// would not let other users follow the sidecar's links there (`fs.protected_symlinks`).
const FILES: &str = "files";

/// The mode that Kubernetes gives the files of a volume without `defaultMode`.
const DEFAULT_MODE: i64 = 0o644;

/// A volume that an annotation names.
pub struct Replaced<'r> {
    pub name: &'r str,
    pub config: &'r str,
}

/// Returns the volumes that the annotations name.
pub fn replaced<'r>(request: &'r Request<'_>) -> Vec<Replaced<'r>> {
    let of_config = |(config, names): (&'r str, &'r str)| {
        let names = names.split(',').map(str::trim);
        names.map(move |name| Replaced { name, config })
    };
    request.with_prefix(VOLUME).flat_map(of_config).collect()
}

/// Whether a config replaces the volume of this name.
pub fn is_replaced(request: &Request<'_>, name: &Value) -> bool {
    replaced(request).iter().any(|volume| name == volume.name)
}

/// Returns the settings of a ConfigMap or Secret volume.
pub fn source<'v>(request: &Request<'v>, name: &str) -> Option<&'v Value> {
    let mut volumes = request.volumes().iter();
    let volume = volumes.find(|volume| volume["name"] == name)?;
    [&volume["configMap"], &volume["secret"]]
        .into_iter()
        .find(|source| source.is_object())
}

/// Returns the mounts of a volume in a container.
pub fn mounts_in<'v>(container: &'v Value, name: &str) -> Vec<&'v Value> {
    let mounts = list(&container["volumeMounts"]).iter();
    mounts.filter(|mount| mount["name"] == name).collect()
}

/// Whether a mount has a `subPath` or a `subPathExpr`.
pub fn is_partial(mount: &Value) -> bool {
    !text(&mount["subPath"]).is_empty() || !text(&mount["subPathExpr"]).is_empty()
}

/// Returns the field that leads a mount into the folder with the files, and its value.
pub fn redirection(mount: &Value) -> (&'static str, String) {
    let mut fields = ["subPath", "subPathExpr"].into_iter();
    match fields.find(|field| !text(&mount[*field]).is_empty()) {
        Some(field) => (field, format!("{FILES}/{}", text(&mount[field]))),
        None => ("subPath", FILES.to_owned()),
    }
}

/// Returns the mode of an item of a volume, or for `null` that of all its files.
pub fn mode(source: &Value, item: &Value) -> i64 {
    let own = item["mode"].as_i64();
    own.or(source["defaultMode"].as_i64())
        .unwrap_or(DEFAULT_MODE)
}

/// Whether a file of the volume has a mode that keeps its group out.
pub fn is_private(request: &Request<'_>, name: &str) -> bool {
    source(request, name).is_some_and(|source| {
        let mut items = list(&source["items"]).iter().chain([&Value::Null]);
        items.any(|item| mode(source, item) & 0o040 == 0)
    })
}

/// Whether all containers that mount the volume run as the sidecar's user, and so can read its
/// files without their group. If only the image names a user, `quorate.io/user` says that it is the
/// same, unless the pod has an `fsGroup`, by which kubelet would let the group read too.
pub fn is_owned_by_its_readers(request: &Request<'_>, name: &str) -> bool {
    let user_of = |of: &Value| of["securityContext"]["runAsUser"].as_i64();
    let is_declared = request
        .annotation("user")
        .is_some_and(|user| !user.is_empty())
        && request.spec["securityContext"]["fsGroup"].is_null();
    let containers = files::containers(request).into_iter();
    let mut readers = containers.filter(|container| !mounts_in(container.spec, name).is_empty());
    readers.all(
        |reader| match user_of(reader.spec).or(user_of(request.spec)) {
            Some(user) => user.to_string() == platform::user(request),
            None => is_declared,
        },
    )
}

/// Returns the replaced volumes whose private modes the sidecar keeps.
pub fn kept_private<'r>(request: &'r Request<'_>) -> Vec<&'r str> {
    let names = replaced(request).into_iter().map(|volume| volume.name);
    names
        .filter(|name| is_private(request, name) && is_owned_by_its_readers(request, name))
        .collect()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn problems(request: &Request<'_>) -> Vec<InjectionProblem> {
    let of_config = |(config, _): (&str, &str)| {
        let reason = problem(request, config)?;
        Some(InjectionProblem::of(&format!("{VOLUME}{config}"), reason))
    };
    request.with_prefix(VOLUME).filter_map(of_config).collect()
}

fn problem(request: &Request<'_>, config: &str) -> Option<&'static str> {
    if !request.has_config(config) {
        return Some("names no config of quorate.io/config");
    }
    let all = replaced(request);
    let any = |is_so: &dyn Fn(&str) -> bool| {
        let mut own = all.iter().filter(|volume| volume.config == config);
        own.any(|volume| is_so(volume.name))
    };
    if request.is_injected() {
        return any(&|name| source(request, name).is_some()).then_some(
            "has no effect in a pod that has its sidecar already: inject the original manifest",
        );
    }
    let is_repeated = |name: &str| all.iter().filter(|other| other.name == name).count() > 1;
    let is_for_checks = |name: &str| {
        let needed = ["tools-volume", "check-credentials"].map(|key| request.annotation(key));
        needed.contains(&Some(name))
    };
    let is_read_earlier = |name: &str| {
        let mut containers = files::containers(request).into_iter();
        containers.any(|one| one.is_earlier && !mounts_in(one.spec, name).is_empty())
    };
    let has_expression = |name: &str| {
        let application = companion::application(request).into_iter();
        application
            .flat_map(|container| mounts_in(container, name))
            .any(|mount| !text(&mount["subPathExpr"]).is_empty())
    };
    Some(
        if any(&|name| source(request, name).is_none() || is_repeated(name)) {
            "must be names of ConfigMap or Secret volumes of the pod, each once, with commas between"
        } else if any(&is_for_checks) {
            "names the volume of quorate.io/tools-volume or check-credentials, which the sidecar \
             needs before it has files: use another"
        } else if any(&is_read_earlier) {
            "names a volume that an init container mounts before the sidecar starts: set \
             quorate.io/order: first"
        } else if any(&has_expression) {
            "names a volume that the container of quorate.io/check-container mounts by \
             subPathExpr, which checks cannot follow: use subPath"
        } else {
            return None;
        },
    )
}

/// Describes the volumes to the sidecar. Unlike variables, unknown arguments stop an older sidecar,
/// which would leave the volumes empty.
pub fn arguments(request: &Request<'_>) -> Vec<String> {
    let mut arguments = Vec::new();
    for Replaced { name, config } in replaced(request) {
        let source = source(request, name).unwrap_or(&Value::Null);
        let optional = (source["optional"] == true).then_some(":optional");
        let (default, optional) = (mode(source, &Value::Null), optional.unwrap_or_default());
        let mut own = vec![format!("--volume={name}:{config}:{default}{optional}")];
        own.extend(list(&source["items"]).iter().map(|item| {
            let (key, mode, path) = (text(&item["key"]), mode(source, item), text(&item["path"]));
            format!("--volume-item={name}:{key}:{mode}:{path}")
        }));
        for container in request.init_containers().iter().chain(request.containers()) {
            for mount in mounts_in(container, name) {
                let sub_path = Some(text(&mount["subPath"])).filter(|path| !path.is_empty());
                own.extend(sub_path.map(|path| format!("--volume-sub-path={name}:{path}")));
                let nested = mount_points(request, container, mount).into_iter();
                own.extend(nested.map(|path| format!("--volume-mount-point={name}:{path}")));
            }
        }
        let mut seen = BTreeSet::new();
        let distinct = own.iter().filter(|argument| seen.insert(*argument));
        arguments.extend(distinct.map(|argument| literal(argument)));
    }
    arguments
}

/// Returns the paths of the other mounts within this one. The runtime cannot create them in a
/// read-only mount, and kubelet does so only in its own kinds of volumes.
fn mount_points(request: &Request<'_>, container: &Value, mount: &Value) -> Vec<String> {
    if is_partial(mount) {
        return Vec::new();
    }
    let path = text(&mount["mountPath"]);
    let inside = format!("{}/", path.strip_suffix('/').unwrap_or(path));
    let theirs = list(&container["volumeMounts"]).iter();
    theirs
        .map(|other| text(&other["mountPath"]))
        .chain(files::mounts(request).iter().map(|own| own.path))
        .chain(companion::writable(request))
        .filter_map(|other| other.strip_prefix(&inside))
        .filter(|below| !below.is_empty())
        .map(str::to_owned)
        .collect()
}
