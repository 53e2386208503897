//! The deterministic simulator: one seed, one history. docs/development/reliability.md describes
//! it.
//!
//! For tests only: a failed expectation panics, which counts as a violation.
#![allow(clippy::expect_used, clippy::panic, clippy::unwrap_used)]

mod checks;
mod child;
mod cluster;
mod control_plane;
mod dice;
mod faults;
mod link;
mod lost_nodes;
mod network;
mod node;
mod probes;
mod programs;
mod scenarios;
mod targeted_faults;
mod trace;
mod tries;
mod world;

use std::{
    collections::{BTreeMap, VecDeque},
    fs, io, panic,
    path::PathBuf,
    process::ExitCode,
    sync::OnceLock,
    time::Duration,
};

use clap::Parser;
use quorate_coordination::{SIM_SYSTEM, SimSystem};
use quorate_sim_kernel as kernel;
use quorate_testing::history::Violation;
use tracing_subscriber::EnvFilter;

use child::Child;
use trace::Report;
use world::World;

/// Runs Quorate's programs under random faults in virtual time, and checks their promises.
#[derive(Parser)]
struct Options {
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// The number of seeds.
    #[arg(long, default_value_t = 500)]
    seeds: u64,
    /// Replay one seed, and print all that happens.
    #[arg(long, conflicts_with_all = ["from", "seeds"])]
    seed: Option<u64>,
    /// Write the history of that seed to this file.
    #[arg(long, requires = "seed")]
    history: Option<PathBuf>,
    /// Skip the seeds of all other scenarios.
    #[arg(long, value_parser = scenarios::ALL.map(|(name, _)| name))]
    scenario: Option<String>,
    /// End after the first seed with a violation.
    #[arg(long)]
    fail_fast: bool,
    /// Print the hash of each history.
    #[arg(long)]
    hashes: bool,
    /// Print the further tries of each seed, and what they have cost.
    #[arg(long)]
    tries: bool,
    /// The number of seeds that run at once.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
    /// Be the child process that simulates this seed.
    #[arg(long, hide = true)]
    child: Option<u64>,
}

fn main() -> io::Result<ExitCode> {
    let options = Options::parse();
    let is_replay = options.seed.is_some();
    if let Some(seed) = options.child {
        prepare(is_replay);
        let report = kernel::host::run(move || simulate(seed, is_replay, options.history))?;
        fs::write(child::REPORT_FILE, serde_json::to_vec(&report)?)?;
        return Ok(ExitCode::SUCCESS);
    }
    let libfaketime = child::libfaketime()?;
    let all = options.from..options.from + options.seeds;
    let is_wanted = |seed: &u64| {
        options
            .scenario
            .iter()
            .all(|name| name == scenarios::of(*seed).0)
    };
    let mut seeds = options
        .seed
        .map_or(all, |seed| seed..seed + 1)
        .filter(is_wanted);
    let (mut running, mut counts) = (VecDeque::new(), BTreeMap::<String, u64>::new());
    let (mut done, mut failed) = (0, 0);
    while failed == 0 || !options.fail_fast {
        for seed in seeds
            .by_ref()
            .take(usize::from(options.jobs) - running.len())
        {
            running.push_back((seed, Child::start(seed, &options, &libfaketime)?));
        }
        let Some((seed, child)) = running.pop_front() else {
            break;
        };
        let report = match child.wait() {
            Ok(report) => report,
            Err(error) => Report {
                violations: vec![crash(&error)],
                ..Report::default()
            },
        };
        let name = format!("seed {seed} ({})", scenarios::of(seed).0);
        if options.hashes || is_replay {
            println!("{name} has the hash {:016x}", report.hash);
        }
        if options.tries {
            let figures = (report.counts.iter()).filter(|(what, _)| tries::is_figure(what));
            println!("{name} has {:?}", figures.collect::<BTreeMap<_, _>>());
        }
        for violation in &report.violations {
            let text = violation.to_string();
            println!(
                "{name} violates {:.900}",
                text.split_whitespace().collect::<Vec<_>>().join(" ")
            );
        }
        for (what, count) in report.counts {
            *counts.entry(what).or_default() += count;
        }
        done += 1;
        failed += usize::from(!report.violations.is_empty());
    }
    for (_, child) in running {
        drop(child.wait());
    }
    for (what, count) in counts {
        println!("{count:>9}  {what}");
    }
    println!("{done} seeds, {failed} with violations");
    Ok(u8::from(failed > 0).into())
}

fn prepare(is_replay: bool) {
    SIM_SYSTEM.get_or_init(|| SimSystem {
        since_boot: kernel::since_boot,
        fill_random: kernel::fill_random,
    });
    // The filter draws random numbers, and a replay must draw no more than any other run.
    let filter = EnvFilter::new("quorate=debug");
    if is_replay {
        let log = tracing_subscriber::fmt().without_time().with_ansi(false);
        log.with_env_filter(filter).init();
    }
}

fn simulate(seed: u64, is_replay: bool, history: Option<PathBuf>) -> Report {
    // Runtimes catch the panics of their tasks.
    static PANIC: OnceLock<Violation> = OnceLock::new();
    panic::set_hook(Box::new(|info| drop(PANIC.set(crash(info)))));
    let mut world = World::new(seed, is_replay);
    watch_waits(&mut world, checks::statuses::Waits::default());
    let _ = panic::catch_unwind(panic::AssertUnwindSafe(|| {
        scenarios::of(seed).1(&mut world);
    }));
    if let Some(path) = history {
        let line = |entry| serde_json::to_string(entry).unwrap() + "\n";
        fs::write(
            path,
            world.trace.history.iter().map(line).collect::<String>(),
        )
        .unwrap();
    }
    let mut report = world.trace.report();
    for (what, count) in tries::figures(&world.trace) {
        *report.counts.entry(what).or_default() += count;
    }
    report.violations.extend(PANIC.get().cloned());
    // The process ends anyway, and freeing everything takes a while.
    std::mem::forget(world);
    report
}

/// Checks the waits of all configs every five seconds.
fn watch_waits(world: &mut World, mut waits: checks::statuses::Waits) {
    world.after(Duration::from_secs(5), |world| {
        waits.check(world);
        watch_waits(world, waits);
    });
}

fn crash(why: &impl ToString) -> Violation {
    Violation {
        check: "no-panic".to_owned(),
        detail: why.to_string(),
    }
}
