mod canary_gates;
mod next_tries;
mod releases;
mod replaced_pods;
mod sources;
mod turns;
mod unseen;
pub mod verdicts;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::{
    ContentRef, DistributedConfigSpec, Pin, ReturnReason, RollbackCause, RolledBack, Rollout,
    Strategy,
    head::{Bundle, BundleFile},
};
use quorate_resolve::{Problem, ProblemKind, Problems};

use super::{
    facts::{RestartOutcome, RolloutInputs, Times},
    rejections::Rejections,
    verdict::Case,
    *,
};
use crate::observed::{
    Log, LogEntry, ObservedCandidate, ObservedHead, Pod, PublishedHead, ReplicaReport, Version,
};

fn bundle(text: &str) -> Bundle {
    let file = BundleFile {
        mode: 0o444,
        secret: false,
        bytes: text.into(),
    };
    Bundle {
        salt: None,
        files: [("f".to_owned(), file)].into(),
        provenance: b"{}".to_vec(),
    }
}

pub(crate) fn head(revision: i64, text: &str, restored: Option<i64>) -> Head {
    Head {
        restored,
        ..Head::next(None, revision, bundle(text), Timestamp::UNIX_EPOCH)
    }
}

fn owned(head: Head) -> ObservedHead {
    let version = Version {
        uid: "u".into(),
        resource_version: "1".into(),
    };
    ObservedHead::Owned(PublishedHead {
        rules: quorate_resolve::compat::MergeRules::default(),
        version,
        head,
        provenance: [0; 32],
    })
}

fn log(revisions: &[i64]) -> Log {
    let entry = |n: &i64| LogEntry {
        hash: format!("sha256:{n}"),
        inputs: None,
        time: Timestamp::UNIX_EPOCH,
        restored: None,
        last_good: None,
        changed_by: None,
        uid: n.to_string(),
    };
    revisions.iter().map(|n| (*n, entry(n))).collect()
}

fn spec(pin: Option<i64>, suspend: bool) -> DistributedConfigSpec {
    let mut spec: DistributedConfigSpec =
        serde_json::from_str(r#"{"layers":[],"files":[],"rollout":{"strategy":"Immediate"}}"#)
            .unwrap();
    spec.pin = pin.map(|revision| Pin { revision });
    spec.suspend = suspend;
    spec
}

fn broken() -> Problems {
    let reason = "ConfigMap shop/a does not exist";
    Problems(vec![
        Problem::new(ProblemKind::SourceMissing, reason).layer("a"),
    ])
}

fn desired(bundle: Bundle) -> Desired {
    Desired {
        provenance: [0; 32],
        ..Desired::new(bundle, None)
    }
}

impl facts::PodTable {
    /// Lists a pod that follows the published Secret.
    fn add_follower(&mut self, pod: Pod) {
        let known = self.rows.iter().position(|row| row.pod.uid == pod.uid);
        let job = known.and_then(|index| self.rows.remove(index).job);
        let row = facts::PodRow::new(pod, facts::Runs::Files);
        self.rows.push(facts::PodRow { job, ..row });
    }
}

fn inputs() -> RolloutInputs {
    RolloutInputs {
        pods: facts::PodTable::default(),
        replicas: BTreeMap::new(),
        workload: None,
        is_held: false,
        protected: facts::ProtectedFacts::default(),
        has_waiting_tool: false,
        refused: Vec::new(),
        victims: None,
        has_lost_pods: false,
        oldest_starting_pod: None,
        guards: BTreeMap::new(),
        changed_at: None,
        defaults: Defaults::default(),
        starting_workloads: BTreeSet::new(),
        restarted_workloads: BTreeSet::new(),
        changes_only_secrets: false,
        restarts: RestartOutcome::NoWorkloads,
        last_restart_age: None,
        template_changed_at: None,
        notified_revisions: BTreeMap::new(),
        eligible_voters: BTreeSet::new(),
        gates: BTreeMap::new(),
        logs: crate::observed::logs::Logs::default(),
        baking_since: None,
        control: quorate_crds::RolloutControl::default(),
        changed_by: None,
        term: 0,
        sight: crate::observed::Sight::default(),
        now: Timestamp::UNIX_EPOCH,
        times: Times::default(),
        relisted: true,
        published_is_assessed: false,
        preliminary: None,
        target: "web -n shop".to_owned(),
        has_awaited_trial: false,
        sharing: super::facts::Sharing::default(),
        was_pinned: false,
    }
}

#[allow(
    clippy::needless_pass_by_value,
    reason = "literals read better unborrowed"
)]
fn decision(
    spec: &DistributedConfigSpec,
    observed: &ObservedHead,
    log: &Log,
    desired: Result<Desired, Problems>,
) -> Action {
    let candidate = &ObservedCandidate::Absent;
    decide(&DecisionInput {
        is_archiving: false,
        spec,
        observed,
        candidate,
        log,
        desired: &desired,
        inputs: &inputs(),
    })
    .action
}

fn decided(
    spec: &DistributedConfigSpec,
    observed: &ObservedHead,
    log: &Log,
    candidate: Result<&str, ()>,
) -> String {
    let candidate = candidate.map(bundle).map(desired).map_err(|()| broken());
    match decision(spec, observed, log, candidate) {
        Action::NoOp(reason) => format!("no-op {reason:?}"),
        Action::Publish(_) => "publish".into(),
        Action::UpdateProvenance(_) => "update provenance".into(),
        Action::Restore {
            revision,
            reason: RestoreReason::Pinned,
        } => format!("restore {revision} pinned"),
        Action::Restore { revision, .. } => format!("restore {revision} last good"),
        Action::Block(BlockReason::Invalid(_)) => "block".into(),
        Action::Block(BlockReason::PinnedRevisionMissing { available, .. }) => {
            format!("pinned revision missing {available:?}")
        }
        other => format!("{other:?}"),
    }
}

#[test]
fn the_decision_table() {
    let free = spec(None, false);
    let damaged = ObservedHead::Damaged {
        version: Version {
            uid: "u".into(),
            resource_version: "1".into(),
        },
        reason: "file f: its bytes are not those of the manifest".into(),
    };
    let foreign = ObservedHead::Foreign {
        description: "an Opaque Secret".into(),
    };
    let at = |revision, text| owned(head(revision, text, None));
    let cases = [
        (
            "first",
            &free,
            &ObservedHead::Absent,
            log(&[]),
            Ok("a"),
            "publish",
        ),
        (
            "same",
            &free,
            &at(1, "a"),
            log(&[1]),
            Ok("a"),
            "no-op Current",
        ),
        ("changed", &free, &at(1, "a"), log(&[1]), Ok("b"), "publish"),
        ("broken", &free, &at(1, "a"), log(&[1]), Err(()), "block"),
        (
            "broken from the start",
            &free,
            &ObservedHead::Absent,
            log(&[]),
            Err(()),
            "block",
        ),
        (
            "head deleted",
            &free,
            &ObservedHead::Absent,
            log(&[1, 2]),
            Ok("a"),
            "publish",
        ),
        (
            "head deleted, layers broken",
            &free,
            &ObservedHead::Absent,
            log(&[1, 2]),
            Err(()),
            "restore 2 last good",
        ),
        (
            "head damaged",
            &free,
            &damaged,
            log(&[1]),
            Ok("a"),
            "publish",
        ),
        (
            "head damaged, layers broken",
            &free,
            &damaged,
            log(&[1]),
            Err(()),
            "restore 1 last good",
        ),
        (
            "suspended",
            &spec(None, true),
            &at(1, "a"),
            log(&[1]),
            Ok("b"),
            "no-op Suspended",
        ),
        (
            "suspended and pinned",
            &spec(Some(1), true),
            &at(2, "b"),
            log(&[1, 2]),
            Ok("b"),
            "no-op Suspended",
        ),
        (
            "pin present",
            &spec(Some(2), false),
            &at(2, "b"),
            log(&[1, 2]),
            Ok("c"),
            "no-op Pinned(2)",
        ),
        (
            "pin old",
            &spec(Some(1), false),
            &at(2, "b"),
            log(&[1, 2]),
            Ok("c"),
            "restore 1 pinned",
        ),
        (
            "pin old, layers broken",
            &spec(Some(1), false),
            &at(2, "b"),
            log(&[1, 2]),
            Err(()),
            "restore 1 pinned",
        ),
        (
            "pin done",
            &spec(Some(1), false),
            &owned(head(3, "a", Some(1))),
            log(&[1, 3]),
            Ok("c"),
            "no-op Pinned(1)",
        ),
        (
            "pin gone",
            &spec(Some(9), false),
            &at(2, "b"),
            log(&[1, 2]),
            Ok("b"),
            "pinned revision missing [1, 2]",
        ),
        (
            "pin, head deleted",
            &spec(Some(1), false),
            &ObservedHead::Absent,
            log(&[1]),
            Ok("b"),
            "restore 1 pinned",
        ),
        (
            "unpinned",
            &free,
            &owned(Head {
                hash: "sha256:3".into(),
                ..head(3, "a", Some(1))
            }),
            log(&[1, 3]),
            Ok("c"),
            "publish",
        ),
        (
            "unpinned, same content",
            &free,
            &owned(head(3, "a", Some(1))),
            log(&[1]),
            Ok("a"),
            "no-op Current",
        ),
        (
            "taken",
            &free,
            &foreign,
            log(&[]),
            Ok("a"),
            r#"Block(NameTaken { object: "head", description: "an Opaque Secret" })"#,
        ),
        (
            "taken, suspended",
            &spec(None, true),
            &foreign,
            log(&[]),
            Ok("a"),
            r#"Block(NameTaken { object: "head", description: "an Opaque Secret" })"#,
        ),
        (
            "predecessor",
            &free,
            &ObservedHead::Predecessor,
            log(&[]),
            Ok("a"),
            "Block(AwaitingPredecessor)",
        ),
    ];
    for (name, spec, observed, log, candidate, expected) in cases {
        assert_eq!(decided(spec, observed, &log, candidate), expected, "{name}");
    }
}

#[test]
fn stale_watches_never_choose_the_restored_revision() {
    let relisted = inputs();
    let lagging = RolloutInputs {
        relisted: false,
        ..inputs()
    };
    let known_good = RolloutInputs {
        published_is_assessed: true,
        ..lagging.clone()
    };
    let decided = |observed: &ObservedHead,
                   log: &Log,
                   pin,
                   desired: Result<Desired, Problems>,
                   inputs: &RolloutInputs| {
        let (spec, candidate) = (&spec(pin, false), &ObservedCandidate::Absent);
        match decide(&DecisionInput {
            is_archiving: false,
            spec,
            observed,
            candidate,
            log,
            desired: &desired,
            inputs,
        })
        .action
        {
            Action::Relist => "list",
            Action::Publish(_) => "publish",
            Action::Restore { .. } => "restore",
            _ => "other",
        }
    };
    let changed = || Ok(desired(bundle("b")));
    let at_1 = owned(head(1, "a", None));
    let first = |inputs| decided(&ObservedHead::Absent, &log(&[]), None, changed(), inputs);
    let next = |inputs| decided(&at_1, &log(&[1]), None, changed(), inputs);
    let lost = |inputs| {
        decided(
            &ObservedHead::Absent,
            &log(&[1]),
            None,
            Err(broken()),
            inputs,
        )
    };
    let made_again = |inputs| decided(&ObservedHead::Absent, &log(&[1]), None, changed(), inputs);
    let pinned = |inputs| {
        decided(
            &owned(head(2, "b", None)),
            &log(&[1, 2]),
            Some(1),
            changed(),
            inputs,
        )
    };
    assert_eq!(
        [first(&lagging), first(&relisted)],
        ["publish"; 2],
        "no revision is replaced"
    );
    assert_eq!(
        [next(&lagging), next(&known_good), next(&relisted)],
        ["list", "publish", "publish"]
    );
    assert_eq!([lost(&lagging), lost(&relisted)], ["list", "restore"]);
    assert_eq!(
        [made_again(&lagging), made_again(&relisted)],
        ["list", "publish"]
    );
    assert_eq!([pinned(&lagging), pinned(&relisted)], ["list", "restore"]);
}

/// What is restored if this revision runs in each pod, of two whose layers are invalid now.
fn restored(strategy: Strategy, running: &[i64]) -> i64 {
    let mut spec = spec(None, false);
    spec.selector = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector::default());
    spec.rollout = Some(Rollout {
        strategy,
        ..Rollout::default()
    });
    let mut log = log(&[1, 2]);
    log.get_mut(&2).unwrap().last_good = Some(1);
    let mut inputs = inputs();
    for (number, revision) in running.iter().enumerate() {
        let uid = number.to_string();
        inputs.pods.add_follower(Pod {
            uid: uid.clone(),
            name: uid.clone(),
            ready: true,
            terminating: false,
            part: crate::observed::Part::Ordinary,
            placement: quorate_crds::Placement::default(),
            health: crate::observed::health::PodHealth::default(),
        });
        let replica = ReplicaReport {
            pod_uid: uid.clone(),
            pod: uid.clone(),
            running_revision: Some(*revision),
            state: quorate_crds::ReplicaState::Orphaned,
            revision: Some(*revision),
            hash: None,
            proposal: None,
            message: None,
            lamport: 0,
            reads_gzip: true,
            created_at: Timestamp::UNIX_EPOCH,
            reload: crate::observed::Reload::default(),
        };
        inputs.replicas.insert(uid, replica);
    }
    let action = decide(&DecisionInput {
        is_archiving: false,
        spec: &spec,
        observed: &ObservedHead::Absent,
        candidate: &ObservedCandidate::Absent,
        log: &log,
        desired: &Err(broken()),
        inputs: &inputs,
    })
    .action;
    match action {
        Action::Restore { revision, .. } => revision,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_lost_head_is_restored_to_what_pods_run() {
    assert_eq!(restored(Strategy::Immediate, &[]), 2);
    assert_eq!(
        restored(Strategy::Immediate, &[2, 2, 2, 2, 1]),
        2,
        "one may"
    );
    assert_eq!(
        restored(Strategy::Immediate, &[2, 1, 1]),
        1,
        "two rejected it"
    );
    assert_eq!(
        restored(Strategy::Quorum, &[2, 1, 1]),
        2,
        "a quorum accepted it"
    );
}

#[test]
fn new_provenance_alone_keeps_the_revision() {
    let other = Desired {
        provenance: [1; 32],
        ..desired(bundle("a"))
    };
    let action = decision(
        &spec(None, false),
        &owned(head(1, "a", None)),
        &log(&[1]),
        Ok(other),
    );
    assert!(matches!(action, Action::UpdateProvenance(_)), "{action:?}");
}

#[test]
fn new_inputs_with_the_same_files_keep_the_revision() {
    let made_from = |inputs: &str| Desired {
        inputs: Some(inputs.into()),
        ..desired(bundle("a"))
    };
    let published = Head {
        inputs: Some("1".into()),
        ..head(1, "a", None)
    };
    let next = |desired| {
        let observed = owned(published.clone());
        let action = decision(&spec(None, false), &observed, &log(&[1]), Ok(desired));
        NextHead {
            is_lost: false,
            spec: &spec(None, false),
            before: Some(&published),
            log: &log(&[1]),
            highest: 1,
            inputs: &inputs(),
        }
        .after(&action, None)
    };
    assert_eq!(next(made_from("1")), None);
    let recorded = next(made_from("2")).unwrap();
    assert_eq!(
        (recorded.revision, recorded.inputs.as_deref()),
        (1, Some("2")),
        "the next version must recognize the current inputs"
    );
}

#[test]
fn new_inputs_of_rejected_content_are_recorded() {
    let rolled_back = RolledBack {
        revision: 2,
        hash: bundle("b").hash(),
        inputs: Some("1".into()),
        reason: "no".into(),
        at: Timestamp::UNIX_EPOCH,
    };
    let mut published = head(3, "a", Some(1));
    published.rollout_state.rolled_back = Some(rolled_back);
    let next = |inputs: &str| {
        let desired = Desired::new(bundle("b"), Some(inputs.into()));
        let observed = owned(published.clone());
        decision(&spec(None, false), &observed, &log(&[1, 2, 3]), Ok(desired))
    };
    assert!(matches!(next("1"), Action::Block(_)));
    let Action::UpdateRollout(state) = next("2") else {
        panic!("an upgrade would propose it again")
    };
    assert_eq!(state.rolled_back.unwrap().inputs.as_deref(), Some("2"));
}

#[test]
fn pruning_keeps_published_and_pinned_revisions() {
    let mut spec = spec(None, false);
    spec.revision_history_limit = 2;
    let at_5 = owned(head(5, "a", None));
    assert_eq!(
        prunable_revisions(&spec, &at_5, &log(&[1, 2, 3, 5])),
        [1, 2]
    );
    assert_eq!(prunable_revisions(&spec, &at_5, &log(&[4, 5])), [0; 0]);
    assert_eq!(
        prunable_revisions(&spec, &ObservedHead::Absent, &log(&[1, 2, 3, 5])),
        [0; 0],
        "they are what there is"
    );
    spec.pin = Some(Pin { revision: 1 });
    assert_eq!(
        prunable_revisions(&spec, &at_5, &log(&[1, 2, 3, 5])),
        [2, 3]
    );
    spec.revision_history_limit = 1;
    assert_eq!(prunable_revisions(&spec, &at_5, &log(&[1, 5])), [0; 0]);
}

/// Why a rejected change is being tried again.
fn reason_of_try(head: &Head) -> Option<ReturnReason> {
    let mut all = head.rollout_state.health.rejections.iter();
    all.find_map(|rejection| Some(rejection.trial()?.reason))
}
