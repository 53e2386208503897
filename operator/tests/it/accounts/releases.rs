//! What the status says about a deploy that changes the pod spec and the content together.

use jiff::Timestamp;

use serde_json::{Value, json};

use super::story::{ALL, Story, canary};
use crate::support::shop::{CONFIGS, PODS, pass};

/// Makes a pod a member of the Deployment `web`, with this version of its image.
fn set_version(pod: &mut Value, version: &str) {
    pod["metadata"]["labels"]["pod-template-hash"] = json!(version);
    pod["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet",
        "name": format!("web-{version}"), "uid": version, "controller": true}]);
    pod["spec"]["containers"] = json!([{"name": "app", "image": format!("web:{version}")}]);
}

pub async fn deployment() -> Story {
    let story = Story::new(canary()).await;
    for name in ALL {
        (story.shop.api).edit(&format!("{PODS}/{name}"), |pod| set_version(pod, "one"));
    }
    pass(40).await;
    story
}

/// A pod of the next version starts on the published files, and is not ready.
pub async fn start_new_pod(story: &Story) {
    let now = format!("{:.0}", Timestamp::now());
    let conditions = ["Ready", "ContainersReady"]
        .map(|type_| json!({"type": type_, "status": "False", "lastTransitionTime": now}));
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "new", "uid": "new", "namespace": "shop", "labels": {"app": "web"},
            "creationTimestamp": now, "annotations": {"quorate.io/watches-files": "true"}},
        "status": {"phase": "Running", "startTime": now, "conditions": conditions}});
    set_version(&mut pod, "two");
    story.shop.api.put(PODS, pod);
    story.report("new", story.shop.head().revision, "Applied");
    pass(40).await;
}

#[tokio::test(start_paused = true)]
async fn the_status_says_what_a_release_waits_for() {
    let zone = json!({"strategy": "Canary", "steps": [{"zones": ["east"], "bakeTime": "3h"}]});
    let pause = json!({"strategy": "Canary", "steps": [{"pause": {}}, {"pods": 1}]});
    for (rule, expected) in [
        (json!({"pin": {"revision": 1}}), Some("the pin is removed")),
        (json!({"suspend": true}), Some("`spec.suspend` is removed")),
        (super::positive(), Some("it is no longer held")),
        (
            json!({"rollout": pause}),
            Some("the rollout has passed its pause"),
        ),
        (
            json!({"rollout": zone}),
            Some("its steps by label, zone or node are complete"),
        ),
        (json!({}), None),
    ] {
        let story = deployment().await;
        story.set(rule.clone()).await;
        story.size(0).await;
        start_new_pod(&story).await;
        let notes = story.account().notes;
        let note =
            (notes.iter()).find(|note| note.starts_with("the release of web may be waiting"));
        let obstacle = note.and_then(|note| note.split(" until ").nth(1));
        assert_eq!(obstacle, expected, "{rule}: {notes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_that_can_use_no_files_names_the_way_back_of_its_tool() {
    let helm = json!({"meta.helm.sh/release-name": "store"});
    for (annotations, expected) in [
        (helm, "with `helm rollback store -n shop`"),
        (json!({}), "by applying the previous manifests"),
    ] {
        let story = deployment().await;
        (story.shop.api).edit(&format!("{CONFIGS}/web"), |config| {
            config["metadata"]["annotations"] = annotations.clone();
        });
        story.size(0).await;
        start_new_pod(&story).await;
        assert!(!story.account().next.unwrap_or_default().contains(expected));
        // The new pod refuses the candidate, and after the rollback the published files too.
        for _ in 0..2 {
            story.answer(&["new"], "Rejected").await;
        }
        let next = story.account().next.unwrap_or_default();
        assert!(
            next.contains("the release of web") && next.contains(expected),
            "{next}"
        );
        // That command would deploy the bad release again once it has been followed.
        story.shop.api.remove(&format!("{PODS}/new"));
        story.size(20).await;
        pass(6).await;
        assert!(!story.account().next.unwrap_or_default().contains(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn content_that_came_with_a_release_names_the_way_back_of_both() {
    let story = deployment().await;
    story
        .set(json!({"rollout": {"strategy": "Immediate"}}))
        .await;
    story.size(30).await;
    story.follow().await;
    assert_eq!(story.account().way_back, None);
    start_new_pod(&story).await;
    let way_back = story.account().way_back.unwrap();
    assert!(way_back.contains("pod spec and its files"), "{way_back}");
}

#[tokio::test(start_paused = true)]
async fn a_pod_of_the_new_image_is_new_although_it_has_the_earlier_files() {
    let story = deployment().await;
    story.set(json!({"suspend": true})).await;
    story.size(0).await;
    start_new_pod(&story).await;
    let groups = story.account().pods;
    let new = groups
        .iter()
        .filter(|group| group.version == quorate_crds::PodVersion::New);
    let names: Vec<_> = new.flat_map(|group| &group.names).collect();
    assert_eq!(names, ["new"], "{groups:?}");
}

#[tokio::test(start_paused = true)]
async fn a_step_without_pods_names_the_pod_that_does_not_start() {
    let story = Story::new(canary()).await;
    for name in ALL {
        story.shop.api.remove(&format!("{PODS}/{name}"));
    }
    let pod = json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "unplaced", "uid": "unplaced", "namespace": "shop",
            "creationTimestamp": format!("{:.0}", Timestamp::now()),
            "labels": {"quorate.io/inject": "true"}, "annotations": {"quorate.io/config": "web"}},
        "spec": {"initContainers": [{"name": "quorate-sidecar"}], "containers": [{"name": "app"}]},
        "status": {"phase": "Pending"}});
    story.shop.api.put(PODS, pod);
    story.size(7).await;
    pass(40).await;
    let next = story.account().next.unwrap_or_default();
    assert!(
        next.contains("describe pod unplaced -n shop"),
        "{:?}",
        story.account()
    );
}
