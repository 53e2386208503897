//! Brings a sidecar's config together with the other readers of its sources, and with the other
//! configs of its pods.

use std::{collections::BTreeSet, time::Duration};

use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    decide::{
        Desired,
        facts::{RolloutInputs, Sharing, Turn},
        sources::{
            config_reader::{ConfigReader, SharedReads},
            turns,
        },
    },
    observed::{
        HeadSnapshot,
        peers::{Outcome, Stance},
    },
    status::{Findings, Independence},
};

use crate::store::Store;

/// How soon a config asks again while the other readers have no verdict.
const RECHECK: Duration = Duration::from_secs(2);

/// Names another reader that has failed with a change of one of these sources.
pub(super) fn failure_elsewhere(
    store: &Store,
    key: &Key,
    is_wanted: impl Fn(&Stance) -> bool,
) -> Option<String> {
    let own = store.peer(key)?;
    let mut stances = own.sources.iter().filter(|stance| is_wanted(stance));
    stances.find_map(|own| turns::failure_elsewhere(own, &store.failed_readers(key, &own.source)))
}

/// Whether no pod of a config has an edit yet that other readers may try first.
pub(super) fn has_untried_edit(store: &Store, key: &Key) -> bool {
    let is_untried = |stance: &Stance| {
        stance.outcome == Outcome::Lacking
            && !store.other_readers(key, &stance.source).peers.is_empty()
    };
    store
        .peer(key)
        .is_some_and(|own| own.sources.iter().any(is_untried))
}

/// One run of a config.
pub(super) struct Sharer<'a> {
    pub store: &'a Store,
    pub config: &'a DistributedConfig,
    /// What it reads; `None` if it takes no turns.
    pub reads: Option<SharedReads>,
    /// The content of all sources, if they have any.
    pub written: Option<&'a Desired>,
    pub independence: Option<Box<Independence>>,
}

impl Sharer<'_> {
    fn reader<'a>(
        &'a self,
        snapshot: &'a HeadSnapshot,
        inputs: &'a RolloutInputs,
    ) -> Option<ConfigReader<'a>> {
        let independence = self.independence.as_ref();
        Some(ConfigReader {
            config: self.config,
            reads: self.reads.as_ref()?,
            head: snapshot.head()?,
            log: &snapshot.log,
            written: self.written,
            passed_rollback: independence.and_then(|of| of.rollback.as_ref()),
            has_own_values: independence.is_some_and(|of| of.has_own_values),
            inputs,
        })
    }

    fn beside_other_configs(&self, snapshot: &HeadSnapshot, inputs: &RolloutInputs) -> Sharing {
        let namespace = Key::of(self.config).namespace;
        let pods = inputs.pods.staying_followers();
        let names: BTreeSet<_> = pods.flat_map(|pod| &pod.health.other_configs).collect();
        let others = names.into_iter().filter_map(|name| {
            let (namespace, name) = (namespace.clone(), name.clone());
            self.store.head(&Key { namespace, name }).1
        });
        let others: Vec<_> = others.collect();
        let heads: Vec<_> = others.iter().filter_map(HeadSnapshot::head).collect();
        (snapshot.head()).map_or_default(|own| Sharing::beside(own, &heads, inputs))
    }

    /// Adds what the others mean for the `chosen` content.
    pub fn add_to(
        &self,
        inputs: &mut RolloutInputs,
        snapshot: &HeadSnapshot,
        chosen: Option<&Desired>,
    ) {
        let (store, key) = (self.store, Key::of(self.config));
        inputs.sharing = self.beside_other_configs(snapshot, inputs);
        self.tell_others(snapshot, inputs);
        let Some((reads, chosen)) = self.reads.as_ref().zip(chosen) else {
            return;
        };
        let is_candidate = (snapshot.active_rollout())
            .is_none_or(|active| chosen.is_known_as(&active.proposal.hash, active.inputs.as_ref()));
        let lead_time = store
            .queue
            .began()
            .map_or(0, |began| began.elapsed().as_secs());
        let (turn, can_wait) = self.reader(snapshot, inputs).map_or_default(|reader| {
            let others_of = |source: &_| store.other_readers(&key, source);
            (
                reader.turn(chosen, lead_time.cast_signed(), others_of),
                reader.has_pods(),
            )
        });
        let sharing = &mut inputs.sharing;
        (sharing.turn, sharing.can_wait) = (turn, can_wait);
        sharing.digests =
            (is_candidate && ConfigReader::has_edit(chosen)).then(|| reads.digests.clone());
        sharing.is_shared = (reads.stances.iter()).any(|of| store.is_shared(&key, &of.source));
    }

    /// Records what the config has made of its sources. A protected workload does that by itself.
    pub fn tell_others(&self, snapshot: &HeadSnapshot, inputs: &RolloutInputs) {
        if self.config.spec.workload.is_none() {
            let reader = self.reader(snapshot, inputs).filter(ConfigReader::has_pods);
            self.store
                .set_peer(&Key::of(self.config), reader.map(|reader| reader.peer()));
        }
    }

    /// Adds what the status says of the others, and when to ask them again.
    pub fn report(&self, snapshot: &HeadSnapshot, inputs: &RolloutInputs, findings: &mut Findings) {
        let Some(reader) = self.reader(snapshot, inputs) else {
            return;
        };
        let lacking = reader.lacking();
        let has_it = |stance: &Stance| !lacking.contains(&stance.source.to_string());
        findings.failure_elsewhere = failure_elsewhere(self.store, &Key::of(self.config), has_it);
        // A config without pods has nothing to decide until a failure is known, which wakes it.
        let is_open = inputs.sharing.can_wait || reader.rejection().is_some();
        let is_waiting = matches!(inputs.sharing.turn, Turn::Unknown | Turn::After(_));
        let recheck = (is_waiting && is_open).then_some(RECHECK);
        findings.recheck_after = findings.recheck_after.into_iter().chain(recheck).min();
    }
}
