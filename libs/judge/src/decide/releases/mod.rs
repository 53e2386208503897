//! Lets content that comes with a new pod spec arrive together with it.
//!
//! A new version of a program often needs a key that its predecessor cannot read. If the old pods
//! judged such content, they would reject it, and the new pods could never start. So a verdict
//! belongs to the pod spec that gave it:
//!
//! 1. `order` records which pod spec of each workload replaces which.
//! 2. `content` says which content came with the newest. Its pods start on that content, and
//!    [`roles`] makes them its only judges in their workload.
//! 3. [`holds`] keeps the predecessors on their files after the publication.
//! 4. If the content is rolled back, `way_back` tries the old files on one new pod before the
//!    others lose theirs.
//!
//! `unknown_specs` covers the pods that tell no pod spec, `aborts` a predecessor that becomes the
//! newest again, and `guards` a release that its protected Deployment halts.
//!
//! Other pods start on a change too: see `restarts`, `turnover`, `jobs` and `newcomers`.
//! `older_starts` records the pods that have missed their change, and `job_results` how Jobs fare
//! with it. A protected workload needs none of this, since each of its pods has its own copies.

mod aborts;
mod change;
mod content;
mod guards;
pub mod holds;
pub mod job_results;
mod jobs;
mod newcomers;
mod older_starts;
mod order;
mod restarts;
pub mod roles;
mod turnover;
mod unknown_specs;
mod way_back;

use jiff::Timestamp;
use quorate_crds::{
    Rejection, Release, ReleaseStage, RollbackCause, RolledBack, Rollout, RolloutState, head::Head,
};

use self::{change::Change, jobs::Jobs};
use super::{
    facts::{Action, DecisionInput, RolloutInputs, Times},
    pods::Exposure,
    rejections::{Facts, Rejections, next_try},
};
use crate::observed::{Pod, ReplicaReport};

pub use content::{Restraint, restraint};
pub use guards::verdict_of_halt;

/// Brings the records up to date. Returns `None` if they are.
#[must_use]
pub fn advance(context: &DecisionInput<'_>, head: &Head) -> Option<Action> {
    let inputs = context.inputs;
    let outdated = unknown_specs::outdated_rollback(context, head);
    let has_nothing_to_record = head.rollout_state.health.releases.is_empty()
        && head.rollout_state.health.jobs.is_empty()
        && head.rollout_state.health.job_results.is_none()
        && head.rollout_state.health.turnover.is_none()
        && inputs.pods.templates().next().is_none()
        && inputs.pods.jobs().next().is_none()
        && outdated.is_none();
    if context.spec.workload.is_some() || has_nothing_to_record {
        return None;
    }
    // The digests of earlier operators are worth no write of their own.
    let with_present_digests = order::with_present_digests(head, inputs);
    let head = with_present_digests.as_ref().unwrap_or(head);
    let change = &Change::of(context, head);
    let mut state = head.rollout_state.clone();
    let mut releases = std::mem::take(&mut state.health.releases);
    order::update(&mut releases, context, (head, change));
    holds::note_secrets(&mut state, context, head);
    let replaced = content::replaced_specs(&releases);
    for (workload, release) in &mut releases {
        let step = Step {
            context,
            head,
            workload,
        };
        if context.spec.pin.is_some() {
            step.follow_pin(release);
        } else if !step.follow_abort(release, change, &state) {
            step.follow_content(release, &replaced, &mut state);
            step.find_way_back(release, &mut state);
            step.review_holds(release, &state);
        }
        step.note_deploy(release, change);
        step.follow_restart(release, change);
    }
    let turnover = turnover::follow(context, (head, change), &releases);
    for (workload, release) in &mut releases {
        let step = Step {
            context,
            head,
            workload,
        };
        step.follow_newcomer(release, change, turnover.as_deref());
        step.note_older_starts(release, change, turnover.as_deref());
    }
    state.health.turnover = turnover;
    state.health.releases = releases;
    let jobs = Jobs {
        context,
        head,
        change,
    };
    jobs.update(&mut state.health);
    state.health.job_results = job_results::next(head, inputs);
    if let Some(rollback) = outdated
        && state.rolled_back.as_ref() == Some(rollback)
    {
        end_rejection(&mut state, (head, inputs), rollback, NEW_PODS);
    }
    holds::list_pods(&mut state, head, inputs);
    // The order of two pod specs is not worth a guess from an old list.
    (state != head.rollout_state).then(|| match state {
        _ if !inputs.relisted => Action::Relist,
        state => Action::UpdateRollout(Box::new(state)),
    })
}

/// The facts if other pods would get a rejected change than those that have judged it.
const NEW_PODS: Facts = Facts {
    has_changed: true,
    ..Facts::NONE
};

/// Asks whether these facts end a rollback, and returns whether its content is tried again. Several
/// workloads may ask for the same try, which counts once.
fn end_rejection(
    state: &mut RolloutState,
    (head, inputs): (&Head, &RolloutInputs),
    rollback: &RolledBack,
    facts: Facts,
) -> bool {
    let Some(rejection) = head.rollout_state.rejection_of(rollback) else {
        return false;
    };
    let Some(reason) = next_try(rejection, &facts) else {
        return false;
    };
    if state.health.rejections.contains(rejection) {
        let change = Rejection {
            rollback: rollback.clone(),
            ..rejection.clone()
        };
        Rejections::of(state).try_again(change, reason, inputs);
    }
    true
}

/// The facts for one step of one workload's release.
#[derive(Clone, Copy)]
struct Step<'a> {
    context: &'a DecisionInput<'a>,
    head: &'a Head,
    workload: &'a str,
}

impl<'a> Step<'a> {
    /// The reporting pods of the newest pod spec, since they got their present files.
    fn new_pods(self, release: &Release) -> Vec<(Exposure<'a>, &'a ReplicaReport)> {
        self.pods(|template| release.current.has(template))
    }

    /// The same for the pods of these templates.
    fn pods(self, is_meant: impl Fn(&str) -> bool) -> Vec<(Exposure<'a>, &'a ReplicaReport)> {
        let all = self.context.inputs.reporting();
        all.filter(|(pod, _)| template_in(self.workload, pod).is_some_and(&is_meant))
            .map(|(pod, report)| {
                let since = report.switched_at().unwrap_or(pod.health.listed_at);
                (Exposure { pod, since }, report)
            })
            .collect()
    }

    fn bring_back(self, state: &mut RolloutState, rollback: &RolledBack, facts: Facts) -> bool {
        end_rejection(state, (self.head, self.context.inputs), rollback, facts)
    }

    /// A person has chosen the content of all pods.
    fn follow_pin(self, release: &mut Release) {
        if self.head.is_pinned(self.context.spec) || release.content.is_some() {
            release.content = None;
            release.current.follow_published();
            (release.predecessors.iter_mut())
                .for_each(quorate_crds::PodSpecFiles::follow_published);
        }
    }
}

/// The hash of a pod's template, if the pod belongs to this workload.
fn template_in<'a>(workload: &str, pod: &'a Pod) -> Option<&'a str> {
    let template = pod.health.template.as_ref()?;
    (template.workload == workload).then_some(&template.hash)
}

fn works(pod: &Pod) -> bool {
    Exposure { pod, since: 0 }.works()
}

/// Whether the new pods of a release try the published files, so that they must be listed.
#[must_use]
pub fn is_probing(head: &Head) -> bool {
    let mut releases = head.rollout_state.health.releases.values();
    releases.any(|release| release.stage() == Some(ReleaseStage::Probing))
}

/// When the last thing happened to a release that has not come to rest; `None` if all have.
#[must_use]
pub fn last_news(head: &Head) -> Option<Timestamp> {
    let state = &head.rollout_state;
    let unsettled = state.health.releases.values().filter(|release| {
        let stage = release.stage();
        release.since.is_some()
            || matches!(stage, Some(ReleaseStage::Probing | ReleaseStage::Stranded))
    });
    let rolled_back_at = state.rolled_back.as_ref().map(|rollback| rollback.at);
    let since = unsettled.map(|release| release.since).max()?;
    since.max(rolled_back_at).max(Some(head.decided_at))
}

/// Whether unpublished content waits for a release whose new pods do not come up, while its old
/// pods serve.
#[must_use]
pub fn is_any_stalled(head: &Head, inputs: &RolloutInputs) -> bool {
    let is_stalled = |(workload, release): (&String, &Release)| {
        let is_waiting = release.content.as_ref().is_some_and(|content| {
            matches!(content.stage, ReleaseStage::Trying | ReleaseStage::Yielding)
                && content.hash != head.hash
        });
        let is_late = |since: Timestamp| inputs.seconds_since(since) >= Times::REPORT_TIMEOUT;
        let serving = inputs.pods.followers().filter(|pod| works(pod));
        let mut serving = serving
            .filter_map(|pod| template_in(workload, pod))
            .peekable();
        is_waiting
            && release.since.is_some_and(is_late)
            && serving.peek().is_some()
            && !serving.any(|template| release.current.has(template))
    };
    head.rollout_state.health.releases.iter().any(is_stalled)
}

/// Whether the pods that gave the last verdict may be about to be replaced.
///
/// A deploy tool writes the ConfigMap before the workload, and old pods refuse it within
/// milliseconds. Under `Recreate`, the first new pod even comes only after their end. Helm and Flux
/// would fail a good release at the first sight of that verdict. A Canary waits before it chooses
/// its pods instead.
#[must_use]
pub fn may_get_new_judges(head: &Head, inputs: &RolloutInputs) -> bool {
    let state = &head.rollout_state;
    let Some(rollback) = &state.rolled_back else {
        return false;
    };
    let has_pod_specs = inputs.workload.is_none()
        && (state.rejection_of(rollback)).is_some_and(|of| !of.pod_specs.is_empty());
    let cause = state.rollback_cause(rollback);
    let mut contents = state
        .health
        .releases
        .values()
        .filter_map(|of| of.content.as_ref());
    let is_verdict_of_new_pods = contents.any(|content| content.hash == rollback.hash);
    if !has_pod_specs || cause == RollbackCause::Aborted || is_verdict_of_new_pods {
        return false;
    }
    let is_recent = inputs.seconds_since(rollback.at).cast_signed() < Times::RELEASE_LEAD;
    let has_no_pods = inputs.pods.templates().next().is_none();
    inputs.may_precede_release(rollback.at) || (has_no_pods && is_recent)
}

/// Whether the content of a release was rolled back only because all pods failed together, and is
/// due to return when they recover. A deploy tool would outlast that outage without Quorate.
#[must_use]
pub fn waits_for_end_of_outage(head: &Head, rollout: &Rollout, inputs: &RolloutInputs) -> bool {
    let state = &head.rollout_state;
    let Some(rollback) = &state.rolled_back else {
        return false;
    };
    let mut contents = (state.health.releases.values()).filter_map(|of| of.content.as_ref());
    state
        .rejection_of(rollback)
        .is_some_and(Rejection::is_withdrawn)
        && inputs.seconds_since(rollback.at) < rollout.progress_deadline().seconds()
        && contents.any(|content| content.hash == rollback.hash)
}
