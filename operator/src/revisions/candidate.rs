//! The candidate: an immutable Secret with proposed content, present while a rollout is active.

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt, api::PostParams};
use quorate_client::{ApiError, found};
use quorate_crds::{
    DistributedConfig,
    head::{Bundle, Head},
    names,
};
use quorate_judge::{
    Key,
    decide::facts::decode_voters,
    observed::{ObservedCandidate, Version},
};

use super::{is_owned, restored::is_restored};
use crate::api::call;

/// Reads and classifies the Secret with the candidate's name.
///
/// # Errors
/// Those of the API server.
pub async fn observe(
    client: &Client,
    config: &DistributedConfig,
) -> Result<ObservedCandidate, ApiError> {
    Ok(
        found(read(client, config).await)?.map_or(ObservedCandidate::Absent, |secret| {
            observed(&secret, config)
        }),
    )
}

/// Reads the candidate's Secret with its files.
///
/// # Errors
/// Those of the API server.
pub async fn read(client: &Client, config: &DistributedConfig) -> Result<Secret, ApiError> {
    let (secrets, name) = target(client, config);
    call(
        || format!("get Secret {}/{name}", Key::of(config).namespace),
        secrets.get(&name),
    )
    .await
}

fn observed(secret: &Secret, config: &DistributedConfig) -> ObservedCandidate {
    let type_ = secret.type_.as_deref().unwrap_or_default();
    let is_restored = is_restored(secret, config);
    if type_ != names::CANDIDATE_TYPE || !(is_restored || is_owned(secret, config)) {
        return ObservedCandidate::Foreign {
            description: format!("a Secret of type {type_:.64} that this config does not own"),
        };
    }
    let version = Version {
        uid: secret.uid().unwrap_or_default(),
        resource_version: secret.resource_version().unwrap_or_default(),
    };
    match Head::from_secret(secret) {
        // Its rollout begins again, since votes and canary pods are those of the old cluster.
        Ok(_) if is_restored => ObservedCandidate::Damaged(version),
        Ok(head) => ObservedCandidate::Owned {
            version,
            head: Box::new(Head {
                bundle: Bundle::default(),
                ..head
            }),
            eligible_voters: decode_voters(
                &quorate_crds::compat::annotation(secret.annotations(), names::ELIGIBLE_VOTERS)
                    .unwrap_or_default(),
            ),
        },
        Err(_) => ObservedCandidate::Damaged(version),
    }
}

/// Creates a candidate.
///
/// # Errors
/// Those of the API server; 409 if a candidate exists.
pub async fn create(
    client: &Client,
    config: &DistributedConfig,
    head: &Head,
    eligible_voters: &str,
) -> Result<ObservedCandidate, ApiError> {
    let (secrets, name) = target(client, config);
    let secret = head.to_candidate_secret(config, eligible_voters);
    let params = PostParams::default();
    let creation = secrets.create(&params, &secret);
    let stored = call(
        || format!("create Secret {}/{name}", Key::of(config).namespace),
        creation,
    )
    .await?;
    Ok(observed(&stored, config))
}

/// Deletes this very candidate, not a newer one.
///
/// # Errors
/// Those of the API server, except for a candidate that is gone or was replaced.
pub async fn delete(
    client: &Client,
    config: &DistributedConfig,
    version: &Version,
) -> Result<(), ApiError> {
    let key = Key::of(config);
    let name = names::candidate_name(&key.name);
    super::delete(client, &key.namespace, &name, &version.uid).await
}

fn target(client: &Client, config: &DistributedConfig) -> (Api<Secret>, String) {
    let key = Key::of(config);
    (
        Api::namespaced(client.clone(), &key.namespace),
        names::candidate_name(&key.name),
    )
}
