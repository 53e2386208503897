use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::core::PartialObjectMeta;
use quorate_crds::head::{Bundle, Head};
use quorate_judge::observed::{
    Assessment, GateError, HeadSnapshot, Log, ObservedCandidate, ObservedHead, Pod, PublishedHead,
    SourceContent, SourceSnapshot, Version,
};
use quorate_resolve::Keys;

use super::{sources::CONTENT_BUDGET, *};

fn config(name: &str, resource_version: &str) -> DistributedConfig {
    serde_json::from_value(serde_json::json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": name, "namespace": "n", "uid": "u", "generation": 1, "resourceVersion": resource_version},
        "spec": {"layers": [], "files": []}
    }))
    .unwrap()
}

fn snapshot(resource_version: &str) -> HeadSnapshot {
    let version = Version {
        uid: "h".into(),
        resource_version: resource_version.into(),
    };
    let head = Head::next(None, 1, Bundle::default(), Timestamp::UNIX_EPOCH);
    let observed = ObservedHead::Owned(PublishedHead {
        rules: quorate_resolve::compat::MergeRules::default(),
        version,
        head,
        provenance: [0; 32],
    });
    let candidate = ObservedCandidate::Absent;
    HeadSnapshot {
        config_uid: "u".into(),
        observed,
        candidate,
        log: Log::new(),
        highest: 1,
        view: quorate_crds::Cause::default(),
        archive_failure: None,
        assessment: None,
    }
}

fn head_event(config: &str, resource_version: &str) -> PartialObjectMeta<Secret> {
    serde_json::from_value(serde_json::json!({
        "apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata",
        "metadata": {"name": names::head_name(config), "namespace": "n", "resourceVersion": resource_version}
    }))
    .unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_new_list_of_secrets_ends_all_assessments() {
    let store = with_config().await;
    let assessed = HeadSnapshot {
        assessment: Some((1, Assessment::Good)),
        ..snapshot("1")
    };
    store.cache_head(&key("a"), store.head(&key("a")).0, assessed);
    store.heads_listed(None, &[("n".into(), names::head_name("a"))].into());
    assert_eq!(store.head(&key("a")).1.unwrap().assessment(), None);
}

#[tokio::test(start_paused = true)]
async fn a_write_does_not_hide_the_deletion_of_an_entry() {
    for is_before in [true, false] {
        let (store, mut entry) = (with_config().await, head_event("a", "5"));
        entry.metadata.name = Some(names::revision_name("a", 1));
        store.cache_head(&key("a"), store.head(&key("a")).0, snapshot("1"));
        if is_before {
            store.entry_vanished(&entry);
        }
        store.begin_write(&key("a"));
        if !is_before {
            store.entry_vanished(&entry);
        }
        store.end_write(&key("a"), Some(snapshot("2")));
        assert!(store.head(&key("a")).1.is_none() && is_due(&store).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_standby_forgets_changes_that_the_leader_handled() {
    let store = store();
    for name in ["a", "b", "c"] {
        store.config_applied(config(name, "1"));
    }
    for name in ["a", "b"] {
        let mut handled = config(name, "2");
        handled.status.get_or_insert_default().observed_generation = Some(1);
        store.config_applied(handled);
    }
    tokio::time::sleep(Duration::from_secs(3600)).await;
    for name in ["c", "a", "b"] {
        assert_eq!(store.queue.next().await, key(name));
        assert_eq!(store.take_trigger(&key(name)), Some(Instant::now()));
    }
}

/// The config that the annotation on the StatefulSet `web` stands for.
fn generated_config() -> DistributedConfig {
    let owner = serde_json::json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "uid": "w"});
    serde_json::from_value(serde_json::json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "statefulset-web", "namespace": "n", "uid": "u", "generation": 1, "ownerReferences": [owner]},
        "spec": {"workload": {"kind": "StatefulSet", "name": "web"}}
    }))
    .unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_config_that_changes_its_owner_keeps_its_workload_and_runs_again() {
    let generated = generated_config();
    let [mut orphan, mut applied, mut successor] = [(); 3].map(|()| generated_config());
    orphan.metadata.owner_references = None;
    let last_applied = "kubectl.kubernetes.io/last-applied-configuration";
    applied.metadata.annotations = Some([(last_applied.into(), "{}".into())].into());
    successor.metadata.uid = Some("other".into());
    for (case, before, after, keeps_state, runs_again) in [
        ("unchanged", &generated, &generated, true, false),
        ("adopted", &orphan, &generated, true, true),
        ("orphaned", &generated, &orphan, true, true),
        ("taken over by a user", &generated, &applied, true, true),
        ("created again", &generated, &successor, false, true),
    ] {
        let (store, key) = (store(), Key::of(before));
        store.config_applied(before.clone());
        assert!(is_due(&store).await);
        store.protections.amend(&key, |known| known.is_fresh = true);

        store.config_applied(after.clone());
        let outcome = (store.protections.get(&key).is_fresh, is_due(&store).await);
        assert_eq!(outcome, (keeps_state, runs_again), "{case}");
    }
}

/// A store with one config, whose first run is over.
async fn with_config() -> Store {
    let store = store();
    store.config_applied(config("a", "1"));
    assert!(is_due(&store).await);
    store
}

fn key(name: &str) -> Key {
    Key {
        namespace: "n".into(),
        name: name.into(),
    }
}

fn source(name: &str) -> SourceRef {
    SourceRef {
        kind: SourceKind::ConfigMap,
        namespace: "n".into(),
        name: name.into(),
    }
}

fn store() -> Store {
    let store = Store::default();
    store.queue.open(None);
    store
}

async fn is_due(store: &Store) -> bool {
    match tokio::time::timeout(Duration::from_millis(1), store.queue.next()).await {
        Ok(key) => {
            store.queue.done(&key);
            true
        }
        Err(_) => false,
    }
}

fn content(version: &str, bytes: Vec<u8>) -> SourceContent {
    SourceContent {
        resource_version: Some(version.to_owned()),
        keys: Some(Arc::new(Keys([("k".to_owned(), bytes)].into()))),
        ..SourceContent::default()
    }
}

fn fetched(store: &Store, source: &SourceRef, version: &str) {
    let unfetched = store.fill(
        &BTreeSet::from([source.clone()]),
        &mut SourceSnapshot::default(),
    );
    let epoch = unfetched.contents[0].1;
    store.cache_content(source, epoch, content(version, version.into()));
}

fn is_known(store: &Store, source: &SourceRef) -> bool {
    store
        .fill(
            &BTreeSet::from([source.clone()]),
            &mut SourceSnapshot::default(),
        )
        .contents
        .is_empty()
}

#[tokio::test(start_paused = true)]
async fn a_source_is_refetched_only_for_a_new_version() {
    let (store, map) = (with_config().await, source("map"));
    store.set_references(&key("a"), BTreeSet::from([map.clone()]));
    fetched(&store, &map, "1");
    store.source_changed(&map, Some("1"));
    assert!(!is_due(&store).await && is_known(&store, &map));
    store.source_changed(&map, Some("2"));
    assert!(is_due(&store).await && !is_known(&store, &map));
}

#[tokio::test(start_paused = true)]
async fn a_response_older_than_an_event_is_not_cached() {
    let (store, map) = (with_config().await, source("map"));
    store.set_references(&key("a"), BTreeSet::from([map.clone()]));
    let unfetched = store.fill(
        &BTreeSet::from([map.clone()]),
        &mut SourceSnapshot::default(),
    );
    store.source_changed(&map, Some("2"));
    store.cache_content(&map, unfetched.contents[0].1, content("1", Vec::new()));
    assert!(!is_known(&store, &map));
    assert!(is_due(&store).await);
}

#[tokio::test(start_paused = true)]
async fn unreferenced_sources_are_dropped() {
    let (store, map) = (with_config().await, source("map"));
    store.set_references(&key("a"), BTreeSet::from([map.clone()]));
    fetched(&store, &map, "1");
    store.set_references(&key("a"), BTreeSet::new());
    let inner = store.lock();
    assert!(inner.contents.is_empty() && inner.referrers.is_empty() && inner.content_bytes == 0);
}

#[tokio::test(start_paused = true)]
async fn own_writes_trigger_nothing_but_a_deletion_does() {
    let store = with_config().await;
    store.cache_head(&key("a"), store.head(&key("a")).0, snapshot("4"));
    store.begin_write(&key("a"));
    store.head_changed(&head_event("a", "5"), false);
    store.end_write(&key("a"), Some(snapshot("5")));
    assert!(!is_due(&store).await && store.head(&key("a")).1.is_some());

    store.begin_write(&key("a"));
    store.head_changed(&head_event("a", "6"), false);
    store.head_changed(&head_event("a", "7"), true);
    store.end_write(&key("a"), Some(snapshot("6")));
    assert!(is_due(&store).await && store.head(&key("a")).1.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_head_missing_from_a_list_is_read_again() {
    let store = with_config().await;
    store.cache_head(&key("a"), store.head(&key("a")).0, snapshot("5"));
    store.begin_write(&key("a"));
    store.heads_listed(None, &HashSet::new());
    assert!(is_due(&store).await);
    store.end_write(&key("a"), Some(snapshot("6")));
    assert!(is_due(&store).await && store.head(&key("a")).1.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_candidate_missing_from_a_list_is_read_again() {
    let store = with_config().await;
    let version = Version {
        uid: "c".into(),
        resource_version: "7".into(),
    };
    let with_candidate = HeadSnapshot {
        candidate: ObservedCandidate::Damaged(version),
        ..snapshot("5")
    };
    store.cache_head(&key("a"), store.head(&key("a")).0, with_candidate);
    let place = |name: &str| ("n".to_owned(), name.to_owned());
    store.heads_listed(
        None,
        &HashSet::from([place("a.quorate"), place("a.quorate-next")]),
    );
    assert!(store.head(&key("a")).1.is_some());
    store.heads_listed(None, &HashSet::from([place("a.quorate")]));
    assert!(is_due(&store).await && store.head(&key("a")).1.is_none());
}

#[tokio::test(start_paused = true)]
async fn gate_results_count_for_their_own_step_only() {
    let store = with_config().await;
    let of = |step| StepState {
        of: ("c".into(), step, Timestamp::UNIX_EPOCH),
        ..StepState::default()
    };
    let failed = || Err(GateError::Result("503".into()));
    let due = ["smoke".to_owned()];
    store.keep_step_state(&key("a"), of(0));
    assert_eq!(store.start_gates(&key("a"), &of(0), &due), due);
    assert!(store.start_gates(&key("a"), &of(0), &due).is_empty());
    store.amend_gate((&key("a"), &of(0)), "smoke", |state| {
        state.record(failed(), jiff::Timestamp::now());
    });
    assert_eq!(
        store.step_state(&key("a")).unwrap().gates["smoke"].failures,
        1
    );
    assert_eq!(store.start_gates(&key("a"), &of(0), &due), due);
    store.keep_step_state(&key("a"), of(1));
    store.amend_gate((&key("a"), &of(0)), "smoke", |state| {
        state.record(failed(), jiff::Timestamp::now());
    });
    assert!(store.step_state(&key("a")).unwrap().gates.is_empty());
}

#[tokio::test(start_paused = true)]
async fn only_consecutive_failures_of_a_gate_count() {
    let store = with_config().await;
    let step = StepState {
        of: ("c".into(), 0, Timestamp::UNIX_EPOCH),
        ..StepState::default()
    };
    store.keep_step_state(&key("a"), step.clone());
    let failed = || Err(GateError::Result("503".into()));
    for (result, failures) in [(failed(), 1), (failed(), 2), (Ok(None), 0), (failed(), 1)] {
        store.amend_gate((&key("a"), &step), "smoke", |state| {
            state.record(result, jiff::Timestamp::now());
        });
        let gates = store.step_state(&key("a")).unwrap().gates;
        assert_eq!(gates["smoke"].failures, failures);
    }
}

#[tokio::test(start_paused = true)]
async fn a_recreated_config_inherits_no_cached_head() {
    let store = with_config().await;
    let (epoch, _) = store.head(&key("a"));
    store.config_deleted(&key("a"));
    store.config_applied(config("a", "3"));
    let _ = store.head(&key("a"));
    store.cache_head(&key("a"), epoch, snapshot("2"));
    assert!(store.head(&key("a")).1.is_none());
}

#[tokio::test]
async fn a_status_response_replaces_no_newer_config() {
    let store = with_config().await;
    let known = || store.config(&key("a")).unwrap().resource_version().unwrap();
    store.config_applied(config("a", "10"));
    store.status_written(config("a", "9"));
    assert_eq!(known(), "10");
    store.status_written(config("a", "11"));
    assert_eq!(known(), "11");
}

#[tokio::test]
async fn the_source_cache_stays_within_its_budget() {
    let store = with_config().await;
    let maps: BTreeSet<_> = (0..30).map(|n| source(&n.to_string())).collect();
    store.set_references(&key("a"), maps.clone());
    for (map, epoch) in store.fill(&maps, &mut SourceSnapshot::default()).contents {
        store.cache_content(&map, epoch, content("1", vec![0; CONTENT_BUDGET / 16]));
    }
    let kept = store.lock().content_bytes;
    assert!(
        kept <= CONTENT_BUDGET && kept > CONTENT_BUDGET / 2,
        "{kept}"
    );
    assert!(
        store
            .fill(&maps, &mut SourceSnapshot::default())
            .contents
            .len()
            > 10
    );
}

#[tokio::test]
async fn large_sources_push_out_those_of_their_own_tenant() {
    let store = with_config().await;
    let of_other = |name: &str| SourceRef {
        namespace: "other".into(),
        ..source(name)
    };
    let all = [source("small"), of_other("1"), of_other("2"), of_other("3")];
    store.set_references(&key("a"), all.clone().into());
    let unfetched = |source: &SourceRef| {
        let needed = BTreeSet::from([source.clone()]);
        store.fill(&needed, &mut SourceSnapshot::default()).contents
    };
    for (source, tenths) in all.iter().zip([1, 3, 3, 5]) {
        let fetched = content("1", vec![0; CONTENT_BUDGET / 10 * tenths]);
        store.cache_content(source, unfetched(source)[0].1, fetched);
    }
    let is_cached = all.map(|source| unfetched(&source).is_empty());
    assert_eq!(is_cached, [true, false, true, true]);
}

fn report(pod: &str, lamport: i64) -> ReplicaReport {
    ReplicaReport {
        pod_uid: pod.into(),
        pod: pod.into(),
        running_revision: Some(1),
        state: quorate_crds::ReplicaState::Applied,
        revision: Some(1),
        hash: None,
        proposal: None,
        message: None,
        lamport,
        reads_gzip: true,
        created_at: Timestamp::UNIX_EPOCH,
        reload: quorate_judge::observed::Reload::default(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_that_outlives_its_config_leaves_nothing() {
    for is_deleted in [false, true] {
        let (store, key, map) = (with_config().await, key("a"), source("map"));
        store.replica_reported(&key, report("p", 1));
        if is_deleted {
            store.config_deleted(&key);
        }
        store.set_references(&key, BTreeSet::from([map.clone()]));
        fetched(&store, &map, "1");
        store.cache_head(&key, store.head(&key).0, snapshot("5"));
        let pod = Pod {
            uid: "p".into(),
            name: "p".into(),
            ready: true,
            terminating: false,
            part: quorate_judge::observed::Part::Ordinary,
            placement: quorate_crds::Placement::default(),
            health: quorate_judge::observed::health::PodHealth::default(),
        };
        store.pods_listed(&key, Instant::now(), (vec![pod], Vec::new()));
        store.keep_step_state(&key, StepState::default());
        store.record_emitted(&key, "e");
        store.run_failed(&key, Instant::now());
        let has_content = !store.lock().contents.is_empty();
        let kept = [
            has_content,
            store.is_referenced(&map),
            store.head(&key).1.is_some(),
            !store.pods(&key).is_empty(),
            store.step_state(&key).is_some(),
            store.was_emitted(&key, "e"),
        ];
        assert_eq!(kept, [!is_deleted; 6]);
        store.replica_deleted(&key, "p");
        assert_eq!(store.lock().entries.is_empty(), is_deleted);
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_last_events_are_remembered() {
    let store = with_config().await;
    for event in 0..100 {
        store.record_emitted(&key("a"), &event.to_string());
    }
    let known = (0..100).filter(|event: &usize| store.was_emitted(&key("a"), &event.to_string()));
    assert!(known.eq(100 - REMEMBERED_EVENTS..100));
}

#[tokio::test(start_paused = true)]
async fn a_deleted_config_with_a_register_runs_once_more() {
    for agreement in ["null", r#"{"clusterQuorumRef": {"name": "q"}}"#] {
        let (store, mut config) = (store(), config("a", "1"));
        config.spec.agreement = serde_json::from_str(agreement).unwrap();
        store.config_applied(config);
        store.config_deleted(&key("a"));
        assert_eq!(is_due(&store).await, agreement != "null");
    }
}

/// Whether a run is due once reports are batched.
async fn is_due_soon(store: &Store) -> bool {
    tokio::time::sleep(Duration::from_millis(30)).await;
    is_due(store).await
}

#[tokio::test(start_paused = true)]
async fn a_report_first_seen_in_a_list_triggers_a_run() {
    let store = with_config().await;
    store.begin_listing(&key("a")).finish(vec![report("p", 1)]);
    assert!(is_due_soon(&store).await);
    store.replica_reported(&key("a"), report("p", 1));
    assert!(!is_due_soon(&store).await, "the event has no news");
    store.begin_listing(&key("a")).finish(vec![report("p", 1)]);
    assert!(!is_due_soon(&store).await, "the list has no news");
}

#[tokio::test(start_paused = true)]
async fn an_outdated_report_replaces_no_newer_one() {
    let store = with_config().await;
    let stamp = || store.replicas(&key("a"))["p"].lamport;
    store.begin_listing(&key("a")).finish(vec![report("p", 5)]);
    store.replica_reported(&key("a"), report("p", 4));
    assert_eq!(stamp(), 5, "an event that lags behind a list");
    store.begin_listing(&key("a")).finish(vec![report("p", 4)]);
    assert_eq!(stamp(), 5, "a list that lags behind another one");
    let remade = ReplicaReport {
        created_at: Timestamp::from_second(9).unwrap(),
        ..report("p", 1)
    };
    store.replica_reported(&key("a"), remade);
    assert_eq!(stamp(), 1, "another ConfigReplica");
}

#[tokio::test(start_paused = true)]
async fn a_report_that_a_restore_took_back_is_replaced() {
    let store = with_config().await;
    let stamp = || store.replicas(&key("a"))["p"].lamport;
    store.replica_reported(&key("a"), report("p", 5));
    store.replicas_relisting(None);
    store.replica_reported(&key("a"), report("p", 3));
    assert_eq!(stamp(), 3, "the watch's list began after the report");
    store.replicas_relisting(None);
    store.begin_listing(&key("a")).finish(vec![report("p", 6)]);
    store.replica_reported(&key("a"), report("p", 3));
    assert_eq!(stamp(), 6, "another list has overtaken that of the watch");
}

#[tokio::test(start_paused = true)]
async fn a_report_during_a_list_survives_a_remade_config() {
    let store = with_config().await;
    let first = store.begin_listing(&key("a"));
    store.config_deleted(&key("a"));
    store.config_applied(config("a", "3"));
    let second = store.begin_listing(&key("a"));
    drop(first);
    store.replica_reported(&key("a"), report("p", 1));
    second.finish(Vec::new());
    assert!(store.replicas(&key("a")).contains_key("p"));
}

#[tokio::test(start_paused = true)]
async fn a_foreign_head_missing_from_a_list_is_read_again() {
    let store = with_config().await;
    for observed in [
        ObservedHead::Predecessor,
        ObservedHead::Foreign {
            description: "of another type".into(),
        },
    ] {
        let foreign = HeadSnapshot {
            observed,
            ..snapshot("5")
        };
        store.cache_head(&key("a"), store.head(&key("a")).0, foreign);
        let listed = HashSet::from([("n".to_owned(), names::head_name("a"))]);
        store.heads_listed(None, &listed);
        assert!(store.head(&key("a")).1.is_some());
        store.heads_listed(None, &HashSet::new());
        assert!(is_due(&store).await && store.head(&key("a")).1.is_none());
    }
}
