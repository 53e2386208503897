//! A config and its pods. The decisions come from the operator's code, while the API server and the
//! sidecars are models without faults.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::{
    DistributedConfigSpec, Placement, ReplicaState, RolloutControl, RolloutMode, ZONE_LABEL,
    head::{Bundle, BundleFile, Head},
};
use quorate_judge::{
    decide::{
        Action, DecisionInput, Desired, NextHead, decide,
        facts::{Defaults, RestartOutcome, RolloutInputs, Times, decode_voters, encode_voters},
    },
    observed::{
        GateError, GateState, Log, LogEntry, ObservedCandidate, ObservedHead, Pod, PublishedHead,
        ReplicaReport, Version,
    },
};

use super::rules::{Rules, rules};

const CONTENTS: u8 = 4;
/// Each version of the operator writes the same content in another form.
const VERSIONS: usize = 2;

/// A pod and its sidecar.
pub struct PodModel {
    pub pod: Pod,
    pub silent: bool,
    pub created_at: Timestamp,
    /// The revision and hash of its files.
    pub files: Option<(i64, String)>,
    /// Its last report: state, revision, hash, and the uid of the Secret.
    report: Option<(ReplicaState, i64, String, String)>,
}

/// The operator's state of a rollout step, which a restart loses.
struct StepState {
    of: (String, usize, Timestamp),
    baking_since: Option<Timestamp>,
    gates: BTreeMap<String, GateState>,
}

pub struct Fleet {
    pub spec: DistributedConfigSpec,
    pub control: RolloutControl,
    pub desired: Option<u8>,
    /// How often the sources were reformatted. Their hash changes, but no value.
    pub reformatted: u8,
    /// The version of the operator.
    version: usize,
    /// Whether it stores the hash of the inputs.
    pub knows_inputs: bool,
    pub now: Timestamp,
    uids: u32,
    /// The published Secret with its files.
    pub head: Option<Head>,
    /// The candidate's uid, content and voters.
    pub candidate: Option<(String, Head, String)>,
    log: Log,
    archived: BTreeMap<i64, Bundle>,
    pub pods: Vec<PodModel>,
    pub replicas: BTreeMap<String, ReplicaReport>,
    step_state: Option<StepState>,
    pub gate_passes: bool,
    /// When the last workload has restarted, or will have.
    pub restarted_at: Option<Timestamp>,
}

pub fn bundle(content: u8) -> Bundle {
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
        salt: None,
        files: [("f".to_owned(), file)].into(),
        provenance: b"{}".to_vec(),
    }
}

/// The content with this hash, in whichever form.
pub fn content_of(hash: &str) -> u8 {
    (0..CONTENTS)
        .find(|content| (0..VERSIONS).any(|version| written(*content, version).hash() == hash))
        .unwrap()
}

pub fn zone(uid: &str) -> String {
    format!("z{}", uid[1..].parse::<u32>().unwrap() % 3)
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

fn version(uid: &str) -> Version {
    Version {
        uid: uid.into(),
        resource_version: "1".into(),
    }
}

impl Fleet {
    pub fn new(kind: Rules) -> Self {
        let spec =
            serde_json::json!({"layers": [], "files": [], "selector": {}, "rollout": rules(kind)});
        Self {
            spec: serde_json::from_value(spec).unwrap(),
            control: RolloutControl::default(),
            desired: Some(0),
            reformatted: 0,
            version: 0,
            knows_inputs: true,
            now: Timestamp::from_second(1_000_000).unwrap(),
            uids: 0,
            head: None,
            candidate: None,
            log: Log::new(),
            archived: BTreeMap::new(),
            pods: Vec::new(),
            replicas: BTreeMap::new(),
            step_state: None,
            gate_passes: true,
            restarted_at: None,
        }
    }

    /// Adds a pod that has no files yet.
    pub fn add_pod(&mut self, ready: bool) {
        let uid = self.uid("p");
        let pod = Pod {
            name: uid.clone(),
            part: quorate_judge::observed::Part::Ordinary,
            placement: Placement {
                labels: [(ZONE_LABEL.to_owned(), zone(&uid))].into(),
                node: None,
            },
            uid,
            ready,
            terminating: false,
            health: quorate_judge::observed::health::PodHealth::default(),
        };
        self.pods.push(PodModel {
            pod,
            silent: false,
            created_at: self.now,
            files: None,
            report: None,
        });
    }

    /// A new pod takes the place of this one, whose report remains.
    pub fn replace_pod(&mut self, index: usize) {
        self.add_pod(true);
        self.pods.swap_remove(index);
    }

    fn uid(&mut self, kind: &str) -> String {
        self.uids += 1;
        format!("{kind}{}", self.uids)
    }

    pub fn proposed(&self) -> Option<i64> {
        self.head
            .as_ref()?
            .rollout_state
            .rollout
            .as_ref()
            .map(|i| i.proposal.revision)
    }

    /// Replaces the operator by a new one.
    pub fn start_operator(&mut self, version: usize) {
        (self.version, self.step_state) = (version, None);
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
                reload: quorate_judge::observed::Reload::default(),
            };
            self.replicas.insert(replica.pod_uid.clone(), replica);
        }
    }

    /// The sidecar can no longer confirm the head, and reports that before it goes silent.
    pub fn stale(&mut self, n: usize) {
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

    pub fn step(&self) -> Option<(String, usize, Timestamp)> {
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

    pub fn inputs(&self) -> RolloutInputs {
        let pods: Vec<_> = self.pods.iter().map(|model| model.pod.clone()).collect();
        let alive: BTreeSet<&String> = pods.iter().map(|pod| &pod.uid).collect();
        let replicas = self.replicas.iter().filter(|(uid, _)| alive.contains(uid));
        let step_state = self
            .step_state
            .as_ref()
            .filter(|step_state| self.step().as_ref() == Some(&step_state.of));
        RolloutInputs {
            replicas: replicas
                .map(|(uid, replica)| (uid.clone(), replica.clone()))
                .collect(),
            workload: None,
            is_held: false,
            has_waiting_tool: false,
            protected: quorate_judge::decide::facts::ProtectedFacts::default(),
            refused: Vec::new(),
            logs: quorate_judge::observed::logs::Logs::default(),
            victims: None,
            has_lost_pods: false,
            oldest_starting_pod: None,
            defaults: Defaults::default(),
            starting_workloads: BTreeSet::new(),
            restarted_workloads: BTreeSet::new(),
            changes_only_secrets: false,
            restarts: match self.restarted_at {
                None => RestartOutcome::NoWorkloads,
                Some(at) if at > self.now => RestartOutcome::Unfinished,
                Some(_) => RestartOutcome::Succeeded,
            },
            guards: BTreeMap::new(),
            changed_at: None,
            template_changed_at: None,
            times: Times::default(),
            sight: quorate_judge::observed::Sight::default(),
            last_restart_age: self.restarted_at.map(|at| {
                let age = self.now.duration_since(at).as_secs();
                age.try_into().unwrap_or_default()
            }),
            notified_revisions: BTreeMap::new(),
            eligible_voters: self
                .candidate
                .as_ref()
                .map_or_default(|(_, _, text)| decode_voters(text)),
            gates: step_state.map_or_default(|step_state| step_state.gates.clone()),
            baking_since: step_state.and_then(|step_state| step_state.baking_since),
            changed_by: None,
            term: 0,
            control: self.control,
            now: self.now,
            relisted: true,
            published_is_assessed: false,
            preliminary: None,
            target: "web -n shop".to_owned(),
            has_awaited_trial: false,
            sharing: quorate_judge::decide::facts::Sharing::default(),
            was_pinned: false,
            pods: pods.iter().cloned().collect(),
        }
    }

    /// Runs the operator once. Returns whether it changed anything.
    pub fn operator(&mut self) -> bool {
        let inputs = self.inputs();
        let observed = self.head.as_ref().map_or(ObservedHead::Absent, |head| {
            ObservedHead::Owned(PublishedHead {
                rules: quorate_resolve::compat::MergeRules::default(),
                version: version("head"),
                head: Head {
                    bundle: Bundle::default(),
                    ..head.clone()
                },
                provenance: [0; 32],
            })
        });
        let candidate = match &self.candidate {
            Some((uid, head, voters)) => ObservedCandidate::Owned {
                version: version(uid),
                head: Box::new(head.clone()),
                eligible_voters: decode_voters(voters),
            },
            None => ObservedCandidate::Absent,
        };
        let desired = self.desired.map(|content| {
            let inputs = format!("inputs of {content}, form {}", self.reformatted);
            let inputs = self.knows_inputs.then_some(inputs);
            Desired {
                provenance: [0; 32],
                ..Desired::new(written(content, self.version), inputs)
            }
        });
        let decision = decide(&DecisionInput {
            is_archiving: false,
            spec: &self.spec,
            observed: &observed,
            candidate: &candidate,
            log: &self.log,
            desired: &desired.ok_or_else(|| quorate_resolve::Problems(Vec::new())),
            inputs: &inputs,
        });
        let step = self.step().zip(decision.progress.as_ref());
        self.step_state = step.map(|(of, progress)| StepState {
            of,
            baking_since: progress.baking_since,
            gates: self.ask_gates(inputs.gates.clone(), &progress.gates_due),
        });
        self.carry_out(&decision.action, &inputs)
    }

    fn ask_gates(
        &self,
        mut gates: BTreeMap<String, GateState>,
        due: &[String],
    ) -> BTreeMap<String, GateState> {
        for name in due {
            let gate = gates.entry(name.clone()).or_default();
            if self.gate_passes {
                (gate.failures, gate.last) = (0, Some((self.now, Ok(None))));
            } else {
                gate.failures += 1;
                gate.last = Some((self.now, Err(GateError::Result("503".to_owned()))));
            }
        }
        gates
    }

    fn carry_out(&mut self, action: &Action, inputs: &RolloutInputs) -> bool {
        let before = self.head.clone();
        let known = before.as_ref().map_or(0, |head| head.rollout_state.highest);
        let highest = self.log.keys().copied().fold(known, i64::max);
        let source = match action {
            Action::NoOp(_) | Action::Block(_) => return false,
            Action::CreateCandidate(desired) => {
                let head = Head {
                    inputs: desired.inputs.clone(),
                    ..Head::next(
                        before.as_ref(),
                        highest + 1,
                        desired.bundle.clone(),
                        self.now,
                    )
                };
                self.candidate = Some((self.uid("c"), head, encode_voters(&inputs.pods)));
                return true;
            }
            Action::DeleteCandidate(_) => {
                self.candidate = None;
                return true;
            }
            Action::PublishCandidate => self.candidate.as_ref().map(|(_, head, _)| head.clone()),
            Action::Restore { revision, .. } => Some(Head {
                inputs: self.log[revision].inputs.clone(),
                ..Head::next(None, *revision, self.archived[revision].clone(), self.now)
            }),
            _ => None,
        };
        let next = NextHead {
            is_lost: false,
            spec: &self.spec,
            before: before.as_ref(),
            log: &self.log,
            highest,
            inputs,
        };
        let mut head = next.after(action, source).unwrap();
        if head.bundle.files.is_empty() {
            head.bundle = before.unwrap().bundle;
        }
        self.log.entry(head.revision).or_insert_with(|| LogEntry {
            hash: head.hash.clone(),
            inputs: head.inputs.clone(),
            time: head.decided_at,
            restored: head.restored,
            last_good: head.last_good,
            changed_by: None,
            uid: String::new(),
        });
        self.archived.insert(head.revision, head.bundle.clone());
        self.head = Some(head);
        true
    }
}

/// A fleet whose pods all run and report the first revision.
pub fn running_pods(kind: Rules, pods: usize) -> Fleet {
    let mut fleet = Fleet::new(kind);
    assert!(fleet.operator());
    for _ in 0..pods {
        fleet.add_pod(true);
    }
    report_all(&mut fleet, |_| true);
    fleet
}

pub fn report_all(fleet: &mut Fleet, who: impl Fn(usize) -> bool) {
    for index in (0..fleet.pods.len()).filter(|index| who(*index)) {
        fleet.sidecar(index);
    }
}

pub fn revision(fleet: &Fleet) -> i64 {
    fleet.head.as_ref().unwrap().revision
}

pub fn run_until_idle(fleet: &mut Fleet) {
    for _ in 0..20 {
        if !fleet.operator() {
            return;
        }
    }
    panic!("the operator does not become idle");
}

pub fn advance(fleet: &mut Fleet, seconds: i64) {
    fleet.now = Timestamp::from_second(fleet.now.as_second() + seconds).unwrap();
}

pub fn state(fleet: &Fleet) -> &quorate_crds::RolloutState {
    &fleet.head.as_ref().unwrap().rollout_state
}
