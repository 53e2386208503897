//! A protected workload whose content `new` was published at second 1000, after `old` had worked.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use quorate_crds::{Placement, Proof, RestartState, RestartStatus, StartUp};
use quorate_protection::{Settings, batch::Batch, pacing::Wait};
use serde_json::{from_value, json};

use super::super::*;
use crate::{
    decide::{
        delivery::replace::{Peers, Replacement},
        facts::{FixedContent, PodRow, PodTable, ProtectedFacts, Runs},
    },
    observed::{
        Availability, Deployer, GateState, HeadSnapshot, ObservedWorkload, Succession, Template,
        TemplateId, TemplateVersion,
        health::{Exit, ExitCause, FirstReady, Incident, Origin, PodHealth, Probes, Start},
    },
};

pub const PUBLISHED: i64 = 1000;

/// What a pod does. The numbers are seconds before now.
#[derive(Clone, Copy, Debug)]
pub enum Doing {
    /// It became ready then.
    Serving(i64),
    /// It lost its readiness then, after a minute of work.
    Down(i64),
    /// It was down for 35 s, until then.
    Recovered(i64),
    /// It has run since then, and has never been ready.
    Starting(i64),
    /// It has failed to start this many times.
    FailedStarts(i32),
    /// It has worked for a minute, and then crashed this many times.
    Crashed(i32),
    /// It has worked for a minute, ended with code 0, and then failed to start twice.
    FailedRestarts,
    /// It has worked for a minute, and ended with code 0.
    Resting,
    /// It has done so twice.
    RestingAgain,
    /// Kubelet has been unable to create its container since then.
    Uncreatable(i64),
    /// It has no node.
    Pending,
}

pub struct Shop {
    pub spec: DistributedConfigSpec,
    pub head: Head,
    pub log: Log,
    pub workload: ObservedWorkload,
    /// The content of each pod, and what it does. `old:copies`, `old:plain`, `old:rotated` and
    /// `old:refused` also say what admission has made of it, and `old:earlier` has an earlier pod
    /// spec.
    pub pods: Vec<(&'static str, Doing)>,
    /// The files of a content that has more than its name.
    pub contents: BTreeMap<&'static str, Bundle>,
    pub control: quorate_crds::RolloutControl,
    /// The content of the sources.
    pub sources: &'static str,
    /// Its new parts, if they matter.
    pub parts: quorate_crds::PartSet,
    pub now: i64,
    pub has_waiting_tool: bool,
    pub pods_have_earlier_code: bool,
    pub gates: BTreeMap<String, GateState>,
    pub logs: crate::observed::logs::Logs,
    pub facts: ProtectedFacts,
    /// The further pods that a halt keeps from running.
    pub shut_out: Vec<Pod>,
    /// Changes the health of each pod.
    pub amend: fn(&mut PodHealth),
}

fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

impl Shop {
    /// The time is 100 s into the bake time.
    pub fn new(succession: Succession, desired: usize) -> Self {
        let reference = json!({"kind": "Deployment", "name": "web"});
        let mut head = Head::next(None, 2, bundle("new"), time(PUBLISHED));
        (head.previous_hash, head.last_good) = (Some(bundle("old").hash()), Some(1));
        head.rollout_state.baking_since = Some(time(PUBLISHED));
        let mut log = log(&[1, 2]);
        log.get_mut(&1).unwrap().hash = bundle("old").hash();
        log.get_mut(&2).unwrap().hash = bundle("new").hash();
        let mut shop = Self {
            spec: from_value(json!({"workload": reference})).unwrap(),
            head,
            log,
            workload: ObservedWorkload {
                reference: from_value(reference).unwrap(),
                state: Template {
                    desired,
                    succession,
                    progress: Some(0),
                    availability: Availability::Progressing,
                    ..Template::default()
                },
                generation: 1,
                shares_a_volume: false,
                keeps_data: true,
                max_unavailable: 1,
                restart_cost: quorate_protection::restart::RestartCost::Nothing,
                template: TemplateId {
                    stamp: Some("2".into()),
                    code: "image-a".into(),
                    ..TemplateId::default()
                },
                template_seen_at: time(PUBLISHED),
                template_write: None,
                refused_since: None,
                update_revision: None,
                uses: BTreeMap::new(),
                wait: None,
                batch: Batch::default(),
                managed_entry: None,
                current_revision: None,
                versions: Vec::new(),
                settings: Settings::default(),
                deployer: Deployer::default(),
                shown: None,
            },
            pods: Vec::new(),
            contents: BTreeMap::new(),
            control: quorate_crds::RolloutControl::default(),
            sources: "new",
            parts: BTreeSet::new(),
            now: PUBLISHED + 100,
            has_waiting_tool: false,
            pods_have_earlier_code: false,
            gates: BTreeMap::new(),
            logs: crate::observed::logs::Logs::default(),
            facts: ProtectedFacts::default(),
            shut_out: Vec::new(),
            amend: |_| {},
        };
        shop.prove("old", 0);
        shop
    }

    fn prove(&mut self, content: &str, second: i64) {
        let proof = Proof {
            hash: bundle(content).hash(),
            code: self.workload.template.code.clone(),
            start: StartUp {
                seconds: 2,
                crashes: 0,
            },
            at: time(second),
        };
        self.head.rollout_state.proven.insert(0, proof);
    }

    /// The content `rotated` has worked between the two, and is still under observation.
    pub fn after_a_rotation(mut self) -> Self {
        let mut entry = self.log[&2].clone();
        (entry.time, entry.last_good) = (time(PUBLISHED - 100), Some(1));
        let newest = LogEntry {
            last_good: Some(2),
            ..entry.clone()
        };
        entry.hash = bundle("rotated").hash();
        (self.head.revision, self.head.last_good) = (3, Some(2));
        self.head.previous_hash = Some(entry.hash.clone());
        self.log.extend([(2, entry), (3, newest)]);
        self.prove("rotated", PUBLISHED - 10);
        self
    }

    /// The bake time has ended so many seconds ago.
    pub fn observed_for(mut self, seconds: i64) -> Self {
        self.head.rollout_state.baking_since = None;
        self.prove("new", self.now);
        self.after(seconds)
    }

    pub fn after(mut self, seconds: i64) -> Self {
        self.now += seconds;
        self
    }

    pub fn with(mut self, pods: &[(&'static str, Doing)]) -> Self {
        self.pods = pods.to_vec();
        self
    }

    pub fn release(mut self, code: &str) -> Self {
        self.workload.template.code = code.into();
        if let Some(current) = self.workload.versions.last_mut() {
            current.template = self.workload.template.clone();
        }
        self
    }

    /// The content has come with another template, which waits as a Deployment does.
    pub fn by_a_tool(mut self) -> Self {
        let version = |template: &TemplateId, content, number| TemplateVersion {
            template: template.clone(),
            content: Some((bundle(content).hash(), time(PUBLISHED))),
            name: format!("web-{content}"),
            uid: content.into(),
            number,
            ..TemplateVersion::default()
        };
        let old = version(&self.workload.template, "old", 1);
        self.workload.template.metadata = "checksum".into();
        self.workload.versions = vec![old, version(&self.workload.template, "new", 2)];
        let is_rolling = self.workload.state.succession != Succession::Recreate;
        self.workload.wait = Some(Wait {
            seconds: 60,
            limit: if is_rolling { 300 } else { 0 },
        });
        self
    }

    /// The time before any change, with the first content and the first template.
    pub fn at_first(mut self) -> Self {
        let proven = std::mem::take(&mut self.head.rollout_state.proven);
        (self.head, self.sources) = (head(1, "old", None), "old");
        self.head.rollout_state.proven = proven;
        self.log.remove(&2);
        self.workload.versions.truncate(1);
        self.workload.template = self.workload.versions[0].template.clone();
        self
    }

    /// The gate `site` has just asked the new pods and the old ones, and they have passed or not.
    pub fn asked(mut self, new: Option<bool>, old_pass: Option<bool>) -> Self {
        self.spec.rollout =
            from_value(json!({"gates": [{"name": "site", "http": {"port": 80}}]})).unwrap();
        let answers = verdict::baseline::Answers {
            new: new.map(|passes| {
                passes
                    .then_some(None)
                    .ok_or(crate::observed::GateError::NoPods)
            }),
            old_pass,
            has_failed_before: self
                .head
                .rollout_state
                .health
                .failing_gates
                .contains("site"),
            is_first_look: self.now == PUBLISHED,
            ..Default::default()
        };
        answers.add_to(self.gates.entry("site".into()).or_default(), time(self.now));
        self
    }

    pub fn sides(&self) -> pods::Sides {
        pods::Sides::of(&rollout_of(&self.spec), &self.head, &self.inputs())
    }

    /// The Secret `db` is written, and the content `next` is published.
    pub fn rotated(mut self) -> Self {
        let secret = quorate_resolve::workload::origin("secret/db").unwrap().0;
        let hash = bundle("next").hash();
        if let Some(state) = delivery::rotation::note(&self.head, &self.inputs(), &[&secret], &hash)
        {
            self.head.rollout_state = state;
        }
        self.workload.uses.entry(secret).or_default();
        self.sources = "next";
        self.gates.clear();
        self.step().step()
    }

    /// The workload gets a version with that content.
    pub fn stamped(mut self) -> Self {
        self.workload.template.stamp = Some("3".into());
        self.workload.versions.push(TemplateVersion {
            template: self.workload.template.clone(),
            content: Some((self.head.hash.clone(), time(self.now))),
            uid: "next".into(),
            number: 3,
            ..TemplateVersion::default()
        });
        self
    }

    pub fn aborted(mut self) -> Self {
        self.control.abort = Some(self.head.revision);
        self
    }

    pub fn inputs(&self) -> RolloutInputs {
        let is_member = matches!(
            self.workload.state.succession,
            Succession::Ordered | Succession::Parallel
        );
        let row = |(ordinal, (content, doing)): (i64, &(&str, Doing))| {
            let mut health = health(*doing, self.now);
            health.is_member = is_member;
            (self.amend)(&mut health);
            let (content, admitted) = content.split_once(':').unwrap_or((content, ""));
            if let Some(origin) = health.origin.as_mut().filter(|_| !admitted.is_empty()) {
                let rotation = self.head.rollout_state.health.rotation.as_ref();
                (origin.owner, origin.was_refused) = (content.into(), admitted == "refused");
                origin.copies = (!origin.was_refused && admitted != "plain").then(String::new);
                origin.rotated_at = rotation
                    .filter(|_| admitted == "rotated")
                    .map(|rotation| rotation.at);
            }
            let hash = (self.contents.get(content).cloned())
                .unwrap_or_else(|| bundle(content))
                .hash();
            let is_current = hash == self.head.hash;
            PodRow::new(
                Pod {
                    part: crate::observed::Part::Ordinary,
                    uid: format!("web-{ordinal}"),
                    name: format!("web-{ordinal}"),
                    ready: matches!(doing, Doing::Serving(_) | Doing::Recovered(_)),
                    terminating: false,
                    placement: Placement::default(),
                    health,
                },
                Runs::Fixed(FixedContent {
                    is_current,
                    hash: Some(hash),
                    has_current_code: !self.pods_have_earlier_code && admitted != "earlier",
                }),
            )
        };
        let ordinals = self.workload.state.first_ordinal..;
        let mut inputs = RolloutInputs {
            protected: self.facts.clone(),
            pods: PodTable {
                whole_jobs: Vec::new(),
                rows: ordinals.zip(&self.pods).map(row).collect(),
            },
            workload: Some(Arc::new(self.workload.clone())),
            control: self.control,
            has_waiting_tool: self.has_waiting_tool,
            gates: self.gates.clone(),
            logs: self.logs.clone(),
            now: time(self.now),
            ..inputs()
        };
        for mut pod in self.shut_out.clone() {
            pod.health.origin.as_mut().unwrap().is_shut_off = true;
            inputs.pods.rows.push(PodRow::new(pod, Runs::Nothing));
        }
        interpret(&mut inputs, &self.spec, Some(&self.head));
        inputs
    }

    /// What a run that writes nothing knows of the head.
    pub fn snapshot(&self) -> HeadSnapshot {
        HeadSnapshot {
            config_uid: String::new(),
            observed: owned(self.head.clone()),
            view: quorate_crds::Cause::default(),
            candidate: ObservedCandidate::Absent,
            log: self.log.clone(),
            archive_failure: None,
            highest: self.head.revision,
            assessment: None,
        }
    }

    pub fn desired(&self) -> Desired {
        let split = facts::Split {
            written: self.parts.clone(),
            ..Default::default()
        };
        Desired {
            split: split.into(),
            parts: self.parts.clone(),
            ..desired(bundle(self.sources))
        }
    }

    /// The next action.
    pub fn action(&self) -> Action {
        self.action_for(&Ok(self.desired()), &self.inputs())
    }

    pub fn action_for(
        &self,
        desired: &Result<crate::decide::Desired, quorate_resolve::Problems>,
        inputs: &RolloutInputs,
    ) -> Action {
        let context = DecisionInput {
            spec: &self.spec,
            observed: &owned(self.head.clone()),
            candidate: &ObservedCandidate::Absent,
            log: &self.log,
            is_archiving: false,
            desired,
            inputs,
        };
        decide(&context).action
    }

    /// Applies actions until one publishes a revision, or none is left.
    pub fn step(mut self) -> Self {
        for _ in 0..5 {
            let action = self.action();
            let source = match action {
                Action::Restore { .. } => Some(head(1, "old", None)),
                _ => None,
            };
            let revision = self.head.revision;
            if !self.apply(&action, source) || self.head.revision != revision {
                break;
            }
        }
        self
    }

    /// Whether the action has written the head. A restore needs its `source`.
    pub fn apply(&mut self, action: &Action, source: Option<Head>) -> bool {
        let next = NextHead {
            is_lost: false,
            spec: &self.spec,
            before: Some(&self.head),
            log: &self.log,
            highest: self.head.revision,
            inputs: &self.inputs(),
        };
        let Some(next) = next.after(action, source) else {
            return false;
        };
        if next.revision != self.head.revision {
            let mut entry = log(&[0]).remove(&0).unwrap();
            entry.hash.clone_from(&next.hash);
            (entry.time, entry.restored) = (next.decided_at, next.restored);
            self.log.insert(next.revision, entry);
        }
        self.head = next;
        true
    }

    pub fn content(&self) -> &'static str {
        let mut all = ["old", "new", "next"].into_iter();
        all.find(|content| bundle(content).hash() == self.head.hash)
            .unwrap()
    }

    /// The pod that the operator deletes during the restart for the published content.
    pub fn deleted(&self) -> Option<String> {
        self.stuck_pod(false)
    }

    /// The same for pods with a pin in place of copies.
    pub fn deleted_if_pinned(&self) -> Option<String> {
        self.stuck_pod(true)
    }

    fn stuck_pod(&self, has_pin: bool) -> Option<String> {
        let inputs = self.inputs();
        let restart = json!({
            "workload": self.workload.reference, "uid": "", "state": RestartState::Restarting,
            "since": MicroTime(time(self.now)), "revision": 3, "hash": "",
        });
        let replacement = Replacement {
            workload: &self.workload.state,
            restart: &from_value::<RestartStatus>(restart).unwrap(),
            head: &self.head,
            is_cure: self.sides().row == pods::Row::Cure,
            starts: pods::starts(&rollout_of(&self.spec), &self.head, &inputs),
            peers: Peers {
                pods: inputs.pods.fixed().map(|row| &row.pod).collect(),
                desired: Some(self.workload.state.desired),
            },
        };
        let outdated = inputs.pods.fixed().filter(|row| !row.is_current());
        let stuck = if has_pin {
            replacement.stuck_with_pin(&outdated.collect::<Vec<_>>())
        } else {
            replacement.stuck(outdated)
        };
        stuck.map(|pod| pod.name.clone())
    }
}

fn health(doing: Doing, now: i64) -> PodHealth {
    let loss = |from, until| Incident {
        exit: None,
        from,
        until,
        seen_at: from,
    };
    let end = |run: i64, cause| Incident {
        exit: Some(Exit {
            container: "app".into(),
            code: i32::from(cause == ExitCause::Own),
            started_at: now - 3 - run,
            cause,
        }),
        ..loss(now - 3, Some(now - 3))
    };
    // When the last run began, whether the pod has been ready, and what has happened.
    let (began, was_ready, incidents) = match doing {
        Doing::Serving(ago) => (now - ago, true, vec![]),
        Doing::Down(ago) => (now - ago - 60, true, vec![loss(now - ago, None)]),
        Doing::Recovered(ago) => {
            let outage = loss(now - ago - 35, Some(now - ago));
            (now - ago - 95, true, vec![outage])
        }
        Doing::Starting(ago) | Doing::Uncreatable(ago) => {
            (now - ago, false, vec![loss(now - ago, None)])
        }
        Doing::FailedStarts(_) => (
            now - 4,
            false,
            vec![loss(now - 6, None), end(1, ExitCause::Own)],
        ),
        Doing::Crashed(_) => (
            now - 63,
            true,
            vec![end(60, ExitCause::Own), loss(now - 3, None)],
        ),
        Doing::Resting => (
            now - 63,
            true,
            vec![end(60, ExitCause::Finished), loss(now - 3, None)],
        ),
        Doing::RestingAgain => {
            let work = || end(60, ExitCause::Finished);
            (now - 63, true, vec![work(), work(), loss(now - 3, None)])
        }
        Doing::FailedRestarts => {
            let (work, start) = (end(60, ExitCause::Finished), || end(1, ExitCause::Own));
            (
                now - 63,
                true,
                vec![work, start(), start(), loss(now - 3, None)],
            )
        }
        Doing::Pending => (now, false, vec![]),
    };
    let has_run = !matches!(doing, Doing::Uncreatable(_) | Doing::Pending);
    let changes = incidents
        .iter()
        .map(|incident| incident.until.unwrap_or(incident.from));
    PodHealth {
        listed_at: now,
        transition: changes.clone().chain([began]).max(),
        ready_since: changes.clone().chain([began]).max(),
        changed_at: changes.fold(began, i64::max),
        is_backing_off: incidents.iter().any(|incident| incident.exit.is_some()),
        incidents,
        probes: Probes {
            recovery: 2,
            ..Probes::default()
        },
        start: Start {
            running_since: has_run.then_some(began),
            running_seen_at: began,
            crashes: match doing {
                Doing::FailedStarts(times) | Doing::Crashed(times) => times,
                Doing::Resting | Doing::RestingAgain | Doing::FailedRestarts => 7,
                _ => 0,
            },
            uncreatable_since: matches!(doing, Doing::Uncreatable(_)).then_some(began),
            is_unplaced: matches!(doing, Doing::Pending),
            ready: was_ready.then_some(FirstReady {
                at: began,
                seen_at: began,
                took: 2,
            }),
            ..Start::default()
        },
        origin: Some(Box::new(Origin {
            created_at: began,
            ..Origin::default()
        })),
        created_at: began,
        workload: "web".into(),
        ..PodHealth::default()
    }
}
