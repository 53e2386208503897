//! Streams a page: a line of JSON with its whole document, whenever that changes. The browser pulls
//! the stream, so nothing queues up for a slow one, and the watches end with the response.

use std::{convert::Infallible, time::Duration};

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use futures::{Stream, StreamExt, stream};
use serde_json::Value;
use tokio::time::timeout;

/// How long changes are collected for one document.
const BATCH_TIME: Duration = Duration::from_millis(200);
/// Documents also change without an event: a lock becomes overdue, or a right ends.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The watches behind a page.
pub trait Page: Send + 'static {
    /// Takes in the next event. Dropping the future loses none.
    fn advance(&mut self) -> impl Future<Output = ()> + Send;

    /// Returns the document, or `None` before the first lists are complete.
    fn document(&mut self) -> impl Future<Output = Option<Value>> + Send;
}

pub fn respond(page: impl Page) -> Response {
    let body = Body::from_stream(lines(page).map(Ok::<_, Infallible>));
    ([("content-type", "application/x-ndjson")], body).into_response()
}

fn lines(page: impl Page) -> impl Stream<Item = String> + Send {
    stream::unfold((page, String::new()), |(mut page, sent)| async move {
        loop {
            let _ = timeout(REFRESH_INTERVAL, page.advance()).await;
            let batch = async {
                loop {
                    page.advance().await;
                }
            };
            let _: Result<(), _> = timeout(BATCH_TIME, batch).await;
            let line = page.document().await.map(|json| json.to_string() + "\n");
            if let Some(line) = line.filter(|line| *line != sent) {
                return Some((line.clone(), (page, line)));
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts to 500, by an event each millisecond.
    struct Counting(u32, tokio::time::Interval);

    impl Page for Counting {
        async fn advance(&mut self) {
            self.1.tick().await;
            self.0 = (self.0 + 1).min(500);
        }

        fn document(&mut self) -> impl Future<Output = Option<Value>> {
            std::future::ready(Some(self.0.into()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_of_events_makes_few_documents() {
        let page = Counting(0, tokio::time::interval(Duration::from_millis(1)));
        let end = tokio::time::sleep(Duration::from_secs(2));
        let sent: Vec<_> = lines(page).take_until(end).collect().await;
        assert_eq!(sent[2..], ["500\n"]);
    }
}
