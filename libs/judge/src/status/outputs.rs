//! Tells a config what protected workloads have made of its outputs, and tells these workloads
//! where an output comes from.
//!
//! The workload alone decides. If it rolls a change back, the config keeps that revision and its
//! output, just as a ConfigMap keeps a bad edit until somebody corrects it.

use std::{collections::BTreeMap, sync::Arc};

use kube_core::ResourceExt;
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, OutputStatus, WorkloadChange, WorkloadRef,
    WorkloadState as State,
};
use quorate_resolve::workload::Source;

use super::{
    ConditionSet, Findings,
    conditions::{reconciling, stalled},
    shown_account, shown_condition,
};
use crate::{
    Key, Reason,
    decide::facts::words::name_list,
    observed::{
        Delivery, Tool,
        outputs::{observed_version, source_of},
    },
};

/// How far a workload has come with an output, from the least to the most urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    /// Its pods have the output.
    Done,
    /// It has tried the output, and its pods have it.
    Passed,
    /// It replaces its pods only when a person acts.
    AwaitsPerson,
    /// Its status is older than the output.
    Unseen,
    /// It is trying the output, or is about to.
    Trying,
    /// It is trying an output again that it has stopped before.
    Retrying,
    /// It keeps the output from its pods until a person acts.
    Held,
    /// It has rolled the output back.
    RolledBack,
    /// Its pods fail with the output.
    Failing,
}

/// What one protected workload has made of one output.
pub(super) struct Verdict<'a> {
    pub standing: Standing,
    pub workload: WorkloadRef,
    /// The workload's own status.
    pub account: &'a Account,
    /// The workload's change that has brought the output.
    change: Option<&'a WorkloadChange>,
    source: Source,
}

impl<'a> Verdict<'a> {
    /// The most urgent verdict on the outputs of the published revision.
    pub fn of(config: &DistributedConfig, delivery: &'a Delivery, revision: i64) -> Option<Self> {
        let all = delivery.output_readers.iter().flat_map(|reader| {
            (delivery.outputs.iter()).filter_map(move |output| {
                let mut verdict = Self::of_reader(reader, source_of(output))?;
                let written = delivery.output_versions.get(&verdict.source);
                let seen = observed_version(reader, &verdict.source)?;
                if is_due(config, output, revision)
                    || written.is_some_and(|new| is_older(seen, new))
                {
                    verdict.standing = Standing::Unseen;
                }
                Some(verdict)
            })
        });
        all.max_by_key(|verdict| verdict.standing)
    }

    /// Reads the status of a workload. A failure counts only if the output has a part in it.
    fn of_reader(reader: &'a DistributedConfig, source: Source) -> Option<Self> {
        let (status, account, name) = (
            reader.status.as_ref()?,
            shown_account(reader)?,
            source.to_string(),
        );
        // A workload whose state is unknown and stalled will not judge the output by itself, and
        // the config would wait forever. So such a workload is ignored, like an unprotected one.
        let is_stalled = shown_condition(reader, "Stalled").is_some_and(|one| one.status == "True");
        let is_unknown = account.state == State::Unknown;
        let is_unjudged = account.state == State::Unprotected || is_unknown && is_stalled;
        if is_unjudged || status.live_sources.contains_key(&name) {
            return None;
        }
        let has_it = |change: &&WorkloadChange| change.sources.iter().any(|of| of.name == name);
        let current = account.change.as_ref().filter(has_it);
        let object = source.within(&Key::of(reader).namespace);
        let is_lacking = status.waiting_sources.contains(&object.to_string());
        // A later change of another source may have overtaken the change that was stopped, so the
        // stopped change is also looked up in the list of changes.
        let stopped = (account.history.iter().find(has_it))
            .filter(|last| is_lacking && last.outcome.is_failure());
        let change = current.or(stopped);
        let mut earlier = change.iter().flat_map(|change| &change.earlier_outcomes);
        let has_failed_before = earlier.any(|outcome| outcome.is_failure());
        let standing = match change.map(|change| change.outcome) {
            Some(ChangeOutcome::TakenBack)
                if account.state != State::Failing || current.is_none() =>
            {
                Standing::RolledBack
            }
            Some(ChangeOutcome::Held) => Standing::Held,
            Some(outcome) if outcome.is_failure() => Standing::Failing,
            _ if is_lacking && account.state.needs_person() => Standing::AwaitsPerson,
            Some(ChangeOutcome::Trying) if has_failed_before => Standing::Retrying,
            Some(ChangeOutcome::Waiting | ChangeOutcome::Trying) => in_progress(account),
            _ if is_lacking => in_progress(account),
            Some(_) if account.state == State::RollingOut => Standing::Trying,
            Some(ChangeOutcome::Passed) => Standing::Passed,
            _ => Standing::Done,
        };
        Some(Self {
            // A failed run says nothing about a trial, and must not count as its success. So an
            // unknown state is at least `Unseen`.
            standing: if is_unknown {
                standing.max(Standing::Unseen)
            } else {
                standing
            },
            workload: reader.spec.workload.as_ref()?.reference(),
            account,
            change,
            source,
        })
    }

    /// What has happened, without any words of the workload's pods.
    pub fn outcome(&self) -> String {
        let (workload, source) = (&self.workload, &self.source);
        match self.standing {
            Standing::Done | Standing::Passed => format!("{workload} has the output {source}"),
            Standing::AwaitsPerson => {
                format!("{workload} takes the output {source} only when a person acts")
            }
            Standing::Unseen => format!("{workload} has yet to see the output {source}"),
            Standing::Trying => format!("{workload} is trying the output {source}"),
            Standing::Retrying => format!("{workload} is trying the output {source} again"),
            Standing::Held => format!("{workload} keeps the output {source} from its pods"),
            Standing::RolledBack => format!("{workload} has rolled back the output {source}"),
            Standing::Failing => format!("pods of {workload} fail with the output {source}"),
        }
    }

    /// The same with the workload's cause.
    fn cause(&self) -> String {
        let cause = match self.change {
            _ if self.standing == Standing::AwaitsPerson => self.account.cause.as_ref(),
            Some(change) if self.has_failed() => change.cause.as_ref(),
            _ => None,
        };
        cause.map_or_else(
            || self.outcome(),
            |cause| format!("{}: {cause}", self.outcome()),
        )
    }

    /// The workload's next step, if that is about the output.
    pub fn next_step(&self) -> Option<&String> {
        let is_subject = self.change.is_some() && self.change == self.account.change.as_ref();
        self.account.next.as_ref().filter(|_| is_subject)
    }

    fn has_failed(&self) -> bool {
        self.standing >= Standing::Held
    }

    /// Reason and message of the condition about restarts.
    pub fn condition(&self) -> (Reason, String) {
        let reason = match self.standing {
            Standing::Done | Standing::Passed => Reason::Delivered,
            Standing::AwaitsPerson => Reason::RestartBlocked,
            Standing::Unseen | Standing::Trying | Standing::Retrying => Reason::Restarting,
            Standing::Held | Standing::RolledBack | Standing::Failing => Reason::OutputRejected,
        };
        (reason, self.cause())
    }
}

/// The standing of a workload that has yet to finish with an output. A workload that is paused, or
/// has a partition, waits without a deadline, and so awaits a person.
fn in_progress(account: &Account) -> Standing {
    let is_paused = account.state == State::Waiting && account.required_step().is_some();
    if account.state.needs_person() || is_paused {
        Standing::AwaitsPerson
    } else {
        Standing::Trying
    }
}

/// Whether an output is about to be written. An output that cannot be written does not count,
/// because it has a condition of its own.
fn is_due(config: &DistributedConfig, output: &OutputStatus, revision: i64) -> bool {
    let mut wanted = config.spec.outputs.iter();
    let wanted = wanted.find(|of| of.kind == output.kind && of.name == output.name);
    output.message.is_none()
        && wanted.is_some_and(|wanted| {
            output.revision != Some(revision) || output.mapping != Some(wanted.mapping())
        })
}

fn is_older(seen: &str, written: &str) -> bool {
    match (seen.parse::<u128>(), written.parse::<u128>()) {
        (Ok(seen), Ok(written)) => seen < written,
        _ => seen != written,
    }
}

/// Sets `Ready` to False for a config whose output a workload has stopped. A first trial leaves
/// `Ready` as it is, as restarts do, because a deploy tool may wait for the config before it
/// applies the workload.
#[must_use]
pub fn with_rejected_outputs(
    conditions: ConditionSet,
    config: &DistributedConfig,
    delivery: &Delivery,
    revision: Option<i64>,
) -> ConditionSet {
    match revision.and_then(|revision| Verdict::of(config, delivery, revision)) {
        _ if conditions.ready != Some(true) => conditions,
        Some(verdict) if verdict.has_failed() => stalled(Reason::OutputRejected, verdict.cause()),
        // If the config were ready during each further try of a bad change, each try would count as
        // a recovery. So the config stays unready.
        Some(verdict) if verdict.standing == Standing::Retrying => {
            reconciling(Reason::RolloutProgressing, verdict.cause())
        }
        _ => conditions,
    }
}

/// Adds to the findings of a protected workload which configs write its sources.
pub fn add_output_writers(
    findings: &mut Findings,
    writers: BTreeMap<Source, Arc<DistributedConfig>>,
) {
    for (source, writer) in writers {
        if let Some(write) = findings.writes.get_mut(&source) {
            write.tool = Tool::Other(format!("dcfg/{}", writer.name_any()));
        }
        findings.origins.insert(source.to_string(), origin(&writer));
    }
}

/// Names the sources of the change that a config has published. A person must correct these
/// sources, because the operator would only overwrite a correction of the output.
fn origin(writer: &DistributedConfig) -> String {
    let own = format!("dcfg/{}", writer.name_any());
    let published = writer.status.as_ref().and_then(|status| status.revision);
    let mut changes = shown_account(writer).into_iter().flat_map(Account::changes);
    let change = changes.find(|change| {
        published.is_some() && change.to.as_ref().and_then(|to| to.revision) == published
    });
    let sources = change.into_iter().flat_map(|change| &change.sources);
    let names: Vec<_> = sources
        .flat_map(|source| source.editable().iter().map(|name| (name, &source.layer)))
        .map(|(name, layer)| match (layer, *name == own) {
            (Some(layer), true) => format!("layer {layer} of {own}"),
            (Some(layer), false) => format!("{name} (layer {layer} of {own})"),
            (None, true) => own.clone(),
            (None, false) => format!("{name} (a source of {own})"),
        })
        .collect();
    if names.is_empty() {
        return format!("the layers of {own}");
    }
    name_list(names.iter().map(String::as_str))
}

#[cfg(test)]
mod tests;
