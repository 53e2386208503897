//! The routes that need the token. None passes a path or a body on to the API server.

use std::{fmt::Debug, sync::Arc};

use axum::{
    Router,
    extract::{FromRequestParts, Path, Query, State},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use http::{StatusCode, request::Parts};
use k8s_openapi::{NamespaceResourceScope, api::authentication::v1::SelfSubjectReview};
use kube::{Api, Resource, api::PostParams};
use quorate_coordination::lock::object_name;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{actions, config::ConfigPage, lists, live, questions};
use crate::{
    account::evidence::Evidence,
    cluster::{Cluster, call},
    commands::diff,
    exit::{CliError, Exit, Result},
    rejected::RejectedChange,
    revision_store::head_annotations,
    values::{answer::Answer, listing::Places},
};

/// The cluster and the namespaces that the dashboard shows.
pub struct Scope {
    pub cluster: Cluster,
    pub all_namespaces: bool,
    /// Host and port of the API server.
    pub server: Option<String>,
    /// The environment that the user has named for comparisons.
    pub other: Option<Cluster>,
    /// Its context, if it has another one.
    pub other_context: Option<String>,
}

type Scoped = State<Arc<Scope>>;

impl Scope {
    /// The connection for a namespace that the dashboard shows.
    pub fn within(&self, namespace: &str) -> Result<Cluster> {
        // It becomes a part of paths.
        if object_name(namespace).is_err() {
            return Err(CliError::not_found("this is not the name of a namespace"));
        }
        let named = &self.cluster.named;
        let is_shown = self.all_namespaces && named.is_empty()
            || namespace == self.cluster.namespace
            || named.iter().any(|name| name == namespace);
        if !is_shown {
            return Err(CliError::not_found(format!(
                "this dashboard does not show namespace {namespace}: start one with -n or -A"
            )));
        }
        Ok(self.cluster.within(namespace))
    }

    async fn places<K>(&self) -> Result<Places<K>>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + DeserializeOwned
            + Debug,
    {
        Box::pin(Places::of(&self.cluster, self.all_namespaces)).await
    }
}

pub fn routes(scope: Arc<Scope>) -> Router {
    let configs =
        |scope: Scoped| async move { scope.places().await.map(lists::configs).map(live::respond) };
    let locks =
        |scope: Scoped| async move { scope.places().await.map(lists::locks).map(live::respond) };
    let counters =
        |scope: Scoped| async move { scope.places().await.map(lists::counters).map(live::respond) };
    let queues =
        |scope: Scoped| async move { scope.places().await.map(lists::queues).map(live::respond) };
    let config =
        |Named(cluster, name)| async move { live::respond(ConfigPage::new(cluster, name)) };
    Router::new()
        .route("/api/session", get(session))
        .route("/api/ping", get(ping))
        .route("/api/search", get(questions::search))
        .route("/api/compare", get(questions::compare))
        .route("/api/locks", get(locks))
        .route("/api/counters", get(counters))
        .route("/api/queues", get(queues))
        .route("/api/configs", get(configs))
        .route("/api/configs/{namespace}/{name}", get(config))
        .route("/api/configs/{namespace}/{name}/values", get(values))
        .route("/api/configs/{namespace}/{name}/diff", get(compare))
        .route("/api/configs/{namespace}/{name}/change", get(last_change))
        .route("/api/configs/{namespace}/{name}/rejected", get(rejected))
        .route("/api/configs/{namespace}/{name}/evidence", get(evidence))
        .route("/api/configs/{namespace}/{name}/preview", get(preview))
        .route("/api/configs/{namespace}/{name}/actions", post(act))
        .with_state(scope)
}

/// The config that a path names, within the scope.
struct Named(Cluster, String);

impl FromRequestParts<Arc<Scope>> for Named {
    type Rejection = CliError;

    async fn from_request_parts(parts: &mut Parts, scope: &Arc<Scope>) -> Result<Self> {
        let Path((namespace, name)) = Path::<(String, String)>::from_request_parts(parts, scope)
            .await
            .map_err(|error| CliError::not_found(error.body_text()))?;
        // Both become parts of paths and selectors.
        if object_name(&namespace).and(object_name(&name)).is_err() {
            return Err(CliError::not_found("this is not the name of a config"));
        }
        Ok(Self(scope.within(&namespace)?, name))
    }
}

impl IntoResponse for CliError {
    fn into_response(self) -> Response {
        let status = match self.exit {
            Exit::NotFound => StatusCode::NOT_FOUND,
            Exit::Failed => StatusCode::CONFLICT,
            _ => StatusCode::BAD_GATEWAY,
        };
        (status, self.message).into_response()
    }
}

pub fn respond(document: &Value) -> Response {
    ([("content-type", "application/json")], document.to_string()).into_response()
}

async fn session(scope: Scoped) -> Response {
    let (reviews, params) = (
        Api::all(scope.cluster.client.clone()),
        PostParams::default(),
    );
    let review = SelfSubjectReview::default();
    let review = call("review the user", reviews.create(&params, &review)).await;
    respond(&json!({
        "server": scope.server,
        "user": review.ok().and_then(|review| review.status?.user_info?.username),
        "namespace": (!scope.all_namespaces).then_some(&scope.cluster.namespace),
        "namespaces": scope.cluster.named,
        "other": scope.other.as_ref().map(|other| {
            json!({"namespace": other.namespace, "context": scope.other_context})
        }),
    }))
}

/// A watch takes minutes to notice a connection that has gone silent.
async fn ping(scope: Scoped) -> Response {
    let version = scope.cluster.client.apiserver_version();
    let error = call("reach the API server", version).await.err();
    let problem = error.map(|error| format!("this page may be out of date: {error}"));
    respond(&json!({"problem": problem}))
}

async fn values(Named(cluster, name): Named) -> Result<Response> {
    let explanation = Box::pin(Answer::read(&cluster, &name)).await?.below("")?;
    Ok(questions::respond_with_texts(json!(explanation)))
}

#[derive(Deserialize)]
struct Sides {
    from: String,
    to: String,
}

async fn compare(Named(cluster, name): Named, sides: Query<Sides>) -> Result<Response> {
    let side = |text: &str| text.parse().map_err(CliError::not_found);
    let (from, to) = (side(&sides.from)?, side(&sides.to)?);
    match Box::pin(diff::fetch(&cluster, &name, from, to)).await {
        Ok(difference) => Ok(respond(&json!(difference))),
        Err(error) => Err(questions::without_refusal(&cluster, &name, error).await),
    }
}

async fn last_change(Named(cluster, name): Named) -> Result<Response> {
    let change = Box::pin(questions::last_change(&cluster, &name)).await?;
    Ok(questions::respond_with_texts(change.unwrap_or(json!({}))))
}

async fn rejected(Named(cluster, name): Named) -> Result<Response> {
    let config = cluster.config(&name).await?;
    let head = head_annotations(&cluster, &name).await?.unwrap_or_default();
    let change = match &head.rollout_state.rolled_back {
        Some(rollback) => Box::pin(RejectedChange::read(&cluster, &config, rollback)).await,
        None => RejectedChange::default(),
    };
    Ok(respond(&json!(change)))
}

async fn evidence(Named(cluster, name): Named) -> Result<Response> {
    let config = cluster.config(&name).await?;
    Ok(respond(&json!(
        Box::pin(Evidence::read(&cluster, &config)).await
    )))
}

async fn preview(
    Named(cluster, name): Named,
    request: Query<actions::Confirmed>,
) -> Result<Response> {
    let warnings = Box::pin(actions::warnings(&cluster, &name, &request)).await?;
    let error = match Box::pin(actions::preview(&cluster, &name, &request)).await {
        Ok(files) => return Ok(respond(&json!({"files": files, "warnings": warnings}))),
        Err(error) => questions::without_refusal(&cluster, &name, error).await,
    };
    let change = if request.is_about_last_change() {
        Box::pin(questions::last_change(&cluster, &name)).await?
    } else {
        None
    };
    let mut preview = change.unwrap_or_else(|| json!({"files": [], "missing": error.message}));
    preview["warnings"] = json!(warnings);
    Ok(questions::respond_with_texts(preview))
}

async fn act(
    Named(cluster, name): Named,
    confirmed: Query<actions::Confirmed>,
) -> Result<Response> {
    let effect = Box::pin(actions::apply(&cluster, &name, &confirmed)).await?;
    Ok(respond(&json!({"effect": effect})))
}
