//! Notices that all answers have stopped with the old pods. Pure.
//!
//! A silent canary proves nothing, since connections may be long-lived. But these end with the old
//! pods, so the new ones must answer then.

use std::time::Duration;

use quorate_judge::observed::GateError;
use tokio::time::Instant;

/// The fewest requests of the old pods that count as steady traffic.
const STEADY_REQUESTS: f64 = 30.0;

/// The longest pause in such traffic.
const LONGEST_PAUSE: Duration = Duration::from_secs(7);

/// How long clients get to connect to the new pods.
const RECONNECTION: Duration = Duration::from_secs(20);

/// What both groups have answered, by any counter.
#[derive(Debug, Default)]
pub struct Standstill {
    old_requests: f64,
    last_old_request: Option<Instant>,
    /// Whether the old pods have paused, or the new ones have answered.
    is_ruled_out: bool,
    alone_since: Option<Instant>,
}

impl Standstill {
    /// Adds the requests since the last check. A group without a pod to read has `None`.
    pub fn record(&mut self, new: Option<f64>, old: Option<f64>, now: Instant) {
        self.is_ruled_out |= new > Some(0.0);
        self.alone_since =
            (new.is_some() && old.is_none()).then(|| self.alone_since.unwrap_or(now));
        match old {
            Some(requests) if requests > 0.0 => {
                self.old_requests += requests;
                self.last_old_request = Some(now);
            }
            Some(_) => {
                self.is_ruled_out |=
                    now - *self.last_old_request.get_or_insert(now) > LONGEST_PAUSE;
            }
            None => {}
        }
    }

    /// Returns the finding, if the old pods answered steadily and nobody has since they are gone.
    pub fn error(&self, now: Instant) -> Option<GateError> {
        let since = self
            .alone_since
            .filter(|_| !self.is_ruled_out && self.old_requests >= STEADY_REQUESTS)?;
        let text = format!(
            "the old pods answered {:.0} requests, and the new ones have counted none",
            self.old_requests
        );
        Some(if now - since < RECONNECTION {
            GateError::Suspect(text)
        } else {
            GateError::Failing(text)
        })
    }
}
