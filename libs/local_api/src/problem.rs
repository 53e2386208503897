//! Errors as RFC 9457 problem details. A detail says what happened, to which object, and what to
//! do.

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use http::{HeaderValue, StatusCode, header};
use quorate_coordination::{
    LockError, OperationError, clusters::ClusterQuorumError, lock::LockOpenError, quorum::OpenError,
};
use schemars::JsonSchema;
use serde::Serialize;

/// The media type of problems.
pub const PROBLEM: &str = "application/problem+json";
/// The prefix of problem types. They are names, not addresses.
const TYPE: &str = "tag:quorate.io,2026:";

/// A problem. Its detail never holds the content of a file or a message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Problem {
    status: StatusCode,
    kind: &'static str,
    title: &'static str,
    detail: String,
}

/// An RFC 9457 problem.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Problem")]
pub struct ProblemBody {
    /// Identifies the kind of problem, for programs to compare. A `tag:` URI.
    #[serde(rename = "type")]
    type_: String,
    /// The kind of problem, for people.
    title: String,
    /// The HTTP status code.
    #[schemars(range(min = 400, max = 599))]
    status: u16,
    /// What happened, to which object, and what to do.
    detail: String,
}

impl Problem {
    /// Creates a problem of this kind.
    pub fn new(
        status: StatusCode,
        kind: &'static str,
        title: &'static str,
        detail: impl Into<String>,
    ) -> Self {
        Self {
            status,
            kind,
            title,
            detail: detail.into(),
        }
    }

    /// The request is invalid.
    pub fn invalid(detail: impl Into<String>) -> Self {
        Self::new(
            StatusCode::BAD_REQUEST,
            "invalid",
            "The request is invalid",
            detail,
        )
    }

    /// The requested object does not exist.
    pub fn not_found(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "unknown", "Not found", detail)
    }

    /// The lock or message is no longer held.
    pub fn gone(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::GONE, "gone", "No longer held", detail)
    }

    /// The request cannot be served now.
    pub fn unavailable(detail: impl Into<String>) -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            "Currently unavailable",
            detail,
        )
    }

    /// The API server has rejected the operation.
    pub fn rejected(detail: impl Into<String>) -> Self {
        let title = "The API server rejected the operation";
        Self::new(StatusCode::BAD_GATEWAY, "rejected", title, detail)
    }

    /// Whether the fault is not the request's.
    pub(crate) fn is_of_server(&self) -> bool {
        self.status.is_server_error()
    }

    /// The pod has reached a limit.
    pub fn too_many(detail: impl Into<String>) -> Self {
        Self::new(
            StatusCode::TOO_MANY_REQUESTS,
            "too-many",
            "The pod has reached a limit",
            detail,
        )
    }

    /// Another client was first, or the state forbids the operation.
    pub fn conflict(kind: &'static str, title: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, kind, title, detail)
    }

    /// The JSON body.
    #[must_use]
    pub fn text(&self) -> String {
        let body = ProblemBody {
            type_: format!("{TYPE}{}", self.kind),
            title: self.title.to_owned(),
            status: self.status.as_u16(),
            detail: self.detail.clone(),
        };
        // Strings and a number always serialize.
        serde_json::to_string(&body).unwrap_or_default()
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = Response::new(Body::from(self.text()));
        *response.status_mut() = self.status;
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, HeaderValue::from_static(PROBLEM));
        if matches!(
            self.status,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        ) {
            response
                .headers_mut()
                .insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

impl From<OperationError> for Problem {
    fn from(error: OperationError) -> Self {
        let detail = error.to_string();
        match error {
            OperationError::Refused { .. } => Self::rejected(detail),
            OperationError::Missing { .. } => Self::not_found(detail),
            OperationError::TimedOut { .. } => Self::unavailable(detail),
            OperationError::Unknown { .. } => Self::uncertain(detail),
        }
    }
}

impl Problem {
    /// The API server gave no answer, so the operation may have taken effect.
    pub fn uncertain(detail: impl Into<String>) -> Self {
        Self::new(
            StatusCode::GATEWAY_TIMEOUT,
            "uncertain",
            "The outcome is unknown",
            detail,
        )
    }
}

impl From<LockError> for Problem {
    fn from(error: LockError) -> Self {
        let detail = error.to_string();
        match error {
            LockError::Invalid(_) => Self::invalid(detail),
            LockError::Busy { .. } => Self::conflict("lock-busy", "Others hold the lock", detail),
            LockError::OtherPermits { .. } => Self::conflict(
                "other-permits",
                "The semaphore has a different number of permits",
                detail,
            ),
            LockError::Full { .. } => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "lock-full",
                "Too many claims wait for the lock",
                detail,
            ),
            LockError::NoSuchClaim { .. } | LockError::Lost { .. } => Self::gone(detail),
            LockError::Operation(error) => error.into(),
        }
    }
}

impl From<ClusterQuorumError> for Problem {
    fn from(error: ClusterQuorumError) -> Self {
        let detail = error.to_string();
        if error.is_missing() {
            Self::not_found(detail)
        } else if error.is_outage() {
            Self::unavailable(detail)
        } else {
            Self::rejected(detail)
        }
    }
}

impl From<OpenError> for Problem {
    fn from(error: OpenError) -> Self {
        if error.is_outage() {
            Self::unavailable(error.to_string())
        } else {
            Self::rejected(error.to_string())
        }
    }
}

impl From<LockOpenError> for Problem {
    fn from(error: LockOpenError) -> Self {
        match error {
            LockOpenError::Lock(error) => error.into(),
            LockOpenError::ClusterQuorum(error) => error.into(),
            LockOpenError::Open(error) => error.into(),
            other => Self::rejected(other.to_string()),
        }
    }
}
