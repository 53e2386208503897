//! Which workload goes first with a shared change, and when changes come too fast.

use quorate_crds::{ObjectVersion, WorkloadKind, WorkloadRef};
use quorate_resolve::workload::origin;

use super::*;
use crate::{
    decide::sources::{
        Hold,
        pace::{Pace, SharedChange},
    },
    observed::peers::{Outcome, Peer, Risk, Stance},
};

fn version(number: &str) -> ObjectVersion {
    ObjectVersion::new(None, None, Some(number))
}

fn named(name: &str) -> WorkloadRef {
    WorkloadRef {
        kind: WorkloadKind::Deployment,
        name: name.into(),
    }
}

/// A workload that uses both sources.
fn peer(name: &str, outcome: Outcome, change: impl Fn(&mut Stance)) -> Peer {
    let mut stance = Stance {
        version: version("2"),
        only_keys: None,
        withheld_keys: BTreeSet::new(),
        outcome,
    };
    change(&mut stance);
    let sources =
        ["configmap/shared", "secret/shared"].map(|name| (origin(name).unwrap().0, stance.clone()));
    Peer {
        can_try: true,
        risk: Risk::SurplusPod,
        sources: sources.into(),
        ..Peer::unknown(named(name))
    }
}

fn with_pace<T>(shop: &Shop, ask: impl Fn(Pace<'_>) -> T) -> T {
    ask(Pace {
        spec: &shop.spec,
        head: &shop.head,
        workload: &shop.workload,
        inputs: &shop.inputs(),
    })
}

#[test]
fn one_workload_goes_first_and_its_verdict_holds_the_others() {
    use Outcome::{Baking, Failed, Lacking, Passed};
    let plain = |name, outcome| Some(peer(name, outcome, |_| {}));
    let waits_for = |name| Some(Hold::Pioneer(Some(named(name))));
    let rejected = || Some(Hold::RejectedBy(named("zoo")));
    let (map, secret) = ("configmap/shared", "secret/shared");
    let other_key = |stance: &mut Stance| stance.only_keys = Some(["OTHER".to_owned()].into());
    let alone = |name, outcome, is_starting| {
        plain(name, outcome).map(|peer| Peer {
            risk: Risk::Outage,
            is_starting,
            ..peer
        })
    };
    let api = |change: fn(&mut Peer)| {
        plain("api", Lacking).map(|mut peer| {
            change(&mut peer);
            peer
        })
    };
    #[rustfmt::skip]
    let cases = [
        ("the first by name", Surge, map, 0, plain("zoo", Lacking), None),
        ("the second", Surge, map, 0, plain("api", Lacking), waits_for("api")),
        ("one that a bad change takes down", Recreate, map, 0, plain("zoo", Lacking), waits_for("zoo")),
        ("beside such a one", Surge, map, 0, api(|peer| peer.risk = Risk::Outage), None),
        ("beside a paused one", Surge, map, 0, api(|peer| peer.can_try = false), None),
        ("beside one with other keys", Surge, map, 0, Some(peer("api", Lacking, other_key)), None),
        ("during a trial", Surge, map, 599, plain("zoo", Baking), waits_for("zoo")),
        ("after a deadline without a verdict", Surge, map, 600, plain("zoo", Baking), None),
        ("after a pass", Recreate, map, 0, plain("api", Passed), None),
        ("after the pass of an earlier change", Surge, map, 0, Some(peer("api", Passed, |stance| stance.version = version("1"))), waits_for("api")),
        ("a rejected ConfigMap", Surge, map, 9000, plain("zoo", Failed), rejected()),
        ("a rejected Secret", Surge, secret, 0, plain("zoo", Failed), None),
        ("a Secret on trial", Surge, secret, 0, alone("zoo", Baking, true), None),
        ("a Secret beside a surplus pod", Recreate, secret, 0, plain("api", Lacking), None),
        ("a Secret of two without one", Recreate, secret, 0, alone("api", Lacking, false), waits_for("api")),
        ("the first of these", Recreate, secret, 0, alone("zoo", Lacking, false), None),
        ("while the other starts", Recreate, secret, 0, alone("zoo", Baking, true), waits_for("zoo")),
        ("once it is ready", Recreate, secret, 0, alone("api", Baking, false), None),
        ("or rolled back", Recreate, secret, 0, alone("api", Failed, false), None),
        ("right after the operator's start", Surge, map, 0, None, Some(Hold::Pioneer(None))),
        ("beside a config that never runs", Surge, map, 30, None, None),
    ];
    for (case, succession, source, age, other, expected) in cases {
        let shop = Shop::new(succession, 1).with(&[NEW]).after(9000);
        let change = SharedChange {
            source: &origin(source).unwrap().0,
            version: version("2"),
            keys: ["MODE".to_owned()].into(),
            seen_at: Timestamp::from_second(shop.now - age).unwrap(),
        };
        let hold = with_pace(&shop, |pace| {
            pace.hold_for_peers(&change, &[other.as_ref()])
        });
        assert_eq!(hold, expected, "{case}");
    }
}

#[test]
fn a_trial_that_goes_well_ends_before_a_restless_source_begins_the_next() {
    #[rustfmt::skip]
    let cases = [
        ("five changes", 6, 0, Serving(5), true),
        ("four", 5, 0, Serving(5), false),
        ("five, long ago", 6, 200, Serving(5), false),
        ("a usual start", 6, 0, Starting(10), true),
        ("a pod that hangs", 6, 0, Starting(40), false),
        ("one that crashes", 6, 0, FailedStarts(1), false),
    ];
    for (case, revision, later, canary, expected) in cases {
        let mut shop = Shop::new(Surge, 1)
            .with(&[OLD, ("new", canary)])
            .after(later);
        shop.head.revision = revision;
        shop.log.get_mut(&2).unwrap().time = shop.head.decided_at;
        assert_eq!(
            with_pace(&shop, |pace| pace.is_restless(&shop.log)),
            expected,
            "{case}"
        );
    }
}

#[test]
fn a_release_that_cannot_be_halted_passes_before_the_next_change() {
    let release = |succession, pods: &[_]| {
        let shop = Shop::new(succession, 1).by_a_tool();
        shop.release("image-b").with(pods)
    };
    let well = || release(Recreate, &[("new", Serving(5))]);
    let (mut with_own_content, mut first) = (well(), well());
    with_own_content.workload.versions[1].content = None;
    first.head.rollout_state.proven.clear();
    #[rustfmt::skip]
    let cases = vec![
        ("its pod is ready", well(), true),
        ("it has passed", well().observed_for(1), false),
        ("the change may be its second half", release(Recreate, &[("new", Starting(1))]), false),
        ("the change may be the fix", release(Recreate, &[("new", Serving(5)), ("new", FailedStarts(1))]), false),
        ("old pods stay", release(Surge, &[OLD, ("new", Serving(5))]), false),
        ("the next release has other content", with_own_content, false),
        ("protection has just begun", first, false),
    ];
    for (case, shop, expected) in cases {
        let waits = with_pace(&shop, |pace| pace.awaits_release());
        assert_eq!(waits, expected, "{case}");
    }
}

#[test]
fn a_fifth_change_of_two_sources_stays_whole() {
    for (pause, is_held) in [(60, false), (6, true), (1, true)] {
        let mut shop = Shop::new(Surge, 1).with(&[OLD]).after(-99);
        shop.head.revision = 6;
        let mut entry = shop.log[&2].clone();
        entry.time = Timestamp::from_second(shop.now - pause).unwrap();
        shop.log
            .extend((2..6).map(|revision| (revision, entry.clone())));
        let is_restless = with_pace(&shop, |pace| pace.is_restless(&shop.log));
        assert_eq!(is_restless, is_held, "after {pause} s");
    }
}

#[test]
fn workloads_differ_in_a_secret_only_by_a_key_that_both_use() {
    let client = peer("api", Outcome::Failed, |stance| {
        stance.withheld_keys = ["PASSWORD".to_owned()].into();
    });
    let differences = |outcome, key: &str| {
        let server = peer("db", outcome, |stance| {
            stance.only_keys = Some([key.to_owned()].into());
        });
        client
            .secrets_behind(&server)
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(differences(Outcome::Passed, "PASSWORD"), ["secret/shared"]);
    assert!(differences(Outcome::Passed, "TOKEN").is_empty());
    assert!(differences(Outcome::Failed, "PASSWORD").is_empty());
}

#[test]
fn a_second_try_waits_briefly_for_the_failed_pod_of_the_first_to_end() {
    let waits = |seconds, pods: &[_]| {
        let shop = rolled_back(Shop::new(Surge, 1), FailedStarts(2));
        let mut shop = shop.after(seconds).with(pods);
        shop.control.retry = Some(2);
        matches!(shop.action(), Action::Block(_))
    };
    let with_failed_pod = [OLD, ("new", FailedStarts(2))];
    assert!(waits(1, &with_failed_pod));
    assert!(!waits(1, &[OLD]));
    assert!(!waits(10, &with_failed_pod));
}
