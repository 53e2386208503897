//! The figures of the README, beside those rivals that this machine can have.

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use crate::{LIMIT, pods, results, rivals, scale, settings};

pub async fn run() -> Result<()> {
    let (start, size) = (Instant::now(), settings::number("SIZES", 5_000)?);
    let rows = timeout(LIMIT, async {
        let mut rows = Box::pin(rivals::headline()).await?;
        rows.extend(Box::pin(pods::measure("headline")).await?);
        rows.extend(Box::pin(scale::sidecars::headline(size)).await?);
        anyhow::Ok(rows)
    });
    let mut rows = rows.await.context("headline has not ended")??;
    results::print(&rows);
    print(&rows, size);
    println!("\nThis took {} s.", start.elapsed().as_secs());
    // The full benchmarks have more systems, so these rows must not replace their tables.
    for row in &mut rows {
        row["bench"] = format!("headline-{}", row["bench"].as_str().unwrap_or_default()).into();
    }
    results::store(&rows)
}

fn print(rows: &[Value], size: usize) {
    let figure = |bench: &str, name: &str, field: &str, unit: &str| {
        let row = rows
            .iter()
            .find(|row| row["bench"] == bench && row["name"] == name);
        let found = row.and_then(|row| row[field].as_f64());
        found.map_or_else(
            || "skipped".to_owned(),
            |found| format!("{found:.1} {unit}"),
        )
    };
    let time = |bench: &str, name: &str| figure(bench, name, "p50", "ms");
    println!("\n| | Quorate | For comparison |\n|---|---|---|");
    let revert = time("protected-revert", "quorate");
    println!("| From a new pod's second crash to the rollback | {revert} | |");
    let [own, plain] = ["protected", "plain"].map(|name| time("protected-start", name));
    println!("| A protected pod's start | {own} | Without protection {plain} |");
    let [own, volume, other] =
        ["quorate", "kubelet", "k8s-sidecar"].map(|name| time("rivals-files", name));
    println!(
        "| From a write to the file | {own} | ConfigMap volume {volume}, k8s-sidecar {other} |"
    );
    let [own, other] =
        ["quorate", "k8s-sidecar"].map(|name| figure("rivals-files", name, "mib", "MiB"));
    println!("| The sidecar's memory in that run | {own} | k8s-sidecar {other} |");
    let [hook, probe, none] =
        ["sidecar-hook", "sidecar", "no-sidecar"].map(|name| time("pod-start", name));
    println!(
        "| A pod's start with a sidecar | {probe}, or {hook} with the hook | Without one {none} |"
    );
    let [own, bare] = ["quorate", "bare-watch"].map(|name| time(&format!("scale-{size}"), name));
    println!("| Until {size} sidecars have a change | {own} | Bare watches {bare} |");
}
