//! Errors of queue operations.

use std::time::Duration;

use quorate_crds::MAX_QUEUE_LENGTH;

use super::{item::StaleReason, limits::Invalid};
use crate::{OperationError, RegisterError};

/// Reasons why a queue operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueueError {
    /// A parameter is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The queue is full.
    #[error(
        "{queue}: it is full: it has {length} messages, and spec.maxLength is {max}: nothing was sent: try again later, add consumers, or raise the limit (at most {MAX_QUEUE_LENGTH})"
    )]
    Full {
        /// Kind, namespace and name.
        queue: String,
        /// The number of messages.
        length: i64,
        /// The limit.
        max: u32,
    },
    /// The stored messages leave no space for this one.
    #[error(
        "{queue}: it is full: its messages take {bytes} bytes, including dead and acknowledged ones, and spec.maxBytes is {max}: nothing was sent: try again later, purge dead letters, shorten spec.keepAcknowledged, or raise the limit; only the operator deletes acknowledged messages"
    )]
    NoSpace {
        /// Kind, namespace and name.
        queue: String,
        /// The size of the stored messages.
        bytes: i64,
        /// The limit.
        max: i64,
    },
    /// A deleted queue has left a message with this name.
    #[error(
        "{message}: this name is still used by a message of a deleted queue: nothing was sent: try again after its garbage collection, or delete it"
    )]
    Leftover {
        /// Kind, namespace and name.
        message: String,
    },
    /// A dead letter has the name.
    #[error(
        "{id} is a dead letter, and keeps its name: nothing was sent: deliver it again with `kubectl quorate queue redrive {queue} {id}`, or purge it and repeat the send"
    )]
    DeadLetter {
        /// The queue's name.
        queue: String,
        /// The dead letter's id.
        id: String,
    },
    /// The receipt is outdated.
    #[error("{message}: receipt {receipt} is no longer valid: {now}: nothing was changed")]
    Stale {
        /// Kind, namespace and name.
        message: String,
        /// The outdated receipt.
        receipt: String,
        /// The current state of the message.
        now: StaleReason,
    },
    /// The message is not dead.
    #[error("{message}: it is not a dead letter: {now}")]
    NotDead {
        /// Kind, namespace and name.
        message: String,
        /// The current state of the message.
        now: &'static str,
    },
    /// The API server cannot be reached, or rejects the operation.
    #[error(transparent)]
    Operation(#[from] OperationError),
    /// The tokio runtime in which the handle was created has ended.
    #[error("the tokio runtime in which this handle was created has ended: nothing was sent")]
    Ended,
}

impl QueueError {
    /// Returns whether the operation may have taken effect, or may still.
    #[must_use]
    pub const fn is_unknown(&self) -> bool {
        matches!(self, Self::Operation(OperationError::Unknown { .. }))
    }

    /// Returns whether a repetition would fail in the same way.
    #[must_use]
    pub const fn is_final(&self) -> bool {
        !matches!(
            self,
            Self::Operation(OperationError::Unknown { .. } | OperationError::TimedOut { .. })
                | Self::Full { .. }
                | Self::NoSpace { .. }
        )
    }

    /// Returns the error for a failed read.
    pub(super) fn of_read(failure: RegisterError, register: String, limit: Duration) -> Self {
        Self::Operation(match failure {
            RegisterError::Refused(why) => OperationError::Refused { register, why },
            RegisterError::Missing => OperationError::Missing { register },
            failure => OperationError::TimedOut {
                register,
                limit,
                why: failure.to_string(),
            },
        })
    }

    /// Returns the error for a failed write, which may have taken effect.
    pub(super) fn of_write(failure: RegisterError, register: String, limit: Duration) -> Self {
        Self::Operation(match failure {
            RegisterError::Refused(why) => OperationError::Refused { register, why },
            failure => OperationError::Unknown {
                register,
                limit,
                why: failure.to_string(),
            },
        })
    }
}
