//! The parameters of injection, from the chart's ConfigMap: the image, and defaults for
//! annotations.

use std::collections::BTreeMap;

use serde_json::Value;

/// The parameters that a pod can override by an annotation of the same name.
pub const SETTINGS: [&str; 12] = [
    "path",
    "order",
    "startup",
    "port",
    "user",
    "group",
    "group-as",
    "memory-request",
    "memory-limit",
    "cpu-request",
    "cpu-limit",
    "volume-size",
];

/// The parameters that a pod cannot override.
const FIXED: [&str; 4] = ["image", PULL_POLICY, "listen", "log-format"];
const PULL_POLICY: &str = "image-pull-policy";

/// Is `hook` if the chart has found that the nodes can start pods by the hook, and absent
/// otherwise. `startup` is then `probe`.
pub(crate) const AUTO_STARTUP: &str = "auto-startup";

/// The parameters. Their default is that of the chart's values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameters(BTreeMap<String, String>);

/// A ConfigMap lacks this parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("its data has no {0}")]
pub struct MissingParameter(pub &'static str);

/// Whether a node would ask Docker Hub's account `quorate`, which is not the project's, for an
/// image. With a digest, the source does not matter. The chart's `_helpers.tpl` has the same rule.
fn is_unpublished(image: &str) -> bool {
    let hosts = ["docker.io/", "index.docker.io/", "registry-1.docker.io/"];
    let on_hub = hosts.iter().find_map(|host| image.strip_prefix(host));
    on_hub.unwrap_or(image).starts_with("quorate/") && !image.contains('@')
}

impl Default for Parameters {
    fn default() -> Self {
        // The release workflow names the image that it has pushed, by its digest.
        let image = option_env!("QUORATE_RELEASED_SIDECAR").unwrap_or(concat!(
            "quorate/quorate-sidecar:",
            env!("CARGO_PKG_VERSION")
        ));
        let all = [
            ("image", image),
            (PULL_POLICY, "IfNotPresent"),
            ("listen", "0.0.0.0"),
            ("log-format", "text"),
            ("path", "/etc/quorate"),
            ("order", "first"),
            ("startup", "probe"),
            ("port", "8281"),
            ("user", "65532"),
            ("group", "65532"),
            ("group-as", "supplementalGroups"),
            ("memory-request", "16Mi"),
            ("memory-limit", "64Mi"),
            ("cpu-request", "5m"),
            ("cpu-limit", ""),
            ("volume-size", "32Mi"),
        ];
        Self(
            all.into_iter()
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
        )
        .with_safe_pull_policy()
    }
}

impl Parameters {
    /// Reads the parameters from a ConfigMap.
    ///
    /// # Errors
    /// Returns which parameter is missing.
    pub fn of(config_map: &Value) -> Result<Self, MissingParameter> {
        let value = |name: &&'static str| {
            let value = config_map["data"][*name].as_str();
            let value = value.ok_or(MissingParameter(name))?;
            Ok(((*name).to_owned(), value.to_owned()))
        };
        FIXED
            .iter()
            .chain(&SETTINGS)
            .map(value)
            .chain(value(&AUTO_STARTUP).ok().map(Ok))
            .collect::<Result<_, _>>()
            .map(|all| Self(all).with_safe_pull_policy())
    }

    fn with_safe_pull_policy(mut self) -> Self {
        if is_unpublished(self.get("image")) {
            self.0.insert(PULL_POLICY.into(), "Never".into());
        }
        self
    }

    /// Replaces the image.
    #[must_use]
    pub fn with_image(mut self, image: String) -> Self {
        // The policy of an unpublished image is nobody's choice, so another image does not get it.
        if is_unpublished(self.get("image")) {
            self.0.insert(PULL_POLICY.into(), "IfNotPresent".into());
        }
        self.0.insert("image".into(), image);
        self.with_safe_pull_policy()
    }

    /// Returns the value of a parameter.
    #[must_use]
    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or_default(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_unpublished_image_is_never_pulled() {
        let default = Parameters::default();
        assert_eq!(default.get("image-pull-policy"), "Never");
        let mut of_chart = json!({"data": default.0});
        of_chart["data"][PULL_POLICY] = "IfNotPresent".into();
        assert_eq!(Parameters::of(&of_chart).as_ref(), Ok(&default));
        let mut chosen = default.clone().with_image("mine:1".into());
        chosen.0.insert("image-pull-policy".into(), "Always".into());
        for (before, image, policy) in [
            (&default, "example.com/quorate/sidecar:1", "IfNotPresent"),
            (&default, "quorate/sidecar@sha256:01", "IfNotPresent"),
            (&default, "docker.io/quorate/quorate-sidecar:9", "Never"),
            (&default, "docker.io/mine/sidecar:9", "IfNotPresent"),
            (&chosen, "mine:2", "Always"),
            (&chosen, "quorate/quorate-sidecar:9", "Never"),
        ] {
            let after = before.clone().with_image(image.into());
            assert_eq!(after.get("image-pull-policy"), policy, "{image}");
        }
    }

    #[test]
    fn a_config_map_needs_all_parameters() {
        let mut map = json!({"data": Parameters::default().0});
        assert_eq!(Parameters::of(&map), Ok(Parameters::default()));
        map["data"]["image"] = "mine:1".into();
        map["data"]["image-pull-policy"] = "IfNotPresent".into();
        assert_eq!(
            Parameters::of(&map),
            Ok(Parameters::default().with_image("mine:1".into()))
        );
        map["data"].as_object_mut().unwrap().remove("volume-size");
        assert_eq!(Parameters::of(&map), Err(MissingParameter("volume-size")));
    }
}
