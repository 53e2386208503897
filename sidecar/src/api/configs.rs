//! Reads the files on disk for the local API, and proves how fresh they are.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use http::StatusCode;
use quorate_crds::{
    ContentRef,
    head::{ManifestFile, hex},
};
use quorate_local_api::{ConfigStatus, File, FileInfo, Freshness, Problem, as_seconds};
use sha2::{Digest, Sha256};
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    Shared,
    files::{
        atomic_writer::{FileSet, manifest, store_of},
        layout::DATA,
    },
    head::strong_reads::HeadUnknown,
};

/// How long a request waits for a quorum read of the head.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a file is read if its set is replaced in the meantime.
const MAX_ATTEMPTS: usize = 4;

/// Reads a file. If it cannot be shown to be so fresh, the request fails.
pub async fn read(
    shared: &Shared,
    name: &str,
    path: &str,
    freshness: Freshness,
) -> Result<File, Problem> {
    let (FileContent { set, file, bytes }, age) = match freshness {
        Freshness::Any => (read_file(shared, name, path).await?, age(shared, name)),
        Freshness::Within(max_age) => read_bounded(shared, name, path, max_age).await?,
        Freshness::Now => read_strong(shared, name, path).await?,
    };
    Ok(File {
        revision: set.revision,
        hash: set.hash,
        sha256: file.sha256,
        bytes,
        age,
    })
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
        "config {name}: the consistent read took {} ms, longer than maxAge: raise maxAge",
        age.as_millis()
    );
    Err(Problem::unavailable(detail))
}

/// Has the head watcher read the head by quorum, and returns the content it expects of this pod.
async fn request_expected(shared: &Shared, name: &str) -> Result<ContentRef, Problem> {
    let request = shared
        .strong_reads
        .request(name)
        .ok_or_else(|| Problem::not_found(format!("config {name:?} is not mirrored")))?;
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

pub async fn status(shared: &Shared, name: String) -> ConfigStatus {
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
    let store = store_of(directory);
    (0..MAX_ATTEMPTS).find_map(|_| {
        let folder = store.join(fs::read_link(store.join(DATA)).ok()?);
        let set = manifest(&folder)?;
        Some((folder, set))
    })
}
