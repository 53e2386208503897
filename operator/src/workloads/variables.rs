//! Reads where the containers of a pod template take their variables from. Pure.

use quorate_crds::OutputKind;
use serde::Deserialize;

/// The part of a pod's spec that is read.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodSpec {
    containers: Option<Vec<Container>>,
    init_containers: Option<Vec<Container>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Container {
    env_from: Option<Vec<Reference>>,
    env: Option<Vec<Variable>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Variable {
    value_from: Option<Reference>,
}

#[derive(Deserialize)]
struct Reference {
    #[serde(rename = "configMapRef", alias = "configMapKeyRef")]
    config_map: Option<Named>,
    #[serde(rename = "secretRef", alias = "secretKeyRef")]
    secret: Option<Named>,
}

#[derive(Deserialize)]
struct Named {
    name: Option<String>,
}

impl PodSpec {
    /// The ConfigMaps and Secrets in `envFrom` and `valueFrom`, each once.
    pub(super) fn sources(&self) -> Vec<(OutputKind, String)> {
        let mut all = Vec::new();
        let containers = self.containers.iter().chain(&self.init_containers);
        for container in containers.flatten() {
            let variables = container.env.iter().flatten();
            let single = variables.filter_map(|variable| variable.value_from.as_ref());
            for reference in container.env_from.iter().flatten().chain(single) {
                let named = [
                    (OutputKind::ConfigMap, &reference.config_map),
                    (OutputKind::Secret, &reference.secret),
                ];
                let named = named.into_iter();
                all.extend(named.filter_map(|(kind, of)| Some((kind, of.as_ref()?.name.clone()?))));
            }
        }
        all.sort_by(|a, b| {
            (&a.1, a.0 == OutputKind::Secret).cmp(&(&b.1, b.0 == OutputKind::Secret))
        });
        all.dedup();
        all.shrink_to_fit();
        all
    }
}
