//! Reads the reports of sidecars up to release e63575d, which lack `refusedBy`.

use quorate_crds::{ConfigReplicaSpec, Refuser};

/// How those sidecars begin the message of a rejection.
const BEGINNINGS: [(&str, Refuser); 2] = [
    ("rejected by the pre-publish check", Refuser::Check),
    ("rejected by a reload hook", Refuser::ReloadHook),
];

/// What has refused a pod's files, whichever release has reported it.
pub fn refuser(report: &ConfigReplicaSpec) -> Option<Refuser> {
    report.refused_by.or_else(|| {
        let message = report.message.as_deref()?;
        let known = BEGINNINGS
            .iter()
            .find(|(words, _)| message.starts_with(words));
        known.map(|(_, refuser)| *refuser)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_field_outweighs_the_words_of_older_sidecars() {
        let read = |field: Option<&str>, message: &str| {
            let report = json!({"config": "a", "pod": "a", "podUID": "a", "state": "Rejected",
                "since": "2026-01-01T00:00:00.000000Z", "refusedBy": field, "message": message});
            refuser(&from_value(report).unwrap())
        };
        let words = "rejected by a reload hook: no";
        assert_eq!(read(None, words), Some(Refuser::ReloadHook));
        assert_eq!(read(Some("Check"), words), Some(Refuser::Check));
        assert_eq!(read(Some("Future"), "no"), None);
    }
}
