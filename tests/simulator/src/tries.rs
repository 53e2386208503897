//! Measures what rollbacks and further tries have cost a simulation.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_crds::head::Head;
use quorate_sim_kernel::now;
use quorate_testing::history::meta;

use crate::{checks::values, trace::Trace};

/// The qualities with which an application works.
const HARMLESS: [&str; 4] = ["good", "fine", "blip", "slow"];

/// The name of the time that pods have spent on harmful content.
pub const ON_BAD_CONTENT: &str = "pod-seconds on bad content";
const TRIES: &str = "further tries";
const ARRIVALS: &str = "good changes that arrived";
const WAITS: &str = "seconds until good changes arrived";

/// Whether a count of the summary is one of the [`figures`].
pub fn is_figure(name: &str) -> bool {
    name.starts_with(TRIES) || [ON_BAD_CONTENT, ARRIVALS, WAITS].contains(&name)
}

/// The figures, under the names that the summary gives them.
pub fn figures(trace: &Trace) -> Vec<(String, u64)> {
    let mut all: Vec<_> = reasons(trace)
        .map(|reason| (format!("{TRIES}: {reason}"), 1))
        .collect();
    let on_bad_files = time_on_bad_files(trace).as_secs();
    all.push((ON_BAD_CONTENT.into(), on_bad_files));
    for time in arrivals(trace) {
        all.push((ARRIVALS.into(), 1));
        all.push((WAITS.into(), time.as_secs()));
    }
    all
}

/// The reason of each try that a status has shown.
fn reasons(trace: &Trace) -> impl Iterator<Item = &str> {
    let shown = trace.of("DistributedConfig").filter_map(|write| {
        let last = &write.after["status"]["returned"];
        let (time, reason) = (last["time"].as_str()?, last["reason"].as_str()?);
        Some((write.name(), time, reason))
    });
    let distinct: BTreeSet<_> = shown.collect();
    distinct.into_iter().map(|(_, _, reason)| reason)
}

/// Whether content is harmful; `None` if it has no quality.
fn is_bad(head: &Head) -> Option<bool> {
    let mut files = head.bundle.files.iter();
    let quality = match files.find(|(path, _)| path.ends_with("/quality")) {
        Some((_, copied)) => String::from_utf8_lossy(&copied.bytes).into_owned(),
        None => values(head)["quality"].as_str()?.to_owned(),
    };
    Some(is_harmful(&quality))
}

/// The time for which pods with a sidecar have had harmful files. The kubelet of protected
/// workloads counts that of its pods.
fn time_on_bad_files(trace: &Trace) -> Duration {
    let contents = trace.writes.iter().filter_map(|of| of.content.as_ref());
    let distinct: BTreeMap<_, _> = contents.map(|head| (&head.hash, head)).collect();
    let is_bad_hash = |hash| distinct.get(hash).and_then(|head| is_bad(head)) == Some(true);
    let mut switches = BTreeMap::<&str, Vec<(Duration, bool)>>::new();
    for (at, files) in trace.files() {
        let has_bad_files = files
            .set
            .as_ref()
            .is_some_and(|(_, hash)| is_bad_hash(hash));
        let own = switches.entry(&files.pod).or_default();
        own.push((at, has_bad_files));
    }
    let mut sum = Duration::ZERO;
    for (pod, own) in switches {
        let mut deletions = trace.of("Pod").filter(|write| write.after.is_null());
        let deletion = deletions.rfind(|write| meta(&write.before, "name") == pod);
        let end = deletion.map_or(now(), |write| write.at);
        let ends = own.iter().skip(1).map(|(at, _)| *at).chain([end]);
        let spans = own.iter().zip(ends).filter(|((_, is_bad), _)| *is_bad);
        let lengths = spans.map(|((at, _), end)| end.saturating_sub(*at));
        sum += lengths.sum::<Duration>();
    }
    sum
}

/// For each good change, the time from its first candidate or revision to its last publication.
fn arrivals(trace: &Trace) -> Vec<Duration> {
    let mut times = BTreeMap::<&String, (Duration, Option<Duration>)>::new();
    let mut published = 0;
    for (at, head) in trace.heads() {
        if let Some(active) = &head.rollout_state.rollout {
            times.entry(&active.proposal.hash).or_insert((at, None));
        }
        let is_change = head.previous_hash.is_some() && head.restored.is_none();
        if head.revision != published && is_change && is_bad(head) == Some(false) {
            times.entry(&head.hash).or_insert((at, None)).1 = Some(at);
        }
        published = head.revision;
    }
    let waits = times.into_values();
    waits
        .filter_map(|(first, last)| Some(last?.saturating_sub(first)))
        .collect()
}

/// Whether an application fails with this quality.
pub fn is_harmful(quality: &str) -> bool {
    !HARMLESS.contains(&quality)
}
