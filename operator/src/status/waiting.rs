//! Computes the conditions about sources that wait, and about certificates. Like `PodsHealthy`,
//! they exist only while they are False.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use quorate_crds::{CertificateStatus, DistributedConfigStatus};

use super::{LackingSource, MAX_MESSAGE_BYTES, truncated, whole_seconds};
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
    generation: Option<i64>,
    now: Timestamp,
) {
    let old: Vec<_> = status
        .conditions
        .extract_if(.., |one| is_own(one))
        .collect();
    let all = [
        (
            SOURCES_CONDITION,
            Reason::ChangesWaiting,
            of_sources(status, lacking),
        ),
        (
            CERTIFICATES_CONDITION,
            Reason::RenewalNeeded,
            of_certificates(&status.certificates),
        ),
    ];
    for (type_, reason, message) in all {
        let before = old.iter().find(|one| one.type_ == type_);
        status.conditions.extend(message.map(|message| Condition {
            type_: type_.to_owned(),
            status: "False".to_owned(),
            reason: reason.as_str().to_owned(),
            message: truncated(&message, MAX_MESSAGE_BYTES),
            observed_generation: generation,
            last_transition_time: before.map_or_else(
                || Time(whole_seconds(now)),
                |old| old.last_transition_time.clone(),
            ),
        }));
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
