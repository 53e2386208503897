//! Bounds the work of templates. MiniJinja charges fuel for each instruction, but operators and
//! filters visit their operands without. So after forty times `{% set a = [a, a] %}`, the few
//! instructions of `a ~ ''` would run for days, and printing a namespace that contains itself would
//! end the process by a stack overflow.
//!
//! This module therefore rewrites the parsed template, as [`crate::rules`] does with rules. Each
//! operand that may be visited as a whole is wrapped in the filter [`CHARGE`], which takes fuel for
//! every value in it and limits its nesting. Nothing can be visited that was not paid for.

use minijinja::{
    Error, State, Value,
    machinery::ast::{self, BinOpKind, CallArg, Expr, Spanned, Stmt, UnaryOpKind},
    value::ObjectRepr,
};

use super::{context::Tracked, errors::refused};
use crate::limits::{MAX_DEPTH, TEMPLATE_DEPTH};

/// The filter that charges. Its name is not an identifier, so that no template can call it.
pub const CHARGE: &str = "@charge";
/// The filter that charges for an operand of `~`, and converts it to text.
pub const TEXT: &str = "@text";

/// The bytes that one unit of fuel pays for, as in MiniJinja.
const BYTES_PER_FUEL: usize = 64;
/// The cost of a value without its text, in bytes.
const VALUE_COST: usize = 32;

/// Takes fuel for a value and all values in it.
pub fn charge(state: &State<'_, '_>, value: &Value) -> Result<Value, Error> {
    let mut meter = Meter { state, unpaid: 0 };
    meter.take(value, MAX_DEPTH + TEMPLATE_DEPTH)?;
    Ok(value.clone())
}

struct Meter<'s, 't, 'e> {
    state: &'s State<'t, 'e>,
    /// Bytes that are less than a unit of fuel.
    unpaid: usize,
}

impl Meter<'_, '_, '_> {
    fn take(&mut self, value: &Value, depth: usize) -> Result<(), Error> {
        // Filters and operators would replace what is not UTF-8.
        if value.kind() == minijinja::value::ValueKind::Bytes {
            return Err(super::errors::binary());
        }
        self.unpaid += VALUE_COST + value.as_str().map_or(0, str::len);
        let fuel = self.unpaid / BYTES_PER_FUEL;
        self.unpaid %= BYTES_PER_FUEL;
        self.state.consume_fuel(fuel as u64)?;
        let Some(object) = value.as_object() else {
            return Ok(());
        };
        let depth = depth
            .checked_sub(1)
            .ok_or_else(|| refused("the value is nested too deeply"))?;
        if let Some(tracked) = object.downcast_ref::<Tracked>() {
            return tracked.unrecorded().try_for_each(|v| self.take(v, depth));
        }
        // Only a namespace can be changed, and so contain itself.
        if object.type_name().ends_with("::Namespace") {
            return Err(refused("a namespace is no value, only its attributes are"));
        }
        if object.repr() == ObjectRepr::Map {
            let mut members = object.try_iter_pairs().into_iter().flatten();
            return members.try_for_each(|(key, member)| {
                self.take(&key, depth)?;
                self.take(&member, depth)
            });
        }
        let mut items = object.try_iter().into_iter().flatten();
        items.try_for_each(|item| self.take(&item, depth))
    }
}

/// Makes a node of the same kind and place with these fields. They are made in a function of their
/// own, so that long chains of expressions need little of the stack.
macro_rules! rebuilt {
    ($type:ident::$kind:ident, $node:ident, $($field:ident: $value:expr),*) => {
        $type::$kind(at($node, || ast::$kind { $($field: $value),* }))
    };
}

fn at<T, U>(old: &Spanned<T>, new: impl FnOnce() -> U) -> Spanned<U> {
    Spanned::new(new(), old.span())
}

/// Returns a statement with all charges.
pub fn metered<'s>(stmt: &Stmt<'s>) -> Stmt<'s> {
    let block = |stmts: &[Stmt<'s>]| stmts.iter().map(metered).collect::<Vec<_>>();
    match stmt {
        Stmt::Template(node) => rebuilt!(Stmt::Template, node, children: block(&node.children)),
        Stmt::EmitRaw(node) => rebuilt!(Stmt::EmitRaw, node, raw: node.raw),
        // The formatter charges for what it writes.
        Stmt::EmitExpr(node) => rebuilt!(Stmt::EmitExpr, node, expr: expression(&node.expr)),
        Stmt::ForLoop(node) => rebuilt!(
            Stmt::ForLoop, node, target: target(&node.target), iter: expression(&node.iter),
            filter_expr: node.filter_expr.as_ref().map(expression), recursive: node.recursive,
            body: block(&node.body), else_body: block(&node.else_body)
        ),
        Stmt::IfCond(node) => rebuilt!(
            Stmt::IfCond, node, expr: expression(&node.expr),
            true_body: block(&node.true_body), false_body: block(&node.false_body)
        ),
        Stmt::WithBlock(node) => {
            let assignments = node.assignments.iter();
            let assignments = assignments.map(|(name, value)| (target(name), expression(value)));
            rebuilt!(
                Stmt::WithBlock, node, assignments: assignments.collect(), body: block(&node.body)
            )
        }
        // Charging also prevents that a namespace is put into itself.
        Stmt::Set(node) if matches!(node.target, Expr::GetAttr(_)) => {
            rebuilt!(Stmt::Set, node, target: target(&node.target), expr: operand(&node.expr))
        }
        Stmt::Set(node) => {
            rebuilt!(Stmt::Set, node, target: target(&node.target), expr: expression(&node.expr))
        }
        Stmt::SetBlock(node) => rebuilt!(
            Stmt::SetBlock, node, target: target(&node.target),
            filter: node.filter.as_ref().map(expression), body: block(&node.body)
        ),
        Stmt::AutoEscape(node) => rebuilt!(
            Stmt::AutoEscape, node, enabled: expression(&node.enabled), body: block(&node.body)
        ),
        Stmt::FilterBlock(node) => rebuilt!(
            Stmt::FilterBlock, node, filter: expression(&node.filter),
            filter_span: node.filter_span, body: block(&node.body)
        ),
        Stmt::Do(node) => rebuilt!(Stmt::Do, node, call: call(&node.call)),
    }
}

/// Returns what a statement assigns to. Its lists name variables, and are no values.
fn target<'s>(expr: &Expr<'s>) -> Expr<'s> {
    match expr {
        Expr::List(node) => {
            rebuilt!(Expr::List, node, items: node.items.iter().map(target).collect())
        }
        expr => expression(expr),
    }
}

fn expression<'s>(expr: &Expr<'s>) -> Expr<'s> {
    let optional = |expr: &Option<Expr<'s>>| expr.as_ref().map(expression);
    match expr {
        Expr::Var(node) => rebuilt!(Expr::Var, node, id: node.id),
        Expr::Const(node) => rebuilt!(Expr::Const, node, value: node.value.clone()),
        Expr::Slice(node) => rebuilt!(
            Expr::Slice, node, expr: operand(&node.expr), start: optional(&node.start),
            stop: optional(&node.stop), step: optional(&node.step)
        ),
        Expr::UnaryOp(node) => rebuilt!(
            Expr::UnaryOp, node, op: match node.op {
                UnaryOpKind::Not => UnaryOpKind::Not,
                UnaryOpKind::Neg => UnaryOpKind::Neg,
            }, expr: expression(&node.expr)
        ),
        Expr::BinOp(node) => {
            let side = |side: &Expr<'s>| match node.op {
                BinOpKind::Concat => joined(side),
                // These look at one value only, or are lazy.
                BinOpKind::ScAnd
                | BinOpKind::ScOr
                | BinOpKind::Add
                | BinOpKind::Sub
                | BinOpKind::Mul
                | BinOpKind::Div
                | BinOpKind::FloorDiv
                | BinOpKind::Rem
                | BinOpKind::Pow => expression(side),
                _ => operand(side),
            };
            rebuilt!(Expr::BinOp, node, op: node.op, left: side(&node.left), right: side(&node.right))
        }
        Expr::Compare(node) => {
            let ops = node.ops.iter().map(|other| ast::CompareOp {
                op: other.op,
                expr: operand(&other.expr),
            });
            rebuilt!(Expr::Compare, node, expr: operand(&node.expr), ops: ops.collect())
        }
        Expr::IfExpr(node) => rebuilt!(
            Expr::IfExpr, node, test_expr: expression(&node.test_expr),
            true_expr: expression(&node.true_expr), false_expr: optional(&node.false_expr)
        ),
        Expr::Filter(node) => rebuilt!(
            Expr::Filter, node, name: node.name, expr: node.expr.as_ref().map(operand),
            args: arguments(&node.args)
        ),
        Expr::Test(node) => rebuilt!(
            Expr::Test, node, name: node.name, expr: operand(&node.expr),
            args: arguments(&node.args)
        ),
        Expr::GetAttr(node) => {
            rebuilt!(Expr::GetAttr, node, expr: expression(&node.expr), name: node.name)
        }
        Expr::GetItem(node) => rebuilt!(
            Expr::GetItem, node, expr: expression(&node.expr),
            subscript_expr: operand(&node.subscript_expr)
        ),
        Expr::Call(node) => Expr::Call(call(node)),
        // Each is charged for where it is made, so that no value is nested too deeply, and the
        // compiler does not evaluate `([0] * 99999) ~ ''` itself.
        Expr::List(node) => {
            let items = node.items.iter().map(expression).collect();
            filtered(CHARGE, rebuilt!(Expr::List, node, items: items))
        }
        Expr::Tuple(node) => {
            let items = node.items.iter().map(expression).collect();
            filtered(CHARGE, rebuilt!(Expr::Tuple, node, items: items))
        }
        Expr::Map(node) => {
            let keys = node.keys.iter().map(operand).collect();
            let values = node.values.iter().map(expression).collect();
            filtered(
                CHARGE,
                rebuilt!(Expr::Map, node, keys: keys, values: values),
            )
        }
    }
}

/// Returns an expression whose value is visited as a whole.
fn operand<'s>(expr: &Expr<'s>) -> Expr<'s> {
    match expr {
        Expr::Const(_) | Expr::List(_) | Expr::Tuple(_) | Expr::Map(_) => expression(expr),
        expr => filtered(CHARGE, expression(expr)),
    }
}

/// Returns an operand of `~`.
fn joined<'s>(expr: &Expr<'s>) -> Expr<'s> {
    match expr {
        Expr::BinOp(node) if matches!(node.op, BinOpKind::Concat) => expression(expr),
        Expr::Const(node) if node.value.as_str().is_some() => expression(expr),
        expr => filtered(TEXT, expression(expr)),
    }
}

fn filtered<'s>(filter: &'static str, expr: Expr<'s>) -> Expr<'s> {
    let span = expr.span();
    let filter = ast::Filter {
        name: filter,
        expr: Some(expr),
        args: Vec::new(),
    };
    Expr::Filter(Spanned::new(filter, span))
}

fn call<'s>(node: &Spanned<ast::Call<'s>>) -> Spanned<ast::Call<'s>> {
    let call = ast::Call {
        expr: expression(&node.expr),
        args: arguments(&node.args),
    };
    Spanned::new(call, node.span())
}

fn arguments<'s>(arguments: &[CallArg<'s>]) -> Vec<CallArg<'s>> {
    let argument = |argument: &CallArg<'s>| match argument {
        CallArg::Pos(value) => CallArg::Pos(operand(value)),
        CallArg::Kwarg(name, value) => CallArg::Kwarg(name, operand(value)),
        CallArg::PosSplat(value) => CallArg::PosSplat(operand(value)),
        CallArg::KwargSplat(value) => CallArg::KwargSplat(operand(value)),
    };
    arguments.iter().map(argument).collect()
}
