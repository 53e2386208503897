//! What is kept of a pod whose content was rolled back, because its workload deletes that pod.
//!
//! The operator stores it as JSON in the Secret `NAME.quorate-failure`, and the plugin shows it.

use std::{cmp::Reverse, collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

/// The type of that Secret.
pub const TYPE: &str = "quorate.io/failure";

/// Its data key.
pub const KEY: &str = "failure.json";

/// The most bytes that are kept of one text.
pub const MAX_BYTES: usize = 16 << 10;

/// The replacement for a value from a Secret.
const REDACTED: &str = "«redacted»";

/// The fewest bytes of a value that is replaced. Shorter ones are parts of most words and numbers.
const MIN_SECRET_BYTES: usize = 4;

/// The most lines of Secrets that are searched for, the longest first.
const MAX_SECRET_LINES: usize = 4096;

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

/// Returns the end of a text, without the lines of these values of Secrets.
#[must_use]
pub fn excerpt(text: &[u8], secrets: &[&[u8]]) -> String {
    let lines = secrets
        .iter()
        .filter_map(|value| str::from_utf8(value).ok())
        .flat_map(str::lines)
        .map(str::trim)
        .filter(|line| line.len() >= MIN_SECRET_BYTES);
    let longest_first: BTreeSet<_> = lines.map(|line| (Reverse(line.len()), line)).collect();
    let text = String::from_utf8_lossy(text);
    let mut is_secret = vec![false; text.len()];
    for (_, line) in longest_first.into_iter().take(MAX_SECRET_LINES) {
        for (start, _) in text.match_indices(line) {
            is_secret[start..start + line.len()].fill(true);
        }
    }
    let mut kept = String::new();
    for (index, character) in text.char_indices() {
        if !is_secret[index] {
            kept.push(character);
        } else if index == 0 || !is_secret[index - 1] {
            kept += REDACTED;
        }
    }
    let mut starts = kept.len().saturating_sub(MAX_BYTES)..kept.len();
    let start = starts.find(|start| kept.is_char_boundary(*start));
    kept.split_off(start.unwrap_or_default())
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
