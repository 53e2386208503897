//! Relates a config to the protected workloads that read its outputs. The status of each tells of
//! the other: the config reports the workload's verdict, and the workload names the layer.
//!
//! A workload's own status says what it reads, so this is known before its first run.

use std::{collections::BTreeMap, sync::Arc};

use quorate_crds::DistributedConfig;
use quorate_resolve::workload::Source;

use super::{Inner, Store};
use quorate_judge::{
    Key,
    observed::{
        SourceSnapshot,
        outputs::{observed_version, source, source_of},
    },
};

fn outputs(config: &DistributedConfig) -> impl Iterator<Item = Source> {
    (config.spec.outputs.iter()).map(|output| source(output.kind, &output.name))
}

fn reads(reader: &DistributedConfig, writer: &DistributedConfig) -> bool {
    outputs(writer).any(|source| observed_version(reader, &source).is_some())
}

impl Store {
    /// Records for the present run which protected workloads read the outputs of a config.
    pub fn note_output_readers(&self, config: &DistributedConfig) {
        let readers = self.output_readers(&self.lock(), config);
        self.amend_delivery(config, |known| known.output_readers = readers);
    }

    fn output_readers(
        &self,
        inner: &Inner,
        writer: &DistributedConfig,
    ) -> Vec<Arc<DistributedConfig>> {
        let keys = self.protections.configs_in(&Key::of(writer).namespace);
        let all = keys.iter().filter_map(|key| inner.config(key));
        all.filter(|reader| reads(reader, writer))
            .cloned()
            .collect()
    }

    /// Those sources of a protected workload that are outputs, each with the config that writes it.
    #[must_use]
    pub fn output_writers(
        &self,
        namespace: &str,
        sources: &SourceSnapshot,
    ) -> BTreeMap<Source, Arc<DistributedConfig>> {
        // An output has a controller, and most workloads have no such source.
        if sources.owners.is_empty() {
            return BTreeMap::new();
        }
        let (inner, mut writers) = (self.lock(), BTreeMap::new());
        let own = (inner.entries.iter()).filter(|(key, _)| key.namespace == namespace);
        for config in own.filter_map(|(_, entry)| entry.config.as_ref()) {
            // The name of an output may be taken by an object that the config has never written.
            let is_taken = |source: &Source| {
                let mut shown = config.status.iter().flat_map(|status| &status.outputs);
                shown.any(|of| {
                    source_of(of) == *source && of.revision.is_none() && of.message.is_some()
                })
            };
            let written = outputs(config).filter(|source| {
                sources.owners.contains_key(&source.within(namespace)) && !is_taken(source)
            });
            writers.extend(written.map(|source| (source, Arc::clone(config))));
        }
        writers
    }

    /// Makes the configs at the other end of an output due, given the old and the new version of
    /// one config.
    pub(super) fn tell_across_outputs(
        &self,
        inner: &Inner,
        key: &Key,
        versions: [Option<&DistributedConfig>; 2],
    ) {
        let [old, new] = versions.map(|config| config?.status.as_ref());
        let known = || versions.into_iter().flatten();
        if known().any(|config| config.spec.workload.is_some()) {
            let all = inner.deliveries_in(&key.namespace);
            let with_outputs = all.filter(|(_, delivery)| !delivery.outputs.is_empty());
            let writers = with_outputs.filter(|(writer, _)| {
                let writer = inner.config(writer);
                writer.is_some_and(|writer| known().any(|reader| reads(reader, writer)))
            });
            for (writer, _) in writers.filter(|_| old != new) {
                self.queue.add(writer.clone());
            }
            return;
        }
        let [old, new] = [old, new].map(|status| {
            let status = status?;
            let change = status.account.as_ref()?.change.as_ref();
            Some((&status.outputs, change.map(|change| &change.sources)))
        });
        for writer in known().filter(|config| !config.spec.outputs.is_empty() && old != new) {
            for reader in self.output_readers(inner, writer) {
                self.queue.add(Key::of(&*reader));
            }
        }
    }
}
