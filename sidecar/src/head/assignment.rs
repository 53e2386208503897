//! Decides which files a pod has because of its pod spec, while a release replaces another. Pure.

use quorate_crds::{ContentRef, RolloutState, pod_id};

use crate::files::atomic_writer::FileSet;

/// The files that a pod has unless a canary step chooses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Assignment {
    /// The published ones.
    Published,
    /// Those of this revision of the history.
    Older(i64),
    /// Those that it has now.
    Kept(ContentRef),
    /// Those of this candidate.
    Candidate(ContentRef),
    /// None yet, because the operator is about to choose them.
    Undecided,
}

/// What a pod knows of itself.
#[derive(Clone, Copy, Debug)]
pub struct Identity<'a> {
    /// Its uid; empty if it does not report.
    pub uid: &'a str,
    /// The hash of its template.
    pub template: Option<&'a str>,
    /// Its active files.
    pub active: Option<&'a FileSet>,
    /// Whether it may still wait for its first files.
    pub may_wait: bool,
}

/// Decides on the files of a pod. `published` is the head's content.
#[must_use]
pub fn assignment(published: &ContentRef, state: &RolloutState, pod: Identity<'_>) -> Assignment {
    let by_list = || {
        let older = state.fallback(published.revision, pod.uid);
        older.map_or(Assignment::Published, Assignment::Older)
    };
    let Some(template) = pod.template.filter(|_| !pod.uid.is_empty()) else {
        return by_list();
    };
    let can_wait = pod.active.is_none() && pod.may_wait;
    let mut releases = state.health.releases.values();
    let Some((release, spec)) = releases.find_map(|of| Some((of, of.spec_of(template)?))) else {
        if can_wait && state.may_assign_other_files() {
            return Assignment::Undecided;
        }
        return by_list();
    };
    if release.is_probe(&pod_id(pod.uid)) {
        return Assignment::Published;
    }
    let canary = (state.rollout.as_ref()).filter(|active| active.mode.step().is_some());
    let held = spec.hold.map(|hold| hold.revision);
    let is_kept = |set: &&FileSet| spec.keeps.contains(&set.revision) || held == Some(set.revision);
    if let Some(set) = pod.active.filter(is_kept) {
        return match canary {
            Some(active) if set.holds(&active.proposal) => {
                Assignment::Candidate(active.proposal.clone())
            }
            _ => Assignment::Kept(ContentRef {
                uid: set.candidate.clone().unwrap_or_default(),
                revision: set.revision,
                hash: set.hash.clone(),
            }),
        };
    }
    if let Some(hash) = &spec.starts_on
        && pod.active.is_none()
        && *hash != published.hash
    {
        match canary {
            Some(active) if active.proposal.hash == *hash && !active.paused => {
                return Assignment::Candidate(active.proposal.clone());
            }
            _ if can_wait => return Assignment::Undecided,
            _ => {}
        }
    }
    match (&spec.needs, held) {
        (Some(candidate), _) => Assignment::Candidate(candidate.clone()),
        (None, Some(revision)) => Assignment::Older(revision),
        (None, None) => by_list(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::{Assignment::*, *};

    fn content(revision: i64) -> ContentRef {
        ContentRef {
            uid: format!("c{revision}"),
            revision,
            hash: format!("h{revision}"),
        }
    }

    fn canary(revision: i64) -> Value {
        json!({"rollout": {"proposal": content(revision), "mode": "canaryPods", "step": 0,
            "pods": [], "plan": "", "since": "2026-01-01T00:00:00Z"}})
    }

    /// The files of pod `p` of the template `t`, which has the revision `active`. Revision 4 is
    /// published.
    fn of(state: &Value, release: &Value, active: Option<i64>, may_wait: bool) -> Assignment {
        let mut state: RolloutState = from_value(state.clone()).unwrap();
        state.health = from_value(json!({"releases": {"web": release}})).unwrap();
        let set = active.map(|revision| FileSet {
            revision,
            hash: format!("h{revision}"),
            candidate: Some(format!("c{revision}")),
            files: Vec::new(),
        });
        let pod = Identity {
            uid: "p",
            template: Some("t"),
            active: set.as_ref(),
            may_wait,
        };
        assignment(&content(4), &state, pod)
    }

    #[test]
    fn a_pod_has_the_files_of_its_pod_spec() {
        let (rest, step, next) = (json!({}), canary(5), canary(6));
        let mut paused = canary(5);
        paused["rollout"]["paused"] = json!(true);
        let unlisted = json!({"current": {"templates": ["other"]}});
        let listed = json!({"current": {"templates": ["t"]}});
        let new = json!({"current": {"templates": ["t"], "startsOn": "h5", "keeps": [5]}});
        let mut probe = new.clone();
        probe["content"] =
            json!({"hash": "h5", "stage": "Probing", "after": 4, "probes": [pod_id("p")]});
        let stranded = json!({"current": {"templates": ["t"], "needs": content(5)}});
        let held = json!({"predecessors": [
            {"templates": ["t"], "hold": {"revision": 3, "secretsOf": 3}}]});
        #[rustfmt::skip]
        let cases = [
            ("unlisted, at rest", of(&rest, &unlisted, None, true), Published),
            ("unlisted, in a rollout", of(&step, &unlisted, None, true), Undecided),
            ("it has waited enough", of(&step, &unlisted, None, false), Published),
            ("it has files", of(&step, &unlisted, Some(4), true), Published),
            ("an ordinary start", of(&step, &listed, None, true), Published),
            ("a new pod", of(&step, &new, None, true), Candidate(content(5))),
            ("before the candidate", of(&rest, &new, None, true), Undecided),
            ("in a pause", of(&paused, &new, None, false), Published),
            ("beside other content", of(&next, &new, None, false), Published),
            ("it has the published files", of(&step, &new, Some(4), true), Published),
            ("it has the candidate", of(&step, &new, Some(5), true), Candidate(content(5))),
            ("after the candidate", of(&rest, &new, Some(5), true), Kept(content(5))),
            ("beside its successor", of(&next, &new, Some(5), true), Kept(content(5))),
            ("an ordinary canary pod", of(&rest, &listed, Some(5), true), Published),
            ("it tries the old files", of(&rest, &probe, Some(5), true), Published),
            ("it has failed on them", of(&rest, &stranded, Some(4), true), Candidate(content(5))),
            ("a predecessor", of(&rest, &held, Some(3), true), Kept(content(3))),
            ("one that starts", of(&rest, &held, None, true), Older(3)),
            ("one that has failed", of(&rest, &held, Some(4), true), Older(3)),
        ];
        for (case, found, expected) in cases {
            assert_eq!(found, expected, "{case}");
        }
    }
}
