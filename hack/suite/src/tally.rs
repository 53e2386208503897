//! Summarizes failures over several reports.

use std::{cmp::Reverse, collections::BTreeMap};

use serde_json::Value;

/// The numbers of failures and runs of a test.
pub struct Tally {
    /// The numbers by program and test.
    counts: BTreeMap<(String, String), (usize, usize)>,
}

impl Tally {
    /// Summarizes reports.
    pub fn of(reports: &[Value]) -> Self {
        let mut counts = BTreeMap::<_, (usize, usize)>::new();
        for binary in reports.iter().flat_map(|report| list(&report["binaries"])) {
            let label = binary["label"].as_str().unwrap_or_default();
            for test in list(&binary["tests"]) {
                let failed = match test["outcome"].as_str() {
                    Some("passed") => 0,
                    Some("failed") => 1,
                    _ => continue,
                };
                let name = test["name"].as_str().unwrap_or_default();
                let count = counts
                    .entry((label.to_owned(), name.to_owned()))
                    .or_default();
                count.0 += failed;
                count.1 += 1;
            }
        }
        Self { counts }
    }

    /// Whether tests ran and none failed.
    pub fn is_well(&self) -> bool {
        !self.counts.is_empty() && self.counts.values().all(|(failures, _)| *failures == 0)
    }

    /// Returns a table that begins with the tests that fail most often.
    pub fn table(&self) -> String {
        let mut lines: Vec<_> = self.counts.iter().collect();
        lines.sort_by_key(|(_, (failures, _))| Reverse(*failures));
        let mut text = "\n failures/runs  test\n".to_owned();
        for ((label, name), (failures, runs)) in lines {
            text.push_str(&format!(
                "{:>14}  {label}  {name}\n",
                format!("{failures}/{runs}")
            ));
        }
        text
    }
}

/// Returns the items of a list in a report.
pub fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn failures_and_runs_are_counted() {
        let report = |outcome: &str| {
            let tests = json!([
                {"name": "a", "outcome": "passed"},
                {"name": "b", "outcome": outcome},
                {"name": "c", "outcome": "skipped"},
            ]);
            json!({"binaries": [{"label": "toy it", "tests": tests}]})
        };
        let tally = Tally::of(&[report("failed"), report("passed"), report("failed")]);
        let lines = "           2/3  toy it  b\n           0/3  toy it  a\n";
        assert!(tally.table().ends_with(lines), "{}", tally.table());
        assert!(!tally.is_well() && !Tally::of(&[]).is_well());
        assert!(Tally::of(&[report("passed")]).is_well());
    }
}
