//! Reads the state of a config, and its cause, from the decision of a run.

use quorate_crds::{PinEffect, RestartState, RollbackCause, WorkloadState as State, head::Head};
use quorate_resolve::Problems;

use super::{About, Advice, Detail, Facts, Reading, readers::Readers};
use crate::{
    Reason,
    decide::{ApplyOutcome, BlockReason, facts::Stay, verdict::good},
    status::{account::refused_pods, health::Troubles, rollbacks::without_output},
};

/// Decides the state.
pub(super) fn read(
    facts: &Facts<'_>,
    readers: &Readers<'_>,
    troubles: Option<&Troubles>,
    pin: Option<&PinEffect>,
) -> Reading {
    let (conditions, cause) = (facts.conditions, &facts.conditions.message);
    let Some((head, troubles)) = facts.head().zip(troubles) else {
        return undelivered(facts).with(Detail::NoFiles);
    };
    let pods = Pods {
        facts,
        head,
        readers,
        troubles,
    };
    let failing = |about, advice| Reading::new(State::Failing, about, cause, advice);
    // The progress of a vote quotes the pods that reject, and the progress of a canary step quotes
    // the pods that fail to reload. A chat must not get such output, so it gets a plain clause. The
    // progress of a trial that is held quotes neither.
    let is_held = facts.progress.is_some_and(|progress| progress.is_held);
    let tried = |state, cause: &str, advice: Option<Advice>| {
        let plain = (!is_held).then(|| "its rollout has not ended".to_owned());
        Reading::new(state, About::Tried, cause, advice).quoting(plain)
    };
    match conditions.reason {
        // The next step depends on the sources of the change. Only the list of changes knows those
        // sources, so the advice is added later.
        Reason::RolledBack => pods.after_rollback(State::TakenBack, None),
        Reason::RestartFailed => pods.after_rollback(State::Failing, Some(Advice::DeleteLeftovers)),
        Reason::Rejected => failing(About::Current, Advice::Correct).quoting(Some(
            "there is no earlier revision to roll back to".to_owned(),
        )),
        Reason::PodsUnready => failing(About::Pods, Advice::GrantAccess),
        Reason::PodsRefused => refused_pods::reading(facts.config, facts.inputs),
        Reason::PodsFailing => match facts.outcome {
            ApplyOutcome::Blocked(BlockReason::Kept(kept)) => {
                let advice = match kept.stay {
                    Stay::Quorum => Advice::MindQuorum,
                    Stay::OldContentFails => Advice::FindOutage,
                    _ => Advice::DecideOnUndo,
                };
                let plain = (kept.cause).and_then(|cause| without_output(facts.config, cause));
                failing(About::Current, advice).quoting(plain)
            }
            _ => pods
                .unwell()
                .unwrap_or_else(|| failing(About::Pods, pods.inspection())),
        },
        Reason::RolloutPaused => tried(State::Waiting, "", Some(Advice::Resume)),
        Reason::RolloutStarved => tried(State::Trying, cause, Some(Advice::LetRolloutsEnd)),
        Reason::RolloutProgressing
            if facts.progress.is_some_and(|of| of.awaited_reader.is_some()) =>
        {
            tried(State::Waiting, "", None).with(Detail::AwaitsReader)
        }
        Reason::RolloutProgressing if facts.snapshot.is_active() => {
            // The first pod of a release has no files yet when its step begins.
            let state = &head.rollout_state;
            let expects_pods =
                (state.rollout.iter()).any(|active| state.comes_with_deploy(&active.proposal.hash));
            let lacks_pods = !facts.is_baking()
                && !expects_pods
                && facts
                    .progress
                    .is_some_and(|of| of.total == 0 && !of.awaits_start);
            // A canary pod that fails may stop reporting, and the step then seems to lack pods.
            // Nobody should skip that trial, so if pods have trouble, the advice is to inspect
            // them.
            let advice = if is_held {
                let pod = readers.most_troubled();
                Some(Advice::InspectHeld(pod.map(|pod| pod.name.clone())))
            } else if facts.progress.is_some_and(|of| of.has_failing_hook) {
                Some(Advice::MendHookOrPromote)
            } else if lacks_pods && troubles.count() > 0 {
                Some(pods.inspection())
            } else {
                lacks_pods.then(|| Advice::StartPods(facts.inputs.oldest_starting_pod.clone()))
            };
            tried(State::Trying, "", advice)
        }
        Reason::JobsFailing => failing(About::Current, Advice::MendJobs),
        Reason::Published | Reason::Pinned | Reason::Suspended | Reason::RestartNeeded => {
            match (withheld(facts, pin), pods.unwell()) {
                (Some(withheld), _) if !pods.fail_with_change() => pods.add_to(withheld),
                (_, Some(unwell)) => unwell,
                _ => pods.still_down().unwrap_or_else(|| pods.delivery()),
            }
        }
        // A correction may be held while the pods fail with the change before it. The held
        // correction must not hide that failure, so the failure comes first.
        _ => match pods.unwell().filter(|_| pods.fail_with_change()) {
            Some(unwell) => unwell.and(cause.clone()),
            None => undelivered(facts),
        },
    }
}

/// The state when what was written cannot become the files of any pod.
fn undelivered(facts: &Facts<'_>) -> Reading {
    let (conditions, findings) = (facts.conditions, facts.findings);
    // The next step gives the advice for the problems, so the cause leaves that advice out.
    let problems = conditions.problems.as_ref().map(Problems::without_advice);
    let cause = problems.map_or_else(|| conditions.message.clone(), |all| all.to_string());
    let passes_by_itself = findings.awaits_other_config || findings.recheck_after.is_some();
    let advice = match conditions.reason {
        Reason::Invalid(_) if findings.denied.is_some() => Advice::Allow,
        Reason::Invalid(_) if conditions.stalled => Advice::Correct,
        Reason::Invalid(_) if !passes_by_itself => Advice::Create,
        Reason::Suspended | Reason::PinnedRevisionGone if facts.head().is_none() => Advice::Start,
        Reason::Suspended => Advice::Unsuspend,
        Reason::PinnedRevisionGone => Advice::Unpin,
        Reason::RolloutInvalid => Advice::CorrectRollout,
        _ if conditions.stalled => Advice::FreeName,
        _ => return Reading::new(State::Waiting, About::Lacking, &cause, None),
    };
    Reading::new(State::Held, About::Lacking, &cause, advice)
}

/// The state when a person keeps what was written from the pods, by a pin or `spec.suspend`.
fn withheld(facts: &Facts<'_>, pin: Option<&PinEffect>) -> Option<Reading> {
    if facts.is_published() || facts.written.is_unknown() {
        return None;
    }
    if facts.config.spec.suspend {
        return Some(undelivered(facts));
    }
    let cause = format!("a user has pinned the config to revision {}", pin?.revision);
    let lacking = |state, cause: &str, advice| Reading::new(state, About::Lacking, cause, advice);
    Some(if pin?.holds_change {
        let cause = format!("{cause}, and this change was written after that");
        lacking(State::Held, &cause, Advice::Unpin)
    } else {
        lacking(State::TakenBack, &cause, Advice::CorrectAndUnpin)
    })
}

/// The pods of a config that has files.
struct Pods<'a> {
    facts: &'a Facts<'a>,
    head: &'a Head,
    readers: &'a Readers<'a>,
    troubles: &'a Troubles,
}

impl Pods<'_> {
    fn inspection(&self) -> Advice {
        Advice::Inspect(self.readers.most_troubled().map(|pod| pod.name.clone()))
    }

    fn fail_with_change(&self) -> bool {
        let are_down = matches!(
            self.troubles.gravest(),
            Some((Reason::PodsCrashing | Reason::PodsUnready, _))
        );
        are_down && self.head.rollout_state.blamed.is_some() && self.head.restored.is_none()
    }

    /// Adds the pods' troubles to a state that is about something else.
    fn add_to(&self, reading: Reading) -> Reading {
        let Some((_, how)) = self.troubles.gravest() else {
            return reading;
        };
        let plain = (self.troubles.without_output.clone())
            .and_then(|plain| reading.clone().and(plain).cause);
        reading.and(how).quoting(plain)
    }

    fn after_rollback(&self, state: State, advice: Option<Advice>) -> Reading {
        let (config, cause) = (self.facts.config, &self.facts.conditions.message);
        let reading = Reading::new(state, About::Rejected, cause, advice);
        match self.facts.rollback() {
            Some(rollback) => reading.after(config, self.head, rollback),
            None => reading.quoting(without_output(config, RollbackCause::Unknown)),
        }
    }

    fn unwell(&self) -> Option<Reading> {
        let (reason, how) = self.troubles.gravest()?;
        let has_way_back = good::before_last_change(self.head, &self.facts.snapshot.log).is_some();
        let (about, advice) = match reason {
            Reason::FellBack => (About::Current, Advice::CorrectOrRetry),
            Reason::ReloadFailing => (About::Current, Advice::MendHook),
            Reason::RestartNeeded if self.troubles.has_started => {
                (About::Current, Advice::Restart(self.troubles.delivery))
            }
            Reason::RestartNeeded => (About::Current, Advice::RestartOne(self.troubles.delivery)),
            _ if self.fail_with_change() && has_way_back => (About::Current, Advice::Undo),
            _ => (About::Pods, self.inspection()),
        };
        let reading = Reading::new(State::Failing, about, &how, advice);
        Some(reading.quoting(self.troubles.without_output.clone()))
    }

    /// New pods get time to start, so replacing the failed pods would seem to end a failure. The
    /// state therefore stays `Failing` until a pod is ready.
    fn still_down(&self) -> Option<Reading> {
        let has_failed = self.facts.previous?.state == State::Failing;
        let cause = "no pod has become ready since the last failure";
        let is_explained = !self.facts.inputs.pods.without_access().is_empty();
        (has_failed && self.has_no_ready_pod() && !is_explained)
            .then(|| Reading::new(State::Failing, About::Pods, cause, self.inspection()))
    }

    fn has_no_ready_pod(&self) -> bool {
        self.readers.ready() == 0 && self.readers.len() > 0
    }

    /// How far the published files have come, by sidecars, outputs and restarts.
    fn delivery(&self) -> Reading {
        let facts = self.facts;
        // The plugin takes `RollingOut`, and `Waiting` while no pod is ready, for the start of a
        // protected workload's pods, and waits for it. So a config reports neither.
        let on_its_way = if self.has_no_ready_pod() {
            State::Trying
        } else {
            State::Waiting
        };
        let all = facts.delivery.conditions(facts.config, self.head.revision);
        let open = (all.into_iter().flatten()).find(|(reason, _)| *reason != Reason::Delivered);
        let mut restarts = facts.delivery.delivery.restarts.iter();
        let awaits_person = restarts.any(|restart| restart.state == RestartState::Paused);
        let has_older_pins = facts.delivery.delivery.restarts.is_empty()
            && (facts.inputs.pods.staying_fixed()).any(|row| !row.has(self.head));
        let waiting = |cause: &str, advice| Reading::new(on_its_way, About::Current, cause, advice);
        match (open, self.readers.first_stuck()) {
            (Some((Reason::RestartFailed, cause)), _) => {
                Reading::new(State::Failing, About::Current, &cause, self.inspection())
            }
            (Some((Reason::OutputPending | Reason::Restarting, cause)), _) => {
                waiting(&cause, awaits_person.then_some(Advice::ReplacePods))
            }
            (Some((_, cause)), _) => {
                Reading::new(State::Held, About::Current, &cause, Advice::ClearObstacle)
            }
            (None, Some((pod, cause))) => {
                waiting(&cause, Some(Advice::ReadSidecarLog(pod.name.clone())))
                    .quoting(Some(format!("{} lacks them", pod.name)))
            }
            (None, None) if let Some(cause) = self.readers.without_access() => {
                let mut pods = facts.inputs.pods.without_access().into_iter();
                let lacks_access = pods.any(|(_, wait)| wait.remedy.is_some());
                waiting(&cause, lacks_access.then_some(Advice::GrantAccess))
            }
            _ if self.readers.are_up_to_date() => Reading::plain(State::Stable, About::Current),
            _ => waiting("", has_older_pins.then_some(Advice::RaisePins)),
        }
    }
}
