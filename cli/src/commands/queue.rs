//! `queue`: messages that are redelivered until they are acknowledged.

use std::{
    fs,
    io::{self, Read, Write},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::ByteString;
use quorate_coordination::{
    KubeNamespace, Queue,
    queue::{
        Delivery, KubeStore, Length, MessageFilter, Payload, Peeked, QueueError, QueueState, Sent,
    },
};
use quorate_crds::{DistributedQueue, MAX_QUEUE_PAYLOAD, QueueItemState};
use serde::Serialize;

use super::restored;
use crate::{
    cluster::{Cluster, request_timeout},
    exit::{CliError, Exit, Result},
    format::{Cell, Fields, Style, Tone, count, printable, printable_line, table},
    identity,
    options::{
        self, DeadLetterArgs, QueuePeekArgs, QueuePurgeArgs, QueueReceiveArgs, QueueSendArgs,
    },
    printer::{ActionResult, Printer, note},
};

/// The timeout of an operation, without the time to wait for a message.
const OPERATION_LIMIT: Duration = Duration::from_secs(15);
/// The maximum number of characters of a payload that a list shows.
const PREVIEW_CHARS: usize = 60;

type KubeQueue = Queue<KubeStore>;

/// Runs the command.
///
/// # Errors
/// Fails when the queue does not exist, or does not allow the operation.
pub async fn run(cluster: &Cluster, printer: Printer, command: &options::QueueCommand) -> Result {
    let name = command.name();
    let namespace = KubeNamespace::new(cluster.client.clone(), &cluster.namespace);
    let queue = Queue::on_object(
        &namespace,
        name,
        identity::session(cluster)?,
        OPERATION_LIMIT.min(request_timeout()),
    )
    .map_err(|error| failure(&error))?;
    cluster.ensure_exists::<DistributedQueue>(name).await?;
    let message = match command {
        options::QueueCommand::Send(options) => return send(&queue, printer, options).await,
        options::QueueCommand::Receive(options) => return receive(&queue, printer, options).await,
        options::QueueCommand::Peek(options) => {
            return peek(&queue, printer, options, MessageFilter::Live).await;
        }
        options::QueueCommand::Dead(options) => {
            return peek(&queue, printer, options, MessageFilter::Dead).await;
        }
        options::QueueCommand::Length(_) => return length(&queue, printer).await,
        options::QueueCommand::Ack(received) => {
            let acknowledged = queue.acknowledge(&received.id, &received.receipt).await;
            acknowledged.map_err(|error| failure(&error))?;
            format!("{} is acknowledged", printable(&received.id))
        }
        options::QueueCommand::Extend(options) => {
            let (received, timeout) = (&options.received, options.visibility.map(Duration::from));
            let extended = queue.extend(&received.id, &received.receipt, timeout).await;
            let seconds = extended.map_err(|error| failure(&error))?.as_secs();
            format!(
                "{} is hidden from other consumers for {seconds} s from now",
                printable(&received.id)
            )
        }
        options::QueueCommand::Release(options) => {
            let received = &options.received;
            let (id, receipt, why) = (&received.id, &received.receipt, options.message.as_deref());
            let released = match options.delay {
                Some(delay) => queue.release_after((id, receipt), why, delay).await,
                None => queue.release(id, receipt, why).await,
            };
            released.map_err(|error| failure(&error))?;
            format!("{} is released", printable(&received.id))
        }
        options::QueueCommand::Redrive(DeadLetterArgs { id, .. }) => {
            let redriven = queue.redrive(id.as_deref()).await;
            let redriven = redriven.map_err(|error| failure(&error))?;
            let redriven = count(redriven, "dead letter is", "dead letters are");
            format!("{redriven} ready again")
        }
        options::QueueCommand::Resume(options) => {
            restored::resume::<QueueState>(&namespace, name, options.sequence).await?;
            format!(
                "{name} continues after sequence number {}",
                options.sequence
            )
        }
        options::QueueCommand::Purge(options) => {
            let purged = purge(&queue, options).await?;
            let purged = count(purged, "dead letter is", "dead letters are");
            format!("{purged} deleted")
        }
    };
    printer.print_action(&ActionResult {
        namespace: &cluster.namespace,
        name,
        changed: true,
        revision: None,
        message,
    })?;
    Ok(Exit::Ok)
}

async fn send(queue: &KubeQueue, printer: Printer, options: &QueueSendArgs) -> Result {
    let payload = match (&options.payload, &options.filename) {
        (Some(text), _) => Payload::from(text.as_str()),
        (None, Some(path)) if path.as_os_str() != "-" => {
            let file = fs::File::open(path).map_err(|error| unreadable(&path.display(), &error))?;
            read(file).map_err(|error| unreadable(&path.display(), &error))?
        }
        _ => read(io::stdin().lock()).map_err(|error| unreadable(&"standard input", &error))?,
    };
    let delay = options.delay.unwrap_or_default();
    let sent = queue
        .send_after(payload, options.item_name.as_deref(), delay)
        .await
        .map_err(|error| failure(&error))?;
    if sent.duplicate {
        note(&format!(
            "{} was sent before: this duplicate was not sent",
            sent.id
        ));
    }
    let Sent {
        duplicate,
        id,
        sequence,
        state,
        token,
        lamport,
        hlc,
    } = sent;
    let sent = SentView {
        id,
        duplicate,
        sequence,
        state,
        token,
        lamport,
        hlc: hlc.to_string(),
    };
    printer.print(&sent, |_| format!("{}\n", sent.id))?;
    Ok(Exit::Ok)
}

/// Reads a payload, as text if it is UTF-8. Stops after the size limit: a larger one is rejected
/// anyway.
fn read(from: impl Read) -> io::Result<Payload> {
    let mut bytes = Vec::new();
    from.take(MAX_QUEUE_PAYLOAD as u64 + 1)
        .read_to_end(&mut bytes)?;
    Ok(String::from_utf8(bytes)
        .map_or_else(|error| Payload::from(error.into_bytes()), Payload::from))
}

fn unreadable(what: &dyn std::fmt::Display, error: &io::Error) -> CliError {
    CliError::new(format!("cannot read {what}: {error}; nothing was sent"))
}

async fn receive(queue: &KubeQueue, printer: Printer, options: &QueueReceiveArgs) -> Result {
    let wait = options.wait.map_or(Duration::ZERO, Duration::from);
    let received = queue
        .receive(options.visibility.map(Duration::from), wait)
        .await;
    let Some(delivery) = received.map_err(|error| failure(&error))? else {
        note("no message is ready");
        return Ok(Exit::InProgress);
    };
    let (received, payload) = (ReceivedView::of(&delivery), delivery.payload());
    if options.raw {
        note(&format!("{} {}", received.id, received.receipt));
        let mut out = io::stdout().lock();
        let written = out.write_all(payload.as_bytes()).and_then(|()| out.flush());
        written.map_err(|error| {
            CliError::new(format!(
                "cannot write to standard output: {error}; the message will be redelivered"
            ))
        })?;
    } else {
        printer.print(&received, |style| received_text(style, &received, &payload))?;
    }
    // Acknowledged only after it was written, so that no message is lost.
    if options.ack {
        delivery
            .acknowledge()
            .await
            .map_err(|error| failure(&error))?;
    }
    Ok(Exit::Ok)
}

async fn peek(
    queue: &KubeQueue,
    printer: Printer,
    options: &QueuePeekArgs,
    which: MessageFilter,
) -> Result {
    let peeked = queue
        .peek(which, options.limit)
        .await
        .map_err(|error| failure(&error))?;
    let items: Vec<ItemView> = peeked.into_iter().map(ItemView::from).collect();
    printer.print(&List { messages: &items }, |style| {
        items_text(style, &items)
    })?;
    Ok(Exit::Ok)
}

async fn length(queue: &KubeQueue, printer: Printer) -> Result {
    let Length {
        ready,
        claimed,
        dead,
    } = queue.length().await.map_err(|error| failure(&error))?;
    let length = LengthView {
        ready,
        claimed,
        dead,
    };
    printer.print(&length, |_| {
        format!("{ready} ready, {claimed} claimed, {dead} dead\n")
    })?;
    Ok(Exit::Ok)
}

async fn purge(queue: &KubeQueue, options: &QueuePurgeArgs) -> Result<usize> {
    let id = options.letters.id.as_deref();
    if !options.force {
        let letters = id.map_or_else(|| "all dead letters".to_owned(), printable);
        return Err(CliError::new(format!(
            "the payload of {letters} would be lost: confirm with --force, or use `queue redrive` to deliver it again"
        )));
    }
    queue.purge_dead(id).await.map_err(|error| failure(&error))
}

fn failure(error: &QueueError) -> CliError {
    let exit = match error {
        error if error.is_unknown() => Exit::InProgress,
        QueueError::Full { .. }
        | QueueError::NoSpace { .. }
        | QueueError::Leftover { .. }
        | QueueError::DeadLetter { .. }
        | QueueError::Stale { .. }
        | QueueError::NotDead { .. } => Exit::Failed,
        _ => Exit::Error,
    };
    CliError {
        exit,
        message: error.to_string(),
    }
}

#[derive(Serialize)]
struct LengthView {
    ready: usize,
    claimed: usize,
    dead: usize,
}

/// A sent message.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SentView {
    id: String,
    duplicate: bool,
    sequence: i64,
    state: QueueItemState,
    token: u64,
    lamport: i64,
    hlc: String,
}

/// The payload of a message, as text or in base64.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct PayloadFields {
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_base64: Option<ByteString>,
}

impl From<&Payload> for PayloadFields {
    fn from(payload: &Payload) -> Self {
        match payload {
            Payload::Text(text) => Self {
                payload: Some(text.clone()),
                payload_base64: None,
            },
            Payload::Binary(bytes) => Self {
                payload: None,
                payload_base64: Some(ByteString(bytes.clone())),
            },
        }
    }
}

/// A received message.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ReceivedView {
    id: String,
    receipt: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    sequence: i64,
    attempts: i64,
    sent_by: String,
    token: u64,
    lamport: i64,
    hlc: String,
    /// The time for which no other consumer receives the message.
    valid_for_millis: u64,
    #[serde(flatten)]
    content: PayloadFields,
}

impl ReceivedView {
    fn of(delivery: &Delivery<KubeStore>) -> Self {
        Self {
            id: delivery.id().to_owned(),
            receipt: delivery.receipt().to_owned(),
            name: delivery.name().map(str::to_owned),
            sequence: delivery.sequence(),
            attempts: delivery.attempts(),
            sent_by: delivery.sent_by().to_owned(),
            token: delivery.token(),
            lamport: delivery.lamport(),
            hlc: delivery.hlc().to_string(),
            valid_for_millis: u64::try_from(delivery.valid_for().as_millis()).unwrap_or(u64::MAX),
            content: PayloadFields::from(&delivery.payload()),
        }
    }
}

fn received_text(style: Style, received: &ReceivedView, payload: &Payload) -> String {
    let mut fields = Fields::default();
    fields.add("Message", printable(&received.id));
    fields.add("Receipt", printable(&received.receipt));
    fields.add("Attempt", received.attempts.to_string());
    fields.add("Sent by", printable(&received.sent_by));
    fields.add(
        "Hidden",
        format!(
            "from other consumers for {} s",
            received.valid_for_millis / 1000
        ),
    );
    let body = match payload {
        Payload::Text(text) => text
            .lines()
            .map(|line| printable_line(line) + "\n")
            .collect(),
        Payload::Binary(bytes) => {
            format!(
                "{} of binary data: --raw prints them\n",
                crate::format::bytes(bytes.len())
            )
        }
    };
    format!("{}\n{body}", fields.text(style))
}

/// A message in a list.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct ItemView {
    id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    sequence: i64,
    state: QueueItemState,
    attempts: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    claimed_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delayed_until: Option<String>,
    sent_by: String,
    #[serde(flatten)]
    content: PayloadFields,
}

/// The document for scripts.
#[derive(Serialize)]
struct List<'a> {
    messages: &'a [ItemView],
}

impl From<(Peeked, Option<Timestamp>)> for ItemView {
    fn from((peeked, delayed_until): (Peeked, Option<Timestamp>)) -> Self {
        let Peeked {
            id,
            name,
            sequence,
            state,
            attempts,
            claimed_by,
            message,
            sent_by,
            payload,
        } = peeked;
        Self {
            id,
            name,
            sequence,
            state,
            attempts,
            claimed_by,
            message,
            delayed_until: delayed_until.map(|end| end.to_string()),
            sent_by,
            content: PayloadFields::from(&payload),
        }
    }
}

fn items_text(style: Style, items: &[ItemView]) -> String {
    if items.is_empty() {
        return "no messages\n".to_owned();
    }
    let row = |item: &ItemView| -> Vec<Cell> {
        let tone = match item.state {
            QueueItemState::Dead => Tone::Bad,
            QueueItemState::Claimed => Tone::Busy,
            QueueItemState::Ready | QueueItemState::Acknowledged => Tone::Good,
        };
        let payload = match (&item.content.payload, &item.content.payload_base64) {
            (Some(text), _) if text.chars().count() > PREVIEW_CHARS => {
                text.chars().take(PREVIEW_CHARS).chain(['…']).collect()
            }
            (Some(text), _) => text.clone(),
            (None, bytes) => format!(
                "({})",
                crate::format::bytes(bytes.as_ref().map_or(0, |bytes| bytes.0.len()))
            ),
        };
        let state = match &item.delayed_until {
            Some(end) => format!("{:?} from {end}", item.state),
            None => format!("{:?}", item.state),
        };
        vec![
            item.sequence.to_string().into(),
            item.id.as_str().into(),
            Cell::toned(state, tone),
            item.attempts.to_string().into(),
            item.claimed_by.as_deref().unwrap_or_default().into(),
            item.message.as_deref().unwrap_or_default().into(),
            payload.into(),
        ]
    };
    let head = [
        "SEQUENCE",
        "ID",
        "STATE",
        "ATTEMPTS",
        "CLAIMED BY",
        "MESSAGE",
        "PAYLOAD",
    ];
    table(style, &head, &items.iter().map(row).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::PLAIN;

    fn item(state: QueueItemState, payload: Payload) -> ItemView {
        let peeked = Peeked {
            id: "mails.order-7".into(),
            name: Some("order-7".into()),
            sequence: 3,
            state,
            attempts: 1,
            claimed_by: Some("web-0".into()),
            message: None,
            sent_by: "web-1".into(),
            payload,
        };
        ItemView::from((peeked, None))
    }

    #[test]
    fn each_message_is_listed_on_one_line() {
        let long = "x".repeat(100);
        let items = [
            item(QueueItemState::Claimed, Payload::from("a\nb\u{1b}")),
            item(QueueItemState::Dead, Payload::from(vec![0, 255])),
            item(QueueItemState::Ready, Payload::from(long.as_str())),
        ];
        let text = items_text(PLAIN, &items);
        assert_eq!(text.lines().count(), 4, "{text}");
        assert!(
            text.contains("a\u{fffd}b\u{fffd}")
                && text.contains("(2 bytes)")
                && !text.contains(&long),
            "{text}"
        );
        let json = serde_json::to_value(&items[1]).unwrap();
        assert_eq!(
            (&json["payloadBase64"], json.get("payload")),
            (&"AP8=".into(), None)
        );
    }

    #[test]
    fn payloads_are_read_unchanged_up_to_the_limit() {
        assert_eq!(read("grüße".as_bytes()).unwrap(), Payload::from("grüße"));
        assert_eq!(read(&[0xff, 0][..]).unwrap(), Payload::from(vec![0xff, 0]));
        assert_eq!(
            read(io::repeat(b'x')).unwrap().as_bytes().len(),
            MAX_QUEUE_PAYLOAD + 1
        );
    }
}
