//! The clusters of a run: one as in production, with the chart's roles and policies, and two small
//! ones that make a quorum with it.

use std::{fs, process::Command};

use anyhow::{Context, Result, ensure};
use quorate_harness::{Cluster, cluster, helm};
use serde_json::json;

use crate::{
    Options,
    etcd::Etcd,
    json_api::{JsonApi, path, retry},
    network::Network,
};

const TEMPLATES: [&str; 10] = [
    "operator-serviceaccount",
    "operator-rbac",
    "policy-fencing",
    "policy-heads",
    "policy-locks",
    "policy-operator",
    "policy-replica-identity",
    "policy-writers",
    "users-clusterquorums",
    "users-coordination",
];

/// A cluster, and the ways to reach it.
pub struct Member {
    pub cluster: Cluster,
    /// The way of the programs.
    pub network: Network,
    /// The way of an administrator, without faults of the network.
    pub admin: JsonApi,
    /// The same in the group that the policies exempt.
    pub recovery: JsonApi,
}

pub struct ControlPlane {
    pub home: Member,
    pub others: Vec<Member>,
    pub etcd: Etcd,
}

impl Member {
    async fn start(size: cluster::Options, templates: &[&str], seed: &str) -> Result<Self> {
        let cluster = Cluster::with(size).await?;
        let (mut admin, mut recovery) = (Vec::new(), Vec::new());
        for index in 0..cluster.api_servers.len() {
            let mut config = cluster::config(&cluster.kubeconfig(index)).await?;
            admin.push(quorate_client::client(config.clone())?);
            config.auth_info.impersonate = Some("admin".into());
            config.auth_info.impersonate_groups =
                Some(vec!["quorate:recovery".into(), "system:masters".into()]);
            recovery.push(quorate_client::client(config)?);
        }
        let member = Self {
            network: Network::start(&cluster, seed).await?,
            cluster,
            admin: JsonApi::new(admin),
            recovery: JsonApi::new(recovery),
        };
        // On a busy machine, etcd may elect another leader at any time.
        retry(|| member.cluster.install_crds()).await?;
        member.create_namespace("quorate-system").await?;
        retry(|| async { helm::apply(&member.cluster, templates, &[]) }).await?;
        Ok(member)
    }

    pub async fn create_namespace(&self, name: &str) -> Result<()> {
        let named = |name| json!({"metadata": {"name": name}});
        self.admin.post("/api/v1/namespaces", named(name)).await?;
        self.admin
            .post(&path(name, "serviceaccounts"), named("default"))
            .await
            .map(drop)
    }

    /// Lets the default account of a namespace use all primitives.
    pub async fn grant_rights(&self, namespace: &str) -> Result<()> {
        for role in ["locks", "counters", "queues", "members"] {
            let binding = json!({
                "metadata": {"name": role},
                "roleRef": {"kind": "ClusterRole", "name": format!("quorate-{role}")},
                "subjects": [{"kind": "ServiceAccount", "name": "default"}],
            });
            self.admin
                .post(&path(namespace, "rolebindings"), binding)
                .await?;
        }
        Ok(())
    }

    /// Returns a token of an account. With a pod, it is the one that kubelet would mount.
    pub async fn token(&self, namespace: &str, account: &str, pod: Option<&str>) -> Result<String> {
        let pod = pod.map(|name| json!({"apiVersion": "v1", "kind": "Pod", "name": name}));
        let request = json!({"spec": {"boundObjectRef": pod, "expirationSeconds": 86_400}});
        let path = path(namespace, &format!("serviceaccounts/{account}/token"));
        let issued = self.admin.post(&path, request).await?;
        Ok(issued["status"]["token"]
            .as_str()
            .context("no token")?
            .to_owned())
    }

    /// Writes the kubeconfig of a program, and returns its path.
    pub fn kubeconfig(&self, program: &str, token: &str) -> Result<String> {
        let file = self.cluster.folder().join(format!("{program}.kubeconfig"));
        // Without an authority, each program loads the system's certificates.
        let server =
            json!({"server": self.network.url(program), "certificate-authority": "ca.crt"});
        let kubeconfig = json!({
            "current-context": "c",
            "clusters": [{"name": "c", "cluster": server}],
            "users": [{"name": "u", "user": {"token": token}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        });
        fs::write(&file, kubeconfig.to_string())?;
        Ok(file.display().to_string())
    }

    pub fn kill_api_servers(&mut self, servers: &[usize]) {
        self.network.change(|now| now.unready = servers.to_vec());
        for server in servers {
            self.cluster.kill_api_server(*server);
        }
    }

    /// Restarts the killed members of etcd and API servers. The programs reach these servers again
    /// at the moment when this returns.
    pub async fn restart_killed(&mut self) -> Result<()> {
        self.restart_etcd()?;
        for server in 0..self.cluster.api_servers.len() {
            if self.cluster.api_servers[server].ended().is_some() {
                self.cluster.restart_api_server(server).await?;
            }
        }
        self.network.change(|now| now.unready.clear());
        Ok(())
    }

    fn restart_etcd(&mut self) -> Result<()> {
        for member in 0..self.cluster.etcd.len() {
            if self.cluster.etcd[member].ended().is_some() {
                self.cluster.restart_etcd(member)?;
            }
        }
        Ok(())
    }

    /// Copies the data of all members of etcd, which stand still meanwhile.
    pub fn back_up_etcd(&self) -> Result<()> {
        let members = 0..self.cluster.etcd.len();
        members
            .clone()
            .for_each(|member| self.cluster.cut_off_etcd(member, true));
        for member in members.clone() {
            let mut copy = Command::new("cp");
            copy.current_dir(self.cluster.folder()).arg("-a");
            copy.args([format!("etcd{member}"), format!("backup{member}")]);
            ensure!(copy.status()?.success(), "etcd's data cannot be copied");
        }
        members.for_each(|member| self.cluster.cut_off_etcd(member, false));
        Ok(())
    }

    pub fn restore_etcd(&mut self) -> Result<()> {
        for member in 0..self.cluster.etcd.len() {
            self.cluster.etcd[member].kill();
            let folder = |name| self.cluster.folder().join(format!("{name}{member}"));
            fs::remove_dir_all(folder("etcd"))?;
            fs::rename(folder("backup"), folder("etcd"))?;
        }
        self.restart_etcd()
    }
}

impl ControlPlane {
    pub async fn start(options: &Options) -> Result<Self> {
        let size = cluster::Options {
            etcd_members: 3,
            api_servers: 2,
            // The recorder reads JSON. Events expire within the warm-up of a hygiene run.
            api_server_flags: &["--storage-media-type=application/json", "--event-ttl=2m"],
            ..cluster::Options::default()
        };
        let home = Member::start(size, &TEMPLATES, &options.seed).await?;
        let mut others = Vec::new();
        while !options.one_cluster && others.len() < 2 {
            let roles = ["users-clusterquorums", "users-coordination"];
            others.push(Member::start(cluster::Options::default(), &roles, &options.seed).await?);
        }
        let etcd = Etcd(JsonApi::at(&home.cluster.etcd_urls)?);
        Ok(Self { home, others, etcd })
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        std::iter::once(&self.home).chain(&self.others)
    }
}
