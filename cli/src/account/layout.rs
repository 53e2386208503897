//! Fits labelled parts of a text to one screen. Pure.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::format::{Style, Tone, printable};

/// The columns of a screen.
pub const COLUMNS: usize = 100;

/// The lines of a screen, without the one for the prompt.
const LINES: usize = 23;

/// The columns of a label.
const INDENT: usize = 9;

/// A cause ends with the program's own words, which say more than a diff or a list of pods.
const LEAD: usize = 4;

/// The columns of a quoted line.
pub const QUOTE_COLUMNS: usize = COLUMNS - INDENT - 2;

/// A line without a label.
pub type Line = (String, Option<Tone>);

/// Which lines of a part stay if the screen is too small.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    All,
    Start,
    /// The start, with [`LEAD`] lines more than other parts keep.
    More,
    End,
}

/// Lines that belong together.
pub struct Part {
    /// An empty label continues the part above, and no label begins at the margin.
    label: Option<&'static str>,
    lines: Vec<Line>,
    keep: Keep,
}

impl Part {
    /// Wraps paragraphs beside a label.
    pub fn prose(label: &'static str, paragraphs: impl IntoIterator<Item = String>) -> Self {
        let lines = (paragraphs.into_iter()).flat_map(|text| wrap(&text, COLUMNS - INDENT));
        Self {
            label: Some(label),
            lines: lines.map(|line| (line, None)).collect(),
            keep: Keep::Start,
        }
    }

    /// Lines of a file or a log, below the part before.
    pub fn quoted(lines: impl IntoIterator<Item = Line>) -> Self {
        let quote = |(line, tone): Line| {
            (
                format!("  {}", printable(&line.replace('\t', "    "))),
                tone,
            )
        };
        Self {
            label: Some(""),
            lines: lines.into_iter().map(quote).collect(),
            keep: Keep::Start,
        }
    }

    /// Lines at the margin, which are [`printable`] already.
    pub fn plain(lines: impl IntoIterator<Item = Line>) -> Self {
        Self {
            label: None,
            lines: lines.into_iter().collect(),
            keep: Keep::Start,
        }
    }

    pub fn keeping(self, keep: Keep) -> Self {
        Self { keep, ..self }
    }

    /// The columns of a line without `-o wide`. A command stays whole, so that it can be pasted.
    fn room(&self, line: &str) -> usize {
        match self.keep {
            _ if line.starts_with("`kubectl ") => usize::MAX,
            Keep::All => usize::MAX,
            Keep::Start | Keep::More | Keep::End => COLUMNS - self.label.map_or(0, |_| INDENT),
        }
    }

    /// The part with the most of these lines is shortened first.
    fn spare_lines(&self) -> usize {
        let lead = if self.keep == Keep::More { LEAD } else { 0 };
        self.lines.len().saturating_sub(lead)
    }

    fn is_too_wide(&self) -> bool {
        (self.lines.iter()).any(|(line, _)| line.width() > self.room(line))
    }

    fn text(&self, style: Style) -> String {
        let mut text = String::new();
        for (index, (line, tone)) in self.lines.iter().enumerate() {
            let label = match self.label {
                Some(label) if index == 0 && !label.is_empty() => {
                    let padding = " ".repeat(INDENT.saturating_sub(label.len() + 1));
                    style.paint(Tone::Strong, &format!("{label}:")) + &padding
                }
                Some(_) => " ".repeat(INDENT),
                None => String::new(),
            };
            let line = if style.wide {
                line.clone()
            } else {
                cut(line, self.room(line))
            };
            let line = tone.map_or_else(|| line.clone(), |tone| style.paint(tone, &line));
            text += (label + &line).trim_end();
            text.push('\n');
        }
        text
    }
}

/// Joins the parts. If they need more than a screen, the longest ones give way.
pub fn fit(style: Style, mut parts: Vec<Part>) -> String {
    let height = |parts: &[Part]| parts.iter().map(|part| part.lines.len()).sum::<usize>();
    let is_too_large = height(&parts) > LINES || parts.iter().any(Part::is_too_wide);
    if is_too_large && !style.wide {
        let hint = (
            "Some text is left out; -o wide shows it.".to_owned(),
            Some(Tone::Faint),
        );
        parts.push(Part::plain([hint]).keeping(Keep::All));
        for _ in LINES..height(&parts) {
            let flexible = parts.iter_mut().filter(|part| part.keep != Keep::All);
            match flexible.max_by_key(|part| (part.spare_lines(), part.lines.len())) {
                Some(longest) if longest.keep == Keep::End && !longest.lines.is_empty() => {
                    longest.lines.remove(0);
                }
                Some(longest) => drop(longest.lines.pop()),
                None => break,
            }
        }
    }
    parts.iter().map(|part| part.text(style)).collect()
}

/// Ends a line that is too long with an ellipsis.
pub fn cut(line: &str, columns: usize) -> String {
    if line.width() <= columns {
        return line.to_owned();
    }
    let mut start = rows(line, columns.saturating_sub(1)).swap_remove(0);
    start.push('…');
    start
}

/// Breaks a text wherever a row is full. There is at least one row.
fn rows(text: &str, columns: usize) -> Vec<String> {
    let (mut full, mut row, mut used) = (Vec::new(), String::new(), 0);
    for character in text.chars() {
        let width = character.width().unwrap_or(1);
        if used + width > columns && !row.is_empty() {
            full.push(std::mem::take(&mut row));
            used = 0;
        }
        row.push(character);
        used += width;
    }
    full.push(row);
    full
}

/// Shortens two values so that their first difference stays in view.
pub fn cut_pair([old, new]: [&str; 2], columns: usize) -> [String; 2] {
    let pairs = old.chars().zip(new.chars());
    let common = pairs.take_while(|(old, new)| old == new).count();
    let fits = |value: &str| value.width() <= columns;
    let skipped = if fits(old) && fits(new) {
        0
    } else {
        common.saturating_sub(columns / 2)
    };
    [old, new].map(|value| {
        let mark = (skipped > 0).then_some('…');
        let rest: String = mark
            .into_iter()
            .chain(value.chars().skip(skipped))
            .collect();
        cut(&rest, columns)
    })
}

/// Breaks a text at spaces, but not within backticks. What is longer than a line is broken all the
/// same, unless it is a command, which must stay whole to be pasted.
pub fn wrap(text: &str, columns: usize) -> Vec<String> {
    let mut is_quoted = false;
    let text = printable(&text.replace('\n', " "));
    let words = text.split(|character| {
        is_quoted ^= character == '`';
        character == ' ' && !is_quoted
    });
    let words = words.flat_map(|word| pieces(word, columns));
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if line.width() + word.width() < columns => {
                line.push(' ');
                line.push_str(&word);
            }
            _ => lines.push(word),
        }
    }
    lines
}

/// Splits a word or a quotation that does not fit on a line.
fn pieces(word: &str, columns: usize) -> Vec<String> {
    let is_command = ["`kubectl ", "`helm "]
        .iter()
        .any(|start| word.contains(start));
    if is_command || word.width() <= columns {
        return vec![word.to_owned()];
    }
    let parts = word.split(' ').filter(|part| !part.is_empty());
    parts.flat_map(|part| rows(part, columns)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_characters_take_two_columns() {
        assert_eq!(cut("設定を読めません", 7), "設定を…");
        assert_eq!(wrap("設定を 読めません", 8), ["設定を", "読めませ", "ん"]);
    }

    #[test]
    fn a_command_in_a_cause_stays_whole() {
        let command = format!("`kubectl exec {}`", "x".repeat(COLUMNS));
        let text = fit(
            Style::default(),
            vec![Part::prose("Cause", [format!("see {command}")])],
        );
        assert!(text.contains(&command), "{text}");
    }

    #[test]
    fn a_cause_with_one_backtick_keeps_its_reason() {
        let cause = format!(
            "in `load': {}size is 0",
            "while reading the file ".repeat(6)
        );
        let text = fit(Style::default(), vec![Part::prose("Cause", [cause])]);
        assert!(text.contains("size is 0") && !text.contains('…'), "{text}");
    }

    #[test]
    fn other_parts_give_way_before_the_end_of_a_cause() {
        let cause = format!("{}size is 0", "while reading the file ".repeat(34));
        for (keep, is_whole) in [(Keep::More, true), (Keep::Start, false)] {
            let lines = || vec![("x".to_owned(), None); 9];
            let cause = Part::prose("Cause", [cause.clone()]).keeping(keep);
            let parts = vec![Part::quoted(lines()), cause, Part::plain(lines())];
            let text = fit(Style::default(), parts);
            assert_eq!(text.contains("size is 0"), is_whole, "{text}");
        }
    }

    #[test]
    fn a_line_that_is_cut_points_to_the_whole_text() {
        for (length, wide, is_cut) in [
            (COLUMNS, false, false),
            (COLUMNS + 1, false, true),
            (COLUMNS + 1, true, false),
        ] {
            let style = Style {
                wide,
                ..Style::default()
            };
            let text = fit(style, vec![Part::plain([("x".repeat(length), None)])]);
            assert_eq!([text.contains('…'), text.contains("-o wide")], [is_cut; 2]);
        }
    }
}
