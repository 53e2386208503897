//! Holds a reload signal back until its program handles it. A program that is still starting would
//! be ended by the signal, or would lose it.

use std::{fs, time::Duration};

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

/// What a process would do with the signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disposition {
    Caught,
    /// It takes the signal by `signalfd` or `sigwait`.
    Blocked,
    Ignored,
    Default,
}

#[derive(Debug)]
struct Process {
    pid: i32,
    parent: i32,
    disposition: Disposition,
}

/// Returns when the signal is due. Without any such process that is at once, so that sending
/// reports the error.
pub async fn wait_for_handler(to: &SignalTo) {
    if TERMINATING.contains(&to.signal) {
        return;
    }
    let deadline = Instant::now() + LONGEST_WAIT;
    let mut was_ready = false;
    while Instant::now() < deadline {
        let target = to.clone();
        let processes = spawn_blocking(move || observe(&target))
            .await
            .unwrap_or_default();
        // Many programs block all signals for a moment while they start a child or a thread.
        let needs_second_look = processes
            .iter()
            .any(|process| process.disposition == Disposition::Blocked);
        let is_ready = are_ready(&processes);
        if is_ready && (was_ready || !needs_second_look) {
            return;
        }
        was_ready = is_ready;
        sleep(POLL_INTERVAL).await;
    }
    tracing::warn!(
        "the reload signal is sent although {} has shown no handler for it within {} s",
        to.program,
        LONGEST_WAIT.as_secs()
    );
}

fn observe(to: &SignalTo) -> Vec<Process> {
    let process = |pid: Pid| {
        let read = |file| fs::read_to_string(format!("/proc/{}/{file}", pid.as_raw_nonzero()));
        Process::parse(
            &read("status").ok()?,
            &read("wchan").unwrap_or_default(),
            to.signal,
        )
    };
    let pids = super::processes_named(&to.program).unwrap_or_default();
    pids.into_iter().filter_map(process).collect()
}

impl Process {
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
        if field("State:")?.starts_with(['Z', 'X']) {
            return None;
        }
        // The kernel unblocks the signals for as long as a thread waits for them.
        let is_in_sigwait = wait_channel.contains("sigtimedwait");
        let disposition = if is_in("SigCgt:")? {
            Disposition::Caught
        } else if is_in_sigwait || is_in("SigBlk:")? {
            Disposition::Blocked
        } else if is_in("SigIgn:")? {
            Disposition::Ignored
        } else {
            Disposition::Default
        };
        Some(Self {
            pid: field("Pid:")?.parse().ok()?,
            parent: field("PPid:")?.parse().ok()?,
            disposition,
        })
    }

    const fn handles(&self) -> bool {
        matches!(self.disposition, Disposition::Caught | Disposition::Blocked)
    }
}

/// Workers often leave the signal to their master, and a wrapper may ignore it. Waiting for those
/// would delay every reload.
fn are_ready(processes: &[Process]) -> bool {
    processes.iter().all(|process| {
        let ignores = process.disposition == Disposition::Ignored;
        let acts_for_it = |handler: &Process| {
            handler.pid == process.parent || ignores && handler.parent == process.pid
        };
        process.handles()
            || processes
                .iter()
                .any(|other| other.handles() && acts_for_it(other))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A process that has only SIGHUP in one mask.
    fn status(pid: i32, parent: i32, mask: &str) -> String {
        format!("State:\tS\nPid:\t{pid}\nPPid:\t{parent}\nSigBlk:\t0\nSigIgn:\t0\nSigCgt:\t0\n")
            .replace(&format!("{mask}:\t0"), &format!("{mask}:\t1"))
    }

    #[test]
    fn a_signal_is_due_once_somebody_takes_it() {
        let is_due = |statuses: &[String], channel, signal| {
            let parsed = statuses
                .iter()
                .filter_map(|status| Process::parse(status, channel, signal));
            are_ready(&parsed.collect::<Vec<_>>())
        };
        for (statuses, expected) in [
            (vec![status(7, 1, "none")], false),
            (vec![status(7, 1, "SigIgn")], false),
            (vec![status(7, 1, "SigCgt")], true),
            (vec![status(7, 1, "SigBlk")], true),
            (vec![status(7, 1, "none").replace("\tS", "\tZ")], true),
            (vec![status(7, 1, "SigCgt"), status(8, 7, "none")], true),
            (vec![status(7, 1, "SigCgt"), status(8, 1, "none")], false),
            (vec![status(7, 1, "SigIgn"), status(8, 7, "SigCgt")], true),
        ] {
            assert_eq!(
                is_due(&statuses, "0", Signal::HUP),
                expected,
                "{statuses:?}"
            );
        }
        assert!(is_due(
            &[status(7, 1, "none")],
            "do_sigtimedwait",
            Signal::HUP
        ));
        assert!(!is_due(&[status(7, 1, "SigCgt")], "0", Signal::USR1));
    }
}
