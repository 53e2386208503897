//! The configuration of a client, from a kubeconfig.
//!
//! kube's own function matches `NO_PROXY` against the proxy instead of the server, lets it override
//! `proxy-url`, and fails on entries that kubectl skips, such as an empty one.

use kube::{
    Config,
    config::{ExecAuthCluster, Kubeconfig, KubeconfigError},
};

use crate::{ConnectError, proxy};

/// Returns the configuration for a context, or for the current one, with the proxy that kubectl
/// would use.
///
/// # Errors
/// The context or its cluster is missing or invalid.
pub fn config_of(kubeconfig: &Kubeconfig, context: Option<&str>) -> Result<Config, ConnectError> {
    let name = context.or(kubeconfig.current_context.as_deref());
    let name = name.ok_or(KubeconfigError::CurrentContextNotSet)?;
    let context = kubeconfig
        .contexts
        .iter()
        .find(|named| named.name == name)
        .and_then(|named| named.context.as_ref())
        .ok_or_else(|| KubeconfigError::LoadContext(name.to_owned()))?;
    let cluster = kubeconfig
        .clusters
        .iter()
        .find(|named| named.name == context.cluster)
        .and_then(|named| named.cluster.as_ref())
        .ok_or_else(|| KubeconfigError::LoadClusterOfContext(context.cluster.clone()))?;
    let user = kubeconfig
        .auth_infos
        .iter()
        .find(|named| Some(&named.name) == context.user.as_ref())
        .and_then(|named| named.auth_info.clone());
    let server = cluster
        .server
        .as_ref()
        .ok_or(KubeconfigError::MissingClusterUrl)?;

    let mut config = Config::new(server.parse().map_err(KubeconfigError::ParseClusterUrl)?);
    let environment = |name: &str| std::env::var(name).ok();
    config.proxy_url = proxy::choose(
        &config.cluster_url,
        cluster.proxy_url.as_deref(),
        environment,
    )?;
    if let Some(namespace) = &context.namespace {
        config.default_namespace.clone_from(namespace);
    }
    // This form of a cluster has the authority's certificates, also those from a file.
    let loaded = ExecAuthCluster::try_from(cluster)?;
    config.root_cert = loaded
        .certificate_authority_data
        .as_deref()
        .map(certificates)
        .transpose()?;
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or_default();
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.disable_compression = cluster.disable_compression.unwrap_or_default();
    config.auth_info = user.unwrap_or_default();
    if let Some(exec) = &mut config.auth_info.exec
        && exec.provide_cluster_info
    {
        exec.cluster = Some(loaded);
    }
    Ok(config)
}

fn certificates(bundle: &[u8]) -> Result<Vec<Vec<u8>>, KubeconfigError> {
    let blocks = pem::parse_many(bundle).map_err(KubeconfigError::ParseCertificates)?;
    let certificates = blocks
        .into_iter()
        .filter(|block| block.tag() == "CERTIFICATE");
    Ok(certificates.map(pem::Pem::into_contents).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::config::KubeConfigOptions;

    const KUBECONFIG: &str = "
current-context: plain
contexts:
- {name: plain, context: {cluster: plain}}
- {name: full, context: {cluster: full, user: me, namespace: shop}}
- {name: broken, context: {cluster: none}}
clusters:
- {name: plain, cluster: {server: 'https://a'}}
- name: full
  cluster:
    server: https://b:6443/prefix
    tls-server-name: c
    insecure-skip-tls-verify: true
    disable-compression: true
    certificate-authority-data:
      LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCkFBQUEKLS0tLS1FTkQgQ0VSVElGSUNBVEUtLS0tLQo=
users:
- {name: me, user: {as: you, exec: {command: login, provideClusterInfo: true}}}
";

    #[tokio::test]
    async fn all_but_the_proxy_is_configured_as_by_kube() {
        let kubeconfig = Kubeconfig::from_yaml(KUBECONFIG).unwrap();
        let shown = |mut config: Config| {
            config.proxy_url = None;
            format!("{config:?}")
        };
        for context in [None, Some("full"), Some("broken"), Some("none")] {
            let options = KubeConfigOptions {
                context: context.map(str::to_owned),
                ..KubeConfigOptions::default()
            };
            let theirs = Config::from_custom_kubeconfig(kubeconfig.clone(), &options).await;
            let ours = config_of(&kubeconfig, context);
            assert_eq!(ours.is_ok(), matches!(context, None | Some("full")));
            assert_eq!(
                ours.map(shown).map_err(|error| error.to_string()),
                theirs.map(shown).map_err(|error| error.to_string())
            );
        }
    }
}
