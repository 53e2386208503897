//! What users have stored under the names of the oldest release: fields of manifests, and the kind
//! `ClusterSet`.

pub mod cluster_sets;

use quorate_crds::compat::successor;

use crate::manifest::objects::{Finding, Object};

/// Returns a warning for each deprecated field of a config.
pub(crate) fn deprecated_fields(config: &Object) -> Vec<Finding> {
    let Some(spec) = config.node.member("spec") else {
        return Vec::new();
    };
    let rollout = spec.member("rollout");
    let steps = rollout.and_then(|rollout| rollout.member("steps"));
    let steps = steps.into_iter().flat_map(|steps| steps.items().iter());
    let places = [
        (spec.member("agreement"), "clusterSet"),
        (rollout, "deadline"),
    ];
    let places = places
        .into_iter()
        .chain(steps.map(|step| (Some(step), "bake")));
    let warnings = places.filter_map(|(parent, old)| {
        let (field, new) = (parent?.member(old)?, successor(old)?);
        Some(config.finding(field.position, format!("{old} is deprecated: use {new}")))
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::{files::ManifestText, objects::Manifests};

    #[test]
    fn each_deprecated_field_names_its_successor() {
        let text = "{apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {name: web}, spec: {
            layers: [{name: a, inline: {bake: 1}}], agreement: {clusterSet: world},
            rollout: {deadline: 2h, steps: [{pods: 1, bakeTime: 1m}, {pods: 2, bake: 1h}]}}}";
        let file = ManifestText {
            name: "web.yaml".into(),
            text: text.into(),
        };
        let manifests = Manifests::of(&[file], "shop");
        let warnings = manifests.configs().flat_map(deprecated_fields);
        assert_eq!(
            warnings.map(|warning| warning.reason).collect::<Vec<_>>(),
            [
                "clusterSet is deprecated: use clusterQuorumRef",
                "deadline is deprecated: use progressDeadline",
                "bake is deprecated: use bakeTime"
            ]
        );
    }
}
