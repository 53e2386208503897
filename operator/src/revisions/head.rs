//! The head: the Secret with the published content.

use std::slice;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};
use quorate_client::{ApiError, found};
use quorate_crds::{
    DistributedConfig,
    head::{Bundle, Head},
    names,
};
use quorate_judge::{
    Key,
    decide::provenance_hash,
    observed::{ObservedHead, PublishedHead, Version},
};
use quorate_resolve::compat::MergeRules;

use super::{
    is_of_a_config, is_owned,
    restored::{adopt, is_restored},
};
use crate::api::call;

/// Reads and classifies the Secret with the head's name, and adopts one from a backup. Also returns
/// the files of a valid head.
///
/// # Errors
/// Those of the API server.
pub async fn observe(
    client: &Client,
    config: &DistributedConfig,
) -> Result<(ObservedHead, Option<Bundle>), ApiError> {
    let key = Key::of(config);
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &key.namespace);
    let name = names::head_name(&key.name);
    let secret = call(
        || format!("get Secret {}/{name}", key.namespace),
        secrets.get(&name),
    );
    let mut secret = found(secret.await)?;
    if let Some(head) = &mut secret
        && head.type_.as_deref() == Some(names::HEAD_TYPE)
        && is_restored(head, config)
        && let Some(adopted) =
            Box::pin(adopt(client, config, slice::from_ref(&head.metadata))).await?
    {
        *head = adopted;
    }
    Ok(classify(secret.as_ref(), config))
}

/// Classifies the Secret with the head's name. Also returns the files of a valid head.
#[must_use]
pub fn classify(
    secret: Option<&Secret>,
    config: &DistributedConfig,
) -> (ObservedHead, Option<Bundle>) {
    let Some(secret) = secret else {
        return (ObservedHead::Absent, None);
    };
    let type_ = secret.type_.as_deref().unwrap_or_default();
    // A Secret's type is immutable, so this one cannot become a head, even if the config owns it.
    if type_ != names::HEAD_TYPE {
        return (
            ObservedHead::Foreign {
                description: format!("a Secret of type {type_:.64}"),
            },
            None,
        );
    }
    if !is_owned(secret, config) {
        let observed = if is_of_a_config(secret) {
            ObservedHead::Predecessor
        } else {
            ObservedHead::Foreign {
                description: format!("a Secret of type {type_:.64} that this config does not own"),
            }
        };
        return (observed, None);
    }
    let version = Version {
        uid: secret.uid().unwrap_or_default(),
        resource_version: secret.resource_version().unwrap_or_default(),
    };
    match Head::from_secret(secret) {
        Ok(mut head) => {
            let emptied = head.bundle.emptied();
            let bundle = std::mem::replace(&mut head.bundle, emptied);
            let provenance = provenance_hash(&bundle);
            (
                ObservedHead::Owned(PublishedHead {
                    version,
                    head,
                    provenance,
                    rules: MergeRules::of(&bundle),
                }),
                Some(bundle),
            )
        }
        Err(error) => (
            ObservedHead::Damaged {
                version,
                reason: format!("{:.1024}", error.to_string()),
            },
            None,
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_head_needs_the_right_type_and_owner() {
        let config: DistributedConfig = serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "web", "namespace": "shop", "uid": "u"}, "spec": {"layers": [], "files": []}
        }))
        .unwrap();
        let seen = |type_: &str, owner: &str, uid: &str| {
            let secret: Secret = serde_json::from_value(json!({
                "metadata": {"name": "web.quorate", "namespace": "shop", "ownerReferences": [
                    {"apiVersion": "quorate.io/v1alpha1", "kind": owner, "name": "web", "uid": uid}
                ]},
                "type": type_
            }))
            .unwrap();
            classify(Some(&secret), &config).0
        };
        assert!(matches!(
            seen("Opaque", "DistributedConfig", "u"),
            ObservedHead::Foreign { .. }
        ));
        assert!(matches!(
            seen(names::HEAD_TYPE, "Deployment", "d"),
            ObservedHead::Foreign { .. }
        ));
        assert!(matches!(
            seen(names::HEAD_TYPE, "DistributedConfig", "before"),
            ObservedHead::Predecessor
        ));
        // The config owns it, but it has no content.
        assert!(matches!(
            seen(names::HEAD_TYPE, "DistributedConfig", "u"),
            ObservedHead::Damaged { .. }
        ));
    }
}
