//! The sidecar's Prometheus metrics.

use std::{sync::atomic::AtomicU64, time::Duration};

use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::{Registry, Unit},
};
use quorate_telemetry::{Category, Errors};

/// Histogram buckets from a millisecond to a minute, in seconds.
const SECONDS: [f64; 14] = [
    0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0,
];

/// The label of a config.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Config {
    config: String,
}

/// The labels of a request to the local API.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Request {
    operation: &'static str,
    code: u16,
}

/// The sidecar's metrics.
pub struct Metrics {
    registry: Registry,
    /// The time from the operator's decision until the files are switched.
    pub propagation: Histogram,
    /// Revisions whose files were switched to.
    pub applied: Counter,
    /// Watches started after the first.
    pub reconnects: Counter,
    /// Locks that the pod lost while it held them.
    pub locks_lost: Counter,
    requests: Family<Request, Histogram>,
    revision: Family<Config, Gauge>,
    stale: Family<Config, Gauge>,
    age: Family<Config, Gauge<f64, AtomicU64>>,
    errors: Errors,
}

impl Default for Metrics {
    fn default() -> Self {
        let (propagation, applied, reconnects) = (
            Histogram::new(SECONDS),
            Counter::default(),
            Counter::default(),
        );
        let (revision, errors) = (Family::default(), Errors::default());
        let (stale, age) = (Family::default(), Family::default());
        let mut all = quorate_telemetry::registry();
        let registry = all.sub_registry_with_prefix("quorate_sidecar");
        let help =
            "Time from the operator's decision until the files are switched, by the clocks of both";
        registry.register_with_unit(
            "propagation",
            help,
            Unit::Seconds,
            Histogram::clone(&propagation),
        );
        registry.register(
            "revisions_applied",
            "Revisions whose files were switched to",
            Counter::clone(&applied),
        );
        registry.register(
            "watch_reconnects",
            "Watches started after the first",
            Counter::clone(&reconnects),
        );
        registry.register(
            "revision",
            "Revision of the pod's files",
            Family::clone(&revision),
        );
        let help = "1 if the last consistent read of the published Secret is older than spec.freshness.maxAge, else 0";
        registry.register("stale", help, Family::clone(&stale));
        let help =
            "Time since the last successful consistent read of the published Secret was sent";
        registry.register_with_unit("age", help, Unit::Seconds, Family::clone(&age));
        let locks_lost = Counter::default();
        let help = "Locks that the pod lost while it held them";
        registry.register("locks_lost", help, locks_lost.clone());
        let requests: Family<Request, Histogram> =
            Family::new_with_constructor(|| Histogram::new(SECONDS));
        let help = "Time until the local API responds, including waits for a lock or a message";
        registry.register_with_unit("request_duration", help, Unit::Seconds, requests.clone());
        errors.register(registry);
        Self {
            registry: all,
            propagation,
            applied,
            reconnects,
            locks_lost,
            requests,
            revision,
            stale,
            age,
            errors,
        }
    }
}

impl Metrics {
    /// Counts an error.
    pub fn error(&self, category: Category) {
        self.errors.count(category);
    }

    /// Records a response of the local API, with its HTTP status code.
    pub fn responded(&self, operation: &'static str, code: u16, after: Duration) {
        self.requests
            .get_or_create(&Request { operation, code })
            .observe(after.as_secs_f64());
    }

    /// Sets the revision of a config's files.
    pub fn set_revision(&self, config: &str, revision: i64) {
        self.revision
            .get_or_create(&Config {
                config: config.to_owned(),
            })
            .set(revision);
    }

    /// Sets a config's age, and whether it is stale.
    pub fn set_age(&self, config: &str, age: Duration, stale: bool) {
        let config = Config {
            config: config.to_owned(),
        };
        self.age.get_or_create(&config).set(age.as_secs_f64());
        self.stale.get_or_create(&config).set(i64::from(stale));
    }

    /// Encodes the metrics in the `OpenMetrics` text format.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a String cannot fail.
        let _ = encode(&mut text, &self.registry);
        text
    }
}
