//! Warns of restarted workloads that a pin does not protect, and only `quorate.io/protect` does.

use kube_core::ResourceExt;
use quorate_crds::{DistributedConfig, WorkloadRef, names};

use quorate_protection::Level;

use crate::{
    decide::delivery::pin::workloads,
    observed::{TemplateKind, Templates, WorkloadsUnknown},
};

/// The limit for these warnings in a status.
const MAX_WARNINGS: usize = 8;

/// The warnings about the workloads that a config restarts. While workloads are not listed, those
/// of the status stay.
#[must_use]
pub fn restart_limits(
    config: &DistributedConfig,
    templates: Result<Templates, WorkloadsUnknown>,
) -> Vec<String> {
    let remedy = format!(
        "give it the annotation {}: \"true\" instead of restarts",
        names::PROTECT
    );
    let Ok(templates) = templates else {
        let shown = config.status.iter().flat_map(|status| &status.warnings);
        return shown
            .filter(|one| one.ends_with(&remedy))
            .cloned()
            .collect();
    };
    let mut warnings = Vec::new();
    for workload in workloads(&config.name_any(), &config.spec, &templates) {
        let WorkloadRef { kind, name } = &workload;
        let template = templates.get(&(TemplateKind::Workload(*kind), name.clone()));
        let Some(template) = template.filter(|of| !of.marks.asks(Level::Off)) else {
            continue;
        };
        let mut outputs = config.spec.outputs.iter();
        let output = outputs.find(|of| template.variables.contains(&(of.kind, of.name.clone())));
        warnings.extend(output.map(|output| {
            format!(
                "{workload} takes variables from the output {:?} {}, which no pin holds, so a bad \
                 value also reaches new pods of its old template: {remedy}",
                output.kind, output.name
            )
        }));
        if template.remakes_old_pods {
            warnings.push(format!(
                "{workload} has the strategy RollingUpdate without parameters, so a rollback \
                 may not reach a broken pod below one that works: set \
                 updateStrategy.rollingUpdate.partition to 0, or {remedy}"
            ));
        }
        warnings.extend(template.checksum.as_ref().map(|checksum| {
            format!(
                "{workload} has the annotation {checksum} in its pod template, so a change of \
                 checksum and content can replace its pods twice: {remedy}"
            )
        }));
    }
    warnings.truncate(MAX_WARNINGS);
    warnings
}
