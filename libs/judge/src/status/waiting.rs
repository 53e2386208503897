//! Computes the conditions about sources that wait, and about certificates. Like `PodsHealthy`,
//! they exist only while they are False.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use quorate_crds::{CertificateStatus, DistributedConfig, DistributedConfigStatus};

use super::{LackingSource, stored_condition};
use crate::Reason;

/// The type of the condition about sources that wait.
const SOURCES_CONDITION: &str = "SourcesPublished";

/// The type of the condition about certificates.
const CERTIFICATES_CONDITION: &str = "CertificatesValid";

/// Whether a condition is one of these two.
pub(super) fn is_own(condition: &Condition) -> bool {
    [SOURCES_CONDITION, CERTIFICATES_CONDITION].contains(&condition.type_.as_str())
}

/// Brings both conditions in line with the status's waiting sources and certificates.
pub(super) fn update(
    status: &mut DistributedConfigStatus,
    lacking: &[LackingSource],
    config: &DistributedConfig,
    now: Timestamp,
) {
    status.conditions.retain(|one| !is_own(one));
    let (sources, certificates) = (
        of_sources(status, lacking),
        of_certificates(&status.certificates),
    );
    for (type_, reason, message) in [
        (SOURCES_CONDITION, Reason::ChangesWaiting, sources),
        (CERTIFICATES_CONDITION, Reason::RenewalNeeded, certificates),
    ] {
        let unmet = |text| stored_condition((config, now), (type_, Some(false)), reason, text);
        status.conditions.extend(message.as_deref().map(unmet));
    }
}

fn of_sources(status: &DistributedConfigStatus, lacking: &[LackingSource]) -> Option<String> {
    let waiting = &status.waiting_sources;
    let renewed = status
        .certificates
        .iter()
        .filter(|of| waiting.contains(&of.source));
    let ends = renewed.map(
        |CertificateStatus {
             source, not_after, ..
         }| {
            format!(
                "; the published certificate of {source} is valid until {}",
                not_after.0
            )
        },
    );
    let details = lacking
        .iter()
        .map(|lacking| format!("; {}", lacking.describe()));
    (!waiting.is_empty()).then(|| {
        format!(
            "the changes of {} are not published; the condition Ready or status.warnings says why{}",
            waiting.join(", "),
            details.chain(ends).collect::<String>()
        )
    })
}

fn of_certificates(all: &[CertificateStatus]) -> Option<String> {
    let problems = all.iter().filter_map(|one| {
        let (source, problem) = (&one.source, one.problem.as_ref()?);
        Some(format!(
            "the certificate that pods have from {source} {problem}"
        ))
    });
    let problems: Vec<_> = problems.collect();
    (!problems.is_empty()).then(|| problems.join("; "))
}
