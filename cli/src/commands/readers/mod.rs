//! `status configmap/NAME` and `watch configmap/NAME`: what has become of a ConfigMap's last edit
//! in each of its readers.

pub mod direct;
mod report;

use std::{collections::BTreeMap, time::Duration};

use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, ResourceExt, api::ListParams, runtime::watcher::Event};
use quorate_resolve::{SourceKind, SourceRef};

use self::report::{Edit, Reader, Report};
use crate::{
    account::freshness::warn_of_stopped_operator,
    cluster::{Cluster, call, list_views},
    exit::{CliError, Exit, Result},
    listing,
    options::{StatusArgs, TimeoutArgs},
    printer::{Printer, note, write_stdout},
};

/// The ConfigMap that an argument names, once it has been parsed.
#[must_use]
pub fn named(argument: &str) -> Option<&str> {
    argument.strip_prefix("configmap/")
}

async fn read_edit(cluster: &Cluster, name: &str) -> Result<Edit> {
    let source = SourceRef {
        kind: SourceKind::ConfigMap,
        namespace: cluster.namespace.clone(),
        name: name.to_owned(),
    };
    let maps = Api::<ConfigMap>::namespaced(cluster.client.clone(), &cluster.namespace);
    let map = call(&format!("get {source}"), maps.get_metadata_opt(name)).await?;
    let map = map.ok_or_else(|| CliError::not_found(format!("{source} does not exist")))?;
    let version = map.resource_version().unwrap_or_default();
    let labels = map.labels().clone();
    Ok(Edit {
        source,
        version,
        labels,
    })
}

async fn read_report(cluster: &Cluster, edit: &Edit) -> Result<Report> {
    let view = |config| Reader::of(&config, edit);
    let mut readers = list_views(&cluster.configs(), &ListParams::default(), view).await?;
    let unreadable = readers
        .has_unreadable
        .then(|| Reader::unreadable("(not listed)"));
    readers.readable.extend(unreadable);
    let direct = direct::list(cluster, &cluster.namespace).await;
    Ok(Report::new(edit, readers.readable, &direct))
}

fn without_readers(report: &Report) -> CliError {
    let mut message = format!(
        "no config or protected workload reads {}, so Quorate cannot say who has its edit",
        report.source
    );
    message.extend(report.notes.iter().flat_map(|text| ["; ", text]));
    CliError::not_found(message)
}

/// Runs `status`.
///
/// # Errors
/// Fails when the ConfigMap does not exist or has no reader, or the API server fails.
pub async fn status(
    cluster: &Cluster,
    printer: Printer,
    name: &str,
    options: &StatusArgs,
) -> Result {
    if options.list.watch {
        return Err(CliError::new(format!(
            "--watch takes no ConfigMap; `kubectl quorate watch configmap/{name}` follows its edit"
        )));
    }
    let report = read_report(cluster, &read_edit(cluster, name).await?).await?;
    if report.configs.is_empty() {
        return Err(without_readers(&report));
    }
    let absence = warn_of_stopped_operator(cluster, &[&cluster.namespace]).await;
    printer.print(&report, |style| report.text(style))?;
    Ok(match report.exit() {
        _ if !options.exit_code => Exit::Ok,
        Exit::Ok if absence.is_some() => Exit::InProgress,
        exit => exit,
    })
}

/// Runs `watch`, which ends when the edit is no longer on its way to any reader.
///
/// # Errors
/// Fails when the ConfigMap does not exist or has no reader, or the API server fails.
pub async fn watch(cluster: &Cluster, printer: Printer, name: &str, limit: TimeoutArgs) -> Result {
    let edit = read_edit(cluster, name).await?;
    warn_of_stopped_operator(cluster, &[&cluster.namespace]).await;
    let mut readers = BTreeMap::new();
    let timeout = limit.timeout.map_or(Duration::MAX, Duration::from);
    let end = Box::pin(follow(cluster, printer, &edit, &mut readers));
    let is_late = tokio::time::timeout(timeout, end)
        .await
        .map_or(Ok(true), |end| end.map(|()| false))?;
    let direct = direct::list(cluster, &cluster.namespace).await;
    let report = Report::new(&edit, readers.into_values().collect(), &direct);
    if report.configs.is_empty() && !is_late {
        return Err(without_readers(&report));
    }
    printer.print(&report, |style| format!("\n{}", report.text(style)))?;
    if let Some(timeout) = limit.timeout.filter(|_| is_late) {
        note(&format!(
            "{}: still in progress after {timeout}",
            edit.source
        ));
        return Ok(Exit::InProgress);
    }
    let absence = warn_of_stopped_operator(cluster, &[&cluster.namespace]).await;
    Ok(match report.exit() {
        Exit::Ok if absence.is_some() => Exit::InProgress,
        exit => exit,
    })
}

/// Keeps `readers` current, and prints each new state, until none is in progress.
async fn follow(
    cluster: &Cluster,
    printer: Printer,
    edit: &Edit,
    readers: &mut BTreeMap<String, Reader>,
) -> Result<()> {
    let (all, delay) = (ListParams::default(), Duration::from_secs(5));
    let mut events = quorate_client::watch(cluster.configs(), all, delay);
    // A list replaces the readers only when it is complete.
    let mut listed: Option<BTreeMap<String, Reader>> = None;
    while let Some(event) = events.next().await {
        let (raw, exists) = match event {
            Ok(Event::Init) => {
                listed = Some(BTreeMap::new());
                continue;
            }
            Ok(Event::InitDone) => {
                *readers = listed.take().unwrap_or_default();
                (None, false)
            }
            Ok(Event::InitApply(raw) | Event::Apply(raw)) => (Some(raw), true),
            Ok(Event::Delete(raw)) => (Some(raw), false),
            Err(error) if listing::is_rejection(&error) => {
                let what = format!("watch the DistributedConfigs of {}", cluster.namespace);
                return Err(listing::rejected(&what, &error));
            }
            Err(_) => continue,
        };
        if let Some(raw) = raw {
            let name = raw.identity().name.clone().unwrap_or_default();
            let reader = match raw.parse() {
                _ if !exists => None,
                Ok(config) => Reader::of(&config, edit),
                Err(_) => Some(Reader::unreadable(&name)),
            };
            let known = readers.get(&name).map(Reader::line);
            let news = reader
                .as_ref()
                .map(Reader::line)
                .filter(|line| Some(line) != known.as_ref());
            if let Some(line) = news.filter(|_| printer.output.is_text()) {
                write_stdout(&line)?;
            }
            let all = listed.as_mut().unwrap_or(readers);
            all.remove(&name);
            all.extend(reader.map(|reader| (name, reader)));
        }
        if listed.is_none() && readers.values().all(Reader::is_done) {
            return Ok(());
        }
    }
    Err(CliError::new("the watch ended unexpectedly"))
}
