//! Other configs read the file of `web`.

use quorate_crds::{WorkloadAction, head::Head, names};
use serde_json::{Value, from_value, json};

use super::story::{ALL, Story, positive};
use crate::support::shop::{CONFIGS, HEAD, PODS, SECRETS, pass};

async fn add_user(story: &Story, name: &str, reference: Value, mut spec: Value) {
    spec["layers"] =
        json!([{"name": "shared", "configRef": reference}, {"name": "own", "inline": {"own": 1}}]);
    spec["files"] = json!([{"path": "f.yaml"}, {"path": "pool.yaml", "from": "/pool"}]);
    let metadata = json!({"name": name, "namespace": "shop", "generation": 1});
    let config = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": metadata, "spec": spec});
    story.shop.api.put(CONFIGS, config);
    pass(6).await;
}

fn file(of: &str) -> Value {
    json!({"name": of, "file": "f.yaml"})
}

fn tested(of: &str) -> Value {
    json!({"name": of, "file": "f.yaml", "waitForRollout": true})
}

#[track_caller]
fn has(story: &Story, name: &str, line: &str) {
    let secret = story
        .shop
        .api
        .get(&format!("{SECRETS}/{name}.quorate"))
        .unwrap();
    let mut head = Head::from_secret(&from_value(secret).unwrap()).unwrap();
    let file = String::from_utf8(head.bundle.files.remove("f.yaml").unwrap().bytes).unwrap();
    assert!(
        file.contains(&format!("{line}\n")),
        "{name}: {file}{:#}",
        story.shop.status(name)
    );
}

async fn users(story: &Story) -> String {
    pass(6).await;
    story.account().users.unwrap().message
}

/// The wall clock stands almost still, so no bake time ends by itself.
async fn staging() -> Story {
    let story = Story::new(json!({"revisionHistoryLimit": 1})).await;
    story
        .set(json!({"rollout": {"strategy": "Immediate", "bakeTime": "1m"}}))
        .await;
    add_user(&story, "first", tested("web"), json!({})).await;
    story
}

/// Moves the publication of `web` two minutes back.
async fn bake(story: &Story) {
    let then = format!(
        "{:.6}",
        jiff::Timestamp::now() - jiff::SignedDuration::from_mins(2)
    );
    story.shop.api.edit(HEAD, |head| {
        let annotations = &mut head["metadata"]["annotations"];
        let mut state: Value = annotations[names::ROLLOUT]
            .as_str()
            .unwrap()
            .parse()
            .unwrap();
        if let Some(since) = state.get_mut("bakingSince") {
            *since = json!(then);
        }
        annotations[names::ROLLOUT] = json!(state.to_string());
        annotations[names::DECIDED_AT] = json!(then);
    });
    pass(20).await;
}

#[tokio::test(start_paused = true)]
async fn a_hold_and_a_pin_reach_only_the_users_of_a_file() {
    let doubling = json!([{"file": "f.yaml", "rule": "self.pool.size <= oldSelf.pool.size * 2"}]);
    let story = Story::new(json!({"validation": {"transitions": doubling}})).await;
    add_user(&story, "safe", file("web"), json!({})).await;
    add_user(&story, "raw", json!({"name": "web"}), json!({})).await;
    let warns = || {
        story.shop.status("raw")["warnings"]
            .to_string()
            .contains("held back there")
    };
    story.size(500).await;
    has(&story, "safe", "size: 20");
    has(&story, "raw", "size: 500");
    assert!(warns() && story.shop.condition("safe", "Ready").starts_with("True"));
    story.size(30).await;
    has(&story, "safe", "size: 30");
    assert!(!warns());
    story.pin(1).await;
    has(&story, "safe", "size: 20");
    has(&story, "raw", "size: 30");
    assert!(warns());
    assert_eq!(
        users(&story).await,
        "1 is up to date (safe); 1 lacks `file`, so no rollback reaches it (raw)"
    );
}

#[tokio::test(start_paused = true)]
async fn a_removed_file_leaves_the_users_theirs() {
    let story = Story::new(json!({})).await;
    add_user(&story, "user", file("web"), json!({})).await;
    story.set(json!({"files": [{"path": "new.json"}]})).await;
    has(&story, "user", "size: 20");
    assert!(
        story
            .shop
            .condition("user", "Stalled")
            .contains("offers: new.json")
    );
    assert!(users(&story).await.starts_with("1 has rejected"));
}

#[tokio::test(start_paused = true)]
async fn production_gets_only_what_has_passed_and_keeps_its_own_changes() {
    let mut story = staging().await;
    add_user(&story, "eager", file("web"), json!({})).await;
    story.size(1).await;
    story.size(0).await;
    story.restart().await;
    (story.shop)
        .change("first", |spec| {
            spec["layers"][1]["inline"]["own"] = json!(2);
        })
        .await;
    has(&story, "eager", "size: 0");
    has(&story, "first", "size: 20");
    has(&story, "first", "own: 2");
    assert!(story.shop.condition("first", "Ready").starts_with("True"));
    assert_eq!(
        users(&story).await,
        "1 is waiting (first); 1 is up to date (eager)"
    );
    story.shop.command(names::ABORT, "3").await;
    story.size(30).await;
    story.follow().await;
    assert_eq!(story.shop.status("first")["revision"], 2);
    // The publication must not move back into the time before the restart, which nobody has seen.
    pass(120).await;
    bake(&story).await;
    has(&story, "first", "size: 30");
}

#[tokio::test(start_paused = true)]
async fn two_stages_side_by_side_get_a_warning() {
    for (case, america_reads, at, is_bypassed) in [
        ("side by side", file("web"), "", true),
        ("a chain", tested("europe"), "", false),
        ("each in its own place", file("web"), "/america", false),
        ("other defaults", file("other"), "", false),
    ] {
        let story = Story::new(json!({})).await;
        story.shop.create("other", &json!({"pool": {"size": 7}}));
        let strict = json!({"validation": {"rules": [{"rule": "self.pool.size < 100"}]}});
        add_user(&story, "europe", file("web"), strict).await;
        add_user(&story, "america", america_reads, json!({})).await;
        add_user(&story, "production", tested("europe"), json!({})).await;
        let second = json!({"name": "second", "at": at, "configRef": tested("america")});
        (story.shop)
            .change("production", |spec| spec["layers"][1] = second)
            .await;
        story.size(500).await;
        let (users, warnings) = (
            users(&story).await,
            story.shop.status("production")["warnings"].to_string(),
        );
        let advice = "let america read europe with waitForRollout";
        assert_eq!(warnings.contains(advice), is_bypassed, "{case}: {warnings}");
        if is_bypassed {
            has(&story, "production", "size: 500");
        }
        let has_the_change = users.ends_with("2 are up to date (america, production)");
        assert_eq!(has_the_change, is_bypassed, "{case}: {users}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_trial_passes_for_lack_of_a_verdict() {
    for lack in ["no pods", "kept failure", "lost head"] {
        let story = staging().await;
        (story.shop)
            .change("web", |spec| spec["rollout"]["maxRejected"] = json!("100%"))
            .await;
        story.size(0).await;
        story.follow().await;
        match lack {
            "no pods" => ALL
                .iter()
                .for_each(|pod| story.shop.api.remove(&format!("{PODS}/{pod}"))),
            "kept failure" => story.crash(&ALL).await,
            _ => story.shop.api.remove(HEAD),
        }
        pass(6).await;
        if lack != "lost head" {
            bake(&story).await;
        }
        assert_eq!(story.shop.head().rollout_state.baking_since, None, "{lack}");
        has(&story, "first", "size: 20");
        assert!(
            story.account().actions.contains(&WorkloadAction::Promote),
            "{lack}"
        );
        story
            .shop
            .command(
                names::FORCE_PROMOTE,
                &story.shop.head().revision.to_string(),
            )
            .await;
        has(&story, "first", "size: 0");
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_revision_starts_new_users_and_changes_no_others() {
    let story = Story::new(json!({"rollout": {"strategy": "Immediate", "bakeTime": "1m"}})).await;
    add_user(&story, "new", tested("web"), json!({})).await;
    has(&story, "new", "size: 20");
    assert!(story.shop.condition("new", "Ready").starts_with("True"));
    story.shop.create("old", &json!({"x": 1}));
    pass(3).await;
    (story.shop)
        .change("old", |spec| {
            spec["layers"][0] = json!({"name": "a", "configRef": tested("web")});
        })
        .await;
    has(&story, "old", "x: 1");
    assert_eq!(story.shop.status("old")["account"]["state"], "Waiting");
    bake(&story).await;
    has(&story, "old", "size: 20");
}

#[tokio::test(start_paused = true)]
async fn the_owner_counts_each_wave_and_names_rejections_first() {
    let mut story = Story::new(json!({})).await;
    add_user(&story, "lenient", tested("web"), json!({})).await;
    add_user(&story, "strict", file("web"), positive()).await;
    add_user(&story, "later", tested("strict"), json!({})).await;
    assert!(story.account().notes[0].contains("this config has no trial"));
    story.operator.shutdown().await;
    story.size(0).await;
    story.restart().await;
    assert_eq!(
        users(&story).await,
        "1 has rejected the published files (strict); 1 is waiting (later); 1 is up to date (lenient)"
    );
    assert!(
        !story
            .shop
            .status("web")
            .to_string()
            .contains("must not be empty")
    );
    story.size(7).await;
    has(&story, "later", "size: 7");
    // A user's own mistake is no rejection of what it has.
    (story.shop)
        .change("strict", |spec| {
            spec["layers"][1]["inline"]["pool"] = json!({"size": 0});
        })
        .await;
    story.shop.api.remove(&format!("{CONFIGS}/lenient"));
    assert_eq!(users(&story).await, "2 are up to date (later, strict)");
}

#[tokio::test(start_paused = true)]
async fn a_pin_passes_only_what_has_passed_before() {
    let story = staging().await;
    story.set(json!({"revisionHistoryLimit": 10})).await;
    story.size(30).await;
    story.follow().await;
    bake(&story).await;
    story.size(0).await;
    story.size(40).await;
    story.pin(3).await;
    has(&story, "web", "size: 0");
    has(&story, "first", "size: 30");
    story.pin(1).await;
    has(&story, "first", "size: 20");
}

#[tokio::test(start_paused = true)]
async fn advice_names_the_configmap_behind_a_chain_of_shared_configs() {
    let story = Story::new(json!({})).await;
    add_user(&story, "middle", file("web"), json!({})).await;
    add_user(&story, "last", file("middle"), positive()).await;
    story.size(0).await;
    pass(12).await;
    let next = story.shop.status("last")["account"]["next"].to_string();
    assert!(next.contains("configmap/web-prod"), "{next}");
}
