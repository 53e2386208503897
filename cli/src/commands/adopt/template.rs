//! Changes a pod template so that each container finds the files where it found them before. Pure.

use std::collections::BTreeSet;

use quorate_crds::{head::Manifest, names::head_name};
use quorate_injection::{InjectOutcome, LABEL, Parameters, inject, request::list};
use quorate_resolve::SourceRef;
use serde_json::{Value, json};

use crate::manifest::pods::{CONFIGS, names, volume_annotation, volume_source};

/// The annotation that limits the files to some containers.
const CONTAINERS: &str = "quorate.io/containers";

/// The longest name of a config that fits into the annotation of its volume.
const MAX_NAME: usize = 56;

/// Why a template stays as it is.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    #[error("it has no volume of {0}. Projected volumes and environment variables are not adopted")]
    NoVolume(String),
    #[error("choose the volume that the config replaces: {0}")]
    Ambiguous(String),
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
    /// Whether a file has a value from a Secret.
    pub fn has_secrets(&self) -> bool {
        self.files.files.iter().any(|file| file.secret)
    }

    /// Replaces the source of the volumes by the published Secret. All mounts stay.
    pub fn by_plain_volume(&self, template: &mut Value) -> Result<(), AdoptError> {
        self.volumes(template)?;
        let volumes = template["spec"]["volumes"].as_array_mut();
        for volume in volumes.into_iter().flatten() {
            let Some(old) = self.settings(volume) else {
                continue;
            };
            // Without items, the directory would also have the manifest and the provenance.
            let files = self.files.files.iter();
            let all = files.map(|file| json!({"key": file.key, "path": file.path}));
            let items = old.get("items").cloned().unwrap_or_else(|| all.collect());
            let secret = json!({
                "secretName": head_name(self.config), "items": items,
                "defaultMode": old["defaultMode"], "optional": old["optional"] == true,
            });
            *volume = json!({"name": volume["name"], "secret": secret});
        }
        Ok(())
    }

    /// Asks injection to replace the volumes. The spec stays, so that its owner can write it again.
    /// With `hide`, containers that do not mount the volumes get neither the files nor the token.
    pub fn by_sidecar(&self, template: &mut Value, hide: bool) -> Result<(), AdoptError> {
        let refuse = |reason: &str| Err(AdoptError::NoSidecar(reason.into()));
        let volumes = self.volumes(template)?;
        let spec = template["spec"].clone();
        let (mut readers, mut paths, mut has_others) = (BTreeSet::new(), Vec::new(), false);
        for container in list(&spec["initContainers"])
            .iter()
            .chain(list(&spec["containers"]))
        {
            let mounts = list(&container["volumeMounts"]).iter();
            let own = mounts.filter(|mount| volumes.iter().any(|name| mount["name"] == *name));
            let own: Vec<&str> = own
                .filter_map(|mount| mount["mountPath"].as_str())
                .collect();
            has_others |= own.is_empty();
            readers.extend(container["name"].as_str().filter(|_| !own.is_empty()));
            paths.extend(own.into_iter().map(|path| path.trim_end_matches('/')));
        }
        if readers.is_empty() {
            return Err(AdoptError::NoVolume(format!(
                "{} that a container mounts",
                self.source
            )));
        }
        if self.config.len() > MAX_NAME {
            return refuse(&format!(
                "the config's name has more than {MAX_NAME} characters"
            ));
        }
        template["metadata"]["labels"][LABEL] = "true".into();
        let annotations = &mut template["metadata"]["annotations"];
        let mut configs: Vec<String> = names(&annotations[CONFIGS]).map(Into::into).collect();
        let has_configs = configs.iter().any(|config| config != self.config);
        // One list of containers applies to all configs of a pod.
        let selected = annotations
            .get(CONTAINERS)
            .map(|text| names(text).collect());
        if hide && has_others && selected.as_ref() != Some(&readers) {
            let readers = Vec::from_iter(readers).join(",");
            if has_configs {
                return refuse(&format!(
                    "it reads other configs, and {CONTAINERS} is not {readers:?}"
                ));
            }
            annotations[CONTAINERS] = readers.into();
        }
        if !configs.iter().any(|config| config == self.config) {
            configs.push(self.config.into());
            annotations[CONFIGS] = configs.join(",").into();
        }
        let annotation = volume_annotation(self.config);
        let mut replaced: BTreeSet<&str> = names(&annotations[&annotation]).collect();
        replaced.extend(volumes.iter().map(String::as_str));
        let replaced = Vec::from_iter(replaced).join(",");
        annotations[annotation] = replaced.into();
        // A mount of the config that stood in for the volume is in its way now.
        let mount = format!("quorate.io/mount.{}", self.config);
        if let Some(all) = annotations.as_object_mut() {
            all.retain(|key, path| *key != mount || paths.iter().all(|own| path != own));
        }
        match inject(&mut template.clone(), &Parameters::default()) {
            Ok(InjectOutcome::Injected) => Ok(()),
            Ok(_) => refuse("the template has a sidecar already"),
            Err(problems) => {
                let texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
                refuse(&texts.join("; "))
            }
        }
    }

    fn settings<'v>(&self, volume: &'v Value) -> Option<&'v Value> {
        let (kind, name, settings) = volume_source(volume)?;
        (kind == self.source.kind && name == self.source.name).then_some(settings)
    }

    /// Returns the names of the source's volumes.
    fn volumes(&self, template: &Value) -> Result<Vec<String>, AdoptError> {
        let all = list(&template["spec"]["volumes"]).iter();
        let own = all.filter(|volume| self.settings(volume).is_some());
        let own: Vec<String> = own
            .filter_map(|volume| Some(volume["name"].as_str()?.to_owned()))
            .collect();
        if own.is_empty() {
            return Err(AdoptError::NoVolume(self.source.to_string()));
        }
        Ok(own)
    }
}

#[cfg(test)]
mod tests {
    use quorate_resolve::SourceKind;

    use super::*;

    /// Returns the annotations after the adoption of a pod with these.
    fn adopted(annotations: &Value, hide: bool) -> Result<Value, String> {
        let spec = json!({
            "containers": [{"name": "app", "volumeMounts": [{"name": "conf", "mountPath": "/conf/"}]}, {"name": "logs"}],
            "volumes": [{"name": "conf", "configMap": {"name": "site"}}],
        });
        let adoption = Adoption {
            source: &SourceRef {
                kind: SourceKind::ConfigMap,
                namespace: "shop".into(),
                name: "site".into(),
            },
            config: "web",
            files: &Manifest {
                salt: None,
                files: Vec::new(),
            },
        };
        let mut template = json!({"metadata": {"annotations": annotations}, "spec": spec});
        let result = adoption.by_sidecar(&mut template, hide);
        result.map_err(|error| error.to_string())?;
        assert_eq!(template["spec"], spec);
        let mut again = template.clone();
        adoption.by_sidecar(&mut again, hide).unwrap();
        assert_eq!(again, template);
        Ok(template["metadata"]["annotations"].take())
    }

    #[test]
    fn only_metadata_changes_and_only_once() {
        let mut expected = json!({CONFIGS: "web", "quorate.io/volume.web": "conf"});
        assert_eq!(adopted(&Value::Null, false).unwrap(), expected);
        expected[CONTAINERS] = "app".into();
        assert_eq!(adopted(&Value::Null, true).unwrap(), expected);
    }

    #[test]
    fn other_configs_keep_their_containers() {
        let db = json!({CONFIGS: "db"});
        assert_eq!(adopted(&db, false).unwrap()[CONFIGS], "db,web");
        let refused = adopted(&db, true).unwrap_err();
        assert!(refused.contains("it reads other configs"), "{refused}");
        adopted(&json!({CONFIGS: "db", CONTAINERS: "app"}), true).unwrap();
    }

    #[test]
    fn the_volume_takes_the_place_of_a_mount() {
        for (path, kept) in [("/conf", Value::Null), ("/other", json!("/other"))] {
            let old = json!({CONFIGS: "web", CONTAINERS: "app", "quorate.io/mount.web": path});
            let new = adopted(&old, false).unwrap();
            assert_eq!(
                (&new["quorate.io/mount.web"], &new[CONFIGS]),
                (&kept, &json!("web"))
            );
        }
    }
}
