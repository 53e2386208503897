//! Output of commands: a table for people, JSON or YAML for scripts, notes on standard error.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::Value;

use crate::{
    exit::{CliError, Exit, Result},
    format::Style,
    options::{Command, DryRun, LockCommand, Options, Output},
};

/// Writes results in the format that the user chose.
#[derive(Clone, Copy, Debug, Default)]
pub struct Printer {
    /// The output format.
    pub output: Output,
    /// Colours and terminal control for tables.
    pub style: Style,
    /// The resource of the command's objects, for `-o name`.
    pub resource: &'static str,
    /// Whether the command's changes are not stored.
    pub dry_run: bool,
}

impl Printer {
    /// Returns the printer for a command.
    ///
    /// # Errors
    /// Fails when the command cannot honour `--dry-run` or `-o name`.
    pub fn of(options: &Options) -> Result<Self> {
        let Options {
            command, output, ..
        } = options;
        let dry_run = options.target.dry_run == DryRun::Server;
        let refuse = |option| {
            let is_lock_run = matches!(command, Command::Lock(LockCommand::Run(_)));
            Err(CliError {
                exit: if is_lock_run {
                    Exit::LockRunUsage
                } else {
                    Exit::Error
                },
                message: format!("this command does not support {option}; nothing was done"),
            })
        };
        match command.resource() {
            _ if dry_run && !command.has_dry_run() => refuse("--dry-run=server"),
            None if *output == Output::Name => refuse("-o name"),
            resource => Ok(Self {
                output: *output,
                style: Style::of(options.color, *output == Output::Wide),
                resource: resource.unwrap_or_default(),
                dry_run,
            }),
        }
    }

    /// Returns a line for the object of a document, or for each object of its list.
    fn names(&self, document: &Value) -> String {
        let list = document["configs"]
            .as_array()
            .or(document["locks"].as_array());
        let objects = list
            .map_or(std::slice::from_ref(document), Vec::as_slice)
            .iter();
        let names =
            objects.filter_map(|object| object.get("metadata").unwrap_or(object)["name"].as_str());
        names
            .flat_map(|name| [self.resource, "/", name, "\n"])
            .collect()
    }

    /// Prints one result: `text` for people, `value` itself for scripts.
    ///
    /// # Errors
    /// Fails when standard output cannot be written.
    pub fn print<V: Serialize>(&self, value: &V, text: impl FnOnce(Style) -> String) -> Result<()> {
        let document = || serde_json::to_value(value).map_err(not_serializable);
        write_stdout(&match self.output {
            Output::Table | Output::Wide => text(self.style),
            Output::Name => self.names(&document()?),
            Output::JsonPath(template) => template.render(&document()?).map_err(|error| {
                CliError::new(format!("-o jsonpath: {error}; -o json shows the document"))
            })?,
            Output::Json => json(value)? + "\n",
            Output::Yaml => yaml(value)?,
        })
    }

    /// Prints one item of a stream: a text, a line of JSON, or a YAML document.
    ///
    /// # Errors
    /// Fails when standard output cannot be written.
    pub fn print_item<V: Serialize>(
        &self,
        value: &V,
        text: impl FnOnce(Style) -> String,
    ) -> Result<()> {
        write_stdout(&match self.output {
            Output::Json => serde_json::to_string(value).map_err(not_serializable)? + "\n",
            Output::Yaml => format!("---\n{}", yaml(value)?),
            _ => return self.print(value, text),
        })
    }

    /// Prints what a command changed: a line for people, an object for scripts.
    ///
    /// # Errors
    /// Fails when standard output cannot be written.
    pub fn print_action(&self, action: &ActionResult<'_>) -> Result<()> {
        self.print(action, |_| format!("{}\n", action.message))
    }
}

/// The result of a command that changes something.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ActionResult<'a> {
    /// Namespace of the object.
    pub namespace: &'a str,
    /// Name of the object.
    pub name: &'a str,
    /// Whether the command changed the object, or found it as requested.
    pub changed: bool,
    /// The config revision that the command is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// A description for people, with the next step if there is one.
    pub message: String,
}

/// Writes text to standard output.
///
/// # Errors
/// Fails when standard output is closed or full.
pub fn write_stdout(text: &str) -> Result<()> {
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    written.map_err(|error| CliError::new(format!("cannot write to standard output: {error}")))
}

/// Writes a line to standard error, beside the result on standard output.
pub fn note(text: &str) {
    // A closed standard error must not fail the command.
    let _ = writeln!(io::stderr(), "{text}");
}

/// Writes a [`note`] on another thread. A full pipe or a stopped terminal must delay neither the
/// renewals of a lock nor the signals after its loss.
pub fn note_in_background(text: impl Into<String>) {
    let text = text.into();
    tokio::task::spawn_blocking(move || note(&text));
}

fn json<V: Serialize>(value: &V) -> Result<String> {
    serde_json::to_string_pretty(value).map_err(not_serializable)
}

fn yaml<V: Serialize>(value: &V) -> Result<String> {
    serde_yaml::to_string(value).map_err(not_serializable)
}

fn not_serializable(error: impl std::fmt::Display) -> CliError {
    CliError::new(format!("cannot serialize the result: {error}"))
}
