//! The errors of calls, as types and as text.

use std::{error::Error, fmt, time::Duration};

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

    /// How long an overloaded API server asks to wait before a retry.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        let seconds = self.status()?.details.as_ref()?.retry_after_seconds;
        (seconds > 0).then(|| Duration::from_secs(seconds.into()))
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
