//! Each check accepts a good history, and names the same history with one thing wrong.

use quorate_crds::names;
use serde_json::json;

use super::*;

fn violated(events: &[Event]) -> Vec<String> {
    let entry = |(at, event): (u64, &Event)| Entry {
        at: Duration::from_secs(at),
        event: event.clone(),
    };
    let history: Vec<_> = (0..).zip(events).map(entry).collect();
    check(&history).into_iter().map(|one| one.check).collect()
}

fn head(revision: &str, hash: &str, term: &str) -> Event {
    let object = json!({"kind": "Secret", "type": names::HEAD_TYPE, "metadata": {
        "labels": {names::LABEL_CONFIG: "web"},
        "annotations": {names::REVISION: revision, names::HASH: hash, names::FENCING_TOKEN: term},
    }});
    Event::Stored {
        object: object.into(),
        deleted: false,
    }
}

fn files(set: Option<(i64, &str)>, pin: Option<i64>) -> Event {
    let set = set.map(|(revision, hash)| (revision, hash.to_owned()));
    Event::Files(Files {
        pod: "pod".into(),
        config: "web".into(),
        set,
        pin,
    })
}

#[test]
fn each_wrong_head_or_file_is_named() {
    let good = [
        head("1", "a", "5"),
        head("2", "b", "5"),
        files(Some((2, "b")), None),
        head("3", "c", "6"),
    ];
    assert!(violated(&good).is_empty());
    for (check, wrong) in [
        ("revisions-rise", head("2", "b", "6")),
        ("one-content", head("3", "d", "6")),
        ("terms-rise", head("4", "d", "5")),
        ("whole-files", files(None, None)),
        ("whole-files", files(Some((3, "b")), None)),
        ("files-forward", files(Some((1, "a")), None)),
        ("pinned-pods-stay", files(Some((3, "c")), Some(2))),
        (
            "pods-converge",
            Event::Settled {
                pods: vec!["pod".into()],
            },
        ),
    ] {
        assert_eq!(violated(&[&good[..], &[wrong]].concat()), [check]);
    }
}

#[test]
fn an_unknown_increment_counts_at_most_once() {
    let is_linearizable = |values: &[Option<i64>]| {
        let call = |(at, &value)| {
            Event::Counted(Counted {
                counter: "counter".into(),
                invoked: Duration::from_secs(at),
                increments: true,
                value,
            })
        };
        violated(&(0..).zip(values).map(call).collect::<Vec<_>>()).is_empty()
    };
    assert!(is_linearizable(&[None, Some(1), Some(2)]));
    assert!(is_linearizable(&[None, Some(1), Some(3)]));
    assert!(!is_linearizable(&[None, Some(2), Some(4)]));
    assert!(!is_linearizable(&[Some(2), None]));
    assert!(!is_linearizable(&[Some(1), Some(1)]));
    assert!(!is_linearizable(&[Some(2), Some(1)]));
}
