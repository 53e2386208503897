//! Records which pod spec of each workload replaces which, from its pods alone.
//!
//! The youngest pod does not tell: an old `ReplicaSet` replaces an evicted pod, and so does a
//! StatefulSet below its partition. A pod spec is therefore the newest from its first pod on, and
//! an earlier one becomes the newest again only on evidence of a rollback.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_crds::{MAX_WORKLOADS, PodSpecFiles, Release, Releases, head::Head};

use super::{change::Change, template_in, works};
use crate::{
    decide::{
        facts::{DecisionInput, RolloutInputs, Times, rollout_of},
        rejections::Rejections,
    },
    observed::health::PodTemplate,
};

/// The most templates that are recorded of one pod spec, and the most predecessors.
const MAX_TEMPLATES: usize = 4;
const MAX_PREDECESSORS: usize = 3;

/// The head with the digests that its pod specs have now, or `None` if it has those already.
/// Earlier operators left the probes out, and their digest is the start of the present one.
pub(super) fn with_present_digests(head: &Head, inputs: &RolloutInputs) -> Option<Head> {
    let releases = &head.rollout_state.health.releases;
    let outdated = inputs.pods.templates().filter_map(|pod| {
        let earlier = &releases.get(&pod.workload)?.spec_of(&pod.hash)?.digest;
        (pod.spec != *earlier && pod.spec.starts_with(earlier)).then_some((earlier, pod))
    });
    let outdated: Vec<_> = outdated.collect();
    let mut head = (!outdated.is_empty()).then(|| head.clone())?;
    for (earlier, pod) in outdated {
        let state = &mut head.rollout_state;
        Rejections::of(state).rename_pod_spec(earlier, &pod.spec);
        let release = state.health.releases.get_mut(&pod.workload)?;
        for spec in std::iter::once(&mut release.current).chain(&mut release.predecessors) {
            if spec.has(&pod.hash) {
                spec.digest.clone_from(&pod.spec);
            }
        }
    }
    Some(head)
}

/// Adds new workloads and templates, and ends the releases that are complete.
pub(super) fn update(
    releases: &mut Releases,
    context: &DecisionInput<'_>,
    (head, change): (&Head, &Change<'_>),
) {
    let mut workloads = BTreeMap::<&str, Vec<_>>::new();
    for template in context.inputs.pods.templates() {
        workloads
            .entry(&template.workload)
            .or_default()
            .push(template);
    }
    // A record outlasts its pods, because `Recreate` ends all old pods before it starts a new one.
    if releases.len() >= MAX_WORKLOADS {
        releases.retain(|name, _| workloads.contains_key(name.as_str()));
    }
    for (name, mut pods) in workloads {
        if releases.len() >= MAX_WORKLOADS && !releases.contains_key(name) {
            continue;
        }
        pods.sort_by_key(|pod| pod.created_at);
        let workload = Workload {
            name,
            pods,
            context,
        };
        let release = releases.entry(name.to_owned()).or_default();
        let newest = release.current.digest.clone();
        if release.current.templates.is_empty() {
            release.since = workload.deployed_at(head, change);
        }
        for pod in &workload.pods {
            workload.add(release, pod);
        }
        if let Some(index) = workload.returning(release, head) {
            let earlier = release.predecessors.remove(index);
            begin(release, earlier, context.inputs.now);
        }
        // A return gets one look at its content, even if the other pods are gone already.
        if release.current.digest == newest || newest.is_empty() {
            workload.end_if_complete(release);
        }
    }
}

/// Makes a pod spec the newest. If its predecessor has not replaced all pods either, the release
/// keeps its start, and so the content that was written for it.
fn begin(release: &mut Release, spec: PodSpecFiles, at: Timestamp) {
    let mut replaced = std::mem::replace(&mut release.current, spec);
    (replaced.starts_on, replaced.needs) = (None, None);
    release.predecessors.insert(0, replaced);
    release.predecessors.truncate(MAX_PREDECESSORS);
    release.since.get_or_insert(at);
    release.content = None;
}

struct Workload<'a> {
    name: &'a str,
    /// The templates of its staying pods, oldest pod first.
    pods: Vec<&'a PodTemplate>,
    context: &'a DecisionInput<'a>,
}

impl Workload<'_> {
    fn pods_of<'b>(&'b self, spec: &'b PodSpecFiles) -> impl Iterator<Item = &'b PodTemplate> {
        self.pods.iter().copied().filter(|pod| spec.has(&pod.hash))
    }

    fn has_pods(&self, spec: &PodSpecFiles) -> bool {
        self.pods_of(spec).next().is_some()
    }

    /// Whether pods of a pod spec are on lost nodes, and may come back.
    fn has_pods_away(&self, spec: &PodSpecFiles) -> bool {
        let mut away = self.context.inputs.pods.templates_away();
        away.any(|pod| pod.workload == self.name && spec.has(&pod.hash))
    }

    /// When a workload without a record was deployed, if that is a release. It is none if the
    /// workload is only new to this operator, or is installed together with the first files.
    fn deployed_at(&self, head: &Head, change: &Change<'_>) -> Option<Timestamp> {
        let (now, created_at) = (self.context.inputs.now, self.pods.first()?.created_at);
        let is_recent = |second: i64| now.as_second() - second < Times::RELEASE_LEAD;
        let is_installation = change.is_published()
            && head.previous_hash.is_none()
            && is_recent(head.decided_at.as_second());
        (is_recent(created_at) && !is_installation)
            .then(|| Timestamp::from_second(created_at).map_or(now, |at| at.min(now)))
    }

    /// Lists the template of a pod. Webhooks may make the pods of one template differ, so the
    /// first pod decides its pod spec.
    fn add(&self, release: &mut Release, pod: &PodTemplate) {
        if release.spec_of(&pod.hash).is_some() {
            return;
        }
        let now = self.context.inputs.now;
        let time = |pod: &PodTemplate| {
            Timestamp::from_second(pod.created_at).map_or(now, |at| at.min(now))
        };
        let first_of_newest = self.pods_of(&release.current).next().cloned();
        // A list may show the old pods later than a watch has shown a new one.
        let younger = first_of_newest.filter(|first| pod.created_at < first.created_at);
        let known = (release.predecessors.iter()).position(|spec| spec.digest == pod.spec);
        if let Some(index) = known {
            self.list(&mut release.predecessors[index], pod);
            // Only a deploy makes a template that has never had a pod.
            if younger.is_none() {
                let earlier = release.predecessors.remove(index);
                begin(release, earlier, time(pod));
            }
            return;
        }
        let spec = PodSpecFiles {
            digest: pod.spec.clone(),
            templates: vec![pod.hash.clone()],
            ..PodSpecFiles::default()
        };
        match younger {
            _ if release.current.templates.is_empty() => release.current = spec,
            _ if release.current.digest == pod.spec => self.list(&mut release.current, pod),
            Some(first) if release.predecessors.len() < MAX_PREDECESSORS => {
                release.predecessors.push(spec);
                release.since.get_or_insert(time(&first));
            }
            Some(_) => {}
            None => begin(release, spec, time(pod)),
        }
    }

    /// Adds the template of a restart to its pod spec, in place of those that have no pod left.
    fn list(&self, spec: &mut PodSpecFiles, pod: &PodTemplate) {
        let inputs = self.context.inputs;
        let listed = inputs.pods.enrolled();
        let listed: Vec<_> = listed
            .filter_map(|pod| template_in(self.name, pod))
            .collect();
        let is_in_use = |hash: &String| {
            listed.contains(&hash.as_str()) || self.pods.iter().any(|pod| pod.hash == *hash)
        };
        spec.templates.retain(is_in_use);
        if spec.templates.len() < MAX_TEMPLATES {
            spec.templates.insert(0, pod.hash.clone());
        }
    }

    /// The predecessor to which the workload has been rolled back: the newest pod spec has lost all
    /// its pods, the sources have the files again on which that predecessor is held, or it has got
    /// a pod since the sources went back to earlier files.
    fn returning(&self, release: &Release, head: &Head) -> Option<usize> {
        let DecisionInput {
            inputs,
            log,
            desired,
            ..
        } = self.context;
        let is_settled =
            |since: Timestamp| inputs.seconds_since(since).cast_signed() >= Times::GRACE;
        let is_starting = |spec: &PodSpecFiles| {
            let mut starting = inputs.pods.starting();
            starting.any(|pod| pod.workload == self.name && spec.has(&pod.hash))
        };
        // A StatefulSet makes the successor of a pod only when that pod is gone.
        let mut all = inputs
            .pods
            .followers()
            .filter_map(|pod| template_in(self.name, pod));
        let may_get_a_pod = inputs.has_lost_pods || all.any(|hash| release.current.has(hash));
        let has_lost_all = !self.has_pods(&release.current)
            && !self.has_pods_away(&release.current)
            && release.since.is_none_or(is_settled);
        let is_desired_again = |spec: &PodSpecFiles| {
            let held = spec.hold.and_then(|hold| log.get(&hold.revision));
            let both = held.zip(desired.as_ref().ok());
            both.is_some_and(|(held, desired)| held.hash == desired.hash && held.hash != head.hash)
        };
        let is_revert = head.restored.is_none()
            && release.since.is_some_and(|since| head.decided_at > since)
            && (log.range(..head.revision)).any(|(_, earlier)| earlier.hash == head.hash);
        let follows_revert = |spec: &PodSpecFiles| {
            let newest = self
                .pods_of(&release.current)
                .map(|pod| pod.created_at)
                .max();
            let is_younger = |pod: &PodTemplate| {
                Some(pod.created_at) > newest
                    && pod.created_at >= head.decided_at.as_second() - Times::CLOCK_SKEW
            };
            is_revert && spec.hold.is_none() && self.pods_of(spec).any(is_younger)
        };
        // A third pod spec that is deployed with the revert has not had the published files.
        let comes_with_revert = (release.content.as_ref()).is_none_or(|content| {
            content.hash != head.hash && desired.iter().any(|new| new.hash == content.hash)
        });
        release.predecessors.iter().position(|spec| {
            let is_alone = has_lost_all && (!may_get_a_pod || is_starting(spec));
            let is_awaited =
                is_desired_again(spec) && release.since.is_some() && !comes_with_revert;
            self.has_pods(spec) && (is_alone || is_awaited || follows_revert(spec))
        })
    }

    /// A release is complete when all new pods have worked, and the old ones are gone. One that
    /// stands still for the deadline, as below a partition, no longer keeps edits from the old
    /// pods.
    fn end_if_complete(&self, release: &mut Release) {
        let DecisionInput { spec, inputs, .. } = self.context;
        let is_new = |hash: &str| release.current.has(hash);
        let listed = inputs.pods.staying_followers();
        let working =
            listed.filter(|pod| template_in(self.name, pod).is_some_and(is_new) && works(pod));
        let new: Vec<_> = self.pods_of(&release.current).collect();
        let deadline = rollout_of(spec).progress_deadline().seconds().cast_signed();
        // A new workload that never works must not become the only judge of every later change.
        let is_new_workload = release.predecessors.is_empty();
        let is_overdue = |since| inputs.seconds_since(since).cast_signed() >= deadline;
        if is_new_workload && release.since.is_some_and(is_overdue) {
            release.since = None;
            return;
        }
        let Some(youngest) = new.last().filter(|_| working.count() == new.len()) else {
            return;
        };
        let stands_still = inputs.now.as_second() - youngest.created_at >= deadline;
        let exists = |spec: &PodSpecFiles| {
            let mut all = inputs
                .pods
                .followers()
                .filter_map(|pod| template_in(self.name, pod));
            self.has_pods(spec) || all.any(|hash| spec.has(hash))
        };
        // A pod on a lost node keeps no release open, but needs its record when it comes back.
        if !inputs.has_lost_pods {
            (release.predecessors).retain(|spec| exists(spec) || self.has_pods_away(spec));
        }
        let is_replaced = |spec: &PodSpecFiles| !inputs.has_lost_pods && !exists(spec);
        if release.predecessors.iter().all(is_replaced) || stands_still {
            release.since = None;
        }
    }
}
