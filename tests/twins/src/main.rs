//! Runs drawn scenarios with and without Quorate, and compares the two. docs/development/twins.md
//! describes it.

mod api;
mod audit;
mod batches;
mod configs;
mod container;
mod crowd;
mod draw;
mod exceptions;
mod feed;
mod gate;
mod guests;
mod history;
mod invariants;
mod known;
mod load;
mod logs;
mod manifests;
mod play;
mod pod;
mod pod_status;
mod rendezvous;
mod report;
mod scenario;
mod server;
mod site;
mod time;
mod tool;
mod tries;
mod twin;
mod world;

use std::{fs, path::PathBuf, process::ExitCode, time::Duration};

use anyhow::{Context, Result};
use clap::Parser;
use futures::{StreamExt, future, stream};
use quorate_harness::{cluster::root, programs};
use tokio::time::sleep;

use batches::Batch;
use rendezvous::Rendezvous;
use report::Outcome;
use scenario::Scenario;
use site::Site;

/// The first scenarios start one after the other, so that their load does not come at once.
const START_INTERVAL: Duration = Duration::from_millis(700);

/// Runs drawn scenarios with and without Quorate, and checks that protection does no harm.
#[derive(Parser)]
struct Options {
    /// The first seed.
    #[arg(long, default_value_t = draw::halts::FIRST_SEED)]
    from: u64,
    /// The number of seeds.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// Run only these seeds. Of a single one, print all that happens.
    #[arg(long, value_delimiter = ',', conflicts_with_all = ["from", "seeds"])]
    seed: Vec<u64>,
    /// Run the seeds of known-seeds.txt.
    #[arg(long, conflicts_with_all = ["from", "seeds", "seed"])]
    known: bool,
    /// The number of scenarios that run at once.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u16).range(1..))]
    at_once: u16,
    /// The operator, instead of that of this build.
    #[arg(long)]
    operator: Option<PathBuf>,
    /// Where each scenario's timeline and the operator's log are written, instead of target/twins.
    #[arg(long)]
    folder: Option<PathBuf>,
    /// Do not compare the lengths of outages, which a busy machine distorts.
    #[arg(long)]
    busy_machine: bool,
    /// Print the scenarios, and run none.
    #[arg(long)]
    list: bool,
    /// Run no scenarios, and measure this many workloads instead.
    #[arg(long)]
    crowd: Option<usize>,
    /// Measure only these parts of the crowd.
    #[arg(long, value_delimiter = ',', default_value = "source,burst,releases")]
    part: Vec<crowd::Part>,
}

impl Options {
    fn operator(&self) -> Result<PathBuf> {
        (self.operator.clone()).map_or_else(|| programs::path_of("quorate-operator"), Ok)
    }
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let options = Options::parse();
    if let Some(size) = options.crowd {
        crowd::measure(
            &Site::start(&options.operator()?, None).await?,
            size,
            &options.part,
        )
        .await?;
        return Ok(ExitCode::SUCCESS);
    }
    let seeds = if options.known {
        known::seeds()
    } else if options.seed.is_empty() {
        (options.from..options.from.saturating_add(options.seeds)).collect()
    } else {
        options.seed.clone()
    };
    let scenarios = seeds.into_iter().map(draw::scenario);
    if options.list {
        scenarios.for_each(|scenario| print!("{scenario}"));
        return Ok(ExitCode::SUCCESS);
    }
    let (mut outcomes, mut errors) = (Vec::new(), 0);
    for round in batches::rounds(scenarios, options.at_once.into()) {
        // A start blocks this task, so no scenario is played before all have ended.
        let sites = round.iter().map(|batch| site_for(&options, batch));
        let sites = future::try_join_all(sites).await?;
        let runs = sites.iter().zip(round);
        let runs = runs.map(|(site, batch)| run(&options, site, batch));
        for result in future::try_join_all(runs).await?.into_iter().flatten() {
            match result {
                Ok(outcome) => outcomes.push(outcome),
                Err(_) => errors += 1,
            }
        }
    }
    print!("\n{}", report::tables(&outcomes));
    if errors > 0 {
        println!("{errors} scenarios could not be played.");
    }
    let has_failed = errors > 0 || outcomes.iter().any(Outcome::has_failed);
    Ok(ExitCode::from(u8::from(has_failed)))
}

async fn site_for(options: &Options, batch: &Batch) -> Result<Site> {
    let rendezvous = batch.outage.map(|_| Rendezvous::of(&batch.scenarios));
    Site::start(&options.operator()?, rendezvous).await
}

/// Runs scenarios on one control plane.
async fn run(options: &Options, site: &Site, batch: Batch) -> Result<Vec<Result<Outcome>>> {
    let plays = (0..)
        .zip(batch.scenarios)
        .map(|(index, scenario)| async move {
            if index < u32::from(options.at_once) {
                sleep(START_INTERVAL * index).await;
            }
            let seed = scenario.seed;
            let outcome = run_one(options, site, scenario).await;
            if let Some(rendezvous) = &site.rendezvous {
                rendezvous.arrive(seed);
            }
            outcome.inspect_err(|error| println!("seed {seed} could not be played: {error:#}"))
        });
    let plays = stream::iter(plays).buffer_unordered(options.at_once.into());
    let plays = async { Ok(plays.collect().await) };
    let (results, ()) = tokio::try_join!(plays, site.play_outage(batch.outage))?;
    Ok(results)
}

async fn run_one(options: &Options, site: &Site, scenario: Scenario) -> Result<Outcome> {
    let (seed, history) = (scenario.seed, play::play(site, &scenario).await?);
    let outcome = Outcome::judge(scenario, history, !options.busy_machine);
    let log = site.operator_log(&format!("seed-{seed}-protected"));
    let story = format!("{}{}\n{log}", outcome.summary(), outcome.timeline());
    let folder = (options.folder.clone()).unwrap_or_else(|| root().join("target/twins"));
    let file = folder.join(format!("{seed}.txt"));
    fs::create_dir_all(&folder)?;
    fs::write(&file, &story).with_context(|| file.display().to_string())?;
    if options.seed.len() == 1 {
        print!("{story}");
    } else if outcome.has_failed() {
        println!("{}  see {}", outcome.summary(), file.display());
    }
    Ok(outcome)
}
