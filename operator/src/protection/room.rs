//! Gives up the oldest history of a protected workload before it fills a quota.

use std::hash::{DefaultHasher, Hash, Hasher};

use k8s_openapi::api::core::v1::ResourceQuota;
use kube::{Api, api::ListParams};
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, head::Head};
use quorate_judge::{
    Key,
    observed::{HeadSnapshot, ObservedWorkload, TemplateKind, TemplateVersion},
};

use super::{copies::Copier, record};
use crate::{Operator, api::call, revisions};

/// The objects of each kind that stay free for their owner, beside what one more change takes.
const RESERVE: i64 = 2;

/// The names under which a quota counts Secrets, and ConfigMaps.
const COUNTS: [[&str; 2]; 2] = [
    ["secrets", "count/secrets"],
    ["configmaps", "count/configmaps"],
];

/// Looks at the quotas whenever the history has grown. A failure is only logged.
pub async fn make_room(operator: &Operator, config: &DistributedConfig, snapshot: &HeadSnapshot) {
    let (protections, key) = (&operator.store.protections, Key::of(config));
    let known = protections.get(&key);
    let (Some(workload), Some(head)) = (known.workload, snapshot.head()) else {
        return;
    };
    let history = History {
        operator,
        config,
        revisions: spare_revisions(config, head, snapshot),
        versions: spare_versions(&workload),
    };
    let mut digest = DefaultHasher::new();
    let with_content = workload
        .versions
        .iter()
        .filter(|version| version.content.is_some());
    (
        head.revision,
        history.versions.len(),
        history.revisions.len(),
        with_content.count(),
    )
        .hash(&mut digest);
    let is_empty = history.revisions.is_empty() && history.versions.is_empty();
    if is_empty || known.counted_for_quotas == Some(digest.finish()) {
        return;
    }
    protections.amend(&key, |known| {
        known.counted_for_quotas = Some(digest.finish());
    });
    if let Err(error) = history.shrink(&workload).await {
        tracing::warn!(config = %key, %error, "the history is not fitted to the quotas");
    }
}

/// The log entries that no rollback needs, with their uids, oldest first.
fn spare_revisions<'a>(
    config: &DistributedConfig,
    head: &Head,
    snapshot: &'a HeadSnapshot,
) -> Vec<(i64, &'a str)> {
    let pinned = config.spec.pin.as_ref().map(|pin| pin.revision);
    let needed = [Some(head.revision), head.last_good, pinned];
    let spare = (snapshot.log.iter()).filter(|(revision, _)| !needed.contains(&Some(**revision)));
    spare
        .map(|(revision, entry)| (*revision, entry.uid.as_str()))
        .collect()
}

/// The versions whose content no pod has or is going to get, oldest first.
fn spare_versions(workload: &ObservedWorkload) -> Vec<&TemplateVersion> {
    let is_uniform = workload.state.is_uniform && workload.current().is_some();
    let is_spare = |version: &&TemplateVersion| {
        version.content.is_some()
            && version.template != workload.template
            && (version.is_scaled_down || is_uniform)
    };
    let mut spare: Vec<_> = workload.versions.iter().filter(is_spare).collect();
    spare.sort_by_key(|version| version.number);
    spare
}

/// What can be given up.
struct History<'a> {
    operator: &'a Operator,
    config: &'a DistributedConfig,
    revisions: Vec<(i64, &'a str)>,
    versions: Vec<&'a TemplateVersion>,
}

impl History<'_> {
    async fn shrink(&self, workload: &ObservedWorkload) -> Result<(), ApiError> {
        let (client, store, key) = (
            &self.operator.client,
            &self.operator.store,
            Key::of(self.config),
        );
        let [mut secrets, mut maps] = self.shortage(workload).await?;
        for version in &self.versions {
            if secrets <= 0 && maps <= 0 {
                break;
            }
            let copier = Copier {
                client,
                namespace: &key.namespace,
                kind: TemplateKind::of_versions(workload.reference.kind),
                version,
                labels: None,
            };
            store.protections.forget_content(&key, &version.uid);
            if let Some(record) = record::read(client, &key.namespace, version).await? {
                let freed = copier.discard(&record).await?;
                (secrets, maps) = (secrets - freed[0], maps - freed[1]);
            }
        }
        for (revision, uid) in self
            .revisions
            .iter()
            .take(usize::try_from(secrets).unwrap_or_default())
        {
            revisions::log::delete(client, &key, *revision, uid).await?;
            store.entry_deleted(&key, *revision, uid);
        }
        Ok(())
    }

    /// How many more Secrets and ConfigMaps should be free.
    async fn shortage(&self, workload: &ObservedWorkload) -> Result<[i64; 2], ApiError> {
        let count = |is_secret| {
            let sources = workload
                .uses
                .keys()
                .filter(|source| source.is_secret == is_secret);
            i64::try_from(sources.count()).unwrap_or_default()
        };
        // A change also takes a record and a log entry.
        let wanted = [count(true) + 2 + RESERVE, count(false) + RESERVE];
        let namespace = Key::of(self.config).namespace;
        let quotas = Api::<ResourceQuota>::namespaced(self.operator.client.clone(), &namespace);
        let (params, mut shortage) = (ListParams::default(), [0, 0]);
        let listed = quorate_client::list(&quotas, &params, |raw| {
            let status = raw
                .parse()
                .ok()
                .and_then(|quota| quota.status)
                .unwrap_or_default();
            for ((names, wanted), shortage) in COUNTS.iter().zip(wanted).zip(&mut shortage) {
                let free = names.iter().filter_map(|name| {
                    let [hard, used] = [&status.hard, &status.used]
                        .map(|all| number(&all.as_ref()?.get(*name)?.0));
                    Some(hard?.saturating_sub(used?))
                });
                *shortage = free
                    .map(|free| wanted.saturating_sub(free))
                    .fold(*shortage, i64::max);
            }
        });
        call(
            || format!("list the quotas of namespace {namespace}"),
            listed,
        )
        .await?;
        Ok(shortage)
    }
}

/// Reads a count. The API server writes thousands with a suffix.
fn number(quantity: &str) -> Option<i64> {
    match quantity.strip_suffix('k') {
        Some(thousands) => thousands.parse::<i64>().ok()?.checked_mul(1000),
        None => quantity.parse().ok(),
    }
}
