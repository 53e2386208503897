//! `status` for one protected workload.

use jiff::Timestamp;
use quorate_crds::DistributedConfig;

use super::{evidence::Evidence, freshness, screen::Screen};
use crate::{
    cluster::Cluster,
    commands::{
        rejected::RejectedChange,
        status::{KSTATUS, StatusDetail, detail_text, read_detail},
    },
    exit::Result,
    outcome::ConfigOutcome,
    printer::{Printer, note, write_stdout},
    revision_store::HeadAnnotations,
};

/// Prints the account of a protected workload. Scripts get the state of its config too.
pub async fn show(cluster: &Cluster, printer: Printer, config: DistributedConfig) -> Result {
    let (config, awaited) = freshness::settled(cluster, config).await?;
    freshness::warn_of_stopped_operator(cluster, &[&cluster.namespace]).await;
    let outcome = match awaited {
        Some(_) => ConfigOutcome::InProgress,
        None => ConfigOutcome::with_applications(&config),
    };
    let Some(mut screen) = Screen::of(&config).filter(|_| printer.output.is_text()) else {
        let mut detail = read_detail(cluster, &config, false).await;
        detail.status.outcome = outcome;
        printer.print(&detail, |style| {
            detail_text(style, &detail, Timestamp::now())
        })?;
        return Ok(outcome.exit());
    };
    (screen.evidence, screen.awaited) = (Evidence::read(cluster, &config).await, awaited);
    for text in &screen.evidence.content.notes {
        note(text);
    }
    let (style, now) = (printer.style, Timestamp::now());
    let mut text = screen.text(style, now);
    if style.wide {
        let mut detail = StatusDetail::of(&config, &HeadAnnotations::default(), &[]);
        if screen.evidence.content.containers.is_empty() {
            detail.rejected_change = Some(RejectedChange::last_log(cluster, &config).await);
        }
        detail.status.message.clear();
        detail
            .conditions
            .retain(|condition| !KSTATUS[1..].contains(&condition.type_.as_str()));
        text += &format!("\n{}", detail_text(style, &detail, now));
    }
    write_stdout(&text)?;
    Ok(outcome.exit())
}
