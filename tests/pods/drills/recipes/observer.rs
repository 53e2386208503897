//! A steady client, and what it sees of a change.

use std::{
    collections::BTreeSet,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::mpsc::{Receiver, RecvTimeoutError},
    time::{Duration, Instant},
};

use quorate_harness::test_env::condition;
use serde_json::Value;

use super::site::Site;

const PAUSE: Duration = Duration::from_millis(100);
const TIME_LIMIT: Duration = Duration::from_secs(2);

/// What a change has cost. Times count from the change.
#[derive(Default)]
pub struct Seen {
    /// The pods whose application was given the new files.
    pub exposed: BTreeSet<String>,
    requests: usize,
    failed: usize,
    /// The first failed request, unready pod or restart.
    first_symptom: Option<Duration>,
    /// The last time that a pod had the new files.
    last_exposed: Duration,
    /// The last time that a pod had the new files or a symptom.
    last_troubled: Duration,
    /// The last time that a pod lacked the new files, or had a symptom.
    last_incomplete: Duration,
    is_still_exposed: bool,
}

impl Seen {
    /// Sends requests to the ready pods in turn, as a Service would, until `end` is closed.
    pub fn observe(site: &Site<'_>, data: &Value, end: &Receiver<()>) -> Self {
        let (start, mut seen, mut pods) = (Instant::now(), Self::default(), Vec::new());
        let mut known_restarts = None;
        while end.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
            if seen.requests % 5 == 0 {
                pods = site.pods().unwrap_or(pods);
            }
            let ready: Vec<_> = pods.iter().filter(|pod| is_ready(pod)).collect();
            let pod = ready.get(seen.requests % ready.len().max(1));
            let has_failed = pod.and_then(|pod| ask(&site.name, pod)).is_none();
            seen.requests += 1;
            seen.failed += usize::from(has_failed);
            let (now, all) = (start.elapsed(), pods.iter().map(restarts).sum::<u64>());
            let has_restarted = known_restarts.replace(all).is_some_and(|known| known < all);
            if has_failed || has_restarted || ready.len() < pods.len() {
                seen.first_symptom.get_or_insert(now);
                (seen.last_troubled, seen.last_incomplete) = (now, now);
            }
            if !pods.iter().all(|pod| site.has(pod, data)) {
                seen.last_incomplete = now;
            }
            for pod in pods.iter().filter(|pod| site.has(pod, data)) {
                seen.exposed.insert(name(pod).to_owned());
                (seen.last_exposed, seen.last_troubled) = (now, now);
            }
        }
        seen.is_still_exposed = pods.iter().any(|pod| site.has(pod, data));
        seen
    }

    pub fn cells(&self, is_bad: bool) -> String {
        let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
        let times = if !is_bad {
            format!("- | - | {}", seconds(self.last_incomplete))
        } else if self.exposed.is_empty() {
            "- | - | -".to_owned()
        } else if self.is_still_exposed {
            "never | never | -".to_owned()
        } else {
            let revert = self
                .first_symptom
                .map(|first| seconds(self.last_exposed.saturating_sub(first)));
            format!(
                "{} | {} | -",
                seconds(self.last_troubled),
                revert.as_deref().unwrap_or("-")
            )
        };
        format!(
            "{} | {} of {} | {times}",
            self.exposed.len(),
            self.failed,
            self.requests
        )
    }
}

pub fn name(pod: &Value) -> &str {
    pod["metadata"]["name"].as_str().unwrap()
}

pub fn is_ready(pod: &Value) -> bool {
    condition(pod, "Ready")["status"] == "True"
}

pub fn restarts(pod: &Value) -> u64 {
    pod["status"]["containerStatuses"][0]["restartCount"]
        .as_u64()
        .unwrap_or(0)
}

/// Returns the answer of an application, if it is a success.
pub fn ask(recipe: &str, pod: &Value) -> Option<String> {
    let (port, request) = match recipe {
        // PostgreSQL's startup message, to which the server names its way of authentication.
        "pgbouncer" => (6432, "\0\0\0\x1e\0\x03\0\0user\0a\0database\0shop\0\0"),
        "prometheus" => (9090, "GET /api/v1/status/config HTTP/1.0\r\n\r\n"),
        _ => (8080, "GET / HTTP/1.0\r\n\r\n"),
    };
    let address = SocketAddr::new(pod["status"]["podIP"].as_str()?.parse().ok()?, port);
    let mut stream = TcpStream::connect_timeout(&address, TIME_LIMIT).ok()?;
    stream.set_read_timeout(Some(TIME_LIMIT)).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    // Each of these servers writes its short answer at once.
    let mut answer = [0; 4096];
    let length = stream.read(&mut answer).ok()?;
    let answer = String::from_utf8_lossy(&answer[..length]).into_owned();
    (answer.starts_with('R') || answer.split(' ').nth(1) == Some("200")).then_some(answer)
}
