//! The results of tests and executables.

/// The outcome of a test.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// The test passed.
    Passed,
    /// The test failed, with the reason in one line.
    Failed(String),
    /// `#[ignore]`, with the reason if there is one.
    Ignored(String),
    /// The test cannot run on this machine, for this reason.
    Skipped(String),
}

/// The result of a test.
#[derive(Debug, Clone, PartialEq)]
pub struct TestResult {
    /// The test's path in its executable.
    pub name: String,
    /// The outcome.
    pub outcome: Outcome,
    /// The duration, if known.
    pub seconds: Option<f64>,
}

/// The result of an executable.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct BinaryResult {
    /// Package and target.
    pub label: String,
    /// The duration of the program.
    pub seconds: f64,
    /// The CPU time of the program and of all that it has started.
    pub cpu_seconds: f64,
    /// The tests, in the order in which they ended.
    pub tests: Vec<TestResult>,
}

impl BinaryResult {
    /// Counts the tests with this kind of outcome.
    pub fn count(&self, is: impl Fn(&Outcome) -> bool) -> usize {
        self.tests.iter().filter(|test| is(&test.outcome)).count()
    }

    /// Counts the failed tests.
    pub fn failed(&self) -> usize {
        self.count(|outcome| matches!(outcome, Outcome::Failed(_)))
    }

    /// Counts the tests that ran.
    pub fn ran(&self) -> usize {
        self.count(|outcome| !matches!(outcome, Outcome::Ignored(_)))
    }
}

/// Returns the line of a test's output that best explains the failure.
pub fn reason(name: &str, output: &str, message: Option<&str>) -> String {
    let lines: Vec<&str> = output.lines().map(str::trim).collect();
    let panicked = |start: &str| {
        let at = lines.iter().position(|line| {
            line.starts_with(start) && line.contains("panicked at ") && line.ends_with(':')
        })?;
        let location = lines[at]
            .rsplit_once("panicked at ")?
            .1
            .trim_end_matches(':');
        let text = lines.get(at + 1).filter(|text| !text.is_empty())?;
        Some(format!("{text} ({location})"))
    };
    let own_thread = format!("thread '{name}'");
    let error = || {
        lines
            .iter()
            .find(|line| line.starts_with("Error: "))
            .map(ToString::to_string)
    };
    let message = message.and_then(|text| text.lines().map(str::trim).find(|it| !it.is_empty()));
    // libtest adds a message when a test should have panicked, or panicked differently.
    let reason = message
        .map(ToOwned::to_owned)
        .or_else(|| panicked(&own_thread))
        .or_else(|| panicked("thread "))
        .or_else(error)
        .or_else(|| {
            lines
                .iter()
                .rfind(|line| !line.is_empty())
                .map(ToString::to_string)
        });
    crate::output::shorten(&reason.unwrap_or_else(|| "it printed nothing".into()), 500)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_of_the_test_itself_is_the_reason() {
        let output = "starts\nthread 'tokio' (1) panicked at b.rs:1:2:\nother\n\
            thread 'a::b' (2) panicked at src/a.rs:3:4:\nassertion failed: x\nnote: …";
        assert_eq!(
            reason("a::b", output, None),
            "assertion failed: x (src/a.rs:3:4)"
        );
        assert_eq!(reason("c", output, None), "other (b.rs:1:2)");
    }

    #[test]
    fn an_error_a_message_or_the_last_line_are_reasons() {
        assert_eq!(reason("a", "x\nError: no\nz", None), "Error: no");
        assert_eq!(
            reason("a", "x", Some("did not panic as expected\n")),
            "did not panic as expected"
        );
        assert_eq!(reason("a", "x\ny\n\n", None), "y");
        assert_eq!(reason("a", "", None), "it printed nothing");
    }
}
