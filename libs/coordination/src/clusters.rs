//! Clients for the clusters of a ClusterQuorum, and the check that no cluster is listed twice.

use std::{collections::BTreeMap, fmt::Display, time::Duration};

use futures::future::join_all;
use http::Request;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::{Api, Client, Config, ResourceExt, client::Body, config::Kubeconfig};
use quorate_client::{ConnectError, config_of, read_patiently, timed};
use quorate_crds::{ClusterQuorum, KubeconfigRef};

use crate::{
    RegisterError,
    register::kube_register::{FORBIDDEN, classify},
};

/// The remedy for a missing ClusterQuorum, which may still be stored as a `ClusterSet`.
pub const HOW_TO_CREATE: &str = "create it (docs/coordination/multi-cluster.md), or convert a \
    ClusterSet of this name: kubectl quorate clusterquorum migrate";

/// Time limit of a call to a cluster. A cluster that takes longer counts as unreachable.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// A member's name and its client.
pub type NamedClient = (String, Client);

/// The resourceVersions of kubeconfig Secrets, in the order of the members. `None` stands for this
/// cluster, and for a Secret that is missing or could not be read.
pub type SecretVersions = Vec<Option<String>>;

/// Makes the client for a member's kubeconfig, as [`quorate_client::client`] does.
pub type Connect<'a> = &'a (dyn Fn(Config) -> kube::Result<Client> + Sync);

/// Two members are the same cluster. They would fail together, yet each would count towards the
/// majority.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "members {one} and {other} are the same cluster (namespace kube-system has uid {uid} in both): list each cluster once"
)]
pub struct SameCluster {
    /// The first name of the cluster.
    pub one: String,
    /// Its second name.
    pub other: String,
    /// The uid of its namespace kube-system.
    pub uid: String,
}

/// Reasons why a ClusterQuorum cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterQuorumError {
    /// The ClusterQuorum cannot be read.
    #[error("ClusterQuorum {set}: {why}")]
    Unread {
        /// Namespace and name.
        set: String,
        /// The reason.
        why: String,
    },
    /// Two members are one cluster.
    #[error("ClusterQuorum {set}: {same}")]
    Same {
        /// Namespace and name.
        set: String,
        /// The two members.
        same: SameCluster,
    },
}

/// How the reason for a missing ClusterQuorum begins.
const MISSING: &str = "it does not exist";

impl ClusterQuorumError {
    /// Returns whether the ClusterQuorum does not exist.
    #[must_use]
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Unread { why, .. } if why.starts_with(MISSING))
    }

    /// Returns whether the cluster is out of reach, so that a later attempt may succeed.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        !self.is_missing() && matches!(self, Self::Unread { why, .. } if !why.contains(FORBIDDEN))
    }
}

/// What a read does when an API server asks to wait (`Retry-After`).
#[derive(Clone, Copy)]
pub(crate) enum OnOverload {
    Fail,
    Wait,
}

impl OnOverload {
    async fn get<T, F: Future<Output = kube::Result<T>>>(
        self,
        request: impl Fn() -> F,
    ) -> Result<T, RegisterError> {
        let result = match self {
            Self::Fail => timed(CALL_TIMEOUT, request()).await,
            Self::Wait => read_patiently(CALL_TIMEOUT, request).await,
        };
        result.map_err(|cause| classify("get", &cause))
    }
}

/// Returns a client for each member of the ClusterQuorum `name`.
///
/// # Errors
/// See [`ClusterQuorumError`]. Unreachable members are not an error. Kubeconfigs are read once, so
/// call this again if one was unreadable or has changed.
pub async fn members(
    own: &Client,
    namespace: &str,
    name: &str,
) -> Result<Vec<NamedClient>, ClusterQuorumError> {
    read_members(own, namespace, name, OnOverload::Fail).await
}

/// Returns the clients like [`members`], for a caller without a deadline: a cluster that asks to
/// wait (`Retry-After`) is asked again after that wait.
///
/// # Errors
/// See [`members`].
pub async fn members_patiently(
    own: &Client,
    namespace: &str,
    name: &str,
) -> Result<Vec<NamedClient>, ClusterQuorumError> {
    read_members(own, namespace, name, OnOverload::Wait).await
}

async fn read_members(
    own: &Client,
    namespace: &str,
    name: &str,
    on_overload: OnOverload,
) -> Result<Vec<NamedClient>, ClusterQuorumError> {
    let set = || format!("{namespace}/{name}");
    let unread = |why: String| ClusterQuorumError::Unread { set: set(), why };
    let sets: Api<ClusterQuorum> = Api::namespaced(own.clone(), namespace);
    let found = on_overload
        .get(|| sets.get_opt(name))
        .await
        .map_err(|failure| unread(failure.to_string()))?;
    let found = found.ok_or_else(|| unread(format!("{MISSING}: {HOW_TO_CREATE}")))?;
    let secrets = Api::namespaced(own.clone(), namespace);
    let (members, _) = read_clients(&secrets, &found, &quorate_client::client, on_overload).await;
    let uids = cluster_uids(&members, on_overload).await;
    let known = uids
        .iter()
        .filter_map(|(name, uid)| Some((name.as_str(), uid.as_deref().ok()?)));
    check_distinct(known).map_err(|same| ClusterQuorumError::Same { set: set(), same })?;
    Ok(members)
}

/// Returns a client for each member of `set`, which is stored in the cluster of `own`. If a
/// member's kubeconfig is missing or unusable, every call of its client fails with the reason.
/// The clients are outdated when the Secrets have other versions than the returned ones.
pub async fn clients(
    own: &Client,
    namespace: &str,
    set: &ClusterQuorum,
    connect: Connect<'_>,
) -> (Vec<NamedClient>, SecretVersions) {
    let secrets = Api::namespaced(own.clone(), namespace);
    read_clients(&secrets, set, connect, OnOverload::Fail).await
}

async fn read_clients(
    secrets: &Api<Secret>,
    set: &ClusterQuorum,
    connect: Connect<'_>,
    on_overload: OnOverload,
) -> (Vec<NamedClient>, SecretVersions) {
    let namespace = secrets.namespace().unwrap_or_default();
    let members = set.spec.members.iter().map(|member| async move {
        let Some(reference) = &member.kubeconfig_secret_ref else {
            return ((member.name.clone(), secrets.clone().into_client()), None);
        };
        let secret = on_overload.get(|| secrets.get_opt(&reference.name)).await;
        let version = secret
            .iter()
            .flatten()
            .find_map(ResourceExt::resource_version);
        let client = client(namespace, reference, secret, connect).unwrap_or_else(failing_client);
        ((member.name.clone(), client), version)
    });
    join_all(members).await.into_iter().unzip()
}

/// The most memory for a response of a member, whose address anybody may have chosen. The largest
/// object that is read is a Secret.
const MAX_RESPONSE_MIB: usize = 4;

fn client(
    namespace: &str,
    KubeconfigRef { name, key }: &KubeconfigRef,
    secret: Result<Option<Secret>, impl Display>,
    connect: Connect<'_>,
) -> Result<Client, String> {
    let problem =
        |why: &str| format!("its kubeconfig (key {key} of Secret {namespace}/{name}) {why}");
    let secret = secret.map_err(|failure| problem(&format!("cannot be read: {failure}")))?;
    let make = format!(
        "kubectl create secret generic {name} --namespace {namespace} --from-file={key}=FILE"
    );
    let secret = secret.ok_or_else(|| problem(&format!("does not exist: {make}")))?;
    let text = secret.data.as_ref().and_then(|data| data.get(key));
    let text = text.ok_or_else(|| problem(&format!("is missing: {make}")))?;
    // The parser's error would quote the Secret's content.
    let kubeconfig = std::str::from_utf8(&text.0)
        .ok()
        .and_then(|text| Kubeconfig::from_yaml(text).ok());
    let kubeconfig = kubeconfig.ok_or_else(|| problem("is not a kubeconfig"))?;
    check_kubeconfig(&kubeconfig).map_err(|what| {
        problem(&format!("refers to {what}, so its author could run programs or read files here: embed the content instead (kubectl config view --flatten --minify)"))
    })?;
    let mut config = config_of(&kubeconfig, None).map_err(|error| match error {
        ConnectError::Proxy(invalid) => problem(&format!("cannot be used: {invalid}")),
        _ => problem("has no current context with a cluster and a user"),
    })?;
    check_tls(&config).map_err(problem)?;
    config.connect_timeout = Some(CALL_TIMEOUT);
    connect(config)
        .map(|client| quorate_client::bounded(client, MAX_RESPONSE_MIB))
        .map_err(|_| problem("contains a certificate or a key that cannot be used"))
}

/// Rejects a kubeconfig that runs programs or reads files on the machine that uses it.
fn check_kubeconfig(kubeconfig: &Kubeconfig) -> Result<(), &'static str> {
    for named in &kubeconfig.auth_infos {
        let Some(user) = &named.auth_info else {
            continue;
        };
        for (is_there, what) in [
            (
                user.exec.is_some(),
                "a program that provides credentials (exec)",
            ),
            (user.auth_provider.is_some(), "an auth-provider"),
            (user.token_file.is_some(), "a file (tokenFile)"),
            (
                user.client_certificate.is_some(),
                "a file (client-certificate)",
            ),
            (user.client_key.is_some(), "a file (client-key)"),
        ] {
            if is_there {
                return Err(what);
            }
        }
    }
    let reads_a_file = |named: &kube::config::NamedCluster| {
        named
            .cluster
            .as_ref()
            .is_some_and(|cluster| cluster.certificate_authority.is_some())
    };
    if kubeconfig.clusters.iter().any(reads_a_file) {
        Err("a file (certificate-authority)")
    } else {
        Ok(())
    }
}

/// Rejects a connection on which others could read credentials and content, or forge votes.
fn check_tls(config: &Config) -> Result<(), &'static str> {
    if config.cluster_url.scheme() != Some(&http::uri::Scheme::HTTPS) {
        Err("has a server without TLS: use an address with https://")
    } else if config.accept_invalid_certs {
        Err("sets insecure-skip-tls-verify: give certificate-authority-data instead")
    } else {
        Ok(())
    }
}

/// Returns a client whose every call fails with `why`.
pub(crate) fn failing_client(why: String) -> Client {
    let service = tower::service_fn(move |_: Request<Body>| {
        let why = why.clone();
        async move { Err::<http::Response<Body>, _>(std::io::Error::other(why)) }
    });
    Client::new(service, "default")
}

/// Returns the uid of each cluster's namespace kube-system, or why it is unknown.
pub(crate) async fn cluster_uids(
    members: &[NamedClient],
    on_overload: OnOverload,
) -> Vec<(String, Result<String, String>)> {
    let uids = members.iter().map(|(name, client)| async move {
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let read = on_overload.get(|| namespaces.get_metadata("kube-system"));
        let uid = read.await.map(|found| found.uid().unwrap_or_default());
        (name.clone(), uid.map_err(|failure| failure.to_string()))
    });
    join_all(uids).await
}

/// Checks that no two of these clusters are the same one. Each has a name, and the uid of its
/// namespace kube-system. Unreachable clusters are left out.
///
/// # Errors
/// [`SameCluster`].
pub fn check_distinct<'a>(
    clusters: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<(), SameCluster> {
    let mut by_uid = BTreeMap::new();
    for (name, uid) in clusters {
        if let Some(other) = by_uid.insert(uid, name) {
            return Err(SameCluster {
                one: other.to_owned(),
                other: name.to_owned(),
                uid: uid.to_owned(),
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn kubeconfig(user: &serde_json::Value, cluster: &serde_json::Value) -> Kubeconfig {
        serde_json::from_value(json!({
            "clusters": [{"name": "c", "cluster": cluster}], "users": [{"name": "u", "user": user}],
        }))
        .unwrap()
    }

    #[test]
    fn kubeconfigs_with_programs_or_files_are_rejected() {
        let server = json!({"server": "https://x", "certificate-authority-data": "YQ=="});
        let exec =
            json!({"exec": {"command": "sh", "apiVersion": "client.authentication.k8s.io/v1"}});
        for (user, what) in [
            (exec, "exec"),
            (
                json!({"auth-provider": {"name": "gcp", "config": {}}}),
                "auth-provider",
            ),
            (json!({"tokenFile": "/var/run/secrets/token"}), "tokenFile"),
            (json!({"client-certificate": "/a"}), "client-certificate"),
            (json!({"client-key": "/a"}), "client-key"),
        ] {
            assert!(
                check_kubeconfig(&kubeconfig(&user, &server))
                    .unwrap_err()
                    .contains(what)
            );
        }
        let file = json!({"server": "https://x", "certificate-authority": "/etc/passwd"});
        assert!(
            check_kubeconfig(&kubeconfig(&json!({"token": "t"}), &file))
                .unwrap_err()
                .contains("certificate-authority")
        );
        assert_eq!(
            check_kubeconfig(&kubeconfig(
                &json!({"token": "t", "client-key-data": "YQ=="}),
                &server
            )),
            Ok(())
        );
    }

    #[test]
    fn a_cluster_listed_twice_is_detected() {
        assert_eq!(check_distinct([("eu", "1"), ("asia", "2")]), Ok(()));
        let twice = [("eu", "1"), ("us", "2"), ("asia", "1")];
        let problem = check_distinct(twice).unwrap_err().to_string();
        assert!(
            problem.starts_with("members eu and asia are the same cluster"),
            "{problem}"
        );
    }
}
