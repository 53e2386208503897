//! Words the next step for a config, and says which commands have an effect.

use quorate_crds::{
    ContentStanding, DistributedConfig, RollbackCause, RolledBack, WorkloadAction, WorkloadChange,
    head::Head, names,
};

use super::{
    Facts,
    reading::{About, Reading},
};
use crate::{
    Key,
    decide::{facts::words::name_list, rollout::passed, verdict::good},
    status::{Independence, health::DELIVERY, unstarted::way_to_start},
};

/// The kind of the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Advice {
    /// The change is to blame, and the pods are rid of it or cannot be.
    Correct,
    /// It is to blame, and the pods have it.
    Undo,
    /// Only a person can tell whether it is the cause.
    DecideOnUndo,
    /// Several members are down, and may be waiting for their quorum.
    MindQuorum,
    /// Pods could not start on it, and have older files.
    CorrectOrRetry,
    /// The pods without it fail too.
    FindOutage,
    /// Its rollout has timed out.
    FindDelay,
    /// A person has aborted it.
    FinishUndo,
    /// A person has undone it with a pin.
    CorrectAndUnpin,
    /// It was written after a pin.
    Unpin,
    /// `spec.suspend` holds it.
    Unsuspend,
    /// A pin or `spec.suspend` holds a config that has no files.
    Start,
    /// Its rollout is paused.
    Resume,
    /// No pod can try it.
    StartPods,
    /// A workload replaces no pod by itself.
    ReplacePods,
    /// Pod templates pin an older revision.
    RaisePins,
    /// A person may let it pass.
    Allow,
    /// A required source or key is missing.
    Create,
    /// `spec.rollout` is contradictory.
    CorrectRollout,
    /// Another object has the name of one of the config's Secrets.
    FreeName,
    /// Changes supersede each other.
    LetRolloutsEnd,
    /// An output cannot be written, or a workload cannot be restarted.
    ClearObstacle,
    /// Pods with the rejected files are left.
    DeleteLeftovers,
    /// Pods cannot read the config.
    GrantAccess,
    /// A reload hook fails, whatever the files are.
    MendHook,
    /// Containers have yet to read files on which another has started.
    Restart,
    /// The same, but no container has started on them.
    RestartOne,
    /// The sidecar of this pod does not take the files.
    ReadSidecarLog(String),
    /// This pod, or else the events, show the cause.
    Inspect(Option<String>),
}

impl Advice {
    /// Advises a correction only if the change is to blame.
    pub fn after(head: &Head, rollback: &RolledBack) -> Self {
        let state = &head.rollout_state;
        let is_withdrawn = (state.rejected(&rollback.hash))
            .is_some_and(|rejected| rejected.standing == ContentStanding::Withdrawn);
        match state.rollback_cause(rollback) {
            RollbackCause::Aborted => Self::FinishUndo,
            cause if is_withdrawn || cause == RollbackCause::SharedOutage => Self::FindOutage,
            RollbackCause::Deadline => Self::FindDelay,
            _ => Self::Correct,
        }
    }

    /// The next step as a clause that begins with a verb. Its commands can be pasted as they are.
    pub fn next_step(&self, config: &DistributedConfig, change: Option<&WorkloadChange>) -> String {
        let Key { namespace, name } = Key::of(config);
        let [undo, retry, unpin] = ["undo", "retry", "unpin"].map(|verb| command(config, verb));
        let sources = change.iter().flat_map(|change| &change.sources);
        let mut sources: Vec<_> = sources.map(|source| source.name.as_str()).collect();
        sources.dedup();
        let sources = match name_list(sources.into_iter()) {
            none if none.is_empty() => format!("dcfg/{name} or its sources"),
            names => names,
        };
        match self {
            Self::Correct if change.is_none() => format!("correct {sources}"),
            Self::Correct => format!("correct the change, which is still in {sources}"),
            Self::Undo => format!("correct {sources}, or take the change back with {undo}"),
            Self::DecideOnUndo => {
                format!("look for another cause, and if there is none, run {undo}")
            }
            Self::MindQuorum => format!(
                "look for another cause, and if there is none, correct {sources} and delete the \
                 pods"
            ),
            Self::CorrectOrRetry => {
                format!("correct {sources}, or send the pods back to the change with {retry}")
            }
            Self::FindOutage => "look for an outage of a database or another dependency, since \
                the change may not be the cause"
                .to_owned(),
            Self::FindDelay => format!(
                "find out what has delayed the pods, since the change may not be the cause, and \
                 then run {retry}"
            ),
            Self::Start => way_to_start(config),
            Self::FinishUndo => format!("undo it in {sources} too, or bring it back with {retry}"),
            Self::CorrectAndUnpin if config.spec.has_independent_source() => format!(
                "correct {sources}, and then run {unpin}; until then, only independent sources \
                 reach the pods"
            ),
            Self::CorrectAndUnpin => format!(
                "correct {sources}, and then run {unpin}; until then, no change reaches the pods"
            ),
            Self::Unpin => format!(
                "check that the sources no longer have what the pin was for, and run {unpin}"
            ),
            Self::Unsuspend => format!("remove `spec.suspend` from dcfg/{name}"),
            Self::Resume => format!("run {} when it is to go on", command(config, "resume")),
            Self::Allow => format!(
                "correct {sources}, or run {} if the change is meant",
                command(config, "allow")
            ),
            Self::StartPods => format!(
                "start a pod that can try it, or skip the trial with {}",
                command(config, "promote --force")
            ),
            Self::ReplacePods => "resume that workload, or delete its old pods".to_owned(),
            Self::RaisePins => format!(
                "raise {} in the pod templates that pin an older revision",
                names::pin(&name)
            ),
            Self::Create => "create what is missing".to_owned(),
            Self::CorrectRollout => format!("correct spec.rollout of dcfg/{name}"),
            Self::FreeName => format!("find that Secret with `kubectl get secrets -n {namespace}`"),
            Self::LetRolloutsEnd => {
                "set spec.rollout.onChange: Finish, which lets each rollout end first".to_owned()
            }
            Self::ClearObstacle => "remove that obstacle, and the delivery goes on".to_owned(),
            Self::DeleteLeftovers => format!("delete those pods, and correct {sources}"),
            Self::GrantAccess => "let those pods read the config, and they start".to_owned(),
            Self::MendHook => "mend the reload hook in the annotations of those pods".to_owned(),
            Self::Restart => format!("restart these pods now; for later changes, {DELIVERY}"),
            Self::RestartOne => format!(
                "restart one pod first, since the change is untried; for later changes, {DELIVERY}"
            ),
            Self::ReadSidecarLog(pod) => format!(
                "find the cause with `kubectl logs {pod} -n {namespace} -c quorate-sidecar`"
            ),
            Self::Inspect(Some(pod)) => {
                format!("find the cause with `kubectl describe pod {pod} -n {namespace}`")
            }
            Self::Inspect(None) => format!("find the cause with `kubectl events -n {namespace}`"),
        }
    }
}

pub(super) fn command(config: &DistributedConfig, verb: &str) -> String {
    let Key { namespace, name } = Key::of(config);
    format!("`kubectl quorate {verb} {name} -n {namespace}`")
}

/// The commands that have an effect on what the state is about.
pub(super) fn actions(facts: &Facts<'_>, reading: &Reading) -> Vec<WorkloadAction> {
    let spec = &facts.config.spec;
    if spec.pin.is_some() {
        return vec![WorkloadAction::Unpin];
    }
    let Some(head) = facts.head().filter(|_| !spec.suspend) else {
        return Vec::new();
    };
    let is_tried = facts.snapshot.is_active();
    let is_undone = facts
        .independence()
        .is_some_and(Independence::has_rejected_edit);
    let can_retry =
        reading.about == About::Rejected || reading.advice == Some(Advice::CorrectOrRetry);
    let can_undo = matches!(reading.about, About::Published | About::Pods)
        && good::before_last_change(head, &facts.snapshot.log).is_some();
    let all = [
        (WorkloadAction::Allow, facts.findings.denied.is_some()),
        (WorkloadAction::Retry, can_retry),
        (
            WorkloadAction::Promote,
            is_tried || facts.is_awaited && passed::is_open(head),
        ),
        (WorkloadAction::Undo, (is_tried && !is_undone) || can_undo),
    ];
    let fitting = all.into_iter().filter(|(_, fits)| *fits);
    fitting.map(|(action, _)| action).collect()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_crds::head::Bundle;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_blame_advises_a_correction() {
        for (cause, advice) in [
            (RollbackCause::NeverWorked, Advice::Correct),
            (RollbackCause::Gate, Advice::Correct),
            (RollbackCause::VotedDown, Advice::Correct),
            (RollbackCause::Aborted, Advice::FinishUndo),
            (RollbackCause::SharedOutage, Advice::FindOutage),
            (RollbackCause::Deadline, Advice::FindDelay),
        ] {
            let at = Timestamp::UNIX_EPOCH;
            let entry = json!({"revision": 2, "hash": "sha256:1", "reason": "why", "at": at});
            let rejected = json!({"rollback": entry, "standing": "Final", "cause": cause});
            let mut head = Head::next(None, 3, Bundle::default(), at);
            (head.rollout_state.health.rejected).push(from_value(rejected).unwrap());
            assert_eq!(Advice::after(&head, &from_value(entry).unwrap()), advice);
        }
    }
}
