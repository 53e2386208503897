//! The YAML parser of layers' documents and of the plugin's manifests. It keeps the position of
//! every key and value, resolves aliases, and merges `<<`.

mod compose;
mod node;
mod scalar;
mod spelling;

use granit_parser::{ErrorKind, Event, Parser, ScanError, StrInput};

use crate::{
    ParseError, Position, Value,
    limits::{MAX_DOCUMENT_WEIGHT, MAX_TOTAL_WEIGHT},
    parse::Document,
    weight::{LimitError, NODE_WEIGHT},
};
use compose::Composer;
pub use node::{Entry, Kind, Node};
use scalar::Schema;
pub use spelling::{Spelling, Style, Written};

/// Parses the only document of a text by the core schema of YAML 1.2. An empty document is null.
///
/// # Errors
/// The first thing that is wrong with it.
pub fn document(text: &str) -> Result<Value, ParseError> {
    compose(text)?.map_or(Ok(Value::Null), Node::into_document)
}

/// Returns the position of a value in a document, or of its nearest existing ancestor.
pub(crate) fn position(text: &str, path: &[String]) -> Option<Position> {
    Some(compose(text).ok()??.walk(path).0)
}

/// Parses a layer's documents, without empty ones.
pub(crate) fn documents(
    text: &str,
    is_11: bool,
    is_single: bool,
) -> Result<Vec<Document>, ParseError> {
    let composer = composed(
        text,
        if is_11 {
            Schema::Core11
        } else {
            Schema::Core12
        },
        is_single,
    )?;
    let document = |mut node| {
        Ok(Document {
            spelling: Spelling::take(&mut node),
            value: node.into_document()?,
        })
    };
    composer.documents.into_iter().map(document).collect()
}

/// Returns the first line that is not well-formed. Expands no alias, and reads no value.
pub(crate) fn malformed_line(text: &str) -> Option<usize> {
    let error = parser(text).find_map(Result::err)?;
    Some(error.marker().line())
}

fn compose(text: &str) -> Result<Option<Node>, ParseError> {
    Ok(composed(text, Schema::Core12, true)?.documents.pop())
}

fn composed(text: &str, schema: Schema, is_single: bool) -> Result<Composer, ParseError> {
    let mut composer = Composer::new(schema, MAX_DOCUMENT_WEIGHT);
    composer.is_single = is_single;
    for event in parser(text) {
        let (mut event, span) = event.map_err(|error| syntax_error(&error))?;
        // The parser reports a value that is left out as `~`, which nobody has written.
        if let Event::Scalar { value, style, .. } = &mut event
            && style.is_omitted()
        {
            *value = "".into();
        }
        composer.handle(event, &span);
        if let Some(error) = composer.errors.pop() {
            return Err(error);
        }
    }
    Ok(composer)
}

/// Parses the documents of a manifest as kubectl does, without empty ones. After a syntax error,
/// parsing continues with the next document.
#[must_use]
pub fn parse(text: &str) -> (Vec<Node>, Vec<ParseError>) {
    // Aliases may add as much to a manifest as to a document.
    let weight = MAX_DOCUMENT_WEIGHT + NODE_WEIGHT * text.len();
    let mut composer = Composer::new(Schema::Kubectl, weight.min(MAX_TOTAL_WEIGHT));
    let mut parser = parser(text);
    while let Some(event) = parser.next_event() {
        match event {
            Ok((event, span)) => {
                composer.handle(event, &span);
                if composer.is_too_large() {
                    break;
                }
            }
            Err(error) => {
                let mut error = syntax_error(&error);
                error.reason = format!("invalid YAML: {}", error.reason);
                if composer.errors.is_empty() {
                    error = error.naming_invisible(text.as_bytes());
                }
                composer.errors.push(error);
                composer.abandon_document();
                if !parser.proceed_next_document().unwrap_or(false) {
                    break;
                }
            }
        }
    }
    composer.errors.sort_by_key(|error| error.position);
    (composer.documents, composer.errors)
}

pub(crate) fn parser(text: &str) -> Parser<'_, StrInput<'_>> {
    let options = granit_parser::options! {
        emit_comments: false,
        // If a text ends within a block scalar, its last line has no line break for most readers.
        block_scalar_eof_without_line_feed: true,
    };
    Parser::new_from_str_with_options(text, options)
}

fn syntax_error(error: &ScanError) -> ParseError {
    let position = Position {
        line: error.marker().line(),
        column: error.marker().col() + 1,
    };
    // The parser's own limit is above that of documents.
    let reason = match error.kind() {
        ErrorKind::RecursionLimitExceeded => LimitError::Depth.to_string(),
        _ => error.info(),
    };
    ParseError::new(position, reason)
}
