//! The plan for a protected workload: its stamp, its wait, and the pods to end.

use std::{collections::BTreeMap, time::Duration};

use quorate_crds::{RestartState, RestartStatus, WorkloadKind, names};
use quorate_protection::batch::{self, Batch};

use super::{
    delivery::{
        first_copies::Delay,
        halt, missing_copies,
        replace::{Ending, Peers, Replacement},
        rotation::ServingPods,
        stamp::{Restart, Stamp},
        strays::Strays,
        wait,
    },
    facts::{PodRow, Times, proofs, rollout_of},
    pods::{Row, Sides, Stage, starts},
};
use crate::observed::{Availability, Pod, plain_pods::Attempts};

/// The most stamps for one revision. Another controller may keep removing them.
const MAX_STAMPS: u8 = 3;

/// How soon a stamp that waits for pods is looked at again.
const RECHECK: Duration = Duration::from_secs(2);

/// What the operator remembers of its earlier steps.
#[derive(Clone, Copy, Default)]
pub struct Earlier<'a> {
    /// The state of the restart.
    pub restart: Option<&'a RestartStatus>,
    /// How many stamps it has written for the published revision.
    pub stamps: u8,
    /// Whether the status shows a failure. Admission goes by that, so an evicted pod's successor
    /// would run until then.
    pub has_reported_failure: bool,
    /// Its attempts to replace strays.
    pub attempts: Attempts,
}

/// What is to be done now. The writes come first, and pods are ended when none is left.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Plan {
    /// The next state of the restart.
    pub restart: RestartStatus,
    /// Whether the workload may be restarted for new content.
    pub may_restart: bool,
    /// The next stamp, which may not be due yet.
    pub stamp: Option<Stamp>,
    /// The `minReadySeconds` to write.
    pub wait: Option<i64>,
    /// Whether that is a longer wait of a StatefulSet or DaemonSet, which ends young pods.
    raises_wait_of_set: bool,
    /// The batch to write.
    pub batch: Option<Batch>,
    /// The version that a StatefulSet is to make all its pods from.
    pub current_revision: Option<String>,
    /// The pods to delete, unless they are ready.
    pub delete: Vec<Pod>,
    /// The pods to evict, within their budget.
    pub evict: Vec<Pod>,
    /// Why each of those pods is ended, by its uid.
    endings: BTreeMap<String, Ending>,
    /// The attempts to replace strays, once those pods have ended; `None` if there is no stray.
    pub attempts: Option<Attempts>,
    /// Whether the workload gets its first copies as soon as it has a turn.
    pub wants_turn: bool,
    /// Whether the plan or the status depends on whether a new version could get copies.
    pub needs_copy_check: bool,
}

impl Plan {
    /// Plans the next steps.
    #[must_use]
    pub fn of(facts: &Restart<'_>, earlier: Earlier<'_>) -> Self {
        let Restart {
            spec,
            head,
            workload,
            inputs,
            ..
        } = *facts;
        let mut restart = facts.advance(earlier.restart);
        let for_content = facts.stamp_for_content(&restart);
        let keeps_losing_it = for_content.is_some() && earlier.stamps >= MAX_STAMPS;
        if keeps_losing_it {
            restart.message = Some(format!(
                "{} keeps losing the annotation {} of its pod template, so it is not restarted \
                 again: have its controller keep that, or stop protecting it",
                workload.reference,
                names::STAMP
            ));
        }
        let may_restart = !(spec.suspend || inputs.control.paused || keeps_losing_it);
        let rollout = rollout_of(spec);
        let (sides, starts) = (
            Sides::of(&rollout, head, inputs),
            starts(&rollout, head, inputs),
        );
        let serving =
            ServingPods::of(head, inputs, starts).filter(|_| may_restart && spec.pin.is_none());
        let mut stamp = for_content.filter(|_| may_restart);
        if let Some(stamp) = &mut stamp
            && (serving.as_ref().is_some_and(ServingPods::delay_the_canary)
                || wait::awaits_older_pods(facts, &sides, &restart))
        {
            stamp.due_in = stamp.due_in.max(RECHECK);
        }
        let wait = wait::next(facts, &sides, (&restart, stamp.as_ref()));
        let begins_rollout = stamp.as_ref().is_some_and(|stamp| stamp.due_in.is_zero())
            || workload.wait.is_some_and(|present| present.seconds == 0);
        let batch = if begins_rollout {
            batch::wanted([&workload.batch; 2], workload.state.desired, wait > Some(0))
        } else {
            batch::kept([&workload.batch; 2], wait > Some(0))
        };
        let replacement = Replacement {
            workload: &workload.state,
            restart: &restart,
            head,
            starts,
            is_cure: sides.row == Row::Cure,
            peers: Peers {
                pods: inputs.pods.fixed().map(|row| &row.pod).collect(),
                desired: Some(workload.state.desired),
            },
        };
        let spares_pods = has_unsafe_successors(facts);
        let stuck = stuck_pod(facts, &replacement)
            .filter(|_| restart.state != RestartState::Pending && !spares_pods);
        let strays = Strays::of(head, inputs);
        let for_secrets = serving
            .as_ref()
            .and_then(|serving| serving.next_to_end(&sides))
            .filter(|_| !spares_pods);
        let is_free = may_restart
            && !spares_pods
            && restart.state != RestartState::Pending
            && stuck.or(for_secrets).is_none();
        let (stray, attempts) = strays
            .next_to_end(&replacement, earlier.attempts)
            .filter(|_| is_free)
            .unzip();
        let (outdated, failing): (Vec<_>, Vec<_>) =
            ([stuck, for_secrets, stray].into_iter().flatten())
                .partition(|pod| pod.ready || lacks_stamp(facts, pod));
        let may_evict = earlier.has_reported_failure || halt::standing(head, inputs).is_none();
        let of_release = halt::pods_to_evict(&sides, head, inputs);
        let shut_out = halt::pods_to_free(head, inputs);
        let endings = endings([
            (Ending::LacksCopies, stray.as_slice()),
            (Ending::LacksSecret, for_secrets.as_slice()),
            (Ending::Outdated, stuck.as_slice()),
            (Ending::WasShutOut, &shut_out),
            (Ending::FailedRelease, &of_release),
        ]);
        Self {
            endings,
            current_revision: current_revision(facts)
                .filter(|_| replacement.remakes_a_member_for_ever()),
            delete: (failing.into_iter().chain(shut_out)).cloned().collect(),
            evict: of_release
                .into_iter()
                .filter(|_| may_evict)
                .chain(outdated)
                .cloned()
                .collect(),
            wait: wait.filter(|_| wait != workload.wait.map(|present| present.seconds)),
            raises_wait_of_set: workload.is_set() && wait > workload.wait.map(|of| of.seconds),
            batch: (batch != workload.batch).then_some(batch),
            attempts: strays
                .all()
                .next()
                .map(|_| attempts.unwrap_or(earlier.attempts)),
            wants_turn: may_restart && Delay::of(head, inputs, Some(&restart)) == Some(Delay::Turn),
            needs_copy_check: needs_copy_check(facts, &restart),
            restart,
            may_restart,
            stamp,
        }
    }

    /// Whether it ends pods, or lets the workload do so. A watch that lags must not cause that.
    #[must_use]
    pub fn ends_pods(&self) -> bool {
        self.due_stamp().is_some()
            || self.wait == Some(0)
            || self.raises_wait_of_set
            || !self.delete.is_empty()
            || !self.evict.is_empty()
    }

    /// Why it deletes or evicts this pod.
    #[must_use]
    pub fn ending_of(&self, pod: &Pod) -> Ending {
        self.endings
            .get(&pod.uid)
            .copied()
            .unwrap_or(Ending::Outdated)
    }

    /// The stamp to write now.
    #[must_use]
    pub fn due_stamp(&self) -> Option<&str> {
        let due = self.stamp.as_ref().filter(|stamp| stamp.due_in.is_zero());
        due.map(|stamp| stamp.value.as_str())
    }
}

/// Whether the successor of a pod would get no copies, and read a rejected change.
fn has_unsafe_successors(facts: &Restart<'_>) -> bool {
    let (workload, inputs) = (facts.workload, facts.inputs);
    let has_copies = |version| missing_copies::has_copies(version, workload, inputs);
    missing_copies::endanger_new_pods(facts.head, inputs)
        && !workload.current().is_some_and(has_copies)
}

fn needs_copy_check(facts: &Restart<'_>, restart: &RestartStatus) -> bool {
    let needs_new_version =
        restart.state == RestartState::Pending && facts.stamp_with_record().is_none();
    missing_copies::were_missed(facts.workload, facts.inputs)
        || (needs_new_version && missing_copies::is_change_withheld(facts.head, facts.inputs))
}

/// Why each of these pods is ended. The last reason for a pod counts.
fn endings(all: [(Ending, &[&Pod]); 5]) -> BTreeMap<String, Ending> {
    let mut endings = BTreeMap::new();
    for (ending, pods) in all {
        endings.extend(pods.iter().map(|pod| (pod.uid.clone(), ending)));
    }
    endings
}

/// The chart lets the operator delete only pods with a stamp, so any other is evicted.
fn lacks_stamp(facts: &Restart<'_>, pod: &Pod) -> bool {
    let version = pod
        .health
        .origin
        .as_ref()
        .and_then(|origin| facts.workload.version_of(origin));
    version.is_some_and(|version| version.template.stamp.is_none())
}

/// The pod at which a workload is stuck, or one that fails on the sources because it has missed its
/// copies.
fn stuck_pod<'a>(facts: &Restart<'a>, replacement: &Replacement<'_>) -> Option<&'a Pod> {
    let workload = facts.workload;
    let version = |row: &PodRow| row.version(workload);
    let is_stamped =
        |row: &&PodRow| version(row).is_some_and(|version| version.template.stamp.is_some());
    let stamped = || facts.inputs.pods.fixed().filter(is_stamped);
    let is_stuck_behind_pods = match workload.reference.kind {
        WorkloadKind::StatefulSet => true,
        WorkloadKind::DaemonSet => workload.state.availability == Availability::Paused,
        WorkloadKind::Deployment | WorkloadKind::Rollout => false,
    };
    // A pod from before the first stamp goes only if it crashes, and content is known to work.
    let has_way_back = workload.template.stamp.is_some()
        && proofs::of_code(facts.head, &workload.template.code).is_some();
    let outdated = facts.inputs.pods.fixed().filter(|row| {
        let may_go = is_stamped(row)
            || (has_way_back && lacks_stamp(facts, &row.pod) && Stage::of(&row.pod).is_broken());
        is_stuck_behind_pods && !row.is_current() && may_go
    });
    let plain = stamped().filter(|row| {
        // If its successor would miss them too, the pod stays, and counts against its content.
        let is_obstructed = facts.inputs.protected.copy_obstacle.is_some();
        let has_missed_them = version(row).is_some_and(|version| {
            version.content.is_some()
                && (!is_obstructed || missing_copies::has_copies(version, workload, facts.inputs))
        });
        let health = &row.pod.health;
        let has_rotated_secret = health
            .origin
            .as_ref()
            .is_some_and(|origin| origin.rotated_at.is_some());
        let uses_sources =
            !row.has_copies() || (has_rotated_secret && facts.head.restored.is_some());
        has_missed_them && uses_sources && health.is_backing_off
    });
    replacement
        .stuck(outdated)
        .or_else(|| replacement.broken(plain))
        .or_else(|| refused_pod(facts))
}

/// A pod that was refused with copies, and crashes on sources that were rejected. Its successor may
/// be refused too, so each gets a while.
fn refused_pod<'a>(facts: &Restart<'a>) -> Option<&'a Pod> {
    let all = || facts.inputs.pods.fixed();
    facts.head.rollout_state.rolled_back.as_ref()?;
    let refused = || all().filter(|row| row.was_refused()).map(|row| &row.pod);
    let has_had_a_while =
        refused().all(|pod| facts.now.as_second() - pod.health.created_at >= Times::LOOKBACK);
    let is_calm = all().all(|row| !row.pod.terminating && (row.pod.ready || row.was_refused()));
    let broken = refused().filter(|pod| has_had_a_while && is_calm && Stage::of(pod).is_broken());
    broken.min_by_key(|pod| (pod.name.len(), &pod.name))
}

/// The newest version of a StatefulSet, if its last complete one has the same pod spec.
fn current_revision(facts: &Restart<'_>) -> Option<String> {
    let workload = facts.workload;
    let mut versions = workload.versions.iter();
    let last =
        versions.find(|version| Some(&version.name) == workload.current_revision.as_ref())?;
    let has_same_code =
        last.template.code == workload.template.code && workload.template.stamp.is_some();
    (workload.update_revision.clone()).filter(|newest| has_same_code && *newest != last.name)
}
