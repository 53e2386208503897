//! Pods without copies: before the first stamp, and after the operator's absence.

use std::sync::Arc;

use quorate_protection::restart::RestartCost;

use super::{
    plans::{plan, plan_after},
    *,
};
use crate::{
    decide::{
        delivery::{
            first_copies::{Delay, has_no_way_back},
            halt,
            strays::Strays,
        },
        plan::{Earlier, Plan},
        pods::plain,
    },
    observed::{
        Succession,
        plain_pods::{Attempts, PlainPods, Read},
    },
};

const PLAIN: (&str, Doing) = ("old:plain", Serving(900));
const COPIED: (&str, Doing) = ("old:copies", Serving(900));
const OUTAGE: RestartCost = RestartCost::Outage("one pod");

fn plain_pod() -> Pod {
    let shop = Shop::new(Surge, 1).with(&[PLAIN]);
    shop.inputs().pods.rows.remove(0).pod
}

fn sources(content: &str, changed_at: i64) -> PlainPods {
    let source = quorate_resolve::workload::origin("configmap/web")
        .unwrap()
        .0;
    PlainPods {
        present: content.into(),
        changed_at: [(source, changed_at)].into(),
        ..PlainPods::default()
    }
}

#[test]
fn a_plain_pod_has_what_the_sources_had_at_its_start() {
    let mut pod = plain_pod();
    pod.health.first_start = Some(200);
    let first = plain::read(&pod, &sources("a", 200), None);
    assert_eq!(first.hash.as_deref(), Some("a"));
    assert_eq!(plain::read(&pod, &sources("a", 201), None).hash, None);

    // An edit that only removes a key leaves the time of the last write as it was.
    let edited = |at| PlainPods {
        reads: [(pod.uid.clone(), first.clone())].into(),
        ..sources("b", at)
    };
    assert_eq!(plain::read(&pod, &edited(200), None), first);
    let mut restarted = pod.clone();
    restarted.health.start.running_since = Some(400);
    assert_eq!(plain::read(&restarted, &edited(300), None).hash, None);
    assert_eq!(plain::read(&restarted, &edited(500), None).hash, first.hash);
}

fn labelled(change: impl FnOnce(&mut Shop)) -> Shop {
    let mut shop = Shop::new(Surge, 2).by_a_tool().at_first().with(&[PLAIN; 2]);
    shop.workload.template.stamp = None;
    shop.workload.versions[0].template.stamp = None;
    shop.workload.versions[0].content = None;
    shop.workload.state.availability = Availability::Available;
    (shop.facts.is_by_label, shop.facts.has_turn) = (true, true);
    change(&mut shop);
    shop
}

#[test]
fn a_label_restarts_only_what_can_afford_it() {
    #[rustfmt::skip]
    let cases = vec![
        (labelled(|_| {}), None),
        (labelled(|shop| shop.facts.has_turn = false), Some(Delay::Turn)),
        (labelled(|shop| shop.workload.restart_cost = OUTAGE), Some(Delay::Outage("one pod"))),
        (labelled(|shop| (shop.workload.restart_cost, shop.facts.is_by_label) = (OUTAGE, false)), None),
        (labelled(|shop| shop.pods[0].0 = "earlier:plain"), Some(Delay::ChangedSources)),
        (labelled(|shop| shop.workload.state.availability = Availability::Progressing), Some(Delay::UnreadyPods)),
        (labelled(|shop| (shop.workload.state.desired, shop.facts.has_turn) = (0, false)), None),
    ];
    for (shop, delay) in cases {
        assert_eq!(Delay::of(&shop.head, &shop.inputs(), None), delay);
        let first = plan(&shop);
        assert_eq!(first.due_stamp().is_some(), delay.is_none(), "{delay:?}");
        assert_eq!(first.wants_turn, delay == Some(Delay::Turn));
        // The next morning, nothing is in the way.
        let next = plan_after(&labelled(|_| {}), Some(&first.restart));
        assert_eq!(
            next.stamp.is_some(),
            delay.is_none_or(Delay::ends_by_itself),
            "{delay:?}"
        );
    }
}

#[test]
fn an_edit_without_a_way_back_ends_no_serving_pod() {
    let waits = |cost, is_proven: bool, pod| {
        let mut shop = labelled(|shop| shop.workload.restart_cost = cost).with(&[pod]);
        shop.head.rollout_state.proven.retain(|_| is_proven);
        has_no_way_back(&shop.head, &shop.inputs(), "edited")
    };
    assert!(waits(OUTAGE, false, PLAIN) && waits(RestartCost::SomePods, false, PLAIN));
    assert!(!waits(RestartCost::Nothing, false, PLAIN));
    assert!(!waits(OUTAGE, true, PLAIN));
    assert!(!waits(OUTAGE, false, ("old:plain", FailedStarts(2))));
}

/// The plan for pods of the version `old`, of which the plain ones have read the content `read`.
fn morning(shop: &Shop, read: &str, attempts: Attempts) -> Plan {
    morning_after(
        shop,
        read,
        Earlier {
            attempts,
            ..Earlier::default()
        },
    )
}

fn morning_after(shop: &Shop, read: &str, earlier: Earlier<'_>) -> Plan {
    let (mut inputs, hash) = (shop.inputs(), Some(bundle(read).hash()));
    let mut known = sources(&bundle(read).hash(), 0);
    known.is_change_withheld = bundle(read).hash() != shop.head.hash;
    for row in inputs
        .pods
        .rows
        .iter_mut()
        .filter(|row| plain::is_plain(&row.pod))
    {
        known.reads.insert(
            row.pod.uid.clone(),
            Read {
                started_at: None,
                hash: hash.clone(),
            },
        );
        if let facts::Runs::Fixed(content) = &mut row.runs {
            (content.hash, content.has_current_code) = (hash.clone(), content.is_current);
        }
    }
    inputs.protected.plain = Arc::new(known);
    let facts = Restart {
        spec: &shop.spec,
        head: &shop.head,
        workload: &shop.workload,
        inputs: &inputs,
        gets_head: true,
        live: &BTreeMap::new(),
        now: inputs.now,
    };
    Plan::of(&facts, earlier)
}

fn at_rest(succession: Succession, pods: &[(&'static str, Doing)]) -> Shop {
    let mut shop = Shop::new(succession, pods.len())
        .by_a_tool()
        .at_first()
        .with(pods);
    if succession != Surge {
        shop.workload.restart_cost = OUTAGE;
    }
    shop
}

fn remedy_of(plan: &Plan) -> String {
    let deleted = plan.delete.iter().map(|pod| format!("delete {}", pod.name));
    let evicted = plan.evict.iter().map(|pod| format!("evict {}", pod.name));
    deleted
        .chain(evicted)
        .chain(plan.stamp.iter().map(|_| "stamp".to_owned()))
        .collect()
}

#[test]
fn a_stray_is_replaced_if_it_fails_or_another_pod_serves() {
    let plain = |doing| ("old:plain", doing);
    #[rustfmt::skip]
    let cases = vec![
        (at_rest(Surge, &[PLAIN, PLAIN]), "new", "stamp"),
        (at_rest(Ordered, &[PLAIN, PLAIN]), "new", "evict web-0"),
        (at_rest(Surge, &[PLAIN, PLAIN]), "old", ""),
        (at_rest(Surge, &[COPIED, PLAIN]), "new", "evict web-1"),
        (at_rest(Surge, &[("old:copies", Serving(3)), PLAIN]), "new", ""),
        (at_rest(Surge, &[("old:copies", Starting(90)), PLAIN]), "new", ""),
        (at_rest(Surge, &[PLAIN]), "new", "stamp"),
        (at_rest(Ordered, &[PLAIN]), "new", ""),
        (at_rest(Ordered, &[plain(FailedStarts(1))]), "new", "delete web-0"),
        (at_rest(Ordered, &[plain(Starting(30))]), "new", "delete web-0"),
        (at_rest(Ordered, &[plain(Starting(29))]), "new", ""),
        (at_rest(Ordered, &[plain(Starting(30))]), "old", ""),
        (at_rest(Surge, &[PLAIN, plain(Down(10))]), "new", "delete web-1"),
    ];
    for (shop, read, expected) in cases {
        let plan = morning(&shop, read, Attempts::default());
        assert_eq!(remedy_of(&plan), expected, "{:?} on {read}", shop.pods);
        assert_ne!(
            plan.stamp.map(|stamp| stamp.value),
            shop.workload.template.stamp
        );
    }
}

#[test]
fn old_pods_with_the_content_of_a_halted_release_are_replaced() {
    let remedy = |canary| {
        let shop = releases::release("image-b", ("new", canary)).with(&[
            PLAIN,
            PLAIN,
            ("new:copies", canary),
        ]);
        remedy_of(&morning(&shop, "new", Attempts::default()))
    };
    assert_eq!(remedy(FailedStarts(2)), "evict web-0");
    assert_eq!(remedy(Serving(20)), "");
}

#[test]
fn attempts_get_rarer_while_successors_miss_their_copies() {
    let shop = at_rest(Surge, &[COPIED, ("old:plain", Serving(30))]);
    let after = |seconds, in_vain| {
        let plan = morning(
            &shop,
            "new",
            Attempts {
                last_at: Some(shop.now - seconds),
                in_vain,
            },
        );
        (plan.evict.len(), plan.attempts.unwrap().in_vain)
    };
    assert_eq!(
        [after(39, 2), after(40, 2), after(20, 2)],
        [(0, 2), (1, 3), (1, 0)]
    );
}

#[test]
fn an_old_pod_that_hangs_on_an_edit_of_the_night_is_replaced() {
    let remedy = |old| {
        let shop = Shop::new(Surge, 1)
            .by_a_tool()
            .with(&[("old:plain", old), ("new:copies", Starting(20))]);
        remedy_of(&morning(&shop, "new", Attempts::default()))
    };
    assert_eq!(
        [remedy(Starting(30)), remedy(Serving(30))],
        ["delete web-0", ""]
    );
}

#[test]
fn a_canary_that_has_read_a_rejected_source_is_replaced() {
    let remedy = |canary, read| {
        let mut shop = Shop::new(Surge, 1)
            .by_a_tool()
            .with(&[COPIED, ("new:plain", canary)]);
        let workload = &mut shop.workload;
        workload.template.stamp = Some(workload.template.stamp_for(shop.head.revision, 1));
        (workload.versions[1].template, workload.versions[1].content) =
            (workload.template.clone(), None);
        let delivered = plan(&shop).restart;
        remedy_of(&morning_after(
            &shop,
            read,
            Earlier {
                restart: Some(&delivered),
                ..Earlier::default()
            },
        ))
    };
    assert_eq!(remedy(FailedStarts(2), "rejected"), "delete web-1");
    assert_eq!(remedy(Serving(20), "rejected"), "evict web-1");
    assert_eq!(remedy(FailedStarts(2), "new"), "");
}

#[test]
fn a_pod_between_a_take_back_and_its_correction_is_outdated() {
    let is_outdated = |taken_back_before: i64| {
        let mut shop = at_rest(Ordered, &[PLAIN]);
        shop.head.restored = Some(1);
        shop.head.decided_at = Timestamp::from_second(shop.now - taken_back_before).unwrap();
        let (mut inputs, mut known) = (shop.inputs(), sources(&shop.head.hash, shop.now));
        known.reads.insert(
            "web-0".into(),
            Read {
                started_at: Some(200),
                hash: None,
            },
        );
        if let facts::Runs::Fixed(content) = &mut inputs.pods.rows[0].runs {
            content.hash = None;
        }
        inputs.protected.plain = Arc::new(known);
        Strays::of(&shop.head, &inputs).run_other_content()
    };
    assert!(is_outdated(950) && !is_outdated(850));
}

#[test]
fn a_first_edit_without_a_way_back_is_halted() {
    let is_halted = |is_proven: bool| {
        let mut shop =
            Shop::new(Surge, 2)
                .by_a_tool()
                .with(&[PLAIN, PLAIN, ("new:copies", FailedStarts(2))]);
        let first = &mut shop.workload.versions[0].template;
        (first.stamp, first.metadata) = (None, shop.workload.template.metadata.clone());
        shop.head.rollout_state.proven.retain(|_| is_proven);
        shop.facts.is_by_label = true;
        let shop = shop.step();
        halt::standing(&shop.head, &shop.inputs()).is_some()
    };
    assert!(is_halted(false) && !is_halted(true));
}

#[test]
fn a_write_without_a_time_shows_in_the_order_of_versions() {
    let mut pod = plain_pod();
    pod.health.origin.as_mut().unwrap().resource_version = Some(50);
    let pods = [pod];
    assert_eq!(plain::unrecorded_write(&pods, 100, 51), Some(201));
    assert_eq!(plain::unrecorded_write(&pods, 100, 49), None);
    assert_eq!(plain::unrecorded_write(&pods, 201, 51), None);
}
