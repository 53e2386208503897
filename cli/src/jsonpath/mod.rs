//! The templates of `-o jsonpath=…`, in kubectl's dialect, which is not that of RFC 9535. Pure.

mod parse;

use std::cmp::Ordering;

use serde_json::Value;

/// A parsed template.
#[derive(Debug, PartialEq, Eq)]
pub struct Template(Vec<Part>);

#[derive(Debug, PartialEq, Eq)]
enum Part {
    Print(Path),
    Range(Path, Template),
}

type Path = Vec<Segment>;

#[derive(Debug, PartialEq, Eq)]
enum Segment {
    Literal(Value),
    Field(String),
    Children,
    Descendants,
    Slice {
        start: isize,
        end: Option<isize>,
        step: usize,
    },
    Union(Vec<Path>),
    Filter(Path, Option<Comparison>),
}

#[derive(Debug, PartialEq, Eq)]
struct Comparison {
    /// The orders of the two sides for which the comparison is true.
    accepts: &'static [Ordering],
    right: Path,
}

/// Why a template is malformed, or does not fit a document.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonPathError {
    /// The template is malformed.
    #[error("expected {expected} before {rest:?}")]
    Syntax {
        /// What is missing.
        expected: &'static str,
        /// The template from the mistake on.
        rest: String,
    },
    /// An index or a filter is applied to another type.
    #[error("[…] follows a value that is not a list")]
    NotAList,
    /// An index is beyond a list of this length.
    #[error("array index out of bounds: the list has {0} items")]
    OutOfBounds(usize),
    /// The sides of a filter cannot be compared.
    #[error("a filter must compare one number, string or boolean with another of its type")]
    Incomparable,
}

type Result<T> = std::result::Result<T, JsonPathError>;

impl Template {
    /// Fills the template with the values of a document. A missing field gives no text.
    ///
    /// # Errors
    /// Fails when an index or a filter does not fit the document.
    pub fn render(&self, document: &Value) -> Result<String> {
        let mut text = String::new();
        for part in &self.0 {
            match part {
                Part::Print(path) => {
                    let values = select(path, vec![document])?;
                    text += &values.into_iter().map(plain).collect::<Vec<_>>().join(" ");
                }
                Part::Range(path, body) => {
                    for item in select(path, vec![document])? {
                        text += &body.render(item)?;
                    }
                }
            }
        }
        Ok(text)
    }
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        // Go escapes these characters in JSON.
        other => other
            .to_string()
            .replace('<', "\\u003c")
            .replace('>', "\\u003e")
            .replace('&', "\\u0026"),
    }
}

fn select<'a>(path: &'a Path, from: Vec<&'a Value>) -> Result<Vec<&'a Value>> {
    path.iter()
        .try_fold(from, |from, segment| segment.select(&from))
}

impl Segment {
    fn select<'a>(&'a self, from: &[&'a Value]) -> Result<Vec<&'a Value>> {
        let values = from.iter().copied();
        let lists = values.clone().filter(|value| !value.is_null());
        let lists = lists.map(|value| value.as_array().ok_or(JsonPathError::NotAList));
        let mut found = Vec::new();
        match self {
            Self::Literal(value) => found.push(value),
            Self::Field(name) => found.extend(values.filter_map(|value| value.get(name))),
            Self::Children => found.extend(values.flat_map(children)),
            Self::Descendants => values.for_each(|value| descend(value, &mut found)),
            Self::Union(paths) => {
                for path in paths {
                    found.extend(select(path, from.to_vec())?);
                }
            }
            Self::Slice { start, end, step } => {
                for list in lists {
                    found.extend(slice(list?, *start, *end)?.iter().step_by(*step));
                }
            }
            Self::Filter(left, comparison) => {
                for list in lists {
                    for item in list? {
                        found.extend(passes(item, left, comparison.as_ref())?.then_some(item));
                    }
                }
            }
        }
        Ok(found)
    }
}

fn children(value: &Value) -> impl Iterator<Item = &Value> {
    let members = value
        .as_object()
        .into_iter()
        .flat_map(serde_json::Map::values);
    members.chain(value.as_array().into_iter().flatten())
}

fn descend<'a>(value: &'a Value, found: &mut Vec<&'a Value>) {
    found.extend(children(value).next().map(|_| value));
    children(value).for_each(|child| descend(child, found));
}

fn slice(list: &[Value], start: isize, end: Option<isize>) -> Result<&[Value]> {
    let position = |index: isize| {
        usize::try_from(index)
            .ok()
            .or(list.len().checked_add_signed(index))
    };
    let bounds = position(start).zip(end.map_or(Some(list.len()), position));
    let items = bounds.and_then(|(start, end)| list.get(start..end));
    items.ok_or(JsonPathError::OutOfBounds(list.len()))
}

fn passes(item: &Value, left: &Path, comparison: Option<&Comparison>) -> Result<bool> {
    let left = select(left, vec![item])?;
    let Some(Comparison { accepts, right }) = comparison else {
        return Ok(!left.is_empty());
    };
    let order = match (&left[..], &select(right, vec![item])?[..]) {
        ([], _) | (_, []) => return Ok(false),
        ([Value::String(a)], [Value::String(b)]) => Some(a.cmp(b)),
        ([Value::Bool(a)], [Value::Bool(b)]) => Some(a.cmp(b)),
        ([Value::Number(a)], [Value::Number(b)]) => match (a.as_i128(), b.as_i128()) {
            (Some(a), Some(b)) => Some(a.cmp(&b)),
            _ => a.as_f64().partial_cmp(&b.as_f64()),
        },
        _ => None,
    };
    Ok(accepts.contains(&order.ok_or(JsonPathError::Incomparable)?))
}
