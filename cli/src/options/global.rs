//! The options that work as those of kubectl.

use std::{ffi::OsStr, path::PathBuf, time::Duration};

use clap::{
    Args, ValueEnum,
    builder::{PossibleValue, TypedValueParser},
};
use jiff::SignedDuration;
use quorate_crds::WorkloadKind;

use super::{Command, CounterCommand, LockCommand, QueueCommand, workload_ref};
use crate::jsonpath::Template;

/// The cluster, the user and the namespace, selected as for kubectl.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Global options")]
pub struct Target {
    /// Namespace; by default the one of the context, or `default` for offline commands. Commands
    /// that list take several, as in shop,billing.
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,

    /// Context of the kubeconfig.
    #[arg(long, global = true)]
    pub context: Option<String>,

    /// Cluster of the kubeconfig; by default the one of the context.
    #[arg(long, global = true)]
    pub cluster: Option<String>,

    /// User of the kubeconfig; by default the one of the context.
    #[arg(long, global = true)]
    pub user: Option<String>,

    /// Path of the kubeconfig; by default KUBECONFIG, then ~/.kube/config, then the service account
    /// of the pod.
    #[arg(long, global = true)]
    pub kubeconfig: Option<PathBuf>,

    /// User or service account to impersonate.
    #[arg(long = "as", global = true, value_name = "USER")]
    pub as_user: Option<String>,

    /// Group to impersonate, with --as. Can be repeated.
    #[arg(long, global = true, value_name = "GROUP")]
    pub as_group: Vec<String>,

    /// UID to impersonate, with --as.
    #[arg(long, global = true, value_name = "UID")]
    pub as_uid: Option<String>,

    /// Time limit of each request, such as 500ms or 2m; by default 15s. With 0, a request fails
    /// only after 100s of silence.
    #[arg(long, global = true, value_name = "DURATION", value_parser = duration)]
    pub request_timeout: Option<Duration>,

    /// With "server", the API server checks each change, and stores none.
    #[arg(
        long,
        global = true,
        value_enum,
        default_value = "none",
        require_equals = true
    )]
    pub dry_run: DryRun,
}

/// Parses a duration of Go, or a number of seconds.
fn duration(text: &str) -> Result<Duration, &'static str> {
    let with_unit = || text.parse::<SignedDuration>().ok()?.try_into().ok();
    let seconds = text.parse().ok().map(Duration::from_secs);
    seconds
        .or_else(with_unit)
        .ok_or("expected seconds, or a duration such as 500ms or 1m30s")
}

/// Parses NAME, or RESOURCE/NAME as `-o name` prints it. A workload stays as it is written, until
/// [`crate::protection::lookup`] has found its config.
pub(super) fn config_name(text: &str) -> Result<String, &'static str> {
    let (resource, name) = text.rsplit_once('/').unwrap_or(("dcfg", text));
    match resource.to_lowercase().trim_end_matches(".quorate.io") {
        "dcfg" | "distributedconfig" | "distributedconfigs" => Ok(name.to_owned()),
        _ if workload_ref(text).is_ok() => Ok(text.to_owned()),
        _ => Err(
            "expected NAME or distributedconfig/NAME, or deployment/NAME, statefulset/NAME or daemonset/NAME",
        ),
    }
}

/// The same, or a ConfigMap, which is returned as `configmap/NAME`.
pub(super) fn config_or_map(text: &str) -> Result<String, String> {
    match text
        .split_once('/')
        .map(|(kind, name)| (kind.to_lowercase(), name))
    {
        Some((kind, name)) if ["cm", "configmap", "configmaps"].contains(&kind.as_str()) => {
            Ok(format!("configmap/{name}"))
        }
        _ => config_name(text).map_err(|expected| format!("{expected}, or configmap/NAME")),
    }
}

/// Whether changes are stored.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DryRun {
    /// Changes are stored.
    #[default]
    None,
    /// Changes are only checked.
    Server,
}

/// The objects to list.
#[derive(Args, Clone, Debug, Default)]
pub struct ListArgs {
    /// List objects in all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,

    /// Label selector, such as app=web or 'tier in (a,b)'.
    #[arg(short = 'l', long)]
    pub selector: Option<String>,

    /// After the list, print each change.
    #[arg(short, long)]
    pub watch: bool,
}

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Output {
    /// Tables and text, for people.
    #[default]
    Table,
    /// The same with more columns.
    Wide,
    /// A JSON document; a watch writes one per change, each on a line.
    Json,
    /// A YAML document; a watch writes one per change.
    Yaml,
    /// A line RESOURCE/NAME for each object.
    Name,
    /// A template over the JSON document.
    JsonPath(&'static Template),
}

const FORMATS: [(&str, Output); 5] = [
    ("table", Output::Table),
    ("wide", Output::Wide),
    ("json", Output::Json),
    ("yaml", Output::Yaml),
    ("name", Output::Name),
];

impl Output {
    /// Whether the format is for people.
    #[must_use]
    pub const fn is_text(self) -> bool {
        matches!(self, Self::Table | Self::Wide)
    }

    fn parse(text: &str) -> Result<Self, String> {
        if let Some(template) = text
            .strip_prefix("jsonpath=")
            .filter(|text| !text.is_empty())
        {
            let template = template
                .parse::<Template>()
                .map_err(|error| error.to_string())?;
            // The one template of a process lives as long as the process.
            return Ok(Self::JsonPath(Box::leak(Box::new(template))));
        }
        let format = FORMATS
            .into_iter()
            .find_map(|(name, format)| (name == text).then_some(format));
        format.ok_or_else(|| "expected table, wide, json, yaml, name or jsonpath=TEMPLATE".into())
    }
}

/// Parses an output format, and names the formats for help and completion.
#[derive(Clone)]
pub(super) struct OutputParser;

impl TypedValueParser for OutputParser {
    type Value = Output;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Output, clap::Error> {
        Output::parse.parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let names = FORMATS
            .into_iter()
            .map(|(name, _)| name)
            .chain(["jsonpath="]);
        Some(Box::new(names.map(PossibleValue::new)))
    }
}

impl Command {
    /// The resource that `-o name` prints, if the result of the command is a set of objects.
    #[must_use]
    pub const fn resource(&self) -> Option<&'static str> {
        match self {
            Self::Lock(LockCommand::Run(_)) => None,
            Self::Lock(command) if command.is_of_quorum() => None,
            Self::Lock(_) => Some("lease.coordination.k8s.io"),
            Self::Counter(_) => Some("distributedcounter.quorate.io"),
            Self::Adopt(options) => Some(options.workload.kind.resource),
            Self::Protect(super::ProtectArgs {
                workload: Some(workload),
                ..
            }) => Some(match workload.kind {
                WorkloadKind::StatefulSet => "statefulset.apps",
                WorkloadKind::DaemonSet => "daemonset.apps",
                _ => "deployment.apps",
            }),
            Self::History(options) if options.name.is_none() => None,
            Self::Status(_) | Self::Watch(_) | Self::History(_) | Self::Render(_) => Some(CONFIGS),
            _ if self.writes_a_config() => Some(CONFIGS),
            _ => None,
        }
    }

    /// Whether `--dry-run=server` can show what the command would do.
    #[must_use]
    pub const fn has_dry_run(&self) -> bool {
        match self {
            // The other clusters would store the writes.
            Self::Lock(command) if command.is_of_quorum() => false,
            Self::Counter(CounterCommand::Get(_))
            | Self::Queue(
                QueueCommand::Peek(_) | QueueCommand::Dead(_) | QueueCommand::Length(_),
            ) => false,
            Self::Adopt(_)
            | Self::Protect(_)
            | Self::Erase(_)
            | Self::Lock(LockCommand::Release(_) | LockCommand::Prune(_))
            | Self::Recovery(_)
            | Self::Counter(_)
            | Self::Queue(_) => true,
            _ => self.writes_a_config(),
        }
    }

    /// The argument that names the command's config.
    pub(crate) const fn config_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Status(options) => options.name.as_mut(),
            // A comparison looks a workload up on each of its sides.
            Self::Diff(options) if options.to_name.is_some() || options.other.is_given() => None,
            Self::Diff(options) => options.name.as_mut(),
            Self::Watch(options) => Some(&mut options.name),
            Self::Explain(options) => options.name.as_mut(),
            Self::History(options) => options.name.as_mut(),
            Self::Rollback(options) => Some(&mut options.name),
            Self::Undo(options) => Some(&mut options.name),
            Self::Promote(options) => Some(&mut options.name),
            Self::Allow(options) | Self::Gates(options) | Self::Pause(options) => {
                Some(&mut options.name)
            }
            Self::Unpin(options)
            | Self::Abort(options)
            | Self::Retry(options)
            | Self::Resume(options) => Some(&mut options.name),
            _ => None,
        }
    }

    const fn writes_a_config(&self) -> bool {
        matches!(
            self,
            Self::Import(_)
                | Self::Rollback(_)
                | Self::Undo(_)
                | Self::Unpin(_)
                | Self::Promote(_)
                | Self::Abort(_)
                | Self::Retry(_)
                | Self::Allow(_)
                | Self::Pause(_)
                | Self::Resume(_)
        )
    }
}

const CONFIGS: &str = "distributedconfig.quorate.io";
