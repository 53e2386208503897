//! What resolving has found beside content and problems.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;
use quorate_crds::{
    CertificateStatus, DistributedConfig, DistributedConfigStatus, GateTrial, RefusedSource,
    RolloutState,
};
use quorate_resolve::workload::{Content, Live, MAX_SOURCES, Source};

use super::{Independence, LackingSource, LaterWave};
use crate::observed::{LastWrite, ObservedWorkload, Signal, TemplateId, peers::Reader};

/// The findings of one reconcile.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// What is valid, but probably not meant.
    pub warnings: Vec<String>,
    /// The change that a person may allow.
    pub denied: Option<String>,
    /// The sources whose changes are invalid or held.
    pub refused: Vec<RefusedSource>,
    /// When the grace time of a vanished source ends.
    pub recheck_after: Option<Duration>,
    /// Whether the change waits for the rollout of another config.
    pub awaits_other_config: bool,
    /// The layers with `waitForRollout` whose trial delays no change.
    pub bypassed: Vec<String>,
    /// The other cluster whose files the ClusterQuorum has decided on.
    pub decided_by: Option<String>,
    /// What has become of the config's Secrets and independent sources.
    pub independence: Option<Box<Independence>>,
    /// The hash of a pinned workload's present sources.
    pub behind_pin: Option<String>,
    /// What the sources of a protected workload amount to.
    pub sources: Option<Content>,
    /// The sources whose changes the published content lacks.
    pub lacking: Vec<LackingSource>,
    /// The Secrets in which another workload differs from this workload, each with that workload.
    pub differing_secrets: Vec<(Source, Reader)>,
    /// Names another reader that has failed with a change which the pods have.
    pub failure_elsewhere: Option<String>,
    /// The workload's live sources that have changed since a pod was created, each with that time.
    pub outdated_by: BTreeMap<Source, Timestamp>,
    /// The state that the workload's published Secret needs before any decision.
    pub upkeep: Option<RolloutState>,
    /// The last write of each source of the workload.
    pub writes: BTreeMap<Source, LastWrite>,
    /// The sources of the Helm release that waits for the workload, if one does.
    pub awaiting_release: Option<BTreeSet<Source>>,
    /// For each source that is an output, what a person must correct in its place.
    pub origins: BTreeMap<String, String>,
    /// The pod template that was judged.
    pub template: Option<TemplateId>,
    /// What the workload then told Helm.
    pub signal: Option<Signal>,
    /// Whether that template has brought a change that is invalid, or an accident.
    pub is_template_refused: bool,
    /// A reader of the config that Argo CD applies only when the config is healthy.
    pub later_wave: Option<LaterWave>,
    /// The sources whose changes are not published.
    pub waiting: Vec<String>,
    /// The certificates that pods have.
    pub certificates: Vec<CertificateStatus>,
    /// The answers of the gates, if somebody has asked for them.
    pub gate_trial: Option<GateTrial>,
}

impl Findings {
    /// Whether a release has reached the workload since it was judged. The run must not report
    /// then, or it would end the wait of that release, which would succeed.
    #[must_use]
    pub fn has_missed_a_release(&self, present: &ObservedWorkload) -> bool {
        (self.template.as_ref())
            .is_some_and(|judged| !present.has_same_release(judged, self.signal))
    }

    /// Adds the findings to a new status. `None` stands for the config's unchanged status.
    #[must_use]
    pub fn add_to(
        &self,
        config: &DistributedConfig,
        new: Option<DistributedConfigStatus>,
        now: Timestamp,
    ) -> Option<DistributedConfigStatus> {
        let live = self
            .sources
            .iter()
            .flat_map(|content| &content.live)
            .take(MAX_SOURCES);
        let describe = |(source, reason): (&Source, &Live)| {
            let is_newer = self.outdated_by.contains_key(source);
            let age = if is_newer {
                "; pods are older than its last change"
            } else {
                ""
            };
            (source.to_string(), format!("{reason}{age}"))
        };
        let live_sources: BTreeMap<_, _> = live.map(describe).collect();
        let mut status = DistributedConfigStatus {
            warnings: self.warnings.clone(),
            denied: self.denied.clone(),
            refused_sources: self.refused.clone(),
            live_sources,
            waiting_sources: self.waiting.clone(),
            certificates: self.certificates.clone(),
            gate_trial: self.gate_trial.clone(),
            ..new.or_else(|| config.status.clone())?
        };
        super::waiting::update(&mut status, &self.lacking, config, now);
        (Some(&status) != config.status.as_ref()).then_some(status)
    }
}
