//! One HTTP request of a gate, within its limits of time and size.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, Request, StatusCode, header::USER_AGENT, response::Parts};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use quorate_judge::observed::GateError;

use crate::egress::{Connector, describe_failure};

/// The size limit for a response that is kept in memory.
pub const MAX_RESPONSE_BYTES: usize = 1 << 20;

pub type HttpClient<C = Connector> = Client<HttpsConnector<C>, Full<Bytes>>;

pub type Outgoing = http::Result<Request<Full<Bytes>>>;

/// What all requests of one check share.
pub struct Caller {
    pub client: HttpClient,
    pub headers: HeaderMap,
    /// The time limit for a whole response.
    pub timeout: Duration,
}

pub fn get(url: &str) -> Outgoing {
    Request::get(url).body(Full::default())
}

/// A URL for messages. Its parameters may have credentials.
pub fn without_parameters(url: &str) -> String {
    url.split('?').next().unwrap_or_default().to_owned()
}

/// The error of a response whose status does not pass.
pub fn unexpected(url: &str, status: StatusCode) -> GateError {
    GateError::Status {
        url: without_parameters(url),
        status,
        hint: if status.is_redirection() {
            " (redirects are not followed)"
        } else {
            ""
        },
    }
}

impl Caller {
    /// Returns status and body. Messages name `url`.
    pub async fn fetch(
        &self,
        url: &str,
        request: Outgoing,
    ) -> Result<(StatusCode, Vec<u8>), GateError> {
        let mut body = Vec::new();
        let sink = |part: &[u8]| body.extend_from_slice(part);
        let head = self
            .stream(url, request, (MAX_RESPONSE_BYTES, sink))
            .await?;
        Ok((head.status, body))
    }

    /// Passes the body to `sink` as it arrives, and fails beyond `limit` bytes.
    pub async fn stream(
        &self,
        url: &str,
        request: Outgoing,
        (limit, mut sink): (usize, impl FnMut(&[u8]) + Send),
    ) -> Result<Parts, GateError> {
        let host = without_parameters(url);
        let Ok(mut request) = request else {
            return Err(GateError::Address { host });
        };
        let headers = request.headers_mut();
        headers.insert(USER_AGENT, HeaderValue::from_static("quorate-operator"));
        headers.extend(self.headers.clone());
        let response = async {
            let response = self.client.request(request).await;
            let response = response.map_err(|error| describe_failure(&error))?;
            let (head, body) = response.into_parts();
            let mut body = Limited::new(body, limit);
            while let Some(frame) = body.frame().await {
                let frame = frame.map_err(|_| {
                    format!("the response is interrupted or longer than {limit} bytes")
                })?;
                if let Some(part) = frame.data_ref() {
                    sink(part);
                }
            }
            Ok::<_, String>(head)
        };
        match tokio::time::timeout(self.timeout, response).await {
            Ok(answer) => answer.map_err(|reason| GateError::Unreachable { host, reason }),
            Err(_) => Err(GateError::TimeOut {
                host,
                limit: self.timeout,
            }),
        }
    }
}
