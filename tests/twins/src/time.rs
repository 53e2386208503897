//! The clock, and the periods that all scenarios share.

use std::time::{Duration, SystemTime};

use jiff::Timestamp;

/// A time since 1970. It is the wall clock, which the API server and the operator use too.
pub type Time = Duration;

/// The operator divides its long windows by this number.
pub const TIME_SCALE: u32 = 10;
pub const SETTLE_TIME: Duration = seconds(1);
pub const BAKE_TIME: Duration = seconds(10);
/// The bake time of a config that sidecars read, and of each of its steps.
pub const STEP_BAKE_TIME: Duration = seconds(15);
/// How long kubelet takes to update a volume that stands for such a config: a minute, scaled.
pub const KUBELET_DELAY: Duration = seconds(6);
pub const PROGRESS_DEADLINE: Duration = seconds(60);
pub const PROBE_PERIOD: Duration = seconds(2);
/// The failed probes in a row after which a pod is unready.
pub const FAILURE_THRESHOLD: u32 = 2;
/// How long Kubernetes takes to mark the pods of a node that is cut off.
pub const NODE_GRACE: Duration = seconds(40);

pub const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

pub fn now() -> Time {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Returns a time as Kubernetes writes it, in whole seconds.
pub fn text(time: Time) -> String {
    let timestamp = Timestamp::UNIX_EPOCH.saturating_add(time);
    format!("{:.0}", timestamp.unwrap_or_default())
}

/// Returns a duration as a config's spec has it.
pub fn span(duration: Duration) -> String {
    format!("{}s", duration.as_secs())
}

pub fn parse(text: &str) -> Option<Time> {
    let timestamp: Timestamp = text.parse().ok()?;
    Some(timestamp.as_duration().unsigned_abs())
}
