//! Describes errors of templates for people: the failed part of the template, its line, the cause,
//! and what to do if another program reads the braces.

use std::error::Error as _;

use minijinja::{Error, ErrorKind};

use crate::{
    Position, Tree,
    problem::{Problem, ProblemKind},
};

/// What to do if another program reads a template's braces.
const FOREIGN_BRACES: &str = "if the braces belong to another language, put {% raw %} before them \
                              and {% endraw %} after them";

/// Why a filter rejects a value. The reason never holds the value, so it is shown even if the
/// template has read a Secret.
#[derive(Debug, thiserror::Error)]
#[error("the filter rejects the value")]
pub struct Refused;

/// Returns the error of a filter that rejects a value.
pub fn refused(reason: impl Into<String>) -> Error {
    Error::new(ErrorKind::InvalidOperation, reason.into()).with_source(Refused)
}

/// Returns the error of binary data that is used like text.
pub fn binary() -> Error {
    refused("the decoded bytes are not text, so they must be all that the template writes")
}

/// Returns the problem of a template as a whole.
pub fn whole(reason: impl AsRef<str>) -> Problem {
    Problem::new(ProblemKind::TemplateFailed, reason)
}

/// Returns the problem of a comment that begins at an offset, although none is meant.
pub fn comment(template: &str, offset: usize) -> Problem {
    let position = Position::of(template, offset);
    whole(format!(
        "`${{#` in line {} begins a comment of the template; {FOREIGN_BRACES}",
        position.line
    ))
    .position(Some(position))
}

/// Describes an error. Causes may quote a value, so they are left out if the template has read one
/// from a Secret, except for those of our own filters.
pub fn failed(error: &Error, template: &str, secret: bool) -> Problem {
    if error.kind() == ErrorKind::SyntaxError {
        return malformed(error, template);
    }
    let range = error.range().unwrap_or_default();
    let part = template.get(range.clone()).unwrap_or_default();
    let position = match error.line() {
        _ if !part.is_empty() => Some(Position::of(template, range.start)),
        line => line.map(|line| Position { line, column: 1 }),
    };
    let line = position.map(|position| format!(" in line {}", position.line));
    let line = line.unwrap_or_default();
    let reason = match error.kind() {
        ErrorKind::OutOfFuel => format!("the template does too much work{line}"),
        // The detail quotes the template, not a value.
        ErrorKind::UndefinedError => {
            let what = error.detail().unwrap_or("a value is undefined");
            if is_foreign(template, range.start) {
                format!("{what}{line}; {FOREIGN_BRACES}")
            } else {
                format!("{what}{line}")
            }
        }
        kind => {
            let own = error
                .source()
                .and_then(|source| source.downcast_ref::<Refused>());
            let cause = error.detail().filter(|_| !secret || own.is_some());
            let cause = cause.map_or_else(|| kind.to_string(), str::to_owned);
            match part {
                "" => format!("{cause}{line}"),
                part => format!("`{}`{line}: {cause}", shortened(part)),
            }
        }
    };
    whole(reason).position(position)
}

/// Describes why a template does not compile, with the tag.
fn malformed(error: &Error, template: &str) -> Problem {
    let detail = error.detail().unwrap_or("it is malformed");
    let opener = if detail.ends_with("of comment") {
        // The compiler reports the end of the template.
        let begin = template.rfind("#}").map_or(0, |end| end + 2);
        template[begin..].find("{#").map(|at| begin + at)
    } else {
        let failed = error.range().and_then(|range| template.get(..range.start));
        let before = failed.unwrap_or(template);
        before.rfind("{{").max(before.rfind("{%"))
    };
    let opener = opener.unwrap_or_default();
    let position = Position::of(template, opener);
    let rest = template[opener..].split_inclusive(['}', '\n']);
    let tag = shortened(&rest.take(2).collect::<String>());
    whole(format!(
        "syntax error at `{tag}` in line {}: {detail}; {FOREIGN_BRACES}",
        position.line
    ))
    .position(Some(position))
}

/// Whether the tag around an offset looks like `{{ range .Alerts }}` of Go, or `${{ secrets.X }}`
/// of a GitHub workflow. Both are valid in templates, but mean something else.
fn is_foreign(template: &str, offset: usize) -> bool {
    let opener = template.get(..offset).and_then(|before| before.rfind("{{"));
    opener.is_some_and(|opener| {
        let (before, rest) = template.split_at(opener);
        let tag = rest.split("}}").next().unwrap_or_default();
        before.ends_with('$') || tag.contains(" .")
    })
}

/// Returns the beginning of the first line.
fn shortened(text: &str) -> String {
    const MAX: usize = 60;
    let line = text.lines().next().unwrap_or_default();
    let mut short: String = line.chars().take(MAX).collect();
    if short.len() < text.trim_end().len() {
        short.push('…');
    }
    short
}

/// Adds how to reach a key such as `log-level`, if the failed line has it like a variable.
pub fn with_key_hint(mut problem: Problem, template: &str, tree: &Tree) -> Problem {
    fn hint(tree: &Tree, line: &str, parent: &str) -> Option<String> {
        let mut named = tree
            .live_members()
            .filter(|(key, _)| !key.is_empty() && line.contains(key));
        named.find_map(|(key, member)| {
            let way = format!("{parent}[{key:?}]");
            let is_quoted = ['"', '\'']
                .iter()
                .any(|quote| line.contains(&format!("{quote}{key}")));
            if crate::parse::is_identifier(key) || is_quoted {
                hint(member, line, &way)
            } else {
                Some(way)
            }
        })
    }
    let line = problem
        .position
        .and_then(|at| template.lines().nth(at.line.saturating_sub(1)));
    if let Some(way) = line.and_then(|line| hint(tree, line, "self")) {
        problem.reason += &format!("; write {way:.200} to reach that key");
    }
    problem
}
