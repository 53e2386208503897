//! CEL rules about the merged value, which is `self`. Rules may use CEL's standard library, as far
//! as the `cel` crate has it.

use std::{
    collections::HashMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use cel::{
    Context, ExecutionError,
    common::ast::{EntryExpr, Expr, IdedExpr},
    objects::Value as Cel,
    parser::Parser,
};
use quorate_crds::ValidationRule;
use serde_json::Value;

use crate::{
    Merged, Observer,
    limits::{MAX_RULE_DEPTH, MAX_RULE_LENGTH},
    problem::{Location, Problem, ProblemKind},
    unknown,
};

/// Returns a problem for every rule that is false or invalid. `value` is that of `merged`.
pub fn check(
    rules: &[ValidationRule],
    value: &Value,
    merged: &Merged,
    observer: Observer<'_>,
) -> Vec<Problem> {
    if rules.is_empty() {
        return Vec::new();
    }
    observer(Location::Rule(0));
    let secret = merged.tree.secret();
    let mut context = Context::default();
    context.add_variable_from_value("self", cel_value(value));
    let problem = |index: usize, rule: &ValidationRule| {
        observer(Location::Rule(index));
        let (kind, reason) = violation(&rule.rule, rule.message.as_ref(), &context, secret)?;
        // The pointer of the whole value.
        let problem = Problem::new(kind, format!("rule {}: {reason}", index + 1));
        let cure = || unknown::rules::cure(&rule.rule, &context, merged);
        let cure = catch_unwind(AssertUnwindSafe(cure)).unwrap_or_default();
        let problem = unknown::excused(problem, cure);
        Some(problem.within(Location::Rule(index)).pointer(""))
    };
    rules
        .iter()
        .enumerate()
        .filter_map(|(index, rule)| problem(index, rule))
        .collect()
}

/// Returns why a rule is not true.
pub fn violation(
    rule: &str,
    message: Option<&String>,
    context: &Context<'_, '_>,
    secret: bool,
) -> Option<(ProblemKind, String)> {
    let reason = match catch_unwind(AssertUnwindSafe(|| evaluate(rule, context))) {
        Ok(Ok(())) => return None,
        Ok(Err(RuleError::False)) => {
            let message = message
                .cloned()
                .unwrap_or_else(|| format!("{rule} is not true"));
            return Some((ProblemKind::ValidationFailed, message));
        }
        Ok(Err(RuleError::Invalid(reason))) => reason,
        Ok(Err(RuleError::Failed(error))) => failure(&error, secret),
        Err(_) => "the evaluator fails on it; rewrite it".to_owned(),
    };
    Some((ProblemKind::RuleInvalid, reason))
}

enum RuleError {
    False,
    Invalid(String),
    Failed(ExecutionError),
}

/// Parses a rule.
pub fn compile(rule: &str) -> Result<IdedExpr, String> {
    if rule.chars().count() > MAX_RULE_LENGTH {
        return Err(format!("it has more than {MAX_RULE_LENGTH} characters"));
    }
    let parsed = Parser::new()
        .max_recursion_depth(MAX_RULE_DEPTH)
        .parse(rule)
        .map_err(|errors| {
            let messages: Vec<_> = errors
                .errors
                .iter()
                .take(3)
                .map(|error| error.msg.clone())
                .collect();
            format!("it does not compile: {}", messages.join("; "))
        })?;
    if !fits(&parsed, MAX_RULE_DEPTH) {
        return Err(format!("it is nested deeper than {MAX_RULE_DEPTH} levels"));
    }
    Ok(parsed)
}

fn evaluate(rule: &str, context: &Context<'_, '_>) -> Result<(), RuleError> {
    let parsed = compile(rule).map_err(RuleError::Invalid)?;
    match Cel::resolve(&parsed, context) {
        Ok(Cel::Bool(true)) => Ok(()),
        Ok(Cel::Bool(false)) => Err(RuleError::False),
        Ok(other) => Err(RuleError::Invalid(format!(
            "it returns a {}, not true or false",
            other.type_of()
        ))),
        Err(error) => Err(RuleError::Failed(error)),
    }
}

/// Describes why an evaluation stopped. The evaluator's own texts dump the operands, which may come
/// from a Secret, so only their types are named.
fn failure(error: &ExecutionError, secret: bool) -> String {
    use ExecutionError as Error;
    let convert = "convert one of them, as by int() or string()";
    match error {
        Error::ValuesNotComparable(left, right) => format!(
            "it compares the types {} and {}; {convert}",
            left.type_of(),
            right.type_of()
        ),
        Error::UnsupportedBinaryOperator(operator, left, right) => format!(
            "the operator {operator} does not take the types {} and {}; {convert}",
            left.type_of(),
            right.type_of()
        ),
        Error::UnsupportedTargetType { target } | Error::NotSupportedAsMethod { target, .. } => {
            format!("a function does not take the type {}", target.type_of())
        }
        Error::UnsupportedKeyType(key) | Error::UnsupportedIndex(key, _) => {
            format!("the type {} is no key or index there", key.type_of())
        }
        Error::DivisionByZero(_) | Error::RemainderByZero(_) => "it divides by zero".to_owned(),
        Error::Overflow(operator, ..) => format!("the result of {operator} is out of range"),
        Error::IndexOutOfBounds(_) => {
            "an index is beyond the end of its list; check size() first".to_owned()
        }
        Error::DuplicateKey(_) => "it builds a map that has a key twice".to_owned(),
        Error::NoSuchOverload(_) | Error::UndeclaredReference(_) => error.to_string(),
        Error::NoSuchKey(_) if secret => "no such key".to_owned(),
        _ if secret => {
            "it cannot be evaluated; details are withheld because the value holds a Secret's"
                .to_owned()
        }
        _ => error.to_string(),
    }
}

/// Whether an expression has at most so many levels. The parser does not count those of chains such
/// as `1+1+1`, into which the evaluator recurses.
fn fits(expr: &IdedExpr, depth: u16) -> bool {
    let Some(depth) = depth.checked_sub(1) else {
        return false;
    };
    let fits = |part: &IdedExpr| fits(part, depth);
    match &expr.expr {
        Expr::Select(select) => fits(&select.operand),
        Expr::Call(call) => call.args.iter().chain(call.target.as_deref()).all(fits),
        Expr::List(list) => list.elements.iter().all(fits),
        Expr::Map(map) => map.entries.iter().all(|entry| match &entry.expr {
            EntryExpr::MapEntry(entry) => fits(&entry.key) && fits(&entry.value),
            EntryExpr::StructField(field) => fits(&field.value),
        }),
        Expr::Comprehension(all) => fits(&all.iter_range) && fits(&all.loop_step),
        Expr::Ident(_) | Expr::Literal(_) | Expr::Struct(_) | Expr::Unspecified => true,
    }
}

/// Converts a value for CEL. Integers are `int` if they fit.
pub fn cel_value(value: &Value) -> Cel {
    match value {
        Value::Null => Cel::Null,
        Value::Bool(bool) => Cel::Bool(*bool),
        Value::Number(number) => number
            .as_i64()
            .map(Cel::Int)
            .or_else(|| number.as_u64().map(Cel::UInt))
            .or_else(|| number.as_f64().map(Cel::Float))
            .unwrap_or(Cel::Null),
        Value::String(text) => Cel::String(Arc::new(text.clone())),
        Value::Array(items) => Cel::List(Arc::new(items.iter().map(cel_value).collect())),
        Value::Object(map) => {
            let members: HashMap<String, Cel> = map
                .iter()
                .map(|(key, member)| (key.clone(), cel_value(member)))
                .collect();
            Cel::from(members)
        }
    }
}
