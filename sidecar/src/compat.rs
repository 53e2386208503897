//! What the oldest release offered under other names: a flag and a metric.

use std::{
    io::{Write, stderr},
    time::Duration,
};

use clap::{Arg, ArgMatches, Command, parser::ValueSource, value_parser};
use prometheus_client::{metrics::counter::Counter, registry::Registry};

use crate::options::Options;

const SECONDS: &str = "hook-seconds";

/// Adds the deprecated flag.
pub fn with_flags(command: Command) -> Command {
    command.arg(
        Arg::new(SECONDS)
            .long(SECONDS)
            .env("QUORATE_HOOK_SECONDS")
            .value_name("SECONDS")
            .default_value("10")
            .value_parser(value_parser!(u64).range(1..=45))
            .help("Deprecated: use --hook-timeout"),
    )
}

/// Lets the deprecated flag set its successor, unless it is a variable and the successor is a flag.
/// Notes whether either is set.
pub fn with_values(mut options: Options, matches: &ArgMatches) -> Options {
    let source = matches.value_source(SECONDS);
    options.has_hook_timeout = [source, matches.value_source("hook_timeout")]
        .into_iter()
        .flatten()
        .any(|source| source != ValueSource::DefaultValue);
    if source > Some(ValueSource::DefaultValue) {
        let warning = "warning: --hook-seconds and its variable are deprecated: use --hook-timeout";
        let _ = writeln!(stderr(), "{warning}");
        if source >= matches.value_source("hook_timeout")
            && let Some(&seconds) = matches.get_one(SECONDS)
        {
            options.hook_timeout = Duration::from_secs(seconds);
        }
    }
    options
}

/// Registers the count of applied revisions again, under its deprecated name.
pub fn register(registry: &mut Registry, applied: &Counter) {
    registry.register(
        "publications",
        "Deprecated: use quorate_sidecar_revisions_applied_total",
        applied.clone(),
    );
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, FromArgMatches};

    use super::*;

    #[test]
    fn hook_seconds_set_the_timeout() {
        let read = |flag: &str| {
            let line = format!("sidecar --config=web --namespace=shop --directory=/files {flag}");
            let command = with_flags(Options::command());
            let matches = command.try_get_matches_from(line.split_whitespace()).ok()?;
            let options = with_values(Options::from_arg_matches(&matches).ok()?, &matches);
            Some((
                options.check_timeout().as_secs(),
                options.reload_timeout().as_secs(),
            ))
        };
        assert_eq!(read("--hook-seconds=30"), Some((30, 30)));
        assert_eq!(read("--hook-timeout=20s"), Some((20, 20)));
        assert_eq!(read(""), Some((10, 120)));
        assert_eq!(read("--hook-timeout=5m"), Some((45, 300)));
        assert_eq!(read("--hook-timeout=61m"), None);
        assert_eq!(read("--hook-seconds=46"), None);
    }
}
