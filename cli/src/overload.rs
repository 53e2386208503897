//! Repeats the calls that an overloaded API server has turned away, as kubectl does.

use std::time::Duration;

use kube::Client;

/// How often a call is repeated. It is the number of client-go.
const RETRIES: usize = 10;

tokio::task_local! {
    /// How long the current call may wait in all.
    static PATIENCE: Duration;
}

/// Runs a call with repetitions. Lists, locks, counters and queues have their own, so a client
/// repeats nothing elsewhere.
pub async fn repeating<T>(patience: Duration, call: impl Future<Output = T>) -> T {
    PATIENCE.scope(patience, call).await
}

/// Returns a client that repeats the calls within [`repeating`].
#[must_use]
pub fn client(client: Client) -> Client {
    quorate_client::repeating_throttled(client, || {
        let mut patience = PATIENCE.try_with(|patience| *patience).unwrap_or_default();
        let mut retries = 0..RETRIES;
        move |asked: Option<Duration>| {
            retries.next()?;
            let pause = asked.filter(|pause| *pause < patience)?;
            patience = patience.saturating_sub(pause);
            Some(pause)
        }
    })
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
    };

    use http::{Request, Response, header::RETRY_AFTER};
    use kube::client::Body;
    use tower::service_fn;

    use super::*;
    use crate::cluster::call;

    #[tokio::test(start_paused = true)]
    async fn a_call_is_repeated_after_the_time_in_the_header() {
        for (code, is_call, sent) in [(429, true, 3), (429, false, 1), (500, true, 1)] {
            let count = Arc::new(AtomicUsize::new(0));
            let counted = Arc::clone(&count);
            let server = service_fn(move |request: Request<Body>| {
                let is_busy = counted.fetch_add(1, Ordering::Relaxed) < 2;
                let response = Response::builder().status(if is_busy { code } else { 200 });
                let response = response.header(RETRY_AFTER, "2").body(request.into_body());
                async { Ok::<_, Infallible>(response.unwrap()) }
            });
            let client = client(Client::new(server, "default"));
            let write = client.request_text(Request::post("/a").body(b"text".to_vec()).unwrap());
            let answer = if is_call {
                call("write", write).await.ok()
            } else {
                write.await.ok()
            };
            assert_eq!(count.load(Ordering::Relaxed), sent);
            assert_eq!(answer.as_deref(), (sent == 3).then_some("text"));
        }
    }
}
