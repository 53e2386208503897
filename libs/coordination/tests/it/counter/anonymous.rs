//! Tests how a crowded counter stores its anonymous writers.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::ObjectMeta;
use proptest::prelude::*;
use quorate_coordination::{
    Clock, CounterState, KubeState, Random, Step, Virtual,
    counter::{Batch, FEW_WRITERS, KeyLookup, Operation, WriteInfo},
};
use quorate_crds::{CounterWriter, DistributedCounter, MAX_COUNTER_WRITERS};

use super::{machine::signed, state};

fn stored(state: &CounterState) -> DistributedCounter {
    state.to_object(ObjectMeta::default())
}

/// Returns a counter to which each of these writers has added 1.
fn used_by(writers: usize) -> CounterState {
    let (random, mut counter) = (Random::from_seed("ids"), state(0, None, None));
    for _ in 0..writers {
        let batch = Batch {
            writer: random.id(),
            sequence: 1,
            plain: vec![Operation::Add(1)],
            keyed: Vec::new(),
            lookup: KeyLookup::default(),
        };
        let info = |state: &CounterState| WriteInfo {
            lamport: state.status.lamport + 1,
            at: Timestamp::from_second(Virtual::default().wall().as_second()).unwrap(),
            ..signed(0)
        };
        let Step::Write(joined, true) = counter.join(&batch.writer, &info(&counter)) else {
            panic!("no room")
        };
        let Step::Write(next, _) = joined.apply(&batch, &info(&joined)) else {
            panic!("not applied")
        };
        counter = next;
    }
    counter
}

#[tokio::test(start_paused = true)]
async fn a_crowd_takes_little_room() {
    let full = used_by(MAX_COUNTER_WRITERS);
    let object = stored(&full);
    assert_eq!(CounterState::from_object(&object).unwrap(), full);
    let status = object.status.unwrap();
    assert_eq!(status.writers.len(), FEW_WRITERS);
    let bytes = status.anonymous_writers.len();
    assert!(bytes < 32 * (MAX_COUNTER_WRITERS - FEW_WRITERS), "{bytes}");
}

#[tokio::test(start_paused = true)]
async fn a_few_writers_need_no_new_field() {
    let object = serde_json::to_value(stored(&used_by(FEW_WRITERS))).unwrap();
    assert_eq!(object["status"].get("anonymousWriters"), None);
}

#[test]
fn invalid_anonymous_writers_are_reported() {
    let many = (0..=MAX_COUNTER_WRITERS).map(|id| format!("{id}:1:1:1:0"));
    let many = many.collect::<Vec<_>>().join(" ");
    for (text, reason) in [
        ("a:1:1:1", "entry 1 "),
        ("a:1:1:1:0 b:x:1:1:0", "entry 2 "),
        ("a:1:1:1:0 a:2:1:1:0", "entry 2 "),
        ("a:1:1:1:9223372036854775807", "entry 1 "),
        ("a:1:1:1:0:soon::", "entry 1 "),
        ("a:1:1:1:0:late:", "entry 1 "),
        ("a:1:1:1:0:late:::", "entry 1 "),
        (&many, "513"),
    ] {
        let mut object = stored(&state(0, None, None));
        object.status.as_mut().unwrap().anonymous_writers = text.to_owned();
        let error = CounterState::from_object(&object).unwrap_err().to_string();
        assert!(error.contains(reason), "{text}: {error}");
    }
}

fn any_writer() -> impl Strategy<Value = CounterWriter> {
    let number = || prop_oneof![-2..3_i64, any::<i64>(), Just(i64::MIN), Just(i64::MAX)];
    let bounds = [(); 2].map(|()| proptest::option::of(number()));
    let second = Timestamp::MIN.as_second()..=Timestamp::MAX.as_second();
    ([(); 3].map(|()| number()), bounds, any::<bool>(), second).prop_map(
        |([sequence, before, lamport], [min, max], awaited, second)| CounterWriter {
            sequence,
            before,
            min,
            max,
            lamport,
            awaited,
            at: Time(Timestamp::from_second(second).unwrap()),
            by: String::new(),
        },
    )
}

proptest! {
    #[test]
    fn anonymous_writers_are_stored_exactly(
        writers in proptest::collection::btree_map("[a-c: ]{0,3}", any_writer(), 0..8),
    ) {
        let mut counter = state(0, None, None);
        counter.status.writers = writers;
        prop_assert_eq!(CounterState::from_object(&stored(&counter)).unwrap(), counter);
    }
}
