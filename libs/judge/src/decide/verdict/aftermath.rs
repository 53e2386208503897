//! Reads what the pods and gates have done since a rollback.
//!
//! Assumes that a fresh pod on the old content meets the same conditions as a fresh pod on the new
//! content.

use quorate_crds::{Outage, RejectedKind, Rejection, RollbackCause};

use super::{Case, gates_after_rollback::OldContent, offers, returns};
use crate::{
    decide::{
        delivery::replace,
        facts::{Times, Traits, proofs},
        pods::{
            self, Exposure, Stage, Starts, Victims,
            stage::{down_for, running_for},
        },
        rejections::{Facts, LAST_EXCUSE},
    },
    observed::{GateState, Pod, Succession, health::Incident},
};

/// A sign of an outage that has shown since the rollback. It is recorded at once, because the
/// rollback is about to end the pod that shows it.
#[must_use]
pub fn new_sign_of_outage(case: &Case<'_>, rejection: &Rejection) -> Option<Outage> {
    if only_pod_fails_on_old_files(case, rejection) {
        return Some(Outage::OldFiles);
    }
    let aftermath = Aftermath::of(case, rejection).filter(|_| rejection.outage.is_none())?;
    aftermath.has_recovered_with_it().then_some(Outage::Ended)
}

/// Whether the only pod goes on failing with its old files. An outage and a pod that the change has
/// hung look the same there. If the outage ends at about the time of its eviction, its successor
/// shows nothing.
fn only_pod_fails_on_old_files(case: &Case<'_>, rejection: &Rejection) -> bool {
    let (head, inputs) = (case.head, case.inputs);
    let is_blamed = rejection.is_first_failure()
        && rejection.outage.is_none()
        && Traits::of(rejection.cause).can_be_late;
    let Some(victims) = Victims::of(inputs).filter(|victims| is_blamed && victims.is_recent())
    else {
        return false;
    };
    let [only] = pods::readers(head, inputs)[..] else {
        return false;
    };
    let health = &only.pod.health;
    let has_had_time = health.listed_at - only.since >= Times::GRACE + health.probes.recovery;
    let stays_down = health.lasting().is_some_and(|down| down.from <= only.since)
        && !health.is_backing_off
        && health.start.running_since < Some(only.since);
    victims.has(only.pod) && ((stays_down && has_had_time) || only.has_crashed_anew())
}

/// What has happened since a rollback.
pub(super) struct Aftermath<'a> {
    case: &'a Case<'a>,
    rejected: &'a Rejection,
    /// When the pods last got older content, in Unix seconds.
    since: i64,
    /// Whether the end of a pause or of an outage still counts.
    is_open: bool,
    /// What the gates of a config say of the old content.
    gates: Option<OldContent<'a>>,
    /// The pods that have the old content.
    witnesses: Vec<Exposure<'a>>,
    starts: Starts,
}

impl<'a> Aftermath<'a> {
    /// Returns `None` if the health of the pods says nothing about this rejection.
    pub fn of(case: &'a Case<'a>, rejected: &'a Rejection) -> Option<Self> {
        let (head, inputs) = (case.head, case.inputs);
        let gates = OldContent::of(case);
        let is_judged = inputs.defaults.heeds_health(rejected.rollback.revision)
            || Traits::of(rejected.cause).can_be_late
            || rejected.outage.is_some()
            || rejected.retry_at.is_some()
            || gates.is_some();
        if !is_judged || inputs.is_aside() {
            return None;
        }
        let mut witnesses = pods::readers(head, inputs);
        witnesses.extend(pods::started(head, inputs));
        let last = head.rollout_state.last_rejection().unwrap_or(rejected);
        Some(Self {
            case,
            rejected,
            since: last.rollback.at.max(head.decided_at).as_second(),
            is_open: returns::is_watched(rejected, inputs.times, inputs.now),
            gates,
            witnesses,
            starts: pods::starts(&case.rollout, head, inputs).at_any_time(),
        })
    }

    /// The facts for the next try. `asks_old_content` says whether a failure of the old content
    /// counts for this rejection.
    pub fn facts(&self, asks_old_content: bool) -> Facts {
        let Case { head, inputs, .. } = self.case;
        let is_offered = self.rejected.kind == RejectedKind::Independent
            && self.rejected.retry_at.is_some()
            && !self.have_fixed_content();
        if is_offered {
            // The pods may still be reloading a revision that was just published. An offer must not
            // overtake that revision, so it waits a moment.
            let has_settled =
                inputs.seconds_since(head.decided_at).cast_signed() >= Times::REPORT_LAG;
            // The old password may have been revoked before the rollback.
            let is_needed =
                self.old_content_fails() || self.gates.iter().any(OldContent::keeps_failing);
            return Facts {
                is_pause_over: has_settled && offers::is_due(self.rejected, is_needed, inputs),
                ..Facts::NONE
            };
        }
        let is_healthy =
            self.are_all_well() && !self.has_leftovers() && self.do_gates_allow_a_try();
        Facts {
            old_content_fails: asks_old_content
                && !returns::has_unproven_successor(head, inputs)
                && self.has_not_helped()
                && self.may_excuse(),
            lacks_secret: !self.have_fixed_content() && self.case.withholds_secrets(),
            is_outage_over: is_healthy && self.was_outage(),
            is_pause_over: is_healthy && self.is_pause_over(),
            ..Facts::NONE
        }
    }

    /// Whether all pods get their content by a restart, and none as new files.
    fn have_fixed_content(&self) -> bool {
        !self.case.inputs.pods.has_followers()
    }

    fn is_most(&self, count: usize) -> bool {
        count * 2 > self.witnesses.len()
    }

    fn has_waited(&self) -> bool {
        let inputs = self.case.inputs;
        inputs.now.as_second() - self.since >= inputs.times.aftermath()
    }

    fn is_withdrawn(&self) -> bool {
        self.is_open && self.rejected.is_withdrawn()
    }

    /// Whether the health of the pods can still show whether the rollback was right. It cannot once
    /// they have got another change.
    fn is_blamed(&self) -> bool {
        let (head, revision) = (self.case.head, self.rejected.rollback.revision);
        let has_later_files = head.restored.is_none() && head.revision > revision;
        let last = head.rollout_state.last_rejection();
        let is_last = last.is_some_and(|last| last.rollback.revision == revision);
        self.is_open
            && self.rejected.is_first_failure()
            && !self.rejected.is_withdrawn()
            && (self.have_fixed_content() || (is_last && !has_later_files))
    }

    fn has_not_helped(&self) -> bool {
        if self.have_fixed_content() {
            // A restart with the newer content may be what ends the outage. So the content does not
            // wait for the end of an outage that goes on with the old content.
            let unready = self.witnesses.iter().filter(|witness| !witness.pod.ready);
            let outage_goes_on =
                self.is_withdrawn() && self.has_waited() && self.is_most(unready.count());
            outage_goes_on || self.old_content_fails()
        } else {
            // Content that was rolled back in an outage waits for the end of the outage, because a
            // canary pod would only meet that outage again.
            let stays_broken = self.is_blamed() && self.files_have_not_helped();
            stays_broken || (!self.is_withdrawn() && self.old_content_fails())
        }
    }

    /// Whether pods fail on the old content, as they do when its password has been revoked. One pod
    /// that cannot start is enough if the newer content can be tried without ending another pod.
    fn old_content_fails(&self) -> bool {
        let failing = self.witnesses.iter().map(|witness| witness.pod);
        let failing: Vec<_> = failing.filter(|pod| self.keeps_failing(pod)).collect();
        let ends_others = self.case.inputs.workload.as_ref().is_some_and(|workload| {
            workload.state.ends_all_first
                || matches!(
                    workload.state.succession,
                    Succession::Recreate | Succession::Parallel
                )
        });
        let one_is_enough = self.have_fixed_content() && !ends_others;
        let cannot_start = failing.iter().any(|pod| Stage::of(pod) != Stage::Unready);
        // A pod that has been down since the change says nothing about the old content, so it is
        // left out of the total.
        let is_left_over = |witness: &&Exposure<'_>| {
            let is_victim =
                Victims::of(self.case.inputs).is_some_and(|victims| victims.has(witness.pod));
            is_victim
                && witness
                    .pod
                    .health
                    .lasting()
                    .is_some_and(|down| down.from < self.since)
        };
        let heard = self.witnesses.len() - self.witnesses.iter().filter(is_left_over).count();
        let has_secrets = !self.have_fixed_content() && self.case.withholds_secrets();
        let fails_a_gate = has_secrets
            && self
                .gates
                .as_ref()
                .is_some_and(OldContent::has_stopped_working);
        failing.len() * 2 > heard
            || (one_is_enough && cannot_start)
            || fails_a_gate
            || self.old_password_floods()
            || self.may_try_a_secret_for_free()
    }

    /// Whether no pod serves while a Secret is withheld, and a surge pod can try that Secret. If
    /// the old password was revoked, each second of patience prolongs the outage.
    fn may_try_a_secret_for_free(&self) -> bool {
        let mut workload = self.case.inputs.workload.iter();
        let has_gone_down = |witness: &Exposure<'_>| {
            let lasting = witness.pod.health.lasting();
            Stage::of(witness.pod) == Stage::Unready
                && lasting.is_some_and(|down| down.from > self.since)
        };
        workload.any(|workload| workload.state.succession == Succession::Surge)
            && self.rejected.kind == RejectedKind::Secrets
            && self.rejected.excuses == 0
            && self.witnesses.iter().any(has_gone_down)
            && self.witnesses.iter().all(|witness| !witness.pod.ready)
    }

    /// Whether an old pod's log floods while a Secret is withheld. Any outage floods it too, and
    /// must not use up all tries within minutes, so each further try follows a longer pause.
    fn old_password_floods(&self) -> bool {
        let (inputs, excuses) = (self.case.inputs, self.rejected.excuses);
        let age = inputs
            .seconds_since(self.rejected.rollback.at)
            .cast_signed();
        let has_rested = excuses == 0 || age >= inputs.times.excuse(excuses);
        inputs.logs.does_old_content_flood() && self.case.holds_a_secret_back() && has_rested
    }

    /// Whether a pod has failed since the rollback, and not by a stray crash or a brief outage.
    fn keeps_failing(&self, pod: &Pod) -> bool {
        let Some((incident, _)) = self.starts.failure(pod) else {
            return false;
        };
        let is_lasting = match Stage::of(pod) {
            Stage::Crashing => {
                self.starts.unusual_crashes(pod) > 1 && incident.run_time() < Some(Times::STRAY)
            }
            Stage::Uncreatable => true,
            Stage::Starting => incident.exit.is_none() || running_for(pod) >= self.starts.deadline,
            Stage::Unready => down_for(pod) >= Times::STILL_DOWN,
            Stage::Ready | Stage::Resting | Stage::Unscheduled | Stage::Lost | Stage::Preparing => {
                false
            }
        };
        // A crash in the second of the rollback may be the one that has caused it.
        let is_later =
            incident.from > self.since || (incident.from == self.since && incident.exit.is_none());
        is_lasting && is_later
    }

    /// Whether the content may be retried because the old content fails too. After the last such
    /// retry the content stays for good, so that retry is allowed only when no pod serves.
    fn may_excuse(&self) -> bool {
        let Case { head, inputs, .. } = self.case;
        let is_last = self.rejected.excuses >= LAST_EXCUSE - 1;
        let is_down = self.have_fixed_content()
            && (inputs.pods.staying_fixed().all(|row| !row.pod.ready)
                || inputs.logs.does_old_content_flood());
        (!is_last || is_down) && replace::hindrance(head, inputs, self.starts.deadline).is_none()
    }

    /// Whether the service has failed without the change too, or has recovered with it.
    fn was_outage(&self) -> bool {
        let had_recovered = self.rejected.outage == Some(Outage::Ended);
        self.is_withdrawn()
            || (self.is_blamed() && (had_recovered || self.was_innocent()))
            || self.has_outlasted_a_gate_failure()
            || self.has_a_successor_outlasted_one()
            || self.do_logs_clear_it()
    }

    /// Whether the old content has given what the logs were held against the change for: a flood
    /// that is over now, or each line that was taken for a refusal.
    fn do_logs_clear_it(&self) -> bool {
        let Case { head, inputs, .. } = self.case;
        let is_usual = |line| head.rollout_state.health.usual_lines.contains(line);
        self.rejected.logs.as_ref().is_some_and(|verdict| {
            if verdict.lines.is_empty() {
                inputs.logs.is_outage_over()
            } else {
                verdict.lines.iter().all(is_usual)
            }
        })
    }

    /// Whether the time for a planned retry has come.
    fn is_pause_over(&self) -> bool {
        let (inputs, rejected) = (self.case.inputs, self.rejected);
        let is_time = rejected.retry_at.is_some_and(|at| at <= inputs.now);
        // The workload may have been scaled down since the retry was planned, and the retry would
        // then risk its only pod. So this is checked again.
        let can_spare_a_pod = if self.have_fixed_content() {
            inputs.can_spare_a_pod() != Some(false)
        } else {
            offers::is_harmless(rejected, inputs)
        };
        self.is_open && is_time && can_spare_a_pod
    }

    /// Whether the outage is over, as far as gates can tell. The gates of a protected workload
    /// delay a try only for a while, because the workload's restart may be what ends the outage.
    fn do_gates_allow_a_try(&self) -> bool {
        if let Some(gates) = &self.gates {
            return gates.is_passing() || (!gates.is_failing() && self.has_waited());
        }
        let mut gates = self.case.inputs.gates.values();
        self.has_waited() || gates.all(|gate| gate.old_failing_for().is_none())
    }

    /// Whether a gate went on failing with the old files, and a container that has kept running
    /// passes the gate now. A container that has restarted may have been cured by the restart, so
    /// it shows no outage. A successor that has struggled to start does show one.
    fn has_outlasted_a_gate_failure(&self) -> bool {
        let mut gates = self.gates.iter().filter(|of| of.are_about(self.rejected));
        let has_failed_too = gates.any(OldContent::has_failed_too);
        let victims = Victims::of(self.case.inputs);
        let has_recovered = |witness: &Exposure<'_>| {
            witness.pod.health.start.running_since < Some(self.since)
                && victims.is_none_or(|victims| victims.damage(witness.pod).is_none())
        };
        let was_outage =
            self.witnesses.iter().any(has_recovered) || self.has_a_successor_struggled();
        has_failed_too && was_outage
    }

    /// The same for a protected workload, whose rollback replaces the pods: a gate has failed on a
    /// pod that had long been ready with the old content, and passes on the same container now.
    fn has_a_successor_outlasted_one(&self) -> bool {
        let inputs = self.case.inputs;
        let has_met_outage = |gate: &GateState| {
            let failed_at = (gate.old_failed_at).filter(|at| gate.old_passed_at > Some(*at));
            let Some(settled_at) = failed_at.map(|at| at.as_second() - Times::GRACE) else {
                return false;
            };
            let was_ready = |witness: &Exposure<'_>| {
                let start = witness.pod.health.start;
                start.ready.is_some_and(|ready| ready.at <= settled_at)
                    && start.running_since <= Some(settled_at)
            };
            settled_at >= self.since && self.witnesses.iter().any(was_ready)
        };
        let is_recent = inputs.now.as_second() - self.since < inputs.times.observation();
        inputs.workload.is_some()
            && is_recent
            && self.rejected.cause == RollbackCause::Gate
            && inputs.gates.values().any(has_met_outage)
    }

    /// Whether the pods with a sidecar have shown since the rollback that the change was not what
    /// broke them.
    fn was_innocent(&self) -> bool {
        let inputs = self.case.inputs;
        let is_victim = |pod: &&Pod| Victims::of(inputs).is_some_and(|victims| victims.has(pod));
        let victims: Vec<_> = inputs.pods.followers().filter(is_victim).collect();
        let reloads_again = |pod: &&Pod| {
            let report = inputs.replicas.get(&pod.uid);
            pod.health.start.running_since < Some(self.since)
                && report.is_some_and(|report| report.reload.error.is_none())
        };
        let is_sign_confirmed = match self.rejected.outage {
            Some(Outage::OldFiles) => victims.is_empty() && self.successors().next().is_some(),
            Some(Outage::Hook) => !victims.is_empty() && victims.iter().all(reloads_again),
            _ => false,
        };
        // A pod that stays down on its old files shows that the change was not the cause. The wait
        // is shorter for an application that is told of new files, because it has no reason to be
        // slow. It is also shorter for a single pod, which has no peers that could show an outage.
        let patience = |victim: Exposure<'_>| {
            if victim.pod.health.is_told || self.witnesses.len() == 1 {
                Times::GRACE
            } else {
                Times::RECOVERY
            }
        };
        is_sign_confirmed
            || self.most_victims(|victim| {
                victim.has_crashed_anew() || has_stayed_down(victim, patience(victim))
            })
            || self.has_a_successor_struggled()
    }

    /// Whether a successor has struggled to start on the old files. A new pod of a release may have
    /// started on the rejected files instead.
    fn has_a_successor_struggled(&self) -> bool {
        let had_other_files = |witness: &Exposure<'_>| {
            let health = &witness.pod.health;
            health.origin.is_none() && health.first_start.is_some_and(|at| at < witness.since)
        };
        self.witnesses.iter().any(|witness| {
            witness.pod.health.created_at >= self.since
                && !had_other_files(witness)
                && self.has_struggled_to_start(witness.pod)
        })
    }

    /// Whether a pod with a sidecar has needed clearly more time or more attempts than usual to
    /// start on the old files. Such a pod has met the outage in place of the pod that was evicted.
    fn has_struggled_to_start(&self, pod: &Pod) -> bool {
        let health = &pod.health;
        let Some(known) = proofs::starts(self.case.head, health.code.as_deref()).next() else {
            return false;
        };
        let longest = known.start.seconds * 2 + Times::GRACE + health.probes.recovery;
        health.crashes() > known.start.crashes
            || health.start.ready.is_some_and(|ready| ready.took > longest)
    }

    /// Whether a pod that still has the rejected content has become ready again by itself.
    fn has_recovered_with_it(&self) -> bool {
        let hash = Some(&self.rejected.rollback.hash);
        let was_unready = self.is_blamed() && self.rejected.cause == RollbackCause::Unready;
        let mut all = self.case.inputs.pods.fixed();
        was_unready
            && all.any(|row| {
                let exposure = Exposure {
                    pod: &row.pod,
                    since: 0,
                };
                let is_outage = |loss: &Incident| {
                    loss.until >= Some(self.since)
                        && loss.exit.is_none()
                        && exposure.is_overdue(loss)
                };
                let has_recovered = row.pod.ready && exposure.incidents().any(is_outage);
                row.hash() == hash && has_recovered && row.pod.health.crashes() == 0
            })
    }

    /// Whether a pod that has failed with the rejected content has yet to be replaced. A try would
    /// keep that pod, and be rejected for the same failure.
    fn has_leftovers(&self) -> bool {
        self.case.inputs.pods.staying_fixed().any(|row| {
            let exposure = Exposure {
                pod: &row.pod,
                since: 0,
            };
            row.hash() == Some(&self.rejected.rollback.hash)
                && exposure
                    .failure(&exposure.incidents().collect::<Vec<_>>())
                    .is_some()
        })
    }

    /// Whether all pods that were healthy before the change are healthy again, and so could judge
    /// another try.
    fn are_all_well(&self) -> bool {
        let Case { head, inputs, .. } = self.case;
        let unhealthy = head.rollout_state.health.unhealthy.as_ref();
        let is_steady = |pod| Exposure { pod, since: 0 }.is_steady(Times::RECOVERY);
        let counts =
            |pod: &&Pod| !pod.terminating && unhealthy.is_none_or(|all| !all.has(&pod.uid));
        let mut following = inputs.pods.followers().filter(counts);
        let row = inputs.pods.staying_fixed().map(|row| &row.pod);
        // A pod that has no node is normally ignored. But a missing member may be all that its
        // peers can spare, and a try would end a second member. So members always count.
        let mut placed = row.filter(|pod| pod.health.is_member || !Stage::of(pod).lacks_node());
        !self.witnesses.is_empty()
            && following.all(|pod| is_steady(pod) && !pods::is_unhealthy(pod))
            && placed.all(|pod| is_steady(pod) || only_recycles(pod))
    }

    fn successors(&self) -> impl Iterator<Item = &'a Pod> {
        let all = self.witnesses.iter().map(|witness| witness.pod);
        all.filter(|pod| pod.health.created_at >= self.since)
    }

    /// Whether `holds` is true of most pods with a sidecar that had failed with the content.
    fn most_victims(&self, holds: impl Fn(Exposure<'a>) -> bool) -> bool {
        let inputs = self.case.inputs;
        let earliest = self.rejected.rollback.at.as_second() - inputs.times.observation();
        let had_failed = |witness: &&Exposure<'_>| {
            let health = &witness.pod.health;
            let mut incidents = health.incidents.iter();
            let noticed_at = witness.since + witness.notice().cast_signed();
            health.created_at < self.since
                && Victims::of(inputs).is_some_and(|all| all.has(witness.pod))
                && incidents.any(|incident| (earliest..=noticed_at).contains(&incident.from))
        };
        let failed: Vec<_> = self.witnesses.iter().filter(had_failed).collect();
        failed.iter().filter(|victim| holds(***victim)).count() * 2 > failed.len()
    }

    /// Whether pods with a sidecar go on failing with their old files.
    fn files_have_not_helped(&self) -> bool {
        // The rejected content may have spoilt data that a pod keeps, so that the pod fails on any
        // files. A ready successor shows that the old files work, and outweighs such a pod.
        if self.successors().any(|pod| pod.ready) {
            return false;
        }
        let fails_too = self
            .successors()
            .any(|pod| self.starts.failure(pod).is_some());
        let have_recovered = self.most_victims(|victim| victim.is_steady(0));
        let keep_crashing = self
            .most_victims(|victim| victim.has_crashed_anew() && !victim.is_steady(Times::STRAY));
        (fails_too && !have_recovered) || (keep_crashing && self.has_waited())
    }
}

/// Whether a pod ends after its work, and nothing else has happened to it lately.
fn only_recycles(pod: &Pod) -> bool {
    let since = pod.health.listed_at - Times::RECOVERY;
    matches!(Stage::of(pod), Stage::Ready | Stage::Resting)
        && pod.health.ends().any(Incident::is_finish)
        && Exposure { pod, since }.incidents().next().is_none()
}

/// Whether a pod was down for long on its old files, and has recovered without a restart. The old
/// files were then not what cured the pod. A gate may notice an outage before the probes do.
fn has_stayed_down(victim: Exposure<'_>, seconds: i64) -> bool {
    let health = &victim.pod.health;
    let limit = victim.since + seconds + health.probes.recovery;
    let noticed_at = victim.since + victim.notice().cast_signed();
    let mut incidents = health.incidents.iter();
    health.start.running_since < Some(victim.since)
        && incidents.any(|incident| {
            let has_lasted = incident.until >= Some(limit.max(incident.from + seconds));
            incident.from <= noticed_at && has_lasted
        })
}
