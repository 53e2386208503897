//! Says which content a *plain* pod has: one without copies, which reads the sources whenever one
//! of its containers starts.
//!
//! Guarantees that a later edit does not change the answer for a pod that keeps running.

use quorate_crds::head::Head;

use crate::observed::{
    Pod,
    plain_pods::{PlainPods, Read},
};

/// Whether a pod has missed its copies. One that was refused with them has rules of its own.
#[must_use]
pub fn is_plain(pod: &Pod) -> bool {
    (pod.health.origin.as_ref())
        .is_some_and(|origin| origin.copies.is_none() && !origin.was_refused)
}

/// When a pod first read its sources; `None` if it has yet to. What an init container has made of
/// them outlasts a restart of the others.
#[must_use]
pub fn first_read_at(pod: &Pod) -> Option<i64> {
    let health = &pod.health;
    if health.start.crashes > 0 {
        Some(health.created_at)
    } else {
        health.first_start
    }
}

/// The earliest second at which a source can have had a write that has left no time, as the removal
/// of a key does. It shows in a `version` that is newer than a pod's, although the pod has started
/// after the source's last write on record.
#[must_use]
pub fn unrecorded_write(pods: &[Pod], recorded_at: i64, version: u64) -> Option<i64> {
    let earlier_start = |pod: &Pod| {
        let is_older = pod.health.origin.as_ref()?.resource_version? < version;
        pod.health
            .start
            .running_since
            .filter(|start| is_older && *start >= recorded_at)
    };
    Some(pods.iter().filter_map(earlier_start).max()? + 1)
}

/// The published content, if the sources had it when the pod was created, as far as the head knows.
#[must_use]
pub fn mirrored(created_at: i64, head: Option<&Head>) -> Option<&String> {
    head.filter(|head| head.restored.is_none() && created_at >= head.decided_at.as_second())
        .map(|head| &head.hash)
}

/// What a pod has read. `known` has the present sources, and the earlier answer for the pod.
#[must_use]
pub fn read(pod: &Pod, known: &PlainPods, head: Option<&Head>) -> Read {
    let health = &pod.health;
    let started_at = health
        .start
        .running_since
        .filter(|_| !health.is_backing_off);
    let earlier = known.reads.get(&pod.uid);
    let at_first = match earlier {
        Some(earlier) if started_at.is_some() && earlier.started_at == started_at => {
            return earlier.clone();
        }
        _ if known.follows_last_change(first_read_at(pod)) => Some(&known.present),
        Some(earlier) => earlier.hash.as_ref(),
        None => mirrored(health.created_at, head),
    };
    let has_restarted_on_other_content =
        known.follows_last_change(started_at) && at_first != Some(&known.present);
    Read {
        started_at,
        hash: at_first
            .filter(|_| !has_restarted_on_other_content)
            .cloned(),
    }
}
