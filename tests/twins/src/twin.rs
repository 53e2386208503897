//! One of a scenario's two workloads, with its namespace, its played pods and its world.

use std::{collections::HashSet, ops::Range};

use anyhow::Result;
use kube::{ResourceExt, api::DynamicObject};
use serde_json::{Value, json};

use crate::{
    api::Namespace,
    container::SYNC,
    feed::News,
    guests,
    history::{Moment, Status, Timeline},
    manifests::{self, APP, LOGIN, Version},
    pod::Pod,
    scenario::{Content, Delivery, Guest, Scenario},
    server::{self, Server},
    site::Site,
    time::{self, KUBELET_DELAY, Time},
    world::World,
};

const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

pub struct Twin<'a> {
    pub namespace: Namespace,
    pub world: World,
    /// The oldest pod is the first.
    pub pods: Vec<Pod>,
    /// The pods of other controllers.
    guests: Vec<Pod>,
    /// A node that is cut off, and for which time.
    pub node_outage: Option<(&'static str, Range<Time>)>,
    /// How many pods the cluster has room for.
    pub room: usize,
    pub lost_node: Option<String>,
    pub is_protected: bool,
    pub timeline: Timeline,
    site: &'a Site,
    scenario: &'a Scenario,
    /// The uids of all pods so far, since news of a pod can arrive after its removal.
    pub known_pods: HashSet<String>,
    server: Option<Server>,
    /// The status of the config.
    status: Value,
    /// The resource versions of the ConfigMap and the Secret.
    source_versions: [Value; 2],
    /// The value of [`RESTARTED_AT`] in the pod template.
    restarted_at: Option<String>,
}

impl<'a> Twin<'a> {
    /// Creates the namespace with everything but the workload and its config.
    pub async fn create(site: &'a Site, scenario: &'a Scenario, suffix: &str) -> Result<Self> {
        let namespace = Namespace {
            client: site.client.clone(),
            name: format!("seed-{}-{suffix}", scenario.seed),
        };
        site.feed.take(&namespace.name);
        let object = json!({"metadata": {"name": namespace.name}});
        namespace.create("namespaces", &object).await?;
        let account = manifests::service_account(scenario);
        namespace.create("serviceaccounts", &account).await?;
        if scenario.workload.has_budget {
            let budget = manifests::budget(scenario);
            namespace.create("poddisruptionbudgets", &budget).await?;
        }
        let first = Content::default();
        let name = manifests::settings_name(scenario.workload.releases.settings, first.settings);
        let (settings, login) = (manifests::settings(&name, first), manifests::login(first));
        let sources = [
            namespace.create("configmaps", &settings).await?.object()?,
            namespace.create("secrets", &login).await?.object()?,
        ];
        Ok(Self {
            namespace,
            world: World::default(),
            pods: Vec::new(),
            guests: Vec::new(),
            node_outage: None,
            room: usize::MAX,
            lost_node: None,
            is_protected: false,
            timeline: Timeline::default(),
            site,
            scenario,
            known_pods: HashSet::new(),
            server: Server::of(scenario),
            status: Value::Null,
            source_versions: sources.map(resource_version),
            restarted_at: None,
        })
    }

    pub async fn protect(&mut self) -> Result<()> {
        self.is_protected = true;
        let config = manifests::config(self.scenario)?;
        let created = self.namespace.create("distributedconfigs", &config).await;
        created.map(drop)
    }

    fn workloads(&self) -> String {
        let kind = manifests::kind_name(self.scenario.workload.kind);
        format!("{}s", kind.to_lowercase())
    }

    /// Creates the server of a client. Returns whether there is one.
    pub async fn create_server(&self) -> Result<bool> {
        if let Some(server) = &self.server {
            server.create(&self.namespace, self.is_protected).await?;
        }
        Ok(self.server.is_some())
    }

    pub async fn create_workload(&mut self, version: Version) -> Result<()> {
        (self.world.has_formed, self.restarted_at) = (false, None);
        self.adopt_pods(version).await
    }

    /// The workload with the pod template that its user has last written.
    fn manifest(&self, version: Version) -> Value {
        let mut workload = manifests::workload(self.scenario, version, self.is_protected);
        if let Some(time) = &self.restarted_at {
            workload["spec"]["template"]["metadata"]["annotations"][RESTARTED_AT] = json!(time);
        }
        workload
    }

    /// Starts one pod of this version under another controller.
    pub async fn start_guest(&self, guest: Guest, version: Version) -> Result<()> {
        let template = self.manifest(version)["spec"]["template"].take();
        guests::start(&self.namespace, guest, template).await
    }

    pub async fn replace(&self, version: Version) -> Result<()> {
        let (path, workload) = (self.workload_path(), self.manifest(version));
        self.namespace.replace(&path, &workload).await.map(drop)
    }

    pub async fn adopt_pods(&self, version: Version) -> Result<()> {
        let workload = self.manifest(version);
        let created = self.namespace.create(&self.workloads(), &workload).await;
        created.map(drop)
    }

    fn workload_path(&self) -> String {
        format!("{}/{APP}", self.workloads())
    }

    /// Returns null if the workload does not exist.
    pub async fn read_workload(&self) -> Result<Value> {
        self.namespace.get(&self.workload_path()).await
    }

    pub async fn delete_workload(&self) -> Result<()> {
        let path = self.workload_path();
        self.namespace.delete(&path, &Value::Null).await.map(drop)
    }

    pub async fn orphan_pods(&self) -> Result<()> {
        let (path, options) = (self.workload_path(), json!({"propagationPolicy": "Orphan"}));
        self.namespace.delete(&path, &options).await.map(drop)
    }

    pub async fn patch_spec(&self, spec: Value) -> Result<()> {
        let (path, patch) = (self.workload_path(), json!({"spec": spec}));
        self.namespace.patch(&path, &patch).await.map(drop)
    }

    pub async fn set_template(&self, version: Version) -> Result<()> {
        let mut template = manifests::template(self.scenario, version);
        // Its volumes would give pods with a sidecar a new pod spec, and a checksum must not.
        let has_checksum = self.scenario.workload.releases.settings == Delivery::Checksum;
        if has_checksum && self.scenario.config.is_some() {
            template = json!({"metadata": template["metadata"]});
        }
        self.patch_spec(json!({"template": template})).await
    }

    pub async fn restart(&mut self) -> Result<()> {
        self.restarted_at = Some(time::text(time::now()));
        let annotations = json!({RESTARTED_AT: self.restarted_at});
        let spec = json!({"template": {"metadata": {"annotations": annotations}}});
        if self.server.is_some() {
            let path = format!("statefulsets/{}", server::NAME);
            self.namespace.patch(&path, &json!({"spec": spec})).await?;
        }
        self.patch_spec(spec).await
    }

    pub async fn write_unused_key(&mut self, version: Version) -> Result<()> {
        let name = manifests::required_name(self.scenario.workload.releases.settings, version);
        let patch = json!({"data": {"UNUSED": time::text(time::now())}});
        let path = format!("configmaps/{name}");
        let written = self.namespace.patch(&path, &patch).await?;
        self.source_versions[0] = resource_version(written.object()?);
        Ok(())
    }

    pub async fn write_sources(&mut self, content: Content) -> Result<()> {
        let delivery = self.scenario.workload.releases.settings;
        let name = manifests::settings_name(delivery, content.settings);
        let sources = [
            ("configmaps", &*name, manifests::settings(&name, content)),
            ("secrets", LOGIN, manifests::login(content)),
        ];
        for ((resource, name, source), version) in sources.iter().zip(&mut self.source_versions) {
            let path = format!("{resource}/{name}");
            let mut written = self.namespace.patch(&path, source).await?.object()?;
            if written.is_null() {
                written = self.namespace.create(resource, source).await?.object()?;
            }
            *version = resource_version(written);
        }
        if delivery == Delivery::OptionalSource && content.settings == 0 {
            let path = format!("configmaps/{}", manifests::OVERRIDES);
            self.namespace.delete(&path, &Value::Null).await?;
        }
        if self.scenario.config.is_some() {
            for pod in self.pods.iter_mut().chain(&mut self.guests) {
                pod.refresh_at.get_or_insert(time::now() + KUBELET_DELAY);
            }
        } else if self.scenario.application.reloads {
            for pod in &mut self.pods {
                pod.refresh_at = Some(time::now() + 3 * SYNC);
            }
        }
        Ok(())
    }

    /// Creates a quota that allows no more Secrets than exist.
    pub async fn fill_quota(&self) -> Result<()> {
        let secrets = self.namespace.get("secrets").await?;
        let count = manifests::items(&secrets["items"]).count();
        let quota = json!({"metadata": {"name": APP}, "spec": {"hard": {"secrets": count}}});
        let created = self.namespace.create("resourcequotas", &quota).await;
        created.map(drop)
    }

    pub async fn lift_quota(&self) -> Result<()> {
        let path = format!("resourcequotas/{APP}");
        self.namespace.delete(&path, &Value::Null).await.map(drop)
    }

    /// Whether the status describes the present sources, and the operator is not working on them.
    pub fn is_operator_done(&self) -> bool {
        let observed = self.status["observedSources"].as_object();
        let is_observed = |version: &Value| {
            observed.is_some_and(|sources| sources.values().any(|seen| seen == version))
        };
        let is_current = self.source_versions.iter().all(is_observed);
        !self.is_protected || (is_current && !Status::read(&self.status).is_reconciling)
    }

    /// Plays the scheduler and kubelet once.
    pub async fn step(&mut self) -> Result<()> {
        for news in self.site.feed.take(&self.namespace.name) {
            match news {
                News::Pod(object) => self.see(&object)?,
                News::PodGone(object) => {
                    let uid = object.metadata.uid.unwrap_or_default();
                    self.pods.retain(|pod| pod.uid != uid);
                    self.guests.retain(|pod| pod.uid != uid);
                }
                News::Config(config) if config.name_any().ends_with(server::NAME) => {}
                News::Config(mut config) => self.status = config.data["status"].take(),
            }
        }
        let has_api_server = !self.world.lacks_api_server();
        if has_api_server {
            self.schedule().await?;
        }
        if let Some(server) = &mut self.server {
            self.world.of_server = Some(server.step(&self.namespace).await?.into_iter().collect());
        }
        let is_running = |pod: &&Pod| pod.container.run().is_some() && pod.lost_at.is_none();
        self.world.running_pods = self.pods.iter().filter(is_running).count();
        self.world.leader =
            (self.pods.iter().find(is_running)).map_or_else(String::new, |pod| pod.uid.clone());
        let ready = self.pods.iter().filter(|pod| pod.container.is_ready);
        self.world.has_formed |= ready.count() >= self.scenario.workload.replicas;
        for pod in self.pods.iter_mut().chain(&mut self.guests) {
            if has_api_server {
                pod.mount_token(&self.namespace).await?;
            }
            pod.start_sidecar(&self.namespace, &self.site.api_server)?;
            pod.advance(&self.namespace, self.scenario, &mut self.world)
                .await?;
        }
        // Before the reports, so that the operator never knows more than the timeline.
        let present = self.pods.iter().filter(|pod| !pod.has_stopped);
        self.timeline.record(Moment {
            at: time::now(),
            pods: present.map(Pod::view).collect(),
            guests: self.guests.iter().map(Pod::view).collect(),
            status: Status::read(&self.status),
        });
        if has_api_server {
            for pod in self.pods.iter_mut().chain(&mut self.guests) {
                pod.report(&self.namespace).await?;
            }
        }
        self.pods.retain(|pod| !pod.is_gone);
        Ok(())
    }

    fn see(&mut self, object: &DynamicObject) -> Result<()> {
        let uid = object.uid().unwrap_or_default();
        let (pods, scenario) = match &mut self.server {
            Some(server) if object.name_any().starts_with(server::NAME) => {
                (&mut server.pods, &server.scenario)
            }
            _ if object.labels().contains_key(guests::LABEL) => (&mut self.guests, self.scenario),
            _ => (&mut self.pods, self.scenario),
        };
        if self.known_pods.insert(uid.clone()) {
            pods.push(Pod::new(object, scenario)?);
        }
        if let Some(pod) = pods.iter_mut().find(|pod| pod.uid == uid) {
            pod.is_gated = manifests::is_gated(&object.data);
            if object.metadata.deletion_timestamp.is_some() {
                pod.deleted_at.get_or_insert_with(time::now);
            }
        }
        Ok(())
    }

    async fn schedule(&mut self) -> Result<()> {
        let placed = self.pods.iter().filter(|pod| pod.placed_at.is_some());
        let free = self.room.saturating_sub(placed.count());
        let is_waiting = |pod: &&mut Pod| {
            pod.placed_at.is_none() && pod.deleted_at.is_none() && !pod.is_shut_out
        };
        let all = self.pods.iter_mut().chain(&mut self.guests);
        for pod in all.filter(is_waiting).take(free) {
            pod.bind(&self.namespace).await?;
        }
        for pod in &mut self.pods {
            if self.lost_node.as_ref() == Some(&pod.node) {
                pod.lost_at.get_or_insert_with(time::now);
            }
            if let Some((_, outage)) = (self.node_outage.iter()).find(|(node, _)| *node == pod.node)
            {
                pod.follow_outage(outage);
            }
        }
        Ok(())
    }

    /// Removes what would keep the operator and the controllers busy.
    pub async fn remove(&self) -> Result<()> {
        self.site.feed.unsubscribe(&self.namespace.name);
        self.delete_workload().await?;
        if self.server.is_some() {
            Server::remove(&self.namespace).await?;
        }
        let config = format!("distributedconfigs/{APP}");
        self.namespace.delete(&config, &Value::Null).await.map(drop)
    }
}

fn resource_version(mut object: Value) -> Value {
    object["metadata"]["resourceVersion"].take()
}
