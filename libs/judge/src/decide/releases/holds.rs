//! Keeps the pods of a pod spec on a revision that they can use, when another one is published.
//!
//! A Canary has tried the content of a release on the new pods alone, so the old pods keep their
//! files. Under the other strategies, they get them back if they fail. Guarantees that a hold never
//! brings back an older Secret. It keeps a later one only from old pods that have failed on the
//! content around it, and only while they are being replaced.

use std::collections::BTreeSet;

use quorate_crds::{
    DistributedConfigSpec, Fallback, FallbackStage, Fallbacks, Hold, PodSpecFiles, Release,
    ReleaseStage, ReplicaState, RolloutState, Strategy, UnchangedSecrets, head::Head, pod_id,
};

use super::Step;
use crate::{
    decide::{
        facts::{Action, DecisionInput, RestoreReason, RolloutInputs, Times, rollout_of},
        pods::{Baseline, Exposure},
        verdict::archive::archived_as,
    },
    observed::{Log, ReplicaReport},
};

/// The most candidates that the pods of one pod spec keep.
const MAX_KEPT: usize = 8;

/// The most pods that a head names.
const MAX_PODS: usize = 1000;

/// Completes the head that an action has made of `before`. Pods must learn what they keep from the
/// same write that would take it from them.
pub fn record(
    spec: &DistributedConfigSpec,
    action: &Action,
    before: Option<&Head>,
    head: &mut Head,
    (log, inputs): (&Log, &RolloutInputs),
) {
    let mut state = head.rollout_state.clone();
    for release in state.health.releases.values_mut() {
        keep_candidate(release, head);
        match before {
            Some(before) if before.revision == head.revision => {}
            Some(before) => {
                let publication = Publication {
                    spec,
                    action,
                    before,
                    head,
                    log,
                    inputs,
                    is_forced: inputs.control.force_promote == Some(head.revision),
                };
                publication.apply_to(release);
            }
            None => release.content = None,
        }
    }
    list_pods(&mut state, head, inputs);
    head.rollout_state = state;
}

/// Lets the new pods keep the candidate that they try, whatever ends its rollout.
fn keep_candidate(release: &mut Release, head: &Head) {
    let active = head.rollout_state.rollout.iter();
    let mut canary = active.filter(|active| active.mode.step().is_some());
    let content =
        (release.content.as_ref()).filter(|content| content.stage == ReleaseStage::Trying);
    if let Some(active) =
        content.and_then(|content| canary.find(|of| of.proposal.hash == content.hash))
    {
        let keeps = &mut release.current.keeps;
        keeps.insert(active.proposal.revision);
        if keeps.len() > MAX_KEPT {
            keeps.pop_first();
        }
    }
}

/// A new revision.
struct Publication<'a> {
    spec: &'a DistributedConfigSpec,
    action: &'a Action,
    before: &'a Head,
    head: &'a Head,
    log: &'a Log,
    inputs: &'a RolloutInputs,
    /// Whether a person has given it to all pods.
    is_forced: bool,
}

impl Publication<'_> {
    fn apply_to(&self, release: &mut Release) {
        let (before, head) = (self.before, self.head);
        let hold = |secrets_of: Option<i64>| {
            let revision = archived_as(before, self.log)?;
            let secrets_of = secrets_of.unwrap_or(revision);
            Some(Hold {
                revision,
                secrets_of,
            })
        };
        let on_trial =
            (release.content.as_ref()).filter(|content| content.stage == ReleaseStage::Trying);
        let is_rollback = matches!(
            self.action,
            Action::Restore {
                reason: RestoreReason::Rejected(_),
                ..
            }
        );
        let follows_abort = release.content.iter().any(|content| content.follows_abort);
        let was_tried = matches!(self.action, Action::PublishCandidate)
            && rollout_of(self.spec).strategy == Strategy::Canary;
        match on_trial {
            Some(content) if is_rollback && content.hash == before.hash => {
                release.current.hold = hold(None);
            }
            Some(content) if content.hash == head.hash => {
                let was_spared = rollout_of(self.spec).strategy == Strategy::Canary;
                // A Secret that is part of the release is for its new pods. An independent one
                // that was rotated meanwhile is for the old pods too.
                let has_own_secrets = !self.spec.has_independent_source()
                    || before.rollout_state.health.deploy_brings_values;
                let secrets_of = has_own_secrets.then_some(head.revision);
                for spec in &mut release.predecessors {
                    if self.is_forced {
                        spec.follow_published();
                    } else if was_spared || content.harms_predecessors {
                        spec.hold = spec.hold.or_else(|| hold(secrets_of));
                    }
                }
                release.current.follow_published();
            }
            // The pods that an abort has left on older files have tried this content in its steps.
            _ if follows_abort && was_tried => release.current.follow_published(),
            _ if is_rollback || release.since.is_some() => {}
            // A predecessor on a lost node will be replaced as soon as it is back. Until then, it
            // needs the files that were written for it.
            _ => (release.predecessors.iter_mut())
                .filter(|spec| self.inputs.pods.templates().any(|pod| spec.has(&pod.hash)))
                .for_each(PodSpecFiles::follow_published),
        }
        let is_published = |hold: &mut Hold| {
            (self.log.get(&hold.revision)).is_some_and(|held| held.hash == head.hash)
        };
        for spec in std::iter::once(&mut release.current).chain(&mut release.predecessors) {
            spec.hold.take_if(is_published);
        }
    }
}

/// Records the first revision that has the present Secrets.
pub(super) fn note_secrets(state: &mut RolloutState, context: &DecisionInput<'_>, head: &Head) {
    let desired = context.desired.as_ref().ok();
    let Some(published) = desired.filter(|of| of.is_known_as(&head.hash, head.inputs.as_ref()))
    else {
        return;
    };
    let digest = published.secrets.as_ref().unwrap_or(&head.hash);
    if (state.health.secrets.as_ref()).is_none_or(|known| known.digest != *digest) {
        state.health.secrets = Some(UnchangedSecrets {
            digest: digest.clone(),
            since: head.revision,
        });
    }
}

/// The first revision that is known to have the present Secrets.
pub(super) fn secrets_since(state: &RolloutState, head: &Head) -> i64 {
    (state.health.secrets.as_ref()).map_or(head.revision, |of| of.since)
}

/// Whether the new pods keep content that is not the published one, and is not on trial.
pub(super) fn has_own_files(release: &Release) -> bool {
    matches!(
        release.stage(),
        Some(ReleaseStage::Probing | ReleaseStage::Stranded | ReleaseStage::Yielding)
    )
}

impl Step<'_> {
    /// Gives failing predecessors their old files back, and ends the holds that are outdated.
    pub(super) fn review_holds(self, release: &mut Release, state: &RolloutState) {
        let (head, stage) = (self.head, release.stage());
        let is_desired = (self.context.desired.iter())
            .any(|of| of.is_known_as(&head.hash, head.inputs.as_ref()));
        let is_published = (release.content.iter()).any(|content| content.hash == head.hash);
        let secrets_since = secrets_since(state, head);
        for spec in &mut release.predecessors {
            let may_fall_back = stage == Some(ReleaseStage::Trying) && is_published && is_desired;
            if may_fall_back
                && spec.hold.is_none()
                && let Some(revision) = self.earlier_revision()
                && revision >= secrets_since
                && (self.pods(|template| spec.has(template)).into_iter())
                    .any(|(exposure, report)| fails_with(head, exposure, report))
            {
                spec.hold = Some(Hold {
                    revision,
                    secrets_of: revision,
                });
                if let Some(content) = &mut release.content {
                    content.harms_predecessors = true;
                }
            }
        }
        // A new password is of no use to a pod that fails on the files around it, and a member that
        // is down would stop its StatefulSet from replacing it.
        let would_fail = (release.content.iter()).any(|content| content.harms_predecessors);
        let are_spared = would_fail && self.is_progressing(release);
        for spec in &mut release.predecessors {
            spec.hold
                .take_if(|hold| hold.secrets_of < secrets_since && !are_spared);
            spec.keeps.retain(|revision| *revision >= secrets_since);
        }
        // `kubectl rollout undo` brings back the pod spec alone, which then gets the present files.
        if is_desired && !has_own_files(release) && state.rollout.is_none() {
            release.current.follow_published();
        }
    }

    /// Whether the workload has lately created a pod of its newest pod spec.
    fn is_progressing(self, release: &Release) -> bool {
        let inputs = self.context.inputs;
        inputs.pods.templates().any(|pod| {
            pod.workload == self.workload
                && release.current.has(&pod.hash)
                && inputs.now.as_second() - pod.created_at < Times::RELEASE_LEAD
        })
    }

    /// The revision that the pods had before the published content.
    fn earlier_revision(self) -> Option<i64> {
        let (head, log) = (self.head, self.context.log);
        let differs = |revision: &i64| {
            log.get(revision)
                .is_some_and(|entry| entry.hash != head.hash)
        };
        let mut earlier = log.range(..head.revision).map(|(revision, _)| *revision);
        head.last_good
            .filter(differs)
            .or_else(|| earlier.rfind(differs))
    }
}

/// Whether a pod has refused the published revision, or was not broken before it and is now.
fn fails_with(head: &Head, exposure: Exposure<'_>, report: &ReplicaReport) -> bool {
    let has_refused =
        report.state == ReplicaState::Rejected && report.revision == Some(head.revision);
    has_refused
        || report.has_files_of(head.revision)
            && exposure.baseline() != Baseline::Unhealthy
            && exposure
                .failure(&exposure.incidents().collect::<Vec<_>>())
                .is_some()
}

/// Repeats the holds as a list of pods, for the sidecars that do not know their template.
pub(super) fn list_pods(state: &mut RolloutState, head: &Head, inputs: &RolloutInputs) {
    let health = &mut *state.health;
    let specs = health.releases.values().flat_map(Release::specs);
    let held: BTreeSet<_> = specs.filter_map(|spec| Some(spec.hold?.revision)).collect();
    let mut listed = health.fallbacks.iter().flat_map(|all| all.pods.values());
    if held.is_empty() && !listed.any(|own| own.is_hold) {
        return;
    }
    let current = health
        .fallbacks
        .take()
        .filter(|all| all.revision == head.revision);
    let mut all = current.unwrap_or(Fallbacks {
        revision: head.revision,
        ..Fallbacks::default()
    });
    all.pods
        .retain(|_, own| !own.is_hold || held.contains(&own.revision));
    for pod in inputs.pods.enrolled() {
        let id = pod_id(&pod.uid);
        let hold = pod.health.template.as_ref().and_then(|template| {
            let release = health.releases.get(&template.workload)?;
            release
                .spec_of(&template.hash)?
                .hold
                .filter(|_| !release.is_probe(&id))
        });
        match hold {
            Some(hold) if all.pods.len() < MAX_PODS => {
                let own = Fallback {
                    revision: hold.revision,
                    stage: FallbackStage::Started,
                    at: head.decided_at,
                    is_hold: true,
                    has_started: false,
                };
                all.pods.insert(id, own);
            }
            None if all.pods.get(&id).is_some_and(|own| own.is_hold) => {
                all.pods.remove(&id);
            }
            _ => {}
        }
    }
    health.fallbacks = (!all.pods.is_empty()).then_some(all);
}
