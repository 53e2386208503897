//! Valid ranges of a queue's parameters.

use std::time::Duration;

use quorate_crds::{
    DistributedQueue, MAX_QUEUE_BYTES, MAX_QUEUE_LENGTH, MAX_QUEUE_PAYLOAD, MAX_VISIBILITY_SECONDS,
};

use crate::out_of_range::{MAX_COUNT, OutOfRange, within};

/// The shortest visibility timeout. Messages count in seconds.
pub const SHORTEST_VISIBILITY: Duration = Duration::from_secs(1);
/// The longest visibility timeout. After a crash, others wait this long.
pub const LONGEST_VISIBILITY: Duration = Duration::from_secs(MAX_VISIBILITY_SECONDS.unsigned_abs());

/// A parameter is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// A queue cannot have this name.
    #[error(
        "{name:?} is not a valid queue name: it needs lower-case letters, digits and '-', a letter or digit at both ends, and 63 characters at most"
    )]
    Queue {
        /// The rejected name.
        name: String,
    },
    /// A message cannot be sent under this name.
    #[error(
        "the name of a message has 1 to 255 characters, not {characters}: name the event, such as order-7-paid"
    )]
    Name {
        /// The length of the name.
        characters: usize,
    },
    /// The message does not belong to this queue.
    #[error(
        "{id:?} is not a message of queue {queue}: the ids of its messages begin with {queue:?} and a '.'"
    )]
    Message {
        /// The rejected id.
        id: String,
        /// The queue's name.
        queue: String,
    },
    /// The payload is too large.
    #[error(
        "a payload of {bytes} bytes is too large, and the limit is {MAX_QUEUE_PAYLOAD}: store it elsewhere, and send its location"
    )]
    Payload {
        /// The size of the payload.
        bytes: usize,
    },
    /// The visibility timeout is out of range.
    #[error(
        "the visibility timeout must be from 1 s to 12 h, not {given:?}: it is how long others wait after a crash; extend it for longer work"
    )]
    Visibility {
        /// The rejected timeout.
        given: Duration,
    },
}

/// Checks the name of a queue. It must be a DNS-1123 label, because the ids of messages begin
/// with it and a '.'.
pub(super) fn queue_name(name: &str) -> Result<(), Invalid> {
    let good = (1..=63).contains(&name.len()) && is_label(name);
    if good {
        Ok(())
    } else {
        Err(Invalid::Queue {
            name: name.to_owned(),
        })
    }
}

/// Checks a queue that was read.
pub(super) fn stored(queue: &DistributedQueue) -> Result<(), OutOfRange> {
    within("spec.maxLength", queue.spec.max_length, MAX_QUEUE_LENGTH)?;
    within("spec.maxBytes", queue.spec.max_bytes, MAX_QUEUE_BYTES)?;
    let Some(status) = &queue.status else {
        return Ok(());
    };
    let counts = status.counts.unwrap_or_default();
    let numbers = [
        ("status.sequence", status.sequence),
        ("status.sentBytes", status.sent_bytes),
        ("status.counts.ready", counts.ready),
        ("status.counts.claimed", counts.claimed),
        ("status.counts.bytes", counts.bytes),
        ("status.counts.sentBytes", counts.sent_bytes),
        ("status.counts.sequence", counts.sequence),
    ];
    numbers
        .into_iter()
        .try_for_each(|(what, found)| within(what, found, MAX_COUNT))
}

/// Returns the timeout in seconds, rounded up.
pub(super) fn visibility(given: Duration) -> Result<i64, Invalid> {
    if !(SHORTEST_VISIBILITY..=LONGEST_VISIBILITY).contains(&given) {
        return Err(Invalid::Visibility { given });
    }
    let seconds = given.as_secs() + u64::from(given.subsec_nanos() > 0);
    // The range was checked above.
    Ok(i64::try_from(seconds).unwrap_or(MAX_VISIBILITY_SECONDS))
}

/// Returns whether this is a DNS-1123 label, apart from its length.
pub(super) fn is_label(text: &str) -> bool {
    let alphanumeric = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
    text.bytes().all(|b| alphanumeric(b) || b == b'-')
        && text.bytes().next().is_some_and(alphanumeric)
        && text.bytes().last().is_some_and(alphanumeric)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_parameters_out_of_range_are_rejected() {
        for good in ["a", "mails-2", &"x".repeat(63)] {
            assert_eq!(queue_name(good), Ok(()), "{good}");
        }
        for bad in [
            "",
            "A",
            "a.b",
            "-a",
            "a-",
            "a/b",
            "ä",
            "a_b",
            &"x".repeat(64),
        ] {
            assert!(queue_name(bad).is_err(), "{bad}");
        }
        for (given, seconds) in [(1_000, 1), (1_001, 2), (43_200_000, 43_200)] {
            assert_eq!(visibility(Duration::from_millis(given)), Ok(seconds));
        }
        for bad in [
            Duration::ZERO,
            Duration::from_millis(999),
            Duration::from_secs(365 * 86_400),
        ] {
            assert!(
                visibility(bad)
                    .unwrap_err()
                    .to_string()
                    .contains("from 1 s to 12 h"),
                "{bad:?}"
            );
        }
    }
}
