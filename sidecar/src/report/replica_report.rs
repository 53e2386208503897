//! What a pod reports about a config in its `ConfigReplica`, and when a report is worth a write.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use quorate_crds::{ConfigReplica, ConfigReplicaSpec, ContentRef, Refuser, ReplicaState};

/// The longest message, in bytes.
const MAX_MESSAGE: usize = 1024;

/// A pod's report about a config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaReport {
    /// The revision of the pod's files.
    pub running_revision: Option<i64>,
    /// The state that the pod reports for `content`.
    pub state: ReplicaState,
    /// The content that `state` is about.
    pub content: Option<ContentRef>,
    /// The reason for the state.
    pub message: Option<String>,
    /// What has rejected the content.
    pub refused_by: Option<Refuser>,
    /// Whether the content is a candidate's.
    pub is_candidate: bool,
    /// Whether a rollout is active.
    pub in_rollout: bool,
    /// The time over which the pods of the head spread their routine reports.
    pub window: Duration,
    /// How the pod's files have reached the application.
    pub delivery: Delivery,
}

/// How the pod's files have reached the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// When they were switched; `None` if an earlier container did that.
    pub applied_at: Option<Timestamp>,
    /// Their revision, while reload hooks that may refuse them are due.
    pub reloading: Option<i64>,
    /// The error of a broken reload hook.
    pub error: Option<String>,
    /// Whether a program has accepted them through the local API, or the pod waits for its answer.
    pub has_subscriber: bool,
    /// Whether a hook that fails has succeeded earlier.
    pub has_hook_worked: bool,
}

/// Shortens a text to what a `ConfigReplica` may hold.
fn shortened(text: &str) -> Option<String> {
    let mut ends = (0..=text.len().min(MAX_MESSAGE)).rev();
    ends.find_map(|end| text.get(..end)).map(str::to_owned)
}

impl ReplicaReport {
    /// The report that this content was refused.
    #[must_use]
    pub fn refusal(content: ContentRef, refuser: Refuser, reason: &str) -> Self {
        let judge = match refuser {
            Refuser::Check => "the pre-publish check",
            Refuser::ReloadHook => "a reload hook",
        };
        let report = Self {
            refused_by: Some(refuser),
            ..Self::new(ReplicaState::Rejected, content)
        };
        report.with_message(&format!("rejected by {judge}: {reason}"))
    }

    /// Reports a state for the head's content, outside of a rollout and without a message.
    #[must_use]
    pub const fn new(state: ReplicaState, content: ContentRef) -> Self {
        Self {
            running_revision: None,
            state,
            content: Some(content),
            message: None,
            refused_by: None,
            is_candidate: false,
            in_rollout: false,
            window: Duration::ZERO,
            delivery: Delivery {
                applied_at: None,
                reloading: None,
                error: None,
                has_subscriber: false,
                has_hook_worked: false,
            },
        }
    }

    /// Adds a message, shortened to what a `ConfigReplica` may hold.
    #[must_use]
    pub fn with_message(self, message: &str) -> Self {
        Self {
            message: shortened(message),
            ..self
        }
    }

    /// Reads the report that a `ConfigReplica` holds.
    #[must_use]
    pub fn from_spec(spec: &ConfigReplicaSpec) -> Self {
        let content = spec.revision.map(|revision| ContentRef {
            uid: spec.proposal.clone().unwrap_or_default(),
            revision,
            hash: spec.hash.clone().unwrap_or_default(),
        });
        Self {
            running_revision: spec.running_revision,
            state: spec.state,
            content,
            message: spec.message.clone(),
            refused_by: spec.refused_by,
            is_candidate: false,
            in_rollout: false,
            window: Duration::ZERO,
            delivery: Delivery {
                applied_at: spec.applied_at.as_ref().map(|time| time.0),
                reloading: spec.reloading_revision,
                error: spec.reload_error.clone(),
                has_subscriber: spec.has_subscriber(),
                has_hook_worked: spec
                    .features
                    .iter()
                    .any(|name| name == ConfigReplica::HOOK_WORKED),
            },
        }
    }

    /// Keeps the last report if it rejected a candidate, so that people can read the reason until
    /// there is another proposal or a newer head.
    #[must_use]
    pub fn or_last_rejection(self, last: Option<&Self>) -> Self {
        let revision = |report: &Self| report.content.as_ref().map(|content| content.revision);
        match last {
            Some(last)
                if last.state == ReplicaState::Rejected
                    && self.state == ReplicaState::Applied
                    && !self.in_rollout
                    && revision(last) > revision(&self) =>
            {
                Self {
                    running_revision: self.running_revision,
                    delivery: self.delivery,
                    ..last.clone()
                }
            }
            _ => self,
        }
    }

    /// The same report from a pod that no longer knows whether it is up to date.
    #[must_use]
    pub fn into_stale(self, message: &str) -> Self {
        Self {
            state: ReplicaState::Stale,
            ..self
        }
        .with_message(message)
    }

    /// Whether the report must be written over `written`. The uid of the content's object matters
    /// for votes only: a vote counts for one proposal, whatever its content is.
    #[must_use]
    pub fn differs_from(&self, written: &ConfigReplicaSpec) -> bool {
        let old = Self::from_spec(written);
        let is_vote = self.is_candidate
            || matches!(self.state, ReplicaState::Staged | ReplicaState::Rejected);
        let content = |report: &Self| {
            let content = report.content.as_ref();
            content.map(|content| (content.revision, content.hash.clone()))
        };
        let uid = |report: &Self| report.content.as_ref().map(|content| content.uid.clone());
        (self.running_revision, self.state, &self.message)
            != (old.running_revision, old.state, &old.message)
            || self.delivery.reloading != old.delivery.reloading
            || self.delivery.error.as_deref().and_then(shortened) != old.delivery.error
            || self.delivery.has_subscriber != old.delivery.has_subscriber
            || content(self) != content(&old)
            || (is_vote && uid(self) != uid(&old))
    }

    /// Whether the report only says that a healthy pod has followed the head. No vote and no
    /// rejection is routine.
    #[must_use]
    pub const fn is_routine(&self, written: &ConfigReplicaSpec) -> bool {
        !self.in_rollout
            && self.delivery.error.is_none()
            && matches!(self.state, ReplicaState::Applied)
            && matches!(written.state, ReplicaState::Applied | ReplicaState::Staged)
    }

    /// Whether the report only says that reload hooks are due.
    pub(crate) fn awaits_hooks(&self) -> bool {
        let is_reloading = |content: &ContentRef| self.delivery.reloading == Some(content.revision);
        self.state == ReplicaState::Staged && self.content.as_ref().is_some_and(is_reloading)
    }

    /// Whether state and content are those of `written`, so that the state's `since` stays.
    #[must_use]
    pub fn continues(&self, written: &ConfigReplicaSpec) -> bool {
        let old = Self::from_spec(written);
        self.state == old.state && self.content == old.content
    }

    /// The spec that this pod writes.
    #[must_use]
    pub fn to_spec(
        &self,
        pod: PodIdentity<'_>,
        lamport: i64,
        since: MicroTime,
    ) -> ConfigReplicaSpec {
        let content = self.content.as_ref();
        let mut features = vec![ConfigReplica::GZIP.into()];
        if self.delivery.has_hook_worked {
            features.push(ConfigReplica::HOOK_WORKED.into());
        }
        if self.delivery.has_subscriber {
            features.push(ConfigReplica::SUBSCRIBER.into());
        }
        ConfigReplicaSpec {
            config: pod.config.to_owned(),
            pod: pod.name.to_owned(),
            pod_uid: pod.uid.to_owned(),
            node: Some(pod.node.to_owned()).filter(|node| !node.is_empty()),
            running_revision: self.running_revision,
            state: self.state,
            revision: content.map(|content| content.revision),
            hash: content.map(|content| content.hash.clone()),
            proposal: content.map(|content| content.uid.clone()),
            message: self.message.clone(),
            refused_by: self
                .refused_by
                .filter(|_| self.state == ReplicaState::Rejected),
            lamport,
            since,
            applied_at: self.delivery.applied_at.map(MicroTime),
            reloading_revision: self.delivery.reloading,
            reload_error: self.delivery.error.as_deref().and_then(shortened),
            features,
        }
    }
}

/// The pod that reports, and the config that it reports about.
#[derive(Clone, Copy, Debug)]
pub struct PodIdentity<'a> {
    /// The config's name.
    pub config: &'a str,
    /// The pod's name.
    pub name: &'a str,
    /// The pod's uid.
    pub uid: &'a str,
    /// The name of the pod's node; empty when it is unknown.
    pub node: &'a str,
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: PodIdentity<'_> = PodIdentity {
        config: "web",
        name: "web-1",
        uid: "p",
        node: "",
    };

    fn content(uid: &str, revision: i64) -> ContentRef {
        ContentRef {
            uid: uid.into(),
            revision,
            hash: format!("h{revision}"),
        }
    }

    fn applied(revision: i64) -> ReplicaReport {
        ReplicaReport {
            running_revision: Some(revision),
            ..ReplicaReport::new(ReplicaState::Applied, content("head", revision))
        }
    }

    fn rejected(revision: i64, running_revision: i64) -> ReplicaReport {
        let report = ReplicaReport::new(ReplicaState::Rejected, content("c", revision));
        ReplicaReport {
            running_revision: Some(running_revision),
            is_candidate: true,
            in_rollout: true,
            ..report.with_message("no")
        }
    }

    fn spec(report: &ReplicaReport) -> ConfigReplicaSpec {
        report.to_spec(POD, 1, MicroTime(Timestamp::UNIX_EPOCH))
    }

    #[test]
    fn a_report_is_written_only_when_it_differs() {
        let known = applied(4);
        assert!(!known.differs_from(&spec(&known)));
        let later = known.to_spec(POD, 99, MicroTime(Timestamp::from_second(9).unwrap()));
        assert!(
            !known.differs_from(&later),
            "neither the stamp nor the time counts"
        );
        assert!(applied(5).differs_from(&spec(&known)));
        assert!(known.clone().into_stale("old").differs_from(&spec(&known)));
        let lagging = ReplicaReport {
            running_revision: Some(3),
            ..known.clone()
        };
        assert!(known.differs_from(&spec(&lagging)));
    }

    #[test]
    fn the_object_of_the_content_matters_to_votes_only() {
        let canary = ReplicaReport {
            is_candidate: true,
            content: Some(content("c", 5)),
            ..applied(5)
        };
        assert!(
            !applied(5).differs_from(&spec(&canary)),
            "promoted: the same content, now the head's"
        );
        assert!(canary.differs_from(&spec(&applied(5))));
        let again = ReplicaReport {
            content: Some(content("d", 5)),
            ..canary.clone()
        };
        assert!(
            again.differs_from(&spec(&canary)),
            "another proposal of the same content"
        );
        let staged = |uid| ReplicaReport {
            running_revision: Some(4),
            ..ReplicaReport::new(ReplicaState::Staged, content(uid, 5))
        };
        assert!(
            staged("d").differs_from(&spec(&staged("c")))
                && !staged("c").differs_from(&spec(&staged("c")))
        );
    }

    #[test]
    fn a_rejection_stays_until_something_newer_comes() {
        let last = rejected(5, 4);
        let after =
            |report: ReplicaReport, last: &ReplicaReport| report.or_last_rejection(Some(last));
        assert_eq!(after(applied(4), &last).message.as_deref(), Some("no"));
        assert_eq!(after(applied(6), &last), applied(6), "a newer head");
        let in_rollout = ReplicaReport {
            in_rollout: true,
            ..applied(4)
        };
        assert_eq!(
            after(in_rollout.clone(), &last),
            in_rollout,
            "another proposal, for which it is not chosen"
        );
        assert_eq!(
            after(applied(4), &rejected(4, 3)),
            applied(4),
            "the head's own, accepted now"
        );
        let staged = ReplicaReport {
            in_rollout: true,
            ..ReplicaReport::new(ReplicaState::Staged, content("c", 5))
        };
        assert_eq!(after(applied(4), &staged), applied(4), "aborted");
        let other_files = ReplicaReport {
            running_revision: Some(3),
            ..applied(4)
        };
        assert_eq!(
            after(other_files, &last).running_revision,
            Some(3),
            "the running revision is always reported"
        );
    }

    #[test]
    fn a_message_is_cut_between_characters() {
        let message = applied(1).with_message(&"ä".repeat(800)).message.unwrap();
        assert!(
            message.len() <= MAX_MESSAGE
                && message.chars().all(|c| c == 'ä')
                && message.len() > MAX_MESSAGE - 4
        );
    }
}
