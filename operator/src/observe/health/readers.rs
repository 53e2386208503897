//! Finds the containers of a pod that read a replaced volume only when they start. Pure.

use std::collections::BTreeMap;

use kube::api::ObjectMeta;
use quorate_judge::observed::health::{Reader, Readers};
use serde::Deserialize;

use super::{Container, INJECTED, PodSpec, PodStatus, second};

/// The start of the annotations that name the volumes which a config replaces.
const VOLUME: &str = "quorate.io/volume.";

/// The annotation by which a pod declares that it notices new files by itself.
const WATCHES_FILES: &str = "quorate.io/watches-files";

const HOOKS: [&str; 4] = [
    "quorate.io/notify-http",
    "quorate.io/notify-signal",
    "quorate.io/notify-command",
    "quorate.io/notify-exec",
];

/// The part of a volume mount that is read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Mount {
    name: String,
    /// Injection leads a mount of the whole volume to the folder `files`.
    sub_path: String,
    #[serde(rename = "mountPath")]
    path: String,
}

impl Mount {
    /// Where the container sees which part of the volume.
    pub(super) fn place(&self) -> (&str, &str) {
        (&self.path, &self.sub_path)
    }
}

/// Returns `None` for a pod without such containers, as almost all are.
pub(in crate::observe) fn read(
    metadata: &ObjectMeta,
    spec: &PodSpec,
    status: &PodStatus,
) -> Option<Box<Readers>> {
    let annotations = metadata.annotations.as_ref()?;
    // The next pod of a Job starts with the next files.
    if spec
        .restart_policy
        .as_ref()
        .is_some_and(|it| it != "Always")
    {
        return None;
    }
    let mut all = Vec::new();
    for (key, volumes) in annotations {
        let Some(config) = key.strip_prefix(VOLUME) else {
            continue;
        };
        let is_told = is_told(metadata, config);
        let is_replaced = |mount: &&Mount| volumes.split(',').any(|name| name.trim() == mount.name);
        for container in spec.containers.iter().chain(&spec.init_containers) {
            let mounts = || container.volume_mounts.iter().filter(is_replaced);
            let sees_changes = mounts().all(|mount| mount.sub_path == "files");
            let needs_restart = mounts().next().is_some() && !(is_told && sees_changes);
            if needs_restart && !container.name.starts_with(INJECTED) {
                all.extend(reader(config, container, status, sees_changes));
            }
        }
    }
    (!all.is_empty()).then(|| {
        Box::new(Readers {
            workload: workload(metadata),
            all,
        })
    })
}

/// Whether a reload hook or a declared watch tells the pod's application of this config's files.
pub(in crate::observe) fn is_told(metadata: &ObjectMeta, config: &str) -> bool {
    metadata.annotations.as_ref().is_some_and(|annotations| {
        annotations
            .get(WATCHES_FILES)
            .is_some_and(|it| it == "true")
            || has_hook(annotations, config)
    })
}

/// An init container that has finished counts too: it may have copied the files.
fn reader(
    config: &str,
    container: &Container,
    status: &PodStatus,
    sees_changes: bool,
) -> Option<Reader> {
    let mut all = status
        .container_statuses
        .iter()
        .chain(&status.init_container_statuses);
    let own = all.find(|one| one.name == container.name)?;
    let started_at = match (&own.state.running, &own.state.terminated) {
        (Some(run), _) => &run.started_at,
        (None, Some(end)) if own.has_succeeded() => &end.started_at,
        _ => return None,
    };
    Some(Reader {
        config: config.to_owned(),
        container: container.name.clone(),
        started_at: second(started_at.as_ref())?,
        has_restarted: own.restart_count > 0,
        sees_changes,
    })
}

/// Whether a reload hook runs for files of this config. Each line is a hook, with its patterns
/// before an arrow.
fn has_hook(annotations: &BTreeMap<String, String>, config: &str) -> bool {
    let covers = |pattern: &str| {
        let first = pattern.trim().split('/').next().unwrap_or_default();
        [config, "*", "**"].contains(&first)
    };
    let texts = HOOKS.iter().filter_map(|name| annotations.get(*name));
    let mut lines = texts.flat_map(|text| text.lines()).map(str::trim);
    lines.any(|line| match line.split_once(" -> ") {
        Some((patterns, _)) if !line.starts_with('/') => patterns.split(',').any(covers),
        _ => !line.is_empty(),
    })
}

/// The name of the pod's workload. That of a `ReplicaSet` ends with a hash.
pub(super) fn workload(metadata: &ObjectMeta) -> String {
    let mut owners = metadata.owner_references.iter().flatten();
    let name = owners
        .find(|owner| owner.controller == Some(true))
        .map(|owner| {
            let stem = owner
                .name
                .rsplit_once('-')
                .filter(|_| owner.kind == "ReplicaSet");
            stem.map_or(owner.name.as_str(), |(stem, _)| stem)
        });
    // The API server accepts any text as the name of an owner.
    format!("{:.253}", name.unwrap_or_default())
}
