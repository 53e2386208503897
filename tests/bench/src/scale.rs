//! `make scale`: how times and costs grow with sidecars and configs. Each size has its own control
//! plane.

mod configs;
pub mod growth;
pub mod idle;
mod seed;
pub mod sidecars;

use std::time::Duration;

use anyhow::{Context, Result};
use kube::Client;
use quorate_harness::{Cluster, process::Process};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    results::{percentile, rounded},
    settings,
};
use seed::Layout;

pub const PARTS: [&str; 4] = [
    "scale-sidecars",
    "scale-configs",
    "scale-hot",
    "scale-one-namespace",
];

/// Measures one of [`PARTS`], or the short form `scale`: the largest sizes, without a time at rest.
pub async fn measure(part: &str) -> Result<Vec<Value>> {
    let is_short = part == "scale";
    // Each config has its periodic run within five minutes.
    let rest = settings::number("REST", if is_short { 0 } else { 300 })?;
    let mut rows = Vec::new();
    for &part in if is_short {
        &PARTS[..3]
    } else {
        std::slice::from_ref(&part)
    } {
        let all = match part {
            "scale-sidecars" => [100, 1_000, 5_000],
            "scale-hot" => [10, 100, 1_000],
            _ => [100, 1_000, 10_000],
        };
        let sizes = settings::numbers("SIZES", if is_short { &all[2..] } else { &all })?;
        for &size in &sizes {
            eprintln!("  {part}: {size}");
            let rest = if sizes.last() == Some(&size) { rest } else { 0 };
            let measured = match part {
                "scale-sidecars" => Box::pin(sidecars::measure(size, rest)).await?,
                "scale-hot" => Box::pin(configs::hot(size)).await?,
                "scale-configs" => Box::pin(configs::measure(size, Layout::Spread, rest)).await?,
                _ => Box::pin(configs::measure(size, Layout::Together, rest)).await?,
            };
            for row in &measured {
                println!("{row}");
            }
            rows.extend(measured);
        }
    }
    Ok(rows)
}

/// Returns a row of times in milliseconds.
fn row(bench: &str, size: usize, name: &str, times: Vec<f64>) -> Value {
    let (n, at) = (times.len(), percentile(times));
    json!({
        "bench": format!("{bench}-{size}"), "name": name, "series": format!("{bench} {name}"), "size": size,
        "unit": "ms", "n": n, "min": at(0), "p50": at(50), "p99": at(99),
    })
}

#[expect(clippy::cast_precision_loss, reason = "there are not that many")]
pub const fn float(count: usize) -> f64 {
    count as f64
}

fn cpu(process: &Process) -> Result<f64> {
    process.cpu_seconds().context("no CPU figure")
}

/// Returns the sum of the chosen lines of metrics.
fn sum(metrics: &str, is_chosen: impl Fn(&str) -> bool) -> f64 {
    let lines = metrics.lines().filter(|line| is_chosen(line));
    lines
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum()
}

/// Returns how many calls for Quorate's kinds of objects have ended, of those with this label.
async fn calls(client: &Client, label: &str) -> Result<f64> {
    let metrics = client
        .request_text(http::Request::get("/metrics").body(Vec::new())?)
        .await?;
    let kinds = [
        "quorate.io",
        "rbac.",
        "secrets",
        "configmaps",
        "pods",
        "events",
    ];
    Ok(sum(&metrics, |line| {
        line.starts_with("apiserver_request_total{")
            && line.contains(label)
            && kinds.iter().any(|kind| line.contains(kind))
    }))
}

/// Measures what each of `size` sidecars or configs costs the API server in a minute at rest. The
/// CPU time includes that of an idle API server.
pub async fn at_rest(cluster: &Cluster, size: usize, seconds: usize) -> Result<Value> {
    if seconds == 0 {
        return Ok(Value::Null);
    }
    let (client, server) = (cluster.client().await?, &cluster.api_servers[0]);
    let before = (calls(&client, "").await?, cpu(server)?);
    sleep(Duration::from_secs(seconds.try_into()?)).await;
    let each = |amount: f64| rounded(amount * 60.0 / float(seconds * size));
    let cpu_ms = each((cpu(server)? - before.1) * 1e3);
    Ok(
        json!({"seconds": seconds, "api_cpu_ms": cpu_ms, "calls": each(calls(&client, "").await? - before.0)}),
    )
}
