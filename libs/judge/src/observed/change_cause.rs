//! The annotation with which a deploy tool says why it has written an object.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube_core::ObjectMeta;

const ANNOTATION: &str = "kubernetes.io/change-cause";

/// The limit for a change-cause, in bytes.
const MAX_BYTES: usize = 256;

/// The change-cause of the write at this time, on one line.
///
/// An edit by hand leaves the annotation of the last deploy on the object, and must not be listed
/// under that deploy's commit. So the annotation does not count if it came with earlier content.
#[must_use]
pub fn change_cause(metadata: &ObjectMeta, written_at: Timestamp) -> Option<String> {
    let text = metadata.annotations.as_ref()?.get(ANNOTATION)?.trim();
    let entries = metadata.managed_fields.iter().flatten();
    let last_owner = entries
        .filter(|entry| owns_annotation(entry))
        .max_by_key(|entry| &entry.time);
    let is_outdated = last_owner.is_some_and(|owner| {
        owns_content(owner) && owner.time.as_ref().is_some_and(|time| time.0 < written_at)
    });
    if is_outdated || text.is_empty() {
        return None;
    }
    let end = text.floor_char_boundary(MAX_BYTES);
    Some(text[..end].replace(char::is_control, " "))
}

fn owns_annotation(entry: &ManagedFieldsEntry) -> bool {
    entry.fields_v1.as_ref().is_some_and(|fields| {
        fields.0["f:metadata"]["f:annotations"][format!("f:{ANNOTATION}")].is_object()
    })
}

fn owns_content(entry: &ManagedFieldsEntry) -> bool {
    entry.fields_v1.as_ref().is_some_and(|fields| {
        let mut parts = ["f:data", "f:binaryData", "f:spec"].into_iter();
        parts.any(|part| fields.0[part].is_object())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::observed::SourceChange;

    /// An object whose annotation was written in second 1.
    fn metadata(text: &str, with_data: bool) -> ObjectMeta {
        let mut fields = json!({"f:metadata": {"f:annotations": {format!("f:{ANNOTATION}"): {}}}});
        if with_data {
            fields["f:data"] = json!({});
        }
        let entry = json!({"manager": "a", "time": "1970-01-01T00:00:01Z", "fieldsV1": fields});
        from_value(json!({"annotations": {ANNOTATION: text}, "managedFields": [entry]})).unwrap()
    }

    fn cause(text: &str, with_data: bool, second: i64) -> Option<String> {
        let written_at = Timestamp::from_second(second).unwrap();
        change_cause(&metadata(text, with_data), written_at)
    }

    #[test]
    fn a_later_edit_does_not_inherit_the_cause_of_a_deploy() {
        assert_eq!(cause("abc", true, 1).as_deref(), Some("abc"));
        assert_eq!(cause("abc", true, 2), None);
        // `kubectl annotate` announces the edit that follows.
        assert_eq!(cause("abc", false, 2).as_deref(), Some("abc"));
    }

    #[test]
    fn a_cause_is_one_short_line() {
        assert_eq!(cause("a\nb\x1b\n", true, 1).as_deref(), Some("a b "));
        assert_eq!(cause(&"€".repeat(999), true, 1).unwrap().len(), 255);
        assert_eq!(cause(" ", true, 1), None);
    }

    #[test]
    fn the_cause_of_a_secret_is_not_read() {
        let object = k8s_openapi::api::core::v1::Secret {
            metadata: metadata("abc", true),
            ..Default::default()
        };
        let cause = |kind| SourceChange::of(&object, kind).unwrap().change_cause;
        assert_eq!(
            [cause("Secret"), cause("ConfigMap")],
            [None, Some("abc".into())]
        );
    }
}
