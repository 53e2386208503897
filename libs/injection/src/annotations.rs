//! The table of all annotations of Quorate that a pod may have. Injection rejects any other.
//!
//! The chart's `_injection-annotations.tpl` and the table in docs/config/injection.md are generated
//! from it. A test fails when they are out of date, and writes them with
//! `QUORATE_UPDATE=1 cargo test -p quorate-injection`.
//!
//! An annotation that is only passed on to the sidecar needs nothing but a [`passed`] row. An older
//! sidecar ignores a variable that it does not know, so an option that must never be ignored needs
//! an argument instead.

#[cfg(test)]
mod generated;

use super::{
    problems::{matches, problem_if},
    request::{InjectionProblem, PREFIX, Request},
};

/// The order of the rows is that of the manual, of the sidecar's variables, and of the messages
/// about forms.
#[rustfmt::skip]
const TABLE: &[Row] = &[
    read(&["quorate.io/config"], "required without `api`",
        "The names of the configs, separated by commas"),
    read(&["quorate.io/path"], "`/etc/quorate`",
        "The folder that has a folder for each config"),
    read(&["quorate.io/mount.CONFIG"], "none",
        "[A directory](#a-directory-of-the-application) for the files of this config"),
    read(&["quorate.io/volume.CONFIG"], "none",
        "The ConfigMap or Secret volumes that this config [replaces](volumes.md), separated by \
         commas"),
    read(&["quorate.io/containers"], "all",
        "[The containers](#only-some-containers) that get the files, separated by commas"),
    read(&["quorate.io/order"], "`first`",
        "`last` puts the sidecar after the other init containers. Then only containers and native \
         sidecars get the mount"),
    read(&["quorate.io/startup"], "[chosen by the chart](#a-faster-start)",
        "How containers wait for their files: `probe`, or the faster `hook`"),
    read(&["quorate.io/port"], "`8281`",
        "The port for probes and metrics. The application must not use it"),
    read(&["quorate.io/user", "quorate.io/group"], "`65532`",
        "The sidecar's UID (never 0), and the group of the files unless the pod has an `fsGroup`. \
         An empty string leaves each [to the platform](#users-and-groups)"),
    read(&["quorate.io/group-as"], "`supplementalGroups`",
        "How containers [join that group](#users-and-groups): `supplementalGroups` or `fsGroup`"),
    read(&["quorate.io/memory-request", "quorate.io/memory-limit"], "`16Mi`, `64Mi`",
        "The files count towards the limit. An empty string removes the request or limit"),
    read(&["quorate.io/cpu-request", "quorate.io/cpu-limit"], "`5m`, none",
        "The sidecar's CPU. The defaults of CPU and memory [depend on the pod](#resources)"),
    read(&["quorate.io/volume-size"], "`32Mi`",
        "The size limit of all files. Each config has up to three sets of them, one more \
         while reload hooks are due, one more on a canary pod, \
         and two more with `mount.CONFIG`"),
    read(&["quorate.io/check-container"], "none",
        "The container in whose image \
         [checks, commands and signals](hooks.md#checks-in-the-applications-image) run"),
    read(&["quorate.io/check-command"], "none",
        "Commands that must accept new files, one on each line"),
    read(&["quorate.io/gate-command"], "none",
        "Commands that must succeed [while a revision bakes](gates.md#a-command)"),
    read(&["quorate.io/check-writable"], "none",
        "Directories that these commands write to, separated by commas"),
    read(&["quorate.io/check-memory"], "`256Mi`",
        "The memory limit of their container, in `Mi` or `Gi`"),
    read(&["quorate.io/check-memory-request"], "the sidecar's",
        "The memory request of the container of these commands")
        .form("^([1-9][0-9]{0,11}(Ki|Mi|Gi|k|M|G)?)?$", "must be a quantity such as 64Mi"),
    read(&["quorate.io/check-cpu-request", "quorate.io/check-cpu-limit"], "the sidecar's",
        "The CPU of the container of these commands")
        .form("^([1-9][0-9]{0,5}m?|[0-9]{1,3}[.][0-9]{1,3})?$", "must be a quantity such as 500m"),
    passed(&["quorate.io/check-exec", "quorate.io/check-http"], "none",
        "Other [pre-publish checks](hooks.md#checks-by-http-or-a-program)"),
    passed(&["quorate.io/notify-exec", "quorate.io/notify-http", "quorate.io/notify-signal"], "none",
        "[Reload hooks](hooks.md#reload-hooks)"),
    read(&["quorate.io/notify-command"], "none",
        "Reload hooks that run in the image of `check-container`"),
    passed(&["quorate.io/notify-delay", "quorate.io/notify-interval"], "`0s`",
        "[When and how often](hooks.md#delay-and-rate-limit) reload hooks run")
        .form("^([0-9]{1,4}[hms]){1,3}$", "must be a duration such as 5s or 1m30s"),
    passed(&["quorate.io/notify-failure"], "`reject`",
        "With `retry`, a [refused reload](hooks.md#refused-reloads) is only repeated")
        .form("^(reject|retry)$", "must be reject or retry"),
    read(&["quorate.io/check-credentials", "quorate.io/notify-credentials"], "none",
        "A volume of the pod with the [credentials](hooks.md#https-and-credentials) of \
         `check-http` or `notify-http`"),
    passed(&["quorate.io/hook-timeout"], "`10s`, and `2m` for reloads",
        "The [time limit](hooks.md#slow-reloads) of each check and hook, from `1s` to `1h`. \
         A check gets at most `45s`")
        .form("^(([1-9][0-9]{0,2}|[12][0-9]{3}|3[0-5][0-9]{2}|3600)s|\
               ([1-9]|[1-5][0-9])m([1-5]?[0-9]s)?|60m|1h)$",
            "must be 1s to 1h, such as 90s or 5m"),
    read(&["quorate.io/revision.CONFIG"], "none",
        "[Pins the pod](workloads.md#pinned-revisions) to this revision of the config"),
    passed(&["quorate.io/api"], "none",
        "The address of the [local API](../reference/local-api.md): `unix` for the socket \
         `.api.sock` in `path`, or a port such as `127.0.0.1:8082`"),
    read(&["quorate.io/lock.CONTAINER"], "none",
        "The command of this container runs [under this lock](#locks-without-a-config)"),
    read(&["quorate.io/watches-files"], "none",
        "`\"true\"` tells the operator that the application notices new files by itself"),
    read(&["quorate.io/tools-volume"], "none",
        "A volume of the pod, mounted at `/tools` in the sidecar, with the programs of \
         `check-exec` and `notify-exec`"),
    foreign(&["quorate.io/revision", "quorate.io/fencing-token"]),
    foreign(&["quorate.io/protect", "quorate.io/stamp", "quorate.io/copies"]),
    setting(&["quorate.io/live", "quorate.io/copied"],
        r"^\s*(all|(configmap|secret)/[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?)\s*$",
        "must be all, or a list such as configmap/flags,secret/tls"),
    setting(&["quorate.io/settle-time", "quorate.io/bake-time"],
        "^([0-9]{1,4}[hms]){1,3}$",
        "must be a duration such as 30s or 1m30s"),
    setting(&["quorate.io/gate-http", "quorate.io/gate-metrics"],
        "^[1-9][0-9]{0,4}(/[!-~]*)?$",
        "must be a port and a path, such as 8080/health"),
    setting(&["quorate.io/ignore-logs"],
        "^.{1,256}$",
        "must have at most 32 lines of at most 256 characters"),
    setting(&["quorate.io/labels"],
        r"^\s*([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?=([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?\s*$",
        "must be a list of at most 16 labels such as team=shop,tier=web, and none of Quorate's own"),
];

/// Annotations that share a line of the manual.
struct Row {
    /// A name such as `mount.CONFIG` stands for all that have the same start, up to the dot.
    names: &'static [&'static str],
    is_passed: bool,
    /// The pattern that a value must match, in a syntax that Go and Rust share, and the message.
    form: Option<(&'static str, &'static str)>,
    /// The same for a setting of protection, or for each item of its list. A wrong value only gets
    /// a warning.
    setting: Option<(&'static str, &'static str)>,
    /// The default and the meaning, in Markdown.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the manual has it"))]
    manual: Option<(&'static str, &'static str)>,
}

/// Annotations of other parts of Quorate. They inject nothing, and other pages describe them.
const fn foreign(names: &'static [&'static str]) -> Row {
    Row {
        names,
        is_passed: false,
        form: None,
        setting: None,
        manual: None,
    }
}

/// Annotations that fill the config of a protected workload, which `libs/protection` reads.
const fn setting(
    names: &'static [&'static str],
    pattern: &'static str,
    message: &'static str,
) -> Row {
    Row {
        setting: Some((pattern, message)),
        ..foreign(names)
    }
}

/// Annotations that code of their own reads.
const fn read(names: &'static [&'static str], default: &'static str, meaning: &'static str) -> Row {
    Row {
        manual: Some((default, meaning)),
        ..foreign(names)
    }
}

/// Annotations that become variables of the sidecar: `notify-delay` sets `QUORATE_NOTIFY_DELAY`.
const fn passed(
    names: &'static [&'static str],
    default: &'static str,
    meaning: &'static str,
) -> Row {
    Row {
        is_passed: true,
        ..read(names, default, meaning)
    }
}

impl Row {
    const fn form(self, pattern: &'static str, message: &'static str) -> Self {
        Self {
            form: Some((pattern, message)),
            ..self
        }
    }

    fn short_names(&self) -> impl Iterator<Item = &'static str> {
        self.names
            .iter()
            .map(|name| name.trim_start_matches(PREFIX))
    }
}

/// Returns all names, without their prefix.
fn names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().flat_map(Row::short_names)
}

/// Returns `mount.` for `mount.CONFIG`, and `None` for the name of a single annotation.
fn family(name: &str) -> Option<&str> {
    name.get(..=name.find('.')?)
}

/// Returns the names that have a form, each with its pattern and its message.
fn forms() -> impl Iterator<Item = (&'static str, (&'static str, &'static str))> {
    TABLE
        .iter()
        .flat_map(|row| row.short_names().filter_map(|name| Some((name, row.form?))))
}

/// Whether a pod may have this annotation, which is given without its prefix.
pub fn is_known(name: &str) -> bool {
    names().any(|known| family(known).map_or(name == known, |start| name.starts_with(start)))
}

/// Says so if a workload or its pod template has an annotation that seems to be meant for Quorate,
/// and does not exist.
#[must_use]
pub fn misspelling(key: &str) -> Option<String> {
    use quorate_crds::names::{FAILED_TEMPLATE, LOWERED, RESTART_ON, ROTATED_AT};
    const OF_WORKLOADS: [&str; 4] = [RESTART_ON, FAILED_TEMPLATE, LOWERED, ROTATED_AT];
    /// The most edits by which a key with another prefix is taken for one of Quorate's.
    const TYPOS: usize = 2;
    let name = key.strip_prefix(PREFIX);
    if name.is_some_and(is_known) || OF_WORKLOADS.contains(&key) {
        return None;
    }
    let all = TABLE.iter().flat_map(|row| row.names).chain([&RESTART_ON]);
    let (edits, nearest) = all
        .map(|known| (strsim::osa_distance(key, known), known))
        .min()?;
    (name.is_some() || edits <= TYPOS)
        .then(|| format!("{key} has no effect, because it does not exist; did you mean {nearest}?"))
}

/// Returns the names of the annotations that become variables of the sidecar.
pub fn variables() -> impl Iterator<Item = &'static str> {
    let rows = TABLE.iter().filter(|row| row.is_passed);
    rows.flat_map(Row::short_names)
}

/// Returns the settings of protection, each with its pattern and its message.
pub fn protection_settings() -> impl Iterator<Item = (&'static str, (&'static str, &'static str))> {
    TABLE.iter().flat_map(|row| {
        row.names
            .iter()
            .filter_map(|name| Some((*name, row.setting?)))
    })
}

/// Returns a problem for each annotation whose value lacks the form of its row.
pub fn malformed(request: &Request<'_>) -> Vec<InjectionProblem> {
    forms()
        .filter_map(|(name, (pattern, message))| {
            problem_if(!matches(request.annotation(name)?, pattern), name, message)
        })
        .collect()
}
