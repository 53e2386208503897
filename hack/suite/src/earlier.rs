//! The results of an earlier run, which this one continues.

use std::{path::Path, process::Command};

use serde_json::Value;

use crate::tally::list;

/// Returns libtest's arguments that leave out the tests of a program which a report has.
pub fn skips<'a>(report: &'a Value, label: &str) -> Vec<&'a str> {
    let programs = list(&report["binaries"]).filter(|program| program["label"] == label);
    let tests = programs.flat_map(|program| list(&program["tests"]));
    let skips = tests
        .filter_map(|test| test["name"].as_str())
        .flat_map(|name| ["--skip", name]);
    // Without this, a name would also leave out the longer names that contain it.
    ["--exact"].into_iter().chain(skips).collect()
}

/// Returns the arguments that also leave out the tests whose names contain one of these parts.
/// Beside [`skips`], libtest takes only whole names.
pub fn skips_by_part(executable: &Path, parts: &[String]) -> Vec<String> {
    let listed = Command::new(executable).arg("--list").output();
    let listed = listed.map_or_default(|listed| listed.stdout);
    skips_in(&String::from_utf8_lossy(&listed), parts)
}

fn skips_in(list: &str, parts: &[String]) -> Vec<String> {
    let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
    let skipped = names.filter(|name| parts.iter().any(|part| name.contains(part)));
    skipped.map(|name| format!("--skip={name}")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_part_of_a_name_stands_for_whole_names() {
        let list = "node::one: test\nchart::two: test\n\n2 tests, 0 benchmarks\n";
        assert_eq!(skips_in(list, &["node::".into()]), ["--skip=node::one"]);
    }

    #[test]
    fn a_namesake_in_another_program_still_runs() {
        let report = json!({"binaries": [{"label": "one it", "tests": [{"name": "a"}]}]});
        assert_eq!(skips(&report, "one it"), ["--exact", "--skip", "a"]);
        assert_eq!(skips(&report, "two it"), ["--exact"]);
    }
}
