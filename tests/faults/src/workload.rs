//! Everything that runs in the namespace of a round: operators, sidecars and clients.

use std::{collections::BTreeMap, env, fs, path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use quorate_coordination::{Boottime, Clock, KubeNamespace, RedLock, Session};
use quorate_crds::ConfigReplica;
use quorate_harness::{files, ports, programs::path_of};
use quorate_testing::history::{Entry, Event, meta};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    Options,
    author::{CONFIGS, Configs, FILE},
    checks, client,
    control_plane::{ControlPlane, Member},
    disk::Disk,
    etcd::Recorder,
    files::FileReader,
    history::{self, History, Mark},
    json_api::{self, retry},
    supervisor::{Launch, Supervised},
};

/// The rate of each client's monotonic clock. Locks allow for 5 %.
pub const CLOCK_RATES: [f64; 3] = [1.0, 0.96, 1.04];

/// How a workload differs from the usual one.
#[derive(Default)]
pub struct Setup {
    /// Whether a client has defects, and sidecars have no pre-publish check.
    pub is_defective: bool,
    /// libfaketime, if clocks will step.
    pub faketime: Option<PathBuf>,
    /// The library that counts allocated memory, in a run whose clocks do not step.
    pub heap_counter: Option<PathBuf>,
}

/// A pod object, and the name of its sidecar.
pub struct Pod {
    pub sidecar: String,
    replica: String,
}

pub struct Workload {
    pub namespace: String,
    pub history: History,
    pub recorder: Recorder,
    pub configs: Configs,
    pub programs: Arc<Mutex<BTreeMap<String, Supervised>>>,
    pub pods: Vec<Pod>,
    /// The disk of every second pod.
    pub disk: Option<Disk>,
    pub setup: Setup,
    pub ttl: Duration,
    patience: Duration,
    supervisor: JoinSet<Result<()>>,
    logs: PathBuf,
    folder: TempDir,
}

impl Workload {
    /// Starts all programs, and waits until each of them works.
    pub async fn start(
        plane: &ControlPlane,
        options: &Options,
        name: &str,
        setup: Setup,
    ) -> Result<Self> {
        let (history, logs) = (History::default(), options.folder.join(name));
        if logs.exists() {
            fs::remove_dir_all(&logs)?;
        }
        fs::create_dir_all(&logs)?;
        let folder = tempfile::tempdir_in(plane.home.cluster.folder())?;
        let mut workload = Self {
            namespace: name.to_owned(),
            recorder: Recorder::start(&plane.etcd, name, &history).await?,
            history,
            configs: Configs {
                api: plane.home.admin.clone(),
                namespace: name.to_owned(),
            },
            programs: Arc::default(),
            pods: Vec::new(),
            disk: Disk::mount(&folder.path().join("disk"))?,
            setup,
            ttl: options.ttl,
            patience: Duration::from_secs(options.patience),
            supervisor: JoinSet::new(),
            logs,
            folder,
        };
        workload.supervise();
        workload.create_objects(plane).await?;
        workload.start_operators(&plane.home).await?;
        let script = format!("#!/bin/sh\n! grep -q true \"$QUORATE_STAGED/{FILE}\"\n");
        files::program(&workload.folder.path().join("check"), &script)?;
        let ports = ports::reserve(2)?;
        for index in 0..options.pods.into() {
            let pod = workload
                .start_pod(&plane.home, index, ports.get(index).copied())
                .await?;
            workload.pods.push(pod);
        }
        workload.start_clients(plane, &ports).await?;
        let started = workload
            .until(|history| checks::pending(history).is_empty())
            .await?;
        let pending = checks::pending(&started);
        ensure!(
            pending.is_empty(),
            "{name} does not work even without faults: {pending:#?}"
        );
        Ok(workload)
    }

    pub fn path(&self, object: &str) -> String {
        json_api::path(&self.namespace, object)
    }

    fn supervise(&mut self) {
        let (programs, history) = (Arc::clone(&self.programs), self.history.clone());
        self.supervisor.spawn(async move {
            loop {
                programs
                    .lock()
                    .values_mut()
                    .try_for_each(|program| program.poll(&history))?;
                sleep(Duration::from_millis(50)).await;
            }
        });
    }

    async fn create_objects(&self, plane: &ControlPlane) -> Result<()> {
        let mut namespaces = Vec::new();
        for (index, member) in plane.members().enumerate() {
            member.create_namespace(&self.namespace).await?;
            member.grant_rights(&self.namespace).await?;
            let namespace = KubeNamespace::new(member.admin.next_client(), &self.namespace);
            namespaces.push((client::cluster_name(index), namespace));
        }
        if namespaces.len() > 1 {
            let lock = RedLock::on_leases(
                namespaces,
                client::REDLOCK,
                Session::new("admin")?,
                self.ttl,
            )?;
            retry(|| async { Ok(lock.create().await?) }).await?;
        }
        for name in CONFIGS {
            self.configs.create(name).await?;
        }
        let admin = &plane.home.admin;
        for (kind, name, spec) in [
            ("DistributedCounter", client::COUNTER, json!({})),
            (
                "DistributedQueue",
                client::QUEUE,
                json!({"maxAttempts": 5, "keepAcknowledged": "2m", "keepDead": "2m"}),
            ),
        ] {
            let object = json!({
                "apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec,
            });
            admin
                .post(&self.path(&(kind.to_lowercase() + "s")), object)
                .await?;
        }
        admin
            .post(
                &self.path("secrets"),
                json!({"metadata": {"name": client::FENCED}}),
            )
            .await?;
        let binding = json!({
            "metadata": {"name": client::FENCED}, "roleRef": {"kind": "Role", "name": client::FENCED},
            "subjects": [{"kind": "ServiceAccount", "name": "default"}],
        });
        let role = json!({"metadata": {"name": client::FENCED}, "rules": [{
            "apiGroups": [""], "resources": ["secrets"], "resourceNames": [client::FENCED],
            "verbs": ["patch"],
        }]});
        admin.post(&self.path("roles"), role).await?;
        admin
            .post(&self.path("rolebindings"), binding)
            .await
            .map(drop)
    }

    /// Sets the offset of a program's wall clock, such as `+1h`.
    pub fn set_clock(&self, program: &str, offset: &str) -> Result<PathBuf> {
        let file = self.folder.path().join(format!("{program}.clock"));
        let next = file.with_extension("next");
        fs::write(&next, offset)?;
        fs::rename(next, &file)?;
        Ok(file)
    }

    fn launch(&self, name: &str, program: PathBuf, kubeconfig: String) -> Result<Launch> {
        let mut environment = vec![
            ("KUBECONFIG", kubeconfig),
            ("QUORATE_LISTEN", "127.0.0.1:0".into()),
            ("POD_NAMESPACE", self.namespace.clone()),
        ];
        if let Some(library) = &self.setup.faketime {
            environment.extend([
                ("LD_PRELOAD", library.display().to_string()),
                (
                    "FAKETIME_TIMESTAMP_FILE",
                    self.set_clock(name, "+0")?.display().to_string(),
                ),
                ("FAKETIME_CACHE_DURATION", "1".into()),
                ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
            ]);
        }
        if let Some(library) = &self.setup.heap_counter {
            environment.push(("LD_PRELOAD", library.display().to_string()));
        }
        let log = self.logs.join(format!("{name}.log"));
        Ok(Launch {
            name: name.to_owned(),
            program,
            arguments: Vec::new(),
            environment,
            log,
        })
    }

    fn add(&self, launch: Launch, files: Option<FileReader>) -> Result<()> {
        let program = Supervised::start(launch, files)?;
        self.programs
            .lock()
            .insert(program.launch.name.clone(), program);
        Ok(())
    }

    async fn start_operators(&self, home: &Member) -> Result<()> {
        // The leader of the last round still holds it.
        home.recovery
            .delete(&json_api::path("quorate-system", "leases/quorate-operator"))
            .await?;
        let token = home
            .token("quorate-system", "quorate-operator", None)
            .await?;
        for name in ["operator-0", "operator-1"] {
            let mut launch = self.launch(
                name,
                path_of("quorate-operator")?,
                home.kubeconfig(name, &token)?,
            )?;
            launch.arguments = vec![
                format!("--namespace={}", self.namespace),
                format!("--pod-name={name}"),
                "--leader-elect".into(),
                "--leader-elect-namespace=quorate-system".into(),
                format!("--leader-elect-lease-duration={}s", self.ttl.as_secs()),
            ];
            // As in the chart.
            launch.environment.push(("MALLOC_ARENA_MAX", "1".into()));
            self.add(launch, None)?;
        }
        // Sidecars that start before their rights exist report only half a minute later.
        for config in CONFIGS {
            let binding = self.path(&format!("rolebindings/{config}.quorate"));
            home.admin.call("GET", &binding, &Value::Null).await?;
        }
        Ok(())
    }

    async fn start_pod(&self, home: &Member, index: usize, api_port: Option<u16>) -> Result<Pod> {
        let (name, config) = (format!("pod-{index}"), CONFIGS[index % CONFIGS.len()]);
        let pod = json!({
            "metadata": {"name": name, "labels": {"app": config}},
            "spec": {"containers": [{"name": "app", "image": "none"}]},
        });
        home.admin.post(&self.path("pods"), pod).await?;
        let ready =
            json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        let status = self.path(&format!("pods/{name}/status"));
        let pod = home
            .admin
            .call("PATCH", &status, &json!({"status": ready}))
            .await?;
        let uid = meta(&pod, "uid");
        let sidecar = format!("sidecar-{index}-{}", uid.get(..8).context("no uid")?);
        let token = home.token(&self.namespace, "default", Some(&name)).await?;
        let mut launch = self.launch(
            &sidecar,
            path_of("quorate-sidecar")?,
            home.kubeconfig(&sidecar, &token)?,
        )?;
        let folder = self.folder.path();
        let directory = folder.join(["disk", ""][index % 2]).join(&sidecar);
        launch.arguments = vec![
            format!("--config={config}"),
            format!("--directory={}", directory.display()),
            format!("--pod-name={name}"),
            format!("--pod-uid={uid}"),
        ];
        launch
            .arguments
            .extend(api_port.map(|port| format!("--api=127.0.0.1:{port}")));
        if !self.setup.is_defective {
            launch
                .arguments
                .push(format!("--check-exec={}/check", folder.display()));
        }
        self.add(launch, Some(FileReader::new(&sidecar, config, &directory)))?;
        Ok(Pod {
            sidecar,
            replica: ConfigReplica::name_for(config, uid),
        })
    }

    /// Deletes a pod by force, and creates another of its name. The sidecar of the returned pod
    /// still runs.
    pub async fn replace_pod(&mut self, home: &Member, index: usize) -> Result<Pod> {
        home.admin
            .delete(&self.path(&format!("pods/pod-{index}")))
            .await?;
        let pod = self.start_pod(home, index, None).await?;
        Ok(std::mem::replace(&mut self.pods[index], pod))
    }

    /// Does what kubelet and the garbage collector do for a deleted pod.
    pub async fn clean_up(&self, home: &Member, pod: &Pod) -> Result<()> {
        self.programs.lock().remove(&pod.sidecar);
        home.admin
            .delete(&self.path(&format!("configreplicas/{}", pod.replica)))
            .await
    }

    async fn start_clients(&self, plane: &ControlPlane, api_ports: &[u16]) -> Result<()> {
        for (index, rate) in CLOCK_RATES.iter().enumerate() {
            let (name, mut kubeconfigs) = (format!("client-{index}"), Vec::new());
            for member in plane.members() {
                let token = member.token(&self.namespace, "default", None).await?;
                kubeconfigs.push(member.kubeconfig(&name, &token)?);
            }
            for task in client::Task::all(kubeconfigs.len()) {
                self.history
                    .record(Mark::Expected.note(format!("{name} {task:?}")));
            }
            let mut launch = self.launch(&name, env::current_exe()?, kubeconfigs.join(":"))?;
            launch.arguments = vec![
                "client".into(),
                name,
                format!("--clock-rate={rate}"),
                format!("--ttl={}s", self.ttl.as_secs()),
            ];
            let sidecars = api_ports
                .iter()
                .map(|port| format!("--sidecar=http://127.0.0.1:{port}"));
            launch.arguments.extend(sidecars);
            if self.setup.is_defective && index == 0 {
                launch.arguments.push("--defective".into());
            }
            self.add(launch, None)?;
        }
        Ok(())
    }

    /// Acts on the programs of these names.
    pub fn each(&self, names: &[String], action: impl Fn(&mut Supervised)) {
        let mut programs = self.programs.lock();
        programs
            .values_mut()
            .filter(|one| names.contains(&one.launch.name))
            .for_each(action);
    }

    /// Returns the history as if the round ended now. With each event, it has all its causes: a
    /// client prints what it does before others can see the effect.
    pub async fn snapshot(&mut self) -> Result<Vec<Entry>> {
        if let Some(ended) = self.supervisor.try_join_next() {
            ended??;
        }
        for files in self
            .programs
            .lock()
            .values_mut()
            .filter_map(|one| one.files.as_mut())
        {
            files.read(&self.history);
        }
        let end = Boottime.now();
        self.programs
            .lock()
            .values_mut()
            .try_for_each(|one| one.poll(&self.history))?;
        self.recorder.catch_up().await?;
        let mut entries = self.history.before(end);
        let pods = self.pods.iter().map(|pod| pod.sidecar.clone()).collect();
        entries.push(history::now(Event::Settled { pods }));
        Ok(entries)
    }

    /// Returns the first snapshot that satisfies a condition, or the last one within the patience.
    pub async fn until(&mut self, mut is_so: impl FnMut(&[Entry]) -> bool) -> Result<Vec<Entry>> {
        let began = Instant::now();
        loop {
            let snapshot = self.snapshot().await?;
            if is_so(&snapshot) || began.elapsed() > self.patience {
                return Ok(snapshot);
            }
            sleep(Duration::from_millis(250).max(began.elapsed() / 20)).await;
        }
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        // The supervisor's task ends only later, when their folder is gone.
        self.programs.lock().clear();
    }
}
