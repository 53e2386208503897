//! The account of each state of a config. The plugin's tests print the files that these write with
//! `QUORATE_UPDATE=1`.

use std::{env, fs, path::Path};

use jiff::Timestamp;
use quorate_crds::{
    WorkloadAction::{self, Allow, Promote, Retry, Undo, Unpin},
    WorkloadState::{self, Failing, Held, Stable, TakenBack, Trying, Waiting},
    names,
};
use serde_json::{Value, json};

use super::story::{ALL, MAPS, Story, canary, keeping, positive, quorum};
use crate::support::shop::pass;

fn without_chance(value: &mut Value) {
    match value {
        Value::String(text) if text.parse::<Timestamp>().is_ok() => {
            *text = "2026-01-01T00:00:00Z".into();
        }
        Value::Array(items) => items.iter_mut().for_each(without_chance),
        Value::Object(members) => {
            let varying = ["observedSources", "refusedSources", "changedBy"];
            members.retain(|key, _| !varying.contains(&key.as_str()));
            // The digest of an edit follows that of the inputs, and has a random salt.
            if let Some(Value::String(digests)) = members.get_mut("template") {
                digests.truncate(16);
            }
            members.entry("uid").and_modify(|uid| *uid = json!(""));
            members.values_mut().for_each(without_chance);
        }
        _ => {}
    }
}

#[track_caller]
fn is_in_file(story: &Story, name: &str, state: WorkloadState, actions: &[WorkloadAction]) {
    let (config, account) = (story.config(), story.account());
    assert_eq!(
        (account.state, &*account.actions),
        (state, actions),
        "{name}: {account:#?}"
    );
    assert!(account.next.is_some() || !state.needs_person(), "{name}");
    let mut shown = json!({"annotations": config.metadata.annotations, "status": config.status});
    without_chance(&mut shown);
    let text = serde_json::to_string_pretty(&shown).unwrap() + "\n";
    assert!(!text.contains("hunter"), "{text}");
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../cli/tests/states/configs");
    let path = folder.join(format!("{name}.json"));
    if env::var_os("QUORATE_UPDATE").is_some() {
        fs::write(&path, &text).unwrap();
    }
    assert_eq!(fs::read_to_string(path).unwrap(), text, "{name}");
}

#[tokio::test(start_paused = true)]
async fn a_change_arrives_is_undone_and_is_followed_by_another() {
    let story = Story::new(json!({})).await;
    is_in_file(&story, "unchanged", Stable, &[]);
    story.size(0).await;
    story.answer(&ALL[..1], "Applied").await;
    is_in_file(&story, "reaching-the-pods", Waiting, &[Undo]);
    story.follow().await;
    is_in_file(&story, "stable", Stable, &[Undo]);
    story.pin(1).await;
    is_in_file(&story, "undone", TakenBack, &[Unpin]);
    story.rotate("hunter3").await;
    is_in_file(&story, "behind-a-pin", Held, &[Unpin]);
}

#[tokio::test(start_paused = true)]
async fn a_change_reaches_no_pod() {
    let story = Story::new(positive()).await;
    story.size(0).await;
    is_in_file(&story, "invalid", Held, &[]);
    story.write("pool: [").await;
    is_in_file(&story, "malformed", Held, &[]);
    story.shop.api.remove(&format!("{MAPS}/web-prod"));
    pass(16).await;
    is_in_file(&story, "source-missing", Held, &[]);
    story.size(20).await;
    is_in_file(&story, "changed-back", Stable, &[]);

    let rule = json!({"file": "f.yaml", "rule": "self.pool.size >= oldSelf.pool.size", "message": "the pool must not shrink"});
    let story = Story::new(json!({"validation": {"transitions": [rule]}})).await;
    story.size(0).await;
    is_in_file(&story, "held", Held, &[Allow]);

    let story = Story::new(json!({})).await;
    story.set(json!({"suspend": true})).await;
    story.size(0).await;
    is_in_file(&story, "suspended", Held, &[]);
}

#[tokio::test(start_paused = true)]
async fn a_change_is_voted_down() {
    let mut spec = quorum();
    spec["rollout"]["progressDeadline"] = json!("3h");
    let story = Story::new(spec).await;
    story.size(0).await;
    story.answer(&ALL[..1], "Staged").await;
    is_in_file(&story, "voting", Trying, &[Promote, Undo]);
    story.answer(&ALL[1..], "Rejected").await;
    story.answer(&ALL[..1], "Applied").await;
    is_in_file(&story, "voted-down", TakenBack, &[Retry]);
}

#[tokio::test(start_paused = true)]
async fn a_canary_is_paused() {
    let mut spec = canary();
    spec["rollout"]["steps"][0]["selector"] = json!({"matchLabels": {"canary": "yes"}});
    let story = Story::new(spec).await;
    story
        .shop
        .api
        .edit(&format!("{}/web-1", crate::support::shop::PODS), |pod| {
            pod["metadata"]["labels"]["canary"] = json!("yes");
        });
    story.size(0).await;
    story.try_it().await;
    is_in_file(&story, "canary-step", Trying, &[Promote, Undo]);
    story.shop.command(names::PAUSED, "true").await;
    is_in_file(&story, "paused", Waiting, &[Promote, Undo]);
}

#[tokio::test(start_paused = true)]
async fn a_pod_crashes_within_the_bake_time() {
    let gates = json!([{"name": "ready", "podsReady": {}}]);
    let story =
        Story::new(json!({"rollout": {"strategy": "Immediate", "bakeTime": "3h", "gates": gates}}))
            .await;
    story.size(0).await;
    story.follow().await;
    is_in_file(&story, "baking", Trying, &[Promote, Undo]);
    story.crash(&ALL[..1]).await;
    story.follow().await;
    is_in_file(&story, "taken-back", TakenBack, &[Retry]);
}

#[tokio::test(start_paused = true)]
async fn a_change_that_is_kept_breaks_all_pods() {
    let story = Story::new(keeping()).await;
    story.size(0).await;
    story.follow().await;
    story.crash(&ALL).await;
    is_in_file(&story, "failing", Failing, &[Undo]);
}
