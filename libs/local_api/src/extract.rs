//! Extractors for the parts of a request. They enforce limits, and reject with a [`Problem`].

use std::time::Duration;

use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use http::{HeaderMap, StatusCode, header, request::Parts};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use quorate_coordination::{Process, lock::object_name};
use schemars::{JsonSchema, Schema, schema_for};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::{examples, problem::Problem};

/// The largest body of a request, in bytes.
pub const MAX_BODY_BYTES: usize = 384 * 1024;
/// How long a client may take to send a body.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest time that a request may wait, for a lock or a message.
pub const LONGEST_WAIT: Duration = Duration::from_secs(300);
/// The header that names the container that sends the request.
pub const CONTAINER: &str = "quorate-container";
/// The header with the id that the container has written to its termination log.
pub const INSTANCE: &str = "quorate-instance";

/// A JSON body. An empty body counts as an empty object.
pub struct JsonBody<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned + JsonSchema> FromRequest<S> for JsonBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        let is_json = is_json(request.headers());
        let body = Limited::new(request.into_body(), MAX_BODY_BYTES).collect();
        let bytes = match timeout(BODY_TIMEOUT, body).await {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(error)) if error.is::<LengthLimitError>() => {
                let detail = format!(
                    "the body has more than {MAX_BODY_BYTES} bytes, the maximum: send less"
                );
                return Err(Problem::new(
                    StatusCode::PAYLOAD_TOO_LARGE,
                    "too-large",
                    "The body is too large",
                    detail,
                ));
            }
            Ok(Err(_)) => return Err(Problem::invalid("the body is incomplete: send all of it")),
            Err(_) => {
                let detail = format!(
                    "the body did not arrive within {} s: send it faster",
                    BODY_TIMEOUT.as_secs()
                );
                return Err(Problem::new(
                    StatusCode::REQUEST_TIMEOUT,
                    "slow",
                    "The body arrived too slowly",
                    detail,
                ));
            }
        };
        if !bytes.is_empty() && !is_json {
            let (title, detail) = (
                "The body is not JSON",
                "send JSON, with Content-Type: application/json",
            );
            return Err(Problem::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "media-type",
                title,
                detail,
            ));
        }
        let bytes = if bytes.is_empty() {
            &b"{}"[..]
        } else {
            bytes.trim_ascii_start()
        };
        // serde would also accept an array of the fields' values.
        if !bytes.starts_with(b"{") {
            return Err(Problem::invalid("the body is not a JSON object"));
        }
        let input = serde_json::from_slice(bytes)
            .map_err(|error| Problem::invalid(describe(&error, bytes, &schema_for!(T))))?;
        Ok(Self(input))
    }
}

/// Describes what is wrong with a body. The text of the error may quote values, such as a message's
/// payload, and is used only where it does not.
fn describe(error: &serde_json::Error, body: &[u8], schema: &Schema) -> String {
    let location = format!("line {}, column {}", error.line(), error.column());
    let text = error.to_string();
    // These messages of serde quote field names only.
    let naming_fields = ["missing field", "unknown field", "duplicate field"];
    let field = examples::failed_field(body, error)
        .and_then(|name| Some((examples::value(schema, &name)?, name)));
    let reason = match field {
        _ if naming_fields.iter().any(|start| text.starts_with(start)) => text,
        Some((_, name)) if text.starts_with("unknown variant") => format!("{name} has an {text}"),
        Some((example, name)) => format!(
            "{name} is of another type or out of range, and \"{name}\": {example} would be valid"
        ),
        None if error.is_data() => {
            format!("a value is of another type or out of range at {location}")
        }
        None => return format!("the body is not valid JSON at {location}"),
    };
    format!("the body does not match the operation's schema: {reason}; see /v1/openapi.json")
}

/// Adds an example to axum's text about a query, which has the parameter between colons.
fn describe_query(text: &str, schema: &Schema) -> String {
    let example = text.split(": ").nth(1).and_then(|name| {
        let value = examples::value(schema, name)?.to_string();
        Some(format!(
            "; {name}={} would be valid",
            value.trim_matches('"')
        ))
    });
    format!("{text}{}", example.unwrap_or_default())
}

fn is_json(headers: &HeaderMap) -> bool {
    let type_ = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    type_
        .split(';')
        .next()
        .is_some_and(|type_| type_.trim().eq_ignore_ascii_case("application/json"))
}

/// The parameters of the query.
pub struct QueryParams<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned + JsonSchema> FromRequestParts<S> for QueryParams<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let query = Query::try_from_uri(&parts.uri);
        query
            .map(|Query(asked)| Self(asked))
            .map_err(|error| Problem::invalid(describe_query(&error.body_text(), &schema_for!(T))))
    }
}

/// The parameters of the path.
pub struct PathParams<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for PathParams<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let path = Path::from_request_parts(parts, state).await;
        path.map(|Path(at)| Self(at))
            .map_err(|error| Problem::invalid(error.body_text()))
    }
}

/// The container that sends a request, as far as its headers say.
#[derive(Clone, Default)]
pub struct Container {
    /// The value of `Quorate-Container`.
    pub name: Option<String>,
    /// The value of `Quorate-Instance`.
    pub instance: Option<String>,
}

impl<S: Send + Sync> FromRequestParts<S> for Container {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let header = |name: &str, is_valid: fn(&str) -> bool, expected: &str| {
            let checked = parts.headers.get(name).map(|value| match value.to_str() {
                Ok(text) if is_valid(text) => Ok(text.to_owned()),
                _ => Err(Problem::invalid(format!(
                    "the header {name} must be {expected}"
                ))),
            });
            checked.transpose()
        };
        Ok(Self {
            name: header(CONTAINER, is_label, "the name of a container (a DNS label)")?,
            instance: header(
                INSTANCE,
                Process::is_instance_id,
                "16 to 64 random letters, digits and hyphens, such as a UUID",
            )?,
        })
    }
}

/// Whether the name is a DNS label, as names of containers are.
#[must_use]
pub fn is_label(name: &str) -> bool {
    object_name(name).is_ok() && name.len() <= 63 && !name.contains('.')
}

/// Checks the name of a lock, counter or queue.
pub fn valid_name(name: &str) -> Result<&str, Problem> {
    object_name(name)
        .map(|()| name)
        .map_err(|error| Problem::invalid(error.to_string()))
}

/// Converts seconds from JSON.
pub fn seconds(what: &str, value: f64, max: Duration) -> Result<Duration, Problem> {
    let time = Duration::try_from_secs_f64(value)
        .ok()
        .filter(|time| *time <= max);
    time.ok_or_else(|| Problem::invalid(format!("{what} must be 0 to {} seconds", max.as_secs())))
}

/// Converts a duration to seconds for JSON.
#[must_use]
#[expect(
    clippy::cast_precision_loss,
    reason = "milliseconds of less than a century are exact"
)]
pub fn as_seconds(time: Duration) -> f64 {
    time.as_millis() as f64 / 1e3
}
