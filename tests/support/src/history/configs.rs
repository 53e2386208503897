//! Checks the published Secrets (heads) and the files of pods.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{
    HealthState,
    names::{self, CANDIDATE_TYPE, HEAD_TYPE, REVISION_TYPE},
};

use super::{Entry, Event, Files, annotation, stored};
use crate::require;

/// A version of a head, a candidate or a log entry.
#[derive(Clone, Copy, Debug)]
struct Revision<'a> {
    config: &'a str,
    number: i64,
    hash: &'a str,
    term: Option<u64>,
}

fn revisions<'a>(history: &'a [Entry], type_: &'a str) -> impl Iterator<Item = Revision<'a>> {
    stored(history, "Secret")
        .filter(move |(secret, deleted)| !deleted && secret["type"] == type_)
        .filter_map(|(secret, _)| {
            Some(Revision {
                config: secret["metadata"]["labels"][names::LABEL_CONFIG].as_str()?,
                number: annotation(secret, names::REVISION)?.parse().ok()?,
                hash: annotation(secret, names::HASH)?,
                term: annotation(secret, names::FENCING_TOKEN).and_then(|term| term.parse().ok()),
            })
        })
}

fn files(history: &[Entry]) -> impl Iterator<Item = &Files> {
    history.iter().filter_map(|entry| match &entry.event {
        Event::Files(files) => Some(files),
        _ => None,
    })
}

/// Checks each version of a head against the one before.
fn successive(
    history: &[Entry],
    may_follow: fn(Revision<'_>, Revision<'_>) -> bool,
) -> Result<(), String> {
    let mut last = BTreeMap::new();
    for head in revisions(history, HEAD_TYPE) {
        if let Some(before) = last.insert(head.config, head) {
            require!(may_follow(before, head), "{before:?} and then {head:?}");
        }
    }
    Ok(())
}

pub fn revisions_rise(history: &[Entry]) -> Result<(), String> {
    successive(history, |before, after| before.number <= after.number)
}

/// A replaced leader never writes after its successor.
pub fn terms_rise(history: &[Entry]) -> Result<(), String> {
    successive(history, |before, after| before.term <= after.term)
}

/// A published number never stands for two contents.
pub fn one_content(history: &[Entry]) -> Result<(), String> {
    let mut hashes = BTreeMap::new();
    for one in revisions(history, HEAD_TYPE).chain(revisions(history, REVISION_TYPE)) {
        let first = *hashes.entry((one.config, one.number)).or_insert(one.hash);
        require!(first == one.hash, "{one:?} also had the hash {first}");
    }
    Ok(())
}

/// From its first files on, a pod has all files of a revision that was published or proposed.
pub fn whole_files(history: &[Entry]) -> Result<(), String> {
    let known: BTreeSet<_> = revisions(history, HEAD_TYPE)
        .chain(revisions(history, CANDIDATE_TYPE))
        .map(|one| (one.config, one.number, one.hash))
        .collect();
    let mut started = BTreeSet::new();
    for seen in files(history) {
        let directory = (&seen.pod, &seen.config);
        if let Some((number, hash)) = &seen.set {
            let is_known = known.contains(&(seen.config.as_str(), *number, hash.as_str()));
            require!(is_known, "no Secret had this content: {seen:?}");
            started.insert(directory);
        } else {
            require!(!started.contains(&directory), "incomplete: {seen:?}");
        }
    }
    Ok(())
}

/// The fallbacks that heads have ordered: the config, the revision left, and the older one.
fn fallbacks(history: &[Entry]) -> BTreeSet<(&str, i64, i64)> {
    let of_head = |secret| {
        let health = annotation(secret, names::HEALTH_STATE)?;
        let all = serde_json::from_str::<HealthState>(health)
            .ok()?
            .fallbacks?;
        let config = secret["metadata"]["labels"][names::LABEL_CONFIG].as_str()?;
        let older = all.pods.into_values();
        Some(older.map(move |older| (config, all.revision, older.revision)))
    };
    let secrets = stored(history, "Secret").map(|(secret, _)| secret);
    secrets.filter_map(of_head).flatten().collect()
}

/// A pod returns to an older revision only from a candidate, from one that a reload hook refuses,
/// or by a fallback.
pub fn files_forward(history: &[Entry]) -> Result<(), String> {
    let refused = stored(history, "ConfigReplica").filter_map(|(report, _)| {
        let report = &report["spec"];
        let message = report["message"].as_str().unwrap_or_default();
        // A pod whose hook refuses the old files too returns to the new ones, with an error.
        let has_failed =
            message.starts_with("rejected by a reload hook") || report["reloadError"].is_string();
        report["config"]
            .as_str()
            .zip(report["revision"].as_i64())
            .filter(|_| has_failed)
    });
    let refused: BTreeSet<_> = refused.collect();
    let applied = stored(history, "ConfigReplica").filter_map(|(report, _)| {
        let report = &report["spec"];
        let of = report["config"].as_str().zip(report["revision"].as_i64());
        of.zip(report["pod"].as_str())
            .filter(|_| report["state"] == "Applied")
    });
    let applied: BTreeSet<_> = applied.collect();
    let candidates: BTreeSet<_> = revisions(history, CANDIDATE_TYPE)
        .map(|one| (one.config, one.number))
        .chain(refused.iter().copied())
        .collect();
    let last_reports = stored(history, "ConfigReplica").filter_map(|(report, is_deleted)| {
        let report = &report["spec"];
        let of = report["config"].as_str().zip(report["pod"].as_str());
        of.zip(report["revision"].as_i64()).filter(|_| is_deleted)
    });
    let last_reports: BTreeMap<_, _> = last_reports.collect();
    let (mut highest, fallbacks) = (BTreeMap::new(), fallbacks(history));
    for seen in files(history) {
        let Some((number, _)) = seen.set else {
            continue;
        };
        let highest = highest.entry((&seen.pod, &seen.config)).or_insert(0);
        // A revision that a refused one has replaced during its hook has never been in force.
        let was_overtaken = refused.contains(&(seen.config.as_str(), *highest + 1))
            && !applied.contains(&((seen.config.as_str(), *highest), seen.pod.as_str()));
        // A pod that is deleted during its hook cannot report the refusal.
        let is_unreported =
            last_reports.get(&(seen.config.as_str(), seen.pod.as_str())) == Some(&number);
        let may_follow = number >= *highest
            || is_unreported
            || was_overtaken
            || fallbacks.contains(&(seen.config.as_str(), *highest, number));
        require!(may_follow, "after revision {highest}: {seen:?}");
        if !candidates.contains(&(seen.config.as_str(), number)) {
            *highest = number;
        }
    }
    Ok(())
}

pub fn pinned_pods_stay(history: &[Entry]) -> Result<(), String> {
    for seen in files(history) {
        if let (Some(pin), Some((number, _))) = (seen.pin, &seen.set) {
            require!(pin == *number, "{seen:?}");
        }
    }
    Ok(())
}

/// In the end, each pod has the published revision, or the one that it is pinned to.
pub fn pods_converge(history: &[Entry]) -> Result<(), String> {
    let heads: BTreeMap<_, _> = revisions(history, HEAD_TYPE)
        .map(|head| (head.config, (head.number, head.hash.to_owned())))
        .collect();
    let pods = history.iter().flat_map(|entry| match &entry.event {
        Event::Settled { pods } => pods.as_slice(),
        _ => &[],
    });
    for pod in pods {
        let own = files(history).filter(|seen| seen.pod == *pod);
        let last: BTreeMap<_, _> = own.map(|seen| (seen.config.as_str(), seen)).collect();
        require!(!last.is_empty(), "pod {pod} never had files");
        for (config, seen) in last {
            let head = heads.get(config);
            let is_pinned = seen.pin.is_some() && seen.set.is_some();
            let has_head = seen.set.as_ref() == head;
            require!(is_pinned || has_head, "{seen:?}, but the head is {head:?}");
        }
    }
    Ok(())
}
