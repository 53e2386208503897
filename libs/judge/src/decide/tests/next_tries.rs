//! When a rejection ends, and who may write the list.

use std::{fs, path::Path};

use jiff::Timestamp;
use quorate_crds::{
    Outage,
    RejectedKind::{self, Independent, Mixed, Secrets, Settings},
    Rejection,
    ReturnReason::{self, Changed, OldContentFails, OutageOver, PauseOver},
    RollbackCause::{self, Aborted, Crashed, Gate, NeverWorked, RefusedByCanary},
    RolledBack, RolloutState,
};

use crate::decide::{
    facts::Times,
    rejections::{Facts, Failure, Rejections, next_try, pause_after},
};

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

fn rejection(cause: RollbackCause, kind: RejectedKind) -> Rejection {
    let rollback = RolledBack {
        revision: 2,
        hash: "bad".into(),
        inputs: None,
        reason: String::new(),
        at: Timestamp::UNIX_EPOCH,
    };
    Rejection {
        kind,
        has_spare_pod: true,
        ..Rejection::new(rollback, cause)
    }
}

/// The facts that give one reason.
fn facts_for(reason: ReturnReason) -> Facts {
    Facts {
        has_changed: reason == Changed,
        is_outage_over: reason == OutageOver,
        old_content_fails: reason == OldContentFails,
        is_pause_over: reason == PauseOver,
        ..Facts::NONE
    }
}

/// The seconds at which a change is tried again, if these facts always hold and it always fails.
fn tries(mut last: Rejection, facts: Facts, failure: Failure) -> Vec<i64> {
    let inputs = super::inputs();
    let (mut state, mut all) = (RolloutState::default(), Vec::new());
    last.first_at = Some(last.rollback.at);
    loop {
        last.retry_at = pause_after(&last, failure, Times::default());
        let Some(reason) = next_try(&last, &facts).filter(|_| all.len() < 100) else {
            return all;
        };
        let at = last
            .retry_at
            .filter(|_| reason == PauseOver)
            .unwrap_or(last.rollback.at);
        all.push(at.as_second());
        Rejections::of(&mut state).try_again(last, reason, &inputs);
        last = state.health.rejections.remove(0);
        (last.rollback.revision, last.rollback.at) = (last.rollback.revision + 1, at);
    }
}

#[test]
fn an_outage_gives_one_try_and_failing_old_content_five() {
    let count = |cause, facts| tries(rejection(cause, Settings), facts, Failure::Other).len();
    assert_eq!(count(Crashed, facts_for(OutageOver)), 1);
    assert_eq!(count(Gate, facts_for(OldContentFails)), 5);
    assert_eq!(count(Crashed, Facts::NONE), 0);

    let lacks_secret = Facts {
        lacks_secret: true,
        ..facts_for(OldContentFails)
    };
    assert_eq!(count(RefusedByCanary, facts_for(OldContentFails)), 0);
    assert_eq!(count(RefusedByCanary, lacks_secret), 5);
}

#[test]
fn a_pause_gives_few_tries_unless_they_cost_no_request() {
    use Failure::{AtStart, AtWork, Other};
    let for_an_hour = vec![120, 360, 840, 1800, 3600];
    let alone = Rejection {
        has_spare_pod: false,
        ..rejection(NeverWorked, Secrets)
    };
    let stuck = Rejection {
        outage: Some(Outage::Hook),
        ..rejection(RollbackCause::Rejected, Secrets)
    };
    #[rustfmt::skip]
    let cases = [
        ("no pod has started", rejection(NeverWorked, Settings), AtStart, vec![120, 420]),
        ("a pod has served", rejection(Crashed, Mixed), AtWork, vec![120]),
        ("a gate has failed", rejection(Gate, Mixed), Other, vec![]),
        ("a check has refused", rejection(RefusedByCanary, Settings), Other, vec![]),
        ("no pod starts with a Secret", rejection(NeverWorked, Secrets), AtStart, for_an_hour.clone()),
        ("a check refuses a Secret", rejection(RefusedByCanary, Secrets), Other, for_an_hour),
        ("a Secret fails a gate", rejection(Gate, Secrets), Other, vec![120]),
        ("a hook may have kept the Secret", stuck, Other, vec![120]),
        ("no other pod would serve", alone, AtStart, vec![]),
    ];
    for (case, rejection, failure, expected) in cases {
        assert_eq!(
            tries(rejection, facts_for(PauseOver), failure),
            expected,
            "{case}"
        );
    }
    let offers = tries(rejection(Gate, Independent), facts_for(PauseOver), Other);
    assert_eq!(offers.last(), Some(&3600), "{offers:?}");
}

#[test]
fn only_a_protected_workloads_new_pod_spec_ends_an_abort() {
    for kind in [Settings, Mixed, Secrets, Independent] {
        for reason in [Changed, OutageOver, OldContentFails, PauseOver] {
            let facts = Facts {
                lacks_secret: true,
                ..facts_for(reason)
            };
            assert_eq!(
                tries(rejection(Aborted, kind), facts, Failure::AtStart),
                [0; 0]
            );
        }
    }
    let release = Facts {
        has_new_protected_spec: true,
        ..Facts::NONE
    };
    assert_eq!(
        next_try(&rejection(Aborted, Settings), &release),
        Some(Changed)
    );
}

#[test]
fn the_manual_has_one_row_for_each_reason() {
    let page = fs::read_to_string(root().join("docs/config/health.md")).unwrap();
    let (_, table) = page.split_once("| Reason | What Quorate knows").unwrap();
    let rows = table
        .lines()
        .skip(2)
        .take_while(|line| line.starts_with('|'));
    let documented: Vec<_> = rows.filter_map(|row| row.split('`').nth(1)).collect();
    let reasons = [Changed, OutageOver, OldContentFails, PauseOver];
    assert_eq!(documented, reasons.map(|reason| format!("{reason:?}")));
}

/// The statements of some code that change a record of rejected changes.
fn writes_in(code: &str) -> Vec<String> {
    const RECORDS: [&str; 2] = ["rolled_back", "health.rejections"];
    const CHANGES: [&str; 9] = [
        "=",
        ".take",
        ".retain",
        ".insert",
        ".push",
        ".clear",
        ".iter_mut",
        ".as_mut",
        ".extend",
    ];
    let shipped = code.split("#[cfg(test)]").next().unwrap();
    let statements = shipped.split([';', '{']).map(|text| {
        text.replace("()", "call")
            .replace([' ', '\n', '(', ')'], "")
    });
    let writes = |text: &String| {
        RECORDS.iter().any(|record| {
            let is_changed = |change| {
                text.replace("==", "")
                    .replace("=>", "")
                    .contains(&format!(".{record}{change}"))
            };
            let is_lent = text
                .split("&mut")
                .skip(1)
                .any(|place| place.split(',').next().unwrap().ends_with(record));
            (CHANGES.into_iter().any(is_changed)
                || is_lent
                || text.contains(&format!("{record}:Some")))
                && !text.starts_with("status.")
        })
    };
    statements.filter(writes).collect()
}

#[test]
fn no_other_module_writes_the_records() {
    for write in [
        "state.rolled_back = None",
        "(state.health.rejections).retain(f)",
        "let all = &mut health.rejections",
    ] {
        assert_eq!(writes_in(write).len(), 1, "{write}");
    }
    let mut paths = vec![root().join("libs/judge/src"), root().join("operator/src")];
    while let Some(path) = paths.pop() {
        let name = path.file_stem().unwrap();
        if name == "rejections" || name == "tests" {
            continue;
        }
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.map(|entry| entry.unwrap().path()));
        } else {
            let writes = writes_in(&fs::read_to_string(&path).unwrap());
            assert_eq!(writes, [""; 0], "{}", path.display());
        }
    }
}
