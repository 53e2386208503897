//! The deprecated fields and the deprecated kind in the CRDs. Without them, the API server would
//! drop these fields from stored objects before any program has read them.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, CustomResourceDefinitionNames, JSONSchemaProps,
    JSONSchemaPropsOrArray, ValidationRule,
};

pub const CONFIG: &str = "DistributedConfig";
const COUNTER: &str = "DistributedCounter";
const REPLICA: &str = "ConfigReplica";
const MESSAGE: &str = "QueueItem";
const SET: &str = "ClusterSet";

const SET_NOTE: &str = "ClusterSet is deprecated, and has no effect until `kubectl quorate \
                        clusterquorum migrate` has copied it. Use the kind ClusterQuorum, which \
                        has the same spec.";

/// A deprecated field and its successor.
pub struct Alias {
    pub kind: &'static str,
    /// The path of the object that has both fields. `[]` stands for the items of a list.
    pub parent: &'static str,
    pub old: &'static str,
    pub new: &'static str,
}

const fn alias(kind: &'static str, parent: &'static str, names: [&'static str; 2]) -> Alias {
    let [old, new] = names;
    Alias {
        kind,
        parent,
        old,
        new,
    }
}

pub const ALIASES: [Alias; 11] = [
    alias(CONFIG, "spec.agreement", ["clusterSet", "clusterQuorumRef"]),
    alias(CONFIG, "spec.rollout", ["deadline", "progressDeadline"]),
    alias(CONFIG, "spec.rollout.steps.[]", ["bake", "bakeTime"]),
    alias(CONFIG, "status", ["refused", "rolledBack"]),
    alias(CONFIG, "status.agreement", ["clusterSet", "clusterQuorum"]),
    alias(CONFIG, "status.candidate", ["asked", "total"]),
    alias(COUNTER, "spec", ["clusterSet", "clusterQuorumRef"]),
    alias(MESSAGE, "status", ["forgiven", "attemptsBeforeRedrive"]),
    alias(REPLICA, "spec", ["podUid", "podUID"]),
    alias(REPLICA, "spec", ["runs", "runningRevision"]),
    alias(SET, "status.members.[]", ["clusterUid", "clusterUID"]),
];

/// Adds all that is deprecated to the complete CRDs.
pub fn extend(crds: &mut Vec<CustomResourceDefinition>) {
    let quorum = crds
        .iter()
        .find(|crd| crd.spec.names.kind == "ClusterQuorum");
    let set = quorum.cloned().map(cluster_set);
    crds.extend(set);
    for (kind, path, part, replacement) in rewritten_rules() {
        let rules = schema_at(crds, kind, path).and_then(|at| at.x_kubernetes_validations.as_mut());
        for rule in rules.into_iter().flatten() {
            rule.rule = rule.rule.replace(&part, &replacement);
        }
    }
    for alias in &ALIASES {
        if let Some(parent) = schema_at(crds, alias.kind, alias.parent) {
            add(alias, parent);
        }
    }
}

/// Turns the CRD of ClusterQuorums into that of `ClusterSet`s.
fn cluster_set(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    crd.metadata.name = Some(format!("clustersets.{}", crd.spec.group));
    crd.spec.names = CustomResourceDefinitionNames {
        kind: SET.to_owned(),
        plural: "clustersets".to_owned(),
        singular: Some("clusterset".to_owned()),
        short_names: Some(vec!["cset".to_owned()]),
        ..CustomResourceDefinitionNames::default()
    };
    for version in &mut crd.spec.versions {
        version.deprecated = Some(true);
        version.deprecation_warning = Some(SET_NOTE.to_owned());
        // Nothing updates the status any more.
        version.additional_printer_columns = None;
        let schema = version.schema.as_mut();
        if let Some(root) = schema.and_then(|schema| schema.open_api_v3_schema.as_mut()) {
            root.title = Some(SET.to_owned());
            root.description = Some(SET_NOTE.to_owned());
            if let Some(status) = child(root, "status") {
                status.default = None;
            }
        }
    }
    crd
}

/// The parts of rules that name a successor, and what makes them hold for either name: kind, path,
/// part and replacement.
fn rewritten_rules() -> Vec<(&'static str, &'static str, String, String)> {
    let quorum = |of: &str| {
        format!(
            "(has({of}.spec.clusterQuorumRef) ? {of}.spec.clusterQuorumRef.name : has({of}.spec.clusterSet) ? {of}.spec.clusterSet : '')"
        )
    };
    let is_same = |bound: &str| {
        format!(
            "has(self.spec.{bound}) == has(oldSelf.spec.{bound}) && (!has(self.spec.{bound}) || self.spec.{bound} == oldSelf.spec.{bound})"
        )
    };
    let (new, old) = (quorum("self"), quorum("oldSelf"));
    let (min, max) = (is_same("min"), is_same("max"));
    let mut rules = vec![
        (
            CONFIG,
            "spec.rollout.steps.[]",
            "!has(self.bakeTime)".to_owned(),
            "!has(self.bakeTime) && !has(self.bake)".to_owned(),
        ),
        // The field may get its current name, as long as the counter stays in its register.
        (
            COUNTER,
            "",
            "has(self.spec.clusterQuorumRef) == has(oldSelf.spec.clusterQuorumRef) && (!has(self.spec.clusterQuorumRef) || self.spec == oldSelf.spec)".to_owned(),
            format!("{new} == {old} && ({new} == '' || self.spec == oldSelf.spec || has(self.spec.clusterSet) != has(oldSelf.spec.clusterSet) && {min} && {max})"),
        ),
    ];
    for of in ["self", "oldSelf"] {
        let uid = format!("{of}.spec.podUID");
        let either = format!("(has({uid}) ? {uid} : {of}.spec.podUid)");
        rules.push((REPLICA, "", uid, either));
        let (new, old) = (
            format!("{of}.attemptsBeforeRedrive"),
            format!("{of}.forgiven"),
        );
        let higher = format!("(has({old}) && {old} > {new} ? {old} : {new})");
        rules.push((MESSAGE, "status", new, higher));
    }
    rules
}

/// Adds a deprecated field with the schema of its successor, and the rule that only one is set.
fn add(Alias { old, new, .. }: &Alias, parent: &mut JSONSchemaProps) {
    let Some(mut field) = child(parent, new).cloned() else {
        return;
    };
    // The deprecated form of a reference is just its name.
    if let Some(name) = child(&mut field, "name").cloned() {
        field = name;
    }
    field.description = Some(format!("Deprecated: use {new}."));
    let has_default = field.default.take().is_some();
    let fields = parent.properties.get_or_insert_default();
    fields.insert((*old).to_owned(), field);
    // A successor with a default is always set.
    if has_default {
        return;
    }
    let is_required = parent.required.iter().flatten().any(|name| name == new);
    let (rule, message) = if is_required {
        let others = parent.required.take().into_iter().flatten();
        let others: Vec<String> = others.filter(|name| name != new).collect();
        parent.required = Some(others).filter(|others| !others.is_empty());
        (
            format!("has(self.{old}) != has(self.{new})"),
            format!("{new} is required, and replaces the deprecated {old}: set only {new}"),
        )
    } else {
        (
            format!("!has(self.{old}) || !has(self.{new})"),
            format!("{new} replaces the deprecated {old}: set only {new}"),
        )
    };
    let rules = parent.x_kubernetes_validations.get_or_insert_default();
    rules.push(ValidationRule {
        rule,
        message: Some(message),
        ..ValidationRule::default()
    });
}

fn schema_at<'a>(
    crds: &'a mut [CustomResourceDefinition],
    kind: &str,
    path: &str,
) -> Option<&'a mut JSONSchemaProps> {
    let crd = crds.iter_mut().find(|crd| crd.spec.names.kind == kind)?;
    let schema = crd.spec.versions.first_mut()?.schema.as_mut()?;
    let root = schema.open_api_v3_schema.as_mut()?;
    path.split_terminator('.').try_fold(root, child)
}

fn child<'a>(schema: &'a mut JSONSchemaProps, name: &str) -> Option<&'a mut JSONSchemaProps> {
    match &mut schema.items {
        Some(JSONSchemaPropsOrArray::Schema(items)) if name == "[]" => Some(&mut **items),
        _ => schema.properties.as_mut()?.get_mut(name),
    }
}
