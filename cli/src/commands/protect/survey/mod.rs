//! `protect` without a workload: what protection would do for each workload, and what threatens it
//! today. It only reads, and needs no installation.
//!
//! `read` lists the objects into a `snapshot`, this file makes a row of each workload, and `text`
//! prints the rows.

mod read;
mod risks;
mod snapshot;
#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::WorkloadKind;
use quorate_protection::{
    Level, Settings,
    restart::{FirstBatch, RestartCost},
};
use quorate_resolve::workload::{Content, Found, Live};
use serde::Serialize;
use serde_json::{Value, json};

use self::{
    risks::Risk,
    snapshot::{Namespace, Snapshot, Workload},
};
use super::{
    caveats::{self, Caveat, caveat},
    forecast::{Forecast, Outcome, Subject},
    ignored_settings, overlap,
    time_limit::AddedTime,
};
use crate::{
    cluster::Cluster,
    exit::{Exit, Result},
    printer::Printer,
    protection::{Support, follows_its_namespace, has_stamp, lookup},
};

/// The warnings that hold for most workloads, or that another part of a row shows.
const NO_OBSTACLES: [&str; 8] = [
    "ScaleUp",
    "WrittenData",
    "ReplacesPods",
    "NoReloads",
    overlap::SINGLE_POD,
    "NoSources",
    "PortProbe",
    "SourceMissing",
];

#[derive(Serialize)]
struct Survey {
    workloads: Vec<Row>,
    summary: Summary,
}

#[derive(Serialize)]
struct Row {
    namespace: String,
    kind: WorkloadKind,
    name: String,
    /// Whether an annotation, a label or a config asks for protection. If none does, the forecast
    /// is for the value `releases`.
    requested: bool,
    #[serde(flatten)]
    forecast: Forecast,
    obstacles: Vec<Caveat>,
    risks: Vec<Risk>,
    /// Why a namespace's label leaves it without copies until its next change or restart.
    #[serde(rename = "waitsBecause", skip_serializing_if = "Option::is_none")]
    waits_because: Option<&'static str>,
    /// The sources that the user may not read.
    unchecked: Vec<String>,
}

/// Counts of workloads.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    workloads: usize,
    requested: usize,
    taken_back: usize,
    taken_back_after_outage: usize,
    halted: usize,
    with_obstacles: usize,
    at_risk: usize,
    not_covered: BTreeMap<String, usize>,
    /// The kinds that the user may not list.
    unread: BTreeSet<String>,
}

pub async fn run(cluster: &Cluster, printer: Printer, all_namespaces: bool) -> Result {
    let namespace = (!all_namespaces).then_some(cluster.namespace.as_str());
    let snapshot = Box::pin(read::snapshot(cluster, namespace)).await?;
    let survey = Survey::of(&snapshot, Timestamp::now());
    printer.print(&survey, |style| text::of(&survey, style, namespace))?;
    Ok(Exit::Ok)
}

impl Survey {
    fn of(snapshot: &Snapshot, now: Timestamp) -> Self {
        let mut workloads = Vec::new();
        for (name, namespace) in &snapshot.namespaces {
            let place = Place {
                snapshot,
                name,
                namespace,
                now,
            };
            workloads.extend(
                namespace
                    .workloads
                    .values()
                    .map(|workload| place.row(workload)),
            );
        }
        let count = |is_so: fn(&Row) -> bool| workloads.iter().filter(|row| is_so(row)).count();
        let summary = Summary {
            workloads: workloads.len(),
            requested: count(|row| row.requested),
            taken_back: count(|row| row.forecast.bad_change == Outcome::TakenBack),
            taken_back_after_outage: count(|row| {
                row.forecast.bad_change == Outcome::TakenBackAfterOutage
            }),
            halted: count(|row| row.forecast.bad_release == Outcome::Halted),
            with_obstacles: count(|row| !row.obstacles.is_empty()),
            at_risk: count(|row| !row.risks.is_empty()),
            not_covered: (snapshot.uncovered.iter())
                .map(|(kind, names)| (kind.clone(), names.len()))
                .collect(),
            unread: snapshot.unread.clone(),
        };
        Self { workloads, summary }
    }
}

/// The surroundings of a workload.
struct Place<'a> {
    snapshot: &'a Snapshot,
    name: &'a str,
    namespace: &'a Namespace,
    now: Timestamp,
}

impl Place<'_> {
    fn row(&self, workload: &Workload) -> Row {
        let Workload {
            reference,
            object,
            uses,
            ..
        } = workload;
        let config = lookup::find_among(&self.namespace.configs, reference);
        let mut settings = Settings::of(object);
        let by_label = self
            .namespace
            .label
            .filter(|_| follows_its_namespace(object));
        settings.level = settings
            .level
            .or(by_label)
            .filter(|level| *level != Level::Off);
        let spec = match &config {
            Some(config) => json!(config.spec),
            None => settings.config_spec(reference, Level::Releases),
        };
        let chosen = (config.as_ref()).and_then(|config| config.spec.workload.clone());
        let chosen = chosen.unwrap_or_else(|| settings.choices(reference, Level::Releases));
        let content = Content::of(&chosen, uses, |source| {
            let stored = self.namespace.stored(source)?;
            Some(Found {
                keys: &stored.keys,
                owner: stored.owner,
            })
        });
        let mut obstacles = self.obstacles(workload, &spec, &content);
        obstacles.extend(ignored_settings(&settings, config.as_ref(), reference));
        let requested = config.is_some() || settings.level.is_some();
        let support = (self.snapshot.operators.as_ref()).map(|all| Support::of(all, self.name));
        let lack = support.filter(|support| requested && *support != Support::Enabled);
        obstacles.extend(lack.map(|support| caveat("ProtectionOff", support.text())));
        let unchecked = uses.keys().filter(|source| !self.snapshot.has_read(source));
        let risks = self.risks(workload, &content, requested && lack.is_none());
        let has_own_config =
            config.is_some_and(|config| config.metadata.owner_references.is_none());
        Row {
            waits_because: reason_to_wait(workload, &content, &risks).filter(|_| !has_own_config),
            namespace: self.name.to_owned(),
            kind: reference.kind,
            name: reference.name.clone(),
            requested,
            forecast: Forecast::of(Subject {
                kind: reference.kind,
                workload: object,
                spec: &spec,
                sources: uses.len(),
                live: content.live.len(),
            }),
            obstacles,
            risks,
            unchecked: unchecked.map(ToString::to_string).collect(),
        }
    }

    fn obstacles(&self, workload: &Workload, spec: &Value, content: &Content) -> Vec<Caveat> {
        let (kind, object) = (workload.reference.kind, &workload.object);
        let added_time = AddedTime::of(kind, object, spec);
        let mut all = caveats::of(kind, object, content);
        all.extend(overlap::of(kind, object, &self.namespace.shared_claims));
        all.extend(added_time.and_then(AddedTime::caveat));
        all.extend(added_time.and_then(AddedTime::short_deadline));
        let left_out = content.live.iter().find(|(_, live)| live.is_unwanted());
        all.extend(left_out.map(|(source, live)| {
            caveat(
                "SourceLeftOut",
                format!("{source} is not protected, because {live}"),
            )
        }));
        // Without a wait or a probe, nothing keeps a change from all pods for longer than a start.
        let batch = FirstBatch::of(kind, object);
        let needs_probe = !batch.waits && batch.ended < batch.pods;
        all.retain(|caveat| match caveat.reason {
            "NoReadinessProbe" => needs_probe,
            reason => !NO_OBSTACLES.contains(&reason),
        });
        all
    }

    fn risks(&self, workload: &Workload, content: &Content, is_protected: bool) -> Vec<Risk> {
        let mut all = Vec::new();
        for (source, usage) in
            (workload.uses.iter()).filter(|(source, _)| self.snapshot.has_read(source))
        {
            let listed = self.namespace.sources.get(source).and_then(Option::as_ref);
            let is_meant_to_be_reloaded = !usage.is_read_once
                && matches!(
                    content.live.get(source),
                    Some(Live::Certificate | Live::Token | Live::Rotated | Live::Delivered)
                );
            let missing = risks::missing(workload, source, listed.map(|(stored, _)| stored));
            let on_copies = || {
                risks::left_on_copies(workload, source, self.namespace).filter(|_| !is_protected)
            };
            all.extend(missing.or_else(on_copies).or_else(|| {
                let (_, writes) = listed.filter(|_| !is_meant_to_be_reloaded)?;
                risks::untried(workload, source, writes, self.now)
            }));
        }
        all
    }
}

/// Why the label of its namespace does not restart a workload.
fn reason_to_wait(workload: &Workload, content: &Content, risks: &[Risk]) -> Option<&'static str> {
    let object = &workload.object;
    let is_of_copied_source = |risk: &Risk| {
        content
            .live
            .keys()
            .all(|live| live.to_string() != risk.source)
    };
    match RestartCost::of(workload.reference.kind, object) {
        _ if has_stamp(object)
            || !follows_its_namespace(object)
            || Settings::of(object).level.is_some() =>
        {
            None
        }
        _ if risks.iter().any(is_of_copied_source) => {
            Some("a source has changed since its pods started")
        }
        RestartCost::Outage(reason) => Some(reason),
        RestartCost::Nothing | RestartCost::SomePods => None,
    }
}
