//! Answers `POST /gate`, by which the operator has the pod's own gate command run
//! (docs/adr/084-gate-commands.md).
//!
//! The caller is not authenticated. So a request names nothing, an answer is only a status code,
//! and requests share the runs, between which the companion is left alone.

use std::{sync::Arc, time::Duration};

use axum::http::StatusCode;
use futures::future::OptionFuture;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep_until},
};

use super::client::Companion;
use crate::{Shared, hooks::HookError};

/// The time between the end of one run and the start of the next.
const PAUSE: Duration = Duration::from_millis(500);

/// The last run of the gate command.
#[derive(Default)]
pub struct GateRuns(Arc<Mutex<Option<Run>>>);

#[derive(Clone, Copy)]
struct Run {
    began: Instant,
    ended: Instant,
    status: StatusCode,
}

/// Returns the result of a run that begins after this call.
pub async fn answer(shared: Arc<Shared>) -> StatusCode {
    let asked = Instant::now();
    let mut last = Arc::clone(&shared.gate_runs.0).lock_owned().await;
    if let Some(run) = *last {
        if run.began >= asked {
            return run.status;
        }
        sleep_until(run.ended + PAUSE).await;
    }
    // In a task of its own, because the companion goes on when a caller leaves.
    let run = tokio::spawn(async move {
        let began = Instant::now();
        let status = match OptionFuture::from(shared.companion.as_ref().map(Companion::gate)).await
        {
            Some(Ok(())) => StatusCode::OK,
            Some(Err(HookError::Rejected(_))) => StatusCode::FAILED_DEPENDENCY,
            Some(Err(HookError::NoAnswer(_))) => StatusCode::GATEWAY_TIMEOUT,
            Some(Err(HookError::Unavailable(_))) => StatusCode::SERVICE_UNAVAILABLE,
            None => StatusCode::NOT_FOUND,
        };
        *last = Some(Run {
            began,
            ended: Instant::now(),
            status,
        });
        status
    });
    run.await.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}
