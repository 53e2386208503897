//! Reads the heads and logs of many configs by two lists. No run sees them before a list of
//! versions, made as the leader, has confirmed them: the watch of a standby may lag.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::core::v1::Secret;
use kube::{ResourceExt, api::ListParams, core::PartialObjectMeta};
use quorate_client::{ApiError, Raw};
use quorate_crds::{DistributedConfig, names};
use quorate_judge::{
    Key,
    observed::{HeadSnapshot, Log, ObservedCandidate, ObservedHead},
};

use super::{Scope, head::snapshot_of, versions::Versions};
use crate::{
    revisions::{self, is_owned},
    store::Store,
};

/// The lists go through all Secrets, which pays if at least one in so many configs needs them.
const SHARE: usize = 10;

/// For each config, the epoch of its head before the lists, and what they showed. A config with
/// anything unusual has no snapshot, and is left to its run.
#[derive(Default)]
pub struct ListedHeads(BTreeMap<Key, (u64, Option<Box<HeadSnapshot>>)>);

type Wanted = BTreeMap<Key, (u64, Arc<DistributedConfig>)>;

impl ListedHeads {
    /// Drops what has changed, and lists again if at least `least` configs are missing. The epochs
    /// are taken at the call, so that they are older than lists that run beside these.
    pub fn refresh(
        &mut self,
        scope: Scope<'_>,
        least: usize,
    ) -> impl Future<Output = Result<(), ApiError>> {
        let (store, configs) = (&scope.operator.store, scope.published_configs());
        let least = least.max(configs.len() / SHARE);
        self.0
            .retain(|key, (epoch, _)| store.unread_head(key) == Some(*epoch));
        let wanted = configs.into_iter().filter_map(|config| {
            let key = Some(Key::of(&*config)).filter(|key| !self.0.contains_key(key))?;
            let epoch = store.unread_head(&key)?;
            Some((key, (epoch, config)))
        });
        let wanted: Wanted = wanted.collect();
        async move {
            if wanted.len() < least {
                return Ok(());
            }
            let (mut heads, mut logs) =
                futures::try_join!(heads(scope, &wanted), logs(scope, &wanted))?;
            for (key, (epoch, config)) in wanted {
                let both = heads.remove(&key).zip(logs.remove(&key).flatten());
                let snapshot = both.map(|(head, log)| {
                    let highest = log.keys().next_back().copied().unwrap_or_default();
                    let secrets = (*head, ObservedCandidate::Absent);
                    Box::new(snapshot_of(store, &config, secrets, (log, highest)))
                });
                let snapshot = snapshot.filter(|snapshot| snapshot.unarchived().is_none());
                self.0.insert(key, (epoch, snapshot));
            }
            Ok(())
        }
    }

    /// Caches the heads that have these versions, and have had no event since their list.
    pub fn confirm(self, store: &Store, versions: &Versions) {
        for (key, (epoch, snapshot)) in self.0 {
            if let Some(snapshot) = snapshot
                && let ObservedHead::Owned(published) = &snapshot.observed
                && versions.idle_head(&key) == Some(&published.version)
                && store.unread_head(&key) == Some(epoch)
            {
                store.cache_head(&key, epoch, *snapshot);
            }
        }
    }
}

/// Verifies each head, and drops its files.
async fn heads(
    scope: Scope<'_>,
    wanted: &Wanted,
) -> Result<BTreeMap<Key, Box<ObservedHead>>, ApiError> {
    let mut heads = BTreeMap::new();
    let params = ListParams::default().fields(&format!("type={}", names::HEAD_TYPE));
    let each = |raw: Raw<Secret>| {
        if let Some(key) = Key::from(raw.identity()).without_suffix(&names::head_name(""))
            && let Some((_, config)) = wanted.get(&key)
            && let (head @ ObservedHead::Owned(_), _) =
                revisions::head::classify(raw.parse().ok().as_ref(), config)
        {
            heads.insert(key, Box::new(head));
        }
    };
    scope.list(&params, each).await?;
    Ok(heads)
}

/// A log is `None` if it has an entry from a backup, or of a deleted config of the same name.
async fn logs(scope: Scope<'_>, wanted: &Wanted) -> Result<BTreeMap<Key, Option<Log>>, ApiError> {
    let mut logs = BTreeMap::new();
    let each = |raw: Raw<PartialObjectMeta<Secret>>| {
        let Ok(meta) = raw.parse() else { return };
        let name = meta.labels().get(names::LABEL_CONFIG).cloned();
        let key = Key {
            namespace: meta.namespace().unwrap_or_default(),
            name: name.unwrap_or_default(),
        };
        if let Some((_, config)) = wanted.get(&key)
            && let Some((revision, entry, _)) = revisions::log::entry_of(&meta, config)
        {
            match logs.entry(key).or_insert_with(|| Some(Log::new())) {
                Some(log) if is_owned(&meta, config) => drop(log.insert(revision, entry)),
                log => *log = None,
            }
        }
    };
    scope.list(&revisions::log::selection(None), each).await?;
    Ok(logs)
}
