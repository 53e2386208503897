//! The CRDs as JSON Schemas, with which editors complete and check manifests.

use serde_json::{Value, json};

/// The kinds that users write. Quorate's programs write all others.
const KINDS: [&str; 4] = [
    "DistributedConfig",
    "DistributedCounter",
    "DistributedQueue",
    "ClusterQuorum",
];

/// File name and JSON text of the schema of each kind that users write. The names are those that
/// kubeconform looks for.
#[must_use]
pub fn json_schemas() -> Vec<(String, String)> {
    let mut documents = Vec::new();
    for crd in crate::crds() {
        let (group, kind) = (&crd.spec.group, &crd.spec.names.kind);
        if !KINDS.contains(&kind.as_str()) {
            continue;
        }
        for version in &crd.spec.versions {
            let mut schema = json!(version.schema)["openAPIV3Schema"].take();
            // Nobody writes a status, and it is most of the CRD.
            schema["properties"]["status"] = json!({"type": "object"});
            schema["properties"]["metadata"] = json!({"type": "object"});
            convert(&mut schema);
            let api_version = format!("{group}/{}", version.name);
            schema["properties"]["apiVersion"] = json!({"type": "string", "enum": [api_version]});
            schema["properties"]["kind"] = json!({"type": "string", "enum": [kind]});
            schema["required"] = json!(["apiVersion", "kind", "metadata", "spec"]);
            schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
            let name = format!("{}_{}.json", kind.to_lowercase(), version.name);
            documents.push((name, format!("{schema:#}\n")));
        }
    }
    documents
}

/// Replaces the extensions of Kubernetes by plain keywords. The API server drops an unknown field,
/// so the schema forbids it, and an editor shows the typo.
fn convert(schema: &mut Value) {
    let Some(keywords) = schema.as_object_mut() else {
        return;
    };
    if keywords.contains_key("x-kubernetes-int-or-string") {
        keywords.insert("type".into(), json!(["integer", "string"]));
    }
    let is_open = keywords.contains_key("x-kubernetes-preserve-unknown-fields");
    if keywords.contains_key("properties") && !is_open {
        keywords.insert("additionalProperties".into(), false.into());
    }
    keywords.retain(|keyword, _| !keyword.starts_with("x-kubernetes-") && keyword != "format");
    for (keyword, inner) in keywords {
        match (keyword.as_str(), inner) {
            ("properties", Value::Object(members)) => members.values_mut().for_each(convert),
            ("items" | "additionalProperties", inner) => convert(inner),
            _ => {}
        }
    }
}
