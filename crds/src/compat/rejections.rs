//! Converts the records in which the releases up to 0.6.0 have kept what was rejected.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::Deserialize;

use super::causes;
use crate::{
    FurtherTry, LogVerdict, Outage, PartSet, RejectedKind, Rejection, ReturnReason, RollbackCause,
    RolledBack, RolloutState,
};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Records {
    /// Newest first. A rollback that was moved to later content has a copy before it.
    rejected: Vec<Content>,
    rejected_parts: Vec<Blamed>,
    rejected_sources: Vec<Source>,
    undone_edit: Option<Blamed>,
    returned: Option<Return>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    rollback: RolledBack,
    standing: String,
    alternative: Option<i64>,
    cause: Option<RollbackCause>,
    code: Option<String>,
    retry_at: Option<Timestamp>,
    #[serde(default)]
    retries: u8,
    #[serde(default)]
    excuses: u8,
    doubt: Option<String>,
    offered_since: Option<Timestamp>,
    refused_by: Option<String>,
    #[serde(default)]
    judges: BTreeSet<String>,
    #[serde(default)]
    refuses_requests: bool,
    logs: Option<LogVerdict>,
}

#[derive(Deserialize)]
struct Blamed {
    #[serde(default)]
    parts: PartSet,
    #[serde(default)]
    beside: PartSet,
    rollback: RolledBack,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Source {
    #[serde(rename = "source")]
    name: String,
    digest: String,
    revision: i64,
    since: Timestamp,
    #[serde(default)]
    is_released: bool,
    #[serde(default)]
    is_on_joint_trial: bool,
}

#[derive(Deserialize)]
struct Return {
    revision: i64,
    reason: String,
    at: Timestamp,
    after: i64,
}

/// Fills the list of rejections from the annotation with the health state, unless it has entries.
pub fn convert(mut state: RolloutState, health: Option<&String>) -> RolloutState {
    if state.health.rejections.is_empty() {
        let records = health.and_then(|text| serde_json::from_str::<Records>(text).ok());
        state.health.rejections = records.unwrap_or_default().into_list(&state);
    }
    state
}

impl Records {
    fn into_list(self, state: &RolloutState) -> Vec<Rejection> {
        let mut all = Vec::<Rejection>::new();
        for content in &self.rejected {
            match find(&mut all, content.rollback.revision) {
                Some(copy) if copy.stands() => copy.rollback = content.rollback.clone(),
                Some(_) => {}
                None => all.push(content.to_rejection(self.returned.as_ref())),
            }
        }
        let of_parts = self.rejected_parts.iter().chain(&self.undone_edit);
        for rollback in (state.rolled_back.iter()).chain(of_parts.map(|of| &of.rollback)) {
            if find(&mut all, rollback.revision).is_none() {
                let cause = causes::of_reason(&rollback.reason);
                all.push(Rejection::new(rollback.clone(), cause));
            }
        }
        for known in &self.rejected_parts {
            if let Some(own) = find(&mut all, known.rollback.revision) {
                own.parts.clone_from(&known.parts);
                own.beside.clone_from(&known.beside);
                own.rollback.reason.clone_from(&known.rollback.reason);
            }
        }
        self.add_sources(&mut all, state);
        all
    }

    fn add_sources(&self, all: &mut Vec<Rejection>, state: &RolloutState) {
        let is_blamed = |source: &&Source| {
            source.is_on_joint_trial || (!source.is_released && state.rolled_back.is_some())
        };
        let mut by_revision = BTreeMap::<i64, Vec<&Source>>::new();
        for source in self.rejected_sources.iter().filter(is_blamed) {
            by_revision.entry(source.revision).or_default().push(source);
        }
        let mut last = None;
        for (revision, sources) in &by_revision {
            // The record of the content may have made room for later ones.
            let rollback = sources.first().map(|first| RolledBack {
                revision: *revision,
                hash: String::new(),
                inputs: None,
                reason: "its pods have failed".to_owned(),
                at: first.since,
            });
            if find(all, *revision).is_none() {
                all.extend(rollback.map(|of| Rejection::new(of, RollbackCause::Unknown)));
            }
            if let Some(own) = find(all, *revision) {
                blame(own, sources);
                last = Some(own.clone());
            }
        }
        // Sources that have failed apart have had their try together, or are having it now.
        if let Some(mut joint) = last.filter(|_| by_revision.len() > 1) {
            let sources: Vec<_> = by_revision.into_values().flatten().collect();
            blame(&mut joint, &sources);
            (joint.rollback.hash, joint.retry_at, joint.outage) = (String::new(), None, None);
            if sources.iter().any(|source| source.is_on_joint_trial) {
                joint.last_try = Some(FurtherTry {
                    reason: ReturnReason::Changed,
                    at: (self.returned.as_ref()).map_or(joint.rollback.at, |last| last.at),
                    after: state.highest.max(joint.rollback.revision),
                    is_offer: false,
                });
            }
            all.push(joint);
        }
    }
}

fn find(all: &mut [Rejection], revision: i64) -> Option<&mut Rejection> {
    all.iter_mut()
        .find(|known| known.rollback.revision == revision)
}

fn blame(rejection: &mut Rejection, sources: &[&Source]) {
    let parts = sources.iter();
    rejection.parts = parts
        .map(|of| format!("{}@{}", of.name, of.digest))
        .collect();
    let secrets = sources.iter().filter(|of| of.name.starts_with("secret/"));
    rejection.kind = match secrets.count() {
        0 => RejectedKind::Settings,
        count if count == sources.len() => RejectedKind::Secrets,
        _ => RejectedKind::Mixed,
    };
}

impl Content {
    fn to_rejection(&self, returned: Option<&Return>) -> Rejection {
        let cause = (self.cause).unwrap_or_else(|| causes::of_reason(&self.rollback.reason));
        let last_try = self.running_try(returned);
        // The first releases counted no tries, and recorded neither a pod spec nor a reason.
        let is_uncounted = last_try.is_some() && self.code.is_none() && returned.is_none();
        let pod_specs = self.code.clone().map(|code| BTreeSet::from([code]));
        Rejection {
            kind: match self.offered_since {
                Some(_) => RejectedKind::Independent,
                None => RejectedKind::Settings,
            },
            pod_specs: pod_specs.unwrap_or_else(|| self.judges.clone()),
            outage: self.outage(),
            has_spare_pod: self.retry_at.is_some(),
            tries: self.retries.max(is_uncounted.into()),
            excuses: self.excuses,
            last_try,
            first_at: self.offered_since,
            retry_at: self.retry_at,
            alternative: self.alternative,
            refused_by: self.refused_by.clone(),
            refuses_requests: self.refuses_requests,
            logs: self.logs.clone(),
            ..Rejection::new(self.rollback.clone(), cause)
        }
    }

    fn outage(&self) -> Option<Outage> {
        match (self.standing.as_str(), self.doubt.as_deref()) {
            ("Withdrawn", Some("ApiServerDown")) => Some(Outage::ApiServer),
            ("Withdrawn", _) => Some(Outage::OldPods),
            ("Blamed", Some("BrokenBefore" | "FailedOnOldFiles")) => Some(Outage::OldFiles),
            ("Blamed", Some("OldFilesRefused")) => Some(Outage::Hook),
            ("Blamed", Some("RecoveredWithIt")) => Some(Outage::Ended),
            _ => None,
        }
    }

    fn running_try(&self, returned: Option<&Return>) -> Option<FurtherTry> {
        let own = returned.filter(|last| last.revision == self.rollback.revision);
        let is_offer = self.standing == "Retried" && self.offered_since.is_some();
        let reason = match (self.standing.as_str(), own.map(|own| own.reason.as_str())) {
            ("Excused", _) => ReturnReason::OldContentFails,
            ("Retried", _) if is_offer => ReturnReason::PauseOver,
            ("Retried", Some("StartMayHaveFailedByChance" | "ServerHasSecret")) => {
                ReturnReason::PauseOver
            }
            (
                "Retried",
                Some(
                    "OutageOver" | "OldFilesDidNotHelp" | "GateRecovered" | "RecoveredWithIt"
                    | "NewPodsRecovered",
                ),
            ) => ReturnReason::OutageOver,
            ("Retried", Some(_)) => ReturnReason::Changed,
            ("Retried", None) => ReturnReason::Unknown,
            _ => return None,
        };
        Some(FurtherTry {
            reason,
            at: own.map_or(self.rollback.at, |own| own.at),
            after: (own.map_or(0, |own| own.after)).max(self.rollback.revision),
            is_offer,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn rollback(revision: i64, hash: &str) -> Value {
        json!({"revision": revision, "hash": hash, "reason": "aborted by a user", "at": Timestamp::UNIX_EPOCH})
    }

    fn converted(last: &Value, health: &Value) -> RolloutState {
        let state = from_value(json!({"rolledBack": last, "highest": 5})).unwrap();
        convert(state, Some(&health.to_string()))
    }

    #[test]
    fn each_standing_keeps_its_meaning() {
        for (standing, stands, is_withdrawn) in [
            ("Final", true, false),
            ("Blamed", true, false),
            ("Withdrawn", true, true),
            ("Retried", false, false),
            ("Excused", false, false),
        ] {
            let record =
                json!({"rollback": rollback(2, "a"), "standing": standing, "cause": "Crashed"});
            let state = converted(&Value::Null, &json!({"rejected": [record]}));
            let own = state.rejected("a").unwrap();
            assert_eq!((own.stands(), own.is_withdrawn()), (stands, is_withdrawn));
            assert_eq!(own.retry_at, None, "an upgrade starts no timer");
        }
    }

    #[test]
    fn the_records_of_one_rollback_become_one_rejection() {
        let record = |hash| json!({"rollback": rollback(2, hash), "standing": "Final"});
        let parts = json!({"parts": ["edit"], "rollback": rollback(2, "first")});
        let health =
            json!({"rejected": [record("later"), record("first")], "rejectedParts": [parts]});
        let state = converted(&rollback(2, "later"), &health);
        let [only] = &state.health.rejections[..] else {
            panic!("{state:?}");
        };
        assert_eq!(only.parts, ["edit".to_owned()].into());
        assert!(only.is_aborted());
        assert_eq!(
            [state.rejected("first"), state.rejected("later")],
            [Some(only); 2]
        );
    }

    #[test]
    fn a_rollback_without_any_record_gets_its_rejection() {
        let state = converted(&rollback(2, "a"), &json!({}));
        assert!(state.standing_rejection().unwrap().is_aborted());
    }

    #[test]
    fn sources_that_failed_apart_get_no_second_try_together() {
        for is_joint in [false, true] {
            let source = |name, revision| {
                json!({"source": name, "digest": "d", "revision": revision, "since": Timestamp::UNIX_EPOCH,
                    "isReleased": is_joint, "isOnJointTrial": is_joint})
            };
            let health =
                json!({"rejectedSources": [source("configmap/a", 2), source("secret/b", 4)]});
            let last = if is_joint {
                Value::Null
            } else {
                rollback(4, "b")
            };
            let all = converted(&last, &health).health.rejections;
            let joint = all.last().unwrap();
            assert_eq!((all.len(), joint.parts.len()), (3, 2));
            assert_eq!(
                (joint.kind, joint.stands()),
                (RejectedKind::Mixed, !is_joint)
            );
        }
    }
}
