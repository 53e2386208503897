//! DistributedCounter: a number that many clients change, with each operation applied exactly once.

use std::{borrow::Cow, collections::BTreeMap, num::ParseIntError};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::ClusterQuorumRef;

/// The most writers that a counter records. It bounds the size of the object.
pub const MAX_COUNTER_WRITERS: usize = 512;
/// The most idempotency keys in a counter's status.
pub const MAX_COUNTER_KEYS: usize = 1024;
/// The most idempotency keys in a CounterKeyBucket.
pub const MAX_BUCKET_KEYS: usize = 64;

/// A number that many clients change, with each operation applied exactly once.
#[derive(CustomResource, KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "DistributedCounter",
    plural = "distributedcounters",
    shortname = "dctr",
    category = "quorate",
    namespaced,
    status = "DistributedCounterStatus",
    derive = "PartialEq",
    selectable = ".status.next",
    doc = "DistributedCounter is a number that many clients add to or compare-and-set. Each operation is applied exactly once, even if its reply is lost. Clients change only the status.",
    printcolumn = r#"{"name":"Value","type":"integer","description":"The current value, empty before the first operation.","jsonPath":".status.value"}"#,
    printcolumn = r#"{"name":"Min","type":"integer","jsonPath":".spec.min"}"#,
    printcolumn = r#"{"name":"Max","type":"integer","jsonPath":".spec.max"}"#,
    printcolumn = r#"{"name":"Last-Writer","type":"string","priority":1,"description":"The last writer.","jsonPath":".status.lastWrite.by"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    validation = Rule::new("!has(self.spec.min) || self.spec.min <= (has(self.status) ? self.status.value : self.spec.initial)").message("the value, which is spec.initial before the first operation, must not be below spec.min: raise the value first, or choose a lower spec.min"),
    validation = Rule::new("!has(self.spec.max) || self.spec.max >= (has(self.status) ? self.status.value : self.spec.initial)").message("the value, which is spec.initial before the first operation, must not be above spec.max: lower the value first, or choose a higher spec.max"),
    validation = Rule::new("self.spec.initial == oldSelf.spec.initial").message("spec.initial cannot be changed: set the value by a compare-and-set (kubectl quorate counter set)"),
    validation = Rule::new("has(self.spec.clusterQuorumRef) == has(oldSelf.spec.clusterQuorumRef) && (!has(self.spec.clusterQuorumRef) || self.spec == oldSelf.spec)").message("spec.clusterQuorumRef cannot be added, changed or removed, nor anything else changed beside it, because the value stays in its first register: create another counter"),
    validation = Rule::new("has(self.status) || !has(oldSelf.status)").message("status cannot be removed: it holds the counter's value")
)]
#[serde(rename_all = "camelCase")]
pub struct DistributedCounterSpec {
    /// The value before the first operation; 0 by default. It cannot be changed.
    #[serde(default)]
    pub initial: i64,

    /// The lowest allowed value. It can be changed while the value is not below it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<i64>,

    /// The highest allowed value. It can be changed while the value is not above it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<i64>,

    /// A ClusterQuorum of this namespace. The counter's value is then in a register over these
    /// clusters, which starts with this spec and survives the loss of any minority of them. Create
    /// the same counter in each cluster that uses it. This field cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "clusterSet")]
    #[serde(deserialize_with = "crate::compat::optional_reference")]
    pub cluster_quorum_ref: Option<ClusterQuorumRef>,
}

/// The counter's value and writers. Each write changes them atomically.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.lamport >= oldSelf.lamport && self.hlc >= oldSelf.hlc").message("status.lamport and status.hlc never fall")
)]
pub struct DistributedCounterStatus {
    /// The current value.
    pub value: i64,

    /// The last write of each writer, by the writer's random id. It identifies a write whose reply
    /// was lost. A writer's entry expires 24 hours after its last write.
    // A single loop, directly on this field: every step that a rule takes from an object to a field
    // slows down each write.
    #[x_kube(validation = Rule::new("self.all(id, id in oldSelf ? self[id].substring(0, 19) >= oldSelf[id].substring(0, 19) : self[id].startsWith('0000000000000000000 '))").message("a writer's sequence is 0 at its registration, before its first operation, and never falls"))]
    #[schemars(extend("maxProperties" = MAX_COUNTER_WRITERS, "x-kubernetes-map-type" = "atomic"))]
    pub writers: BTreeMap<String, CounterWriter>,

    /// The writers that found 32 others in `writers`, without their names. An entry is
    /// `ID:SEQUENCE:BEFORE:LAMPORT:TIME`, and spaces separate them. The last three are differences
    /// from the previous entry, the time in seconds. `:awaited|late:MIN:MAX` follows if one of
    /// these differs from the previous entry. Before the first, all numbers are 0, the writer is
    /// awaited, and the bounds are empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = MAX_COUNTER_WRITERS * 200))]
    pub anonymous_writers: String,

    /// The latest operations done under idempotency keys, by a hash of the key. Earlier ones are in
    /// CounterKeyBuckets.
    #[x_kube(validation = Rule::new("self.all(key, !(key in oldSelf) || self[key] == oldSelf[key])").message("the record of an idempotency key never changes"))]
    #[schemars(extend("maxProperties" = MAX_COUNTER_KEYS, "x-kubernetes-map-type" = "atomic"))]
    pub keys: BTreeMap<String, CounterKey>,

    /// How many times keys were moved to CounterKeyBuckets. A writer reads a bucket again after
    /// each move.
    #[serde(default)]
    #[schemars(range(min = 0))]
    #[x_kube(validation = Rule::new("self >= oldSelf").message("status.keyMoves never falls"))]
    pub key_moves: i64,

    /// The Lamport stamp of the last write.
    #[serde(default)]
    pub lamport: i64,

    /// The hybrid logical clock stamp of the last write, as 16 hexadecimal digits: 52 bits of
    /// microseconds since 1970, and a 12-bit counter.
    #[serde(default = "no_stamp")]
    #[schemars(length(max = 16), regex(pattern = r"^[0-9a-f]{16}$"))]
    pub hlc: String,

    /// The id of the writer whose turn it is when several write. The others let it write first.
    /// Writers watch this field for their own id.
    #[serde(default)]
    #[schemars(length(max = 64))]
    pub next: String,

    /// The last write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_write: Option<CounterWrite>,
}

/// The idempotency keys of a counter whose hashes begin with the same three digits.
#[derive(CustomResource, KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "CounterKeyBucket",
    plural = "counterkeybuckets",
    namespaced,
    derive = "PartialEq",
    doc = "CounterKeyBucket holds idempotency keys of a DistributedCounter, which owns up to 4096 of them. Its name is the counter's uid, a '.', and the first three digits of the keys' hashes. Clients create and change it. If it is deleted, a repeated operation counts twice. One that is named COUNTER.used has no keys and outlives its counter, so that a new counter of that name waits until it is resumed.",
    printcolumn = r#"{"name":"Counter","type":"string","jsonPath":".spec.counter"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
pub struct CounterKeyBucketSpec {
    /// The name of the counter.
    #[schemars(length(min = 1, max = 253))]
    pub counter: String,

    /// The operations done under idempotency keys, by a hash of the key. They are kept for at least
    /// an hour.
    #[schemars(extend("maxProperties" = MAX_BUCKET_KEYS, "x-kubernetes-map-type" = "atomic"))]
    pub keys: BTreeMap<String, CounterKey>,
}

/// The lowest stamp of a hybrid logical clock.
pub(crate) fn no_stamp() -> String {
    "0".repeat(16)
}

/// A writer's last write.
///
/// The object stores it as a single string, because the API server validates every field in each
/// write, and there may be hundreds of entries. The string starts with the sequence in 19 digits,
/// so that strings sort like numbers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct CounterWriter {
    /// The number of the write; 0 at the registration.
    pub sequence: i64,
    /// The value before the write.
    pub before: i64,
    /// spec.min at the time of the write.
    pub min: Option<i64>,
    /// spec.max at the time of the write.
    pub max: Option<i64>,
    /// The Lamport stamp of the write. The writer with the lowest stamp has waited longest for its
    /// turn.
    pub lamport: i64,
    /// Whether the others wait for this writer's turn. They stop after it misses one, until it
    /// writes again.
    pub awaited: bool,
    /// The time of the write by the writer's clock, in whole seconds.
    pub at: Time,
    /// The writer's name, which is the pod's name.
    pub by: String,
}

/// An operation done under an idempotency key. The object stores it as a single string, like
/// [`CounterWriter`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct CounterKey {
    /// The value before the operation. Together with the bounds, it determines the result.
    pub before: i64,
    /// spec.min at the time of the operation.
    pub min: Option<i64>,
    /// spec.max at the time of the operation.
    pub max: Option<i64>,
    /// The time of the operation by the API server's clock, in whole seconds.
    pub at: Time,
    /// The operation: `add 5`, or `set 3 to 4`.
    pub operation: String,
}

/// The text is not an entry of a counter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not an entry of a counter's status, which has the form {form:?}: another program wrote it"
)]
pub struct NoEntry {
    text: String,
    form: &'static str,
}

const WRITER: &str = "SEQUENCE BEFORE MIN MAX LAMPORT awaited|late TIME NAME";
const KEY: &str = "BEFORE MIN MAX TIME OPERATION";

impl From<CounterWriter> for String {
    fn from(writer: CounterWriter) -> Self {
        let CounterWriter {
            sequence,
            before,
            min,
            max,
            lamport,
            awaited,
            at,
            by,
        } = writer;
        let (min, max, at, turn) = (
            bound(min),
            bound(max),
            seconds(&at),
            if awaited { "awaited" } else { "late" },
        );
        format!("{sequence:019} {before} {min} {max} {lamport} {turn} {at} {by}")
    }
}

impl TryFrom<String> for CounterWriter {
    type Error = NoEntry;

    fn try_from(text: String) -> Result<Self, NoEntry> {
        let parsed = || {
            let mut words = text.splitn(8, ' ');
            let writer = Self {
                sequence: words.next()?.parse().ok()?,
                before: words.next()?.parse().ok()?,
                min: parse_bound(words.next()?).ok()?,
                max: parse_bound(words.next()?).ok()?,
                lamport: words.next()?.parse().ok()?,
                awaited: match words.next()? {
                    "awaited" => true,
                    "late" => false,
                    _ => return None,
                },
                at: Time(words.next()?.parse().ok()?),
                by: words.next()?.to_owned(),
            };
            Some(writer)
        };
        parsed().ok_or_else(|| NoEntry {
            text: text.chars().take(80).collect(),
            form: WRITER,
        })
    }
}

impl From<CounterKey> for String {
    fn from(key: CounterKey) -> Self {
        let CounterKey {
            before,
            min,
            max,
            at,
            operation,
        } = key;
        format!(
            "{before} {} {} {} {operation}",
            bound(min),
            bound(max),
            seconds(&at)
        )
    }
}

impl TryFrom<String> for CounterKey {
    type Error = NoEntry;

    fn try_from(text: String) -> Result<Self, NoEntry> {
        let parsed = || {
            let mut words = text.splitn(5, ' ');
            let key = Self {
                before: words.next()?.parse().ok()?,
                min: parse_bound(words.next()?).ok()?,
                max: parse_bound(words.next()?).ok()?,
                at: Time(words.next()?.parse().ok()?),
                operation: words.next()?.to_owned(),
            };
            Some(key)
        };
        parsed().ok_or_else(|| NoEntry {
            text: text.chars().take(80).collect(),
            form: KEY,
        })
    }
}

fn bound(bound: Option<i64>) -> String {
    bound.map_or_else(|| "-".to_owned(), |bound| bound.to_string())
}

fn parse_bound(text: &str) -> Result<Option<i64>, ParseIntError> {
    if text == "-" {
        Ok(None)
    } else {
        text.parse().map(Some)
    }
}

fn seconds(at: &Time) -> Timestamp {
    Timestamp::from_second(at.0.as_second()).unwrap_or(at.0)
}

impl JsonSchema for CounterWriter {
    fn schema_name() -> Cow<'static, str> {
        "CounterWriter".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "description": format!("A writer's last write: `{WRITER}`. The number of the write, which is 0 at the registration; the value before it; spec.min and spec.max at that time, or -; its Lamport stamp; whether the others wait for this writer's turn, or it has missed one; the time by the writer's clock; the writer's name, which is the pod's name."),
            "pattern": r"^[0-9]{19} -?[0-9]{1,19} (-|-?[0-9]{1,19}) (-|-?[0-9]{1,19}) -?[0-9]{1,19} (awaited|late) [-0-9:TZ]{20} .*$",
            "maxLength": 420,
        })
    }
}

impl JsonSchema for CounterKey {
    fn schema_name() -> Cow<'static, str> {
        "CounterKey".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "description": format!("An operation done under an idempotency key: `{KEY}`. The value before it; spec.min and spec.max at that time, or -; the time by the API server's clock; the operation, which is `get`, `add 5` or `set 3 to 4`."),
            "pattern": r"^-?[0-9]{1,19} (-|-?[0-9]{1,19}) (-|-?[0-9]{1,19}) [-0-9:TZ]{20} (get|(add|set) [-0-9to ]{1,60})$",
            "maxLength": 160,
        })
    }
}

/// The last write.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CounterWrite {
    /// The writer's name, which is the pod's name.
    #[schemars(length(max = 253))]
    pub by: String,

    /// The uid of the writer's pod, if it runs in one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub uid: Option<String>,

    /// The time of the write by the writer's clock.
    pub at: Time,
}
