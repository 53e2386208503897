//! What the status says while a change is stuck.

use quorate_crds::{DistributedConfig, PodVersion, WorkloadState as State};

use super::story::{OLD, Story, worker};
use crate::{
    decide::{
        sources::Hold,
        tests::verdicts::shop::{
            Doing::{Pending, Serving},
            PUBLISHED,
        },
    },
    observed::{GateError, health::PodHealth},
    status::requests,
};

/// An edit whose first pod was created at once, and stays as `amend` leaves it.
fn with_waiting_pod(amend: fn(&mut PodHealth)) -> Story {
    let story = Story::edit().with(|story| story.shop.amend = amend);
    story.canary(20, ("new", Pending))
}

fn next(story: &Story) -> &str {
    story.account().next.as_deref().unwrap_or_default()
}

#[test]
fn a_late_pod_is_named_with_a_way_out() {
    let on_time = with_waiting_pod(|health| {
        health.created_at = health.created_at.min(PUBLISHED);
        health.start.is_unplaced = false;
    });
    assert_eq!(next(&on_time), "");
    let rest = on_time.told.as_ref().unwrap().recheck_after.unwrap();
    let rest = i64::try_from(rest.as_secs()).unwrap();
    let last_moment = on_time.canary(rest - 1, ("new", Pending));
    assert_eq!(next(&last_moment), "");
    assert_eq!(
        next(&last_moment.canary(1, ("new", Pending))),
        "find out why pod web-3 is not ready with `kubectl describe pod web-3 -n shop`, or roll \
         the change back with `kubectl quorate undo deployment/web -n shop`"
    );
}

#[test]
fn a_bake_time_is_a_wait_that_is_on_time() {
    let long = serde_json::from_value(serde_json::json!({"bakeTime": "1h"})).unwrap();
    let story = Story::edit().with(|story| story.shop.spec.rollout = long);
    let story = story.canary(1800, ("new", Serving(10)));
    assert_eq!((story.account().state, next(&story)), (State::Trying, ""));
}

#[test]
fn a_gate_that_prolongs_a_trial_is_named() {
    let mut story = Story::edit().canary(20, ("new", Serving(10)));
    story.shop = story.shop.asked(Some(true), None);
    let suspect = Err(GateError::Suspect("the errors may be a burst".into()));
    let at = story.shop.inputs().now;
    story.shop.gates.get_mut("site").unwrap().last = Some((at, suspect));
    let late = story.canary(150, ("new", Serving(160)));
    assert!(
        next(&late).contains("quorate gates"),
        "{:?}",
        late.account()
    );
}

#[test]
fn the_node_of_a_late_pod_is_named() {
    let story = with_waiting_pod(|health| {
        health.created_at = health.created_at.min(PUBLISHED);
        health.node = Some("node-b".into());
    });
    let story = story.canary(200, ("new", Pending));
    let expected = "find out why node node-b of pod web-3 does not answer";
    assert!(next(&story).starts_with(expected), "{}", next(&story));
}

#[test]
fn a_late_release_names_its_job_and_a_late_trial_its_workload() {
    for (hold, hook, expected) in [
        (
            Hold::PendingRelease,
            Some("migrate"),
            "`kubectl describe job migrate -n shop`",
        ),
        (
            Hold::PendingRelease,
            None,
            "`kubectl get jobs,pods -n shop`",
        ),
        (
            Hold::Pioneer(Some(worker().into())),
            None,
            "deployment/worker -n shop`",
        ),
    ] {
        let story = Story::at_rest().holding("configmap/web", Some(hold));
        let story = story.with(|story| story.shop.facts.running_hook = hook.map(Into::into));
        let on_time = story.run();
        assert_eq!(next(&on_time), "");
        let late = on_time.then(120, &[OLD; 3]);
        assert!(next(&late).contains(expected), "{}", next(&late));
        assert_eq!(late.account().required_step(), None, "it may still end");
    }
}

#[test]
fn the_count_of_pods_says_if_their_requests_fail() {
    let serving = |do_pass: bool, seconds_later: i64| {
        let mut story = Story::taken_back();
        story.shop = story.shop.asked(None, Some(true)).after(5);
        story.shop = story.shop.asked(None, Some(do_pass));
        let story = story.then(seconds_later, &[OLD; 3]);
        story.account().serving.clone()
    };
    assert!(serving(false, 0).ends_with(", but gate site fails"));
    assert!(!serving(false, 600).contains("fails"));
    assert!(!serving(true, 0).contains("fails"));
}

#[test]
fn the_failing_requests_of_a_candidate_leave_with_it() {
    let mut shop = Story::at_rest().shop.asked(Some(true), None);
    let at = shop.inputs().now;
    let failing = Err(GateError::Failing("9 of 10 requests failed".into()));
    shop.gates.get_mut("site").unwrap().last = Some((at, failing));
    let config = DistributedConfig::new("web", shop.spec.clone());
    assert!(requests::failure(&config, &shop.head, &shop.inputs()).is_some());
    shop.head.rollout_state.highest = shop.head.revision + 1;
    assert_eq!(requests::failure(&config, &shop.head, &shop.inputs()), None);
}

#[test]
fn a_pod_of_the_new_image_is_new_even_if_the_sources_have_changed_again() {
    let story = Story::release("image web:1.8", "helm");
    let old = ("old:earlier", OLD.1);
    let story = story.then(20, &[old, old, old, ("other", Serving(19))]);
    let groups = &story.account().pods;
    let new = groups.iter().find(|group| group.names == ["web-3"]);
    assert_eq!(
        new.map(|new| new.version),
        Some(PodVersion::New),
        "{groups:?}"
    );
}
