//! `status` for one config or protected workload.

use jiff::Timestamp;
use quorate_crds::DistributedConfig;

use super::{StatusDetail, detail_text, read_detail, replicas};
use crate::{
    account::{Subject, evidence::Evidence, freshness, pod_log, screen::Screen, view::KSTATUS},
    cluster::Cluster,
    exit::Result,
    goal::Goal,
    outcome::ConfigOutcome,
    printer::{Printer, note, write_stdout},
    rejected::RejectedChange,
    revision_store::HeadAnnotations,
};

/// Prints the account. Scripts and `-o wide` get the conditions and the pods' reports too.
pub async fn show(cluster: &Cluster, printer: Printer, config: DistributedConfig) -> Result {
    let has_account = Subject::of(&config).is_some();
    let (config, awaited) = if has_account {
        freshness::settled(cluster, config).await?
    } else {
        (config, None)
    };
    let absence = freshness::warn_of_stopped_operator(cluster, &[&cluster.namespace]).await;
    let doubt = freshness::doubt(cluster, &config, absence).await?;
    let awaited = doubt.or(awaited);
    let outcome = match awaited {
        Some(_) => ConfigOutcome::InProgress,
        None => ConfigOutcome::overall(&config, false),
    };
    if !printer.output.is_text() {
        let mut detail = read_detail(cluster, &config, false).await;
        detail.status.outcome = outcome;
        if let Some(rejected) = detail.rejected_change.as_mut() {
            Box::pin(pod_log::add(cluster, &config, rejected)).await;
        }
        printer.print(&detail, |style| {
            detail_text(style, &detail, Timestamp::now())
        })?;
        return Ok(outcome.exit());
    }
    let mut screen = Screen::watched(&config, Goal::Delivered);
    (screen.evidence, screen.awaited) = (Evidence::read(cluster, &config).await, awaited);
    for text in &screen.evidence.content.notes {
        note(text);
    }
    let (style, now) = (printer.style, Timestamp::now());
    let mut text = screen.text(style, now);
    if !has_account {
        text += &detail_text(style, &read_detail(cluster, &config, style.wide).await, now);
    } else if style.wide {
        let is_workload = config.spec.workload.is_some();
        let reports = if is_workload {
            Vec::new()
        } else {
            replicas(cluster, &screen.subject.name).await
        };
        let mut detail = StatusDetail::of(&config, &HeadAnnotations::default(), &reports);
        if is_workload && screen.evidence.content.containers.is_empty() {
            detail.rejected_change = Some(RejectedChange::last_log(cluster, &config).await);
        }
        detail.status.message.clear();
        detail
            .conditions
            .retain(|condition| !KSTATUS[1..].contains(&condition.type_.as_str()));
        text += &detail_text(style, &detail, now);
    }
    write_stdout(&text)?;
    Ok(outcome.exit())
}
