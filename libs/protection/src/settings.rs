//! Reads the annotations of a protected workload that fill its generated config.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{
    ProtectedWorkload, Span, WorkloadRef,
    names::{PROTECT, PROTECT_RELEASES},
};
use quorate_injection::{problems::matches, protection_settings};
use serde_json::{Value, json};

/// The annotation in which the webhook answers a dry run with the operator's version.
pub const OPERATOR_VERSION: &str = "quorate.io/operator-version";

const GATE_METRICS: &str = "quorate.io/gate-metrics";

/// The most sources in a list, the most labels, and the most lines to ignore.
const MAX_SOURCES: usize = 64;
const MAX_LABELS: usize = 16;
const MAX_LINES: usize = 32;

/// The longest path of a gate, and the longest key of a label.
const MAX_PATH: usize = 2048;
const MAX_KEY: usize = 253;

/// What a value of `quorate.io/protect` asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// No protection.
    Off,
    /// Changes of sources get a canary.
    Sources,
    /// Changes of the pod template get one too.
    Releases,
}

impl Level {
    /// Returns `None` for a value without effect.
    #[must_use]
    pub fn parse(value: &str) -> Option<Self> {
        match value {
            "false" => Some(Self::Off),
            "true" => Some(Self::Sources),
            PROTECT_RELEASES => Some(Self::Releases),
            _ => None,
        }
    }
}

/// The annotations of a workload, or else of its pod template.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// What `quorate.io/protect` asks for.
    pub level: Option<Level>,
    /// The fields of the config's spec that the others set; null if none does.
    pub spec: Value,
    /// The port and the path at which the default gate reads metrics.
    pub metrics: Option<(u16, String)>,
    /// A warning for each annotation that is ignored.
    pub warnings: Vec<String>,
}

impl Settings {
    /// Reads the annotations of a workload.
    #[must_use]
    pub fn of(workload: &Value) -> Self {
        let holders = [workload, &workload["spec"]["template"]];
        Self::read(|name| holders.map(|holder| holder["metadata"]["annotations"][name].as_str()))
    }

    /// `values` returns an annotation of the workload, and of its pod template.
    pub fn read<'a>(values: impl Fn(&str) -> [Option<&'a str>; 2]) -> Self {
        let mut settings = Self {
            level: values(PROTECT).into_iter().flatten().find_map(Level::parse),
            ..Self::default()
        };
        for (name, (pattern, message)) in protection_settings() {
            let mut given = values(name).into_iter().flatten();
            let Some(value) = given.find(|value| !value.is_empty()) else {
                continue;
            };
            if name == GATE_METRICS
                && matches(value, pattern)
                && let Some(address) = address(value, "metrics")
            {
                settings.metrics = Some(address);
                continue;
            }
            match field(name, value, pattern) {
                Some(([section, key], value)) => settings.spec[section][key] = value,
                None => (settings.warnings).push(format!("{name} has no effect: it {message}")),
            }
        }
        settings
    }

    /// The spec of the generated config. `label` is what the namespace's label asks for.
    #[must_use]
    pub fn config_spec(&self, workload: &WorkloadRef, label: Level) -> Value {
        let mut spec = self.spec.clone();
        spec["workload"]["kind"] = json!(workload.kind);
        spec["workload"]["name"] = json!(workload.name);
        if self.level.unwrap_or(label) == Level::Releases {
            spec["workload"]["releases"] = true.into();
        }
        spec
    }

    /// The field `workload` of that spec.
    #[must_use]
    pub fn choices(&self, workload: &WorkloadRef, label: Level) -> ProtectedWorkload {
        let choices = self.config_spec(workload, label)["workload"].take();
        serde_json::from_value(choices).unwrap_or_else(|_| workload.clone().into())
    }
}

/// The field that an annotation sets, and its value; `None` if the API server would refuse that.
fn field(name: &str, value: &str, pattern: &str) -> Option<([&'static str; 2], Value)> {
    let single = || matches(value, pattern).then_some(value);
    let list = |limit: usize| {
        let items = value.split(',').filter(|item| !item.trim().is_empty());
        let items = items.map(|item| matches(item, pattern).then_some(item.trim()));
        let items: BTreeSet<_> = items.collect::<Option<_>>()?;
        (items.len() <= limit).then_some(items)
    };
    let lines = || {
        let texts = value.lines().map(str::trim).filter(|line| !line.is_empty());
        let texts = texts.map(|text| matches(text, pattern).then_some(text));
        let texts: Vec<_> = texts.collect::<Option<_>>()?;
        (1..=MAX_LINES).contains(&texts.len()).then_some(texts)
    };
    let span = || Some(json!(single()?.parse::<Span>().ok()?));
    Some(match name.strip_prefix("quorate.io/")? {
        "live" => (["workload", "live"], json!(list(MAX_SOURCES)?)),
        "copied" => (["workload", "copied"], json!(list(MAX_SOURCES)?)),
        "labels" => (["workload", "labels"], json!(labels(&list(MAX_LABELS)?)?)),
        "settle-time" => (["restart", "settleTime"], span()?),
        "bake-time" => (["rollout", "bakeTime"], span()?),
        "ignore-logs" => (["rollout", "ignoreLogs"], json!(lines()?)),
        "gate-http" => (["rollout", "gates"], json!([gate(single()?)?])),
        _ => return None,
    })
}

fn labels<'a>(items: &BTreeSet<&'a str>) -> Option<BTreeMap<&'a str, &'a str>> {
    let is_free = |(key, _): &(&str, &str)| {
        let is_own = key.starts_with("quorate.io/") || *key == "app.kubernetes.io/managed-by";
        !is_own && key.len() <= MAX_KEY
    };
    let pairs = items
        .iter()
        .map(|item| item.split_once('=').filter(is_free));
    pairs.collect()
}

fn gate(value: &str) -> Option<Value> {
    let (port, path) = address(value, "")?;
    Some(json!({"name": "http", "http": {"port": port, "path": path}}))
}

/// Splits `8080/health` into the port and the path.
fn address(value: &str, default_path: &str) -> Option<(u16, String)> {
    let (port, path) = value.split_once('/').unwrap_or((value, default_path));
    let port = port.parse().ok()?;
    (path.len() < MAX_PATH).then(|| (port, format!("/{path}")))
}

#[cfg(test)]
mod tests {
    use quorate_crds::{DistributedConfigSpec, WorkloadKind};

    use super::*;

    #[test]
    fn one_annotation_names_the_metrics() {
        for (value, path) in [
            ("9090", "/metrics"),
            ("9090/actuator/prometheus", "/actuator/prometheus"),
        ] {
            let settings =
                Settings::of(&json!({"metadata": {"annotations": {GATE_METRICS: value}}}));
            assert_eq!(
                (settings.metrics, settings.spec),
                (Some((9090, path.to_owned())), Value::Null)
            );
        }
    }

    #[test]
    fn annotations_fill_the_spec_and_the_workloads_own_come_first() {
        let own = json!({"quorate.io/bake-time": "90s", "quorate.io/copied": "all"});
        let of_pods = json!({
            PROTECT: "releases", "quorate.io/bake-time": "5m", "quorate.io/settle-time": "1m",
            "quorate.io/live": "secret/b, configmap/a,secret/b,", "quorate.io/gate-http": "8080/ok?a=1",
            "quorate.io/labels": "team=shop, example.com/tier=",
            "quorate.io/ignore-logs": "no relay, retrying\r\n\n  job * ended\n",
        });
        let settings = Settings::of(&json!({"metadata": {"annotations": own},
            "spec": {"template": {"metadata": {"annotations": of_pods}}}}));
        let web = WorkloadRef {
            kind: WorkloadKind::Deployment,
            name: "web".into(),
        };
        let spec = settings.config_spec(&web, Level::Off);
        assert_eq!(
            spec,
            json!({
                "workload": {"kind": "Deployment", "name": "web", "releases": true, "copied": ["all"],
                    "live": ["configmap/a", "secret/b"], "labels": {"team": "shop", "example.com/tier": ""}},
                "restart": {"settleTime": "1m"},
                "rollout": {"bakeTime": "1m30s", "ignoreLogs": ["no relay, retrying", "job * ended"],
                    "gates": [{"name": "http", "http": {"port": 8080, "path": "/ok?a=1"}}]},
            })
        );
        serde_json::from_value::<DistributedConfigSpec>(spec).unwrap();
        assert!(settings.warnings.is_empty());
        assert!(Settings::default().choices(&web, Level::Releases).releases);
        assert!(!Settings::default().choices(&web, Level::Sources).releases);
    }

    #[test]
    fn a_wrong_value_sets_nothing_and_gets_a_warning() {
        for (name, value) in [
            ("live", "flags"),
            ("copied", "secret/a,Secret/b"),
            ("settle-time", "60"),
            ("bake-time", "soon"),
            ("gate-http", "70000/"),
            ("gate-metrics", "70000/"),
            ("gate-metrics", "/metrics"),
            ("gate-http", "http://web/"),
            ("ignore-logs", " \n"),
            ("ignore-logs", &"x".repeat(257)),
            ("ignore-logs", &"x\n".repeat(33)),
            ("labels", "team"),
            ("labels", "quorate.io/kind=head"),
        ] {
            let name = format!("quorate.io/{name}");
            let settings = Settings::of(&json!({"metadata": {"annotations": {&name: value}}}));
            assert_eq!(settings.spec, Value::Null, "{value}");
            assert!(settings.warnings[0].starts_with(&name), "{value}");
        }
    }
}
