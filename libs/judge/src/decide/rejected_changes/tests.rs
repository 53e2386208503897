use std::{fs, path::Path};

use jiff::Timestamp;
use quorate_crds::{
    ContentStanding, Proof, ReleaseContent, ReturnReason,
    ReturnReason::*,
    RollbackCause::{self, Aborted, Crashed, VotedDown},
    RolledBack, StartUp,
};
use serde_json::{from_value, json};

use super::*;
use crate::decide::facts::Times;

const REASONS: [ReturnReason; 17] = [
    OutageOver,
    OldFilesDidNotHelp,
    GateRecovered,
    RecoveredWithIt,
    StartMayHaveFailedByChance,
    OldContentFails,
    SecretsFirst,
    ServerHasSecret,
    JointTrial,
    Offer,
    RotationOver,
    NewPodSpec,
    OnlyOldPodsRejected,
    NewPodsCannotStart,
    NewPodsRecovered,
    PasswordNeedsIt,
    PodsReplaced,
];

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// The state after revision 2 was rolled back for this cause, with so many retries behind it.
fn rejected(cause: RollbackCause, retries: u8) -> (RolloutState, RolledBack) {
    let rollback = json!({"revision": 2, "hash": "bad", "reason": "", "at": Timestamp::UNIX_EPOCH});
    let record =
        json!({"rollback": rollback, "standing": "Blamed", "cause": cause, "retries": retries});
    let rollback: RolledBack = from_value(rollback).unwrap();
    let mut state = RolloutState {
        highest: 2,
        ..RolloutState::default()
    };
    RejectedChanges::of(&mut state).reject(rollback.clone(), from_value(record).unwrap());
    (state, rollback)
}

/// The state after the return, unless the reason has changed nothing.
fn returned(cause: RollbackCause, retries: u8, reason: ReturnReason) -> Option<RolloutState> {
    let (before, rollback) = rejected(cause, retries);
    let mut state = before.clone();
    let comeback = Comeback {
        reason,
        occasion: Occasion::Evidence(Times::default()),
        code: None,
        at: Timestamp::UNIX_EPOCH,
    };
    let comeback = match ReturnRule::of(reason).budget {
        Budget::OnceFor(Unit::PodSpec) => Comeback {
            occasion: Occasion::Release(None),
            ..comeback
        },
        Budget::OnceFor(Unit::Replacement) => Comeback {
            occasion: Occasion::NewTemplate(rollback.at),
            ..comeback
        },
        _ => comeback,
    };
    let has_returned = RejectedChanges::of(&mut state).bring_back(&rollback, comeback);
    assert_eq!(has_returned, state != before, "{reason:?}");
    has_returned.then_some(state)
}

/// Whether a reason may bring back a change that was rolled back for this cause. With `is_spent`,
/// the records and the occasion say that the change has had all tries for that reason.
fn may(reason: ReturnReason, cause: RollbackCause, is_spent: bool) -> bool {
    let (mut state, mut rollback) = rejected(cause, 0);
    let source = |name: &str, revision: i64| -> RejectedSource {
        from_value(
            json!({"source": name, "digest": name, "revision": revision, "since": rollback.at}),
        )
        .unwrap()
    };
    let mut sources = [source("configmap/a", 1), source("secret/b", 2)];
    let content = json!({"hash": "bad", "stage": "Trying", "after": 2});
    let mut content: ReleaseContent = from_value(content).unwrap();
    let template_at = rollback.at;
    if is_spent {
        let record = &mut state.health.rejected[0];
        match ReturnRule::of(reason).budget {
            Budget::Once => record.retries = 1,
            Budget::Retries(most) => record.retries = most,
            Budget::Excuses => record.excuses = LAST_EXCUSE,
            Budget::Hour => {
                record.offered_since = Some(rollback.at);
                rollback.at = Timestamp::from_second(3600).unwrap();
            }
            Budget::OnceFor(Unit::Value) => sources[0].tried_without = vec!["secret/b".into()],
            Budget::OnceFor(Unit::Pair) => sources[0].tried_with = Some("secret/b".into()),
            Budget::OnceFor(Unit::PodSpec) => {
                content.after = 1;
                let start = StartUp::default();
                state.proven.push(Proof {
                    hash: "good".into(),
                    code: "code".into(),
                    start,
                    at: rollback.at,
                });
            }
            Budget::OnceFor(Unit::Release | Unit::Password) => content.is_retried = true,
            Budget::OnceFor(Unit::Replacement) => rollback.at = Timestamp::from_second(1).unwrap(),
        }
    }
    state.health.rejected_sources = sources.to_vec();
    let occasion = match reason {
        JointTrial => Occasion::Sources(&sources),
        NewPodSpec => Occasion::PodSpec("code"),
        OnlyOldPodsRejected | NewPodsCannotStart | NewPodsRecovered => {
            Occasion::Release(Some(&content))
        }
        PasswordNeedsIt => Occasion::Password {
            content: &content,
            was_tried: true,
        },
        PodsReplaced => Occasion::NewTemplate(template_at),
        _ => Occasion::Evidence(Times::default()),
    };
    may_return(&state, &rollback, reason, occasion)
}

#[test]
fn the_table_enforces_the_budget_of_every_reason() {
    for reason in REASONS {
        assert!(may(reason, Crashed, false), "{reason:?}");
        assert!(!may(reason, Crashed, true), "{reason:?}");
    }
}

#[test]
fn only_a_new_pod_spec_of_a_protected_workload_overrides_an_abort() {
    for reason in REASONS {
        assert_eq!(
            may(reason, Aborted, false),
            reason == NewPodSpec,
            "{reason:?}"
        );
    }
    assert!(returned(VotedDown, 0, OnlyOldPodsRejected).is_some());
    assert!(returned(VotedDown, 0, ServerHasSecret).is_none());
}

#[test]
fn a_spent_budget_brings_nothing_back() {
    for (reason, most) in [
        (OutageOver, 1),
        (StartMayHaveFailedByChance, 2),
        (ServerHasSecret, 3),
    ] {
        let last = returned(Crashed, most - 1, reason).unwrap();
        assert_eq!(last.rejected("bad").unwrap().retries, most);
        assert_eq!(returned(Crashed, most, reason), None, "{reason:?}");
    }
}

#[test]
fn a_try_that_new_pods_have_earned_costs_no_retry() {
    for reason in [
        NewPodSpec,
        OnlyOldPodsRejected,
        NewPodsCannotStart,
        PodsReplaced,
    ] {
        let state = returned(Crashed, 1, reason).unwrap();
        let record = state.rejected("bad").unwrap();
        assert_eq!(
            (record.standing, record.retries),
            (ContentStanding::Retried, 0)
        );
    }
}

#[test]
fn the_reason_of_a_return_lasts_until_another_change_begins() {
    let reason_after = |trials: &[&str]| {
        let mut state = returned(Crashed, 0, OutageOver).unwrap();
        for hash in trials {
            state.highest += 1;
            RejectedChanges::of(&mut state).forget_for_trial(hash);
        }
        state.health.returned.map(|last| last.reason)
    };
    assert_eq!(reason_after(&["bad"]), Some(OutageOver));
    assert_eq!(reason_after(&["password", "bad"]), Some(OutageOver));
    assert_eq!(reason_after(&["bad", "next"]), None);
}

#[test]
fn the_manual_has_the_table_of_returns() {
    let row = |reason: ReturnReason| {
        let rule = ReturnRule::of(reason);
        let how_often = match rule.budget {
            Budget::Once | Budget::Retries(1) => "Once".to_owned(),
            Budget::Retries(most) => format!("Up to {most} times"),
            Budget::Excuses => format!("Up to {LAST_EXCUSE} times"),
            Budget::Hour => "For an hour".to_owned(),
            Budget::OnceFor(Unit::PodSpec) => "Once for each pod spec".to_owned(),
            Budget::OnceFor(each) => {
                format!("Once for each {}", format!("{each:?}").to_lowercase())
            }
        };
        let ways = rule.serves.iter().map(|way| format!("{way:?}"));
        let ways = ways.collect::<Vec<_>>().join(", ");
        [
            format!("`{reason:?}`"),
            how_often,
            ways,
            format!("{:?}", rule.overrides),
        ]
    };
    let page = fs::read_to_string(root().join("docs/config/health.md")).unwrap();
    let (_, table) = page.split_once("| Reason | What Quorate knows").unwrap();
    let lines = table
        .lines()
        .skip(2)
        .take_while(|line| line.starts_with('|'));
    let documented = lines.map(|line| {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        [1, 3, 4, 5].map(|index| cells[index].to_owned())
    });
    assert_eq!(documented.collect::<Vec<_>>(), REASONS.map(row));

    // The table of the code has one more row, for a reason that this version does not know.
    let rows = include_str!("reasons.rs").matches("  Reason::").count();
    assert_eq!(rows, REASONS.len() + 1);
}

/// The statements of some code that change a record of rejected changes.
fn writes_in(code: &str) -> Vec<String> {
    const RECORDS: [&str; 4] = [
        "rolled_back",
        "health.rejected",
        "rejected_sources",
        "rejected_parts",
    ];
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
        "(state.health.rejected).retain(f)",
        "let all = &mut health.rejected_parts",
    ] {
        assert_eq!(writes_in(write).len(), 1, "{write}");
    }
    let mut paths = vec![root().join("libs/judge/src"), root().join("operator/src")];
    while let Some(path) = paths.pop() {
        let name = path.file_stem().unwrap();
        if name == "rejected_changes" || name == "tests" {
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
