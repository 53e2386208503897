//! The results in `target/bench/results.json`, and their tables.

use std::{fs, path::PathBuf, process::Command, time::Duration};

use anyhow::{Context, Result, ensure};
use quorate_harness::{cluster::root, images};
use serde_json::{Value, json};

use crate::span::is_profiled;

/// The results of one measurement with several clients.
#[derive(Default)]
pub struct Round {
    /// The latency of each operation, in milliseconds.
    pub latencies: Vec<f64>,
    /// The number of operations of each client.
    pub clients: Vec<usize>,
}

/// The results of a debug build are kept apart, so that nobody publishes them.
pub fn path() -> PathBuf {
    let is_shipped = images::own_profile() == images::SHIPPED;
    root().join(if is_shipped {
        "target/bench/results.json"
    } else {
        "target/bench/debug/results.json"
    })
}

/// Describes this run: date, commit and machine.
fn run() -> Result<String> {
    let git = Command::new("git")
        .args(["describe", "--always", "--dirty"])
        .current_dir(root())
        .output();
    let commit = String::from_utf8(git.map_or_default(|git| git.stdout))?;
    let cpus = fs::read_to_string("/proc/cpuinfo")?;
    let model = cpus
        .lines()
        .find_map(|line| line.strip_prefix("model name\t: "));
    let perf = if is_profiled() { ", under perf" } else { "" };
    Ok(format!(
        "{}, {}, {} cores of {}{perf}",
        jiff::Timestamp::now().strftime("%F"),
        commit.trim(),
        std::thread::available_parallelism()?,
        model.unwrap_or(std::env::consts::ARCH)
    ))
}

pub fn rounded(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}

/// Returns percentiles of samples.
pub fn percentile(mut samples: Vec<f64>) -> impl Fn(usize) -> f64 {
    samples.sort_by(f64::total_cmp);
    move |percent| rounded(samples[(samples.len() * percent / 100).min(samples.len() - 1)])
}

/// Returns a row: the rate of all rounds, which take `time` each, and the clients of the least fair
/// one. `client` is their name in the fields.
pub fn throughput(
    (bench, name, unit): (&str, &str, &str),
    client: &str,
    time: Duration,
    rounds: &[Round],
) -> Value {
    let latencies: Vec<f64> = rounds
        .iter()
        .flat_map(|round| round.latencies.clone())
        .collect();
    let count = latencies.len();
    #[expect(clippy::cast_precision_loss, reason = "there are not that many")]
    let rate = count as f64 / (time.as_secs_f64() * rounds.len() as f64);
    let at = percentile(if latencies.is_empty() {
        vec![f64::NAN]
    } else {
        latencies
    });
    let extremes = |round: &Round| {
        let (least, most) = (
            round.clients.iter().min().copied(),
            round.clients.iter().max().copied(),
        );
        (least.unwrap_or_default(), most.unwrap_or_default())
    };
    let worst = rounds
        .iter()
        .map(extremes)
        .min_by_key(|(least, most)| least * 1000 / (*most).max(1));
    let (least, most) = worst.unwrap_or_default();
    json!({
        "bench": bench, "name": name, "unit": unit, "value": rounded(rate), "n": count, "p50": at(50), "p99": at(99),
        format!("{client}_min"): least, format!("{client}_max"): most
    })
}

/// Stores the rows in one array for all benchmarks. New measurements replace earlier ones.
pub fn store(rows: &[Value]) -> Result<()> {
    let (path, run, mut rows) = (path(), run()?, rows.to_vec());
    for row in &mut rows {
        row["run"] = json!(run);
    }
    fs::create_dir_all(path.parent().context("no folder")?)?;
    let old: Vec<Value> = match fs::read(&path) {
        Ok(bytes) => serde_json::from_slice(&bytes)
            .with_context(|| format!("{}: delete it", path.display()))?,
        Err(_) => Vec::new(),
    };
    let anew = |old: &Value| {
        rows.iter()
            .any(|row| row["bench"] == old["bench"] && row["name"] == old["name"])
    };
    let all: Vec<&Value> = old.iter().filter(|old| !anew(old)).chain(&rows).collect();
    ensure!(!all.is_empty(), "nothing was measured");
    Ok(fs::write(
        &path,
        serde_json::to_string_pretty(&all)? + "\n",
    )?)
}

/// Prints a table for each benchmark.
pub fn print(rows: &[Value]) {
    let table = |bench: &str, print: fn(&[&Value])| {
        let of_bench: Vec<&Value> = rows.iter().filter(|row| row["bench"] == bench).collect();
        if !of_bench.is_empty() {
            print(&of_bench);
        }
    };
    table("propagation", propagation);
    table("memory", memory);
    table("rollout-500", rollout);
    table("pod-propagation", pods);
    table("pod-start", starts);
}

fn propagation(rows: &[&Value]) {
    let (relay, mirror) = (p50(rows, "relay"), p50(rows, "plain-mirror"));
    println!(
        "\n| propagation, ms | p50 | p99 | n | p50 / relay | p50 / plain-mirror |\n|---|---|---|---|---|---|"
    );
    for row in rows {
        let (p50, p99) = (number(row, "p50"), number(row, "p99"));
        println!(
            "| {} | {p50:.2} | {p99:.2} | {} | {:.2} | {:.2} |",
            name(row),
            row["n"],
            p50 / relay,
            p50 / mirror
        );
    }
}

fn memory(rows: &[&Value]) {
    println!("\n| memory, MiB | resident | anonymous | peak |\n|---|---|---|---|");
    for row in rows {
        let figure = |field: &str| {
            row[field]
                .as_f64()
                .map_or(String::new(), |mib| format!("{mib:.1}"))
        };
        println!(
            "| {} | {:.1} | {} | {} |",
            name(row),
            number(row, "value"),
            figure("anonymous"),
            figure("peak")
        );
    }
}

fn pods(rows: &[&Value]) {
    let kubelet = p50(rows, "kubelet-configmap");
    println!(
        "\n| into pods, ms | p50 | max | n | sooner than kubelet-configmap |\n|---|---|---|---|---|"
    );
    for row in rows {
        let (p50, max) = (number(row, "p50"), number(row, "max"));
        println!(
            "| {} | {p50:.1} | {max:.1} | {} | {:.0} x |",
            name(row),
            row["n"],
            kubelet / p50
        );
    }
}

fn starts(rows: &[&Value]) {
    println!("\n| pod scheduled to application started, ms | p50 | max | n |\n|---|---|---|---|");
    for row in rows {
        println!(
            "| {} | {:.0} | {:.0} | {} |",
            name(row),
            number(row, "p50"),
            number(row, "max"),
            row["n"]
        );
    }
}

fn rollout(rows: &[&Value]) {
    let floor = p50(rows, "floor");
    println!(
        "\n| rollout to 500 pods, ms | p50 | max | n | p50 / floor | API writes | operator CPU, s | operator, MiB |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    for row in rows {
        let (p50, max, ratio) = (
            number(row, "p50"),
            number(row, "max"),
            number(row, "p50") / floor,
        );
        print!(
            "| {} | {p50:.0} | {max:.0} | {} | {ratio:.2} | {} |",
            name(row),
            row["n"],
            row["writes"]
        );
        if row["operator_cpu_s"].is_null() {
            println!(" | |");
        } else {
            println!(
                " {:.2} | {:.1} |",
                number(row, "operator_cpu_s"),
                number(row, "operator_mib")
            );
        }
    }
}

fn name(row: &Value) -> &str {
    row["name"].as_str().unwrap_or_default()
}

fn number(row: &Value, field: &str) -> f64 {
    row[field].as_f64().unwrap_or_default()
}

fn p50(rows: &[&Value], of: &str) -> f64 {
    rows.iter()
        .find(|row| name(row) == of)
        .map_or(f64::NAN, |row| number(row, "p50"))
}
