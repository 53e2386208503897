//! A step of a Canary, and the pods that it may choose.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::{
    KubeSchema,
    core::{Selector, SelectorExt},
};
use serde::{Deserialize, Serialize};

use crate::{IntOrPercent, Span};

/// The label that Kubernetes copies from a node to its pods, since 1.35.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// One step of a Canary.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.pause) != (has(self.pods) || has(self.selector) || has(self.zones) || has(self.nodes))").message("a step either chooses pods (pods, selector, zones, nodes) or is a pause"))]
#[x_kube(validation = Rule::new("!has(self.pause) || !has(self.bakeTime)").message("a pause lasts until it is resumed: set bakeTime on the step before"))]
pub struct Step {
    /// How many pods have the candidate in this step: a number, or a percentage, rounded up. With
    /// selector, zones or nodes, it counts the pods that match all of these; 100% by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<IntOrPercent>,

    /// Chooses only pods with these labels, among those of spec.selector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<LabelSelector>,

    /// Chooses only pods in these zones, by their label topology.kubernetes.io/zone, which
    /// Kubernetes sets since 1.35.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 63)), extend("x-kubernetes-list-type" = "set"))]
    pub zones: Vec<String>,

    /// Chooses only pods on the nodes of these names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 253)), extend("x-kubernetes-list-type" = "set"))]
    pub nodes: Vec<String>,

    /// How long the candidate is observed before the next step, from when all canary pods have it.
    /// 0s by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "bake")]
    pub bake_time: Option<Span>,

    /// Waits, without a deadline, until a person with the verb resume continues the rollout.
    /// Rejections and failing gates still roll it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause: Option<Pause>,
}

/// Waits for a person.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Pause {}

/// What steps need to know of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    /// The labels of the pod.
    pub labels: BTreeMap<String, String>,
    /// The node of the pod.
    pub node: Option<String>,
}

impl Placement {
    /// Keeps only what these steps ask for, since the operator holds it for every pod.
    #[must_use]
    pub fn for_steps(
        steps: &[Step],
        labels: &BTreeMap<String, String>,
        node: Option<&String>,
    ) -> Self {
        let keys = steps.iter().flat_map(Step::label_keys);
        Self {
            labels: keys
                .filter_map(|key| Some((key.to_owned(), labels.get(key)?.clone())))
                .collect(),
            node: node
                .filter(|_| steps.iter().any(|step| !step.nodes.is_empty()))
                .cloned(),
        }
    }
}

impl Step {
    /// Whether the step chooses by label, zone or node.
    #[must_use]
    pub const fn is_targeted(&self) -> bool {
        self.selector.is_some() || !self.zones.is_empty() || !self.nodes.is_empty()
    }

    /// Returns the test for the pods that the step may choose. An invalid selector matches none.
    pub fn matcher(&self) -> impl Fn(&Placement) -> bool {
        let selector = self.label_selector();
        let allows = |names: &[String], name: Option<&String>| {
            names.is_empty() || name.is_some_and(|name| names.contains(name))
        };
        move |pod| {
            selector
                .as_ref()
                .is_some_and(|selector| selector.matches(&pod.labels))
                && allows(&self.zones, pod.labels.get(ZONE_LABEL))
                && allows(&self.nodes, pod.node.as_ref())
        }
    }

    /// Returns how many of the matching pods the step needs.
    #[must_use]
    pub fn size(&self, matching: usize) -> usize {
        match self.pods {
            _ if self.pause.is_some() => 0,
            Some(pods) => pods.at_least(matching).max(1).min(matching),
            None => matching,
        }
    }

    /// Returns the field and the reason of each problem, given the steps before this one.
    pub(crate) fn problems(&self, earlier: &[Self]) -> Vec<(&'static str, String)> {
        let has_same_target = |other: &&Self| {
            (&other.selector, &other.zones, &other.nodes)
                == (&self.selector, &self.zones, &self.nodes)
        };
        let before = earlier
            .iter()
            .rev()
            .filter(has_same_target)
            .find_map(|step| step.pods);
        let mut problems = Vec::new();
        if let Some(
            (IntOrPercent::Percent(a), IntOrPercent::Percent(b))
            | (IntOrPercent::Count(a), IntOrPercent::Count(b)),
        ) = before.zip(self.pods)
            && a >= b
        {
            let number = earlier.len() + 1;
            problems.push((
                "pods",
                format!("step {number} must have more pods than the previous step"),
            ));
        }
        if matches!(
            self.pods,
            Some(IntOrPercent::Count(0) | IntOrPercent::Percent(0))
        ) {
            problems.push(("pods", "a step must have at least one pod".into()));
        }
        if self.label_selector().is_none() {
            problems.push((
                "selector",
                "an operator must be In or NotIn with values, Exists or DoesNotExist".into(),
            ));
        }
        problems
    }

    fn label_selector(&self) -> Option<Selector> {
        self.selector.clone().unwrap_or_default().try_into().ok()
    }

    fn label_keys(&self) -> impl Iterator<Item = &str> {
        let selected = self.selector.iter().flat_map(|selector| {
            let expressions = selector.match_expressions.iter().flatten();
            let labels = selector.match_labels.iter().flat_map(BTreeMap::keys);
            labels.chain(expressions.map(|expression| &expression.key))
        });
        selected
            .map(String::as_str)
            .chain(self.zones.first().map(|_| ZONE_LABEL))
    }
}
