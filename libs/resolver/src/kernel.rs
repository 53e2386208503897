//! The limits of a worker process. Linux has all of them, macOS that of CPU time, Windows none.

pub use platform::*;

/// The address space of this process in bytes, where the platform tells it.
pub fn address_space() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib: u64 = status
        .split_once("VmSize:")?
        .1
        .split_whitespace()
        .next()?
        .parse()
        .ok()?;
    Some(kib << 10)
}

#[cfg(unix)]
mod platform {
    use std::{io, os::unix::process::ExitStatusExt, process::ExitStatus, time::Duration};

    use rustix::{
        process::{Resource, Rlimit, Signal, getrlimit, setrlimit},
        time::{ClockId, clock_gettime},
    };

    /// Limits the address space, and keeps the Secrets in it out of core files and /proc.
    pub fn confine(bytes: Option<u64>) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
        limit(Resource::Core, 0)?;
        bytes.map_or(Ok(()), |bytes| limit(Resource::As, bytes))
    }

    pub fn cpu_time() -> Duration {
        clock_gettime(ClockId::ProcessCPUTime)
            .try_into()
            .unwrap_or_default()
    }

    /// Allows so much CPU time from now on.
    pub fn allow_cpu(seconds: u32) -> io::Result<()> {
        // Rounds up, except for the moment that a new process has run.
        let used = cpu_time() + Duration::from_millis(950);
        limit(Resource::Cpu, used.as_secs() + u64::from(seconds))
    }

    fn limit(resource: Resource, to: u64) -> io::Result<()> {
        let maximum = getrlimit(resource).maximum;
        let current = Some(maximum.map_or(to, |maximum| maximum.min(to)));
        Ok(setrlimit(resource, Rlimit { current, maximum })?)
    }

    pub fn is_out_of_cpu(status: ExitStatus) -> bool {
        status.signal() == Some(Signal::XCPU.as_raw())
    }

    /// Whether a process ended as one does whose stack finds no more address space.
    pub fn is_fault(status: ExitStatus) -> bool {
        status.signal() == Some(Signal::SEGV.as_raw())
    }
}

#[cfg(not(unix))]
#[allow(clippy::unnecessary_wraps, reason = "the signatures are those of Unix")]
mod platform {
    use std::{io, process::ExitStatus, time::Duration};

    pub fn confine(_: Option<u64>) -> io::Result<()> {
        Ok(())
    }

    pub fn cpu_time() -> Duration {
        Duration::ZERO
    }

    pub fn allow_cpu(_: u32) -> io::Result<()> {
        Ok(())
    }

    pub fn is_out_of_cpu(_: ExitStatus) -> bool {
        false
    }

    pub fn is_fault(_: ExitStatus) -> bool {
        false
    }
}
