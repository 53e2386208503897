//! One thing that a user does to a workload, and how it must end.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quorate_harness::test_env::condition;
use serde::Deserialize;
use serde_json::Value;

use super::{
    manifest::Manifest,
    site::Site,
    view::{View, has_copies, is_ready},
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Step {
    /// Whether the operator has no replica during the step.
    #[serde(default)]
    pub without_operator: bool,
    /// Replacements in the manifest, which is then applied.
    #[serde(default)]
    change: BTreeMap<String, String>,
    /// A script that runs next. `OLD_PODS` names the pods from before the step.
    run: Option<String>,
    /// A script that runs when a new version of the template has a pod.
    during: Option<String>,
    pub ends: End,
    /// Words in the message of the condition Ready at that end.
    because: Option<String>,
    /// What all pods answer afterwards.
    serves: Option<String>,
    /// How many new versions of the template get pods.
    rollouts: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum End {
    /// A newer revision is published, and has passed its bake time.
    Published,
    /// The config is well again, and no pod was replaced.
    Kept,
    /// A newer revision was taken back.
    RolledBack,
    /// The change waits for a person.
    Denied,
    /// The config reports a failing release.
    PodsFailing,
    /// The config leaves the workload at the version that a person chose.
    Held,
    /// The config is gone.
    Left,
    /// The pods use the sources themselves, and no config has a say.
    Unprotected,
}

impl End {
    /// The end that a config has newly reached, if any.
    fn of(config: &Value, before: &Value) -> Option<Self> {
        let has_risen = |field: &str| {
            let [now, before] = [config, before].map(|config| config["status"][field].as_i64());
            now > before
        };
        let is_failing = |config: &Value| condition(config, "Ready")["reason"] == "PodsFailing";
        let status = &config["status"];
        if config.is_null() {
            Some(Self::Left)
        } else if status["phase"] == "RolledBack" && has_risen("rolledBack") {
            Some(Self::RolledBack)
        } else if status["denied"].is_string() && status["denied"] != before["status"]["denied"] {
            Some(Self::Denied)
        } else if status["restarts"][0]["state"] == "Held" {
            Some(Self::Held)
        } else if is_failing(config) && !is_failing(before) {
            Some(Self::PodsFailing)
        } else {
            (is_published(config) && has_risen("revision")).then_some(Self::Published)
        }
    }
}

pub fn is_published(config: &Value) -> bool {
    config["status"]["phase"] == "Published" && is_ready(config)
}

impl Step {
    /// Takes the step at all sites, of which the first is the protected one, and waits for its end.
    pub fn take(&self, manifest: &mut Manifest, sites: &[Site<'_>], before: &[View]) -> Result<()> {
        manifest.replace(&self.change);
        for (site, before) in sites.iter().zip(before) {
            if !self.change.is_empty() {
                site.apply(manifest)?;
            }
            if let Some(script) = &self.run {
                site.run(script, before)?;
            }
        }
        if let Some(script) = &self.during {
            for (site, before) in sites.iter().zip(before) {
                site.until("a new pod", |view| view.versions != before.versions)?;
            }
            for (site, before) in sites.iter().zip(before) {
                site.run(script, before)?;
            }
        }
        self.check_end(&sites[0], before[0].config())?;
        if let Some(text) = &self.serves {
            self.check_pods(sites, manifest.replicas(), text)?;
        }
        ensure!(
            self.ends != End::Kept || sites[0].view().pod_uids() == before[0].pod_uids(),
            "a pod was replaced"
        );
        let rollouts = sites[0].view().versions.len() - before[0].versions.len();
        ensure!(
            self.rollouts.is_none_or(|expected| expected == rollouts),
            "{rollouts} new versions of the template have had pods"
        );
        Ok(())
    }

    fn check_end(&self, site: &Site<'_>, before: &Value) -> Result<()> {
        if self.ends == End::Unprotected {
            return Ok(());
        }
        let what = format!("the end {:?}", self.ends);
        if self.ends == End::Kept {
            return site
                .until(&what, |view| is_published(view.config()))
                .map(drop);
        }
        // A release is halted before its content is taken back.
        let is_final = |end| (end, self.ends) != (End::PodsFailing, End::RolledBack);
        let view = site.until(&what, |view| {
            End::of(view.config(), before).is_some_and(is_final)
        })?;
        let (end, ready) = (
            End::of(view.config(), before),
            condition(view.config(), "Ready"),
        );
        let message = ready["message"].as_str().unwrap_or_default();
        ensure!(
            end == Some(self.ends) && message.contains(self.because.as_deref().unwrap_or_default()),
            "expected {what}, but it is {end:?}: {}",
            view.config()["status"]
        );
        Ok(())
    }

    fn check_pods(&self, sites: &[Site<'_>], replicas: usize, text: &str) -> Result<()> {
        let needs_copies = !matches!(self.ends, End::Left | End::Unprotected);
        // Only a run with twins makes assertions that depend on the machine's speed.
        if needs_copies && sites.len() == 1 {
            return sites[0].until_all_serve_copies(replicas, text).map(drop);
        }
        let view = sites[0].until_all_serve(replicas, text)?;
        if needs_copies {
            ensure!(view.pods().all(has_copies), "a pod uses its sources");
        } else if self.ends == End::Unprotected {
            ensure!(!view.pods().any(has_copies), "a pod uses copies");
        }
        // Plain Kubernetes takes nothing back.
        let is_kept = !matches!(self.ends, End::RolledBack | End::Denied);
        for plain in sites[1..].iter().filter(|_| is_kept) {
            plain.until_all_serve(replicas, text)?;
        }
        Ok(())
    }
}
