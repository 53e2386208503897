//! `explain --search`: finds a key or a value in all configs.

use std::io::{self, IsTerminal, Write};

use super::explain::{UNCONFIRMED, value_text};
use crate::{
    cluster::Cluster,
    exit::{Exit, Result},
    format::{Cell, Style, Tone, count, printable, table},
    options::ExplainArgs,
    printer::{Printer, note},
    values::{
        catalog::Row,
        search::{self, Found, Query},
    },
};

/// The number of configs between two reports of the progress.
const PROGRESS_STEP: usize = 100;

/// The most notes that are printed without `-o wide`.
const MAX_NOTES: usize = 10;

pub async fn run(cluster: &Cluster, printer: Printer, options: &ExplainArgs) -> Result {
    let query = Query {
        text: options.search.as_deref().unwrap_or_default(),
        all_namespaces: options.all_namespaces,
        selector: options.selector.as_deref(),
    };
    let found = search::run(cluster, &query, &show_progress).await?;
    print_notes(printer.style, &found.notes);
    if found.matches.is_empty() {
        let configs = count(found.configs, "config", "configs");
        note(&format!(
            "no key or value matches in {configs}; Secrets are not searched"
        ));
    }
    printer.print(&found, |style| text(style, &found, options.all_namespaces))?;
    Ok(if found.matches.is_empty() {
        Exit::NotFound
    } else {
        Exit::Ok
    })
}

/// A terminal gets one line that changes, and a log gets at most ten lines.
fn show_progress(done: usize, total: usize) {
    if total < PROGRESS_STEP {
        return;
    }
    let line = format!("searched {done} of {total} configs");
    if !io::stderr().is_terminal() {
        if done.is_multiple_of(PROGRESS_STEP.max(total / 10)) {
            note(&line);
        }
    } else if done == total {
        note(&format!("\r{line}"));
    } else if done.is_multiple_of(10) {
        // A closed standard error must not fail the command.
        let _ = write!(io::stderr(), "\r{line}");
    }
}

pub(super) fn print_notes(style: Style, notes: &[String]) {
    let limit = if style.wide { notes.len() } else { MAX_NOTES };
    for text in notes.iter().take(limit) {
        note(&printable(text));
    }
    if notes.len() > limit {
        note(&format!(
            "and {} more; -o wide lists all",
            notes.len() - limit
        ));
    }
}

/// The text of a value, with what is uncertain about it.
pub(super) fn value_cell(row: &Row, mut text: String) -> Cell {
    if row.unconfirmed {
        text += UNCONFIRMED;
    }
    if !row.published {
        text += " (as written)";
    }
    if row.unconfirmed || !row.published {
        Cell::toned(text, Tone::Busy)
    } else {
        text.into()
    }
}

fn text(style: Style, found: &Found, has_namespaces: bool) -> String {
    if found.matches.is_empty() {
        return String::new();
    }
    let first = usize::from(!has_namespaces);
    let rows = found.matches.iter().map(|found| {
        let cells = [
            Cell::from(&found.namespace),
            found.workload.as_ref().unwrap_or(&found.name).into(),
            (&found.row.key).into(),
            value_cell(&found.row, value_text(style, &found.row.value)),
            (&found.row.origin).into(),
        ];
        cells[first..].to_vec()
    });
    let head = ["NAMESPACE", "NAME", "KEY", "VALUE", "ORIGIN"];
    table(style, &head[first..], &rows.collect::<Vec<_>>())
}
