//! Outputs as the sources of protected workloads.

use quorate_crds::{DistributedConfig, OutputKind, OutputStatus};
use quorate_resolve::workload::Source;

/// An output, as a protected workload names it.
#[must_use]
pub fn source_of(output: &OutputStatus) -> Source {
    source(output.kind, &output.name)
}

/// The same for an output of the spec.
#[must_use]
pub fn source(kind: OutputKind, name: &str) -> Source {
    Source {
        is_secret: kind == OutputKind::Secret,
        name: name.to_owned(),
    }
}

/// The version of a source that the status of a protected workload describes; `None` if the
/// workload does not read it.
#[must_use]
pub fn observed_version<'a>(reader: &'a DistributedConfig, source: &Source) -> Option<&'a str> {
    reader.spec.workload.as_ref()?;
    let name = source.within(reader.metadata.namespace.as_deref()?);
    let observed = &reader.status.as_ref()?.observed_sources;
    observed.get(&name.to_string()).map(String::as_str)
}

/// The last generation that changed which files one of these outputs has.
#[must_use]
pub fn remapped(outputs: &[OutputStatus]) -> Option<i64> {
    outputs.iter().filter_map(|output| output.remapped).max()
}
