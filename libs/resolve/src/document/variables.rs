//! References in .env documents: `$NAME`, `${NAME}`, `${NAME:-default}` and `${NAME-default}`.

use indexmap::IndexMap;
use quorate_crds::{Variables, head::MAX_BYTES};

use crate::{
    Position, Tree, Value,
    parse::{self, Assignment, ParseError},
};

/// The variables of a document.
#[derive(Default)]
pub struct Document {
    pub variables: IndexMap<String, Variable>,
    /// The first reference, if the layer does not say what becomes of them.
    pub undecided: Option<Position>,
}

#[derive(Clone, Default)]
pub struct Variable {
    pub text: String,
    /// Whether a value from a Secret was put into it.
    pub is_secret: bool,
    /// Whether it has references for the reader of the file.
    pub has_references: bool,
}

/// Parses a document. `earlier` has the values of earlier layers.
pub fn read(
    bytes: &[u8],
    mode: Option<Variables>,
    earlier: Option<&Tree>,
) -> Result<Document, ParseError> {
    let mut document = Document::default();
    for line in parse::assignments(parse::text(bytes)?, mode.is_some())? {
        let known = |name: &str| {
            document
                .variables
                .get(name)
                .cloned()
                .or_else(|| of_layer(earlier?.member(name)?))
        };
        let variable = match mode.filter(|_| !line.references.is_empty()) {
            Some(Variables::Expand) => expanded(&line, known),
            Some(Variables::Keep) => kept(&line),
            None => {
                document.undecided = document
                    .undecided
                    .or(line.references.first().map(|_| line.position));
                Ok(Variable {
                    text: line.value,
                    ..Variable::default()
                })
            }
        };
        let variable = variable.map_err(|reason| ParseError::new(line.position, reason))?;
        if document
            .variables
            .insert(line.key.clone(), variable)
            .is_some()
        {
            return Err(ParseError::duplicate(line.position, &line.key));
        }
    }
    Ok(document)
}

fn of_layer(part: &Tree) -> Option<Variable> {
    let text = match part.as_text().value().ok()? {
        Value::String(text) => text,
        value @ (Value::Bool(_) | Value::Number(_)) => value.to_json().to_string(),
        _ => return None,
    };
    Some(Variable {
        text,
        is_secret: part.secret(),
        has_references: part.key().verbatim == Some(crate::Syntax::Env),
    })
}

/// The file has the value in double quotes, within which nothing but the references may be special.
fn kept(line: &Assignment) -> Result<Variable, String> {
    let is_special = |c: char| c.is_control() || matches!(c, '"' | '\\' | '`');
    let is_simple = |at: &usize| reference(&line.value[at + 1..]).is_some();
    if line.value.contains(is_special)
        || line.value.matches('$').count() != line.references.len()
        || !line.references.iter().all(is_simple)
    {
        return Err(
            "the value has more than text and simple references, which readers take differently"
                .to_owned(),
        );
    }
    Ok(Variable {
        text: line.value.clone(),
        is_secret: false,
        has_references: true,
    })
}

fn expanded(
    line: &Assignment,
    known: impl Fn(&str) -> Option<Variable>,
) -> Result<Variable, String> {
    let (mut result, mut done) = (Variable::default(), 0);
    for &at in &line.references {
        if line.value[..at].ends_with('$') {
            return Err("readers disagree about $$; put the value in single quotes".to_owned());
        }
        let (name, default, length) = reference(&line.value[at + 1..]).ok_or(
            "a reference must be $NAME, ${NAME} or ${NAME:-default}, without another one inside",
        )?;
        let found = known(name).filter(|found| !found.has_references);
        result.is_secret |= found.as_ref().is_some_and(|found| found.is_secret);
        let text = found
            .as_ref()
            .map(|found| found.text.as_str())
            .filter(|text| !(text.is_empty() && default.starts_with(':')));
        let text = text.or(default.split_once('-').map(|(_, text)| text)).ok_or_else(|| {
            format!("no earlier line or layer has a value for {name}; add one, write ${{{name}:-default}}, or set `variables: Keep`")
        })?;
        result.text.extend([&line.value[done..at], text]);
        done = at + 1 + length;
        if result.text.len() > MAX_BYTES {
            return Err(format!(
                "the expanded value has more than {MAX_BYTES} bytes"
            ));
        }
    }
    result.text += &line.value[done..];
    Ok(result)
}

/// Parses what follows a dollar sign to the name, the default with its operator, and their length.
fn reference(text: &str) -> Option<(&str, &str, usize)> {
    let name_end = |text: &str| {
        text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .unwrap_or(text.len())
    };
    let Some(braced) = text.strip_prefix('{') else {
        return Some((&text[..name_end(text)], "", name_end(text)));
    };
    let inner = braced.split_once('}')?.0;
    let (name, default) = inner.split_at(name_end(inner));
    let is_known = default.is_empty() || default.starts_with('-') || default.starts_with(":-");
    (parse::is_identifier(name) && is_known && !default.contains('$')).then_some((
        name,
        default,
        inner.len() + 2,
    ))
}
