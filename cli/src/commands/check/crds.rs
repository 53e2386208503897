//! Checks that the CRDs are installed, and as new as the operator if that is as new as this plugin.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::{Checked, Finding};
use crate::{
    cluster::{Cluster, call},
    installation::{Operator, VERSION, major_minor},
};

pub(super) async fn check(cluster: &Cluster, operators: &[Operator]) -> Checked {
    let api: Api<CustomResourceDefinition> = Api::all(cluster.client.clone());
    let (mut problems, mut is_installed) = (Vec::new(), false);
    for expected in quorate_crds::crds() {
        let name = expected.name_any();
        let problem = match call(&format!("get CRD {name}"), api.get_opt(&name)).await? {
            Some(installed) if is_established(&installed) => {
                is_installed = true;
                problem(&expected, &installed)
            }
            Some(_) => {
                let message = format!("{name} is not established: see its conditions");
                return Ok(Finding::Failed(message));
            }
            None => Some("is missing".into()),
        };
        problems.extend(problem.map(|problem| format!("{name} {problem}")));
    }
    let is_upgraded = (operators.iter()).any(|of| major_minor(&of.version) >= major_minor(VERSION));
    Ok(if problems.is_empty() {
        Finding::Ok("all are installed, with every field that this plugin knows".into())
    } else if is_installed && !is_upgraded {
        Finding::Warning(format!(
            "they are older than this plugin, as they are before an upgrade: {}",
            problems.join(", ")
        ))
    } else {
        Finding::Failed(format!(
            "{}: upgrade the chart, or apply crds/",
            problems.join(", ")
        ))
    })
}

fn is_established(installed: &CustomResourceDefinition) -> bool {
    let mut conditions = installed
        .status
        .iter()
        .flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Established" && condition.status == "True")
}

fn problem(
    expected: &CustomResourceDefinition,
    installed: &CustomResourceDefinition,
) -> Option<String> {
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
