//! Shortens differences and logs so that what matters stays on the screen. Pure.

use unicode_width::UnicodeWidthStr;

use super::layout::{QUOTE_COLUMNS, cut_pair, wrap};

/// What stands for the frames of a stack trace.
const FRAMES: &str = "    … (-o wide shows the stack trace)";

/// What stands for the middle of a very long error.
const MIDDLE: &str = "    … (-o wide shows the whole line)";

/// How many lines apart the old and the new form of a line are looked for.
const MAX_DISTANCE: usize = 20;

/// The words by which a line of a log is taken for an error.
const ERROR_WORDS: [&str; 10] = [
    "cannot",
    "caused by",
    "emerg",
    "err",
    "exception",
    "fail",
    "fatal",
    "invalid",
    "panic",
    "reason",
];

/// The most rows of a wrapped error. Its reason stands at the start or at the end.
const MAX_ROWS: usize = 6;

/// Cuts the start of a long changed line, if its difference would be off the screen. Each line
/// begins with `-` or `+`, and is compared with the most similar one of the other side.
pub fn from_first_difference(lines: &[&str]) -> Vec<String> {
    let shortened = |index: usize, line: &str| {
        let (sign, text) = line.split_at_checked(1)?;
        let common = |other: &&str| {
            let pairs = text.chars().zip(other.chars());
            pairs.take_while(|(own, other)| own == other).count()
        };
        let near = lines
            .iter()
            .take(index + MAX_DISTANCE)
            .skip(index.saturating_sub(MAX_DISTANCE));
        let others = near
            .filter(|other| !other.starts_with(sign))
            .filter_map(|other| other.get(1..));
        let partner = others
            .max_by_key(common)
            .filter(|partner| common(partner) > QUOTE_COLUMNS / 2)?;
        let [text, _] = cut_pair([text, partner], QUOTE_COLUMNS - 1);
        Some(format!("{sign}{text}"))
    };
    let all = lines.iter().enumerate();
    all.map(|(index, line)| shortened(index, line).unwrap_or_else(|| (*line).to_owned()))
        .collect()
}

/// Folds the stack traces of Java, .NET and Node.js, whose frames follow the message and would push
/// it off the screen. The first frame of each stays.
pub fn without_frames<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let runs = lines.chunk_by(|line, next| is_frame(line) && is_frame(next));
    runs.flat_map(|run| match *run {
        [first, _, _, ..] => vec![first, FRAMES],
        _ => run.to_vec(),
    })
    .collect()
}

/// Wraps the long lines that look like an error, and the last one, since their reason follows a
/// time, a logger's name or a path. All others are left to be cut, so that they take one row.
pub fn with_whole_errors(lines: &[&str], columns: usize) -> Vec<String> {
    let last = lines.iter().rposition(|line| !line.trim().is_empty());
    let rows = |(index, line): (usize, &&str)| {
        let (line, lower) = (line.replace('\t', "    "), line.to_lowercase());
        let is_error = Some(index) == last || ERROR_WORDS.iter().any(|word| lower.contains(word));
        if !is_error || line.width() <= columns || is_frame(&line) {
            return vec![line];
        }
        let mut rows = wrap(&line, columns);
        if rows.len() > MAX_ROWS {
            let left_out = MAX_ROWS / 2..rows.len() - (MAX_ROWS - 1) / 2;
            rows.splice(left_out, [MIDDLE.to_owned()]);
        }
        rows
    };
    lines.iter().enumerate().flat_map(rows).collect()
}

fn is_frame(line: &str) -> bool {
    line.starts_with([' ', '\t'])
        && ["at ", "... "]
            .iter()
            .any(|mark| line.trim_start().starts_with(mark))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_shows_its_difference() {
        let options = "-Dnäme=value ".repeat(20);
        let [old, new] = [("-", "512m"), ("+", "5m")]
            .map(|(sign, heap)| format!("{sign}{options}-Xmx{heap} {options}"));
        let shown = from_first_difference(&["-a: 1", &old, "+a: 2", &new]);
        assert_eq!([&shown[0], &shown[2]], ["-a: 1", "+a: 2"]);
        assert!(
            shown[1].starts_with("-…") && shown[1].contains("-Xmx512m "),
            "{shown:?}"
        );
        assert!(
            shown[3].starts_with("+…") && shown[3].contains("-Xmx5m "),
            "{shown:?}"
        );
        assert!(
            shown
                .iter()
                .all(|line| line.chars().count() <= QUOTE_COLUMNS)
        );
        assert_eq!(from_first_difference(&[&new]), [new]);
    }

    #[test]
    fn an_error_is_wrapped_up_to_its_reason() {
        let logger = "2027-01-02T10:00:00.000Z 1 --- [main] o.s.b.d.LoggingAnalysisReporter";
        let chatter = format!("{logger} : the pool is being closed {}", "now ".repeat(20));
        for error in [
            format!("{logger} ERROR : binding `pool' of /etc/quorate/web/app.yaml: size is 0"),
            format!(
                "{{\"level\":\"fatal\",\"at\":\"{}\",\"why\":\"size is 0\"}}",
                "x".repeat(90)
            ),
            format!(
                "Exception: {}size is 0",
                "nested in another bean; ".repeat(100)
            ),
        ] {
            let rows = with_whole_errors(&[&error, &chatter, "bye"], 80);
            let (wrapped, rest) = rows.split_at(rows.len() - 2);
            assert_eq!(rest, [&chatter, "bye"]);
            assert!(
                wrapped.len() <= MAX_ROWS && wrapped.join(" ").contains("size is 0"),
                "{rows:?}"
            );
            assert!(
                wrapped.iter().all(|row| row.chars().count() <= 80),
                "{rows:?}"
            );
        }
        assert_eq!(with_whole_errors(&[&chatter, ""], 80).len(), 4);
    }

    #[test]
    fn a_stack_trace_keeps_its_messages() {
        let (frame, cause) = (
            "\tat shop.Pool.open(Pool.java:7)",
            "Caused by: size must be positive",
        );
        let log = [
            "cannot start",
            frame,
            frame,
            frame,
            cause,
            frame,
            frame,
            "\t... 9 more",
        ];
        assert_eq!(
            without_frames(&log),
            ["cannot start", frame, FRAMES, cause, frame, FRAMES]
        );
        let prose = ["at least one pool is needed"; 3];
        assert_eq!(without_frames(&prose), prose);
    }
}
