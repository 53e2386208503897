//! Repeats the calls that an API server has turned away with status 429. It has not carried them
//! out, so that is safe for writes too.

use std::time::Duration;

use http::{Request, Response, StatusCode, header::RETRY_AFTER};
use kube::{Client, client::Body};
use tokio::time::{Sleep, sleep};
use tower::{
    ServiceExt,
    retry::{Policy, Retry},
    service_fn,
};

/// Returns a client that repeats throttled calls.
///
/// `pauses` is called at the start of each call, in the caller's task. Its result gets the
/// `Retry-After` of each refusal, and returns the pause before the next attempt, or `None` to give
/// up.
#[must_use]
pub fn repeating_throttled<P>(
    client: Client,
    pauses: impl Fn() -> P + Clone + Send + 'static,
) -> Client
where
    P: FnMut(Option<Duration>) -> Option<Duration> + Clone + Send + 'static,
{
    let namespace = client.default_namespace().to_owned();
    let once = service_fn(move |request: Request<Body>| {
        let client = client.clone();
        async move { client.send(request).await }
    });
    let service = service_fn(move |request: Request<Body>| {
        let (pauses, once) = (pauses.clone(), once.clone());
        // kube calls a service in a task of its own, but the caller polls the future.
        async move { Retry::new(Throttled(pauses()), once).oneshot(request).await }
    });
    Client::new(service, namespace)
}

#[derive(Clone)]
struct Throttled<P>(P);

impl<P> Policy<Request<Body>, Response<Body>, kube::Error> for Throttled<P>
where
    P: FnMut(Option<Duration>) -> Option<Duration>,
{
    type Future = Sleep;

    fn retry(
        &mut self,
        _: &mut Request<Body>,
        result: &mut kube::Result<Response<Body>>,
    ) -> Option<Sleep> {
        let response = result.as_ref().ok()?;
        if response.status() != StatusCode::TOO_MANY_REQUESTS {
            return None;
        }
        let header = response.headers().get(RETRY_AFTER);
        let seconds = header.and_then(|value| value.to_str().ok()?.parse().ok());
        (self.0)(seconds.map(Duration::from_secs)).map(sleep)
    }

    fn clone_request(&mut self, request: &Request<Body>) -> Option<Request<Body>> {
        let mut copy = Request::new(request.body().try_clone()?);
        *copy.method_mut() = request.method().clone();
        *copy.uri_mut() = request.uri().clone();
        *copy.headers_mut() = request.headers().clone();
        *copy.extensions_mut() = request.extensions().clone();
        Some(copy)
    }
}
