//! Calls with a time limit.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::{ApiError, Cause};

/// How often a read is repeated. It is the number of client-go.
pub const RETRIES: u32 = 10;

/// Runs a call that may take `limit`. `name` is for the error, and says what is done with which
/// object: `create Secret shop/web.quorate`.
///
/// # Errors
/// See [`timed`].
pub async fn call<T>(
    limit: Duration,
    name: impl FnOnce() -> String,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, ApiError> {
    timed(limit, request).await.map_err(|cause| ApiError {
        call: name(),
        cause,
    })
}

/// Runs a call like [`call`], but waits as long as the API server asks to, even beyond the limit.
///
/// # Errors
/// See [`timed_patiently`].
pub async fn call_patiently<T>(
    limit: Duration,
    name: impl FnOnce() -> String,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, ApiError> {
    let result = timed_patiently(limit, request).await;
    result.map_err(|cause| ApiError {
        call: name(),
        cause,
    })
}

/// Runs a call that may take `limit`, for callers that name it themselves.
///
/// # Errors
/// The call failed, or had no response in time. If an overloaded API server asks to wait
/// (`Retry-After`), the error comes after that wait, but within the limit. So no caller retries too
/// early.
pub async fn timed<T>(
    limit: Duration,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Cause> {
    let start = Instant::now();
    let Ok(response) = timeout(limit, request).await else {
        return Err(Cause::TimeOut(limit));
    };
    let error = match response {
        Ok(response) => return Ok(response),
        Err(error) => Cause::from(error),
    };
    if let Some(wait) = error.retry_after() {
        sleep(wait.min(limit.saturating_sub(start.elapsed()))).await;
    }
    Err(error)
}

/// Runs a call like [`timed`], but waits as long as the API server asks to, even beyond the limit.
/// It is for calls that are repeated until they succeed, and that have no deadline.
///
/// # Errors
/// The call failed, or had no response in time.
pub async fn timed_patiently<T>(
    limit: Duration,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Cause> {
    let error = match timeout(limit, request).await {
        Ok(Ok(response)) => return Ok(response),
        Ok(Err(error)) => Cause::from(error),
        Err(_) => return Err(Cause::TimeOut(limit)),
    };
    if let Some(wait) = error.retry_after() {
        sleep(wait).await;
    }
    Err(error)
}

/// Runs a read like [`timed_patiently`], for a caller that does not try again. The read is repeated
/// up to ten times if the API server asks for that, as kubectl does.
///
/// # Errors
/// The last attempt failed, or had no response in time.
pub async fn read_patiently<T, F: Future<Output = kube::Result<T>>>(
    limit: Duration,
    request: impl Fn() -> F,
) -> Result<T, Cause> {
    let mut retries = 0;
    loop {
        match timed_patiently(limit, request()).await {
            Err(cause) if cause.retry_after().is_some() && retries < RETRIES => retries += 1,
            result => return result,
        }
    }
}

/// Turns the error for a missing object into `None`.
///
/// # Errors
/// All other errors.
pub fn found<T>(result: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match result {
        Ok(object) => Ok(Some(object)),
        Err(error) if error.code() == Some(404) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use http_body_util::BodyExt;
    use kube::{
        Client,
        client::{Body, DynBody},
    };
    use tower::BoxError;

    use super::*;
    use crate::retry_after;

    /// Responds as an API server that has too many requests to read this one.
    async fn overloaded(_: Request<Body>) -> Result<Response<Box<DynBody>>, BoxError> {
        let body = Body::from(b"Too many requests, please try again later.".to_vec());
        let response = Response::builder()
            .status(429)
            .header("retry-after", "3")
            .body(Box::new(body.map_err(BoxError::from)) as Box<DynBody>)?;
        Ok(retry_after::keep(response))
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_call_waits_as_long_as_asked() {
        let client = Client::new(tower::service_fn(overloaded), "default");
        for (limit, waits) in [(10, 3), (2, 2)] {
            let start = Instant::now();
            let limit = Duration::from_secs(limit);
            let error = timed(limit, client.apiserver_version()).await.unwrap_err();
            assert_eq!(error.to_string(), "Too Many Requests (429)");
            assert_eq!(start.elapsed().as_secs(), waits);
            let patient = call_patiently(limit, String::new, client.apiserver_version());
            assert_eq!(patient.await.unwrap_err().code(), Some(429));
            assert_eq!(start.elapsed().as_secs(), waits + 3);
        }
    }
}
