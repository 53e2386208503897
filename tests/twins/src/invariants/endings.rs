//! Which pods the operator may end, and by which means.

use std::time::Duration;

use super::Violation;
use crate::{
    history::{Activity, Ending, History, Means, Moment, Occurrence, PodView},
    scenario::{Defect, Event, Scenario},
    time::{PROGRESS_DEADLINE, seconds},
};

/// How old the operator's knowledge of pods may be, beside the measured lag. An ending is a
/// violation only if it was forbidden for all this time.
const KNOWLEDGE_AGE: Duration = seconds(2);

pub fn violations(scenario: &Scenario, history: &History) -> Vec<Violation> {
    let judge = |ending| judge(scenario, history, ending);
    history.endings.iter().filter_map(judge).collect()
}

pub(super) fn ended_pod<'a>(history: &'a History, ending: &Ending) -> Option<&'a PodView> {
    let mut pods = history.protected.at(ending.at).pods.iter();
    pods.find(|pod| pod.name == ending.pod)
}

fn judge(scenario: &Scenario, history: &History, ending: &Ending) -> Option<Violation> {
    let ended = ended_pod(history, ending)?;
    let age = KNOWLEDGE_AGE + history.lag;
    let known = (history.protected).between(ending.at.saturating_sub(age), ending.at);
    let was_always = |activity: Activity| {
        let is_so = |pod: &PodView| pod.is_same_pod(ended) && pod.activity == activity;
        known.iter().all(|moment| moment.pods.iter().any(is_so))
    };
    let is_other_down = |moment: &Moment| {
        let mut others = moment.live_pods().filter(|pod| !pod.is_same_pod(ended));
        let lacks_member = moment.pods.len() < scenario.application.needed_pods();
        lacks_member || others.any(|pod| !pod.serves())
    };
    let keeps_crashing = ended.crashes > 1 || (ended.crashes > 0 && ended.has_flaw());
    let is_early = ending.at + age < ended.seen_at + PROGRESS_DEADLINE;
    let may_be_recovering = !keeps_crashing && !scenario.workload.has_surplus_pods() && is_early;
    let is_revoked = |occurrence: &Occurrence| {
        occurrence.event == Event::Revocation
            && occurrence.at < ending.at
            && ended
                .content
                .is_some_and(|read| read.password < occurrence.content.password)
    };
    let is_locked_out = history.occurrences.iter().any(is_revoked);
    let pod = ending.pod.clone();
    if was_always(Activity::Ready) && ending.means == Means::Deletion {
        Some(Violation::ReadyPodDeleted { pod })
    } else if was_always(Activity::Unready)
        && !keeps_crashing
        && !is_locked_out
        && known.iter().all(is_other_down)
    {
        Some(Violation::MemberEndedWhileOthersAreDown { pod })
    } else if was_always(Activity::Starting) && may_be_recovering {
        Some(Violation::StartCutShort { pod })
    } else if ended.defect != Some(Defect::Requests) && is_beside_another(history, ending, ended) {
        Some(Violation::TwoPodsEndedAtOnce { pod })
    } else {
        None
    }
}

/// Whether a pod that the operator has ended before still ran.
pub(super) fn is_beside_another(history: &History, ending: &Ending, ended: &PodView) -> bool {
    let earlier = history.endings.iter().filter(|other| other.at < ending.at);
    let mut others = earlier.filter_map(|other| ended_pod(history, other));
    let present = &history.protected.at(ending.at).pods;
    others.any(|other| {
        let is_on_node = !matches!(other.activity, Activity::Lost | Activity::Pending);
        let is_of_other_side = other.defect.is_some() != ended.defect.is_some();
        is_on_node
            && !is_of_other_side
            && !other.is_same_pod(ended)
            && present.iter().any(|pod| pod.is_same_pod(other))
    })
}
