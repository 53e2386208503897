//! The application of a recipe, in a namespace of its own.

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use quorate_harness::{
    Cluster, certificates::Authority, cluster::root, pages::Shell, programs::path_of,
    test_env::condition,
};
use serde_json::{Value, json};

use super::{
    Drill,
    observer::{Seen, ask, is_ready, name, restarts},
    ways::Way,
};
use crate::watchers::image_of;

/// The time limit of a wait, which may span bake times and kubelet's back-off.
const DEADLINE: Duration = Duration::from_secs(240);
/// How long a change is observed where nothing takes it back.
const WINDOW: Duration = Duration::from_secs(40);
/// How long a change of the README's table is observed at least, in every way of delivery.
const HEADLINE_WINDOW: Duration = Duration::from_secs(120);

pub struct Site<'a> {
    pub way: Way,
    pub shell: Shell<'a>,
    /// The name of the recipe, and of its objects.
    pub name: String,
    cluster: &'a Cluster,
    namespace: String,
    folder: PathBuf,
    manifest: String,
    is_quick: bool,
}

fn replaced(text: &str, replacements: &BTreeMap<String, String>) -> String {
    replacements
        .iter()
        .fold(text.to_owned(), |text, (old, new)| {
            assert!(text.contains(old), "the recipe has no {old:?}");
            text.replace(old, new)
        })
}

/// The manifest of a recipe. The worker has no page in the manual.
fn manifest_of(recipe: &str) -> Result<String> {
    if recipe == "worker" {
        return Ok(include_str!("worker.yaml").to_owned());
    }
    let page = fs::read_to_string(root().join(format!("docs/recipes/{recipe}.md")))?;
    let block = page.split("```").nth(1).context("no manifest")?;
    Ok(block.trim_start_matches("yaml").to_owned())
}

/// Whether a pod became ready in an earlier second. Kubelet reports whole seconds, so a pod that
/// gets a change within the same one is not known to have been healthy before it.
fn was_ready_before(pod: &Value) -> bool {
    let ready = condition(pod, "Ready");
    let since = ready["lastTransitionTime"].as_str();
    let since = since.and_then(|text| text.parse::<Timestamp>().ok());
    is_ready(pod) && since.is_some_and(|since| since.as_second() < Timestamp::now().as_second())
}

fn until<T>(what: &str, found: impl Fn() -> Option<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        if let Some(found) = found() {
            return Ok(found);
        }
        ensure!(start.elapsed() < DEADLINE, "waited in vain for {what}");
        thread::sleep(Duration::from_millis(500));
    }
}

impl<'a> Site<'a> {
    pub fn new(cluster: &'a Cluster, number: usize, way: Way) -> Result<Self> {
        let namespace = format!("drill-{number}");
        let folder = cluster.folder().join(&namespace);
        fs::create_dir(&folder)?;
        let authority = Authority::new(&folder, &[])?;
        authority.issue("own", "own", None)?;
        authority.issue("other", "other", None)?;
        authority.issue_expired("expired")?;
        let shell = Shell::new(cluster, &namespace)?;
        shell.install(&path_of("kubectl-quorate")?)?;
        Ok(Self {
            way,
            shell,
            name: String::new(),
            cluster,
            namespace,
            folder,
            manifest: String::new(),
            is_quick: false,
        })
    }

    /// Applies a recipe, and waits for its pods.
    pub fn deploy(&mut self, drill: &Drill, is_quick: bool) -> Result<()> {
        self.manifest = replaced(&manifest_of(&drill.recipe)?, &drill.before);
        (self.name, self.is_quick) = (drill.recipe.clone(), is_quick);
        let [config_map, config, mut deployment] = self.objects(&self.manifest)?;
        let replicas = if is_quick { 2 } else { 3 };
        deployment["spec"]["replicas"] = replicas.into();
        let spec = &mut deployment["spec"]["template"]["spec"];
        spec["terminationGracePeriodSeconds"] = 1.into();
        let container = &mut spec["containers"][0];
        container["image"] = image_of("servers").into();
        // The entry points of the images that this one stands in for.
        match self.name.as_str() {
            "nginx" => container["command"] = json!(["nginx", "-g", "daemon off;"]),
            "prometheus" => container["command"] = json!(["prometheus"]),
            _ => {}
        }
        if container["securityContext"]["runAsNonRoot"] == true {
            let labels = json!({"pod-security.kubernetes.io/enforce": "restricted"});
            let path = format!("/api/v1/namespaces/{}", self.namespace);
            self.cluster
                .merge(&path, &json!({"metadata": {"labels": labels}}))?;
        }
        self.way.adapt(&self.name, &mut deployment);
        let accounts = format!("/api/v1/namespaces/{}/serviceaccounts", self.namespace);
        let account = json!({"metadata": {"name": self.name}});
        self.cluster.create(&accounts, &account.to_string())?;
        self.cluster
            .create(&self.path(&config_map), &config_map.to_string())?;
        if self.way == Way::Quorate {
            self.cluster
                .create(&self.path(&config), &config.to_string())?;
        }
        self.cluster
            .create(&self.path(&deployment), &deployment.to_string())?;
        let is_up = |pod: &&Value| {
            if drill.crashes_before {
                restarts(pod) >= 2
            } else {
                was_ready_before(pod)
            }
        };
        until("the pods", || {
            (self.pods()?.iter().filter(is_up).count() == replicas).then_some(())
        })?;
        if self.way == Way::Annotation {
            let failure = self.watch_deployment()?;
            ensure!(failure.is_none(), "protection has not begun: {failure:?}");
        }
        drill
            .prepare
            .iter()
            .try_for_each(|script| self.run(script, ""))
    }

    /// Returns the ConfigMap, the config and the Deployment of a manifest.
    fn objects(&self, manifest: &str) -> Result<[Value; 3]> {
        let mut manifest = manifest.to_owned();
        for (variable, file) in [
            ("$OWN_CRT", "own.crt"),
            ("$OWN_KEY", "own.key"),
            ("$OTHER_CRT", "other.crt"),
            ("$OTHER_KEY", "other.key"),
            ("$EXPIRED_CRT", "expired.crt"),
            ("$EXPIRED_KEY", "expired.key"),
        ] {
            let text = json!(fs::read_to_string(self.folder.join(file))?);
            manifest = manifest.replace(variable, &text.to_string());
        }
        let documents = manifest.split("---\n");
        documents
            .filter(|document| !document.contains("\nkind: ServiceAccount\n"))
            .map(serde_yaml::from_str)
            .collect::<Result<Vec<_>, _>>()?
            .try_into()
            .ok()
            .context("not three objects")
    }

    /// The path of an object's collection.
    fn path(&self, object: &Value) -> String {
        let [version, kind] = ["apiVersion", "kind"].map(|field| object[field].as_str().unwrap());
        let api = if version == "v1" { "api" } else { "apis" };
        format!(
            "/{api}/{version}/namespaces/{}/{}s",
            self.namespace,
            kind.to_lowercase()
        )
    }

    fn merge(&self, object: &Value) -> Result<Value> {
        self.cluster
            .merge(&format!("{}/{}", self.path(object), self.name), object)
    }

    fn run(&self, script: &str, canary: &str) -> Result<()> {
        let script = format!("NAMESPACE={} CANARY={canary}\n{script}", self.namespace);
        self.shell.run(&script).map(drop)
    }

    /// Makes a change. Returns the reason if it was rolled back, and what it has cost.
    pub fn change(&self, drill: &Drill) -> Result<(Option<String>, Seen)> {
        let [config_map, config, _] = self.objects(&replaced(&self.manifest, &drill.change))?;
        let revision = (self.way == Way::Quorate)
            .then(|| self.shorten_rollout(config, drill))
            .transpose()?;
        self.merge(&config_map)?;
        let ((running, end), data) = (mpsc::channel(), &config_map["data"]);
        thread::scope(|scope| {
            let observer = scope.spawn(move || Seen::observe(self, data, &end));
            let start = Instant::now();
            let rollback = match revision {
                Some(revision) => self.follow(drill, revision, data),
                None if self.way == Way::Annotation => self.follow_deployment(data),
                None => self.look_on(drill).map(|()| None),
            };
            if drill.headline && drill.stopped_by.is_some() && !self.is_quick {
                thread::sleep(HEADLINE_WINDOW.saturating_sub(start.elapsed()));
            }
            drop(running);
            let mut seen = observer.join().unwrap();
            // Refused files may be gone before the observer looks.
            if let Some(revision) = revision.filter(|_| drill.stopped_by.is_some()) {
                for pod in until("the pods", || self.pods())? {
                    let log = self
                        .cluster
                        .log(&self.namespace, name(&pod), "quorate-sidecar")?;
                    if log.contains(&format!("revision={revision} late_ms")) {
                        seen.exposed.insert(name(&pod).to_owned());
                    }
                }
            }
            Ok((rollback?, seen))
        })
    }

    /// Gives a good change one short step, and leaves a bad one to the recipe. Returns the number
    /// of the next revision.
    fn shorten_rollout(&self, mut config: Value, drill: &Drill) -> Result<i64> {
        if drill.stopped_by.is_none() && !drill.headline {
            let rollout = &mut config["spec"]["rollout"];
            let pods = drill
                .step
                .as_ref()
                .map_or_else(|| json!(1), |pods| json!(pods));
            let time = if self.is_quick { "1s" } else { "30s" };
            rollout["steps"] = json!([{"pods": pods, "bakeTime": time}]);
            let mut gates = rollout["gates"].as_array().cloned().unwrap_or_default();
            gates.push(json!({"name": "healthy", "podsReady": {}}));
            rollout["gates"] = gates.into();
        }
        let generation = self.merge(&config)?["metadata"]["generation"].take();
        until("the config to be at rest", || {
            let status = self.config()["status"].take();
            let last = status["revision"]
                .as_i64()
                .max(status["rolledBack"].as_i64())?;
            (status["observedGeneration"] == generation && status["candidate"].is_null())
                .then_some(last + 1)
        })
    }

    fn config(&self) -> Value {
        self.cluster.get("dcfg", &self.namespace, &self.name)
    }

    /// Waits until a revision is published, or the pods have recovered from it.
    fn follow(&self, drill: &Drill, revision: i64, data: &Value) -> Result<Option<String>> {
        if let Some(script) = &drill.during {
            let canary = until("the bake time", || {
                self.config()["status"]["candidate"]["bakingSince"].as_str()?;
                self.pods()?.into_iter().find(|pod| self.has(pod, data))
            })?;
            self.run(script, name(&canary))?;
        }
        let rollback = until("the end of the rollout", || {
            let config = self.config();
            let is_held = config["status"]["denied"].is_string();
            // The second try of a withdrawn change has a higher number.
            let is_ours = |field| config["status"][field].as_i64() >= Some(revision);
            if is_ours("rolledBack") || is_held {
                let message = condition(&config, "Ready")["message"].as_str()?.to_owned();
                return (!message.contains("tried once more")).then_some(Some(message));
            }
            is_ours("revision").then_some(None)
        })?;
        if rollback.is_some() && drill.stopped_by.is_some() {
            self.until_it_recovers(data)?;
        }
        Ok(rollback)
    }

    /// Waits for the verdict on a protected Deployment, and returns the reason of a failure.
    fn watch_deployment(&self) -> Result<Option<String>> {
        let script = format!(
            "kubectl quorate watch deployment/{} >watched 2>&1 || {{ [ $? = 3 ] && cat watched; }}",
            self.name
        );
        Ok(Some(self.shell.run(&script)?).filter(|reason| !reason.is_empty()))
    }

    fn follow_deployment(&self, data: &Value) -> Result<Option<String>> {
        let rollback = self.watch_deployment()?;
        if rollback.is_some() {
            self.until_it_recovers(data)?;
        }
        Ok(rollback)
    }

    fn until_it_recovers(&self, data: &Value) -> Result<()> {
        let is_well =
            |pod: &Value| is_ready(pod) && !self.has(pod, data) && ask(&self.name, pod).is_some();
        until("the recovery", || {
            self.pods()?.iter().all(is_well).then_some(())
        })
    }

    fn look_on(&self, drill: &Drill) -> Result<()> {
        if let Some(text) = &drill.shows {
            return self.until_it_shows(text);
        }
        if self.way == Way::ConfigMap {
            // kubelet updates the volumes of a pod that changes, and otherwise once a minute.
            self.run("kubectl annotate pods --all changed=yes", "")?;
        }
        thread::sleep(WINDOW);
        Ok(())
    }

    pub fn until_it_shows(&self, text: &str) -> Result<()> {
        let shows = |pod: &Value| ask(&self.name, pod).is_some_and(|answer| answer.contains(text));
        until("all pods to serve the change", || {
            self.pods()?.iter().all(shows).then_some(())
        })
    }

    /// The Deployment's pods that are not being deleted; `None` without any.
    pub fn pods(&self) -> Option<Vec<Value>> {
        let mut pods = self.cluster.list("pod", &self.namespace).ok()?;
        pods.retain(|pod| {
            name(pod).starts_with(&self.name) && pod["metadata"]["deletionTimestamp"].is_null()
        });
        (!pods.is_empty()).then_some(pods)
    }

    /// Whether a pod's application is given the data of a ConfigMap.
    pub fn has(&self, pod: &Value, data: &Value) -> bool {
        let (node, uid) = (
            self.cluster.node.as_ref().unwrap(),
            pod["metadata"]["uid"].as_str().unwrap(),
        );
        let folder = match self.way {
            Way::Quorate => node.volume(uid, "empty-dir", "quorate").join(&self.name),
            Way::Annotation | Way::ConfigMap => node.volume(uid, "configmap", "files"),
            // Only the pods that Reloader has caused, which have its variable, read the new files.
            Way::Reloader => return pod["spec"]["containers"][0]["env"].is_array(),
        };
        let mut files = data.as_object().unwrap().iter();
        files.all(|(file, text)| {
            fs::read_to_string(folder.join(file)).is_ok_and(|read| *text == read)
        })
    }

    pub fn diagnosis(&self) -> String {
        let commands = "kubectl get pods,dcfg,crep -o wide; kubectl get events | tail -15
            kubectl logs -l app --all-containers --prefix --ignore-errors --tail 8";
        self.shell
            .run(commands)
            .unwrap_or_else(|error| error.to_string())
    }
}

impl Drop for Site<'_> {
    fn drop(&mut self) {
        let _ = self
            .cluster
            .kubectl(&["delete", "namespace", &self.namespace, "--wait=false"]);
    }
}
