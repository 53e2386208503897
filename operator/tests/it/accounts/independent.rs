//! A password that passes other changes.

use k8s_openapi::ByteString;
use quorate_crds::{WorkloadState as State, names};
use quorate_testing::api_server::Fault;
use serde_json::{Value, json};

use super::{
    SIZE, outcomes,
    story::{ALL, MAPS, Story, positive, quorum},
};
use crate::support::shop::{SECRETS, pass};

/// The field comes after the first revision, as for most who adopt it.
async fn independent(more: Value) -> Story {
    let story = Story::new(more).await;
    mark(&story).await;
    assert_eq!(story.shop.head().revision, 1);
    story
}

pub async fn mark(story: &Story) {
    (story.shop)
        .change("web", |spec| spec["layers"][2]["independent"] = json!(true))
        .await;
}

#[track_caller]
pub fn has(story: &Story, size: i64, password: &str) {
    let file = story.shop.published() + "\n";
    let lines = [format!("size: {size}\n"), format!("password: {password}\n")];
    assert!(
        lines.iter().all(|line| file.contains(line)),
        "{file}{:#?}",
        story.account()
    );
    assert!(!story.shop.status("web").to_string().contains("hunter"));
}

#[track_caller]
pub fn notes(story: &Story, part: &str) {
    let account = story.account();
    assert!(
        account.notes.iter().any(|note| note.contains(part)),
        "{account:#?}"
    );
}

pub async fn reject(story: &Story) {
    let running = story.shop.head().last_good.unwrap();
    for pod in ALL {
        story.report(pod, running, "Rejected");
    }
    pass(6).await;
    story.follow().await;
}

async fn rotate(story: &Story, password: &str) {
    story.rotate(password).await;
    story.follow().await;
}

fn stored(story: &Story) -> usize {
    let all = story.shop.api.under("secrets/");
    all.iter()
        .filter(|secret| secret["type"] == names::INPUTS_TYPE)
        .count()
}

#[tokio::test(start_paused = true)]
async fn a_password_passes_each_kind_of_held_edit() {
    for kind in ["rule", "syntax", "transition", "missing source", "spec"] {
        let mut rules = positive();
        rules["validation"]["transitions"] =
            json!([{"file": "f.yaml", "rule": "self.pool.size <= oldSelf.pool.size * 2"}]);
        let story = independent(rules).await;
        match kind {
            "rule" => story.size(0).await,
            "syntax" => story.write("pool: [").await,
            "transition" => story.size(500).await,
            "missing source" => story.shop.api.remove(&format!("{MAPS}/web-prod")),
            _ => {
                story
                    .set(json!({"files": [{"path": "f.yaml", "template": "{{ typo }}"}]}))
                    .await;
            }
        }
        pass(16).await;
        let before = story.account();
        rotate(&story, "hunter3").await;
        has(&story, 20, "hunter3");
        story.shop.shows("Ready", "False");
        assert_eq!(
            (story.account().state, story.account().change),
            (State::Held, before.change),
            "{kind}"
        );
        assert!(
            !story.shop.status("web")["waitingSources"]
                .to_string()
                .contains("Secret")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_rejected_edit_stays_back_through_rotations_until_it_is_retried() {
    let mut story = independent(json!({"revisionHistoryLimit": 2})).await;
    story.size(0).await;
    reject(&story).await;
    // Another text for the same values is the same edit.
    story.write("pool:\n  size: 0").await;
    for round in 3..14 {
        story.rotate("hunter-bad").await;
        if story.shop.published().contains("bad") {
            reject(&story).await;
        }
        notes(
            &story,
            "the new value of secret/db (db.yaml) was rolled back",
        );
        story.restart().await;
        rotate(&story, &format!("hunter{round}")).await;
        has(&story, 20, &format!("hunter{round}"));
    }
    story.shop.shows(
        "Ready",
        &format!("False RolledBack: the change of {SIZE} was rolled back (revision 2)"),
    );
    assert_eq!(
        story.shop.status("web")["waitingSources"],
        json!(["ConfigMap shop/web-prod"])
    );
    assert_eq!(stored(&story), 2);
    story.shop.command(names::RETRY, "2").await;
    has(&story, 0, "hunter13");
}

#[tokio::test(start_paused = true)]
async fn a_password_gets_its_own_vote_and_hides_no_rollback() {
    let story = independent(quorum()).await;
    story.size(0).await;
    story.rotate("hunter3").await;
    story.answer(&ALL, "Rejected").await;
    has(&story, 20, "hunter2");
    story.shop.shows("Stalled", "True RolledBack");
    notes(&story, "is being rolled out by itself");
    story.answer(&ALL, "Staged").await;
    story.follow().await;
    has(&story, 20, "hunter3");
    assert!(story.shop.head().rollout_state.rollout.is_none());
    assert_eq!(outcomes(&story)[0], "rolled back");
    story.size(20).await;
    assert_eq!(story.account().state, State::Stable);
    assert!(story.shop.head().rollout_state.health.rejections.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_bad_password_holds_neither_a_certificate_nor_an_edit() {
    let rules = json!({"validation": {"rules": [{"rule": "size(self.password) > 5"}]}});
    let story = independent(rules).await;
    let renew = async |text: &str| {
        let data = json!({"token": ByteString(text.into())});
        story.shop.api.put(
            SECRETS,
            json!({"metadata": {"name": "tls", "namespace": "shop"}, "data": data}),
        );
        pass(3).await;
    };
    renew("first").await;
    story
        .set(json!({"filesFrom": [{"secretRef": {"name": "tls"}, "independent": true}]}))
        .await;
    story.rotate("short").await;
    renew("second").await;
    story.size(30).await;
    has(&story, 30, "hunter2");
    assert_eq!(story.shop.head().bundle.files["token"].bytes, b"second");
    story.shop.shows("Ready", "False ValidationFailed");
    assert_eq!(
        story.shop.status("web")["waitingSources"],
        json!(["Secret shop/db"])
    );
}

#[tokio::test(start_paused = true)]
async fn a_pin_takes_back_the_edit_and_keeps_the_password() {
    let story = independent(json!({})).await;
    story.size(0).await;
    rotate(&story, "hunter3").await;
    // No vote delays a value that all pods have just had.
    story.set(quorum()).await;
    story.pin(1).await;
    has(&story, 20, "hunter3");
    story
        .set(json!({"rollout": {"strategy": "Immediate"}}))
        .await;
    story.rotate("hunter-bad").await;
    reject(&story).await;
    has(&story, 20, "hunter3");
    story.shop.shows("Ready", "False RolledBack");
    rotate(&story, "hunter4").await;
    has(&story, 20, "hunter4");
    story.shop.shows("Ready", "True Pinned");
    assert!(!story.account().has_change_behind_pin());
    story.size(1).await;
    assert!(story.account().has_change_behind_pin());
    story.set(json!({"suspend": true})).await;
    story.rotate("hunter5").await;
    has(&story, 20, "hunter4");
    story.set(json!({"pin": null, "suspend": false})).await;
    has(&story, 1, "hunter5");
}

#[tokio::test(start_paused = true)]
async fn an_undone_password_stays_back_until_it_is_rewritten_or_unpinned() {
    let mut story = independent(json!({})).await;
    story.pin(1).await;
    rotate(&story, "hunter3").await;
    has(&story, 20, "hunter3");
    story.pin(story.shop.head().revision - 1).await;
    story.restart().await;
    has(&story, 20, "hunter2");
    notes(&story, "was undone, and stays back");
    rotate(&story, "hunter4").await;
    has(&story, 20, "hunter4");
    story.pin(1).await;
    has(&story, 20, "hunter2");
    story.set(json!({"pin": null})).await;
    has(&story, 20, "hunter4");
}

#[tokio::test(start_paused = true)]
async fn refused_inputs_cost_no_change_and_free_no_edit() {
    let story = independent(json!({})).await;
    story.size(0).await;
    reject(&story).await;
    (story.shop.api).inject_faults(|call| {
        (call.body["type"] == names::INPUTS_TYPE).then_some(Fault::Status(403))
    });
    story.rotate("hunter3").await;
    has(&story, 20, "hunter2");
    notes(&story, "the inputs cannot be stored");
    story.size(30).await;
    has(&story, 30, "hunter3");
    notes(&story, "the inputs cannot be stored");
}

#[tokio::test(start_paused = true)]
async fn a_second_undo_leaves_the_password_on_trial() {
    let story = independent(json!({"rollout": {"strategy": "Immediate", "bakeTime": "1m"}})).await;
    let offers_undo = || {
        story
            .account()
            .actions
            .contains(&quorate_crds::WorkloadAction::Undo)
    };
    story.size(1).await;
    rotate(&story, "hunter3").await;
    assert!(offers_undo());
    story.shop.command(names::ABORT, "3").await;
    story.follow().await;
    has(&story, 20, "hunter3");
    assert!(!offers_undo());
}
