//! Finds the containers of a pod whose logs count, and where they see a config's files. Pure.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, Pod, VolumeMount};
use kube::ResourceExt;

/// How the names of injected containers begin. They are not the application.
const INJECTED: &str = "quorate-";

/// The volume that has the files of all configs.
const VOLUME: &str = "quorate";

/// The most containers of a pod that are read.
const MAX_CONTAINERS: usize = 3;

/// The containers of the application. Injectors append theirs, so the first ones matter most.
pub fn of(pod: &Pod) -> impl Iterator<Item = &Container> {
    let all = pod.spec.iter().flat_map(|spec| &spec.containers);
    all.filter(|container| !container.name.starts_with(INJECTED))
        .take(MAX_CONTAINERS)
}

/// What a pod shares with its predecessor: its name in a StatefulSet, and its node in a DaemonSet.
pub fn place(pod: &Pod) -> Option<String> {
    let mut owners = pod.owner_references().iter();
    owners.find_map(|owner| match owner.kind.as_str() {
        "StatefulSet" => Some(pod.name_any()),
        "DaemonSet" => Some(format!(
            "{}/{}",
            owner.name,
            pod.spec.as_ref()?.node_name.as_ref()?
        )),
        _ => None,
    })
}

/// The paths at which a container sees these files of a config.
pub fn paths(
    pod: &Pod,
    container: &Container,
    config: &str,
    files: &BTreeSet<String>,
) -> BTreeSet<String> {
    let replaced = pod
        .annotations()
        .get(&format!("quorate.io/volume.{config}"));
    let is_replaced = |name: &str| {
        let mut names = replaced.iter().flat_map(|names| names.split(','));
        names.any(|own| own.trim() == name)
    };
    let of_mount = |mount: &VolumeMount| {
        let (path, part) = (
            mount.mount_path.trim_end_matches('/'),
            mount.sub_path.as_deref(),
        );
        let folder = match (mount.name.as_str(), part) {
            (VOLUME, None | Some("")) => format!("{path}/{config}"),
            (VOLUME, Some(part)) if part.strip_prefix(".mounts/") == Some(config) => path.into(),
            (name, Some("files")) if is_replaced(name) => path.into(),
            _ => return Vec::new(),
        };
        let names = files
            .iter()
            .map(String::as_str)
            .chain(items(pod, &mount.name));
        names.map(|name| format!("{folder}/{name}")).collect()
    };
    let mounts = container.volume_mounts.iter().flatten();
    mounts.flat_map(of_mount).collect()
}

/// The names that the `items` of a replaced volume give to files. Only the sidecar's arguments
/// still have them, as `--volume-item=VOLUME:KEY:MODE:PATH`.
fn items<'p>(pod: &'p Pod, volume: &str) -> impl Iterator<Item = &'p str> {
    let injected = pod
        .spec
        .iter()
        .flat_map(|spec| &spec.init_containers)
        .flatten();
    let arguments = injected.flat_map(|container| &container.args).flatten();
    arguments.filter_map(move |argument| {
        let mut parts = argument.strip_prefix("--volume-item=")?.splitn(4, ':');
        (parts.next() == Some(volume)).then(|| parts.nth(2))?
    })
}

#[cfg(test)]
mod tests {
    use quorate_injection::{Parameters, inject};
    use serde_json::{Value, from_value, json};

    use super::*;

    fn paths_with(annotations: &Value) -> Vec<String> {
        let items = json!([{"key": "a.conf", "path": "sites/default"}]);
        let mut pod = json!({
            "metadata": {"labels": {"quorate.io/inject": "true"}, "annotations": annotations},
            "spec": {
                "containers": [{"name": "app", "volumeMounts": [{"name": "own", "mountPath": "/etc/app/"}]}],
                "volumes": [{"name": "own", "configMap": {"name": "web", "items": items}}],
            },
        });
        inject(&mut pod, &Parameters::default()).unwrap();
        let pod: Pod = from_value(pod).unwrap();
        let files = ["a.conf".to_owned()].into();
        let all = of(&pod).flat_map(|container| paths(&pod, container, "web", &files));
        all.collect()
    }

    #[test]
    fn paths_are_those_that_the_application_sees() {
        let with = |name: &str, value: &str| {
            paths_with(&json!({"quorate.io/config": "web,db", format!("quorate.io/{name}"): value}))
        };
        assert_eq!(with("path", "/conf"), ["/conf/web/a.conf"]);
        assert_eq!(with("mount.db", "/db"), ["/etc/quorate/web/a.conf"]);
        assert_eq!(
            with("mount.web", "/web"),
            ["/etc/quorate/web/a.conf", "/web/a.conf"]
        );
        assert!(with("volume.web", "own").contains(&"/etc/app/sites/default".to_owned()));
        assert_eq!(with("volume.db", "own"), ["/etc/quorate/web/a.conf"]);
    }

    #[test]
    fn only_members_have_a_place() {
        let place_in = |kind: &str| {
            let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": "web", "uid": "u"});
            let pod = json!({"metadata": {"name": "web-2", "ownerReferences": [owner]},
                "spec": {"containers": [], "nodeName": "n"}});
            place(&from_value(pod).unwrap())
        };
        let expected = [Some("web-2".to_owned()), Some("web/n".to_owned()), None];
        assert_eq!(
            ["StatefulSet", "DaemonSet", "ReplicaSet"].map(place_in),
            expected
        );
    }
}
