//! Checks that the CRDs are installed, and as new as this plugin.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::{Checked, Finding};
use crate::cluster::{Cluster, call};

pub(super) async fn check(cluster: &Cluster) -> Checked {
    let api: Api<CustomResourceDefinition> = Api::all(cluster.client.clone());
    let mut problems = Vec::new();
    for expected in quorate_crds::crds() {
        let name = expected.name_any();
        let problem = match call(&format!("get CRD {name}"), api.get_opt(&name)).await? {
            Some(installed) => problem(&expected, &installed),
            None => Some("is missing".into()),
        };
        problems.extend(problem.map(|problem| format!("{name} {problem}")));
    }
    Ok(if problems.is_empty() {
        Finding::Ok("all are installed, with every field that this plugin knows".into())
    } else {
        Finding::Failed(format!(
            "{}: upgrade the chart, or apply crds/",
            problems.join(", ")
        ))
    })
}

fn problem(
    expected: &CustomResourceDefinition,
    installed: &CustomResourceDefinition,
) -> Option<String> {
    let mut conditions = installed
        .status
        .iter()
        .flat_map(|status| status.conditions.iter().flatten());
    if !conditions.any(|condition| condition.type_ == "Established" && condition.status == "True") {
        return Some("is not established".into());
    }
    expected.spec.versions.iter().find_map(|version| {
        let mut versions = installed.spec.versions.iter();
        let Some(served) = versions.find(|other| other.served && other.name == version.name) else {
            return Some(format!("does not serve {}", version.name));
        };
        let [expected, installed] =
            [version, served].map(|version| json!(version.schema)["openAPIV3Schema"].take());
        Some(format!(
            "lacks the field {}",
            missing_field(&expected, &installed)?
        ))
    })
}

/// Returns the path of a field that the API server would drop.
fn missing_field(expected: &Value, installed: &Value) -> Option<String> {
    if let Some(items) = expected.get("items") {
        return missing_field(items, &installed["items"]);
    }
    expected["properties"]
        .as_object()?
        .iter()
        .find_map(|(name, expected)| {
            let rest = match installed["properties"].get(name) {
                Some(installed) => missing_field(expected, installed)?,
                None => String::new(),
            };
            Some(format!(".{name}{rest}"))
        })
}
