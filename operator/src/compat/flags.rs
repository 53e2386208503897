//! The deprecated flags and variables.

use std::{
    env,
    ffi::OsString,
    io::{Write, stderr},
};

use clap::{Arg, ArgAction, ArgMatches, Parser, parser::ValueSource, value_parser};

const NUDGE: &str = "nudge-pods";
const SECONDS: &str = "leader-elect-seconds";

/// Parses the arguments and environment of this process. Exits on invalid options and for --help.
#[must_use]
pub fn options<P: Parser>() -> P {
    parse(env::args_os().collect()).unwrap_or_else(|error| error.exit())
}

/// Parses a command line, with the successor of each deprecated option appended to it.
///
/// # Errors
/// Fails for invalid options, and for `--help` and `--version`.
pub fn parse<P: Parser>(mut arguments: Vec<OsString>) -> Result<P, clap::Error> {
    let command = P::command().args([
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
    let matches = command.clone().try_get_matches_from(&arguments)?;
    if applies(&matches, NUDGE, "refresh_volumes") && matches.get_flag(NUDGE) {
        arguments.push("--refresh-volumes".into());
    }
    if applies(&matches, SECONDS, "leader_elect_lease_duration")
        && let Some(seconds) = matches.get_one::<u32>(SECONDS)
    {
        arguments.push(format!("--leader-elect-lease-duration={seconds}s").into());
    }
    P::from_arg_matches(&command.try_get_matches_from(arguments)?)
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
