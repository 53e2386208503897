//! Simulates random histories of rollouts: pods come and go, stop reporting and reject content;
//! votes arrive late, twice and out of order; clocks jump; specs change during a rollout; the
//! operator restarts at any point.
//!
//! The decisions come from the operator's code ([`decide`], [`NextHead`]), while API server and
//! sidecars are models. Every invariant is checked against what the pods did, not against what they
//! reported.

mod steps;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use proptest::prelude::*;
use quorate_crds::{
    DistributedConfigSpec, IntOrPercent, Pin, Quorum, ReplicaState, Rollout, RolloutControl,
    RolloutMode, Span, Step, Strategy as Kind,
    head::{Bundle, BundleFile, Head},
};
use quorate_operator::{
    decide::{
        Action, DecisionInput, Desired, NextHead, RestoreReason, decide,
        facts::{RestartOutcome, RolloutInputs, Times, decode_voters, encode_voters},
        prunable_revisions,
        rollout::RolloutOutcome,
        rollout_of,
        verdict::good,
    },
    gates::GateError,
    store::{
        GateState, Log, LogEntry, ObservedCandidate, ObservedHead, Pod, PublishedHead,
        ReplicaReport, Version,
    },
};

const CONTENTS: u8 = 4;
/// Each version of the operator writes the same content in another form.
const VERSIONS: usize = 2;
const RULES: u8 = 11;
/// The bake time of a canary step, in seconds.
const BAKE: i64 = 30;

#[derive(Clone, Debug)]
enum Event {
    ChangeContent(u8),
    BreakLayers,
    ChangeRules(u8),
    Pause(bool),
    Resume,
    Promote,
    ForcePromote,
    Abort,
    Retry,
    Pin(bool),
    AddPod,
    DeletePod(usize),
    Ready(usize, bool),
    Silent(usize, bool),
    Stale(usize),
    Gate(bool),
    CatchUpWatches,
    RunSidecar(usize),
    DeliverReport(usize, usize, bool),
    AdvanceClock(i64),
    RunOperator,
    RestartOperator,
    UpgradeOperator(usize),
    DeleteCandidate,
}

fn event() -> impl Strategy<Value = Event> {
    let pod = || 0..12_usize;
    prop_oneof![
        4 => (0..CONTENTS).prop_map(Event::ChangeContent),
        1 => Just(Event::BreakLayers),
        1 => (0..RULES).prop_map(Event::ChangeRules),
        1 => any::<bool>().prop_map(Event::Pause),
        2 => Just(Event::Resume),
        1 => Just(Event::Promote),
        1 => Just(Event::ForcePromote),
        1 => Just(Event::Abort),
        1 => Just(Event::Retry),
        1 => any::<bool>().prop_map(Event::Pin),
        4 => Just(Event::AddPod),
        2 => pod().prop_map(Event::DeletePod),
        2 => (pod(), any::<bool>()).prop_map(|(pod, ready)| Event::Ready(pod, ready)),
        2 => (pod(), any::<bool>()).prop_map(|(pod, silent)| Event::Silent(pod, silent)),
        1 => pod().prop_map(Event::Stale),
        1 => any::<bool>().prop_map(Event::Gate),
        12 => Just(Event::CatchUpWatches),
        16 => pod().prop_map(Event::RunSidecar),
        16 => (pod(), 0..3_usize, any::<bool>()).prop_map(|(pod, which, twice)| Event::DeliverReport(pod, which, twice)),
        6 => (-5..90_i64).prop_map(Event::AdvanceClock),
        1 => (-4000..4000_i64).prop_map(Event::AdvanceClock),
        24 => Just(Event::RunOperator),
        2 => Just(Event::RestartOperator),
        2 => (0..VERSIONS).prop_map(Event::UpgradeOperator),
        1 => Just(Event::DeleteCandidate),
    ]
}

/// A pod and its sidecar.
#[derive(Clone, Debug)]
struct PodModel {
    pod: Pod,
    silent: bool,
    created_at: Timestamp,
    /// The revision and hash of its files.
    files: Option<(i64, String)>,
    /// Its last report: state, revision, hash, and the uid of the Secret.
    report: Option<(ReplicaState, i64, String, String)>,
    outbox: Vec<ReplicaReport>,
}

/// The operator's state of a rollout step, which a restart loses.
#[derive(Clone, PartialEq)]
struct StepState {
    of: (String, usize, Timestamp),
    baking_since: Option<Timestamp>,
    gates: BTreeMap<String, GateState>,
}

pub struct Simulation {
    pub spec: DistributedConfigSpec,
    pub control: RolloutControl,
    pub desired: Option<u8>,
    /// How often the sources were reformatted. Their hash changes, but no value.
    pub reformatted: u8,
    /// The version of the operator.
    pub version: usize,
    /// Whether it stores the hash of the inputs.
    pub knows_inputs: bool,
    now: Timestamp,
    uids: u32,
    /// The head with its files.
    pub head: Option<Head>,
    pub candidate: Option<(String, Head, String)>,
    log: BTreeMap<i64, (LogEntry, Bundle)>,
    highest: i64,
    pods: Vec<PodModel>,
    replicas: BTreeMap<String, ReplicaReport>,
    /// Pods and reports as the operator's watches know them, which may be outdated.
    watched: (Vec<Pod>, BTreeMap<String, ReplicaReport>),
    step_state: Option<StepState>,
    /// The revision that a list by quorum showed to be good. A restart loses it.
    known_good: Option<i64>,
    /// Content that counted as good while no pod reported.
    good_without_pods: BTreeSet<String>,
    /// Whether the gate passes.
    gate_passes: bool,
    /// When the last workload has restarted, or will have.
    restarted_at: Option<Timestamp>,
    /// Rules that the invariants expect and the operator does not get, for negative controls.
    promised: Option<Rollout>,
    /// The last content that was rolled back, recorded independently of the operator.
    rolled_back: Option<u8>,
}

fn bundle(content: u8) -> Bundle {
    written(content, 0)
}

/// The content in the form of this version of the operator.
pub fn written(content: u8, version: usize) -> Bundle {
    let file = BundleFile {
        mode: 0o444,
        secret: false,
        bytes: vec![content; 1 + version],
    };
    Bundle {
        files: [("f".to_owned(), file)].into(),
        provenance: b"{}".to_vec(),
    }
}

/// The content with this hash, in whichever form.
fn content_of(hash: &str) -> u8 {
    (0..CONTENTS)
        .find(|content| (0..VERSIONS).any(|version| written(*content, version).hash() == hash))
        .unwrap()
}

/// Whether a pod rejects some content. All pods reject content 3, and a third of them content 2.
fn rejects(pod_uid: &str, hash: &str) -> bool {
    let number: u32 = pod_uid.trim_start_matches('p').parse().unwrap();
    match content_of(hash) {
        3 => true,
        2 => number.is_multiple_of(3),
        _ => false,
    }
}

fn rules(kind: u8) -> Option<Rollout> {
    let step = |pods| Step {
        pods: Some(pods),
        bake_time: Some(Span::of_seconds(BAKE.unsigned_abs())),
        ..Step::default()
    };
    let rollout = |strategy| Rollout {
        strategy,
        progress_deadline: Some(Span::of_seconds(300)),
        ..Rollout::default()
    };
    match kind {
        0 => None,
        1 => Some(rollout(Kind::Immediate)),
        2 => Some(rollout(Kind::Quorum)),
        3 => Some(Rollout { quorum: Some(Quorum::All), ..rollout(Kind::Quorum) }),
        4 => Some(Rollout {
            steps: vec![step(IntOrPercent::Percent(10)), step(IntOrPercent::Percent(50)), step(IntOrPercent::Percent(100))],
            ..rollout(Kind::Canary)
        }),
        5 => Some(Rollout {
            steps: vec![step(IntOrPercent::Count(2))],
            gates: serde_json::from_str(
                r#"[{"name": "ready", "podsReady": {}},
                    {"name": "smoke", "http": {"url": "http://x"}, "interval": "10s", "failureLimit": 1}]"#,
            )
            .unwrap(),
            ..rollout(Kind::Canary)
        }),
        7.. => Some(steps::rules(kind)),
        6 => Some(Rollout {
            steps: vec![step(IntOrPercent::Count(1))],
            max_rejected: Some(IntOrPercent::Percent(50)),
            ..rollout(Kind::Canary)
        }),
    }
}

fn stored(head: &Head) -> ObservedHead {
    let version = Version {
        uid: "head".into(),
        resource_version: "1".into(),
    };
    ObservedHead::Owned(PublishedHead {
        version,
        head: Head {
            bundle: Bundle::default(),
            ..head.clone()
        },
        provenance: [0; 32],
    })
}

impl Simulation {
    fn new(kind: u8) -> Self {
        let mut spec: DistributedConfigSpec =
            serde_json::from_str(r#"{"layers":[],"files":[]}"#).unwrap();
        spec.selector = Some(LabelSelector::default());
        spec.rollout = rules(kind);
        spec.revision_history_limit = 4;
        Self {
            spec,
            control: RolloutControl::default(),
            desired: Some(0),
            reformatted: 0,
            version: 0,
            knows_inputs: true,
            now: Timestamp::from_second(1_000_000).unwrap(),
            uids: 0,
            head: None,
            candidate: None,
            log: BTreeMap::new(),
            highest: 0,
            pods: Vec::new(),
            replicas: BTreeMap::new(),
            watched: (Vec::new(), BTreeMap::new()),
            step_state: None,
            known_good: None,
            good_without_pods: BTreeSet::new(),
            gate_passes: true,
            restarted_at: None,
            promised: None,
            rolled_back: None,
        }
    }

    /// Adds a pod that has no files yet.
    fn add_pod(&mut self, ready: bool) {
        let uid = self.uid("p");
        let pod = Pod {
            name: uid.clone(),
            placement: steps::placement(&uid),
            uid,
            ready,
            terminating: false,
            health: quorate_operator::store::health::PodHealth::default(),
        };
        self.pods.push(PodModel {
            pod,
            silent: false,
            created_at: self.now,
            files: None,
            report: None,
            outbox: Vec::new(),
        });
    }

    fn uid(&mut self, kind: &str) -> String {
        self.uids += 1;
        format!("{kind}{}", self.uids)
    }

    fn proposed(&self) -> Option<i64> {
        self.head
            .as_ref()?
            .rollout_state
            .rollout
            .as_ref()
            .map(|i| i.proposal.revision)
    }

    fn apply(&mut self, event: &Event) {
        let index = |pods: &Vec<PodModel>, n: usize| (!pods.is_empty()).then(|| n % pods.len());
        match *event {
            Event::ChangeContent(content) => self.desired = Some(content),
            Event::BreakLayers => self.desired = None,
            Event::ChangeRules(kind) => self.spec.rollout = rules(kind),
            Event::Pause(paused) => self.control.paused = paused,
            Event::Resume => self.resume(),
            Event::Promote => self.control.promote = self.proposed(),
            Event::ForcePromote => self.control.force_promote = self.proposed().or(self.baking()),
            Event::Abort => self.control.abort = self.proposed().or(self.baking()),
            Event::Retry => {
                self.control.retry = self
                    .head
                    .as_ref()
                    .and_then(|head| head.rollout_state.rolled_back.as_ref())
                    .map(|rolled_back| rolled_back.revision);
            }
            Event::Pin(pin) => {
                let oldest = self.log.keys().next().copied();
                self.spec.pin = oldest.filter(|_| pin).map(|revision| Pin { revision });
            }
            Event::AddPod => {
                if self.pods.len() < 12 {
                    self.add_pod(false);
                }
            }
            Event::DeletePod(n) => {
                if let Some(n) = index(&self.pods, n) {
                    // The first event begins the deletion. On an unreachable node it never ends.
                    if !self.pods[n].pod.terminating {
                        self.pods[n].pod.terminating = true;
                        return;
                    }
                    let gone = self.pods.remove(n);
                    // The ConfigReplica is garbage collected later, or never in this history.
                    if n % 2 == 0 {
                        self.replicas.remove(&gone.pod.uid);
                    }
                }
            }
            Event::Ready(n, ready) => {
                if let Some(n) = index(&self.pods, n) {
                    self.pods[n].pod.ready = ready && self.pods[n].files.is_some();
                }
            }
            Event::Silent(n, silent) => {
                if let Some(n) = index(&self.pods, n) {
                    self.pods[n].silent = silent;
                }
            }
            Event::Stale(n) => {
                if let Some(n) = index(&self.pods, n) {
                    self.stale(n);
                }
            }
            Event::Gate(holds) => self.gate_passes = holds,
            Event::CatchUpWatches => self.watch(),
            Event::RunSidecar(n) => {
                if let Some(n) = index(&self.pods, n) {
                    self.sidecar(n);
                }
            }
            Event::DeliverReport(n, which, twice) => {
                if let Some(n) = index(&self.pods, n) {
                    let outbox = &mut self.pods[n].outbox;
                    if !outbox.is_empty() {
                        let which = which % outbox.len();
                        let replica = if twice {
                            outbox[which].clone()
                        } else {
                            outbox.remove(which)
                        };
                        self.replicas.insert(replica.pod_uid.clone(), replica);
                    }
                }
            }
            Event::AdvanceClock(seconds) => {
                self.now = Timestamp::from_second((self.now.as_second() + seconds).max(1)).unwrap();
            }
            Event::RunOperator => drop(self.operator()),
            Event::RestartOperator => self.start_operator(self.version),
            Event::UpgradeOperator(version) => self.start_operator(version),
            Event::DeleteCandidate => self.candidate = None,
        }
    }

    /// Replaces the operator by a new one, whose watches have delivered nothing yet.
    pub fn start_operator(&mut self, version: usize) {
        self.version = version;
        self.step_state = None;
        self.known_good = None;
        self.watched = (Vec::new(), BTreeMap::new());
    }

    /// Runs a sidecar: it reads the head, updates its files and reports.
    fn sidecar(&mut self, n: usize) {
        let Some(head) = &self.head else { return };
        let pod_model = &mut self.pods[n];
        if pod_model.silent || pod_model.pod.terminating {
            return;
        }
        let uid = pod_model.pod.uid.clone();
        let created_at = self.replicas.get(&uid).map(|replica| replica.created_at);
        let candidate = self
            .candidate
            .as_ref()
            .map(|(uid, candidate, _)| (uid.clone(), candidate));
        let asked = head.rollout_state.rollout.as_ref().filter(|active| {
            candidate
                .as_ref()
                .is_some_and(|(uid, _)| *uid == active.proposal.uid)
        });
        let canary =
            asked.filter(|i| created_at.is_some_and(|created_at| i.selects(&uid, created_at)));
        let votes = asked.filter(|i| i.mode == RolloutMode::Vote);
        let before = pod_model.report.clone();
        let content_of = |i: &quorate_crds::ActiveRollout| {
            (
                i.proposal.revision,
                i.proposal.hash.clone(),
                i.proposal.uid.clone(),
            )
        };
        let (revision, hash, proposal) = canary.map_or(
            (head.revision, head.hash.clone(), "head".to_owned()),
            content_of,
        );
        if rejects(&uid, &hash)
            && pod_model
                .files
                .as_ref()
                .is_none_or(|(_, files)| *files != hash)
        {
            pod_model.report = Some((ReplicaState::Rejected, revision, hash, proposal));
            if canary.is_some() && !rejects(&uid, &head.hash) {
                pod_model.files = Some((head.revision, head.hash.clone()));
            }
        } else {
            pod_model.files = Some((revision, hash.clone()));
            // A rejection stays reported until there is a newer revision.
            let keeps_rejection = before
                .as_ref()
                .is_some_and(|(state, r, ..)| *state == ReplicaState::Rejected && *r > revision);
            if !keeps_rejection {
                pod_model.report = Some((ReplicaState::Applied, revision, hash, proposal));
            }
        }
        if let Some(active) = votes {
            let (revision, hash, proposal) = content_of(active);
            let state = if rejects(&uid, &hash) {
                ReplicaState::Rejected
            } else {
                ReplicaState::Staged
            };
            pod_model.report = Some((state, revision, hash, proposal));
        }
        if pod_model.report != before {
            let (state, revision, hash, proposal) = pod_model.report.clone().unwrap();
            let replica = ReplicaReport {
                pod_uid: uid.clone(),
                pod: uid,
                running_revision: pod_model.files.as_ref().map(|(revision, _)| *revision),
                state,
                revision: Some(revision),
                hash: Some(hash),
                proposal: Some(proposal),
                message: None,
                lamport: 0,
                reads_gzip: true,
                created_at: created_at.unwrap_or(self.now.max(pod_model.created_at)),
                reload: quorate_operator::store::Reload::default(),
            };
            pod_model.outbox.push(replica);
        }
    }

    /// The sidecar can no longer confirm the head, and reports that before it goes silent.
    fn stale(&mut self, n: usize) {
        let pod_model = &mut self.pods[n];
        let Some((revision, hash)) = pod_model.files.clone() else {
            return;
        };
        let Some(replica) = self.replicas.get_mut(&pod_model.pod.uid) else {
            return;
        };
        pod_model.report = Some((ReplicaState::Stale, revision, hash.clone(), "head".into()));
        pod_model.silent = true;
        let (state, revision, hash) = (ReplicaState::Stale, Some(revision), Some(hash));
        *replica = ReplicaReport {
            state,
            revision,
            hash,
            proposal: Some("head".into()),
            ..replica.clone()
        };
    }

    /// The operator's watches catch up.
    fn watch(&mut self) {
        self.watched = (
            self.pods
                .iter()
                .map(|pod_model| pod_model.pod.clone())
                .collect(),
            self.replicas.clone(),
        );
    }

    fn step(&self) -> Option<(String, usize, Timestamp)> {
        let state = &self.head.as_ref()?.rollout_state;
        Some(match &state.rollout {
            Some(active) => (
                active.proposal.uid.clone(),
                active.mode.step()?,
                active.since,
            ),
            None => (String::new(), 0, state.baking_since?),
        })
    }

    fn inputs(&self) -> RolloutInputs {
        let (pods, replicas) = self.watched.clone();
        let inputs = self.inputs_for(pods, &replicas);
        let is_assessed = self
            .head
            .as_ref()
            .is_some_and(|head| self.known_good == Some(head.revision));
        RolloutInputs {
            published_is_assessed: is_assessed && self.is_good(&inputs),
            ..inputs
        }
    }

    /// Whether the published revision is good to roll back to.
    fn is_good(&self, inputs: &RolloutInputs) -> bool {
        self.head
            .as_ref()
            .is_some_and(|head| good::is_good(&rollout_of(&self.spec), head, inputs))
    }

    fn inputs_for(
        &self,
        pods: Vec<Pod>,
        replicas: &BTreeMap<String, ReplicaReport>,
    ) -> RolloutInputs {
        let alive: BTreeSet<&String> = pods.iter().map(|pod| &pod.uid).collect();
        let replicas = replicas.iter().filter(|(uid, _)| alive.contains(uid));
        let step_state = self
            .step_state
            .as_ref()
            .filter(|step_state| self.step().as_ref() == Some(&step_state.of));
        RolloutInputs {
            replicas: replicas
                .map(|(uid, replica)| (uid.clone(), replica.clone()))
                .collect(),
            pinned: Vec::new(),
            workload: None,
            is_held: false,
            has_waiting_tool: false,
            protected: quorate_operator::decide::facts::ProtectedFacts::default(),
            evicted: Vec::new(),
            without_access: Vec::new(),
            victims: None,
            has_lost_pods: false,
            has_starting_pods: false,
            compares_error_rates: false,
            restarts: match self.restarted_at {
                None => RestartOutcome::NoWorkloads,
                Some(at) if at > self.now => RestartOutcome::Unfinished,
                Some(_) => RestartOutcome::Succeeded,
            },
            starting: Vec::new(),
            template_changed_at: None,
            times: Times::default(),
            last_restart_age: self.restarted_at.map(|at| {
                let age = self.now.duration_since(at).as_secs();
                age.try_into().unwrap_or_default()
            }),
            notified_revisions: BTreeMap::new(),
            eligible_voters: self
                .candidate
                .as_ref()
                .map(|(_, _, text)| decode_voters(text))
                .unwrap_or_default(),
            gates: step_state
                .map(|step_state| step_state.gates.clone())
                .unwrap_or_default(),
            baking_since: step_state.and_then(|step_state| step_state.baking_since),
            changed_by: None,
            term: 0,
            control: self.control,
            now: self.now,
            relisted: false,
            published_is_assessed: false,
            was_pinned: false,
            pods,
        }
    }

    /// The operator assesses the published revision while it is idle.
    fn assess_at_rest(&mut self) {
        let is_at_rest = self
            .head
            .as_ref()
            .is_some_and(|head| head.rollout_state.rollout.is_none());
        if is_at_rest && self.is_good(&self.inputs()) {
            self.watch();
            self.known_good = self
                .head
                .as_ref()
                .map(|head| head.revision)
                .filter(|_| self.is_good(&self.inputs()));
        }
    }

    /// Runs the operator once. Returns whether it changed anything.
    pub fn operator(&mut self) -> bool {
        let mut inputs = self.inputs();
        let observed = self.head.as_ref().map_or(ObservedHead::Absent, stored);
        let candidate =
            self.candidate
                .as_ref()
                .map_or(ObservedCandidate::Absent, |(uid, head, text)| {
                    ObservedCandidate::Owned {
                        version: Version {
                            uid: uid.clone(),
                            resource_version: "1".into(),
                        },
                        head: Box::new(head.clone()),
                        eligible_voters: decode_voters(text),
                    }
                });
        let log: Log = self
            .log
            .iter()
            .map(|(revision, (entry, _))| (*revision, entry.clone()))
            .collect();
        // Only content that the operator evaluated counts as changed.
        if let (Some(desired), false, None) = (self.desired, self.spec.suspend, &self.spec.pin)
            && self
                .rolled_back
                .is_some_and(|rolled_back| rolled_back != desired)
        {
            self.rolled_back = None;
        }
        let desired = self.desired.map(|content| {
            let inputs = format!("inputs of {content}, form {}", self.reformatted);
            let inputs = self.knows_inputs.then_some(inputs);
            Desired {
                provenance: [0; 32],
                ..Desired::new(written(content, self.version), inputs)
            }
        });
        let desired = desired.ok_or_else(|| quorate_resolve::Problems(Vec::new()));
        let decision = loop {
            let context = DecisionInput {
                is_archiving: false,
                spec: &self.spec,
                observed: &observed,
                candidate: &candidate,
                log: &log,
                desired: &desired,
                inputs: &inputs,
            };
            let decision = decide(&context);
            if !matches!(decision.action, Action::Relist) {
                break decision;
            }
            assert!(!inputs.relisted, "a second list by quorum is requested");
            self.watch();
            inputs = RolloutInputs {
                relisted: true,
                ..self.inputs()
            };
            self.known_good = self
                .head
                .as_ref()
                .map(|head| head.revision)
                .filter(|_| self.is_good(&inputs));
        };
        let rollout = self
            .head
            .as_ref()
            .and_then(|head| head.rollout_state.rollout.clone());
        self.step_state = self
            .step()
            .zip(decision.progress.as_ref())
            .map(|(of, progress)| {
                let mut gates = inputs.gates.clone();
                for due in &progress.gates_due {
                    let answer = if self.gate_passes {
                        Ok(None)
                    } else {
                        Err(GateError::Result("503".to_owned()))
                    };
                    let failures = if self.gate_passes {
                        0
                    } else {
                        gates.get(due).map_or(0, |gate| gate.failures) + 1
                    };
                    gates.insert(
                        due.clone(),
                        GateState {
                            failures,
                            last: Some((self.now, answer)),
                            ..GateState::default()
                        },
                    );
                }
                StepState {
                    of,
                    baking_since: progress.baking_since,
                    gates,
                }
            });
        let before = self.head.clone();
        let source = match &decision.action {
            Action::PublishCandidate => self.candidate.as_ref().map(|(_, head, _)| head.clone()),
            Action::Restore { revision, .. } => {
                let (entry, bundle) = &self.log[revision];
                Some(Head {
                    inputs: entry.inputs.clone(),
                    ..Head::next(None, *revision, bundle.clone(), self.now)
                })
            }
            _ => None,
        };
        let highest = self
            .log
            .keys()
            .next_back()
            .copied()
            .unwrap_or(0)
            .max(self.highest);
        match &decision.action {
            Action::CreateCandidate(desired) => {
                assert!(self.candidate.is_none(), "a second candidate is created");
                let uid = self.uid("c");
                let known = before.as_ref().map_or(0, |head| head.rollout_state.highest);
                let (revision, bundle) = (highest.max(known) + 1, desired.bundle.clone());
                let head = Head {
                    inputs: desired.inputs.clone(),
                    ..Head::next(before.as_ref(), revision, bundle, self.now)
                };
                self.check_not_repeated(&head.hash);
                self.candidate = Some((uid, head, encode_voters(&inputs.pods)));
            }
            Action::DeleteCandidate(version) => {
                let (uid, ..) = self.candidate.take().unwrap();
                assert_eq!(uid, version.uid);
                assert!(
                    rollout.is_none_or(|i| i.proposal.uid != uid),
                    "the candidate of an active rollout is deleted"
                );
            }
            Action::NoOp(_) | Action::Block(_) => {
                self.assess_at_rest();
                return false;
            }
            action => {
                let known = before.as_ref().map_or(0, |head| head.rollout_state.highest);
                let next = NextHead {
                    is_lost: false,
                    spec: &self.spec,
                    before: before.as_ref(),
                    log: &self
                        .log
                        .iter()
                        .map(|(revision, (entry, _))| (*revision, entry.clone()))
                        .collect(),
                    highest: highest.max(known),
                    inputs: &inputs,
                };
                let head = next.after(action, source).unwrap();
                self.check_head_change((before.as_ref(), &head), action, &inputs);
                if before
                    .as_ref()
                    .is_none_or(|before| before.revision != head.revision)
                {
                    let entry = LogEntry {
                        hash: head.hash.clone(),
                        inputs: head.inputs.clone(),
                        time: head.decided_at,
                        restored: head.restored,
                        last_good: head.last_good,
                        changed_by: None,
                        uid: String::new(),
                    };
                    let bundle = if head.bundle.files.is_empty() {
                        before.unwrap().bundle
                    } else {
                        head.bundle.clone()
                    };
                    assert_eq!(bundle.hash(), head.hash);
                    self.log.insert(head.revision, (entry, bundle.clone()));
                    self.highest = self.highest.max(head.revision);
                    let log: Log = self
                        .log
                        .iter()
                        .map(|(revision, (entry, _))| (*revision, entry.clone()))
                        .collect();
                    for revision in prunable_revisions(&self.spec, &stored(&head), &log) {
                        self.log.remove(&revision);
                    }
                    self.head = Some(Head { bundle, ..head });
                } else {
                    let bundle = before.map(|before| before.bundle).unwrap_or_default();
                    self.head = Some(Head { bundle, ..head });
                }
            }
        }
        true
    }

    fn check_not_repeated(&self, hash: &str) {
        let retried = self
            .head
            .as_ref()
            .and_then(|head| head.rollout_state.rolled_back.as_ref());
        let retried =
            retried.is_some_and(|rolled_back| self.control.retry == Some(rolled_back.revision));
        assert!(
            retried || !self.knows_inputs || self.rolled_back != Some(content_of(hash)),
            "rolled back content is proposed again without a retry"
        );
    }

    /// The invariants of a changed head.
    fn check_head_change(
        &mut self,
        (before, after): (Option<&Head>, &Head),
        action: &Action,
        inputs: &RolloutInputs,
    ) {
        let Some(before) = before else { return };
        self.check_steps(before, after);
        self.check_bake(before, after, inputs);
        if matches!(action, Action::Publish(_) | Action::Restore { .. }) {
            let pods: Vec<Pod> = self
                .pods
                .iter()
                .map(|pod_model| pod_model.pod.clone())
                .collect();
            let truth = RolloutInputs {
                now: inputs.now,
                ..self.inputs_for(pods, &self.replicas)
            };
            assert!(
                !self.is_good(&truth) || after.last_good == Some(before.revision),
                "a revision that all pods run is not recorded as good"
            );
        }
        if after.last_good == Some(before.revision) && inputs.following().next().is_none() {
            self.good_without_pods.insert(before.hash.clone());
        }
        assert!(after.revision >= before.revision, "a revision fell");
        assert!(
            after.rollout_state.highest >= before.rollout_state.highest,
            "a revision number is used twice"
        );
        assert!(
            after.revision > before.revision || after.hash == before.hash,
            "a revision changed its content"
        );
        let publishes = matches!(action, Action::Publish(_) | Action::PublishCandidate);
        let knows_inputs = self.knows_inputs && before.inputs.is_some();
        assert!(
            !publishes || !knows_inputs || content_of(&after.hash) != content_of(&before.hash),
            "another version published the same content again"
        );
        if let (Some(old), Some(new)) =
            (&before.rollout_state.rollout, &after.rollout_state.rollout)
        {
            assert_eq!(
                old.proposal, new.proposal,
                "the candidate changed during its rollout"
            );
            if let (
                RolloutMode::CanaryStep {
                    step: a,
                    threshold: t,
                    created_before: b,
                },
                RolloutMode::CanaryStep {
                    step: c,
                    threshold: u,
                    created_before: d,
                },
            ) = (&old.mode, &new.mode)
            {
                assert!(
                    u >= t && d >= b,
                    "a step selects fewer pods than the one before"
                );
                assert!(c == a || *c == a + 1, "a step is skipped");
                let had_pods = inputs
                    .following()
                    .any(|(pod, replica)| old.selects(&pod.uid, replica.created_at));
                assert!(
                    c != a || u == t || !had_pods,
                    "a step selects more pods than at its start"
                );
            }
        }
        if let (None, Some(new)) = (&before.rollout_state.rollout, &after.rollout_state.rollout) {
            self.check_not_repeated(&new.proposal.hash);
            // Other content, or a retry.
            self.rolled_back = None;
        }
        match action {
            Action::Publish(_) => {
                assert_eq!(
                    rollout_of(&self.spec).strategy,
                    Kind::Immediate,
                    "content was published without a vote or canary"
                );
                self.check_not_repeated(&after.hash);
                self.rolled_back = None;
            }
            Action::PublishCandidate => self.check_acceptance(before, after, inputs),
            Action::Restore {
                reason: RestoreReason::Rejected(_),
                ..
            } => {
                // Content that lasted without pods counts as good.
                let had_pods = !self.good_without_pods.contains(&after.hash);
                assert!(
                    !had_pods || content_of(&after.hash) != 3,
                    "content that all pods reject was restored"
                );
                self.rolled_back = Some(content_of(&before.hash));
            }
            Action::UpdateRollout(rollout_state) => {
                if let Some(rolled_back) = rollout_state
                    .rolled_back
                    .as_ref()
                    .filter(|_| before.rollout_state.rollout.is_some())
                {
                    self.rolled_back = Some(content_of(&rolled_back.hash));
                }
            }
            _ => {}
        }
    }

    /// Checks the rules for publishing a candidate again, by what the pods did.
    fn check_acceptance(&mut self, before: &Head, after: &Head, inputs: &RolloutInputs) {
        let active = before.rollout_state.rollout.as_ref().unwrap();
        let revision = active.proposal.revision;
        assert_eq!(
            (after.revision, &after.hash),
            (revision, &active.proposal.hash)
        );
        self.rolled_back = None;
        let is_forced = self.control.force_promote == Some(revision);
        let promoted = self.control.promote == Some(revision);
        if is_forced {
            return;
        }
        let reported = |pod_model: &PodModel, state: ReplicaState| {
            pod_model.report.as_ref().is_some_and(|(s, r, h, p)| {
                *s == state && *r == revision && *h == after.hash && *p == active.proposal.uid
            })
        };
        // A pod's vote counts even if the pod has changed its report since.
        let voted = |pod_model: &PodModel, state: ReplicaState| {
            reported(pod_model, state)
                || self
                    .replicas
                    .get(&pod_model.pod.uid)
                    .is_some_and(|r| r.state == state && r.refers_to(&active.proposal))
        };
        let rollout = rollout_of(&self.spec);
        match active.mode {
            RolloutMode::Vote => {
                let (_, _, text) = self.candidate.as_ref().unwrap();
                let then: BTreeSet<String> = decode_voters(text);
                let asked = self.pods.iter().filter(|pod_model| {
                    let ready_then = encode_voters(&[Pod {
                        ready: true,
                        terminating: false,
                        ..pod_model.pod.clone()
                    }]);
                    let ready_now = pod_model.pod.ready && !pod_model.pod.terminating;
                    ready_now
                        || self.replicas.contains_key(&pod_model.pod.uid)
                        || then.contains(&ready_then)
                });
                let asked: Vec<_> = asked.collect();
                let accepted = asked
                    .iter()
                    .filter(|pod_model| voted(pod_model, ReplicaState::Staged))
                    .count();
                let invalid_votes = asked
                    .iter()
                    .filter(|m| voted(m, ReplicaState::Staged) && rejects(&m.pod.uid, &after.hash));
                assert_eq!(invalid_votes.count(), 0, "a vote counts that no pod gave");
                let needed = rollout.quorum.unwrap_or_default().needed(asked.len());
                assert!(
                    accepted >= needed,
                    "{accepted} of {} pods accepted it (needed: {needed})",
                    asked.len()
                );
            }
            RolloutMode::CanaryStep { step, .. } | RolloutMode::CanaryPods { step, .. } => {
                let selected: Vec<_> = self
                    .pods
                    .iter()
                    .filter(|m| {
                        !m.pod.terminating
                            && self.replicas.get(&m.pod.uid).is_some_and(|r| !r.is_stale())
                    })
                    .filter(|m| {
                        self.replicas
                            .get(&m.pod.uid)
                            .is_some_and(|r| active.selects(&m.pod.uid, r.created_at))
                    })
                    .collect();
                let applied = selected
                    .iter()
                    .filter(|pod_model| voted(pod_model, ReplicaState::Applied))
                    .count();
                let rejected = selected.iter().filter(|pod_model| {
                    self.replicas[&pod_model.pod.uid].state == ReplicaState::Rejected
                        && self.replicas[&pod_model.pod.uid].refers_to(&active.proposal)
                });
                let rejected = rejected.count();
                assert!(
                    rejected <= rollout.max_rejected().at_most(selected.len()),
                    "more pods rejected it than may"
                );
                if promoted {
                    return;
                }
                assert!(
                    step + 1 == rollout.steps.len(),
                    "published before the last step"
                );
                assert!(applied > 0, "no pod applied it");
                let silent = selected.len() - applied - rejected;
                assert!(
                    silent * 2 < selected.len(),
                    "{silent} of {} pods did not report",
                    selected.len()
                );
                let lasted = self.now.as_second() - active.since.as_second();
                assert!(lasted >= BAKE, "the bake time was {lasted} s");
                if rollout.gates.is_empty() {
                    return;
                }
                let tried = selected.iter().filter(|m| voted(m, ReplicaState::Applied));
                assert!(tried.clone().all(|m| m.pod.ready), "not ready");
                let (at, answer) = inputs.gates["smoke"].last.clone().unwrap();
                assert!(
                    answer.is_ok() && at.as_second() >= active.since.as_second() + BAKE,
                    "the gate did not pass after the bake time"
                );
            }
        }
    }

    /// From here on nothing changes and everything works, so every rollout must end.
    fn settle(&mut self) {
        self.control.paused = false;
        self.gate_passes = true;
        for pod_model in &mut self.pods {
            pod_model.silent = false;
        }
        for _ in 0..200 {
            let mut changed = false;
            for n in 0..self.pods.len() {
                self.sidecar(n);
                for replica in std::mem::take(&mut self.pods[n].outbox) {
                    changed |= self
                        .replicas
                        .insert(replica.pod_uid.clone(), replica.clone())
                        != Some(replica);
                }
                self.pods[n].pod.ready =
                    self.pods[n].files.is_some() && !self.pods[n].pod.terminating;
            }
            self.watch();
            self.resume();
            changed |= self.operator() || self.awaits_bake();
            self.now = Timestamp::from_second(self.now.as_second() + 10).unwrap();
            let under_way = self
                .head
                .as_ref()
                .is_some_and(|head| head.rollout_state.rollout.is_some());
            if !changed
                && (!under_way || self.pods.iter().all(|pod_model| pod_model.pod.terminating))
            {
                return self.check_end();
            }
        }
        panic!(
            "the rollout does not end: {:?}",
            self.head.as_ref().map(|head| &head.rollout_state)
        );
    }

    fn check_end(&self) {
        let Some(head) = &self.head else {
            assert!(self.desired.is_none());
            return;
        };
        if head.rollout_state.rollout.is_none() {
            let rejected = head
                .rollout_state
                .rolled_back
                .as_ref()
                .map(|last| last.revision);
            assert!(
                (self.candidate.as_ref())
                    .is_none_or(|(_, kept, _)| Some(kept.revision) == rejected),
                "an unused candidate was not deleted"
            );
            for pod_model in self
                .pods
                .iter()
                .filter(|pod_model| !pod_model.pod.terminating)
            {
                let files = pod_model
                    .files
                    .as_ref()
                    .map(|(revision, hash)| (*revision, hash.as_str()));
                assert!(
                    files == Some((head.revision, head.hash.as_str()))
                        || rejects(&pod_model.pod.uid, &head.hash),
                    "{} shows {files:?}, but the head is {} {}",
                    pod_model.pod.uid,
                    head.revision,
                    head.hash
                );
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_history_keeps_the_invariants_and_ends(kind in 0..RULES, events in prop::collection::vec(event(), 1..250)) {
        let mut simulation = Simulation::new(kind);
        for event in &events {
            simulation.apply(event);
        }
        simulation.settle();
    }
}

#[test]
fn a_pin_alone_does_not_make_content_good() {
    use Event::*;
    let mut simulation = Simulation::new(0);
    for event in [
        ChangeContent(3),
        AddPod,
        RunOperator,
        RunSidecar(0),
        Ready(0, false),
        ChangeContent(0),
        AddPod,
        RunOperator,
        Pin(true),
        DeletePod(7),
        DeliverReport(2, 0, false),
        AddPod,
        ChangeContent(2),
        RunOperator,
        Pin(false),
        RunOperator,
    ] {
        simulation.apply(&event);
    }
    simulation.settle();
}

/// A simulation whose pods all run and report the first revision.
pub fn running_pods(kind: u8, pods: usize) -> Simulation {
    let mut simulation = Simulation::new(kind);
    assert!(simulation.operator());
    for _ in 0..pods {
        simulation.add_pod(true);
    }
    report_all(&mut simulation, |_| true);
    simulation
}

pub fn report_all(simulation: &mut Simulation, who: impl Fn(usize) -> bool) {
    for n in (0..simulation.pods.len()).filter(|n| who(*n)) {
        simulation.sidecar(n);
        for replica in std::mem::take(&mut simulation.pods[n].outbox) {
            simulation.replicas.insert(replica.pod_uid.clone(), replica);
        }
    }
}

pub fn revision(simulation: &Simulation) -> i64 {
    simulation.head.as_ref().unwrap().revision
}

pub fn run_until_idle(simulation: &mut Simulation) {
    for _ in 0..20 {
        simulation.watch();
        if !simulation.operator() {
            return;
        }
    }
    panic!("the operator does not become idle");
}

#[test]
fn one_reachable_pod_of_a_hundred_never_decides() {
    for kind in [2, 3, 4] {
        let mut simulation = running_pods(kind, 100);
        simulation.desired = Some(1);
        run_until_idle(&mut simulation);
        for _ in 0..100 {
            report_all(&mut simulation, |n| n == 0);
            run_until_idle(&mut simulation);
            // The others are unreachable, and no longer ready.
            for pod_model in simulation.pods.iter_mut().skip(1) {
                pod_model.pod.ready = false;
            }
            simulation.now = Timestamp::from_second(simulation.now.as_second() + 10).unwrap();
        }
        assert_eq!(revision(&simulation), 1, "rules {kind}");
        assert!(
            simulation
                .head
                .as_ref()
                .unwrap()
                .rollout_state
                .rollout
                .is_none(),
            "the rollout did not time out"
        );
    }
}

#[test]
fn a_rejected_canary_is_rolled_back_and_not_repeated() {
    let mut simulation = running_pods(4, 10);
    simulation.desired = Some(1);
    let mut selected = Vec::new();
    for _ in 0..40 {
        run_until_idle(&mut simulation);
        report_all(&mut simulation, |_| true);
        let has_it = simulation
            .pods
            .iter()
            .filter(|pod_model| pod_model.files.as_ref().is_some_and(|(r, _)| *r == 2))
            .count();
        if selected.last() != Some(&has_it) {
            selected.push(has_it);
        }
        simulation.now = Timestamp::from_second(simulation.now.as_second() + 10).unwrap();
    }
    assert_eq!((selected, revision(&simulation)), (vec![1, 5, 10], 2));

    // The first pod that applies content 3 rejects it, and no other pod ever gets it.
    simulation.desired = Some(3);
    run_until_idle(&mut simulation);
    report_all(&mut simulation, |_| true);
    run_until_idle(&mut simulation);
    report_all(&mut simulation, |_| true);
    assert_eq!(revision(&simulation), 2);
    let rolled_back = simulation
        .head
        .as_ref()
        .unwrap()
        .rollout_state
        .rolled_back
        .clone()
        .unwrap();
    assert!(
        rolled_back
            .reason
            .contains("step 1 of 3: 1 of 1 pods rejected it"),
        "{}",
        rolled_back.reason
    );
    assert!(
        simulation
            .pods
            .iter()
            .all(|pod_model| pod_model.files.as_ref().unwrap().0 == 2)
    );
    assert!(!simulation.operator(), "proposed again without a retry");
    simulation.control.retry = Some(rolled_back.revision);
    assert!(simulation.operator(), "a retry was requested");
    run_until_idle(&mut simulation);
    assert_eq!(
        simulation.proposed(),
        Some(4),
        "a revision number is used twice"
    );
}

#[test]
fn too_many_rejections_restore_the_last_good_content() {
    let mut simulation = running_pods(1, 10);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    report_all(&mut simulation, |_| true);
    // A third of the pods rejects content 2, and a fifth may.
    simulation.desired = Some(2);
    run_until_idle(&mut simulation);
    assert_eq!(revision(&simulation), 3);
    report_all(&mut simulation, |_| true);
    run_until_idle(&mut simulation);
    let head = simulation.head.clone().unwrap();
    assert_eq!(
        (head.revision, head.restored, head.hash),
        (4, Some(2), bundle(1).hash())
    );
    assert!(!simulation.operator(), "the restored content is final");
    simulation.desired = Some(0);
    run_until_idle(&mut simulation);
    assert_eq!(
        simulation.head.as_ref().unwrap().rollout_state.rolled_back,
        None
    );
}

#[test]
fn votes_for_an_older_candidate_do_not_count() {
    let mut simulation = running_pods(3, 3);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    report_all(&mut simulation, |n| n < 2);
    // With newer content, the votes are for a candidate that is gone.
    simulation.desired = Some(2);
    run_until_idle(&mut simulation);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    report_all(&mut simulation, |n| n == 2);
    run_until_idle(&mut simulation);
    assert_eq!(
        revision(&simulation),
        1,
        "two of the three votes were for an earlier candidate of the same content"
    );
    // Pod 0 is recreated. The vote of its predecessor does not count.
    report_all(&mut simulation, |n| n == 0);
    let old = simulation.pods.remove(0);
    let uid = simulation.uid("p");
    let pod = Pod { uid, ..old.pod };
    simulation.pods.insert(
        0,
        PodModel {
            pod,
            files: None,
            report: None,
            ..old
        },
    );
    report_all(&mut simulation, |n| n == 1);
    run_until_idle(&mut simulation);
    assert_eq!(revision(&simulation), 1);
    report_all(&mut simulation, |n| n == 0);
    run_until_idle(&mut simulation);
    assert_eq!(simulation.head.as_ref().unwrap().hash, bundle(1).hash());
}

#[test]
fn an_unreachable_quorum_waits_and_reports_why() {
    let mut simulation = running_pods(2, 2);
    simulation.spec.rollout = Some(Rollout {
        quorum: Some(Quorum::Of(IntOrPercent::Count(3))),
        ..rules(2).unwrap()
    });
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    report_all(&mut simulation, |_| true);
    let evaluation = |simulation: &Simulation| {
        let inputs = RolloutInputs {
            relisted: true,
            ..simulation.inputs()
        };
        let head = simulation.head.as_ref().unwrap();
        let i = head.rollout_state.rollout.as_ref().unwrap();
        quorate_operator::decide::rollout::evaluate(
            (simulation.spec.rollout.as_ref().unwrap(), head),
            i,
            &inputs,
        )
    };
    let (_, progress) = evaluation(&simulation);
    assert!(
        progress
            .message
            .contains("3 pods must accept, but only 2 exist"),
        "{}",
        progress.message
    );
    run_until_idle(&mut simulation);
    assert_eq!(revision(&simulation), 1);

    let mut simulation = running_pods(2, 0);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    simulation.now = Timestamp::from_second(simulation.now.as_second() + 100_000).unwrap();
    run_until_idle(&mut simulation);
    assert!(
        evaluation(&simulation).1.message.contains("matches no pod"),
        "{}",
        evaluation(&simulation).1.message
    );
    let mut simulation = running_pods(1, 0);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    assert_eq!(revision(&simulation), 2, "Immediate needs no pods");
}

#[test]
fn contradictory_rules_publish_nothing() {
    let mut simulation = running_pods(2, 2);
    simulation.spec.selector = None;
    simulation.desired = Some(1);
    assert!(!simulation.operator());
    assert_eq!(
        (revision(&simulation), simulation.candidate.is_none()),
        (1, true)
    );
}

pub fn advance(simulation: &mut Simulation, seconds: i64) {
    simulation.now = Timestamp::from_second(simulation.now.as_second() + seconds).unwrap();
}

pub fn state(simulation: &Simulation) -> &quorate_crds::RolloutState {
    &simulation.head.as_ref().unwrap().rollout_state
}

#[test]
fn a_revision_is_good_only_after_pods_ran_it() {
    let mut simulation = running_pods(1, 10);
    // Two bad revisions, the second before any pod applied the first.
    for bad in [3, 2] {
        simulation.desired = Some(bad);
        run_until_idle(&mut simulation);
    }
    report_all(&mut simulation, |_| true);
    run_until_idle(&mut simulation);
    let head = simulation.head.clone().unwrap();
    assert_eq!(
        (head.revision, head.restored, head.hash),
        (4, Some(1), bundle(0).hash())
    );
}

#[test]
fn rejections_count_while_the_layers_are_invalid() {
    let mut simulation = running_pods(1, 3);
    simulation.desired = Some(3);
    run_until_idle(&mut simulation);
    simulation.desired = None;
    report_all(&mut simulation, |_| true);
    run_until_idle(&mut simulation);
    assert_eq!(simulation.head.as_ref().unwrap().restored, Some(1));
}

#[test]
fn terminating_pods_stay_in_the_quorums_denominator() {
    let mut simulation = running_pods(2, 100);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    for pod_model in simulation.pods.iter_mut().skip(1) {
        (pod_model.pod.ready, pod_model.pod.terminating) = (false, true);
    }
    for _ in 0..100 {
        report_all(&mut simulation, |n| n == 0);
        run_until_idle(&mut simulation);
        advance(&mut simulation, 10);
    }
    assert_eq!(revision(&simulation), 1, "one pod decided for a hundred");
    assert!(
        state(&simulation)
            .rolled_back
            .as_ref()
            .unwrap()
            .reason
            .contains("of 100 pods"),
        "{:?}",
        state(&simulation)
    );
}

#[test]
fn a_vote_without_pods_does_not_time_out() {
    let mut simulation = running_pods(2, 0);
    simulation.desired = Some(1);
    for _ in 0..200 {
        run_until_idle(&mut simulation);
        advance(&mut simulation, 100);
    }
    run_until_idle(&mut simulation);
    let uid = simulation.uid("p");
    let pod = Pod {
        name: uid.clone(),
        placement: steps::placement(&uid),
        uid,
        ready: true,
        terminating: false,
        health: quorate_operator::store::health::PodHealth::default(),
    };
    simulation.pods.push(PodModel {
        pod,
        silent: false,
        created_at: simulation.now,
        files: None,
        report: None,
        outbox: Vec::new(),
    });
    run_until_idle(&mut simulation);
    assert!(
        state(&simulation).rollout.is_some(),
        "timed out before any pod could vote"
    );
    report_all(&mut simulation, |_| true);
    run_until_idle(&mut simulation);
    assert_eq!(revision(&simulation), 2);
}

#[test]
fn a_canary_that_kills_its_pods_times_out() {
    let mut simulation = running_pods(6, 3);
    simulation.desired = Some(1);
    for _ in 0..60 {
        run_until_idle(&mut simulation);
        report_all(&mut simulation, |_| true);
        // Every pod that runs the candidate is replaced.
        for n in 0..simulation.pods.len() {
            if simulation.pods[n]
                .files
                .as_ref()
                .is_some_and(|(revision, _)| *revision == 2)
            {
                let uid = simulation.uid("p");
                let pod = Pod {
                    name: uid.clone(),
                    placement: steps::placement(&uid),
                    uid,
                    ready: true,
                    terminating: false,
                    health: quorate_operator::store::health::PodHealth::default(),
                };
                let old = simulation.pods[n].pod.uid.clone();
                simulation.replicas.remove(&old);
                let created_at = simulation.now;
                simulation.pods[n] = PodModel {
                    pod,
                    silent: false,
                    created_at,
                    files: None,
                    report: None,
                    outbox: Vec::new(),
                };
            }
        }
        advance(&mut simulation, 10);
    }
    assert!(
        state(&simulation).rolled_back.is_some(),
        "still active after ten minutes"
    );
    assert_eq!(revision(&simulation), 1);
}

#[test]
fn invalid_rules_or_a_pin_end_the_active_rollout() {
    for end in 0..2 {
        let mut simulation = running_pods(6, 3);
        simulation.desired = Some(1);
        run_until_idle(&mut simulation);
        report_all(&mut simulation, |_| true);
        assert_eq!(
            simulation
                .pods
                .iter()
                .filter(|pod_model| pod_model.files.as_ref().unwrap().0 == 2)
                .count(),
            1
        );
        if end == 0 {
            simulation.spec.rollout.as_mut().unwrap().steps[0].pods = Some(IntOrPercent::Count(0));
        } else {
            simulation.spec.pin = Some(Pin { revision: 1 });
        }
        run_until_idle(&mut simulation);
        assert_eq!(
            (
                state(&simulation).superseded,
                simulation.candidate.is_none()
            ),
            (Some(2), true)
        );
        report_all(&mut simulation, |_| true);
        assert!(
            simulation
                .pods
                .iter()
                .all(|pod_model| pod_model.files.as_ref().unwrap().0 == 1)
        );
    }
}

#[test]
fn pausing_or_suspending_stops_the_rollouts_clock() {
    for suspended in [true, false] {
        let mut simulation = running_pods(6, 3);
        simulation.desired = Some(1);
        run_until_idle(&mut simulation);
        report_all(&mut simulation, |_| true);
        run_until_idle(&mut simulation);
        let hold = |simulation: &mut Simulation, held| {
            if suspended {
                simulation.spec.suspend = held;
            } else {
                simulation.control.paused = held;
            }
        };
        hold(&mut simulation, true);
        run_until_idle(&mut simulation);
        let evaluation = |simulation: &Simulation| {
            let i = state(simulation).rollout.clone().unwrap();
            let progress = quorate_operator::decide::rollout::evaluate(
                (
                    &rollout_of(&simulation.spec),
                    simulation.head.as_ref().unwrap(),
                ),
                &i,
                &simulation.inputs(),
            )
            .1;
            (i.paused, progress.message)
        };
        let before = evaluation(&simulation);
        assert!(before.0);
        for _ in 0..100 {
            advance(&mut simulation, 100);
            assert!(!simulation.operator());
            assert!(
                suspended || evaluation(&simulation) == before,
                "{:?}",
                evaluation(&simulation)
            );
        }
        hold(&mut simulation, false);
        run_until_idle(&mut simulation);
        assert!(
            state(&simulation).rollout.is_some(),
            "timed out during the pause"
        );
        advance(&mut simulation, BAKE);
        run_until_idle(&mut simulation);
        assert_eq!(revision(&simulation), 2);
    }
}

#[test]
fn a_canary_ignores_stale_pods() {
    let mut simulation = running_pods(6, 4);
    for n in 0..3 {
        simulation.stale(n);
    }
    simulation.desired = Some(1);
    for _ in 0..8 {
        run_until_idle(&mut simulation);
        report_all(&mut simulation, |_| true);
        advance(&mut simulation, 10);
    }
    assert_eq!(revision(&simulation), 2);

    // The selected pod becomes stale, so another one is selected.
    let mut simulation = running_pods(6, 4);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    let active = state(&simulation).rollout.clone().unwrap();
    let selected = simulation
        .pods
        .iter()
        .position(|pod_model| active.selects(&pod_model.pod.uid, pod_model.created_at))
        .unwrap();
    simulation.stale(selected);
    for _ in 0..8 {
        run_until_idle(&mut simulation);
        report_all(&mut simulation, |_| true);
        advance(&mut simulation, 10);
    }
    assert_eq!(revision(&simulation), 2);
}

#[test]
fn freshness_is_published_under_a_pin_too() {
    let mut simulation = running_pods(1, 1);
    simulation.spec.pin = Some(Pin { revision: 1 });
    run_until_idle(&mut simulation);
    let freshness: quorate_crds::Freshness = serde_json::from_str(r#"{"maxAge": "1m"}"#).unwrap();
    simulation.spec.freshness = Some(freshness.clone());
    run_until_idle(&mut simulation);
    assert_eq!(simulation.head.as_ref().unwrap().freshness, freshness);
}

#[test]
fn rejections_without_a_good_revision_stay_reported() {
    let mut simulation = Simulation::new(1);
    simulation.desired = Some(3);
    assert!(simulation.operator());
    for _ in 0..3 {
        simulation.apply(&Event::AddPod);
    }
    report_all(&mut simulation, |_| true);
    advance(&mut simulation, 100_000);
    simulation.watch();
    let inputs = simulation.inputs();
    let reason = quorate_operator::decide::pods::rejections::verdict(
        &rollout_of(&simulation.spec),
        simulation.head.as_ref().unwrap(),
        false,
        &inputs,
    );
    assert!(reason.unwrap().reason.contains("3 of 3 pods rejected it"));
}

#[test]
fn a_failing_gate_rolls_the_canary_back() {
    let mut simulation = running_pods(5, 4);
    simulation.desired = Some(1);
    let turn = |simulation: &mut Simulation| {
        run_until_idle(simulation);
        report_all(simulation, |_| true);
        run_until_idle(simulation);
        advance(simulation, 5);
    };
    // The gate is checked during the bake time, and once more after it, before the candidate is
    // published.
    while revision(&simulation) == 1 {
        turn(&mut simulation);
        assert!(
            state(&simulation).rolled_back.is_none() && simulation.now.as_second() < 1_000_200,
            "{:?}",
            state(&simulation)
        );
    }
    simulation.desired = Some(0);
    simulation.gate_passes = false;
    for _ in 0..10 {
        turn(&mut simulation);
    }
    let rolled_back = state(&simulation).rolled_back.clone().unwrap();
    assert!(
        rolled_back
            .reason
            .contains("gate smoke: the query returns 503"),
        "{}",
        rolled_back.reason
    );
    assert_eq!(revision(&simulation), 2);
}

#[test]
fn a_gate_may_fail_exactly_failure_limit_times() {
    for limit in [None, Some(1), Some(2)] {
        let mut simulation = running_pods(5, 4);
        simulation.spec.rollout.as_mut().unwrap().gates[1].failure_limit = limit;
        simulation.gate_passes = false;
        simulation.desired = Some(1);
        run_until_idle(&mut simulation);
        report_all(&mut simulation, |_| true);
        let allowed = limit.unwrap_or(0);
        for failures in 1..=allowed + 1 {
            // One run checks the gate, and the next one sees the result.
            run_until_idle(&mut simulation);
            run_until_idle(&mut simulation);
            assert_eq!(
                state(&simulation).rolled_back.is_some(),
                failures > allowed,
                "{failures} failures, limit {limit:?}"
            );
            advance(&mut simulation, 10);
        }
    }
}

/// The pod's check of the candidate hangs. Its report says so, which is no vote.
fn hang_check(simulation: &mut Simulation, n: usize) {
    let active = state(simulation).rollout.clone().unwrap();
    let pod_model = &mut simulation.pods[n];
    pod_model.silent = true;
    let replica = simulation.replicas.get_mut(&pod_model.pod.uid).unwrap();
    let quorate_crds::ContentRef {
        uid,
        revision,
        hash,
    } = active.proposal;
    let (state, revision, hash) = (ReplicaState::Stale, Some(revision), Some(hash));
    *replica = ReplicaReport {
        state,
        revision,
        hash,
        proposal: Some(uid),
        ..replica.clone()
    };
}

fn selected(simulation: &Simulation) -> Vec<usize> {
    let active = state(simulation).rollout.clone().unwrap();
    let is_chosen = |n: &usize| {
        let uid = &simulation.pods[*n].pod.uid;
        active.selects(uid, simulation.replicas[uid].created_at)
    };
    (0..simulation.pods.len()).filter(is_chosen).collect()
}

#[test]
fn a_hanging_check_does_not_advance_a_canary() {
    // The only selected pod hangs, and no other is selected.
    let mut simulation = running_pods(6, 4);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    let first = selected(&simulation);
    hang_check(&mut simulation, first[0]);
    for _ in 0..20 {
        run_until_idle(&mut simulation);
        advance(&mut simulation, 10);
        assert_eq!(selected(&simulation), first);
    }
    // One of five pods applies it and four hang, which is no majority.
    let mut simulation = running_pods(4, 10);
    let step = Step {
        pods: Some(IntOrPercent::Percent(50)),
        ..Step::default()
    };
    simulation.spec.rollout = Some(Rollout {
        steps: vec![step],
        ..rules(4).unwrap()
    });
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    let asked = selected(&simulation);
    assert_eq!(asked.len(), 5);
    for n in &asked[1..] {
        hang_check(&mut simulation, *n);
    }
    report_all(&mut simulation, |n| n == asked[0]);
    for _ in 0..20 {
        run_until_idle(&mut simulation);
        advance(&mut simulation, 10);
    }
    assert_eq!(revision(&simulation), 1);
}

#[test]
fn a_canary_waits_60_s_for_a_silent_minority() {
    // One of four canary pods is a minority, and two are none.
    for (silent, published) in [(1, 2), (2, 1)] {
        let mut simulation = running_pods(4, 8);
        simulation.spec.rollout.as_mut().unwrap().steps = vec![Step {
            pods: Some(IntOrPercent::Percent(50)),
            ..Step::default()
        }];
        simulation.desired = Some(1);
        run_until_idle(&mut simulation);
        let asked = selected(&simulation);
        assert_eq!(asked.len(), 4);
        report_all(&mut simulation, |n| asked[silent..].contains(&n));
        for (seconds, expected) in [(0, 1), (59, 1), (1, published)] {
            advance(&mut simulation, seconds);
            run_until_idle(&mut simulation);
            assert_eq!(revision(&simulation), expected, "{silent} silent pods");
        }
    }
}

#[test]
fn a_canary_lists_at_most_10_000_pods() {
    let mut simulation = running_pods(6, 10_001);
    simulation.watch();
    let rollout = Rollout {
        steps: vec![Step {
            zones: vec!["z0".into(), "z1".into(), "z2".into()],
            ..Step::default()
        }],
        ..rules(6).unwrap()
    };
    let active = quorate_crds::ActiveRollout {
        proposal: quorate_crds::ContentRef {
            uid: "c".into(),
            revision: 2,
            hash: "h".into(),
        },
        mode: RolloutMode::CanaryPods {
            step: 0,
            pods: BTreeSet::new(),
        },
        plan: String::new(),
        since: simulation.now,
        inputs: None,
        paused: false,
    };
    let inputs = RolloutInputs {
        relisted: true,
        ..simulation.inputs()
    };
    assert_eq!(inputs.following().count(), 10_001);
    let head = Head::next(
        None,
        1,
        quorate_crds::head::Bundle::default(),
        simulation.now,
    );
    let (outcome, _) =
        quorate_operator::decide::rollout::evaluate((&rollout, &head), &active, &inputs);
    let RolloutOutcome::Update(next) = outcome else {
        panic!("no pods are chosen: {outcome:?}")
    };
    let chosen = inputs
        .following()
        .filter(|(pod, replica)| next.selects(&pod.uid, replica.created_at));
    assert_eq!(chosen.count(), 10_000);
}

#[test]
fn without_pods_a_revision_is_good_after_its_deadline() {
    let mut simulation = running_pods(1, 3);
    simulation.desired = Some(1);
    run_until_idle(&mut simulation);
    report_all(&mut simulation, |_| true);
    // All pods are gone for a night, then the content changes.
    simulation.pods.clear();
    simulation.replicas.clear();
    advance(&mut simulation, 30_000);
    simulation.desired = Some(3);
    run_until_idle(&mut simulation);
    assert_eq!(simulation.head.as_ref().unwrap().last_good, Some(2));
}

#[test]
fn a_published_canary_keeps_the_previous_as_good() {
    let mut simulation = running_pods(4, 10);
    simulation.desired = Some(1);
    for _ in 0..40 {
        run_until_idle(&mut simulation);
        report_all(&mut simulation, |_| true);
        advance(&mut simulation, 10);
    }
    assert_eq!(
        (
            revision(&simulation),
            simulation.head.as_ref().unwrap().last_good
        ),
        (2, Some(1))
    );
}

#[test]
fn a_lost_head_is_restored_under_invalid_rules() {
    let mut simulation = running_pods(6, 1);
    simulation.spec.rollout.as_mut().unwrap().steps[0].pods = Some(IntOrPercent::Count(0));
    simulation.head = None;
    assert!(simulation.operator());
    assert_eq!(simulation.head.as_ref().unwrap().hash, bundle(0).hash());
}
