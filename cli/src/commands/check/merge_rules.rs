//! Names each config whose files come out differently by the current
//! [merge rules](quorate_resolve::compat) than by those that have published it or a file that it
//! reads, and each change that an upgrade keeps held.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use futures::{StreamExt, stream};
use kube::{Api, ResourceExt};
use quorate_crds::{DistributedConfig, Phase, WorkloadState, head::Bundle, names};
use quorate_resolve::{
    Problems, Sources,
    compat::{MergeRules, Rules},
    difference::{keys_in_file, unvalidated},
    has_same_value,
    limits::MAX_HOPS,
    merge,
    shared::{SharedFile, SharedRef, wanted},
};

use super::{Checked, Finding, everywhere};
use crate::{
    cluster::{Cluster, list_readable},
    exit::Result,
    format::some_of,
    installation::VERSION,
    resolver::resolve,
    revision_store,
    values::reader,
};

/// The most keys that are named for one file.
const MAX_KEYS: usize = 20;

/// The configs that are read at once.
const AT_ONCE: usize = 8;

/// Returns a finding for each such config, or one that there is none.
pub(super) async fn check(cluster: &Cluster) -> Vec<Checked> {
    let params = kube::api::ListParams::default();
    let list = async |api: Api<DistributedConfig>| list_readable(&api, &params).await;
    let all = Api::all(cluster.client.clone());
    let listed = Box::pin(everywhere(cluster, list(all), list(cluster.configs())));
    let (configs, place) = match listed.await {
        Ok(listed) => listed,
        // The check of the CRDs says so.
        Err(error) if error.code() == Some(404) => return Vec::new(),
        Err(error) => return vec![Err(error)],
    };
    let forecast = Forecast {
        cluster,
        files: Mutex::default(),
    };
    let findings = stream::iter(&configs).map(async |config| {
        let name = format!(
            "{}/{}",
            config.namespace().unwrap_or_default(),
            config.name_any()
        );
        let held = has_held_change(config).then(|| HELD.to_owned());
        match Box::pin(forecast.of(config, 0)).await {
            Err(error) if held.is_none() => Some(Finding::Skipped(format!("{name}: {error}"))),
            outlook => {
                let news = outlook.ok().flatten().and_then(|of| of.news(config));
                let all: Vec<_> = held.into_iter().chain(news).collect();
                (!all.is_empty()).then(|| Finding::Warning(format!("{name}: {}", all.join("; "))))
            }
        }
    });
    let findings: Vec<_> = findings.buffered(AT_ONCE).collect().await;
    let mut findings: Vec<Checked> = findings.into_iter().flatten().map(Ok).collect();
    if findings.is_empty() {
        let message = format!("no config {place} depends on the rules of an earlier version");
        findings.push(Ok(Finding::Ok(message)));
    }
    findings
}

const HELD: &str = "a change that an earlier version has held stays away until you write its \
                    source again, or allow it";

fn has_held_change(config: &DistributedConfig) -> bool {
    let Some(status) = config.status.as_ref().filter(|of| of.revision.is_some()) else {
        return false;
    };
    if status.refused_sources.is_empty() {
        let is_held = (status.account.as_ref()).is_some_and(|of| of.state == WorkloadState::Held);
        return is_held && status.phase == Some(Phase::Failed);
    }
    (status.refused_sources.iter()).any(|of| of.by.as_deref() != Some(VERSION))
}

struct Forecast<'a> {
    cluster: &'a Cluster,
    /// What the current rules make of each shared file, if that differs.
    files: Mutex<BTreeMap<SharedRef, Option<Arc<SharedFile>>>>,
}

/// A config as it is resolved now, and when it and the configs behind it have the current rules.
struct Outlook {
    sources: [Sources; 2],
    now: Bundle,
    later: std::result::Result<Bundle, Problems>,
}

impl Forecast<'_> {
    /// Returns `None` if no earlier rules have a share in a config's files.
    async fn of(&self, config: &DistributedConfig, hops: usize) -> Result<Option<Outlook>> {
        if config.spec.workload.is_some() || hops > MAX_HOPS {
            return Ok(None);
        }
        let cluster = &self.cluster.within(&config.namespace().unwrap_or_default());
        let name = names::head_name(&config.name_any());
        let Some(head) = revision_store::read(cluster, config, &name, names::HEAD_TYPE).await?
        else {
            return Ok(None);
        };
        let mut rules = MergeRules::of(&head.bundle).earlier();
        if rules.is_empty() && config.spec.config_refs().next().is_none() {
            return Ok(None);
        }
        let mut now = reader::read_whole(cluster, config).await?;
        let mut later = now.clone();
        for file in wanted(config, &now) {
            if let Some(new) = Box::pin(self.shared_file(&file, &now, hops)).await? {
                later.shared.insert(file, Ok(new));
            }
        }
        if rules.is_empty() && later.shared == now.shared {
            return Ok(None);
        }
        if rules.is_empty() {
            rules.push(Rules::CURRENT);
        }
        // A held edit shows its values only without the validation.
        let lenient = unvalidated(config);
        let files = rules.into_iter().find_map(|rules| {
            now.rules = rules;
            let mut forms = [config].into_iter().chain(&lenient);
            forms.find_map(|form| resolve(form, &now).ok())
        });
        Ok(files.map(|files| Outlook {
            now: files,
            later: resolve(config, &later),
            sources: [now, later],
        }))
    }

    async fn shared_file(
        &self,
        file: &SharedRef,
        sources: &Sources,
        hops: usize,
    ) -> Result<Option<Arc<SharedFile>>> {
        let files = || self.files.lock().unwrap_or_else(PoisonError::into_inner);
        let known = files().get(file).cloned();
        let (None, Some(Some(owner))) = (&known, sources.configs.get(&file.config)) else {
            return Ok(known.flatten());
        };
        let new = self.of(owner, hops + 1).await?.and_then(|outlook| {
            let later = file.pick(owner, &outlook.later.ok()?).ok()?;
            (file.pick(owner, &outlook.now).ok()? != later).then_some(later)
        });
        files().insert(file.clone(), new.clone());
        Ok(new)
    }
}

impl Outlook {
    fn news(&self, config: &DistributedConfig) -> Option<String> {
        let [now, later] = &self.sources;
        let changed = (later.shared.iter()).filter(|(file, new)| now.shared.get(file) != Some(new));
        let owners: Vec<_> = changed.map(|(file, _)| file.config.to_string()).collect();
        let edit = if owners.is_empty() {
            "its next edit".to_owned()
        } else {
            format!("the next edit of {}", some_of(&owners))
        };
        match &self.later {
            Ok(files) => Some(format!("{edit} {}", self.difference(config, files)?)),
            Err(problems) if owners.is_empty() => Some(format!(
                "{edit} is refused unless it corrects this: {problems}"
            )),
            Err(problems) => Some(format!(
                "{edit} is refused here unless you correct this: {problems}"
            )),
        }
    }

    fn difference(&self, config: &DistributedConfig, later: &Bundle) -> Option<String> {
        let merged = self
            .sources
            .each_ref()
            .map(|sources| merge(config, sources).ok());
        let mut parts = Vec::new();
        for file in &config.spec.files {
            let both = self
                .now
                .files
                .get(&file.path)
                .zip(later.files.get(&file.path));
            let Some((old, new)) = both.filter(|(old, new)| old.bytes != new.bytes) else {
                continue;
            };
            let what = if has_same_value(file, &old.bytes, &new.bytes) {
                "another spelling"
            } else {
                "other values"
            };
            let keys = match &merged {
                [Some(old), Some(new)] => keys_in_file(file, [&old.tree, &new.tree]),
                _ => Vec::new(),
            };
            parts.push(format!("{what} in {}{}", file.path, key_list(&keys)));
        }
        let mut pairs = self.now.files.values().zip(later.files.values());
        if pairs.any(|(old, new)| old.mode != new.mode) {
            parts.push("the files with a Secret's value the mode 0444".to_owned());
        }
        (!parts.is_empty()).then(|| format!("gives {}", parts.join(", and ")))
    }
}

fn key_list(keys: &[String]) -> String {
    match keys.split_at_checked(MAX_KEYS) {
        _ if keys.is_empty() => String::new(),
        Some((first, rest @ [_, ..])) => format!(" ({} and {} more)", first.join(", "), rest.len()),
        _ => format!(" ({})", keys.join(", ")),
    }
}
