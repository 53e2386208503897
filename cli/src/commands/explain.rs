//! `explain`: where each value of a config was written, and which values it overrides; and which
//! object each file of `spec.filesFrom` is copied from.

use serde_json::Value;

use super::search;
use crate::{
    account::layout::cut,
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    format::{Cell, Style, Tone, printable, table},
    options,
    printer::{Printer, note},
    values::{
        answer::Answer,
        explanation::{ExplainedKey, Explanation},
        stages::{Divergence, Known},
    },
};

/// The replacement for a value from a Secret.
const REDACTED: &str = "«redacted»";
/// The maximum number of characters of a value that a table shows without `-o wide`.
pub(super) const MAX_VALUE_CHARS: usize = 60;
/// Follows a value that an unknown source may override.
pub(super) const UNCONFIRMED: &str = " (?)";

/// Runs the command.
///
/// # Errors
/// Fails when the config or key does not exist, or when the layers do not merge and no revision can
/// be read.
pub async fn run(cluster: &Cluster, printer: Printer, options: &options::ExplainArgs) -> Result {
    let Some(name) = &options.name else {
        return search::run(cluster, printer, options).await;
    };
    let key = options.key.as_deref().unwrap_or("/");
    let all = Box::pin(Answer::read(cluster, name)).await?.of_key(key)?;
    let is_empty = all.keys.is_empty()
        && all.files.is_empty()
        && all.copied_values.is_empty()
        && all.differences.is_empty();
    let title = format!("DistributedConfig {}/{}", all.namespace, all.name);
    if is_empty && all.unknown.is_empty() {
        return Err(CliError::not_found(format!(
            "{title} has no value at {key}"
        )));
    }
    if is_empty && !["", "/"].contains(&key) {
        let sources: Vec<_> = all.unknown.iter().map(|part| &*part.source).collect();
        return Err(CliError::new(format!(
            "the value of {title} at {key} is unknown: it may be in {}, which you may not read",
            sources.join(" or ")
        )));
    }
    if let Some(text) = &all.note {
        note(&printable(text));
    }
    printer.print(&all, |style| text(style, &all))?;
    Ok(Exit::Ok)
}

/// A value as a table shows it.
pub(super) fn value_text(style: Style, value: &Value) -> String {
    let text = value.to_string();
    if style.wide {
        text
    } else {
        cut(&text, MAX_VALUE_CHARS)
    }
}

pub(crate) fn text(style: Style, explanation: &Explanation) -> String {
    let Explanation {
        namespace, name, ..
    } = explanation;
    let revision = explanation
        .revision
        .map(|number| format!(", revision {number}"));
    let files = explanation.files.iter();
    let files = files.map(|(path, source)| vec![path.into(), source.into()]);
    let copied = explanation.copied_values.iter().map(|of| {
        vec![
            (&of.key).into(),
            (value_text(style, &of.value) + if of.unconfirmed { UNCONFIRMED } else { "" }).into(),
            (&of.origin).into(),
        ]
    });
    let layers = explanation.layers.iter();
    let layers = layers.map(|layer| vec![(&layer.name).into(), (&layer.source).into()]);
    let unknown = explanation.unknown.iter().map(|part| {
        let effect = match &part.at {
            Some(at) => {
                format!("may supply keys below {at}, and override those marked{UNCONFIRMED}")
            }
            None => "is copied into files".to_owned(),
        };
        vec![(&part.source).into(), effect.into()]
    });
    let has_origins = explanation.keys.iter().any(|key| key.inherited) || style.wide;
    let keys = explanation
        .keys
        .iter()
        .map(|key| key_row(style, key, has_origins));
    let of_keys: &[&str] = if has_origins {
        &["KEY", "VALUE", "LAYER", "ORIGIN", "OVERRIDES"]
    } else {
        &["KEY", "VALUE", "LAYER", "OVERRIDES"]
    };
    let tables: [(&[&str], Vec<Vec<Cell>>); 5] = [
        (&["KEY", "COPIED VALUE", "ORIGIN"], copied.collect()),
        (&["FILE", "COPIED FROM"], files.collect()),
        (of_keys, keys.collect()),
        (&["LAYER", "SOURCE (the last wins)"], layers.collect()),
        (
            &["UNKNOWN (you may not read it)", "EFFECT"],
            unknown.collect(),
        ),
    ];
    let mut text = format!("{namespace}/{name}{}\n", revision.unwrap_or_default());
    text += &differences_text(style, &explanation.differences);
    for (head, rows) in tables.iter().filter(|(_, rows)| !rows.is_empty()) {
        text += &format!("\n{}", table(style, head, rows));
    }
    text
}

/// Has a column for each stage of which a value is known.
fn differences_text(style: Style, differences: &[Divergence]) -> String {
    if differences.is_empty() {
        return String::new();
    }
    let has_trial = differences.iter().any(|of| of.on_trial.is_some());
    let cell = |known: &Option<Known>| match known.as_ref().map(|known| &known.value) {
        Some(Some(value)) => value_text(style, value).into(),
        Some(None) => Cell::toned("(not set)", Tone::Faint),
        None => Cell::toned("(unknown)", Tone::Faint),
    };
    let row = |of: &Divergence| {
        let mut row = vec![Cell::from(&of.key), cell(&of.published)];
        row.extend(has_trial.then(|| cell(&of.on_trial)));
        row.extend([
            cell(&of.written),
            of.origin.as_deref().unwrap_or_default().into(),
        ]);
        row
    };
    let mut head = vec!["KEY", "PUBLISHED", "ON TRIAL", "WRITTEN", "WRITTEN IN"];
    head.retain(|title| has_trial || *title != "ON TRIAL");
    let rows: Vec<_> = differences.iter().map(row).collect();
    format!("\n{}", table(style, &head, &rows))
}

fn key_row(style: Style, key: &ExplainedKey, has_origin: bool) -> Vec<Cell> {
    let value = match (&key.value, &key.unconfirmed_value) {
        _ if key.deleted => Cell::toned("(deleted)", Tone::Faint),
        _ if key.secret => Cell::toned(REDACTED, Tone::Faint),
        (Some(value), _) => value_text(style, value).into(),
        (None, Some(value)) => Cell::toned(value_text(style, value) + UNCONFIRMED, Tone::Busy),
        (None, None) => "".into(),
    };
    // The table of layers has the origins of a config's own layers.
    let overridden = key.overridden.iter().map(|setting| {
        let place = if setting.inherited {
            &setting.origin
        } else {
            &setting.layer
        };
        match &setting.value {
            Some(value) => format!("{place} ({})", value_text(style, value)),
            None => place.clone(),
        }
    });
    let layer = key.layer.as_deref().unwrap_or_default();
    let layer = if key.outdated {
        Cell::toned(format!("{layer} (changed since)"), Tone::Busy)
    } else {
        Cell::toned(layer, Tone::Good)
    };
    let mut row = vec![(&key.key).into(), value, layer];
    row.extend(has_origin.then(|| key.origin.as_deref().unwrap_or_default().into()));
    row.push(Cell::toned(
        overridden.collect::<Vec<_>>().join(", "),
        Tone::Faint,
    ));
    row
}
