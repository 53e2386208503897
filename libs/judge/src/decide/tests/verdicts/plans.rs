//! What is written to a workload, and which pods end.

use super::{
    releases::{failing_a_gate, release},
    *,
};
use crate::decide::plan::{Earlier, Plan};

pub fn plan(shop: &Shop) -> Plan {
    plan_after(shop, None)
}

pub fn plan_after(shop: &Shop, restart: Option<&quorate_crds::RestartStatus>) -> Plan {
    let inputs = shop.inputs();
    let facts = Restart {
        spec: &shop.spec,
        head: &shop.head,
        workload: &shop.workload,
        inputs: &inputs,
        gets_head: true,
        live: &BTreeMap::new(),
        now: inputs.now,
    };
    Plan::of(
        &facts,
        Earlier {
            restart,
            has_reported_failure: true,
            ..Earlier::default()
        },
    )
}

#[test]
fn a_plan_has_the_wait_and_the_pods_to_end() {
    let new = |doing| ("new", doing);
    let closed = |min_available, pods: &[_]| {
        let mut shop = failing_a_gate("image-b").after(100).with(pods);
        shop.workload.batch.min_available = min_available;
        shop.workload.state.desired = min_available + 1;
        shop.shut_out = vec![shop.inputs().pods.rows[0].pod.clone(); 2];
        shop.step()
    };
    let crashed = |ready_for| {
        release("image-b", new(FailedStarts(2))).after(400).with(&[
            OLD,
            OLD,
            new(Serving(ready_for)),
            new(FailedStarts(6)),
        ])
    };
    let mut promoted = closed(2, &[OLD, OLD]);
    promoted.control.force_promote = Some(2);
    let down = ("old", Down(20));
    // The wait, and how many pods are evicted and deleted.
    #[rustfmt::skip]
    let cases = vec![
        ("a young canary", release("image-b", new(Serving(20))), (90, 0, 0)),
        ("one that was reported late", release("image-b", new(Serving(70))), (300, 0, 0)),
        ("a closed one", closed(2, &[OLD, OLD, NEW]), (300, 1, 0)),
        ("that outnumbers the old pods", closed(1, &[OLD, NEW, new(Starting(3))]), (300, 2, 0)),
        ("that scaling has multiplied", closed(3, &[OLD, OLD, NEW, NEW, NEW]), (300, 3, 0)),
        ("after most were replaced", closed(3, &[OLD, NEW, NEW, NEW]), (300, 0, 0)),
        ("while no old pod serves", closed(1, &[("old", Starting(3)), NEW]), (300, 0, 0)),
        ("when they fail", closed(2, &[down, down]), (300, 0, 1)),
        ("and a new pod runs", closed(2, &[down, down, new(Starting(3))]), (300, 0, 0)),
        ("after the halt", promoted.step(), (0, 0, 2)),
        ("a ready pod of a halt", crashed(284), (300, 0, 0)),
        ("that would outlast the wait", crashed(285), (300, 1, 0)),
    ];
    for (case, shop, expected) in cases {
        let plan = plan(&shop);
        assert_eq!(
            (plan.wait.unwrap(), plan.evict.len(), plan.delete.len()),
            expected,
            "{case}"
        );
    }
}

#[test]
fn a_statefulset_is_freed_from_making_the_same_pod_for_ever() {
    let freed = |succession, pods: &[_]| {
        let mut shop = Shop::new(succession, 3).by_a_tool().with(pods);
        let workload = &mut shop.workload;
        workload.versions[0].name = "last".into();
        (workload.current_revision, workload.update_revision) =
            (Some("last".into()), Some("next".into()));
        workload.state.remade_below = Some(1);
        plan(&shop).current_revision
    };
    let waiting = ("new", Pending);
    assert_eq!(
        freed(Parallel, &[waiting, OLD, OLD]).as_deref(),
        Some("next")
    );
    assert_eq!(freed(Parallel, &[OLD, OLD, waiting]), None);
    assert_eq!(freed(Ordered, &[waiting, OLD, OLD]), None);
}

#[test]
fn no_wait_begins_after_the_rollout() {
    let young = ("new", Serving(20));
    for mut shop in [release("image-b", young), failing_a_gate("image-b")] {
        shop.workload.wait.as_mut().unwrap().seconds = 0;
        assert!(plan(&shop).wait > Some(0));
        shop.workload.state.is_uniform = true;
        assert_eq!(plan(&shop.with(&[young, young])).wait, None);
    }
}
