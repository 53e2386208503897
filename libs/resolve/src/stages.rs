//! Finds two stages side by side where a chain is needed.
//!
//! Each layer with `waitForRollout` waits by itself. If two of them bring the same value, the later
//! one decides, so a change arrives although the other stage has rejected it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::DistributedConfig;

use crate::{
    Notes, SourceRef, Sources, graph, notes::warning, provenance::Merged, shared::SharedRef,
};

/// A config whose trial a layer waits for.
struct Stage {
    config: SourceRef,
    /// The configs that it takes values from, and itself.
    upstream: BTreeSet<SourceRef>,
    /// Those of them whose trials it waits for.
    awaited: BTreeSet<SourceRef>,
}

impl Stage {
    fn of(config: SourceRef, sources: &Sources) -> Option<Self> {
        let stage = sources.config(&config)?;
        let mut upstream = graph::walk(stage, sources, |_| true).0;
        upstream.insert(config.clone());
        Some(Self {
            awaited: graph::walk(stage, sources, |target| target.wait_for_rollout).0,
            upstream,
            config,
        })
    }

    /// Whether a change of shared defaults can pass this stage without having passed `other`.
    fn bypasses(&self, other: &Self) -> bool {
        self.config != other.config
            && !self.awaited.contains(&other.config)
            && !self.upstream.is_disjoint(&other.upstream)
    }
}

/// Notes each waiting layer whose stage does not count, and warns of it.
pub fn check(root: &DistributedConfig, sources: &Sources, merged: &Merged, notes: &mut Notes) {
    let waiting = root.spec.layers.iter().filter_map(|layer| {
        let reference = SharedRef::of(root, layer.config_ref.as_ref()?)?;
        reference.waits.then_some((&layer.name, reference.config))
    });
    if waiting.clone().count() < 2 {
        return;
    }
    let stages: BTreeMap<_, _> = waiting
        .filter_map(|(layer, config)| Some((layer, Stage::of(config, sources)?)))
        .collect();
    let mut overrides = BTreeSet::new();
    merged.tree.visit_leaves(&mut |_, leaf| {
        let mut layers =
            (leaf.layers().iter()).filter_map(|index| merged.layers.get(usize::from(*index)));
        if let Some(winner) = layers.next().filter(|layer| stages.contains_key(layer)) {
            overrides.extend(layers.map(|overridden| (winner, overridden)));
        }
    });
    for (winner, overridden) in overrides {
        if let Some((later, earlier)) = stages.get(winner).zip(stages.get(overridden))
            && later.bypasses(earlier)
        {
            let (later, earlier) = (&later.config.name, &earlier.config.name);
            let reason = format!(
                "a change arrives without having passed {earlier} (layer {overridden}), because this \
                 layer overrides it with values from the same defaults; to wait for both, make a \
                 chain: let {later} read {earlier} with waitForRollout, and read only {later} here"
            );
            notes.warn(warning(reason).layer(winner));
            notes.bypassed.push(overridden.clone());
        }
    }
}
