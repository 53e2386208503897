//! Which reader goes first with a shared change, and whom its verdict holds.

use std::{collections::BTreeSet, sync::Arc};

use quorate_crds::WorkloadKind;
use quorate_resolve::{
    SourceRef,
    workload::{Source, origin},
};

use crate::{
    decide::sources::{
        Hold,
        pace::keep_together,
        turns::{Others, SharedChange, failure_elsewhere},
    },
    observed::peers::{
        Outcome::{self, Baking, Failed, Lacking, Passed, Untried},
        Peer, Reader,
        Risk::{OnePod, Outage, SurplusPod},
        Stance,
    },
    observed::protections::Lack,
};

const MAP: &str = "configmap/shared";
const SECRET: &str = "secret/shared";

fn source(name: &str) -> SourceRef {
    origin(name).unwrap().0.within("shop")
}

fn keys(names: &str) -> BTreeSet<String> {
    names.split(' ').map(str::to_owned).collect()
}

/// A name that begins with a capital letter is that of a config.
fn named(name: &str) -> Reader {
    let kind = name
        .starts_with(char::is_lowercase)
        .then_some(WorkloadKind::Deployment);
    Reader {
        name: name.into(),
        kind,
    }
}

/// A reader of both sources that has probes and a surplus pod.
fn peer(name: &str, outcome: Outcome) -> Peer {
    let stance = |name| Stance {
        source: source(name),
        version: "2".into(),
        only_keys: None,
        is_affected: false,
        withheld_keys: BTreeSet::new(),
        outcome,
    };
    Peer {
        can_try: true,
        risk: SurplusPod,
        is_blind: false,
        sources: [MAP, SECRET].map(stance).into(),
        ..Peer::unknown(named(name))
    }
}

fn with(mut peer: Peer, change: impl Fn(&mut Peer)) -> Peer {
    change(&mut peer);
    peer
}

fn reading(peer: Peer, only: &str) -> Peer {
    with(peer, |peer| {
        for stance in &mut peer.sources {
            stance.only_keys = Some(keys(only));
        }
    })
}

/// Why the change of the key MODE waits in `own`, after `age` of at most 100 seconds.
fn hold(own: &Peer, name: &str, age: i64, peers: Vec<Peer>) -> Option<Hold> {
    let change = SharedChange {
        source: &source(name),
        version: "2",
        keys: Some(&keys("MODE")),
        age,
        is_overdue: age >= 100,
    };
    let others = Others {
        may_lack_some: peers.is_empty(),
        peers: peers.into_iter().map(Arc::new).collect(),
    };
    change.hold(own, &others)
}

#[test]
fn one_reader_goes_first_and_its_verdict_holds_the_others() {
    let waits_for = |name| Some(Hold::Pioneer(Some(named(name))));
    let rejected = || Some(Hold::RejectedBy(named("zoo")));
    let (web, api, zoo) = (
        || peer("web", Lacking),
        || peer("api", Lacking),
        || peer("zoo", Lacking),
    );
    let alone = |peer| with(peer, |peer| peer.risk = Outage);
    let blind = |peer| with(peer, |peer| peer.is_blind = true);
    let starting = |peer| with(alone(peer), |peer| peer.is_starting = true);
    let older = |peer| with(peer, |peer| peer.sources[0].version = "1".into());
    let helm = || with(api(), |peer| peer.awaits_tool = true);
    #[rustfmt::skip]
    let cases = vec![
        ("the first by name", web(), MAP, 0, vec![zoo()], None),
        ("the second", web(), MAP, 0, vec![api()], waits_for("api")),
        ("a config beside a workload", peer("Web", Lacking), MAP, 0, vec![peer("api", Baking)], waits_for("api")),
        ("a workload beside a config", web(), MAP, 0, vec![peer("Api", Lacking)], waits_for("Api")),
        ("one that a bad change takes down", alone(web()), MAP, 0, vec![zoo()], waits_for("zoo")),
        ("beside such a one", web(), MAP, 0, vec![alone(api())], None),
        ("one without a probe", blind(web()), MAP, 0, vec![with(zoo(), |peer| peer.risk = OnePod)], waits_for("zoo")),
        ("beside one without a probe", web(), MAP, 0, vec![blind(api())], None),
        ("a spare pod counts more than a probe", blind(web()), MAP, 0, vec![alone(api())], None),
        ("beside a paused one", web(), MAP, 0, vec![with(api(), |peer| peer.can_try = false)], None),
        ("beside one with other keys", web(), MAP, 0, vec![reading(api(), "OTHER")], None),
        ("a config beside one that awaits Helm", alone(peer("Web", Lacking)), MAP, 0, vec![helm()], None),
        ("a workload beside it", web(), MAP, 0, vec![helm()], waits_for("api")),
        ("one that Helm waits for beside it", with(web(), |peer| peer.is_awaited = true), MAP, 0, vec![helm()], None),
        ("during a trial", web(), MAP, 99, vec![peer("zoo", Baking)], waits_for("zoo")),
        ("after the longest wait", web(), MAP, 100, vec![peer("zoo", Baking)], None),
        ("after a pass", alone(web()), MAP, 0, vec![api(), peer("zoo", Passed)], None),
        ("after an untried publication", web(), MAP, 0, vec![api(), peer("zoo", Untried)], waits_for("api")),
        ("after the pass of other keys", web(), MAP, 0, vec![api(), reading(peer("zoo", Passed), "OTHER")], waits_for("api")),
        ("after the pass of an earlier change", web(), MAP, 0, vec![older(peer("api", Passed))], waits_for("api")),
        ("a rejected ConfigMap", web(), MAP, 9000, vec![peer("zoo", Failed)], rejected()),
        ("one that has also passed", web(), MAP, 0, vec![peer("api", Passed), peer("zoo", Failed)], None),
        ("a rejected Secret", web(), SECRET, 0, vec![peer("zoo", Failed)], None),
        ("a Secret on trial", web(), SECRET, 0, vec![starting(peer("zoo", Baking))], None),
        ("a Secret beside a surplus pod", alone(web()), SECRET, 0, vec![api()], None),
        ("a Secret of two without one", alone(web()), SECRET, 0, vec![alone(api())], waits_for("api")),
        ("the first of these", alone(web()), SECRET, 0, vec![alone(zoo())], None),
        ("while the other starts", alone(web()), SECRET, 0, vec![starting(peer("zoo", Baking))], waits_for("zoo")),
        ("once it is ready", alone(web()), SECRET, 0, vec![alone(peer("api", Baking))], None),
        ("or rolled back", alone(web()), SECRET, 0, vec![alone(peer("api", Failed))], None),
        ("right after the operator's start", web(), MAP, 0, vec![], Some(Hold::Pioneer(None))),
        ("beside a config that never runs", web(), MAP, 30, vec![], None),
    ];
    for (case, own, name, age, others, expected) in cases {
        assert_eq!(hold(&own, name, age, others), expected, "{case}");
    }
}

#[test]
fn exactly_one_of_any_three_readers_begins() {
    let kinds = [SurplusPod, OnePod, Outage].map(|risk| [(risk, false), (risk, true)]);
    let kinds = kinds.as_flattened();
    for draw in 0..kinds.len().pow(3) * 8 {
        let reader = |place: u32| {
            let (risk, is_blind) = kinds[draw / 8 / kinds.len().pow(place) % kinds.len()];
            let name = [["a", "b", "c"], ["A", "B", "C"]][draw >> place & 1][place as usize];
            Peer {
                risk,
                is_blind,
                ..peer(name, Lacking)
            }
        };
        let begins = |own: &u32| {
            let others = (0..3).filter(|other| other != own).map(reader).collect();
            hold(&reader(*own), MAP, 0, others).is_none()
        };
        assert_eq!((0..3).filter(begins).count(), 1, "draw {draw}");
    }
}

#[test]
fn a_reader_that_keeps_a_change_names_the_one_that_has_failed_with_it() {
    let failed = [Arc::new(reading(peer("Cart", Failed), "MODE"))];
    let note = |own: Peer| failure_elsewhere(&own.sources[0], &failed);
    let expected =
        "config Cart has failed with the change of configmap/shared, which stays in effect here";
    assert_eq!(note(peer("web", Passed)).as_deref(), Some(expected));
    assert_eq!(note(reading(peer("web", Passed), "OTHER")), None);
    assert_eq!(
        note(with(peer("web", Passed), |own| own.sources[0].version =
            "3".into())),
        None
    );
}

#[test]
fn a_failure_stands_until_a_further_try_has_passed() {
    let after_failure = |outcome, version: &str| {
        let mut stance = peer("web", outcome).sources.remove(0);
        stance.version = version.into();
        stance.continue_from(&peer("web", Failed).sources[0]);
        stance.outcome
    };
    assert_eq!(after_failure(Baking, "2"), Failed);
    assert_eq!(after_failure(Passed, "2"), Passed);
    assert_eq!(after_failure(Baking, "3"), Baking);
}

#[test]
fn a_password_stays_with_its_failed_host_until_it_is_rotated() {
    let [map, secret] = [MAP, SECRET].map(|name| origin(name).unwrap().0);
    let at = |second| jiff::Timestamp::from_second(second).unwrap();
    let lack = Lack {
        since: at(0),
        seen_at: at(0),
        keys: keys("A"),
    };
    for (written, is_held) in [(1, true), (60, false)] {
        let mut holds = [(map.clone(), Hold::RejectedBy(named("api")))].into();
        let last_write = |source: &Source| Some(at(if source.is_secret { written } else { 0 }));
        keep_together(&mut holds, &[(&map, &lack), (&secret, &lack)], last_write);
        assert_eq!(
            holds.contains_key(&secret),
            is_held,
            "written after {written} s"
        );
    }
}

#[test]
fn workloads_differ_in_a_secret_only_by_a_key_that_both_use() {
    let client = with(peer("api", Failed), |peer| {
        peer.sources[1].withheld_keys = keys("PASSWORD");
    });
    let differs =
        |outcome, key| client.is_behind(&reading(peer("db", outcome), key), &source(SECRET));
    assert!(differs(Passed, "PASSWORD"));
    assert!(!differs(Passed, "TOKEN"));
    assert!(!differs(Failed, "PASSWORD"));
}
