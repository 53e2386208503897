//! The part of a QueueItem that consumers read from lists and watches. Each of them receives every
//! event of its queue, and the rest of the metadata would take most of the time to parse.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{OwnerReference, Time};
use kube::api::ObjectMeta;
use quorate_crds::{QueueItemSpec, QueueItemStatus};
use serde::Deserialize;

use super::{item::Item, object::queue_uid};
use crate::{ObjectVersion, Versioned};

/// An item in a list or an event.
#[derive(Clone, Deserialize)]
pub(super) struct ListedItem {
    metadata: Metadata,
    spec: QueueItemSpec,
    status: Option<QueueItemStatus>,
}

/// Consumers write only the status, and so need not keep anything else.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: String,
    uid: String,
    resource_version: String,
    #[serde(default)]
    owner_references: Vec<OwnerReference>,
    #[serde(default, rename = "managedFields")]
    _field_owners: Vec<FieldOwner>,
}

/// A time that cannot be read makes the reply to a claim unreadable. Such an item must not be
/// listed.
#[derive(Clone, Deserialize)]
struct FieldOwner {
    #[serde(rename = "time")]
    _time: Option<Time>,
}

impl ListedItem {
    /// Returns its name, and its state and version.
    pub fn into_parts(self) -> (String, Versioned<Item, ObjectVersion>) {
        let Metadata {
            name,
            uid,
            resource_version,
            owner_references,
            ..
        } = self.metadata;
        let state = Item::stored(queue_uid(&owner_references), self.spec, self.status);
        let version = ObjectVersion::of(ObjectMeta {
            name: Some(name.clone()),
            uid: Some(uid),
            resource_version: Some(resource_version),
            ..ObjectMeta::default()
        });
        (name, Versioned { state, version })
    }
}

#[cfg(test)]
mod tests {
    use quorate_crds::QueueItem;
    use serde_json::{from_value, json};

    use super::*;
    use crate::KubeState;

    #[test]
    fn a_listed_item_is_read_like_a_whole_one() {
        for time in ["2026-12-27T12:00:00Z", "9999-12-31T23:59:59Z"] {
            let owner =
                json!({"apiVersion": "", "kind": "DistributedQueue", "name": "q", "uid": "u"});
            let object = json!({
                "metadata": {
                    "name": "q.a", "uid": "i", "resourceVersion": "7",
                    "ownerReferences": [owner], "managedFields": [{"time": time}],
                },
                "spec": QueueItemSpec::default(),
            });
            let listed = from_value::<ListedItem>(object.clone()).ok();
            let whole = from_value::<QueueItem>(object).ok();
            assert_eq!(whole.is_some(), time.starts_with("2026"));
            assert_eq!(
                listed.map(|listed| listed.into_parts().1.state),
                whole.map(|whole| Item::from_object(&whole).unwrap())
            );
        }
    }
}
