//! A field of messages that the oldest release offered under another name.

use schemars::JsonSchema;
use serde::{Serialize, Serializer};

// The fields that take the place of a message's id. A doc comment would describe the message.
#[derive(Serialize, JsonSchema)]
pub struct MessageId<'a> {
    /// The message's id, which is the name of its QueueItem.
    id: &'a str,
    /// Deprecated: use id.
    #[schemars(extend("deprecated" = true))]
    item: &'a str,
}

/// Writes a flattened id under both names.
pub fn message_id<S: Serializer>(id: &str, to: S) -> Result<S::Ok, S::Error> {
    MessageId { id, item: id }.serialize(to)
}
