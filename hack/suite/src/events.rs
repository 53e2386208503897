//! The events that libtest prints, one JSON object per line.

use serde_json::Value;

use crate::{
    output::{MAX_OUTPUT, shorten},
    results::{Outcome, TestResult, reason},
};

/// The meaning of an output line.
#[derive(Debug, PartialEq)]
pub enum Event {
    /// The number of tests in the executable.
    SuiteStarted(u64),
    /// A test has started.
    Started(String),
    /// A test has ended. A failed one has its output.
    Finished(TestResult, String),
    /// All tests have ended. True if all passed.
    SuiteFinished(bool),
}

/// The beginning of each event.
const START: &str = "{ \"type\": \"";

/// Splits a line into other output before the event, and the event.
///
/// Child processes of tests write to the same stream, sometimes incomplete lines.
pub fn parse(line: &str, cut: bool) -> (&str, Option<Event>) {
    let Some(at) = line.find(START) else {
        return (line, None);
    };
    let text = &line[at..];
    let value = if cut {
        complete(text)
    } else {
        serde_json::from_str(text).ok()
    };
    match value.as_ref().and_then(event) {
        Some(event) => (&line[..at], Some(event)),
        // libtest also prints events that are not used here, such as timeouts. They are not output.
        None if value.is_some() => (&line[..at], None),
        None => (line, None),
    }
}

/// Completes an event that was cut off within its last text, the output of a test.
fn complete(text: &str) -> Option<Value> {
    // An incomplete escape sequence has at most six bytes.
    (0..=6).find_map(|dropped| {
        let end = text.floor_char_boundary(text.len().checked_sub(dropped)?);
        serde_json::from_str(&format!("{}\" }}", &text[..end])).ok()
    })
}

fn event(value: &Value) -> Option<Event> {
    let name = || value["name"].as_str().map(ToOwned::to_owned);
    match (value["type"].as_str()?, value["event"].as_str()?) {
        ("suite", "started") => Some(Event::SuiteStarted(value["test_count"].as_u64()?)),
        ("suite", "ok") => Some(Event::SuiteFinished(true)),
        ("suite", "failed") => Some(Event::SuiteFinished(false)),
        ("test", "started") => Some(Event::Started(name()?)),
        ("test", event) => {
            let output = value["stdout"].as_str().unwrap_or_default();
            let message = value["message"].as_str();
            let outcome = match event {
                "ok" => Outcome::Passed,
                "ignored" => Outcome::Ignored(message.unwrap_or_default().to_owned()),
                "failed" => Outcome::Failed(reason(&name()?, output, message)),
                _ => return None,
            };
            let failed = matches!(outcome, Outcome::Failed(_));
            let mut shown = if failed {
                shorten(output, MAX_OUTPUT)
            } else {
                String::new()
            };
            if let (true, Some(message)) = (failed, message) {
                shown.push_str(message);
            }
            let seconds = value["exec_time"].as_f64();
            Some(Event::Finished(
                TestResult {
                    name: name()?,
                    outcome,
                    seconds,
                },
                shown,
            ))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test(name: &str, outcome: Outcome, seconds: Option<f64>) -> TestResult {
        TestResult {
            name: name.into(),
            outcome,
            seconds,
        }
    }

    #[test]
    fn the_events_of_libtest_are_read() {
        let read = |line| parse(line, false).1;
        let line = r#"{ "type": "suite", "event": "started", "test_count": 6 }"#;
        assert_eq!(read(line), Some(Event::SuiteStarted(6)));
        let line = r#"{ "type": "test", "event": "started", "name": "t::ok" }"#;
        assert_eq!(read(line), Some(Event::Started("t::ok".into())));
        let line = r#"{ "type": "test", "name": "a", "event": "ok", "exec_time": 0.5 }"#;
        let passed = test("a", Outcome::Passed, Some(0.5));
        assert_eq!(read(line), Some(Event::Finished(passed, String::new())));
        let line = r#"{ "type": "test", "name": "a", "event": "ignored", "message": "why" }"#;
        let ignored = test("a", Outcome::Ignored("why".into()), None);
        assert_eq!(read(line), Some(Event::Finished(ignored, String::new())));
        let line = r#"{ "type": "test", "name": "a", "event": "failed", "stdout": "Error: x\n" }"#;
        let failed = test("a", Outcome::Failed("Error: x".into()), None);
        assert_eq!(
            read(line),
            Some(Event::Finished(failed, "Error: x\n".into()))
        );
        let line = r#"{ "type": "suite", "event": "failed", "passed": 2, "failed": 3 }"#;
        assert_eq!(read(line), Some(Event::SuiteFinished(false)));
    }

    #[test]
    fn other_output_is_not_an_event() {
        assert_eq!(parse("{ \"a\": 1 }", false), ("{ \"a\": 1 }", None));
        assert_eq!(parse("{ \"type\": \"te", false), ("{ \"type\": \"te", None));
        let line = r#"partial{ "type": "test", "event": "started", "name": "a" }"#;
        assert_eq!(
            parse(line, false),
            ("partial", Some(Event::Started("a".into())))
        );
        let line = r#"{ "type": "test", "event": "timeout", "name": "a" }"#;
        assert_eq!(parse(line, false), ("", None));
    }

    #[test]
    fn an_interrupted_event_is_completed() {
        let whole = r#"{ "type": "test", "name": "a", "event": "failed", "stdout": "x\u00e4yz" }"#;
        let start = whole.find("x\\u").unwrap_or_default();
        for end in start..whole.len() - 3 {
            let (_, event) = parse(&whole[..end], true);
            assert!(
                matches!(event, Some(Event::Finished(..))),
                "cut at {end}: {event:?}"
            );
        }
    }
}
