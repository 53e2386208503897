//! Gathers what an account needs beyond the facts of its run.

use std::{sync::Arc, time::Duration};

use quorate_crds::{ChangedSource, DistributedConfig};
use quorate_judge::{
    Key,
    decide::{Desired, facts::RolloutInputs, inputs_hash, sources::Hold},
    observed::{HeadSnapshot, ObservedWorkload, SourceSnapshot, Tool, protections::HelmRevision},
    status::{
        ConditionSet, Findings,
        account::{
            self, Told,
            config::Written,
            workload::{Facts, Neighbour, add_readers, rejected_sources},
        },
    },
};
use quorate_resolve::{
    Bundle, ProblemKind, Problems,
    difference::{ChangedKeys, Origins, unvalidated},
    workload::View,
};
use tokio::{task::spawn_blocking, time::timeout};

use super::{report::delivery_inputs, resolve::resolve, run::Run};
use crate::{Operator, observe::deploy_tools::Reader, protection, revisions};

/// How long a status waits for the revision that a change is compared with.
const READ_LIMIT: Duration = Duration::from_secs(2);

/// The most bytes of files that are compared without a thread of their own.
const SMALL: usize = 16 << 10;

/// Builds the account after a run. Only a new change and a rejected source cost calls, and an error
/// of these only leaves something out.
pub(super) async fn tell(
    operator: &Operator,
    config: &Arc<DistributedConfig>,
    run: &Run,
    conditions: &ConditionSet,
    inputs: &RolloutInputs,
) -> Told {
    let store = &operator.store;
    let Some(written) = run.written.as_deref() else {
        return of_workload(operator, config, run, conditions, inputs).await;
    };
    let previous = store.account(&Key::of(&**config));
    let facts = account::config::Facts {
        config,
        conditions,
        outcome: &run.outcome,
        progress: run.progress.as_ref(),
        findings: &run.findings,
        written,
        snapshot: &run.snapshot,
        inputs,
        delivery: &delivery_inputs(store, config, &run.snapshot),
        previous: previous.as_deref(),
        users: &store.users(config),
        is_awaited: store.is_awaited(config),
    };
    let changed = match facts.revision_to_compare() {
        Some(base) => Box::pin(changed_keys(operator, config, written, base)).await,
        None => None,
    };
    let told = facts.tell(changed.unwrap_or_default());
    store.keep_account(config, &told.account);
    told
}

/// Keeps what a run has made of a config's sources.
pub(super) fn written(
    config: &DistributedConfig,
    content: Result<Desired, Problems>,
    sources: SourceSnapshot,
) -> Box<Written> {
    let inputs = match &content {
        Ok(desired) => desired.inputs.as_ref().unwrap_or(&desired.hash).clone(),
        Err(_) => inputs_hash(config, &sources),
    };
    Box::new(Written {
        content,
        inputs,
        sources,
    })
}

/// Notes the rollback of a config's change, with the pods that it was decided by.
pub(super) fn note_rollback(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    inputs: &RolloutInputs,
) {
    if let Some(head) = snapshot.head().filter(|_| config.spec.workload.is_none())
        && let Some(rollback) = &head.rollout_state.rolled_back
        && let Some(last) = operator.store.account(&Key::of(config))
        && let Some(noted) = account::config::with_rollback(&last, rollback, inputs)
    {
        operator.store.keep_account(config, &noted);
    }
}

/// The keys in which what was written differs from a revision.
async fn changed_keys(
    operator: &Operator,
    config: &Arc<DistributedConfig>,
    written: &Written,
    base: i64,
) -> Option<ChangedKeys> {
    let sources = &written.sources.content;
    let new = match &written.content {
        Ok(desired) => desired.bundle.clone(),
        Err(problems) => match refused_files(operator, config, written, problems).await {
            Some(files) => files,
            None => return Some(Origins { config, sources }.of_problems(problems)),
        },
    };
    let read = revisions::log::read(&operator.client, config, base);
    let old = timeout(READ_LIMIT, read).await.ok()?.ok()??.bundle;
    let is_small = old.size() + new.size() <= SMALL;
    let namespace = Key::of(&**config).namespace;
    let (config, sources) = (Arc::clone(config), sources.clone());
    let compare = move || {
        Origins {
            config: &config,
            sources: &sources,
        }
        .between(&old, &new)
    };
    if is_small {
        return Some(compare());
    }
    let _turn = operator.resolutions.take(&namespace).await;
    spawn_blocking(compare).await.ok()
}

/// The files of a change that only validation keeps from the pods.
async fn refused_files(
    operator: &Operator,
    config: &DistributedConfig,
    written: &Written,
    problems: &Problems,
) -> Option<Bundle> {
    use ProblemKind::{Omitted, TransitionDenied, ValidationFailed};
    let mut kinds = problems.0.iter().map(|problem| problem.kind);
    if !kinds.all(|kind| matches!(kind, Omitted | TransitionDenied | ValidationFailed)) {
        return None;
    }
    for lenient in unvalidated(config).map(Arc::new) {
        if let Ok((desired, _)) = resolve(operator, &lenient, &written.sources, None)
            .await
            .ok()?
        {
            return Some(desired.bundle);
        }
    }
    None
}

async fn of_workload(
    operator: &Operator,
    config: &DistributedConfig,
    run: &Run,
    conditions: &ConditionSet,
    inputs: &RolloutInputs,
) -> Told {
    let (store, key) = (&operator.store, Key::of(config));
    let previous = store.account(&key);
    let (Some(head), Some(workload)) = (run.snapshot.head(), inputs.workload.as_deref()) else {
        let known = (config, previous.as_deref());
        return account::without_verdict(known, conditions, Some(inputs), inputs.now);
    };
    let restarts = store.delivery(config).restarts;
    let neighbour = |name: &String| Neighbour {
        name: name.clone(),
        config: store.config(&Key {
            name: name.clone(),
            ..key.clone()
        }),
    };
    let configs: Vec<_> = workload.state.configs.iter().map(neighbour).collect();
    let facts = Facts {
        configs: &configs,
        helm_history: &Box::pin(helm_history(operator, &key, workload, &run.findings)).await,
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
    let rejected = rejected_sources(&told.account);
    let readers = protection::other_readers(operator, (&key, &workload.reference), rejected).await;
    add_readers(&mut told.account, &readers);
    store.keep_account(config, &told.account);
    told
}

/// The revisions of the workload's Helm release. They are read once for each write of the template,
/// and for each change of Helm's that was rolled back, once Helm has ended.
async fn helm_history(
    operator: &Operator,
    key: &Key,
    workload: &ObservedWorkload,
    findings: &Findings,
) -> Arc<[HelmRevision]> {
    let protections = &operator.store.protections;
    let rejected = (findings.lacking.iter())
        .filter(|lacking| {
            lacking.hold == Some(Hold::Rejected) && findings.awaiting_release.is_none()
        })
        .filter_map(|lacking| findings.writes.get(&lacking.source))
        .filter(|write| matches!(write.tool, Tool::Helm | Tool::Flux));
    let released = (workload.template_write.iter()).filter(|write| write.tool == Tool::Helm);
    let write = (released.chain(rejected))
        .filter(|_| workload.versions.len() > 1)
        .max_by_key(|write| write.at);
    match (write, protections.get(key).helm_history) {
        (None, _) => Arc::default(),
        (Some(write), Some((read_for, known))) if read_for == write.at => known,
        (Some(write), _) => {
            let reader = Reader {
                client: &operator.client,
                namespace: &key.namespace,
                deployer: &workload.deployer,
                wait_for_config: false,
            };
            let history: Arc<[_]> = reader.helm_history().await.into();
            protections.amend(key, |known| {
                known.helm_history = Some((write.at, Arc::clone(&history)));
            });
            history
        }
    }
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
