//! The table of a config's pods, with one row for each.
//!
//! A row says what its pod runs, and which [`Part`] it plays. Rules get their pods from the methods
//! of the table, which select by the [`Rights`](crate::observed::Rights) of those parts.

use quorate_crds::head::Head;

use crate::observed::{
    ObservedWorkload, Part, Pod, TemplateVersion,
    health::PodTemplate,
    jobs::{Job, JobPod},
};

/// What a pod runs.
#[derive(Clone, Debug)]
pub enum Runs {
    /// The files that its report names, or that it mounts. They follow the published Secret.
    Files,
    /// Content that was fixed when it was created, by an annotation that names a revision or by the
    /// copies of a protected workload.
    Fixed(FixedContent),
    /// Nothing any more.
    Ended {
        /// The revision that it had.
        revision: i64,
        /// Since when it had that, in Unix seconds.
        since: i64,
    },
    /// No files that a trial could judge.
    Nothing,
}

/// The content of a pod that gets a revision only by its replacement.
#[derive(Clone, Debug)]
pub struct FixedContent {
    /// Its hash, if that is known.
    pub hash: Option<String>,
    /// Whether the pod has the present template of the protected workload. Always true for a pod
    /// whose annotation names a revision.
    pub is_current: bool,
    /// The same for the pod spec alone.
    pub has_current_code: bool,
}

/// How a pod waits for its first files, which `spec.access` denies it or has denied it.
#[derive(Clone, Debug)]
pub struct AccessWait {
    /// What to do, unless it has just got its access.
    pub remedy: Option<String>,
    /// Whether it has waited for so long that it cannot have a Role of its own.
    pub is_overdue: bool,
}

/// One pod.
#[derive(Clone, Debug)]
pub struct PodRow {
    /// The pod with its part. Of one that no list has shown, only the uid and the name are known.
    pub pod: Pod,
    /// What it runs.
    pub runs: Runs,
    /// Its template, while its sidecar has yet to get the files that it is going to follow.
    pub starts_from: Option<PodTemplate>,
    /// What it does as the pod of a Job, while it starts or a change concerns it.
    pub job: Option<JobPod>,
    /// Its wait for the right to read the config.
    pub access: Option<AccessWait>,
}

impl PodRow {
    /// The row of a pod that runs this.
    #[must_use]
    pub const fn new(pod: Pod, runs: Runs) -> Self {
        Self {
            pod,
            runs,
            starts_from: None,
            job: None,
            access: None,
        }
    }

    const fn content(&self) -> Option<&FixedContent> {
        match &self.runs {
            Runs::Fixed(content) => Some(content),
            Runs::Files | Runs::Ended { .. } | Runs::Nothing => None,
        }
    }

    /// The hash of its fixed content, if that is known.
    #[must_use]
    pub fn hash(&self) -> Option<&String> {
        self.content()?.hash.as_ref()
    }

    /// Whether it has fixed content, and the present template of its workload.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.content().is_some_and(|content| content.is_current)
    }

    /// The same for the pod spec alone.
    #[must_use]
    pub fn has_current_code(&self) -> bool {
        self.content()
            .is_some_and(|content| content.has_current_code)
    }

    /// Whether its fixed content is that of this revision, with the present pod spec.
    #[must_use]
    pub fn has(&self, head: &Head) -> bool {
        self.has_current_code() && self.hash() == Some(&head.hash)
    }

    /// The version of a protected workload that the pod was made from.
    #[must_use]
    pub fn version<'a>(&self, workload: &'a ObservedWorkload) -> Option<&'a TemplateVersion> {
        workload.version_of(self.pod.health.origin.as_ref()?)
    }

    /// Whether the pod uses its sources, because the API server refused it with copies.
    #[must_use]
    pub fn was_refused(&self) -> bool {
        let origin = self.pod.health.origin.as_ref();
        origin.is_some_and(|origin| origin.was_refused)
    }

    /// Whether the pod uses copies of its sources.
    #[must_use]
    pub fn has_copies(&self) -> bool {
        let origin = self.pod.health.origin.as_ref();
        origin.is_some_and(|origin| origin.copies.is_some())
    }
}

/// All pods that concern a config. Unless a method says otherwise, its pods include those that are
/// being deleted.
#[derive(Clone, Debug, Default)]
pub struct PodTable {
    /// The rows.
    pub rows: Vec<PodRow>,
    /// The Jobs that read the config, while none has succeeded with its published change.
    pub whole_jobs: Vec<Job>,
}

impl FromIterator<Pod> for PodTable {
    /// The table of pods that follow the published Secret.
    fn from_iter<T: IntoIterator<Item = Pod>>(pods: T) -> Self {
        let rows = pods.into_iter().map(|pod| PodRow::new(pod, Runs::Files));
        Self {
            rows: rows.collect(),
            whole_jobs: Vec::new(),
        }
    }
}

impl PodTable {
    /// The row of a pod, which is added if no list has shown the pod.
    pub fn row_of(&mut self, uid: &str, name: &str) -> &mut PodRow {
        let known = self.rows.iter().position(|row| row.pod.uid == uid);
        let index = known.unwrap_or(self.rows.len());
        if known.is_none() {
            let pod = Pod {
                uid: uid.to_owned(),
                name: name.to_owned(),
                ..Pod::default()
            };
            self.rows.push(PodRow::new(pod, Runs::Nothing));
        }
        &mut self.rows[index]
    }

    fn with_files(&self) -> impl Iterator<Item = &Pod> {
        let rows = self.rows.iter();
        rows.filter(|row| matches!(row.runs, Runs::Files))
            .map(|row| &row.pod)
    }

    /// The pods that take part, whatever they run.
    pub fn taking_part(&self) -> impl Iterator<Item = &Pod> {
        self.followers().chain(self.fixed().map(|row| &row.pod))
    }

    /// The same pods, for a change of what is known of their health.
    pub fn taking_part_mut(&mut self) -> impl Iterator<Item = &mut Pod> {
        let rows = self.rows.iter_mut();
        rows.filter(|row| matches!(row.runs, Runs::Files | Runs::Fixed(_)))
            .map(|row| &mut row.pod)
            .filter(|pod| pod.rights().takes_part)
    }

    /// The pods that take part, and follow the published Secret: those that match the selector, or
    /// without a selector those that report.
    pub fn followers(&self) -> impl Iterator<Item = &Pod> {
        self.with_files().filter(|pod| pod.rights().takes_part)
    }

    /// The followers that are not being deleted.
    pub fn staying_followers(&self) -> impl Iterator<Item = &Pod> {
        self.followers().filter(|pod| !pod.terminating)
    }

    /// Whether there is any follower.
    #[must_use]
    pub fn has_followers(&self) -> bool {
        self.followers().next().is_some()
    }

    /// The pods that would be followers if their nodes answered.
    pub fn away(&self) -> impl Iterator<Item = &Pod> {
        self.with_files().filter(|pod| {
            let rights = pod.rights();
            rights.is_enrolled && !rights.takes_part
        })
    }

    /// The followers, and then the pods that are away.
    pub fn enrolled(&self) -> impl Iterator<Item = &Pod> {
        self.followers().chain(self.away())
    }

    /// The pods that take part, and have fixed content.
    pub fn fixed(&self) -> impl Iterator<Item = &PodRow> {
        let rows = self.rows.iter();
        rows.filter(|row| row.content().is_some() && row.pod.rights().takes_part)
    }

    /// Those of them that are not being deleted.
    pub fn staying_fixed(&self) -> impl Iterator<Item = &PodRow> {
        self.fixed().filter(|row| !row.pod.terminating)
    }

    /// Whether any pod that takes part has fixed content.
    #[must_use]
    pub fn has_fixed(&self) -> bool {
        self.fixed().next().is_some()
    }

    /// The pods with fixed content that the status counts, and that are not being deleted.
    pub fn counted_fixed(&self) -> impl Iterator<Item = &PodRow> {
        self.rows.iter().filter(|row| {
            row.content().is_some() && row.pod.rights().is_counted && !row.pod.terminating
        })
    }

    /// The pods that play this part.
    pub fn playing(&self, part: Part) -> impl Iterator<Item = &PodRow> {
        self.rows.iter().filter(move |row| row.pod.part == part)
    }

    /// The templates of the pods that have yet to get their first files, by the uids of the pods.
    pub fn starting(&self) -> impl Iterator<Item = &PodTemplate> {
        let all = self.rows.iter().filter_map(|row| row.starts_from.as_ref());
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|template| &template.pod);
        all.into_iter()
    }

    /// The templates of the followers that stay, and then those of the starting pods.
    pub fn templates(&self) -> impl Iterator<Item = &PodTemplate> {
        let listed = self.staying_followers().filter_map(Pod::template);
        listed.chain(self.starting())
    }

    /// The templates of the pods that are away. Each may come back, also one that is being deleted.
    pub fn templates_away(&self) -> impl Iterator<Item = &PodTemplate> {
        self.away().filter_map(Pod::template)
    }

    /// The pods of Jobs, whether or not the selector has them.
    pub fn jobs(&self) -> impl Iterator<Item = &JobPod> {
        self.rows.iter().filter_map(|row| row.job.as_ref())
    }

    /// The names of the pods that wait for access, each with its wait. Those that still lack access
    /// come first.
    #[must_use]
    pub fn without_access(&self) -> Vec<(&str, &AccessWait)> {
        let rows = self.rows.iter();
        let mut all: Vec<_> = rows
            .filter_map(|row| Some((row.pod.name.as_str(), row.access.as_ref()?)))
            .collect();
        all.sort_by_key(|(name, wait)| (wait.remedy.is_none(), *name));
        all
    }
}
