//! Computes what the status says of a protected workload's single sources.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::{ChangedSource, DistributedConfig, Span, head::Head};
use quorate_protection::pacing::Wait;
use quorate_resolve::workload::{Content, Live, Source};

use super::{
    ConditionSet, Findings,
    account::changed_source,
    conditions::{reconciling, stalled},
    whole_seconds,
};
use crate::{
    Reason,
    decide::{
        facts::{RolloutInputs, rollout_of, words::name_list},
        sources::{Hold, Holds},
    },
    observed::{ObservedWorkload, Part, protections::Lack},
};

/// The most sources that get a warning of each kind.
const MAX_WARNINGS: usize = 8;

/// A source whose change the published content lacks.
#[derive(Clone, Debug)]
pub struct LackingSource {
    /// The source.
    pub source: Source,
    /// The keys that have changed.
    pub keys: BTreeSet<String>,
    /// Since when.
    pub since: Timestamp,
    /// Why, unless the reason is one of the whole config.
    pub hold: Option<Hold>,
}

impl LackingSource {
    /// Says why the pods lack the change, unless the reason is one of the whole config.
    pub(super) fn reason(&self) -> Option<String> {
        let reason = match self.hold.as_ref()? {
            Hold::Rejected => "it was rolled back",
            Hold::FirstPods => "the present pods must first show that they work",
            Hold::NoWayBack => {
                "it would end a serving pod, and no content is known to work that Quorate \
                 could go back to"
            }
            Hold::Unfit | Hold::Reported => "it is held",
            Hold::PendingRelease => "the deploy that has made it is still running",
            Hold::FailedRelease => {
                "the `helm upgrade` or the deploy hook that came with it has failed"
            }
            Hold::Pioneer(None) => "another reader may try it first",
            Hold::Pioneer(Some(workload)) => &format!("{workload} tries it first"),
            Hold::RejectedBy(workload) => &format!("the pods of {workload} have failed with it"),
            Hold::Restless => {
                "it keeps changing, so the present trial ends first (list it under `quorate.io/live` \
                 if the pods need no restart for it)"
            }
        };
        Some(reason.to_owned())
    }

    /// Whether the change waits until it is written again, or retried.
    pub(super) const fn needs_person(&self) -> bool {
        matches!(
            self.hold,
            Some(Hold::FailedRelease | Hold::RejectedBy(_) | Hold::NoWayBack)
        )
    }

    /// Whether another reader tries the change first.
    pub(super) const fn awaits_reader(&self) -> bool {
        matches!(self.hold, Some(Hold::Pioneer(Some(_))))
    }

    pub(super) fn as_changed(&self) -> ChangedSource {
        changed_source(&self.source, &self.keys)
    }

    /// Says what the pods lack, since when, and why.
    pub(super) fn describe(&self) -> String {
        let why = self.reason().map(|reason| format!(", because {reason}"));
        let (source, since) = (&self.source, whole_seconds(self.since));
        format!(
            "the pods lack the change of {source} since {since}{}",
            why.unwrap_or_default()
        )
    }
}

/// Joins what is known of the sources that differ from the published content.
#[must_use]
pub fn lacking_sources(lacking: &BTreeMap<Source, Lack>, holds: &Holds) -> Vec<LackingSource> {
    let all = lacking.iter().map(|(source, lack)| LackingSource {
        source: source.clone(),
        keys: lack.keys.clone(),
        since: lack.since,
        hold: holds.get(source).cloned(),
    });
    all.collect()
}

/// Takes `Ready` from a config while a change of one of its sources waits.
#[must_use]
pub fn with_holds(conditions: ConditionSet, lacking: &[LackingSource]) -> ConditionSet {
    let held = || lacking.iter().filter(|lacking| lacking.hold.is_some());
    if held().next().is_none() || conditions.ready != Some(true) {
        return conditions;
    }
    if held().any(LackingSource::needs_person) {
        stalled(Reason::RestartBlocked, conditions.message)
    } else {
        reconciling(Reason::RolloutProgressing, conditions.message)
    }
}

/// Says in which Secrets other workloads differ from this one.
pub(super) fn differing_secrets(findings: &Findings) -> Option<String> {
    let all = findings.differing_secrets.iter();
    let all: Vec<_> = all
        .map(|(secret, other)| format!("{other} runs with other values of {secret}"))
        .collect();
    (!all.is_empty()).then(|| name_list(all.iter().map(String::as_str)))
}

/// Takes `Ready` from a workload whose server or client may have another password.
#[must_use]
pub fn with_differing_secrets(conditions: ConditionSet, findings: &Findings) -> ConditionSet {
    if conditions.reason == Reason::Published && !findings.differing_secrets.is_empty() {
        return stalled(Reason::SecretsDiffer, conditions.message);
    }
    conditions
}

/// What a trial of this workload cannot show.
#[must_use]
pub fn trial_warnings(
    config: &DistributedConfig,
    head: Option<&Head>,
    inputs: &RolloutInputs,
) -> Vec<String> {
    let gates = head
        .into_iter()
        .flat_map(|head| &head.rollout_state.health.failing_gates);
    let command = inputs.command("gates");
    let blind = gates.map(|gate| {
        format!(
            "gate {gate} fails on the pods without any change, so it judges none until it passes: \
             {command} shows why"
        )
    });
    let standbys = name_list(
        inputs
            .pods
            .playing(Part::Standby)
            .map(|row| row.pod.name.as_str()),
    );
    let standbys = (!standbys.is_empty()).then(|| format!("these pods are not ready, and count as standbys, because as many were not before the last change: {standbys}"));
    let wait = (inputs.workload.as_ref())
        .and_then(|workload| workload.wait.filter(|_| workload.can_halt()));
    let short = (wait.zip(rollout_of(&config.spec).bake_time))
        .and_then(|(wait, bake)| short_deadline(wait, bake));
    blind.chain(standbys).chain(short).collect()
}

/// Says so if a Deployment cannot wait for its whole bake time.
#[must_use]
pub fn short_deadline(wait: Wait, bake: Span) -> Option<String> {
    let longest = wait.longest_trial();
    (wait.limit > 0 && longest < bake.seconds().cast_signed()).then(|| {
        format!("progressDeadlineSeconds lets a canary wait for only {longest}s of its bake time of {bake}, so a later failure can reach all pods: raise it, or shorten the bake time")
    })
}

/// The live sources that were written after a pod was created, each with that time.
pub fn outdating_sources(
    content: &Content,
    inputs: &RolloutInputs,
    written: impl Fn(&Source) -> Option<Timestamp>,
) -> BTreeMap<Source, Timestamp> {
    let origins = (inputs.pods.staying_fixed()).filter_map(|row| row.pod.health.origin.as_ref());
    let oldest = origins
        .map(|origin| origin.created_at)
        .min()
        .unwrap_or(i64::MAX);
    let live = content
        .live
        .iter()
        .filter(|(_, reason)| **reason != Live::Delivered);
    let written = live.filter_map(|(source, _)| Some((source.clone(), written(source)?)));
    written.filter(|(_, at)| at.as_second() > oldest).collect()
}

/// What is not protected as its owner may think.
#[must_use]
pub fn workload_warnings(
    workload: &ObservedWorkload,
    findings: &Findings,
    is_baking: bool,
) -> Vec<String> {
    let live = || findings.sources.iter().flat_map(|content| &content.live);
    let uncopied = (live().filter(|(_, reason)| reason.is_unwanted()))
        .map(|(source, reason)| format!("{source} is not protected, because {reason}"));
    let is_renewed = |(source, reason): &(&Source, &Live)| {
        matches!(
            reason,
            Live::Certificate | Live::Rotated | Live::UntilRollout
        ) && findings.outdated_by.contains_key(source)
    };
    let outdated = live().filter(is_renewed).map(|(source, _)| {
        format!(
            "pods are older than the last change of {source}, which restarts nothing: if they read it \
             only once, restart them, and add it to the annotation quorate.io/copied or to \
             spec.workload.copied"
        )
    });
    let could_wait = !workload.is_set() || workload.state.can_spare_a_pod();
    let cannot_wait = is_baking && could_wait && workload.wait.is_none();
    let unwaited = cannot_wait.then(|| {
        format!(
            "the manifest of {} sets minReadySeconds, so its rollout {}",
            workload.reference,
            if workload.is_set() {
                "does not wait for a canary"
            } else {
                "neither waits for a canary nor can be halted"
            }
        )
    });
    (uncopied.take(MAX_WARNINGS))
        .chain(outdated.take(MAX_WARNINGS))
        .chain(unwaited)
        .chain(workload.settings.warnings.iter().cloned())
        .collect()
}
