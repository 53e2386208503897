//! `diff --to-namespace` and `--to-context`: the keys whose values differ between two environments.

use serde_json::Value;

use super::{
    explain::MAX_VALUE_CHARS,
    search::{print_notes, value_cell},
};
use crate::{
    account::layout::cut_pair,
    cluster::Cluster,
    difference::files_text,
    exit::{Exit, Result},
    format::{Cell, Style, Tone, printable, table},
    options::{DiffArgs, OtherEnvironment, Target},
    printer::Printer,
    values::{
        catalog::Row,
        compare::{self, Comparison, Difference, Environment, Pair, Place},
    },
};

/// Runs the command.
///
/// # Errors
/// Fails when a context or a config does not exist, or the user may not read the configs.
pub async fn run(
    cluster: &Cluster,
    printer: Printer,
    target: &Target,
    options: &DiffArgs,
) -> Result {
    let to_context = options.other.to_context.as_deref();
    let from = Environment {
        cluster,
        context: to_context.and(target.context.as_deref()),
        name: options.name.as_deref(),
    };
    let to = Environment {
        cluster: &connect(cluster, target, &options.other)?,
        context: to_context,
        name: options.to_name.as_deref().or(from.name),
    };
    let comparison = compare::run(&from, &to).await?;
    print_notes(printer.style, &comparison.notes);
    printer.print(&comparison, |style| text(style, &comparison))?;
    let is_certain = |pair: &Pair| {
        pair.keys.is_empty() || !pair.files.is_empty() || pair.keys.iter().any(|key| !key.unknown)
    };
    Ok(if comparison.same || !options.exit_code {
        Exit::Ok
    } else if comparison.complete || comparison.configs.iter().any(is_certain) {
        Exit::Different
    } else {
        Exit::InProgress
    })
}

/// Connects to the second environment. Without `--to-namespace`, its namespace is that of `-n`, or
/// else that of its context.
pub(super) fn connect(
    cluster: &Cluster,
    target: &Target,
    other: &OtherEnvironment,
) -> Result<Cluster> {
    let namespace = other.to_namespace.as_ref();
    if other.to_context.is_none() {
        return Ok(cluster.within(namespace.unwrap_or(&cluster.namespace)));
    }
    Cluster::connect(&Target {
        context: other.to_context.clone(),
        namespace: namespace.or(target.namespace.as_ref()).cloned(),
        cluster: None,
        user: None,
        ..target.clone()
    })
}

fn label(place: &Place) -> String {
    printable(&match &place.context {
        Some(context) => format!("{context}:{}", place.namespace),
        None => place.namespace.clone(),
    })
}

pub(crate) fn text(style: Style, comparison: &Comparison) -> String {
    if comparison.same {
        return "the values are the same; those from Secrets are not compared\n".to_owned();
    }
    if comparison.configs.is_empty() {
        return "no known value differs, but the comparison is incomplete\n".to_owned();
    }
    let (from, to) = (label(&comparison.from), label(&comparison.to));
    let pairs = comparison
        .configs
        .iter()
        .map(|pair| match (&pair.from, &pair.to) {
            (Some(old), Some(new)) => {
                let (old, new) = (format!("{from}/{old}"), format!("{to}/{new}"));
                let rows = pair
                    .keys
                    .iter()
                    .flat_map(|key| key_rows(style, key, [&old, &new]));
                let rows: Vec<_> = rows.collect();
                let keys = if rows.is_empty() {
                    printable(&format!("{old} (a) and {new} (b):")) + "\n"
                } else {
                    table(style, &["KEY", "CONFIG", "VALUE", "ORIGIN"], &rows)
                };
                keys + &files_text(style, &pair.files)
            }
            (Some(name), None) => format!("{name} exists only in {from}\n"),
            (None, name) => format!(
                "{} exists only in {to}\n",
                name.as_deref().unwrap_or_default()
            ),
        });
    pairs.collect::<Vec<_>>().join("\n")
}

/// A line for each side. Long values are cut around their first difference.
fn key_rows(style: Style, difference: &Difference, configs: [&str; 2]) -> [Vec<Cell>; 2] {
    let sides = [&difference.from, &difference.to].map(Option::as_ref);
    let whole = sides.map(|row| row.map(|row| &row.value).map_or_default(Value::to_string));
    let [old, new] = if style.wide {
        whole
    } else {
        cut_pair([&whole[0], &whole[1]], MAX_VALUE_CHARS)
    };
    let absent = if difference.unknown {
        "(unknown or secret)"
    } else {
        "(not set)"
    };
    let line = |key: &str, config: &str, row: Option<&Row>, text: String| {
        let value = row.map_or(Cell::toned(absent, Tone::Faint), |row| {
            value_cell(row, text)
        });
        let origin = row.map_or_default(|row| row.origin.as_str());
        vec![key.into(), config.into(), value, origin.into()]
    };
    [
        line(&difference.key, configs[0], sides[0], old),
        line("", configs[1], sides[1], new),
    ]
}
