//! Takes the objects out of a response while it arrives, so that only one is in memory at a time.

use std::{io, pin::Pin};

use futures::{AsyncBufRead, AsyncBufReadExt};
use http::{HeaderValue, Request, header::ACCEPT_ENCODING};
use kube::Client;

use crate::scanner::Scanner;

/// The longest text of an object. etcd stores 1.5 MiB, and JSON writes a byte as up to six.
const MAX_OBJECT_BYTES: usize = 12 << 20;
/// The longest text around the objects.
const MAX_ENVELOPE_BYTES: usize = 1 << 20;

/// Marks a request whose response a [`Splitter`] reads, and so bounds.
#[derive(Clone, Copy)]
pub struct Split;

/// A response that is being read.
pub struct Splitter {
    body: Pin<Box<dyn AsyncBufRead + Send>>,
    scanner: Scanner,
    /// The number of brackets around each object.
    depth: usize,
    /// The text around the objects so far, with a `0` for each of them.
    pub envelope: Vec<u8>,
}

impl Splitter {
    /// Sends a request whose response has objects within `depth` brackets.
    pub async fn open(
        client: &Client,
        mut request: Request<Vec<u8>>,
        depth: usize,
    ) -> kube::Result<Self> {
        request.extensions_mut().insert(Split);
        // kube decompresses only the first event of a compressed watch.
        let identity = HeaderValue::from_static("identity");
        request.headers_mut().insert(ACCEPT_ENCODING, identity);
        Ok(Self {
            body: Box::pin(client.request_stream(request).await?),
            scanner: Scanner::default(),
            depth,
            envelope: Vec::new(),
        })
    }

    /// Returns the text of the next object, or `None` at the end of the response.
    pub async fn next(&mut self) -> kube::Result<Option<String>> {
        let failed = |error: io::Error| kube::Error::Service(error.into());
        let mut object = Vec::new();
        loop {
            let arrived = self.body.fill_buf().await.map_err(failed)?;
            if arrived.is_empty() {
                return Ok(None);
            }
            let was_inside = self.scanner.depth > self.depth;
            let (mut rest, mut is_inside) = (arrived, was_inside);
            while is_inside == was_inside && self.scanner.next_bracket(&mut rest).is_some() {
                is_inside = self.scanner.depth > self.depth;
            }
            let length = arrived.len() - rest.len();
            match &arrived[..length] {
                part if was_inside => object.extend(part),
                [before @ .., bracket] if is_inside => {
                    self.envelope.extend(before.iter().chain(b"0"));
                    object.push(*bracket);
                }
                part => self.envelope.extend(part),
            }
            self.body.consume_unpin(length);
            if object.len() > MAX_OBJECT_BYTES || self.envelope.len() > MAX_ENVELOPE_BYTES {
                let problem = "the response is too large: no API server stores such an object";
                return Err(failed(io::Error::other(problem)));
            }
            if was_inside && !is_inside {
                return String::from_utf8(object)
                    .map(Some)
                    .map_err(kube::Error::FromUtf8);
            }
        }
    }
}
