//! Checks the paths of files. They are joined to a directory in the users' pods.

use std::collections::BTreeSet;

use crate::{
    limits::{MAX_COMPONENT, MAX_PATH},
    problem::{Location, Problem, ProblemKind},
};

/// Returns all problems of the paths, alone and with each other.
pub fn check<'p>(paths: impl Iterator<Item = &'p str> + Clone) -> Vec<Problem> {
    let problem = |path: &str, reason: String| {
        let problem = Problem::new(ProblemKind::PathInvalid, reason);
        problem.within(Location::Field("path")).file(path)
    };
    let mut seen = BTreeSet::new();
    let mut problems = Vec::new();
    for path in paths {
        if let Some(reason) = path_error(path) {
            problems.push(problem(path, reason));
        }
        if !seen.insert(path) {
            problems.push(problem(
                path,
                "the same path is used by two files; give each its own".to_owned(),
            ));
        }
    }
    for path in &seen {
        for (end, _) in path.match_indices('/') {
            if seen.contains(&path[..end]) {
                let reason = format!(
                    "\"{}\" would be both a file and a directory; rename one",
                    &path[..end]
                );
                problems.push(problem(path, reason));
            }
        }
    }
    problems
}

/// Returns what is wrong with a path, if anything.
pub fn path_error(path: &str) -> Option<String> {
    let text = |reason: &str| Some(reason.to_owned());
    if path.len() > MAX_PATH {
        return Some(format!(
            "the path has {} bytes; at most {MAX_PATH} are allowed",
            path.len()
        ));
    }
    if path.is_empty() {
        return text("the path is empty");
    }
    if path.starts_with('/') {
        return text(
            "the path is absolute; it must be relative to the config's directory, such as app.yaml",
        );
    }
    if path.contains('\\') || path.chars().any(char::is_control) {
        return text("the path has a backslash or a control character");
    }
    if path.split('/').any(|part| part == "..") {
        return text("the path leaves the config's directory; \"..\" is not allowed");
    }
    // kubelet's AtomicWriter layout uses such names at the top level, as in ..data.
    if path.starts_with("..") {
        return text("the path begins with \"..\", which is reserved for Quorate");
    }
    if path.split('/').any(|part| matches!(part, "" | ".")) {
        return text("the path has an empty or \".\" component");
    }
    let long = path.split('/').find(|part| part.len() > MAX_COMPONENT)?;
    Some(format!(
        "a component of the path has {} bytes; at most {MAX_COMPONENT} are allowed",
        long.len()
    ))
}
