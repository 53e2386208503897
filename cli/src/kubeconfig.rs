//! Selects cluster, user and impersonation by the rules of kubectl: options first, then the
//! kubeconfig.

use kube::{
    Config,
    config::{Context, Kubeconfig, KubeconfigError, NamedContext},
};
use quorate_client::{ConnectError, config_of, infer_config};

use crate::options::Target;

/// Why the options select no API server.
#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    /// The kubeconfig cannot be read.
    #[error(transparent)]
    Kubeconfig(#[from] KubeconfigError),
    /// The selected entries cannot be used.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// An option names a missing entry.
    #[error("{0} {1:?} does not exist in the kubeconfig")]
    Missing(&'static str, String),
}

/// Returns the configuration of the client that the options select.
///
/// # Errors
/// See [`TargetError`].
pub fn config(target: &Target) -> Result<Config, TargetError> {
    let names_entries = [&target.context, &target.cluster, &target.user]
        .into_iter()
        .any(Option::is_some);
    let mut config = match &target.kubeconfig {
        Some(path) => select(Kubeconfig::read_from(path)?, target)?,
        None if names_entries => select(Kubeconfig::read()?, target)?,
        None => infer_config()?,
    };
    let user = &mut config.auth_info;
    user.impersonate = target.as_user.clone().or(user.impersonate.take());
    user.impersonate_uid = target.as_uid.clone().or(user.impersonate_uid.take());
    if !target.as_group.is_empty() {
        user.impersonate_groups = Some(target.as_group.clone());
    }
    Ok(config)
}

fn select(mut kubeconfig: Kubeconfig, target: &Target) -> Result<Config, TargetError> {
    let name = target
        .context
        .as_ref()
        .or(kubeconfig.current_context.as_ref());
    let mut context = match name.filter(|name| !name.is_empty()) {
        Some(name) => {
            let named = kubeconfig.contexts.iter().find(|named| named.name == *name);
            let context = named.and_then(|named| named.context.clone());
            context.ok_or_else(|| TargetError::Missing("context", name.clone()))?
        }
        None if target.cluster.is_some() => Context::default(),
        None => return Err(KubeconfigError::CurrentContextNotSet.into()),
    };
    if let Some(cluster) = &target.cluster {
        if !kubeconfig
            .clusters
            .iter()
            .any(|named| named.name == *cluster)
        {
            return Err(TargetError::Missing("cluster", cluster.clone()));
        }
        context.cluster.clone_from(cluster);
    }
    if let Some(user) = &target.user {
        if !kubeconfig
            .auth_infos
            .iter()
            .any(|named| named.name == *user)
        {
            return Err(TargetError::Missing("user", user.clone()));
        }
        context.user = Some(user.clone());
    }
    kubeconfig.contexts = vec![NamedContext {
        context: Some(context),
        ..NamedContext::default()
    }];
    Ok(config_of(&kubeconfig, Some(""))?)
}
