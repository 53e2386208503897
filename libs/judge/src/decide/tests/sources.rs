//! What the pods get of two ConfigMaps and a Secret, after some of their changes have failed.

use quorate_crds::{ContentStanding, RejectedContent};
use quorate_resolve::workload::{Content, Source, Use, copies, origin};

use super::*;
use crate::{
    decide::sources::{
        Comparison, Hold,
        deploy_tools::{DeployTool, Moment, Step, StepStage},
        rejected as memory,
    },
    observed::{SourceWrite, Writer},
};

const SOURCES: [&str; 3] = ["configmap/app", "configmap/log", "secret/login"];

/// Each word is the key `used` of a source. What follows a plus is its key `unused`.
fn content(words: &str) -> Content {
    let files = SOURCES
        .iter()
        .zip(words.split(' '))
        .flat_map(|(source, word)| {
            let values = ["used", "unused"].into_iter().zip(word.split('+'));
            values.map(move |(key, value)| {
                (format!("{source}/{key}"), bundle(value).files["f"].clone())
            })
        });
    let bundle = Bundle {
        salt: None,
        files: files.collect(),
        provenance: Vec::new(),
    };
    Content {
        bundle,
        ..Content::default()
    }
}

struct Team {
    head: Head,
    uses: BTreeMap<Source, Use>,
    /// The content that has worked last, and that of the last rollback.
    good: Bundle,
    failed: Bundle,
    /// What the sources have.
    words: &'static str,
}

impl Team {
    fn new() -> Self {
        let (words, only_keys) = ("good info first", Some(["used".to_owned()].into()));
        let usage = Use {
            only_keys,
            ..Use::default()
        };
        Self {
            head: Head::next(None, 1, content(words).bundle, Timestamp::UNIX_EPOCH),
            uses: SOURCES
                .map(|name| (origin(name).unwrap().0, usage.clone()))
                .into(),
            good: Bundle::default(),
            failed: Bundle::default(),
            words,
        }
    }

    /// Changes the sources, and publishes what follows from them.
    fn write(mut self, words: &'static str) -> Self {
        let (present, published) = (content(words), self.head.bundle.clone());
        let comparison = Comparison::new(&present, &published, &self.uses);
        let remember = |head: &Head| {
            let failed = memory::unrecorded(head, &comparison).map(|_| &self.failed);
            memory::remember(head, &comparison, failed)
        };
        let upkeep = |head: &Head| {
            memory::upkeep(
                head,
                remember(head),
                &present.bundle.hash(),
                Timestamp::UNIX_EPOCH,
            )
        };
        if let Some(state) = upkeep(&self.head) {
            self.head.rollout_state = state;
        }
        assert_eq!(upkeep(&self.head), None, "one write is enough");
        let records = remember(&self.head);
        let held: BTreeSet<_> = memory::withheld(&records, &comparison)
            .map(|(source, _)| source)
            .collect();
        let desired = Desired {
            keeps_rollback: !held.is_empty(),
            ..Desired::new(comparison.without(|source| held.contains(source)), None)
        };
        if desired.hash != self.head.hash {
            self.good = published.clone();
            self.head = Head::next(
                Some(&self.head),
                0,
                desired.bundle.clone(),
                Timestamp::UNIX_EPOCH,
            );
            RejectedChanges::of(&mut self.head.rollout_state).forget_for_publication(&desired);
        }
        Self { words, ..self }
    }

    /// Takes the published content back.
    fn fail(self) -> Self {
        self.fail_with(|_| {})
    }

    fn fail_with(mut self, amend: fn(&mut Head)) -> Self {
        let rollback = RolledBack {
            revision: self.head.revision,
            hash: self.head.hash.clone(),
            inputs: None,
            reason: "it crashed".into(),
            at: Timestamp::UNIX_EPOCH,
        };
        let rejected = serde_json::json!({"rollback": rollback, "standing": "Blamed"});
        let rejected: RejectedContent = serde_json::from_value(rejected).unwrap();
        self.failed = self.head.bundle.clone();
        self.head = Head::next(
            Some(&self.head),
            0,
            self.good.clone(),
            Timestamp::UNIX_EPOCH,
        );
        let state = &mut self.head.rollout_state;
        state
            .health
            .rejected
            .retain(|other| other.rollback.hash != rollback.hash);
        state.health.rejected.insert(0, rejected);
        state.rolled_back = Some(rollback);
        amend(&mut self.head);
        let words = self.words;
        self.write(words)
    }

    fn returns(mut self, standing: ContentStanding) -> Self {
        let rollback = self.head.rollout_state.rolled_back.clone().unwrap();
        let reason = match standing {
            ContentStanding::Excused => ReturnReason::OldContentFails,
            _ => ReturnReason::OutageOver,
        };
        let comeback = Comeback {
            occasion: rejected_changes::Occasion::Evidence(Times::default()),
            reason,
            code: None,
            at: Timestamp::UNIX_EPOCH,
        };
        assert!(RejectedChanges::of(&mut self.head.rollout_state).bring_back(&rollback, comeback));
        let words = self.words;
        self.write(words)
    }

    /// The published words, and whether the sources count as rolled back.
    fn state(&self) -> (String, bool) {
        let all = copies(&self.head.bundle).into_values();
        let words: Vec<_> = all
            .map(|keys| String::from_utf8(keys.0["used"].clone()).unwrap())
            .collect();
        let rollback = self.head.rollout_state.rolled_back.as_ref();
        let is_reported =
            rollback.is_some_and(|rollback| rollback.hash == content(self.words).bundle.hash());
        (words.join(" "), is_reported)
    }
}

#[test]
fn a_rejected_source_neither_blocks_another_nor_returns_with_it() {
    use ContentStanding::{Excused, Retried};
    let typo = || Team::new().write("typo info first").fail();
    let together = || Team::new().write("typo info second").fail();
    let halves = || typo().write("typo info second").fail();
    let apart = || halves().fail();
    #[rustfmt::skip]
    let cases = [
        ("a typo", typo(), "good info first", true),
        ("a later rotation", typo().write("typo info second"), "good info second", true),
        ("and a third change", typo().write("typo info second").write("typo debug second"), "good debug second", true),
        ("an unused key of the typo's source", typo().write("typo+new info first"), "good info first", true),
        ("the correction", typo().write("typo info second").write("fixed info second"), "fixed info second", false),
        ("two that failed apart", halves(), "typo info second", false),
        ("and then together", apart(), "good info first", true),
        ("which they do only once", apart().returns(Retried).fail(), "good info first", true),
        ("a change beside two that failed apart", apart().write("typo debug second"), "good debug first", true),
        ("the correction of the later one", apart().write("typo info third"), "good info third", true),
        ("a second try of the later one", apart().returns(Retried), "good info second", true),
        ("a second try of the only one", typo().write("typo info second").returns(Retried), "typo info second", false),
        ("two that failed together", together().write("typo debug second"), "good debug first", true),
        ("the correction of one of them", together().write("fixed info second"), "fixed info second", false),
        ("a rotation that fails beside the same typo", together().write("typo info third").fail(), "good info third", true),
        ("the old content fails", together().returns(Excused), "good info second", true),
        ("and so do the Secrets alone", together().returns(Excused).fail().returns(Excused), "typo info second", false),
    ];
    for (case, team, words, is_reported) in cases {
        assert_eq!(team.state(), (words.to_owned(), is_reported), "{case}");
    }
}

#[test]
fn settings_that_have_failed_beside_a_revoked_password_are_not_blamed() {
    use ContentStanding::{Blamed, Excused, Withdrawn};
    let standing = |team: Team| {
        let team = team.returns(Excused);
        assert_eq!(team.state(), ("good info second".to_owned(), true));
        let state = &team.head.rollout_state;
        let hash = &state.rolled_back.as_ref().unwrap().hash;
        state.rejected(hash).unwrap().standing
    };
    let first = |words| Team::new().write(words).fail();
    let later = first("good info second")
        .write("new info second")
        .fail()
        .fail();
    let earlier = first("new info first")
        .write("new info second")
        .fail()
        .fail();
    let together = first("new info second");
    assert_eq!(
        [later, earlier, together].map(standing),
        [Withdrawn, Blamed, Blamed]
    );
}

#[test]
fn each_occasion_honours_its_holds() {
    use crate::decide::sources::choose::Occasion::{NewPodSpec, Release, Restart};
    let (team, present) = (Team::new(), content("typo info second"));
    let comparison = Comparison::new(&present, &team.head.bundle, &team.uses);
    let other = serde_json::from_str(r#"{"kind": "Deployment", "name": "api"}"#).unwrap();
    for (hold, expected) in [
        (Hold::Rejected, ["typo", "good", "good"]),
        (Hold::FailedRelease, ["typo", "good", "good"]),
        (Hold::RejectedBy(other), ["typo", "typo", "good"]),
        (Hold::Pioneer(None), ["typo", "typo", "good"]),
        (Hold::Reported, ["typo", "typo", "good"]),
        (Hold::FirstPods, ["good"; 3]),
    ] {
        let holds = [(origin(SOURCES[0]).unwrap().0, hold)].into();
        let chosen =
            [NewPodSpec, Release, Restart].map(|occasion| occasion.content(&comparison, &holds));
        assert_eq!(
            chosen,
            expected.map(|word| content(&format!("{word} info second")).bundle),
            "{holds:?}"
        );
    }
}

#[test]
fn an_unused_key_is_no_change() {
    assert_eq!(Team::new().write("good+new info first").head.revision, 1);
    assert_eq!(Team::new().write("new+new info first").head.revision, 2);
}

#[test]
fn a_source_waits_for_the_release_that_wrote_it() {
    use Hold::{FailedRelease, PendingRelease};
    use StepStage::{Done, Failed, Pending};
    use Writer::{ArgoCd, Helm, HelmHook, Other};
    let time = |second| Timestamp::from_second(second).unwrap();
    let steps = |all: &[(StepStage, i64)]| -> Vec<_> {
        let step = |&(stage, began): &(StepStage, i64)| Step {
            stage,
            began: time(began),
            changed: time(began + 20),
        };
        all.iter().map(step).collect()
    };
    let helm = |all: &[(StepStage, i64)]| DeployTool {
        helm: steps(all),
        ..DeployTool::default()
    };
    let hooks = |all: &[(StepStage, i64)]| DeployTool {
        hooks: steps(all),
        ..DeployTool::default()
    };
    let with_config = |all| DeployTool {
        helm: steps(&[(Pending, 99)]),
        wait_for_config: true,
        ..hooks(all)
    };
    // Each source is written at second 100.
    #[rustfmt::skip]
    let cases = [
        ("a migration runs", HelmHook, helm(&[(Done, 0), (Pending, 99)]), 150, false, Some(PendingRelease)),
        ("Helm was killed", HelmHook, helm(&[(Pending, 99)]), 1899, false, None),
        ("a person wrote it meanwhile", Other, helm(&[(Pending, 99)]), 150, false, None),
        ("an earlier release wrote it", Helm, helm(&[(Done, 99), (Pending, 140)]), 150, false, None),
        ("Helm waits for other objects", Helm, helm(&[(Pending, 99)]), 150, false, Some(PendingRelease)),
        ("Helm waits for a pod that it cures", Helm, helm(&[(Pending, 99)]), 150, true, None),
        ("the release has succeeded", HelmHook, helm(&[(Done, 99)]), 150, false, None),
        ("it has failed", Helm, helm(&[(Failed, 99)]), 9000, false, Some(FailedRelease)),
        ("a later one has succeeded", Helm, helm(&[(Failed, 99), (Done, 130)]), 150, false, None),
        ("its rollback has left the hook", HelmHook, helm(&[(Failed, 99), (Done, 130)]), 150, false, Some(FailedRelease)),
        ("another chart wrote it after a failure", HelmHook, helm(&[(Failed, 50)]), 150, false, None),
        ("Helm waits for the config", HelmHook, with_config(&[(Done, 101)]), 150, false, None),
        ("but first for a migration", HelmHook, with_config(&[(Pending, 101)]), 150, false, Some(PendingRelease)),
        ("Argo CD may begin a hook", ArgoCd, hooks(&[]), 104, false, Some(PendingRelease)),
        ("it has begun none", ArgoCd, hooks(&[(Failed, 50)]), 105, false, None),
        ("its hook runs", ArgoCd, hooks(&[(Pending, 102)]), 500, false, Some(PendingRelease)),
        ("its hook has failed", ArgoCd, hooks(&[(Failed, 102)]), 500, false, Some(FailedRelease)),
        ("its next wave is due", ArgoCd, hooks(&[(Done, 102)]), 124, false, Some(PendingRelease)),
    ];
    for (case, writer, releases, now, has_unready_pod, expected) in cases {
        let (at, times) = (time(100), Times::default());
        let moment = Moment {
            seen_at: at,
            has_unready_pod,
            times,
            now: time(now),
        };
        assert_eq!(
            releases.hold(SourceWrite { at, writer }, moment),
            expected,
            "{case}"
        );
    }
}

#[test]
fn a_password_that_was_no_part_of_a_failed_change_goes_on() {
    let after = |words, amend| Team::new().write(words).fail_with(amend).state().0;
    let during_a_halt: fn(&mut Head) = |head| {
        let rotation =
            serde_json::json!({"secrets": ["secret/login"], "at": head.decided_at, "hash": ""});
        head.rollout_state.health.rotation = serde_json::from_value(rotation).unwrap();
    };
    let before_a_late_failure: fn(&mut Head) = |head| {
        (
            head.restored,
            head.rollout_state.health.rejected[0].alternative,
        ) = (Some(1), Some(2));
    };
    for amend in [during_a_halt, before_a_late_failure] {
        assert_eq!(after("bad info second", amend), "good info second");
        assert_eq!(after("good info second", amend), "good info first");
    }
    assert_eq!(after("bad info second", |_| {}), "good info first");
}
