//! Keeps output of any length in limited memory.

use std::{
    collections::VecDeque,
    io::{BufRead, Result},
};

/// The maximum length of a line. The rest of a longer line is dropped.
pub const LINE: usize = 16 << 20;
/// The maximum size of a test's output, and of a program's other output.
pub const MAX_OUTPUT: usize = 64 << 10;

/// Reads a line without its end, and at most `limit` bytes of it. Returns the line and whether it
/// was truncated, or none at the end of the input.
pub fn read_line(input: &mut impl BufRead, limit: usize) -> Result<Option<(String, bool)>> {
    let (mut line, mut cut, mut any) = (Vec::new(), false, false);
    loop {
        let chunk = input.fill_buf()?;
        if chunk.is_empty() {
            break;
        }
        any = true;
        let end = chunk.iter().position(|byte| *byte == b'\n');
        let part = &chunk[..end.unwrap_or(chunk.len())];
        let fits = part.len().min(limit - line.len());
        line.extend_from_slice(&part[..fits]);
        cut |= fits < part.len();
        let consumed = part.len() + usize::from(end.is_some());
        input.consume(consumed);
        if end.is_some() {
            break;
        }
    }
    Ok(any.then(|| (String::from_utf8_lossy(&line).into_owned(), cut)))
}

/// Keeps the beginning and the end of a text, with a note between them.
pub fn shorten(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    // Keeps more of the end, which usually has the reason of a failure.
    let head = text.floor_char_boundary(limit / 4);
    let tail = text.ceil_char_boundary(text.len() - limit * 3 / 4);
    format!(
        "{}\n… {} bytes left out …\n{}",
        &text[..head],
        tail - head,
        &text[tail..]
    )
}

/// The last lines of an output.
#[derive(Debug, Default)]
pub struct Tail {
    lines: VecDeque<String>,
    bytes: usize,
    dropped: bool,
}

impl Tail {
    /// Adds a line, and drops the oldest ones if the limit is exceeded.
    pub fn push(&mut self, line: &str) {
        let line = shorten(line, MAX_OUTPUT / 2);
        self.bytes += line.len() + 1;
        self.lines.push_back(line);
        while self.bytes > MAX_OUTPUT {
            let Some(oldest) = self.lines.pop_front() else {
                break;
            };
            self.bytes -= oldest.len() + 1;
            self.dropped = true;
        }
    }

    /// Returns the lines as one text.
    pub fn text(&self) -> String {
        let mut text = if self.dropped {
            "… earlier lines left out …\n"
        } else {
            ""
        }
        .to_owned();
        for line in &self.lines {
            text.push_str(line);
            text.push('\n');
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_is_cut_and_the_next_is_whole() {
        let mut input = std::io::BufReader::with_capacity(3, "abcdefgh\nij\n\nk".as_bytes());
        let mut next = || read_line(&mut input, 4).unwrap();
        assert_eq!(next(), Some(("abcd".into(), true)));
        assert_eq!(next(), Some(("ij".into(), false)));
        assert_eq!(next(), Some((String::new(), false)));
        assert_eq!(next(), Some(("k".into(), false)));
        assert_eq!(next(), None);
    }

    #[test]
    fn a_long_text_keeps_both_ends() {
        assert_eq!(shorten("short", 8), "short");
        let text = shorten(&format!("ä{}ö", "x".repeat(100)), 8);
        assert_eq!(text, "ä\n… 96 bytes left out …\nxxxxö");
    }

    #[test]
    fn a_truncated_tail_is_marked() {
        let mut tail = Tail::default();
        tail.push("first");
        assert_eq!(tail.text(), "first\n");
        for _ in 0..MAX_OUTPUT {
            tail.push("0123456789");
        }
        let text = tail.text();
        assert!(text.len() < MAX_OUTPUT + 100 && text.starts_with("… earlier lines left out …\n"));
    }
}
