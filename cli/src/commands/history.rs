//! `history`: the changes with their outcomes, and the kept revisions, newest first.

mod timeline;

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{Account, DistributedConfig, RolledBack, WorkloadChange};
use serde::Serialize;

use crate::{
    account::{screen::has_earlier_changes, tables, view::describe_rollout},
    cluster::Cluster,
    commands::status::{describe_rollback, head_annotations},
    exit::{Exit, Result},
    format::{Cell, Style, Tone, age, printable, short_hash, table},
    options::HistoryArgs,
    printer::Printer,
    revision_store::HeadAnnotations,
};

/// The revisions of a config.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct History {
    /// Namespace of the config.
    pub namespace: String,
    /// Name of the config.
    pub name: String,
    /// The kept revisions, newest first.
    pub revisions: Vec<RevisionEntry>,
    /// The revision that was rolled back last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rolled_back: Option<RolledBack>,
    /// A description of the rollout in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidate: Option<String>,
    /// The changes, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<WorkloadChange>,
    /// Whether those leave nothing out that the revisions would show.
    #[serde(skip)]
    has_all_changes: bool,
    /// Whether `--since` has left out the earlier ones.
    #[serde(skip)]
    is_filtered: bool,
}

/// One revision.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RevisionEntry {
    /// Number of the revision.
    pub revision: i64,
    /// Time of the decision to publish it.
    pub time: Timestamp,
    /// Content hash.
    pub hash: String,
    /// The earlier revision whose content was published again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<i64>,
    /// The author of the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_by: Option<String>,
    /// Any of `current`, `pinned`, `good` and `rolled-back`.
    pub marks: Vec<&'static str>,
}

/// Runs the command.
///
/// # Errors
/// Fails when the config does not exist, or the API server fails.
pub async fn run(cluster: &Cluster, printer: Printer, options: &HistoryArgs) -> Result {
    let since = options.since.map(|span| {
        let start = Timestamp::now().checked_sub(span);
        start.unwrap_or(Timestamp::MIN)
    });
    let Some(name) = &options.name else {
        return timeline::run(cluster, printer, options, since).await;
    };
    let config = cluster.config(name).await?;
    let mut history = summarize(&config, &head_annotations(cluster, name).await);
    if let Some(since) = since {
        (history.changes).retain(|change| timeline::last_event(&config, change) >= since);
        history.revisions.retain(|entry| entry.time >= since);
        history.is_filtered = true;
    }
    printer.print(&history, |style| text(style, &history, Timestamp::now()))?;
    Ok(Exit::Ok)
}

pub(super) fn summarize(config: &DistributedConfig, head: &HeadAnnotations) -> History {
    let status = config.status.clone().unwrap_or_default();
    let rolled_back = head.rollout_state.rolled_back.clone();
    let marks = |revision: i64, hash: &str| {
        let all = [
            (status.revision == Some(revision), "current"),
            (
                config
                    .spec
                    .pin
                    .as_ref()
                    .is_some_and(|pin| pin.revision == revision),
                "pinned",
            ),
            (head.last_good_revision == Some(revision), "good"),
            // The same content may have been published before, under another number.
            (
                rolled_back
                    .as_ref()
                    .is_some_and(|rolled_back| rolled_back.hash == hash),
                "rolled-back",
            ),
        ];
        all.into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, mark)| mark)
            .collect()
    };
    let entry = |entry: &quorate_crds::HistoryEntry| RevisionEntry {
        revision: entry.revision,
        time: entry.time.0,
        hash: entry.hash.clone(),
        restored: entry.restored,
        changed_by: entry.changed_by.clone(),
        marks: marks(entry.revision, &entry.hash),
    };
    let mut revisions: Vec<RevisionEntry> = status.history.iter().map(entry).collect();
    revisions.sort_by_key(|entry| std::cmp::Reverse(entry.revision));
    let changes = status
        .account
        .as_deref()
        .map_or_default(Account::changes)
        .to_vec();
    History {
        namespace: config.namespace().unwrap_or_default(),
        name: config.name_any(),
        revisions,
        rolled_back,
        candidate: status.candidate.as_ref().map(describe_rollout),
        has_all_changes: config.spec.workload.is_some() && !changes.iter().any(has_earlier_changes),
        is_filtered: false,
        changes,
    }
}

fn text(style: Style, history: &History, now: Timestamp) -> String {
    if history.changes.is_empty() {
        return revisions_text(style, history, now);
    }
    let changes = tables::changes(style, &history.changes, now);
    if style.wide || !history.has_all_changes {
        format!("{changes}\n{}", revisions_text(style, history, now))
    } else {
        changes
    }
}

fn revisions_text(style: Style, history: &History, now: Timestamp) -> String {
    let rows: Vec<Vec<Cell>> = history
        .revisions
        .iter()
        .map(|entry| {
            let tone = match entry.marks.as_slice() {
                marks if marks.contains(&"rolled-back") => Tone::Bad,
                marks if marks.contains(&"current") => Tone::Good,
                _ => Tone::Faint,
            };
            vec![
                entry.revision.to_string().into(),
                format!("{:.0}", entry.time).into(),
                age(entry.time, now).into(),
                if style.wide {
                    entry.hash.as_str()
                } else {
                    short_hash(&entry.hash)
                }
                .into(),
                entry
                    .restored
                    .map_or_default(|restored| restored.to_string())
                    .into(),
                entry.changed_by.as_deref().unwrap_or_default().into(),
                Cell::toned(entry.marks.join(","), tone),
            ]
        })
        .collect();
    let mut text = if rows.is_empty() {
        format!(
            "{}/{}: {}\n",
            printable(&history.namespace),
            printable(&history.name),
            if history.is_filtered {
                "nothing was published in that time"
            } else {
                "nothing is published yet"
            }
        )
    } else {
        table(
            style,
            &[
                "REVISION",
                "TIME",
                "AGE",
                "HASH",
                "RESTORED",
                "CHANGED BY",
                "MARKS",
            ],
            &rows,
        )
    };
    if let Some(candidate) = &history.candidate {
        text += &format!(
            "\n{} {candidate}\n",
            style.paint(Tone::Busy, "In progress:")
        );
    }
    if let Some(rolled_back) = history
        .rolled_back
        .as_ref()
        .filter(|_| history.changes.is_empty())
    {
        text += &format!("\n{}\n", describe_rollback(style, rolled_back, now));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{PLAIN, at, candidate, config_with};
    use quorate_crds::{Pin, RolloutState};

    #[test]
    fn revisions_are_listed_newest_first_with_marks() {
        let config = config_with(&|c| {
            c.spec.pin = Some(Pin { revision: 1 });
            let status = c.status.as_mut().unwrap();
            status.history[0].restored = Some(1);
            status.history[1].changed_by = Some("ConfigMap shop/web-eu by bob".into());
            status.candidate = Some(candidate());
        });
        let rolled_back = RolledBack {
            revision: 2,
            hash: config.status.as_ref().unwrap().history[1].hash.clone(),
            inputs: None,
            reason: "3 of 10 pods rejected it".into(),
            at: at(300),
        };
        let head = HeadAnnotations {
            rollout_state: RolloutState {
                rolled_back: Some(rolled_back),
                ..RolloutState::default()
            },
            last_good_revision: Some(1),
        };
        assert_eq!(
            text(PLAIN, &summarize(&config, &head), at(360)),
            "REVISION   TIME                   AGE   HASH           RESTORED   CHANGED BY                     MARKS\n\
             3          2026-01-01T00:03:00Z   3m    cccccccccccc   1          alice                          current\n\
             2          2026-01-01T00:02:00Z   4m    bbbbbbbbbbbb              ConfigMap shop/web-eu by bob   rolled-back\n\
             1          2026-01-01T00:01:00Z   5m    aaaaaaaaaaaa              alice                          pinned,good\n\
             \n\
             In progress: revision 4, Canary step 2 of 4\n\
             \n\
             Rolled back: revision 2 (bbbbbbbbbbbb), 60s ago: 3 of 10 pods rejected it\n"
        );
    }

    #[test]
    fn a_config_without_revisions_has_a_message() {
        let config = config_with(&|c| c.status = None);
        assert_eq!(
            text(
                PLAIN,
                &summarize(&config, &HeadAnnotations::default()),
                at(0)
            ),
            "shop/web: nothing is published yet\n"
        );
    }
}
