//! The queue's own state, which assigns sequence numbers.
//!
//! An operation that takes numbers does not recognise its own earlier write. After a lost reply it
//! takes new numbers, which leaves a gap.

use quorate_crds::{DistributedQueueSpec, DistributedQueueStatus, QueueCounts};

use crate::{Stamped, Stamps, Step};

/// The state of a queue.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueueState {
    /// Distinguishes the queue from others that had its name.
    pub uid: String,
    /// The settings, which users write.
    pub spec: DistributedQueueSpec,
    /// The last assigned number, and the counts of the last garbage collection.
    pub status: DistributedQueueStatus,
}

/// A range of sequence numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequenceRange {
    /// The first number.
    pub first: i64,
    /// How many numbers there are. It is less than requested if the queue is almost full.
    pub count: i64,
    /// The known length of the queue.
    pub length: i64,
}

impl QueueState {
    /// Returns an upper bound of the queue's length: the last count, plus all messages sent since.
    #[must_use]
    pub fn estimated_length(&self) -> i64 {
        let QueueCounts {
            ready,
            claimed,
            sequence,
            ..
        } = self.status.counts.unwrap_or_default();
        ready + claimed + (self.status.sequence - sequence).max(0)
    }

    /// Returns the size of all stored messages: the last count, plus all messages sent since.
    #[must_use]
    pub fn stored_bytes(&self) -> i64 {
        let counts = self.status.counts.unwrap_or_default();
        counts.bytes + (self.status.sent_bytes - counts.sent_bytes).max(0)
    }

    /// Returns whether `spec.maxBytes` allows this many more bytes.
    pub(super) fn has_space(&self, bytes: i64) -> bool {
        bytes <= self.spec.max_bytes - self.stored_bytes()
    }

    /// Assigns numbers to messages of these sizes, or to as many as there is room for. `length` is
    /// the queue's exact length, if it is known.
    #[must_use]
    pub fn allocate(&self, sizes: &[i64], length: Option<i64>) -> Step<Self, SequenceRange> {
        let length = length.unwrap_or_else(|| self.estimated_length());
        let (mut count, mut bytes) = (0, 0);
        for size in sizes {
            if count >= i64::from(self.spec.max_length) - length || !self.has_space(bytes + size) {
                break;
            }
            (count, bytes) = (count + 1, bytes + size);
        }
        let numbers = SequenceRange {
            first: self.status.sequence + 1,
            count,
            length,
        };
        if count == 0 {
            return Step::Answer(numbers);
        }
        let mut next = self.clone();
        next.status.sequence += count;
        next.status.sent_bytes += bytes;
        Step::Write(next, numbers)
    }

    /// Records the counts of the queue with this uid. Returns whether they have changed.
    #[must_use]
    pub fn with_counts(&self, uid: &str, counts: QueueCounts) -> Step<Self, bool> {
        if self.uid != uid || self.status.counts == Some(counts) {
            return Step::Answer(false);
        }
        let mut next = self.clone();
        next.status.counts = Some(counts);
        Step::Write(next, true)
    }
}

impl Stamped for QueueState {
    fn stamps(&self) -> Stamps {
        Stamps {
            lamport: self.status.lamport,
            hlc: self.status.hlc.parse().unwrap_or_default(),
        }
    }

    fn stamp(&mut self, Stamps { lamport, hlc }: Stamps) {
        (self.status.lamport, self.status.hlc) = (lamport, hlc.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(max_length: u32, sequence: i64, counts: Option<QueueCounts>) -> QueueState {
        let spec = DistributedQueueSpec {
            max_length,
            ..DistributedQueueSpec::default()
        };
        QueueState {
            uid: "u".into(),
            spec,
            status: DistributedQueueStatus {
                sequence,
                counts,
                ..DistributedQueueStatus::default()
            },
        }
    }

    #[test]
    fn sequence_numbers_are_consecutive_until_full() {
        let Step::Write(next, numbers) = queue(5, 0, None).allocate(&[1; 3], None) else {
            panic!("there is room")
        };
        assert_eq!(
            (numbers.first, numbers.count, next.status.sequence),
            (1, 3, 3)
        );
        let Step::Write(next, numbers) = next.allocate(&[1; 3], None) else {
            panic!("there is room for two")
        };
        assert_eq!(
            (numbers.first, numbers.count, next.status.sequence),
            (4, 2, 5)
        );
        assert_eq!(
            next.allocate(&[1; 1], None),
            Step::Answer(SequenceRange {
                first: 6,
                count: 0,
                length: 5
            })
        );
        // An exact length shows that there is room.
        assert!(matches!(
            next.allocate(&[1; 1], Some(4)),
            Step::Write(
                _,
                SequenceRange {
                    first: 6,
                    count: 1,
                    ..
                }
            )
        ));
    }

    #[test]
    fn the_length_includes_messages_sent_since_the_count() {
        let counts = QueueCounts {
            ready: 3,
            claimed: 1,
            sequence: 90,
            ..QueueCounts::default()
        };
        assert_eq!(queue(10, 95, Some(counts)).estimated_length(), 9);
        assert_eq!(
            queue(10, 80, Some(counts)).estimated_length(),
            4,
            "a count from before the status was lost"
        );
        let full = queue(4, 90, Some(counts)).allocate(&[1; 1], None);
        assert!(matches!(
            full,
            Step::Answer(SequenceRange {
                count: 0,
                length: 4,
                ..
            })
        ));
        // The limit was lowered.
        assert!(matches!(
            queue(2, 90, Some(counts)).allocate(&[1; 1], None),
            Step::Answer(SequenceRange { count: 0, .. })
        ));
    }
}
