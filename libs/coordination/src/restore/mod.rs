//! Recognises counters and queues that were restored from a backup, and counters that were deleted
//! and created again, and lets a person resume them.
//!
//! A backup is older than the last number that was handed out, and most have no status at all. So
//! each object records its uid in an annotation, which backups keep. A restored object has a new
//! uid, and rejects all operations until [`resume`] sets its number. So does a counter whose name
//! another counter has used.

mod marks;
mod recorder;
mod register;
mod trace;

use std::time::Duration;

use kube::{
    Resource, ResourceExt,
    api::{ObjectMeta, PostParams},
};
use quorate_crds::names::RECORDED_UID;

use crate::{KubeNamespace, KubeState, RegisterError, register::kube_register::timed_call};
use trace::Trace;

pub use recorder::record_uids;
pub use register::RecordingRegister;

/// The time limit of a call to the API server.
const LIMIT: Duration = Duration::from_secs(15);

/// A state that hands out numbers: a counter, or a queue.
pub trait Numbered: KubeState {
    /// The plugin's command for such objects.
    const COMMAND: &'static str;

    /// Whether a new object waits for [`resume`] if another one has used its name.
    const LEAVES_TRACE: bool;

    /// Returns whether a client has written this state.
    fn is_used(&self) -> bool;

    /// Returns the last number in the object's status, if it has a status.
    fn last(object: &Self::Object) -> Option<i64>;

    /// Makes `last` the last number that was handed out.
    fn resume(&mut self, last: i64);
}

/// The object is not the one that has handed out the numbers under its name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "it was restored from a backup, copied, or deleted and created again, and could hand out numbers twice: choose a NUMBER above all that were used, and run: kubectl quorate {command} resume {name} NUMBER"
)]
pub struct Restored {
    command: &'static str,
    name: String,
}

impl Restored {
    fn of<S: Numbered>(name: &str) -> Self {
        Self {
            command: S::COMMAND,
            name: name.to_owned(),
        }
    }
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
    Err(Restored::of::<S>(
        metadata.name.as_deref().unwrap_or_default(),
    ))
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
    let uid = object.uid().unwrap_or_default();
    let trace = Trace::of(namespace, name, LIMIT);
    let is_successor = S::LEAVES_TRACE && trace.predecessor(&uid).await?.is_some();
    if check::<S>(object.meta()).is_ok() && !is_successor {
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
    timed_call(LIMIT, "update", api.replace_status(name, &params, &next)).await?;
    if S::LEAVES_TRACE {
        trace.leave(&uid).await?;
    }
    Ok(marks::record::<S>(namespace, name, LIMIT, &uid).await?)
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
