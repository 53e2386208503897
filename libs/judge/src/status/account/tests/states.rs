//! The account of each state.

use std::{env, fs, path::Path};

use quorate_crds::{
    RestartState, WorkloadAction as Action, WorkloadState as State, names::STAMP_ASIDE,
};
use quorate_resolve::{Problem, ProblemKind, Problems};

use super::{
    super::{Told, without_verdict, workload::add_readers},
    story::{CRASHING, OLD, Story, source, time, worker},
};
use crate::{
    Reason,
    decide::{
        sources::Hold,
        tests::verdicts::shop::Doing::{Crashed, Down, Pending, Serving, Starting},
    },
    observed::health::{Awaited, PodHealth, Waits},
    status::run_failed,
};

fn lacks_its_image(health: &mut PodHealth) {
    let waits = Waits {
        what: Awaited::Image,
        reason: "ImagePullBackOff (image web:1.8)".into(),
    };
    if std::mem::take(&mut health.start.is_unplaced) {
        health.waits = Some(waits.into());
    }
}

fn image() -> Story {
    Story::release("image web:1.8", "helm")
}

fn emptied() -> Story {
    let mut story = Story::at_rest().holding("configmap/web", Some(Hold::Unfit));
    let reason = "configmap/web has become empty, which looks like an accident";
    let problem = Problem::new(ProblemKind::TransitionDenied, reason).advising("allow it");
    story.problems = Some(Problems(vec![problem]));
    story.findings.denied = Some("a..b".into());
    story.run()
}

fn unreachable() -> Told {
    let story = Story::at_rest();
    let (config, error) = (story.config(), "the API server does not answer");
    let conditions = run_failed(&config, Reason::RequestFailed, None, &error);
    without_verdict(
        (&config, Some(story.account())),
        &conditions,
        None,
        time(1000),
    )
}

/// The name of each file, with the state and the commands that it must have.
fn states() -> Vec<(&'static str, Told, State, &'static [Action])> {
    let told = |story: Story| story.told.unwrap();
    let mut taken_back = told(Story::taken_back());
    let readers = ["CronJob report", "Deployment worker"];
    let readers = readers.map(|reader| ("configmap/web".to_owned(), reader.to_owned()));
    add_readers(&mut taken_back.account, &readers);
    let pioneer =
        Story::at_rest().holding("configmap/web", Some(Hold::Pioneer(Some(worker().into()))));
    let rejected = Story::at_rest().holding("secret/db", Some(Hold::RejectedBy(worker().into())));
    let imageless = image().with(|story| story.shop.amend = lacks_its_image);
    let after_the_canary = [OLD, OLD, ("new", Serving(95)), ("new", Serving(3))];
    let differing = |story: &mut Story| {
        story.findings.differing_secrets = vec![(source("secret/db"), worker().into())];
    };
    let aside = |story: &mut Story| story.shop.workload.template.stamp = Some(STAMP_ASIDE.into());
    let in_an_outage = [
        ("old", Down(40)),
        ("old", Down(40)),
        ("old", Down(40)),
        CRASHING,
    ];
    let (trial, of_release) = (
        &[Action::Promote, Action::Undo],
        &[Action::Promote, Action::Halt],
    );
    let halt = &[Action::Retry, Action::Promote];
    #[rustfmt::skip]
    let all: Vec<(_, _, _, &[_])> = vec![
        ("stable", told(image().passed()), State::Stable, &[]),
        ("waiting", told(pioneer.run()), State::Waiting, &[Action::Retry]),
        ("trying", told(image().canary(20, ("new", Serving(19)))), State::Trying, of_release),
        ("trying-an-edit", told(Story::edit()), State::Trying, trial),
        ("trying-without-its-image", told(imageless.canary(30, ("new", Pending))), State::Trying, of_release),
        ("rolling-out", told(image().then(100, &after_the_canary)), State::RollingOut, of_release),
        ("halted", told(Story::halted()), State::Halted, halt),
        ("halted-in-an-outage", told(Story::halted().then(60, &in_an_outage)), State::Halted, halt),
        ("rolled-back-by-helm", told(Story::halted().rolled_back_by_its_tool(&[OLD; 3])), State::Stable, &[]),
        ("taken-back", taken_back, State::TakenBack, &[Action::Retry]),
        ("held", told(emptied()), State::Held, &[Action::Allow]),
        ("held-for-another-workload", told(rejected.run()), State::Held, &[Action::Retry]),
        ("failing", told(Story::at_rest().then(900, &[OLD, ("old", Crashed(3)), ("old", Crashed(3))])), State::Failing, &[]),
        ("secrets-differ", told(Story::at_rest().with(differing).run()), State::SecretsDiffer, &[]),
        ("unprotected", told(Story::at_rest().with(aside).run()), State::Unprotected, &[]),
        ("unknown", unreachable(), State::Unknown, &[]),
    ];
    all
}

#[test]
fn each_state_has_the_account_in_its_file() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cli/tests/states");
    for (name, Told { account, .. }, ..) in states() {
        let path = folder.join(format!("{name}.json"));
        let text = serde_json::to_string_pretty(&account).unwrap() + "\n";
        if env::var_os("QUORATE_UPDATE").is_some() {
            fs::write(&path, &text).unwrap();
        }
        assert_eq!(fs::read_to_string(path).unwrap(), text, "{name}");
    }
}

#[test]
fn each_state_offers_the_commands_that_have_an_effect() {
    for (name, Told { account, .. }, state, actions) in states() {
        assert_eq!(
            (account.state, &*account.actions),
            (state, actions),
            "{name}"
        );
        assert!(account.next.is_some() || !state.needs_person(), "{name}");
    }
}

#[test]
fn a_message_has_at_most_two_sentences_in_the_owners_words() {
    for (name, Told { conditions, .. }, ..) in states() {
        let message = conditions.message;
        assert!(message.matches(". ").count() < 2, "{name}: {message}");
        for word in ["published", "candidate", "applied", "revision", "sha256"] {
            assert!(!message.contains(word), "{name}: {message}");
        }
    }
    assert_eq!(
        Story::halted().told.unwrap().conditions.message,
        "the release of variable MODE is halted, and the old pods keep serving: web-3 crashed \
         (container app, exit code 1). Correct the release, or stop any running upgrade and run \
         `helm rollback web 1 -n shop`."
    );
}

#[test]
fn a_correction_is_advised_only_if_the_change_is_to_blame() {
    let blamed = states().into_iter().filter(|(_, told, ..)| {
        (told.account.next.as_ref()).is_some_and(|next| next.starts_with("correct"))
    });
    let blamed: Vec<_> = blamed.map(|(name, ..)| name).collect();
    assert_eq!(blamed, ["halted", "taken-back", "held"]);
    let mut undone = Story::edit();
    undone.shop = undone.shop.aborted();
    let undone = undone.run();
    assert_eq!(undone.account().state, State::TakenBack);
    assert!(
        undone
            .account()
            .next
            .as_ref()
            .unwrap()
            .starts_with("undo it in configmap/web")
    );
}

#[test]
fn the_way_back_is_that_of_the_tool_which_has_deployed() {
    for (manager, way_back) in [
        ("helm", "run `helm rollback web 1 -n shop`"),
        ("argocd-controller", "revert its commit"),
        ("helm-controller", "revert its commit"),
        (
            "kubectl-set",
            "run `kubectl rollout undo deployment/web -n shop`",
        ),
    ] {
        let story = Story::release("image web:1.8", manager).canary(25, CRASHING);
        assert_eq!(story.account().way_back.as_deref(), Some(way_back));
        assert!(story.account().next.as_ref().unwrap().ends_with(way_back));
    }
    assert_eq!(Story::edit().account().way_back, None);
}

#[test]
fn a_command_leaves_the_cause_of_a_halt() {
    let mut story = Story::halted();
    let before = story.account().clone();
    story.shop = story.shop.aborted();
    let story = story.canary(10, CRASHING);
    let after = story.account();
    assert_eq!(
        (after.state, &after.cause, &after.since),
        (State::Halted, &before.cause, &before.since)
    );
}

#[test]
fn a_change_that_joins_a_trial_is_named_beside_it() {
    let story = image().holding("secret/db", Some(Hold::Restless)).run();
    assert_eq!(story.account().state, State::Trying);
    let note = "the pods lack the change of secret/db (password), because it keeps changing";
    assert!(
        story.account().notes[0].starts_with(note),
        "{:?}",
        story.account().notes
    );
    let waiting = Story::edit().with(|story| story.restart = RestartState::Pending);
    assert_eq!(waiting.run().account().state, State::Waiting);
}

#[test]
fn nobody_is_told_to_delete_a_pod_whose_successor_cannot_start() {
    let leftover = ("new", Serving(100));
    for (successor, is_advised) in [(("old", Serving(5)), true), (("old", Pending), false)] {
        let mut story = Story::edit();
        story.shop = story.shop.aborted();
        (story.shop.amend, story.restart) = (lacks_its_image, RestartState::Failed);
        let story = story.then(30, &[leftover, successor]);
        let next = story.account().next.clone().unwrap();
        assert_eq!(next.starts_with("delete the pods"), is_advised, "{next}");
    }
}

#[test]
fn undo_is_offered_for_content_and_never_for_a_pod_spec_alone() {
    let offers_undo = |story: Story| story.account().actions.contains(&Action::Undo);
    let is_stuck = |story: Story| {
        let story = story
            .passed()
            .with(|story| story.restart = RestartState::Restarting);
        story.then(10, &[OLD, OLD, ("new", Pending)])
    };
    assert!(offers_undo(is_stuck(Story::edit())));
    assert!(!offers_undo(is_stuck(image())));
}

#[test]
fn a_workload_with_pods_of_another_version_is_not_stable() {
    let story = image().passed().then(10, &[OLD, ("new", Serving(100))]);
    assert_eq!(story.account().state, State::RollingOut);
}

#[test]
fn pods_count_as_refused_only_when_that_lasts() {
    for (seconds, is_told) in [(1, false), (60, true)] {
        let refused =
            |story: &mut Story| story.shop.workload.refused_since = Some(time(story.shop.now));
        let story = image().with(refused).then(seconds, &[OLD; 3]);
        assert_eq!(story.account().cause.is_some(), is_told, "{seconds}");
    }
}

#[test]
fn a_failure_beside_the_only_pod_names_recreate() {
    use crate::observed::Succession::{Recreate, Surge};
    for (succession, pods, shares_a_volume, is_named) in [
        (Surge, 1, true, true),
        (Surge, 1, false, false),
        (Surge, 3, true, false),
        (Recreate, 1, true, false),
    ] {
        let story = Story::taken_back().with(|story| {
            story.shop.workload.shares_a_volume = shares_a_volume;
            let state = &mut story.shop.workload.state;
            (state.succession, state.desired) = (succession, pods);
        });
        let message = story.run().told.unwrap().conditions.message;
        assert_eq!(
            message.contains("set the strategy Recreate"),
            is_named,
            "{message}"
        );
    }
}

#[test]
fn helm_goes_back_to_the_last_revision_that_has_worked() {
    for (revisions, command) in [
        (
            &[(-500, true), (-1, false), (20, false)][..],
            "rollback web 1 ",
        ),
        (
            &[(-500, true), (-400, true), (-1, true), (20, true)],
            "rollback web 2 ",
        ),
        (
            &[(-500, true), (-400, false), (-1, false)],
            "rollback web 1 ",
        ),
        (&[], "helm history web"),
    ] {
        let story = Story::halted()
            .with(|story| story.helm_history = super::story::helm_history(revisions));
        let way_back = story.run().account().way_back.clone().unwrap();
        assert!(way_back.contains(command), "{revisions:?}: {way_back}");
    }
}

#[test]
fn old_pods_that_lack_a_password_are_named_at_once() {
    for (pod, lacks) in [("old:copies", true), ("old:rotated", false)] {
        let mut story = Story::halted();
        story.shop = story.shop.rotated();
        let account = story.then(0, &[(pod, OLD.1)]).account().clone();
        assert_eq!(account.lacking_secrets == ["secret/db"], lacks);
        assert_eq!(
            account.notes.iter().any(|note| note.ends_with("web-0")),
            lacks
        );
    }
}

#[test]
fn nobody_is_told_to_delete_a_pod_whose_successor_would_fail() {
    let mut story = Story::halted();
    story.shop = story.shop.rotated().stamped();
    let pods = [
        ("old:copies", OLD.1),
        ("old:rotated", CRASHING.1),
        ("next", CRASHING.1),
    ];
    let account = story.then(30, &pods).account().clone();
    assert!(
        account
            .notes
            .iter()
            .any(|note| note.contains("delete none")),
        "{account:#?}"
    );
    assert!(account.next.unwrap().starts_with("check secret/db"));
}

#[test]
fn without_a_failed_change_only_fewer_than_half_of_the_pods_are_an_outage() {
    let state = |desired, pods: &[_]| {
        let story = Story::at_rest().with(|story| story.shop.workload.state.desired = desired);
        story.then(2000, pods).account().state
    };
    for trouble in [("old", Down(200)), ("old", Crashed(3))] {
        assert_eq!(state(3, &[OLD, OLD, trouble]), State::Waiting);
        assert_eq!(state(2, &[OLD, trouble]), State::Waiting);
        assert_eq!(state(3, &[OLD, trouble, trouble]), State::Failing);
    }
}

#[test]
fn a_failed_release_at_zero_replicas_is_not_failing() {
    let state = |desired| {
        let scaled = image().canary(20, CRASHING).with(|story| {
            story.shop.workload.state.desired = desired;
            story.shop.workload.versions[0].is_scaled_down = true;
        });
        scaled.then(10, &vec![CRASHING; desired]).account().state
    };
    assert_eq!([state(0), state(1)], [State::Halted, State::Failing]);
}

#[test]
fn a_slow_member_is_explained_and_its_deletion_left_to_a_person() {
    let next = |pods: &[_]| {
        let story = Story::edit().with(|story| {
            let workload = &mut story.shop.workload;
            (workload.state.succession, workload.wait) =
                (crate::observed::Succession::Ordered, None);
            workload.state.desired = pods.len();
        });
        story
            .then(60, pods)
            .account()
            .next
            .clone()
            .unwrap_or_default()
    };
    assert!(next(&[("new", Starting(30))]).contains("`kubectl logs web-0 -n shop`"));
    assert_eq!(next(&[("new", Starting(29))]), "");

    let (replaced, deletion) = (("typo", Starting(30)), "`kubectl delete pod web-1 -n shop`");
    assert!(next(&[OLD, replaced]).contains(deletion));
    assert!(!next(&[("old", Down(30)), replaced]).contains(deletion));
}

#[test]
fn a_restart_on_an_old_mistake_is_not_undone() {
    for (field, advises_undo) in [
        (quorate_crds::WorkloadChange::RESTART, false),
        ("image", true),
    ] {
        let story = Story::release(field, "kubectl-rollout").canary(25, CRASHING);
        let next = story.account().next.clone().unwrap();
        assert_eq!(next.contains("rollout undo"), advises_undo, "{next}");
    }
}

#[test]
fn a_password_that_has_gone_on_alone_needs_no_correction() {
    let story = Story::edit().with(|story| {
        let password =
            super::super::changed_source(&source("secret/db"), &["password".into()].into());
        story.told.as_mut().unwrap().account.history[0]
            .sources
            .push(password);
    });
    let story = story.canary(25, CRASHING).then(5, &[OLD; 3]);
    let account = story.account();
    assert_eq!(account.change.as_ref().unwrap().sources.len(), 2);
    assert_eq!(
        account.next.as_deref(),
        Some("correct the change, which is still in configmap/web")
    );
}

#[test]
fn a_missed_rollback_names_the_cure_of_its_tool() {
    use super::story::{helm_history, source};
    use crate::observed::Tool;
    for (tool, has_succeeded, cure) in [
        (Tool::Helm, true, Some("--server-side=true")),
        (Tool::Flux, true, Some("serverSideApply: enabled")),
        (Tool::Flux, false, None),
        (Tool::ArgoCd, true, None),
    ] {
        let story = Story::taken_back()
            .lacking("configmap/web", Some(Hold::Rejected))
            .with(|story| {
                let write = story.findings.writes.get_mut(&source("configmap/web"));
                write.unwrap().tool = tool;
                story.helm_history = helm_history(&[(-500, true), (0, has_succeeded)]);
            })
            .run();
        let notes = &story.account().notes;
        let note = notes.iter().find(|note| note.contains("reported success"));
        let has_cure = note.map(|note| cure.is_some_and(|cure| note.contains(cure)));
        assert_eq!(has_cure, cure.map(|_| true), "{notes:?}");
    }
}
