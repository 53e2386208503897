//! What a worker process adds to resolving an ordinary config, and the memory that it keeps.
#![allow(clippy::unwrap_used)]

use std::{fs, time::Instant};

use quorate_resolve::{Sources, resolve};
use quorate_resolver::{Job, Limits, Worker, serve_if_worker};
use serde_json::{Value, json};

const RUNS: usize = 1000;

fn main() {
    serve_if_worker();
    let values: Value = (0..50).map(|n| (format!("key{n}"), n)).collect();
    let config = serde_json::from_value(json!({"metadata": {"name": "web"}, "spec": {
        "layers": [{"name": "base", "inline": values}, {"name": "own", "inline": {"key1": 2}}],
        "validation": {"schema": {"required": ["key1"]}}, "files": [{"path": "app.yaml"}],
    }}))
    .unwrap();
    let (sources, mut worker) = (Sources::default(), Worker::new(Limits::DEFAULT));
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..RUNS {
        let start = Instant::now();
        resolve(&config, &sources).unwrap();
        let middle = Instant::now();
        worker
            .run(&Job::new(&config, &sources, None).unwrap())
            .unwrap()
            .result
            .unwrap();
        times[1].push(middle.elapsed());
        times[0].push(middle - start);
    }
    let [here, there] = times.map(|mut times| *times.select_nth_unstable(RUNS / 2).1);
    println!("50 keys, median: {here:.0?} in this process, {there:.0?} through a worker");
    let parent = format!("\nPPid:\t{}\n", std::process::id());
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let status = fs::read_to_string(entry.path().join("status")).unwrap_or_default();
        for line in status
            .lines()
            .filter(|line| line.starts_with("Rss") && status.contains(&parent))
        {
            println!("the idle worker's {line}");
        }
    }
}
