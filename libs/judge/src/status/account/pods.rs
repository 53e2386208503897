//! Says what pods are doing, in groups.

use std::collections::BTreeMap;

use quorate_crds::{PodGroup, PodVersion};

use crate::{
    decide::pods::Stage,
    observed::{Pod, health::ExitCause},
    status::count,
};

/// The most groups of pods that are not ready.
const MAX_UNREADY_GROUPS: usize = 8;

/// The most names of a group.
const MAX_NAMES: usize = 3;

/// Groups pods by their version and their state. Those that are not ready come first.
pub(super) fn grouped<'a>(
    pods: impl Iterator<Item = (&'a Pod, PodVersion, String)>,
) -> Vec<PodGroup> {
    let mut all = BTreeMap::<_, Vec<&str>>::new();
    for (pod, version, state) in pods {
        let names = all.entry((pod.ready, version, state)).or_default();
        names.push(&pod.name);
    }
    let groups = all.into_iter().map(|((ready, version, state), mut names)| {
        names.sort_unstable();
        PodGroup {
            version,
            state,
            ready,
            count: count(names.len()),
            names: (names.into_iter().take(MAX_NAMES).map(str::to_owned)).collect(),
        }
    });
    let (ready, unready): (Vec<_>, Vec<_>) = groups.partition(|group| group.ready);
    let unready = unready.into_iter().take(MAX_UNREADY_GROUPS);
    unready.chain(ready).collect()
}

pub(super) fn describe(pod: &Pod) -> String {
    let last_exit = pod
        .health
        .ends()
        .next_back()
        .and_then(|end| end.exit.as_ref());
    let state = match (Stage::of(pod), &pod.health.waits) {
        (Stage::Ready, _) => "Ready",
        (_, Some(waits)) => &waits.reason,
        (Stage::Crashing, None) => &match last_exit {
            Some(exit) if exit.cause == ExitCause::OutOfMemory => {
                "Crashing (out of memory)".to_owned()
            }
            Some(exit) => format!("Crashing (exit code {})", exit.code),
            None => "Crashing".to_owned(),
        },
        (Stage::Unscheduled | Stage::Lost, None) if !pod.health.start.is_unplaced => {
            "Its node does not answer"
        }
        (Stage::Unscheduled | Stage::Lost | Stage::Preparing | Stage::Uncreatable, None) => {
            "Pending"
        }
        (Stage::Resting, None) => "Restarting after its work",
        (Stage::Starting, None) => "Running, and not ready yet",
        (Stage::Unready, None) => "Not ready",
    };
    state.to_owned()
}
