//! An operator with many configs: its start, changes among them, its memory, and a fail-over.
//! Then half of the configs may get a pod, for `status -A` and the time at rest.

use std::{cell::Cell, collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, Patch, PatchParams, PostParams, WatchEvent, WatchParams},
    core::PartialObjectMeta,
};
use quorate_crds::{DistributedConfig, names};
use quorate_harness::{
    Cluster,
    process::Process,
    programs::{self, Program},
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    at_rest, calls, cpu, float, row,
    seed::{self, Layout, SOURCE},
    sum,
};
use crate::{memory, results::rounded, settings, span::Span, timed::spanned};

/// The pause between two changes.
const PAUSE: Duration = Duration::from_millis(100);
/// Enough concurrent writes to keep the API server busy.
const FLOOR_WRITERS: usize = 16;

/// A control plane with its configs.
struct Seeded {
    cluster: Cluster,
    client: Client,
    size: usize,
    layout: Layout,
    changes: Cell<usize>,
}

pub async fn measure(size: usize, layout: Layout, rest: usize) -> Result<Vec<Value>> {
    let env = Seeded::new(size, layout).await?;
    let suffix = if layout == Layout::Together {
        "-one-namespace"
    } else {
        ""
    };
    let name = format!("quorate{suffix}");
    let row = |bench, times| row(bench, size, &name, times);
    let kept = |bench: &str, spans: &[Span]| -> Result<Vec<f64>> {
        let bench = format!("{bench}-{size}");
        spans.iter().map(|span| span.keep(&bench, &name)).collect()
    };

    // The copied sources have other versions than the copied statuses name.
    let settling = env.operator("settling").await?;
    env.until_reconciled(&settling).await?;
    settling.process.signal(Signal::TERM);
    let calls_before = env.until_quiet(0).await?;
    let writes_before = calls(&env.client, r#"verb="PUT""#).await?;

    let (start, server) = (Instant::now(), &env.cluster.api_servers[0]);
    let cpu_before = cpu(server)?;
    let leader = env.operator("first").await?;
    leader.ready().await?;
    let (took, during) = env.change_until_reconciled(&leader, start).await?;
    // Only now does the operator assess the published revisions.
    let assessing = env
        .changes(settings::number("SAMPLES", 50)?.min(size.div_ceil(20)))
        .await?;
    let mut startup = row("startup", vec![took]);
    let (start_calls, start_changes) = (env.until_quiet(0).await?, env.changes.get());
    startup["until_quiet_ms"] = json!(start.elapsed().as_millis());
    startup["api_cpu_ms_each"] = json!(rounded((cpu(server)? - cpu_before) * 1e3 / float(size)));
    startup["operator_cpu_ms_each"] = json!(rounded(cpu(&leader.process)? * 1e3 / float(size)));
    let writes = calls(&env.client, r#"verb="PUT""#).await? - writes_before;
    ensure!(
        writes <= float(4 * env.changes.get() + 4),
        "{writes} writes: the seeded configs were not up to date"
    );
    // `operator-1000` is a row of the part `memory`, with other configs.
    let seeded = if size == 1_000 { "-seeded" } else { "" };
    let memory = env.memory(&format!("operator-{size}{seeded}{suffix}"), &leader)?;

    let after = env.changes(settings::number("SAMPLES", 50)?).await?;
    let before_standby = env.until_quiet(0).await?;
    // A slow start has more changes beside it, whose calls are not its own.
    let of_change = (before_standby - start_calls) / float(after.len());
    let count = |row: &mut Value, calls: f64, changes: usize| {
        let own = of_change.mul_add(-float(changes), calls);
        row["calls_each"] = json!(rounded(calls / float(size)));
        row["calls_each_without_changes"] = json!(rounded(own / float(size)));
    };
    count(&mut startup, start_calls - calls_before, start_changes);

    let start = Instant::now();
    let standby = env.operator("second").await?;
    env.until_warm(&standby).await?;
    let (warming, before_failover) = (start.elapsed(), env.until_quiet(0).await?);
    let mut waiting = env.memory(&format!("standby-{size}{suffix}"), &standby)?;
    waiting["until_warm_ms"] = json!(warming.as_millis());
    count(&mut waiting, before_failover - before_standby, 0);
    leader.process.signal(Signal::TERM);
    let (took, changes) = env
        .change_until_reconciled(&standby, Instant::now())
        .await?;
    let mut failover = row("operator-failover", vec![took]);
    failover["first_change_ms"] = json!(rounded(changes[0].milliseconds()));
    count(
        &mut failover,
        env.until_quiet(0).await? - before_failover,
        changes.len(),
    );

    let mut rows = vec![startup, failover, memory, waiting];
    for (bench, spans) in [
        ("change-at-startup", during),
        ("change-after-startup", assessing),
        ("change", after),
    ] {
        rows.push(row(bench, kept(bench, &spans)?));
    }
    if settings::number("PODS", 1)? == 0 {
        return Ok(rows);
    }

    // One namespace has few runs at a time, and would list its pods for many minutes.
    let pods = match layout {
        Layout::Spread => seed::pods(&env.cluster, size, layout).await?,
        Layout::Together => 0,
    };
    env.until_quiet(pods).await?;
    let (took, peak) = env.status().await?;
    let mut status = row("status", vec![took]);
    (status["peak_mib"], status["pods"]) = (json!(rounded(peak)), json!(pods));
    rows[0]["each_minute_at_rest"] = at_rest(&env.cluster, size, rest).await?;
    rows.push(status);
    Ok(rows)
}

/// Measures the time from a change of a ConfigMap until the heads of all its configs have it,
/// the same through a shared config, and the time that the API server needs for these writes alone.
pub async fn hot(size: usize) -> Result<Vec<Value>> {
    let env = Seeded::new(size, Layout::Together).await?;
    let operator = env.operator("first").await?;
    env.until_reconciled(&operator).await?;
    env.until_quiet(0).await?;
    let (namespace, _) = env.layout.place(0);
    let heads = format!("type={}", names::HEAD_TYPE);
    let written = env.heads_written(&namespace, &heads, size).await?;
    let maps: Api<ConfigMap> = Api::namespaced(env.client.clone(), &namespace);
    let patch = Patch::Merge(json!({"data": {"level": "debug"}}));
    let span = spanned(maps.patch(SOURCE, &PatchParams::default(), &patch), written).await?;
    env.until_quiet(0).await?;

    env.share(&namespace).await?;
    env.until_quiet(0).await?;
    let written = env.heads_written(&namespace, &heads, size + 1).await?;
    let patch = Patch::Merge(json!({"data": {"level": "error"}}));
    let shared = spanned(maps.patch(SOURCE, &PatchParams::default(), &patch), written).await?;
    env.until_quiet(0).await?;
    drop(operator);

    let secrets: Api<Secret> = Api::namespaced(env.client.clone(), &namespace);
    let listed = secrets.list(&ListParams::default().fields(&heads)).await?;
    let write = async |mut head: Secret| {
        head.labels_mut().insert("floor".into(), String::new());
        let (name, params) = (head.name_any(), PostParams::default());
        secrets.replace(&name, &params, &head).await.map(drop)
    };
    let writes = stream::iter(listed)
        .map(Ok)
        .try_for_each_concurrent(FLOOR_WRITERS, write);
    let floor = spanned(writes, env.heads_written(&namespace, &heads, size).await?).await?;
    let row = |(name, span): (&str, Span)| {
        let took = span.keep(&format!("hot-{size}"), name)?;
        Ok(row("hot", size, name, vec![took]))
    };
    [
        ("quorate", span),
        ("shared config", shared),
        ("floor", floor),
    ]
    .into_iter()
    .map(row)
    .collect()
}

impl Seeded {
    async fn new(size: usize, layout: Layout) -> Result<Self> {
        let cluster = Box::pin(seed::cluster(size, layout)).await?;
        Ok(Self {
            client: cluster.client().await?,
            cluster,
            size,
            layout,
            changes: Cell::new(0),
        })
    }

    async fn operator(&self, name: &str) -> Result<Program> {
        let arguments = [
            "--leader-elect",
            "--pod-name",
            name,
            "--namespace-budget-mib=1024",
        ];
        let log = self.cluster.folder().join(format!("operator-{name}.log"));
        programs::operator(&self.cluster.kubeconfig(0), &arguments, &log).await
    }

    /// Puts a shared config between the ConfigMap and all configs.
    async fn share(&self, namespace: &str) -> Result<()> {
        let configs: Api<DistributedConfig> = Api::namespaced(self.client.clone(), namespace);
        let mut layers = seed::layers(0);
        let spec = json!({"layers": [layers[0]], "files": [{"path": "defaults.yaml"}]});
        let defaults = DistributedConfig::new(SOURCE, serde_json::from_value(spec)?);
        configs.create(&PostParams::default(), &defaults).await?;
        layers[0] =
            json!({"name": "defaults", "configRef": {"name": SOURCE, "file": "defaults.yaml"}});
        let patch = Patch::Merge(json!({"spec": {"layers": layers}}));
        for number in 0..self.size {
            configs
                .patch(
                    &self.layout.place(number).1,
                    &PatchParams::default(),
                    &patch,
                )
                .await?;
        }
        Ok(())
    }

    fn memory(&self, name: &str, operator: &Program) -> Result<Value> {
        let mut row = memory::row(name, &operator.process)?;
        let anonymous = operator
            .process
            .anonymous_mib()
            .context("no memory figure")?;
        row["kb_each"] = json!(rounded(anonymous * 1048.576 / float(self.size)));
        Ok(row)
    }

    /// Reads the metrics after a pause, since they go through all configs.
    async fn poll(&self, operator: &Program) -> Result<String> {
        sleep(Duration::from_secs_f64(0.01 + float(self.size) / 20_000.0)).await;
        Ok(operator.get("/metrics").await?.1)
    }

    /// Waits until a standby has prepared all configs. A build without the gauge prepares none.
    async fn until_warm(&self, standby: &Program) -> Result<()> {
        standby.ready().await?;
        while self.poll(standby).await?.contains("_standby_warm 0\n") {}
        Ok(())
    }

    async fn until_reconciled(&self, operator: &Program) -> Result<()> {
        loop {
            let metrics = self.poll(operator).await?;
            let value = |name: &str| sum(&metrics, |line| line.starts_with(name));
            if value("quorate_operator_reconcile_duration_seconds_count") >= float(self.size)
                && value("quorate_operator_queue_depth") < 1.0
            {
                return Ok(());
            }
        }
    }

    /// Waits for the end of the operator's work in the background. Returns all calls so far.
    async fn until_quiet(&self, pods: usize) -> Result<f64> {
        // The pages of a long list are few calls, but keep the API server busy.
        let longest_page = Duration::from_secs_f64(float(self.size) / 2_500.0);
        let (mut before, mut lists, mut listed) = (0.0, 0.0, Instant::now());
        loop {
            sleep(Duration::from_secs(1)).await;
            let now = calls(&self.client, "").await?;
            let pages = calls(&self.client, r#"verb="LIST""#).await?;
            // The periodic runs of configs with pods never end.
            if pods == 0 && pages > lists {
                (lists, listed) = (pages, Instant::now());
            }
            if now - before < 3.0 + float(pods) / 125.0 && listed.elapsed() > longest_page {
                return Ok(now);
            }
            before = now;
        }
    }

    /// Returns the time from `start` until all configs are reconciled, and those of the changes
    /// meanwhile.
    async fn change_until_reconciled(
        &self,
        operator: &Program,
        start: Instant,
    ) -> Result<(f64, Vec<Span>)> {
        let is_over = Cell::new(false);
        let reconciled = async {
            self.until_reconciled(operator).await?;
            is_over.set(true);
            anyhow::Ok(start.elapsed().as_secs_f64() * 1e3)
        };
        let changes = async {
            let mut times = vec![self.change().await?];
            while !is_over.get() {
                times.push(self.change().await?);
            }
            Ok(times)
        };
        tokio::try_join!(reconciled, changes)
    }

    async fn changes(&self, count: usize) -> Result<Vec<Span>> {
        stream::iter(0..count)
            .then(|_| self.change())
            .try_collect()
            .await
    }

    /// Changes another config each time. Returns the time until its head has the change.
    async fn change(&self) -> Result<Span> {
        let number = self.changes.replace(self.changes.get() + 1);
        // Steps of a prime visit all configs.
        let (namespace, name) = self.layout.place(number * 7919 % self.size);
        let written = self
            .heads_written(
                &namespace,
                &format!("metadata.name={}", names::head_name(&name)),
                1,
            )
            .await?;
        let configs: Api<DistributedConfig> = Api::namespaced(self.client.clone(), &namespace);
        let patch = Patch::Merge(json!({"spec": {"layers": seed::layers(100 + number)}}));
        let took = spanned(
            configs.patch(&name, &PatchParams::default(), &patch),
            written,
        )
        .await?;
        sleep(PAUSE).await;
        Ok(took)
    }

    /// Opens a watch on `count` heads. The result waits until each of them is written.
    async fn heads_written(
        &self,
        namespace: &str,
        fields: &str,
        count: usize,
    ) -> Result<impl Future<Output = Result<Instant>> + use<>> {
        let heads: Api<PartialObjectMeta<Secret>> = Api::namespaced(self.client.clone(), namespace);
        let mut events = heads
            .watch(&WatchParams::default().fields(fields), "0")
            .await?
            .boxed();
        let mut waiting = BTreeSet::new();
        while waiting.len() < count {
            if let WatchEvent::Added(head) = events.try_next().await?.context("the watch ended")? {
                waiting.insert(head.name_any());
            }
        }
        Ok(async move {
            while !waiting.is_empty() {
                if let WatchEvent::Modified(head) =
                    events.try_next().await?.context("the watch ended")?
                {
                    waiting.remove(&head.name_any());
                }
            }
            Ok(Instant::now())
        })
    }

    /// Returns the time of `kubectl quorate status -A`, and its peak memory shortly before its end.
    async fn status(&self) -> Result<(f64, f64)> {
        let environment = [(
            "KUBECONFIG",
            self.cluster.kubeconfig(0).display().to_string(),
        )];
        let (program, log) = (
            programs::path_of("kubectl-quorate")?,
            self.cluster.folder().join("status.log"),
        );
        let (start, mut peak) = (Instant::now(), 0.0);
        let mut plugin = Process::start(
            &program,
            &["status".to_owned(), "-A".to_owned()],
            &environment,
            &log,
        )?;
        while plugin.ended().is_none() {
            peak = plugin.peak_mib().unwrap_or(peak);
            sleep(Duration::from_millis(2)).await;
        }
        let (took, output) = (start.elapsed(), plugin.output());
        ensure!(
            output.lines().count() == self.size + 1,
            "status -A printed: {output:.500}"
        );
        Ok((took.as_secs_f64() * 1e3, peak))
    }
}
