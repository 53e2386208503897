//! Gives a client that somebody else has built the properties of [`crate::client`].

use std::convert::Infallible;

use futures::stream;
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use kube::{
    Client,
    client::{Body, DynBody},
};
use tokio::time::timeout;
use tower::{BoxError, service_fn};

use crate::{connect::MAX_SILENCE, pool::Pool, retry_after};

/// Returns a client that sends each request once, ends silent responses, connects again after a
/// time-out, and keeps `Retry-After`, however `client` is configured. It must be called in a tokio
/// runtime.
#[must_use]
pub fn wrap(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    // kube can repeat only a body that is in memory. So each body is sent as a stream, which is
    // what kube makes of a response.
    let echo = |request: Request<Body>| async move {
        Ok::<_, Infallible>(Response::new(request.into_body()))
    };
    let streams = Client::new(service_fn(echo), "");
    let pool = Pool::default();
    let service = service_fn(move |request: Request<Body>| {
        let (client, streams, pool) = (client.clone(), streams.clone(), pool.clone());
        async move {
            let (parts, body) = request.into_parts();
            let body = streams.send(Request::new(body)).await?.into_body();
            let mut request = Request::from_parts(parts, body);
            pool.flush(&client).await;
            let pending = pool.begin(&mut request);
            let response = client.send(request).await?;
            pending.answered(&response);
            Ok::<_, kube::Error>(retry_after::keep(response.map(limit_silence)))
        }
    });
    Client::new(service, namespace)
}

fn limit_silence(body: Body) -> Box<DynBody> {
    let frames = stream::try_unfold(body, |mut body| async move {
        let frame = timeout(MAX_SILENCE, body.frame()).await;
        let frame = frame.map_err(|_| "the connection has gone silent")?;
        Ok::<_, BoxError>(frame.transpose()?.map(|frame| (frame, body)))
    });
    Box::new(StreamBody::new(Box::pin(frames)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wrapped_client_ends_a_silent_response() {
        let silent = service_fn(|_: Request<Body>| async {
            let body: Box<DynBody> = Box::new(StreamBody::new(stream::pending()));
            Ok::<_, Infallible>(Response::new(body))
        });
        let client = Client::new(silent, "default");
        let read =
            async |client: Client| timeout(MAX_SILENCE * 2, client.apiserver_version()).await;
        assert!(read(client.clone()).await.is_err(), "kube waits forever");
        let error = read(wrap(client)).await.unwrap().unwrap_err();
        assert!(error.to_string().contains("silent"), "{error}");
    }
}
