//! The options of `queue`.

use std::{error::Error, path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use quorate_coordination::queue::Delay;
use quorate_crds::Span;

/// The commands of `queue`.
#[derive(Subcommand, Clone, Debug)]
pub enum QueueCommand {
    /// Send a message, and print its ID.
    Send(QueueSendArgs),
    /// Receive the next message. Exits with code 4 if none is ready.
    ///
    /// The message is hidden from other consumers for the visibility timeout. Acknowledge it with
    /// its receipt, or it is redelivered after that.
    Receive(QueueReceiveArgs),
    /// List the first messages without receiving them.
    Peek(QueuePeekArgs),
    /// Count the messages.
    Length(QueueArgs),
    /// Acknowledge a received message: it is not redelivered.
    Ack(ReceiptArgs),
    /// Extend the visibility timeout of a received message.
    Extend(QueueExtendArgs),
    /// Release a received message: it is redelivered, after a delay if there is one.
    Release(QueueReleaseArgs),
    /// List the dead letters: messages that nobody has acknowledged in any of their
    /// deliveries.
    Dead(QueuePeekArgs),
    /// Make dead letters ready again, with their delivery count reset.
    Redrive(DeadLetterArgs),
    /// Delete dead letters.
    Purge(QueuePurgeArgs),
    /// Resume a queue that was restored from a backup.
    Resume(QueueResumeArgs),
}

/// Arguments of queue resume.
#[derive(Args, Clone, Debug)]
pub struct QueueResumeArgs {
    /// The queue.
    #[command(flatten)]
    pub queue: QueueArgs,

    /// Sequence number to continue from. It must exceed every used number, including those used
    /// since the backup.
    #[arg(value_parser = clap::value_parser!(i64).range(0..=1 << 60))]
    pub sequence: i64,
}

/// Arguments of commands that take only a queue.
#[derive(Args, Clone, Debug)]
pub struct QueueArgs {
    /// Name of the queue.
    #[arg(value_name = "NAME")]
    pub queue: String,
}

/// Arguments of queue send.
#[derive(Args, Clone, Debug)]
pub struct QueueSendArgs {
    /// The queue.
    #[command(flatten)]
    pub queue: QueueArgs,

    /// Payload, at most 64 KiB; by default read from standard input.
    #[arg(conflicts_with = "filename")]
    pub payload: Option<String>,

    /// File with the payload, or - for standard input.
    #[arg(short, long)]
    pub filename: Option<PathBuf>,

    /// Name of the message, such as order-7-paid, for deduplication: nothing is sent while the
    /// queue keeps a message of this name. A send with an unknown result can thus be repeated.
    #[arg(long = "name", value_name = "NAME")]
    pub item_name: Option<String>,

    /// Time before which the message is not delivered, such as 90s or 5m; at most 168h.
    #[arg(long, value_parser = delay)]
    pub delay: Option<Delay>,
}

/// Arguments of queue receive.
#[derive(Args, Clone, Debug)]
pub struct QueueReceiveArgs {
    /// The queue.
    #[command(flatten)]
    pub queue: QueueArgs,

    /// How long to wait for a message, such as 90s or 5m. By default, the command does not wait.
    #[arg(long)]
    pub wait: Option<Span>,

    /// Visibility timeout, from 1s to 12h; by default that of the queue.
    #[arg(long)]
    pub visibility: Option<Span>,

    /// Acknowledge the message as soon as it is printed. It is not redelivered, even if its
    /// processing fails.
    #[arg(long)]
    pub ack: bool,

    /// Print the payload only, unchanged. Message ID and receipt go to standard error.
    #[arg(long)]
    pub raw: bool,
}

/// Arguments of queue peek and queue dead.
#[derive(Args, Clone, Debug)]
pub struct QueuePeekArgs {
    /// The queue.
    #[command(flatten)]
    pub queue: QueueArgs,

    /// Maximum number of messages to list.
    #[arg(long, default_value_t = 20)]
    pub limit: usize,
}

/// A received message.
#[derive(Args, Clone, Debug)]
pub struct ReceiptArgs {
    /// The queue.
    #[command(flatten)]
    pub queue: QueueArgs,

    /// ID of the message, from "queue receive".
    pub id: String,

    /// Receipt, from "queue receive".
    pub receipt: String,
}

/// Arguments of queue extend.
#[derive(Args, Clone, Debug)]
pub struct QueueExtendArgs {
    /// The received message.
    #[command(flatten)]
    pub received: ReceiptArgs,

    /// New visibility timeout from now, from 1s to 12h; by default that of the queue.
    #[arg(long)]
    pub visibility: Option<Span>,
}

/// Arguments of queue release.
#[derive(Args, Clone, Debug)]
pub struct QueueReleaseArgs {
    /// The received message.
    #[command(flatten)]
    pub received: ReceiptArgs,

    /// Reason for the release, stored in the message's status.
    #[arg(long)]
    pub message: Option<String>,

    /// Time before which the message is not redelivered, from 0s to 168h; by default the queue's
    /// back-off, if it has one.
    #[arg(long, value_parser = delay)]
    pub delay: Option<Delay>,
}

/// Arguments of commands on dead letters.
#[derive(Args, Clone, Debug)]
pub struct DeadLetterArgs {
    /// The queue.
    #[command(flatten)]
    pub queue: QueueArgs,

    /// ID of the dead letter, from "queue dead"; by default all.
    pub id: Option<String>,
}

/// Arguments of queue purge.
#[derive(Args, Clone, Debug)]
pub struct QueuePurgeArgs {
    /// The dead letters.
    #[command(flatten)]
    pub letters: DeadLetterArgs,

    /// Confirm the deletion (required): the payloads are lost.
    #[arg(long)]
    pub force: bool,
}

fn delay(text: &str) -> Result<Delay, Box<dyn Error + Send + Sync>> {
    Ok(Duration::from(text.parse::<Span>()?).try_into()?)
}

impl QueueCommand {
    /// Name of the queue.
    #[must_use]
    pub fn name(&self) -> &str {
        let named = match self {
            Self::Send(options) => &options.queue,
            Self::Receive(options) => &options.queue,
            Self::Peek(options) | Self::Dead(options) => &options.queue,
            Self::Resume(options) => &options.queue,
            Self::Length(named) => named,
            Self::Ack(received) => &received.queue,
            Self::Extend(options) => &options.received.queue,
            Self::Release(options) => &options.received.queue,
            Self::Redrive(letters) => &letters.queue,
            Self::Purge(options) => &options.letters.queue,
        };
        &named.queue
    }
}
