//! Checks the limits of a counter's or queue's state when it is read. Another program may have
//! written it, and no API server validates the value of a quorum register.

/// The limit of numbers that only count up. Sums of a few of them do not overflow.
pub(crate) const MAX_COUNT: i64 = i64::MAX / 4;

/// A stored number or size is beyond its limit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{what} is {found}, but must be from 0 to {max}: another program wrote it: correct it, or create the object again"
)]
pub struct OutOfRange {
    what: &'static str,
    found: String,
    max: String,
}

/// Checks that `found` is from 0 to `max`.
pub(crate) fn within<N: Copy + Default + PartialOrd + ToString>(
    what: &'static str,
    found: N,
    max: N,
) -> Result<(), OutOfRange> {
    if (N::default()..=max).contains(&found) {
        return Ok(());
    }
    Err(OutOfRange {
        what,
        found: found.to_string(),
        max: max.to_string(),
    })
}
