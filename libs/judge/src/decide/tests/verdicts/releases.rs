//! A release from its first verdict to its end.

use super::*;
use crate::decide::delivery::halt;

const CRASHING: (&str, Doing) = ("new", FailedStarts(2));

/// Two old pods and a canary, 30 s into the bake time.
pub fn release(code: &str, canary: (&'static str, Doing)) -> Shop {
    let shop = Shop::new(Surge, 2).by_a_tool().release(code);
    shop.with(&[OLD, OLD, canary]).after(-70).step()
}

pub fn failing_a_gate(code: &str) -> Shop {
    release(code, ("new", Serving(20)))
        .asked(Some(false), Some(true))
        .step()
}

/// The published content, the Deployment's wait, and what the tool sees.
pub fn state(shop: &Shop) -> (&'static str, i64, &'static str) {
    let (head, inputs) = (&shop.head, shop.inputs());
    let wait = halt::canary_wait(&shop.sides(), head, &inputs);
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
    let told = |code| release(code, CRASHING).after(63).step();
    let helm_waits = |shop: &mut Shop| shop.has_waiting_tool = true;
    let recreated = || Shop::new(Recreate, 1).by_a_tool().with(&[CRASHING]).step();
    let shows_the_failure = |shop: &mut Shop| {
        let failure = shop.head.rollout_state.health.failed_release.as_ref();
        shop.workload.shown = Some(crate::observed::ShownVerdict {
            failed_template: failure.map(|failure| failure.template.clone()),
            ..Default::default()
        });
    };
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
        ("after its bake time", release("image-b", ("new", Serving(61))).after(31), ("new", 0, "none")),
        ("a crash", release("image-b", CRASHING), ("new", 300, "waiting")),
        ("a crash after the first minute", release("image-b", ("new", Doing::Crashed(1))), ("new", 300, "waiting")),
        ("no start since the bake time", release("image-b", CRASHING).after(62).step(), ("new", 300, "waiting")),
        ("a canary that is well by then", release("image-b", CRASHING).after(70).with(&[OLD, OLD, ("new", Serving(30))]).step(), ("new", 300, "waiting")),
        ("crashes for a bake time", told("image-b"), ("new", 300, "failed")),
        ("an image is never rolled back", told("image-b").after(900).step(), ("new", 300, "failed")),
        ("a slow start", release("image-b", ("new", Starting(200))).after(200).step(), ("new", 300, "waiting")),
        ("beyond the deadline", release("image-b", ("new", Starting(600))).after(600).step(), ("new", 300, "failed")),
        ("a failed gate", failing_a_gate("image-b"), ("new", 300, "failed")),
        ("content before the tool's answer", told("image-a").after(29).step(), ("new", 300, "failed")),
        ("content after it", told("image-a").after(30).step(), ("old", 0, "failed")),
        ("content while Helm waits", with(told("image-a").after(200), helm_waits), ("new", 300, "failed")),
        ("content that a person aborts", release("image-a", CRASHING).aborted().step().step(), ("old", 0, "failed")),
        ("content without old pods, until the failure shows", recreated().step(), ("new", 0, "failed")),
        ("once it shows", with(recreated(), shows_the_failure), ("old", 0, "failed")),
        ("if it never does", recreated().after(30).step(), ("old", 0, "failed")),
        ("content in an outage of all pods", in_an_outage("image-a"), ("new", 300, "none")),
        ("an image in one", in_an_outage("image-b"), ("new", 300, "none")),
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
        ("they fail, and the canary is well", beside(&[down, down, ("new", Serving(15))]), stands),
        ("they fail, and so does the canary", beside(&[down, down, CRASHING]), stands),
        ("promote --force", with(halted(), |shop| shop.control.force_promote = Some(2)), ends),
        ("retry", with(halted(), |shop| shop.control.retry = Some(2)).with(&[OLD, OLD]).step(), ("new", 90, "none")),
        ("the next pod spec", with(halted().with(&[OLD, OLD]).release("image-c"), |shop| shop.workload.template.spec = "next".into()).step(), ("new", 90, "none")),
        ("a restart, which only earns a canary", with(halted().with(&[OLD, OLD]), |shop| shop.workload.template.metadata = "restart".into()).step(), ("new", 300, "none")),
        ("a ready canary that has failed a gate", failing_a_gate("image-b").with(&[OLD, OLD, NEW]).step(), stands),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(state(&shop), expected, "{case}");
    }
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
fn each_pod_spec_has_a_trial_of_its_own() {
    let start = |code: &str| {
        let mut shop = release("image-b", ("new", Serving(20)));
        shop.head.rollout_state.health.baked_code = Some("image-b".into());
        let shop = shop.release(code).step().after(5).step();
        (
            shop.head.revision,
            shop.head.rollout_state.baking_since.unwrap().as_second(),
        )
    };
    assert_eq!([start("image-b"), start("image-c")], [(2, 1000), (2, 1030)]);
}

#[test]
fn nothing_waits_beside_old_pods_that_had_failed_before() {
    let old = |doing| ("old", doing);
    #[rustfmt::skip]
    let cases = vec![
        ("one rests", [OLD, old(Resting)], 90),
        ("all rest", [old(Resting); 2], 90),
        ("one starts", [OLD, old(Starting(3))], 90),
        ("one has no node", [OLD, old(Pending)], 90),
        ("all are replaced", [old(Starting(3)); 2], 90),
        ("none has been ready", [old(Starting(31)); 2], 0),
        ("one does not become ready", [OLD, old(Starting(900))], 90),
        ("one was down", [OLD, old(Down(40))], 90),
        ("all have come to wait for a node", [old(Pending); 2], 90),
        ("one has gone down since", [OLD, old(Down(20))], 90),
    ];
    for (case, [first, second], expected) in cases {
        let canary = ("new", Serving(20));
        let shop = release("image-b", canary).with(&[first, second, canary]);
        assert_eq!(state(&shop).1, expected, "{case}");
    }
}

#[test]
fn a_closed_halt_outlasts_an_outage_and_ends_for_a_release_that_works() {
    let down = |seconds| ("old", Down(seconds));
    let is_closed =
        |shop: &Shop| halt::standing(&shop.head, &shop.inputs()).map(|failure| failure.is_closed);
    let outage = |seconds| {
        failing_a_gate("image-b")
            .after(100)
            .with(&[down(seconds); 2])
            .step()
    };
    let tried = |passes, seconds| {
        let shop = outage(10).asked(Some(passes), None).after(seconds);
        shop.with(&[
            down(10 + seconds),
            down(10 + seconds),
            ("new", Serving(seconds)),
        ])
        .step()
    };
    assert!(outage(30).sides().old_failing_for.is_some());
    assert!(
        matches!(outage(30).action(), Action::Block(BlockReason::Kept(kept)) if kept.stay == facts::Stay::Halted)
    );
    let scaled_to_zero = |shop: &mut Shop| shop.workload.state.desired = 0;
    #[rustfmt::skip]
    let cases = vec![
        ("a blip", outage(5), Some(true)),
        ("an outage", outage(10), Some(false)),
        ("after it", outage(30).with(&[OLD, OLD, NEW]).step(), Some(true)),
        ("the new pod fails too", tried(false, 200), Some(false)),
        ("it is well", tried(true, 59), Some(false)),
        ("for a bake time", tried(true, 60), None),
        ("no pod is wanted", with(failing_a_gate("image-b").with(&[]), scaled_to_zero), Some(true)),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(is_closed(&shop), expected, "{case}");
    }
}

#[test]
fn a_trial_that_lost_all_its_pods_begins_again_with_the_next() {
    let bakes = |shop: &Shop| shop.head.rollout_state.baking_since.is_some();
    let idle = with(release("image-b", ("new", Serving(5))).with(&[]), |shop| {
        shop.workload.state.desired = 0;
    });
    assert!(!bakes(&idle));
    assert!(bakes(&with(idle, |shop| shop.workload.state.desired = 2)));
}

#[test]
fn nothing_is_judged_while_protection_is_off() {
    use quorate_resolve::{Problem, ProblemKind, Problems};
    for shop in [
        release("image-a", ("new", Serving(5))),
        release("image-b", CRASHING),
    ] {
        let shop = shop.with(&[]).after(3600);
        let inputs = RolloutInputs {
            workload: None,
            ..shop.inputs()
        };
        let refusal = Problems(vec![Problem::new(ProblemKind::SourceInvalid, "off")]);
        let action = shop.action_for(&Err(refusal), &inputs);
        assert!(
            matches!(action, Action::Block(BlockReason::Invalid(_))),
            "{action:?}"
        );
        // Negative control: without the refusal, the time alone decides.
        let action = shop.action_for(&Err(Problems(Vec::new())), &inputs);
        assert!(
            !matches!(action, Action::Block(BlockReason::Invalid(_))),
            "{action:?}"
        );
    }
}

#[test]
fn a_run_reports_nothing_of_a_later_release() {
    use crate::{
        observed::{Answer, Signal},
        status::Findings,
    };
    let inputs = release("image-a", ("new", Serving(20))).inputs();
    let mut judged = (*inputs.workload.unwrap()).clone();
    let findings = Findings {
        template: Some(judged.template.clone()),
        ..Findings::default()
    };
    assert!(!findings.has_missed_a_release(&judged));

    let mut next = judged.clone();
    next.template.spec = "image-b".into();
    assert!(findings.has_missed_a_release(&next));

    // Helm applies the same template again.
    let (answer, since) = (Answer::Wait, jiff::Timestamp::UNIX_EPOCH);
    judged.state.marks.signal = Some(Signal { answer, since });
    assert!(findings.has_missed_a_release(&judged));
}
