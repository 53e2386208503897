//! Runs the events of hours within minutes, and looks for resources that grow.

use std::{collections::BTreeMap, fs, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use quorate_crds::names;
use quorate_harness::programs::http_get;
use tokio::time::{Instant, sleep};

use crate::{
    Options,
    author::Author,
    checks,
    control_plane::ControlPlane,
    etcd::decode,
    fault::Fault,
    heap, history, report, round,
    trend::{BATCHES, Trend, TrendClass},
    workload::{Setup, Workload},
};

const NAME: &str = "hygiene";
/// A step has the events of this many minutes, the usual life of a watch.
const STEP_MINUTES: u16 = 3;
/// A config changes every ten seconds.
const STEP_CHANGES: usize = 18;
/// Until then, acknowledged messages and Events only pile up.
const WARM_UP: Duration = Duration::from_secs(150);
/// Idempotency keys stay for a real hour, so the run must find that they grow.
const CONTROL: &str = "etcd: buckets of keys (negative control)";
/// The growth in a whole run that counts as none, as a part of the mean.
const TOLERANCE: f64 = 0.05;
/// Resident memory keeps the highest demand so far, so each burst of a busy machine raises it.
/// Leaks show in the allocated memory, and this only catches what is mapped or fragmented without
/// end.
const RESIDENT_TOLERANCE: f64 = 0.25;
const RESIDENT: &str = "resident heap and stacks, KiB";

type Sample = BTreeMap<String, f64>;

pub async fn run(options: &Options, minutes: u16) -> Result<()> {
    let plane = ControlPlane::start(options).await?;
    let setup = Setup {
        heap_counter: Some(heap::build_library(plane.home.cluster.folder())?),
        ..Setup::default()
    };
    let mut workload = Workload::start(&plane, options, NAME, setup).await?;
    let mut author = Author::start(workload.configs.clone(), options.ttl);
    let steps = (minutes / STEP_MINUTES).next_multiple_of(BATCHES);
    let began = Instant::now();
    while began.elapsed() < WARM_UP {
        step(&plane, &mut workload, &mut author).await?;
        sample(&plane, &workload).await?;
    }
    let (mut series, pids) = (BTreeMap::<_, Vec<_>>::new(), pids_of_operators(&workload));
    for number in 1..=steps {
        step(&plane, &mut workload, &mut author).await?;
        ensure!(
            pids == pids_of_operators(&workload),
            "an operator has restarted, which hides its leaks: use an idle machine"
        );
        for (name, value) in sample(&plane, &workload).await? {
            series.entry(name).or_default().push(value);
        }
        eprintln!("step {number} of {steps}");
    }
    fs::write(
        options.folder.join("samples.json"),
        serde_json::to_vec(&series)?,
    )?;
    let history = round::settle(&mut workload, &mut author).await?;
    drop((workload, plane));
    history::write(&history::path(&options.folder, NAME), &history)?;
    let violations = checks::all(&history);
    println!("{}", report::line(NAME, &history, &violations));
    judge(&series, f64::from(steps * STEP_MINUTES) / 60.0)?;
    ensure!(violations.is_empty(), "{violations:#?}");
    Ok(())
}

fn pids_of_operators(workload: &Workload) -> [u32; 2] {
    ["operator-0", "operator-1"].map(|name| workload.programs.lock()[name].process.pid())
}

/// A pod is replaced, a config comes and goes, and the active watches end.
async fn step(plane: &ControlPlane, workload: &mut Workload, author: &mut Author) -> Result<()> {
    let (home, changes) = (&plane.home, *author.changes.borrow());
    let config = format!("brief-{changes}");
    workload.configs.create(&config).await?;
    let replaced = workload.replace_pod(home, workload.pods.len() - 1).await?;
    workload.clean_up(home, &replaced).await?;
    home.network.set(Fault::WatchesExpired, true);
    sleep(Duration::from_millis(500)).await;
    home.network.set(Fault::WatchesExpired, false);
    author
        .changes
        .wait_for(|now| *now >= changes + STEP_CHANGES)
        .await?;
    // No garbage collector runs.
    for object in [
        format!("distributedconfigs/{config}"),
        format!("configmaps/{config}"),
        format!("rolebindings/{config}.quorate"),
        format!("roles/{config}.quorate"),
        format!("secrets?labelSelector={}={config}", names::LABEL_CONFIG),
    ] {
        home.recovery.delete(&workload.path(&object)).await?;
    }
    Ok(())
}

/// Returns the number after a name at the start of a line.
fn field(text: &str, name: &str) -> Result<usize> {
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
    Ok(value.with_context(|| format!("no {name}"))?.parse()?)
}

#[expect(clippy::cast_precision_loss, reason = "the amounts are small")]
async fn sample(plane: &ControlPlane, workload: &Workload) -> Result<Sample> {
    let mut sample = Sample::from([(CONTROL.to_owned(), 0.0)]);
    let mut add =
        |name: &str, amount: usize| *sample.entry(name.to_owned()).or_default() += amount as f64;
    let mut servers = Vec::new();
    for (name, program) in &*workload.programs.lock() {
        let group = match (&program.files, name.starts_with("client")) {
            (Some(_), _) => "sidecars",
            (None, true) => "clients",
            (None, false) if program.is_leader => "leader",
            (None, false) => "standby",
        };
        let process = Path::new("/proc").join(program.process.pid().to_string());
        let status = fs::read_to_string(process.join("status"))?;
        add(&format!("{group}: {RESIDENT}"), field(&status, "RssAnon:")?);
        add(
            &format!("{group}: allocated memory, KiB"),
            heap::take_least(program.process.pid())? / 1024,
        );
        if let Some(files) = &program.files {
            let directories = [&files.data, &files.stored]
                .into_iter()
                .filter_map(|link| link.parent());
            let entries = directories.map(|of| fs::read_dir(of).map_or(0, Iterator::count));
            add("sidecars: entries on disk", entries.sum());
        }
        match &program.address {
            Some(address) => servers.push((group, address.clone())),
            None => add(
                &format!("{group}: descriptors"),
                fs::read_dir(process.join("fd"))?.count(),
            ),
        }
    }
    for (group, address) in servers {
        let (_, metrics) = http_get(&address, "/metrics").await?;
        add(
            &format!("{group}: descriptors"),
            field(&metrics, "process_open_fds ")?,
        );
        add(
            &format!("{group}: tasks"),
            field(&metrics, "process_tasks ")?,
        );
    }
    add("API servers: watches", plane.home.network.open_watches());
    for pair in plane.etcd.list(NAME).await?.0 {
        if decode(&pair["key"]).contains("/counterkeybuckets/") {
            add(CONTROL, 1);
        } else {
            add("etcd: objects", 1);
            add("etcd: bytes", decode(&pair["value"]).len());
        }
    }
    Ok(sample)
}

fn judge(series: &BTreeMap<String, Vec<f64>>, hours: f64) -> Result<()> {
    println!("\n| Resource | Mean | Slope per hour, 95 % confidence | |\n|---|---|---|---|");
    let mut growing = Vec::new();
    for (name, samples) in series {
        let trend = Trend::of(samples);
        let (slope, margin) = (trend.growth / hours, trend.margin / hours);
        let is_resident = name.ends_with(RESIDENT);
        let class = trend.classify(if is_resident {
            RESIDENT_TOLERANCE
        } else {
            TOLERANCE
        });
        println!(
            "| {name} | {:.0} | {slope:+.1} ± {margin:.1} | {class:?} |",
            trend.mean
        );
        growing.extend((class == TrendClass::Grows).then_some(name));
    }
    ensure!(
        growing == [CONTROL],
        "exactly the negative control must grow, but these do: {growing:?}"
    );
    Ok(())
}
