//! Measures the cost of resolving per key, which must not grow with the number of keys.
//!
//! `whole` is [`resolve`] with two layers, of which the second overrides half, a schema for every
//! member, one rule and one JSON file. The output of 100,000 keys would not fit into a Secret, so
//! the file takes a part of the value there; everything before rendering works on all keys.
//! `parse_yaml`, `merge_layers` and `render_yaml` measure the parts, on all keys.
//!
//! Afterwards, `whole` is measured once more for `target/bench/results.json`, which has the rows of
//! all benchmarks, and for the cost of a key among many compared with one among a thousand.
#![allow(missing_docs, clippy::unwrap_used, clippy::format_push_string)]

use std::{collections::BTreeMap, fs, path::Path, sync::Arc, time::Instant};

use divan::{Bencher, counter::ItemsCount};
use quorate_crds::{DistributedConfig, Format};
use quorate_resolve::{
    Keys, Origin, SourceKind, SourceRef, Sources, Syntax, Tree, merge, parse, render, resolve,
};
use serde_json::{Value, json};

const KEYS: [usize; 3] = [10, 1_000, 100_000];

fn main() {
    if cfg!(debug_assertions) {
        eprintln!("this is a debug build, which nobody gets: make bench-resolve");
        std::process::exit(2);
    }
    println!("profile: release");
    divan::main();
    let medians = KEYS.map(|keys| (keys, median_ms(keys)));
    let per_key = |(keys, ms): (usize, f64)| ms / f64::from(u32::try_from(keys).unwrap());
    let ratio = per_key(medians[2]) / per_key(medians[1]);
    for (keys, ms) in medians {
        println!(
            "resolve, {keys:6} keys: {ms:9.3} ms, {:6.2} us a key",
            per_key((keys, ms)) * 1e3
        );
    }
    println!("a key among 100000 costs {ratio:.2} times what one among 1000 does (1 is linear)");
    store(medians);
    // A quadratic cost would give 100, a linear one 1 plus the effect of caches.
    assert!(ratio < 4.0, "the cost does not grow linearly");
}

fn median_ms(keys: usize) -> f64 {
    let (config, sources) = test_sources(keys);
    let runs = (200_000 / keys).clamp(7, 501);
    let mut milliseconds: Vec<f64> = (0..runs)
        .map(|_| {
            let start = Instant::now();
            divan::black_box(resolve(&config, &sources).unwrap());
            start.elapsed().as_secs_f64() * 1e3
        })
        .collect();
    milliseconds.sort_by(f64::total_cmp);
    milliseconds[runs / 2]
}

/// Replaces the rows of the previous run.
fn store(medians: [(usize, f64); 3]) {
    let path = Path::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../target/bench/results.json"
    ));
    let mut rows: Vec<Value> = fs::read(path).map_or_else(
        |_| Vec::new(),
        |text| serde_json::from_slice(&text).unwrap(),
    );
    rows.retain(|row| row["bench"] != "resolve");
    rows.extend(medians.map(|(keys, ms)| {
        json!({"bench": "resolve", "name": format!("{keys} keys"), "unit": "ms", "value": (ms * 1e4).round() / 1e4})
    }));
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, serde_json::to_string_pretty(&rows).unwrap() + "\n").unwrap();
}

/// Members in groups of a hundred, as in `{"g0000": {"k00": 0, …}, …}`.
fn document(keys: usize, step: usize) -> String {
    let mut text = String::new();
    for key in 0..keys {
        if key % 100 == 0 {
            text += &format!("g{:04}:\n", key / 100);
        }
        if key % step == 0 {
            text += &format!("  k{:02}: {key}\n", key % 100);
        }
    }
    text
}

fn test_sources(keys: usize) -> (DistributedConfig, Sources) {
    let mut sources = Sources::default();
    for (name, step) in [("base", 1), ("over", 2)] {
        let reference = SourceRef {
            kind: SourceKind::ConfigMap,
            namespace: "shop".into(),
            name: name.into(),
        };
        let keys = Keys(BTreeMap::from([(
            "v.yaml".to_owned(),
            document(keys, step).into_bytes(),
        )]));
        sources.keys.insert(reference, Some(Arc::new(keys)));
    }
    let from = if keys > 10_000 { "/g0000" } else { "/" };
    let layers = ["base", "over"]
        .map(|name| json!({"name": name, "configMapRef": {"name": name, "key": "v.yaml"}}));
    let config = json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {
            "layers": layers,
            "files": [{"path": "a.json", "from": from}],
            "validation": {
                "schema": {"additionalProperties": {"additionalProperties": {"type": "integer", "minimum": 0}}},
                "rules": [{"rule": "self.g0000.k00 == 0"}],
            },
        },
    });
    (serde_json::from_value(config).unwrap(), sources)
}

#[divan::bench(args = KEYS)]
fn whole(bencher: Bencher<'_, '_>, keys: usize) {
    let (config, sources) = test_sources(keys);
    bencher
        .counter(ItemsCount::new(keys))
        .bench_local(|| resolve(&config, &sources).unwrap());
}

#[divan::bench(args = KEYS)]
fn parse_yaml(bencher: Bencher<'_, '_>, keys: usize) {
    let text = document(keys, 1);
    bencher
        .counter(ItemsCount::new(keys))
        .bench_local(|| parse(text.as_bytes(), Syntax::Yaml).unwrap());
}

/// Parses and merges both layers, with provenance.
#[divan::bench(args = KEYS)]
fn merge_layers(bencher: Bencher<'_, '_>, keys: usize) {
    let (config, sources) = test_sources(keys);
    bencher
        .counter(ItemsCount::new(keys))
        .bench_local(|| merge(&config, &sources).unwrap());
}

#[divan::bench(args = KEYS)]
fn render_yaml(bencher: Bencher<'_, '_>, keys: usize) {
    let value = parse(document(keys, 1).as_bytes(), Syntax::Yaml).unwrap();
    let tree = Tree::patch(value, Origin::default());
    bencher
        .counter(ItemsCount::new(keys))
        .bench_local(|| render(&tree, Format::Yaml.into()).unwrap());
}
