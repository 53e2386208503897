//! The command line.
// The doc comments are the help text, in which backticks would be noise.
#![allow(clippy::doc_markdown)]

use std::{collections::BTreeMap, env, net::SocketAddr, path::PathBuf, time::Duration};

use clap::{
    ArgMatches, CommandFactory, FromArgMatches, builder::Resettable, error::ErrorKind,
    parser::ValueSource,
};
use quorate_crds::Span;
use quorate_http_server::MAX_CONNECTIONS;
use quorate_local_api::is_label;
use quorate_telemetry::LogFormat;

use crate::{
    api::listen::Address,
    files::volume::VolumeOptions,
    hooks::reload_hook::{Action, ReloadHook, ReloadHooks},
};

/// Mirrors the published Secrets of DistributedConfigs into files. Connects to the API
/// server of KUBECONFIG, or to that of its own cluster.
#[derive(clap::Parser, Clone, Debug)]
#[command(name = "quorate-sidecar", version, args_override_self = true)]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct Options {
    /// Name of a config to mirror; repeatable. Its files are written to DIRECTORY/CONFIG. A
    /// sidecar with --api needs none.
    #[arg(long, env = "QUORATE_CONFIG", value_delimiter = ',', required_unless_present = "api", value_parser = config_name)]
    pub config: Vec<String>,

    /// Namespace of the configs.
    #[arg(long, env = "POD_NAMESPACE")]
    pub namespace: String,

    /// Directory for the files.
    #[arg(long, env = "QUORATE_DIRECTORY")]
    pub directory: PathBuf,

    /// The volumes that configs replace.
    #[command(flatten)]
    pub volumes: VolumeOptions,

    /// Config whose files are also in DIRECTORY/.mounts/CONFIG; repeatable.
    #[arg(long, value_name = "CONFIG", value_parser = config_name)]
    pub mount: Vec<String>,

    /// Exit once the files of each config are written, for use as an init container.
    #[arg(long, env = "QUORATE_ONCE")]
    pub once: bool,

    /// File to write when /readyz first succeeds. Containers wait for it by a fileKeyRef.
    #[arg(long, env = "QUORATE_STARTED_FILE", conflicts_with = "once")]
    pub started_file: Option<PathBuf>,

    /// Wait up to 3s for the running sidecar to write --started-file, and exit. For use as a
    /// postStart hook.
    #[arg(long, requires = "started_file")]
    pub await_start: bool,

    /// Address of /livez, /readyz and /metrics.
    #[arg(long, env = "QUORATE_LISTEN", default_value = "0.0.0.0:8081")]
    pub listen: SocketAddr,

    /// Address of the local API, such as 127.0.0.1:8082 or unix:/run/quorate/api.sock. Without an
    /// address, the API is off. Only loopback addresses are allowed: every client can take the
    /// pod's locks and read its configuration.
    #[arg(long, env = "QUORATE_API", value_name = "ADDRESS")]
    pub api: Option<Address>,

    /// Maximum number of concurrent connections to the local API, streams included.
    #[arg(long, env = "QUORATE_API_MAX_CONNECTIONS", default_value_t = MAX_CONNECTIONS, value_parser = clap::value_parser!(u16).range(1..))]
    pub api_max_connections: u16,

    /// Container that local API requests come from when they have no Quorate-Container header.
    #[arg(long, env = "QUORATE_CONTAINER", value_parser = container)]
    pub container: Option<String>,

    /// Pre-publish check: a program, with arguments separated by spaces, that must exit with 0
    /// before files are published. Its environment has QUORATE_CONFIG, QUORATE_REVISION and
    /// QUORATE_STAGED, the folder of the new files, which arguments can name as $QUORATE_STAGED.
    #[arg(long, env = "QUORATE_CHECK_EXEC")]
    pub check_exec: Option<String>,

    /// Print what --check-exec or a subscriber wrote when it last rejected this config, and exit.
    /// The output is not logged, as it may hold secrets.
    #[arg(long, value_name = "CONFIG", value_parser = config_name)]
    pub check_output: Option<String>,

    /// Socket of the companion, which runs commands and sends signals from the application's image:
    /// see "quorate-sidecar companion --help".
    #[arg(long, value_name = "SOCKET")]
    pub companion: Option<PathBuf>,

    /// Pre-publish check: the companion's --check-command.
    #[arg(long, requires = "companion")]
    pub companion_checks: bool,

    /// Skip that check for the pod's first files, because it may need the work of an init container
    /// that waits for them.
    #[arg(long, env = "QUORATE_SKIP_FIRST_CHECK")]
    pub skip_first_check: bool,

    /// Pre-publish check: an HTTP(S) address that must answer a POST with 2xx before files are
    /// published.
    #[arg(long, env = "QUORATE_CHECK_HTTP")]
    pub check_http: Option<http::Uri>,

    /// Folder with the credentials of --check-http: the files ca.crt, and token or username and
    /// password.
    #[arg(long, env = "QUORATE_CHECK_CREDENTIALS", value_name = "FOLDER")]
    pub check_credentials: Option<PathBuf>,

    /// Reload hook: an HTTP(S) address that gets a POST after each change. Each line of a reload
    /// hook's option is one hook. It may begin with the configs or files that it is for:
    /// "db, web/*.conf -> ACTION".
    #[arg(long, env = "QUORATE_NOTIFY_HTTP", value_parser = ReloadHooks::parser(Action::Http))]
    pub notify_http: Vec<ReloadHooks>,

    /// Folder with the credentials of --notify-http, as for --check-credentials.
    #[arg(long, env = "QUORATE_NOTIFY_CREDENTIALS", value_name = "FOLDER")]
    pub notify_credentials: Option<PathBuf>,

    /// Reload hook: a signal to send after each change, and the program that gets it, such as
    /// HUP:nginx. The pod must set shareProcessNamespace.
    #[arg(long, env = "QUORATE_NOTIFY_SIGNAL", value_parser = ReloadHooks::parser(Action::Signal))]
    pub notify_signal: Vec<ReloadHooks>,

    /// Reload hook: a program to run after each change. Its environment has QUORATE_CONFIG and
    /// QUORATE_REVISION.
    #[arg(long, env = "QUORATE_NOTIFY_EXEC", value_parser = ReloadHooks::parser(Action::Exec))]
    pub notify_exec: Vec<ReloadHooks>,

    /// Reload hook: a command that the companion runs after each change. The companion needs the
    /// same option.
    #[arg(long, requires = "companion", value_parser = ReloadHooks::parser(Action::Exec))]
    pub notify_command: Vec<ReloadHooks>,

    /// What happens when a reload hook answers with a failure.
    #[arg(long, env = "QUORATE_NOTIFY_FAILURE", default_value = "reject")]
    pub notify_failure: NotifyFailure,

    /// Time from a change to its reload hooks. Changes of the config in that time join the call.
    #[arg(long, env = "QUORATE_NOTIFY_DELAY", default_value = "0s")]
    pub notify_delay: Span,

    /// Shortest time between two calls of one reload hook.
    #[arg(long, env = "QUORATE_NOTIFY_INTERVAL", default_value = "0s")]
    pub notify_interval: Span,

    /// Time limit of each check and reload hook, from 1s to 1h. A check gets at most 45s. Without
    /// this option, a reload hook gets 2m.
    #[arg(long, env = "QUORATE_HOOK_TIMEOUT", default_value = "10s", value_parser = hook_timeout)]
    pub hook_timeout: Duration,

    /// Whether the user has set that limit.
    #[arg(skip)]
    pub has_hook_timeout: bool,

    /// Name of this pod. The pod reports its state as a ConfigReplica only if both its name and its
    /// uid are set.
    #[arg(long, env = "POD_NAME", default_value = "")]
    pub pod_name: String,

    /// UID of this pod.
    #[arg(long, env = "POD_UID", default_value = "")]
    pub pod_uid: String,

    /// Whether the client has other credentials than the pod's token, and so must not sign writes.
    #[arg(skip)]
    pub has_other_credentials: bool,

    /// Name of the pod's node, for the ConfigReplica.
    #[arg(long, env = "NODE_NAME", default_value = "")]
    pub node_name: String,

    /// File of the downward API with the pod's annotations, if it exists. With the annotation
    /// quorate.io/revision.CONFIG, the pod gets this revision and no other.
    #[arg(
        long,
        env = "QUORATE_POD_ANNOTATIONS",
        default_value = "/var/run/secrets/kubernetes.io/serviceaccount/annotations"
    )]
    pub pod_annotations: PathBuf,

    /// The pinned revisions in that file, by config.
    #[arg(skip)]
    pub pins: BTreeMap<String, i64>,

    /// Whether that file says that the application watches its files.
    #[arg(skip)]
    pub watches_files: bool,

    /// The hash of the pod's template, from the file `labels` beside that file.
    #[arg(skip)]
    pub template: Option<String>,

    /// The uid of the pod's Job, from the same file.
    #[arg(skip)]
    pub job: Option<String>,

    /// Format of log lines. The environment variable RUST_LOG sets the level.
    #[arg(long, env = "QUORATE_LOG_FORMAT", default_value = "text")]
    pub log_format: LogFormat,

    /// Makes the random choices of sidecars differ that know no pod uid.
    #[arg(skip)]
    pub salt: String,
}

impl Options {
    /// The checks of one revision must end well before /livez reports a stuck watch loop.
    const LONGEST_CHECK: Duration = Duration::from_secs(45);
    /// The time limit of a reload, unless the user sets one.
    pub(crate) const DEFAULT_RELOAD: Duration = Duration::from_secs(120);
    /// The highest limit that the user can set.
    pub(crate) const LONGEST_RELOAD: Duration = Duration::from_secs(3600);

    /// The time limit of a check, of a gate command, and of connecting to a hook.
    pub(crate) fn check_timeout(&self) -> Duration {
        self.hook_timeout.min(Self::LONGEST_CHECK)
    }

    /// The time limit of a reload.
    pub(crate) const fn reload_timeout(&self) -> Duration {
        if self.has_hook_timeout {
            self.hook_timeout
        } else {
            Self::DEFAULT_RELOAD
        }
    }

    /// Parses the arguments and environment of this process. An empty variable counts as unset,
    /// since pod templates leave variables out that way. Exits on invalid options and for --help.
    #[must_use]
    pub fn of_process() -> Self {
        let command = Self::command().mut_args(|arg| match arg.get_env().and_then(env::var_os) {
            Some(value) if value.is_empty() => arg.env(Resettable::Reset),
            _ => arg,
        });
        let options = Self {
            salt: quorate_client::random_seed(),
            ..Self::of_matches(&command.get_matches()).unwrap_or_else(|error| error.exit())
        };
        if let Some(problem) = options.hook_problem() {
            Self::command()
                .error(ErrorKind::ValueValidation, problem)
                .exit();
        }
        options
    }

    /// Reads parsed arguments, and notes whether they set the hooks' time limit.
    ///
    /// # Errors
    /// Fails if they are not those of [`Self::command`].
    pub fn of_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self {
            has_hook_timeout: matches.value_source("hook_timeout")
                != Some(ValueSource::DefaultValue),
            ..Self::from_arg_matches(matches)?
        })
    }

    /// Whether the sidecar serves the local API.
    pub(crate) const fn serves_api(&self) -> bool {
        self.api.is_some() && !self.once
    }

    /// Returns all reload hooks.
    pub fn reload_hooks(&self) -> impl Iterator<Item = &ReloadHook> {
        let lists = [
            &self.notify_http,
            &self.notify_signal,
            &self.notify_exec,
            &self.notify_command,
        ];
        lists.into_iter().flatten().flat_map(|hooks| &hooks.0)
    }

    /// Finds what the parser of one value cannot: it sees no other option, and its errors repeat
    /// the value, which may have a password.
    fn hook_problem(&self) -> Option<String> {
        let addresses = self.reload_hooks().filter_map(|hook| match &hook.action {
            Action::Http(uri) => Some(uri),
            Action::Signal(_) | Action::Exec(_) => None,
        });
        let mut hosts = addresses
            .chain(&self.check_http)
            .filter_map(http::Uri::authority);
        if hosts.any(|host| host.as_str().contains('@')) {
            return Some(
                "the address of a hook must not contain credentials: use --notify-credentials or \
                 --check-credentials"
                    .into(),
            );
        }
        let mut named = self.reload_hooks().flat_map(ReloadHook::configs);
        let unknown = named.find(|name| !self.config.iter().any(|config| config == name))?;
        Some(format!(
            "a reload hook is for the config {unknown}, which --config does not name"
        ))
    }
}

/// What a failed reload hook means for a revision.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotifyFailure {
    /// The pod rejects the revision, if the hook succeeds with the previous files.
    Reject,
    /// The revision counts as applied at once, and the hook is repeated.
    Retry,
}

/// A signal and the program that gets it.
#[derive(Clone, Debug)]
pub struct SignalTo {
    /// The signal.
    pub signal: rustix::process::Signal,
    /// The name of its process, its command or its script.
    pub program: String,
}

impl std::str::FromStr for SignalTo {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        use rustix::process::Signal;
        let (name, program) = text
            .split_once(':')
            .ok_or("write SIGNAL:PROGRAM, such as HUP:nginx")?;
        let signal = match name.trim_start_matches("SIG") {
            "HUP" => Signal::HUP,
            "INT" => Signal::INT,
            "QUIT" => Signal::QUIT,
            "TERM" => Signal::TERM,
            "USR1" => Signal::USR1,
            "USR2" => Signal::USR2,
            "WINCH" => Signal::WINCH,
            other => {
                return Err(format!(
                    "{other} is not one of HUP, INT, QUIT, TERM, USR1, USR2, WINCH"
                ));
            }
        };
        if program.is_empty() {
            return Err(
                "the program's name is missing: write SIGNAL:PROGRAM, such as HUP:nginx".into(),
            );
        }
        Ok(Self {
            signal,
            program: program.to_owned(),
        })
    }
}

fn config_name(text: &str) -> Result<String, String> {
    let good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
    let inner = text.chars().all(good) && text.starts_with(|c: char| c.is_ascii_alphanumeric());
    if inner && text.len() <= 63 {
        Ok(text.to_owned())
    } else {
        Err("it is not a valid name of a DistributedConfig".into())
    }
}

fn container(text: &str) -> Result<String, String> {
    if is_label(text) {
        Ok(text.to_owned())
    } else {
        Err("it is not a valid name of a container (a DNS label)".into())
    }
}

fn hook_timeout(text: &str) -> Result<Duration, String> {
    let timeout = text.parse::<Span>().map_err(|error| error.to_string())?;
    if (1..=Options::LONGEST_RELOAD.as_secs()).contains(&timeout.seconds()) {
        Ok(timeout.into())
    } else {
        Err("it must be 1s to 1h".into())
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn a_hook_timeout_limits_checks_and_reloads() {
        let read = |flag: &str| {
            let line = format!("sidecar --config=web --namespace=shop --directory=/files {flag}");
            let matches = Options::command().try_get_matches_from(line.split_whitespace());
            let options = Options::of_matches(&matches.ok()?).ok()?;
            Some([options.check_timeout(), options.reload_timeout()].map(|limit| limit.as_secs()))
        };
        assert_eq!(read("--hook-timeout=20s"), Some([20, 20]));
        assert_eq!(read(""), Some([10, 120]));
        assert_eq!(read("--hook-timeout=5m"), Some([45, 300]));
        assert_eq!(read("--hook-timeout=61m"), None);
    }

    #[test]
    fn only_the_local_api_makes_configs_optional() {
        let fixed = ["quorate-sidecar", "--directory=/files", "--namespace=shop"];
        Options::try_parse_from(fixed).unwrap_err();
        let with_api = fixed.into_iter().chain(["--api=127.0.0.1:8082"]);
        assert!(Options::try_parse_from(with_api).unwrap().config.is_empty());
    }

    #[test]
    fn the_last_of_repeated_options_wins() {
        let options = Options::try_parse_from([
            "quorate-sidecar",
            "--directory=/files",
            "--config=web",
            "--namespace=shop",
            "--config=db",
            "--namespace=infra",
        ])
        .unwrap();
        assert_eq!(options.namespace, "infra");
        assert_eq!(options.config, ["web", "db"]);
    }
}
