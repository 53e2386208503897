//! Compares the values of configs in two environments.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::DistributedConfig;
use serde::Serialize;

use super::{
    catalog::{self, Entry, Row},
    texts::FileText,
};
use crate::{
    cluster::Cluster,
    difference::FileDiff,
    exit::{CliError, Result},
    options::workload_ref,
    pointer,
    protection::lookup,
};

/// The configs on one side.
pub struct Environment<'a> {
    pub cluster: &'a Cluster,
    /// The context, if the two sides differ in it.
    pub context: Option<&'a str>,
    /// One config or protected workload; by default all of the namespace.
    pub name: Option<&'a str>,
}

#[derive(Debug, Default, Serialize)]
pub struct Comparison {
    pub from: Place,
    pub to: Place,
    /// Whether the comparison is complete, and has found no difference.
    pub same: bool,
    /// Whether all published values were seen, except those from Secrets.
    pub complete: bool,
    /// The configs that differ.
    pub configs: Vec<Pair>,
    /// What was not compared, and which values the pods may lack.
    pub notes: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub struct Place {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    pub namespace: String,
}

/// The differences of one config.
#[derive(Debug, Serialize)]
pub struct Pair {
    /// Its name on the first side; absent if it does not exist there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The same for the second side.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    pub keys: Vec<Difference>,
    /// The differences in files that no key shows.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<FileDiff>,
}

/// A key whose value differs. A side that lacks the key is absent.
#[derive(Debug, Serialize)]
pub struct Difference {
    pub key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Row>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<Row>,
    /// Whether the side that lacks the key may have it from a Secret or an unknown source.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unknown: bool,
}

pub async fn run(from: &Environment<'_>, to: &Environment<'_>) -> Result<Comparison> {
    let (old, new) = (
        Box::pin(from.entries()).await?,
        Box::pin(to.entries()).await?,
    );
    if old.is_empty() && new.is_empty() {
        return Err(CliError::not_found(format!(
            "neither namespace {} nor {} has a config or a protected workload",
            from.cluster.namespace, to.cluster.namespace
        )));
    }
    Ok(Comparison {
        from: from.place(),
        to: to.place(),
        ..compare(&old, &new, from.name.is_some())
    })
}

impl Environment<'_> {
    async fn entries(&self) -> Result<Vec<Entry>> {
        let configs = match self.name {
            Some(name) => vec![self.config(name).await?],
            None => catalog::list(self.cluster, false, None).await?.0,
        };
        let mut entries = catalog::entries(self.cluster, configs, &|_, _| {}).await?;
        if let Some(context) = self.context {
            let all = entries
                .iter_mut()
                .flat_map(|of| of.limits.iter_mut().chain(&mut of.notes));
            all.for_each(|note| *note = format!("in context {context}, {note}"));
        }
        Ok(entries)
    }

    async fn config(&self, name: &str) -> Result<DistributedConfig> {
        let Ok(workload) = workload_ref(name) else {
            return self.cluster.config(name).await;
        };
        lookup::find(self.cluster, &workload).await?.ok_or_else(|| {
            let namespace = &self.cluster.namespace;
            CliError::not_found(format!("namespace {namespace} has no protected {name}"))
        })
    }

    fn place(&self) -> Place {
        Place {
            context: self.context.map(str::to_owned),
            namespace: self.cluster.namespace.clone(),
        }
    }
}

/// Pairs the configs by their names, unless the user has named one on each side.
pub fn compare(from: &[Entry], to: &[Entry], is_one_pair: bool) -> Comparison {
    let mut pairs = BTreeMap::<String, [Option<&Entry>; 2]>::new();
    for (side, entries) in [from, to].into_iter().enumerate() {
        for entry in entries {
            let name = if is_one_pair {
                String::new()
            } else {
                title(entry)
            };
            pairs.entry(name).or_default()[side] = Some(entry);
        }
    }
    let mut comparison = Comparison {
        complete: true,
        ..Comparison::default()
    };
    for [from, to] in pairs.into_values() {
        let mut pair = Pair {
            from: from.map(title),
            to: to.map(title),
            keys: Vec::new(),
            files: Vec::new(),
        };
        if let Some((from, to)) = from.zip(to) {
            for entry in [from, to] {
                comparison.complete &= entry.limits.is_empty() && !entry.is_split;
                (comparison.notes).extend(entry.limits.iter().chain(&entry.notes).cloned());
            }
            pair.keys = differences(from, to);
            pair.files = file_differences(from, to, &pair.keys);
            if pair.keys.is_empty() && pair.files.is_empty() {
                continue;
            }
        }
        comparison.configs.push(pair);
    }
    comparison.same = comparison.complete && comparison.configs.is_empty();
    comparison
}

fn title(entry: &Entry) -> String {
    entry.workload.clone().unwrap_or_else(|| entry.name.clone())
}

fn differences(from: &Entry, to: &Entry) -> Vec<Difference> {
    let [old, new] = [from, to].map(|entry| {
        let rows = entry.rows.iter().map(|row| (&row.key, row));
        rows.collect::<BTreeMap<_, _>>()
    });
    let keys: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    let mut differences = Vec::new();
    for key in keys {
        let (old, new) = (old.get(key).copied(), new.get(key).copied());
        if old.map(|row| &row.value) == new.map(|row| &row.value) {
            continue;
        }
        differences.push(Difference {
            key: (*key).clone(),
            unknown: old.is_none() && from.may_hide(key) || new.is_none() && to.may_hide(key),
            from: old.cloned(),
            to: new.cloned(),
        });
    }
    differences
}

/// Compares the templates and settings of the files. Their texts are compared where no differing
/// key accounts for them, and where a whole text of several lines is one key.
fn file_differences(from: &Entry, to: &Entry, keys: &[Difference]) -> Vec<FileDiff> {
    let paths: BTreeSet<&String> = from.files.keys().chain(to.files.keys()).collect();
    let mut all = Vec::new();
    for path in paths {
        let sides = [from, to].map(|entry| entry.files.get(path));
        let own = format!("/{path}");
        let is_copied = sides.iter().flatten().all(|file| file.is_copied);
        let has_key = keys
            .iter()
            .any(|of| !is_copied || pointer::is_within(&of.key, &own));
        let [Some(old), Some(new)] = sides else {
            let texts = sides.map(|file| file.map(FileText::recipe));
            all.extend(FileDiff::of_texts(path, texts).filter(|_| !(is_copied && has_key)));
            continue;
        };
        let definitions = [old, new].map(|file| Some(file.settings()));
        all.extend(FileDiff::of_texts(
            &format!("{path} (settings)"),
            definitions,
        ));
        let templates = [old, new].map(|file| file.template.clone());
        all.extend(FileDiff::of_texts(&format!("{path} (template)"), templates));
        let texts = [old, new].map(|file| file.content.clone());
        let has_lines = texts.iter().flatten().any(|text| text.contains('\n'));
        let is_one_key = is_copied && has_lines && keys.iter().any(|of| of.key == own);
        let is_explained = has_key && !is_one_key || old.recipe() != new.recipe() && !is_copied;
        if !is_explained && texts.iter().all(Option::is_some) {
            all.extend(FileDiff::of_texts(path, texts));
        }
    }
    all
}
