//! What gates have answered.

use std::time::Duration;

use http::StatusCode;
use jiff::Timestamp;
use quorate_crds::Scheme;

/// The result of a check, with what it has measured if that may be revealed.
pub type GateResult = Result<Option<String>, GateError>;

/// Why a gate has not passed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GateError {
    /// The operator cannot use TLS.
    #[error("TLS cannot be set up: {0}")]
    Tls(String),
    /// The object of `secretRef` or `caRef` cannot be used.
    #[error("{object} {problem}")]
    Reference {
        /// Kind and name.
        object: String,
        /// What is wrong with the object.
        problem: String,
    },
    /// The URL is not one of HTTP or HTTPS.
    #[error("{host} is not an http:// or https:// address")]
    Address {
        /// The URL without its query.
        host: String,
    },
    /// There was no response.
    #[error("{host} cannot be reached: {reason}")]
    Unreachable {
        /// The URL without its query.
        host: String,
        /// The error with its causes.
        reason: String,
    },
    /// There was no response in time.
    #[error("{host} did not answer within {} s", limit.as_secs_f64())]
    TimeOut {
        /// The URL without its query.
        host: String,
        /// The time limit.
        limit: Duration,
    },
    /// The response lacks the text of `contains`.
    #[error("{url} answered without the expected text")]
    Text {
        /// The URL without its query, or a port.
        url: String,
    },
    /// The pods that have the revision fail more of their requests than the others.
    #[error("{0}")]
    Worse(String),
    /// They may, but it is too early to tell. This is no failure, and prolongs the bake time.
    #[error("the errors may be a burst; {0}")]
    Suspect(String),
    /// Their requests fail, and no other pod shows whether the revision is the cause.
    #[error("requests fail, and no pod without the change shows why; {0}")]
    Failing(String),
    /// The pods without the revision fail too, since the trial began. This is no failure, and the
    /// bake time begins anew.
    #[error("the old pods fail too; {0}")]
    Shared(String),
    /// The check says nothing about the revision. This is no failure.
    #[error("{0}")]
    Inconclusive(String),
    /// The response has another status than expected.
    #[error("{url} answered {status}{hint}")]
    Status {
        /// The gate's URL.
        url: String,
        /// The response's status.
        status: StatusCode,
        /// What to know about this status.
        hint: &'static str,
    },
    /// The response is not one of Prometheus.
    #[error("{url} did not answer with JSON")]
    NotJson {
        /// The gate's URL.
        url: String,
    },
    /// The query returns something that cannot be compared with the bounds.
    #[error("the query returns {0}")]
    Result(String),
    /// The query returns a value out of bounds.
    #[error("the query returns {} {bound}", .value.as_ref().map_or("a value".into(), |value| format!("{value},")))]
    OutOfBounds {
        /// The value if it may be revealed.
        value: Option<String>,
        /// The bound: `above max 0.5`.
        bound: String,
    },
    /// The gate is about pods, and there are none.
    #[error("no pod has the change")]
    NoPods,
    /// A pod gave no answer.
    #[error("pod {name}: {problem}")]
    Silent {
        /// The pod's name.
        name: String,
        /// What the request met.
        problem: String,
    },
    /// A pod did not answer as expected.
    #[error("pod {name}: {problem}")]
    Pod {
        /// The pod's name.
        name: String,
        /// What the request met.
        problem: String,
    },
}

impl GateError {
    /// The pod or the address that has given no answer at all.
    #[must_use]
    pub fn silent_party(&self) -> Option<&str> {
        match self {
            Self::Silent { name, .. } => Some(name),
            Self::Unreachable { host, .. } | Self::TimeOut { host, .. } => Some(host),
            _ => None,
        }
    }

    /// Whether it counts against the gate's `failureLimit`.
    #[must_use]
    pub const fn is_failure(&self) -> bool {
        !matches!(
            self,
            Self::Inconclusive(_) | Self::Suspect(_) | Self::Failing(_) | Self::Shared(_)
        )
    }
}

/// What a pod offers to gates by its annotations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoints {
    /// Scheme, port and path of its metrics.
    pub metrics: Option<(Scheme, u16, String)>,
    /// The port of its sidecar, if it names a gate command.
    pub command: Option<u16>,
}

/// The results of a gate in the current step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct GateState {
    /// The number of consecutive failures.
    pub failures: u32,
    /// The time and the result of the last check.
    pub last: Option<(Timestamp, GateResult)>,
    /// Whether it has found that the pods without the revision clearly fail more.
    pub is_better: bool,
    /// Whether it has counted successful requests of the pods with the revision.
    pub has_served: bool,
    /// Whether these pods refuse requests that the others serve, as with 403.
    pub has_refusals: bool,
    /// The digest of the gate, as it was when it last passed on any pod.
    pub passed_as: Option<String>,
    /// The new pod or the address that leaves it unanswered, and since when.
    pub silent: Option<(String, Timestamp)>,
    /// What the old pods have said.
    pub old: Option<OldAnswers>,
    /// When they have last failed it, or were down.
    pub old_failed_at: Option<Timestamp>,
    /// When they have last passed it.
    pub old_passed_at: Option<Timestamp>,
    /// When its last check ended, whichever pods it asked.
    pub asked_at: Option<Timestamp>,
    /// When both sides have last failed it.
    pub shared_at: Option<Timestamp>,
    /// Since when it has had nothing against the revision. After a failure, that takes a real pass.
    pub passing_since: Option<Timestamp>,
    /// Whether it has passed on any pod.
    pub has_passed: bool,
    /// Whether it has failed on a pod with the revision.
    pub has_failed: bool,
    /// Whether it does not count, because it has failed on all pods since before the trial.
    pub is_blind: bool,
}

/// The latest answers of a gate about the old pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OldAnswers {
    /// When it last asked them.
    pub at: Timestamp,
    /// Since when they have failed each time.
    pub failing_since: Option<Timestamp>,
    /// Whether that shows an outage, because the gate has passed before and still reaches pods.
    pub is_outage: bool,
}

impl GateState {
    /// Adds the result of a check.
    pub fn record(&mut self, result: GateResult, now: Timestamp) {
        let is_failure = result.as_ref().is_err_and(GateError::is_failure);
        self.has_failed |= is_failure || self.failures > 0;
        self.failures = if is_failure {
            self.failures.saturating_add(1)
        } else {
            0
        };
        let is_harmless = matches!(result, Err(GateError::Inconclusive(_)))
            && (!self.has_failed || self.is_better);
        self.passing_since =
            (result.is_ok() || is_harmless).then(|| self.passing_since.unwrap_or(now));
        self.last = Some((now, result));
        self.shared_at = self.is_shared().then_some(now).or(self.shared_at);
    }

    /// Whether the last check speaks for the revision, and does not merely lack a verdict.
    #[must_use]
    pub fn has_seen_it_work(&self) -> bool {
        match self.error() {
            None => self.last.is_some(),
            Some(error) => self.has_served && matches!(error, GateError::Inconclusive(_)),
        }
    }

    /// Whether the last check has failed on both sides.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        matches!(self.error(), Some(GateError::Shared(_)))
    }

    /// The seconds between the first and the last of the checks that the old pods keep failing.
    #[must_use]
    pub fn old_failing_for(&self) -> Option<i64> {
        let old = self.old?;
        Some(old.at.as_second() - old.failing_since?.as_second())
    }

    /// Why the last check has not passed.
    #[must_use]
    pub fn error(&self) -> Option<&GateError> {
        self.last.as_ref()?.1.as_ref().err()
    }

    /// Whether the last check has found that the revision's requests fail.
    #[must_use]
    pub fn is_suspect(&self) -> bool {
        matches!(
            self.error(),
            Some(GateError::Suspect(_) | GateError::Failing(_) | GateError::Worse(_))
        )
    }
}
