//! Records whose changes are refused, so that an upgrade releases none of them.
//!
//! A new version may accept what the last one has refused, for many reasons: other merge rules,
//! another idea of an accident, a mended check. None of them is known here. A change that another
//! version has refused stays away for as long as its source has the same version.

mod compat;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{Cause, DistributedConfig, RefusedSource, head::hex};
use quorate_resolve::{
    ProblemKind, Problems, SourceKind, SourceRef, Sources,
    inputs::{Input, edit_by_object},
};
use sha2::{Digest, Sha256};

use super::Findings;
use crate::{
    Key,
    decide::{facts::shared_digest, sources::Hold},
    observed::{SourceSnapshot, config_ref, is_generated, versioned},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A version for each name.
type Versions = BTreeMap<String, String>;

/// The refusals of one run.
pub struct Refusals {
    /// The name of the config, which stands for its edit.
    edit: String,
    /// The present version of the edit, and of each source that is judged by itself.
    versions: Versions,
    /// What an earlier version has refused, and nobody has written since.
    pub earlier: Vec<RefusedSource>,
}

impl Refusals {
    /// Compares the status with the sources that a run has read.
    #[must_use]
    pub fn of(config: &DistributedConfig, sources: &SourceSnapshot, view: &Cause) -> Self {
        let mut own = Self {
            edit: Self::name_of_edit(config),
            versions: versions(config, sources, &view.versions().collect()),
            earlier: Vec::new(),
        };
        let Some(status) = &config.status else {
            return own;
        };
        // The operator itself writes the spec of a generated config.
        let has_same_spec =
            status.observed_generation == config.metadata.generation || is_generated(config);
        let mut stored = status.refused_sources.clone();
        if stored.is_empty()
            && has_same_spec
            && let Some(names) = compat::refused_sources(status)
        {
            let seen = versions(config, sources, &status.observed_sources);
            stored = entries(own.parts(config, names), &seen, compat::VERSION);
        }
        let is_unwritten = |of: &RefusedSource| own.versions.get(&of.source) == Some(&of.version);
        // A new edit takes the Secrets along that have waited with the last one.
        let has_new_edit = (stored.iter()).any(|of| of.source == own.edit && !is_unwritten(of));
        stored.retain(|of| !has_new_edit && is_unwritten(of) && of.by.as_deref() != Some(VERSION));
        own.earlier = stored;
        own
    }

    /// The name by which the edit of a config is listed.
    #[must_use]
    pub fn name_of_edit(config: &DistributedConfig) -> String {
        config_ref(&Key::of(config)).to_string()
    }

    /// Those of the earlier refusals that stay, given what this version makes of a config with a
    /// sidecar. If it too has refused the change from the start, any correction lets that pass.
    #[must_use]
    pub fn remaining(&self, problems: Option<&Problems>, is_held: bool) -> Vec<RefusedSource> {
        let earlier = self.earlier.iter().cloned();
        match problems {
            _ if is_held => earlier.map(carried).collect(),
            None => Vec::new(),
            Some(problems) if is_refusal(problems) => {
                earlier.filter(|of| of.by.is_none()).collect()
            }
            Some(_) => earlier.collect(),
        }
    }

    /// The list for the status, after a run with these findings and problems.
    #[must_use]
    pub fn recorded(
        &self,
        config: &DistributedConfig,
        findings: &Findings,
        problems: Option<&Problems>,
    ) -> Vec<RefusedSource> {
        let namespace = Key::of(config).namespace;
        let lacking = findings.lacking.iter();
        let lacking: BTreeMap<_, _> = lacking
            .map(|of| (of.source.within(&namespace).to_string(), &of.hold))
            .collect();
        let mut all = findings.refused.clone();
        if config.spec.workload.is_some() {
            let is_unjudged = findings.sources.is_none();
            all.extend(self.earlier.iter().cloned().map(carried));
            all.retain(|of| is_unjudged || lacking.contains_key(&of.source));
        }
        let unfit = lacking
            .iter()
            .filter(|(_, hold)| ***hold == Some(Hold::Unfit));
        let mut names: BTreeSet<_> = unfit.map(|(name, _)| name.clone()).collect();
        if names.is_empty() && problems.is_some_and(is_refusal) {
            let lacks_edit = (findings.independence.as_ref()).is_some_and(|of| of.lacks_edit);
            let edit = lacks_edit.then(|| self.edit.clone());
            names = self.parts(config, findings.waiting.iter().cloned().chain(edit));
        }
        names.retain(|name| all.iter().all(|known| known.source != *name));
        all.extend(entries(names, &self.versions, VERSION));
        all
    }

    /// The entries that stand for these waiting sources. If none waits, the spec does.
    fn parts(
        &self,
        config: &DistributedConfig,
        waiting: impl IntoIterator<Item = String>,
    ) -> BTreeSet<String> {
        let (mut parts, others): (BTreeSet<_>, BTreeSet<_>) =
            (waiting.into_iter()).partition(|name| self.versions.contains_key(name));
        if config.spec.workload.is_none() && (parts.is_empty() || !others.is_empty()) {
            parts.insert(self.edit.clone());
        }
        parts
    }
}

/// Whether problems need a correction. A missing source may come by itself.
fn is_refusal(problems: &Problems) -> bool {
    (problems.0.iter()).any(|problem| problem.kind != ProblemKind::SourceMissing)
}

fn carried(refused: RefusedSource) -> RefusedSource {
    RefusedSource {
        by: None,
        ..refused
    }
}

fn entries(names: BTreeSet<String>, versions: &Versions, by: &str) -> Vec<RefusedSource> {
    let entry = |source: String| {
        Some(RefusedSource {
            version: versions.get(&source)?.clone(),
            source,
            by: Some(by.to_owned()),
        })
    };
    names.into_iter().filter_map(entry).collect()
}

/// The versions of a config's parts, given those that were `observed` of its objects. Each covers
/// the layers, files and rules of the spec, since the correction may be there.
fn versions(config: &DistributedConfig, sources: &SourceSnapshot, observed: &Versions) -> Versions {
    let inputs = Input::all(config);
    let is_judged_alone = |source: &SourceRef| {
        let mut own = inputs.iter().filter(|of| of.object() == Some(source));
        config.spec.workload.is_some()
            || source.kind == SourceKind::Secret
            || own.any(|input| input.is_independent)
    };
    let spec = edit_by_object(config, &Sources::default(), |_| "");
    let spec = spec
        .get(&config_ref(&Key::of(config)))
        .map_or("", String::as_str);
    let start = Sha256::new().chain_update(spec);
    let (mut all, mut edit) = (Versions::new(), start.clone());
    for (source, name) in versioned(config, &sources.content) {
        // The published Secret of a shared config is also written when its files stay.
        let files = sources.content.shared.keys();
        let version: String = if name == source.to_string() {
            observed.get(&name).cloned().unwrap_or_default()
        } else {
            let own = files.filter(|file| file.config == source);
            own.filter_map(|file| shared_digest(sources, file))
                .collect()
        };
        if is_judged_alone(&source) {
            let digest = start.clone().chain_update(version).finalize();
            all.insert(source.to_string(), hex(&digest[..8]));
        } else {
            edit.update(format!("{source} {version}\n"));
        }
    }
    if config.spec.workload.is_none() {
        all.insert(Refusals::name_of_edit(config), hex(&edit.finalize()[..8]));
    }
    all
}
