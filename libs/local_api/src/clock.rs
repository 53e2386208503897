//! The pod's clocks under `/v1/clock`: a Lamport clock and a hybrid logical clock (HLC).
//!
//! Every response carries stamps above all that the pod has seen and issued before. A client that
//! sends the stamps of a message it received along with a request makes all later stamps higher
//! than the message's.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse, Response},
    routing::post,
};
use http::{HeaderMap, HeaderValue};
use quorate_coordination::{Lamport, Session, Stamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Api,
    backend::Backend,
    extract::JsonBody,
    json::{Json, integer},
    operation::Route,
    problem::Problem,
};

/// The header with a Lamport stamp.
pub const LAMPORT: &str = "quorate-lamport";
/// The header with an HLC stamp.
pub const HLC: &str = "quorate-hlc";

/// Stamps of both clocks.
#[derive(Serialize, JsonSchema)]
pub struct ClockStamps {
    /// The Lamport stamp.
    #[schemars(range(min = 1))]
    lamport: i64,
    /// The HLC stamp: 16 hexadecimal digits that sort as the stamps do.
    #[schemars(regex(pattern = r"^[0-9a-f]{16}$"))]
    hlc: String,
}

/// The stamps of something that the client has seen, such as a received message.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ObservedStamps {
    /// The Lamport stamp.
    #[schemars(range(min = 0, max = i64::MAX))]
    #[serde(default, deserialize_with = "integer")]
    lamport: Option<i64>,
    /// The HLC stamp.
    #[schemars(regex(pattern = r"^[0-9a-f]{16}$"))]
    hlc: Option<String>,
}

impl ClockStamps {
    fn now(session: &Session) -> Self {
        let hlc = session.hlc.now(session.clock.wall());
        Self {
            lamport: session.lamport.tick(),
            hlc: hlc.to_string(),
        }
    }

    fn write(&self, headers: &mut HeaderMap) {
        headers.insert(LAMPORT, HeaderValue::from(self.lamport));
        if let Ok(hlc) = HeaderValue::try_from(&self.hlc) {
            headers.insert(HLC, hlc);
        }
    }
}

impl ObservedStamps {
    fn from_headers(headers: &HeaderMap) -> Result<Self, Problem> {
        let text = |name: &str| match headers.get(name).map(HeaderValue::to_str) {
            None => Ok(None),
            Some(Ok(text)) => Ok(Some(text.to_owned())),
            Some(Err(_)) => Err(Problem::invalid(format!(
                "the header {name} is not a valid stamp"
            ))),
        };
        let lamport = text(LAMPORT)?.map(|text| text.parse());
        let lamport = lamport
            .transpose()
            .map_err(|_| Problem::invalid(format!("the header {LAMPORT} is not a number")))?;
        Ok(Self {
            lamport,
            hlc: text(HLC)?,
        })
    }

    /// Merges both stamps, or neither if one is invalid.
    fn merge(&self, session: &Session) -> Result<(), Problem> {
        if self.lamport.is_some_and(|stamp| stamp < 0) {
            return Err(Problem::invalid("a Lamport stamp must not be negative"));
        }
        let hlc = self.hlc.as_deref().map(str::parse::<Stamp>).transpose();
        let hlc = hlc.map_err(|error| Problem::invalid(error.to_string()))?;
        let wall = session.clock.wall();
        let ahead = |detail: String| {
            Problem::conflict(
                "clock-ahead",
                "The stamp is too far ahead of this pod's clock",
                detail,
            )
        };
        if let Some(stamp) = self.lamport
            && !Lamport::is_plausible(stamp, wall)
        {
            return Err(ahead(format!(
                "no Lamport clock can have counted to {stamp}: send only stamps that you received"
            )));
        }
        if let Some(stamp) = hlc {
            session
                .hlc
                .observe(stamp, wall)
                .map_err(|error| ahead(error.to_string()))?;
        }
        if let Some(lamport) = self.lamport {
            session.lamport.observe(lamport);
        }
        Ok(())
    }
}

/// The routes of the clocks.
pub fn routes<B: Backend>() -> [Route<B>; 2] {
    let tick = Route::new(
        ("post", "/v1/clock/tick"),
        "tick",
        "Issue stamps above all that the sidecar has seen and issued since its start",
        post(tick::<B>),
    );
    let merge = Route::new(
        ("post", "/v1/clock/merge"),
        "merge",
        "Merge the stamps of a received message, and issue stamps above them",
        post(merge::<B>),
    );
    [tick, merge.body::<ObservedStamps>()].map(|route| {
        route
            .returns::<ClockStamps>(200, "The new stamps")
            .problems(&[409])
    })
}

/// `POST /v1/clock/tick`
async fn tick<B: Backend>(State(api): State<Arc<Api<B>>>) -> Response {
    stamped_response(&api.session)
}

/// `POST /v1/clock/merge`
async fn merge<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    JsonBody(seen): JsonBody<ObservedStamps>,
) -> Result<Response, Problem> {
    seen.merge(&api.session)?;
    Ok(stamped_response(&api.session))
}

fn stamped_response(session: &Session) -> Response {
    let stamps = ClockStamps::now(session);
    let mut headers = HeaderMap::new();
    stamps.write(&mut headers);
    (headers, Json(stamps)).into_response()
}

/// Merges the stamps of a request, and adds stamps to the response.
pub async fn stamp<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    request: Request,
    next: Next,
) -> Response {
    let seen =
        ObservedStamps::from_headers(request.headers()).and_then(|seen| seen.merge(&api.session));
    let mut response = match seen {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    };
    if !response.headers().contains_key(LAMPORT) {
        ClockStamps::now(&api.session).write(response.headers_mut());
    }
    response
}
