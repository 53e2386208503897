//! What the plugin prints for the accounts in `cli/tests/states`, which the operator's tests write.
//! To write the texts anew, run `QUORATE_UPDATE=1 cargo test -p quorate-cli --lib account`.

mod configs;

use std::{env, fs, path::PathBuf};

use jiff::{SignedDuration, Timestamp};
use quorate_crds::{Account, DistributedConfig, WorkloadAction, names};
use quorate_resolve::{failure::FailedContainer, workload::field_changes};
use serde_json::{from_value, json};

use super::{Subject, commands::check_undo, display, evidence::Evidence, screen::Screen, tables};
use crate::{
    account::view::StatusView,
    difference::{FileChange, FileDiff},
    exit::Exit,
    format::Style,
    pending,
    testing::{PLAIN, config_with},
};

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/states")
}

fn states() -> Vec<String> {
    let files = fs::read_dir(folder())
        .unwrap()
        .map(|file| file.unwrap().file_name());
    let names = files.filter_map(|name| Some(name.to_str()?.strip_suffix(".json")?.to_owned()));
    let mut names: Vec<_> = names.collect();
    names.sort();
    assert!(names.len() > 10, "{names:?}");
    names
}

fn account(state: &str) -> Account {
    serde_json::from_slice(&fs::read(folder().join(format!("{state}.json"))).unwrap()).unwrap()
}

fn config(state: &str) -> DistributedConfig {
    config_with(&|config| {
        config.spec =
            from_value(json!({"workload": {"kind": "Deployment", "name": "web"}})).unwrap();
        config.status.as_mut().unwrap().account = Some(account(state).into());
    })
}

/// Twenty seconds after the state began.
fn now(account: &Account) -> Timestamp {
    account.since.0 + SignedDuration::from_secs(20)
}

fn file(diff: &str) -> FileDiff {
    FileDiff {
        hidden_change: false,
        path: "configmap/web/MODE".into(),
        change: FileChange::Changed,
        secret: false,
        mode: None,
        diff: Some(format!("--- a\n+++ b\n@@ -1 +1 @@\n{diff}")),
        binary: None,
    }
}

fn container(log: &str) -> FailedContainer {
    FailedContainer {
        name: "app".into(),
        message: String::new(),
        log: log.into(),
    }
}

/// The screen, with what a user who may read everything gets of the change.
fn screen(state: &str) -> Screen {
    let (mut screen, mut evidence) = (Screen::of(&config(state)), Evidence::default());
    if let Some(change) = screen
        .subject
        .shown_change()
        .filter(|change| change.to.is_some())
    {
        let pods = |image, mode| json!({"spec": {"containers": [{"image": image, "env": [{"name": "MODE", "value": mode}]}]}});
        evidence.fields = field_changes(&pods("web:1.7", "ok"), &pods("web:1.8", "leak"));
        evidence
            .fields
            .retain(|field| change.fields.contains(&field.name));
        evidence
            .content
            .files
            .extend(change.sources.iter().map(|_| file("-ok\n+leak\n")));
        let log = container("listening on :8080\npanic: connection pool exhausted\n");
        evidence
            .content
            .containers
            .extend(change.outcome.is_failure().then_some(log));
    }
    screen.evidence = evidence;
    screen
}

fn text(screen: &Screen) -> String {
    screen.text(PLAIN, now(&screen.subject.account))
}

#[track_caller]
fn assert_fits(text: &str) {
    assert!(text.lines().count() < 24, "{text}");
    assert!(
        text.lines().all(|line| line.chars().count() <= 100),
        "{text}"
    );
}

#[track_caller]
fn assert_file_has(name: &str, text: &str) {
    let path = folder().join(format!("{name}.txt"));
    if env::var_os("QUORATE_UPDATE").is_some() {
        fs::write(&path, text).unwrap();
    }
    assert_eq!(fs::read_to_string(path).unwrap(), text, "{name}");
    assert_fits(text);
}

/// The owner of a workload knows none of the words of a sidecar's config.
#[track_caller]
fn assert_is_in_file(name: &str, text: &str) {
    assert_file_has(name, text);
    for word in ["publish", "candidate", "applied", "revision", "sha256"] {
        assert!(!text.to_lowercase().contains(word), "{name}: {text}");
    }
}

#[test]
fn each_state_has_the_text_in_its_file() {
    for state in states() {
        assert_is_in_file(&state, &text(&screen(&state)));
    }
    let mut outdated = screen("stable");
    outdated.awaited = Some("only 1 of 3 pods are ready, and Quorate has not said why".into());
    assert_is_in_file("outdated", &text(&outdated));
}

#[test]
fn the_lists_have_the_text_in_their_files() {
    let named = [
        ("api", "stable"),
        ("cart", "trying"),
        ("search", "failing"),
        ("web", "halted"),
        ("worker", "taken-back"),
    ];
    let statuses = named.map(|(name, state)| {
        let mut status = StatusView::of(&config(state));
        status
            .subject
            .as_mut()
            .unwrap()
            .workload
            .as_mut()
            .unwrap()
            .name = name.into();
        status
    });
    let now = now(&account("failing"));
    assert_is_in_file("list", &tables::subjects(PLAIN, &statuses, true, now));
    let history = account("rolled-back-by-helm").history;
    assert_is_in_file("history", &tables::changes(PLAIN, &history, now));
}

#[test]
fn long_texts_give_way_to_the_first_line_and_the_next_step() {
    let mut screen = screen("halted");
    let long = "word ".repeat(120);
    let account = &mut screen.subject.account;
    (account.cause, account.notes) = (Some(long.clone()), vec![long.clone(); 8]);
    account.pods = vec![account.pods.clone(); 5].concat();
    account.pods[0].state = "x".repeat(300);
    screen.warnings = vec![long.clone(); 3];
    screen.evidence.content.files = vec![file(&format!("+{long}\n").repeat(50)); 3];
    let log = format!("first\n{}\u{1b}[2J\tlast\n", format!("{long}\n").repeat(50));
    screen.evidence.content.containers = vec![container(&log)];
    let shown = text(&screen);
    assert_fits(&shown);
    for part in [
        "release halted",
        "`helm rollback web 1 -n shop`",
        "\u{fffd}[2J    last",
        "-o wide",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert!(!shown.contains("| first"), "{shown}");
    let wide = screen.text(
        Style {
            wide: true,
            ..PLAIN
        },
        Timestamp::UNIX_EPOCH,
    );
    assert!(wide.contains("| first") && wide.contains(&"x".repeat(300)));
}

#[test]
fn a_terminal_shows_the_time_left() {
    let screen = screen("trying");
    let end = screen
        .subject
        .account
        .bake
        .clone()
        .unwrap()
        .ends_at
        .unwrap()
        .0;
    let before = |seconds| {
        screen.text(
            Style {
                live: true,
                ..PLAIN
            },
            end - SignedDuration::from_secs(seconds),
        )
    };
    assert!(before(41).contains(", 41s to go.") && before(40).contains(", 40s to go."));
    assert!(before(10).matches('█').count() > before(41).matches('█').count());
    assert!(!before(-5).contains("to go"));
}

#[test]
fn only_a_workload_that_runs_what_was_deployed_is_green() {
    let is_green = |screen: &Screen| {
        let style = Style {
            colour: true,
            ..PLAIN
        };
        screen
            .text(style, Timestamp::UNIX_EPOCH)
            .starts_with("\u{1b}[32m")
    };
    let green = states()
        .into_iter()
        .filter(|state| is_green(&screen(state)));
    assert_eq!(green.collect::<Vec<_>>(), ["rolled-back-by-helm", "stable"]);
    let awaited = Some("the last command".into());
    assert!(!is_green(&Screen {
        awaited,
        ..screen("stable")
    }));
}

#[test]
fn an_account_that_the_operator_could_not_renew_shows_no_pods() {
    let mut config = config("stable");
    let status = config.status.as_mut().unwrap();
    status.account.as_mut().unwrap().state = quorate_crds::WorkloadState::Unknown;
    status.conditions[0].message = "upgrade the operator".into();
    let shown = text(&Screen::of(&config));
    assert!(
        shown.contains("upgrade the operator") && !shown.contains("serving"),
        "{shown}"
    );
}

#[test]
fn a_pipe_gets_no_line_for_pods_that_come_and_go() {
    let (before, mut after) = (account("trying"), account("trying"));
    (after.serving, after.pods, after.bake) = ("no pod is serving".into(), Vec::new(), None);
    assert!(!display::is_other_state(&before, &after));
    for state in ["trying-without-its-image", "rolling-out", "halted"] {
        assert!(display::is_other_state(&before, &account(state)), "{state}");
    }
}

#[test]
fn a_verdict_is_outdated_until_the_operator_has_seen_the_last_command() {
    let mut config = config("halted");
    assert!(!pending::has_command(&config));
    let annotations = [(names::RETRY.to_owned(), "2".to_owned())].into();
    let seen = Account::commands_in(&annotations);
    config.metadata.annotations = Some(annotations);
    assert!(pending::has_command(&config));
    config
        .status
        .as_mut()
        .unwrap()
        .account
        .as_mut()
        .unwrap()
        .observed_commands = seen;
    assert!(!pending::has_command(&config));
}

#[test]
fn an_undo_that_cannot_help_names_what_can() {
    for (state, instead) in [
        (
            "halted",
            "To roll it back, run `helm rollback web 1 -n shop`.",
        ),
        ("halted-in-an-outage", "`helm rollback web 1 -n shop`"),
        ("held", "`kubectl quorate allow deployment/web -n shop`"),
        ("waiting", "Revert it where it was made."),
        ("failing", "`kubectl describe pod"),
    ] {
        let error = check_undo(&config(state)).unwrap_err();
        let start = "Deployment shop/web: nothing was changed, because ";
        assert!(
            error.message.starts_with(start) && error.message.contains(instead),
            "{error}"
        );
        assert_eq!(error.exit, Exit::Failed);
    }
    for state in ["stable", "trying", "trying-an-edit", "taken-back"] {
        assert_eq!(check_undo(&config(state)), Ok(()), "{state}");
    }
    let halt = Subject::protected(&config("trying"))
        .unwrap()
        .effect(WorkloadAction::Halt);
    assert!(
        halt.contains("is halted") && halt.contains("helm rollback"),
        "{halt}"
    );
}

#[test]
fn long_values_show_where_they_differ() {
    for (values, expected) in [
        (["ok", "leak"], ["ok", "leak"]),
        (["level=info", "level=warn"], ["level=info", "level=warn"]),
        (
            ["a --port=8080", "b --port=8080"],
            ["a --port=…", "b --port=…"],
        ),
        (
            ["äpp --port=80 -v", "äpp --port=81 -v"],
            ["…ort=80 -v", "…ort=81 -v"],
        ),
    ] {
        assert_eq!(super::layout::cut_pair(values, 10), expected);
    }
}

#[test]
fn an_upgraded_workload_does_not_deny_its_earlier_changes() {
    let shown = |revision| {
        let mut screen = screen("stable");
        let account = &mut screen.subject.account;
        let mut first = account.history.pop().unwrap();
        first.to.as_mut().unwrap().revision = Some(revision);
        account.change = Some(first);
        text(&screen)
    };
    assert!(shown(1).contains("none since the record began"));
    assert!(shown(2).contains("lists earlier ones") && !shown(2).contains("none since"));
}
