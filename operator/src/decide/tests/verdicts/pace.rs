//! Which workload goes first with a shared change, and when changes come too fast.

use quorate_crds::{ObjectVersion, WorkloadKind, WorkloadRef};
use quorate_resolve::workload::origin;

use super::*;
use crate::{
    decide::sources::{
        Hold,
        pace::{Pace, SharedChange},
    },
    store::peers::{Outcome, Peer, Risk, Stance},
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
        outcome,
    };
    change(&mut stance);
    let sources =
        ["configmap/shared", "secret/shared"].map(|name| (origin(name).unwrap().0, stance.clone()));
    Peer {
        workload: named(name),
        can_try: true,
        risk: Risk::SurplusPod,
        sources: sources.into(),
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
        ("a rejected Secret", Surge, secret, 599, plain("zoo", Failed), rejected()),
        ("that Secret after the deadline", Surge, secret, 600, plain("zoo", Failed), None),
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
