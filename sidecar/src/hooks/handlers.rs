//! Decides which processes get a reload signal, and when. The signal would end a process without a
//! handler: a worker, a wrapper script, or a program that is still starting.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read},
    iter::successors,
    time::Duration,
};

use quorate_coordination::{Boottime, Clock};
use rustix::process::{Pid, Signal};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};

use super::names::{self, Names};
use crate::options::SignalTo;

const LONGEST_WAIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// These do what they are meant to without a handler.
const TERMINATING: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::QUIT];
/// Bounds the walk to the first process, because a reused pid could close a circle.
const MAX_ANCESTORS: usize = 64;
/// How much of a command line is searched for a script.
const MAX_COMMAND_BYTES: u64 = 8 << 10;
/// The unit of a start time in `/proc`.
const TICKS_PER_SECOND: u64 = 100;

/// What a process would do with the signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disposition {
    Caught,
    /// It takes the signal by `signalfd` or `sigwait`.
    Blocked,
    Ignored,
    Default,
}

/// A process with the program's name.
#[derive(Debug)]
struct Process {
    pid: i32,
    /// Its parent, the parent of that, and so on, whatever their names are.
    ancestors: Vec<i32>,
    disposition: Disposition,
    /// Whether it is so young that it may yet install a handler.
    is_starting: bool,
}

/// What a look at all processes has found.
#[derive(Debug, Default)]
struct Found {
    processes: Vec<Process>,
    /// Whether no process has the program's name, so that these only run it. The user may not have
    /// meant them, so none gets a signal that it does not handle.
    are_by_command: bool,
    /// The names of the application's processes.
    seen: Vec<Names>,
}

impl Found {
    fn recipients(&self, signal: Signal) -> impl Iterator<Item = &Process> {
        self.processes.iter().filter(move |one| {
            one.handles() || !(self.are_by_command || one.is_spared(&self.processes, signal))
        })
    }

    fn is_due(&self, signal: Signal) -> bool {
        if self.are_by_command {
            // Only a process that is starting may yet install a handler.
            are_ready(&self.processes, signal) || !self.processes.iter().any(|one| one.is_starting)
        } else {
            TERMINATING.contains(&signal) || are_ready(&self.processes, signal)
        }
    }
}

/// Returns when the signal is due. Without any such process that is at once, so that sending
/// reports the error.
pub async fn wait_for_handler(to: &SignalTo) {
    let deadline = Instant::now() + LONGEST_WAIT;
    while Instant::now() < deadline {
        if observe(to).await.unwrap_or_default().is_due(to.signal) {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
    tracing::warn!(
        "{} has shown no handler for the reload signal within {} s",
        to.program,
        LONGEST_WAIT.as_secs()
    );
}

/// Returns the processes that get the signal now, or why there is none.
pub async fn recipients(to: &SignalTo) -> Result<Vec<Pid>, String> {
    let found = observe(to)
        .await
        .map_err(|error| format!("/proc: {error}"))?;
    let chosen = found.recipients(to.signal);
    let pids: Vec<_> = chosen.filter_map(|one| Pid::from_raw(one.pid)).collect();
    if found.processes.is_empty() {
        Err(names::not_found(&to.program, &found.seen))
    } else if pids.is_empty() {
        Err(format!(
            "{} gets no signal, because it has no handler for it: give it one, or use another hook",
            to.program
        ))
    } else {
        Ok(pids)
    }
}

/// Many programs block all signals for a moment while they start a child or a thread, so a blocked
/// signal counts only if a second look confirms it.
async fn observe(to: &SignalTo) -> io::Result<Found> {
    let look = |to: SignalTo| spawn_blocking(move || matching(&to));
    let is_blocked = |one: &Process| one.disposition == Disposition::Blocked;
    let first = look(to.clone()).await??;
    if !first.processes.iter().any(is_blocked) {
        return Ok(first);
    }
    sleep(POLL_INTERVAL).await;
    let mut second = look(to.clone()).await??;
    for process in second.processes.iter_mut().filter(|one| is_blocked(one)) {
        let before = first.processes.iter().find(|one| one.pid == process.pid);
        process.disposition = before.map_or(Disposition::Default, |one| one.disposition);
    }
    Ok(second)
}

fn matching(to: &SignalTo) -> io::Result<Found> {
    let named = |entry: fs::DirEntry| {
        let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
        Some((pid, Names::parse(&read(pid, "comm")?, &command_line(pid))))
    };
    let mut all: BTreeMap<_, _> = fs::read_dir("/proc")?.flatten().filter_map(named).collect();
    let select = |all: &BTreeMap<i32, Names>, is_meant: fn(&Names, &str) -> bool| -> Vec<_> {
        let meant = all.iter().filter(|(_, names)| is_meant(names, &to.program));
        meant
            .filter_map(|(pid, _)| Process::read(*pid, to.signal))
            .collect()
    };
    let processes = select(&all, Names::is_named);
    if !processes.is_empty() {
        return Ok(Found {
            processes,
            ..Found::default()
        });
    }
    let runners = all.iter().filter(|(_, names)| names.runs_hooks());
    let runners: Vec<_> = runners.map(|(pid, _)| *pid).collect();
    all.retain(|pid, names| {
        !names.is_ours() && !ancestors(*pid).any(|above| runners.contains(&above))
    });
    let processes = select(&all, Names::runs);
    // Where containers share their processes, the first one is the pod's sandbox.
    all.remove(&1);
    Ok(Found {
        processes,
        are_by_command: true,
        seen: all.into_values().collect(),
    })
}

fn ancestors(pid: i32) -> impl Iterator<Item = i32> {
    let parent = |pid: &i32| i32::try_from(stat(*pid, 4)?).ok();
    successors(parent(&pid), parent).take(MAX_ANCESTORS)
}

/// The start of a process's command line, which may be long and need not be text.
fn command_line(pid: i32) -> String {
    let mut bytes = Vec::new();
    if let Ok(file) = fs::File::open(format!("/proc/{pid}/cmdline")) {
        // A process that has ended has none.
        let _ = file.take(MAX_COMMAND_BYTES).read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn read(pid: i32, file: &str) -> Option<String> {
    fs::read_to_string(format!("/proc/{pid}/{file}")).ok()
}

/// Reads the field of `stat` that has this number in proc(5). The second one is the name, which may
/// contain anything.
fn stat(pid: i32, number: usize) -> Option<u64> {
    let stat = read(pid, "stat")?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    fields.nth(number - 3)?.parse().ok()
}

impl Disposition {
    /// Reads the files `status` and `wchan` of a process. Returns `None` if it has ended.
    fn parse(status: &str, wait_channel: &str, signal: Signal) -> Option<Self> {
        let field = |name: &str| {
            status
                .lines()
                .find_map(|line| line.strip_prefix(name))
                .map(str::trim)
        };
        let is_in = |name| {
            Some(u64::from_str_radix(field(name)?, 16).ok()? & (1 << (signal.as_raw() - 1)) != 0)
        };
        // A process whose first thread has ended looks like a zombie too.
        let has_other_threads = field("Threads:").is_some_and(|count| count != "1");
        if field("State:")?.starts_with(['Z', 'X']) && !has_other_threads {
            return None;
        }
        // The kernel unblocks the signals for as long as a thread waits for them.
        let is_in_sigwait = wait_channel.contains("sigtimedwait");
        // In a sandbox that shows no masks, every process gets the signal.
        Some(if is_in("SigCgt:").unwrap_or(true) {
            Self::Caught
        } else if is_in_sigwait || is_in("SigBlk:")? {
            Self::Blocked
        } else if is_in("SigIgn:")? {
            Self::Ignored
        } else {
            Self::Default
        })
    }
}

impl Process {
    fn read(pid: i32, signal: Signal) -> Option<Self> {
        let wait_channel = read(pid, "wchan").unwrap_or_default();
        let started = Duration::from_secs(stat(pid, 22)? / TICKS_PER_SECOND);
        Some(Self {
            pid,
            ancestors: ancestors(pid).collect(),
            disposition: Disposition::parse(&read(pid, "status")?, &wait_channel, signal)?,
            is_starting: Boottime.now().saturating_sub(started) < LONGEST_WAIT,
        })
    }

    const fn handles(&self) -> bool {
        matches!(self.disposition, Disposition::Caught | Disposition::Blocked)
    }

    fn descends_from(&self, other: &Self) -> bool {
        self.ancestors.contains(&other.pid)
    }

    fn is_below_handler(&self, all: &[Self]) -> bool {
        all.iter()
            .any(|other| other.handles() && self.descends_from(other))
    }

    fn is_above_handler(&self, all: &[Self]) -> bool {
        all.iter()
            .any(|other| other.handles() && other.descends_from(self))
    }

    /// Whether the process leaves the signal to another one, as a worker or as a wrapper.
    fn is_spared(&self, all: &[Self], signal: Signal) -> bool {
        if self.handles() {
            false
        } else if TERMINATING.contains(&signal) {
            // A parent without a handler would leave its children behind.
            self.is_below_handler(all)
        } else {
            self.is_above_handler(all) || all.iter().any(|other| self.descends_from(other))
        }
    }
}

/// Waiting for workers and wrappers would delay every reload. A young process that looks like a
/// wrapper may be a master that has started its workers first.
fn are_ready(all: &[Process], signal: Signal) -> bool {
    all.iter().all(|process| {
        process.handles()
            || process.is_below_handler(all)
            || process.disposition == Disposition::Ignored && process.is_above_handler(all)
            || !process.is_starting && process.is_spared(all, signal)
    })
}

#[cfg(test)]
mod tests {
    use super::{
        Disposition::{Blocked, Caught, Default, Ignored},
        *,
    };

    /// Processes from pid 0 on, each of which is the child of the one before.
    fn chain(dispositions: &[Disposition], is_starting: bool) -> Vec<Process> {
        let process = |(pid, &disposition): (i32, &Disposition)| Process {
            pid,
            ancestors: (0..pid).collect(),
            disposition,
            is_starting,
        };
        (0..).zip(dispositions).map(process).collect()
    }

    #[test]
    fn the_masks_say_what_a_process_does() {
        let status = |mask: &str| {
            "State:\tS\nThreads:\t1\nSigBlk:\t0\nSigIgn:\t0\nSigCgt:\t0\n"
                .replace(&format!("{mask}:\t0"), &format!("{mask}:\t1"))
        };
        for (status, channel, expected) in [
            (status("none"), "0", Some(Default)),
            (status("SigIgn"), "0", Some(Ignored)),
            (status("SigCgt"), "0", Some(Caught)),
            (status("SigBlk"), "0", Some(Blocked)),
            (status("none"), "do_sigtimedwait", Some(Blocked)),
            (status("none").replace("\tS", "\tZ"), "0", None),
            ("State:\tS\n".to_owned(), "", Some(Caught)),
        ] {
            assert_eq!(Disposition::parse(&status, channel, Signal::HUP), expected);
        }
        let other = Disposition::parse(&status("SigCgt"), "0", Signal::USR1);
        assert_eq!(other, Some(Default));
    }

    #[test]
    fn a_signal_is_due_once_somebody_takes_it() {
        for (dispositions, at_start, later) in [
            (&[Default][..], false, false),
            (&[Ignored], false, false),
            (&[Default, Default], false, false),
            (&[Blocked], true, true),
            (&[Caught, Default, Default], true, true),
            (&[Ignored, Caught], true, true),
            (&[Default, Caught, Default], false, true),
        ] {
            let is_due = |is_starting| are_ready(&chain(dispositions, is_starting), Signal::HUP);
            assert_eq!(
                (is_due(true), is_due(false)),
                (at_start, later),
                "{dispositions:?}"
            );
        }
        let mut strangers = chain(&[Caught, Default], false);
        strangers[1].ancestors.clear();
        assert!(!are_ready(&strangers, Signal::HUP));
        assert!(!strangers[1].is_spared(&strangers, Signal::HUP));
    }

    #[test]
    fn a_match_by_command_must_handle_the_signal() {
        let found = |dispositions: &[Disposition], is_starting| Found {
            processes: chain(dispositions, is_starting),
            are_by_command: true,
            seen: Vec::new(),
        };
        for signal in [Signal::HUP, Signal::TERM] {
            let all = found(&[Default, Caught, Ignored], false);
            let pids: Vec<_> = all.recipients(signal).map(|one| one.pid).collect();
            assert_eq!(pids, [1]);
            assert_eq!(found(&[Default], false).recipients(signal).count(), 0);
            let is_due = [true, false].map(|young| found(&[Default], young).is_due(signal));
            assert_eq!(is_due, [false, true]);
        }
    }

    #[test]
    fn only_workers_and_wrappers_are_spared() {
        for (dispositions, signal, expected) in [
            (&[Default][..], Signal::HUP, &[0][..]),
            (&[Caught, Default, Ignored], Signal::HUP, &[0]),
            (&[Caught, Caught, Default, Blocked], Signal::HUP, &[0, 1, 3]),
            (&[Default, Caught, Default], Signal::HUP, &[1]),
            (&[Default, Default], Signal::HUP, &[0]),
            (&[Default, Default], Signal::TERM, &[0, 1]),
            (&[Default, Caught, Default], Signal::TERM, &[0, 1]),
        ] {
            let all = chain(dispositions, false);
            let chosen = all.iter().filter(|one| !one.is_spared(&all, signal));
            let pids: Vec<_> = chosen.map(|one| one.pid).collect();
            assert_eq!(pids, expected, "{dispositions:?}");
        }
    }
}
