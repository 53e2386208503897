//! This pod's configuration under `/v1/configs`, with a choice of consistency.
//!
//! - `weak`: the file on disk, always.
//! - `bounded`: the file on disk if it was the latest within the last `maxAge`; otherwise as
//!   `strong`.
//! - `strong`: the content that the head has now, by a quorum read sent after the request came. For
//!   a pod in a canary rollout, it is the candidate's.
//!
//! If a guarantee cannot be given, the request fails with 503.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use axum::{
    body::Body,
    extract::State,
    response::{IntoResponse, Response},
    routing::get,
};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use quorate_crds::{
    ContentRef,
    head::{ManifestFile, hex},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::{task::spawn_blocking, time::timeout};

use super::{
    Api,
    backend::Backend,
    extract::{PathParams, QueryParams, as_seconds, seconds},
    json::Json,
    operation::Route,
    problem::Problem,
};
use crate::{
    Shared,
    files::atomic_writer::{DATA, FileSet, MANIFEST},
    head::strong_reads::HeadUnknown,
};

/// The response header with the revision.
pub const REVISION: &str = "quorate-revision";
/// The response header with the content's hash.
pub const HASH: &str = "quorate-hash";
/// How long a request waits for a quorum read of the head.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest `maxAge`: a year.
const LONGEST_MAX_AGE: Duration = Duration::from_secs(365 * 86_400);
/// How often a file is read if its set is replaced in the meantime.
const MAX_ATTEMPTS: usize = 4;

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
    name: String,
    /// The revision on disk; absent before the first publication.
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<i64>,
    /// The hash of the content on disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<String>,
    /// Whether the content is a canary candidate's.
    candidate: bool,
    /// Seconds since the last successful quorum read of the published Secret was sent.
    age: f64,
    /// Whether the age is above spec.freshness.maxAge.
    stale: bool,
    /// What keeps the config from being up to date.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
    /// The config's files.
    files: Vec<FileInfo>,
}

/// A file, without its content.
#[derive(Serialize, JsonSchema)]
pub struct FileInfo {
    /// The path, relative to the config's directory.
    path: String,
    /// The hexadecimal SHA-256 hash of the content.
    sha256: String,
    /// The permission bits as a decimal number.
    mode: u32,
    /// Whether the file holds a value from a Secret.
    secret: bool,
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
    let mut names = api.shared.options.config.clone();
    names.sort();
    names.dedup();
    let mut configs = Vec::with_capacity(names.len());
    for name in names {
        configs.push(config_status(&api.shared, name).await);
    }
    Json(ConfigList { configs })
}

/// `GET /v1/configs/{name}`
async fn get_config<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
) -> Result<Json<ConfigStatus>, Problem> {
    require_mirrored(&api.shared, &name)?;
    Ok(Json(config_status(&api.shared, name).await))
}

/// `GET /v1/configs/{name}/files/{path}`
async fn get_file<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((name, path)): PathParams<(String, String)>,
    QueryParams(options): QueryParams<ReadOptions>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let shared = &api.shared;
    require_mirrored(shared, &name)?;
    let max_age = options
        .max_age
        .map(|age| seconds("maxAge", age, LONGEST_MAX_AGE));
    // The document cannot tie one parameter to another, so the stricter one decides.
    let (file, age) = match (options.consistency, max_age.transpose()?) {
        (Consistency::Weak, None) => (read_file(shared, &name, &path).await?, age(shared, &name)),
        (Consistency::Strong, _) | (Consistency::Bounded, None) => {
            read_strong(shared, &name, &path).await?
        }
        (_, Some(max_age)) => read_bounded(shared, &name, &path, max_age).await?,
    };
    Ok(file_response(&path, file, age, &headers))
}

/// A file, and the set that it was read from.
struct FileContent {
    set: FileSet,
    file: ManifestFile,
    bytes: Vec<u8>,
}

async fn read_strong(
    shared: &Shared,
    name: &str,
    path: &str,
) -> Result<(FileContent, Duration), Problem> {
    let sent = shared.health.now();
    let expected = request_expected(shared, name).await?;
    let file = read_file(shared, name, path).await?;
    // The head may have changed since the quorum read: its newer content is as good.
    let newest = shared
        .strong_reads
        .expected(name)
        .unwrap_or_else(|| expected.clone());
    if file.set.holds(&expected) || file.set.holds(&newest) {
        return Ok((file, shared.health.now().saturating_sub(sent)));
    }
    let reason = shared
        .health
        .problem(name)
        .unwrap_or_else(|| "it is being published: try again".to_owned());
    let (expected, active) = (newest.revision, file.set.revision);
    Err(Problem::unavailable(format!(
        "config {name}: this pod has revision {active} instead of {expected}: {reason}"
    )))
}

async fn read_bounded(
    shared: &Shared,
    name: &str,
    path: &str,
    max_age: Duration,
) -> Result<(FileContent, Duration), Problem> {
    // The age is read first: a quorum read that ends in between can only make the file fresher than
    // reported.
    let age = age(shared, name);
    let expected = shared.strong_reads.expected(name);
    if age <= max_age
        && let Some(expected) = expected
    {
        let file = read_file(shared, name, path).await?;
        if file.set.holds(&expected) {
            return Ok((file, age));
        }
    }
    let (file, age) = read_strong(shared, name, path).await?;
    if age <= max_age {
        return Ok((file, age));
    }
    let detail = format!(
        "config {name}: the quorum read took {} ms, longer than maxAge: raise maxAge",
        age.as_millis()
    );
    Err(Problem::unavailable(detail))
}

/// Has the head watcher read the head by quorum, and returns the content it expects of this pod.
async fn request_expected(shared: &Shared, name: &str) -> Result<ContentRef, Problem> {
    let request = shared
        .strong_reads
        .request(name)
        .ok_or_else(|| not_mirrored(shared, name))?;
    let expected = match timeout(READ_TIMEOUT, request).await {
        Ok(Ok(expected)) => expected,
        Ok(Err(_)) => Err(HeadUnknown::ReadFailed(
            "the watch loop has ended".to_owned(),
        )),
        Err(_) => Err(HeadUnknown::ReadFailed(format!(
            "no answer within {} s",
            READ_TIMEOUT.as_secs()
        ))),
    };
    expected.map_err(|reason| {
        let weak = "consistency=weak returns the file on disk";
        Problem::unavailable(format!(
            "config {name}: its published Secret cannot be read now: {reason}; {weak}"
        ))
    })
}

fn age(shared: &Shared, name: &str) -> Duration {
    shared.health.age(name).unwrap_or(Duration::MAX)
}

fn file_response(path: &str, file: FileContent, age: Duration, headers: &HeaderMap) -> Response {
    let FileContent { set, file, bytes } = file;
    let tag = format!("\"{}\"", file.sha256);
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
    sent.insert(REVISION, HeaderValue::from(set.revision));
    for (name, text) in [(header::ETAG.as_str(), &tag), (HASH, &set.hash)] {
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

fn require_mirrored(shared: &Shared, name: &str) -> Result<(), Problem> {
    if shared.options.config.iter().any(|config| config == name) {
        Ok(())
    } else {
        Err(not_mirrored(shared, name))
    }
}

fn not_mirrored(shared: &Shared, name: &str) -> Problem {
    let mirrored = match &shared.options.config[..] {
        [] => "none".to_owned(),
        configs => configs.join(", "),
    };
    Problem::not_found(format!(
        "config {name:?} is not mirrored by this pod's sidecar, which mirrors {mirrored}"
    ))
}

async fn config_status(shared: &Shared, name: String) -> ConfigStatus {
    let directory = shared.options.directory.join(&name);
    let set = spawn_blocking(move || active_set(&directory).map(|(_, set)| set))
        .await
        .ok()
        .flatten();
    let file = |file: &ManifestFile| FileInfo {
        path: file.path.clone(),
        sha256: file.sha256.clone(),
        mode: file.mode,
        secret: file.secret,
    };
    ConfigStatus {
        revision: set.as_ref().map(|set| set.revision),
        hash: set.as_ref().map(|set| set.hash.clone()),
        candidate: set.as_ref().is_some_and(|set| set.candidate.is_some()),
        files: set.iter().flat_map(|set| &set.files).map(file).collect(),
        age: as_seconds(shared.health.age(&name).unwrap_or_default()),
        stale: shared.health.fresh_for(&name).is_err(),
        problem: shared.health.problem(&name),
        name,
    }
}

/// Reads a file of the active set, and verifies its hash.
async fn read_file(shared: &Shared, name: &str, path: &str) -> Result<FileContent, Problem> {
    let (directory, file) = (shared.options.directory.join(name), path.to_owned());
    let read = spawn_blocking(move || read_verified(&directory, &file))
        .await
        .unwrap_or(Err(ReadError::Corrupted));
    read.map_err(|error| match error {
        ReadError::NoSet => {
            let reason = shared
                .health
                .problem(name)
                .unwrap_or_else(|| "its published Secret was not read yet".to_owned());
            Problem::unavailable(format!("config {name} has no files yet: {reason}"))
        }
        ReadError::NoFile(revision) => Problem::not_found(format!(
            "config {name} has no file {path:?} in revision {revision}; GET /v1/configs/{name} \
             lists its files"
        )),
        ReadError::Corrupted => {
            let detail = format!(
                "config {name}: file {path:?} on disk does not match its manifest: try again"
            );
            Problem::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "damaged",
                "The file is damaged",
                detail,
            )
        }
    })
}

enum ReadError {
    NoSet,
    NoFile(i64),
    Corrupted,
}

fn read_verified(directory: &Path, path: &str) -> Result<FileContent, ReadError> {
    let mut error = ReadError::NoSet;
    for _ in 0..MAX_ATTEMPTS {
        let (folder, set) = active_set(directory).ok_or(ReadError::NoSet)?;
        // Only files of the manifest are read, so that no path leads out of the set.
        let file = set.files.iter().find(|file| file.path == path).cloned();
        let file = file.ok_or(ReadError::NoFile(set.revision))?;
        match fs::read(folder.join(&file.path)) {
            Ok(bytes) if hex(&Sha256::digest(&bytes)) == file.sha256 => {
                return Ok(FileContent { set, file, bytes });
            }
            _ => error = ReadError::Corrupted,
        }
    }
    Err(error)
}

/// Returns the active set and its own folder, in which all files are of one revision.
fn active_set(directory: &Path) -> Option<(PathBuf, FileSet)> {
    (0..MAX_ATTEMPTS).find_map(|_| {
        let folder = directory.join(fs::read_link(directory.join(DATA)).ok()?);
        let set = serde_json::from_slice(&fs::read(folder.join(MANIFEST)).ok()?).ok()?;
        Some((folder, set))
    })
}
