//! A Secret that is written while a release is halted.

use quorate_crds::RestartState;

use super::{
    plans::{plan, plan_after},
    releases::release,
    *,
};

const LACKING: (&str, Doing) = ("old:copies", Serving(900));
const CANARY: (&str, Doing) = ("next", FailedStarts(2));

fn rotated() -> Shop {
    release("image-b", ("new", FailedStarts(2)))
        .after(100)
        .rotated()
}

fn halted_again(old: &[(&'static str, Doing)]) -> Shop {
    let shop = rotated()
        .stamped()
        .after(30)
        .with(&[LACKING, LACKING, CANARY])
        .step();
    shop.with(&[old, &[CANARY]].concat())
}

#[test]
fn only_the_proven_version_of_a_stalled_release_gets_the_secret() {
    let gets_it = |shop: Shop, content, code| {
        delivery::rotation::for_version(&shop.head, &bundle(content).hash(), code).is_some()
    };
    assert!(gets_it(rotated(), "old", "image-a"));
    assert!(!gets_it(rotated(), "new", "image-b"));
    assert!(!gets_it(
        release("image-b", ("new", Serving(20))).rotated(),
        "old",
        "image-a"
    ));
}

#[test]
fn old_pods_are_replaced_one_at_a_time_until_a_successor_fails() {
    let read_once = |mut shop: Shop| {
        shop.workload
            .uses
            .values_mut()
            .for_each(|usage| usage.is_read_once = true);
        shop
    };
    let failing_a_gate = |shop: Shop| {
        shop.asked(None, Some(false))
            .after(10)
            .asked(None, Some(false))
    };
    let (successor, down) = (|doing| ("old:rotated", doing), ("old:copies", Down(5)));
    let mut released = halted_again(&[LACKING; 3]);
    released.workload.template_write = Some(crate::observed::LastWrite {
        at: released.head.decided_at,
        tool: crate::observed::Tool::Helm,
        change_cause: None,
    });
    // How many pods are evicted and deleted.
    #[rustfmt::skip]
    let cases = vec![
        ("they mount it", halted_again(&[LACKING; 3]), (1, 0)),
        ("they read it once", read_once(halted_again(&[LACKING; 3])), (0, 0)),
        ("a further release has written it", released, (0, 0)),
        ("no other serves", halted_again(&[LACKING]), (0, 0)),
        ("the only one fails a gate", failing_a_gate(halted_again(&[LACKING])), (1, 0)),
        ("they are down", read_once(halted_again(&[down; 3])), (0, 1)),
        ("a successor starts", halted_again(&[LACKING, LACKING, successor(Starting(3))]), (0, 0)),
        ("it works", read_once(halted_again(&[LACKING, successor(Serving(12))])), (1, 0)),
        ("it fails a gate", failing_a_gate(halted_again(&[LACKING, successor(Serving(12))])), (0, 0)),
        ("it crashes", halted_again(&[LACKING, down, successor(FailedStarts(2))]), (0, 0)),
        ("it starts without copies", halted_again(&[LACKING, LACKING, ("old:refused", Starting(3))]), (0, 0)),
        ("it has not got the Secret", halted_again(&[LACKING, ("old:copies", Serving(12))]), (0, 0)),
        ("all have it", halted_again(&[successor(Serving(12)); 2]), (0, 0)),
        ("the canary may yet pass", rotated().stamped().with(&[LACKING, LACKING, ("next", Serving(5))]), (0, 0)),
    ];
    for (case, shop, expected) in cases {
        let plan = plan(&shop);
        assert_eq!((plan.evict.len(), plan.delete.len()), expected, "{case}");
    }
}

#[test]
fn the_next_canary_does_not_take_the_place_of_an_unready_old_pod() {
    let is_due = |pod, seconds| {
        let mut before = plan(&rotated()).restart;
        (before.hash, before.state, before.due) =
            (bundle("new").hash(), RestartState::Pending, Some(3));
        plan_after(&rotated().after(seconds).with(&[pod]), Some(&before))
            .due_stamp()
            .is_some()
    };
    assert!(is_due(LACKING, 15));
    assert!(!is_due(("old:rotated", Starting(3)), 15));
    assert!(is_due(("old:rotated", FailedStarts(4)), 125));
}

#[test]
fn after_an_undo_the_secret_is_an_ordinary_change() {
    for (content_of_release, expected) in
        [("old", RestartState::Pending), ("new", RestartState::Held)]
    {
        let mut shop = halted_again(&[LACKING]);
        let before = plan(&shop).restart;
        shop.head
            .rollout_state
            .health
            .rotation
            .as_mut()
            .unwrap()
            .from = Some(bundle(content_of_release).hash());
        shop.workload.template = shop.workload.versions[0].template.clone();
        shop.workload.template_seen_at = shop.inputs().now;
        assert_eq!(
            plan_after(&shop.with(&[LACKING]), Some(&before))
                .restart
                .state,
            expected
        );
    }
}
