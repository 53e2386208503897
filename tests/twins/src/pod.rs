//! A played pod: it is bound to a node, reads the sources that it names, and reports its status.

use std::ops::Range;

use anyhow::{Context, Result};
use kube::{ResourceExt, api::DynamicObject};
use quorate_crds::{JOB_LABEL, TEMPLATE_LABELS};
use serde_json::{Value, json};

use crate::{
    api::{Answer, Namespace},
    configs::{self, reader::Reader, sidecar::Sidecar},
    container::{Container, SYNC, State},
    gate::Endpoint,
    history::{Activity, PodView},
    manifests::{self, APP, NODES, SourceNames},
    pod_status,
    scenario::{Content, Defect, Flaw, Kind, Role, Scenario, SourceUse},
    time::{self, NODE_GRACE, Time},
    world::{Behaviour, Run, World},
};

/// Where the controller of a DaemonSet names a pod's node.
const WANTED_NODE: &str = "/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution\
    /nodeSelectorTerms/0/matchFields/0/values/0";

#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Pod {
    pub name: String,
    pub uid: String,
    pub node: String,
    /// The hash of its template.
    pub template: Option<String>,
    pub container: Container,
    pub placed_at: Option<Time>,
    pub deleted_at: Option<Time>,
    /// When Kubernetes has marked it, because its node does not answer.
    pub lost_at: Option<Time>,
    /// Whether its node is cut off, which Kubernetes may not know yet.
    is_cut_off: bool,
    /// The uid of its Job.
    pub job: Option<String>,
    /// The token of its sidecar.
    pub token: Option<String>,
    started_on: Option<u32>,
    /// When the kubelet next updates the files of the volumes.
    pub refresh_at: Option<Time>,
    /// Whether it was deleted, and its container has ended.
    pub has_stopped: bool,
    pub is_gone: bool,
    /// Whether a readiness gate is not met.
    pub is_gated: bool,
    /// Whether it has a scheduling gate.
    pub is_shut_out: bool,
    stands_by: bool,
    /// Whether its process would pass a gate.
    answers_well: bool,
    /// Its files, in a scenario with a config.
    reader: Option<Reader>,
    endpoint: Endpoint,
    seen_at: Time,
    image: String,
    defect: Option<Defect>,
    sources: SourceNames,
    /// What it has read last.
    content: Option<Content>,
    reported: Value,
}

impl Pod {
    pub fn new(object: &DynamicObject, scenario: &Scenario) -> Result<Self> {
        let (spec, now) = (&object.data["spec"], time::now());
        let node = spec.pointer(WANTED_NODE).and_then(Value::as_str);
        let image = spec["containers"][0]["image"].as_str();
        let has_sidecar = configs::manifests::has_sidecar(spec);
        let sources = manifests::source_names(spec, scenario.workload.sources);
        let sources = sources.or_else(|| has_sidecar.then(SourceNames::default));
        Ok(Self {
            name: object.name_any(),
            uid: object.uid().unwrap_or_default(),
            node: node.unwrap_or(NODES[0]).to_owned(),
            template: (TEMPLATE_LABELS.iter()).find_map(|name| object.labels().get(*name).cloned()),
            container: Container::new(now),
            placed_at: None,
            deleted_at: None,
            lost_at: None,
            is_cut_off: false,
            job: object.labels().get(JOB_LABEL).cloned(),
            token: None,
            started_on: None,
            refresh_at: None,
            has_stopped: false,
            is_gone: false,
            is_gated: manifests::is_gated(&object.data),
            seen_at: now,
            is_shut_out: spec["schedulingGates"].is_array(),
            stands_by: false,
            answers_well: false,
            reader: (scenario.config).map(|config| Reader::new(config.reload, has_sidecar)),
            endpoint: Endpoint::new(),
            defect: manifests::defect(spec),
            image: image.context("a pod has no image")?.to_owned(),
            sources: sources.context("a pod has neither sources nor a sidecar")?,
            content: None,
            reported: Value::Null,
        })
    }

    /// Whether a kubelet that answers has the pod, and is not ending it.
    pub const fn is_on_live_node(&self) -> bool {
        self.placed_at.is_some() && self.deleted_at.is_none() && !self.is_out_of_reach()
    }

    const fn is_out_of_reach(&self) -> bool {
        self.is_cut_off || self.lost_at.is_some()
    }

    /// Cuts its kubelet and its sidecar off during this time, and reconnects them after it.
    pub fn follow_outage(&mut self, outage: &Range<Time>) {
        let (now, marked_at) = (time::now(), outage.start + NODE_GRACE);
        self.is_cut_off = outage.contains(&now);
        self.lost_at = (self.is_cut_off && now >= marked_at).then_some(marked_at);
        if self.is_cut_off {
            self.stop_sidecar();
        }
    }

    /// Ends its sidecar. The next one starts as soon as its node can be reached.
    pub fn stop_sidecar(&mut self) {
        if let Some(reader) = &mut self.reader {
            reader.stop_sidecar();
        }
    }

    /// Whether it reads a copy of its settings.
    pub fn has_copy(&self) -> bool {
        self.sources.settings.contains(".q-")
    }

    pub async fn bind(&mut self, namespace: &Namespace) -> Result<()> {
        let binding = json!({"metadata": self.metadata(), "target": {"name": self.node}});
        let path = format!("pods/{}/binding", self.name);
        namespace.create(&path, &binding).await?;
        let now = time::now();
        (self.placed_at, self.container) = (Some(now), Container::new(now));
        Ok(())
    }

    /// Returns what the files of its config hold.
    pub fn files(&self) -> Option<Content> {
        self.reader.as_ref()?.files()
    }

    /// Returns its reader if a sidecar is due.
    fn due_sidecar(&self) -> Option<&Reader> {
        let is_due = |reader: &&Reader| reader.awaits_sidecar() && self.is_on_live_node();
        self.reader.as_ref().filter(is_due)
    }

    /// Gets a token if its first sidecar is due.
    pub async fn mount_token(&mut self, namespace: &Namespace) -> Result<()> {
        if self.token.is_none() && self.due_sidecar().is_some() {
            self.token = configs::sidecar::token(namespace, self).await?;
        }
        Ok(())
    }

    /// Starts its sidecar if it has one that is due.
    pub fn start_sidecar(
        &mut self,
        namespace: &Namespace,
        api_server: &kube::Config,
    ) -> Result<()> {
        let Some(reload) = self.due_sidecar().map(|due| due.reload) else {
            return Ok(());
        };
        let directory = self.reader.as_mut().and_then(Reader::take_directory);
        let sidecar = Sidecar::start(namespace, api_server, self, (reload, directory))?;
        if let (Some(reader), Some(sidecar)) = (&mut self.reader, sidecar) {
            reader.attach(sidecar);
        }
        Ok(())
    }

    pub async fn evict(&self, namespace: &Namespace) -> Result<()> {
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction",
            "metadata": {"name": self.name}});
        let path = format!("pods/{}/eviction", self.name);
        namespace.create(&path, &eviction).await.map(drop)
    }

    /// Lets the container do what is due.
    pub async fn advance(
        &mut self,
        namespace: &Namespace,
        scenario: &Scenario,
        world: &mut World,
    ) -> Result<()> {
        let (application, now) = (&scenario.application, time::now());
        if self.placed_at.is_none() || self.is_out_of_reach() {
            return Ok(());
        }
        if let Some(deleted_at) = self.deleted_at {
            if now >= deleted_at + SYNC {
                self.container.exit(0, now);
                self.has_stopped = true;
            }
            return Ok(());
        }
        self.follow_files(namespace, scenario, world).await?;
        if self.container.is_start_due(now) {
            return self.start(namespace, scenario, world).await;
        }
        if self.refresh_at.take_if(|due| now >= *due).is_some() {
            self.reload(namespace, world).await?;
        }
        let Some(run) = self.container.run().copied() else {
            self.container.back_off(now);
            return Ok(());
        };
        let behaviour = world.behaviour(application, &run, now);
        world.needs_recovery &= !(run.is_recovering && behaviour == Behaviour::Works);
        let works = behaviour == Behaviour::Works;
        self.answers_well = works
            && world.accepts(run.content.password, now)
            && self.defect != Some(Defect::Requests)
            && run.content.flaw != Some(Flaw::FailsRequests);
        if scenario.workload.releases.gate.is_served() {
            self.endpoint.answer(self.answers_well).await?;
            if self.container.is_ready {
                self.endpoint.count_requests();
            }
        }
        self.stands_by = works && application.role == Role::Leader && world.leader != self.uid;
        let behaviour = if self.stands_by {
            Behaviour::FailsProbe
        } else {
            behaviour
        };
        self.container.observe(behaviour, application, now);
        Ok(())
    }

    /// In a scenario with a config, updates the volumes and lets the process reload its files.
    async fn follow_files(
        &mut self,
        namespace: &Namespace,
        scenario: &Scenario,
        world: &World,
    ) -> Result<()> {
        let (Some(reader), now) = (&self.reader, time::now()) else {
            return Ok(());
        };
        let is_due = self.refresh_at.take_if(|due| now >= *due).is_some();
        let mut written = None;
        if reader.has_volumes() && (is_due || reader.files().is_none()) {
            written = self.read(namespace, world).await?;
        }
        if let Some(reader) = &mut self.reader {
            if let Some(content) = written {
                reader.write_volumes(content, now);
            }
            reader.advance(self.container.run_mut(), &scenario.application, world, now)?;
        }
        let running = self.container.run().map(|run| run.content);
        if running.is_none() {
            self.endpoint.close();
        }
        self.content = running.or(self.files());
        Ok(())
    }

    async fn start(
        &mut self,
        namespace: &Namespace,
        scenario: &Scenario,
        world: &World,
    ) -> Result<()> {
        let read = match &self.reader {
            Some(reader) => reader.files(),
            None => self.read(namespace, world).await?,
        };
        let now = time::now();
        self.content = read.or(self.content);
        let workload = &scenario.workload;
        let has_volumes = matches!(workload.sources, SourceUse::Volumes | SourceUse::SubPaths);
        let is_first_member = matches!(workload.kind, Kind::StatefulSet { first_ordinal, .. }
            if self.name == format!("{APP}-{first_ordinal}"));
        match read {
            None if has_volumes || world.lacks_api_server() => {
                self.container.fail_to_start(State::Creating, now);
            }
            Some(content) if content.flaw != Some(Flaw::Uncreatable) => {
                let first_start = self.container.first_start.unwrap_or(now);
                let run = Run {
                    since: now,
                    content,
                    is_recovering: world.needs_recovery,
                    defect: self.defect,
                    needed_key: manifests::needed_key(&self.image),
                    first_member_since: is_first_member.then_some(first_start),
                    has_logged_in: world.accepts(content.password, now),
                    has_reloaded: false,
                };
                self.started_on = Some(content.settings);
                self.container.start(run, &scenario.application);
            }
            _ => self.container.fail_to_start(State::ConfigError, now),
        }
        Ok(())
    }

    async fn reload(&mut self, namespace: &Namespace, world: &World) -> Result<()> {
        let read = self.read(namespace, world).await?;
        if let (State::Running(run), Some(content)) = (&mut self.container.state, read) {
            (run.content, self.content) = (content, read);
        }
        Ok(())
    }

    async fn read(&self, namespace: &Namespace, world: &World) -> Result<Option<Content>> {
        if let Some(cached) = world.cached_sources {
            // Copies never change, so the cache has what the pod has read before.
            return Ok(if self.has_copy() {
                self.content
            } else {
                Some(cached)
            });
        }
        let SourceNames {
            settings,
            login,
            optional,
        } = &self.sources;
        let mut settings = namespace.get(&format!("configmaps/{settings}")).await?;
        if let Some(optional) = optional.as_ref().filter(|_| !settings.is_null()) {
            let overrides = namespace.get(&format!("configmaps/{optional}")).await?;
            if !overrides.is_null() {
                settings = overrides;
            }
        }
        let login = namespace.get(&format!("secrets/{login}")).await?;
        Ok(manifests::content(&settings, login))
    }

    /// Writes the status if it has changed, and removes a pod that has stopped.
    pub async fn report(&mut self, namespace: &Namespace) -> Result<()> {
        let status = match (self.placed_at, self.lost_at) {
            _ if self.is_shut_out => return Ok(()),
            (None, _) => pod_status::unschedulable(self.seen_at),
            (Some(_), Some(lost_at)) => pod_status::on_lost_node(lost_at),
            _ if self.is_cut_off => return Ok(()),
            (Some(placed_at), None) => {
                let (container, image) = (&self.container, &self.image);
                let mut status =
                    pod_status::of_container(container, image, placed_at, self.has_stopped);
                status["podIP"] = self.endpoint.address.to_string().into();
                if let Some(reader) = self.reader.as_ref().filter(|files| !files.has_volumes()) {
                    pod_status::add_sidecar(&mut status, placed_at, reader.files().is_some());
                }
                if self.is_gated {
                    pod_status::hold_at_gate(&mut status, placed_at);
                }
                status
            }
        };
        if status != self.reported {
            let patch = json!({"metadata": self.metadata(), "status": status});
            let path = format!("pods/{}/status", self.name);
            self.is_gone |= matches!(namespace.patch(&path, &patch).await?, Answer::Overtaken);
            self.reported = status;
        }
        if self.has_stopped && !self.is_gone {
            let options = json!({"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}});
            let path = format!("pods/{}", self.name);
            namespace.delete(&path, &options).await?;
            self.is_gone = true;
        }
        Ok(())
    }

    fn metadata(&self) -> Value {
        json!({"name": self.name, "uid": self.uid})
    }

    pub fn view(&self) -> PodView {
        let container = &self.container;
        let activity = match container.state {
            _ if self.is_out_of_reach() => Activity::Lost,
            _ if self.deleted_at.is_some() => Activity::Terminating,
            _ if self.is_shut_out => Activity::Gated,
            _ if self.stands_by => Activity::Standby,
            _ if self.placed_at.is_none() => Activity::Pending,
            _ if self.is_gated && (container.is_ready || container.is_between_runs()) => {
                Activity::Gated
            }
            _ if container.is_ready => Activity::Ready,
            _ if container.is_between_runs() => Activity::BetweenRuns,
            State::Creating => Activity::Creating,
            State::ConfigError => Activity::Uncreatable,
            State::Exited(_) | State::BackOff => Activity::Crashed,
            State::Running(_) if container.has_been_ready => Activity::Unready,
            State::Running(_) => Activity::Starting,
        };
        PodView {
            name: self.name.clone(),
            seen_at: self.seen_at,
            activity,
            content: self.content,
            started_on: self.started_on,
            crashes: container.crashes,
            image: self.image.clone(),
            defect: self.defect,
            fails_requests: self.reader.is_some() && container.is_ready && !self.answers_well,
        }
    }
}
