//! A Secret that passes an edit without being independent.

use k8s_openapi::ByteString;
use quorate_crds::{WorkloadState as State, names};
use serde_json::{Value, json};

use super::{
    independent::{has, mark, notes, reject},
    releases::{deployment, start_new_pod},
    story::{ALL, MAPS, Story, positive, quorum},
};
use crate::support::shop::{SECRETS, pass};

/// The wall clock stands almost still in virtual time, so each write says in which minute it was.
fn metadata(name: &str, minute: u8) -> Value {
    json!({"name": name, "uid": name, "namespace": "shop",
        "managedFields": [{"manager": "helm", "time": format!("2020-01-01T00:{minute:02}:00Z")}]})
}

pub async fn write(story: &Story, name: &str, text: &str, minute: u8) {
    let map = json!({"metadata": metadata(name, minute), "data": {"app.yaml": text}});
    story.shop.api.put(MAPS, map);
    pass(3).await;
}

pub async fn size(story: &Story, size: i64, minute: u8) {
    let text = format!("pool: {{size: {size}}}");
    write(story, "web-prod", &text, minute).await;
}

async fn set_secret(story: &Story, name: &str, data: Value, minute: u8) {
    let secret = json!({"metadata": metadata(name, minute), "data": data});
    story.shop.api.put(SECRETS, secret);
    pass(3).await;
}

pub async fn rotate(story: &Story, password: &str, minute: u8) {
    let document = ByteString(format!("password: {password}").into());
    set_secret(story, "db", json!({"db.yaml": document}), minute).await;
}

pub async fn immediate(mut more: Value) -> Story {
    more["rollout"] = json!({"strategy": "Immediate"});
    Story::new(more).await
}

#[tokio::test(start_paused = true)]
async fn a_password_passes_a_stuck_edit_unless_both_were_written_together() {
    for kind in ["rule", "syntax", "transition", "rolled back"] {
        for (minute, expected) in [(1, "hunter2"), (2, "hunter3")] {
            let mut rules = positive();
            rules["validation"]["transitions"] =
                json!([{"file": "f.yaml", "rule": "self.pool.size <= oldSelf.pool.size * 2"}]);
            let story = immediate(rules).await;
            match kind {
                "rule" => size(&story, 0, 1).await,
                "syntax" => write(&story, "web-prod", "pool: [", 1).await,
                "transition" => size(&story, 500, 1).await,
                _ => {
                    size(&story, 30, 1).await;
                    reject(&story).await;
                }
            }
            rotate(&story, "hunter3", minute).await;
            story.follow().await;
            has(&story, 20, expected);
            story.shop.shows("Stalled", "True");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_password_stays_with_its_edit_through_a_failed_correction() {
    let mut story = immediate(positive()).await;
    size(&story, 0, 1).await;
    rotate(&story, "hunter3", 1).await;
    size(&story, -1, 5).await;
    story.restart().await;
    has(&story, 20, "hunter2");
    notes(&story, "was written together with the edit");
    size(&story, 30, 9).await;
    has(&story, 30, "hunter3");
}

#[tokio::test(start_paused = true)]
async fn the_trial_of_a_password_ends_if_its_invalid_edit_follows() {
    for (minute, goes_on) in [(1, false), (2, true)] {
        let mut spec = quorum();
        spec["validation"] = positive()["validation"].take();
        let story = Story::new(spec).await;
        rotate(&story, "hunter3", 1).await;
        assert!(story.shop.head().rollout_state.rollout.is_some());
        size(&story, 0, minute).await;
        assert_eq!(story.shop.head().rollout_state.rollout.is_some(), goes_on);
    }
}

#[tokio::test(start_paused = true)]
async fn a_copied_secret_passes_an_invalid_edit_and_an_invalid_secret() {
    let token = |text: &str| json!({"token": ByteString(text.into())});
    let file = json!({"path": "token", "secretKeyRef": {"name": "tls", "key": "token"}});
    for copy in [
        json!({"files": [{"path": "f.yaml"}, file]}),
        json!({"filesFrom": [{"secretRef": {"name": "tls"}}]}),
    ] {
        let story = immediate(positive()).await;
        set_secret(&story, "tls", token("first"), 0).await;
        story.set(copy).await;
        story.follow().await;
        size(&story, 0, 1).await;
        rotate(&story, "[hunter", 2).await;
        set_secret(&story, "tls", token("second"), 3).await;
        has(&story, 20, "hunter2");
        assert_eq!(story.shop.head().bundle.files["token"].bytes, b"second");
        // These two may be a login and its password.
        rotate(&story, "[hunter3", 4).await;
        set_secret(&story, "tls", token("third"), 4).await;
        assert_eq!(story.shop.head().bundle.files["token"].bytes, b"second");
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_independent_password_passes_a_pin_and_is_offered_again() {
    for (is_independent, expected) in [(false, "hunter2"), (true, "hunter4")] {
        let story = immediate(json!({})).await;
        if is_independent {
            mark(&story).await;
        }
        rotate(&story, "hunter3", 1).await;
        reject(&story).await;
        let state = story.shop.head().rollout_state;
        assert_eq!(
            state.health.rejections[0].kind == quorate_crds::RejectedKind::Independent,
            is_independent
        );
        story.pin(story.shop.head().revision).await;
        rotate(&story, "hunter4", 2).await;
        story.follow().await;
        has(&story, 20, expected);
        let stalled = if is_independent { "False" } else { "True" };
        story.shop.shows("Stalled", stalled);
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_and_its_password_arrive_although_each_fails_alone() {
    let story = immediate(json!({})).await;
    rotate(&story, "hunter3", 1).await;
    reject(&story).await;
    size(&story, 30, 2).await;
    has(&story, 30, "hunter3");

    let story = immediate(json!({})).await;
    size(&story, 30, 1).await;
    reject(&story).await;
    rotate(&story, "hunter3", 2).await;
    has(&story, 20, "hunter3");
    reject(&story).await;
    has(&story, 30, "hunter3");
    // If they fail together too, both stay away.
    reject(&story).await;
    pass(600).await;
    has(&story, 20, "hunter2");
    assert_eq!(story.account().state, State::TakenBack);
}

#[tokio::test(start_paused = true)]
async fn the_correction_of_a_password_brings_back_the_edit_that_came_with_it() {
    let story = Story::new(quorum()).await;
    rotate(&story, "hunter3", 1).await;
    size(&story, 30, 1).await;
    story.answer(&ALL, "Rejected").await;
    assert!(story.shop.head().rollout_state.rollout.is_none());
    rotate(&story, "hunter4", 2).await;
    story.answer(&ALL, "Staged").await;
    has(&story, 30, "hunter4");
}

#[tokio::test(start_paused = true)]
async fn an_upgrade_publishes_no_password_that_has_waited() {
    for keeps_inputs in [true, false] {
        let mut story = immediate(positive()).await;
        story.operator.shutdown().await;
        for secret in story.shop.api.under("secrets/") {
            let path = format!("{SECRETS}/{}", secret["metadata"]["name"].as_str().unwrap());
            if secret["type"] == names::INPUTS_TYPE && keeps_inputs {
                story.shop.api.edit(&path, |secret| {
                    let annotations = secret["metadata"]["annotations"].as_object_mut().unwrap();
                    annotations.remove("quorate.io/secrets-pass").unwrap();
                });
            } else if secret["type"] == names::INPUTS_TYPE {
                story.shop.api.remove(&path);
            }
        }
        size(&story, 0, 1).await;
        rotate(&story, "hunter3", 2).await;
        story.restart().await;
        assert_eq!(story.shop.head().revision, 1);
        size(&story, 30, 3).await;
        story.follow().await;
        size(&story, 0, 4).await;
        rotate(&story, "hunter4", 5).await;
        has(&story, 30, "hunter4");
    }
}

#[tokio::test(start_paused = true)]
async fn a_secret_that_is_deployed_with_a_program_is_tried_by_its_new_pods() {
    for is_independent in [false, true] {
        let story = deployment().await;
        if is_independent {
            mark(&story).await;
        }
        rotate(&story, "hunter3", 1).await;
        start_new_pod(&story).await;
        let state = story.shop.head().rollout_state;
        let hash = &state.rollout.as_ref().unwrap().proposal.hash;
        assert_eq!(state.comes_with_release(hash), !is_independent);
    }
}

#[tokio::test(start_paused = true)]
async fn the_old_pods_of_a_deploy_get_its_files_only_for_a_rotation() {
    for (is_independent, minute, are_held) in [(false, 1, true), (true, 1, true), (true, 2, false)]
    {
        let story = deployment().await;
        if is_independent {
            mark(&story).await;
        }
        story.set(json!({"rollout": {"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "3h"}]}})).await;
        rotate(&story, "hunter3", minute).await;
        size(&story, 30, 1).await;
        start_new_pod(&story).await;
        let revision = story
            .shop
            .head()
            .rollout_state
            .rollout
            .unwrap()
            .proposal
            .revision;
        story.report("new", revision, "Applied");
        story
            .shop
            .command(names::PROMOTE, &revision.to_string())
            .await;
        pass(6).await;
        has(&story, 30, "hunter3");
        let state = story.shop.head().rollout_state;
        assert_eq!(state.holds("web-1"), are_held, "{state:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_password_passes_a_null_that_kubectl_has_dropped() {
    let story = immediate(json!({})).await;
    let own = json!({"name": "own", "inline": {"a": 1}});
    let add = |spec: &mut Value| spec["layers"].as_array_mut().unwrap().push(own);
    story.shop.change("web", add).await;
    let applied = json!({"spec": {"layers": [{"name": "own", "inline": {"a": 1, "pool": null}}]}});
    let annotation = quorate_resolve::LAST_APPLIED;
    story.shop.command(annotation, &applied.to_string()).await;
    story
        .shop
        .shows("Ready", "/pool: `kubectl apply` has dropped");
    rotate(&story, "hunter3", 2).await;
    assert!(story.shop.published().contains("hunter3"));
    story.shop.shows("Ready", "has dropped");
}

#[tokio::test(start_paused = true)]
async fn the_hash_confirms_no_password_and_outlasts_its_secret() {
    let story = immediate(json!({})).await;
    let head = story.shop.head();
    let mut guessed = head.bundle.clone();
    assert_eq!(story.shop.status("web")["hash"], guessed.hash());
    guessed.salt = None;
    let status = story.shop.status("web").to_string();
    assert!(!status.contains(&guessed.hash()[7..15]), "{status}");

    let mut secret = story.shop.api.get(&format!("{SECRETS}/db")).unwrap();
    story.shop.api.remove(&format!("{SECRETS}/db"));
    secret["metadata"] = json!({"name": "db", "namespace": "shop", "uid": "another"});
    story.shop.api.put(SECRETS, secret);
    pass(30).await;
    let after = story.shop.head();
    assert_eq!((after.revision, after.hash), (head.revision, head.hash));
}
