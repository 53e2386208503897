//! The memory of a sidecar in its pod, after its work. Its container has its own cgroup.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::BenchEnv;
use crate::results::rounded;

const MIB: f64 = 1024.0 * 1024.0;

/// Returns the row. It has the working set, as kubelet computes it: the memory of the cgroup,
/// including files in memory, without caches that the kernel would drop first. It adds the pages of
/// the program, because this node's disk is in memory and charges them to containerd.
pub async fn measure(env: &BenchEnv) -> Result<Value> {
    let pod = env.pods().get("bench").await?;
    let statuses = pod
        .status
        .and_then(|status| status.init_container_statuses)
        .unwrap_or_default();
    let sidecar = statuses
        .into_iter()
        .find(|container| container.name == "quorate-sidecar");
    let id = sidecar
        .and_then(|sidecar| sidecar.container_id)
        .context("pod bench has no sidecar")?;
    let status = env.node()?.process(&id)?;
    // Returns the resident memory that is not anonymous, in KiB.
    let program = field(&status, "VmRSS:")
        .zip(field(&status, "RssAnon:"))
        .map(|(all, own)| (all - own) * 1024.0);
    let program = program.context("no VmRSS or RssAnon")?;

    let name = id.trim_start_matches("containerd://");
    let pods = env.node()?.machine().cgroup();
    // cgroup version 2 has one hierarchy, version 1 one for memory.
    let roots = ["/sys/fs/cgroup", "/sys/fs/cgroup/memory"].map(|root| Path::new(root).join(pods));
    let cgroup = roots
        .iter()
        .find_map(|root| found(root, name, "memory.stat"))
        .context("the sidecar has no cgroup")?;
    let usage =
        number(&cgroup, "memory.current").or_else(|_| number(&cgroup, "memory.usage_in_bytes"))?;
    let stat = fs::read_to_string(cgroup.join("memory.stat"))?;
    // In version 1, the value without `total_` omits the child groups.
    let inactive = field(&stat, "total_inactive_file ").or_else(|| field(&stat, "inactive_file "));
    let charged = usage - inactive.context("no inactive_file")?;
    Ok(json!({
        "bench": "memory", "name": "sidecar-pod", "unit": "MiB", "value": rounded((charged + program) / MIB),
        "cgroup": rounded(charged / MIB), "program": rounded(program / MIB),
    }))
}

/// Returns the number in a line `NAME NUMBER …`.
pub fn field(text: &str, name: &str) -> Option<f64> {
    text.lines().find_map(|line| {
        line.strip_prefix(name)?
            .split_whitespace()
            .next()?
            .parse()
            .ok()
    })
}

/// Finds a folder of this name, at any depth, that contains this file.
fn found(below: &Path, name: &str, file: &str) -> Option<PathBuf> {
    let candidate = below.join(name);
    if candidate.join(file).exists() {
        return Some(candidate);
    }
    let entries = fs::read_dir(below).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
        .find_map(|path| found(&path, name, file))
}

fn number(cgroup: &Path, file: &str) -> Result<f64> {
    Ok(fs::read_to_string(cgroup.join(file))?.trim().parse()?)
}
