//! Finds the refused sources in a status of the releases up to 0.6.0, which did not list them.

use quorate_crds::DistributedConfigStatus;
use quorate_resolve::ProblemKind;

/// Stands for these releases.
pub const VERSION: &str = "0.6.0";

/// Returns the sources that wait, if a change is refused.
pub fn refused_sources(status: &DistributedConfigStatus) -> Option<Vec<String>> {
    let unmet = |type_: &str, shown: &str| {
        let mut all = status.conditions.iter();
        all.find(|one| one.type_ == type_ && one.status == shown)
    };
    // Only this text tells a workload's held source from those that wait for it, or have passed it.
    let details = unmet("SourcesPublished", "False").map_or("", |of| &of.message);
    let is_held = |name: &&String| {
        let (kind, rest) = name.split_once(' ').unwrap_or_default();
        let (_, name) = rest.split_once('/').unwrap_or_default();
        let start = format!(
            "the pods lack the change of {}/{name} ",
            kind.to_lowercase()
        );
        (details.split("; ")).any(|of| of.starts_with(&start) && of.ends_with("it is held"))
    };
    let held: Vec<_> = status
        .waiting_sources
        .iter()
        .filter(is_held)
        .cloned()
        .collect();
    if !held.is_empty() {
        return Some(held);
    }
    let has_problem = unmet("Stalled", "True").is_some_and(|stalled| {
        serde_json::from_value::<ProblemKind>(stalled.reason.as_str().into()).is_ok()
    });
    (has_problem || status.denied.is_some()).then(|| status.waiting_sources.clone())
}
