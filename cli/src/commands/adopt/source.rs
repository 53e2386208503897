//! Chooses the ConfigMap or Secret whose volume a config replaces. Pure.

use std::collections::BTreeSet;

use kube::ResourceExt;
use quorate_crds::DistributedConfig;
use quorate_injection::request::list;
use quorate_resolve::{SourceKind, SourceRef, Sources, required};
use serde_json::Value;

use super::template::AdoptError;
use crate::{format::some_of, manifest::pods::volume_source};

/// Returns the source that the config reads and the pod mounts. The name of the config decides
/// between several, and stands in if the config reads none of them.
pub fn choose(config: &DistributedConfig, template: &Value) -> Result<SourceRef, AdoptError> {
    let volumes = list(&template["spec"]["volumes"]).iter();
    let mounted: BTreeSet<SourceRef> = volumes
        .filter_map(volume_source)
        .map(|(kind, name, _)| SourceRef {
            kind,
            namespace: config.namespace().unwrap_or_default(),
            name: name.to_owned(),
        })
        .collect();
    let own = required(config, &Sources::default());
    let read: Vec<&SourceRef> = mounted.iter().filter(|of| own.contains(*of)).collect();
    let candidates = match read[..] {
        [only] => return Ok(only.clone()),
        [] => mounted.iter().collect(),
        _ => read,
    };
    let namesake = |kind| {
        let mut all = candidates.iter();
        all.find(|source| source.kind == kind && source.name == config.name_any())
    };
    if let Some(source) = namesake(SourceKind::ConfigMap).or_else(|| namesake(SourceKind::Secret)) {
        return Ok((*source).clone());
    }
    let flags: Vec<String> = candidates
        .iter()
        .map(|source| format!("--from {:?}/{}", source.kind, source.name).to_lowercase())
        .collect();
    Err(match flags.len() {
        0 => AdoptError::NoVolume("a ConfigMap or Secret".into()),
        _ => AdoptError::Ambiguous(some_of(&flags)),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_source_comes_from_the_config() {
        let key =
            |field: &str, name: &str| json!({"path": name, field: {"name": name, "key": "k"}});
        let (map, secret) = (
            |name| key("configMapKeyRef", name),
            |name| key("secretKeyRef", name),
        );
        let template = json!({"spec": {"volumes": [
            {"configMap": {"name": "web"}}, {"secret": {"secretName": "web"}},
            {"configMap": {"name": "site"}}, {"secret": {"secretName": "db"}}, {"emptyDir": {}},
        ]}});
        let whole = json!([{"secretRef": {"name": "db"}}]);
        let layer = json!([{"name": "a", "configMapRef": {"name": "site"}}]);
        for (field, value, expected) in [
            ("files", json!([secret("web")]), "Secret shop/web"),
            (
                "files",
                json!([map("other"), secret("db")]),
                "Secret shop/db",
            ),
            ("filesFrom", whole, "Secret shop/db"),
            ("layers", layer, "ConfigMap shop/site"),
            ("files", json!([]), "ConfigMap shop/web"),
            (
                "files",
                json!([map("web"), secret("db")]),
                "ConfigMap shop/web",
            ),
            (
                "files",
                json!([map("site"), secret("db")]),
                "--from configmap/site, --from secret/db",
            ),
        ] {
            let mut config =
                json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"layers": []}});
            config["spec"][field] = value;
            let chosen = choose(&serde_json::from_value(config).unwrap(), &template);
            let text = chosen.map_or_else(|error| error.to_string(), |of| of.to_string());
            assert!(text.ends_with(expected), "{text}\nis not {expected}");
        }
    }
}
