//! `protect`: shows what `quorate.io/protect` covers in a workload, and sets it.

mod caveats;

use kube::{ResourceExt, api::Patch};
use quorate_crds::{ProtectedWorkload, WorkloadKind, WorkloadRef, names::PROTECT};
use quorate_resolve::workload::{Content, Source, Use};
use serde::Serialize;
use serde_json::{Value, json};

use self::caveats::Caveat;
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
    /// Whether this command has set the annotation.
    changed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    config: Option<String>,
    operator: Support,
    sources: Vec<SourceRow>,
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
    let workload = &options.workload;
    let object = protection::read(cluster, workload).await?;
    let config = lookup::find(cluster, workload).await?;
    let chosen = config.as_ref().and_then(|of| of.spec.workload.clone());
    let chosen = chosen.unwrap_or_else(|| ProtectedWorkload::from(workload.clone()));
    let inventory = Inventory::read(cluster, &object["spec"]["template"]).await?;
    let content = inventory.content(&chosen);
    let row = |(source, usage)| source_row(source, usage, &inventory, &content);
    let sources: Vec<SourceRow> = inventory.uses.iter().map(row).collect();
    let applies = options.apply || printer.dry_run;
    let coverage = Coverage {
        namespace: cluster.namespace.clone(),
        kind: workload.kind,
        name: workload.name.clone(),
        requested: applies
            || config.is_some()
            || protection::is_requested(cluster, &object).await?,
        changed: applies && object["metadata"]["annotations"][PROTECT] != "true",
        config: config.map(|config| config.name_any()),
        operator: Support::read(cluster).await?,
        warnings: caveats::of(workload.kind, &object, &content),
        sources,
    };
    if coverage.changed {
        annotate(cluster, workload, &object).await?;
    }
    printer.print(&coverage, |style| coverage.text(style))?;
    if !printer.output.is_text() && coverage.operator != Support::Enabled {
        note(&format!("warning: {}", coverage.operator.text()));
    }
    let argument = protection::argument(workload);
    if !coverage.requested {
        note(&format!(
            "nothing was changed: give {argument} the annotation {PROTECT}: \"true\" in your manifests, or add --apply"
        ));
    } else if coverage.changed && !printer.dry_run {
        note(&format!(
            "{argument} annotated; `kubectl quorate watch {argument}` follows it"
        ));
    }
    Ok(Exit::Ok)
}

async fn annotate(cluster: &Cluster, workload: &WorkloadRef, seen: &Value) -> Result<()> {
    let metadata = json!({"uid": seen["metadata"]["uid"], "annotations": {PROTECT: "true"}});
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
        let state = match &self.config {
            Some(config) => format!("on, by the config {}", printable(config)),
            None if self.requested => "requested, and without a config so far".into(),
            None => "off".into(),
        };
        fields.add("Protection", state);
        let tone = match self.operator {
            Support::Enabled => Tone::Good,
            Support::Unknown => Tone::Busy,
            Support::Disabled | Support::Unavailable | Support::Missing => Tone::Bad,
        };
        fields.add("Operator", style.paint(tone, self.operator.text()));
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
        if !self.warnings.is_empty() {
            text += &format!("\n{}\n", style.paint(Tone::Strong, "Warnings:"));
        }
        for warning in &self.warnings {
            text += &format!("- {}\n", printable(&warning.message));
        }
        text
    }
}
