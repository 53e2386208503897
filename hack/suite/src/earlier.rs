//! The results of an earlier run, which this one continues.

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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_namesake_in_another_program_still_runs() {
        let report = json!({"binaries": [{"label": "one it", "tests": [{"name": "a"}]}]});
        assert_eq!(skips(&report, "one it"), ["--exact", "--skip", "a"]);
        assert_eq!(skips(&report, "two it"), ["--exact"]);
    }
}
