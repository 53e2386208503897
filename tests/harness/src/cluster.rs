//! A real control plane for tests: etcd, kube-apiserver and, on request, kube-controller-manager
//! and a node.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client, Config,
    api::{Patch, PatchParams},
    config::{KubeConfigOptions, Kubeconfig},
    runtime::wait::{await_condition, conditions},
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    certificates::Authority,
    lag::Lag,
    machine::Machine,
    node::{self, Node},
    objects::Objects,
    ports,
    process::{Process, is_detached, print_logs},
    programs::http_get,
    spare_nodes::{self, SpareNode},
    tools,
    wait::{DEADLINE, wait_for},
};

/// The components of a cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of etcd members: one or three.
    pub etcd_members: usize,
    /// The number of API servers.
    pub api_servers: usize,
    /// Further flags of the API servers.
    pub api_server_flags: &'static [&'static str],
    /// Whether to run a controller manager (garbage collection, service accounts).
    pub controller_manager: bool,
    /// Whether etcd syncs its writes to disk, as in production. For benchmarks.
    pub fsync: bool,
    /// Whether to run a node with real pods, together with a scheduler and a controller manager.
    /// Some machines cannot run one: see [`node::available`].
    pub node: bool,
    /// The number of further nodes beside that one.
    pub spare_nodes: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            etcd_members: 1,
            api_servers: 1,
            api_server_flags: &[],
            controller_manager: false,
            fsync: false,
            node: false,
            spare_nodes: 0,
        }
    }
}

/// A running cluster. It ends when dropped, and with this process, even if that is killed.
pub struct Cluster {
    /// The node, if requested.
    pub node: Option<Node>,
    /// The further nodes.
    pub spare_nodes: Vec<SpareNode>,
    /// The members of etcd.
    pub etcd: Vec<Process>,
    /// The API servers.
    pub api_servers: Vec<Process>,
    /// The controller manager, if requested.
    pub controller_manager: Option<Process>,
    /// The scheduler, if there is a node.
    pub scheduler: Option<Process>,
    /// The URLs of etcd's members.
    pub etcd_urls: Vec<String>,
    api_server_flags: &'static [&'static str],
    controller_manager_flags: Vec<String>,
    etcd_arguments: Vec<Vec<String>>,
    /// The machine that the node runs in.
    machine: Option<Arc<Machine>>,
    folder: TempDir,
    binaries: PathBuf,
    objects: Objects,
    /// The proxies that add `QUORATE_LATENCY_MS` to the API servers.
    latencies: Vec<Lag>,
    /// The number of test environments created so far.
    test_envs: AtomicUsize,
    /// The default namespace of the administrator's first kubeconfig.
    namespace: String,
}

/// The components that connect to the API server: file name, user and group.
const COMPONENTS: [(&str, &str, Option<&str>); 4] = [
    ("kcm", "system:kube-controller-manager", None),
    ("scheduler", "system:kube-scheduler", None),
    ("proxy", "system:kube-proxy", None),
    ("kubelet", node::USER, Some("system:nodes")),
];

/// Returns the root of the checkout.
#[must_use]
pub fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

impl Cluster {
    /// Starts a cluster with one etcd member and one API server.
    ///
    /// # Errors
    /// When the binaries cannot be built, or a component does not become ready.
    pub async fn start() -> Result<Self> {
        Self::with(Options::default()).await
    }

    /// Starts a cluster with the CRDs and a controller manager. The garbage collector looks for new
    /// kinds only every 30 s, so the CRDs come first.
    ///
    /// # Errors
    /// As for [`Cluster::start`].
    pub async fn start_with_controllers() -> Result<Self> {
        let mut cluster = Self::start().await?;
        cluster.install_crds().await?;
        cluster.start_controller_manager(&[]).await?;
        Ok(cluster)
    }

    /// Starts a cluster with these components.
    ///
    /// # Errors
    /// As for [`Cluster::start`].
    pub async fn with(options: Options) -> Result<Self> {
        // Clusters start one by one: several at once would all be slow on a small machine.
        static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
        let _turn = TURN.lock().await;
        let binaries = binaries("control-plane")?;
        let clusters = root().join("target/clusters");
        fs::create_dir_all(&clusters)?;
        sweep(&clusters);
        let folder = tempfile::Builder::new()
            .prefix(&format!(
                "{}-",
                if is_detached() {
                    "kept".to_owned()
                } else {
                    std::process::id().to_string()
                }
            ))
            .tempdir_in(&clusters)?;
        let machine = if options.node {
            Some(Arc::new(machine(folder.path()).await?))
        } else {
            None
        };
        let spares = match &machine {
            Some(first) => spare_nodes::machines(first, options.spare_nodes, folder.path()).await?,
            None => Vec::new(),
        };
        issue_certificates(folder.path(), machine.as_deref(), &spares)?;
        let mut cluster = Self {
            node: None,
            spare_nodes: Vec::new(),
            etcd: Vec::new(),
            api_servers: Vec::new(),
            controller_manager: None,
            scheduler: None,
            etcd_urls: Vec::new(),
            api_server_flags: options.api_server_flags,
            controller_manager_flags: Vec::new(),
            etcd_arguments: Vec::new(),
            machine,
            folder,
            binaries,
            objects: Objects::default(),
            latencies: Vec::new(),
            test_envs: AtomicUsize::new(0),
            namespace: "default".to_owned(),
        };
        cluster.start_etcd(&options)?;
        for index in 0..options.api_servers {
            cluster.start_api_server(index, &cluster.etcd_urls.join(","))?;
        }
        for index in 0..options.api_servers {
            cluster.ready(index).await?;
        }
        if options.controller_manager || options.node {
            cluster.start_controller_manager(&[]).await?;
        }
        if let Some(machine) = cluster.machine.clone() {
            cluster.start_nodes(machine, spares).await?;
        }
        Ok(cluster)
    }

    async fn start_nodes(&mut self, first: Arc<Machine>, spares: Vec<Arc<Machine>>) -> Result<()> {
        let (client, programs) = (self.client().await?, binaries("node")?);
        self.scheduler = Some(self.start_scheduler(&programs)?);
        self.node = Some(Node::start(first, self.folder(), &programs, client.clone()).await?);
        for spare in spares.into_iter().enumerate() {
            let started = SpareNode::start(spare, self.folder(), &programs, client.clone()).await?;
            self.spare_nodes.push(started);
        }
        Ok(())
    }

    /// Returns all nodes, the first one first.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        let spares = self.spare_nodes.iter().map(|spare| &spare.node);
        self.node.iter().chain(spares)
    }

    /// Returns the folder with logs, keys and data.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the number of the next test environment. Each cluster counts from 0, so that a test
    /// can predict the namespaces of its cluster.
    pub(crate) fn next_test_env(&self) -> usize {
        self.test_envs.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the default namespace of [`Cluster::client`] and [`Cluster::kubectl`].
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Prepares the cluster for the next of several tests that take turns: restarts the first API
    /// server if it was killed, and makes a new namespace the default one.
    ///
    /// # Errors
    /// When the API server does not become ready, or rejects the namespace.
    pub async fn begin_turn(&mut self) -> Result<()> {
        if self.api_servers[0].ended().is_some() {
            self.restart_api_server(0).await?;
        }
        let namespace = format!("test-{}", self.next_test_env());
        let object = json!({"metadata": {"name": namespace}});
        self.create("/api/v1/namespaces", &object.to_string())?;
        let [old, new] = [&self.namespace, &namespace].map(|name| format!("namespace: {name}}}"));
        let text = fs::read_to_string(self.kubeconfig(0))?;
        fs::write(self.kubeconfig(0), text.replace(&old, &new))?;
        self.namespace = namespace;
        Ok(())
    }

    /// Returns the path of the administrator's kubeconfig for an API server.
    #[must_use]
    pub fn kubeconfig(&self, api_server: usize) -> PathBuf {
        self.folder().join(format!("kubeconfig{api_server}"))
    }

    /// Writes a kubeconfig with exactly the permissions of a service account (`NAMESPACE:NAME`).
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn kubeconfig_of(&self, account: &str) -> Result<PathBuf> {
        let text = fs::read_to_string(self.kubeconfig(0))?;
        let user = format!("user: {{as: 'system:serviceaccount:{account}', ");
        let path = self
            .folder()
            .join(format!("kubeconfig-{}", account.replace(':', "-")));
        fs::write(&path, text.replace("user: {", &user))?;
        Ok(path)
    }

    /// Returns a client of the first API server, with the administrator's permissions.
    ///
    /// # Errors
    /// When the kubeconfig cannot be used.
    pub async fn client(&self) -> Result<Client> {
        client(&self.kubeconfig(0)).await
    }

    /// Runs kubectl as the administrator and returns its output.
    ///
    /// # Errors
    /// When kubectl fails, with its error output.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        kubectl(
            &self.binaries.join("kubectl"),
            &self.kubeconfig(0),
            arguments,
        )
    }

    /// Returns an object, or null if it does not exist. `resource` is the name that kubectl
    /// accepts. Retries while the API server is busy or restarting.
    #[must_use]
    pub fn get(&self, resource: &str, namespace: &str, name: &str) -> Value {
        let began = Instant::now();
        loop {
            match self
                .objects
                .get(&self.kubeconfig(0), (resource, namespace, name))
            {
                Ok(found) => return found.unwrap_or_default(),
                Err(error) => assert!(
                    began.elapsed() < DEADLINE,
                    "get {resource} {namespace}/{name}: {error:#}"
                ),
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Returns all objects of a resource in a namespace.
    ///
    /// # Errors
    /// When the API server returns an error.
    pub fn list(&self, resource: &str, namespace: &str) -> Result<Vec<Value>> {
        self.objects.list(&self.kubeconfig(0), resource, namespace)
    }

    /// Returns what the API server has at a path, such as a container's log.
    ///
    /// # Errors
    /// With the message of the API server.
    pub fn read(&self, path: &str) -> Result<String> {
        let request = http::Request::get(path).body(Vec::new())?;
        self.objects.request(&self.kubeconfig(0), request)
    }

    /// Returns the log of a container.
    ///
    /// # Errors
    /// With the message of the API server.
    pub fn log(&self, namespace: &str, pod: &str, container: &str) -> Result<String> {
        self.read(&format!(
            "/api/v1/namespaces/{namespace}/pods/{pod}/log?container={container}"
        ))
    }

    /// Creates an object from JSON or YAML in the collection at `path`, and returns it.
    ///
    /// # Errors
    /// With the message of the API server.
    pub fn create(&self, path: &str, manifest: &str) -> Result<Value> {
        self.write(http::Request::post(path), "application/yaml", manifest)
    }

    /// Changes the object at `path` by a JSON merge patch, and returns it.
    ///
    /// # Errors
    /// With the message of the API server.
    pub fn merge(&self, path: &str, patch: &Value) -> Result<Value> {
        let request = http::Request::patch(path);
        self.write(request, "application/merge-patch+json", &patch.to_string())
    }

    fn write(&self, request: http::request::Builder, format: &str, body: &str) -> Result<Value> {
        let request = request.header("content-type", format).body(body.into())?;
        let written = self.objects.request(&self.kubeconfig(0), request)?;
        Ok(serde_json::from_str(&written)?)
    }

    /// Waits until an object satisfies a condition, and returns it.
    ///
    /// # Errors
    /// When the condition is not met in time, with the object's last state.
    pub async fn until(
        &self,
        (resource, namespace, name): (&str, &str, &str),
        what: &str,
        is_so: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        self.objects
            .until(
                (&self.kubeconfig(0), resource, namespace, name),
                what,
                is_so,
            )
            .await
    }

    /// Returns the path of kubectl.
    #[must_use]
    pub fn kubectl_path(&self) -> PathBuf {
        self.binaries.join("kubectl")
    }

    /// Kills the leader of etcd and returns its index.
    ///
    /// # Errors
    /// When no member reports that it is the leader.
    pub async fn kill_etcd_leader(&mut self) -> Result<usize> {
        let leader = self.etcd_leader().await?;
        self.etcd[leader].kill();
        Ok(leader)
    }

    /// Restarts a killed member of etcd.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn restart_etcd(&mut self, member: usize) -> Result<()> {
        self.etcd[member] = self.launch(
            "etcd",
            &format!("etcd{member}"),
            &self.etcd_arguments[member],
        )?;
        Ok(())
    }

    /// Disconnects a member of etcd (SIGSTOP), or reconnects it. Its connections stay open, but
    /// transmit nothing.
    pub fn cut_off_etcd(&self, member: usize, cut: bool) {
        self.etcd[member].signal(if cut { Signal::STOP } else { Signal::CONT });
    }

    /// Returns `host:port` of etcd's first member.
    #[must_use]
    pub fn etcd_address(&self) -> &str {
        self.etcd_urls[0].trim_start_matches("http://")
    }

    /// Returns the index of etcd's leader.
    ///
    /// # Errors
    /// When no member reports that it is the leader.
    pub async fn etcd_leader(&self) -> Result<usize> {
        wait_for("etcd to have a leader", || async {
            for (index, url) in self.etcd_urls.iter().enumerate() {
                let metrics = http_get(url.trim_start_matches("http://"), "/metrics").await;
                if metrics.is_ok_and(|(_, text)| {
                    text.lines().any(|line| line == "etcd_server_is_leader 1")
                }) {
                    return Ok(index);
                }
            }
            Err("no member reports that it is the leader".to_owned())
        })
        .await
    }

    /// Adds an API server whose watch cache of a resource, such as `secrets`, can be held back.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn add_lagging_api_server(&mut self, resource: &str) -> Result<Lag> {
        let lag = Lag::start(&self.etcd_urls[0], resource)?;
        let index = self.api_servers.len();
        self.start_api_server(index, &format!("http://127.0.0.1:{}", lag.port))?;
        self.ready(index).await?;
        Ok(lag)
    }

    /// Kills an API server. [`Cluster::restart_api_server`] restarts it on the same port.
    pub fn kill_api_server(&mut self, index: usize) {
        self.api_servers[index].kill();
    }

    /// Restarts a killed API server.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn restart_api_server(&mut self, index: usize) -> Result<()> {
        let args = fs::read_to_string(self.folder().join(format!("apiserver{index}.args")))?;
        let arguments: Vec<String> = args.lines().map(str::to_owned).collect();
        self.api_servers[index] =
            self.launch("kube-apiserver", &format!("apiserver{index}"), &arguments)?;
        self.ready(index).await
    }

    fn launch(&self, program: &str, name: &str, arguments: &[String]) -> Result<Process> {
        let log = self.folder().join(format!("{name}.log"));
        // `make test-versions` names the API server of another version.
        let other = std::env::var_os("QUORATE_API_SERVER").filter(|_| program == "kube-apiserver");
        let path = other.map_or_else(|| self.binaries.join(program), PathBuf::from);
        Process::start(&path, arguments, &[], &log)
    }

    fn start_etcd(&mut self, options: &Options) -> Result<()> {
        ensure!(
            matches!(options.etcd_members, 1 | 3),
            "etcd has one or three members"
        );
        let reserved = ports::reserve(2 * options.etcd_members)?;
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let members: Vec<(u16, u16)> = reserved.chunks(2).map(|pair| (pair[0], pair[1])).collect();
        let initial: Vec<String> = members
            .iter()
            .enumerate()
            .map(|(n, m)| format!("m{n}={}", url(m.1)))
            .collect();
        for (index, (client, peer)) in members.iter().enumerate() {
            let mut arguments = vec![
                format!("--name=m{index}"),
                format!(
                    "--data-dir={}",
                    self.folder().join(format!("etcd{index}")).display()
                ),
                format!("--listen-client-urls={}", url(*client)),
                format!("--advertise-client-urls={}", url(*client)),
                format!("--listen-peer-urls={}", url(*peer)),
                format!("--initial-advertise-peer-urls={}", url(*peer)),
                format!("--initial-cluster={}", initial.join(",")),
            ];
            if !options.fsync {
                arguments.push("--unsafe-no-fsync".into());
            }
            let member = self.launch("etcd", &format!("etcd{index}"), &arguments)?;
            self.etcd.push(member);
            self.etcd_arguments.push(arguments);
        }
        self.etcd_urls = members.iter().map(|member| url(member.0)).collect();
        Ok(())
    }

    fn start_api_server(&mut self, index: usize, etcd: &str) -> Result<()> {
        let port = ports::reserve(1)?[0];
        let file = |name: &str| self.folder().join(name).display().to_string();
        let address = self.address();
        let mut arguments = vec![
            format!("--etcd-servers={etcd}"),
            format!("--secure-port={port}"),
            format!("--bind-address={address}"),
            format!("--advertise-address={address}"),
            format!("--tls-cert-file={}", file("apiserver.crt")),
            format!("--tls-private-key-file={}", file("apiserver.key")),
            format!("--client-ca-file={}", file("ca.crt")),
            format!("--service-account-key-file={}", file("sa.pub")),
            format!("--service-account-signing-key-file={}", file("sa.key")),
            "--service-account-issuer=https://kubernetes.default.svc".into(),
            "--service-cluster-ip-range=10.0.0.0/24".into(),
            "--authorization-mode=Node,RBAC".into(),
        ];
        if self.machine.is_some() {
            arguments.extend([
                "--enable-admission-plugins=NodeRestriction".into(),
                // Webhooks: pods can be reached from here, but not the addresses of Services.
                "--enable-aggregator-routing=true".into(),
                "--kubelet-preferred-address-types=InternalIP".into(),
                format!("--kubelet-certificate-authority={}", file("ca.crt")),
                format!("--kubelet-client-certificate={}", file("admin.crt")),
                format!("--kubelet-client-key={}", file("admin.key")),
            ]);
        } else {
            // Endpoints may not have loopback addresses, and there are no pods to use them.
            arguments.push("--endpoint-reconciler-type=none".into());
        }
        arguments.extend(self.api_server_flags.iter().map(ToString::to_string));
        fs::write(
            self.folder().join(format!("apiserver{index}.args")),
            arguments.join("\n"),
        )?;
        let server = self.launch("kube-apiserver", &format!("apiserver{index}"), &arguments)?;
        self.api_servers.push(server);
        let clients_port = self.behind_latency(port)?;
        fs::write(
            self.kubeconfig(index),
            self.kubeconfig_text(clients_port, "admin"),
        )?;
        if index == 0 {
            for (user, ..) in COMPONENTS {
                fs::write(
                    self.folder().join(format!("{user}.kubeconfig")),
                    self.kubeconfig_text(port, user),
                )?;
            }
        }
        Ok(())
    }

    /// Returns the port at which tests and programs reach an API server. With `QUORATE_LATENCY_MS`,
    /// each of their round trips takes that much longer.
    fn behind_latency(&mut self, port: u16) -> Result<u16> {
        let Ok(millis) = std::env::var("QUORATE_LATENCY_MS") else {
            return Ok(port);
        };
        let millis = (millis.parse()).context("QUORATE_LATENCY_MS must be a whole number")?;
        let lag = Lag::with_latency(&self.address(), port, Duration::from_millis(millis))?;
        let port = lag.port;
        self.latencies.push(lag);
        Ok(port)
    }

    /// Returns the address of the API servers. Pods, if there are any, can reach it.
    fn address(&self) -> String {
        self.machine
            .as_ref()
            .map_or_else(|| "127.0.0.1".to_owned(), |machine| machine.host_address())
    }

    fn kubeconfig_text(&self, port: u16, user: &str) -> String {
        let (folder, address) = (self.folder().display(), self.address());
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: c\n\
             clusters: [{{name: c, cluster: {{server: 'https://{address}:{port}', certificate-authority: '{folder}/ca.crt'}}}}]\n\
             users: [{{name: u, user: {{client-certificate: '{folder}/{user}.crt', client-key: '{folder}/{user}.key'}}}}]\n\
             contexts: [{{name: c, context: {{cluster: c, user: u, namespace: default}}}}]\n"
        )
    }

    async fn ready(&mut self, index: usize) -> Result<()> {
        let client = client(&self.kubeconfig(index)).await?;
        let server = &mut self.api_servers[index];
        let ready = wait_for("kube-apiserver to be ready", || {
            let request = http::Request::get("/readyz").body(Vec::new());
            let (client, ended) = (client.clone(), server.ended());
            async move {
                if let Some(status) = ended {
                    return Ok(Err(status));
                }
                let request = request.map_err(|e| e.to_string())?;
                client
                    .request_text(request)
                    .await
                    .map(|_| Ok(()))
                    .map_err(|e| e.to_string())
            }
        });
        match ready.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(status)) => {
                bail!(
                    "kube-apiserver ended with {status}:\n{}",
                    tail(&self.api_servers[index].output())
                )
            }
            Err(error) => Err(error.context(tail(&self.api_servers[index].output()))),
        }
    }

    /// Starts a controller manager with further flags.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn start_controller_manager(&mut self, flags: &[&str]) -> Result<()> {
        let name = "kube-controller-manager";
        let given = self.binaries.join(name);
        let program = if given.exists() {
            given
        } else {
            binaries("node")?.join(name)
        };
        let file = |name: &str| self.folder().join(name).display().to_string();
        let mut arguments = self.controller_arguments("kcm")?;
        arguments.extend([
            format!("--service-account-private-key-file={}", file("sa.key")),
            format!("--root-ca-file={}", file("ca.crt")),
            "--use-service-account-credentials=true".into(),
        ]);
        self.controller_manager_flags = flags.iter().map(ToString::to_string).collect();
        arguments.extend(self.controller_manager_flags.clone());
        let log = self.folder().join("kcm.log");
        let manager = Process::start(&program, &arguments, &[], &log)?;
        let account = wait_for("the default service account", || async {
            self.read("/api/v1/namespaces/default/serviceaccounts/default")
                .map_err(|e| e.to_string())
        });
        account.await.with_context(|| tail(&manager.output()))?;
        self.controller_manager = Some(manager);
        Ok(())
    }

    /// Starts the controller manager and the scheduler again, if the cluster has them.
    ///
    /// # Errors
    /// When one does not become ready.
    pub async fn restart_controllers(&mut self) -> Result<()> {
        if self.controller_manager.take().is_some() {
            let flags = self.controller_manager_flags.clone();
            let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
            self.start_controller_manager(&flags).await?;
        }
        if self.scheduler.take().is_some() {
            self.scheduler = Some(self.start_scheduler(&binaries("node")?)?);
        }
        Ok(())
    }

    fn start_scheduler(&self, programs: &Path) -> Result<Process> {
        let (arguments, log) = (
            self.controller_arguments("scheduler")?,
            self.folder().join("scheduler.log"),
        );
        Process::start(&programs.join("kube-scheduler"), &arguments, &[], &log)
    }

    /// Returns the arguments of a component that uses only the API.
    fn controller_arguments(&self, user: &str) -> Result<Vec<String>> {
        let kubeconfig = self
            .folder()
            .join(format!("{user}.kubeconfig"))
            .display()
            .to_string();
        Ok(vec![
            format!("--kubeconfig={kubeconfig}"),
            format!("--authentication-kubeconfig={kubeconfig}"),
            format!("--authorization-kubeconfig={kubeconfig}"),
            "--authentication-skip-lookup=true".into(),
            format!("--secure-port={}", ports::reserve(1)?[0]),
            "--bind-address=127.0.0.1".into(),
            "--leader-elect=false".into(),
        ])
    }

    /// Stops an API server (SIGSTOP) or continues it. A stopped one accepts connections but does
    /// not respond.
    pub fn pause_api_server(&self, index: usize, paused: bool) {
        self.api_servers[index].signal(if paused { Signal::STOP } else { Signal::CONT });
    }

    /// Prints the end of each log of Quorate's programs and containers, when a test fails.
    pub fn print_logs(&self) {
        print_logs(self.folder());
        let pods = self.nodes().flat_map(Node::log_folders);
        pods.for_each(|pod| print_logs(&pod));
    }

    /// Installs the CRDs.
    ///
    /// # Errors
    /// When the API server rejects them.
    pub async fn install_crds(&self) -> Result<()> {
        install_crds(&self.client().await?).await
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // A test environment prints the logs itself.
        if std::thread::panicking() && self.test_envs.load(Ordering::Relaxed) == 0 {
            self.print_logs();
        }
    }
}

/// Installs the CRDs and waits until they are served.
///
/// # Errors
/// When the API server rejects them.
pub async fn install_crds(client: &Client) -> Result<()> {
    let crds: Api<CustomResourceDefinition> = Api::all(client.clone());
    for (_, text) in quorate_crds::crd_documents()? {
        let crd: CustomResourceDefinition = serde_yaml::from_str(&text)?;
        let name = crd.metadata.name.clone().unwrap_or_default();
        crds.patch(
            &name,
            &PatchParams::apply("quorate-tests").force(),
            &Patch::Apply(&crd),
        )
        .await?;
        await_condition(crds.clone(), &name, conditions::is_crd_established()).await?;
    }
    Ok(())
}

/// Runs kubectl.
///
/// # Errors
/// When kubectl fails, with its error output.
pub fn kubectl(path: &Path, kubeconfig: &Path, arguments: &[&str]) -> Result<String> {
    let output = Command::new(path)
        .arg("--kubeconfig")
        .arg(kubeconfig)
        .args(arguments)
        .output()?;
    ensure!(
        output.status.success(),
        "kubectl {}: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns a client for a kubeconfig, as the programs under test have.
///
/// # Errors
/// When the kubeconfig cannot be used.
pub async fn client(kubeconfig: &Path) -> Result<Client> {
    Ok(quorate_client::client(config(kubeconfig).await?)?)
}

/// Returns the configuration of a client without hidden retries.
pub async fn config(kubeconfig: &Path) -> Result<Config> {
    let kubeconfig = Kubeconfig::read_from(kubeconfig)?;
    let mut config =
        Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
    config.default_retry = false;
    Ok(config)
}

/// Returns the folder with the binaries of a part (`control-plane` or `node`). Builds them if
/// necessary.
///
/// # Errors
/// When they cannot be built.
pub fn binaries(part: &str) -> Result<PathBuf> {
    tools::built("tests/cluster/build.sh", &[part])
}

async fn machine(cluster: &Path) -> Result<Machine> {
    let name = cluster.file_name().unwrap_or_default().to_string_lossy();
    Machine::start(&name, &cluster.join("machine.log"))
        .await
        .context("the node's environment did not start")
}

fn issue_certificates(
    folder: &Path,
    machine: Option<&Machine>,
    spares: &[Arc<Machine>],
) -> Result<()> {
    let mut addresses = machine.map_or_else(Vec::new, |machine| {
        vec![machine.host_address(), machine.address()]
    });
    addresses.extend(spares.iter().map(|spare| spare.address()));
    let authority = Authority::new(folder, &addresses)?;
    spare_nodes::issue_certificates(&authority, spares.len())?;
    authority.issue("apiserver", "kube-apiserver", None)?;
    authority.issue("admin", "admin", Some("system:masters"))?;
    for (file, user, group) in COMPONENTS {
        authority.issue(file, user, group)?;
    }
    Ok(())
}

/// Removes the folders of killed processes.
fn sweep(clusters: &Path) {
    for entry in fs::read_dir(clusters).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let pid = name.split('-').next().unwrap_or_default();
        if pid != "kept" && !Path::new("/proc").join(pid).exists() {
            // Another process may be removing the same folder.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

pub(crate) fn tail(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(15)..].join("\n")
}
