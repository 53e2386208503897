//! Finds a text in the keys and values of configs.

use quorate_resolve::{Syntax, parse};
use serde::Serialize;
use serde_json::Value;

use super::{
    catalog::{self, Entry, Progress, Row},
    texts::FileText,
};
use crate::{cluster::Cluster, exit::Result};

/// The result of a search.
#[derive(Debug, Serialize)]
pub struct Found {
    /// The number of configs that were searched.
    pub configs: usize,
    /// Whether all their published values were seen, except those from Secrets.
    pub complete: bool,
    pub matches: Vec<Match>,
    /// What was left out, and which values the pods may lack.
    pub notes: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct Match {
    pub namespace: String,
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    #[serde(flatten)]
    pub row: Row,
}

/// What to search for, and where.
pub struct Query<'a> {
    pub text: &'a str,
    pub all_namespaces: bool,
    pub selector: Option<&'a str>,
}

pub async fn run(cluster: &Cluster, query: &Query<'_>, progress: Progress<'_>) -> Result<Found> {
    let (configs, left_out) = catalog::list(cluster, query.all_namespaces, query.selector).await?;
    let entries = Box::pin(catalog::entries(cluster, configs, progress)).await?;
    let mut found = search(entries, query.text);
    found.complete &= left_out.is_none();
    found.notes.splice(..0, left_out);
    Ok(found)
}

pub fn search(entries: Vec<Entry>, text: &str) -> Found {
    let text = text.to_lowercase();
    let number = Number::of(&text);
    let mut found = Found {
        configs: entries.len(),
        complete: entries.iter().all(|entry| entry.limits.is_empty()),
        matches: Vec::new(),
        notes: Vec::new(),
    };
    for entry in entries {
        let before = found.matches.len();
        let templates = entry
            .files
            .iter()
            .filter(|(_, file)| file.template.is_some());
        let templates = templates.map(|(path, file)| Row {
            key: format!("/{path}"),
            value: file.template.clone().into(),
            origin: format!(
                "template of DistributedConfig {}/{}",
                entry.namespace, entry.name
            ),
            unconfirmed: false,
            published: entry.notes.is_empty() && entry.limits.is_empty(),
        });
        let is_renamed = |(name, file): &(&String, &FileText)| {
            let key = name.rsplit('/').next().unwrap_or_default();
            entry.workload.is_some() && !file.definition.trim_end().ends_with(key)
        };
        let mounts = entry
            .files
            .iter()
            .filter(is_renamed)
            .map(|(name, file)| Row {
                key: format!("/{name}"),
                value: file.definition.trim_end().into(),
                origin: entry.workload.clone().unwrap_or_default(),
                unconfirmed: false,
                published: true,
            });
        let templates: Vec<_> = templates.chain(mounts).collect();
        let rows = entry
            .rows
            .into_iter()
            .chain(entry.unpublished)
            .chain(templates);
        let matches = rows.filter_map(|row| matching(row, &text, number.as_ref()));
        found.matches.extend(matches.map(|row| Match {
            namespace: entry.namespace.clone(),
            name: entry.name.clone(),
            workload: entry.workload.clone(),
            row,
        }));
        found.notes.extend(entry.limits);
        if found.matches.len() > before {
            found.notes.extend(entry.notes);
        }
    }
    found
}

/// A question for a number. Rows lack the spelling of their files, so `1.10` must find 1.1.
struct Number<'a> {
    /// The text before `=`, which may be empty.
    key: &'a str,
    value: Value,
}

impl<'a> Number<'a> {
    fn of(text: &'a str) -> Option<Self> {
        let (key, written) = text.rsplit_once('=').unwrap_or(("", text));
        let value = parse(written.as_bytes(), Syntax::Yaml).ok()?.to_json();
        value.is_number().then_some(Self { key, value })
    }

    fn is_in(&self, value: &Value) -> bool {
        match value {
            Value::Array(items) => items.iter().any(|item| self.is_in(item)),
            Value::Object(members) => members.values().any(|member| self.is_in(member)),
            scalar => *scalar == self.value,
        }
    }
}

/// Returns the row if `/pool/size=5` or `pool.size=5` contains the text. Of a value with several
/// lines, the lines that contain it are kept.
fn matching(mut row: Row, text: &str, number: Option<&Number<'_>>) -> Option<Row> {
    let value = match &row.value {
        Value::String(value) => value.clone(),
        value => value.to_string(),
    };
    let dotted = quorate_resolve::pointer::tokens(&row.key)
        .unwrap_or_default()
        .join(".");
    let has_it = |line: &&str| line.to_lowercase().contains(text);
    let forms = [&row.key, &dotted].map(|key| format!("{key}={value}"));
    let has_number = number.is_some_and(|number| {
        let is_asked = |key: &String| key.to_lowercase().ends_with(number.key);
        number.is_in(&row.value) && (is_asked(&row.key) || is_asked(&dotted))
    });
    if !has_number && !forms.iter().any(|form| has_it(&form.as_str())) {
        return None;
    }
    let lines: Vec<_> = value.lines().filter(has_it).map(str::trim).collect();
    if value.contains('\n') && !lines.is_empty() {
        row.value = lines.join("\n").into();
    }
    Some(row)
}
