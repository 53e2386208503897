//! Changes a pod template so that each container finds the files where it found them before. Pure.

use std::collections::BTreeSet;

use quorate_crds::{head::Manifest, names};
use quorate_injection::{LABEL, Parameters, inject};
use quorate_resolve::{SourceKind, SourceRef};
use serde_json::{Value, json};

/// Why a template stays as it is.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    #[error(
        "it has no volume of {0}; name the source by --from. Projected volumes and environment variables are not adopted"
    )]
    NoVolume(SourceRef),
    #[error("{0}; use --plain")]
    NoSidecar(String),
}

/// The replacement of a source by a config.
pub struct Adoption<'a> {
    pub source: &'a SourceRef,
    pub config: &'a str,
    pub files: &'a Manifest,
}

impl Adoption<'_> {
    /// Replaces the source of the volumes by the published Secret. All mounts stay.
    pub fn by_plain_volume(&self, template: &mut Value) -> Result<(), AdoptError> {
        let (files, replaced) = (&self.files.files, self.take_volumes(template)?);
        for (name, old) in replaced {
            // Without items, the directory would also have the manifest and the provenance.
            let all = files
                .iter()
                .map(|file| json!({"key": file.key, "path": file.path}));
            let items = old.get("items").cloned().unwrap_or_else(|| all.collect());
            let secret = json!({
                "secretName": names::head_name(self.config), "items": items,
                "defaultMode": old["defaultMode"], "optional": old["optional"] == true,
            });
            if let Some(volumes) = template["spec"]["volumes"].as_array_mut() {
                volumes.push(json!({"name": name, "secret": secret}));
            }
        }
        Ok(())
    }

    /// Replaces the volumes and their mounts by a request for the sidecar.
    pub fn by_sidecar(&self, template: &mut Value) -> Result<(), AdoptError> {
        let refuse = |reason: &str| Err(AdoptError::NoSidecar(reason.into()));
        let volumes = self.take_volumes(template)?;
        if volumes.iter().any(|(_, old)| old.get("items").is_some()) {
            return refuse("the volume selects or renames keys");
        }
        let runs = volumes
            .iter()
            .any(|(_, old)| old["defaultMode"].as_u64().unwrap_or(0) & 0o111 != 0);
        if runs && self.files.files.iter().all(|file| file.mode & 0o111 == 0) {
            return refuse("the volume's files are executable, but no spec.files[].mode is");
        }
        let (mut readers, mut paths) = (BTreeSet::new(), BTreeSet::new());
        for (container, mount) in take_mounts(template, &volumes) {
            if mount.get("subPath").or(mount.get("subPathExpr")).is_some() {
                return refuse(&format!("container {container} mounts a subPath"));
            }
            readers.insert(container);
            paths.extend(
                mount["mountPath"]
                    .as_str()
                    .map(|path| path.trim_end_matches('/').to_owned()),
            );
        }
        let (Some(path), 1) = (paths.first(), paths.len()) else {
            return refuse("the volume is not mounted at exactly one path");
        };
        let readers = readers.into_iter().collect::<Vec<_>>().join(",");
        let has_group = !template["spec"]["securityContext"]["fsGroup"].is_null()
            || template["metadata"]["labels"][LABEL] == "true";
        let annotations = &mut template["metadata"]["annotations"];
        // A new fsGroup would change the modes of the pod's data volumes, which no undo restores.
        if !has_group && annotations.get("quorate.io/group-as").is_none() {
            annotations["quorate.io/group-as"] = "supplementalGroups".into();
        }
        annotations["quorate.io/config"] = match annotations["quorate.io/config"].as_str() {
            None => self.config.into(),
            Some(others) if annotations["quorate.io/containers"] == readers => {
                format!("{others},{}", self.config).into()
            }
            // One list of containers applies to all configs of a pod.
            Some(_) => {
                return refuse(&format!(
                    "it reads other configs, and quorate.io/containers is not {readers:?}"
                ));
            }
        };
        annotations["quorate.io/containers"] = readers.into();
        annotations[format!("quorate.io/mount.{}", self.config)] = path.as_str().into();
        template["metadata"]["labels"][LABEL] = "true".into();
        match inject(&mut template.clone(), &Parameters::default()) {
            Ok(quorate_injection::InjectOutcome::Injected) => Ok(()),
            Ok(_) => refuse("the template has a sidecar already"),
            Err(problems) => refuse(
                &problems
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join("; "),
            ),
        }
    }

    /// Removes the volumes of the source. Returns the name and the settings of each.
    fn take_volumes(&self, template: &mut Value) -> Result<Vec<(Value, Value)>, AdoptError> {
        let (kind, name) = match self.source.kind {
            SourceKind::Secret => ("secret", "secretName"),
            _ => ("configMap", "name"),
        };
        let taken = take(&mut template["spec"], "volumes", |volume| {
            volume[kind][name] == self.source.name
        });
        if taken.is_empty() {
            return Err(AdoptError::NoVolume(self.source.clone()));
        }
        Ok(taken
            .iter()
            .map(|volume| (volume["name"].clone(), volume[kind].clone()))
            .collect())
    }
}

/// Removes the mounts of volumes. Returns each with the name of its container.
fn take_mounts(template: &mut Value, volumes: &[(Value, Value)]) -> Vec<(String, Value)> {
    let mut taken = Vec::new();
    for list in ["initContainers", "containers"] {
        for container in template["spec"]
            .get_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            let name = container["name"].as_str().unwrap_or_default().to_owned();
            let mounts = take(container, "volumeMounts", |mount| {
                volumes.iter().any(|(name, _)| mount["name"] == *name)
            });
            taken.extend(mounts.into_iter().map(|mount| (name.clone(), mount)));
        }
    }
    taken
}

fn take(object: &mut Value, list: &str, is_taken: impl Fn(&Value) -> bool) -> Vec<Value> {
    let items = object.get_mut(list).and_then(Value::as_array_mut);
    items
        .map(|items| items.extract_if(.., |item| is_taken(item)).collect())
        .unwrap_or_default()
}
