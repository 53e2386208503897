//! Runs test executables.

use std::{
    io::{BufReader, Read},
    os::unix::process::ExitStatusExt,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{
        Mutex, PoisonError,
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::{
    artifacts::TestBinary,
    cpu::Meter,
    earlier,
    options::Options,
    output::{LINE, read_line},
    print,
    progress::{End, Failure, Progress},
    results::{BinaryResult, Outcome},
};

/// The interval of checks for ended programs and long-running tests.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to wait for the last events of an ended program. After a crash, its children may keep
/// the pipe open.
const REST: Duration = Duration::from_secs(30);

/// A line of a program's output.
struct Line {
    text: String,
    cut: bool,
    error: bool,
}

/// Runs all executables in the given order, some at a time, without the tests of an earlier report.
/// The test that must run alone comes last.
pub fn run_all(
    binaries: &[TestBinary],
    options: &Options,
    report: Option<&Value>,
) -> Vec<BinaryResult> {
    let waiting = Mutex::new(binaries.iter());
    let results = Mutex::new(Vec::new());
    // A function, so that the queue is unlocked while an executable runs.
    let next = || locked(&waiting).next();
    let work = || {
        while let Some(binary) = next() {
            let mut command = command(binary, options);
            command.args(options.skips.iter().flat_map(|name| ["--skip", name]));
            command.args(&options.filters);
            if let Some(test) = options.alone_in(&binary.label) {
                command.args(["--skip", test]);
            }
            if let Some(report) = report {
                command.args(earlier::skips(report, &binary.label));
                command.args(earlier::skips_by_part(&binary.executable, &options.skips));
            }
            let result = run(binary, command);
            print(&summary(&result));
            locked(&results).push(result);
        }
    };
    thread::scope(|scope| {
        for _ in 0..options.jobs {
            scope.spawn(work);
        }
    });
    let mut results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    for binary in binaries {
        if let Some(test) = options.alone_in(&binary.label) {
            results.push(run_alone(binary, test, options));
        }
    }
    results
}

fn run_alone(binary: &TestBinary, test: &str, options: &Options) -> BinaryResult {
    let mut command = command(binary, options);
    command.args(["--exact", test]);
    let labelled = TestBinary {
        label: format!("{}, alone", binary.label),
        ..binary.clone()
    };
    let result = run(&labelled, command);
    print(&summary(&result));
    result
}

fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn run(binary: &TestBinary, mut command: Command) -> BinaryResult {
    let start = Instant::now();
    let mut progress = Progress::default();
    let mut meter = Meter::new();
    let end = match command.spawn() {
        Ok(mut child) => follow(&mut child, &mut progress, &mut meter, &binary.label),
        Err(error) => End {
            success: false,
            status: format!("no start: {error}"),
        },
    };
    let (result, failure) = progress.end(&binary.label, start.elapsed().as_secs_f64(), &end);
    if let Some(failure) = failure {
        show(&binary.label, &failure);
    }
    BinaryResult {
        cpu_seconds: meter.seconds,
        ..result
    }
}

fn command(binary: &TestBinary, options: &Options) -> Command {
    // The executable ends with the runner, and its children end with the executable. Tests send
    // signals to programs, which would ignore SIGINT if a shell had started make in the background.
    let mut command = Command::new("env");
    command
        .args(["--default-signal", "setpriv", "--pdeathsig", "KILL", "--"])
        // Linux can share the processors by session, so that a busy program slows no other down.
        .arg("setsid")
        .arg(&binary.executable);
    // libtest reports the time of each test only in its unstable format, and a stable toolchain
    // accepts that format only with this variable. It is set when tests run, and does not affect
    // compilation. Scripts in tests that call cargo unset it: build scripts of some libraries
    // depend on it and would run again.
    command.env("RUSTC_BOOTSTRAP", "1");
    command.args([
        "-Z",
        "unstable-options",
        "--format",
        "json",
        "--report-time",
    ]);
    if let Some(threads) = options.threads_of(&binary.package) {
        command.arg(format!("--test-threads={threads}"));
    }
    if options.with_ignored.as_ref() == Some(&binary.package) {
        command.arg("--include-ignored");
    }
    // As cargo does. make's variables are only for programs that make starts directly.
    command
        .current_dir(&binary.folder)
        .env("CARGO_MANIFEST_DIR", &binary.folder);
    for variable in ["MAKEFLAGS", "MFLAGS", "MAKELEVEL", "CARGO_MAKEFLAGS"] {
        command.env_remove(variable);
    }
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Reads what a program writes until it ends.
fn follow(child: &mut Child, progress: &mut Progress, meter: &mut Meter, label: &str) -> End {
    // The channel is limited, so that a program that writes faster than it is read waits.
    let (sender, lines) = sync_channel(64);
    if let Some(output) = child.stdout.take() {
        read(output, false, sender.clone());
    }
    if let Some(output) = child.stderr.take() {
        read(output, true, sender);
    }
    let mut take = |lines: &Receiver<Line>, wait| {
        let taken = lines.recv_timeout(wait);
        let now = Instant::now();
        if let Ok(line) = &taken {
            if line.error {
                progress.other_line(&line.text);
            } else if let Some(failure) = progress.line(&line.text, line.cut, now) {
                show(label, &failure);
            }
        }
        for (name, minutes) in progress.long_running(now) {
            print(&format!(
                "still running after {minutes} min: {label}  {name}\n"
            ));
        }
        (taken.err(), progress.is_finished())
    };
    loop {
        let (nothing, _) = take(&lines, POLL_INTERVAL);
        let is_running = meter.observe(child.id());
        let status = if is_running {
            Ok(None)
        } else {
            child.try_wait()
        };
        match status {
            Ok(Some(status)) => {
                let ended = Instant::now();
                loop {
                    let (nothing, finished) = take(&lines, POLL_INTERVAL);
                    let (quiet, rested) = (nothing.is_some(), ended.elapsed() > REST);
                    // Events that were written are read, however late this process gets to it.
                    let over = if finished {
                        quiet || rested
                    } else {
                        quiet && rested
                    };
                    if over || nothing == Some(RecvTimeoutError::Disconnected) {
                        return end_of(status);
                    }
                }
            }
            Ok(None) if nothing == Some(RecvTimeoutError::Disconnected) => {
                thread::sleep(POLL_INTERVAL);
            }
            Ok(None) => {}
            Err(error) => {
                let status = format!("a status that cannot be read: {error}");
                return End {
                    success: false,
                    status,
                };
            }
        }
    }
}

/// Sends the lines of an output from another thread.
fn read(output: impl Read + Send + 'static, error: bool, lines: SyncSender<Line>) {
    thread::spawn(move || {
        let mut output = BufReader::new(output);
        while let Ok(Some((text, cut))) = read_line(&mut output, LINE) {
            if lines.send(Line { text, cut, error }).is_err() {
                break;
            }
        }
    });
}

fn end_of(status: ExitStatus) -> End {
    let text = match status.signal() {
        Some(signal) => format!("signal {signal}"),
        None => format!("exit code {}", status.code().unwrap_or_default()),
    };
    End {
        success: status.success(),
        status: text,
    }
}

fn show(label: &str, failure: &Failure) {
    let Failure { name, output } = failure;
    let output = output.trim_end();
    print(&format!(
        "\n---- FAILED: {label}  {name}\n{output}\n---- end of {name}\n\n"
    ));
}

fn summary(result: &BinaryResult) -> String {
    let ignored = result.count(|outcome| matches!(outcome, Outcome::Ignored(_)));
    let (ran, failed) = (result.ran(), result.failed());
    if ran + ignored == 0 {
        // With a filter, most executables run no tests.
        return String::new();
    }
    let mut line = format!(
        "{:>7.1} s  {}: {} passed",
        result.seconds,
        result.label,
        ran - failed
    );
    for (count, what) in [(failed, "FAILED"), (ignored, "ignored")] {
        if count > 0 {
            line.push_str(&format!(", {count} {what}"));
        }
    }
    line + "\n"
}
