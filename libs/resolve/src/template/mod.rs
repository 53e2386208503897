//! Renders MiniJinja templates without input and output, without undefined values, and with limited
//! work and size. A file is secret if its template reads a value from a Secret.

mod context;
mod errors;
mod filters;
mod meter;

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};

use minijinja::{
    AutoEscape, Environment, Error, Output, State, UndefinedBehavior, Value, escape_formatter,
    machinery::{CodeGenerator, Token, eval, make_string_output, parse, tokenize},
    syntax::SyntaxConfig,
};
use quorate_crds::head::MAX_BYTES;

use crate::{
    Position,
    limits::{MAX_TEMPLATE_CHAIN, TEMPLATE_DEPTH, TEMPLATE_FUEL},
    problem::Problem,
    tree::Tree,
};
use context::Context;

/// Stands in the output for binary data, since MiniJinja writes only text.
const BINARY: &str = "\0";

/// Renders the templates of one config, which share a context.
#[derive(Default)]
pub struct Templates {
    context: Option<Context>,
}

impl Templates {
    /// Returns the text, and whether the template read a value from a Secret.
    pub fn render(&mut self, template: &str, tree: &Tree) -> Result<(Vec<u8>, bool), Problem> {
        check_tokens(template)?;
        let context = self.context.get_or_insert_with(|| Context::new(tree));
        let result = evaluate(template, context.begin());
        let secret = context.secret_read();
        let text = result.map_err(|error| {
            errors::with_key_hint(errors::failed(&error, template, secret), template, tree)
        })?;
        if text.len() > MAX_BYTES {
            let reason = format!("the template writes more than {MAX_BYTES} bytes");
            return Err(errors::whole(reason));
        }
        Ok((text, secret))
    }
}

/// The paths of the values that a template names. One that does not compile has none.
pub fn reads(template: &str) -> Vec<Vec<String>> {
    let environment = environment();
    let compiled = check_tokens(template)
        .ok()
        .and_then(|()| environment.template_from_str(template).ok());
    let Some(compiled) = compiled else {
        return Vec::new();
    };
    let names = BTreeSet::from_iter(compiled.undeclared_variables(true));
    let is_function = |name: &String| environment.globals().any(|(global, _)| global == name);
    let mut paths: Vec<Vec<String>> = (names.iter().filter(|name| !is_function(name)))
        .map(|name| name.split('.').map(str::to_owned).collect())
        .collect();
    // `self` is the whole value.
    let mut tokens = tokenize(template, false, syntax()).map_while(Result::ok);
    if tokens.any(|(token, _)| matches!(token, Token::Ident("self"))) {
        paths.retain(|path| path[0] != "self");
        paths.push(Vec::new());
    }
    paths
}

/// Whether a template has failed where it names the value at a path.
pub fn fails_at(template: &str, problem: &Problem, path: &[String]) -> bool {
    let name = path.join(".");
    problem.position.is_some_and(|failed| {
        template.match_indices(&name).any(|(offset, _)| {
            let start = Position::of(template, offset);
            let columns = start.column..start.column + name.chars().count();
            start.line == failed.line && columns.contains(&failed.column)
        })
    })
}

fn evaluate(template: &str, context: Value) -> Result<Vec<u8>, Error> {
    let mut environment = environment();
    environment.add_global("self", context.clone());
    let binary = Arc::new(OnceLock::new());
    let written = Arc::clone(&binary);
    environment.set_formatter(move |output, state, value| match value.as_bytes() {
        Some(bytes) if value.as_str().is_none() => {
            written.set(bytes.to_vec()).map_err(|_| errors::binary())?;
            Ok(output.write_str(BINARY)?)
        }
        _ => write(output, state, value),
    });
    let mut generator = CodeGenerator::new("template", template);
    generator.compile_stmt(&meter::metered(&parse(template, "template", syntax())?));
    let (instructions, blocks) = generator.finish();
    let mut text = String::new();
    eval(
        &environment,
        &instructions,
        context,
        &blocks,
        &mut make_string_output(&mut text),
        AutoEscape::None,
    )?;
    match binary.get() {
        None => Ok(text.into_bytes()),
        Some(bytes) if text.trim() == BINARY => Ok(bytes.clone()),
        Some(_) => Err(errors::binary()),
    }
}

fn environment() -> Environment<'static> {
    let mut environment = Environment::new();
    // `debug` prints the whole context behind the back of [`context::Tracked`].
    environment.remove_global("debug");
    // With debug information, errors name the undefined value. They also hold values, so their
    // Debug output must not be shown.
    environment.set_debug(true);
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_syntax(syntax());
    environment.set_fuel(Some(TEMPLATE_FUEL));
    environment.set_recursion_limit(TEMPLATE_DEPTH);
    filters::add_to(&mut environment);
    environment
}

/// Writes the value of `{{ … }}`. MiniJinja would write Python's `True` and `None`.
fn write(output: &mut Output<'_>, state: &mut State<'_, '_>, value: &Value) -> Result<(), Error> {
    meter::charge(state, value)?;
    if matches!(state.auto_escape(), AutoEscape::None) {
        Ok(output.write_str(&filters::text(value)?)?)
    } else {
        escape_formatter(output, state, value)
    }
}

fn syntax() -> SyntaxConfig {
    SyntaxConfig::builder()
        .keep_trailing_newline(true)
        .build()
        .unwrap_or_default()
}

/// Rejects what the compiler does not. It recurses into long chains such as `1+1+1…`, and a stack
/// overflow would end the process. To a shell, `${#` is a length: as a comment, it could silently
/// remove everything up to the next `#}`.
fn check_tokens(template: &str) -> Result<(), Problem> {
    let (mut in_tag, mut branches) = (0, 0);
    // The compiler reports what the lexer rejects.
    for (token, span) in tokenize(template, false, syntax()).map_while(Result::ok) {
        match token {
            Token::VariableStart | Token::BlockStart => in_tag = 0,
            Token::Ident("elif") => branches += 1,
            Token::TemplateData(text) => {
                let end = span.end_offset as usize;
                let rest = template.get(end..).unwrap_or_default();
                if text.ends_with('$') && rest.starts_with("{#") {
                    return Err(errors::comment(template, end - 1));
                }
            }
            _ => in_tag += 1,
        }
        if in_tag > MAX_TEMPLATE_CHAIN || branches > MAX_TEMPLATE_CHAIN {
            return Err(errors::whole(format!(
                "a tag has more than {MAX_TEMPLATE_CHAIN} parts, or an if has that many branches"
            )));
        }
    }
    Ok(())
}
