//! The HTTP endpoints `/livez`, `/readyz` and `/metrics`.
//!
//! Does not call the API server.

pub mod gauges;
pub mod health;
pub mod metrics;
pub mod readiness;
pub mod sources;
mod workloads;

use std::sync::Arc;

use axum::{Router, extract::State, http::StatusCode, routing::get};
use quorate_judge::Key;

use self::readiness::Readiness;
use crate::Operator;

/// Builds the routes.
pub fn routes(operator: Arc<Operator>) -> Router {
    Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(operator)
}

async fn livez(State(operator): State<Arc<Operator>>) -> (StatusCode, &'static str) {
    if operator.health.is_alive() {
        (StatusCode::OK, "ok\n")
    } else {
        (
            StatusCode::SERVICE_UNAVAILABLE,
            "the main loop has been stuck for a minute\n",
        )
    }
}

async fn readyz(State(operator): State<Arc<Operator>>) -> (StatusCode, String) {
    let problems = operator.health.problems();
    if operator.health.is_ready() {
        let lines = problems.into_iter().map(|problem| problem + "\n");
        (StatusCode::OK, format!("ok\n{}", lines.collect::<String>()))
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, problems.join("\n") + "\n")
    }
}

async fn metrics(
    State(operator): State<Arc<Operator>>,
) -> ([(&'static str, &'static str); 1], String) {
    let withheld = operator.store.all_withheld().into_iter();
    let configs = operator.store.configs();
    let pods = configs
        .iter()
        .map(|config| (Key::of(&**config), gauges::of_config(config)));
    operator.metrics.pods.set(pods.collect());
    operator.metrics.sources.set(&configs);
    operator.metrics.workloads.set(&configs);
    operator.metrics.scraped.notify_one();
    operator.metrics.configs.set(
        configs
            .iter()
            .map(|config| Readiness::of(config))
            .chain(withheld.map(Readiness::withheld)),
    );
    // A standby's queue is full of configs that only the leader works on.
    let depth = match operator.metrics.leader.get() {
        1 => operator.store.queue.depth(),
        _ => 0,
    };
    let depth = depth.try_into().unwrap_or(i64::MAX);
    operator.metrics.queue_depth.set(depth);
    let type_ = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([("content-type", type_)], operator.metrics.text())
}
