//! Says by which names a reload signal can address a process. Pure.

use std::collections::BTreeSet;

/// This program. It runs as the sidecar, as the companion, and around a command with a lock.
const OURS: &str = "quorate-sidecar";
/// The kernel keeps this many bytes of a process's name.
const NAME_BYTES: usize = 15;
/// The most names in an error.
const MAX_LISTED: usize = 12;

/// The programs whose first argument is a script. A version may follow, as in `python3.11`.
const INTERPRETERS: [&str; 12] = [
    "ash", "bash", "dash", "java", "lua", "node", "nodejs", "perl", "php", "python", "ruby", "sh",
];
/// Their options that code follows, and no script.
const CODE_OPTIONS: [&str; 5] = ["-c", "-e", "-p", "--eval", "--print"];
/// Their options that a value follows.
const VALUE_OPTIONS: [&str; 9] = [
    "-r",
    "--require",
    "--import",
    "--loader",
    "-I",
    "-W",
    "-X",
    "-cp",
    "-classpath",
];

/// The names of one process.
#[derive(Debug)]
pub struct Names {
    /// The name that it has given itself, or else that of its file.
    own: String,
    /// The base name of its command.
    command: String,
    /// The base name of the script that it interprets.
    script: Option<String>,
    is_lock_wrapper: bool,
}

impl Names {
    /// Reads the files `comm` and `cmdline` of a process.
    pub fn parse(comm: &str, command_line: &str) -> Self {
        let mut words = command_line.split_terminator('\0');
        let command = base_name(words.next().unwrap_or_default());
        let program = command.trim_end_matches(|end: char| end.is_ascii_digit() || end == '.');
        let is_lock_wrapper = words.clone().next() == Some("lock");
        let script = INTERPRETERS.contains(&program).then(|| script(words));
        Self {
            own: comm.trim_end().to_owned(),
            command: command.to_owned(),
            script: script.flatten().map(|path| base_name(path).to_owned()),
            is_lock_wrapper,
        }
    }

    /// Whether the process has this name.
    pub fn is_named(&self, program: &str) -> bool {
        self.own.bytes().eq(program.bytes().take(NAME_BYTES))
    }

    /// Whether its command or its script has exactly this name.
    pub fn runs(&self, program: &str) -> bool {
        self.command == program || self.script.as_deref() == Some(program)
    }

    pub fn is_ours(&self) -> bool {
        self.own == OURS || self.command == OURS
    }

    /// Whether its descendants are checks and hooks. Those of the lock wrapper are the application.
    pub fn runs_hooks(&self) -> bool {
        self.is_ours() && !self.is_lock_wrapper
    }
}

fn base_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

fn script<'a>(mut arguments: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    loop {
        match arguments.next()? {
            option if CODE_OPTIONS.contains(&option) => return None,
            option if VALUE_OPTIONS.contains(&option) => drop(arguments.next()),
            option if option.starts_with('-') => {}
            // A shell takes `-ec` as well as `-c`.
            code if code.contains(char::is_whitespace) => return None,
            path => return Some(path),
        }
    }
}

/// The error for a program that none of these processes of the application is. It reaches the
/// config's status, so it has no argument, and no title that a program has written over them.
pub fn not_found(program: &str, seen: &[Names]) -> String {
    let is_plain = |name: &&str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        (1..=2 * NAME_BYTES).contains(&name.len()) && name.bytes().all(is_allowed)
    };
    if seen.is_empty() {
        return format!("no process {program} is seen: does the pod set shareProcessNamespace?");
    }
    let names = seen.iter().flat_map(|of| [&*of.own, &*of.command]);
    let names: BTreeSet<_> = names.filter(is_plain).collect();
    let more = (names.len() > MAX_LISTED).then_some("…");
    let listed: Vec<_> = names.into_iter().take(MAX_LISTED).chain(more).collect();
    format!(
        "no process {program} is seen: put one of these names into quorate.io/notify-signal: {}",
        listed.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(comm: &str, words: &str) -> Names {
        Names::parse(&format!("{comm}\n"), &words.replace('|', "\0"))
    }

    #[test]
    fn only_the_command_and_the_script_count() {
        for (words, program, expected) in [
            ("/usr/bin/node|server.js|", "node", true),
            (
                "node|--inspect|-r|dotenv/config|/app/server.js|",
                "server.js",
                true,
            ),
            ("node|-r|dotenv/config|server.js|", "config", false),
            ("/bin/sh|/program/node|", "node", true),
            ("python3.11|-m|gunicorn|app|", "gunicorn", true),
            ("python3.11|-m|gunicorn|app|", "app", false),
            (
                "/opt/a-program-with-a-long-name|",
                "a-program-with-a-long-name",
                true,
            ),
            (
                "/opt/a-program-with-a-long-name|",
                "a-program-with-a",
                false,
            ),
            ("/usr/bin/nodejs|", "node", false),
            ("sh|-c|/usr/bin/node|", "node", false),
            ("sh|-ec|exec /usr/bin/node|", "node", false),
            ("tail|/var/log/node|", "node", false),
            ("", "node", false),
        ] {
            assert_eq!(names("other", words).runs(program), expected, "{words}");
        }
    }

    #[test]
    fn a_name_is_compared_as_the_kernel_keeps_it() {
        let long = names("a-program-with-", "");
        assert!(long.is_named("a-program-with-a-long-name") && !long.is_named("a-program"));
    }

    #[test]
    fn the_error_lists_names_and_no_arguments() {
        let seen = [
            names("MainThread", "node|--token|hunter2|server.js|"),
            names("postgres", "postgres: shop hunter2|"),
        ];
        let error = not_found("nginx", &seen);
        assert!(error.ends_with(": MainThread, node, postgres"), "{error}");
        assert!(not_found("nginx", &[]).contains("shareProcessNamespace"));
    }
}
