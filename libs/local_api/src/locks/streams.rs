//! The responses that hold a lock for as long as they stay open.

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::State,
    response::{IntoResponse, Response},
};
use futures::{Stream, StreamExt, stream};
use http::{HeaderValue, header};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::{Acquire, HoldEvent, acquire_lock, handles::LockPath, leases};
use crate::{
    Api, Problem,
    backend::Backend,
    extract::{Container, JsonBody, PathParams, as_seconds},
    lock_manager::HeldLock,
};

/// The media type of JSON lines.
pub const NDJSON: &str = "application/x-ndjson";
/// The heartbeats of a lease in its TTL. A client that relies on them alone has time to stop.
const HEARTBEATS: u32 = 6;

/// `POST /v1/locks/{name}/hold`
pub async fn hold<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(path): PathParams<LockPath>,
    container: Container,
    JsonBody(request): JsonBody<Acquire>,
) -> Result<Response, Problem> {
    let (kept, lingers) = (api.long_requests.keep(), request.linger == Some(true));
    let granted = acquire_lock(&api, (&path, container), &request, lingers).await?;
    let (held, pause) = (granted.held, request.ttl()? / 3);
    let first = HoldEvent::Granted {
        token: held.token,
        slots: granted.slots,
        valid_for: as_seconds(granted.valid_for),
        lease: lingers.then_some(granted.lease),
    };
    let later = stream::unfold(Some(held), move |held| async move {
        let held = held?;
        let event = next_event(&held, sleep(pause), None).await;
        let is_held = matches!(event, HoldEvent::Held { .. });
        Some((event, is_held.then_some(held)))
    });
    Ok(lines(stream::iter([first]).chain(later), kept))
}

/// `POST /v1/locks/{name}/{lease}/hold`
pub async fn hold_lease<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(path): PathParams<LockPath>,
) -> Result<Response, Problem> {
    let began = Instant::now();
    leases::recover(&api, &path).await?;
    let held = api.locks.lease(&path.name, &path.lease)?;
    let guards = (held.attach(), api.long_requests.keep());
    held.renew().await?;
    let mut beats = interval((held.ttl / HEARTBEATS).max(Duration::from_millis(1)));
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let events = stream::unfold(Some((held, beats)), move |state| async move {
        let (held, mut beats) = state?;
        let event = next_event(&held, beats.tick(), Some(began)).await;
        let is_held = matches!(event, HoldEvent::Held { .. });
        Some((event, is_held.then_some((held, beats))))
    });
    Ok(lines(events, guards))
}

/// Waits for the loss of a lock, or until a heartbeat is `due`.
async fn next_event(held: &HeldLock, due: impl Future, began: Option<Instant>) -> HoldEvent {
    let token = held.token;
    let is_due = tokio::select! {
        _ = held.ended() => false,
        _ = due => true,
    };
    // Taken before the renewal, so that their sum is never too late.
    let elapsed = began.map(|began| as_seconds(began.elapsed()));
    if is_due && let Ok(valid_for) = held.renew().await {
        return HoldEvent::Held {
            token,
            valid_for: as_seconds(valid_for),
            elapsed,
        };
    }
    HoldEvent::Lost {
        token,
        reason: held.ended().await,
    }
}

/// Responds with these events, and keeps `guard` until the response is closed.
fn lines(
    events: impl Stream<Item = HoldEvent> + Send + 'static,
    guard: impl Send + 'static,
) -> Response {
    let lines = events.map(move |event| {
        let _kept = &guard;
        // Strings and numbers always serialize.
        Ok::<_, Infallible>(serde_json::to_string(&event).unwrap_or_default() + "\n")
    });
    let headers = [(header::CONTENT_TYPE, HeaderValue::from_static(NDJSON))];
    (headers, Body::from_stream(lines)).into_response()
}
