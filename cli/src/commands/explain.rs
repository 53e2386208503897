//! `explain`: where each value of a config was written, and which values it overrides; and which
//! object each file of `spec.filesFrom` is copied from.

use serde_json::Value;

use super::search;
use crate::{
    account::layout::cut,
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    format::{Cell, Style, Tone, printable, table},
    observed, options, pointer,
    printer::{Printer, note},
    values::{
        self,
        explanation::{ExplainedKey, Explanation, explain},
        reader::read_head,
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
    let prefix = pointer::tokens(key).map_err(|error| CliError::new(error.to_string()))?;
    let all = fetch(cluster, name, &pointer::of(&prefix)).await?;
    let is_empty = all.keys.is_empty() && all.files.is_empty() && all.copied_values.is_empty();
    let title = format!("DistributedConfig {}/{}", all.namespace, all.name);
    if is_empty && all.unknown.is_empty() {
        return Err(CliError::not_found(format!(
            "{title} has no value at {key}"
        )));
    }
    if is_empty && !prefix.is_empty() {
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

/// Explains the values below a JSON pointer.
pub(super) async fn fetch(cluster: &Cluster, name: &str, prefix: &str) -> Result<Explanation> {
    let config = cluster.config(name).await?;
    let published = read_head(cluster, &config).await;
    let traced = Box::pin(values::trace(cluster, &config)).await?;
    let head = match &published {
        Ok(published) => published.head(),
        Err(damaged) => {
            let mut written = explain(&traced, None, prefix, false)?;
            written.published = false;
            written.note = Some(format!(
                "these are the current layers, not what pods read: {damaged}"
            ));
            return Ok(written);
        }
    };
    // After the sources, so that it is false if one has changed before it was read.
    let is_confirmed = match head {
        Some(head) if config.spec.workload.is_none() && traced.unknown().is_empty() => {
            observed::gives(cluster, &config, head).await?
        }
        _ => false,
    };
    explain(&traced, head, prefix, is_confirmed)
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
            value_text(style, &of.value).into(),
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
    for (head, rows) in tables.iter().filter(|(_, rows)| !rows.is_empty()) {
        text += &format!("\n{}", table(style, head, rows));
    }
    text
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
    let layer = Cell::toned(key.layer.as_deref().unwrap_or_default(), Tone::Good);
    let mut row = vec![(&key.key).into(), value, layer];
    row.extend(has_origin.then(|| key.origin.as_deref().unwrap_or_default().into()));
    row.push(Cell::toned(
        overridden.collect::<Vec<_>>().join(", "),
        Tone::Faint,
    ));
    row
}
