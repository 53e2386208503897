//! `process_*`, as Prometheus' own client libraries have them, and the number of tasks.

use std::{
    fmt, fs,
    time::{Duration, SystemTime},
};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{counter::ConstCounter, gauge::ConstGauge},
    registry::Unit,
};
use rustix::{
    process::{Resource, getrlimit},
    time::{ClockId, clock_gettime},
};

/// This process. Metrics that the system does not provide are left out: `/proc` exists on Linux
/// only.
#[derive(Debug)]
pub struct Process {
    /// Seconds since 1970.
    started: f64,
}

impl Process {
    /// A process that has just started.
    pub fn starts_now() -> Self {
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        Self {
            started: since_1970.unwrap_or_default().as_secs_f64(),
        }
    }
}

impl Collector for Process {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let mut add = |name, help, unit: Option<Unit>, metric: &dyn EncodeMetric| {
            let type_ = metric.metric_type();
            metric.encode(encoder.encode_descriptor(name, help, unit.as_ref(), type_)?)
        };
        let started = ConstGauge::new(self.started);
        let help = "Start of the process, in seconds since 1970";
        add("process_start_time", help, Some(Unit::Seconds), &started)?;
        if let Ok(time) = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)) {
            let time = ConstCounter::new(time.as_secs_f64());
            let help = "User and system CPU time spent";
            add("process_cpu", help, Some(Unit::Seconds), &time)?;
        }
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        if let Some(bytes) = bytes(&status, "VmRSS:") {
            let help = "Resident memory";
            let bytes = ConstGauge::new(bytes);
            add("process_resident_memory", help, Some(Unit::Bytes), &bytes)?;
        }
        if let Some(bytes) = bytes(&status, "VmSize:") {
            let help = "Virtual memory";
            let bytes = ConstGauge::new(bytes);
            add("process_virtual_memory", help, Some(Unit::Bytes), &bytes)?;
        }
        if let Ok(open) = fs::read_dir("/proc/self/fd") {
            // One of them is the folder itself.
            let open = ConstGauge::new(open.count().saturating_sub(1));
            add(
                "process_open_fds",
                "Number of open file descriptors",
                None,
                &open,
            )?;
        }
        if let Some(most) = getrlimit(Resource::Nofile).current {
            let help = "Maximum number of open file descriptors";
            add("process_max_fds", help, None, &ConstGauge::new(most))?;
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let tasks = ConstGauge::new(runtime.metrics().num_alive_tasks());
            add("process_tasks", "Number of async tasks", None, &tasks)?;
        }
        Ok(())
    }
}

/// An amount in `/proc/self/status`, which has kibibytes: `VmRSS:     9876 kB`.
fn bytes(status: &str, name: &str) -> Option<u64> {
    let amount = status.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: u64 = amount.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kibibytes * 1024)
}
