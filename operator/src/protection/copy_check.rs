//! Finds out whether a new version of a workload could get its record and its copies.

use std::time::Duration;

use quorate_client::{ApiError, Cause};
use quorate_judge::observed::{ObservedWorkload, protections::CopyObstacle};
use tokio::time::timeout;

use super::{
    copies::Copier,
    quotas::{KINDS, Room, sources_of},
};

/// The longest time that a write may take. Admission has less than five seconds for a record and
/// then the copies.
const SLOWEST_WRITE: Duration = Duration::from_secs(2);

/// The most characters of the API server's answer that the status shows.
const MAX_ANSWER: usize = 300;

/// Compares the quotas with what a version takes, and tries its writes in a dry run.
pub async fn find_obstacle(
    copier: &Copier<'_>,
    workload: &ObservedWorkload,
) -> Result<Option<CopyObstacle>, ApiError> {
    let [secrets, maps] = sources_of(workload);
    let needed = [secrets + 1, maps];
    let rooms = Room::of_namespace(copier.client, copier.namespace).await?;
    for ((room, needed), kind) in rooms.into_iter().zip(needed).zip(KINDS) {
        if let Some(room) = room.filter(|room| room.free.max(0) < needed) {
            let name = room.quota;
            return Ok(Some(CopyObstacle::Quota { name, kind }));
        }
    }
    let map = workload.uses.keys().find(|source| !source.is_secret);
    match timeout(SLOWEST_WRITE, copier.rehearse(map)).await {
        Ok(Ok(())) => Ok(None),
        Ok(Err(error)) => refusal(&error.cause).map(Some).ok_or(error),
        Err(_) => Ok(Some(CopyObstacle::SlowWrites)),
    }
}

/// Returns `None` if the API server has not answered.
fn refusal(cause: &Cause) -> Option<CopyObstacle> {
    let answer = cause.status()?.message.chars().take(MAX_ANSWER);
    Some(CopyObstacle::Refusal(answer.collect()))
}
