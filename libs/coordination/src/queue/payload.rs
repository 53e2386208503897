//! The payload of a message: text or bytes.

use k8s_openapi::ByteString;
use quorate_crds::{MAX_QUEUE_PAYLOAD, QueueItemSpec};

use super::limits::Invalid;

/// What a QueueItem stores besides its payload: metadata, managed fields, spec and status.
const OVERHEAD: usize = 2048;

/// The payload of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Payload {
    /// Text, which is readable with kubectl.
    Text(String),
    /// Other bytes. They are stored in base64, which takes a third more space.
    Binary(Vec<u8>),
}

impl Payload {
    /// Returns the bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }

    /// Returns the text, if the payload was sent as text.
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Binary(_) => None,
        }
    }

    /// Returns how much a message with this payload counts towards `spec.maxBytes`.
    #[must_use]
    pub fn stored_bytes(&self) -> i64 {
        // The API server stores JSON as Go writes it.
        let escaped = |character: char| match character {
            '"' | '\\' | '\n' | '\r' | '\t' => 2,
            '\0'..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => 6,
            other => other.len_utf8(),
        };
        let payload = match self {
            Self::Text(text) => text.chars().map(escaped).sum(),
            Self::Binary(bytes) => bytes.len().div_ceil(3) * 4,
        };
        i64::try_from(OVERHEAD + payload).unwrap_or(i64::MAX)
    }

    pub(super) fn check(&self) -> Result<(), Invalid> {
        let bytes = self.as_bytes().len();
        if bytes <= MAX_QUEUE_PAYLOAD {
            Ok(())
        } else {
            Err(Invalid::Payload { bytes })
        }
    }

    pub(super) fn of(spec: &QueueItemSpec) -> Self {
        match &spec.binary_payload {
            Some(bytes) => Self::Binary(bytes.0.clone()),
            None => Self::Text(spec.payload.clone().unwrap_or_default()),
        }
    }

    pub(super) fn put_into(self, spec: &mut QueueItemSpec) {
        match self {
            Self::Text(text) => spec.payload = Some(text),
            Self::Binary(bytes) => spec.binary_payload = Some(ByteString(bytes)),
        }
    }
}

impl From<&str> for Payload {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<String> for Payload {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&[u8]> for Payload {
    fn from(bytes: &[u8]) -> Self {
        Self::Binary(bytes.to_owned())
    }
}

impl From<Vec<u8>> for Payload {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Binary(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_survive_a_round_trip() {
        for payload in [
            Payload::from("grüße\0"),
            Payload::from(""),
            Payload::from(vec![0, 255, 10]),
        ] {
            let mut spec = QueueItemSpec::default();
            payload.clone().put_into(&mut spec);
            let json = serde_json::to_string(&spec).unwrap();
            assert_eq!(
                Payload::of(&serde_json::from_str(&json).unwrap()),
                payload,
                "{json}"
            );
        }
    }

    #[test]
    fn the_payload_limit_counts_bytes() {
        assert!(Payload::from("x".repeat(MAX_QUEUE_PAYLOAD)).check().is_ok());
        let error = Payload::from("ä".repeat(MAX_QUEUE_PAYLOAD / 2 + 1))
            .check()
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("65538 bytes") && error.contains("65536"),
            "{error}"
        );
    }
}
