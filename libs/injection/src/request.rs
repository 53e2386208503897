//! Reads a pod: its annotations, and the parts of its spec that matter for injection.

use std::{collections::BTreeMap, fmt};

use serde_json::Value;

use super::parameters::{Parameters, SETTINGS};

/// The label that requests a sidecar, if its value is `"true"`.
pub const LABEL: &str = "quorate.io/inject";
/// The prefix of all annotations.
pub const PREFIX: &str = "quorate.io/";
/// Name of the sidecar container.
pub const SIDECAR: &str = "quorate-sidecar";

/// A reason why a pod cannot get a sidecar. Its text is that of the admission policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InjectionProblem {
    /// The annotation to correct, without its prefix. `None`: the problem is in the spec.
    pub annotation: Option<String>,
    reason: String,
}

impl InjectionProblem {
    /// A problem of an annotation. `reason` continues a sentence that begins with its name.
    #[must_use]
    pub fn of(annotation: &str, reason: impl Into<String>) -> Self {
        Self {
            annotation: Some(annotation.to_owned()),
            reason: reason.into(),
        }
    }

    /// A problem of the pod's spec.
    #[must_use]
    pub fn of_spec(reason: impl Into<String>) -> Self {
        Self {
            annotation: None,
            reason: reason.into(),
        }
    }
}

impl fmt::Display for InjectionProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(annotation) = &self.annotation {
            write!(f, "{PREFIX}{annotation} ")?;
        }
        f.write_str(&self.reason)
    }
}

/// A pod, and the sidecar that its annotations request.
#[derive(Debug)]
pub struct Request<'v> {
    /// The annotations of Quorate, without their prefix.
    pub annotations: BTreeMap<String, String>,
    /// The values of [`SETTINGS`]: from the annotations, or else the defaults.
    pub settings: BTreeMap<&'static str, String>,
    /// Names of the configs to mount.
    pub configs: Vec<String>,
    /// The spec of the pod.
    pub spec: &'v Value,
}

impl<'v> Request<'v> {
    /// Reads a pod or pod template.
    ///
    /// # Errors
    /// Fails when the API server could not parse the pod.
    pub fn of(pod: &'v Value, parameters: &Parameters) -> Result<Self, Vec<InjectionProblem>> {
        if !is_well_formed(&pod["spec"]) {
            return Err(vec![InjectionProblem::of_spec(
                "the pod's spec cannot be read: it needs containers, and they, initContainers and volumes are lists of \
                 objects",
            )]);
        }
        let (mut annotations, mut problems) = (BTreeMap::new(), Vec::new());
        for (key, value) in pod["metadata"]["annotations"]
            .as_object()
            .into_iter()
            .flatten()
        {
            match (key.strip_prefix(PREFIX), value.as_str()) {
                (None, _) => {}
                (Some(name), Some(text)) => {
                    annotations.insert(name.to_owned(), text.to_owned());
                }
                (Some(name), None) => {
                    let reason = "must be a string: put its value in quotes";
                    problems.push(InjectionProblem::of(name, reason));
                }
            }
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        crate::compat::rename(&mut annotations);
        let setting = |name: &'static str| {
            let default = || match name {
                "startup" => crate::startup::default(&annotations, parameters).to_owned(),
                _ => parameters.get(name).to_owned(),
            };
            (name, annotations.get(name).cloned().unwrap_or_else(default))
        };
        let settings = SETTINGS.into_iter().map(setting).collect();
        let names = annotations.get("config").map_or_default(String::as_str);
        // A pod that wants only the local API has no config.
        let has_none = names.trim().is_empty() && annotations.contains_key("api");
        let configs = names
            .split(',')
            .filter(|_| !has_none)
            .map(|name| name.trim().to_owned())
            .collect();
        Ok(Self {
            annotations,
            settings,
            configs,
            spec: &pod["spec"],
        })
    }

    /// The value of an annotation.
    #[must_use]
    pub fn annotation(&self, name: &str) -> Option<&str> {
        self.annotations.get(name).map(String::as_str)
    }

    /// The annotations whose names have this prefix: the rest of the name, and the value.
    pub(crate) fn with_prefix(&self, prefix: &'static str) -> impl Iterator<Item = (&str, &str)> {
        let all = self.annotations.iter();
        all.filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
    }

    /// The value of a setting.
    #[must_use]
    pub fn setting(&self, name: &str) -> &str {
        self.settings.get(name).map_or_default(String::as_str)
    }

    /// Whether the pod mounts this config.
    #[must_use]
    pub fn has_config(&self, name: &str) -> bool {
        self.configs.iter().any(|config| config == name)
    }

    /// The containers of the pod.
    #[must_use]
    pub fn containers(&self) -> &'v [Value] {
        list(&self.spec["containers"])
    }

    /// The init containers of the pod.
    #[must_use]
    pub fn init_containers(&self) -> &'v [Value] {
        list(&self.spec["initContainers"])
    }

    /// The volumes of the pod.
    #[must_use]
    pub fn volumes(&self) -> &'v [Value] {
        list(&self.spec["volumes"])
    }

    /// Whether the pod has a sidecar already.
    #[must_use]
    pub fn is_injected(&self) -> bool {
        self.init_containers()
            .iter()
            .any(|container| container["name"] == SIDECAR)
    }

    /// Whether the sidecar starts before all other init containers.
    #[must_use]
    pub fn is_first(&self) -> bool {
        self.setting("order") == "first"
    }

    /// The annotations of hooks that run a program.
    pub fn exec_hooks(&self) -> impl Iterator<Item = &'static str> {
        ["check-exec", "notify-exec"]
            .into_iter()
            .filter(|name| self.annotations.contains_key(*name))
    }

    /// The volume with the programs of the user.
    #[must_use]
    pub fn tools(&self) -> Option<&'v Value> {
        let name = self.annotation("tools-volume")?;
        self.volumes().iter().find(|volume| volume["name"] == name)
    }
}

/// Whether a spec has the structure that the other functions rely on.
fn is_well_formed(spec: &Value) -> bool {
    let are_objects = |value: &Value| {
        value.is_null() || value.is_array() && list(value).iter().all(Value::is_object)
    };
    let mut containers = list(&spec["containers"])
        .iter()
        .chain(list(&spec["initContainers"]));
    !list(&spec["containers"]).is_empty()
        && ["containers", "initContainers", "volumes"]
            .iter()
            .all(|name| are_objects(&spec[*name]))
        && containers.all(|container| are_objects(&container["volumeMounts"]))
        && (spec["resources"]["limits"].is_null() || spec["resources"]["limits"].is_object())
        && (spec["securityContext"].is_null() || spec["securityContext"].is_object())
}

/// The items of a list; none if the value is not a list.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or_default(Vec::as_slice)
}
