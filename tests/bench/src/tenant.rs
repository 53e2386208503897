//! `make soak PART=tenant`: one tenant abuses its namespace and every port, while another one
//! changes its config.
//!
//! The abuse also slows down the API server, which the tenants share and Quorate cannot protect. So
//! each change is followed by the same two writes and two watch events without Quorate: the floor.

mod abuse;

use std::{fs, path::PathBuf, time::Duration};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream::BoxStream};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, Resource,
    api::{ListParams, Patch, PatchParams},
    runtime::watcher::Event,
};
use quorate_crds::DistributedConfig;
use quorate_harness::{
    Cluster,
    cluster::{client, root},
    files, helm, images,
    programs::{self, Program},
    soak::Soak,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::{Instant, sleep, timeout};

use crate::{objects, results::percentile, volume};

/// The default length of the abuse. `QUORATE_SOAK` sets another.
const SECONDS: u64 = 600;
const UNDISTURBED_SAMPLES: usize = 200;
/// The pause before each measured write, in which the status of the one before is written.
const PAUSE: Duration = Duration::from_millis(150);
/// The name of the suspended config and of the Secret that measure the floor.
const FLOOR: &str = "floor";

pub async fn run() -> Result<()> {
    println!("profile: {}", images::own_profile());
    let cluster = Cluster::start().await?;
    cluster.install_crds().await?;
    helm::give_operator_rights(&cluster, &[])?;
    let operator = start_operator(&cluster).await?;
    let volume = volume(&cluster)?;
    let directory = format!("--directory={}", volume.path().display());
    let arguments = [
        "--config=web",
        "--namespace=default",
        "--api=127.0.0.1:0",
        &directory,
    ];
    let log = cluster.folder().join("sidecar.log");
    let sidecar = programs::sidecar(&cluster.kubeconfig(0), &arguments, &log).await?;
    let mut neighbour = Neighbour::new(
        &cluster.client().await?,
        volume.path().join("web/value.json"),
    );
    neighbour.measure(|samples| samples < 3).await?;
    println!("undisturbed:");
    report(
        neighbour
            .measure(|samples| samples < UNDISTURBED_SAMPLES)
            .await?,
    );

    let tenant = abuse::Tenant::new(client(&abuse::kubeconfig(&cluster)?).await?);
    let ports = [
        (operator.address.clone(), "/livez"),
        (sidecar.address.clone(), "/livez"),
        (sidecar.api_address().await?, "/v1/configs"),
    ];
    // Tasks of their own, so that they do not delay the clock of the measurement.
    let mut floods = tokio::spawn(abuse::flood_ports(ports));
    let writes = tokio::spawn(async move { tenant.write_during(&Soak::of(SECONDS)).await });
    let disturbed = tokio::select! {
        measured = neighbour.measure(|samples| samples == 0 || !writes.is_finished()) => measured?,
        failed = &mut floods => match failed?? {},
    };
    floods.abort();
    writes.await??;
    println!("beside the abuse:");
    let [abused, abused_floor] = report(disturbed);

    let [operator_limit, sidecar_limit] = memory_limits()?;
    // The other half belongs to the workers, which the kernel holds to it.
    let operator_limit = operator_limit / 2.0;
    check("sidecar", &sidecar, sidecar_limit)?;
    check("operator", &operator, operator_limit)?;
    drop(operator);
    let operator = start_operator(&cluster).await?;
    neighbour.measure(|samples| samples < 30).await?;
    check("operator after a restart", &operator, operator_limit)?;

    let ratio = abused / abused_floor;
    println!("p99: {ratio:.2} times that of the bare client");
    ensure!(
        ratio <= 1.5,
        "the changes took more than 1.5 times as long as the bare client's writes"
    );
    Ok(())
}

/// Measures the floor beside the same objects, while no program of Quorate runs and no port is
/// flooded. No operator can be faster than that.
pub async fn run_without_quorate() -> Result<()> {
    let cluster = Cluster::start().await?;
    cluster.install_crds().await?;
    let mut neighbour = Neighbour::new(&cluster.client().await?, PathBuf::new());
    let (mut calm, mut abused) = (Vec::new(), Vec::new());
    neighbour.floor().await?;
    while calm.len() < UNDISTURBED_SAMPLES {
        calm.push(neighbour.floor().await?);
    }
    let tenant = abuse::Tenant::new(client(&abuse::kubeconfig(&cluster)?).await?);
    let writes = tokio::spawn(async move { tenant.write_during(&Soak::of(SECONDS)).await });
    while abused.is_empty() || !writes.is_finished() {
        abused.push(neighbour.floor().await?);
    }
    writes.await??;
    print_times("undisturbed", calm);
    print_times("beside the abuse", abused);
    Ok(())
}

async fn start_operator(cluster: &Cluster) -> Result<Program> {
    let kubeconfig = cluster.kubeconfig_of("quorate-system:quorate-operator")?;
    let operator =
        programs::operator(&kubeconfig, &[], &cluster.folder().join("operator.log")).await?;
    operator.ready().await?;
    Ok(operator)
}

/// Returns the chart's limits for operator and sidecar, in MiB.
fn memory_limits() -> Result<[f64; 2]> {
    let values = fs::read_to_string(root().join("charts/quorate/values.yaml"))?;
    let limit = |line: &str| {
        line.trim()
            .strip_prefix("limits: {memory: ")?
            .strip_suffix("Mi}")?
            .parse()
            .ok()
    };
    let limits: Vec<f64> = values.lines().filter_map(limit).collect();
    limits
        .try_into()
        .ok()
        .context("values.yaml does not have two memory limits")
}

fn check(name: &str, program: &Program, limit: f64) -> Result<()> {
    let peak = program
        .process
        .peak_mib()
        .with_context(|| format!("the {name} has ended"))?;
    println!("{name}: at most {peak:.0} of {limit} MiB");
    ensure!(peak <= limit, "the {name} is beyond its memory limit");
    let log = program.process.output();
    let panic = log.lines().find(|line| line.contains("panic"));
    ensure!(panic.is_none(), "the {name} logged {panic:?}");
    Ok(())
}

/// Prints the times of changes and of the floor, and returns their 99th percentiles.
fn report([changes, floor]: [Vec<f64>; 2]) -> [f64; 2] {
    [print_times("changes", changes), print_times("floor", floor)]
}

fn print_times(name: &str, samples: Vec<f64>) -> f64 {
    let (count, at) = (samples.len(), percentile(samples));
    println!("  {name}: p50 {} ms, p99 {} ms, of {count}", at(50), at(99));
    at(99)
}

/// The tenant that behaves.
struct Neighbour {
    configs: Watched<DistributedConfig>,
    secrets: Watched<Secret>,
    file: PathBuf,
    sample: usize,
}

impl Neighbour {
    fn new(client: &Client, file: PathBuf) -> Self {
        Self {
            configs: Watched::new(Api::default_namespaced(client.clone())),
            secrets: Watched::new(Api::default_namespaced(client.clone())),
            file,
            sample: 0,
        }
    }

    /// Returns the milliseconds from a change to its file, and those of the floor.
    async fn measure(&mut self, goes_on: impl Fn(usize) -> bool) -> Result<[Vec<f64>; 2]> {
        let (mut changes, mut floor) = (Vec::new(), Vec::new());
        while goes_on(changes.len()) {
            self.sample += 1;
            let payload = objects::payload(self.sample);
            let mut config = objects::config("web", self.sample)?;
            // With this, the config needs a worker, as those of the other tenant do.
            config.spec.validation.get_or_insert_default();
            sleep(PAUSE).await;
            let start = Instant::now();
            self.configs.write(&config).await?;
            let has_arrived =
                || fs::read_to_string(&self.file).is_ok_and(|text| text.contains(&payload));
            let arrived = files::moment("the change to arrive", has_arrived).await?;
            changes.push((arrived - start).as_secs_f64() * 1e3);
            floor.push(self.floor().await?);
        }
        Ok([changes, floor])
    }

    /// Returns the milliseconds of the two writes and the two watch events of a change.
    async fn floor(&mut self) -> Result<f64> {
        self.sample += 1;
        let mut suspended = objects::config(FLOOR, self.sample)?;
        suspended.spec.suspend = true;
        sleep(PAUSE).await;
        let start = Instant::now();
        self.configs.write_and_see(&suspended).await?;
        self.secrets
            .write_and_see(&objects::secret(FLOOR, self.sample))
            .await?;
        Ok(start.elapsed().as_secs_f64() * 1e3)
    }
}

/// A kind, with the versions that a watch shows of its object [`FLOOR`].
struct Watched<K> {
    api: Api<K>,
    versions: BoxStream<'static, Option<u64>>,
}

impl<K> Watched<K>
where
    K: Resource + Clone + Serialize + DeserializeOwned + std::fmt::Debug + 'static,
{
    fn new(api: Api<K>) -> Self {
        let by_name = ListParams::default().fields(&format!("metadata.name={FLOOR}"));
        let versions =
            quorate_client::watch(api.clone(), by_name, PAUSE).map(|event| match event {
                Ok(Event::Apply(raw) | Event::InitApply(raw)) => {
                    raw.identity().resource_version.as_ref()?.parse().ok()
                }
                _ => None,
            });
        Self {
            api,
            versions: versions.boxed(),
        }
    }

    async fn write(&self, object: &K) -> Result<u64> {
        let name = object.meta().name.as_deref().context("no name")?;
        let written = self
            .api
            .patch(name, &PatchParams::apply("soak"), &Patch::Apply(object))
            .await?;
        Ok(written
            .meta()
            .resource_version
            .as_ref()
            .context("no version")?
            .parse()?)
    }

    async fn write_and_see(&mut self, object: &K) -> Result<()> {
        let written = Some(self.write(object).await?);
        let seen = self
            .versions
            .by_ref()
            .any(|version| async move { version >= written });
        timeout(Duration::from_secs(60), seen).await?;
        Ok(())
    }
}
