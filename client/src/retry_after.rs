//! The header `Retry-After`, by which an overloaded API server says when to come back.
//!
//! kube drops the headers of errors. An error in JSON has the same delay in its details, but an
//! API server that rejects a request before it handles it responds with a plain text.

use std::time::Duration;

use http::{
    HeaderMap, HeaderName, Response,
    header::{CONTENT_TYPE, RETRY_AFTER},
};
use http_body_util::BodyExt;
use kube::{
    client::{Body, DynBody},
    core::Status,
    runtime::watcher,
};
use serde_json::json;
use tower::BoxError;

/// The longest wait that is honoured. API servers ask for 32 s at most.
const LONGEST: Duration = Duration::from_secs(60);

/// Returns the wait that a response asks for.
pub fn of(status: &Status) -> Option<Duration> {
    let seconds = status.details.as_ref()?.retry_after_seconds;
    (seconds > 0).then(|| Duration::from_secs(seconds.into()).min(LONGEST))
}

/// Returns how long the API server has asked to wait after this error, or zero. [`crate::watch`]
/// waits by itself, so this is for callers that replace a failed watch by a new one.
#[must_use]
pub fn requested_delay(error: &watcher::Error) -> Duration {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(kube::Error::Api(status))
        | WatchStartFailed(kube::Error::Api(status))
        | WatchFailed(kube::Error::Api(status))
        | WatchError(status) => of(status).unwrap_or_default(),
        _ => Duration::ZERO,
    }
}

/// Turns an error with the header into one in JSON, so that [`crate::Cause`] has the delay.
pub fn keep(response: Response<Box<DynBody>>) -> Response<Box<DynBody>> {
    let status = response.status();
    let is_error = status.is_client_error() || status.is_server_error();
    match seconds(response.headers()) {
        Some(seconds) if is_error => response.map(|_| {
            let error = json!({
                "apiVersion": "v1", "kind": "Status", "status": "Failure", "code": status.as_u16(),
                "message": status.canonical_reason().unwrap_or_default(),
                "details": {"retryAfterSeconds": seconds},
            });
            let body = Body::from(error.to_string().into_bytes());
            Box::new(body.map_err(BoxError::from)) as Box<DynBody>
        }),
        _ => response,
    }
}

/// The delay of a response whose body does not have it.
fn seconds(headers: &HeaderMap) -> Option<u32> {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    if text(CONTENT_TYPE).is_some_and(|type_| type_.starts_with("application/json")) {
        return None;
    }
    text(RETRY_AFTER)?.parse().ok()
}
