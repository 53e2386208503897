//! The header `Retry-After`, by which an overloaded API server says when to come back.
//!
//! kube drops the headers of errors. Most errors have the same delay in their details, but not
//! those of a gateway, or of an API server that rejects a request before it handles it.

use std::time::Duration;

use futures::stream;
use http::{Response, header::RETRY_AFTER};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use kube::{client::DynBody, core::Status, runtime::watcher};
use serde_json::{Value, json};
use tower::BoxError;

/// The longest wait that is honoured. API servers ask for 32 s at most.
const LONGEST: Duration = Duration::from_secs(60);

/// The longest error that is read.
const MAX_ERROR_BYTES: usize = 64 << 10;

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

/// Gives an error with the header a body in JSON with that delay, so that [`crate::Cause`] has it.
pub fn keep(response: Response<Box<DynBody>>) -> Response<Box<DynBody>> {
    let code = response.status();
    let header = response.headers().get(RETRY_AFTER);
    let seconds = header.and_then(|value| value.to_str().ok()?.parse::<u32>().ok());
    let Some(seconds) = seconds.filter(|_| code.is_client_error() || code.is_server_error()) else {
        return response;
    };
    response.map(|mut body| {
        let frame = async move {
            let mut sent = Vec::new();
            while sent.len() < MAX_ERROR_BYTES
                && let Some(Ok(frame)) = body.frame().await
            {
                sent.extend(frame.into_data().unwrap_or_default());
            }
            let sent = serde_json::from_slice(&sent).ok();
            let is_status = |sent: &Value| sent["kind"] == "Status";
            let mut error = sent.filter(is_status).unwrap_or_else(|| {
                json!({
                    "apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code.as_u16(),
                    "message": code.canonical_reason().unwrap_or_default(),
                })
            });
            if !error["details"].is_object() {
                error["details"] = json!({});
            }
            error["details"]["retryAfterSeconds"] = seconds.into();
            Ok::<_, BoxError>(Frame::data(error.to_string().into()))
        };
        Box::new(StreamBody::new(Box::pin(stream::once(frame)))) as Box<DynBody>
    })
}

#[cfg(test)]
mod tests {
    use http::Request;
    use kube::{Client, client::Body};

    use super::*;
    use crate::Cause;

    #[tokio::test]
    async fn the_header_counts_whatever_the_body_is() {
        let status = r#"{"kind": "Status", "status": "Failure", "code": 429, "message": "slow"}"#;
        for (body, message) in [
            (status, "slow (429)"),
            (r#"{"error": "of a gateway"}"#, "Too Many Requests (429)"),
            ("", "Too Many Requests (429)"),
        ] {
            let respond = move |_: Request<Body>| async move {
                let body = Body::from(body.as_bytes().to_vec()).map_err(BoxError::from);
                let response = Response::builder()
                    .status(429)
                    .header("content-type", "application/json")
                    .header(RETRY_AFTER, "3")
                    .body(Box::new(body) as Box<DynBody>)?;
                Ok::<_, BoxError>(keep(response))
            };
            let client = Client::new(tower::service_fn(respond), "default");
            let error = Cause::from(client.apiserver_version().await.unwrap_err());
            assert_eq!(error.to_string(), message);
            assert_eq!(error.retry_after(), Some(Duration::from_secs(3)));
        }
    }
}
