//! The errors of calls, as types and as text.

use std::{error::Error, fmt, io, iter, time::Duration};

use kube::core::Status;

/// A failed call.
#[derive(Debug, thiserror::Error)]
#[error("{call}: {cause}")]
pub struct ApiError {
    /// The call and its object: `create Secret shop/web.quorate`.
    pub call: String,
    /// Why the call failed.
    pub cause: Cause,
}

/// Why a call failed.
#[derive(Debug)]
pub enum Cause {
    /// There was no response within this time. A write may still succeed.
    TimeOut(Duration),
    /// The API server rejected the call, or there was no connection.
    Kube(Box<kube::Error>),
}

impl ApiError {
    /// The HTTP status of the response, if there was one.
    #[must_use]
    pub fn code(&self) -> Option<u16> {
        self.cause.code()
    }

    /// Whether the API server rejected the call for a reason that a retry does not change. See
    /// [`Cause::is_rejection`].
    #[must_use]
    pub fn is_rejection(&self) -> bool {
        self.cause.is_rejection()
    }
}

impl Cause {
    /// The API server's response, if there was one.
    #[must_use]
    pub fn status(&self) -> Option<&Status> {
        match self {
            Self::Kube(error) => match &**error {
                kube::Error::Api(status) => Some(status),
                _ => None,
            },
            Self::TimeOut(_) => None,
        }
    }

    /// The HTTP status of the response, if there was one.
    #[must_use]
    pub fn code(&self) -> Option<u16> {
        self.status().map(|status| status.code)
    }

    /// Whether the API server rejected the call for a reason that a retry does not change. After
    /// any other error, the result of a write is unknown.
    #[must_use]
    pub fn is_rejection(&self) -> bool {
        self.code()
            .is_some_and(|code| (400..500).contains(&code) && code != 429 && code != 408)
    }

    /// Whether no API server responded. See [`crate::Backoff::after_error`].
    #[must_use]
    pub fn is_outage(&self) -> bool {
        match self {
            Self::TimeOut(_) => true,
            Self::Kube(error) => is_disconnected(&**error),
        }
    }

    /// How long an overloaded API server asks to wait before a retry.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        crate::retry_after::of(self.status()?)
    }
}

impl From<kube::Error> for Cause {
    fn from(error: kube::Error) -> Self {
        Self::Kube(Box::new(error))
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TimeOut(limit) if limit.subsec_nanos() == 0 => {
                write!(f, "no response within {} s", limit.as_secs())
            }
            Self::TimeOut(limit) => write!(f, "no response within {} ms", limit.as_millis()),
            Self::Kube(error) => f.write_str(&describe(error)),
        }
    }
}

/// Returns whether a connection could not be made, or broke. A wrong certificate is neither.
pub(crate) fn is_disconnected(error: &(dyn Error + 'static)) -> bool {
    use io::ErrorKind::{
        BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset, HostUnreachable,
        NetworkUnreachable, TimedOut, UnexpectedEof,
    };
    iter::successors(Some(error), |error| (*error).source()).any(|error| {
        if let Some(error) = error.downcast_ref::<hyper::Error>() {
            return error.is_incomplete_message() || error.is_canceled();
        }
        error.downcast_ref::<io::Error>().is_some_and(|error| {
            let is_broken = matches!(
                error.kind(),
                BrokenPipe
                    | ConnectionAborted
                    | ConnectionRefused
                    | ConnectionReset
                    | HostUnreachable
                    | NetworkUnreachable
                    | TimedOut
                    | UnexpectedEof
            );
            // `source` skips the error that an I/O error wraps.
            is_broken || error.get_ref().is_some_and(|inner| is_disconnected(inner))
        })
    })
}

/// Describes an error for people.
#[must_use]
pub fn describe(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => format!("{} ({})", status.message, status.code),
        // The parser's error would quote the response.
        kube::Error::SerdeError(_) => "the response is not the expected object".to_owned(),
        other => error_chain(other),
    }
}

/// Formats an error with its causes, without which "client error (Connect)" explains nothing.
///
/// Each cause is named once: many errors repeat the text of their cause, and a client that wraps
/// another one repeats "`ServiceError`".
#[must_use]
pub fn error_chain(error: &dyn Error) -> String {
    let (mut texts, mut next) = (Vec::new(), Some(error));
    while let Some(error) = next {
        texts.push(error.to_string());
        next = error.source();
    }
    let mut parts: Vec<&str> = Vec::new();
    for (index, text) in texts.iter().enumerate() {
        let cause = texts.get(index + 1).map_or("", String::as_str);
        let own = text.strip_suffix(cause).unwrap_or(text);
        let own = own.trim_end_matches([':', ' ']);
        if !own.is_empty() && !parts.iter().any(|part| part.contains(own)) {
            parts.push(own);
        }
    }
    parts.join(": ")
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    fn service(error: impl Into<Box<dyn Error + Send + Sync>>) -> kube::Error {
        kube::Error::Service(error.into())
    }

    #[test]
    fn each_cause_is_named_once() {
        let refused = || io::Error::other("connection refused");
        assert_eq!(
            error_chain(&service(service(service(refused())))),
            "ServiceError: connection refused"
        );
        let text = "the watch failed";
        assert_eq!(error_chain(&io::Error::other(text)), text);
        let nested = kube::Error::ReadEvents(io::Error::other(service(refused())));
        assert_eq!(
            error_chain(&nested),
            "Error reading events stream: ServiceError: connection refused"
        );
    }

    /// Returns the error of a call to a server that treats each connection like this.
    async fn error_of(scheme: &str, serve: Option<&'static [u8]>) -> Cause {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        if let Some(response) = serve {
            tokio::spawn(async move {
                let (mut connection, _) = listener.accept().await.unwrap();
                assert!(connection.read(&mut [0; 4096]).await.unwrap() > 0);
                connection.write_all(response).await.unwrap();
            });
        } else {
            drop(listener);
        }
        let mut config = kube::Config::new(url.parse().unwrap());
        config.root_cert = Some(Vec::new());
        let client = crate::client(config).unwrap();
        client.apiserver_version().await.unwrap_err().into()
    }

    #[tokio::test]
    async fn only_a_missing_response_is_an_outage() {
        let failure: &[u8] = b"HTTP/1.1 500 Internal Server Error\r\ncontent-length: 0\r\n\r\n";
        for (scheme, response, is_outage) in [
            ("https", None, true),
            // A load balancer without a backend closes each connection.
            ("https", Some(&b""[..]), true),
            ("http", Some(b""), true),
            ("http", Some(failure), false),
            // TLS fails.
            ("https", Some(failure), false),
        ] {
            let error = error_of(scheme, response).await;
            assert_eq!(error.is_outage(), is_outage, "{scheme}: {error}");
        }
    }

    #[test]
    fn only_some_client_errors_are_final() {
        let cause = |code: u16| {
            let status = Status::failure("no", "").with_code(code);
            Cause::from(kube::Error::Api(status.boxed()))
        };
        let codes = [400, 403, 408, 409, 422, 429, 500, 503];
        let is_final = codes.map(|code| cause(code).is_rejection());
        assert_eq!(
            is_final,
            [true, true, false, true, true, false, false, false]
        );
        assert!(!Cause::TimeOut(Duration::from_secs(1)).is_rejection());
    }
}
