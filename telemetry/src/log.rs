//! The log of a program, which never shows a Secret.

use std::{io, panic};

use tracing_subscriber::EnvFilter;

/// At level WARN, kube logs responses that it cannot parse, and these may contain Secrets. At level
/// ERROR, it logs each failed attempt without its object, which floods the log during an outage.
const DEFAULT_FILTER: &str = "info,kube_client=off";

/// The format of log lines.
#[derive(clap::ValueEnum, Clone, Copy, Debug)]
pub enum LogFormat {
    /// Text for people.
    Text,
    /// One JSON object for each line.
    Json,
}

/// Writes the log of this process to standard error, panics included.
pub fn start_log(format: LogFormat) {
    let filter =
        EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(io::stderr)
        .with_target(false);
    match format {
        LogFormat::Text => log.with_ansi(false).init(),
        LogFormat::Json => log.json().init(),
    }
    // Only the location is logged, since a panic's message may contain a secret value.
    panic::set_hook(Box::new(|panic| {
        tracing::error!(
            place = panic.location().map(tracing::field::display),
            "a panic: this is a bug, please report it"
        );
    }));
}
