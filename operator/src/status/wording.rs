//! The words for a config's content. The writer of a config knows its revisions, whereas the owner
//! of a protected workload knows only that workload and its sources.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use k8s_openapi::api::events::v1::Event;
use quorate_crds::{
    ContentStanding, DistributedConfig, RollbackCause, RolledBack, WorkloadRef,
    head::{Bundle, BundleFile, Head},
    names,
};
use quorate_resolve::{
    accidents::Survey,
    workload::{Source, copies},
};

use super::{LackingSource, MAX_NOTE_BYTES, truncated};
use crate::{Reason, decide::facts::words::name_list};

/// How the sources of a protected workload differ from the published content.
#[derive(Clone, Debug, Default)]
pub struct Change {
    /// The hash of the sources' content.
    hash: String,
    /// The keys that were added, changed or removed.
    keys: BTreeMap<Source, BTreeSet<String>>,
    /// The published sources that are gone, or have lost a key.
    reduced: BTreeSet<Source>,
}

impl Change {
    /// Compares the content of the sources with the published one.
    #[must_use]
    pub fn between(published: &Survey, sources: &Bundle) -> Self {
        let empty = BundleFile {
            mode: 0,
            secret: false,
            bytes: Vec::new(),
        };
        let paths = published.paths().map(|path| (path.clone(), empty.clone()));
        let old = copies(&Bundle {
            files: paths.collect(),
            provenance: Vec::new(),
        });
        let new = copies(sources);
        let mut change = Self {
            hash: sources.hash(),
            ..Self::default()
        };
        for (source, keys) in &new {
            for (key, bytes) in &keys.0 {
                if !published.has(&format!("{source}/{key}"), bytes) {
                    change.add(source, key);
                }
            }
        }
        for (source, keys) in &old {
            for key in keys.0.keys() {
                if new.get(source).is_none_or(|now| !now.0.contains_key(key)) {
                    change.add(source, key);
                    change.reduced.insert(source.clone());
                }
            }
        }
        change
    }

    /// Leaves out the sources in which pods would see no difference, and the earlier names of those
    /// that were renamed.
    #[must_use]
    pub fn as_seen(mut self, lacking: &[LackingSource]) -> Self {
        let is_lacking = |source: &Source| lacking.iter().any(|lacking| lacking.source == *source);
        self.keys
            .retain(|source, _| lacking.is_empty() || is_lacking(source));
        self
    }

    fn add(&mut self, source: &Source, key: &str) {
        let keys = self.keys.entry(source.clone()).or_default();
        keys.insert(key.to_owned());
    }
}

/// Writes `configmap/web (THREADS), secret/db (user, password)`.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sources = self.keys.iter().map(|(source, keys)| {
            format!("{source} ({})", name_list(keys.iter().map(String::as_str)))
        });
        let sources: Vec<_> = sources.collect();
        f.write_str(&name_list(sources.iter().map(String::as_str)))
    }
}

/// The words for one config.
pub enum Wording<'a> {
    /// Its content has revision numbers.
    Revisions,
    /// Its content is that of a protected workload's sources.
    Sources(WorkloadRef, &'a Change),
}

impl<'a> Wording<'a> {
    /// The words for this config.
    #[must_use]
    pub fn of(config: &DistributedConfig, change: &'a Change) -> Self {
        (config.spec.workload.as_ref()).map_or(Self::Revisions, |workload| {
            Self::Sources(workload.reference(), change)
        })
    }

    /// Says that the newest content is published.
    pub(super) fn is_published(&self, revision: i64) -> String {
        match self {
            Self::Revisions => format!("revision {revision} is published"),
            Self::Sources(..) => "the content of the sources is published".to_owned(),
        }
    }

    /// Says that newer content is not.
    pub(super) fn stays(&self, published: Option<i64>) -> String {
        match (self, published) {
            (_, None) => "nothing is published yet".to_owned(),
            (Self::Revisions, Some(revision)) => format!("revision {revision} stays published"),
            (Self::Sources(..), Some(_)) => "the earlier content stays published".to_owned(),
        }
    }

    /// What to add to a problem of missing sources, if pods still get them.
    pub(super) fn deletion(&self) -> Option<String> {
        let Self::Sources(_, change) = self else {
            return None;
        };
        let reduced: Vec<_> = change.reduced.iter().map(ToString::to_string).collect();
        let names = name_list(reduced.iter().map(String::as_str));
        let advice = (change.reduced.iter())
            .find(|source| source.is_secret)
            .map(|secret| {
                format!(": give it new values, and then run `kubectl quorate erase {secret}`")
            });
        (!names.is_empty()).then(|| {
            format!(
                "; even new pods get the earlier values of {names} from their copies, so the \
                 deletion revokes nothing{}",
                advice.unwrap_or_default()
            )
        })
    }

    /// Says what was rolled back and why, and what to do.
    pub(super) fn rollback(&self, head: Option<&Head>, rollback: &RolledBack) -> String {
        let RolledBack {
            revision, reason, ..
        } = rollback;
        let advice = head.map_or(CORRECTION, |head| advice(head, rollback));
        match self {
            Self::Revisions => format!(
                "{}: revision {revision} was rolled back: {reason}; {advice}, or try it again with \
                 `kubectl quorate retry`, which annotates the config with {}={revision}",
                self.stays(head.map(|head| head.revision)),
                names::RETRY
            ),
            Self::Sources(WorkloadRef { kind, name }, change) => {
                let what = if change.hash == rollback.hash && !change.keys.is_empty() {
                    format!("the change of {change}")
                } else {
                    "a change of the sources".to_owned()
                };
                let workload = format!("{kind:?}/{name}").to_lowercase();
                format!(
                    "{what} was taken back: {reason}; {advice}, or try it again with `kubectl \
                     quorate retry {workload}`; `kubectl quorate status {workload}` has the details"
                )
            }
        }
    }

    /// Puts the event of a protected workload's rollback into these words.
    #[must_use]
    pub fn events(&self, head: Option<&Head>, mut events: Vec<Event>) -> Vec<Event> {
        let rollback = head.and_then(|head| head.rollout_state.rolled_back.as_ref());
        if let (Self::Sources(..), Some(rollback)) = (self, rollback) {
            for event in &mut events {
                if event.reason.as_deref() == Some(Reason::RolledBack.as_str()) {
                    event.note = Some(truncated(&self.rollback(head, rollback), MAX_NOTE_BYTES));
                }
            }
        }
        events
    }
}

const CORRECTION: &str = "correct the change in its source";

/// Advises a correction only if the change is to blame.
fn advice(head: &Head, rollback: &RolledBack) -> &'static str {
    let state = &head.rollout_state;
    let is_withdrawn = (state.rejected(&rollback.hash))
        .is_some_and(|rejected| rejected.standing == ContentStanding::Withdrawn);
    match state.rollback_cause(rollback) {
        RollbackCause::Aborted => "its source still has the change: undo it there",
        cause if is_withdrawn || cause == RollbackCause::SharedOutage => {
            "the change may not be the cause: look for a failure that all pods share"
        }
        RollbackCause::Deadline => "the change may not be the cause: find out what has delayed it",
        _ => CORRECTION,
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_crds::{RejectedContent, WorkloadKind};

    use super::*;

    fn bundle(files: &[(&str, &str)]) -> Bundle {
        let file = |(path, text): &(&str, &str)| {
            let file = BundleFile {
                mode: 0o440,
                secret: path.starts_with("secret/"),
                bytes: text.as_bytes().to_vec(),
            };
            ((*path).to_owned(), file)
        };
        Bundle {
            files: files.iter().map(file).collect(),
            provenance: Vec::new(),
        }
    }

    fn change(sources: &[(&str, &str)]) -> Change {
        let published = bundle(&[
            ("configmap/web/MODE", "fast"),
            ("configmap/web/THREADS", "4"),
            ("secret/db/password", "hunter2"),
        ]);
        Change::between(&Survey::of(&published, None), &bundle(sources))
    }

    fn of_web(change: &Change) -> Wording<'_> {
        let (kind, name) = (WorkloadKind::Deployment, "web".to_owned());
        Wording::Sources(WorkloadRef { kind, name }, change)
    }

    fn message(wording: &Wording<'_>, hash: &str, cause: RollbackCause) -> String {
        let rollback = RolledBack {
            revision: 2,
            hash: hash.to_owned(),
            inputs: None,
            reason: "why".to_owned(),
            at: Timestamp::UNIX_EPOCH,
        };
        let rejected =
            serde_json::json!({"rollback": rollback, "standing": "Final", "cause": cause});
        let rejected: RejectedContent = serde_json::from_value(rejected).unwrap();
        let mut head = Head::next(None, 3, Bundle::default(), Timestamp::UNIX_EPOCH);
        head.rollout_state.health.rejected.push(rejected);
        wording.rollback(Some(&head), &rollback)
    }

    #[test]
    fn a_rollback_names_the_sources_and_keys() {
        let change = change(&[
            ("configmap/web/NEW", "1"),
            ("configmap/web/THREADS", "four"),
            ("secret/db/password", "hunter2"),
        ]);
        let named = message(&of_web(&change), &change.hash, RollbackCause::Crashed);
        let expected = "the change of configmap/web (MODE, NEW, THREADS) was taken back: why; \
            correct the change in its source, or try it again with `kubectl quorate retry deployment/web`";
        assert!(named.starts_with(expected), "{named}");
        // The sources have changed again.
        let unnamed = message(&of_web(&change), "sha256:1", RollbackCause::Crashed);
        assert!(unnamed.starts_with("a change of the sources was taken back"));
    }

    #[test]
    fn only_blame_advises_a_correction() {
        let change = Change::default();
        for (cause, is_to_blame) in [
            (RollbackCause::NeverWorked, true),
            (RollbackCause::Gate, true),
            (RollbackCause::VotedDown, true),
            (RollbackCause::Aborted, false),
            (RollbackCause::SharedOutage, false),
            (RollbackCause::Deadline, false),
        ] {
            for wording in [Wording::Revisions, of_web(&change)] {
                let message = message(&wording, "sha256:1", cause);
                assert_eq!(message.contains("correct"), is_to_blame, "{message}");
            }
        }
    }

    #[test]
    fn a_deleted_source_is_said_to_reach_pods() {
        let kept = [("configmap/web/MODE", "a"), ("configmap/web/THREADS", "4")];
        let text = of_web(&change(&kept)).deletion().unwrap();
        assert!(text.contains("earlier values of secret/db"), "{text}");
        assert!(text.contains("`kubectl quorate erase secret/db`"), "{text}");
        let complete = [&kept[..], &[("secret/db/password", "other")]].concat();
        assert_eq!(of_web(&change(&complete)).deletion(), None);
    }
}
