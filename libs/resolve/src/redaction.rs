//! Takes the values of Secrets out of the logs of containers.
//!
//! A program prints a password, and not the document that it came from. So beside each line of a
//! Secret, its values and their words are searched for. A value that the program has encoded is not
//! found.

use std::collections::BTreeSet;

use crate::{
    Bundle, SourceKind, Sources, Syntax, Value,
    failure::{FailedContainer, MAX_BYTES},
    masked::{MaskedFiles, PLACEHOLDER},
    parse,
};

/// The replacement for a value from a Secret.
const REDACTED: &str = "«redacted»";

/// The fewest bytes of a value that is replaced. Shorter ones are parts of most words and numbers.
pub const MIN_SECRET_BYTES: usize = 4;

/// The largest value that is parsed, which resolves the escapes in its strings.
const MAX_PARSED_BYTES: usize = 64 << 10;

/// The most bytes that are compared for one text. Beyond that, all of it is hidden.
const MAX_WORK: usize = 256 << 20;

/// The texts of some containers, with the places of the secrets that were found so far.
pub struct Redaction(Vec<(String, [Text; 2])>);

impl Redaction {
    /// Begins with nothing hidden.
    #[must_use]
    pub fn of(containers: Vec<FailedContainer>) -> Self {
        let texts = |FailedContainer { name, message, log }| (name, [message, log].map(Text::new));
        Self(containers.into_iter().map(texts).collect())
    }

    /// Hides the present values of a config's Secrets.
    pub fn hide_sources(&mut self, sources: &Sources) {
        let secrets = (sources.keys.iter()).filter(|(source, _)| source.kind == SourceKind::Secret);
        for keys in secrets.filter_map(|(_, keys)| keys.as_ref()) {
            keys.0.values().for_each(|value| self.hide_value(value));
        }
        for file in sources
            .shared
            .values()
            .flatten()
            .filter(|file| file.is_secret)
        {
            self.hide_value(file.text.as_bytes());
        }
    }

    /// Hides what the files of a revision have from Secrets.
    pub fn hide_revision(&mut self, bundle: &Bundle) {
        let masked = MaskedFiles::of(bundle);
        for (path, file) in bundle.files.iter().filter(|(_, file)| file.secret) {
            self.hide_document(&file.bytes, masked.get(path).unwrap_or_default());
        }
    }

    /// Hides the value of one key of a Secret.
    pub fn hide_value(&mut self, value: &[u8]) {
        self.hide_document(value, "");
    }

    /// Hides all of a document but what its masked form has too.
    fn hide_document(&mut self, document: &[u8], masked: &str) {
        let mut public = BTreeSet::new();
        visit_parts(masked, &mut |part| {
            public.insert(part.to_owned());
        });
        let mut hide = |part: &str| {
            if !public.contains(part) {
                let texts = self.0.iter_mut().flat_map(|(_, texts)| texts);
                texts.for_each(|text| text.hide(part));
            }
        };
        let document = String::from_utf8_lossy(document);
        visit_parts(&document, &mut hide);
        // A template may put a value anywhere, so the text around its placeholder marks it.
        for (line, pattern) in document.lines().zip(masked.lines()) {
            let around = pattern.split_once(PLACEHOLDER);
            let value = around.and_then(|(start, end)| line.strip_prefix(start)?.strip_suffix(end));
            value.into_iter().for_each(&mut hide);
        }
    }

    /// Returns the ends of the texts, without what was hidden.
    #[must_use]
    pub fn finish(self) -> Vec<FailedContainer> {
        let container = |(name, [message, log]): (String, [Text; 2])| FailedContainer {
            name,
            message: message.end(),
            log: log.end(),
        };
        self.0.into_iter().map(container).collect()
    }
}

/// Visits each part of a document that a program may print by itself. The key at the start of a
/// line is none, since a log that lacks the word "password" is hard to read.
fn visit_parts(document: &str, visit: &mut impl FnMut(&str)) {
    let is_separator =
        |letter: char| letter.is_whitespace() || "\"'`,;:=@/?&(){}[]<>".contains(letter);
    for line in document.lines().map(str::trim) {
        visit(line);
        if line.starts_with("# ") {
            continue;
        }
        let pair = (line.split_once([':', '='])).or_else(|| line.split_once(char::is_whitespace));
        let after_first_word = line.split_once(char::is_whitespace);
        for (_, value) in pair.into_iter().chain(after_first_word) {
            let value = value.trim_end_matches([',', ';']).trim();
            visit(value.trim_matches(['"', '\'']));
        }
        let value = pair.map_or(line, |(_, value)| value);
        value.split(is_separator).for_each(&mut *visit);
    }
    if document.len() <= MAX_PARSED_BYTES {
        for syntax in [Syntax::Yaml, Syntax::Toml, Syntax::Properties, Syntax::Env] {
            if let Ok(value) = parse(document.as_bytes(), syntax) {
                visit_strings(&value, visit);
            }
        }
    }
}

fn visit_strings(value: &Value, visit: &mut impl FnMut(&str)) {
    match value {
        Value::String(text) => text.lines().map(str::trim).for_each(visit),
        Value::List(items) => items.iter().for_each(|item| visit_strings(item, visit)),
        Value::Object(members) => members.values().for_each(|one| visit_strings(one, visit)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::DateTime(_) => {}
    }
}

/// A text that can be searched for very many values, since a Secret may have a megabyte of them.
struct Text {
    content: String,
    /// Each position with the bytes that begin there, sorted by these.
    index: Vec<([u8; MIN_SECRET_BYTES], usize)>,
    is_secret: Vec<bool>,
    work: usize,
}

impl Text {
    fn new(content: String) -> Self {
        let windows = content.as_bytes().windows(MIN_SECRET_BYTES);
        let beginnings = windows.filter_map(|bytes| bytes.first_chunk().copied());
        let mut index: Vec<_> = beginnings.zip(0..).collect();
        index.sort_unstable();
        Self {
            is_secret: vec![false; content.len()],
            content,
            index,
            work: 0,
        }
    }

    fn hide(&mut self, value: &str) {
        let Some(beginning) = value.as_bytes().first_chunk() else {
            return;
        };
        let first = self.index.partition_point(|(bytes, _)| bytes < beginning);
        let candidates = self.index[first..].iter();
        for (_, start) in candidates.take_while(|(bytes, _)| bytes == beginning) {
            self.work = self.work.saturating_add(value.len());
            if self.work > MAX_WORK {
                return;
            }
            if self.content.as_bytes()[*start..].starts_with(value.as_bytes()) {
                self.is_secret[*start..start + value.len()].fill(true);
            }
        }
    }

    fn end(&self) -> String {
        if self.work > MAX_WORK {
            return REDACTED.to_owned();
        }
        let mut kept = String::new();
        for (index, character) in self.content.char_indices() {
            if !self.is_secret[index] {
                kept.push(character);
            } else if index == 0 || !self.is_secret[index - 1] {
                kept += REDACTED;
            }
        }
        let mut starts = kept.len().saturating_sub(MAX_BYTES)..kept.len();
        let start = starts.find(|start| kept.is_char_boundary(*start));
        kept.split_off(start.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::excerpt;

    #[test]
    fn a_password_is_found_within_any_document() {
        for (document, password) in [
            ("db:\n  password: hunter2\n", "hunter2"),
            ("db:\r\n  password: hunter2 # rotated\r\n", "hunter2"),
            ("\u{feff}db: {pass: 'it''s a b'}", "it's a b"),
            ("a: 1\n---\npassword: \"a:b c\"\n", "a:b c"),
            ("pins:\n- 123456\n", "123456"),
            (r#"{"db":{"pass":"a\"b\u00e4c"}}"#, "a\"bäc"),
            ("[db]\npassword = \"a\\\\b c\"\n", "a\\b c"),
            ("db.password=a\\:b\\=c\n", "a:b=c"),
            ("export PASSWORD='a b,c'\n", "a b,c"),
            ("requirepass aGVsbG8=\n", "aGVsbG8="),
            ("url: postgres://app:hunter2@db/shop", "hunter2"),
            ("<pass>hunter2</pass>", "hunter2"),
        ] {
            let log = format!("password {password} refused");
            let shown = excerpt(log.as_bytes(), &[document.as_bytes()]);
            assert!(
                shown.ends_with("word «redacted» refused"),
                "{document}: {shown}"
            );
            assert_eq!(excerpt(log.as_bytes(), &[b"password: other"]), log);
        }
    }

    #[test]
    fn a_large_secret_does_not_crowd_out_a_short_password() {
        let lines: Vec<_> = (0..10_000).map(|line| format!("{line:064}")).collect();
        let bundle = lines.join("\n");
        assert_eq!(
            excerpt(b"a hunter2", &[bundle.as_bytes(), b"hunter2"]),
            "a «redacted»"
        );
    }

    #[test]
    fn a_search_that_would_take_too_long_hides_everything() {
        let (log, value) = ("a".repeat(1 << 16), "a".repeat(1 << 14) + "b");
        assert_eq!(excerpt(log.as_bytes(), &[value.as_bytes()]), REDACTED);
    }

    #[test]
    fn the_public_values_of_a_mixed_file_stay() {
        let mut redaction = Redaction::of(vec![FailedContainer {
            name: "app".into(),
            message: String::new(),
            log: "doubloon hunter2".into(),
        }]);
        let masked = "currency: doubloon\nkey-(secret).pem\n";
        redaction.hide_document(masked.replace(PLACEHOLDER, "hunter2").as_bytes(), masked);
        assert_eq!(redaction.finish()[0].log, "doubloon «redacted»");
    }
}
