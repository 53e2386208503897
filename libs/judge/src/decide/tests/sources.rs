//! What the pods get of two ConfigMaps and a Secret, after some of their changes have failed.

use quorate_crds::{
    Proof,
    RejectedKind::{self, Secrets, Settings},
    StartUp,
};
use quorate_resolve::workload::{Content, Source, Use, copies, origin};

use super::{
    verdicts::shop::{Doing, Shop},
    *,
};
use crate::{
    decide::sources::{
        Comparison, Hold,
        deploy_tools::{DeployTool, Moment, Step, StepStage},
        pace::Pace,
        rejected::{Review, unblamed},
    },
    observed::{SourceWrite, Succession, Writer},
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

/// A Deployment of one pod, with the part of the operator that gathers its sources.
struct Team {
    shop: Shop,
    uses: BTreeMap<Source, Use>,
    /// The content of each revision.
    revisions: BTreeMap<i64, Head>,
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
        let mut shop = Shop::new(Succession::Surge, 1);
        shop.head = Head::next(None, 1, content(words).bundle, Timestamp::UNIX_EPOCH);
        shop.log = log(&[1]);
        shop.log.get_mut(&1).unwrap().hash = shop.head.hash.clone();
        let uses = SOURCES.map(|name| (origin(name).unwrap().0, usage.clone()));
        let revisions = [(1, shop.head.clone())].into();
        Self {
            shop,
            uses: uses.into(),
            revisions,
            words,
        }
        .pass()
    }

    /// The published content works, and its observation period goes by.
    fn pass(mut self) -> Self {
        let shop = &mut self.shop;
        let proof = Proof {
            hash: shop.head.hash.clone(),
            code: shop.workload.template.code.clone(),
            start: StartUp::default(),
            at: Timestamp::from_second(shop.now).unwrap(),
        };
        let state = &mut shop.head.rollout_state;
        state.proven.retain(|other| other.hash != proof.hash);
        state.proven.insert(0, proof);
        state.baking_since = None;
        shop.contents.insert("good", shop.head.bundle.clone());
        shop.now += 700;
        self
    }

    /// The next action; `None` if the list of rejections had to be brought up to date first.
    fn action(&mut self) -> Option<Action> {
        let shop = &mut self.shop;
        shop.contents.insert("published", shop.head.bundle.clone());
        let (present, published) = (content(self.words), shop.head.bundle.clone());
        let (comparison, inputs) = (
            Comparison::new(&present, &published, &self.uses),
            shop.inputs(),
        );
        let failed = unblamed(&shop.head).map(|last| &self.revisions[&last.revision].bundle);
        let review = Review::of(&shop.head, &comparison, failed, (inputs.times, inputs.now));
        if review.state != shop.head.rollout_state {
            shop.head.rollout_state = review.state;
            return None;
        }
        let withheld = review
            .withheld(&comparison, inputs.control.retry)
            .into_iter();
        let holds = withheld.map(|(source, _)| (source.clone(), Hold::Rejected));
        let pace = Pace {
            spec: &shop.spec,
            head: &shop.head,
            workload: &shop.workload,
            inputs: &inputs,
        };
        let selection = pace.select(&comparison, &holds.collect());
        let desired = desired(selection.desired.clone());
        Some(shop.action_for(
            &Ok(pace.describe(&comparison, &selection, desired)),
            &inputs,
        ))
    }

    /// Acts until nothing is left to do. After a publication, only a good pod is left.
    fn run(mut self, pods: &[(&'static str, Doing)]) -> Self {
        self.shop = self.shop.after(30).with(pods);
        for _ in 0..12 {
            let Some(action) = self.action() else {
                continue;
            };
            let source = match action {
                Action::Restore { revision, .. } => Some(self.revisions[&revision].clone()),
                _ => None,
            };
            if !self.shop.apply(&action, source) {
                return self;
            }
            let head = self.shop.head.clone();
            if self.revisions.insert(head.revision, head).is_none() {
                self.shop.pods = vec![GOOD];
            }
        }
        panic!("the decisions do not settle");
    }

    /// Lets what is published pass, changes the sources, and publishes what follows from them.
    fn write(self, words: &'static str) -> Self {
        Self {
            words,
            ..self.pass()
        }
        .run(&[GOOD])
    }

    /// The first pod crashes on the published content.
    #[track_caller]
    fn fail(mut self) -> Self {
        let revision = self.shop.head.revision;
        self.shop.now += 70;
        let team = self.run(&[GOOD, ("published", Doing::Crashed(1))]);
        assert!(
            team.shop.head.revision > revision,
            "nothing was rolled back"
        );
        team
    }

    fn undo(self) -> Self {
        let (mut team, revision) = (self.pass(), 2);
        team.shop.head.rollout_state.baking_since = Timestamp::from_second(team.shop.now).ok();
        team.shop.head.rollout_state.proven.remove(0);
        team.shop
            .contents
            .insert("good", team.revisions[&1].bundle.clone());
        team.shop.control.abort = Some(revision);
        let mut team = team.run(&[GOOD, ("published", Doing::Serving(5))]);
        let contents = [revision, 1].map(|revision| &team.revisions[&revision].bundle);
        Rejections::of(&mut team.shop.head.rollout_state).note_undone(revision, Some(contents));
        team.run(&[GOOD])
    }

    fn force(mut self) -> Self {
        self.shop.control.force_promote = Some(self.shop.head.revision);
        self.run(&[GOOD, ("published", Doing::FailedStarts(2))])
    }

    fn retry(mut self) -> Self {
        let last = self.shop.head.rollout_state.rolled_back.as_ref();
        self.shop.control.retry = Some(last.unwrap().revision);
        self.run(&[GOOD])
    }

    fn old_content_fails(self) -> Self {
        self.run(&[("published", Doing::FailedStarts(2))])
    }

    fn pause_ends(self, kind: RejectedKind) -> Self {
        let mut team = self.pass();
        let mut all = team.shop.head.rollout_state.health.rejections.iter_mut();
        let rejection = all.find(|of| of.kind == kind).unwrap();
        rejection.retry_at = Timestamp::from_second(team.shop.now).ok();
        team.run(&[GOOD])
    }

    /// The published words, and whether a rollback is reported.
    fn state(&self) -> (String, bool) {
        let all = copies(&self.shop.head.bundle).into_values();
        let words: Vec<_> = all
            .map(|keys| String::from_utf8(keys.0["used"].clone()).unwrap())
            .collect();
        (
            words.join(" "),
            self.shop.head.rollout_state.rolled_back.is_some(),
        )
    }
}

const GOOD: (&str, Doing) = ("good", Doing::Serving(500));

#[test]
fn a_rejected_source_neither_blocks_another_nor_returns_with_it() {
    let typo = || Team::new().write("typo info first").fail();
    let together = || Team::new().write("typo info second").fail();
    let halves = || typo().write("typo info second").fail();
    let apart = || halves().fail();
    #[rustfmt::skip]
    let cases = vec![
        ("a typo", typo(), "good info first", true),
        ("a later rotation", typo().write("typo info second"), "good info second", true),
        ("and a third change", typo().write("typo info second").write("typo debug second"), "good debug second", true),
        ("an unused key of the typo's source", typo().write("typo+new info first"), "good info first", true),
        ("the correction", typo().write("typo info second").write("fixed info second"), "fixed info second", false),
        ("two that failed apart", halves(), "typo info second", false),
        ("and then together", apart(), "good info first", true),
        ("which they do only once", apart().pause_ends(Secrets).fail(), "good info first", true),
        ("a change beside two that failed apart", apart().write("typo debug second"), "good debug first", true),
        ("the correction of the later one", apart().write("typo info third"), "good info third", true),
        ("a second try of the later one", apart().pause_ends(Secrets), "good info second", true),
        ("a second try of the only one", typo().write("typo info second").pause_ends(Settings), "typo info second", false),
        ("a forced fix that fails", typo().write("typo debug first").force(), "good debug first", true),
        ("a retry of both", apart().retry(), "typo info second", false),
        ("two that failed together", together().write("typo debug second"), "good debug first", true),
        ("the correction of one of them", together().write("fixed info second"), "fixed info second", false),
        ("a rotation that fails beside the same typo", together().write("typo info third").fail(), "good info third", true),
        ("the old content fails", together().old_content_fails(), "good info second", true),
        ("and so do the Secrets alone", together().old_content_fails().fail().old_content_fails(), "typo info second", false),
    ];
    for (case, team, words, is_reported) in cases {
        assert_eq!(team.state(), (words.to_owned(), is_reported), "{case}");
    }
}

#[test]
fn no_pause_brings_an_edit_back_after_a_forced_fix() {
    let after_the_pause = |is_forced: bool| {
        let mut team = Team::new()
            .write("typo info first")
            .fail()
            .write("typo debug first");
        let head = &mut team.shop.head;
        head.rollout_state.health.rejections[0].retry_at = Some(head.decided_at);
        team.shop.control.force_promote = is_forced.then_some(head.revision);
        team.pass().run(&[GOOD]).state().0
    };
    assert_eq!(
        [true, false].map(after_the_pause),
        ["good debug first", "typo debug first"]
    );
}

#[test]
fn an_undone_value_stays_away_whatever_else_its_configmap_gets() {
    let undone = || {
        let mut team = Team::new();
        team.uses
            .values_mut()
            .for_each(|usage| usage.only_keys = None);
        team.write("slow info first").undo()
    };
    let held = || undone().write("slow+new info first");
    #[rustfmt::skip]
    let cases = vec![
        ("another key", held(), "good info first", true),
        ("a Secret", held().write("slow+new info second"), "good info second", true),
        ("another ConfigMap", held().write("slow+new debug first"), "good debug first", true),
        ("the old content fails", held().old_content_fails(), "good info first", true),
        ("the correction", held().write("fast+new info first"), "fast info first", false),
        ("a retry", held().retry(), "slow info first", false),
    ];
    for (case, team, words, is_reported) in cases {
        assert_eq!(team.state(), (words.to_owned(), is_reported), "{case}");
    }
}

#[test]
fn each_occasion_honours_its_holds() {
    use crate::decide::sources::choose::Occasion::{NewPodSpec, Release, Restart};
    let (team, present) = (Team::new(), content("typo info second"));
    let comparison = Comparison::new(&present, &team.shop.head.bundle, &team.uses);
    let other = crate::observed::peers::Reader {
        name: "api".into(),
        kind: None,
    };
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
    assert_eq!(
        Team::new().write("good+new info first").shop.head.revision,
        1
    );
    assert_eq!(
        Team::new().write("new+new info first").shop.head.revision,
        2
    );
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
    let reached = || DeployTool {
        has_reached_workload: true,
        ..helm(&[(Pending, 99)])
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
        ("Helm may still apply other readers", Helm, reached(), 101, false, Some(PendingRelease)),
        ("Helm waits for the workload", Helm, reached(), 103, false, None),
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
            releases.hold(
                SourceWrite {
                    at,
                    writer,
                    helm_release: None
                },
                moment
            ),
            expected,
            "{case}"
        );
    }
}

#[test]
fn a_workload_answers_only_the_release_that_has_applied_it() {
    use StepStage::{Done, Failed, Pending};

    use crate::observed::{
        Answer::{Fail, Wait},
        Signal,
    };
    let time = |second| Timestamp::from_second(second).unwrap();
    // The last release has begun at second 100.
    #[rustfmt::skip]
    let cases = [
        ("a migration runs", Some(Pending), None, 50, 150, false),
        ("admission has seen the workload", Some(Pending), Some((Wait, 99)), 50, 150, true),
        ("its trial is long", Some(Pending), Some((Wait, 101)), 50, 9000, true),
        ("it has a new template", Some(Pending), None, 100, 150, true),
        ("it has failed, and Helm waits for others", Some(Pending), Some((Fail, 120)), 50, 150, true),
        ("it has failed the release before", Some(Pending), Some((Fail, 98)), 50, 150, false),
        ("Helm was killed", Some(Pending), Some((Fail, 120)), 101, 9000, false),
        ("Helm has failed", Some(Failed), Some((Fail, 120)), 101, 150, false),
        ("Helm has not waited", Some(Done), Some((Wait, 101)), 101, 150, false),
        ("its releases are not visible", None, Some((Fail, 120)), 50, 150, true),
        ("nor is their end", None, Some((Fail, 120)), 50, 9000, false),
    ];
    for (case, stage, signal, applied_at, now, expected) in cases {
        let (began, now) = (time(100), time(now));
        let step = stage.map(|stage| Step {
            stage,
            began,
            changed: began,
        });
        let tool = DeployTool {
            helm: step.into_iter().collect(),
            ..DeployTool::default()
        };
        let signal = signal.map(|(answer, since)| Signal {
            answer,
            since: time(since),
        });
        let moment = Moment {
            seen_at: now,
            has_unready_pod: false,
            times: Times::default(),
            now,
        };
        let awaits = tool.awaits_workload(signal, Some(time(applied_at)), moment);
        assert_eq!(awaits, expected, "{case}");
    }
}

#[test]
fn a_password_that_was_no_part_of_a_failed_change_goes_on() {
    let after = |words, amend: fn(&mut Head)| {
        let mut team = Team::new().write(words);
        team.shop.pods = vec![GOOD, ("published", Doing::Crashed(1))];
        let restore = std::iter::repeat_with(|| team.action())
            .flatten()
            .next()
            .unwrap();
        assert!(team.shop.apply(&restore, team.revisions.get(&1).cloned()));
        amend(&mut team.shop.head);
        team.run(&[GOOD]).state().0
    };
    let during_a_halt: fn(&mut Head) = |head| {
        let rotation =
            serde_json::json!({"secrets": ["secret/login"], "at": head.decided_at, "hash": ""});
        head.rollout_state.health.rotation = serde_json::from_value(rotation).unwrap();
    };
    let before_a_late_failure: fn(&mut Head) = |head| {
        (
            head.restored,
            head.rollout_state.health.rejections[0].alternative,
        ) = (Some(1), Some(2));
    };
    for amend in [during_a_halt, before_a_late_failure] {
        assert_eq!(after("bad info second", amend), "good info second");
        assert_eq!(after("good info second", amend), "good info first");
    }
    assert_eq!(after("bad info second", |_| {}), "good info first");
}
