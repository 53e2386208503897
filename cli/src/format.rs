//! Text output: colours, tables, progress bars, ages. Only this module writes escape codes.
//!
//! Text from elsewhere, such as a pod's message or a line of a file, may contain control
//! characters. [`printable`] keeps them from the terminal.

use std::{fmt::Write as _, io::IsTerminal};

use jiff::Timestamp;
use unicode_width::UnicodeWidthStr;

use crate::options::Color;

/// The capabilities of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Style {
    /// Whether to use colours.
    pub colour: bool,
    /// Whether to draw progress bars, and to redraw lines.
    pub live: bool,
    /// Whether tables have all their columns and rows.
    pub wide: bool,
}

/// The meaning of a text, shown as a colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Healthy, or added.
    Good,
    /// In progress.
    Busy,
    /// Rejected, failed, or removed.
    Bad,
    /// Secondary.
    Faint,
    /// A heading.
    Strong,
}

impl Style {
    /// Chooses the style from the option, the environment and the kind of standard output.
    #[must_use]
    pub fn of(color: Color, wide: bool) -> Self {
        // Windows Terminal understands escape sequences, and the older console does not.
        let capable = match std::env::var_os("TERM") {
            Some(term) => term != "dumb",
            None => cfg!(unix) || std::env::var_os("WT_SESSION").is_some(),
        };
        let terminal = capable && std::io::stdout().is_terminal();
        let disabled = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let colour = match color {
            Color::Always => true,
            Color::Never => false,
            Color::Auto => terminal && !disabled,
        };
        Self {
            colour,
            live: terminal,
            wide,
        }
    }

    /// Returns the titles of the columns to show. Only `-o wide` shows the last `extra` ones.
    #[must_use]
    pub fn columns<'a>(self, head: &'a [&'a str], extra: usize) -> &'a [&'a str] {
        if self.wide {
            head
        } else {
            &head[..head.len().saturating_sub(extra)]
        }
    }

    /// Colours a text.
    #[must_use]
    pub fn paint(self, tone: Tone, text: &str) -> String {
        if !self.colour || text.is_empty() {
            return text.to_owned();
        }
        let code = match tone {
            Tone::Good => "32",
            Tone::Busy => "33",
            Tone::Bad => "31",
            Tone::Faint => "2",
            Tone::Strong => "1",
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }

    /// A progress bar, on a terminal only: `done` and `bad` of `total`.
    #[must_use]
    pub fn bar(self, done: i32, bad: i32, total: i32) -> String {
        const WIDTH: i64 = 30;
        if !self.live {
            return String::new();
        }
        let total = i64::from(total.max(done.saturating_add(bad)).max(1));
        // Any failure gets at least one cell, and the bar is full only when all is done.
        let share =
            |part: i32| usize::try_from(i64::from(part.max(0)) * WIDTH / total).unwrap_or_default();
        let bad_cells = share(bad).max(usize::from(bad > 0));
        let done_cells = share(done).min(30 - bad_cells);
        let rest = 30 - bad_cells - done_cells;
        format!(
            "{}{}{} ",
            self.paint(Tone::Good, &"█".repeat(done_cells)),
            self.paint(Tone::Bad, &"█".repeat(bad_cells)),
            self.paint(Tone::Faint, &"░".repeat(rest))
        )
    }

    /// Draws a text over the `over` lines drawn before. Long lines are cut at the edge of the
    /// terminal, so that each takes one row.
    #[must_use]
    pub fn redraw(self, text: &str, over: usize) -> String {
        if !self.live {
            return text.to_owned();
        }
        let back = if over > 0 {
            format!("\x1b[{over}A\x1b[J")
        } else {
            String::new()
        };
        format!("{back}\x1b[?7l{text}\x1b[?7h")
    }
}

/// One cell of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cell {
    text: String,
    tone: Option<Tone>,
}

impl Cell {
    /// Colours a text.
    #[must_use]
    pub fn toned(text: impl Into<String>, tone: Tone) -> Self {
        Self {
            text: printable(&text.into()),
            tone: Some(tone),
        }
    }
}

impl<T: AsRef<str>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self {
            text: printable(text.as_ref()),
            tone: None,
        }
    }
}

/// A longer cell moves only the rest of its own row, so that it does not pad all others.
const MAX_COLUMN_CHARS: usize = 160;

/// A table in the format of kubectl: columns as wide as their content, three spaces apart. Cells
/// without a title are left out.
#[must_use]
pub fn table(style: Style, head: &[&str], rows: &[Vec<Cell>]) -> String {
    let width = |column: usize| {
        let cells = rows
            .iter()
            .filter_map(|row| row.get(column))
            .map(|cell| cell.text.width())
            .filter(|chars| *chars <= MAX_COLUMN_CHARS);
        cells
            .chain(head.get(column).map(|title| title.width()))
            .max()
            .unwrap_or_default()
    };
    let widths: Vec<usize> = (0..head.len()).map(width).collect();
    let titles: Vec<Cell> = head
        .iter()
        .map(|title| Cell::toned(*title, Tone::Strong))
        .collect();
    let mut text = String::new();
    for row in [&titles].into_iter().chain(rows) {
        for (column, cell) in row.iter().take(head.len()).enumerate() {
            text += &cell
                .tone
                .map_or_else(|| cell.text.clone(), |tone| style.paint(tone, &cell.text));
            if column + 1 < row.len() {
                let used = cell.text.width();
                text += &" ".repeat(
                    widths
                        .get(column)
                        .copied()
                        .unwrap_or(used)
                        .saturating_sub(used)
                        + 3,
                );
            }
        }
        text.truncate(text.trim_end_matches(' ').len());
        text.push('\n');
    }
    text
}

/// Replaces characters that would control the terminal, line breaks included.
#[must_use]
pub fn printable(text: &str) -> String {
    text.chars()
        .map(|c| if is_safe(c) { c } else { '\u{fffd}' })
        .collect()
}

/// Bidirectional control characters are unsafe too: they make a line read as another one.
fn is_safe(c: char) -> bool {
    !c.is_control()
        && !matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Like [`printable`], but keeps tabs: for a line of a file.
#[must_use]
pub fn printable_line(line: &str) -> String {
    line.chars()
        .map(|c| {
            if c == '\t' || is_safe(c) {
                c
            } else {
                '\u{fffd}'
            }
        })
        .collect()
}

/// The first twelve digits of a hash.
#[must_use]
pub fn short_hash(hash: &str) -> &str {
    let digits = hash.split_once(':').map_or(hash, |(_, digits)| digits);
    digits.get(..12).unwrap_or(digits)
}

/// The time since `then`: 5s, 3m, 4h, 2d.
#[must_use]
pub fn age(then: Timestamp, now: Timestamp) -> String {
    let seconds = (now.as_second() - then.as_second()).max(0);
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7200 => format!("{}m", seconds / 60),
        7200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// A size in bytes.
#[must_use]
pub fn bytes(count: usize) -> String {
    if count == 1 {
        "1 byte".into()
    } else {
        format!("{count} bytes")
    }
}

/// A number with its noun in singular or plural.
#[must_use]
pub fn count(number: usize, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}

/// Lists at most three names, and the number of others.
#[must_use]
pub fn some_of(names: &[impl AsRef<str>]) -> String {
    let first: Vec<&str> = names.iter().take(3).map(AsRef::as_ref).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// Lines of `name: value`, with aligned values.
#[derive(Default)]
pub struct Fields(Vec<(&'static str, String)>);

impl Fields {
    /// Adds a line. Text from elsewhere must be made [`printable`] before.
    pub fn add(&mut self, name: &'static str, value: impl Into<String>) {
        self.0.push((name, value.into()));
    }

    /// The lines.
    #[must_use]
    pub fn text(&self, style: Style) -> String {
        let width = self
            .0
            .iter()
            .map(|(name, _)| name.width())
            .max()
            .unwrap_or_default()
            + 1;
        self.0
            .iter()
            .fold(String::new(), |mut text, (name, value)| {
                // A line without a name continues the value above.
                let label = if name.is_empty() {
                    String::new()
                } else {
                    format!("{name}:")
                };
                let pad = " ".repeat(width + 1 - label.width());
                let _ = writeln!(text, "{}{pad}{value}", style.paint(Tone::Strong, &label));
                text
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: Style = Style {
        colour: false,
        live: false,
        wide: false,
    };
    const FULL: Style = Style {
        colour: true,
        live: true,
        wide: false,
    };

    #[test]
    fn one_long_cell_pads_no_other_row() {
        let rows = ["x".repeat(50_000), "short".into()].map(|text| vec![text.into(), "end".into()]);
        let text = table(Style::default(), &["A", "B"], &rows);
        assert!(text.ends_with("x   end\nshort   end\n"));
    }

    #[test]
    fn table_columns_fit_and_colour_keeps_alignment() {
        let rows = [
            vec!["web".into(), Cell::toned("Ready", Tone::Good), "7".into()],
            vec![
                "a-long-name".into(),
                Cell::toned("No", Tone::Bad),
                "".into(),
            ],
        ];
        let plain = table(PLAIN, &["NAME", "STATE", "N"], &rows);
        assert_eq!(
            plain,
            "NAME          STATE   N\n\
             web           Ready   7\n\
             a-long-name   No\n"
        );
        let coloured = table(FULL, &["NAME", "STATE", "N"], &rows);
        let mut stripped = coloured.clone();
        for code in ["\x1b[0m", "\x1b[1m", "\x1b[31m", "\x1b[32m"] {
            stripped = stripped.replace(code, "");
        }
        let trimmed: Vec<&str> = stripped.lines().map(str::trim_end).collect();
        assert_eq!(trimmed.join("\n") + "\n", plain);
        assert_ne!(coloured, plain);
    }

    #[test]
    fn control_characters_are_replaced() {
        let cell = Cell::from("a\x1b[2Jb\r\nc\u{202e}d");
        assert_eq!(table(PLAIN, &["X"], &[vec![cell]]), "X\na�[2Jb��c�d\n");
        assert_eq!(printable_line("\ta\x07"), "\ta�");
    }

    #[test]
    fn bars_need_a_terminal_and_show_every_failure() {
        assert_eq!(PLAIN.bar(3, 1, 10), "");
        assert_eq!(PLAIN.redraw("x\n", 3), "x\n");
        let seen = Style {
            colour: false,
            live: true,
            wide: false,
        };
        assert_eq!(seen.bar(0, 0, 0), format!("{} ", "░".repeat(30)));
        assert_eq!(seen.bar(10, 0, 10), format!("{} ", "█".repeat(30)));
        assert_eq!(seen.bar(999, 1, 1000).matches('█').count(), 30);
        assert!(FULL.bar(999, 1, 1000).contains("\x1b[31m█\x1b[0m"));
        assert!(FULL.bar(99, 0, 100).contains('░'));
        assert_eq!(seen.redraw("x\n", 2), "\x1b[2A\x1b[J\x1b[?7lx\n\x1b[?7h");
    }

    #[test]
    fn ages_and_hashes_are_short() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let ages = [0, 119, 120, 7199, 7200, 172_799, 172_800].map(|second| age(at(0), at(second)));
        assert_eq!(ages, ["0s", "119s", "2m", "119m", "2h", "47h", "2d"]);
        assert_eq!(age(at(9), at(1)), "0s");
        assert_eq!(
            (short_hash("sha256:0123456789abcdef"), short_hash("x")),
            ("0123456789ab", "x")
        );
    }
}
