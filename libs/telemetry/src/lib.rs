//! The log, and the metrics that every program of Quorate has: `quorate_build_info`, `process_*`,
//! and errors by [`Category`].

mod errors;
mod log;
mod process;

use prometheus_client::{metrics::info::Info, registry::Registry};

pub use errors::{Category, Errors};
pub use log::{LogFormat, start_log};

/// A registry with the metrics of build and process. A program registers its own metrics in a
/// sub-registry with its prefix.
#[must_use]
pub fn registry() -> Registry {
    let mut registry = Registry::default();
    let build = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
    registry.register("quorate_build", "The version of this program", build);
    registry.register_collector(Box::new(process::Process::starts_now()));
    registry
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;

    use super::*;

    #[test]
    fn every_program_tells_its_build_and_its_process() {
        let mut text = String::new();
        encode(&mut text, &registry()).unwrap();
        let value = |name: &str| -> f64 {
            let line = text.lines().find_map(|line| line.strip_prefix(name));
            let line = line.unwrap_or_else(|| panic!("no {name} in {text}"));
            line.trim().parse().unwrap()
        };
        let build = format!(
            r#"quorate_build_info{{version="{}"}}"#,
            env!("CARGO_PKG_VERSION")
        );
        assert!(value(&build) > 0.0);
        // A time in seconds since 1970, and amounts that a process of tests has.
        assert!(value("process_start_time_seconds ") > 1.7e9);
        assert!(value("process_cpu_seconds_total ") > 0.0);
        assert!(value("process_resident_memory_bytes ") > 100_000.0);
        let (open, max) = (value("process_open_fds "), value("process_max_fds "));
        assert!(open >= 3.0 && open < max, "{open} of {max}");
        assert!(value("process_virtual_memory_bytes ") >= value("process_resident_memory_bytes "));
    }
}
