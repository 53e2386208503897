//! Checks the histories in a folder, and prints what they show.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use quorate_testing::history::{Entry, Violation};

use crate::{
    checks, controls,
    fault::Fault,
    history::{self, Mark},
};

/// Returns the seconds from the end of the faults until each liveness check passed, and until the
/// first operation on each primitive.
fn recovery(history: &[Entry]) -> BTreeMap<&str, f64> {
    let healed = Mark::Healed.time(history).unwrap_or_default();
    let mut first = BTreeMap::new();
    for (at, subject) in Mark::Recovered
        .find(history)
        .chain(Mark::Done.find(history))
    {
        if let Some(after) = at.checked_sub(healed) {
            let what = subject.split_once(' ').map_or(subject, |(_, task)| task);
            let seconds = first.entry(what).or_insert(f64::MAX);
            *seconds = after.as_secs_f64().min(*seconds);
        }
    }
    first
}

fn seconds_of(history: &[Entry]) -> f64 {
    let time = |entry: Option<&Entry>| entry.map_or(0.0, |entry| entry.at.as_secs_f64());
    time(history.iter().max_by_key(|entry| entry.at)) - time(history.first())
}

/// Sums up a round.
pub fn line(name: &str, history: &[Entry], violations: &[Violation]) -> String {
    let faults: Vec<_> = Mark::Fault.find(history).map(|(_, fault)| fault).collect();
    format!(
        "{name}: {} violations in {} events of {:.0} s: {}",
        violations.len(),
        history.len(),
        seconds_of(history),
        faults.join(", ")
    )
}

pub fn check_folder(folder: &Path) -> Result<()> {
    let mut names = Vec::new();
    for file in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        names.extend(
            file?
                .file_name()
                .to_string_lossy()
                .strip_suffix(".jsonl")
                .map(str::to_owned),
        );
    }
    names.retain(|name| name != controls::NAME);
    names.sort();
    ensure!(
        !names.is_empty(),
        "{} has no history of a round",
        folder.display()
    );
    let (mut failed, mut operations, mut times) = (0, 0, BTreeMap::<String, Vec<f64>>::new());
    let mut faults = BTreeMap::<String, usize>::new();
    for name in &names {
        let history = history::read(&history::path(folder, name))?;
        let violations = checks::all(&history);
        if !violations.is_empty() {
            failed += 1;
            println!("{}", line(name, &history, &violations));
        }
        for violation in violations {
            println!("  {violation}");
        }
        operations += Mark::Done.find(&history).count();
        for (_, fault) in Mark::Fault.find(&history) {
            *faults.entry(fault.to_owned()).or_default() += 1;
        }
        times
            .entry("(length of a round)".to_owned())
            .or_default()
            .push(seconds_of(&history));
        for (what, seconds) in recovery(&history) {
            times.entry(what.to_owned()).or_default().push(seconds);
        }
    }
    println!("\n| Seconds after the faults | Least | Median | Most |\n|---|---|---|---|");
    for (what, mut all) in times {
        all.sort_by(f64::total_cmp);
        let [least, median, most] = [0, all.len() / 2, all.len() - 1].map(|index| all[index]);
        println!("| {what} | {least:.1} | {median:.1} | {most:.1} |");
    }
    let counts = Fault::value_variants().iter().map(|fault| {
        let rounds = faults.get(&fault.to_string()).unwrap_or(&0);
        format!("{fault} {rounds}")
    });
    println!("\nFaults: {}", counts.collect::<Vec<_>>().join(", "));
    println!(
        "\n{} rounds with {operations} operations, {failed} with violations",
        names.len()
    );
    let expected = controls::expected();
    let missed = controls::missed(
        &expected,
        &history::read(&history::path(folder, controls::NAME))?,
    );
    println!(
        "negative controls: {} of {} found",
        expected.len() - missed.len(),
        expected.len()
    );
    ensure!(
        missed.is_empty(),
        "these checks miss their defects: {missed:?}"
    );
    ensure!(
        failed == 0,
        "promises were broken: histories and logs are in {}",
        folder.display()
    );
    Ok(())
}
