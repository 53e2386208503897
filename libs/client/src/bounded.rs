//! A bound for responses. kube reads a body, or a line of a watch, however long it is.

use futures::StreamExt;
use http::Request;
use http_body_util::{BodyStream, StreamBody};
use kube::{Client, client::Body};
use tower::{BoxError, service_fn};

use crate::{scanner::Scanner, splitter::Split};

/// Returns a client whose calls fail when a response, or an event of a watch, would take more than
/// `mebibytes` of memory. [`crate::list`] and [`crate::watch`] bound each object instead.
#[must_use]
pub fn bounded(client: Client, mebibytes: usize) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = service_fn(move |request: Request<Body>| {
        let client = client.clone();
        let is_split = request.extensions().get::<Split>().is_some();
        let is_watch = crate::is_watch(request.uri());
        async move {
            let response = client.send(request).await?;
            // The body of an error is read as a whole, whatever was requested.
            let is_success = response.status().is_success();
            let mut limit = (!is_split || !is_success).then(|| Limit {
                mebibytes,
                per_line: is_watch && is_success,
                scanner: Scanner::default(),
            });
            Ok::<_, kube::Error>(response.map(|body| {
                StreamBody::new(BodyStream::new(body).map(move |frame| {
                    let frame = frame?;
                    if let (Some(limit), Some(data)) = (&mut limit, frame.data_ref()) {
                        limit.count(data)?;
                    }
                    Ok::<_, BoxError>(frame)
                }))
            }))
        }
    });
    Client::new(service, namespace)
}

struct Limit {
    mebibytes: usize,
    per_line: bool,
    scanner: Scanner,
}

impl Limit {
    fn count(&mut self, data: &[u8]) -> Result<(), BoxError> {
        if !self.per_line {
            return self.add(data);
        }
        for part in data.split_inclusive(|byte| *byte == b'\n') {
            self.add(part)?;
            if part.ends_with(b"\n") {
                self.scanner = Scanner::default();
            }
        }
        Ok(())
    }

    fn add(&mut self, mut data: &[u8]) -> Result<(), BoxError> {
        while self.scanner.next_bracket(&mut data).is_some() {}
        let limit = self.mebibytes;
        if self.scanner.weight > limit << 20 {
            return Err(
                format!("the response is too large: it needs more than {limit} MiB").into(),
            );
        }
        Ok(())
    }
}
