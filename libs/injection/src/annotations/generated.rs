//! Generates the chart's and the manual's copies of the table, and tests that they are up to date.

use std::{collections::BTreeSet, env, fs, path::Path};

use serde_json::json;

use super::{PREFIX, TABLE, family, forms, is_known, names, variables};
use crate::parameters::SETTINGS;

const HEADER: &str = "| Annotation `quorate.io/…` | Default | Meaning |\n|---|---|---|\n";

/// Returns named templates with a list of CEL each. CEL reads the strings and lists of JSON.
fn chart() -> String {
    let single: Vec<_> = names().filter(|name| family(name).is_none()).collect();
    let families: Vec<_> = names().filter_map(family).collect();
    let passed: Vec<_> = variables().collect();
    let problems = forms().map(|(name, (pattern, message))| {
        let message = json!(format!("{PREFIX}{name} {message}"));
        let (name, pattern) = (json!(name), json!(pattern));
        format!(
            "{name} in variables.annotations && !variables.annotations[{name}].matches({pattern}) \
             ? {message} : ''"
        )
    });
    let problems = format!("[{}]", problems.collect::<Vec<_>>().join(",\n"));
    let lists = [
        ("names", json!(single).to_string()),
        ("families", json!(families).to_string()),
        ("settings", json!(SETTINGS).to_string()),
        ("passed", json!(passed).to_string()),
        ("malformed", problems),
    ];
    let mut text =
        "{{/* Generated from libs/injection/src/annotations.rs, which says how. Do not edit. */}}\n"
            .to_owned();
    for (name, list) in lists {
        text += &format!(
            "\n{{{{- define \"quorate.injection.table.{name}\" -}}}}\n{list}\n{{{{- end }}}}\n"
        );
    }
    text
}

/// Returns the page with the rows of its table replaced.
fn manual(page: &str) -> String {
    let (before, rest) = page.split_once(HEADER).unwrap();
    let (_, after) = rest.split_once("\n\n").unwrap();
    let rows = TABLE.iter().filter_map(|row| {
        let (default, meaning) = row.manual?;
        let names = row.short_names().collect::<Vec<_>>().join("`, `");
        Some(format!("| `{names}` | {default} | {meaning} |\n"))
    });
    format!("{before}{HEADER}{}\n{after}", rows.collect::<String>())
}

fn assert_generated(file: &str, generate: fn(&str) -> String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(file);
    let stored = fs::read_to_string(&path).unwrap_or_default();
    let generated = generate(&stored);
    if env::var_os("QUORATE_UPDATE").is_some() {
        fs::write(path, generated).unwrap();
    } else {
        assert!(
            stored == generated,
            "{file} differs from the table: run QUORATE_UPDATE=1 cargo test -p quorate-injection"
        );
    }
}

#[test]
fn the_chart_has_the_table() {
    let file = "charts/quorate/templates/_injection-annotations.tpl";
    assert_generated(file, |_| chart());
}

#[test]
fn the_manual_has_the_table() {
    assert_generated("docs/config/injection.md", manual);
}

#[test]
fn each_name_has_one_row() {
    assert_eq!(names().collect::<BTreeSet<_>>().len(), names().count());
    let mut written = TABLE.iter().flat_map(|row| row.names);
    assert_eq!(written.find(|name| !name.starts_with(PREFIX)), None);
    assert_eq!(SETTINGS.into_iter().find(|name| !is_known(name)), None);
}

#[test]
fn the_sidecar_reads_what_is_passed_on() {
    let options = include_str!("../../../../sidecar/src/options.rs");
    let is_read = |name: &str| {
        let name = name.to_ascii_uppercase().replace('-', "_");
        options.contains(&format!("env = \"QUORATE_{name}\""))
    };
    assert_eq!(variables().find(|name| !is_read(name)), None);
    assert!(!is_read("order"));
}
