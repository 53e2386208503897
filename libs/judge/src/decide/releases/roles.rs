//! Gives each pod its part in the trial of content that came with a release.

use quorate_crds::{ReleaseStage, StartUp, head::Head};

use crate::observed::{Pod, health::Role};

/// Sets the role of each pod, and what is expected of the start of a new one.
pub fn assign(pods: &mut [Pod], head: &Head) {
    let health = &head.rollout_state.health;
    // A new version may start more slowly than its predecessor, so it gets the whole deadline.
    let usual = StartUp {
        seconds: i64::MAX,
        crashes: (health.starts.iter().map(|known| known.start.crashes).max()).unwrap_or_default(),
    };
    for pod in pods {
        pod.health.role = role(pod, head).unwrap_or_default();
        if pod.health.role == Role::New {
            pod.health.usual = Some(usual);
        }
    }
}

fn role(pod: &Pod, head: &Head) -> Option<Role> {
    let template = pod.health.template.as_ref()?;
    let release = head.rollout_state.health.releases.get(&template.workload)?;
    release.spec_of(&template.hash)?;
    if release.awaited_since.is_some() && head.rollout_state.rollout.is_none() {
        return Some(Role::Replaced);
    }
    match (release.stage()?, release.current.has(&template.hash)) {
        (ReleaseStage::Trying, true) => Some(Role::New),
        (ReleaseStage::Trying, false) => Some(Role::Replaced),
        (ReleaseStage::Over, _) | (_, false) => None,
        (_, true) => Some(Role::Unsuited),
    }
}
