//! The same for the configs in `cli/tests/states/configs`.

use quorate_crds::{ChangeOutcome, ConfigUsers, DistributedConfigStatus};
use serde_json::Value;

use super::*;
use crate::{
    account::{display::line, pod_log::COMPANION},
    format::Tone,
    goal::Goal,
    outcome::ConfigOutcome,
};

/// Each state with the exit code of `status --exit-code`.
const STATES: [(&str, u8); 18] = [
    ("baking", 4),
    ("behind-a-pin", 3),
    ("canary-step", 4),
    ("changed-back", 0),
    ("failing", 3),
    ("held", 3),
    ("invalid", 3),
    ("malformed", 3),
    ("paused", 4),
    ("reaching-the-pods", 4),
    ("source-missing", 3),
    ("stable", 0),
    ("suspended", 3),
    ("taken-back", 3),
    ("unchanged", 0),
    ("undone", 0),
    ("voted-down", 3),
    ("voting", 4),
];

fn config(state: &str) -> DistributedConfig {
    let text = fs::read(folder().join(format!("configs/{state}.json"))).unwrap();
    let stored: Value = serde_json::from_slice(&text).unwrap();
    let status: DistributedConfigStatus = from_value(stored["status"].clone()).unwrap();
    config_with(&|config| {
        config.metadata.annotations = from_value(stored["annotations"].clone()).unwrap();
        config.metadata.generation = status.observed_generation;
        config.spec.rollout = from_value(json!({"strategy": "Canary"})).unwrap();
        config.status = Some(status.clone());
    })
}

/// The screen, with what a user who may read everything gets of the change.
fn screen(state: &str) -> Screen {
    let mut screen = Screen::of(&config(state));
    let is_unsettled =
        |outcome: ChangeOutcome| outcome.is_failure() || outcome == ChangeOutcome::Trying;
    let change = screen.subject.account.change.clone();
    if let Some(change) = change.filter(|change| is_unsettled(change.outcome)) {
        let content = &mut screen.evidence.content;
        let edited = change
            .sources
            .iter()
            .filter(|source| !source.keys.is_empty());
        content.files = edited.map(|_| file("-  size: 20\n+  size: 0\n")).collect();
        content
            .containers
            .extend(change.witness.map(|witness| FailedContainer {
                name: witness.refused_by.map_or("app", |_| COMPANION).into(),
                ..container("pool size must be positive\n")
            }));
    }
    screen
}

#[test]
fn each_state_has_the_text_in_its_file() {
    for (state, _) in STATES {
        assert_file_has(&format!("configs/{state}"), &text(&screen(state)));
    }
    let statuses =
        ["stable", "canary-step", "failing", "behind-a-pin"].map(|state| screen(state).status);
    let account = screen("changed-back").subject.account;
    assert_file_has(
        "configs/list",
        &tables::subjects(PLAIN, &statuses, false, now(&account)),
    );
    assert_file_has(
        "configs/history",
        &tables::changes(PLAIN, account.changes(), now(&account)),
    );
}

#[test]
fn a_config_is_not_ready_while_none_of_its_pods_is() {
    let mut starting = config("stable");
    let account = starting.status.as_mut().unwrap().account.as_mut().unwrap();
    account.pods.iter_mut().for_each(|pods| pods.ready = false);
    assert_eq!(
        ConfigOutcome::overall(&starting, false),
        ConfigOutcome::InProgress
    );
}

#[test]
fn an_account_changes_no_exit_code() {
    let exits = |config: &DistributedConfig| {
        (
            ConfigOutcome::overall(config, false).exit().code(),
            Goal::Delivered.reached(config),
        )
    };
    for (state, code) in STATES {
        let (with_account, mut plain) = (config(state), config(state));
        plain.status.as_mut().unwrap().account = None;
        assert_eq!(exits(&with_account).0, code, "{state}");
        assert_eq!(exits(&with_account), exits(&plain), "{state}");
    }
    assert_eq!(exits(&config("behind-a-pin")).1, Some(Exit::Failed));
}

#[test]
fn watch_says_one_thing_by_word_outcome_and_exit_code() {
    let with_users = |rejected, waiting| {
        let mut config = config("stable");
        let users = ConfigUsers {
            rejected,
            waiting,
            ..ConfigUsers::default()
        };
        config
            .status
            .as_mut()
            .unwrap()
            .account
            .as_mut()
            .unwrap()
            .users = Some(Box::new(users));
        config
    };
    let said = |config: &DistributedConfig, goal: Goal| {
        let screen = Screen::watched(config, goal);
        let word = line(&screen, &screen.status)
            .split(':')
            .next()
            .unwrap()
            .to_owned();
        let exit = goal.reached(config).map(Exit::code);
        format!("{word} {:?} {exit:?}", screen.status.outcome)
    };
    let [ready, warning, waits, failed] = [
        "Ready Ready Some(0)",
        "Warning Ready Some(0)",
        "Progressing InProgress None",
        "Failed Failed Some(3)",
    ];
    for (rejected, waiting, expected) in [(0, 0, ready), (0, 2, waits), (1, 1, failed)] {
        let config = with_users(rejected, waiting);
        assert_eq!(said(&config, Goal::Shared), expected);
        let beside_own_pods = if rejected > 0 { failed } else { ready };
        assert_eq!(said(&config, Goal::Delivered), beside_own_pods);
        let is_green = text(&Screen::watched(&config, Goal::Shared)).contains(": up to date");
        assert_eq!(is_green, expected == ready);
    }
    for (state, _) in STATES {
        let said = said(&config(state), Goal::Delivered);
        assert!(
            [ready, warning, waits, failed].contains(&said.as_str()),
            "{state}: {said}"
        );
    }
}

#[test]
fn only_a_config_whose_pods_have_what_was_written_is_green() {
    let states = STATES.into_iter().map(|(state, _)| state);
    let green = states.filter(|state| screen(state).subject.tone() == Tone::Good);
    assert_eq!(
        green.collect::<Vec<_>>(),
        ["changed-back", "stable", "unchanged"]
    );
}
