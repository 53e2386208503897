//! Child processes that end with this process, even if that is killed.
//!
//! `setpriv --pdeathsig` makes the kernel kill the child when the thread that started it ends. So a
//! single thread, which lives as long as the process, starts all children.
//!
//! Each child has a session of its own, because Linux can share the processors by session. In the
//! session of all tests, an API server or an operator would get a fraction of one share, beside
//! eight for the pods of each node, and miss its time limits.

use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::{OnceLock, mpsc},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};

use crate::wait::DEADLINE;

/// The file with the ids of processes that may outlive this one, for `make demo KEEP=1`.
static PID_FILE: OnceLock<PathBuf> = OnceLock::new();

/// Lets processes that are started from now on outlive this one, unless they are dropped. Writes a
/// line `PID PROGRAM` for each, which `make demo-stop` reads.
pub fn detach(pid_file: PathBuf) {
    // Only the first call has an effect.
    let _ = PID_FILE.set(pid_file);
}

/// Whether [`detach`] was called.
#[must_use]
pub fn is_detached() -> bool {
    PID_FILE.get().is_some()
}

fn record(pid: u32, program: &Path) -> Result<()> {
    let Some(pid_file) = PID_FILE.get() else {
        return Ok(());
    };
    let mut pid_file = File::options().create(true).append(true).open(pid_file)?;
    writeln!(pid_file, "{pid} {}", fs::canonicalize(program)?.display())?;
    Ok(())
}

type Start = Box<dyn FnOnce() + Send>;

fn starter() -> &'static mpsc::SyncSender<Start> {
    static STARTER: OnceLock<mpsc::SyncSender<Start>> = OnceLock::new();
    STARTER.get_or_init(|| {
        let (sender, receiver) = mpsc::sync_channel::<Start>(16);
        thread::spawn(move || receiver.into_iter().for_each(|start| start()));
        sender
    })
}

/// A running program. It is killed when dropped.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// The file with the program's output.
    pub log: PathBuf,
}

impl Process {
    /// Starts a program with its output in a file.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn start(
        program: &Path,
        arguments: &[String],
        environment: &[(&str, String)],
        log: &Path,
    ) -> Result<Self> {
        let file = File::options()
            .create(true)
            .append(true)
            .open(log)
            .with_context(|| log.display().to_string())?;
        let mut command = if is_detached() {
            Command::new("setsid")
        } else {
            let mut command = Command::new("setpriv");
            command.args(["--pdeathsig", "KILL", "--", "setsid"]);
            command
        };
        command.arg(program).args(arguments);
        command.envs(environment.iter().map(|(name, value)| (name, value)));
        command
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file);
        let (sender, receiver) = mpsc::sync_channel(1);
        let start: Start = Box::new(move || drop(sender.send(command.spawn())));
        starter()
            .send(start)
            .map_err(|_| anyhow::anyhow!("the starting thread has ended"))?;
        let child = receiver
            .recv()?
            .with_context(|| format!("cannot start {}", program.display()))?;
        let process = Self {
            child,
            log: log.to_owned(),
        };
        record(process.pid(), program)?;
        Ok(process)
    }

    /// Returns the process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The ids of its child processes.
    #[must_use]
    pub fn children(&self) -> Vec<i32> {
        let parent = format!("\nPPid:\t{}\n", self.pid());
        let all = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        all.filter(|entry| {
            std::fs::read_to_string(entry.path().join("status"))
                .is_ok_and(|status| status.contains(&parent))
        })
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        if let Some(pid) = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw) {
            // The process may have ended already.
            let _ = kill_process(pid, signal);
        }
    }

    /// Returns the exit status, if the process has ended.
    pub fn ended(&mut self) -> Option<std::process::ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Kills the process (SIGKILL) and waits for its end.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        self.wait();
    }

    /// Waits for an end that is due, and fails with the output if it does not come.
    pub fn until_ended(&mut self) {
        let began = Instant::now();
        while self.ended().is_none() {
            assert!(
                began.elapsed() < DEADLINE,
                "waited {DEADLINE:?} for the process of {} to end:\n{}",
                self.log.display(),
                self.output()
            );
            thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits until the process ends, without a time limit.
    pub fn wait(&mut self) {
        let _ = self.child.wait();
    }

    /// Returns the output so far.
    #[must_use]
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Returns the used CPU time in seconds, with a resolution of 10 ms.
    #[must_use]
    pub fn cpu_seconds(&self) -> Option<f64> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid())).ok()?;
        // The program's name, in brackets, can contain any character. After it, utime and stime are
        // the 12th and 13th fields.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
        let mut ticks = || fields.next()?.parse::<f64>().ok();
        // USER_HZ is 100 on all supported platforms.
        Some((ticks()? + ticks()?) / 100.0)
    }

    /// Returns the resident memory in MiB (`VmRSS`).
    #[must_use]
    pub fn resident_mib(&self) -> Option<f64> {
        self.mib("VmRSS:")
    }

    /// Returns the resident memory that no file backs, in MiB (`RssAnon`).
    #[must_use]
    pub fn anonymous_mib(&self) -> Option<f64> {
        self.mib("RssAnon:")
    }

    /// Returns the highest resident memory so far, in MiB (`VmHWM`).
    #[must_use]
    pub fn peak_mib(&self) -> Option<f64> {
        self.mib("VmHWM:")
    }

    fn mib(&self, field: &str) -> Option<f64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix(field))?;
        line.split_whitespace()
            .next()?
            .parse::<f64>()
            .ok()
            .map(|kib| kib / 1024.0)
    }
}

/// Runs a command with this standard input, and returns its output.
///
/// # Errors
/// When it cannot be started, or ends before it has read the input.
pub fn output_for(command: &mut Command, input: &str) -> Result<Output> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    child
        .stdin
        .take()
        .context("no input")?
        .write_all(input.as_bytes())?;
    Ok(child.wait_with_output()?)
}

/// Prints the end of each log of Quorate's programs, in a folder and its subfolders, when a test
/// fails.
pub fn print_logs(folder: &Path) {
    let children = |folder: &Path| {
        fs::read_dir(folder)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
    };
    let (mut logs, folders): (Vec<_>, Vec<_>) = children(folder).partition(|path| path.is_file());
    logs.extend(
        folders
            .iter()
            .flat_map(|folder| children(folder))
            .filter(|path| path.is_file()),
    );
    logs.sort();
    for log in logs
        .iter()
        .filter(|log| log.extension().is_some_and(|ending| ending == "log"))
    {
        if is_ours(log) {
            let text = String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned();
            println!(
                "last lines of {}:\n{}",
                log.display(),
                crate::cluster::tail(&text)
            );
        }
    }
}

/// Whether a log is that of a program of Quorate or its tests. On a node, the container's name is
/// that of the folder.
fn is_ours(log: &Path) -> bool {
    let ours = ["operator", "sidecar", "client", "candidate", "terminal"];
    log.iter().rev().take(2).any(|name| {
        ours.iter()
            .any(|ours| name.to_string_lossy().contains(ours))
    })
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}
