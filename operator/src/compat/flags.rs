//! The deprecated flags and variables.

use std::{
    env,
    ffi::OsString,
    io::{Write, stderr},
};

use clap::{
    Arg, ArgAction, ArgMatches, CommandFactory, FromArgMatches, parser::ValueSource, value_parser,
};
use quorate_crds::Span;

use crate::options::Options;

const NUDGE: &str = "nudge-pods";
const SECONDS: &str = "leader-elect-seconds";

/// Parses the arguments and environment of this process. Exits on invalid options and for --help.
#[must_use]
pub fn options() -> Options {
    parse(env::args_os()).unwrap_or_else(|error| error.exit())
}

fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Options, clap::Error> {
    let command = Options::command().args([
        Arg::new(NUDGE)
            .long(NUDGE)
            .env("QUORATE_NUDGE_PODS")
            .action(ArgAction::SetTrue)
            .help("Deprecated: use --refresh-volumes"),
        Arg::new(SECONDS)
            .long(SECONDS)
            .env("QUORATE_LEADER_ELECT_SECONDS")
            .value_name("SECONDS")
            .default_value("15")
            .value_parser(value_parser!(u32))
            .help("Deprecated: use --leader-elect-lease-duration"),
    ]);
    let matches = command.try_get_matches_from(arguments)?;
    let mut options = Options::from_arg_matches(&matches)?;
    if applies(&matches, NUDGE, "refresh_volumes") {
        options.refresh_volumes = matches.get_flag(NUDGE);
    }
    if applies(&matches, SECONDS, "leader_elect_lease_duration")
        && let Some(&seconds) = matches.get_one::<u32>(SECONDS)
    {
        options.leader_elect_lease_duration = Span::of_seconds(seconds.into());
    }
    Ok(options)
}

/// Warns if a deprecated option is set. It applies, unless it is a variable and its successor is a
/// flag: the chart sets the successors, and whoever adds an option means to override them.
fn applies(matches: &ArgMatches, old: &str, new: &str) -> bool {
    let source = matches.value_source(old);
    if source <= Some(ValueSource::DefaultValue) {
        return false;
    }
    let successor = new.replace('_', "-");
    let _ = writeln!(
        stderr(),
        "warning: --{old} and its variable are deprecated: use --{successor}"
    );
    source >= matches.value_source(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deprecated_flags_set_their_successors() {
        let read = |flags: &str| {
            let line = format!("quorate-operator {flags}");
            let options = parse(line.split_whitespace().map(OsString::from)).unwrap();
            let lease = options.leader_elect_lease_duration;
            (options.refresh_volumes, lease.seconds())
        };
        assert_eq!(read(""), (false, 15));
        assert_eq!(read("--nudge-pods --leader-elect-seconds=40"), (true, 40));
        assert_eq!(
            read("--refresh-volumes --leader-elect-lease-duration=1m"),
            (true, 60)
        );
    }
}
