//! The configs, counters and queues in manifests.

use quorate_crds::{DistributedCounterSpec, DistributedQueueSpec, field_path};
use serde::de::DeserializeOwned;

use crate::{
    commands::{
        lint::{self, diagnostics_text},
        render::{ResolvedConfig, check_paths, resolve_configs},
    },
    exit::{CliError, Result},
    format::Style,
    manifest::{
        crd,
        files::ManifestText,
        objects::{Finding, Foreign, Manifests},
    },
    printer::note,
};

/// What the manifests declare.
pub struct Project {
    pub configs: Vec<ResolvedConfig>,
    pub counters: Vec<(String, DistributedCounterSpec)>,
    pub queues: Vec<(String, DistributedQueueSpec)>,
}

impl Project {
    /// Fails with all problems, if there are any.
    pub fn of(texts: &[ManifestText], namespace: &str) -> Result<Self> {
        let (report, _) = lint::check(texts, namespace, false);
        lint::note_warnings(&report);
        let (mut problems, mut findings) = (report.problems, vec![]);
        let manifests = Manifests::of(texts, namespace);
        let counters = specs(&manifests, "DistributedCounter", &mut findings);
        let queues = specs(&manifests, "DistributedQueue", &mut findings);
        problems.extend(findings.iter().map(|finding| lint::line(finding, texts)));
        if !problems.is_empty() {
            let list = diagnostics_text(Style::default(), &problems);
            let message = format!("the manifests have problems:\n{}", list.trim_end());
            return Err(CliError::failed(message));
        }
        let configs = manifests.configs();
        for text in configs.filter_map(|one| lint::not_offline(one, &one.config().ok()?.spec)) {
            note(&text);
        }
        let configs = resolve_configs(texts, namespace, &[]);
        check_paths(&configs)?;
        Ok(Self {
            configs,
            counters,
            queues,
        })
    }
}

/// Returns the name and spec of each valid object of a kind, and reports the others.
fn specs<S: DeserializeOwned>(
    manifests: &Manifests,
    kind: &str,
    findings: &mut Vec<Finding>,
) -> Vec<(String, S)> {
    let mut specs = Vec::new();
    for Foreign { file, node } in &manifests.others {
        let mut value = node.value();
        let version = value["apiVersion"].as_str().unwrap_or_default();
        if value["kind"] != kind || !version.starts_with("quorate.io/") {
            continue;
        }
        let name = value["metadata"]["name"].as_str().map(str::to_owned);
        let mut report = |path: &[String], reason: String| {
            findings.push(Finding {
                file: *file,
                position: node.walk(path).0,
                object: name.as_ref().map(|name| format!("{kind} {name}")),
                reason,
            });
        };
        let violations = crd::check_as(kind, node);
        for crd::Violation { path, reason } in &violations {
            match &path[..] {
                [] => report(path, reason.clone()),
                _ => report(path, format!("{}: {reason}", field_path(path))),
            }
        }
        match (&name, serde_json::from_value(value["spec"].take())) {
            _ if !violations.is_empty() => {}
            (None, _) => report(&[], "metadata.name is required".to_owned()),
            (_, Err(error)) => report(&["spec".to_owned()], format!("spec: {error}")),
            (Some(name), Ok(spec)) => specs.push((name.clone(), spec)),
        }
    }
    specs
}
