//! A Kubernetes object as a register. Its version is the object's resourceVersion and uid.
//!
//! Writes are a POST, or a PUT with uid and resourceVersion, never a PATCH. A PUT without a uid
//! would create a deleted Lease anew.

use std::{
    fmt::Debug,
    marker::PhantomData,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt, StreamExt, future, stream, stream::BoxStream};
use kube::{
    Api, Resource,
    api::{ObjectMeta, PostParams, WatchEvent, WatchParams},
    core::NamespaceResourceScope,
};
use quorate_client::{Cause, timed, timed_patiently};
use quorate_crds::names;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::Instant;

use crate::{
    KubeNamespace, Register, RegisterError, Session, Version, Versioned,
    register::call_limit::CallLimit,
    register::lossless::{ForeignFields, Lossless},
    register::throttle::Throttle,
};

/// Returns the seconds after which the API server is to end a watch.
pub(crate) fn watch_seconds() -> u32 {
    quorate_client::Jitter::new(&quorate_client::random_seed()).watch_seconds()
}

/// A state that is stored in a Kubernetes object.
pub trait KubeState: Clone + Send + Sync + 'static {
    /// The object's type.
    type Object: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Serialize
        + DeserializeOwned
        + Clone
        + Debug
        + Send
        + Sync
        + 'static;

    /// Why an object has no valid state, and what to do about it.
    type Error: std::error::Error + Send + Sync + 'static;

    /// Whether the state is stored in the object's status subresource.
    const IN_STATUS: bool = false;

    /// A selectable field with the id of the client that a version concerns, if the object has one.
    const WATCH_FIELD: Option<&'static str> = None;

    /// Returns the state of an object that does not exist; `None` if users must create the object.
    fn when_missing() -> Option<Self>;

    /// Reads the state from an object.
    ///
    /// # Errors
    /// If another program wrote something else into the object.
    fn from_object(object: &Self::Object) -> Result<Self, Self::Error>;

    /// Returns an object with this state. It keeps all of `metadata` that does not belong to the
    /// state.
    fn to_object(&self, metadata: ObjectMeta) -> Self::Object;
}

/// The version of an object: its metadata as of that version, or `None` if the object does not
/// exist. It also carries the fields that the next write must keep.
#[derive(Clone, Debug, Default)]
pub struct ObjectVersion(Option<Arc<ObjectMeta>>, ForeignFields);

impl ObjectVersion {
    pub(crate) fn of(mut metadata: ObjectMeta) -> Self {
        // Managed fields are large, and only the API server needs them.
        metadata.managed_fields = None;
        Self(Some(Arc::new(metadata)), None)
    }

    fn of_object<K: Resource<DynamicType = ()>>(mut read: Lossless<K>) -> Self {
        let metadata = ObjectMeta {
            managed_fields: read.next_managed_fields(),
            ..std::mem::take(read.object.meta_mut())
        };
        Self(Some(Arc::new(metadata)), read.foreign)
    }

    /// Returns the object's metadata; `None` if the object does not exist.
    #[must_use]
    pub fn metadata(&self) -> Option<&ObjectMeta> {
        self.0.as_deref()
    }

    fn key(&self) -> Option<(Option<&str>, Option<&str>)> {
        self.0
            .as_ref()
            .map(|meta| (meta.uid.as_deref(), meta.resource_version.as_deref()))
    }
}

impl PartialEq for ObjectVersion {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Version for ObjectVersion {
    /// resourceVersions can be compared as numbers since Kubernetes 1.35.
    fn token(&self) -> u64 {
        self.0
            .as_ref()
            .and_then(|meta| meta.resource_version.as_ref()?.parse().ok())
            .unwrap_or_default()
    }
}

/// A register in one Kubernetes object.
pub struct KubeRegister<S: KubeState> {
    api: Api<Lossless<S::Object>>,
    namespace: String,
    name: String,
    labels: Option<String>,
    writer: Option<String>,
    /// An annotation of the object, if this register creates it.
    annotation: Option<(&'static str, String)>,
    limit: CallLimit,
    throttle: Arc<Throttle>,
    /// The last version that was read or written. Older events are ignored.
    newest: Arc<AtomicU64>,
    state: PhantomData<fn() -> S>,
}

impl<S: KubeState> KubeRegister<S> {
    /// Creates a register in the object `name`. Each call to the API server has the time limit
    /// `limit`.
    #[must_use]
    pub fn new(namespace: &KubeNamespace, name: &str, limit: Duration) -> Self {
        Self {
            api: namespace.api(),
            namespace: namespace.name().to_owned(),
            name: name.to_owned(),
            labels: None,
            writer: None,
            annotation: None,
            limit: CallLimit::new(limit, limit),
            throttle: namespace.throttle(),
            newest: Arc::default(),
            state: PhantomData,
        }
    }

    /// Restricts the watch to versions that match a label selector, so that the server sends only
    /// the changes that concern this client.
    #[must_use]
    pub fn with_label_selector(self, selector: &str) -> Self {
        Self {
            labels: Some(selector.to_owned()),
            ..self
        }
    }

    /// Records the uid of the session's pod in each write. A policy can compare it with the account
    /// that writes. The record is an annotation, so a write to a status drops it.
    #[must_use]
    pub fn with_writer(self, session: &Session) -> Self {
        Self {
            writer: session.signature(),
            ..self
        }
    }

    /// Lets the time limit of calls grow up to `longest` while the API server is slow.
    pub(crate) fn with_longest_limit(self, longest: Duration) -> Self {
        Self {
            limit: CallLimit::new(self.limit.get(), longest),
            ..self
        }
    }

    /// Gives the object this annotation when it is created.
    pub(crate) fn with_annotation(self, key: &'static str, value: &str) -> Self {
        Self {
            annotation: Some((key, value.to_owned())),
            ..self
        }
    }

    fn call<T>(
        &self,
        verb: &str,
        call: impl Future<Output = kube::Result<T>>,
    ) -> impl Future<Output = Result<T, RegisterError>> {
        // The future of a call is large, and each future around it would have a copy.
        let (call, began) = (Box::pin(call), Instant::now());
        let answer = self.throttle.call(self.limit.get(), verb, call);
        answer.inspect(move |_| self.limit.record(began.elapsed()))
    }

    /// Watches the object while it matches these field selectors.
    fn watch_fields(
        &self,
        from: &ObjectVersion,
        fields: &str,
    ) -> BoxStream<'static, Option<Versioned<S, ObjectVersion>>> {
        let mut params = WatchParams::default()
            .fields(fields)
            .timeout(watch_seconds());
        params.label_selector.clone_from(&self.labels);
        let from = from
            .metadata()
            .and_then(|meta| meta.resource_version.clone());
        let (api, limit, newest) = (self.api.clone(), self.limit.get(), Arc::clone(&self.newest));
        let events = async move {
            // Without a start version, the first event is the current state.
            let started =
                timed_patiently(limit, api.watch(&params, from.as_deref().unwrap_or("0"))).await;
            match started {
                Ok(events) => events.boxed(),
                Err(_) => stream::empty().boxed(),
            }
        };
        stream::once(events)
            .flatten()
            .take_while(|event| future::ready(!matches!(event, Err(_) | Ok(WatchEvent::Error(_)))))
            .filter_map(move |event| {
                future::ready(match event {
                    Ok(WatchEvent::Added(object) | WatchEvent::Modified(object)) => {
                        Some(Self::versioned(object).ok())
                    }
                    // The object was deleted at this version, or no longer matches the selector.
                    Ok(WatchEvent::Deleted(object)) => {
                        let since = ObjectVersion::of_object(object).token();
                        (since > newest.load(Ordering::Relaxed)).then_some(None)
                    }
                    _ => None,
                })
            })
            .boxed()
    }

    fn versioned(read: Lossless<S::Object>) -> Result<Versioned<S, ObjectVersion>, RegisterError> {
        let state = S::from_object(&read.object)
            .map_err(|invalid| RegisterError::Refused(invalid.to_string()))?;
        Ok(Versioned {
            state,
            version: ObjectVersion::of_object(read),
        })
    }
}

impl<S: KubeState> Register for KubeRegister<S> {
    type State = S;
    type Version = ObjectVersion;

    async fn read(&self) -> Result<Versioned<S, ObjectVersion>, RegisterError> {
        // A request without a resourceVersion is a quorum read.
        match self.call("get", self.api.get_opt(&self.name)).await? {
            Some(object) => {
                let at = Self::versioned(object)?;
                self.newest.store(at.version.token(), Ordering::Relaxed);
                Ok(at)
            }
            None => match S::when_missing() {
                Some(state) => Ok(Versioned {
                    state,
                    version: ObjectVersion::default(),
                }),
                None => Err(RegisterError::Missing),
            },
        }
    }

    async fn compare_and_swap(
        &self,
        base: &ObjectVersion,
        next: &S,
    ) -> Result<ObjectVersion, RegisterError> {
        let params = PostParams::default();
        let mut metadata = base.metadata().cloned().unwrap_or_else(|| ObjectMeta {
            name: Some(self.name.clone()),
            namespace: Some(self.namespace.clone()),
            annotations: (self.annotation.clone()).map(|(key, text)| [(key.into(), text)].into()),
            ..ObjectMeta::default()
        });
        if let Some(writer) = &self.writer {
            let annotations = metadata.annotations.get_or_insert_default();
            annotations.insert(names::WRITER.to_owned(), writer.clone());
        } else if let Some(annotations) = &mut metadata.annotations {
            // The signature of the last writer would be a forgery in this write.
            annotations.remove(names::WRITER);
        }
        let object = Lossless {
            object: next.to_object(metadata),
            foreign: base.1.clone(),
        };
        let written = if base.0.is_none() {
            self.call("create", self.api.create(&params, &object))
                .await?
        } else if S::IN_STATUS {
            self.call(
                "update",
                self.api.replace_status(&self.name, &params, &object),
            )
            .await?
        } else {
            self.call("update", self.api.replace(&self.name, &params, &object))
                .await?
        };
        let version = ObjectVersion::of_object(written);
        if version == *base {
            // The API server ignores an update that changes nothing, and watches do not report it.
            return Err(RegisterError::Refused(
                "an update that changes nothing, which is a bug".to_owned(),
            ));
        }
        self.newest.store(version.token(), Ordering::Relaxed);
        Ok(version)
    }

    fn watch(
        &self,
        from: &ObjectVersion,
    ) -> BoxStream<'static, Option<Versioned<S, ObjectVersion>>> {
        self.watch_fields(from, &format!("metadata.name={}", self.name))
    }

    fn watch_for(
        &self,
        from: &ObjectVersion,
        concerned: &str,
    ) -> BoxStream<'static, Option<Versioned<S, ObjectVersion>>> {
        match S::WATCH_FIELD {
            Some(field) => self.watch_fields(
                from,
                &format!("metadata.name={},{field}={concerned}", self.name),
            ),
            None => self.watch(from),
        }
    }

    fn is_selective(&self) -> bool {
        self.labels.is_some()
    }

    fn retry_after(&self) -> Option<Duration> {
        self.throttle.remaining()
    }

    fn name(&self) -> String {
        format!("{} {}/{}", S::Object::kind(&()), self.namespace, self.name)
    }
}

/// Calls the API server with a time limit.
pub(crate) async fn timed_call<T>(
    limit: Duration,
    verb: &str,
    call: impl Future<Output = kube::Result<T>>,
) -> Result<T, RegisterError> {
    let answer = timed(limit, call).await;
    answer.map_err(|cause| classify(verb, &cause))
}

/// How the reason for a missing right begins. Errors of several clusters quote such reasons.
pub(crate) const FORBIDDEN: &str = "forbidden: the service account needs permission";

/// Classifies an error by what it says about the request's effect.
pub(crate) fn classify(verb: &str, cause: &Cause) -> RegisterError {
    let message = || cause.to_string();
    let Some(status) = cause.status() else {
        return RegisterError::Unknown(match cause {
            Cause::TimeOut(limit) => {
                format!("no answer to {verb} within {} ms", limit.as_millis())
            }
            Cause::Kube(_) => format!("the API server cannot be reached: {cause}"),
        });
    };
    match status.code {
        // The object is gone or was replaced by another one. Either way, the base is outdated.
        409 => RegisterError::Conflict,
        404 if verb == "update" => RegisterError::Conflict,
        // An admission policy gives its own advice.
        403 if !status.message.contains("ValidatingAdmissionPolicy") => {
            let advice =
                quorate_client::role_advice(status).map_or_default(|advice| format!(". {advice}"));
            RegisterError::Refused(format!("{FORBIDDEN} to {verb} it: {cause}{advice}"))
        }
        400 | 401 | 403 | 404 | 405 | 406 | 410 | 413 | 415 | 422 => {
            RegisterError::Refused(message())
        }
        // This includes 429 and 5xx: the program that sent the reply may not be the one that wrote
        // or did not write the object.
        _ => RegisterError::Unknown(message()),
    }
}
