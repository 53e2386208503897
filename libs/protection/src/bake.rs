//! How long a change waits before its first pods, and with them.

use quorate_crds::Span;

/// How long further changes may join a restart, unless the config says so.
pub const DEFAULT_SETTLE_TIME: Span = Span::of_seconds(5);

/// The seconds to which a slow readiness probe may extend the default bake time.
pub const LONGEST_DEFAULT: i64 = 120;

/// The seconds that kubelet may take to report what it has seen.
pub const STATUS_DELAY: i64 = 2;

/// The most seconds until a probe fails, if each attempt runs into its time-out.
#[must_use]
pub fn seconds_to_fail(period: i64, timeout: i64, failure_threshold: i64) -> i64 {
    period + (failure_threshold - 1) * period.max(timeout) + timeout
}

/// The bake time in seconds. Unless it is the user's own, it covers the `notices`, which are the
/// seconds until the failure of each readiness probe shows.
#[must_use]
pub fn seconds(asked: Option<Span>, is_own: bool, notices: impl Iterator<Item = i64>) -> u64 {
    let needed = notices.filter(|_| !is_own).fold(0, i64::max);
    (asked.map_or(0, Span::seconds)).max(needed.min(LONGEST_DEFAULT).cast_unsigned())
}
