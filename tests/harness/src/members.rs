//! Several control planes, each with an operator, as the members of one ClusterQuorum.

use std::{fs, path::Path};

use anyhow::Result;
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::{
    Cluster,
    cluster::{Options, kubectl},
    helm,
    programs::{self, Program},
};

/// The members' names.
pub const NAMES: [&str; 3] = ["eu", "us", "asia"];
/// The name of the ClusterQuorum.
pub const SET: &str = "world";

/// A member cluster.
pub struct Member {
    /// The member's name.
    pub name: &'static str,
    /// The member's control plane.
    pub cluster: Cluster,
    /// The member's operator.
    pub operator: Program,
    /// A self-contained kubeconfig with which the other members connect.
    pub kubeconfig: String,
}

impl Member {
    /// Starts a member. All clients have the administrator's permissions.
    ///
    /// # Errors
    /// When a component does not start.
    pub async fn start(name: &'static str) -> Result<Self> {
        let cluster = Cluster::with(Options::default()).await?;
        cluster.install_crds().await?;
        let admin = cluster.kubeconfig(0);
        Self::with(name, cluster, &admin, &admin).await
    }

    /// Starts a member with the chart's policies. Its operator has the permissions of the chart,
    /// and after [`Member::begin_turn`], the other members have those that
    /// docs/coordination/multi-cluster.md describes.
    ///
    /// # Errors
    /// When a component does not start.
    pub async fn with_the_charts_rights(name: &'static str) -> Result<Self> {
        let cluster = Cluster::with(Options::default()).await?;
        cluster.install_crds().await?;
        helm::give_operator_rights(&cluster, &[])?;
        helm::apply(
            &cluster,
            &[
                "policy-clusterquorums",
                "policy-heads",
                "policy-operator",
                "policy-references",
                "users-clusterquorums",
                "users-coordination",
            ],
            &[],
        )?;
        cluster.kubectl(&["create", "serviceaccount", "members"])?;
        allow_others(&cluster, "kube-system", "quorate-cluster-identity")?;
        let operator = cluster.kubeconfig_of("quorate-system:quorate-operator")?;
        let others = cluster.kubeconfig_of("default:members")?;
        Self::with(name, cluster, &operator, &others).await
    }

    async fn with(
        name: &'static str,
        cluster: Cluster,
        operator: &Path,
        others: &Path,
    ) -> Result<Self> {
        let operator =
            programs::operator(operator, &[], &cluster.folder().join("operator.log")).await?;
        operator.ready().await?;
        let kubeconfig = flattened(&cluster, others)?;
        Ok(Self {
            name,
            cluster,
            operator,
            kubeconfig,
        })
    }

    /// Prepares a member with the chart's rights for the next test, in a new namespace.
    ///
    /// # Errors
    /// As for [`Cluster::begin_turn`].
    pub async fn begin_turn(&mut self) -> Result<()> {
        self.cluster.begin_turn().await?;
        allow_others(&self.cluster, self.cluster.namespace(), "quorate-members")
    }

    /// Runs `kubectl apply`.
    ///
    /// # Errors
    /// When kubectl fails, with its error output.
    pub fn apply(&self, object: &Value) -> Result<()> {
        let file = self.cluster.folder().join("object.json");
        fs::write(&file, object.to_string())?;
        // Parsing the schemas for a patch would double its CPU time.
        let file = file.display().to_string();
        self.cluster
            .kubectl(&["apply", "--openapi-patch=false", "-f", &file])
            .map(drop)
    }

    /// Returns an object of the default namespace, or null if it does not exist.
    #[must_use]
    pub fn get(&self, kind: &str, name: &str) -> Value {
        self.cluster.get(kind, self.cluster.namespace(), name)
    }
}

/// Binds a `ClusterRole` to the service account of the other members.
fn allow_others(cluster: &Cluster, namespace: &str, role: &str) -> Result<()> {
    let args = ["create", "rolebinding", "members", "--clusterrole", role];
    let more = ["--serviceaccount=default:members", "--namespace", namespace];
    cluster.kubectl(&[&args[..], &more].concat()).map(drop)
}

/// Creates the ClusterQuorum in all members.
///
/// # Errors
/// When the API server rejects it.
pub fn connect(members: &[Member]) -> Result<()> {
    for own in members {
        for other in members.iter().filter(|other| other.name != own.name) {
            own.apply(&secret(
                &format!("cluster-{}", other.name),
                "kubeconfig",
                &other.kubeconfig,
            ))?;
        }
        set_members(
            own,
            &members.iter().map(|member| member.name).collect::<Vec<_>>(),
        )?;
    }
    Ok(())
}

/// Sets the members of the ClusterQuorum in one cluster.
///
/// # Errors
/// When the API server rejects it.
pub fn set_members(own: &Member, names: &[&str]) -> Result<()> {
    let each = names.iter().map(|name| {
        if *name == own.name {
            json!({"name": name, "self": true})
        } else {
            json!({"name": name, "kubeconfigSecretRef": {"name": format!("cluster-{name}")}})
        }
    });
    own.apply(&cluster_quorum(SET, &each.collect()))
}

/// Starts connected members. All clients have the administrator's permissions.
///
/// # Errors
/// When a component does not start.
pub async fn start_connected() -> Result<Vec<Member>> {
    let members = try_join_all(NAMES.map(Member::start)).await?;
    connect(&members)?;
    Ok(members)
}

/// Returns a kubeconfig with embedded certificates.
///
/// # Errors
/// When kubectl cannot read it.
pub fn flattened(cluster: &Cluster, kubeconfig: &Path) -> Result<String> {
    let arguments = ["config", "view", "--flatten", "--minify", "--raw"];
    kubectl(&cluster.kubectl_path(), kubeconfig, &arguments)
}

/// Returns a ClusterQuorum with these members.
#[must_use]
pub fn cluster_quorum(name: &str, members: &Value) -> Value {
    json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "ClusterQuorum", "metadata": {"name": name}, "spec": {"members": members}
    })
}

/// Returns a Secret with one key.
#[must_use]
pub fn secret(name: &str, key: &str, text: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {key: text}})
}
