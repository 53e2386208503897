//! Queues under `/v1/queues`.
//!
//! Applications see receipts in the form `ID:RECEIPT`, which name the message, too.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::State,
    routing::{get, post},
};
use futures::future::OptionFuture;
use http::StatusCode;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use quorate_coordination::{
    Delivery, Payload, Queue, QueueError, Sent,
    queue::{Delay, Invalid, LONGEST_DELAY, LONGEST_VISIBILITY, MessageFilter, Peeked, Store},
};
use quorate_crds::{MAX_DELAY_SECONDS, MAX_QUEUE_PAYLOAD, MAX_VISIBILITY_SECONDS};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::{
    Api,
    backend::Backend,
    extract::{JsonBody, LONGEST_WAIT, PathParams, QueryParams, as_seconds, seconds, valid_name},
    json::{Json, integer},
    operation::Route,
    problem::Problem,
};

/// The most messages in one call. Each is claimed by a write of its own, while the first one's
/// visibility timeout runs.
const MAX_RECEIVED: usize = 16;
/// The most messages that one call peeks at.
const MAX_PEEKED: usize = 100;
/// The most bytes of JSON in those messages. Only text that is mostly escaped has more.
const MAX_PEEKED_BYTES: usize = 8 << 20;
/// The most characters of the reason for a release.
const MAX_REASON: usize = 1024;
/// Base64 with padding, whose unused bits are zero.
const BASE64: &str =
    "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$";
/// The problems of operations on queues.
const PROBLEMS: &[u16] = &[404, 409, 410, 502, 503, 504];

/// A message to send, with either `payload` or `binaryPayload`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[schemars(extend(
    "minProperties" = 1,
    "if" = {"required": ["payload"], "properties": {"payload": {"type": "string"}}},
    "then" = {"properties": {"binaryPayload": {"type": "null"}}},
    "else" = {"required": ["binaryPayload"], "properties": {"binaryPayload": {"type": "string"}}},
))]
pub struct Send {
    /// The payload as text, at most 64 KiB in UTF-8.
    #[schemars(length(max = MAX_QUEUE_PAYLOAD))]
    payload: Option<String>,
    /// The payload as bytes in base64, at most 64 KiB.
    #[schemars(with = "Option<String>", regex(pattern = BASE64))]
    binary_payload: Option<ByteString>,
    /// A name that identifies the message, such as order-7-paid. As long as the queue has a message
    /// of this name, and for some time after it was acknowledged, another one is dropped as a
    /// duplicate, whatever its payload. The name of a dead letter is refused.
    #[schemars(length(min = 1, max = 255))]
    name: Option<String>,
    /// The seconds before which the message is not delivered, rounded up.
    #[schemars(range(min = 0, max = MAX_DELAY_SECONDS))]
    delay: Option<f64>,
}

/// A message that was sent.
#[derive(Serialize, JsonSchema)]
pub struct SentMessage {
    /// The message's id, which is the name of its QueueItem.
    id: String,
    /// The position in the queue.
    sequence: i64,
    /// Whether the queue already had a message of this name. Then nothing was sent, and the other
    /// fields describe the existing message.
    duplicate: bool,
}

/// A request for messages.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Receive {
    /// The visibility timeout in seconds: how long no other receiver gets the messages. Defaults to
    /// the queue's.
    #[schemars(range(min = 1, max = MAX_VISIBILITY_SECONDS))]
    visibility: Option<f64>,
    /// The seconds to wait for the first message.
    #[serde(default)]
    #[schemars(range(min = 0, max = 300))]
    wait: f64,
    /// The most messages to return.
    #[serde(default = "one", deserialize_with = "integer")]
    #[schemars(range(min = 1, max = MAX_RECEIVED))]
    max: usize,
}

const fn one() -> usize {
    1
}

/// Received messages, possibly none.
#[derive(Serialize, JsonSchema)]
pub struct Received {
    /// The messages in order of their sequence.
    messages: Vec<Message>,
}

/// A received message. It is redelivered when its visibility timeout ends.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Message {
    /// The receipt, which acknowledges, extends or releases the message. It is valid in other pods,
    /// too.
    receipt: String,
    /// The fencing token. It rises with every delivery, so that a resource can reject the writes of
    /// an earlier receiver.
    token: u64,
    /// The seconds for which no other receiver gets the message.
    valid_for: f64,
    /// The seconds by which a release delays the message, if the queue has a back-off.
    #[serde(skip_serializing_if = "Option::is_none")]
    backoff: Option<f64>,
    /// The message.
    #[serde(flatten)]
    sent: Content,
}

/// A message.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Content {
    /// The message's id, which is the name of its QueueItem.
    id: String,
    /// The name that the message was sent with.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// The position in the queue.
    sequence: i64,
    /// The number of the attempt, from 1. Deliveries that were given back do not count.
    attempts: i64,
    /// The sender's name.
    sent_by: String,
    /// The payload, if it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    /// The payload in base64, if it is bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    binary_payload: Option<ByteString>,
}

/// Messages that stay in the queue.
#[derive(Serialize, JsonSchema)]
pub struct PeekedMessages {
    /// The messages in order of their sequence.
    messages: Vec<PeekedMessage>,
}

/// A message that stays in the queue.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeekedMessage {
    /// The state: `Ready`, `Claimed` or `Dead`.
    state: String,
    /// The receiver that has claimed the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    claimed_by: Option<String>,
    /// Why the message was released or dead-lettered.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    /// The end of a ready message's delay by the API server's clock, in RFC 3339. It may have
    /// passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    delayed_until: Option<String>,
    /// The message.
    #[serde(flatten)]
    sent: Content,
}

/// The messages to show.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Peek {
    /// The most messages to return.
    #[serde(default = "ten")]
    #[schemars(range(min = 1, max = MAX_PEEKED))]
    limit: usize,
    /// Whether to return dead letters instead of ready and claimed messages.
    #[serde(default)]
    dead: bool,
}

const fn ten() -> usize {
    10
}

/// A new visibility timeout for a message.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Extend {
    /// The visibility timeout in seconds from now on. Defaults to the queue's.
    #[schemars(range(min = 1, max = MAX_VISIBILITY_SECONDS))]
    visibility: Option<f64>,
}

/// An extended message.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Extended {
    /// The seconds for which no other receiver gets the message.
    valid_for: f64,
}

/// The release of a message.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// The reason, for people.
    #[schemars(length(max = MAX_REASON))]
    message: Option<String>,
    /// The seconds before which the message is not redelivered, rounded up. Defaults to the queue's
    /// back-off, or to 0 if it has none.
    #[schemars(range(min = 0, max = MAX_DELAY_SECONDS))]
    delay: Option<f64>,
    /// Whether the receiver is ending, and the work has not failed. Then the delivery does not
    /// count as an attempt, the message is ready at once, and the other fields have no effect. From
    /// the fourth time for one message on, this is an ordinary release.
    #[serde(
        default,
        rename = "keepAttempt",
        skip_serializing_if = "Option::is_none"
    )]
    keep_attempt: Option<bool>,
}

/// The routes of queues.
pub fn routes<B: Backend>() -> [Route<B>; 6] {
    [
        Route::new(
            ("get", MESSAGES),
            "peekMessages",
            "Show the first messages of a queue without receiving them",
            get(peek::<B>),
        )
        .query::<Peek>()
        .returns::<PeekedMessages>(200, "The messages")
        .problems(PROBLEMS),
        Route::new(
            ("post", MESSAGES),
            "sendMessage",
            "Send a message",
            post(send::<B>),
        )
        .body::<Send>()
        .returns::<SentMessage>(201, "The message is in the queue")
        .problems(PROBLEMS),
        Route::new(
            ("post", "/v1/queues/{name}/receive"),
            "receiveMessages",
            "Receive messages, and hide them from other receivers for the visibility timeout",
            post(receive::<B>),
        )
        .body::<Receive>()
        .returns::<Received>(200, "The messages; an empty list if there are none")
        .problems(&[404, 409, 410, 429, 502, 503, 504]),
        Route::new(
            ("post", "/v1/queues/{name}/{receipt}/ack"),
            "acknowledgeMessage",
            "Acknowledge a message, which removes it from the queue",
            post(acknowledge::<B>),
        )
        .problems(PROBLEMS),
        Route::new(
            ("post", "/v1/queues/{name}/{receipt}/extend"),
            "extendMessage",
            "Extend the visibility timeout of a message",
            post(extend::<B>),
        )
        .body::<Extend>()
        .returns::<Extended>(200, "The new visibility timeout")
        .problems(PROBLEMS),
        Route::new(
            ("post", "/v1/queues/{name}/{receipt}/release"),
            "releaseMessage",
            "Release a message: it is redelivered after its delay, or dead-lettered after its last attempt",
            post(release::<B>),
        )
        .body::<Release>()
        .problems(PROBLEMS),
    ]
}

const MESSAGES: &str = "/v1/queues/{name}/messages";

/// `POST /v1/queues/{name}/messages`
async fn send<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
    JsonBody(request): JsonBody<Send>,
) -> Result<(StatusCode, Json<SentMessage>), Problem> {
    let payload = match (request.payload, request.binary_payload) {
        (Some(text), None) => Payload::Text(text),
        (None, Some(ByteString(bytes))) => Payload::Binary(bytes),
        _ => {
            return Err(Problem::invalid(
                "a message needs either payload or binaryPayload",
            ));
        }
    };
    let delay = delay(request.delay)?.unwrap_or_default();
    let Sent {
        id,
        sequence,
        duplicate,
        ..
    } = queue(&api, &name)?
        .send_after(payload, request.name.as_deref(), delay)
        .await?;
    Ok((
        StatusCode::CREATED,
        Json(SentMessage {
            id,
            sequence,
            duplicate,
        }),
    ))
}

/// `POST /v1/queues/{name}/receive`
async fn receive<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
    JsonBody(request): JsonBody<Receive>,
) -> Result<Json<Received>, Problem> {
    if !(1..=MAX_RECEIVED).contains(&request.max) {
        return Err(Problem::invalid(format!("max must be 1 to {MAX_RECEIVED}")));
    }
    let visibility = visibility(request.visibility)?;
    let wait = seconds("wait", request.wait, LONGEST_WAIT)?;
    let queue = queue(&api, &name)?;
    let displaced = (!wait.is_zero()).then(|| api.long_requests.receiver(&name));
    let (mut answer, answered) = oneshot::channel();
    // A client may hang up while a message is claimed for it, which must cost no attempt.
    tokio::spawn(async move {
        let mut is_displaced = false;
        let stop = async {
            let displaced = OptionFuture::from(displaced);
            tokio::select! {
                () = answer.closed() => {}
                Some(_) = displaced => is_displaced = true,
            }
        };
        let received = match Box::pin(queue.receive_until(visibility, wait, stop)).await {
            Ok(Some(first)) => {
                Ok(Box::pin(with_more(&queue, first, visibility, request.max)).await)
            }
            Ok(None) if is_displaced => Err(Problem::too_many(
                "so many requests wait for messages that others would find no connection: try \
                 again, use fewer receivers, or raise --api-max-connections",
            )),
            Ok(None) => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        };
        if let Err(Ok(unwanted)) = answer.send(received) {
            for delivery in unwanted {
                // Otherwise it comes again after its visibility timeout.
                let _ = Box::pin(delivery.give_back_unseen()).await;
            }
        }
    });
    let deliveries = answered.await.map_err(|_| QueueError::Ended)??;
    let messages = deliveries.iter().map(received_message).collect();
    Ok(Json(Received { messages }))
}

/// Adds messages that are ready now to the first one.
async fn with_more<S: Store>(
    queue: &Queue<S>,
    first: Delivery<S>,
    visibility: Option<Duration>,
    max: usize,
) -> Vec<Delivery<S>> {
    // The time of the first message runs while further ones are claimed.
    let least_time = first.valid_for() * 3 / 4;
    let mut deliveries = vec![first];
    while deliveries.len() < max && deliveries.iter().all(|one| one.valid_for() > least_time) {
        match queue.receive(visibility, Duration::ZERO).await {
            Ok(Some(delivery)) => deliveries.push(delivery),
            // An error must not lose the messages that were received before it.
            Ok(None) | Err(_) => break,
        }
    }
    deliveries
}

/// `GET /v1/queues/{name}/messages`
async fn peek<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams(name): PathParams<String>,
    QueryParams(request): QueryParams<Peek>,
) -> Result<Json<PeekedMessages>, Problem> {
    if !(1..=MAX_PEEKED).contains(&request.limit) {
        return Err(Problem::invalid(format!("limit must be 1 to {MAX_PEEKED}")));
    }
    let which = if request.dead {
        MessageFilter::Dead
    } else {
        MessageFilter::Live
    };
    let peeked = queue(&api, &name)?.peek(which, request.limit).await?;
    let mut bytes = 0;
    let messages = peeked
        .into_iter()
        .map(peeked_message)
        .take_while(|message| {
            bytes += serde_json::to_vec(message).map_or(0, |json| json.len());
            bytes <= MAX_PEEKED_BYTES
        });
    Ok(Json(PeekedMessages {
        messages: messages.collect(),
    }))
}

/// `POST /v1/queues/{name}/{receipt}/ack`
async fn acknowledge<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((name, receipt)): PathParams<(String, String)>,
) -> Result<StatusCode, Problem> {
    let (id, receipt) = split_receipt(&receipt)?;
    queue(&api, &name)?.acknowledge(id, receipt).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `POST /v1/queues/{name}/{receipt}/extend`
async fn extend<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((name, receipt)): PathParams<(String, String)>,
    JsonBody(request): JsonBody<Extend>,
) -> Result<Json<Extended>, Problem> {
    let ((id, receipt), visibility) = (split_receipt(&receipt)?, visibility(request.visibility)?);
    let valid_for = queue(&api, &name)?.extend(id, receipt, visibility).await?;
    Ok(Json(Extended {
        valid_for: as_seconds(valid_for),
    }))
}

/// `POST /v1/queues/{name}/{receipt}/release`
async fn release<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((name, receipt)): PathParams<(String, String)>,
    JsonBody(request): JsonBody<Release>,
) -> Result<StatusCode, Problem> {
    let (id, receipt) = split_receipt(&receipt)?;
    if request
        .message
        .as_ref()
        .is_some_and(|text| text.chars().count() > MAX_REASON)
    {
        return Err(Problem::invalid(format!(
            "message must have at most {MAX_REASON} characters"
        )));
    }
    let (queue, why) = (queue(&api, &name)?, request.message.as_deref());
    match delay(request.delay)? {
        _ if request.keep_attempt == Some(true) => queue.give_back(id, receipt).await?,
        Some(delay) => queue.release_after((id, receipt), why, delay).await?,
        None => queue.release(id, receipt, why).await?,
    }
    Ok(StatusCode::NO_CONTENT)
}

fn queue<B: Backend>(api: &Api<B>, name: &str) -> Result<Queue<B::Queue>, Problem> {
    let name = valid_name(name)?;
    Ok(api
        .queues
        .get(name, || api.backend.queue(name, api.session.clone()))?)
}

/// Splits a receipt into the message's id and the receipt of its delivery.
fn split_receipt(receipt: &str) -> Result<(&str, &str), Problem> {
    receipt
        .rsplit_once(':')
        .ok_or_else(|| Problem::invalid("this is not a receipt: send it as it was received"))
}

fn visibility(request: Option<f64>) -> Result<Option<Duration>, Problem> {
    request
        .map(|request| seconds("visibility", request, LONGEST_VISIBILITY))
        .transpose()
}

fn delay(request: Option<f64>) -> Result<Option<Delay>, Problem> {
    let checked = |request| {
        let delay = Delay::try_from(seconds("delay", request, LONGEST_DELAY)?);
        delay.map_err(|error| Problem::invalid(error.to_string()))
    };
    request.map(checked).transpose()
}

fn received_message<S: Store>(delivery: &Delivery<S>) -> Message {
    let (payload, binary_payload) = split_payload(delivery.payload());
    Message {
        receipt: format!("{}:{}", delivery.id(), delivery.receipt()),
        token: delivery.token(),
        valid_for: as_seconds(delivery.valid_for()),
        backoff: delivery.backoff().map(|delay| as_seconds(delay.into())),
        sent: Content {
            id: delivery.id().to_owned(),
            name: delivery.name().map(str::to_owned),
            sequence: delivery.sequence(),
            attempts: delivery.attempts(),
            sent_by: delivery.sent_by().to_owned(),
            payload,
            binary_payload,
        },
    }
}

fn peeked_message((peeked, delayed_until): (Peeked, Option<Timestamp>)) -> PeekedMessage {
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
    let (payload, binary_payload) = split_payload(payload);
    let sent = Content {
        id,
        name,
        sequence,
        attempts,
        sent_by,
        payload,
        binary_payload,
    };
    PeekedMessage {
        state: format!("{state:?}"),
        claimed_by,
        message,
        delayed_until: delayed_until.map(|end| end.to_string()),
        sent,
    }
}

fn split_payload(payload: Payload) -> (Option<String>, Option<ByteString>) {
    match payload {
        Payload::Text(text) => (Some(text), None),
        Payload::Binary(bytes) => (None, Some(ByteString(bytes))),
    }
}

impl From<QueueError> for Problem {
    fn from(error: QueueError) -> Self {
        let detail = error.to_string();
        match error {
            QueueError::Operation(error) => error.into(),
            QueueError::Invalid(Invalid::Message { .. }) => Self::not_found(detail),
            QueueError::Invalid(_) => Self::invalid(detail),
            QueueError::Full { .. } | QueueError::NoSpace { .. } => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "queue-full",
                "The queue is full",
                detail,
            ),
            QueueError::Leftover { .. } => Self::conflict(
                "leftover",
                "A message of a deleted queue still has the name",
                detail,
            ),
            QueueError::DeadLetter { .. } => {
                Self::conflict("dead-letter", "A dead letter has the name", detail)
            }
            QueueError::NotDead { .. } => {
                Self::conflict("not-dead", "The message is not a dead letter", detail)
            }
            QueueError::Stale { .. } => Self::gone(detail),
            QueueError::Ended => Self::unavailable(detail),
        }
    }
}
