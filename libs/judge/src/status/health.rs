//! Computes what the status shows of pods that crash, are not ready, or fail to reload.

use std::collections::BTreeSet;

use quorate_crds::{Rollout, head::Head};

use super::{
    ConditionSet,
    conditions::{reconciling, stalled},
};
use crate::{
    Reason,
    decide::{
        facts::{PodRow, RolloutInputs, words::name_list},
        pods::{self, Baseline, Damage, Exposure, Stage, Victims},
        rollout::passed,
        verdict::fallback,
    },
    observed::{Part, Pod, ReplicaReport},
};

/// The type of the condition that exists while pods are unhealthy.
pub(super) const CONDITION: &str = "PodsHealthy";

/// How long a pod that has crashed or flapped must be ready to count as healthy, in seconds.
const RECOVERY: i64 = 60;

/// The reasons of the condition, gravest first.
const REASONS: [Reason; 6] = [
    Reason::PodsCrashing,
    Reason::PodsUnready,
    Reason::FellBack,
    Reason::ReloadFailing,
    Reason::RestartNeeded,
    Reason::AlreadyUnhealthy,
];

/// How a change reaches an application.
const DELIVERY: &str = "give the config spec.restart or the pods a reload hook, or annotate them \
    with quorate.io/watches-files: \"true\" if they watch their files";

/// The same for a container that neither a hook nor a watch can tell of a change.
const DELIVERY_BY_RESTART: &str =
    "give the config spec.restart, because a mount with subPath changes only with a restart";

/// The pods that are unhealthy now.
pub(super) struct Troubles {
    /// A reason and a description for each pod, gravest first.
    all: Vec<(Reason, String)>,
    /// Whether a ready pod has started on the published revision.
    pub has_started: bool,
    /// The first descriptions without the errors of reload hooks, if any may have one.
    pub without_output: Option<String>,
    /// The command that sends pods back to the published revision.
    retry: String,
    /// How changes can reach the containers that started on older content.
    pub delivery: &'static str,
}

impl Troubles {
    pub fn of(head: &Head, inputs: &RolloutInputs) -> Self {
        let victims = Victims::of(inputs).into_iter().flat_map(Victims::down);
        let victims: BTreeSet<_> = victims.map(|pod| &pod.uid).collect();
        let trouble = |pod: &Pod| {
            let report = inputs.replicas.get(&pod.uid);
            let since = report.and_then(ReplicaReport::switched_at);
            let exposure = Exposure {
                pod,
                since: match pod.health.origin {
                    Some(_) => 0,
                    None => since.unwrap_or(head.decided_at.as_second()),
                },
            };
            if let Some(trouble) = aftermath(head, pod, inputs) {
                return Some(trouble);
            }
            if let Some((_, how)) = pods::restarted::failure(exposure) {
                return Some((Reason::PodsUnready, how));
            }
            match symptom(exposure) {
                Some((reason, text)) if victims.contains(&pod.uid) => Some((
                    reason,
                    format!("{text} after the change that was rolled back"),
                )),
                Some((_, text))
                    if exposure.baseline() == Baseline::Unhealthy && !has_recovered(exposure) =>
                {
                    Some((
                        Reason::AlreadyUnhealthy,
                        format!("{text} and was unhealthy before"),
                    ))
                }
                None if !pod.health.outdated.is_empty() => {
                    let containers = pod.health.outdated.iter().map(String::as_str);
                    let (name, containers) = (&pod.name, name_list(containers));
                    Some((
                        Reason::RestartNeeded,
                        format!("{name} ({containers}) started on older content"),
                    ))
                }
                None => {
                    let error = report?.reload.error.as_ref()?;
                    Some((
                        Reason::ReloadFailing,
                        format!("{} fails to reload ({error})", pod.name),
                    ))
                }
                symptom => symptom,
            }
        };
        let staying = inputs.pods.taking_part().filter(|pod| !pod.terminating);
        let mut all: Vec<_> = (staying.filter_map(|pod| Some((trouble(pod)?, pod)))).collect();
        all.sort_by_key(|((reason, _), _)| REASONS.iter().position(|one| one == reason));
        let plain = all.iter().map(|((reason, text), pod)| match reason {
            Reason::ReloadFailing => format!("{} fails to reload", pod.name),
            _ => text.clone(),
        });
        let plain: Vec<_> = plain.collect();
        let all: Vec<_> = all.into_iter().map(|(trouble, _)| trouble).collect();
        let without_output = (all
            .iter()
            .any(|(reason, _)| *reason == Reason::ReloadFailing))
        .then(|| name_list(plain.iter().map(String::as_str)));
        let has_started = !all.is_empty()
            && pods::readers(head, inputs).iter().any(|one| {
                let health = &one.pod.health;
                one.pod.ready
                    && health.outdated.is_empty()
                    && health.start.oldest_run >= Some(one.since)
            });
        let needs_restarts = (inputs.pods.taking_part()).any(|pod| pod.health.misses_a_change());
        Self {
            all,
            delivery: if needs_restarts {
                DELIVERY_BY_RESTART
            } else {
                DELIVERY
            },
            has_started,
            without_output,
            retry: inputs.command("retry"),
        }
    }

    pub const fn count(&self) -> usize {
        self.all.len()
    }

    /// The gravest reason, with a description of the first pods.
    pub fn gravest(&self) -> Option<(Reason, String)> {
        let texts = self.all.iter().map(|(_, text)| text.as_str());
        Some((self.all.first()?.0, name_list(texts)))
    }

    /// The reason and the message of the condition, if there is one.
    pub fn condition(&self) -> Option<(Reason, String)> {
        let (reason, mut message) = self.gravest()?;
        let delivery = self.delivery;
        message += &match reason {
            Reason::RestartNeeded if self.has_started => {
                format!(": restart these pods now. For later changes, {delivery}")
            }
            Reason::RestartNeeded => format!(
                ", so the change is untried, and a new pod may fail on it. To have changes tried, \
                 {delivery}"
            ),
            Reason::FellBack => format!(
                ": correct the change, or send the pods back to it with {}",
                self.retry
            ),
            _ => String::new(),
        };
        Some((reason, message))
    }
}

/// Describes a pod that still suffers from content on which it has failed.
fn aftermath(head: &Head, pod: &Pod, inputs: &RolloutInputs) -> Option<(Reason, String)> {
    let name = &pod.name;
    if pod.part == Part::Unsuited {
        return None;
    }
    if let Some(older) = fallback::of_pod(head, pod, inputs) {
        let text = format!(
            "{name} could not start on revision {}, and has revision {older}",
            head.revision
        );
        return Some((Reason::FellBack, text));
    }
    let has_reloaded = fallback::reloaded(head, inputs).any(|other| other.uid == pod.uid);
    if has_reloaded && fallback::suspicion(head, inputs).is_some() {
        let text = format!("{name} could not start on revision {}", head.revision);
        return Some((Reason::FellBack, text));
    }
    let (reason, how) = match Victims::of(inputs)?.lasting(pod)? {
        Damage::Unready => (Reason::PodsUnready, "is still not ready"),
        Damage::Reload => (Reason::ReloadFailing, "has not reloaded its old files"),
        Damage::Gate => (Reason::PodsUnready, "still fails a gate"),
        Damage::Start => (
            Reason::RestartNeeded,
            "still runs as it has started on the change",
        ),
    };
    Some((
        reason,
        format!("{name} {how} after the rollback, and must be replaced"),
    ))
}

/// Whether a trial has judged the health of the pods with the published revision.
pub(super) fn was_judged(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let is_change = head.previous_hash.is_some() && head.restored.is_none();
    is_change && passed::has_trial(rollout) && !inputs.defaults.was_immediate(head.revision)
}

/// Says so if no pod could try a change, or if the pods have it and none is known to have read it.
pub(super) fn untried(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<String> {
    if passed::had_no_pod(head) {
        let text = "not tried, because no pod could read it at that time";
        return Some(text.to_owned());
    }
    let is_judged =
        was_judged(rollout, head, inputs) && inputs.defaults.heeds_health(head.revision);
    (is_judged && pods::of_head(rollout, head, inputs).is_untried()).then(|| {
        format!(
            "untried, because no pod is known to have read it; to have changes tried, {DELIVERY}"
        )
    })
}

/// Whether the pod has been ready for a while between the switch and its present trouble.
fn has_recovered(pod: Exposure<'_>) -> bool {
    let all = pod.pod.health.incidents.iter();
    let mut ends = all.filter(|one| one.from < pod.since).map(|one| one.until);
    let end = ends.try_fold(pod.since, |last, end| Some(last.max(end?)));
    end.zip(pod.incidents().next())
        .is_some_and(|(end, next)| next.from - end >= RECOVERY)
}

fn symptom(exposure: Exposure<'_>) -> Option<(Reason, String)> {
    let Pod { name, health, .. } = exposure.pod;
    if exposure.is_steady(RECOVERY) || Stage::of(exposure.pod) == Stage::Resting {
        return None;
    }
    let last = health.incidents.last()?.from;
    let has_stayed_ready =
        exposure.pod.ready && health.start.ready.is_some_and(|ready| last < ready.at);
    if has_stayed_ready && pods::has_only_crashed_early(exposure.pod) {
        return None;
    }
    let recent: Vec<_> = exposure
        .incidents()
        .rev()
        .take_while(|one| one.from >= last - RECOVERY)
        .collect();
    match (exposure.failure(&recent), health.lasting()) {
        (Some((incident, text)), _) if incident.exit.is_some() => {
            Some((Reason::PodsCrashing, text))
        }
        (_, Some(lasting)) if exposure.is_overdue(lasting) => {
            Some((Reason::PodsUnready, format!("{name} is not ready")))
        }
        _ => (recent.len() > 1).then(|| {
            (
                Reason::PodsUnready,
                format!("{name} keeps losing its readiness"),
            )
        }),
    }
}

/// Sets `Ready` to False if the published revision is to blame, for as long as pods fail. Pods with
/// fixed content need no blame for that. It is enough that half of them fail, or all that have the
/// current template. `Ready` is also False while pods fail with a change that was published
/// untried, and none of them is ready.
#[must_use]
pub fn with_health(conditions: ConditionSet, head: &Head, inputs: &RolloutInputs) -> ConditionSet {
    let still_fail = || {
        matches!(
            Troubles::of(head, inputs).all.first(),
            Some((
                Reason::PodsCrashing | Reason::PodsUnready | Reason::FellBack,
                _
            ))
        )
    };
    let has_never_worked = || {
        passed::had_no_pod(head)
            && passed::is_open(head)
            && !inputs.pods.taking_part().any(|pod| pod.ready)
    };
    match &head.rollout_state.blamed {
        Some(blame) if conditions.reason == Reason::Published && still_fail() => {
            stalled(Reason::PodsFailing, blame.clone())
        }
        // The pods may only be slow to start, so a deploy tool goes on waiting.
        None if conditions.reason == Reason::Published && has_never_worked() && still_fail() => {
            reconciling(
                Reason::PodsFailing,
                "no pod is ready with the change".into(),
            )
        }
        _ if conditions.ready == Some(true) => match failing_pinned(inputs) {
            Some(how) => stalled(Reason::PodsFailing, how),
            None => conditions,
        },
        _ => conditions,
    }
}

fn failing_pinned(inputs: &RolloutInputs) -> Option<String> {
    let symptom = |of: &PodRow| {
        let exposure = Exposure {
            pod: &of.pod,
            since: 0,
        };
        symptom(exposure)
            .filter(|_| !of.pod.ready)
            .map(|(_, text)| text)
    };
    let failing: Vec<_> = inputs.pods.staying_fixed().filter_map(symptom).collect();
    let total = inputs.pods.staying_fixed().count() + inputs.pods.followers().count();
    let current = || inputs.pods.staying_fixed().filter(|pod| pod.is_current());
    let is_stalled =
        current().all(|of| !of.pod.ready) && current().any(|pod| symptom(pod).is_some());
    (!failing.is_empty()
        && (failing.len() * 2 >= total || is_stalled && !inputs.pods.has_followers()))
    .then(|| name_list(failing.iter().map(String::as_str)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        decide::tests::verdicts::shop::{Doing, Shop},
        observed::{Succession::Surge, health::FirstReady},
    };

    #[test]
    fn a_pod_that_has_waited_for_its_proxy_is_healthy_once_it_is_ready() {
        for (early_runs, unhealthy) in [(2, 0), (0, 1)] {
            let shop = Shop::new(Surge, 1).with(&[("new", Doing::FailedStarts(2))]);
            let mut inputs = shop.inputs();
            let pod = &mut inputs.pods.rows[0].pod;
            pod.ready = true;
            pod.health.incidents[0].until = Some(shop.now);
            pod.health.start.early_runs = early_runs;
            pod.health.start.ready = Some(FirstReady {
                at: shop.now,
                seen_at: shop.now,
                took: 1,
            });
            assert_eq!(Troubles::of(&shop.head, &inputs).count(), unhealthy);
        }
    }
}
