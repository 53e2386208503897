//! Reads the reasons of rollbacks up to release 6a448ce, which end with the next try.

/// How those releases begin that clause.
const NEXT_TRY: [&str; 3] = [
    "; since a start can fail by chance, the change is tried again after",
    "; the pods have failed only to start, so it is tried again after",
    "; it is tried once more when they are well",
];

/// What a reason says before the next try, if it names one.
pub fn before_next_try(reason: &str) -> Option<&str> {
    let mut parts = NEXT_TRY.iter().filter_map(|words| reason.split_once(words));
    parts.next().map(|(cause, _)| cause)
}
