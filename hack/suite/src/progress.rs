//! The progress of a running test executable.

use std::time::{Duration, Instant};

use crate::{
    events::{Event, parse},
    output::Tail,
    results::{BinaryResult, Outcome, TestResult},
};

/// A test that runs this long is printed, and again every [`EVERY`].
const LONG: Duration = Duration::from_mins(10);
const EVERY: Duration = Duration::from_mins(1);

/// The exit of a program.
#[derive(Debug, Clone, PartialEq)]
pub struct End {
    /// Whether the program succeeded.
    pub success: bool,
    /// The exit status as text.
    pub status: String,
}

/// A failed test to print.
#[derive(Debug, PartialEq)]
pub struct Failure {
    /// The test's name.
    pub name: String,
    /// The test's output.
    pub output: String,
}

struct Running {
    name: String,
    since: Instant,
    named: Instant,
}

/// Follows a test executable through its output.
#[derive(Default)]
pub struct Progress {
    running: Vec<Running>,
    tests: Vec<TestResult>,
    expected: u64,
    /// The overall result, once the executable has printed it.
    finished: Option<bool>,
    /// Output without events, mostly from child processes.
    others: Tail,
}

impl Progress {
    /// Processes a line of standard output. Returns a failure if the line reports one.
    pub fn line(&mut self, line: &str, cut: bool, now: Instant) -> Option<Failure> {
        let (other, event) = parse(line, cut);
        if !other.is_empty() {
            self.others.push(other);
        }
        match event? {
            Event::SuiteStarted(tests) => self.expected = tests,
            Event::SuiteFinished(well) => self.finished = Some(well),
            Event::Started(name) => self.running.push(Running {
                name,
                since: now,
                named: now,
            }),
            Event::Finished(test, output) => {
                self.running.retain(|running| running.name != test.name);
                let failed = matches!(test.outcome, Outcome::Failed(_));
                let name = test.name.clone();
                self.tests.push(test);
                return failed.then_some(Failure { name, output });
            }
        }
        None
    }

    /// Processes a line of standard error.
    pub fn other_line(&mut self, line: &str) {
        self.others.push(line);
    }

    /// Whether the executable has reported that all tests ended.
    pub fn is_finished(&self) -> bool {
        self.finished.is_some()
    }

    /// Returns the long-running tests with their minutes, each once a minute.
    pub fn long_running(&mut self, now: Instant) -> Vec<(String, u64)> {
        let mut long = Vec::new();
        for running in &mut self.running {
            let time = now - running.since;
            if time >= LONG && (running.named == running.since || now - running.named >= EVERY) {
                running.named = now;
                long.push((running.name.clone(), time.as_secs() / 60));
            }
        }
        long
    }

    /// Returns the results after the program has ended, and a failure if it ended unexpectedly.
    pub fn end(mut self, label: &str, seconds: f64, end: &End) -> (BinaryResult, Option<Failure>) {
        let program = "(the program itself)";
        let lost: Vec<String> = self.running.drain(..).map(|running| running.name).collect();
        let mut broken = Vec::new();
        match self.finished {
            // All tests passed, including those whose events were lost in other output.
            Some(true) if end.success => {
                let passed = |name| TestResult {
                    name,
                    outcome: Outcome::Passed,
                    seconds: None,
                };
                self.tests.extend(lost.into_iter().map(passed));
            }
            Some(false) if !end.success => {
                let reason = "it ended, but how is lost among other output";
                broken.extend(lost.into_iter().map(|name| (name, reason.to_owned())));
                let has_failed = |test: &TestResult| matches!(test.outcome, Outcome::Failed(_));
                if broken.is_empty() && !self.tests.iter().any(has_failed) {
                    broken.push((
                        program.into(),
                        "it failed, but no test reported a failure".into(),
                    ));
                }
            }
            Some(_) => {
                broken.push((
                    program.into(),
                    format!("it ended with {} after its tests", end.status),
                ));
            }
            None => {
                let known = u64::try_from(self.tests.len() + lost.len()).unwrap_or(u64::MAX);
                let never = self.expected.saturating_sub(known);
                let rest = match never {
                    0 => String::new(),
                    never => format!("; {never} tests never started"),
                };
                let reason = format!("the program ended early, with {}{rest}", end.status);
                broken.extend(lost.into_iter().map(|name| (name, reason.clone())));
                if broken.is_empty() {
                    broken.push((program.into(), reason));
                }
            }
        }
        let failure = broken.first().map(|_| Failure {
            name: broken
                .iter()
                .map(|(name, _)| name.as_str())
                .collect::<Vec<_>>()
                .join(", "),
            output: format!(
                "It ended with {}. Its last output:\n{}",
                end.status,
                self.others.text()
            ),
        });
        self.tests
            .extend(broken.into_iter().map(|(name, reason)| TestResult {
                name,
                outcome: Outcome::Failed(reason),
                seconds: None,
            }));
        let result = BinaryResult {
            label: label.to_owned(),
            seconds,
            tests: self.tests,
            ..BinaryResult::default()
        };
        (result, failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STARTED: &str = r#"{ "type": "suite", "event": "started", "test_count": 3 }"#;

    fn event(name: &str, event: &str) -> String {
        format!(r#"{{ "type": "test", "event": "{event}", "name": "{name}" }}"#)
    }

    fn progress(lines: &[String]) -> Progress {
        let mut progress = Progress::default();
        for line in lines {
            progress.line(line, false, Instant::now());
        }
        progress
    }

    fn ended(lines: &[String], success: bool) -> (Vec<String>, Option<Failure>) {
        let end = End {
            success,
            status: "signal 6".into(),
        };
        let (result, failure) = progress(lines).end("toy it", 1.0, &end);
        let tests = result.tests.into_iter().map(|test| match test.outcome {
            Outcome::Failed(reason) => format!("{}: {reason}", test.name),
            _ => test.name,
        });
        (tests.collect(), failure)
    }

    #[test]
    fn a_crash_fails_the_tests_that_ran() {
        let lines = [
            STARTED.into(),
            event("a", "started"),
            event("b", "started"),
            "rubbish".into(),
        ];
        let (tests, failure) = ended(&lines, false);
        let early = "the program ended early, with signal 6; 1 tests never started";
        assert_eq!(tests, [format!("a: {early}"), format!("b: {early}")]);
        let failure = failure.unwrap();
        assert_eq!(failure.name, "a, b");
        assert!(failure.output.contains("rubbish"));
    }

    #[test]
    fn a_program_without_events_failed() {
        for success in [true, false] {
            let (tests, failure) = ended(&["usage: …".into()], success);
            assert_eq!(
                tests,
                ["(the program itself): the program ended early, with signal 6"]
            );
            assert!(failure.unwrap().output.contains("usage"));
        }
    }

    #[test]
    fn a_bad_exit_after_the_tests_is_a_failure() {
        let finished = r#"{ "type": "suite", "event": "ok" }"#.to_owned();
        let lines = [
            STARTED.into(),
            event("a", "started"),
            event("a", "ok"),
            finished,
        ];
        assert_eq!(ended(&lines, true), (vec!["a".into()], None));
        let (tests, _) = ended(&lines, false);
        assert_eq!(
            tests[1],
            "(the program itself): it ended with signal 6 after its tests"
        );
    }

    #[test]
    fn a_test_with_a_lost_event_has_the_programs_result() {
        let run = |event_of_suite: &str, success| {
            let finished = format!(r#"{{ "type": "suite", "event": "{event_of_suite}" }}"#);
            ended(&[STARTED.into(), event("a", "started"), finished], success).0
        };
        assert_eq!(run("ok", true), ["a"]);
        assert_eq!(
            run("failed", false),
            ["a: it ended, but how is lost among other output"]
        );
    }

    #[test]
    fn a_failure_is_printed_at_once() {
        let mut progress = Progress::default();
        let line = r#"{ "type": "test", "name": "a", "event": "failed", "stdout": "why" }"#;
        let failure = progress.line(line, false, Instant::now()).unwrap();
        assert_eq!(
            failure,
            Failure {
                name: "a".into(),
                output: "why".into()
            }
        );
    }

    #[test]
    fn a_long_test_is_named_every_minute() {
        let (start, mut progress) = (Instant::now(), Progress::default());
        progress.line(&event("a", "started"), false, start);
        let mut named = |minutes| {
            let long = progress.long_running(start + Duration::from_secs_f64(60.0 * minutes));
            long.into_iter()
                .map(|(_, minutes)| minutes)
                .collect::<Vec<_>>()
        };
        assert!(named(9.9).is_empty());
        assert_eq!(named(10.0), [10]);
        assert!(named(10.5).is_empty());
        assert_eq!(named(11.0), [11]);
    }
}
