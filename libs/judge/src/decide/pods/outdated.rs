//! Finds containers that started on other content than their pod has now, and were not told.
//!
//! A pod starts on the published revision, so replacing pods along with a change, as a chart's
//! checksum annotation does, may give them the new files only after they have read the old ones.

use quorate_crds::{RestartState, RestartStatus, head::Head};

use crate::observed::{
    Log, ReplicaReport,
    health::{CLOCK_SKEW, Reader, Readers},
};

/// What a config has published, and what it does to workloads.
pub struct History<'a> {
    /// The config's name.
    pub config: &'a str,
    /// The published revision.
    pub head: &'a Head,
    /// The revision history.
    pub log: &'a Log,
    /// Whether pods may have had content that was never published.
    pub has_canaries: bool,
    /// The workloads that the config restarts.
    pub restarts: &'a [RestartStatus],
}

impl History<'_> {
    /// The names of a pod's containers that need a restart, and get none.
    #[must_use]
    pub fn outdated(&self, readers: &Readers, report: &ReplicaReport) -> Vec<String> {
        if self.replaces_pods_of(&readers.workload) {
            return Vec::new();
        }
        let own = readers.all.iter().filter(|of| of.config == self.config);
        let own = own.filter(|of| !(of.sees_changes && report.reload.has_subscriber));
        own.filter(|reader| {
            self.has_switched(reader, report) && !self.has_switched_back(reader, report)
        })
        .map(|reader| reader.container.clone())
        .collect()
    }

    /// A workload that was at rest when the operator first saw it waits for the next revision.
    fn replaces_pods_of(&self, workload: &str) -> bool {
        let mut all = self.restarts.iter();
        let Some(restart) = all.find(|of| of.workload.name == workload) else {
            return false;
        };
        match restart.state {
            RestartState::Missing => false,
            RestartState::Unchanged | RestartState::Held => {
                restart.hash != self.head.hash || self.head.rollout_state.rollout.is_some()
            }
            _ => true,
        }
    }

    /// Whether the pod got its files after the container had started. Both times are the node's.
    fn has_switched(&self, reader: &Reader, report: &ReplicaReport) -> bool {
        let Some((at, revision)) = report.reload.applied_at.zip(report.running_revision) else {
            return false;
        };
        // kubelet gives whole seconds, and a container often starts in that of its first files.
        let is_news = || match self.log.get(&revision) {
            Some(entry) => !self.is_first(revision) && entry.time.as_second() >= reader.started_at,
            None => !self.is_first(revision),
        };
        at.as_second() > reader.started_at || at.as_second() == reader.started_at && is_news()
    }

    /// Whether a rollback or an abort has brought back what the container started on.
    fn has_switched_back(&self, reader: &Reader, report: &ReplicaReport) -> bool {
        let mut entries = self.log.iter().rev();
        let then = entries.find(|(_, entry)| entry.time.as_second() <= reader.started_at);
        let (Some((&revision, then)), Some(running)) = (then, report.running_revision) else {
            return false;
        };
        // A candidate may be what made it crash, and what it started on again.
        if self.has_canaries && reader.has_restarted {
            return false;
        }
        if revision == running {
            // Otherwise this very revision may have reached the pod late.
            let age = reader.started_at - then.time.as_second();
            return self.has_canaries && (age > CLOCK_SKEW || self.is_first(revision));
        }
        let reported = report
            .hash
            .as_ref()
            .filter(|_| report.revision == Some(running));
        reported.or_else(|| Some(&self.log.get(&running)?.hash)) == Some(&then.hash)
    }

    fn is_first(&self, revision: i64) -> bool {
        revision == 1 || revision == self.head.revision && self.head.previous_hash.is_none()
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_crds::{ReplicaState, head::Bundle};

    use super::*;
    use crate::observed::{LogEntry, Reload};

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Revisions 1 to 3 are published at seconds 100 to 300, and the third restores the first.
    fn is_outdated(start: i64, (running, applied): (i64, i64), canary: Option<bool>) -> bool {
        let entry = |(revision, hash): (i64, &str)| {
            let entry = LogEntry {
                hash: hash.into(),
                inputs: None,
                time: time(revision * 100),
                restored: None,
                last_good: None,
                changed_by: None,
                uid: String::new(),
            };
            (revision, entry)
        };
        let history = History {
            config: "web",
            head: &Head::next(None, 3, Bundle::default(), time(300)),
            log: &[(1, "a"), (2, "b"), (3, "a")].map(entry).into(),
            has_canaries: canary.is_some(),
            restarts: &[],
        };
        let reader = |config: &str| Reader {
            config: config.into(),
            container: config.into(),
            started_at: start,
            has_restarted: canary == Some(true),
            sees_changes: true,
        };
        let readers = Readers {
            workload: String::new(),
            all: vec![reader("db"), reader("web")],
        };
        let report = ReplicaReport {
            pod_uid: String::new(),
            pod: String::new(),
            running_revision: Some(running),
            state: ReplicaState::Applied,
            revision: None,
            hash: None,
            proposal: None,
            message: None,
            lamport: 0,
            reads_gzip: false,
            created_at: time(0),
            reload: Reload {
                applied_at: Some(time(applied)),
                ..Reload::default()
            },
        };
        history.outdated(&readers, &report) == ["web"]
    }

    #[test]
    fn only_a_start_on_other_content_counts() {
        let (steady, crashed) = (Some(false), Some(true));
        for (case, start, files, canary, expected) in [
            ("started before the change", 150, (2, 200), None, true),
            ("started after it", 250, (2, 249), None, false),
            (
                "in the second of its first files",
                250,
                (2, 250),
                None,
                false,
            ),
            ("in the second of the change", 200, (2, 200), None, true),
            (
                "in the second of the first revision",
                100,
                (1, 100),
                None,
                false,
            ),
            ("the change arrived late", 205, (2, 206), None, true),
            (
                "it arrived late after a Canary",
                205,
                (2, 206),
                steady,
                true,
            ),
            ("has a candidate", 350, (4, 350), steady, true),
            ("rolled back to its content", 150, (3, 300), None, false),
            ("rolled back from its content", 250, (3, 300), None, true),
            ("older than the history", 50, (3, 300), None, true),
            ("a candidate came and went", 250, (2, 280), steady, false),
            ("it may have crashed on that", 250, (2, 280), crashed, true),
        ] {
            assert_eq!(is_outdated(start, files, canary), expected, "{case}");
        }
    }
}
