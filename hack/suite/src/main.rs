//! Runs compiled test executables and reports the results.
//!
//! ```text
//! cargo build --workspace --bins --tests --message-format=json-render-diagnostics |
//!     suite --jobs 2 --threads 2 --threads quorate-tests=6 --report target/suite/report.json
//! ```
//!
//! Each executable runs in the folder of its package, as with `cargo test`. Failures do not stop
//! the others. The last line is `N passed, N failed`, with `, N skipped` if tests were ignored or
//! cannot run on this machine.

mod artifacts;
mod cpu;
mod earlier;
mod events;
mod options;
mod output;
mod progress;
mod report;
mod results;
mod run;
mod tally;
mod text;

use std::{
    fs::File,
    io::{BufRead, BufReader, Write, stdin, stdout},
    path::Path,
    process::ExitCode,
};

use options::Options;
use report::Report;

fn main() -> ExitCode {
    match Options::parse(std::env::args().skip(1)).and_then(|options| perform(&options)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "suite: {error}");
            ExitCode::from(2)
        }
    }
}

/// Runs the requested task. Returns whether it succeeded.
fn perform(options: &Options) -> Result<bool, String> {
    if options.help {
        print(options::HELP);
        return Ok(true);
    }
    if !options.tally.is_empty() {
        let reports = options.tally.iter().map(|path| read_json(path));
        let tally = tally::Tally::of(&reports.collect::<Result<Vec<_>, _>>()?);
        print(&tally.table());
        return Ok(tally.is_well());
    }
    let mut binaries = artifacts::test_binaries(input(options.input.as_deref())?)?;
    binaries.retain(|binary| options.selects(&binary.package));
    artifacts::longest_first(&mut binaries, &options.long);
    if options.list {
        for binary in &binaries {
            print(&format!("{}\n", binary.executable.display()));
        }
        return Ok(true);
    }
    if let Some(skipped) = &options.skipped {
        // Removes the skipped tests of an earlier run.
        let _ = std::fs::remove_file(skipped);
    }
    let earlier = options.after.as_deref().map(read_json).transpose()?;
    let mut results = run::run_all(&binaries, options, earlier.as_ref());
    for (label, path) in &options.texts {
        let text = std::fs::read_to_string(path)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        results.push(text::results(label, &text));
    }
    let skipped = options
        .skipped
        .as_ref()
        .and_then(|path| std::fs::read_to_string(path).ok());
    let report = Report::new(results, &skipped.unwrap_or_default());
    if let Some(path) = &options.report {
        write_report(path, &report)?;
    }
    print(&report.tables());
    Ok(report.is_well())
}

fn input(path: Option<&Path>) -> Result<Box<dyn BufRead>, String> {
    let Some(path) = path else {
        return Ok(Box::new(stdin().lock()));
    };
    let file = File::open(path);
    let file = file.map_err(|error| format!("cannot open {}: {error}", path.display()))?;
    Ok(Box::new(BufReader::new(file)))
}

fn read_json(path: &Path) -> Result<serde_json::Value, String> {
    let text = std::fs::read(path).map_err(|error| error.to_string());
    text.and_then(|text| serde_json::from_slice(&text).map_err(|error| error.to_string()))
        .map_err(|error| format!("cannot read the report {}: {error}", path.display()))
}

/// Writes the report in one step, because `repeat.sh` treats a report as a finished run.
fn write_report(path: &Path, report: &Report) -> Result<(), String> {
    let unfinished = path.with_extension("json.new");
    let folder = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(folder)
        .and_then(|()| std::fs::write(&unfinished, format!("{:#}\n", report.to_json())))
        .and_then(|()| std::fs::rename(&unfinished, path))
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Prints a block in one piece. Continues if the standard output is closed.
fn print(text: &str) {
    let mut out = stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}
