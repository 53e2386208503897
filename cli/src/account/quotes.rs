//! Shortens differences and logs so that what matters stays on the screen. Pure.

use super::layout::{QUOTE_COLUMNS, cut_pair};

/// What stands for the frames of a stack trace.
const FRAMES: &str = "    … (-o wide shows the stack trace)";

/// How many lines apart the old and the new form of a line are looked for.
const MAX_DISTANCE: usize = 20;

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
    let is_frame = |line: &str| {
        line.starts_with([' ', '\t'])
            && ["at ", "... "]
                .iter()
                .any(|mark| line.trim_start().starts_with(mark))
    };
    let runs = lines.chunk_by(|line, next| is_frame(line) && is_frame(next));
    runs.flat_map(|run| match *run {
        [first, _, _, ..] => vec![first, FRAMES],
        _ => run.to_vec(),
    })
    .collect()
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
