//! Gathers what the account of a protected workload needs beyond the facts of its run.

use quorate_crds::{ChangedSource, DistributedConfig};
use quorate_resolve::workload::View;

use super::run::Run;
use crate::{
    Key, Operator,
    decide::facts::RolloutInputs,
    protection, revisions,
    status::{
        ConditionSet,
        account::{self, Facts, Told},
    },
};

/// Builds the account after a run. Only a new change and a rejected source cost calls, and an error
/// of these only leaves something out.
pub(super) async fn tell(
    operator: &Operator,
    (config, run): (&DistributedConfig, &Run),
    conditions: &ConditionSet,
    inputs: &RolloutInputs,
) -> Told {
    let (store, key) = (&operator.store, Key::of(config));
    let previous = store.account(config);
    let (Some(head), Some(workload)) = (run.snapshot.head(), inputs.workload.as_deref()) else {
        let known = (config, previous.as_deref());
        return account::without_verdict(known, conditions, Some(inputs), inputs.now);
    };
    let restarts = store.delivery(config).restarts;
    let facts = Facts {
        config,
        conditions,
        outcome: &run.outcome,
        problems: run.problems.as_ref(),
        findings: &run.findings,
        head,
        log: &run.snapshot.log,
        inputs,
        workload,
        restart: restarts.first(),
        previous: previous.as_deref(),
    };
    let changed = match facts.revisions_to_compare() {
        Some(revisions) => changed_sources(operator, &facts, revisions).await,
        None => Some(Vec::new()),
    };
    let mut told = facts.tell(changed);
    let rejected = account::rejected_sources(&told.account);
    let readers = protection::other_readers(operator, (&key, &workload.reference), rejected).await;
    account::add_readers(&mut told.account, &readers);
    // The status may not be written before the next run, which must not lose an outcome.
    let kept = Some(told.account.clone().into());
    store.protections.amend(&key, |known| known.account = kept);
    told
}

/// The sources in which the workload's pods would see a difference between two revisions.
async fn changed_sources(
    operator: &Operator,
    facts: &Facts<'_>,
    [old, new]: [i64; 2],
) -> Option<Vec<ChangedSource>> {
    let read = |revision| revisions::log::read(&operator.client, facts.config, revision);
    let (old, new) = futures::try_join!(read(old), read(new)).ok()?;
    let (old, new, content) = (old?, new?, facts.findings.sources.as_ref()?);
    let [old, new] =
        [&old, &new].map(|entry| View::new(&entry.bundle, &facts.workload.uses, content));
    let changed = new
        .sources()
        .filter(|source| !new.agrees_with(&old, source));
    let named =
        changed.map(|source| account::changed_source(source, &new.changed_keys(&old, source)));
    Some(named.collect())
}
