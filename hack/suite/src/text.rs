//! Parses the results of `cargo test --doc`. On a stable toolchain, rustdoc runs these tests itself
//! and reports them only as text.

use crate::results::{BinaryResult, Outcome, TestResult};

/// Parses the text output of a test run.
pub fn results(label: &str, text: &str) -> BinaryResult {
    let mut result = BinaryResult {
        label: label.to_owned(),
        ..BinaryResult::default()
    };
    let mut complete = false;
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("test result: ") {
            complete = true;
            result.seconds += seconds(rest).unwrap_or_default();
        } else if let Some((name, outcome)) = line.strip_prefix("test ").and_then(test) {
            result.tests.push(TestResult {
                name: name.to_owned(),
                outcome,
                seconds: None,
            });
        } else if line.starts_with("error: ") && result.failed() == 0 {
            complete = false;
            break;
        }
    }
    if !complete {
        let outcome = Outcome::Failed("it did not come to an end; its output is above".into());
        let name = "(the run itself)".into();
        result.tests.push(TestResult {
            name,
            outcome,
            seconds: None,
        });
    }
    result
}

fn test(rest: &str) -> Option<(&str, Outcome)> {
    let (name, outcome) = rest.rsplit_once(" ... ")?;
    let outcome = match outcome.split([',', ' ']).next()? {
        "ok" => Outcome::Passed,
        "FAILED" => Outcome::Failed("its output is above".into()),
        "ignored" => Outcome::Ignored(String::new()),
        _ => return None,
    };
    Some((name, outcome))
}

/// Returns the number in `…; finished in 0.52s`.
fn seconds(result: &str) -> Option<f64> {
    result
        .rsplit_once("finished in ")?
        .1
        .trim_end_matches(|it: char| !it.is_ascii_digit())
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "
running 2 tests
test src/lib.rs - lock (line 3) - compile ... ok
test src/lib.rs - queue (line 3) ... ignored

test result: ok. 1 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.50s

running 0 tests

test result: ok. 0 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.25s
";

    #[test]
    fn tests_and_seconds_are_read() {
        let result = results("doc", TEXT);
        assert_eq!(result.tests.len(), 2);
        assert_eq!(result.tests[0].name, "src/lib.rs - lock (line 3) - compile");
        assert_eq!((result.ran(), result.failed()), (1, 0));
        assert!((result.seconds - 0.75).abs() < 1e-9);
    }

    #[test]
    fn a_failed_test_counts_once() {
        let text = format!(
            "{}\nerror: doctest failed",
            TEXT.replace("compile ... ok", "x ... FAILED")
        );
        assert_eq!(results("doc", &text).failed(), 1);
    }

    #[test]
    fn a_run_without_an_end_failed() {
        assert_eq!(results("doc", "").failed(), 1);
        assert_eq!(
            results("doc", &format!("{TEXT}error: could not compile x")).failed(),
            1
        );
    }
}
