//! The Secrets that the operator stores for a config: head, candidate and earlier revisions.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, RolloutState, compat::annotation, head::Head, names};

use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Result},
};

/// Reads a Secret and verifies it as a head, candidate or earlier revision of this config; `None`
/// if it does not exist.
///
/// # Errors
/// Fails when the Secret is damaged or not of this config, or when the API server fails.
pub async fn read(
    cluster: &Cluster,
    config: &DistributedConfig,
    name: &str,
    type_: &str,
) -> Result<Option<Head>> {
    let secret = get(cluster, name).await?;
    secret
        .map(|secret| verify(cluster, config, &secret, type_))
        .transpose()
}

/// Reads a revision from wherever it is kept. The published one may have yet to reach the history,
/// and one that is being tried or was rejected is only in the candidate.
///
/// # Errors
/// Those of [`read`].
pub async fn revision(
    cluster: &Cluster,
    config: &DistributedConfig,
    number: i64,
) -> Result<Option<Head>> {
    let name = config.name_any();
    let mut places = [
        (names::revision_name(&name, number), names::REVISION_TYPE),
        (names::head_name(&name), names::HEAD_TYPE),
        (names::candidate_name(&name), names::CANDIDATE_TYPE),
    ];
    // Some users may read only the published Secret.
    if config.status.as_ref().and_then(|status| status.revision) == Some(number) {
        places.swap(0, 1);
    }
    for (secret, type_) in places {
        let found = read(cluster, config, &secret, type_).await?;
        if found.as_ref().is_some_and(|head| head.revision == number) {
            return Ok(found);
        }
    }
    Ok(None)
}

/// Reads a Secret; `None` if it does not exist.
///
/// # Errors
/// Fails when the API server fails or rejects the request.
pub async fn get(cluster: &Cluster, name: &str) -> std::result::Result<Option<Secret>, ApiError> {
    let what = format!("get Secret {}/{name}", cluster.namespace);
    call(&what, cluster.secrets().get_opt(name)).await
}

/// Decodes a Secret that belongs to this config.
///
/// # Errors
/// Fails when the Secret is damaged or not of this config.
pub fn verify(
    cluster: &Cluster,
    config: &DistributedConfig,
    secret: &Secret,
    type_: &str,
) -> Result<Head> {
    let name = format!("Secret {}/{}", cluster.namespace, secret.name_any());
    let own = secret
        .owner_references()
        .iter()
        .any(|owner| Some(&owner.uid) == config.metadata.uid.as_ref());
    if !own || secret.type_.as_deref() != Some(type_) {
        return Err(CliError::new(format!(
            "{name} does not belong to this config: it has another owner or type"
        )));
    }
    Head::from_secret(secret).map_err(|error| {
        CliError::new(format!(
            "{name} is damaged: {error}; the operator replaces a damaged published Secret, and an earlier revision is lost"
        ))
    })
}

/// The annotations of the head: the state of the rollout, and the revision to roll back to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeadAnnotations {
    /// The rollout in progress, and the revision that was rolled back last.
    pub rollout_state: RolloutState,
    /// The newest earlier revision that pods did not reject.
    pub last_good_revision: Option<i64>,
}

/// Reads the annotations of the head without its files; `None` if there is no head.
///
/// # Errors
/// Fails when the API server fails or rejects the request.
pub async fn head_annotations(
    cluster: &Cluster,
    config: &str,
) -> std::result::Result<Option<HeadAnnotations>, ApiError> {
    let name = names::head_name(config);
    let what = format!("get Secret {}/{name}", cluster.namespace);
    let secrets = cluster.secrets();
    let meta = call(&what, secrets.get_metadata_opt(&name)).await?;
    Ok(meta.map(|meta| {
        let annotations = meta.annotations();
        HeadAnnotations {
            // A malformed annotation counts as absent; `diff` and `explain` verify the head.
            rollout_state: annotation(annotations, names::ROLLOUT)
                .and_then(|text| serde_json::from_str(&text).ok())
                .unwrap_or_default(),
            last_good_revision: annotation(annotations, names::LAST_GOOD)
                .and_then(|text| text.parse().ok()),
        }
    }))
}
