//! Parses templates.

use std::{
    cmp::Ordering::{self, Equal, Greater, Less},
    str::FromStr,
};

use super::{Comparison, JsonPathError, Part, Path, Result, Segment, Template};

/// The limit for ranges and filters within each other, since each level takes stack.
const MAX_DEPTH: usize = 32;

const OPERATORS: [(&str, &[Ordering]); 6] = [
    ("==", &[Equal]),
    ("!=", &[Less, Greater]),
    ("<=", &[Less, Equal]),
    (">=", &[Greater, Equal]),
    ("<", &[Less]),
    (">", &[Greater]),
];

impl FromStr for Template {
    type Err = JsonPathError;

    fn from_str(text: &str) -> Result<Self> {
        Parser(text).template(0)
    }
}

/// The text that is not parsed yet.
struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    fn error(&self, expected: &'static str) -> JsonPathError {
        JsonPathError::Syntax {
            expected,
            rest: self.0.to_owned(),
        }
    }

    fn eat(&mut self, token: &str) -> bool {
        let rest = self.0.trim_start().strip_prefix(token);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn require(&mut self, token: &'static str) -> Result<()> {
        self.eat(token)
            .then_some(())
            .ok_or_else(|| self.error(token))
    }

    fn until(&mut self, is_end: impl FnMut(char) -> bool) -> &'a str {
        let (taken, rest) = self.0.split_at(self.0.find(is_end).unwrap_or(self.0.len()));
        self.0 = rest;
        taken
    }

    /// Takes text up to one of `ends` that no backslash precedes.
    fn until_unescaped(&mut self, ends: &str) -> &'a str {
        let mut escaped = false;
        self.until(|c| {
            let is_end = !escaped && ends.contains(c);
            escaped = !escaped && c == '\\';
            is_end
        })
    }

    fn template(&mut self, depth: usize) -> Result<Template> {
        let mut parts = Vec::new();
        loop {
            let text = self.until(|c| c == '{');
            parts.push(Part::Print(vec![Segment::Literal(text.into())]));
            if !self.eat("{") {
                return Ok(Template(parts));
            }
            if depth > 0 && self.eat("end") {
                return self.require("}").map(|()| Template(parts));
            }
            let is_range = self.eat("range");
            let path = self.path(depth)?;
            self.require("}")?;
            parts.push(if is_range {
                Part::Range(path, self.template(depth + 1)?)
            } else {
                Part::Print(path)
            });
        }
    }

    fn path(&mut self, depth: usize) -> Result<Path> {
        if depth > MAX_DEPTH {
            return Err(self.error("less nesting"));
        }
        let mut path = Vec::new();
        loop {
            // In kubectl, both name the current value.
            self.until(|c| !" @$".contains(c));
            if self.eat("..") {
                path.push(Segment::Descendants);
                path.extend(
                    self.0
                        .starts_with(char::is_alphanumeric)
                        .then(|| self.field()),
                );
            } else if self.eat(".") {
                path.push(self.field());
            } else if self.eat("[?(") {
                path.push(self.filter(depth + 1)?);
            } else if self.eat("[") {
                let subscripts = self.until(|c| c == ']').split(',');
                let paths = subscripts.map(|text| subscript(text.trim(), depth + 1));
                let paths = paths.collect::<Option<_>>();
                path.push(Segment::Union(
                    paths.ok_or_else(|| self.error("an index, a slice or a 'name'"))?,
                ));
                self.require("]")?;
            } else if let Some(quote) = ["\"", "'"].into_iter().find(|quote| self.eat(quote)) {
                path.push(self.quoted(quote)?);
            } else if self
                .0
                .starts_with(|c: char| c.is_alphanumeric() || c == '-')
            {
                let error = self.error("a dot");
                let word = self.until_unescaped(" })=!<>");
                path.push(Segment::Literal(word.parse().map_err(|_| error)?));
            } else {
                return Ok(path);
            }
        }
    }

    fn field(&mut self) -> Segment {
        match self.until_unescaped(" .,[]$@{})=!<>") {
            "*" => Segment::Children,
            name => Segment::Field(name.replace('\\', "")),
        }
    }

    fn quoted(&mut self, quote: &'static str) -> Result<Segment> {
        let mut text = self.until_unescaped(quote).replace('\t', "\\t");
        if quote == "'" {
            text = text.replace("\\'", "'").replace('"', "\\\"");
        }
        self.require(quote)?;
        let value = format!("\"{text}\"").parse();
        value
            .map(Segment::Literal)
            .map_err(|_| self.error("a string with valid escapes"))
    }

    fn filter(&mut self, depth: usize) -> Result<Segment> {
        let left = self.path(depth)?;
        let comparison = match OPERATORS
            .into_iter()
            .find(|(operator, _)| self.eat(operator))
        {
            Some((_, accepts)) => Some(Comparison {
                accepts,
                right: self.path(depth)?,
            }),
            None => None,
        };
        self.require(")]")?;
        Ok(Segment::Filter(left, comparison))
    }
}

/// Parses `*`, `2`, `1:5:2` or `'a.b'`.
fn subscript(text: &str, depth: usize) -> Option<Path> {
    if let Some(name) = text.strip_prefix('\'') {
        return Parser(&format!(".{}", name.strip_suffix('\'')?))
            .path(depth)
            .ok();
    }
    let numbers = if text == "*" { ":" } else { text }.split(':');
    let numbers = numbers.map(|text| {
        (!text.is_empty())
            .then(|| text.parse::<isize>())
            .transpose()
            .ok()
    });
    let (start, end, step) = match numbers.collect::<Option<Vec<_>>>()?[..] {
        [Some(index)] => (
            Some(index),
            index.checked_add(1).filter(|end| *end != 0),
            None,
        ),
        [start, end] => (start, end, None),
        [start, end, step] => (start, end, step),
        _ => return None,
    };
    let step = usize::try_from(step.unwrap_or(1))
        .ok()
        .filter(|step| *step > 0)?;
    Some(vec![Segment::Slice {
        start: start.unwrap_or(0),
        end,
        step,
    }])
}
