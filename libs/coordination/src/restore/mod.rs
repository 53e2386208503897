//! Recognises counters and queues that were restored from a backup, and lets a person resume them.
//!
//! A backup is older than the last number that was handed out, and most have no status at all. So
//! each object records its uid in an annotation, which backups keep. A restored object has a new
//! uid, and rejects all operations until [`resume`] sets its number.

mod recorder;

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::stream::BoxStream;
use kube::{
    Resource, ResourceExt,
    api::{ObjectMeta, Patch, PatchParams, PostParams},
};
use quorate_crds::names::RECORDED_UID;
use serde_json::json;

use crate::{
    KubeNamespace, KubeRegister, KubeState, ObjectVersion, Register, RegisterError, Versioned,
    register::kube_register::timed_call,
};

pub use recorder::record_uids;

/// The time limit of a call to the API server.
const LIMIT: Duration = Duration::from_secs(15);

/// A state that hands out numbers: a counter, or a queue.
pub trait Numbered: KubeState {
    /// The plugin's command for such objects.
    const COMMAND: &'static str;

    /// Returns the last number in the object's status, if it has a status.
    fn last(object: &Self::Object) -> Option<i64>;

    /// Makes `last` the last number that was handed out.
    fn resume(&mut self, last: i64);
}

/// The object has another uid than it recorded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "it was restored from a backup or copied (annotation {RECORDED_UID} is not its uid), and could hand out numbers twice: choose a NUMBER above all that were used, and run: kubectl quorate {command} resume {name} NUMBER"
)]
pub struct Restored {
    command: &'static str,
    name: String,
}

/// Reasons why an object was not resumed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResumeError {
    /// The object does not wait for a number.
    #[error("it was not restored, or is resumed already: nothing was changed")]
    NotRestored,
    /// The object's status has a higher number.
    #[error("it has reached {0} already: nothing was changed: choose a higher number")]
    TooLow(i64),
    /// A call failed. The operation can be repeated safely.
    #[error(transparent)]
    Call(#[from] RegisterError),
}

fn recorded(metadata: &ObjectMeta) -> Option<&String> {
    metadata.annotations.as_ref()?.get(RECORDED_UID)
}

/// Checks that an object was not restored.
pub(crate) fn check<S: Numbered>(metadata: &ObjectMeta) -> Result<(), Restored> {
    if recorded(metadata).is_none_or(|uid| Some(uid) == metadata.uid.as_ref()) {
        return Ok(());
    }
    Err(Restored {
        command: S::COMMAND,
        name: metadata.name.clone().unwrap_or_default(),
    })
}

/// Resumes a restored object, with `last` as the last number that was handed out. It needs
/// permission to patch the object and to update its status.
///
/// # Errors
/// See [`ResumeError`].
pub async fn resume<S: Numbered>(
    namespace: &KubeNamespace,
    name: &str,
    last: i64,
) -> Result<(), ResumeError> {
    let api = namespace.api::<S::Object>();
    let mut object = timed_call(LIMIT, "get", api.get(name)).await?;
    if check::<S>(object.meta()).is_ok() {
        return Err(ResumeError::NotRestored);
    }
    if let Some(reached) = S::last(&object).filter(|reached| *reached > last) {
        return Err(ResumeError::TooLow(reached));
    }
    let metadata = object.meta().clone();
    object.annotations_mut().remove(RECORDED_UID);
    let refused = |invalid: S::Error| RegisterError::Refused(invalid.to_string());
    let mut state = S::from_object(&object).map_err(refused)?;
    state.resume(last);
    // A number that no client reads could never be lowered again.
    S::from_object(&state.to_object(object.meta().clone())).map_err(refused)?;
    // The number comes first: after a crash in between, the object still rejects operations.
    let (params, next) = (PostParams::default(), state.to_object(metadata));
    let written = timed_call(LIMIT, "update", api.replace_status(name, &params, &next)).await?;
    let is_same = |now: &ObjectMeta| now.uid == written.meta().uid;
    if record::<S>(namespace, name, LIMIT, is_same).await? {
        Ok(())
    } else {
        Err(RegisterError::Conflict.into())
    }
}

/// Records the object's uid if its metadata meet a condition. Returns whether they did.
async fn record<S: Numbered>(
    namespace: &KubeNamespace,
    name: &str,
    limit: Duration,
    condition: impl Fn(&ObjectMeta) -> bool,
) -> Result<bool, RegisterError> {
    let api = namespace.api::<S::Object>();
    let object = timed_call(limit, "get", api.get_opt(name)).await?;
    let Some(object) = object.filter(|object| condition(object.meta())) else {
        return Ok(false);
    };
    // A PUT would lose against the writes of a busy counter, and rewrite the spec. The API server
    // rejects this patch for an object with another uid.
    let uid = object.uid();
    let patch = Patch::Merge(json!({"metadata": {"uid": uid, "annotations": {RECORDED_UID: uid}}}));
    timed_call(
        limit,
        "patch",
        api.patch(name, &PatchParams::default(), &patch),
    )
    .await?;
    Ok(true)
}

fn is_unrecorded(metadata: &ObjectMeta) -> bool {
    recorded(metadata).is_none()
}

fn warn_unrecorded<S: Numbered>(namespace: &KubeNamespace, name: &str, error: &RegisterError) {
    tracing::warn!(
        "{} {namespace}/{name}: until the operator writes its annotation {RECORDED_UID}, a restore of it is not recognised: {error}",
        S::COMMAND
    );
}

/// A register that records its object's uid before the first write, if it has the permission. Most
/// applications may write only the status, and leave that to the operator.
pub struct RecordingRegister<S: Numbered> {
    register: KubeRegister<S>,
    namespace: KubeNamespace,
    name: String,
    limit: Duration,
    refused: AtomicBool,
}

impl<S: Numbered> RecordingRegister<S> {
    /// See [`KubeRegister::new`].
    pub(crate) fn new(namespace: &KubeNamespace, name: &str, limit: Duration) -> Self {
        Self {
            register: KubeRegister::new(namespace, name, limit),
            namespace: namespace.clone(),
            name: name.to_owned(),
            limit,
            refused: AtomicBool::new(false),
        }
    }
}

impl<S: Numbered> Register for RecordingRegister<S> {
    type State = S;
    type Version = ObjectVersion;

    async fn read(&self) -> Result<Versioned<S, ObjectVersion>, RegisterError> {
        self.register.read().await
    }

    async fn compare_and_swap(
        &self,
        base: &ObjectVersion,
        next: &S,
    ) -> Result<ObjectVersion, RegisterError> {
        if base.metadata().is_some_and(is_unrecorded) && !self.refused.load(Ordering::Relaxed) {
            match record::<S>(&self.namespace, &self.name, self.limit, is_unrecorded).await {
                // The annotation has made `base` outdated.
                Ok(_) => return Err(RegisterError::Conflict),
                Err(error @ RegisterError::Refused(_)) => {
                    self.refused.store(true, Ordering::Relaxed);
                    warn_unrecorded::<S>(&self.namespace, &self.name, &error);
                }
                Err(error) => return Err(error),
            }
        }
        self.register.compare_and_swap(base, next).await
    }

    fn watch(
        &self,
        from: &ObjectVersion,
    ) -> BoxStream<'static, Option<Versioned<S, ObjectVersion>>> {
        self.register.watch(from)
    }

    fn watch_for(
        &self,
        from: &ObjectVersion,
        concerned: &str,
    ) -> BoxStream<'static, Option<Versioned<S, ObjectVersion>>> {
        self.register.watch_for(from, concerned)
    }

    fn retry_after(&self) -> Option<Duration> {
        self.register.retry_after()
    }

    fn name(&self) -> String {
        self.register.name()
    }
}
