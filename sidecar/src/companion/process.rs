//! Runs a command within limits of time and memory.

use std::{fs, io, time::Duration};

use rustix::process::{Pid, Signal, WaitOptions, kill_process_group, waitpgid};
use tokio::{
    process::Command,
    time::{Instant, sleep, sleep_until},
};

use super::Reply;

/// The time between two measurements of a command's memory.
const INTERVAL: Duration = Duration::from_millis(10);

/// Runs a command, and ends the processes that it leaves behind. Its output goes to the log.
pub async fn run(mut command: Command, deadline: Instant, memory: u64) -> io::Result<Reply> {
    // A container's log keeps the order of lines only within one stream, and the output must follow
    // the heading that names its revision.
    let mut child = command.stdout(io::stderr()).process_group(0).spawn()?;
    let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    let group = group.ok_or(io::ErrorKind::NotFound)?;
    // At the limit itself, the kernel would kill the whole container, which makes the pod unready.
    let outgrown = async {
        while memory_of(group) < memory / 4 * 3 {
            sleep(INTERVAL).await;
        }
    };
    let reply = tokio::select! {
        biased;
        status = child.wait() => status?.code().map_or(Reply::Crashed, Reply::Exited),
        () = sleep_until(deadline) => Reply::TimedOut,
        () = outgrown => Reply::OutOfMemory,
    };
    if kill_process_group(group, Signal::KILL).is_ok() {
        child.wait().await?;
        // As the first process of its container, this one inherits the orphans.
        while waitpgid(group, WaitOptions::empty()).is_ok() {}
    }
    Ok(reply)
}

/// The bytes of a process group that the kernel cannot reclaim.
fn memory_of(group: Pid) -> u64 {
    let of_member = |entry: fs::DirEntry| {
        entry.file_name().to_str()?.parse::<u32>().ok()?;
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        // State, parent and group follow the name, which may contain anything.
        let own = stat.rsplit_once(')')?.1.split_whitespace().nth(2)?;
        if own.parse() != Ok(group.as_raw_nonzero()) {
            return None;
        }
        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        let kibibytes = |field: &str| {
            let value = status.split_once(field)?.1.split_whitespace().next()?;
            value.parse::<u64>().ok()
        };
        Some((kibibytes("\nRssAnon:")? + kibibytes("\nRssShmem:")?) * 1024)
    };
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.filter_map(of_member).sum()
}
