//! The options of the commands that answer questions: `explain`, `history` and `diff`.

use std::{path::PathBuf, time::Duration};

use clap::{Args, builder::NonEmptyStringValueParser};
use jiff::{Span, SpanRelativeTo};
use quorate_coordination::lock::object_name;

use super::{Side, global::config_name};

/// Arguments of explain.
#[derive(Args, Clone, Debug)]
pub struct ExplainArgs {
    /// Name of the config, or a protected workload such as deployment/web.
    #[arg(value_parser = config_name, required_unless_present = "search")]
    pub name: Option<String>,

    /// Key, as /server/port or server.port, to list with everything below it. By default all keys.
    pub key: Option<String>,

    /// Search all configs and protected workloads for a part of a key, of a value, or of KEY=VALUE.
    /// Case is ignored, and Secrets are never searched.
    #[arg(long, value_name = "TEXT", conflicts_with = "name", allow_hyphen_values = true,
        value_parser = NonEmptyStringValueParser::new())]
    pub search: Option<String>,

    /// Search all namespaces.
    #[arg(short = 'A', long, conflicts_with = "name")]
    pub all_namespaces: bool,

    /// Search only the configs with these labels, such as app=web.
    #[arg(short = 'l', long, conflicts_with = "name")]
    pub selector: Option<String>,
}

/// Arguments of history.
#[derive(Args, Clone, Debug)]
pub struct HistoryArgs {
    /// Name of the config, or a protected workload such as deployment/web. By default the changes
    /// of all configs of the namespace are listed.
    #[arg(value_parser = config_name, conflicts_with_all = ["all_namespaces", "selector"])]
    pub name: Option<String>,

    /// List the changes in all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,

    /// List only the changes of configs with these labels, such as app=web.
    #[arg(short = 'l', long)]
    pub selector: Option<String>,

    /// List only what was written or published within this time, such as 30m, 1h or 7d.
    #[arg(long, value_name = "DURATION", value_parser = with_days)]
    pub since: Option<Duration>,
}

fn with_days(text: &str) -> Result<Duration, &'static str> {
    let span = text.parse::<Span>().ok();
    let duration = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
    (duration.and_then(|duration| duration.try_into().ok()))
        .ok_or("expected a duration such as 30m, 1h30m or 7d")
}

/// Arguments of diff.
#[derive(Args, Clone, Debug)]
pub struct DiffArgs {
    /// Name of the config, or a protected workload such as deployment/web. With -f, by default
    /// every config that the manifests affect. With another environment, by default all configs.
    #[arg(value_parser = config_name,
        required_unless_present_any = ["filename", "to_namespace", "to_context"])]
    pub name: Option<String>,

    /// Show what applying these manifests would publish, and to which pods: a file, a folder, or -
    /// for standard input. Can be repeated.
    #[arg(short, long, conflicts_with_all = ["from", "to"], conflicts_with_all = ENVIRONMENT)]
    pub filename: Vec<PathBuf>,

    /// With -f, also read the subfolders of a folder, except hidden ones.
    #[arg(short = 'R', long, requires = "filename")]
    pub recursive: bool,

    /// Older side: a revision number, previous, current, candidate or rejected. By default
    /// previous, or current if the newer side is one of the last two.
    #[arg(long, conflicts_with_all = ENVIRONMENT)]
    pub from: Option<Side>,

    /// Newer side: a revision number, previous, current, candidate or rejected. By default current.
    #[arg(long, conflicts_with_all = ENVIRONMENT)]
    pub to: Option<Side>,

    /// The environment to compare with.
    #[command(flatten)]
    pub other: OtherEnvironment,

    /// Compare the values with those of the config or workload that has this name.
    #[arg(long, value_name = "NAME", value_parser = config_name, requires = "name")]
    pub to_name: Option<String>,

    /// Exit with code 5 if there are differences, and with 4 if a part could not be checked.
    #[arg(long)]
    pub exit_code: bool,
}

/// The options that make `diff` compare two environments.
const ENVIRONMENT: [&str; 3] = ["to_namespace", "to_context", "to_name"];

/// The second environment of a comparison.
#[derive(Args, Clone, Debug)]
pub struct OtherEnvironment {
    /// Compare the values with those in this namespace.
    #[arg(long, value_name = "NAMESPACE", value_parser = namespace)]
    pub to_namespace: Option<String>,

    /// Compare the values with those in this context of the kubeconfig.
    #[arg(long, value_name = "CONTEXT")]
    pub to_context: Option<String>,
}

impl OtherEnvironment {
    /// Whether the user has named one.
    #[must_use]
    pub const fn is_given(&self) -> bool {
        self.to_namespace.is_some() || self.to_context.is_some()
    }
}

fn namespace(text: &str) -> Result<String, &'static str> {
    object_name(text).map_err(|_| "expected the name of a namespace")?;
    Ok(text.to_owned())
}
