//! Holds how far the published revision has reached outputs and workloads. The status is its
//! durable copy.

use std::{collections::BTreeMap, sync::OnceLock, time::Duration};

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{DistributedConfig, RestartState, RestartStatus, names};
use tokio::time::Instant;

use super::{Inner, Store};
use quorate_judge::{
    Key,
    observed::{Delivery, Template, outputs::remapped},
};

/// The shortest time between two passes over a config's outputs. Configs that read one another's
/// outputs, or a program that overwrites one, would otherwise keep the operator busy.
pub const OUTPUT_INTERVAL: Duration = Duration::from_secs(1);

/// The time of day, which does not jump: a corrected system clock must not fail a restart.
#[derive(Default)]
pub struct SteadyClock(OnceLock<(Timestamp, Instant)>);

impl SteadyClock {
    /// The time, as precise as a status stores it.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        let (start, started) = self.0.get_or_init(|| (Timestamp::now(), Instant::now()));
        let now = start.checked_add(started.elapsed()).unwrap_or(*start);
        Timestamp::from_microsecond(now.as_microsecond()).unwrap_or(now)
    }
}

impl Store {
    /// The outputs and restarts of a config: from memory, or after a start from its status.
    #[must_use]
    pub fn delivery(&self, config: &DistributedConfig) -> Delivery {
        let known = self.lock().deliveries.get(&Key::of(config)).cloned();
        known
            .filter(|known| known.config_uid == config.metadata.uid)
            .unwrap_or_else(|| Delivery::from_status(config))
    }

    /// Changes them, unless the config is gone.
    pub fn amend_delivery(&self, config: &DistributedConfig, amend: impl FnOnce(&mut Delivery)) {
        let (mut inner, key) = (self.lock(), Key::of(config));
        if inner.config(&key).is_some() {
            let known = inner.deliveries.entry(key).or_default();
            if known.config_uid != config.metadata.uid {
                *known = Delivery::from_status(config);
            }
            amend(known);
        }
    }

    /// Triggers the configs that have an output with the name of a changed ConfigMap or Secret.
    pub fn output_changed(&self, object: &Key) {
        let mut inner = self.lock();
        let from = inner.deliveries.range_mut(first_key(&object.namespace)..);
        for (key, delivery) in from.take_while(|(key, _)| key.namespace == object.namespace) {
            if delivery.outputs.iter().any(|of| of.name == object.name)
                && let Some(pass) = &mut delivery.pass
            {
                pass.is_outdated = true;
                self.queue.add_after(key.clone(), OUTPUT_INTERVAL);
            }
        }
    }

    /// Triggers all configs with outputs in a namespace (`None` is all). A new list has no event
    /// for an output that was deleted since the last watch.
    pub fn outputs_listed(&self, scope: Option<&str>) {
        for (key, delivery) in &mut self.lock().deliveries {
            if scope.is_none_or(|scope| scope == key.namespace)
                && let Some(pass) = &mut delivery.pass
            {
                pass.is_outdated = true;
                self.queue.add_after(key.clone(), OUTPUT_INTERVAL);
            }
        }
    }

    /// The restarts of a config, without the successes of workloads that have no pods: those are
    /// available with any content.
    #[must_use]
    pub fn restarts_with_pods(&self, config: &DistributedConfig) -> Vec<RestartStatus> {
        let mut restarts = self.delivery(config).restarts;
        let (inner, namespace) = (self.lock(), config.namespace().unwrap_or_default());
        restarts.retain(|restart| {
            !matches!(
                restart.state,
                RestartState::Restarted | RestartState::Unchanged
            ) || !inner
                .templates_in(&namespace)
                .any(|of| of.desired == 0 && of.uid == restart.uid)
        });
        restarts
    }

    /// When somebody last gave a restarted workload a new template that pins a revision before this
    /// one.
    #[must_use]
    pub fn template_changed_at(
        &self,
        config: &DistributedConfig,
        revision: i64,
    ) -> Option<Timestamp> {
        let (restarts, key) = (self.delivery(config).restarts, Key::of(config));
        let inner = self.lock();
        let versions = inner.templates_in(&key.namespace).filter(|version| {
            version.pin(&key.name).is_some_and(|pin| pin < revision)
                && (restarts.iter()).any(|restart| version.owner.as_ref() == Some(&restart.uid))
        });
        versions.filter_map(|version| version.created_at).max()
    }

    /// The configs that wait to restart a workload, and their annotations for its template.
    #[must_use]
    pub fn due_restarts(
        &self,
        namespace: &str,
        workload: &Template,
    ) -> BTreeMap<String, Vec<(String, i64)>> {
        let inner = self.lock();
        let due = inner
            .deliveries_in(namespace)
            .filter_map(|(key, delivery)| {
                let is_pending = |restart: &&RestartStatus| {
                    restart.uid == workload.uid
                        && restart.state == RestartState::Pending
                        && restart.pinned == workload.pin(&key.name)
                };
                let restart = delivery.restarts.iter().find(is_pending)?;
                // The status comes first, so that the next leader knows of every restart.
                let config = inner.config(key).filter(|of| of.spec.workload.is_none())?;
                let stored = config.status.as_ref()?;
                let is_stored = stored.restarts.iter().find(is_pending)?.due == restart.due
                    && remapped(&stored.outputs) == delivery.remapped();
                let pin = restart.due.filter(|_| restart.hash != delivery.hash);
                let remap = delivery
                    .remapped()
                    .filter(|new| Some(*new) > restart.remapped);
                // The config's last run may not have known all versions.
                let created_at = config.creation_timestamp().map(|time| time.0);
                let was_undone = inner
                    .templates_in(namespace)
                    .filter(|version| version.is_version_of(workload, created_at))
                    .any(|version| {
                        version.due_pin(&key.name, restart).is_some()
                            || remap.is_some() && version.remapped(&key.name) == remap
                    });
                let due = [(names::PIN_PREFIX, pin), (names::REMAP_PREFIX, remap)]
                    .into_iter()
                    .filter_map(|(prefix, number)| {
                        Some((format!("{prefix}{}", key.name), number?))
                    });
                (delivery.may_restart && is_stored && !was_undone)
                    .then(|| (key.name.clone(), due.collect()))
            });
        due.collect()
    }

    /// Whether the config or a source has changed since its run began.
    #[must_use]
    pub fn is_triggered(&self, key: &Key) -> bool {
        let inner = self.lock();
        inner
            .entries
            .get(key)
            .is_some_and(|entry| entry.triggered_at.is_some())
    }
}

impl Inner {
    pub(super) fn deliveries_in(&self, namespace: &str) -> impl Iterator<Item = (&Key, &Delivery)> {
        let from = self.deliveries.range(first_key(namespace)..);
        from.take_while(move |(key, _)| key.namespace == namespace)
    }
}

fn first_key(namespace: &str) -> Key {
    Key {
        namespace: namespace.to_owned(),
        name: String::new(),
    }
}
