//! Tells the manifests of a folder from the other files that a repository keeps beside them.

use std::{
    collections::BTreeSet,
    path::{Component, Path, PathBuf},
};

use quorate_injection::request::list;
use quorate_resolve::yaml::{self, Node};
use serde_json::Value;

use super::files::ManifestText;

/// A document of one of these kinds is a manifest, even if it lacks its `apiVersion`.
const OWN_KINDS: [&str; 6] = [
    "DistributedConfig",
    "ConfigMap",
    "Secret",
    "Deployment",
    "StatefulSet",
    "DaemonSet",
];

/// Leaves out kustomizations, their patches and plugins, and files without a Kubernetes object.
pub(super) fn only_manifests(all: Vec<ManifestText>) -> impl Iterator<Item = ManifestText> {
    let of_kustomize: BTreeSet<PathBuf> = all.iter().flat_map(parts_of_kustomization).collect();
    let is_manifest = move |file: &ManifestText| {
        !of_kustomize.contains(&normal(Path::new(&file.name))) && has_object(&file.text)
    };
    all.into_iter().filter(is_manifest)
}

fn has_object(text: &str) -> bool {
    let (documents, errors) = yaml::parse(text);
    let is_object = |document: &Node| {
        let [version, kind] =
            ["apiVersion", "kind"].map(|key| document.member(key).and_then(Node::text));
        (version.is_some() && kind.is_some())
            || version.is_some_and(|version| version.starts_with("quorate.io/"))
            || kind.is_some_and(|kind| OWN_KINDS.contains(&kind))
    };
    let is_broken_manifest = !errors.is_empty() && text.contains("apiVersion");
    is_broken_manifest || documents.iter().any(is_object)
}

/// The file itself and those that it names as no resources, if it is a kustomization.
fn parts_of_kustomization(file: &ManifestText) -> Vec<PathBuf> {
    let path = Path::new(&file.name);
    if path.file_stem().is_none_or(|stem| stem != "kustomization") {
        return Vec::new();
    }
    let document = yaml::parse(&file.text)
        .0
        .first()
        .map_or_default(Node::value);
    let fields = [
        "patches",
        "patchesStrategicMerge",
        "transformers",
        "generators",
    ];
    let entries = fields.into_iter().flat_map(|field| list(&document[field]));
    let names = entries.filter_map(|entry: &Value| entry.as_str().or(entry["path"].as_str()));
    let parts = names.map(|name| path.with_file_name(name));
    parts
        .chain([path.to_owned()])
        .map(|part| normal(&part))
        .collect()
}

/// A path without `.` and `..`, where that is possible.
fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if normal.file_name().is_some() => drop(normal.pop()),
            part => normal.push(part),
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_manifests_are_kept_and_broken_ones_too() {
        let deployment = "{apiVersion: apps/v1, kind: Deployment}";
        let all = [
            (
                "./eu/kustomization.yaml",
                "{apiVersion: a/v1, kind: Kustomization, patches: [{path: ../p.yaml}]}",
            ),
            ("./p.yaml", deployment),
            ("./Chart.yaml", "{apiVersion: v2, name: shop}"),
            ("./app.json", "{\"port\": 80,"),
            ("./operations.json", "[{\"op\": \"add\"}]"),
            ("./web.yaml", deployment),
            ("./typo.yaml", "{apiversion: v1, kind: ConfigMap}"),
            ("./broken.yaml", "apiVersion: v1\nkind: [\n"),
        ];
        let all = all.map(|(name, text)| ManifestText {
            name: name.into(),
            text: text.into(),
        });
        let kept: Vec<_> = only_manifests(all.into()).map(|file| file.name).collect();
        assert_eq!(kept, ["./web.yaml", "./typo.yaml", "./broken.yaml"]);
    }
}
