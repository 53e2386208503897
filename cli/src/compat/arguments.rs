//! The deprecated commands and options.

use std::ffi::OsString;

use clap::{CommandFactory, FromArgMatches, Subcommand};

use crate::{
    options::{ClusterQuorumCommand, Command, Members, Options, Target, examples, groups},
    printer::note,
};

/// The deprecated words, the commands that they belong to, and their successors.
const WORDS: [(&str, &str, &str); 3] = [
    ("completions", "completion", "completion"),
    ("members", "members", "clusterquorum members"),
    ("--cluster-set", "lock", "--cluster-quorum"),
];

/// Parses a command line, and names the successor of each deprecated word in it.
///
/// # Errors
/// Fails for wrong usage, and for `--help` and `--version`.
pub fn options(arguments: impl IntoIterator<Item = OsString>) -> Result<Options, clap::Error> {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    let mut command = command();
    let matches = command.try_get_matches_from_mut(&arguments)?;
    for (old, of, new) in WORDS {
        let own = arguments.iter().take_while(|word| *word != "--");
        let mut names = own.filter_map(|word| word.to_str()?.split('=').next());
        if matches.subcommand_name() == Some(of) && names.any(|name| name == old) {
            note(&format!("warning: {old} is deprecated: use {new}"));
        }
    }
    let options = match (
        matches.subcommand_matches("members"),
        matches.get_one("output"),
        matches.get_one("color"),
    ) {
        (Some(members), Some(output), Some(&color)) => Ok(Options {
            target: Target::from_arg_matches(&matches)?,
            output: *output,
            color,
            command: Command::ClusterQuorum(ClusterQuorumCommand::Members(
                Members::from_arg_matches(members)?,
            )),
        }),
        _ => Options::from_arg_matches(&matches),
    };
    options.map_err(|error| error.format(&mut command))
}

fn command() -> clap::Command {
    let members = Members::augment_subcommands(clap::Command::new("members"))
        .about("Deprecated: use clusterquorum members")
        .long_about(None)
        .subcommand_required(true);
    let run = |run: clap::Command| {
        // Unlike mut_arg, this keeps the order of the arguments.
        run.mut_args(|option| match option.get_long() {
            Some("cluster-quorum") => option.visible_alias("cluster-set"),
            _ => option,
        })
    };
    let program = Options::command()
        .mut_subcommand("completion", |command| command.visible_alias("completions"))
        .mut_subcommand("lock", |lock| lock.mut_subcommand("run", run))
        .subcommand(members);
    groups::grouped(examples::added(program))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deprecated_words_mean_their_successors() {
        let read = |line: &str| {
            let words = ["kubectl-quorate"].into_iter().chain(line.split(' '));
            format!("{:?}", options(words.map(OsString::from)).unwrap())
        };
        for (old, new) in [
            ("completions zsh", "completion zsh"),
            (
                "-n shop members forget world lock.a -o json",
                "-n shop clusterquorum members forget world lock.a -o json",
            ),
            (
                "lock run a --cluster-set=world -- true",
                "lock run a --cluster-quorum=world -- true",
            ),
        ] {
            assert_eq!(read(old), read(new));
        }
    }
}
