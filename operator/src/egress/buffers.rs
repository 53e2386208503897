//! Bounds the responses of a namespace's members in sum. A bound for each is not enough, since a
//! tenant chooses the number of members.

use futures::StreamExt;
use http::Request;
use http_body_util::{BodyStream, StreamBody};
use kube::{Client, client::Body};
use quorate_client::Scanner;
use tokio::sync::OwnedSemaphorePermit;
use tower::{BoxError, service_fn};

use crate::NamespaceLimit;

const MAX_MIB: usize = 24;

/// The bytes that the open responses of each namespace may buffer.
static BYTES: NamespaceLimit<{ MAX_MIB << 20 }> = NamespaceLimit::new();

/// Returns a client whose responses fail when the namespace has no room for them.
pub fn charged_to(namespace: &str, client: Client) -> Client {
    let (namespace, default) = (namespace.to_owned(), client.default_namespace().to_owned());
    let service = service_fn(move |request: Request<Body>| {
        let client = client.clone();
        let mut buffer = Buffer {
            namespace: namespace.clone(),
            is_watch: quorate_client::is_watch(request.uri()),
            ..Buffer::default()
        };
        async move {
            let response = client.send(request).await?;
            Ok::<_, kube::Error>(response.map(|body| {
                StreamBody::new(BodyStream::new(body).map(move |frame| {
                    let frame = frame?;
                    if let Some(data) = frame.data_ref() {
                        buffer.add(data)?;
                    }
                    Ok::<_, BoxError>(frame)
                }))
            }))
        }
    });
    Client::new(service, default)
}

/// What the reader of a response holds: all of it, or the longest event of a watch.
#[derive(Default)]
struct Buffer {
    namespace: String,
    is_watch: bool,
    scanner: Scanner,
    length: usize,
    capacity: Option<OwnedSemaphorePermit>,
}

impl Buffer {
    fn add(&mut self, data: &[u8]) -> Result<(), String> {
        for part in data.split_inclusive(|byte| *byte == b'\n') {
            self.length += part.len();
            if self
                .capacity
                .as_ref()
                .is_none_or(|held| held.num_permits() < self.length)
            {
                self.capacity = None;
                let full =
                    || format!("the responses of the namespace's members exceed {MAX_MIB} MiB");
                self.capacity = Some(
                    BYTES
                        .try_take(&self.namespace, self.length.next_multiple_of(4096))
                        .ok_or_else(full)?,
                );
            }
            // A line break within an event frees nothing.
            if self.is_watch && self.scanner.ends_value(part) {
                self.length = 0;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    /// Returns a response that has arrived and is still open, unless there was no room.
    async fn open(namespace: &str, url: &str, text: &str) -> Option<Body> {
        let text = text.as_bytes().to_vec();
        let server = service_fn(move |_: Request<Body>| {
            std::future::ready(http::Response::builder().body(Body::from(text.clone())))
        });
        let client = charged_to(namespace, Client::new(server, "default"));
        let request = Request::get(url).body(Body::empty()).unwrap();
        let mut body = client.send(request).await.unwrap().into_body();
        body.frame().await.unwrap().is_ok().then_some(body)
    }

    #[tokio::test]
    async fn responses_of_members_are_bounded_in_sum() {
        let _most = BYTES.try_take("full", (MAX_MIB << 20) - 50_000).unwrap();
        let (events, unfinished) = ("{}\n".repeat(10_000), "[1\n".repeat(10_000));
        let first = open("full", "/", &events).await.unwrap();
        assert!(open("full", "/", &events).await.is_none());
        assert!(open("full", "/?watch=true", &unfinished).await.is_none());
        assert!(open("full", "/?watch=true", &events).await.is_some());
        assert!(open("other", "/", &events).await.is_some());
        drop(first);
        assert!(open("full", "/", &events).await.is_some());
    }
}
