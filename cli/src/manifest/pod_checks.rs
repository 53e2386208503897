//! Checks pod templates against injection's rules, and against the configs beside them.
//!
//! What admission denies is a problem. All else is a warning, because the cluster may have objects
//! that the files lack.

use std::collections::BTreeSet;

use kube::core::{Selector, SelectorExt};
use quorate_crds::{DistributedConfig, ProtectedWorkload, WorkloadRef, names::RESTART_ON};
use quorate_injection::{
    InjectionProblem, LABEL, Parameters, Request, files, inject, misspelling,
    parameters::SETTINGS,
    platform,
    request::{PREFIX, list},
};
use quorate_protection::Settings;
use quorate_resolve::{SourceKind, SourceRef, Sources, required};
use serde_json::Value;

use super::{
    objects::{Finding, Foreign, Manifests, Object},
    pods::{CONFIGS, Template, account, names, volume_annotation, volume_source},
    rollout_checks, waves,
};
use crate::format::some_of;

/// What the checks have found.
#[derive(Debug, Default)]
pub struct PodFindings {
    /// The API server would deny these pods.
    pub problems: Vec<Finding>,
    /// These pods and configs probably do not work together.
    pub warnings: Vec<Finding>,
}

/// Checks all pod templates. With `allow_missing`, names may refer to objects outside the files.
#[must_use]
pub fn check(manifests: &Manifests, allow_missing: bool) -> PodFindings {
    let configs = manifests.configs().map(|object| Config {
        object,
        decoded: object.config().ok(),
    });
    let checker = Checker {
        manifests,
        sources: manifests.sources().0,
        configs: configs.collect(),
        allow_missing,
    };
    let templates: Vec<_> = manifests.others.iter().flat_map(Template::all_of).collect();
    let mut found = PodFindings::default();
    for template in &templates {
        Checker::admission(template, &mut found);
        found.warnings.extend(checker.unknown_configs(template));
        found.warnings.extend(ignored_settings(template));
        for config in checker.beside(template.owner) {
            let pair = config.decoded.as_ref().map(|decoded| Pair {
                template,
                object: config.object,
                config: decoded,
            });
            let warnings = pair.into_iter().flat_map(|pair| checker.mismatches(&pair));
            found.warnings.extend(warnings);
        }
    }
    for Config { object, decoded } in &checker.configs {
        let beside = templates.iter();
        let beside: Vec<_> = beside
            .filter(|it| it.owner.is_beside(&object.node))
            .collect();
        let warnings = decoded
            .iter()
            .flat_map(|config| rollout_checks::of(object, config, &beside));
        found.warnings.extend(warnings);
        found.warnings.extend(waves::of(object, &beside));
    }
    if !allow_missing && !templates.is_empty() {
        let configs = checker.configs.iter();
        let warnings = configs.flat_map(|config| checker.unknown_workloads(config));
        found.warnings.extend(warnings);
    }
    found
}

/// The annotations that do not exist, and the settings of protection whose values the operator
/// would ignore.
fn ignored_settings(template: &Template<'_>) -> Vec<Finding> {
    let (owner, mut found) = (template.owner, Vec::new());
    let can_be_protected =
        ["Deployment", "StatefulSet", "DaemonSet"].contains(&owner.text(&["kind"]));
    let workload = owner.node.value();
    let holders = [&workload, &template.pod].into_iter();
    let annotations = holders.filter_map(|holder| holder["metadata"]["annotations"].as_object());
    let names: BTreeSet<&str> = annotations.flatten().map(|(name, _)| &**name).collect();
    for name in names {
        let field = ["metadata", "annotations", name];
        let values = [Some(owner.text(&field)), template.annotation(name).as_str()];
        let alone = Settings::read(|asked| if asked == name { values } else { [None; 2] });
        let of_value = alone.warnings.into_iter().filter(|_| can_be_protected);
        found.extend(of_value.chain(misspelling(name)).map(|reason| {
            if owner.text(&field).is_empty() {
                template.at_annotation(name, reason)
            } else {
                owner.finding(&field, reason)
            }
        }));
    }
    found
}

struct Config<'m> {
    object: &'m Object,
    /// `None` if it is malformed, which has a problem of its own.
    decoded: Option<DistributedConfig>,
}

struct Checker<'m> {
    manifests: &'m Manifests,
    sources: Sources,
    configs: Vec<Config<'m>>,
    allow_missing: bool,
}

impl Checker<'_> {
    fn beside(&self, owner: &Foreign) -> impl Iterator<Item = &Config<'_>> {
        let all = self.configs.iter();
        all.filter(|config| owner.is_beside(&config.object.node))
    }

    /// Runs injection as the cluster would.
    fn admission(template: &Template<'_>, found: &mut PodFindings) {
        let mut pod = template.pod.clone();
        let label = &template.pod["metadata"]["labels"][LABEL];
        if label.is_boolean() {
            let reason = format!("the label {LABEL} must be a string: put its value in quotes");
            let at_label = template.finding(&["metadata", "labels", LABEL], reason);
            found.problems.push(at_label);
        }
        for problem in inject(&mut pod, &Parameters::default())
            .err()
            .into_iter()
            .flatten()
        {
            let annotation = format!("{PREFIX}{}", problem.annotation.as_deref().unwrap_or(""));
            if depends_on_defaults(&problem, template) {
                let reason = format!("with the chart's defaults, {problem}");
                found
                    .warnings
                    .push(template.at_annotation(&annotation, reason));
            } else {
                let reason = problem.to_string();
                found
                    .problems
                    .push(template.at_annotation(&annotation, reason));
            }
        }
    }

    /// The names of configs that the files do not have, as a prefix of kustomize leaves them.
    fn unknown_configs(&self, template: &Template<'_>) -> Vec<Finding> {
        if self.allow_missing || self.configs.is_empty() {
            return Vec::new();
        }
        let beside = self.beside(template.owner);
        let known: Vec<&str> = beside.map(|of| of.object.reference.name.as_str()).collect();
        let others = match known.len() {
            0 => "none in this namespace".to_owned(),
            _ => some_of(&known),
        };
        let unknown = |field: &str, name: &str| {
            (!known.contains(&name))
                .then(|| format!("{field} names the config {name}, but the files have {others}"))
        };
        let mut found = Vec::new();
        for name in names(template.annotation(CONFIGS)) {
            found.extend(unknown(CONFIGS, name).map(|why| template.at_annotation(CONFIGS, why)));
        }
        for (index, name) in template.mounted_heads() {
            let field = ["spec", "volumes", &index.to_string()];
            found.extend(unknown("the volume", name).map(|why| template.finding(&field, why)));
        }
        let field = ["metadata", "annotations", RESTART_ON];
        for name in names(&template.owner.text(&field).into()) {
            found.extend(unknown(RESTART_ON, name).map(|why| template.owner.finding(&field, why)));
        }
        found
    }

    fn unknown_workloads(&self, config: &Config<'_>) -> Vec<Finding> {
        let restart = config.decoded.iter().flat_map(|of| &of.spec.restart);
        let (object, mut found) = (config.object, Vec::new());
        let is_missing = |workload: &WorkloadRef| {
            let kind = format!("{:?}", workload.kind);
            let mut others = self.manifests.others.iter();
            !others.any(|other| other.is(&kind, &workload.name) && other.is_beside(&object.node))
        };
        let protected = config.decoded.iter().flat_map(|of| &of.spec.workload);
        for workload in protected
            .map(ProtectedWorkload::reference)
            .filter(is_missing)
        {
            let reason = format!("spec.workload: the files have no {workload}");
            found.push(object.finding(object.node.walk(&["spec", "workload"]).0, reason));
        }
        for (index, workload) in restart.flat_map(|of| &of.workloads).enumerate() {
            if is_missing(workload) {
                let path = ["spec", "restart", "workloads", &index.to_string()];
                let reason =
                    format!("spec.restart.workloads[{index}]: the files have no {workload}");
                found.push(object.finding(object.node.walk(&path).0, reason));
            }
        }
        found
    }

    fn mismatches(&self, pair: &Pair<'_>) -> Vec<Finding> {
        let mut found: Vec<_> = pair.selector().into_iter().collect();
        if pair.is_named() {
            found.extend(pair.access().filter(|_| !self.is_bound(pair.template)));
            found.extend(pair.volumes(&self.sources));
            found.extend(pair.mode());
            found.extend(pair.sub_path());
        }
        found
    }

    /// Whether a binding in the files gives rights to the pod's account, in place of `spec.access`.
    fn is_bound(&self, template: &Template<'_>) -> bool {
        let is_account = |subject: &Value| {
            subject["kind"] == "ServiceAccount" && subject["name"] == account(&template.pod)
        };
        let binds_a_reader = |binding: &Foreign| {
            let role = ["kind", "name"].map(|field| binding.text(&["roleRef", field]));
            let mut roles = self.manifests.others.iter();
            let role = roles.find(|other| other.is(role[0], role[1]));
            // Charts bind their accounts to roles that have nothing to do with configs.
            role.is_none_or(|role| list(&role.node.value()["rules"]).iter().any(reads_secrets))
        };
        self.manifests.others.iter().any(|other| {
            other.text(&["kind"]).ends_with("RoleBinding")
                && other.is_beside(&template.owner.node)
                && list(&other.node.value()["subjects"]).iter().any(is_account)
                && binds_a_reader(other)
        })
    }
}

fn reads_secrets(rule: &Value) -> bool {
    let mut resources = list(&rule["resources"]).iter();
    resources.any(|resource| resource == "secrets" || resource == "*")
}

/// Whether a problem involves a setting that the pod leaves to the installation.
fn depends_on_defaults(problem: &InjectionProblem, template: &Template<'_>) -> bool {
    let text = problem.to_string();
    let mut settings = SETTINGS.iter().map(|name| format!("{PREFIX}{name}"));
    settings.any(|name| template.annotation(&name).is_null() && text.contains(&name))
}

/// A pod template, and a config of its namespace.
struct Pair<'a> {
    template: &'a Template<'a>,
    object: &'a Object,
    config: &'a DistributedConfig,
}

impl Pair<'_> {
    fn name(&self) -> &str {
        &self.object.reference.name
    }

    fn is_named(&self) -> bool {
        names(self.template.annotation(CONFIGS)).any(|name| name == self.name())
    }

    fn selector(&self) -> Option<Finding> {
        let (template, name, spec) = (self.template, self.name(), &self.config.spec);
        let selector = Selector::try_from(spec.selector.clone()?).ok()?;
        if !selector.matches(&template.labels()) {
            let reason = format!(
                "spec.selector of {name} ({selector}) does not match these labels, so the pods take no part in its rollouts"
            );
            let at_labels = template.finding(&["metadata", "labels"], reason);
            return self.is_named().then_some(at_labels);
        }
        let named: Vec<&str> = names(template.annotation(CONFIGS)).collect();
        let may_read = self.is_named()
            || named.is_empty() && (template.sidecar().is_some() || !spec.outputs.is_empty())
            || template
                .mounted_heads()
                .iter()
                .any(|(_, head)| *head == name);
        let instead = match named.len() {
            0 => format!("they have no annotation {CONFIGS}"),
            _ => format!("{CONFIGS} names {} and not {name}", some_of(&named)),
        };
        let reason = format!("spec.selector of {name} selects these pods, but {instead}");
        (!may_read).then(|| template.at_annotation(CONFIGS, reason))
    }

    fn access(&self) -> Option<Finding> {
        let (account, name) = (account(&self.template.pod), self.name());
        let mut granted = self
            .config
            .spec
            .access
            .iter()
            .flat_map(|of| &of.service_accounts);
        let reason = format!(
            "the pods cannot start unless their account may read {name}: add {account} to its spec.access.serviceAccounts"
        );
        (!granted.any(|granted| granted == account)).then(|| {
            self.template
                .finding(&["spec", "serviceAccountName"], reason)
        })
    }

    /// Compares the replaced volumes with the config. Injection reports those that do not exist.
    fn volumes(&self, sources: &Sources) -> Vec<Finding> {
        let annotation = volume_annotation(self.name());
        let all = list(&self.template.pod["spec"]["volumes"]);
        names(self.template.annotation(&annotation))
            .filter_map(|name| all.iter().find(|volume| volume["name"] == name))
            .filter_map(|volume| self.volume(volume, sources))
            .map(|reason| self.template.at_annotation(&annotation, reason))
            .collect()
    }

    fn volume(&self, volume: &Value, sources: &Sources) -> Option<String> {
        let (kind, name, settings) = volume_source(volume)?;
        let source = SourceRef {
            kind,
            namespace: self.object.reference.namespace.clone(),
            name: name.to_owned(),
        };
        let (own, config) = (required(self.config, &Sources::default()), self.name());
        let is_direct = |other: &SourceRef| other.kind != SourceKind::DistributedConfig;
        if !own.is_empty() && own.iter().all(is_direct) && !own.contains(&source) {
            return Some(format!(
                "{config} replaces a volume of {source}, but does not read it, so its changes reach no pod"
            ));
        }
        if !self.config.spec.files_from.is_empty() {
            return None;
        }
        let items = list(&settings["items"]).iter();
        let mut keys: Vec<&str> = items.filter_map(|item| item["key"].as_str()).collect();
        if keys.is_empty() {
            let all = sources.keys.get(&source)?.as_ref()?;
            keys.extend(all.0.keys().map(String::as_str));
        }
        keys.retain(|key| self.config.spec.files.iter().all(|file| file.path != *key));
        (!keys.is_empty()).then(|| {
            format!(
                "the volume has {}, which {config} does not publish: name {source} in its spec.filesFrom",
                some_of(&keys)
            )
        })
    }

    /// A container keeps a file that it mounts by `subPath` until it is restarted.
    fn sub_path(&self) -> Option<Finding> {
        let (template, name) = (self.template, self.name());
        let restart_on = template
            .owner
            .text(&["metadata", "annotations", RESTART_ON]);
        if self.config.spec.restart.is_some()
            || template.owner.text(&["kind"]).ends_with("Job")
            || names(&restart_on.into()).any(|config| config == name)
        {
            return None;
        }
        let annotation = volume_annotation(name);
        let containers = list(&template.pod["spec"]["containers"]).iter();
        let mut mounts = containers.flat_map(|container| list(&container["volumeMounts"]));
        let mount = mounts.find(|mount| {
            ["subPath", "subPathExpr"]
                .iter()
                .any(|field| mount[field].as_str().is_some_and(|path| !path.is_empty()))
                && names(template.annotation(&annotation)).any(|volume| mount["name"] == volume)
        })?;
        let reason = format!(
            "the mount at {} has a subPath, so changes arrive only with a restart: name the workload in spec.restart of {name}",
            mount["mountPath"]
        );
        // Injection gives every mount of a replaced volume a subPath.
        let is_injected = template.sidecar().is_some();
        (!is_injected).then(|| template.at_annotation(&annotation, reason))
    }

    /// Files belong to the sidecar's user. Only in a replaced volume may their group read them all.
    fn mode(&self) -> Option<Finding> {
        let template = self.template;
        let request = Request::of(&template.pod, &Parameters::default()).ok()?;
        let mut all = self.config.spec.files.iter();
        let file = all.find(|file| file.mode.is_some_and(|mode| mode & 0o044 == 0))?;
        let owner = platform::user(&request);
        let mounts = files::mounts(&request);
        let reader = files::peers(&request).into_iter().find(|peer| {
            peer.user != 0
                && peer.user.to_string() != owner
                && mounts.iter().any(|of| peer.gets(of))
        })?;
        let (name, user) = (self.name(), reader.user);
        let reason = format!(
            "user {user} cannot read {} of {name}, whose mode admits only the sidecar's user: set {PREFIX}user: \"{user}\", or the mode 0440",
            file.path
        );
        let is_replaced = template.annotation(&volume_annotation(name)).is_string();
        (!is_replaced).then(|| template.at_annotation(CONFIGS, reason))
    }
}

#[cfg(test)]
mod tests;
