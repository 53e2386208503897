//! The command line.

use std::{collections::BTreeMap, path::PathBuf};

/// What `--help` prints.
pub const HELP: &str = "\
Runs compiled test executables and reports the results.

usage: suite [OPTION…] [MESSAGES]

MESSAGES is a file with the JSON lines of `cargo build --tests --message-format=json`, or of
`cargo test --no-run` with the same option. Without it they are read from standard input.

  --jobs N                 executables at a time (default: 1)
  --threads [PACKAGE=]N    tests at a time in each executable (default: as many as processors)
  --package PACKAGE        only the tests of this package; may be repeated
  --exclude PACKAGE        all but the tests of this package; may be repeated
  --filter NAME            only tests whose name contains NAME; may be repeated
  --skip NAME              all but tests whose name contains NAME; may be repeated
  --after REPORT           all but the tests in the report of an earlier run
  --with-ignored PACKAGE   also the tests of this package that have #[ignore]
  --long LABEL             starts this executable before the others; may be repeated
  --alone LABEL=TEST       runs this test after all others, by itself; TEST is its whole name
  --report FILE            writes the results as JSON
  --skipped FILE           file to which tests add `NAME: REASON` when they cannot run here
  --text LABEL=FILE        adds results from the text output of `cargo test --doc`
  --list                   prints the executables instead of running them
  --tally REPORT…          prints failures and runs by test over several reports
";

/// The options of the command line.
#[derive(Debug, Default, PartialEq)]
pub struct Options {
    /// The file with cargo's messages. Standard input if absent.
    pub input: Option<PathBuf>,
    /// The number of executables that run at a time.
    pub jobs: usize,
    /// The number of concurrent tests in an executable. libtest's default if absent.
    pub threads: Option<usize>,
    /// The number of concurrent tests for some packages.
    pub package_threads: BTreeMap<String, usize>,
    /// Only these packages, unless empty.
    pub packages: Vec<String>,
    /// None of these packages.
    pub excluded: Vec<String>,
    /// Only tests whose names contain one of these, unless empty.
    pub filters: Vec<String>,
    /// No test whose name contains one of these.
    pub skips: Vec<String>,
    /// The report of an earlier run, whose tests are left out.
    pub after: Option<PathBuf>,
    /// The package whose ignored tests run too.
    pub with_ignored: Option<String>,
    /// The labels of the executables that run longest, the longest first.
    pub long: Vec<String>,
    /// The label of an executable, and the whole name of its test that runs last and by itself.
    pub alone: Option<(String, String)>,
    /// The file for the results.
    pub report: Option<PathBuf>,
    /// The file in which tests record that they cannot run on this machine.
    pub skipped: Option<PathBuf>,
    /// The output of other test runs, with labels.
    pub texts: Vec<(String, PathBuf)>,
    /// Whether to print only the list of executables.
    pub list: bool,
    /// The reports to summarize.
    pub tally: Vec<PathBuf>,
    /// Whether to print only the help.
    pub help: bool,
}

impl Options {
    /// Reads the arguments.
    pub fn parse(arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut options = Self {
            jobs: 1,
            ..Self::default()
        };
        let mut arguments = arguments.peekable();
        while let Some(argument) = arguments.next() {
            let mut value = || {
                arguments
                    .next()
                    .ok_or_else(|| format!("{argument} needs a value; see --help"))
            };
            match argument.as_str() {
                "--jobs" => options.jobs = number(&value()?)?,
                "--threads" => options.set_threads(&value()?)?,
                "--package" => options.packages.push(value()?),
                "--exclude" => options.excluded.push(value()?),
                "--filter" => options.filters.push(value()?),
                "--skip" => options.skips.push(value()?),
                "--after" => options.after = Some(value()?.into()),
                "--with-ignored" => options.with_ignored = Some(value()?),
                "--long" => options.long.push(value()?),
                "--alone" => options.alone = Some(labelled("--alone", "TEST", &value()?)?),
                "--report" => options.report = Some(value()?.into()),
                "--skipped" => options.skipped = Some(value()?.into()),
                "--text" => options.texts.push(labelled("--text", "FILE", &value()?)?),
                "--list" => options.list = true,
                "--tally" => {
                    options.tally.push(value()?.into());
                    options.tally.extend(arguments.by_ref().map(PathBuf::from));
                }
                "--help" | "-h" => options.help = true,
                _ if argument.starts_with('-') || options.input.is_some() => {
                    return Err(format!("unknown argument {argument}; see --help"));
                }
                _ => options.input = Some(argument.into()),
            }
        }

        if options.after.is_some() && !options.filters.is_empty() {
            return Err("--after needs whole names: leave out --filter".into());
        }
        Ok(options)
    }

    fn set_threads(&mut self, value: &str) -> Result<(), String> {
        match value.split_once('=') {
            Some((package, threads)) => {
                self.package_threads
                    .insert(package.to_owned(), number(threads)?);
            }
            None => self.threads = Some(number(value)?),
        }
        Ok(())
    }

    /// Whether the tests of a package are selected.
    pub fn selects(&self, package: &str) -> bool {
        let named = |packages: &[String]| packages.iter().any(|name| name == package);
        (self.packages.is_empty() || named(&self.packages)) && !named(&self.excluded)
    }

    /// Returns the test of an executable that runs last and by itself, if it is selected.
    pub fn alone_in(&self, label: &str) -> Option<&str> {
        let (own_label, test) = self.alone.as_ref()?;
        let has_part = |parts: &[String]| parts.iter().any(|part| test.contains(part));
        let is_selected = self.filters.is_empty() || has_part(&self.filters);
        (own_label == label && is_selected && !has_part(&self.skips)).then_some(test)
    }

    /// Returns the number of concurrent tests in a package, or none for libtest's default.
    pub fn threads_of(&self, package: &str) -> Option<usize> {
        self.package_threads.get(package).copied().or(self.threads)
    }
}

fn number(value: &str) -> Result<usize, String> {
    match value.parse() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err(format!("{value:?} is not a number of at least 1")),
    }
}

fn labelled<T: From<String>>(option: &str, what: &str, value: &str) -> Result<(String, T), String> {
    let (label, rest) = value
        .split_once('=')
        .ok_or_else(|| format!("{option} needs LABEL={what}, not {value:?}"))?;
    Ok((label.to_owned(), rest.to_owned().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        Options::parse(line.split_whitespace().map(ToOwned::to_owned))
    }

    #[test]
    fn threads_of_a_package_override_the_others() {
        let options = parse("--jobs 2 --threads 3 --threads a=6 messages").unwrap();
        assert_eq!(options.jobs, 2);
        assert_eq!(
            (options.threads_of("a"), options.threads_of("b")),
            (Some(6), Some(3))
        );
        assert_eq!(options.input, Some("messages".into()));
    }

    #[test]
    fn packages_are_selected_and_excluded() {
        let options = parse("--package a --package b --exclude b").unwrap();
        assert!(options.selects("a") && !options.selects("b") && !options.selects("c"));
        assert!(parse("").unwrap().selects("a"));
    }

    #[test]
    fn a_test_runs_alone_only_if_it_is_selected() {
        for (selection, label, expected) in [
            ("", "it", Some("locks::end")),
            ("--filter locks::", "it", Some("locks::end")),
            ("", "lib", None),
            ("--filter queues::", "it", None),
            ("--skip end", "it", None),
        ] {
            let options = parse(&format!("--alone it=locks::end {selection}")).unwrap();
            assert_eq!(options.alone_in(label), expected, "{selection}");
        }
    }

    #[test]
    fn wrong_arguments_are_explained() {
        assert!(parse("--jobs").unwrap_err().contains("needs a value"));
        assert!(parse("--jobs 0").unwrap_err().contains("at least 1"));
        assert!(parse("--what").unwrap_err().contains("unknown argument"));
        assert!(
            parse("one two")
                .unwrap_err()
                .contains("unknown argument two")
        );
        assert!(
            parse("--after a --filter b")
                .unwrap_err()
                .contains("leave out")
        );
        assert!(parse("--text doc").unwrap_err().contains("LABEL=FILE"));
    }

    #[test]
    fn all_that_follows_tally_is_a_report() {
        assert_eq!(parse("--tally a b").unwrap().tally.len(), 2);
    }
}
