//! Prepares the first runs of a leader: finds the urgent configs, and fills the caches of the
//! others from lists. A standby reads ahead, so that it only has to confirm versions when it is
//! elected.
//!
//! Every config still gets a whole run, which reads whatever these lists have not brought.

use std::{collections::BTreeSet, convert::Infallible, pin::pin, time::Duration};

use futures::future::join_all;
use quorate_client::ApiError;
use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    decide::{facts::Times, is_observed, is_urgent},
    observed::{SourceContent, config_ref},
};
use quorate_resolve::SourceRef;
use tokio::time::{Instant, sleep, timeout};

use super::first_assessments;
use crate::{
    Operator,
    api::scopes,
    observe::{self, ListedHeads, Scope, Versions},
    store::Priority,
};

/// A leader with fewer configs reads them by name, since each list goes through all Secrets.
const LISTS_FROM: usize = 32;

/// How long routine first runs wait for the lists: at least, and for each config.
const PATIENCE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(5));

/// The pause after a standby's reads: at least, and as a multiple of their duration.
const PAUSE: (Duration, u32) = (Duration::from_secs(30), 50);

/// What an operator has read ahead in one scope.
pub(super) struct Takeover<'a> {
    scope: Scope<'a>,
    heads: ListedHeads,
}

/// Keeps a standby's caches filled.
pub(super) async fn stand_by(operator: &Operator, takeovers: &mut [Takeover<'_>]) -> Infallible {
    loop {
        let (mut spent, mut is_warm) = (Duration::ZERO, true);
        for takeover in &mut *takeovers {
            operator
                .store
                .listed
                .reached(takeover.scope.namespace)
                .await;
            let began = Instant::now();
            if let Err(error) = takeover.read_ahead().await {
                tracing::debug!(%error, "this standby cannot read ahead");
                is_warm = false;
            }
            spent += began.elapsed();
        }
        operator.metrics.standby_warm.set(is_warm.into());
        sleep(PAUSE.0.max(spent * PAUSE.1)).await;
    }
}

/// Takes over. Call it before the first run: the call itself holds routine runs back, and hides
/// what was read as a standby.
pub(super) fn lead(takeovers: Vec<Takeover<'_>>) -> impl Future<Output = Vec<()>> {
    let begun = takeovers.into_iter().map(|takeover| {
        let Scope {
            operator,
            namespace,
        } = takeover.scope;
        operator.store.queue.hold_first_runs(namespace);
        Box::pin(takeover.lead(operator.store.take_contents(namespace)))
    });
    join_all(begun)
}

impl<'a> Takeover<'a> {
    pub fn of_all_scopes(operator: &'a Operator) -> Vec<Self> {
        let takeover = |namespace| Self {
            scope: Scope {
                operator,
                namespace,
            },
            heads: ListedHeads::default(),
        };
        scopes(&operator.namespaces)
            .into_iter()
            .map(takeover)
            .collect()
    }

    async fn read_ahead(&mut self) -> Result<(), ApiError> {
        self.heads.refresh(self.scope, 1).await?;
        for config in self.scope.published_configs() {
            observe::cache_sources(self.scope.operator, &config).await?;
        }
        Ok(())
    }

    async fn lead(self, contents: Vec<(SourceRef, u64, SourceContent)>) {
        let (scope, store) = (self.scope, &self.scope.operator.store);
        store.listed.reached(scope.namespace).await;
        let count = scope.published_configs().len();
        if count >= LISTS_FROM {
            store.assessments.open_batch(scope.namespace);
        }
        let mut lists = pin!(async {
            if count == 0 {
                return;
            }
            if let Err(error) = self.prepare(contents).await {
                tracing::info!(%error, "each config is read by itself");
            }
            store.access_listed.reached(scope.namespace).await;
        });
        let patience = PATIENCE.0 + PATIENCE.1 * u32::try_from(count).unwrap_or(u32::MAX);
        let is_late = timeout(patience, &mut lists).await.is_err();
        store.queue.release_first_runs(scope.namespace);
        tracing::debug!(scope.namespace, is_late, "routine reconciles begin");
        let rest = async {
            if is_late {
                lists.await;
            }
        };
        futures::join!(rest, first_assessments::run(scope));
    }

    async fn prepare(
        mut self,
        contents: Vec<(SourceRef, u64, SourceContent)>,
    ) -> Result<(), ApiError> {
        let (scope, store) = (self.scope, &self.scope.operator.store);
        let mut sources = BTreeSet::new();
        promote(scope, |key, config| {
            sources.extend(store.follow_references(config));
            if is_observed(config, Times::scaled(store.time_scale), store.clock.now()) {
                store.queue.lead_first_runs(key);
            }
            is_urgent(config, store.replicas(key).values())
        });
        let heads = self.heads.refresh(scope, LISTS_FROM);
        let versions = async {
            let versions = Versions::list(scope, sources).await?;
            promote(scope, |key, config| {
                config.status.as_ref().is_some_and(|status| {
                    let mut observed = status.observed_sources.iter();
                    status.revision.is_some() && versions.idle_head(key).is_none()
                        || observed.any(|(source, version)| !versions.has(source, version))
                })
            });
            for (source, epoch, content) in contents {
                let version = content.resource_version.as_deref().unwrap_or_default();
                if versions.has(&source.to_string(), version) {
                    store.cache_content(&source, epoch, content);
                }
            }
            Ok::<_, ApiError>(versions)
        };
        let (versions, listed) = futures::join!(versions, heads);
        let versions = versions?;
        self.heads.confirm(store, &versions);
        // The status of an older release names no sources, but its head does.
        promote(scope, |key, config| {
            config
                .status
                .iter()
                .all(|of| of.observed_sources.is_empty())
                && store.head(key).1.is_some_and(|snapshot| {
                    let (own, mut cause) = (config_ref(key).to_string(), snapshot.view.versions());
                    cause.any(|(source, version)| source != own && !versions.has(&source, &version))
                })
        });
        listed
    }
}

/// Moves the urgent configs among those that await their first run before the others.
fn promote(scope: Scope<'_>, mut is_urgent: impl FnMut(&Key, &DistributedConfig) -> bool) {
    let queue = &scope.operator.store.queue;
    for config in scope.configs() {
        let key = Key::of(&*config);
        if queue.awaits_first_run(&key) && is_urgent(&key, &config) {
            queue.schedule(key, Duration::ZERO, Priority::Change);
        }
    }
}
