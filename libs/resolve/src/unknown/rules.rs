//! Decides whether an unknown layer could make a CEL rule true.

use cel::{
    Context,
    common::ast::{EntryExpr, Expr, IdedExpr, LiteralValue, operators},
    objects::Value as Cel,
};

use super::Gap;
use crate::{Merged, rules::compile};

/// An unknown layer that could make a rule true. There is none if one of the conditions that `&&`
/// joins fails on known values alone.
pub fn cure<'m>(rule: &str, context: &Context<'_, '_>, merged: &'m Merged) -> Option<&'m Gap> {
    merged.gaps().first()?;
    let parsed = compile(rule).ok()?;
    let mut cure = None;
    for condition in conditions(&parsed) {
        if !matches!(Cel::resolve(condition, context), Ok(Cel::Bool(true))) {
            let mut paths = reads(condition).into_iter();
            cure = Some(paths.find_map(|path| merged.gap_at(&path))?);
        }
    }
    cure
}

fn conditions(rule: &IdedExpr) -> Vec<&IdedExpr> {
    match &rule.expr {
        Expr::Call(call) if call.func_name == operators::LOGICAL_AND => {
            call.args.iter().flat_map(conditions).collect()
        }
        _ => vec![rule],
    }
}

/// The paths of the values that an expression reads.
fn reads(expr: &IdedExpr) -> Vec<Vec<String>> {
    if let Some(path) = path_of(expr) {
        return vec![path];
    }
    let parts: Vec<&IdedExpr> = match &expr.expr {
        Expr::Select(select) => vec![&select.operand],
        Expr::Call(call) => call.args.iter().chain(call.target.as_deref()).collect(),
        Expr::List(list) => list.elements.iter().collect(),
        Expr::Map(map) => (map.entries.iter())
            .flat_map(|entry| match &entry.expr {
                EntryExpr::MapEntry(entry) => vec![&entry.key, &entry.value],
                EntryExpr::StructField(field) => vec![&field.value],
            })
            .collect(),
        Expr::Comprehension(all) => vec![&all.iter_range, &all.loop_step],
        Expr::Ident(_) | Expr::Literal(_) | Expr::Struct(_) | Expr::Unspecified => Vec::new(),
    };
    parts.into_iter().flat_map(reads).collect()
}

/// The path of an expression such as `self.pool['max-size']`.
fn path_of(expr: &IdedExpr) -> Option<Vec<String>> {
    let (parent, key) = match &expr.expr {
        Expr::Ident(name) if name == "self" => return Some(Vec::new()),
        Expr::Select(select) => (&*select.operand, select.field.clone()),
        Expr::Call(call) if call.func_name == operators::INDEX => {
            let [parent, index] = call.args.as_slice() else {
                return None;
            };
            let Expr::Literal(LiteralValue::String(key)) = &index.expr else {
                return None;
            };
            (parent, key.inner().to_owned())
        }
        _ => return None,
    };
    let mut path = path_of(parent)?;
    path.push(key);
    Some(path)
}
