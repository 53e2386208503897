//! Reads the pods of a config and their reports: the inputs of rollout decisions.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, ListParams, Object},
    core::Selector,
};
use quorate_client::{ApiError, Raw};
use quorate_coordination::Lamport;
use quorate_crds::{
    ActiveRollout, ConfigReplica, DistributedConfig, Phase, Placement, RestartState, RollbackCause,
    RolloutControl, Step, names,
};
use quorate_judge::{
    Key,
    decide::{
        delivery::pin,
        facts::{
            Defaults, ProtectedFacts, RestartOutcome, RolloutInputs, Runs, Sharing, Times, Verdict,
            rollout_of,
        },
        interpret,
        verdict::good,
    },
    observed::{
        Assessment, Checks, Delivery, HeadSnapshot, ObservedCandidate, ObservedHead, Part, Pod,
        health::Lifetime, is_generated, target_of,
    },
};
use tokio::time::Instant;

use super::{
    guards,
    health::{self, PodStatus},
    jobs, past,
    pod_reader::PodReader,
    pod_table, reporting_pods, shut_out,
    volumes::PodSpec,
    watches::parse_replica,
    workload_pods,
};
use crate::{
    api::call,
    store::{StepState, Store, VolumePod, protections::Turn},
};

/// How long it counts that no pod reported. Pods that start later may report before the watch shows
/// it.
const UNREPORTED_AGE: Duration = Duration::from_secs(5);

pub(super) type PodObject = Object<PodSpec, PodStatus>;

/// The inputs for a rollout decision, as far as they are known now.
#[must_use]
pub fn rollout_inputs(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> RolloutInputs {
    let key = Key::of(config);
    let mut replicas = store.replicas(&key);
    let protection = store.protections.get(&key);
    let mut pods = pod_table::of(store, config, snapshot, &protection, &replicas);
    let workload = protection.workload;
    let protected = ProtectedFacts {
        plain: protection.plain,
        is_by_label: is_generated(config)
            && workload
                .as_ref()
                .is_some_and(|workload| workload.state.marks.protect.is_none()),
        has_turn: matches!(protection.turn, Turn::Taken(_)),
        has_own_bake_time: (config.spec.rollout.as_ref())
            .is_some_and(|rules| rules.bake_time.is_some()),
        is_undone: is_undone(config, snapshot),
        running_hook: protection.running_hook,
        copy_obstacle: protection.copy_check.and_then(|(_, obstacle)| obstacle),
    };
    let living: BTreeSet<&String> = pods.followers().map(|pod| &pod.uid).collect();
    replicas.retain(|uid, _| living.contains(uid));
    // A forged stamp must not exhaust the clock.
    let now = Timestamp::now();
    for report in replicas.values_mut() {
        if !Lamport::is_plausible(report.lamport, now) {
            report.lamport = 0;
        }
    }
    let volume_pods = store.volume_pods(&key).into_iter();
    let notified_revisions = volume_pods
        .filter_map(|pod| Some((pod.uid.clone(), pod.notified_revision(&key.name)?)))
        .collect();
    let eligible_voters = match &snapshot.candidate {
        ObservedCandidate::Owned {
            eligible_voters, ..
        } => eligible_voters.clone(),
        _ => BTreeSet::new(),
    };
    let step_state = last_step(store, config, snapshot).unwrap_or_default();
    let Delivery {
        mut restarts,
        checks,
        ..
    } = store.delivery(config);
    let is_held = restarts
        .iter()
        .zip(snapshot.head())
        .any(|(restart, head)| restart.state == RestartState::Held && restart.hash == head.hash);
    // The pods of a protected workload speak for themselves.
    restarts.retain(|_| config.spec.workload.is_none());
    for row in pods
        .rows
        .iter_mut()
        .filter(|row| matches!(row.runs, Runs::Files))
    {
        let report = replicas.get(&row.pod.uid);
        past::add(&mut row.pod, report, (config, snapshot), &restarts);
    }
    let health = snapshot.head().map(|head| &head.rollout_state.health);
    let last_change = store.last_change(&key);
    let mut inputs = RolloutInputs {
        protected,
        pods,
        refused: store.shortfalls.of(&key, workload.as_deref()),
        victims: health.and_then(|health| health.victims.clone()),
        has_lost_pods: store.has_lost_pods(&key),
        oldest_starting_pod: store.starting_pods.oldest_of(&key),
        guards: guards::of(store, &key),
        defaults: Defaults::default(),
        starting_workloads: store.starting_pods.workloads(config),
        restarted_workloads: (restarts.iter())
            .map(|restart| restart.workload.name.clone())
            .collect(),
        changes_only_secrets: false,
        replicas,
        notified_revisions,
        is_held: is_held && workload.is_some(),
        has_waiting_tool: protection.has_waiting_tool,
        workload,
        last_restart_age: match checks {
            Checks::Awaited(_) => Some(0),
            _ => pin::last_age(&restarts, &config.spec, store.clock.now()),
        },
        restarts: restart_outcome(store, config, snapshot, checks),
        template_changed_at: template_changed_at(store, config, snapshot),
        eligible_voters,
        gates: step_state.gates,
        logs: store.logs(&key),
        baking_since: step_state.baking_since,
        control: RolloutControl::from_annotations(config.annotations()),
        preliminary: None,
        target: target_of(config),
        has_awaited_trial: false,
        sharing: Sharing::default(),
        was_pinned: config.status.as_ref().is_some_and(|status| {
            status.phase == Some(Phase::Pinned)
                && status.observed_generation == config.metadata.generation
        }),
        changed_at: last_change.as_ref().map(|change| change.at),
        changed_by: last_change.map(|change| change.changed_by),
        term: store.term(),
        sight: store.sight(&key, snapshot, now),
        now,
        times: Times::scaled(store.time_scale),
        relisted: false,
        published_is_assessed: false,
    };
    interpret(&mut inputs, &config.spec, snapshot.head());
    let published_is_assessed = match snapshot.assessment() {
        Some(Assessment::Good) => {
            !store.pods_are_outdated(&key) && is_good(config, snapshot, &inputs)
        }
        Some(Assessment::Unreported(at)) => {
            Instant::from_std(at).elapsed() < UNREPORTED_AGE && store.replicas(&key).is_empty()
        }
        None => false,
    };
    RolloutInputs {
        published_is_assessed,
        ..inputs
    }
}

/// Whether a person has asked to roll the published revision back.
#[must_use]
pub fn is_undone(config: &DistributedConfig, snapshot: &HeadSnapshot) -> bool {
    (snapshot.head().zip(config.annotations().get(names::UNDO)))
        .is_some_and(|(head, undone)| *undone == format!("{}/{}", head.revision, head.hash))
}

fn restart_outcome(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    checks: Checks,
) -> RestartOutcome {
    let head = snapshot.head().filter(|_| config.spec.workload.is_none());
    match (head, checks) {
        (None, _) => RestartOutcome::NoWorkloads,
        (Some(head), Checks::Rejected(revision, cause, reason)) if revision == head.revision => {
            RestartOutcome::Rejected(Verdict { cause, reason })
        }
        (Some(head), _) => RestartOutcome::of(&store.restarts_with_pods(config), &head.hash),
    }
}

fn template_changed_at(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Option<Timestamp> {
    let state = &snapshot.head()?.rollout_state;
    let rolled_back = (state.rolled_back.as_ref())
        .filter(|rollback| state.rollback_cause(rollback) == RollbackCause::RefusedBeforeRestart)?;
    store.template_changed_at(config, rolled_back.revision)
}

/// Whether the published revision is good to roll back to.
#[must_use]
pub fn is_good(
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    inputs: &RolloutInputs,
) -> bool {
    matches!(&snapshot.observed, ObservedHead::Owned(published)
        if good::is_good(&rollout_of(&config.spec), &published.head, inputs))
}

/// The state of the active rollout's step, or of the published revision's bake time.
#[must_use]
pub fn current_step(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Option<StepState> {
    if let Some(active) = snapshot.active_rollout() {
        return Some(step_state(store, config, active));
    }
    let (since, code) = (snapshot.baking_since()?, protected_code(store, config));
    let baked_code = &snapshot.head()?.rollout_state.health.baked_code;
    let is_other_code = baked_code.is_some() && code.is_some() && *baked_code != code;
    let of = (code.unwrap_or_default(), 0, since);
    let known = store
        .step_state(&Key::of(config))
        .filter(|known| known.of == of);
    Some(known.unwrap_or_else(|| StepState {
        gates: if is_other_code {
            BTreeMap::new()
        } else {
            past::gate_failures(config, since)
        },
        of,
        ..StepState::default()
    }))
}

/// The current step, or else the last one. What gates have said of a protected workload ends with
/// the pod spec that it was about.
#[must_use]
pub fn last_step(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Option<StepState> {
    current_step(store, config, snapshot).or_else(|| {
        let last = store.step_state(&Key::of(config));
        match protected_code(store, config) {
            Some(code) if last.as_ref().is_none_or(|last| last.of.0 != code) => Some(StepState {
                of: (code, 0, Timestamp::default()),
                ..StepState::default()
            }),
            // Gates ask the pods after a rollback too, which an earlier operator may have made.
            None if last.is_none() => Some(StepState::default()),
            _ => last,
        }
    })
}

fn protected_code(store: &Store, config: &DistributedConfig) -> Option<String> {
    config.spec.workload.as_ref()?;
    Some(
        store
            .protections
            .get(&Key::of(config))
            .workload?
            .template
            .code
            .clone(),
    )
}

/// The state of the current step: from memory, or after a restart from the config's status.
#[must_use]
pub fn step_state(store: &Store, config: &DistributedConfig, active: &ActiveRollout) -> StepState {
    let step = active.mode.step().unwrap_or_default();
    let of = (active.proposal.uid.clone(), step, active.since);
    if let Some(step_state) = store
        .step_state(&Key::of(config))
        .filter(|step_state| step_state.of == of)
    {
        return step_state;
    }
    let stored = config
        .status
        .as_ref()
        .and_then(|status| status.candidate.as_ref())
        .filter(|stored| {
            stored.uid == of.0
                && stored.step == i32::try_from(step + 1).ok()
                && stored.since.0.as_second() == of.2.as_second()
        });
    let baking_since = stored
        .and_then(|stored| stored.baking_since.as_ref())
        .map(|time| time.0);
    StepState {
        gates: stored.map_or_else(BTreeMap::new, |_| past::gate_failures(config, of.2)),
        of,
        baking_since,
        ..StepState::default()
    }
}

/// Lists the config's pods and ConfigReplicas by quorum.
///
/// # Errors
/// Those of the API server.
pub async fn list(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
) -> Result<(), ApiError> {
    if config.spec.workload.is_some() {
        return Box::pin(list_pods(client, store, config)).await;
    }
    if config.spec.selector.is_none() {
        list_replicas(client, store, config).await?;
        Box::pin(reporting_pods::list(client, store, config)).await?;
    } else {
        futures::try_join!(
            list_replicas(client, store, config),
            Box::pin(list_pods(client, store, config))
        )?;
    }
    Box::pin(jobs::list(client, store, config)).await
}

/// Lists the config's ConfigReplicas by quorum.
///
/// # Errors
/// Those of the API server.
pub async fn list_replicas(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
) -> Result<(), ApiError> {
    let key = Key::of(config);
    // An unreadable ConfigReplica is skipped, so that it does not hide the others.
    let replicas: Api<ConfigReplica> = Api::namespaced(client.clone(), &key.namespace);
    let listing = store.begin_listing(&key);
    let params = ListParams::default().labels(&format!("{}={}", names::LABEL_CONFIG, key.name));
    let mut reports = Vec::new();
    let listed = quorate_client::list(&replicas, &params, |raw| {
        if let Ok((of, report)) = raw.parse().map(|object| parse_replica(&object))
            && of == key
        {
            reports.push(report);
        }
    });
    call(|| format!("list the ConfigReplicas of {key}"), listed).await?;
    listing.finish(reports);
    Ok(())
}

/// Lists the config's pods, unless the last list is younger than `age`. During
/// the pause after a list, it schedules a run for its end instead, unless `age` is zero.
///
/// # Errors
/// Those of the API server.
pub async fn refresh_pods(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
    age: Duration,
) -> Result<(), ApiError> {
    let key = Key::of(config);
    if store.pods_age(&key).is_some_and(|listed| listed < age) {
        return Ok(());
    }
    if let Some(pause) = store.pods_pause(&key).filter(|_| !age.is_zero()) {
        store.queue.add_after(key, pause);
        return Ok(());
    }
    list_pods(client, store, config).await?;
    Box::pin(jobs::list(client, store, config)).await
}

async fn list_pods(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
) -> Result<(), ApiError> {
    let key = Key::of(config);
    let selector = match (&config.spec.selector, store.protections.get(&key).workload) {
        (Some(selector), _) => labels(selector),
        (None, Some(workload)) => {
            return Box::pin(workload_pods::list(
                client,
                store,
                &key,
                &workload.state.selector,
            ))
            .await;
        }
        (None, None) if shut_out::may_exist(store, config) => {
            return shut_out::list(client, store, config).await;
        }
        (None, None) => return Box::pin(reporting_pods::list(client, store, config)).await,
    };
    let (pods, params) = (
        api(client, &key.namespace),
        ListParams::default().labels(&selector),
    );
    let (began, head) = (Instant::now(), names::head_name(&key.name));
    let (mut living, mut volume_pods) = (Vec::new(), Vec::new());
    let reader = PodReader::new(store, config);
    let listed = quorate_client::list(&pods, &params, |raw| {
        let object = parse(&raw);
        if let Some(pod) = reader.read(&object) {
            let runs = matches!(pod.health.lifetime, Lifetime::Service | Lifetime::Job);
            volume_pods.extend((runs && object.spec.mount(&head)).then(|| VolumePod::of(&object)));
            living.push(pod);
        }
    });
    call(|| format!("list the pods of {key}"), listed).await?;
    store.pods_listed(&key, began, (living, volume_pods));
    Ok(())
}

/// The pod, unless it has ended. A Job's pod that has succeeded stays, since it may have run a
/// candidate.
pub(super) fn living_pod(pod: &PodObject, steps: &[Step], now: Timestamp) -> Option<Pod> {
    read_pod(pod, steps, now).filter(|pod| pod.health.lifetime != Lifetime::Failed)
}

/// Like [`living_pod`], but a pod also stays for a while after it has failed by its own fault.
pub(super) fn read_pod(pod: &PodObject, steps: &[Step], now: Timestamp) -> Option<Pod> {
    let status = pod.status.clone().unwrap_or_default();
    let mut health = health::read((&pod.metadata, &pod.spec, &status), now.as_second());
    health.readers = health::readers::read(&pod.metadata, &pod.spec, &status);
    health.endpoints = super::endpoints::read(&pod.metadata, &pod.spec);
    if !status.is("Ready") {
        health.node = pod.spec.node_name.as_deref().map(Box::from);
    }
    let has_succeeded = health.lifetime == Lifetime::Succeeded;
    let ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
    // Kubelet evicts a pod without deleting it.
    let is_leaving = pod.metadata.deletion_timestamp.is_some() || status.is("DisruptionTarget");
    let has_failed = health.lifetime == Lifetime::Failed;
    (!ended || has_failed || has_succeeded && !steps.is_empty()).then(|| Pod {
        uid: pod.uid().unwrap_or_default(),
        name: pod.name_any(),
        ready: status.is("Ready"),
        terminating: is_leaving || has_succeeded || has_failed,
        placement: Placement::for_steps(steps, pod.labels(), pod.spec.node_name.as_ref()),
        health,
        part: Part::default(),
    })
}

/// The pods of a namespace, with the fields that are read.
pub(super) fn api(client: &Client, namespace: &str) -> Api<PodObject> {
    api_in(client, Some(namespace))
}

/// The same for a namespace or (`None`) all.
pub(super) fn api_in(client: &Client, scope: Option<&str>) -> Api<PodObject> {
    let resource = ApiResource::erase::<k8s_openapi::api::core::v1::Pod>(&());
    match scope {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    }
}

/// Parses a pod. An unreadable one exists all the same, and counts as not ready.
pub(super) fn parse(raw: &Raw<PodObject>) -> PodObject {
    raw.parse().unwrap_or_else(|_| PodObject {
        types: None,
        metadata: raw.identity().clone(),
        spec: PodSpec::default(),
        status: None,
    })
}

/// The selector in the API server's syntax. An invalid expression selects nothing.
fn labels(selector: &LabelSelector) -> String {
    let selector = Selector::try_from(selector.clone());
    selector.map_or_else(
        |_| "quorate.io/none,!quorate.io/none".into(),
        |selector| selector.to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn ended_pods_are_ignored_and_deleted_ones_marked() {
        let pod = |metadata: serde_json::Value, status: serde_json::Value| {
            let object = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {}, "status": status});
            living_pod(
                &serde_json::from_value(object).unwrap(),
                &[],
                Timestamp::UNIX_EPOCH,
            )
        };
        let ready =
            json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        let seen = pod(json!({"name": "a", "uid": "u"}), ready.clone()).unwrap();
        assert!(seen.ready && seen.uid == "u");
        assert!(
            !pod(
                json!({"name": "a", "uid": "u"}),
                json!({"phase": "Pending"})
            )
            .unwrap()
            .ready
        );
        assert_eq!(
            pod(json!({"name": "a", "uid": "u"}), json!({"phase": "Failed"})),
            None
        );
        let deleted = json!({"name": "a", "uid": "u", "deletionTimestamp": "2026-01-01T00:00:00Z"});
        assert!(!seen.terminating && pod(deleted, ready).unwrap().terminating);
    }

    #[test]
    fn label_selectors_have_the_api_servers_syntax() {
        let selector = |value| labels(&serde_json::from_value(value).unwrap());
        assert_eq!(selector(json!({"matchLabels": {"app": "web"}})), "app=web");
        let expression = json!({"matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["a", "b"]}]});
        assert_eq!(selector(expression), "tier notin (a,b)");
        let nonsense = json!({"matchExpressions": [{"key": "tier", "operator": "Like"}]});
        assert_eq!(selector(nonsense), "quorate.io/none,!quorate.io/none");
    }
}
