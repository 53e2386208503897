//! Repeats the calls of a review that the API server has throttled.
//!
//! A review that fails costs its pod the copies, and `Retry-After` can be longer than the whole
//! review. So the pauses are short. The load stays small, because only a few reviews run at a time.

use std::time::Duration;

use kube::Client;

/// The pauses between the attempts, in milliseconds.
const PAUSES: [u64; 6] = [100, 300, 700, 1000, 1000, 1000];

/// A client that repeats such calls.
pub(super) fn with_retries(client: Client) -> Client {
    quorate_client::repeating_throttled(client, || {
        let mut pauses = PAUSES.into_iter();
        move |_: Option<Duration>| pauses.next().map(Duration::from_millis)
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::client::Body;
    use tower::service_fn;

    use super::*;

    /// Answers the first calls with a code, and then with the body of the request.
    fn server(code: u16, times: usize) -> Client {
        let mut codes = std::iter::repeat_n(code, times);
        let answer = move |request: Request<Body>| {
            let response = Response::builder()
                .status(codes.next().unwrap_or(200))
                .header("retry-after", "8");
            std::future::ready(Ok::<_, Infallible>(
                response.body(request.into_body()).unwrap(),
            ))
        };
        Client::new(service_fn(answer), "shop")
    }

    #[tokio::test(start_paused = true)]
    async fn a_throttled_call_is_repeated_within_the_review() {
        let ask = async |client: Client| {
            let answer = client.request_text(Request::new(b"copy".to_vec()));
            tokio::time::timeout(super::super::protection::TIME_LIMIT, answer)
                .await
                .unwrap()
                .ok()
        };
        assert_eq!(ask(server(429, 1)).await, None);
        assert_eq!(ask(with_retries(server(429, 6))).await.unwrap(), "copy");
        assert_eq!(ask(with_retries(server(429, 7))).await, None);
        assert_eq!(ask(with_retries(server(403, 1))).await, None);
    }
}
