//! The state of a ConfigMap's edit in each reader, and its text. Pure.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, WorkloadState};
use quorate_resolve::{
    SourceRef, Sources,
    files_from::{Labels, selected_name, selections},
    references,
};
use serde::Serialize;

use super::direct::{DirectReader, cron_job_note};
use crate::{
    account::{Subject, view::StatusView},
    exit::Exit,
    format::{Cell, Style, Tone, count, printable, table},
    goal::Goal,
    observed::is_at_least,
    outcome::ConfigOutcome,
    protection::argument,
};

/// A ConfigMap as it was when the command began.
pub struct Edit {
    pub source: SourceRef,
    pub version: String,
    pub labels: Labels,
}

/// A config or a protected workload that reads it.
#[derive(Serialize)]
pub struct Reader {
    /// The name of the config.
    name: String,
    /// The reader as commands take it.
    #[serde(rename = "reader")]
    argument: String,
    /// `Ready` only if it has the edit.
    outcome: ConfigOutcome,
    state: String,
    message: String,
}

impl Reader {
    /// Returns `None` if the config does not read the ConfigMap.
    pub fn of(config: &DistributedConfig, edit: &Edit) -> Option<Self> {
        let (status, source) = (config.status.as_ref(), edit.source.to_string());
        let mut all = selections(config).unwrap_or_default().into_iter();
        let is_selected = all.any(|selection| selection.selects(&edit.source, &edit.labels));
        let version_of = |name: &String| status?.observed_sources.get(name);
        let observed = version_of(&source)
            .or_else(|| version_of(&selected_name(config)).filter(|_| is_selected));
        let is_named = || references(config, &Sources::default()).contains(&edit.source);
        if observed.is_none() && !is_selected && !is_named() {
            return None;
        }
        let (view, subject) = (StatusView::of(config), Subject::of(config));
        let account = subject.as_ref().map(|subject| &subject.account);
        let own = Goal::Shared.outcome(config);
        // The operator reads no sources of a config that it cannot read.
        let is_seen = observed.map_or(own == ConfigOutcome::Failed, |version| {
            is_at_least(version, &edit.version)
        });
        let lacks_it = status.is_some_and(|status| status.waiting_sources.contains(&source));
        let is_waiting = account.is_some_and(|of| of.state == WorkloadState::Waiting);
        let outcome = match own {
            _ if !is_seen => ConfigOutcome::InProgress,
            ConfigOutcome::Ready if lacks_it && is_waiting => ConfigOutcome::InProgress,
            ConfigOutcome::Ready if lacks_it => ConfigOutcome::Failed,
            own => own,
        };
        let state = match account {
            _ if !is_seen => "waiting for the operator".to_owned(),
            Some(account) => account.summary.clone(),
            None => view.phase().to_owned(),
        };
        let detail = account.and_then(|of| of.cause.clone().or_else(|| of.progress.clone()));
        let message = match outcome {
            _ if !is_seen => String::new(),
            ConfigOutcome::Ready => String::new(),
            _ => detail.unwrap_or(view.message),
        };
        Some(Self {
            name: config.name_any(),
            argument: view
                .workload
                .as_ref()
                .map_or_else(|| config.name_any(), argument),
            outcome,
            state,
            message,
        })
    }

    /// Stands for a config that the plugin cannot parse. It may be a reader, and the operator
    /// cannot give it the edit.
    pub fn unreadable(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            argument: name.to_owned(),
            outcome: ConfigOutcome::Failed,
            state: "unreadable".to_owned(),
            message: "it may lack the edit; `kubectl quorate status` says what is wrong with it"
                .to_owned(),
        }
    }

    /// Whether it has the edit, or is not going to get it by itself.
    pub fn is_done(&self) -> bool {
        self.outcome != ConfigOutcome::InProgress
    }

    /// Its line in the output of `watch`.
    pub fn line(&self) -> String {
        printable(&format!("{}: {}", self.argument, self.state)) + "\n"
    }
}

/// All readers in the ConfigMap's namespace.
#[derive(Serialize)]
pub struct Report {
    pub source: String,
    /// Those that lack the edit come first.
    pub configs: Vec<Reader>,
    /// Who else reads it.
    pub notes: Vec<String>,
}

impl Report {
    pub fn new(edit: &Edit, mut configs: Vec<Reader>, direct: &[DirectReader]) -> Self {
        configs.sort_by_key(|of| (of.outcome == ConfigOutcome::Ready, !of.is_done()));
        let map = &edit.source.name;
        let unprotected = direct.iter().filter(|of| {
            let is_protected = configs.iter().any(|known| known.argument == of.argument);
            of.maps.contains(map) && !of.is_cron_job() && !is_protected
        });
        let names = unprotected
            .map(|of| of.argument.as_str())
            .collect::<Vec<_>>()
            .join(", ");
        let unprotected = (!names.is_empty()).then(|| {
            format!(
                "configmap/{map} is read by {names}, which Quorate does not protect or wait for"
            )
        });
        Self {
            source: edit.source.to_string(),
            notes: unprotected
                .into_iter()
                .chain(cron_job_note(direct, map))
                .collect(),
            configs,
        }
    }

    pub fn exit(&self) -> Exit {
        ConfigOutcome::worst_exit(self.configs.iter().map(|reader| reader.outcome))
    }

    pub fn text(&self, style: Style) -> String {
        let done = self
            .configs
            .iter()
            .filter(|of| of.outcome == ConfigOutcome::Ready);
        let all = count(self.configs.len(), "reader", "readers");
        let title = format!(
            "{}: the last edit is in effect in {} of {all}",
            self.source,
            done.count()
        );
        let row = |reader: &Reader| {
            let tone = match reader.outcome {
                ConfigOutcome::Ready => Tone::Good,
                ConfigOutcome::InProgress => Tone::Busy,
                ConfigOutcome::Failed => Tone::Bad,
            };
            vec![
                Cell::from(&reader.argument),
                Cell::toned(&reader.state, tone),
                Cell::from(&reader.message),
            ]
        };
        let rows: Vec<_> = self.configs.iter().map(row).collect();
        let notes = self
            .notes
            .iter()
            .map(|text| printable(&format!("Note: {text}")) + "\n");
        style.paint(Tone::Strong, &title)
            + "\n"
            + &table(style, &["READER", "STATE", "MESSAGE"], &rows)
            + &notes.collect::<String>()
    }
}

#[cfg(test)]
mod tests {
    use quorate_resolve::workload::origin;

    use super::*;

    #[test]
    fn an_unreadable_config_is_no_success() {
        let edit = Edit {
            source: origin("configmap/shared").unwrap().0.within("shop"),
            version: "1".into(),
            labels: Labels::new(),
        };
        let report = Report::new(&edit, vec![Reader::unreadable("cart")], &[]);
        assert_eq!(report.exit(), Exit::Failed);
        assert!(report.text(Style::default()).contains("in 0 of 1 reader"));
    }
}
