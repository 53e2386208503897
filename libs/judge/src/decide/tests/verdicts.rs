//! The verdicts and remedies of a protected workload, as tables. Each row has a neighbour that
//! differs in one fact, and ends otherwise.

pub mod comparisons;
mod evidence;
mod logs;
mod missing_copies;
mod pace;
mod passed;
mod plain_pods;
mod plans;
mod releases;
mod renewals;
mod rotations;
mod sets;
pub mod shop;
mod sides;

use quorate_crds::{
    ReturnReason::{OldContentFails, OutageOver, PauseOver},
    RollbackCause::{Aborted, Crashed, NeverWorked, SharedOutage, Unready},
};

use self::shop::{
    Doing::{
        self, Down, FailedStarts, Pending, Recovered, Resting, Serving, Starting, Uncreatable,
    },
    Shop,
};
use super::*;
use crate::{
    decide::{
        delivery::{
            replace::Hindrance::{Quorum, Recovery},
            stamp::Restart,
        },
        verdict::{
            Obstacle::{Hindered, OtherCode},
            Remedy::{self, Report, TakeBack},
            gates::{Bake, GateResults},
        },
    },
    observed::{
        Availability,
        Succession::{InPlace, Ordered, Parallel, Recreate, Surge},
        TemplateVersion,
    },
};

const OLD: (&str, Doing) = ("old", Serving(900));
const NEW: (&str, Doing) = ("new", Serving(90));

fn judged(shop: &Shop) -> Option<(RollbackCause, Remedy)> {
    let inputs = shop.inputs();
    let context = DecisionInput {
        spec: &shop.spec,
        observed: &owned(shop.head.clone()),
        candidate: &ObservedCandidate::Absent,
        log: &shop.log,
        is_archiving: false,
        desired: &Ok(desired(bundle("new"))),
        inputs: &inputs,
    };
    let case = Case::new(&context, &shop.head);
    let verdict = match shop.head.rollout_state.baking_since {
        None => case.verdict(),
        Some(since) => {
            let (seconds, pods) = (u64::from(u32::MAX), &[][..]);
            let mut gates = GateResults::default();
            gates.add_health(case.rollout.health_gate_name(), &case.finding());
            case.verdict_while_baking(
                &Bake {
                    since,
                    seconds,
                    pods,
                },
                &gates,
            )
        }
    }?;
    let remedy = case.remedy(&verdict);
    let is_taken_back = matches!(shop.action(), Action::Restore { .. });
    assert_eq!(is_taken_back, matches!(remedy, TakeBack(_)), "{verdict:?}");
    Some((verdict.cause, remedy))
}

#[test]
fn each_failure_has_one_verdict_and_one_remedy() {
    let shop = Shop::new;
    let new = |doing| ("new", doing);
    let back = |cause| Some((cause, TakeBack(1)));
    let held = |cause, hindrance| Some((cause, Report(Hindered(hindrance))));
    let all = |doing| [("new", doing); 3];
    #[rustfmt::skip]
    let cases = vec![
        ("one failed start", shop(Surge, 1).with(&[OLD, new(FailedStarts(1))]), None),
        ("two failed starts", shop(Surge, 1).with(&[OLD, new(FailedStarts(2))]), back(NeverWorked)),
        ("with a new image", shop(Surge, 1).release("b").with(&[OLD, new(FailedStarts(2))]), Some((NeverWorked, Report(OtherCode)))),
        ("a crash in the bake time", shop(Surge, 1).with(&[OLD, new(Doing::Crashed(1))]), back(Crashed)),
        ("an end after work", shop(Surge, 1).with(&[OLD, new(Resting)]), None),
        ("no node", shop(Surge, 1).after(9000).with(&[OLD, new(Pending)]), None),
        ("no container yet", shop(Recreate, 1).with(&[new(Uncreatable(20))]), None),
        ("no container", shop(Recreate, 1).with(&[new(Uncreatable(30))]), back(NeverWorked)),

        ("a slow surplus pod", shop(Surge, 1).with(&[OLD, new(Starting(40))]), back(NeverWorked)),
        ("a slow pod in place", shop(InPlace, 2).with(&[OLD, new(Starting(40))]), None),
        ("a slow database", shop(Ordered, 1).after(500).with(&[new(Starting(590))]), None),
        ("past the deadline", shop(Ordered, 1).after(520).with(&[new(Starting(610))]), back(NeverWorked)),

        ("one member is down", shop(Ordered, 3).with(&[OLD, OLD, new(Down(20))]), back(Unready)),
        ("beside a lost one", shop(Ordered, 3).with(&[("old", Pending), OLD, new(Down(20))]), held(Unready, Quorum)),
        ("the old ones too", shop(Ordered, 2).with(&[("old", Down(20)), new(Down(20))]).after(30), held(SharedOutage, Quorum)),
        ("a person insists", shop(Ordered, 3).with(&all(Down(20))).aborted(), back(Aborted)),

        ("all members are down", shop(Ordered, 3).observed_for(100).with(&all(Down(20))), held(Unready, Quorum)),
        ("for however long", shop(Parallel, 3).observed_for(2000).with(&all(Down(1900))), held(Unready, Quorum)),
        ("and have recovered", shop(Ordered, 3).observed_for(100).with(&all(Recovered(5))), None),
        ("all members crash", shop(Ordered, 3).observed_for(100).with(&all(Doing::Crashed(1))), back(Crashed)),
        ("a pod can be spared", shop(Surge, 3).observed_for(100).with(&all(Down(20))), back(Unready)),
        ("none can be", shop(Recreate, 3).observed_for(100).with(&all(Down(20))), held(Unready, Recovery)),
        ("the only pod is down", shop(Ordered, 1).observed_for(100).with(&[new(Down(20))]), held(Unready, Recovery)),
        ("for the deadline", shop(Ordered, 1).observed_for(700).with(&[new(Down(600))]), back(Unready)),

        ("a stray crash", shop(Surge, 3).observed_for(100).with(&[NEW, NEW, new(Doing::Crashed(1))]), None),
        ("a second one", shop(Surge, 3).observed_for(100).with(&[NEW, NEW, new(Doing::Crashed(2))]), back(Crashed)),
        ("after the observation", shop(Surge, 3).observed_for(700).with(&all(Doing::Crashed(2))), None),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(judged(&shop), expected, "{case}");
    }
}

#[test]
fn a_bake_ends_by_the_pods_that_ran() {
    let shop = |pods: &[_]| Shop::new(Surge, 2).with(pods);
    let late = ("new", Serving(700));
    #[rustfmt::skip]
    let cases = vec![
        ("all work", shop(&[NEW, NEW]), true),
        ("not for long enough", shop(&[("new", Serving(50)); 2]), false),
        ("one has no node", shop(&[NEW, ("new", Pending)]), true),
        ("an old one has none", shop(&[NEW, ("old", Pending)]), true),
        ("none has one", shop(&[("new", Pending); 2]).after(9000), false),
        ("one rests", shop(&[NEW, ("new", Resting)]), true),
        ("one starts", shop(&[NEW, ("new", Starting(5))]), false),
        ("one is missing", shop(&[NEW]), false),
        ("an old one is left", shop(&[NEW, OLD]), false),
        ("for the deadline", shop(&[late, OLD]).after(700), true),
    ];
    for (case, shop, has_ended) in cases {
        let shop = shop.step();
        let state = &shop.head.rollout_state;
        assert_eq!(shop.content(), "new", "{case}");
        assert_eq!(state.baking_since.is_none(), has_ended, "{case}");
        assert_eq!(state.proven.len(), 1 + usize::from(has_ended), "{case}");
    }
}

#[test]
fn a_bake_ends_while_the_sources_have_rejected_content() {
    let mut shop = Shop::new(Surge, 2).with(&[NEW, NEW]);
    shop.sources = "typo";
    let mut held = shop.head.clone();
    held.rollout_state.rolled_back = Some(RolledBack {
        revision: 1,
        hash: bundle("typo").hash(),
        inputs: None,
        reason: String::new(),
        at: Timestamp::UNIX_EPOCH,
    });
    assert!(matches!(shop.action(), Action::Publish(_)));
    shop.head = held;
    assert_eq!(shop.step().head.rollout_state.baking_since, None);
}

/// The workload after the rollback of content that has failed in this way, beside its other pods.
fn rolled_back(shop: Shop, doing: Doing) -> Shop {
    let state = &shop.workload.state;
    let mut pods = vec![OLD; state.desired - usize::from(state.succession != Surge)];
    pods.push(("new", doing));
    let shop = shop.with(&pods).step();
    assert_eq!(shop.content(), "old");
    shop
}

fn returns_as(shop: Shop) -> Option<ReturnReason> {
    let shop = shop.step();
    let rejected = shop.head.rollout_state.rejected(&shop.head.hash)?;
    Some(rejected.trial()?.reason)
}

#[test]
fn content_returns_when_it_may_be_innocent() {
    let failed = |succession, pods| rolled_back(Shop::new(succession, pods), FailedStarts(2));
    let crashed = |succession, pods| rolled_back(Shop::new(succession, pods), Doing::Crashed(1));
    let unready = || rolled_back(Shop::new(Surge, 1), Down(20));
    let recovered = || unready().after(10).with(&[("new", Recovered(2))]).step();
    let aborted = rolled_back(Shop::new(Surge, 1).aborted(), Serving(5));
    let late = |pods: [Doing; 3]| {
        let shop = Shop::new(Surge, 3).observed_for(100);
        let shop = shop.with(&pods.map(|doing| ("new", doing))).step();
        assert_eq!(shop.content(), "old");
        shop.after(120).with(&[OLD; 3])
    };
    let old = |doing| ("old", doing);
    let (week, cannot_start) = (604_800, old(FailedStarts(2)));
    #[rustfmt::skip]
    let cases = vec![
        ("too soon", failed(Surge, 1).after(119).with(&[OLD]), None),
        ("no pod has worked", failed(Surge, 1).after(120).with(&[OLD]), Some(PauseOver)),
        ("beside a worker at rest", failed(Surge, 1).after(120).with(&[old(Resting)]), Some(PauseOver)),
        ("that was at rest before", Shop::new(Surge, 1).with(&[old(Resting), ("new", FailedStarts(2))]).step().after(120).with(&[OLD]), Some(PauseOver)),
        ("members can spare one", failed(Ordered, 2).after(120).with(&[OLD, OLD]), Some(PauseOver)),
        ("not while one starts", failed(Ordered, 2).after(120).with(&[OLD, old(Starting(5))]), None),
        ("nothing would serve", failed(Ordered, 1).after(120).with(&[OLD]), None),
        ("it has served", crashed(Surge, 1).after(120).with(&[OLD]), None),
        ("a later pod could not start", late([NEW.1, NEW.1, FailedStarts(2)]), Some(PauseOver)),
        ("all could not start again", late([Doing::FailedRestarts; 3]), Some(PauseOver)),
        ("they crashed at work", late([Doing::Crashed(2); 3]), None),

        ("its pod has recovered", recovered().after(30).with(&[old(Serving(25))]), Some(OutageOver)),
        ("and is still there", recovered().after(30).with(&[("new", Recovered(32))]), None),
        ("a successor alone shows nothing", unready().after(40).with(&[old(Serving(25))]), None),
        ("it has not", unready().after(10).with(&[OLD, ("new", Down(30))]), None),

        ("the old content fails", crashed(Ordered, 1).after(10).with(&[cannot_start]), Some(OldContentFails)),
        ("a week later", crashed(Surge, 2).after(week).with(&[OLD, cannot_start]), Some(OldContentFails)),
        ("by a stray crash", crashed(Surge, 2).after(week).with(&[OLD, old(Doing::Crashed(2))]), None),
        ("a try would end all", crashed(Recreate, 1).after(week).with(&[OLD, cannot_start]), None),
        ("a person has aborted", aborted.after(10).with(&[cannot_start]), None),
        ("its pods stay down", crashed(Surge, 2).after(week).with(&[old(Down(30)); 2]), Some(OldContentFails)),
        ("briefly", crashed(Surge, 2).after(week).with(&[old(Down(20)); 2]), None),
        ("they may lack a quorum", crashed(Ordered, 2).after(week).with(&[old(Down(900)); 2]), None),
        ("it recovers slowly", crashed(Ordered, 1).after(100).with(&[old(Starting(90))]), None),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(returns_as(shop), expected, "{case}");
    }
}

#[test]
fn content_returns_when_its_gate_has_failed_on_the_old_content_too() {
    let returns = |old_pod_passes: bool, ready_for: i64| {
        let mut shop = rolled_back(Shop::new(Recreate, 1), Doing::Crashed(1));
        let rejected = &mut shop.head.rollout_state.health.rejections[0];
        rejected.cause = quorate_crds::RollbackCause::Gate;
        let shop = shop.after(40).asked(None, Some(old_pod_passes));
        let shop = shop.after(60).with(&[("old", Serving(60 + ready_for))]);
        returns_as(shop.asked(None, Some(true)))
    };
    assert_eq!(returns(false, 30), Some(OutageOver));
    assert_eq!(returns(true, 30), None, "the rollback has cured it");
    assert_eq!(returns(false, 5), None, "the pod was warming up");
    assert_eq!(returns(false, -5), None, "a restart has cured it");
}

#[test]
fn still_older_content_is_tried_only_soon_and_after_a_rejected_secret() {
    let next = |seconds, kind| {
        let mut shop = rolled_back(Shop::new(Surge, 1), Doing::Crashed(1)).after(seconds);
        let rejection = &mut shop.head.rollout_state.health.rejections[0];
        (rejection.alternative, rejection.kind) = (Some(1), kind);
        match shop.with(&[("old", FailedStarts(2))]).action() {
            Action::Restore { .. } => "older",
            Action::UpdateRollout(state) if state.rolled_back.is_none() => "newer",
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(next(599, quorate_crds::RejectedKind::Settings), "older");
    assert_eq!(next(600, quorate_crds::RejectedKind::Settings), "newer");
    assert_eq!(next(10, quorate_crds::RejectedKind::Secrets), "newer");
}

#[test]
fn a_surge_pod_tries_a_withheld_secret_as_soon_as_no_pod_serves() {
    use quorate_crds::RejectedKind::{Secrets, Settings};
    let next = |succession, kind, pods: [Doing; 2]| {
        let mut shop = rolled_back(Shop::new(succession, 2), FailedStarts(2)).after(40);
        shop.head.rollout_state.health.rejections[0].kind = kind;
        returns_as(shop.with(&pods.map(|doing| ("old", doing))))
    };
    assert_eq!(next(Surge, Secrets, [Down(1); 2]), Some(OldContentFails));
    assert_eq!(next(Surge, Secrets, [Down(1), OLD.1]), None);
    assert_eq!(next(Surge, Settings, [Down(1); 2]), None);
    assert_eq!(next(Ordered, Secrets, [Down(1); 2]), None);
}

#[test]
fn a_late_failure_of_returned_content_spares_the_change_before_it() {
    let restored = |has_returned: bool| {
        let mut shop = Shop::new(Surge, 1).after_a_rotation().observed_for(100);
        if has_returned {
            let earlier = rolled_back(Shop::new(Surge, 1), FailedStarts(2));
            let state = &mut shop.head.rollout_state;
            let rejection = earlier.head.rollout_state.health.rejections[0].clone();
            Rejections::of(state).try_again(rejection, OutageOver, &earlier.inputs());
        }
        judged(&shop.with(&[("new", Doing::Crashed(2))]))
    };
    let back = |revision| Some((Crashed, TakeBack(revision)));
    assert_eq!([false, true].map(restored), [back(1), back(2)]);
}

#[test]
fn content_that_never_works_is_tried_three_times() {
    let mut shop = Shop::new(Surge, 1);
    for pause in [120, 300] {
        shop = rolled_back(shop, FailedStarts(2)).with(&[OLD]);
        shop = shop.after(pause - 1).step();
        assert_eq!(shop.content(), "old");
        shop = shop.after(1).step().after(10);
        assert_eq!(shop.content(), "new");
    }
    let shop = rolled_back(shop, FailedStarts(2)).with(&[OLD]);
    assert_eq!(shop.after(1000).step().content(), "old");
}

/// The only pod has failed on both contents, and has the new one again.
fn excused(shop: Shop) -> Shop {
    let shop = rolled_back(shop, FailedStarts(2));
    let shop = shop.after(10).with(&[("old", FailedStarts(2))]).step();
    assert_eq!(shop.content(), "new");
    shop.with(&[("new", FailedStarts(2))])
}

#[test]
fn an_excuse_ends_until_the_newer_content_stays() {
    let mut shop = excused(Shop::new(Ordered, 1));
    for seconds in [120, 240, 480, 960] {
        shop = shop.after(seconds - 1).step();
        assert_eq!(shop.content(), "new", "before {seconds} s");
        shop = excused(shop.after(1));
    }
    assert_eq!(shop.after(100_000).step().content(), "new");

    let has_worked = excused(Shop::new(Ordered, 1)).after(100);
    let has_worked = has_worked.with(&[("new", Doing::Crashed(1))]);
    assert_eq!(has_worked.step().content(), "old");
}

#[test]
fn content_returns_if_an_outage_ends_together_with_its_excuse() {
    let content_after = |succession| {
        let shop = excused(Shop::new(succession, 1)).after(120).step();
        assert_eq!(shop.content(), "old");
        shop.after(120).with(&[OLD]).step().content()
    };
    assert_eq!([Surge, Recreate].map(content_after), ["new", "old"]);
}

#[test]
fn a_broken_image_excuses_no_content_for_another() {
    let broken = || {
        let shop = rolled_back(Shop::new(Ordered, 1), FailedStarts(2));
        let shop = shop.after(10).release("broken").with(&[]).step();
        assert_eq!(shop.content(), "new");
        excused(shop.after(10)).after(10)
    };
    assert_eq!(broken().step().content(), "new");
    assert_eq!(
        broken().release("image-a").with(&[]).step().content(),
        "old"
    );

    let mended = broken().release("mended").with(&[]).step();
    assert_eq!(mended.content(), "new");
    let mended = mended.with(&[("new", FailedStarts(2))]);
    assert_eq!(mended.step().content(), "old");
}

#[test]
fn only_a_pod_that_can_be_lost_is_deleted() {
    let shop = |succession, pods: &[_]| {
        let mut shop = rolled_back(Shop::new(succession, 3), FailedStarts(2));
        shop.workload.state.desired = pods.len();
        shop.after(5).with(pods)
    };
    let with = |mut shop: Shop, change: fn(&mut crate::observed::Template)| {
        change(&mut shop.workload.state);
        shop
    };
    let (crashing, down) = (("new", FailedStarts(2)), ("new", Down(20)));
    #[rustfmt::skip]
    let cases = vec![
        ("it crashes", shop(Ordered, &[OLD, crashing]), Some("web-1")),
        ("it is ready", shop(Ordered, &[OLD, NEW]), None),
        ("it has no container", shop(Ordered, &[("new", Uncreatable(5))]), Some("web-0")),
        ("the lowest goes first", shop(Ordered, &[crashing; 3]), Some("web-0")),
        ("it would get no successor", shop(Ordered, &[("old", Starting(5)), crashing]), None),
        ("it would at once", shop(Parallel, &[("old", Starting(5)), crashing]), Some("web-1")),
        ("one is missing", with(shop(Parallel, &[crashing]), |set| set.desired = 2), None),
        ("it is down alone", shop(Ordered, &[OLD, OLD, down]), Some("web-2")),
        ("it is the only one", shop(Ordered, &[down]), Some("web-0")),
        ("another is down", shop(Parallel, &[OLD, down, down]), None),
        ("another has just recovered", shop(Parallel, &[("old", Recovered(2)), down]), None),
        ("it starts slowly", shop(Ordered, &[("new", Starting(590))]), None),
        ("past the deadline", shop(Ordered, &[("new", Starting(600))]), Some("web-0")),
        ("below the partition", with(shop(Ordered, &[crashing, OLD]), |set| set.partition = 1), None),
        ("from ordinal 5", with(shop(Ordered, &[OLD, crashing]), |set| (set.first_ordinal, set.partition) = (5, 1)), Some("web-6")),
        ("below its partition", with(shop(Ordered, &[crashing, OLD]), |set| (set.first_ordinal, set.partition) = (5, 1)), None),
        ("under OnDelete", with(shop(Ordered, &[crashing]), |set| set.availability = Availability::Paused), Some("web-0")),
    ];
    for (case, shop, expected) in cases {
        assert_eq!(shop.deleted().as_deref(), expected, "{case}");
    }
}

#[test]
fn pinned_members_that_would_be_made_again_go_from_the_top() {
    let deleted = |succession, pods: &[_], remade_below| {
        let mut shop = rolled_back(Shop::new(succession, 3), FailedStarts(2));
        shop.workload.state.remade_below = remade_below;
        shop.after(5).with(pods).deleted_if_pinned()
    };
    let (crashing, starting) = (("new", FailedStarts(2)), ("new", Starting(5)));
    #[rustfmt::skip]
    let cases = [
        ("none would be", deleted(Ordered, &[crashing; 3], None), Some("web-0")),
        ("all but the highest would be", deleted(Ordered, &[crashing; 3], Some(2)), Some("web-2")),
        ("the highest is gone", deleted(Ordered, &[crashing; 2], Some(1)), Some("web-1")),
        ("one is left", deleted(Ordered, &[crashing], Some(0)), Some("web-0")),
        ("the highest works", deleted(Ordered, &[crashing, NEW, NEW], Some(2)), None),
        ("a lower one must stay", deleted(Ordered, &[starting, crashing, crashing], Some(2)), None),
        ("the rollout is under way", deleted(Ordered, &[OLD, crashing, NEW], Some(0)), Some("web-1")),
        ("in parallel", deleted(Parallel, &[crashing; 3], Some(2)), Some("web-2")),
        ("its successor is missing", deleted(Parallel, &[crashing; 2], Some(1)), None),
    ];
    for (case, deleted, expected) in cases {
        assert_eq!(deleted.as_deref(), expected, "{case}");
    }
}

#[test]
fn only_a_return_to_an_earlier_template_holds() {
    use quorate_crds::RestartState::{Held, Pending};
    for (fixed_at, expected) in [(shop::PUBLISHED - 60, Held), (shop::PUBLISHED + 1, Pending)] {
        let mut shop = Shop::new(Recreate, 1);
        let (now, inputs) = (Timestamp::from_second(shop.now).unwrap(), shop.inputs());
        let advance = |workload: &_, before| {
            let restart = Restart {
                spec: &shop.spec,
                head: &shop.head,
                workload,
                inputs: &inputs,
                gets_head: true,
                live: &BTreeMap::new(),
                now,
            };
            restart.advance(before)
        };
        let without_pods = shop.workload.clone();
        let delivered = advance(&without_pods, None);
        let content = (
            bundle("old").hash(),
            Timestamp::from_second(fixed_at).unwrap(),
        );
        shop.workload.versions = vec![TemplateVersion {
            template: shop.workload.template.clone(),
            content: Some(content),
            ..TemplateVersion::default()
        }];
        assert_eq!(advance(&shop.workload, Some(&delivered)).state, expected);
        let mut before_a_take_back = delivered.clone();
        before_a_take_back.revision -= 2;
        assert_eq!(
            advance(&shop.workload, Some(&before_a_take_back)).state,
            Pending
        );
    }
}
