//! Measures the time from a write to its effect.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};

use crate::span::Span;

/// The time limit for any operation.
const LIMIT: Duration = Duration::from_secs(90);

/// Returns the time from the start of the write until its effect was detected, in milliseconds. The
/// reply to the write may arrive later.
pub async fn timed<T>(
    write: impl Future<Output = kube::Result<T>>,
    seen: impl Future<Output = Result<Instant>>,
) -> Result<f64> {
    Ok(spanned(write, seen).await?.milliseconds())
}

/// The same as [`timed`], for a sample that a profile may cover.
pub async fn spanned<T>(
    write: impl Future<Output = kube::Result<T>>,
    seen: impl Future<Output = Result<Instant>>,
) -> Result<Span> {
    let (start, seen) = timed_within(LIMIT, write, seen).await?;
    Ok(Span::between(start, seen))
}

/// Returns the start of the write, and the result of `seen`.
pub async fn timed_within<T, S>(
    limit: Duration,
    write: impl Future<Output = kube::Result<T>>,
    seen: impl Future<Output = Result<S>>,
) -> Result<(Instant, S)> {
    let start = Instant::now();
    let both = async { tokio::try_join!(async { write.await.map_err(anyhow::Error::from) }, seen) };
    let (_, seen) = timeout(limit, both)
        .await
        .with_context(|| format!("not seen within {} s", limit.as_secs()))??;
    Ok((start, seen))
}

/// Returns the time when a file got this content, from the changes of its folder.
pub async fn file_seen(
    changes: &mut mpsc::Receiver<Instant>,
    file: &Path,
    text: &str,
) -> Result<Instant> {
    loop {
        let at = changes
            .recv()
            .await
            .context("the folder is not watched any more")?;
        if fs::read_to_string(file).is_ok_and(|found| found == text) {
            return Ok(at);
        }
    }
}
