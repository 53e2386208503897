//! The register of a counter or queue, as its clients use it.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::stream::BoxStream;
use parking_lot::Mutex;

use super::{Numbered, Restored, is_unrecorded, marks, trace::Trace, warn_unrecorded};
use crate::{KubeNamespace, KubeRegister, ObjectVersion, Register, RegisterError, Versioned};

/// A register that records its object's uid before the first write, if it has the permission. Most
/// applications may write only the status, and leave that to the operator. It refuses a new counter
/// whose name another one has used, without waiting for the operator to notice.
pub struct RecordingRegister<S: Numbered> {
    register: KubeRegister<S>,
    namespace: KubeNamespace,
    name: String,
    limit: Duration,
    refused: AtomicBool,
    /// The uid of the object that is known to be the user of its name.
    user: Mutex<Option<String>>,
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
            user: Mutex::default(),
        }
    }

    fn trace(&self) -> Trace<'_> {
        Trace::of(&self.namespace, &self.name, self.limit)
    }

    fn is_user(&self, version: &ObjectVersion) -> bool {
        !S::LEAVES_TRACE || self.user.lock().as_deref() == Some(uid_of(version))
    }

    /// Leaves the object's trace before its first write.
    async fn become_user(&self, base: &ObjectVersion) -> Result<(), RegisterError> {
        // The base may come from a watch, which has not looked for a predecessor.
        let now = self.read().await?.version;
        if now != *base {
            return Err(RegisterError::Conflict);
        }
        if !self.is_user(&now) {
            self.trace().leave(uid_of(&now)).await?;
            *self.user.lock() = Some(uid_of(&now).to_owned());
        }
        Ok(())
    }
}

fn uid_of(version: &ObjectVersion) -> &str {
    let uid = version
        .metadata()
        .and_then(|metadata| metadata.uid.as_deref());
    uid.unwrap_or_default()
}

impl<S: Numbered> Register for RecordingRegister<S> {
    type State = S;
    type Version = ObjectVersion;

    async fn read(&self) -> Result<Versioned<S, ObjectVersion>, RegisterError> {
        let at = self.register.read().await?;
        let uid = uid_of(&at.version);
        if self.is_user(&at.version) {
            return Ok(at);
        }
        if at.state.is_used() {
            *self.user.lock() = Some(uid.to_owned());
        } else if Box::pin(self.trace().predecessor(uid)).await?.is_some() {
            let restored = Restored::of::<S>(&self.name);
            return Err(RegisterError::Refused(restored.to_string()));
        }
        Ok(at)
    }

    async fn compare_and_swap(
        &self,
        base: &ObjectVersion,
        next: &S,
    ) -> Result<ObjectVersion, RegisterError> {
        if !self.is_user(base) {
            Box::pin(self.become_user(base)).await?;
        }
        if base.metadata().is_some_and(is_unrecorded) && !self.refused.load(Ordering::Relaxed) {
            match Box::pin(marks::complete::<S>(
                &self.namespace,
                &self.name,
                self.limit,
            ))
            .await
            {
                // The annotation has made `base` outdated.
                Ok(()) => return Err(RegisterError::Conflict),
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
