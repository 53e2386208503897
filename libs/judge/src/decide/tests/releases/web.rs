//! A workload whose pods the tests play.

use super::*;

/// The workload `web`, whose pods `a1` and `a2` have the pod spec `a` and the content `old`.
pub struct Web {
    pub spec: DistributedConfigSpec,
    pub head: Head,
    pub log: Log,
    pub candidate: ObservedCandidate,
    pub contents: BTreeMap<i64, Bundle>,
    pub desired: Desired,
    pub inputs: RolloutInputs,
    /// How the pods start that are created from now on.
    pub traits: StartTraits,
}

impl Web {
    pub fn new(rollout: &Value) -> Self {
        let spec = json!({"layers": [], "files": [], "selector": {}, "rollout": rollout});
        let mut web = Self {
            spec: from_value(spec).unwrap(),
            head: head(1, "old", None),
            log: Log::new(),
            candidate: ObservedCandidate::Absent,
            contents: BTreeMap::new(),
            desired: desired(bundle("old")),
            inputs: inputs(),
            traits: StartTraits {
                can_wait: true,
                is_told: true,
                has_node: true,
            },
        };
        web.desired.secrets = Some("first".into());
        web.archive();
        web.start("a1", 1).start("a2", 1).serve("a1").serve("a2");
        web.after(START);
        web
    }

    pub fn now(&self) -> i64 {
        self.inputs.now.as_second()
    }

    pub fn archive(&mut self) {
        let head = &self.head;
        let entry = LogEntry {
            hash: head.hash.clone(),
            time: head.decided_at,
            restored: head.restored,
            last_good: head.last_good,
            ..log(&[1]).remove(&1).unwrap()
        };
        self.log.insert(head.revision, entry);
        self.contents.insert(head.revision, head.bundle.clone());
    }

    /// The inputs with what the head says of the pods.
    pub fn interpreted(&self) -> RolloutInputs {
        let mut inputs = self.inputs.clone();
        interpret(&mut inputs, &self.spec, Some(&self.head));
        let starting = self.inputs.pods.starting();
        inputs.starting_workloads = starting.map(|pod| pod.workload.clone()).collect();
        inputs.changes_only_secrets = self.desired.changes_only_secrets;
        inputs.has_awaited_trial &= crate::decide::rollout::passed::is_open(&self.head);
        inputs.victims = self.head.rollout_state.health.victims.clone();
        inputs
    }

    pub fn warnings(&self) -> Vec<String> {
        let config = json!({"metadata": {"namespace": "shop", "name": "web"}, "spec": self.spec});
        crate::status::start_warnings(&from_value(config).unwrap(), &self.head)
    }

    /// Carries out the next action. Returns whether there was one.
    pub fn act(&mut self) -> bool {
        let inputs = self.interpreted();
        let decision = decide(&DecisionInput {
            is_archiving: false,
            spec: &self.spec,
            observed: &owned(self.head.clone()),
            candidate: &self.candidate,
            log: &self.log,
            desired: &Ok(self.desired.clone()),
            inputs: &inputs,
        });
        self.inputs.baking_since = decision.progress.and_then(|progress| progress.baking_since);
        let highest = self.head.rollout_state.highest;
        let source = match &decision.action {
            Action::NoOp(_) | Action::Block(_) => return false,
            Action::CreateCandidate(content) => {
                let head = Head::next(
                    Some(&self.head),
                    highest + 1,
                    content.bundle.clone(),
                    inputs.now,
                );
                self.contents.insert(head.revision, head.bundle.clone());
                self.candidate = ObservedCandidate::Owned {
                    version: Version {
                        uid: format!("c{}", head.revision),
                        resource_version: "1".into(),
                    },
                    head: Box::new(head),
                    eligible_voters: BTreeSet::new(),
                };
                return true;
            }
            Action::DeleteCandidate(_) => {
                self.candidate = ObservedCandidate::Absent;
                return true;
            }
            Action::PublishCandidate => Some(highest),
            Action::Restore { revision, .. } => Some(*revision),
            _ => None,
        };
        let source = source.map(|of| Head::next(None, of, self.contents[&of].clone(), inputs.now));
        let next = NextHead {
            spec: &self.spec,
            before: Some(&self.head),
            is_lost: false,
            log: &self.log,
            highest,
            inputs: &inputs,
        };
        self.head = next.after(&decision.action, source).unwrap();
        self.archive();
        true
    }

    pub fn after(&mut self, seconds: i64) -> &mut Self {
        let now = self.now() + seconds;
        self.inputs.now = time(now);
        for pod in self.inputs.pods.taking_part_mut() {
            pod.health.listed_at = now;
        }
        assert!(
            (0..30).any(|_| !self.act()),
            "the operator does not come to rest"
        );
        self
    }

    pub fn write(&mut self, content: &str) -> &mut Self {
        self.desired = Desired {
            secrets: self.desired.secrets.clone(),
            ..desired(bundle(content))
        };
        self.inputs.changed_at = Some(self.inputs.now);
        self.after(0)
    }

    /// The first letter of a pod's name is its pod spec. The letters before its number are its
    /// template, so that `ar1` belongs to a restart of `a1`.
    pub fn template(&self, name: &str) -> PodTemplate {
        PodTemplate {
            pod: name.into(),
            name: name.into(),
            kind: Some("deployment"),
            workload: "web".into(),
            hash: format!("hash-{}", name.trim_end_matches(char::is_numeric)),
            spec: name[..1].into(),
            images: vec![name[..1].into()],
            start: self.traits,
            node: None,
            created_at: self.now(),
            ends_at: None,
            deleted_at: None,
        }
    }

    /// A pod is created, and has no files yet.
    pub fn create(&mut self, name: &str) -> &mut Self {
        let template = self.template(name);
        self.add_starting(template);
        self.after(0)
    }

    pub fn add_starting(&mut self, template: PodTemplate) {
        let row = self.inputs.pods.row_of(&template.pod, &template.name);
        row.starts_from = Some(template);
    }

    /// Its application starts on this revision.
    pub fn start(&mut self, name: &str, revision: i64) -> &mut Self {
        let now = self.now();
        let mut health = PodHealth {
            template: Some(Box::new(self.template(name))),
            workload: "web".into(),
            created_at: now,
            first_start: Some(now),
            listed_at: now,
            changed_at: now,
            ..PodHealth::default()
        };
        health.probes.recovery = 1;
        (health.start.running_since, health.start.oldest_run) = (Some(now), Some(now));
        self.inputs.pods.add_follower(Pod {
            uid: name.into(),
            name: name.into(),
            ready: false,
            terminating: false,
            part: crate::observed::Part::Ordinary,
            placement: Placement::default(),
            health,
        });
        self.apply(name, revision)
    }

    pub fn report(&mut self, name: &str, revision: i64, state: ReplicaState) -> &mut Self {
        let earlier = self.inputs.replicas.get(name).cloned();
        let is_applied = state == ReplicaState::Applied;
        let report = ReplicaReport {
            pod_uid: name.into(),
            pod: name.into(),
            running_revision: if is_applied {
                Some(revision)
            } else {
                earlier.and_then(|of| of.running_revision)
            },
            state,
            revision: Some(revision),
            hash: Some(self.contents[&revision].hash()),
            proposal: Some(format!("c{revision}")),
            message: None,
            lamport: 0,
            reads_gzip: true,
            created_at: Timestamp::UNIX_EPOCH,
            reload: Reload {
                applied_at: Some(self.inputs.now),
                refused_by: (state == ReplicaState::Rejected).then_some(Refuser::Check),
                ..Reload::default()
            },
        };
        self.inputs.replicas.insert(name.into(), report);
        self
    }

    pub fn apply(&mut self, name: &str, revision: i64) -> &mut Self {
        self.report(name, revision, ReplicaState::Applied)
    }

    pub fn pod(&mut self, name: &str) -> &mut Pod {
        self.inputs
            .pods
            .taking_part_mut()
            .find(|pod| pod.name == name)
            .unwrap()
    }

    pub fn serve(&mut self, name: &str) -> &mut Self {
        let (now, pod) = (self.now(), self.pod(name));
        (pod.ready, pod.health.changed_at) = (true, now);
        pod.health.start.ready.get_or_insert(FirstReady {
            at: now,
            seen_at: now,
            took: 1,
        });
        self
    }

    /// The application fails in two starts, and the operator has the time to confirm that.
    pub fn crash(&mut self, name: &str) -> &mut Self {
        let (now, pod) = (self.now(), self.pod(name));
        pod.ready = false;
        pod.health.start.crashes += 2;
        pod.health
            .incidents
            .extend([now + 1, now + 2].map(|second| Incident {
                exit: Some(Exit {
                    cause: ExitCause::Own,
                    container: "app".into(),
                    code: 1,
                    started_at: second,
                }),
                from: second,
                until: Some(second),
                seen_at: second,
            }));
        self.after(5)
    }

    /// The application goes on running, but is no longer ready.
    pub fn hang(&mut self, name: &str) -> &mut Self {
        let (now, pod) = (self.now(), self.pod(name));
        (pod.ready, pod.health.changed_at) = (false, now);
        pod.health.incidents.push(Incident {
            exit: None,
            from: now,
            until: None,
            seen_at: now,
        });
        self
    }

    pub fn recover(&mut self, name: &str) -> &mut Self {
        let now = self.now();
        self.serve(name)
            .pod(name)
            .health
            .incidents
            .last_mut()
            .unwrap()
            .until = Some(now);
        self
    }

    /// A pod of the workload `worker` serves on the first revision.
    pub fn with_worker(&mut self) -> &mut Self {
        let health = &mut self.start("x1", 1).serve("x1").pod("x1").health;
        health.workload = "worker".into();
        health.template.as_mut().unwrap().workload = "worker".into();
        self
    }

    pub fn probes(&self) -> Vec<&str> {
        let names = self.inputs.pods.followers().map(|pod| pod.name.as_str());
        names
            .filter(|name| self.release().is_probe(&pod_id(name)))
            .collect()
    }

    pub fn delete(&mut self, name: &str) -> &mut Self {
        self.inputs.pods.rows.retain(|row| row.pod.name != name);
        self.inputs.replicas.remove(name);
        self
    }

    /// All old pods refuse this revision.
    pub fn refuse(&mut self, revision: i64) -> &mut Self {
        self.report("a1", revision, ReplicaState::Rejected)
            .report("a2", revision, ReplicaState::Rejected)
            .after(0)
    }

    pub fn release(&self) -> &Release {
        &self.head.rollout_state.health.releases["web"]
    }

    pub fn published(&self) -> &str {
        std::str::from_utf8(&self.head.bundle.files["f"].bytes).unwrap()
    }

    pub fn starts_on(&self, content: &str) -> bool {
        self.release().current.starts_on == Some(bundle(content).hash())
    }

    pub fn canaries(&self) -> Vec<&str> {
        let active = self.head.rollout_state.rollout.iter();
        let is_chosen = |name: &&str| {
            active
                .clone()
                .any(|of| of.selects(name, Timestamp::UNIX_EPOCH))
        };
        self.inputs
            .pods
            .followers()
            .map(|pod| pod.name.as_str())
            .filter(is_chosen)
            .collect()
    }

    pub fn held(&self) -> Option<i64> {
        Some(self.release().predecessors.first()?.hold?.revision)
    }

    pub fn is_rolled_back(&self) -> bool {
        self.head.rollout_state.rolled_back.is_some()
    }

    /// The release `b` has brought the content `new`, and its first pod serves on that candidate.
    pub fn in_release() -> Self {
        let mut web = Self::new(&one_step());
        web.write("new")
            .create("b1")
            .start("b1", 2)
            .serve("b1")
            .after(1);
        web
    }
}
