//! The tables at the end, and the report as JSON.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{
    cpu,
    results::{BinaryResult, Outcome, TestResult},
};

/// The number of slow tests in the table.
const SLOWEST: usize = 10;

/// The results of all executables.
pub struct Report {
    binaries: Vec<BinaryResult>,
}

impl Report {
    /// Combines the results with the records of skipped tests, `NAME: REASON` per line.
    pub fn new(mut binaries: Vec<BinaryResult>, skipped: &str) -> Self {
        let skipped: BTreeMap<&str, &str> = skipped
            .lines()
            .filter_map(|line| line.split_once(": "))
            .collect();
        for test in binaries.iter_mut().flat_map(|binary| &mut binary.tests) {
            // A skipped test returns early, which libtest reports as passed.
            if let (Outcome::Passed, Some(why)) = (&test.outcome, skipped.get(test.name.as_str())) {
                test.outcome = Outcome::Skipped((*why).to_owned());
            }
        }
        binaries.sort_by(|one, other| other.seconds.total_cmp(&one.seconds));
        Self { binaries }
    }

    fn tests(&self) -> impl Iterator<Item = (&str, &TestResult)> {
        self.binaries.iter().flat_map(|binary| {
            binary
                .tests
                .iter()
                .map(move |test| (binary.label.as_str(), test))
        })
    }

    fn count(&self, is: impl Fn(&Outcome) -> bool) -> usize {
        self.binaries.iter().map(|binary| binary.count(&is)).sum()
    }

    fn passed(&self) -> usize {
        self.count(|outcome| *outcome == Outcome::Passed)
    }

    fn failed(&self) -> usize {
        self.binaries.iter().map(BinaryResult::failed).sum()
    }

    fn skipped(&self) -> usize {
        self.count(|outcome| matches!(outcome, Outcome::Ignored(_) | Outcome::Skipped(_)))
    }

    /// Whether at least one test ran, and none failed.
    pub fn is_well(&self) -> bool {
        self.failed() == 0 && self.passed() > 0
    }

    /// Returns the tables. The last line has the numbers of passed and failed tests.
    pub fn tables(&self) -> String {
        let mut text = "\nSeconds by test program\n  seconds      CPU  tests  program\n".to_owned();
        for binary in self
            .binaries
            .iter()
            .filter(|binary| !binary.tests.is_empty())
        {
            let BinaryResult {
                seconds,
                cpu_seconds,
                label,
                ..
            } = binary;
            text.push_str(&format!(
                "{seconds:>9.1} {cpu_seconds:>8.1} {:>6}  {label}\n",
                binary.ran()
            ));
        }
        let total: f64 = self.binaries.iter().map(|binary| binary.cpu_seconds).sum();
        text.push_str(&format!(
            "{total:>18.1}  CPU seconds in all, on {}\n",
            cpu::processor()
        ));
        text.push_str("\nSlowest tests\n  seconds  test\n");
        let mut slowest: Vec<_> = self
            .tests()
            .filter_map(|(label, test)| Some((test.seconds?, label, &test.name)))
            .collect();
        slowest.sort_by(|one, other| other.0.total_cmp(&one.0));
        for (seconds, label, name) in slowest.iter().take(SLOWEST) {
            text.push_str(&format!("{seconds:>9.1}  {label}  {name}\n"));
        }
        text.push_str(&self.list("Skipped", |outcome| match outcome {
            Outcome::Ignored(reason) if reason.is_empty() => Some("ignored"),
            Outcome::Ignored(reason) | Outcome::Skipped(reason) => Some(reason),
            _ => None,
        }));
        text.push_str(&self.list("Failed", |outcome| match outcome {
            Outcome::Failed(reason) => Some(reason),
            _ => None,
        }));
        if self.passed() + self.failed() == 0 {
            text.push_str("\nNo test ran, which counts as a failure.\n");
        }
        text + "\n" + &self.last_line() + "\n"
    }

    fn list(&self, title: &str, reason: impl Fn(&Outcome) -> Option<&str>) -> String {
        let lines: Vec<String> = self
            .tests()
            .filter_map(|(label, test)| {
                let first = reason(&test.outcome)?.lines().next().unwrap_or_default();
                Some(format!("  {label}  {}: {first}\n", test.name))
            })
            .collect();
        match lines.len() {
            0 => String::new(),
            count => format!("\n{title}: {count}\n{}", lines.concat()),
        }
    }

    fn last_line(&self) -> String {
        let line = format!("{} passed, {} failed", self.passed(), self.failed());
        match self.skipped() {
            0 => line,
            skipped => format!("{line}, {skipped} skipped"),
        }
    }

    /// Returns the report as JSON.
    pub fn to_json(&self) -> Value {
        let binaries = self.binaries.iter().map(|binary| {
            let tests = binary.tests.iter().map(|test| {
                let (outcome, reason) = match &test.outcome {
                    Outcome::Passed => ("passed", ""),
                    Outcome::Failed(reason) => ("failed", reason.as_str()),
                    Outcome::Ignored(reason) => ("ignored", reason.as_str()),
                    Outcome::Skipped(reason) => ("skipped", reason.as_str()),
                };
                let TestResult { name, seconds, .. } = test;
                json!({"name": name, "outcome": outcome, "reason": reason, "seconds": seconds})
            });
            json!({
                "label": binary.label,
                "seconds": binary.seconds,
                "cpuSeconds": binary.cpu_seconds,
                "tests": tests.collect::<Vec<_>>(),
            })
        });
        json!({
            "passed": self.passed(),
            "failed": self.failed(),
            "skipped": self.skipped(),
            "binaries": binaries.collect::<Vec<_>>(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn binary(label: &str, seconds: f64, tests: &[(&str, Outcome)]) -> BinaryResult {
        let test = |(name, outcome): &(&str, Outcome)| TestResult {
            name: (*name).to_owned(),
            outcome: outcome.clone(),
            seconds: Some(seconds / 2.0),
        };
        let tests = tests.iter().map(test).collect();
        BinaryResult {
            label: label.into(),
            seconds,
            cpu_seconds: seconds * 2.0,
            tests,
        }
    }

    fn report() -> Report {
        let failed = Outcome::Failed("broken\nmore".into());
        let one = binary("one it", 1.0, &[("a", Outcome::Passed), ("b", failed)]);
        let two = [
            ("n", Outcome::Passed),
            ("i", Outcome::Ignored(String::new())),
        ];
        Report::new(vec![one, binary("two it", 4.0, &two)], "n: needs root\n")
    }

    #[test]
    fn the_last_report_line_has_the_counts() {
        let text = report().tables();
        assert!(
            text.ends_with("\n1 passed, 1 failed, 2 skipped\n"),
            "{text}"
        );
        let none = Report::new(vec![], "");
        assert!(none.tables().ends_with("\n0 passed, 0 failed\n") && !none.is_well());
        let well = Report::new(vec![binary("one it", 1.0, &[("a", Outcome::Passed)])], "");
        assert!(well.tables().ends_with("\n1 passed, 0 failed\n") && well.is_well());
    }

    #[test]
    fn the_tables_name_slow_skipped_and_failed_tests() {
        let text = report().tables();
        assert!(
            text.contains(
                "\n      4.0      8.0      1  two it\n      1.0      2.0      2  one it\n"
            ),
            "{text}"
        );
        assert!(text.contains(" 10.0  CPU seconds in all, on "), "{text}");
        assert!(
            text.contains("  seconds  test\n      2.0  two it  n\n"),
            "{text}"
        );
        assert!(text.contains("\nSkipped: 2\n  two it  n: needs root\n  two it  i: ignored\n"));
        assert!(
            text.contains("\nFailed: 1\n  one it  b: broken\n"),
            "{text}"
        );
    }

    #[test]
    fn a_note_does_not_hide_a_failure() {
        let failed = [("a", Outcome::Failed("x".into()))];
        assert_eq!(
            Report::new(vec![binary("one it", 1.0, &failed)], "a: why").failed(),
            1
        );
    }

    #[test]
    fn the_report_can_be_read_again() {
        let json = report().to_json();
        assert_eq!(json["failed"], 1);
        let binaries = json["binaries"].as_array().unwrap();
        let two = binaries.iter().find(|one| one["label"] == "two it");
        assert_eq!(two.unwrap()["seconds"], 4.0);
    }
}
