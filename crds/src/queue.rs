//! DistributedQueue and QueueItem: messages that are redelivered until a consumer acknowledges
//! them.

use k8s_openapi::{ByteString, apimachinery::pkg::apis::meta::v1::Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{counter::no_stamp, span::Span};

/// The highest value of spec.maxLength. etcd is not made for bulk data.
pub const MAX_QUEUE_LENGTH: u32 = 10_000;
/// The highest value of spec.maxBytes: half of the default quota of etcd.
pub const MAX_QUEUE_BYTES: i64 = 1 << 30;
/// The largest payload in bytes.
pub const MAX_QUEUE_PAYLOAD: usize = 64 * 1024;
/// The longest visibility timeout in seconds: 12 hours.
pub const MAX_VISIBILITY_SECONDS: i64 = 43_200;
/// The longest delay of a message in seconds: 7 days.
pub const MAX_DELAY_SECONDS: i64 = 604_800;

/// A queue that delivers each message at least once.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "DistributedQueue",
    plural = "distributedqueues",
    shortname = "dq",
    category = "quorate",
    namespaced,
    status = "DistributedQueueStatus",
    derive = "PartialEq",
    doc = "DistributedQueue delivers messages, each stored in a QueueItem, in the order of their sequence numbers. It redelivers a message until a consumer acknowledges it, or dead-letters it after too many attempts. Delivery is at least once. Clients change only the status.",
    printcolumn = r#"{"name":"Ready","type":"integer","description":"Messages ready for delivery, at the last count.","jsonPath":".status.counts.ready"}"#,
    printcolumn = r#"{"name":"Claimed","type":"integer","description":"Messages delivered and not yet acknowledged, at the last count.","jsonPath":".status.counts.claimed"}"#,
    printcolumn = r#"{"name":"Dead","type":"integer","description":"Dead-lettered messages, at the last count.","jsonPath":".status.counts.dead"}"#,
    printcolumn = r#"{"name":"Sequence","type":"integer","description":"The last sequence number.","jsonPath":".status.sequence"}"#,
    printcolumn = r#"{"name":"Max-Length","type":"integer","priority":1,"jsonPath":".spec.maxLength"}"#,
    printcolumn = r#"{"name":"Visibility","type":"string","priority":1,"jsonPath":".spec.visibilityTimeout"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    validation = Rule::new("self.metadata.name.size() <= 63 && !self.metadata.name.contains('.')").message("the name of a queue has at most 63 characters and no '.', because the ids of its messages begin with it"),
    validation = Rule::new("has(self.status) || !has(oldSelf.status)").message("status cannot be removed: it holds the last sequence number")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("duration(self.visibilityTimeout) >= duration('1s') && duration(self.visibilityTimeout) <= duration('12h')").message("spec.visibilityTimeout must be from 1s to 12h"),
    validation = Rule::new("duration(self.keepAcknowledged) >= duration('2m') && duration(self.keepAcknowledged) <= duration('168h')").message("spec.keepAcknowledged must be from 2m, so that late requests still find the name in use, to 168h"),
    validation = Rule::new("!has(self.keepDead) || (duration(self.keepDead) >= duration('2m') && duration(self.keepDead) <= duration('8760h'))").message("spec.keepDead must be from 2m to 8760h; without it, dead letters are kept forever")
)]
pub struct DistributedQueueSpec {
    /// How long a delivered message is hidden from other consumers, unless its consumer requests
    /// another timeout. From 1s to 12h; 30s by default.
    #[serde(default = "thirty_seconds")]
    pub visibility_timeout: Span,

    /// The maximum number of deliveries of a message, after which it becomes a dead letter. Without
    /// it, a message that fails is retried for an hour, and at least five times. Only five of its
    /// deliveries may then expire, or be released without a delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i32>", range(min = 1, max = 1000))]
    pub max_attempts: Option<u32>,

    /// The maximum number of messages that are ready or claimed; 1000 by default. A full queue
    /// rejects more. The limit is soft: concurrent senders may exceed it.
    #[serde(default = "one_thousand")]
    #[schemars(with = "i32", range(min = 1, max = 10_000))]
    pub max_length: u32,

    /// The maximum size of all stored messages in bytes, including dead letters and acknowledged
    /// messages that are still kept. A message counts as its payload in JSON plus 2 KiB. From 1 MiB
    /// to 1 GiB; the default is 128 MiB.
    #[serde(default = "default_max_bytes")]
    #[schemars(range(min = 1_048_576, max = 1_073_741_824))]
    pub max_bytes: i64,

    /// How long an acknowledged message that has a name is kept, so that the name is not used
    /// again. From 2m to 168h; 1h by default. Messages without a name are kept for two minutes.
    #[serde(default = "one_hour")]
    pub keep_acknowledged: Span,

    /// How long dead letters are kept, from 2m to 8760h. Without it, they are kept until somebody
    /// purges or redrives them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_dead: Option<Span>,

    /// Delays the redelivery of a released message, unless its consumer chooses a delay. By
    /// default, the delay begins at 2s. A queue with maxAttempts has no default, and redelivers at
    /// once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backoff: Option<QueueBackoff>,
}

/// The delays after the releases of a message, which double with each attempt.
#[derive(KubeSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("duration(self.initial) >= duration('1s') && duration(self.initial) <= duration('168h')").message("spec.backoff.initial must be from 1s to 168h"),
    validation = Rule::new("!has(self.max) || (duration(self.max) >= duration(self.initial) && duration(self.max) <= duration('168h'))").message("spec.backoff.max must be from spec.backoff.initial to 168h")
)]
pub struct QueueBackoff {
    /// The delay after the first attempt, from 1s to 168h. It doubles with each further attempt.
    pub initial: Span,

    /// The longest delay, up to 168h. By default it is 5m, or the initial delay if that is longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<Span>,
}

/// A time for which a ready message is not delivered.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueDelay {
    /// The length of the delay in seconds.
    #[schemars(range(min = 1, max = 604_800))]
    pub seconds: i64,

    /// Its end by the API server's clock, for consumers that have not seen its beginning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
}

/// The delays after a message's failed attempts.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueRetries {
    /// The number of delays.
    #[schemars(range(min = 0))]
    pub count: i64,

    /// Their sum in seconds.
    #[schemars(range(min = 0))]
    pub seconds: i64,
}

const fn thirty_seconds() -> Span {
    Span::of_seconds(30)
}

const fn one_hour() -> Span {
    Span::of_seconds(3600)
}

const fn default_max_bytes() -> i64 {
    128 << 20
}

const fn one_thousand() -> u32 {
    1000
}

impl Default for DistributedQueueSpec {
    fn default() -> Self {
        Self {
            visibility_timeout: thirty_seconds(),
            max_attempts: None,
            max_length: one_thousand(),
            max_bytes: default_max_bytes(),
            keep_acknowledged: one_hour(),
            keep_dead: None,
            backoff: None,
        }
    }
}

/// The last sequence number, and the last count of the messages.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.sequence >= oldSelf.sequence && self.lamport >= oldSelf.lamport && self.hlc >= oldSelf.hlc").message("status.sequence, status.lamport and status.hlc never fall")
)]
pub struct DistributedQueueStatus {
    /// The last sequence number assigned to a message. There are gaps where a send failed
    /// afterwards.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub sequence: i64,

    /// The size of all messages that were ever assigned a number, in bytes.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub sent_bytes: i64,

    /// The Lamport stamp of the last message.
    #[serde(default)]
    pub lamport: i64,

    /// The hybrid logical clock stamp of the last message.
    #[serde(default = "no_stamp", skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 16), regex(pattern = r"^[0-9a-f]{16}$"))]
    pub hlc: String,

    /// The number of messages, as last counted by the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts: Option<QueueCounts>,
}

/// The number of messages at the time of a count.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueCounts {
    /// Messages ready for delivery, including delayed ones.
    #[schemars(range(min = 0))]
    pub ready: i64,

    /// Messages delivered and not acknowledged yet.
    #[schemars(range(min = 0))]
    pub claimed: i64,

    /// Dead letters.
    #[schemars(range(min = 0))]
    pub dead: i64,

    /// Acknowledged messages that are still kept.
    #[schemars(range(min = 0))]
    pub acknowledged: i64,

    /// The size of all counted messages, in bytes.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub bytes: i64,

    /// status.sentBytes at the time of the count.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub sent_bytes: i64,

    /// The last sequence number at the time of the count.
    #[schemars(range(min = 0))]
    pub sequence: i64,
}

/// A message in a queue.
#[derive(CustomResource, KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "QueueItem",
    plural = "queueitems",
    shortname = "qi",
    category = "quorate",
    namespaced,
    status = "QueueItemStatus",
    derive = "PartialEq",
    selectable = ".spec.queue",
    selectable = ".status.state",
    doc = "QueueItem is a message in a DistributedQueue, which owns it. Its spec never changes, and consumers write only the status. Acknowledged messages are kept for a while, so that their names are not used again.",
    printcolumn = r#"{"name":"Queue","type":"string","jsonPath":".spec.queue"}"#,
    printcolumn = r#"{"name":"Sequence","type":"integer","jsonPath":".spec.sequence"}"#,
    printcolumn = r#"{"name":"State","type":"string","jsonPath":".status.state"}"#,
    printcolumn = r#"{"name":"Attempts","type":"integer","description":"The delivery count.","jsonPath":".status.attempts"}"#,
    printcolumn = r#"{"name":"Claimed-By","type":"string","description":"The consumer that claimed it last.","jsonPath":".status.claimedBy"}"#,
    printcolumn = r#"{"name":"Message","type":"string","priority":1,"description":"Why it was released or dead-lettered.","jsonPath":".status.message"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    validation = Rule::new("self.spec == oldSelf.spec").message("spec cannot be changed: send another message"),
    validation = Rule::new("self.metadata.name.startsWith(self.spec.queue + '.')").message("the name of a QueueItem must be its queue's name, a '.', and the message's own name"),
    validation = Rule::new("has(self.status) || !has(oldSelf.status)").message("status cannot be removed")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.payload) != has(self.binaryPayload)").message("a message has either spec.payload or spec.binaryPayload")
)]
// Spec and status are written as a whole. Tracking an owner for each of their fields would slow
// each write, and enlarge the events that all consumers receive.
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct QueueItemSpec {
    /// The name of the queue.
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub queue: String,

    /// The sequence number. Messages are delivered in this order.
    #[schemars(range(min = 1))]
    pub sequence: i64,

    /// The name it was sent under. While this message exists, no other can be sent under the same
    /// name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub name: Option<String>,

    /// The payload as text, up to 64 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 65_536))]
    pub payload: Option<String>,

    /// The payload in base64 if it is not text, up to 64 KiB before the encoding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    // Not format byte: the API server's validation rules would then expect the URL-safe alphabet.
    #[schemars(
        with = "Option<String>",
        length(max = 87_384),
        regex(pattern = r"^[A-Za-z0-9+/]*={0,2}$")
    )]
    pub binary_payload: Option<ByteString>,

    /// The delay before the first delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<QueueDelay>,

    /// The sender's name, which is the pod's name.
    #[serde(default)]
    #[schemars(length(max = 253))]
    pub sent_by: String,

    /// The random id of the send. It identifies a request whose reply was lost.
    #[schemars(length(min = 1, max = 64))]
    pub operation: String,

    /// The sender's Lamport stamp.
    #[serde(default)]
    pub lamport: i64,

    /// The sender's hybrid logical clock stamp, as 16 hexadecimal digits: 52 bits of microseconds
    /// since 1970, and a 12-bit counter.
    #[serde(default = "no_stamp", skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 16), regex(pattern = r"^[0-9a-f]{16}$"))]
    pub hlc: String,
}

/// The state of a message.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum QueueItemState {
    /// Ready for delivery, after its delay if it has one.
    #[default]
    Ready,
    /// Delivered. Without a heartbeat within the visibility timeout, it is redelivered.
    Claimed,
    /// Acknowledged. This state is final, and the message is kept for a while so that its name is
    /// not used again.
    Acknowledged,
    /// A dead letter, after too many deliveries. It is kept until somebody redrives or purges it.
    Dead,
}

/// The delivery status of a message.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("default" = serde_json::json!({"state": "Ready", "attempts": 0, "attemptsBeforeRedrive": 0, "extensions": 0, "lamport": 0, "hlc": no_stamp()})))]
#[x_kube(
    validation = Rule::new("(self.state in ['Claimed', 'Acknowledged']) == has(self.receipt)").message("a message has a receipt exactly when it is Claimed or Acknowledged"),
    validation = Rule::new("!has(self.receipt) || (self.receipt.matches('^[0-9]{1,18}-') && int(self.receipt.split('-')[0]) == self.attempts)").message("a receipt begins with the number of its attempt"),
    validation = Rule::new("self.state != 'Claimed' || (has(self.claimedBy) && has(self.visibilitySeconds))").message("a claim needs status.claimedBy and status.visibilitySeconds"),
    validation = Rule::new("self.attemptsBeforeRedrive <= self.attempts").message("status.attemptsBeforeRedrive must not exceed status.attempts"),
    validation = Rule::new("self.attempts >= oldSelf.attempts && self.lamport >= oldSelf.lamport && self.hlc >= oldSelf.hlc").message("status.attempts, status.lamport and status.hlc never fall"),
    validation = Rule::new("self.attempts == oldSelf.attempts || (self.state == 'Claimed' && self.attempts == oldSelf.attempts + 1)").message("each claim adds one attempt, and nothing else does"),
    validation = Rule::new("oldSelf.state != 'Acknowledged' || self == oldSelf").message("an acknowledged message cannot be changed"),
    validation = Rule::new("oldSelf.state != 'Dead' || self == oldSelf || (self.state == 'Ready' && self.attemptsBeforeRedrive == oldSelf.attempts)").message("a dead letter can only be redriven: set status.state to Ready, and status.attemptsBeforeRedrive to status.attempts"),
    validation = Rule::new("self.attemptsBeforeRedrive == oldSelf.attemptsBeforeRedrive || oldSelf.state == 'Dead' || (oldSelf.state == 'Claimed' && self.state == 'Ready' && self.attemptsBeforeRedrive == oldSelf.attemptsBeforeRedrive + 1)").message("status.attemptsBeforeRedrive changes only when a dead letter is redriven, or by one when a consumer gives its message back"),
    validation = Rule::new("self.state != 'Claimed' || self.attempts > oldSelf.attempts || self == oldSelf || (oldSelf.state == 'Claimed' && self.receipt == oldSelf.receipt && self.extensions > oldSelf.extensions)").message("a claim needs a receipt with a new attempt number, and an extension must raise status.extensions"),
    validation = Rule::new("self.state != 'Acknowledged' || self == oldSelf || (oldSelf.state == 'Claimed' && self.receipt == oldSelf.receipt)").message("only the latest receipt can acknowledge a message: this one is outdated")
)]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct QueueItemStatus {
    /// The current state.
    pub state: QueueItemState,

    /// The delivery count. It never falls.
    #[schemars(range(min = 0))]
    pub attempts: i64,

    /// The deliveries that do not count: those before the last redrive, and those that a consumer
    /// gave back because it was ending.
    #[serde(flatten, with = "crate::compat::redriven")]
    #[schemars(!flatten, with = "Option<i64>", range(min = 0), extend("default" = 0))]
    pub attempts_before_redrive: i64,

    /// How many times consumers gave the message back since it was sent or redriven. After three
    /// times, such a delivery counts as an attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub given_back: Option<i64>,

    /// The attempts that have failed and were followed by a delay, since the message was sent or
    /// redriven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<QueueRetries>,

    /// The receipt of the current attempt: its number, a '-' and a random id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 3, max = 64))]
    pub receipt: Option<String>,

    /// The consumer's name, which is the pod's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub claimed_by: Option<String>,

    /// The random id of the consumer. Consumers take turns by it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub consumer: Option<String>,

    /// Whether the consumers before this one have missed their turns.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub out_of_turn: bool,

    /// How long the message is hidden from other consumers after each heartbeat, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 43_200))]
    pub visibility_seconds: Option<i64>,

    /// How many times the current attempt was extended.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub extensions: i64,

    /// The Lamport stamp of the last write.
    #[serde(default)]
    pub lamport: i64,

    /// The hybrid logical clock stamp of the last write.
    #[serde(default = "no_stamp", skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 16), regex(pattern = r"^[0-9a-f]{16}$"))]
    pub hlc: String,

    /// Why the message was released or dead-lettered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,

    /// The delay before the next delivery of a released message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<QueueDelay>,
}
