//! What clients cost a control plane, by its own metrics.

use anyhow::{Context, Result};
use quorate_harness::{Cluster, programs::http_get};

pub struct Cost {
    /// The writes to etcd.
    pub writes: f64,
    /// The bytes of their keys and values.
    pub bytes: f64,
    /// The responses with status 409.
    pub conflicts: f64,
    /// The processor time of the API server.
    pub cpu_seconds: f64,
    /// The bytes that etcd's database uses at the end.
    pub database: f64,
}

impl Cost {
    pub async fn so_far(cluster: &Cluster, client: &kube::Client) -> Result<Self> {
        let cpu_seconds = cluster.api_servers[0]
            .cpu_seconds()
            .context("the API server has ended")?;
        let (_, etcd) = http_get(cluster.etcd_address(), "/metrics").await?;
        let request = http::Request::get("/metrics").body(Vec::new())?;
        let api = client.request_text(request).await?;
        let of_etcd =
            |name: &str| sum(&etcd, name).with_context(|| format!("etcd has no metric {name}"));
        Ok(Self {
            writes: of_etcd("etcd_mvcc_put_total")?,
            bytes: of_etcd("etcd_debugging_mvcc_total_put_size_in_bytes")?,
            conflicts: sum(&api, r#"apiserver_request_total{code="409""#).unwrap_or_default(),
            cpu_seconds,
            database: of_etcd("etcd_mvcc_db_total_size_in_use_in_bytes")?,
        })
    }

    pub fn since(&self, before: &Self) -> Self {
        Self {
            writes: self.writes - before.writes,
            bytes: self.bytes - before.bytes,
            conflicts: self.conflicts - before.conflicts,
            cpu_seconds: self.cpu_seconds - before.cpu_seconds,
            database: self.database,
        }
    }
}

/// Adds the samples whose line begins with `prefix`.
fn sum(metrics: &str, prefix: &str) -> Option<f64> {
    let lines = metrics.lines().filter(|line| line.starts_with(prefix));
    lines
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .reduce(|a, b| a + b)
}
