//! Says which files the pods of a config have, and what those pods are doing.

use quorate_crds::{PodGroup, PodVersion, Refuser, ReplicaState, Witness, WorkloadState as State};

use super::{About, Facts, Reading};
use crate::{
    decide::facts::{RolloutInputs, words::name_list},
    observed::{Part, Pod, ReplicaReport},
    status::account::pods::{describe, grouped},
};

/// A pod that gets the config's files.
struct Reader<'a> {
    pod: &'a Pod,
    report: Option<&'a ReplicaReport>,
    /// The hash of the files that it has, if that is known.
    hash: Option<&'a String>,
}

/// All such pods.
pub(super) struct Readers<'a> {
    facts: &'a Facts<'a>,
    all: Vec<Reader<'a>>,
    /// The pods of `spec.selector` that show no sign of reading the config.
    strangers: Vec<Reader<'a>>,
}

impl<'a> Readers<'a> {
    pub fn of(facts: &'a Facts<'a>) -> Self {
        let inputs = facts.inputs;
        let following = inputs.pods.staying_followers().map(|pod| {
            let report = inputs.replicas.get(&pod.uid);
            let revision = match report {
                Some(report) => report.reload.revision.or(report.running_revision),
                None => inputs.notified_revisions.get(&pod.uid).copied(),
            };
            let hash = revision.and_then(|revision| hash_of(facts, revision));
            Reader { pod, report, hash }
        });
        let (mut all, strangers): (Vec<_>, _) = following.partition(|reader| {
            reader.report.is_some() || reader.hash.is_some() || reader.pod.health.has_sidecar
        });
        all.extend(inputs.pods.staying_fixed().map(|row| Reader {
            pod: &row.pod,
            report: None,
            hash: row.hash(),
        }));
        Self {
            facts,
            all,
            strangers,
        }
    }

    pub const fn len(&self) -> usize {
        self.all.len()
    }

    pub fn ready(&self) -> usize {
        self.all.iter().filter(|reader| reader.pod.ready).count()
    }

    fn published(&self) -> Option<&String> {
        Some(&self.facts.head()?.hash)
    }

    /// The pods that do not run the published files. A pod that has yet to start is not behind, nor
    /// is a pod that keeps its files until a release replaces it.
    fn behind(&self) -> impl Iterator<Item = &Reader<'a>> {
        let is_excused = |pod: &Pod| {
            let is_held =
                (self.facts.head()).is_some_and(|head| head.rollout_state.holds(&pod.uid));
            pod.part == Part::Replaced || is_held && pod.part != Part::Unsuited
        };
        let expected = self
            .all
            .iter()
            .filter(move |reader| !is_excused(reader.pod));
        expected.filter(|reader| {
            let has_started = reader.report.is_some() || reader.hash.is_some();
            has_started && reader.hash != self.published()
                || (reader.report).is_some_and(|report| report.reload.revision.is_some())
        })
    }

    pub fn are_up_to_date(&self) -> bool {
        self.behind().next().is_none()
    }

    /// The first pod with a sidecar that does not run the published files.
    pub fn first_behind(&self) -> Option<&Pod> {
        let behind = self.behind().filter(|reader| reader.report.is_some());
        behind.map(|reader| reader.pod).min_by_key(|pod| &pod.name)
    }

    /// Whether a pod has the new pod spec of a release that is not over.
    fn is_of_release(&self, pod: &Pod) -> bool {
        let (Some(head), Some(template)) = (self.facts.head(), &pod.health.template) else {
            return false;
        };
        let Some(release) = head.rollout_state.health.releases.get(&template.workload) else {
            return false;
        };
        let is_open = release.since.is_some() || matches!(pod.part, Part::New | Part::Unsuited);
        is_open && release.current.has(&template.hash)
    }

    /// The first pod that will not get the published files by itself, with its reason.
    pub fn first_stuck(&self) -> Option<(&Pod, String)> {
        let published = self.facts.snapshot.published();
        self.behind().find_map(|reader| {
            let report = reader.report.filter(|report| match report.state {
                ReplicaState::Rejected => report.revision == published,
                state => matches!(state, ReplicaState::Stale | ReplicaState::Orphaned),
            })?;
            Some((
                reader.pod,
                format!(
                    "{} lacks them: {}",
                    reader.pod.name,
                    report.message.as_ref()?
                ),
            ))
        })
    }

    /// The pod to look at first. Pods are ordered by name, so that the status keeps naming the same
    /// pod while several pods crash in turn.
    pub fn most_troubled(&self) -> Option<&Pod> {
        let pods = self
            .all
            .iter()
            .chain(&self.strangers)
            .map(|reader| reader.pod);
        let troubled = pods.filter(|pod| !pod.ready || pod.health.crashes() > 0);
        troubled.min_by_key(|pod| (pod.health.crashes() == 0, &pod.name))
    }

    /// Names the pods that wait because `spec.access` leaves them out.
    pub fn without_access(&self) -> Option<String> {
        let pods = self.facts.inputs.pods.without_access();
        let (first, wait) = pods.first()?;
        let names = name_list(pods.iter().map(|(name, _)| *name));
        Some(match &wait.remedy {
            Some(remedy) => {
                format!("pods wait for their first files: {names}; for {first}, {remedy}")
            }
            None => format!("pods have got access, and start within a minute: {names}"),
        })
    }

    pub fn strangers(&self) -> Option<String> {
        let names = name_list(self.strangers.iter().map(|reader| reader.pod.name.as_str()));
        (!names.is_empty() && self.facts.config.spec.outputs.is_empty()).then(|| {
            format!("these pods of spec.selector do not report which files they have: {names}")
        })
    }

    /// The hash of the change that the state is about.
    fn subject(&self, reading: &Reading) -> Option<&String> {
        let facts = self.facts;
        match (reading.about, facts.snapshot.active_rollout()) {
            (About::Lacking, _) => facts.written.hash(),
            (About::Rejected, _) => Some(&facts.rollback()?.hash),
            (About::Tried, Some(active)) => Some(&active.proposal.hash),
            (About::Tried | About::Current | About::Pods, _) => self.published(),
        }
    }

    pub fn groups(&self, reading: &Reading) -> Vec<PodGroup> {
        let subject = self.subject(reading);
        let mut groups = grouped(self.all.iter().map(|reader| {
            let has_it = subject.is_some() && reader.hash == subject;
            let is_of_release = self.is_of_release(reader.pod);
            let version = if has_it || is_of_release {
                PodVersion::New
            } else {
                PodVersion::Old
            };
            let lacks_files = is_of_release && !has_it && reader.hash.is_some();
            let answer = (reader.report.and_then(|report| answer(report, subject)))
                .or(lacks_files.then_some("has the earlier files"));
            let answer = answer.map(|answer| format!(", {answer}"));
            (
                reader.pod,
                version,
                describe(reader.pod) + &answer.unwrap_or_default(),
            )
        }));
        // With the names of pods in the status, each replaced pod would cost a write of the status.
        // So the names are left out when all pods are ready and alike.
        if let [only] = groups.as_mut_slice()
            && only.ready
        {
            only.names = Vec::new();
        }
        groups
    }

    /// Counts the pods: `3 of 3 pods have the last good files`.
    pub fn serving(&self, reading: &Reading) -> String {
        let (hash, files) = match (reading.about, reading.state) {
            _ if self.published().is_none() => return "pods that read it cannot start".to_owned(),
            _ if self.all.is_empty()
                && !self.facts.users.is_empty()
                && !self.facts.config.spec.selects_pods() =>
            {
                return "only other configs read it".to_owned();
            }
            _ if self.all.is_empty() => {
                return "no pod reports that it reads this config".to_owned();
            }
            (About::Rejected, _) => (self.published(), "the last good files"),
            (About::Lacking, _) => (self.published(), "the earlier files"),
            (About::Tried, _) | (About::Current, State::Failing) => {
                (self.subject(reading), "the new files")
            }
            (About::Current | About::Pods, _) => (self.published(), "the current files"),
        };
        let having = self.all.iter().filter(|reader| reader.hash == hash).count();
        let amount = match (having, self.len()) {
            (0, _) => "no pod has".to_owned(),
            (1, 1) => "1 pod has".to_owned(),
            (1, all) => format!("1 of {all} pods has"),
            (having, all) => format!("{having} of {all} pods have"),
        };
        match self.len() - self.ready() {
            0 => format!("{amount} {files}"),
            1 => format!("{amount} {files}, and 1 is not ready"),
            unready => format!("{amount} {files}, and {unready} are not ready"),
        }
    }
}

fn hash_of<'a>(facts: &'a Facts<'a>, revision: i64) -> Option<&'a String> {
    let proposal = facts
        .snapshot
        .active_rollout()
        .map(|active| &active.proposal);
    let known = [
        facts.head().map(|head| (head.revision, &head.hash)),
        proposal.map(|proposal| (proposal.revision, &proposal.hash)),
        facts.rollback().map(|last| (last.revision, &last.hash)),
        facts
            .snapshot
            .log
            .get(&revision)
            .map(|entry| (revision, &entry.hash)),
    ];
    Some(
        known
            .into_iter()
            .flatten()
            .find(|(number, _)| *number == revision)?
            .1,
    )
}

/// What a sidecar says of the change with this hash, unless it simply has it or lacks it.
fn answer(report: &ReplicaReport, subject: Option<&String>) -> Option<&'static str> {
    Some(match report.state {
        _ if report.reload.error.is_some() => "fails to reload",
        _ if report.reload.revision.is_some() => "is reloading",
        ReplicaState::Stale | ReplicaState::Orphaned => "cannot confirm or update its files",
        _ if report.hash.as_ref() != subject => return None,
        ReplicaState::Rejected => "has rejected the change",
        ReplicaState::Staged => "has accepted the change",
        ReplicaState::Applied | ReplicaState::Unknown => return None,
    })
}

/// The pod whose log says most about the failure of a revision.
pub(super) fn witness(revision: i64, inputs: &RolloutInputs) -> Option<Box<Witness>> {
    // The operator has kept the lines that matter, which the end of a log would hide.
    if inputs.logs.culprit(revision).is_some() {
        return None;
    }
    let involved = inputs.reporting().filter_map(|(pod, report)| {
        let rejects = report.state == ReplicaState::Rejected && report.revision == Some(revision);
        let refused_by = rejects.then(|| report.reload.refused_by.unwrap_or(Refuser::Check));
        (rejects || report.has_files_of(revision)).then_some((pod, refused_by))
    });
    let (pod, refused_by) = involved.min_by_key(|(pod, refused_by)| {
        (
            refused_by.is_none(),
            pod.health.crashes() == 0,
            pod.ready,
            &pod.name,
        )
    })?;
    Some(Box::new(Witness {
        pod: pod.name.clone(),
        refused_by,
    }))
}
