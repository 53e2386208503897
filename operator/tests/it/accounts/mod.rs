//! What the owner of a sidecar's config is told.

mod independent;
mod releases;
mod secrets;
mod sharing;
mod states;
mod story;
mod undo;

use quorate_crds::{WorkloadChange, WorkloadKind, WorkloadState as State, names};
use quorate_operator::Settings;
use serde_json::{Value, json};

use self::story::{ALL, Story, canary, positive, quorum};
use crate::support::shop::{CONFIGS, SECRETS, pass};

const SIZE: &str = "/pool/size in layer prod (configmap/web-prod)";

fn outcomes(story: &Story) -> Vec<String> {
    let describe = |change: &WorkloadChange| {
        let all = change.earlier_outcomes.iter().chain([&change.outcome]);
        all.map(ToString::to_string).collect::<Vec<_>>().join(", ")
    };
    story.account().changes().iter().map(describe).collect()
}

fn subject(story: &Story) -> String {
    let change = story.account().change.unwrap();
    format!("{} by {}", change.what(), change.by.unwrap_or_default())
}

/// Leaves the status as an operator without accounts has written it.
async fn upgrade(story: &mut Story) {
    story.operator.shutdown().await;
    (story.shop.api).edit(&format!("{CONFIGS}/web"), |config| {
        config["status"]["account"] = Value::Null;
    });
    story.restart().await;
}

#[tokio::test(start_paused = true)]
async fn a_change_names_its_layer_and_its_tool() {
    let mut story = Story::new(positive()).await;
    story.rotate("hunter3").await;
    assert_eq!(
        subject(&story),
        "layer login (secret/db) by external-secrets"
    );
    story.operator.shutdown().await;
    story.size(0).await;
    story.restart().await;
    assert_eq!(subject(&story), format!("{SIZE} by Argo CD"));
    // The pods lack both now.
    story.rotate("hunter4").await;
    story.size(-1).await;
    assert_eq!(
        subject(&story),
        format!("{SIZE}, layer login (secret/db) by Argo CD")
    );
    story.size(7).await;
    (story.shop)
        .change("web", |spec| {
            spec["layers"][0]["inline"]["pool"]["idle"] = json!(2);
        })
        .await;
    assert!(subject(&story).starts_with("/pool/idle in layer base (dcfg/web) by"));
}

#[tokio::test(start_paused = true)]
async fn a_rejected_change_stays_readable_and_keeps_its_outcome() {
    let mut story = Story::new(quorum()).await;
    let has =
        |story: &Story, name: &str| story.shop.api.get(&format!("{SECRETS}/{name}")).is_some();
    story.size(0).await;
    story.answer(&ALL, "Rejected").await;
    story.restart().await;
    assert!(has(&story, "web.quorate-next") && !has(&story, "web.quorate-r2"));
    let [event] = &story.events("RolledBack")[..] else {
        panic!("not one event")
    };
    assert!(event.contains(SIZE), "{event}");
    story.shop.shows("Ready", event);

    story.shop.command(names::RETRY, "2").await;
    assert_eq!(outcomes(&story), ["rolled back, being tried"]);
    story.answer(&ALL, "Rejected").await;
    story.size(20).await;
    assert!(!has(&story, "web.quorate-next"));
    story.size(30).await;
    story.answer(&ALL, "Staged").await;
    story.follow().await;
    assert_eq!(
        outcomes(&story),
        ["passed", "reverted the failed change", "rolled back"]
    );
    assert!(
        story.account().history[2]
            .cause
            .as_ref()
            .unwrap()
            .contains("rejected it")
    );
}

#[tokio::test(start_paused = true)]
async fn an_undone_change_does_not_keep_the_cause_of_an_earlier_hold() {
    let story = Story::new(positive()).await;
    story.size(0).await;
    story.set(json!({"validation": null})).await;
    story.follow().await;
    story.pin(1).await;
    assert_eq!(outcomes(&story), ["held, rolled back"]);
    assert!(
        story
            .account()
            .change
            .unwrap()
            .cause
            .unwrap()
            .contains("pinned")
    );
}

#[tokio::test(start_paused = true)]
async fn a_waiting_change_erases_no_failure() {
    let mut spec = canary();
    spec["rollout"]["onChange"] = json!("Finish");
    let story = Story::new(spec).await;
    story.size(0).await;
    story.size(30).await;
    assert_eq!(outcomes(&story), ["waiting", "being tried"]);
    story.answer(&ALL, "Rejected").await;
    assert_eq!(outcomes(&story), ["being tried", "rolled back"]);
}

#[tokio::test(start_paused = true)]
async fn a_rotation_does_not_get_the_blame_for_the_edit_before_it() {
    let baking = json!({"rollout": {"strategy": "Immediate", "bakeTime": "3h", "gates": [{"name": "ready", "podsReady": {}}]}});
    for (spec, crashing, is_named) in [
        (story::keeping(), &ALL[..], true),
        (baking, &[], true),
        (json!({}), &[], false),
    ] {
        let story = Story::new(spec).await;
        story.size(0).await;
        story.follow().await;
        story.crash(crashing).await;
        story.rotate("hunter3").await;
        let subject = subject(&story);
        assert!(subject.contains("secret/db"), "{subject}");
        assert_eq!(subject.contains(SIZE), is_named, "{subject}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_does_not_end_before_a_new_pod_is_ready() {
    let story = Story::new(story::keeping()).await;
    story.size(0).await;
    story.follow().await;
    story.crash(&ALL).await;
    story.replace_pods(false).await;
    let account = story.account();
    assert_eq!(account.state, State::Failing);
    let cause = account.cause.unwrap();
    assert!(cause.contains("no pod has become ready"), "{cause}");
    story.replace_pods(true).await;
    assert_eq!(story.account().state, State::Stable);
}

#[tokio::test(start_paused = true)]
async fn a_pod_without_the_label_takes_no_change_back() {
    for (labels, has_label) in [
        (json!({"app": "web"}), false),
        (json!({"app": "web", "quorate.io/inject": "true"}), true),
    ] {
        let story = Story::new(canary()).await;
        story.start_on_it().await;
        story.size(30).await;
        story.shop.command(names::PROMOTE, "2").await;
        story.follow().await;
        story.replace_by_failing_pod(labels).await;
        let ready = story.shop.condition("web", "Ready");
        assert_eq!(story.shop.head().restored.is_some(), has_label, "{ready}");
        assert_eq!(ready.contains("add the label"), !has_label, "{ready}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_ten_changes_and_five_failures_are_kept() {
    let story = Story::new(positive()).await;
    for size in -9..13 {
        story.size(size).await;
        story.follow().await;
    }
    assert_eq!(
        outcomes(&story),
        [&["not tried"; 10][..], &["held"; 5]].concat()
    );
}

#[tokio::test(start_paused = true)]
async fn a_pin_tells_a_later_change_from_the_one_that_it_has_undone() {
    let mut story = Story::new(positive()).await;
    let holds = |story: &Story| story.account().has_change_behind_pin();
    story.size(30).await;
    story.size(40).await;
    story.pin(2).await;
    assert!(!holds(&story) && story.events("Pinned").is_empty());
    // The undone content again, an older one, an invalid one, the pinned one, and a new one.
    for (size, expected) in [(40, false), (20, true), (0, true), (30, false), (50, true)] {
        story.size(size).await;
        assert_eq!(holds(&story), expected, "{size}");
        story.restart().await;
        assert_eq!(holds(&story), expected, "{size} after a restart");
        upgrade(&mut story).await;
        assert_eq!(holds(&story), expected, "{size} after an upgrade");
        let (ready, stalled) = if expected {
            ("False", "True")
        } else {
            ("True", "False")
        };
        story.shop.shows("Ready", &format!("{ready} Pinned"));
        story.shop.shows("Stalled", &format!("{stalled} Pinned"));
    }
    assert!(story.events("Pinned")[0].contains("unpin web -n shop"));
    story.pin(1).await;
    assert!(!holds(&story), "this pin is newer than the change");
}

#[tokio::test(start_paused = true)]
async fn an_upgrade_compares_nothing_for_a_config_at_rest() {
    let mut story = Story::new(json!({})).await;
    story.size(30).await;
    story.follow().await;
    let reads = |story: &Story| story.shop.api.calls("get web.quorate-r");
    let before = reads(&story);
    story.restart().await;
    let of_any_start = reads(&story) - before;
    upgrade(&mut story).await;
    assert_eq!(reads(&story), before + 2 * of_any_start);
    assert_eq!(
        (story.account().state, story.account().change),
        (State::Stable, None)
    );
}

#[tokio::test(start_paused = true)]
async fn a_held_correction_does_not_hide_failing_pods() {
    let story = Story::new(positive()).await;
    story.set(story::keeping()).await;
    story.size(1).await;
    story.follow().await;
    story.crash(&ALL).await;
    story.size(0).await;
    assert_eq!(story.account().state, State::Failing);
    story.shop.shows("Ready", "the pool must not be empty");
    story.shop.shows("Ready", "kubectl quorate undo web");
}

#[tokio::test(start_paused = true)]
async fn a_protected_workload_repeats_what_its_configs_say() {
    let mut story = Story::new(positive()).await;
    let annotations = json!({names::STAMP: "0", names::LABEL_CONFIG: "web, other"});
    let deployment = json!({
        "metadata": {"name": "app", "uid": "app", "namespace": "shop", "generation": 1, "annotations": {names::PROTECT: "true"}},
        "spec": {"selector": {"matchLabels": {"app": "app"}},
                 "template": {"metadata": {"annotations": annotations}, "spec": {"containers": [{}]}}},
        "status": {"observedGeneration": 1, "updatedReplicas": 1, "availableReplicas": 1},
    });
    story
        .shop
        .api
        .put("/apis/apps/v1/namespaces/shop/deployments", deployment);
    let mut settings = Settings::from(vec!["shop".to_owned()]);
    (settings.workload_kinds, settings.protect_workloads) = (vec![WorkloadKind::Deployment], true);
    story.operator.shutdown().await;
    story.operator = story.shop.operator_with(settings).await;
    pass(100).await;
    let told =
        |index: usize| story.shop.status("deployment-app")["account"]["configs"][index].to_string();
    assert!(told(0).contains("up to date"), "{}", told(0));
    assert!(told(1).contains("does not exist"), "{}", told(1));
    story.size(0).await;
    assert!(
        told(0).contains(SIZE) && told(0).contains("correct the change"),
        "{}",
        told(0)
    );
}

#[tokio::test(start_paused = true)]
async fn a_trial_that_a_person_has_skipped_has_not_passed() {
    let story = Story::new(canary()).await;
    story.size(30).await;
    story.try_it().await;
    story.shop.command(names::PROMOTE, "2").await;
    story.follow().await;
    let change = story.account().change.unwrap();
    assert_eq!(change.outcome, quorate_crds::ChangeOutcome::Promoted);
    let status = story.shop.status("web").to_string();
    assert!(!status.contains("passed"), "{status}");
}
