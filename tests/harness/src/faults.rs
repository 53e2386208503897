//! A client with injected faults between it and the API server: error responses, resets, replies
//! that are lost after a write was applied, requests that are delayed, duplicated, or applied after
//! the client got a reset, and watches that fail, stall or end.

use std::{error::Error, io, path::Path, sync::Arc, time::Duration};

use anyhow::Result;
use futures::StreamExt;
use http::{Request, Response};
use http_body_util::{BodyExt, BodyStream, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::Bytes;
use kube::{Client, client::Body};
use quorate_coordination::Random;
use serde_json::json;
use tokio::time::sleep;

use crate::cluster;

/// An error of a connection.
pub type Boxed = Box<dyn Error + Send + Sync>;
/// A response whose body may break.
pub type Answer = Response<UnsyncBoxBody<Bytes, Boxed>>;

/// How often faults occur, and how long delays last.
#[derive(Debug)]
pub struct FaultProfile {
    /// The percentage of requests with a fault.
    pub percent: u64,
    /// The longest delay of a request or a watch.
    pub stall: Duration,
    /// The source of random numbers.
    pub random: Random,
}

/// A fault of one request.
#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The request is not applied, and gets this error code.
    Rejected(u16),
    /// The request is not applied, and the connection is reset.
    Reset,
    /// The request is applied, and the connection is reset before the reply.
    LostReply,
    /// The request is applied, but gets this error code, as from a proxy.
    AppliedAndRejected(u16),
    /// The request reaches the API server late.
    DelayedRequest(Duration),
    /// The connection is reset, and the request is applied afterwards.
    AppliedAfterReset(Duration),
    /// The request is applied, and reaches the API server again later.
    Duplicated(Duration),
    /// The reply is delayed.
    DelayedReply(Duration),
}

impl FaultProfile {
    fn one_of<T: Copy>(&self, from: &[T]) -> Option<T> {
        let index = self.random.bits() % u64::try_from(from.len()).ok()?.max(1);
        from.get(usize::try_from(index).ok()?).copied()
    }

    fn next_fault(&self) -> Option<Fault> {
        if self.random.bits() % 100 >= self.percent {
            return None;
        }
        let stall = self.random.up_to(self.stall);
        let code = self.one_of(&[409, 429, 500, 504])?;
        // Not 409: a server that reports a conflict has not applied the request.
        let after = self.one_of(&[429, 500, 504])?;
        self.one_of(&[
            Fault::Rejected(code),
            Fault::Reset,
            Fault::LostReply,
            Fault::LostReply,
            Fault::AppliedAndRejected(after),
            Fault::DelayedRequest(stall),
            Fault::AppliedAfterReset(stall),
            Fault::Duplicated(stall),
            Fault::DelayedReply(stall),
        ])
    }
}

/// Returns a client whose requests have these faults.
///
/// # Errors
/// When the kubeconfig cannot be used.
pub async fn client(kubeconfig: &Path, profile: FaultProfile) -> Result<Client> {
    let (client, profile) = (cluster::client(kubeconfig).await?, Arc::new(profile));
    let namespace = client.default_namespace().to_owned();
    let service =
        tower::service_fn(move |request| send(client.clone(), Arc::clone(&profile), request));
    Ok(Client::new(service, namespace))
}

/// Sends one request, perhaps with a fault.
pub async fn send(
    client: Client,
    profile: Arc<FaultProfile>,
    request: Request<Body>,
) -> Result<Answer, Boxed> {
    let is_watch = request
        .uri()
        .query()
        .is_some_and(|query| query.contains("watch="));
    let (parts, body) = request.into_parts();
    let body = body.collect_bytes().await?;
    let request = || Request::from_parts(parts.clone(), Body::from(body.clone()));
    let fault = profile.next_fault();
    match fault {
        Some(Fault::Rejected(code)) => return error_response(code),
        Some(Fault::Reset) => return Err(reset()),
        Some(Fault::DelayedRequest(stall)) => sleep(stall).await,
        Some(Fault::AppliedAfterReset(stall)) => {
            send_later(client, stall, request());
            return Err(reset());
        }
        _ => {}
    }
    let answer = client.send(request()).await?;
    match fault {
        Some(Fault::LostReply) => return Err(reset()),
        Some(Fault::AppliedAndRejected(code)) => return error_response(code),
        Some(Fault::Duplicated(stall)) => send_later(client, stall, request()),
        Some(Fault::DelayedReply(stall)) => sleep(stall).await,
        _ => {}
    }
    let answer = answer.map(|body| body.map_err(Into::into).boxed_unsync());
    Ok(if is_watch {
        interrupt_watch(answer, &profile)
    } else {
        answer
    })
}

/// Sends the request after a delay, even if the client has ended by then.
fn send_later(client: Client, stall: Duration, request: Request<Body>) {
    tokio::spawn(async move {
        sleep(stall).await;
        // The reply has no receiver.
        drop(client.send(request).await);
    });
}

/// Ends a watch after a while without an error, and stalls it at random before that.
fn interrupt_watch(answer: Answer, profile: &Arc<FaultProfile>) -> Answer {
    let end = sleep(profile.random.up_to(profile.stall * 10));
    let profile = Arc::clone(profile);
    answer.map(|body| {
        let late = BodyStream::new(body).then(move |frame| {
            let stall = if profile.next_fault().is_some() {
                profile.random.up_to(profile.stall)
            } else {
                Duration::ZERO
            };
            async move {
                sleep(stall).await;
                frame
            }
        });
        StreamBody::new(late.take_until(end)).boxed_unsync()
    })
}

fn error_response(code: u16) -> Result<Answer, Boxed> {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": "Fault",
        "message": "rejected by the fault injection",
    });
    let body = Full::new(Bytes::from(status.to_string()))
        .map_err(|never| match never {})
        .boxed_unsync();
    Ok(Response::builder()
        .status(code)
        .header("content-type", "application/json")
        .body(body)?)
}

fn reset() -> Boxed {
    io::Error::from(io::ErrorKind::ConnectionReset).into()
}
