//! A release from its first verdict to its end.

use serde_json::{from_value, json};

use super::*;
use crate::{decide::delivery::halt, gates::GateError, store::GateState};

const CRASHING: (&str, Doing) = ("new", FailedStarts(2));

/// Two old pods and a canary, 30 s into the bake time.
fn release(code: &str, canary: (&'static str, Doing)) -> Shop {
    let shop = Shop::new(Surge, 2).by_a_tool().release(code);
    shop.with(&[OLD, OLD, canary]).after(-70).step()
}

fn failing_a_gate(code: &str) -> Shop {
    let mut shop = release(code, ("new", Serving(20)));
    let rollout = json!({"gates": [{"name": "site", "http": {"port": 80}}]});
    shop.spec.rollout = from_value(rollout).unwrap();
    let last = Some((shop.inputs().now, Err(GateError::NoPods)));
    let state = GateState {
        failures: 1,
        last,
        is_better: false,
    };
    shop.gates.insert("site".into(), state);
    shop.step()
}

/// The published content, the Deployment's wait, and what the tool sees.
fn state(shop: &Shop) -> (&'static str, i64, &'static str) {
    let (head, inputs) = (&shop.head, shop.inputs());
    let wait = halt::canary_wait(&rollout_of(&shop.spec), head, &inputs);
    let verdict = match halt::failure(head, &inputs) {
        Some(failure) if failure.told_at.is_some() => "failed",
        Some(_) => "waiting",
        None => "none",
    };
    (shop.content(), wait.unwrap(), verdict)
}

fn with(mut shop: Shop, change: impl FnOnce(&mut Shop)) -> Shop {
    change(&mut shop);
    shop.step()
}

#[test]
fn a_failing_release_is_halted_then_told_and_only_content_goes_back() {
    let told = |code| release(code, CRASHING).after(30).step();
    let helm_waits = |shop: &mut Shop| shop.has_waiting_tool = true;
    let recreated = Shop::new(Recreate, 1).by_a_tool().with(&[CRASHING]);
    let in_an_outage = |code| {
        let shop = Shop::new(Surge, 2).by_a_tool().release(code);
        let pods = [("old", Down(20)), ("old", Down(20)), ("new", Down(20))];
        shop.with(&pods).after(30).step().step()
    };
    let mut lone = release("image-a", ("new", Serving(5)));
    lone.workload.versions[0].template.metadata = "checksum".into();
    #[rustfmt::skip]
    let cases = vec![
        ("a sound canary", release("image-b", ("new", Serving(20))), ("new", 90, "none")),
        ("after its bake time", release("image-b", ("new", Serving(61))), ("new", 0, "none")),
        ("a crash", release("image-b", CRASHING), ("new", 300, "waiting")),
        ("a crash after the first minute", release("image-b", ("new", Doing::Crashed(1))), ("new", 300, "waiting")),
        ("crashes for a bake time", told("image-b"), ("new", 300, "failed")),
        ("an image is never taken back", told("image-b").after(900).step(), ("new", 300, "failed")),
        ("a slow start", release("image-b", ("new", Starting(200))).after(200).step(), ("new", 300, "waiting")),
        ("beyond the deadline", release("image-b", ("new", Starting(600))).after(600).step(), ("new", 300, "failed")),
        ("a failed gate", failing_a_gate("image-b"), ("new", 300, "failed")),
        ("content before the tool's answer", told("image-a").after(29).step(), ("new", 300, "failed")),
        ("content after it", told("image-a").after(30).step(), ("old", 0, "failed")),
        ("content while Helm waits", with(told("image-a").after(200), helm_waits), ("new", 300, "failed")),
        ("content that a person aborts", release("image-a", CRASHING).aborted().step().step(), ("old", 0, "failed")),
        ("content without old pods", recreated.step().step(), ("old", 0, "failed")),
        ("content in an outage of all pods", in_an_outage("image-a"), ("old", 0, "failed")),
        ("an image in one", in_an_outage("image-b"), ("new", 0, "none")),
        ("a lone change", lone.with(&[OLD, OLD, CRASHING]).step(), ("old", 0, "none")),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(state(&shop), expected, "{case}");
    }
}

#[test]
fn a_halt_ends_only_for_a_reason() {
    let halted = || release("image-b", CRASHING).after(100).step();
    let (down, replaced) = (("old", Down(40)), ("old", Starting(3)));
    let beside = |pods: &[(&'static str, Doing)]| halted().with(pods).step();
    let (stands, ends) = (("new", 300, "failed"), ("new", 0, "none"));
    #[rustfmt::skip]
    let cases = vec![
        ("the canary is replaced", beside(&[OLD, OLD, ("new", Starting(1))]), stands),
        ("it is ready for a while", beside(&[OLD, OLD, ("new", Serving(40))]), stands),
        ("it has recovered", beside(&[OLD, OLD, ("new", Serving(60))]), ends),
        ("the old pods are replaced", beside(&[replaced, replaced, ("new", Serving(15))]), stands),
        ("they fail, and the canary is well", beside(&[down, down, ("new", Serving(15))]), ends),
        ("they fail, and so does the canary", beside(&[down, down, CRASHING]), stands),
        ("promote --force", with(halted(), |shop| shop.control.force_promote = Some(2)), ends),
        ("retry", with(halted(), |shop| shop.control.retry = Some(2)).with(&[OLD, OLD]).step(), ("new", 90, "none")),
        ("the next template", with(halted().with(&[OLD, OLD]), |shop| shop.workload.template.spec = "next".into()).step(), ("new", 90, "none")),
        ("a ready canary that has failed a gate", failing_a_gate("image-b").with(&[OLD, OLD, NEW]).step(), stands),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(state(&shop), expected, "{case}");
    }
}

#[test]
fn pods_that_fail_a_gate_lose_their_traffic_if_the_old_ones_can_take_it() {
    let evicted =
        |shop: Shop| halt::pod_to_evict(&shop.head, &shop.inputs()).map(|pod| pod.name.clone());
    assert_eq!(evicted(failing_a_gate("image-b")).as_deref(), Some("web-2"));
    assert_eq!(
        evicted(failing_a_gate("image-b").with(&[OLD, NEW, NEW])),
        None
    );
    let crashed = release("image-b", CRASHING).with(&[OLD, OLD, ("new", Serving(5))]);
    assert_eq!(evicted(crashed), None);
}

#[test]
fn a_new_pod_spec_alone_bakes_once_if_the_config_asks_for_it() {
    let revisions = |releases: bool, code: &str| {
        let mut shop = Shop::new(Surge, 2).observed_for(900).release(code);
        shop.spec.workload.as_mut().unwrap().releases = releases;
        let mut shop = shop.step();
        let is_baking = shop.head.rollout_state.baking_since.is_some();
        shop.control.force_promote = Some(shop.head.revision);
        (shop.step().step().head.revision, is_baking)
    };
    assert_eq!(revisions(true, "image-b"), (3, true));
    assert_eq!(revisions(false, "image-b"), (2, false));
    assert_eq!(revisions(true, "image-a"), (2, false));
}

#[test]
fn a_release_is_tried_beside_first_pods_that_have_no_proof_yet() {
    let is_tried = |pod| {
        let mut shop = Shop::new(Surge, 1).observed_for(900).release("image-b");
        shop.spec.workload.as_mut().unwrap().releases = true;
        shop.head.rollout_state.proven.clear();
        shop.pods_have_earlier_code = true;
        let shop = shop.with(&[pod]).step();
        shop.head.rollout_state.baking_since.is_some()
    };
    assert!(is_tried(NEW));
    assert!(!is_tried(("new", Starting(3))));
}

#[test]
fn a_gate_that_failed_with_another_pod_spec_says_nothing() {
    let revision = |code: &str| {
        let mut set = failing_a_gate("image-b");
        set.workload.reference.kind = quorate_crds::WorkloadKind::StatefulSet;
        set.head.rollout_state.health.failed_release = None;
        set.release(code).step().head.revision
    };
    assert_eq!((revision("image-c"), revision("image-b")), (3, 2));
}

#[test]
fn a_canary_waits_unless_it_may_cure_the_old_pods() {
    let old = |doing| ("old", doing);
    #[rustfmt::skip]
    let cases = vec![
        ("one rests", [OLD, old(Resting)], 90),
        ("all rest", [old(Resting); 2], 90),
        ("one starts", [OLD, old(Starting(3))], 90),
        ("one has no node", [OLD, old(Pending)], 90),
        ("all start", [old(Starting(3)); 2], 0),
        ("one does not become ready", [OLD, old(Starting(900))], 0),
        ("one is down", [OLD, old(Down(20))], 0),
        ("one crashes", [OLD, old(FailedStarts(2))], 0),
    ];
    for (case, [first, second], expected) in cases {
        let canary = ("new", Serving(20));
        let shop = release("image-b", canary).with(&[first, second, canary]);
        assert_eq!(state(&shop).1, expected, "{case}");
    }
}
