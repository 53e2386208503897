//! What is known of the Jobs that read a config, whether or not its selector has their pods.

/// A pod of a Job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobPod {
    /// Its uid.
    pub uid: String,
    /// Its name.
    pub name: String,
    /// The uid of its Job.
    pub job: String,
    /// The name of its Job.
    pub job_name: String,
    /// The digest of its pod spec.
    pub spec: String,
    /// A digest of each of its images.
    pub images: Vec<String>,
    /// What it is doing.
    pub state: JobState,
    /// The Unix second at which the latest run of its containers began.
    pub started_at: Option<i64>,
    /// The revision of its files, and the Unix second at which it got them.
    pub files: Option<(i64, i64)>,
}

/// What a pod of a Job is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JobState {
    /// Its sidecar has no files yet.
    #[default]
    Starting,
    /// It runs, or is about to.
    Running,
    /// A container has failed, and will run again.
    Retrying,
    /// It has failed for good.
    Failed,
    /// It has done its work.
    Succeeded,
}

/// A Job whose pods read a config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Its uid.
    pub uid: String,
    /// Its name.
    pub name: String,
    /// The Unix second at which its controller began to start pods.
    pub started_at: i64,
    /// Whether it has succeeded, once it has ended for good.
    pub has_succeeded: Option<bool>,
}
