//! This pod's configuration under `/v1/configs`, with a choice of consistency.
//!
//! - `weak`: the file on disk, always.
//! - `bounded`: the file on disk if it was the latest within the last `maxAge`; otherwise as
//!   `strong`.
//! - `strong`: the content that the head has now, by a quorum read sent after the request came. For
//!   a pod in a canary rollout, it is the candidate's.
//!
//! If a guarantee cannot be given, the request fails with 503.

use std::{sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::State,
    response::{IntoResponse, Response},
    routing::get,
};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Api, File, Freshness, Pod,
    backend::Backend,
    extract::{PathParams, QueryParams, seconds},
    json::Json,
    operation::Route,
    problem::Problem,
};

/// The response header with the revision.
pub const REVISION: &str = "quorate-revision";
/// The response header with the content's hash.
pub const HASH: &str = "quorate-hash";
/// The longest `maxAge`: a year.
const LONGEST_MAX_AGE: Duration = Duration::from_secs(365 * 86_400);

/// How certain it is that a file is the latest.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// The file of the head's content now; 503 if that cannot be known.
    Strong,
    /// The file of the head's content at some time within maxAge; 503 if that cannot be known.
    Bounded,
    /// The file on disk.
    #[default]
    Weak,
}

/// How to read a file.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReadOptions {
    /// How certain it is that the file is the latest.
    #[serde(default)]
    pub consistency: Consistency,
    /// The highest age in seconds. With it, a weak read is bounded. Without it, a bounded read is
    /// strong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64", range(min = 0, max = LONGEST_MAX_AGE.as_secs()))]
    pub max_age: Option<f64>,
}

/// The configs of this pod.
#[derive(Serialize, JsonSchema)]
pub struct ConfigList {
    /// The configs, sorted by name.
    configs: Vec<ConfigStatus>,
}

/// The state of a config in this pod.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigStatus {
    /// The config's name.
    pub name: String,
    /// The revision on disk; absent before the first publication.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// The hash of the content on disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// Whether the content is a canary candidate's.
    pub candidate: bool,
    /// Seconds since the last successful quorum read of the published Secret was sent.
    pub age: f64,
    /// Whether the age is above spec.freshness.maxAge.
    pub stale: bool,
    /// What keeps the config from being up to date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The config's files.
    pub files: Vec<FileInfo>,
}

/// A file, without its content.
#[derive(Serialize, JsonSchema)]
pub struct FileInfo {
    /// The path, relative to the config's directory.
    pub path: String,
    /// The hexadecimal SHA-256 hash of the content.
    pub sha256: String,
    /// The permission bits as a decimal number.
    pub mode: u32,
    /// Whether the file holds a value from a Secret.
    pub secret: bool,
}

/// The routes of configs.
pub fn routes<B: Backend>() -> [Route<B>; 3] {
    [
        Route::new(
            ("get", "/v1/configs"),
            "listConfigs",
            "List the configs of this pod, without their content",
            get(list_configs::<B>),
        )
        .returns::<ConfigList>(200, "The configs on disk"),
        Route::new(
            ("get", "/v1/configs/{name}"),
            "getConfig",
            "Get a config of this pod, without its content",
            get(get_config::<B>),
        )
        .returns::<ConfigStatus>(200, "The config on disk")
        .problems(&[404]),
        Route::new(
            ("get", "/v1/configs/{name}/files/{*path}"),
            "getFile",
            "Get a file with strong, bounded or weak consistency. The response has an ETag, and \
             the file's Age in seconds",
            get(get_file::<B>),
        )
        .headers(&["if-none-match"])
        .query::<ReadOptions>()
        .returns_bytes("*/*", "The file")
        .problems(&[404, 500, 503]),
    ]
}

/// `GET /v1/configs`
async fn list_configs<B: Backend>(State(api): State<Arc<Api<B>>>) -> Json<ConfigList> {
    let names = names(&*api.pod);
    let mut configs = Vec::with_capacity(names.len());
    for name in names {
        configs.push(api.pod.status(name).await);
    }
    Json(ConfigList { configs })
}

/// `GET /v1/configs/{name}`
async fn get_config<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
) -> Result<Json<ConfigStatus>, Problem> {
    require_config(&*api.pod, &name)?;
    Ok(Json(api.pod.status(name).await))
}

/// `GET /v1/configs/{name}/files/{path}`
async fn get_file<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((name, path)): PathParams<(String, String)>,
    QueryParams(options): QueryParams<ReadOptions>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    require_config(&*api.pod, &name)?;
    let max_age = options
        .max_age
        .map(|age| seconds("maxAge", age, LONGEST_MAX_AGE));
    // The document cannot tie one parameter to another, so the stricter one decides.
    let freshness = match (options.consistency, max_age.transpose()?) {
        (Consistency::Weak, None) => Freshness::Any,
        (Consistency::Strong, _) | (Consistency::Bounded, None) => Freshness::Now,
        (_, Some(max_age)) => Freshness::Within(max_age),
    };
    let file = api.pod.read(&name, &path, freshness).await?;
    Ok(file_response(&path, file, &headers))
}

fn file_response(path: &str, file: File, headers: &HeaderMap) -> Response {
    let File {
        revision,
        hash,
        sha256,
        bytes,
        age,
    } = file;
    let tag = format!("\"{sha256}\"");
    let is_known = headers
        .get_all(header::IF_NONE_MATCH)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .any(|known| {
            known
                .split(',')
                .map(|known| known.trim().trim_start_matches("W/"))
                .any(|known| known == "*" || known == tag)
        });
    let type_ = media_type(path, &bytes);
    let mut response = if is_known {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        Response::new(Body::from(bytes))
    };
    let sent = response.headers_mut();
    sent.insert(header::CONTENT_TYPE, HeaderValue::from_static(type_));
    // The file may hold secrets: only the client itself may cache it.
    sent.insert(
        header::CACHE_CONTROL,
        HeaderValue::from_static("private, no-cache"),
    );
    sent.insert(
        header::AGE,
        HeaderValue::from(age.as_secs() + u64::from(age.subsec_nanos() > 0)),
    );
    sent.insert(REVISION, HeaderValue::from(revision));
    for (name, text) in [(header::ETAG.as_str(), &tag), (HASH, &hash)] {
        if let Ok(value) = HeaderValue::try_from(text) {
            sent.insert(http::HeaderName::from_static(name), value);
        }
    }
    response
}

fn media_type(path: &str, bytes: &[u8]) -> &'static str {
    match path.rsplit_once('.').map(|(_, extension)| extension) {
        Some("json") => "application/json",
        Some("yaml" | "yml") => "application/yaml",
        Some("toml") => "application/toml",
        _ if std::str::from_utf8(bytes).is_ok() => "text/plain; charset=utf-8",
        _ => "application/octet-stream",
    }
}

/// Returns the names of the configs, sorted.
fn names(pod: &dyn Pod) -> Vec<String> {
    let mut names = pod.configs();
    names.sort();
    names.dedup();
    names
}

/// Checks that the pod has this config.
pub fn require_config(pod: &dyn Pod, name: &str) -> Result<(), Problem> {
    let names = names(pod);
    let mirrored = match &names[..] {
        all if all.iter().any(|config| config == name) => return Ok(()),
        [] => "none".to_owned(),
        all => all.join(", "),
    };
    Err(Problem::not_found(format!(
        "config {name:?} is not mirrored by this pod's sidecar, which mirrors {mirrored}"
    )))
}
