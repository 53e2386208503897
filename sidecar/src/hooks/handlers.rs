//! Decides which processes get a reload signal, and when. The signal would end a process without a
//! handler: a worker, a wrapper script, or a program that is still starting.

use std::{fs, io, iter::successors, time::Duration};

use quorate_coordination::{Boottime, Clock};
use rustix::process::{Pid, Signal};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};

use crate::options::SignalTo;

const LONGEST_WAIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// These do what they are meant to without a handler.
const TERMINATING: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::QUIT];
/// Bounds the walk to the first process, because a reused pid could close a circle.
const MAX_ANCESTORS: usize = 64;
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

/// Returns when the signal is due. Without any such process that is at once, so that sending
/// reports the error.
pub async fn wait_for_handler(to: &SignalTo) {
    if TERMINATING.contains(&to.signal) {
        return;
    }
    let deadline = Instant::now() + LONGEST_WAIT;
    while Instant::now() < deadline {
        if are_ready(&observe(to).await.unwrap_or_default(), to.signal) {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
    tracing::warn!(
        "the reload signal is sent although {} has shown no handler for it within {} s",
        to.program,
        LONGEST_WAIT.as_secs()
    );
}

/// Returns the processes that get the signal now.
pub async fn recipients(to: &SignalTo) -> io::Result<Vec<Pid>> {
    let all = observe(to).await?;
    let chosen = all.iter().filter(|one| !one.is_spared(&all, to.signal));
    Ok(chosen.filter_map(|one| Pid::from_raw(one.pid)).collect())
}

/// Many programs block all signals for a moment while they start a child or a thread, so a blocked
/// signal counts only if a second look confirms it.
async fn observe(to: &SignalTo) -> io::Result<Vec<Process>> {
    let look = |to: SignalTo| spawn_blocking(move || matching(&to));
    let is_blocked = |one: &Process| one.disposition == Disposition::Blocked;
    let first = look(to.clone()).await??;
    if !first.iter().any(is_blocked) {
        return Ok(first);
    }
    sleep(POLL_INTERVAL).await;
    let mut second = look(to.clone()).await??;
    for process in second.iter_mut().filter(|one| is_blocked(one)) {
        let before = first.iter().find(|one| one.pid == process.pid);
        process.disposition = before.map_or(Disposition::Default, |one| one.disposition);
    }
    Ok(second)
}

fn matching(to: &SignalTo) -> io::Result<Vec<Process>> {
    let parent = |pid: &i32| i32::try_from(stat(*pid, 4)?).ok();
    let process = |entry: fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        read(pid, "comm").filter(|name| name.trim_end() == to.program)?;
        let wait_channel = read(pid, "wchan").unwrap_or_default();
        let started = Duration::from_secs(stat(pid, 22)? / TICKS_PER_SECOND);
        Some(Process {
            pid,
            ancestors: successors(parent(&pid), parent)
                .take(MAX_ANCESTORS)
                .collect(),
            disposition: Disposition::parse(&read(pid, "status")?, &wait_channel, to.signal)?,
            is_starting: Boottime.now().saturating_sub(started) < LONGEST_WAIT,
        })
    };
    Ok(fs::read_dir("/proc")?
        .flatten()
        .filter_map(process)
        .collect())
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
