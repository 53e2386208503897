//! Deletes the reports on deleted configs. The Role of `spec.access` goes with its config, so the
//! pods cannot report `Orphaned`, and would say `Applied` for as long as they live.

use std::{collections::BTreeSet, time::Duration};

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, api::DeleteParams};
use quorate_client::ApiError;
use quorate_crds::{ConfigReplica, names};
use quorate_judge::Key;

use crate::{Operator, api::call};

/// A config must be gone at two sweeps. One that is recreated at once numbers its revisions above
/// those in the reports.
const INTERVAL: Duration = Duration::from_secs(20);

/// After this many sweeps, reports that had to stay are tried again.
const RETRY_SWEEPS: usize = 15;

/// Sweeps forever.
pub(super) async fn sweep(operator: &Operator) {
    let mut before = BTreeSet::new();
    loop {
        let mut tried = BTreeSet::new();
        for _ in 0..RETRY_SWEEPS {
            tokio::time::sleep(INTERVAL).await;
            let now = BTreeSet::from_iter(operator.store.abandoned_reports());
            tried.retain(|key| now.contains(key));
            for key in now.intersection(&before) {
                if is_plain(&key.name)
                    && tried.insert(key.clone())
                    && let Err(error) = delete_reports(operator, key).await
                {
                    tracing::warn!(config = %key, %error, "the reports on a deleted config stay for now");
                }
            }
            before = now;
        }
    }
}

async fn delete_reports(operator: &Operator, key: &Key) -> Result<(), ApiError> {
    // The watch of configs may lag, and a head that was left on purpose still serves its pods.
    let secrets: Api<Secret> = Api::namespaced(operator.client.clone(), &key.namespace);
    let head = names::head_name(&key.name);
    if call(
        || "get the published Secret".to_owned(),
        secrets.get_metadata_opt(&head),
    )
    .await?
    .is_some()
    {
        return Ok(());
    }
    let replicas: Api<ConfigReplica> = Api::namespaced(operator.client.clone(), &key.namespace);
    for (uid, report) in operator.store.replicas(key) {
        let name = ConfigReplica::name_for(&key.name, &uid);
        if report.claims_files() && is_plain(&name) && operator.store.config(key).is_none() {
            let params = DeleteParams::default();
            match call(
                || format!("delete ConfigReplica {name}"),
                replicas.delete(&name, &params),
            )
            .await
            {
                Err(error) if error.code() != Some(404) => return Err(error),
                _ => {}
            }
        }
    }
    Ok(())
}

/// Whether text from a report can be part of a request's path.
fn is_plain(name: &str) -> bool {
    name.chars()
        .all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
}
