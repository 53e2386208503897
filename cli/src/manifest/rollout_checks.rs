//! Warns of rollouts and restarts in which a bad change would go unnoticed, or do needless harm.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, Gate, Strategy, names::RESTART_ON};

use super::{
    objects::{Finding, Foreign, Object},
    pods::{Template, names},
};
use crate::protection::advice;

/// Returns the warnings of a config, and of the pod templates of its namespace.
#[must_use]
pub fn of(object: &Object, config: &DistributedConfig, beside: &[&Template<'_>]) -> Vec<Finding> {
    let (spec, mut found) = (&config.spec, Vec::new());
    let mut warn = |field: &[&str], reason: &str| {
        found.push(object.finding(object.node.walk(field).0, reason.to_owned()));
    };
    let has_restarts = spec.restart.is_some() || beside.iter().any(|it| restarts(config, it.owner));
    if has_restarts && !spec.selects_pods() {
        warn(
            &["spec", "restart"],
            "restarted pods do not report, so only spec.selector lets their crashes roll a change back: add one",
        );
    }
    if let Some(rollout) = &spec.rollout {
        for doubt in rollout.doubts() {
            let field: Vec<&str> = doubt.path.iter().map(String::as_str).collect();
            warn(&field, &doubt.reason);
        }
        let is_at_once = rollout.strategy != Strategy::Canary && spec.workload.is_none();
        let comparison = rollout.gates.iter().position(Gate::compares);
        if let Some(index) = comparison.filter(|_| is_at_once && !has_restarts) {
            warn(
                &["spec", "rollout", "gates", &index.to_string()],
                "all pods get a revision at once, so this gate has no baseline and never fails: use the strategy Canary",
            );
        }
    }
    for template in beside {
        let is_restarted = restarts(config, template.owner);
        for gap in advice::gaps(config, &template.owner.node.value(), is_restarted) {
            let field: Vec<&str> = gap.field.iter().map(String::as_str).collect();
            found.push(template.finding(&field, gap.reason));
        }
    }
    found
}

fn restarts(config: &DistributedConfig, workload: &Foreign) -> bool {
    let mut named = config.spec.restart.iter().flat_map(|of| &of.workloads);
    let restart_on = workload.text(&["metadata", "annotations", RESTART_ON]);
    named.any(|of| workload.is(&format!("{:?}", of.kind), &of.name))
        || names(&restart_on.into()).any(|name| name == config.name_any())
}
