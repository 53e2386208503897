//! Recognizes the tool that manages an object, and says what belongs in that tool's source. Pure.

use kube::api::ObjectMeta;
use quorate_crds::names::PIN_PREFIX;
use quorate_injection::request::{PREFIX, list};
use quorate_resolve::to_yaml;
use serde_json::{Value, json};

use super::release::{KEYS, Places};
use crate::format::printable;

/// A tool that writes an object again from a source of its own.
#[derive(Debug)]
pub struct Manager {
    /// The tool, and its object if that is known.
    pub name: String,
    /// Whether the source is a chart with values.
    is_chart: bool,
}

impl Manager {
    /// Finds the outermost tool, because that one has the source: Flux also sets Helm's marks.
    pub fn of(metadata: &ObjectMeta) -> Option<Self> {
        let label = |key: &str| metadata.labels.as_ref()?.get(key);
        let annotation = |key: &str| metadata.annotations.as_ref()?.get(key);
        let named = |what: &str, name: Option<&String>| Some(format!("{what} {}", name?));
        let release = annotation(quorate_crds::names::HELM_RELEASE);
        let is_chart = release.is_some()
            || label("app.kubernetes.io/managed-by").is_some_and(|tool| tool == "Helm");
        let mut writers = metadata.managed_fields.iter().flatten();
        let is_argo = annotation("argocd.argoproj.io/tracking-id").is_some()
            || label("argocd.argoproj.io/instance").is_some()
            || writers.any(|of| {
                of.manager
                    .as_ref()
                    .is_some_and(|it| it.starts_with("argocd"))
            });
        let mut owners = metadata.owner_references.iter().flatten();
        let owner = owners.find(|owner| owner.controller == Some(true));
        let names = [
            owner.map(|owner| format!("the {} {}", owner.kind, owner.name)),
            named("Flux's HelmRelease", label("helm.toolkit.fluxcd.io/name")),
            named(
                "Flux's Kustomization",
                label("kustomize.toolkit.fluxcd.io/name"),
            ),
            is_argo.then(|| "Argo CD".to_owned()),
            named("the Helm release", release),
            is_chart.then(|| "Helm".to_owned()),
        ];
        Some(Self {
            name: printable(&names.into_iter().flatten().next()?),
            is_chart: is_chart && owner.is_none(),
        })
    }

    /// The pod metadata of an adopted template, as YAML with comments. Pins are the operator's.
    pub fn metadata(&self, template: &Value, places: &Places) -> String {
        let [labels, annotations] = ["labels", "annotations"].map(|field| {
            let all = template["metadata"][field]
                .as_object()
                .into_iter()
                .flatten();
            all.filter(|(key, _)| key.starts_with(PREFIX) && !key.starts_with(PIN_PREFIX))
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect::<Value>()
        });
        let (name, has_labels) = (&self.name, labels != json!({}));
        if !self.is_chart {
            let mut metadata = json!({"metadata": {}});
            if has_labels {
                metadata["metadata"]["labels"] = labels;
            }
            metadata["metadata"]["annotations"] = annotations;
            let yaml = to_yaml(&metadata.into());
            return format!("# Add this to the pod template in the source of {name}.\n{yaml}");
        }
        let (mut values, mut doubts) = (Value::Null, "");
        let fields = KEYS.iter().zip(places).zip([labels, annotations]);
        for ((key, place), value) in fields.filter(|(_, value)| *value != json!({})) {
            if place.is_none() {
                doubts = " The chart may nest these keys.";
            }
            let path = place.clone().unwrap_or_else(|| vec![(*key).to_owned()]);
            *path.iter().fold(&mut values, |at, name| &mut at[name]) = value;
        }
        let yaml = to_yaml(&values.into());
        format!("# Add this to the chart's values in {name}.{doubts}\n{yaml}")
    }

    /// The volumes that differ between two templates, as YAML with a comment.
    pub fn volumes(&self, before: &Value, after: &Value) -> String {
        let [before, after] = [before, after].map(|pod| list(&pod["spec"]["volumes"]));
        let changed: Vec<&Value> = after.iter().filter(|new| !before.contains(new)).collect();
        format!(
            "# Replace these volumes of the pod template in the source of {}.\n{}",
            self.name,
            to_yaml(&json!({"volumes": changed}).into())
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manager(metadata: &str) -> Option<Manager> {
        Manager::of(&serde_yaml::from_str(metadata).unwrap())
    }

    #[test]
    fn each_tool_is_recognized_by_its_marks() {
        const HELM: &str = "app.kubernetes.io/managed-by: Helm";
        let owner = "{apiVersion: v1, kind: Prometheus, name: a, uid: u, controller: true}";
        #[rustfmt::skip]
        let cases = [
            ("annotations: {meta.helm.sh/release-name: a}".to_owned(), "the Helm release a", true),
            (format!("labels: {{{HELM}}}"), "Helm", true),
            (format!("labels: {{{HELM}, helm.toolkit.fluxcd.io/name: a}}"), "Flux's HelmRelease a", true),
            ("labels: {kustomize.toolkit.fluxcd.io/name: a}".into(), "Flux's Kustomization a", false),
            ("annotations: {argocd.argoproj.io/tracking-id: a}".into(), "Argo CD", false),
            (format!("labels: {{{HELM}}}\nmanagedFields: [{{manager: argocd-controller}}]"), "Argo CD", true),
            (format!("labels: {{{HELM}}}\nownerReferences: [{owner}]"), "the Prometheus a", false),
        ];
        for (metadata, name, is_chart) in cases {
            let found = manager(&metadata).unwrap();
            assert_eq!((found.name.as_str(), found.is_chart), (name, is_chart));
        }
        let by_hand =
            "labels: {app.kubernetes.io/instance: a}\nmanagedFields: [{manager: kubectl}]";
        assert!(manager(by_hand).is_none());
    }

    #[test]
    fn the_source_gets_no_pin_and_nothing_foreign() {
        let template = json!({"metadata": {
            "labels": {"app": "web", "quorate.io/inject": "true"},
            "annotations": {"checksum": "1", "quorate.io/config": "web", "quorate.io/revision.web": "7"},
        }});
        let printed = |metadata| -> Value {
            let text = manager(metadata)
                .unwrap()
                .metadata(&template, &Places::default());
            serde_yaml::from_str(&text).unwrap()
        };
        let (labels, annotations) = (
            json!({"quorate.io/inject": "true"}),
            json!({"quorate.io/config": "web"}),
        );
        assert_eq!(
            printed("annotations: {meta.helm.sh/release-name: \"a\\nb: c\"}"),
            json!({"podLabels": labels, "podAnnotations": annotations})
        );
        assert_eq!(
            printed("labels: {argocd.argoproj.io/instance: a}"),
            json!({"metadata": {"labels": labels, "annotations": annotations}})
        );
    }
}
