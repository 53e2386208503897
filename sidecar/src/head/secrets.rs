//! Calls about the Secrets of one config: their time limit, their errors, and the wait that an
//! overloaded API server asks for.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, core::Status};
use parking_lot::Mutex;
use quorate_client::Cause;
use tokio::time::{Instant, timeout};

use crate::head::error::WatchError;

/// The time limit of a read, and of the start of a watch.
const CALL_LIMIT: Duration = Duration::from_secs(10);

/// The Secrets of the pod's namespace.
pub struct Secrets {
    /// Makes the requests for [`Self::call`].
    pub api: Api<Secret>,
    namespace: String,
    /// A pinned pod gets its rights in another way, so its errors give other advice.
    is_pinned: bool,
    /// The time until which an overloaded API server has asked to be left alone.
    quiet_until: Mutex<Instant>,
}

impl Secrets {
    pub fn new(client: Client, namespace: &str, is_pinned: bool) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            namespace: namespace.to_owned(),
            is_pinned,
            quiet_until: Mutex::new(Instant::now()),
        }
    }

    /// Sends a request about the Secret `name`, which needs the RBAC `verbs`.
    pub async fn call<T>(
        &self,
        name: &str,
        verbs: &str,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, WatchError> {
        // Strong reads must not end the wait, and are better refused than kept waiting.
        if !self.requested_wait().is_zero() {
            let status = Status::failure("the API server is overloaded, and has asked to wait", "");
            let cause = kube::Error::Api(status.with_code(429).boxed()).into();
            return Err(self.api_error(name, verbs, &cause));
        }
        // `timed` would wait for `Retry-After` itself, but only within the limit.
        let cause = match timeout(CALL_LIMIT, request).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => error.into(),
            Err(_) => Cause::TimeOut(CALL_LIMIT),
        };
        self.obey(&cause);
        Err(self.api_error(name, verbs, &cause))
    }

    /// Records the wait that an error asks for (`Retry-After`).
    pub fn obey(&self, cause: &Cause) {
        if let Some(wait) = cause.retry_after() {
            *self.quiet_until.lock() = Instant::now() + wait;
        }
    }

    /// The rest of that wait.
    pub fn requested_wait(&self) -> Duration {
        self.quiet_until.lock().duration_since(Instant::now())
    }

    pub fn api_error(&self, name: &str, verbs: &str, cause: &Cause) -> WatchError {
        let reason = match (cause, cause.status()) {
            (_, Some(status)) if status.code == 403 && self.is_pinned => format!(
                "forbidden: the service account needs {verbs} on it (RBAC): spec.access grants \
                 the revisions that workloads pin, with the chart's workloads.enabled: {}",
                status.message
            ),
            (_, Some(status)) if status.code == 403 => format!(
                "forbidden: check that a config of this name exists in the pod's namespace, and \
                 that its spec.access.serviceAccounts names the pod's service account, which \
                 needs {verbs} on this Secret (RBAC): {}",
                status.message
            ),
            (Cause::Kube(_), None) => format!("the API server cannot be reached: {cause}"),
            _ => cause.to_string(),
        };
        WatchError::Api {
            name: self.with_namespace(name),
            reason,
            category: cause.into(),
            code: cause.status().map(|status| status.code),
            is_outage: cause.is_outage(),
        }
    }

    pub fn with_namespace(&self, name: &str) -> String {
        format!("{}/{name}", self.namespace)
    }
}
