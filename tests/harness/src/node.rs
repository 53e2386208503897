//! A real node with containerd, kubelet and kube-proxy, in an isolated environment on this machine.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Node as NodeObject;
use kube::{
    Api, Client,
    runtime::{conditions::Condition, wait::await_condition},
};
use serde_json::json;

use crate::{
    cluster::{root, tail},
    images::Image,
    machine::{self, Inside, Machine},
    programs::http_get,
    tools,
    wait::{DEADLINE, wait_for},
};

/// The node's name.
pub const NAME: &str = "node-a";
/// The node's user in the API.
pub const USER: &str = "system:node:node-a";
/// An image with a shell, for test applications.
pub const BUSYBOX: &str = "localhost/busybox:1";
const PAUSE: &str = "localhost/pause:1";
const SOCKET: &str = "/run/containerd/containerd.sock";
/// The folder that contains the pods' volumes.
const KUBELET: &str = "/var/lib/kubelet";
const REGISTRY_PORT: u16 = 5000;
const PROXY_HEALTH: u16 = 10256;

/// How a node registers.
pub(crate) struct Identity {
    pub name: String,
    /// The key of a taint that keeps pods away.
    pub taint: Option<&'static str>,
}

/// The node's programs. They end when dropped, and with this process, even if that is killed.
pub struct Node {
    identity: Identity,
    machine: Arc<Machine>,
    /// The cluster's folder, with logs, keys and configurations.
    folder: PathBuf,
    binaries: PathBuf,
    containerd: Option<Inside>,
    kubelet: Option<Inside>,
    proxy: Option<Inside>,
}

/// Whether this machine can run a node. If not, records the current test as skipped: see [`skip`].
#[must_use]
pub fn available() -> bool {
    let go = Command::new("go").arg("version").output();
    let is_prebuilt = std::env::var_os("KUBEBUILDER_ASSETS")
        .is_some_and(|folder| Path::new(&folder).join("kubelet").exists());
    let programs = is_prebuilt
        || root().join("target/kube-node").exists()
        || go.is_ok_and(|go| go.status.success());
    let built = || {
        if programs {
            Ok(())
        } else {
            Err("a node is built with Go, which is not on the PATH".to_owned())
        }
    };
    let checked = machine::check().and_then(|_| built());
    if let Err(why) = &checked {
        skip(why);
    }
    checked.is_ok()
}

/// Records in `target/skipped` that the current test cannot run here, and why. `make test` counts
/// these lines.
pub fn skip(why: &str) {
    use std::io::Write;
    let thread = std::thread::current();
    let line = format!("{}: {why}", thread.name().unwrap_or_default());
    // Not eprintln: its output is hidden for tests that pass.
    let _ = writeln!(std::io::stderr(), "SKIPPED {line}");
    let notes = File::options()
        .create(true)
        .append(true)
        .open(root().join("target/skipped"));
    let _ = notes.and_then(|mut notes| writeln!(notes, "{line}"));
}

impl Node {
    /// Starts a node. The folder must contain `kubelet.kubeconfig` and `proxy.kubeconfig`.
    ///
    /// # Errors
    /// When a program does not become ready.
    pub async fn start(
        machine: Arc<Machine>,
        folder: &Path,
        binaries: &Path,
        client: Client,
    ) -> Result<Self> {
        let identity = Identity {
            name: NAME.to_owned(),
            taint: None,
        };
        Self::start_as(identity, machine, folder, binaries, client).await
    }

    pub(crate) async fn start_as(
        identity: Identity,
        machine: Arc<Machine>,
        folder: &Path,
        binaries: &Path,
        client: Client,
    ) -> Result<Self> {
        let (folder, binaries) = (folder.to_owned(), binaries.to_owned());
        let mut node = Self {
            identity,
            machine,
            folder,
            binaries,
            containerd: None,
            kubelet: None,
            proxy: None,
        };
        node.write_configurations()?;
        node.start_programs(client).await?;
        Ok(node)
    }

    pub(crate) async fn start_programs(&mut self, client: Client) -> Result<()> {
        self.start_containerd().await?;
        for archive in self.test_images()? {
            self.import(&archive)?;
        }
        self.start_kubelet()?;
        let arguments = [format!("--config={}", self.file("proxy.yaml"))];
        self.proxy = Some(self.launch("kube-proxy", &arguments)?);
        self.ready(client).await
    }

    /// Returns the node's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.identity.name
    }

    /// Returns the environment that the node runs in.
    #[must_use]
    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Imports an image.
    ///
    /// # Errors
    /// When containerd rejects the image.
    pub fn import(&self, archive: &Path) -> Result<()> {
        let file = File::open(archive).with_context(|| archive.display().to_string())?;
        self.ctr(&["images", "import", "-"], file.into()).map(drop)
    }

    /// Returns the address of the node's registry. The node also reaches it as `localhost:5000`.
    #[must_use]
    pub fn registry(&self) -> String {
        format!("{}:{REGISTRY_PORT}", self.machine.address())
    }

    /// Starts an empty registry without TLS in the node's network. It ends when dropped.
    ///
    /// # Errors
    /// When it does not start.
    pub async fn start_registry(&self) -> Result<Inside> {
        let config = json!({
            "version": "0.1", "http": {"addr": format!(":{REGISTRY_PORT}")},
            "storage": {"filesystem": {"rootdirectory": self.file("registry")}},
        });
        fs::write(self.file("registry.yaml"), config.to_string())?;
        let registry = self.machine.launch(
            &tools::debian("docker-registry")?,
            &["serve".into(), self.file("registry.yaml")],
            &self.folder.join("registry.log"),
        )?;
        let answers = wait_for("the registry to answer", || async {
            let answer = http_get(&self.registry(), "/v2/").await;
            answer.map_err(|error| error.to_string())
        });
        answers.await.with_context(|| output_of(Some(&registry)))?;
        Ok(registry)
    }

    /// Adds another name to an imported image.
    ///
    /// # Errors
    /// When the image is not imported.
    pub fn tag(&self, image: &str, name: &str) -> Result<()> {
        self.ctr(&["images", "tag", image, name], Stdio::null())
            .map(drop)
    }

    /// Returns the path of a pod's volume on this machine. `kind` is kubelet's name, such as
    /// `empty-dir` or `secret`.
    #[must_use]
    pub fn volume(&self, pod_uid: &str, kind: &str, name: &str) -> PathBuf {
        self.machine.path(&format!(
            "{KUBELET}/pods/{pod_uid}/volumes/kubernetes.io~{kind}/{name}"
        ))
    }

    /// Returns the folder of each pod's logs, with a folder for each container.
    #[must_use]
    pub fn log_folders(&self) -> Vec<PathBuf> {
        let pods = fs::read_dir(self.machine.path("/var/log/pods"));
        let pods = pods.into_iter().flatten().flatten();
        pods.map(|pod| pod.path()).collect()
    }

    /// Returns `/proc/PID/status` of a container's first process. `id` is the container id from the
    /// pod's status.
    ///
    /// # Errors
    /// When the container is not running.
    pub fn process(&self, id: &str) -> Result<String> {
        let id = id.trim_start_matches("containerd://");
        let tasks = self.ctr(&["tasks", "list"], Stdio::null())?;
        let mut fields = tasks
            .lines()
            .map(str::split_whitespace)
            .find(|line| line.clone().next() == Some(id));
        let pid = fields
            .as_mut()
            .and_then(|fields| fields.nth(1))
            .with_context(|| format!("{id} does not run"))?;
        Ok(fs::read_to_string(
            self.machine.path(&format!("/proc/{pid}/status")),
        )?)
    }

    /// Kills a container. `id` is the container id from the pod's status (`containerd://…`).
    ///
    /// # Errors
    /// When the container does not exist.
    pub fn kill_container(&self, id: &str) -> Result<()> {
        let id = id.trim_start_matches("containerd://");
        self.ctr(&["tasks", "kill", "--signal", "SIGKILL", id], Stdio::null())
            .map(drop)
    }

    /// Kills a pod's sandbox, which holds its network. kubelet must then restart all containers of
    /// the pod.
    ///
    /// # Errors
    /// When the sandbox does not exist.
    pub fn kill_sandbox(&self, pod_uid: &str) -> Result<()> {
        let of_pod = format!(
            r#"labels."io.kubernetes.pod.uid"=={pod_uid},labels."io.cri-containerd.kind"==sandbox"#
        );
        let found = self.ctr(&["containers", "list", "--quiet", &of_pod], Stdio::null())?;
        let id = found
            .lines()
            .next()
            .with_context(|| format!("no sandbox of pod {pod_uid}"))?;
        self.kill_container(id)
    }

    /// Kills and restarts containerd. Containers keep running.
    ///
    /// # Errors
    /// When containerd does not start.
    pub async fn restart_containerd(&mut self) -> Result<()> {
        self.containerd = None;
        self.start_containerd().await
    }

    /// Kills kubelet. [`Node::start_kubelet`] restarts it.
    pub fn kill_kubelet(&mut self) {
        self.kubelet = None;
    }

    /// Starts kubelet.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn start_kubelet(&mut self) -> Result<()> {
        let mut arguments = vec![
            format!("--config={}", self.file("kubelet.yaml")),
            format!("--kubeconfig={}", self.file("kubelet.kubeconfig")),
            format!("--root-dir={KUBELET}"),
            format!("--hostname-override={}", self.name()),
            format!("--node-ip={}", self.machine.address()),
        ];
        if let Some(taint) = self.identity.taint {
            arguments.push(format!("--register-with-taints={taint}=true:NoSchedule"));
        }
        self.kubelet = Some(self.launch("kubelet", &arguments)?);
        Ok(())
    }

    async fn start_containerd(&mut self) -> Result<()> {
        let arguments = ["--config".to_owned(), self.file("containerd.toml")];
        let log = self.folder.join("containerd.log");
        self.containerd = Some(
            self.machine
                .launch(Path::new("containerd"), &arguments, &log)?,
        );
        let answers = wait_for("containerd to answer", || async {
            self.ctr(&["version"], Stdio::null())
                .map(drop)
                .map_err(|error| error.to_string())
        });
        answers
            .await
            .with_context(|| output_of(self.containerd.as_ref()))
    }

    async fn ready(&self, client: Client) -> Result<()> {
        let nodes: Api<NodeObject> = Api::all(client);
        let name = self.name();
        let ready = tokio::time::timeout(DEADLINE, await_condition(nodes, name, is_ready())).await;
        ready.with_context(|| {
            format!(
                "node {name} is not ready: {}",
                output_of(self.kubelet.as_ref())
            )
        })??;
        let address = format!("{}:{PROXY_HEALTH}", self.machine.address());
        let ready = wait_for("kube-proxy to be ready", || async {
            match http_get(&address, "/healthz").await {
                Ok((200, _)) => Ok(()),
                Ok((_, body)) => Err(body),
                Err(error) => Err(error.to_string()),
            }
        });
        ready.await.with_context(|| output_of(self.proxy.as_ref()))
    }

    fn launch(&self, program: &str, arguments: &[String]) -> Result<Inside> {
        self.machine.launch(
            &self.binaries.join(program),
            arguments,
            &self.folder.join(format!("{program}.log")),
        )
    }

    fn ctr(&self, args: &[&str], input: Stdio) -> Result<String> {
        self.machine.run(
            &[&["ctr", "--address", SOCKET, "--namespace", "k8s.io"], args].concat(),
            input,
        )
    }

    fn file(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    fn test_images(&self) -> Result<[PathBuf; 2]> {
        let mut pause = Image::default();
        pause.file(&found("catatonit")?, "/catatonit")?;
        pause.set("Entrypoint", json!(["/catatonit", "-P"]));
        let pause = pause.write(PAUSE, &self.folder.join("pause.tar"))?;

        let mut busybox = Image::default();
        let program = found("busybox")?;
        busybox.file(&program, "/bin/busybox")?;
        let applets = Command::new(&program).arg("--list").output()?;
        for applet in String::from_utf8_lossy(&applets.stdout)
            .lines()
            .filter(|applet| *applet != "busybox")
        {
            busybox.link(&format!("/bin/{applet}"), "busybox")?;
        }
        busybox.set("Env", json!(["PATH=/bin"]));
        busybox.set("Entrypoint", json!(["/bin/sh"]));
        let busybox = busybox.write(BUSYBOX, &self.folder.join("busybox.tar"))?;
        Ok([pause.path, busybox.path])
    }

    fn write_configurations(&self) -> Result<()> {
        let plugins = machine::check().map_err(anyhow::Error::msg)?;
        let (machine, folder) = (&self.machine, self.folder.display());
        let network = json!({
            "cniVersion": "1.0.0", "name": "pods", "plugins": [
                {"type": "bridge", "bridge": "pods", "isGateway": true, "ipMasq": true, "hairpinMode": true,
                 "ipam": {"type": "host-local", "dataDir": "/run/ipam", "ranges": [[{"subnet": machine.pod_network()}]],
                          "routes": [{"dst": "0.0.0.0/0"}]}},
                {"type": "portmap", "capabilities": {"portMappings": true}},
            ]
        });
        fs::create_dir_all(self.folder.join("cni"))?;
        fs::write(self.folder.join("cni/pods.conflist"), network.to_string())?;
        let containerd = format!(
            r#"version = 2
root = "/var/lib/containerd"
state = "/run/containerd"
[grpc]
  address = "{SOCKET}"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE}"
  disable_apparmor = true
  # Without CAP_SYS_RESOURCE nothing may lower its oom_score_adj.
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "{plugins}"
    conf_dir = "{folder}/cni"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
  [plugins."io.containerd.grpc.v1.cri".registry.mirrors."{registry}"]
    endpoint = ["http://{registry}"]
"#,
            registry = self.registry(),
            plugins = plugins.display()
        );
        fs::write(self.folder.join("containerd.toml"), containerd)?;
        let kubelet = json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "address": machine.address(), "healthzPort": 0,
            "authentication": {"anonymous": {"enabled": false}, "x509": {"clientCAFile": self.file("ca.crt")}},
            "tlsCertFile": self.file("kubelet.crt"), "tlsPrivateKeyFile": self.file("kubelet.key"),
            "containerRuntimeEndpoint": format!("unix://{SOCKET}"),
            "cgroupDriver": "cgroupfs", "cgroupRoot": format!("/{}", machine.cgroup()), "failCgroupV1": false,
            "enforceNodeAllocatable": [], "failSwapOn": false,
            // Disables image garbage collection, and eviction because of a full disk, which other
            // programs may cause.
            "evictionHard": {"memory.available": "100Mi"}, "imageGCHighThresholdPercent": 100,
            // Tests can serve DNS at this address: see `names`.
            "clusterDNS": [machine.host_address()],
            "resolvConf": "", "volumePluginDir": "/run/kubelet-plugins",
        });
        fs::write(self.folder.join("kubelet.yaml"), kubelet.to_string())?;
        let proxy = json!({
            "apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration",
            "clientConnection": {"kubeconfig": self.file("proxy.kubeconfig")},
            "hostnameOverride": self.name(), "clusterCIDR": machine.pod_network(),
            "healthzBindAddress": format!("{}:{PROXY_HEALTH}", machine.address()),
            // Keeps the connection-tracking settings of this machine.
            "conntrack": {"maxPerCore": 0, "min": 0},
        });
        fs::write(self.folder.join("proxy.yaml"), proxy.to_string())?;
        Ok(())
    }
}

fn is_ready() -> impl Condition<NodeObject> {
    |node: Option<&NodeObject>| {
        let conditions = node.and_then(|node| node.status.as_ref()?.conditions.as_ref());
        conditions
            .into_iter()
            .flatten()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True")
    }
}

/// Returns the end of a program's log, which is deleted with the cluster.
fn output_of(program: Option<&Inside>) -> String {
    program.map_or_else(String::new, |program| tail(&program.output()))
}

/// Returns the path of an installed program.
fn found(program: &str) -> Result<PathBuf> {
    let paths = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&paths)
        .map(|folder| folder.join(program))
        .find(|path| path.exists());
    found.with_context(|| format!("{program} is not on the PATH"))
}
