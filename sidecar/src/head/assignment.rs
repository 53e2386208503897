//! Decides which files a pod has because of what was deployed with it: a new pod spec, a restart or
//! a Job, or because it replaces another pod during a trial. Pure.

use std::time::Duration;

use jiff::Timestamp;
use quorate_crds::{
    ActiveRollout, ContentRef, FurtherPods, RESTART_WAIT_SECONDS, RestartTrial, RolloutState,
    pod_id,
};

use crate::files::atomic_writer::FileSet;

/// How long a pod waits for the operator to choose its first files.
const WAIT_FOR_OPERATOR: Duration = Duration::from_secs(5);

/// How long it waits for the first pod of its restart.
const WAIT_FOR_FIRST_POD: Duration = Duration::from_secs(RESTART_WAIT_SECONDS);

/// For how many seconds after a rollback a Job may still be given the rejected change.
const JOB_AFTER_ROLLBACK: i64 = 120;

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
    /// None yet, because the operator is about to choose them. The pod waits this long in all.
    Undecided(Duration),
}

/// What a pod knows of itself.
#[derive(Clone, Copy, Debug)]
pub struct Identity<'a> {
    /// Its uid; empty if it does not report.
    pub uid: &'a str,
    /// The hash of its template.
    pub template: Option<&'a str>,
    /// The uid of its Job.
    pub job: Option<&'a str>,
    /// Its active files.
    pub active: Option<&'a FileSet>,
    /// How long it has waited for its first files.
    pub waited: Duration,
    /// Whether the operator has failed to confirm the canary step in time.
    pub is_unconfirmed: bool,
    /// The time by its clock.
    pub now: Timestamp,
}

impl Identity<'_> {
    /// The wait for its first files, unless it has files or has waited this long.
    fn wait(self, limit: Duration) -> Option<Assignment> {
        (self.active.is_none() && self.waited < limit).then_some(Assignment::Undecided(limit))
    }
}

/// The files of a Job's pod, unless those are the files of any other pod.
fn of_job(published: &ContentRef, state: &RolloutState, pod: Identity<'_>) -> Option<Assignment> {
    let job = state.health.jobs.get(pod.job?);
    let is_admitted = (state.health.turnover.as_ref()).is_some_and(|turnover| turnover.is_open());
    if is_admitted && job.is_none_or(|job| !job.gets_change) {
        return starting_on(canary(state), pod);
    }
    let Some(job) = job else {
        let was_just_rejected = (state.rolled_back.iter())
            .any(|rollback| pod.now.as_second() - rollback.at.as_second() < JOB_AFTER_ROLLBACK);
        let may_get_change = state.rollout.is_some() || was_just_rejected;
        return pod.wait(WAIT_FOR_OPERATOR).filter(|_| may_get_change);
    };
    if !job.gets_change || job.change == published.hash {
        return None;
    }
    // The candidate of a correction may not exist yet, and the pod keeps its files meanwhile.
    let is_usable = |candidate: &ContentRef| {
        candidate.hash == job.change || pod.active.is_some_and(|set| set.holds(candidate))
    };
    let candidate = job.candidate.clone().filter(is_usable);
    (candidate.map(Assignment::Candidate)).or_else(|| pod.wait(WAIT_FOR_OPERATOR))
}

/// The files of a pod whose restart has come with a change, unless those are the files of any other
/// pod. `canary` is the canary rollout that is going on.
fn of_restart(
    trial: &RestartTrial,
    canary: Option<&ActiveRollout>,
    pod: Identity<'_>,
) -> Option<Assignment> {
    if pod.is_unconfirmed {
        return None;
    }
    if !trial.admits(&pod_id(pod.uid)) {
        return match trial.further_pods {
            FurtherPods::Wait if trial.began.is_some() => pod.wait(WAIT_FOR_FIRST_POD),
            FurtherPods::Wait => pod.wait(WAIT_FOR_OPERATOR),
            FurtherPods::StartOnChange | FurtherPods::StartOnPublished => None,
        };
    }
    starting_on(canary.filter(|of| of.proposal.hash == trial.hash), pod)
}

/// The files of a pod of a known template, if it replaces a pod that has ended since the change.
fn of_replacement(state: &RolloutState, pod: Identity<'_>) -> Option<Assignment> {
    let (turnover, id) = (state.health.turnover.as_ref()?, pod_id(pod.uid));
    if turnover.is_open() && turnover.replacements.contains(&id) {
        return starting_on(canary(state), pod);
    }
    let is_awaited = turnover.is_undecided(&id) && !pod.is_unconfirmed;
    pod.wait(WAIT_FOR_OPERATOR).filter(|_| is_awaited)
}

/// The canary rollout that is going on.
fn canary(state: &RolloutState) -> Option<&ActiveRollout> {
    (state.rollout.as_ref()).filter(|active| active.mode.step().is_some())
}

/// The candidate for a pod that is to start on it, unless the pod has other files already. A
/// rollout that has yet to begin is awaited for a moment.
fn starting_on(canary: Option<&ActiveRollout>, pod: Identity<'_>) -> Option<Assignment> {
    if pod.is_unconfirmed {
        return None;
    }
    let Some(active) = canary else {
        return pod.wait(WAIT_FOR_OPERATOR);
    };
    let has_no_other_files = match pod.active {
        Some(set) => set.holds(&active.proposal),
        None => !active.paused,
    };
    has_no_other_files.then(|| Assignment::Candidate(active.proposal.clone()))
}

/// Decides on the files of a pod. `published` is the head's content.
#[must_use]
pub fn assignment(published: &ContentRef, state: &RolloutState, pod: Identity<'_>) -> Assignment {
    let by_list = || {
        let older = state.fallback(published.revision, pod.uid);
        older.map_or(Assignment::Published, Assignment::Older)
    };
    if pod.uid.is_empty() {
        return by_list();
    }
    let Some(template) = pod.template else {
        return of_job(published, state, pod).unwrap_or_else(by_list);
    };
    let wait = pod.wait(WAIT_FOR_OPERATOR);
    let mut releases = state.health.releases.values();
    let Some((release, spec)) = releases.find_map(|of| Some((of, of.spec_of(template)?))) else {
        return (wait.filter(|_| state.may_assign_other_files())).unwrap_or_else(by_list);
    };
    if release.is_probe(&pod_id(pod.uid)) {
        return Assignment::Published;
    }
    let canary = canary(state);
    let deploy = (release.deploy.as_ref()).filter(|deploy| deploy.template == template);
    let restart = deploy.and_then(|deploy| deploy.restart.as_ref());
    if let Some(trial) = restart.filter(|trial| !trial.has_ended && trial.hash != published.hash)
        && let Some(files) = of_restart(trial, canary, pod)
    {
        return files;
    }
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
            _ if let Some(wait) = wait => return wait,
            _ => {}
        }
    }
    match (&spec.needs, held) {
        (Some(candidate), _) => Assignment::Candidate(candidate.clone()),
        (None, Some(revision)) => Assignment::Older(revision),
        (None, None) => of_replacement(state, pod).unwrap_or_else(by_list),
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
            job: None,
            active: set.as_ref(),
            waited: if may_wait {
                Duration::ZERO
            } else {
                WAIT_FOR_OPERATOR
            },
            is_unconfirmed: false,
            now: Timestamp::UNIX_EPOCH,
        };
        assignment(&content(4), &state, pod)
    }

    #[test]
    fn only_the_first_pod_of_a_restart_starts_on_its_change() {
        let (rest, step) = (json!({}), canary(5));
        let at = "2026-01-01T00:00:00Z";
        let restart = |first: &str, further: &str| {
            json!({"current": {"templates": ["t"]}, "deploy": {"template": "t", "since": at,
                "restart": {"hash": "h5", "furtherPods": further, "began": at,
                    "firstPod": {"id": pod_id(first), "chosenAt": at}}}})
        };
        let (first, further) = (restart("p", "Wait"), restart("q", "Wait"));
        let (passed, told) = (
            restart("q", "StartOnChange"),
            restart("q", "StartOnPublished"),
        );
        let mut failed = first.clone();
        failed["deploy"]["restart"]["hasEnded"] = json!(true);
        let mut older = passed.clone();
        older["deploy"]["template"] = json!("newer");
        #[rustfmt::skip]
        let cases = [
            ("the first pod", of(&step, &first, None, true), Candidate(content(5))),
            ("it keeps the change", of(&step, &first, Some(5), true), Candidate(content(5))),
            ("before the candidate", of(&rest, &first, None, true), Undecided(WAIT_FOR_OPERATOR)),
            ("a further pod", of(&step, &further, None, false), Undecided(WAIT_FOR_FIRST_POD)),
            ("it has files", of(&step, &further, Some(4), true), Published),
            ("after the first step", of(&step, &passed, None, false), Candidate(content(5))),
            ("it has older files", of(&step, &passed, Some(4), true), Published),
            ("it cannot wait, and reloads", of(&step, &told, None, true), Published),
            ("the change has failed", of(&rest, &failed, Some(5), true), Published),
            ("a pod of the older template", of(&step, &older, None, true), Published),
        ];
        for (case, found, expected) in cases {
            assert_eq!(found, expected, "{case}");
        }
    }

    #[test]
    fn a_job_has_the_files_that_its_record_names() {
        let of_job = |state: &Value, jobs: Value| {
            let mut state: RolloutState = from_value(state.clone()).unwrap();
            state.health = from_value(json!({"jobs": jobs})).unwrap();
            let pod = Identity {
                uid: "p",
                template: None,
                job: Some("j"),
                active: None,
                waited: Duration::ZERO,
                is_unconfirmed: false,
                now: "2026-01-01T00:10:00Z".parse().unwrap(),
            };
            assignment(&content(4), &state, pod)
        };
        let record = |change: i64, gets_change: bool| {
            json!({"j": {"name": "migrate", "spec": "", "since": "2026-01-01T00:00:00Z",
                "change": format!("h{change}"), "published": "h3", "getsChange": gets_change,
                "candidate": content(change), "run": "Awaited"}})
        };
        let rejected =
            |at| json!({"rolledBack": {"revision": 5, "hash": "h5", "reason": "", "at": at}});
        let (lately, long_ago) = (
            rejected("2026-01-01T00:09:00Z"),
            rejected("2026-01-01T00:00:00Z"),
        );
        let waits = Undecided(WAIT_FOR_OPERATOR);
        #[rustfmt::skip]
        let cases = [
            ("at rest", of_job(&json!({}), json!({})), Published),
            ("unlisted in a trial", of_job(&canary(5), json!({})), waits.clone()),
            ("just after a rollback", of_job(&lately, json!({})), waits),
            ("long after it", of_job(&long_ago, json!({})), Published),
            ("the first Job", of_job(&canary(5), record(5, true)), Candidate(content(5))),
            ("others have rejected it", of_job(&lately, record(5, true)), Candidate(content(5))),
            ("a later Job", of_job(&canary(5), record(5, false)), Published),
            ("it is published", of_job(&json!({}), record(4, true)), Published),
        ];
        for (case, found, expected) in cases {
            assert_eq!(found, expected, "{case}");
        }
    }

    #[test]
    fn a_replacement_and_every_job_start_on_the_change_under_the_default_steps() {
        let files = |(stage, list): (&str, &str), job: Option<&str>, active: Option<i64>| {
            let mut state: RolloutState = from_value(canary(5)).unwrap();
            state.health = from_value(json!({
                "releases": {"web": {"current": {"templates": ["t"]}}},
                "turnover": {"stage": stage, "since": "2026-01-01T00:00:00Z", list: [pod_id("p")]},
            }))
            .unwrap();
            let set = active.map(|revision| FileSet {
                revision,
                hash: format!("h{revision}"),
                candidate: Some(format!("c{revision}")),
                files: Vec::new(),
            });
            let pod = Identity {
                uid: "p",
                template: job.is_none().then_some("t"),
                job,
                active: set.as_ref(),
                waited: Duration::ZERO,
                is_unconfirmed: false,
                now: Timestamp::UNIX_EPOCH,
            };
            assignment(&content(4), &state, pod)
        };
        let (replaces, unlisted) = (("Open", "replacements"), ("Open", "others"));
        let waits = Undecided(WAIT_FOR_OPERATOR);
        #[rustfmt::skip]
        let cases = [
            ("a replacement", files(replaces, None, None), Candidate(content(5))),
            ("it keeps the change", files(replaces, None, Some(5)), Candidate(content(5))),
            ("it has older files", files(replaces, None, Some(4)), Published),
            ("a scale-up", files(("Open", "additions"), None, None), Published),
            ("undecided", files(unlisted, None, None), waits.clone()),
            ("in a pause", files(("Withheld", "replacements"), None, None), Published),
            ("a Job", files(unlisted, Some("j"), None), Candidate(content(5))),
            ("a Job that runs", files(unlisted, Some("j"), Some(4)), Published),
            ("a Job in a pause", files(("Withheld", "others"), Some("j"), None), waits),
        ];
        for (case, found, expected) in cases {
            assert_eq!(found, expected, "{case}");
        }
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
            ("unlisted, in a rollout", of(&step, &unlisted, None, true), Undecided(WAIT_FOR_OPERATOR)),
            ("it has waited enough", of(&step, &unlisted, None, false), Published),
            ("it has files", of(&step, &unlisted, Some(4), true), Published),
            ("an ordinary start", of(&step, &listed, None, true), Published),
            ("a new pod", of(&step, &new, None, true), Candidate(content(5))),
            ("before the candidate", of(&rest, &new, None, true), Undecided(WAIT_FOR_OPERATOR)),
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
