//! What is kept of a pod whose content was rolled back, because its workload deletes that pod.
//!
//! The operator stores it as JSON in the Secret `NAME.quorate-failure`, and the plugin shows it.

use std::fmt;

use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus};
use serde::{Deserialize, Serialize};

use crate::redaction::Redaction;

/// The type of that Secret.
pub const TYPE: &str = "quorate.io/failure";

/// Its data key.
pub const KEY: &str = "failure.json";

/// The most bytes that are kept of one text.
pub const MAX_BYTES: usize = 16 << 10;

/// The most containers of a pod whose logs are read.
const MAX_CONTAINERS: usize = 3;

/// The name of that Secret.
#[must_use]
pub fn secret_name(config: &str) -> String {
    format!("{config}.quorate-failure")
}

/// A pod that had content which was rolled back.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedPod {
    /// The hash of that content.
    pub hash: String,
    /// A digest of the pod template of its protected workload. Older operators leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// The pod's name.
    pub name: String,
    /// The containers that failed.
    pub containers: Vec<FailedContainer>,
}

/// The last words of a container.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedContainer {
    /// The container's name.
    pub name: String,
    /// Its termination message, or why kubelet could not start it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The end of its log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub log: String,
}

impl fmt::Debug for FailedContainer {
    // Leaves the texts out: they may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FailedContainer({})", self.name)
    }
}

impl FailedContainer {
    /// Puts a log together with what the container's status says. Neither is redacted yet.
    #[must_use]
    pub fn new(status: &ContainerStatus, log: String) -> Self {
        let waiting = || status.state.as_ref()?.waiting.as_ref()?.message.clone();
        let message = crash(status).map_or_else(waiting, |crash| crash.message.clone());
        Self {
            name: status.name.clone(),
            // With `FallbackToLogsOnError`, the message is the log.
            message: message
                .filter(|message| !log.contains(message))
                .unwrap_or_default(),
            log,
        }
    }

    /// Whether it has left no text.
    #[must_use]
    pub const fn is_silent(&self) -> bool {
        self.log.is_empty() && self.message.is_empty()
    }
}

/// Whether the log of a container's crash is its previous one.
#[must_use]
pub fn has_restarted(status: &ContainerStatus) -> bool {
    let is_running = (status.state.as_ref()).is_some_and(|state| state.running.is_some());
    is_running && crash(status).is_some()
}

/// The last end of a container, unless it has done its work.
#[must_use]
pub fn crash(status: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let mut states = status.state.iter().chain(&status.last_state);
    let end = states.find_map(|state| state.terminated.as_ref())?;
    (end.exit_code != 0 || !status.ready).then_some(end)
}

/// The containers that have crashed, or else the unready ones, or else those that run.
pub fn suspects(statuses: &[ContainerStatus]) -> impl Iterator<Item = &ContainerStatus> {
    let suspicion = |status: &ContainerStatus| {
        let state = status.state.as_ref();
        let is_running = state.is_some_and(|state| state.running.is_some());
        let waiting = state.and_then(|state| state.waiting.as_ref());
        let has_reason = waiting.is_some_and(|waiting| waiting.message.is_some());
        let is_unready = !status.ready && (is_running || has_reason);
        (crash(status).is_some(), is_unready, is_running)
    };
    let gravest = statuses.iter().map(suspicion).max().unwrap_or_default();
    let is_suspect = move |status: &&ContainerStatus| match gravest {
        (true, ..) => suspicion(status).0,
        (_, true, _) => suspicion(status).1,
        _ => suspicion(status).2,
    };
    statuses.iter().filter(is_suspect).take(MAX_CONTAINERS)
}

/// Returns the end of a text, without these values of Secrets.
#[must_use]
pub fn excerpt(text: &[u8], secrets: &[&[u8]]) -> String {
    let mut redaction = Redaction::of(vec![FailedContainer {
        name: String::new(),
        message: String::new(),
        log: String::from_utf8_lossy(text).into_owned(),
    }]);
    for value in secrets {
        redaction.hide_value(value);
    }
    redaction
        .finish()
        .into_iter()
        .map(|only| only.log)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excerpt_lacks_the_values_of_secrets() {
        let log = b"login web:hunter22 failed\nkey: line-two\xff at 1";
        let secrets: [&[u8]; 4] = [b"hunter2", b"hunter22\n", b"line-one\n  line-two", b"1"];
        assert_eq!(
            excerpt(log, &secrets),
            "login web:«redacted» failed\nkey: «redacted»\u{fffd} at 1"
        );
        assert!(excerpt(log, &[]).contains("hunter22"));
    }

    #[test]
    fn an_excerpt_is_the_bounded_end() {
        let log = format!("hunter2{}end", "ä".repeat(MAX_BYTES));
        let end = excerpt(log.as_bytes(), &[]);
        assert_eq!((end.len(), end.ends_with("äend")), (MAX_BYTES - 1, true));
        // The cut does not leave a part of a value.
        let log = format!("hunter2{}", "x".repeat(MAX_BYTES - 5));
        assert!(!excerpt(log.as_bytes(), &[b"hunter2"]).contains("nter2"));
    }
}
