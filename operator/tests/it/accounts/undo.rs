//! What stays away from the pods after `undo`, and what a pin or a suspension tells a deploy tool.

use quorate_crds::{WorkloadState as State, names};
use serde_json::json;

use super::{
    independent::{has, notes},
    secrets::{immediate, rotate, size, write},
    story::{Story, quorum},
};

/// Returns the revision that was undone.
async fn undo(story: &Story) -> String {
    story.follow().await;
    let head = story.shop.head();
    let value = format!("{}/{}", head.revision, head.hash);
    story.shop.command(names::UNDO, &value).await;
    story.follow().await;
    head.revision.to_string()
}

#[tokio::test(start_paused = true)]
async fn an_undone_edit_stays_out_until_it_is_corrected_or_retried() {
    for is_corrected in [true, false] {
        let mut story = immediate(json!({})).await;
        size(&story, 400, 1).await;
        let revision = undo(&story).await;
        let head = story.shop.head();
        assert_eq!(head.rollout_state.health.undo, Some(head.revision));
        // Neither a deploy of the same values nor a rotation is a correction.
        size(&story, 400, 2).await;
        rotate(&story, "hunter3", 3).await;
        story.restart().await;
        story.follow().await;
        has(&story, 20, "hunter3");
        story.shop.shows("Stalled", "True RolledBack");
        if is_corrected {
            size(&story, 8, 4).await;
        } else {
            story.shop.command(names::RETRY, &revision).await;
        }
        story.follow().await;
        has(&story, if is_corrected { 8 } else { 400 }, "hunter3");
        assert_eq!(story.account().state, State::Stable);
        let rejections = story.shop.head().rollout_state.health.rejections;
        assert!(
            rejections
                .iter()
                .all(|of| of.undone.iter().flatten().count() == 0)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_edit_of_another_source_does_not_bring_an_undone_edit_back() {
    for (has_secret, is_corrected) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut story = immediate(json!({})).await;
        write(&story, "other", "color: red", 0).await;
        (story.shop)
            .change("web", |spec| {
                let layers = spec["layers"].as_array_mut().unwrap();
                layers.truncate(if has_secret { 3 } else { 2 });
                layers.push(
                    json!({"name": "other", "configMapRef": {"name": "other", "key": "app.yaml"}}),
                );
            })
            .await;
        story.follow().await;
        let before = story.shop.head().hash;
        size(&story, 400, 1).await;
        let revision = undo(&story).await;
        write(&story, "other", "color: blue", 2).await;
        story.restart().await;
        (story.shop)
            .change("web", |spec| spec["layers"][0]["inline"]["more"] = json!(1))
            .await;
        assert_eq!(story.shop.head().hash, before);
        story.shop.shows("Stalled", "True RolledBack");
        notes(&story, "the undone value of /pool/size");
        if is_corrected {
            size(&story, 8, 3).await;
        } else {
            story.shop.command(names::RETRY, &revision).await;
        }
        let file = story.shop.published();
        let size = if is_corrected { "size: 8" } else { "size: 400" };
        assert!(file.contains(size) && file.contains("blue"), "{file}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_edit_of_another_key_does_not_bring_an_undone_value_back() {
    for end in ["corrected", "retried"] {
        let story = immediate(json!({})).await;
        size(&story, 400, 1).await;
        let revision = undo(&story).await;
        write(&story, "web-prod", "pool: {size: 400}\ncolor: blue", 2).await;
        rotate(&story, "hunter3", 3).await;
        story.follow().await;
        has(&story, 20, "hunter3");
        assert!(!story.shop.published().contains("blue"));
        story.shop.shows("Stalled", "True RolledBack");
        notes(&story, "the undone value of /pool/size");
        if end == "corrected" {
            write(&story, "web-prod", "pool: {size: 20}\ncolor: blue", 4).await;
        } else {
            story.shop.command(names::RETRY, &revision).await;
        }
        story.follow().await;
        has(&story, if end == "corrected" { 20 } else { 400 }, "hunter3");
        assert!(story.shop.published().contains("blue"), "{end}");
        assert_eq!(story.account().state, State::Stable, "{end}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_undo_after_a_revert_names_the_change_that_it_takes_back() {
    let rules = json!({"validation": {"rules": [{"rule": "!has(self.color)"}]}});
    let story = immediate(rules).await;
    size(&story, 400, 1).await;
    write(&story, "web-prod", "pool: {size: 400}\ncolor: red", 2).await;
    assert_eq!(story.account().state, State::Held);
    size(&story, 400, 3).await;
    let revision = story.shop.head().revision;
    let announced = story.account().change_of(revision).unwrap().subject();
    undo(&story).await;
    has(&story, 20, "hunter2");
    let told = story.account().change.unwrap().subject();
    assert!(told.contains("size") && !told.contains("color"), "{told}");
    assert_eq!(announced, told);
}

#[tokio::test(start_paused = true)]
async fn an_undone_password_stays_out_while_edits_go_on() {
    let story = immediate(json!({})).await;
    rotate(&story, "hunter3", 1).await;
    undo(&story).await;
    size(&story, 30, 2).await;
    story.follow().await;
    has(&story, 30, "hunter2");
    story.shop.shows("Stalled", "True RolledBack");
    rotate(&story, "hunter4", 3).await;
    has(&story, 30, "hunter4");
}

#[tokio::test(start_paused = true)]
async fn an_undo_needs_no_vote_and_names_its_revision() {
    let story = immediate(json!({})).await;
    size(&story, 400, 1).await;
    story.set(quorum()).await;
    let outdated = format!("1/{}", story.shop.head().hash);
    story.shop.command(names::UNDO, &outdated).await;
    has(&story, 400, "hunter2");
    undo(&story).await;
    has(&story, 20, "hunter2");
}

#[tokio::test(start_paused = true)]
async fn only_a_change_behind_a_pin_or_a_suspension_stalls_a_config() {
    for (hold, reason) in [
        (json!({"pin": {"revision": 1}}), "Pinned"),
        (json!({"suspend": true}), "Suspended"),
    ] {
        let story = immediate(json!({})).await;
        story.set(hold).await;
        story.shop.shows("Ready", &format!("True {reason}"));
        size(&story, 30, 1).await;
        story.shop.shows("Ready", &format!("False {reason}"));
        story.shop.shows("Stalled", &format!("True {reason}"));
        assert_eq!(story.events(reason).len(), 1);
        size(&story, 20, 2).await;
        story.shop.shows("Ready", &format!("True {reason}"));
    }
    let story = Story::new(quorum()).await;
    size(&story, 30, 1).await;
    story.set(json!({"suspend": true})).await;
    story.shop.shows("Ready", "True Suspended");
}
