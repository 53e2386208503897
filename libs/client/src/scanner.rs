//! Follows the structure of JSON text without parsing it, in constant memory.

use std::io::BufRead;

/// The weight of a value, beside its text.
const VALUE_WEIGHT: usize = 64;
/// The weight of a map, whose first entry allocates room for eleven.
const MAP_WEIGHT: usize = 640;
/// The depth from which the objects of Kubernetes have free-form values, and so maps instead of
/// structs: `spec.layers[].inline`, `metadata.managedFields[].fieldsV1`.
pub const FREE_FORM_DEPTH: usize = 5;

/// The state between two parts of a text.
#[derive(Default)]
pub struct Scanner {
    /// The number of open objects and arrays.
    pub depth: usize,
    /// An estimate of the bytes that the text so far takes once it is parsed. Its length is no
    /// measure: `{"":0},` takes a hundred times as much.
    pub weight: usize,
    quoted: bool,
    escaped: bool,
    /// Whether a map has begun and has no entry yet.
    in_empty_map: bool,
}

impl Scanner {
    /// Reads more text. Returns whether an outermost object or array ends in it.
    pub fn ends_value(&mut self, mut text: &[u8]) -> bool {
        let (mut before, mut has_ended) = (self.depth, false);
        while self.next_bracket(&mut text).is_some() {
            has_ended |= before > 0 && self.depth == 0;
            before = self.depth;
        }
        has_ended
    }

    /// Advances `rest` to behind the next bracket or brace outside of strings, and returns that.
    pub fn next_bracket(&mut self, rest: &mut &[u8]) -> Option<u8> {
        while let [byte, tail @ ..] = *rest {
            if self.quoted && !self.escaped {
                self.skip_text(rest);
                continue;
            }
            *rest = tail;
            self.weight += 1;
            match byte {
                _ if self.escaped => self.escaped = false,
                b'"' => self.quoted = true,
                b',' => self.weight += VALUE_WEIGHT,
                b':' if self.in_empty_map => {
                    self.in_empty_map = false;
                    self.weight += MAP_WEIGHT;
                }
                b'{' | b'[' => {
                    self.depth += 1;
                    self.weight += VALUE_WEIGHT;
                    self.in_empty_map = self.depth >= FREE_FORM_DEPTH;
                    return Some(*byte);
                }
                b'}' | b']' => {
                    self.depth = self.depth.saturating_sub(1);
                    self.in_empty_map = false;
                    return Some(*byte);
                }
                _ => {}
            }
        }
        None
    }

    /// Advances to behind the next quote. Most bytes are in strings, and `memchr` skips them fast.
    fn skip_text(&mut self, rest: &mut &[u8]) {
        let all = *rest;
        // Reading from a slice does not fail.
        let skipped = &all[..rest.skip_until(b'"').unwrap_or_default()];
        self.weight += skipped.len();
        let escapes_next =
            |text: &[u8]| text.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 1;
        match skipped {
            [text @ .., b'"'] => self.quoted = escapes_next(text),
            text => self.escaped = escapes_next(text),
        }
    }
}
