//! The processor, and the CPU time of a program with all that it has started.

use std::{
    fs,
    time::{Duration, Instant},
};

/// Linux reports CPU time in these units on all supported platforms.
const TICKS_PER_SECOND: f64 = 100.0;
/// A sample reads all processes of the machine, which takes some CPU time itself.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// Describes this machine's processor.
pub fn processor() -> String {
    let cpus = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpus
        .lines()
        .find_map(|line| line.strip_prefix("model name\t: "));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!(
        "{cores} cores of {}",
        model.unwrap_or(std::env::consts::ARCH)
    )
}

/// A line of `/proc/PID/stat`.
struct Process {
    pid: u32,
    parent: u32,
    is_running: bool,
    /// Its own CPU time, and that of the children whose end it has waited for.
    ticks: f64,
}

impl Process {
    fn read(pid: &str) -> Option<Self> {
        Self::parse(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
    }

    fn parse(line: &str) -> Option<Self> {
        // The program's name, in brackets, can contain any character.
        let (start, rest) = line.rsplit_once(')')?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let times = fields.get(11..15)?.iter();
        Some(Self {
            pid: start.split(' ').next()?.parse().ok()?,
            parent: fields[1].parse().ok()?,
            is_running: fields[0] != "Z",
            ticks: times.filter_map(|time| time.parse::<f64>().ok()).sum(),
        })
    }
}

fn ticks_of_tree(root: &Process, all: &[Process]) -> f64 {
    let children = all.iter().filter(|process| process.parent == root.pid);
    root.ticks + children.map(|child| ticks_of_tree(child, all)).sum::<f64>()
}

/// Measures a program by samples. The kernel's total at its end would lack the control plane that
/// still runs then. The containers of a node that has ended earlier are missing either way.
pub struct Meter {
    sampled: Instant,
    /// The CPU time so far.
    pub seconds: f64,
}

impl Meter {
    /// Starts at zero.
    pub fn new() -> Self {
        Self {
            sampled: Instant::now(),
            seconds: 0.0,
        }
    }

    /// Takes a sample if one is due, and returns whether the program still runs. Wait for the
    /// program only after its end, because that removes its times.
    pub fn observe(&mut self, pid: u32) -> bool {
        let Some(program) = Process::read(&pid.to_string()) else {
            return false;
        };
        if !program.is_running || self.sampled.elapsed() >= SAMPLE_INTERVAL {
            let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
            let all: Vec<_> = entries
                .filter_map(|entry| Process::read(entry.file_name().to_str()?))
                .collect();
            self.seconds = (ticks_of_tree(&program, &all) / TICKS_PER_SECOND).max(self.seconds);
            self.sampled = Instant::now();
        }
        program.is_running
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descendants_count_and_strangers_do_not() {
        let all = [
            "7 (it) Z 1 0 0 0 0 0 0 0 0 0 1 2 3 4 20",
            "8 (a) b) S 7 0 0 0 0 0 0 0 0 0 100 0 0 0 20",
            "9 (etcd) R 8 0 0 0 0 0 0 0 0 0 0 1000 0 0 20",
            "10 (stranger) S 1 0 0 0 0 0 0 0 0 0 50000 0 0 0 20",
        ]
        .map(|line| Process::parse(line).unwrap());
        assert_eq!(ticks_of_tree(&all[0], &all).to_string(), "1110");
        assert!(!all[0].is_running && all[1].is_running);
    }
}
