//! The limits of a counter's state, which every reader checks.

use quorate_crds::{DistributedCounterStatus, MAX_COUNTER_KEYS, MAX_COUNTER_WRITERS};
use serde::{Deserialize, Deserializer, de::Error};

use crate::out_of_range::{MAX_COUNT, OutOfRange, within};

/// Checks a status that was read.
pub(super) fn check(status: &DistributedCounterStatus) -> Result<(), OutOfRange> {
    within(
        "the size of status.writers",
        status.writers.len(),
        MAX_COUNTER_WRITERS,
    )?;
    within(
        "the size of status.keys",
        status.keys.len(),
        MAX_COUNTER_KEYS,
    )?;
    // A schema cannot limit the length of a map's keys.
    for id in status.writers.keys().chain(status.keys.keys()) {
        within("the length of an id in its status", id.len(), 64)?;
    }
    within("status.keyMoves", status.key_moves, MAX_COUNT)
}

/// Reads and checks the status in the value of a quorum register.
pub(super) fn checked<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<DistributedCounterStatus, D::Error> {
    let status = DistributedCounterStatus::deserialize(from)?;
    check(&status).map_err(D::Error::custom)?;
    Ok(status)
}
