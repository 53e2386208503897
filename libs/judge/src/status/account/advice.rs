//! Words the next step for a config or a protected workload.

use quorate_crds::{
    ChangedSource, DistributedConfig, RollbackCause, RolledBack, WorkloadAction, WorkloadChange,
    head::Head, names,
};

use crate::{
    Key,
    decide::facts::{Traits, words::name_list},
    observed::peers::Reader,
    observed::{is_generated, target_of},
    status::unstarted::way_to_start,
};

/// A gate that replaces the implied comparison of error rates, and never fails.
const LENIENT_GATE: &str = "{name: errors, metrics: {tolerance: 100}}";

/// The kind of the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Advice {
    /// The change is to blame, and it is already rolled back or cannot be.
    Correct,
    /// The change is to blame, and the pods have it.
    Undo,
    /// Only a person can tell whether the change is the cause.
    DecideOnUndo,
    /// Nothing has tried the release, which may be to blame.
    SuspectRelease,
    /// Several members are down, and may be waiting for their quorum.
    MindQuorum,
    /// Pods could not start on the change, and have older files.
    CorrectOrRetry,
    /// The pods without the change fail too.
    FindOutage,
    /// The rollout of the change has timed out.
    FindDelay,
    /// A person has aborted the change.
    FinishUndo,
    /// A person has undone the change with a pin.
    CorrectAndUnpin,
    /// The change was written after a pin.
    Unpin,
    /// `spec.suspend` holds the change.
    Unsuspend,
    /// A pin or `spec.suspend` holds a config that has no files.
    Start,
    /// The rollout is paused, or the workload is.
    Resume,
    /// No pod can try the change. This one may be trying to start.
    StartPods(Option<String>),
    /// A workload that reads the config replaces no pod by itself.
    ReplacePods,
    /// A partition keeps pods on the old version.
    LowerPartition,
    /// Pod templates pin an older revision.
    RaisePins,
    /// A person may let a held change pass.
    Allow,
    /// A required source or key is missing.
    Create,
    /// The change has failed in its release or in another workload.
    RetryHeld,
    /// Another workload or config tries the change, or has stopped it.
    SeeOther(Reader),
    /// This next step, as that of a config with whose change the pods fail.
    Follow(String),
    /// `spec.rollout` is contradictory.
    CorrectRollout,
    /// Another object has the name of one of the config's Secrets.
    FreeName,
    /// Changes supersede each other.
    LetRolloutsEnd,
    /// An output cannot be written, or a workload cannot be restarted.
    ClearObstacle,
    /// Pods with the rejected content are left.
    DeleteLeftovers,
    /// A pod without copies is the only one that serves.
    DeleteStrays,
    /// The workload is back on old copies.
    RevertSources,
    /// A policy refuses the copies.
    AllowCopies,
    /// No copies can be made, for this quota or for a webhook.
    MakeCopiesPossible(Option<String>),
    /// The workload need not wait for its first copies.
    BeginNow,
    /// The sources cannot be rolled back, so only the user restarts pods on them.
    CheckAndRestart,
    /// Pods cannot read the config.
    GrantAccess,
    /// A reload hook fails, whatever the files are.
    MendHook,
    /// A step waits for a canary pod whose reload hook fails.
    MendHookOrPromote,
    /// Containers have yet to read files on which another container has started. The text says how
    /// later changes can reach them.
    Restart(&'static str),
    /// The same for files on which no container has started.
    RestartOne(&'static str),
    /// Jobs keep failing with the change.
    MendJobs,
    /// A new pod cannot get its image.
    CheckImage,
    /// Pods fail a gate, or have yet to pass it.
    AskGates,
    /// This pod may hang on the change, or only be slow.
    JudgeSlowStart(String),
    /// This pod may hang or only be slow, and its change has been corrected or rolled back.
    EndSlowStart(String),
    /// This member of an ordered StatefulSet may be waiting for higher ones, which wait for it.
    StartMembersTogether(String),
    /// The sidecar of this pod does not take the files.
    ReadSidecarLog(String),
    /// This pod, or else the events, show the cause, which need not be the change.
    Inspect(Option<String>),
    /// The canary pods cannot judge the change. This pod shows why.
    InspectHeld(Option<String>),
    /// This pod is late, and is not ready.
    AwaitReadiness(String),
    /// This pod is ready, and late to take the files or to report on them.
    AwaitReport(String),
    /// This pod is late to end.
    AwaitEnd(String),
    /// A pod is late because its node does not answer.
    AwaitNode { pod: String, node: String },
    /// A workload replaces no pod while this node is lost.
    FreeNode(String),
    /// A release is late to reach the workload. It runs this Job as a hook, if that is known.
    AwaitRelease(Option<String>),
    /// This config has yet to publish or to try what the change needs.
    AwaitConfig(Key),
    /// The operator cannot check the pods.
    CheckInstallation,
}

/// What a next step names.
pub(super) struct Terms<'a> {
    pub config: &'a DistributedConfig,
    /// The config or its workload, as commands take it: `deployment/web -n shop`.
    pub target: String,
    /// The sources of the change, if there is one.
    pub sources: Option<String>,
    /// How a person rolls the change back.
    pub way_back: String,
}

impl<'a> Terms<'a> {
    /// The terms for a config, and for the change that its state is about.
    pub fn of(config: &'a DistributedConfig, change: Option<&WorkloadChange>) -> Self {
        let target = target_of(config);
        let sources = change.map(|change| {
            let mut all: Vec<_> = change
                .sources
                .iter()
                .flat_map(ChangedSource::editable)
                .map(String::as_str)
                .collect();
            all.dedup();
            name_list(all.into_iter())
        });
        Self {
            config,
            way_back: format!("run `kubectl quorate undo {target}`"),
            target,
            sources,
        }
    }

    pub fn command(&self, verb: &str) -> String {
        format!("`kubectl quorate {verb} {}`", self.target)
    }

    /// The end of the next step for a change that the logs have stopped.
    pub fn if_lines_are_expected(&self) -> String {
        let setting = if is_generated(self.config) {
            "the workload's annotation quorate.io/ignore-logs"
        } else {
            "the config's list spec.rollout.ignoreLogs"
        };
        format!(
            "; if the lines of the log are expected, put a part of them into {setting}, and then \
             run {}",
            self.command("retry")
        )
    }
}

impl Advice {
    /// Advises a correction only if the change is to blame.
    pub const fn for_cause(cause: RollbackCause) -> Self {
        match cause {
            RollbackCause::Aborted => Self::FinishUndo,
            RollbackCause::SharedOutage => Self::FindOutage,
            RollbackCause::Deadline => Self::FindDelay,
            _ => Self::Correct,
        }
    }

    /// The advice for a change that was rolled back.
    pub fn after(head: &Head, rollback: &RolledBack) -> Self {
        let state = &head.rollout_state;
        match state.rejection_of(rollback) {
            Some(rejected) if rejected.is_withdrawn() => Self::FindOutage,
            _ => Self::for_cause(state.rollback_cause(rollback)),
        }
    }

    /// The next step as a clause that begins with a verb. Its commands can be pasted as they are.
    #[allow(clippy::too_many_lines, reason = "a table with one row for each kind")]
    pub fn next_step(&self, terms: &Terms<'_>) -> String {
        let Terms {
            config,
            target,
            way_back,
            ..
        } = terms;
        let (Key { namespace, name }, is_workload) =
            (Key::of(*config), config.spec.workload.is_some());
        let [undo, retry, unpin] = ["undo", "retry", "unpin"].map(|verb| terms.command(verb));
        let restart = format!("`kubectl rollout restart {target}`");
        let sources = match &terms.sources {
            Some(sources) if !sources.is_empty() => sources,
            _ if is_workload => "the ConfigMaps and Secrets",
            _ => &format!("dcfg/{name} or its sources"),
        };
        match self {
            Self::Correct if terms.sources.is_none() => format!("correct {sources}"),
            Self::Correct => format!("correct the change, which is still in {sources}"),
            Self::Undo => format!("correct {sources}, or roll the change back with {undo}"),
            Self::DecideOnUndo => {
                format!("look for another cause, and if there is none, run {undo}")
            }
            Self::SuspectRelease => format!("if the release is the cause, {way_back}"),
            Self::MindQuorum => format!(
                "look for another cause, and if there is none, correct {} and delete the pods",
                if is_workload { "the change" } else { sources }
            ),
            Self::CorrectOrRetry => {
                format!("correct {sources}, or send the pods back to the change with {retry}")
            }
            Self::FindOutage => "look for an outage of a database or another dependency, since \
                the change may not be the cause"
                .into(),
            Self::FindDelay => format!(
                "find out what has delayed the pods, since the change may not be the cause, and \
                 then run {retry}"
            ),
            Self::FinishUndo => format!("undo it in {sources} too, or bring it back with {retry}"),
            Self::CorrectAndUnpin if config.spec.has_independent_source() => format!(
                "correct {sources}, and then run {unpin}; until then, only independent sources \
                 reach the pods"
            ),
            Self::CorrectAndUnpin => format!(
                "correct {sources}, and then run {unpin}; until then, no change reaches the pods"
            ),
            Self::Unpin if is_workload => format!("run {unpin} when the pods are to get it"),
            Self::Unpin => format!(
                "check that the sources no longer have what the pin was for, and run {unpin}"
            ),
            Self::Unsuspend => format!("remove `spec.suspend` from dcfg/{name}"),
            Self::Start => way_to_start(config),
            Self::Resume if is_workload => "delete the old pods, one at a time".into(),
            Self::Resume => format!("run {} when it is to go on", terms.command("resume")),
            Self::StartPods(starting) => format!(
                "{}, or skip the trial with {}",
                starting.clone().map_or_else(
                    || "start a pod that can try it".to_owned(),
                    |pod| Self::AwaitReadiness(pod).next_step(terms)
                ),
                terms.command("promote --force")
            ),
            Self::ReplacePods => "resume that workload, or delete its old pods".into(),
            Self::LowerPartition => "lower the partition when the other pods are to follow".into(),
            Self::RaisePins => format!(
                "raise {} in the pod templates that pin an older revision",
                names::pin(&name)
            ),
            Self::Allow => format!(
                "correct {sources}, or run {} if the change is meant",
                terms.command("allow")
            ),
            Self::Create => "create what is missing".into(),
            Self::RetryHeld => format!("deploy again, or try the change anyway with {retry}"),
            Self::SeeOther(other) => format!(
                "run `kubectl quorate status {} -n {namespace}`, and follow its next step",
                other.argument()
            ),
            Self::Follow(next) => next.clone(),
            Self::CorrectRollout => format!("correct spec.rollout of dcfg/{name}"),
            Self::FreeName => format!("find that Secret with `kubectl get secrets -n {namespace}`"),
            Self::LetRolloutsEnd => {
                "set spec.rollout.onChange: Finish, which lets each rollout end first".into()
            }
            Self::ClearObstacle => "remove that obstacle, and the delivery goes on".into(),
            Self::DeleteLeftovers if is_workload => "delete the pods on the new version, which \
                their workload does not replace by itself"
                .into(),
            Self::DeleteLeftovers => format!("delete those pods, and correct {sources}"),
            Self::DeleteStrays => {
                "delete the pod without copies when you can afford its restart".into()
            }
            Self::RevertSources => format!(
                "revert the ConfigMaps and Secrets too, or get the present ones with {restart}"
            ),
            Self::AllowCopies => format!(
                "let your admission policies accept pods that name a ConfigMap or Secret \
                 NAME.q-SUFFIX, and then change the pod template's annotation {} from {:?} to any \
                 other value, which turns protection on again",
                names::STAMP,
                names::STAMP_ASIDE
            ),
            Self::MakeCopiesPossible(Some(quota)) => format!(
                "correct {sources}, or make room with `kubectl edit quota {quota} -n {namespace}`"
            ),
            Self::MakeCopiesPossible(None) => format!(
                "correct {sources}, or find the webhook with `kubectl get \
                 validatingwebhookconfigurations,mutatingwebhookconfigurations`"
            ),
            Self::BeginNow => format!("to begin now, run {restart}"),
            Self::CheckAndRestart => format!("check {sources}, and then run {restart}"),
            Self::GrantAccess => "let those pods read the config, and they start".into(),
            Self::MendHook => "mend the reload hook in the annotations of those pods".into(),
            Self::MendHookOrPromote => format!(
                "mend the reload hook in the annotations of those pods, or publish the change \
                 untried with {}",
                terms.command("promote")
            ),
            Self::Restart(how) => format!("restart these pods now; for later changes, {how}"),
            Self::RestartOne(how) => format!(
                "restart one pod first, since the change is untried; for later changes, {how}"
            ),
            Self::MendJobs => format!(
                "read their logs, and correct {sources}; if the change is not the cause, run a Job \
                 that succeeds, or {}",
                terms.command("retry")
            ),
            Self::CheckImage => {
                format!("check the image's name and its pull secret, or {way_back}")
            }
            Self::AskGates => format!("see what the pods answer with {}", terms.command("gates")),
            Self::JudgeSlowStart(pod) => format!(
                "read `kubectl logs {pod} -n {namespace}`, and correct the change if the pod \
                 hangs on it"
            ),
            Self::EndSlowStart(pod) => {
                format!("if it hangs, run `kubectl delete pod {pod} -n {namespace}`")
            }
            Self::StartMembersTogether(pod) => format!(
                "if {pod} needs those members, run `kubectl delete {target} --cascade=orphan`, and \
                 create the StatefulSet again with `podManagementPolicy: Parallel`"
            ),
            Self::ReadSidecarLog(pod) => format!(
                "find the cause with `kubectl logs {pod} -n {namespace} -c quorate-sidecar`"
            ),
            Self::Inspect(Some(pod)) => {
                format!("find the cause with `kubectl describe pod {pod} -n {namespace}`")
            }
            Self::Inspect(None) => format!("find the cause with `kubectl events -n {namespace}`"),
            Self::InspectHeld(pod) => format!(
                "{}, roll the change back with {undo}, or give it to all pods untried with {}",
                Self::Inspect(pod.clone()).next_step(terms),
                terms.command("promote --force")
            ),
            Self::AwaitReadiness(pod) => format!(
                "find out why pod {pod} is not ready with `kubectl describe pod {pod} -n {namespace}`"
            ),
            Self::AwaitReport(pod) => format!(
                "find out why pod {pod} has not taken the files with `kubectl logs {pod} -n \
                 {namespace} --all-containers`"
            ),
            Self::AwaitEnd(pod) => format!(
                "find out why pod {pod} has not ended with `kubectl describe pod {pod} -n {namespace}`"
            ),
            Self::AwaitNode { pod, node } => format!(
                "find out why node {node} of pod {pod} does not answer with `kubectl describe node {node}`"
            ),
            Self::FreeNode(node) => format!(
                "bring node {node} back. If it is gone for good, make sure that its machine is off, \
                 and remove it with `kubectl delete node {node}`"
            ),
            Self::AwaitRelease(Some(job)) => format!(
                "find out why Job {job} has not finished with `kubectl describe job {job} -n {namespace}`"
            ),
            Self::AwaitRelease(None) => format!(
                "find out what the release waits for with `kubectl get jobs,pods -n {namespace}`"
            ),
            Self::AwaitConfig(other) => format!(
                "see how far {other} has come with `kubectl quorate status {} -n {}`",
                other.name, other.namespace
            ),
            Self::CheckInstallation => "look at the pods yourself, and at Quorate's installation \
                with `kubectl quorate check`"
                .into(),
        }
    }
}

/// The next step for a config whose change was rolled back. It names `retry` if the same content
/// may work at another time.
pub(super) fn after_rollback(
    config: &DistributedConfig,
    change: Option<&WorkloadChange>,
    (head, rollback): (&Head, &RolledBack),
) -> String {
    let (state, terms) = (&head.rollout_state, Terms::of(config, change));
    let (advice, retry) = (Advice::after(head, rollback), terms.command("retry"));
    let cause = state.rollback_cause(rollback);
    let mut sources = change.iter().flat_map(|change| &change.sources);
    let rejected = state.rejection_of(rollback);
    let refuses_requests = rejected.is_some_and(|rejected| rejected.refuses_requests);
    let mut next = advice.next_step(&terms);
    match advice {
        Advice::FindOutage => next += &format!(", and run {retry} when the outage is over"),
        _ if cause == RollbackCause::Elsewhere => {
            next += &format!(", or try it here anyway with {retry}");
        }
        Advice::Correct if sources.any(|source| source.name.starts_with("secret/")) => {
            next += &format!(", or run {retry} when the Secret's new value is valid");
        }
        Advice::Correct if cause == RollbackCause::Gate || Traits::of(cause).is_weak_evidence => {
            next += &format!(", or run {retry} if an outage was the cause");
        }
        _ => {}
    }
    if refuses_requests && advice == Advice::Correct {
        next += &format!(
            "; if the change is meant to refuse these requests, add `{LENIENT_GATE}` to \
             spec.rollout.gates of dcfg/{}, and then run {retry}",
            Key::of(config).name
        );
    }
    if rejected.is_some_and(|rejected| rejected.logs.is_some()) && advice == Advice::Correct {
        next += &terms.if_lines_are_expected();
    }
    if rejected.is_some_and(|rejected| rejected.retry_at.is_some() || rejected.is_withdrawn()) {
        next += "; the change is also tried again by itself";
    }
    next
}

/// The commands that have an effect. `all` pairs each command with whether it has an effect.
pub(super) fn fitting(all: &[(WorkloadAction, bool)]) -> Vec<WorkloadAction> {
    let fitting = all.iter().filter(|(_, fits)| *fits);
    fitting.map(|(action, _)| *action).collect()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_crds::head::Bundle;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_blame_advises_a_correction_and_only_doubt_a_retry() {
        use RollbackCause as Cause;
        let config = json!({"metadata": {"namespace": "shop", "name": "web"}, "spec": {}});
        let (config, at) = (from_value(config).unwrap(), Timestamp::UNIX_EPOCH);
        #[rustfmt::skip]
        let cases = [
            (Cause::Crashed, "configmap/a", None, "correct", "which is still in configmap/a"),
            (Cause::VotedDown, "configmap/a", None, "correct", "which is still in configmap/a"),
            (Cause::Gate, "configmap/a", None, "correct", "` if an outage was the cause"),
            (Cause::Unready, "configmap/a", None, "correct", "` if an outage was the cause"),
            (Cause::NeverWorked, "configmap/a", None, "correct", "` if an outage was the cause"),
            (Cause::Aborted, "secret/a", None, "undo it", "retry web -n shop`"),
            (Cause::Deadline, "configmap/a", None, "find out", "retry web -n shop`"),
            (Cause::SharedOutage, "configmap/a", None, "look for", "` when the outage is over"),
            (Cause::Rejected, "secret/a", None, "correct", "` when the Secret's new value is valid"),
            (Cause::Rejected, "secret/a", Some(at), "correct", "the change is also tried again by itself"),
        ];
        for (cause, source, retry_at, start, end) in cases {
            let entry = json!({"revision": 2, "hash": "sha256:1", "reason": "why", "at": at});
            let rejected = json!({"rollback": entry, "cause": cause, "retryAt": retry_at});
            let mut head = Head::next(None, 3, Bundle::default(), at);
            (head.rollout_state.health.rejections).push(from_value(rejected).unwrap());
            let change = json!({"time": at, "outcome": "TakenBack", "sources": [{"name": source}]});
            let (change, entry) = (from_value(change).unwrap(), from_value(entry).unwrap());
            let next = after_rollback(&config, Some(&change), (&head, &entry));
            assert!(next.starts_with(start) && next.ends_with(end), "{next}");
        }
    }
}
