//! `protect`: shows what `quorate.io/protect` covers in a workload, and sets it. Without a
//! workload, it is the `survey` of all.

mod caveats;
mod dependencies;
mod forecast;
mod helm_wait;
mod overlap;
mod refusals;
mod reloader;
mod survey;
mod time_limit;

use kube::{ResourceExt, api::Patch};
use quorate_crds::{
    DistributedConfig, WorkloadKind, WorkloadRef,
    names::{PROTECT, PROTECT_RELEASES},
};
use quorate_protection::{Level, Settings};
use quorate_resolve::workload::{Content, Source, Use};
use serde::Serialize;
use serde_json::{Value, json};

use self::{
    caveats::{Caveat, caveat},
    refusals::Copies,
    reloader::Translation,
    time_limit::AddedTime,
};
use crate::{
    cluster::{Cluster, call},
    exit::{Exit, Result},
    format::{Cell, Fields, Style, Tone, printable, table},
    options::ProtectArgs,
    patch::command_params,
    printer::{Printer, note},
    protection::{self, Inventory, Support, lookup},
};

/// What protection means for a workload. Of a source's keys, it has only those that the pod
/// template names.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Coverage {
    namespace: String,
    kind: WorkloadKind,
    name: String,
    /// Whether an annotation, a label or a config asks for protection.
    requested: bool,
    /// Whether each change of the pod template gets a canary.
    releases: bool,
    /// Whether this command has set the annotation.
    changed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    config: Option<String>,
    operator: Support,
    #[serde(skip_serializing_if = "Option::is_none")]
    added_time: Option<AddedTime>,
    sources: Vec<SourceRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reloader: Option<Translation>,
    warnings: Vec<Caveat>,
}

#[derive(Serialize)]
struct SourceRow {
    source: String,
    state: SourceState,
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum SourceState {
    Copied,
    Live,
    Missing,
    Unknown,
}

/// Runs the command.
///
/// # Errors
/// Fails when the workload does not exist, or the API server fails or rejects the annotation.
pub async fn run(cluster: &Cluster, printer: Printer, options: &ProtectArgs) -> Result {
    let Some(workload) = &options.workload else {
        return Box::pin(survey::run(cluster, printer, options.all_namespaces)).await;
    };
    let object = protection::read(cluster, workload).await?;
    let config = lookup::find_if_installed(cluster, workload).await?;
    let settings = Settings::of(&object);
    let level = protection::requested_level(cluster, &object).await?;
    let spec = match &config {
        Some(config) => json!(config.spec),
        None => settings.config_spec(workload, level),
    };
    let chosen = (config.as_ref()).and_then(|config| config.spec.workload.clone());
    let chosen = chosen.unwrap_or_else(|| settings.choices(workload, level));
    let inventory = Inventory::read(cluster, &object).await?;
    let content = inventory.content(&chosen);
    let running = config
        .as_ref()
        .and_then(|config| content.until_rollout(config));
    let content = running.unwrap_or(content);
    let row = |(source, usage)| source_row(source, usage, &inventory, &content);
    let sources: Vec<SourceRow> = inventory.uses.iter().map(row).collect();
    let added_time = AddedTime::of(workload.kind, &object, &spec);
    let copies = Copies::of(&chosen, &inventory, &content);
    let mut warnings = ignored_settings(&settings, config.as_ref(), workload);
    warnings.extend(copies.refusals(cluster, config.is_none()).await);
    warnings.extend(added_time.and_then(AddedTime::caveat));
    warnings.extend(caveats::of(workload.kind, &object, &content));
    warnings.extend(added_time.and_then(AddedTime::short_deadline));
    if (config.as_ref()).is_none_or(|config| lookup::is_generated(config, workload)) {
        warnings.extend(helm_wait::of(cluster, (workload, &object), &spec).await);
    }
    let shared_claims = overlap::shared_claims(cluster, &object).await;
    warnings.extend(overlap::of(workload.kind, &object, &shared_claims));
    let applies = options.apply || printer.dry_run;
    // The workload's annotation outweighs that of its pod template, and the namespace's label.
    let value = match level {
        Level::Releases => PROTECT_RELEASES,
        Level::Off | Level::Sources => "true",
    };
    let coverage = Coverage {
        namespace: cluster.namespace.clone(),
        kind: workload.kind,
        name: workload.name.clone(),
        requested: applies || config.is_some() || level != Level::Off,
        releases: chosen.releases,
        changed: applies && object["metadata"]["annotations"][PROTECT] != value,
        config: config.map(|config| config.name_any()),
        operator: Support::read(cluster).await?,
        added_time,
        sources,
        reloader: Translation::of(&object, &inventory, value),
        warnings,
    };
    if coverage.changed {
        annotate(cluster, workload, &object, value).await?;
    }
    printer.print(&coverage, |style| coverage.text(style))?;
    if !printer.output.is_text() && coverage.operator != Support::Enabled {
        note(&format!("warning: {}", coverage.operator.text()));
    }
    let argument = protection::argument(workload);
    if !coverage.requested {
        note(&format!(
            "nothing was changed: give {argument} the annotation {PROTECT}: \"true\" in your manifests, or add --apply. With the value {PROTECT_RELEASES}, new images are tried too"
        ));
    } else if coverage.changed && !printer.dry_run {
        note(&format!(
            "{argument} annotated; `kubectl quorate watch {argument} -n {}` follows it",
            cluster.namespace
        ));
    }
    Ok(Exit::Ok)
}

fn ignored_settings(
    settings: &Settings,
    config: Option<&DistributedConfig>,
    workload: &WorkloadRef,
) -> Vec<Caveat> {
    let own = config.filter(|config| !lookup::is_generated(config, workload));
    let outweighed = own.filter(|_| !settings.spec.is_null()).map(|config| {
        let name = config.name_any();
        format!(
            "the settings in the annotations have no effect, because the config {name} has its own"
        )
    });
    let messages = settings.warnings.iter().cloned().chain(outweighed);
    (messages.map(|message| caveat("IgnoredSetting", message))).collect()
}

async fn annotate(
    cluster: &Cluster,
    workload: &WorkloadRef,
    seen: &Value,
    value: &str,
) -> Result<()> {
    let metadata = json!({"uid": seen["metadata"]["uid"], "annotations": {PROTECT: value}});
    let (params, patch) = (
        command_params(),
        Patch::Merge(json!({"metadata": metadata})),
    );
    let api = protection::api(cluster, workload);
    let what = format!("patch {}", protection::describe(cluster, workload));
    call(&what, api.patch(&workload.name, &params, &patch)).await?;
    Ok(())
}

fn source_row(source: &Source, usage: &Use, inventory: &Inventory, content: &Content) -> SourceRow {
    let (state, reason) = match content.live.get(source) {
        Some(live) => (SourceState::Live, live.to_string()),
        None if inventory.stored.contains_key(source) => (SourceState::Copied, String::new()),
        None if inventory.forbidden.contains_key(source) => {
            (SourceState::Unknown, "you may not read it".into())
        }
        None if usage.is_required => (SourceState::Missing, "the pods need it".into()),
        None => (
            SourceState::Missing,
            "it is optional, and its arrival is a change".into(),
        ),
    };
    SourceRow {
        source: source.to_string(),
        state,
        reason,
    }
}

impl Coverage {
    fn text(&self, style: Style) -> String {
        let mut fields = Fields::default();
        let (kind, namespace, name) = (self.kind, &self.namespace, &self.name);
        fields.add(
            "Workload",
            printable(&format!("{kind:?} {namespace}/{name}")),
        );
        let workload = quorate_crds::WorkloadRef {
            kind,
            name: name.clone(),
        };
        let state = match &self.config {
            Some(config) if *config == workload.config_name() => "on".into(),
            Some(config) => format!("on, by the config {}", printable(config)),
            None if self.requested => "requested, but the operator has not begun it yet".into(),
            None => "off".into(),
        };
        fields.add("Protection", state);
        let canaries = if self.releases {
            "for changes of sources, and of the pod template"
        } else {
            "for changes of sources; with the value releases, also of the pod template"
        };
        fields.add("Canary", canaries);
        let tone = match self.operator {
            Support::Enabled => Tone::Good,
            Support::Unknown => Tone::Busy,
            Support::Disabled | Support::Unavailable | Support::Missing => Tone::Bad,
        };
        fields.add("Operator", style.paint(tone, self.operator.text()));
        if let Some(added_time) = self.added_time {
            fields.add("Time limit", added_time.advice());
        }
        let row = |row: &SourceRow| {
            let tone = match row.state {
                SourceState::Copied => Tone::Good,
                SourceState::Live | SourceState::Unknown => Tone::Busy,
                SourceState::Missing => Tone::Bad,
            };
            let state = Cell::toned(format!("{:?}", row.state), tone);
            vec![(&row.source).into(), state, (&row.reason).into()]
        };
        let rows: Vec<Vec<Cell>> = self.sources.iter().map(row).collect();
        let mut text = fields.text(style);
        if !rows.is_empty() {
            text += &format!("\n{}", table(style, &["SOURCE", "STATE", "REASON"], &rows));
        }
        if let Some(translation) = &self.reloader {
            text += &translation.text(style);
        }
        if !self.warnings.is_empty() {
            text += &format!("\n{}\n", style.paint(Tone::Strong, "Warnings:"));
        }
        for warning in &self.warnings {
            text += &format!("- {}\n", printable(&warning.message));
        }
        text
    }
}
