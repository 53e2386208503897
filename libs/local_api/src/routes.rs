//! The table of all operations. The router and the `OpenAPI` document are both generated from it.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Request, State},
    middleware::{Next, from_fn, from_fn_with_state},
    response::Response,
    routing::get,
};
use http::StatusCode;
use tokio::time::Instant;

use super::{
    Api,
    backend::Backend,
    clock, configs, counters, event_stream, examples, guard,
    json::{JSON, Json},
    locks, openapi,
    operation::Route,
    problem::Problem,
    queues,
};
use crate::Pod;

/// All operations.
fn table<B: Backend>() -> Vec<Route<B>> {
    let document = Route::new(
        ("get", "/v1/openapi.json"),
        "openapi",
        "This document",
        get(document::<B>),
    );
    let mut table = vec![document.returns_bytes(JSON, "OpenAPI 3.1")];
    table.extend(locks::routes());
    table.extend(counters::routes());
    table.extend(queues::routes());
    table.extend(clock::routes());
    table.extend(configs::routes());
    table.extend(event_stream::routes());
    table
}

/// Creates the router.
pub fn router<B: Backend>(api: &Arc<Api<B>>) -> Router {
    let routes = table::<B>().into_iter();
    routes
        .fold(Router::new(), |router, route| {
            let timer = from_fn_with_state((Arc::clone(&api.pod), route.operation.id), measure);
            router.route(route.operation.path, route.handler.route_layer(timer))
        })
        // Tools look for the document here.
        .route("/openapi.json", get(document::<B>))
        .fallback(not_found::<B>)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(from_fn_with_state(Arc::clone(api), clock::stamp::<B>))
        .layer(from_fn(guard::guard))
        .with_state(Arc::clone(api))
}

async fn measure(
    State((pod, operation)): State<(Arc<dyn Pod>, &'static str)>,
    request: Request,
    next: Next,
) -> Response {
    let start = Instant::now();
    let response = next.run(request).await;
    let code = response.status().as_u16();
    pod.responded(operation, code, start.elapsed());
    response
}

async fn document<B: Backend>() -> Json<serde_json::Value> {
    Json(openapi::document(
        table::<B>().into_iter().map(|route| route.operation),
    ))
}

async fn not_found<B: Backend>(request: Request) -> Problem {
    let known: Vec<_> = table::<B>()
        .iter()
        .map(|route| (route.operation.method, route.operation.path))
        .collect();
    let path = request.uri().path();
    let example = examples::nearest_operation(&known, request.method().as_str(), path);
    Problem::not_found(format!(
        "there is no {path}: /v1/openapi.json lists all paths, such as {example}"
    ))
}

async fn method_not_allowed(request: Request) -> Problem {
    let (method, path) = (request.method(), request.uri().path());
    let detail = format!("{path} does not support {method}: /v1/openapi.json lists its methods");
    Problem::new(
        StatusCode::METHOD_NOT_ALLOWED,
        "method",
        "The method is not supported",
        detail,
    )
}
