//! When a sample was taken, so that tests/bench/profiler.py can say what the processors did
//! meanwhile.

use std::{
    fs::OpenOptions,
    io::Write,
    time::{Duration, SystemTime},
};

use anyhow::Result;
use serde_json::json;
use tokio::time::Instant;

/// The variable with the file that gets the spans, as lines of JSON.
const SPANS: &str = "QUORATE_SPANS";

/// Whether a profile is being made.
pub fn is_profiled() -> bool {
    std::env::var_os(SPANS).is_some()
}

/// The time of a sample.
pub struct Span {
    pub start: SystemTime,
    pub length: Duration,
}

impl Span {
    pub fn between(start: Instant, end: Instant) -> Self {
        Self {
            start: SystemTime::now() - start.elapsed(),
            length: end.duration_since(start),
        }
    }

    pub fn milliseconds(&self) -> f64 {
        self.length.as_secs_f64() * 1e3
    }

    /// Adds the span to the profile of a row, if one is being made. Returns its milliseconds.
    pub fn keep(&self, bench: &str, name: &str) -> Result<f64> {
        let Some(path) = std::env::var_os(SPANS) else {
            return Ok(self.milliseconds());
        };
        let start = self.start.duration_since(SystemTime::UNIX_EPOCH)?;
        let line = json!({
            "bench": bench, "name": name,
            "start": start.as_secs_f64(), "end": (start + self.length).as_secs_f64(),
        });
        let mut file = OpenOptions::new().create(true).append(true).open(path)?;
        file.write_all(format!("{line}\n").as_bytes())?;
        Ok(self.milliseconds())
    }
}
