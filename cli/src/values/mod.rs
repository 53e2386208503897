//! The values of configs, as far as the user's own rights show them.
//!
//! 1. [`reader`] reads the objects. One that the user may not read becomes an unknown part.
//! 2. [`trace`] resolves a config with the rest, and follows each value through shared configs.
//!    [`copies`] finds the values in files that are copied whole, and [`containers`] those that a
//!    protected workload gets.
//! 3. [`currency`] says whether the pods have what was written.
//! 4. [`explanation`] joins that with the published revision, if the user may read it, and
//!    [`stages`] with the revision on trial.
//! 5. [`catalog`] does all this for many configs, which [`search`] and [`compare`] then look at,
//!    together with the [`texts`] of their files.

pub mod answer;
pub mod catalog;
pub mod compare;
pub mod containers;
pub mod copies;
pub mod currency;
pub mod explanation;
pub mod listing;
pub mod lookup;
pub mod origin;
pub mod reader;
pub mod search;
pub mod stages;
#[cfg(test)]
mod tests;
pub mod texts;
pub mod trace;
#[cfg(test)]
mod truth;

use std::sync::Arc;

use kube::ResourceExt;
use quorate_crds::DistributedConfig;
use quorate_resolve::{SourceKind, SourceRef, Sources};

use self::{
    reader::Reader,
    trace::{Traced, Tracer},
};
use crate::{cluster::Cluster, exit::Result};

/// Reads the sources of one config, and resolves it.
pub async fn trace(cluster: &Cluster, config: &DistributedConfig) -> Result<Arc<Traced>> {
    let mut reader = Reader::new(cluster, Sources::default());
    Box::pin(reader.read(config)).await?;
    Ok(Tracer::default().trace(&reader.snapshot, &Arc::new(config.clone())))
}

/// The same, and also as it would be if each shared config had published what is written.
pub async fn trace_both(cluster: &Cluster, config: &DistributedConfig) -> Result<[Arc<Traced>; 2]> {
    let (mut reader, config) = (
        Reader::new(cluster, Sources::default()),
        Arc::new(config.clone()),
    );
    Box::pin(reader.read(&config)).await?;
    let traced = Tracer::default().trace(&reader.snapshot, &config);
    let written = if std::mem::take(&mut reader.snapshot.sources.shared).is_empty() {
        Arc::clone(&traced)
    } else {
        Tracer::default().trace(&reader.snapshot, &config)
    };
    Ok([traced, written])
}

/// A config as a source of other configs.
pub fn reference_to(config: &DistributedConfig) -> SourceRef {
    SourceRef {
        kind: SourceKind::DistributedConfig,
        namespace: config.namespace().unwrap_or_default(),
        name: config.name_any(),
    }
}
