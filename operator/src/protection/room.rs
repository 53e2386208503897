//! Gives up the oldest history of a protected workload before it fills a quota.

use std::hash::{DefaultHasher, Hash, Hasher};

use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, head::Head};
use quorate_judge::{
    Key,
    decide::facts::{Arrival, Phase, Timeline, Times, rollout_of},
    observed::{HeadSnapshot, ObservedWorkload, TemplateKind, TemplateVersion},
};

use super::{
    copies::Copier,
    quotas::{Room, sources_of},
    record,
};
use crate::{Operator, revisions};

/// The objects of each kind that stay free for their owner, beside what one more change takes.
const RESERVE: i64 = 2;

/// Looks at the quotas whenever the history has grown. A failure is only logged. `is_urgent` says
/// that a change waits for an entry of the history.
pub async fn make_room(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    is_urgent: bool,
) {
    let (protections, key) = (&operator.store.protections, Key::of(config));
    let known = protections.get(&key);
    let (Some(workload), Some(head)) = (known.workload, snapshot.head()) else {
        return;
    };
    let rollout = rollout_of(&config.spec);
    let timeline = Timeline {
        rollout: &rollout,
        head,
        times: Times::scaled(operator.store.time_scale),
        now: operator.store.clock.now(),
    };
    let code = &workload.template.code;
    let may_roll_back = match timeline.phase(Arrival::Stamp { code }) {
        Phase::Baking => true,
        Phase::Observed => !is_urgent,
        Phase::Settled => false,
    };
    let good = (head.last_good.filter(|_| may_roll_back)).and_then(|good| snapshot.log.get(&good));
    let needed = [Some(&head.hash), good.map(|entry| &entry.hash)];
    let history = History {
        operator,
        config,
        revisions: spare_revisions(config, head, snapshot),
        versions: spare_versions(&workload, needed),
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

/// The versions whose content no pod has or is going to get, oldest first. The newest version of
/// each `needed` content is not among them, because a rollback under a full quota needs its copies.
fn spare_versions<'a>(
    workload: &'a ObservedWorkload,
    needed: [Option<&String>; 2],
) -> Vec<&'a TemplateVersion> {
    let newest_with = |hash: &String| {
        let all = workload.versions.iter();
        all.filter(|version| version.hash() == Some(hash))
            .max_by_key(|version| version.number)
    };
    let needed = needed.map(|hash| hash.and_then(newest_with));
    let is_uniform = workload.state.is_uniform && workload.current().is_some();
    let is_spare = |version: &&TemplateVersion| {
        version.content.is_some()
            && version.template != workload.template
            && (version.is_scaled_down || is_uniform)
            && !needed.contains(&Some(*version))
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
        let [secrets, maps] = sources_of(workload);
        let namespace = Key::of(self.config).namespace;
        let [for_secrets, for_maps] = Room::of_namespace(&self.operator.client, &namespace).await?;
        let lack = |room: Option<Room>, wanted: i64| {
            room.map_or(0, |room| wanted.saturating_sub(room.free).max(0))
        };
        // A change also takes a record and a log entry.
        Ok([
            lack(for_secrets, secrets + 2 + RESERVE),
            lack(for_maps, maps + RESERVE),
        ])
    }
}
