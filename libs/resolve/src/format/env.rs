//! Writes .env files. Their readers do not agree on quotes and escapes, so there are dialects.

use std::{collections::HashMap, fmt::Write};

use quorate_crds::{Dialect, KeyCase};

use super::{FormatError, FormatOptions, flat};
use crate::{
    flat::{Entry, entries},
    parse::is_identifier,
    tree::Tree,
};

/// Bytes of the longest line that kubelet and docker read.
const MAX_LINE: usize = 65_535;

/// Variables that bash sets itself, besides those that begin with BASH. It ignores other values.
const OF_BASH: &str = "DIRSTACK EPOCHREALTIME EPOCHSECONDS EUID FUNCNAME GROUPS HISTCMD LINENO \
                       OPTIND PIPESTATUS PPID RANDOM SECONDS SHELLOPTS SHLVL SRANDOM UID _";

/// Those of them that bash reports, instead of ignoring a file's value silently. All other readers
/// take them, and files for Compose often have `UID`.
const REPORTED_BY_BASH: [&str; 3] = ["EUID", "PPID", "UID"];

/// Writes a line for each entry, such as `DB_HOST='db.shop'`.
pub fn write(tree: &Tree, options: FormatOptions) -> Result<String, FormatError> {
    let dialect = options.dialect;
    let entries = entries(tree);
    let mut file = String::new();
    let mut names: HashMap<String, &Entry<'_>> = HashMap::new();
    for entry in &entries {
        let Some(text) = flat::text(entry, ".env")? else {
            continue;
        };
        let name = variable_name(entry, options.key_case);
        let path: Vec<_> = entry.path.iter().map(ToString::to_string).collect();
        let has_references = tree.nearest(&path).key().verbatim == Some(crate::Syntax::Env);
        let is_out_of_reach = |after: &str| {
            let mut words = after
                .trim_start_matches('{')
                .split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let target = words.next().unwrap_or_default();
            // `PATH=$PATH:/bin` refers to the reader's environment, unless it overrides a layer.
            !names.contains_key(target)
                && tree
                    .member(target)
                    .is_some_and(|known| target != name || known.layers().len() > 1)
        };
        if has_references && text.split('$').skip(1).any(is_out_of_reach) {
            return Err(FormatError::at(
                &entry.path,
                "it refers to a value that the .env file has later, under another name or not at all: set its layer's `variables: Expand`",
            ));
        }
        let line = match dialect {
            Dialect::Dotenv | Dialect::Shell if has_references => format!("{name}=\"{text}\"\n"),
            Dialect::Dotenv => format!("{name}='{text}'\n"),
            Dialect::Shell => format!("{name}='{}'\n", text.replace('\'', r"'\''")),
            Dialect::Docker => format!("{name}={text}\n"),
        };
        let shown = || flat::shown_name(tree, entry, &name);
        let reason = problem_of_name(&name, shown, dialect)
            .or_else(|| problem_of_text(&text, &line, dialect).filter(|_| !has_references));
        if let Some(reason) = reason {
            return Err(FormatError::at(&entry.path, reason));
        }
        file += &line;
        if let Some(other) = names.get(&name) {
            let name = shown();
            let reason = format!(
                "two values would have the key {name:?} in the .env file, this one and {}: remove or \
                 rename one, or set `keyCase: Preserve` if only their case differs",
                flat::shown_pointer(tree, other)
            );
            return Err(FormatError::at(&entry.path, reason));
        }
        names.insert(name, entry);
    }
    Ok(file)
}

fn variable_name(entry: &Entry<'_>, key_case: Option<KeyCase>) -> String {
    let mut name = String::new();
    for (position, part) in entry.path.iter().enumerate() {
        let separator = if position == 0 { "" } else { "_" };
        // Writing to a String cannot fail.
        let _ = write!(name, "{separator}{part}");
    }
    let keeps_case = match key_case {
        Some(key_case) => key_case == KeyCase::Preserve,
        None => entry.is_variable,
    };
    if !keeps_case {
        name.make_ascii_uppercase();
    }
    name
}

fn problem_of_name<'n>(
    name: &str,
    shown: impl Fn() -> &'n str,
    dialect: Dialect,
) -> Option<String> {
    let suits_docker = is_identifier(&name.replace(['.', '-'], "_"));
    if !(is_identifier(name) || suits_docker && dialect == Dialect::Docker) {
        let or_docker = if suits_docker {
            "; `dialect: Docker` keeps such names, which shells cannot have"
        } else {
            ""
        };
        let way_out = if is_identifier(&name.replace(['.', '[', ']'], "_")) {
            "set `keys: Nested` on its layer, so that its parts are joined with underscores"
        } else {
            "rename it"
        };
        let name = shown();
        return Some(format!(
            "{name:?} is not a valid name of a variable, for which .env files have letters, digits \
             and underscores: {way_out}{or_docker}"
        ));
    }
    let is_of_bash = name.starts_with("BASH") || OF_BASH.split(' ').any(|own| own == name);
    let is_lost = match dialect {
        Dialect::Dotenv => is_of_bash && !REPORTED_BY_BASH.contains(&name),
        Dialect::Shell => is_of_bash,
        Dialect::Docker => false,
    };
    is_lost.then(|| {
        let name = shown();
        format!(
            "bash sets {name} itself, so it does not read it from an .env file: rename it, or set \
             `dialect: Docker` if only `docker run --env-file` reads the file"
        )
    })
}

/// Returns why some reader of the dialect does not get the text from its line.
fn problem_of_text(text: &str, line: &str, dialect: Dialect) -> Option<String> {
    if text.contains('\0') {
        return Some(
            "the value has a NUL character, which no variable can hold: use another format than .env"
                .to_owned(),
        );
    }
    let (part, who_reads) = match dialect {
        Dialect::Shell => return None,
        Dialect::Dotenv if text.contains('\'') => ("a single quote", "only shells read"),
        Dialect::Dotenv if text.contains('\r') => ("a carriage return", "only shells read"),
        // Even between single quotes, python-dotenv replaces variables, and reads \\ as one
        // backslash. For Compose too, a backslash escapes the closing quote.
        Dialect::Dotenv if text.contains("${") => ("${", "python-dotenv does not read"),
        Dialect::Dotenv if text.contains(r"\\") => ("\\\\", "python-dotenv does not read"),
        Dialect::Dotenv if text.ends_with('\\') => {
            ("a backslash at its end", "python-dotenv does not read")
        }
        Dialect::Docker if text.contains('\n') => ("a line break", "docker does not read"),
        Dialect::Docker if text.ends_with('\r') => {
            ("a carriage return at its end", "docker does not read")
        }
        _ if line.split('\n').any(|line| line.len() > MAX_LINE) => {
            ("a line of 64 KiB", "kubelet and docker do not read")
        }
        _ => return None,
    };
    let variables = if part == "${" {
        "; no dialect replaces variables, so set `variables` on an .env layer if it is one"
    } else {
        ""
    };
    Some(format!(
        "the value has {part}, which {who_reads} as such from an .env file: set `dialect: Shell` \
         if a shell reads the file, or use another format{variables}"
    ))
}
