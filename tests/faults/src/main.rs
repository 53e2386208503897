//! Runs the real programs under faults, and checks their histories: docs/development/faults.md.

mod author;
mod checks;
mod client;
mod control_plane;
mod controls;
mod disk;
mod etcd;
mod fault;
mod files;
mod heap;
mod history;
mod hygiene;
mod inject;
mod json_api;
mod network;
mod report;
mod round;
mod supervisor;
mod trend;
mod workload;

use std::{fs, path::PathBuf, time::Duration};

use anyhow::{Result, ensure};
use clap::Parser;

use crate::{control_plane::ControlPlane, fault::Fault};

#[derive(Parser)]
enum Command {
    /// Runs the negative controls, and the rounds that have no history yet.
    Run {
        #[command(flatten)]
        options: Options,
        #[arg(long, default_value_t = fault::CYCLE)]
        rounds: usize,
        /// The faults of every round, instead of those that the seed chooses. Those of the control
        /// plane take turns.
        #[arg(long, value_delimiter = ',')]
        faults: Vec<Fault>,
    },
    /// Checks the histories in a folder. Needs no cluster.
    Check { folder: PathBuf },
    /// Looks for resources that grow in a long run.
    Hygiene {
        #[command(flatten)]
        options: Options,
        /// The run has the events of this many minutes.
        #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u16).range(30..))]
        minutes: u16,
    },
    #[command(hide = true)]
    Client(client::Options),
}

#[derive(Clone, clap::Args)]
struct Options {
    /// The folder for histories and logs.
    folder: PathBuf,
    #[arg(long, default_value = "1")]
    seed: String,
    /// The number of sidecars.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u8).range(3..))]
    pods: u8,
    /// Leaves out the two further clusters, and with them Paxos and RedLock.
    #[arg(long)]
    one_cluster: bool,
    /// The seconds after which a missing recovery is a violation.
    #[arg(long, default_value_t = 90)]
    patience: u64,
    /// The TTL of all locks, and of the operators' Lease. Pauses and faults are in proportion, so
    /// a busy machine needs a longer one.
    #[arg(long, default_value = "6s", value_parser = duration)]
    ttl: Duration,
}

fn duration(text: &str) -> Result<Duration, String> {
    let span = text.parse::<quorate_crds::Span>();
    span.map(Into::into).map_err(|error| error.to_string())
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<()> {
    match Command::parse() {
        Command::Run {
            options,
            rounds,
            faults,
        } => {
            disk::isolate_mounts()?;
            run(&options, rounds, &faults).await?;
            report::check_folder(&options.folder)
        }
        Command::Check { folder } => report::check_folder(&folder),
        Command::Hygiene { options, minutes } => hygiene::run(&options, minutes).await,
        Command::Client(options) => client::run(options).await,
    }
}

async fn run(options: &Options, rounds: usize, chosen: &[Fault]) -> Result<()> {
    fs::create_dir_all(&options.folder)?;
    require_same_options(options, chosen)?;
    let path = |name: &str| history::path(&options.folder, name);
    let missing: Vec<_> = (0..rounds)
        .map(|number| (number, format!("round-{number:03}")))
        .filter(|(_, name)| !path(name).exists())
        .collect();
    // Nothing deletes the objects of a round, so the control plane is replaced now and then.
    for rounds in missing.chunks(fault::CYCLE) {
        let mut plane = ControlPlane::start(options).await?;
        if !path(controls::NAME).exists() {
            history::write(
                &path(controls::NAME),
                &controls::run(&plane, options).await?,
            )?;
        }
        for (number, name) in rounds {
            let faults = match chosen {
                [] => fault::of_round(&options.seed, *number),
                chosen => fault::chosen_for_round(chosen, *number),
            };
            let history = round::run(&mut plane, options, name, faults).await?;
            history::write(&path(name), &history)?;
            eprintln!("{}", report::line(name, &history, &checks::all(&history)));
        }
    }
    Ok(())
}

/// A run continues in its folder, which must not mix the rounds of different runs.
fn require_same_options(options: &Options, chosen: &[Fault]) -> Result<()> {
    let Options {
        folder,
        seed,
        pods,
        one_cluster,
        ttl,
        patience: _,
    } = options;
    let own = format!("seed {seed}, {pods} pods, one cluster: {one_cluster}, {ttl:?}, {chosen:?}");
    let file = folder.join("options.txt");
    if !file.exists() {
        fs::write(&file, &own)?;
    }
    let earlier = fs::read_to_string(&file)?;
    ensure!(
        earlier == own,
        "{} has a run with other options ({earlier}): delete it, or name another FOLDER",
        folder.display()
    );
    Ok(())
}
