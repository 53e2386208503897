//! Reads the cause of a rollback from its reason, for the releases that stored only that text.

use crate::RollbackCause;

/// The words that those releases wrote. The first match counts, since a pod's own words come last.
const WORDS: [(&str, RollbackCause); 6] = [
    ("aborted by a user", RollbackCause::Aborted),
    (
        "pods rejected it (needed to accept it",
        RollbackCause::VotedDown,
    ),
    (
        "rejected it before their restart",
        RollbackCause::RefusedBeforeRestart,
    ),
    (
        "rejected by the pre-publish check",
        RollbackCause::RefusedByCanary,
    ),
    ("failed with it (allowed", RollbackCause::Crashed),
    ("failed together with its own", RollbackCause::SharedOutage),
];

pub fn of_reason(reason: &str) -> RollbackCause {
    let known = WORDS.iter().find(|(words, _)| reason.contains(words));
    known.map_or(RollbackCause::Unknown, |(_, cause)| *cause)
}

#[cfg(test)]
mod tests {
    use super::{RollbackCause::*, *};

    #[test]
    fn the_reasons_of_releases_have_their_causes() {
        let check = "a: rejected by the pre-publish check: no";
        #[rustfmt::skip]
        let cases = [
            ("aborted by a user".to_owned(), Aborted),
            (format!("2 of 3 pods rejected it (needed to accept it: 2): {check}"), VotedDown),
            (format!("1 of 1 pods of Deployment web rejected it before their restart (allowed: 0): {check}"), RefusedBeforeRestart),
            (format!("step 1 of 2: 1 of 1 pods rejected it (allowed: 0): {check}"), RefusedByCanary),
            ("gate podsReady: 1 of 1 pods failed with it (allowed: 0): a crashed".to_owned(), Crashed),
            ("gate up: the other pods failed together with its own: a".to_owned(), SharedOutage),
            ("gate site: status 500".to_owned(), Unknown),
        ];
        for (reason, cause) in cases {
            assert_eq!(of_reason(&reason), cause, "{reason}");
        }
    }

    #[test]
    fn a_cause_of_a_later_release_is_unknown() {
        let read = serde_json::from_str::<RollbackCause>("\"Later\"");
        assert_eq!(read.unwrap(), Unknown);
    }
}
