//! How the containers after the sidecar wait for their files.
//! docs/adr/066-startup-hook.md has the reasons.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    parameters::{AUTO_STARTUP, Parameters},
    request::Request,
    volumes::VOLUME,
};

/// The file that the sidecar adds to the volume when it is ready for the first time.
pub(super) const FILE: &str = ".started";

/// The variable in that file. Its value is `.`.
pub(super) const VARIABLE: &str = "QUORATE_STARTED";

/// Returns how a pod starts that does not say so. One that replaces a volume keeps the probe: the
/// hook's guard is a mount of all files, also in containers that never had that volume.
pub(super) fn default<'p>(
    annotations: &BTreeMap<String, String>,
    parameters: &'p Parameters,
) -> &'p str {
    let replaces_volume = annotations.keys().any(|name| name.starts_with(VOLUME));
    match parameters.get(AUTO_STARTUP) {
        "hook" if !replaces_volume => "hook",
        _ => parameters.get("startup"),
    }
}

/// Whether a `postStart` hook takes the place of the startup probe.
pub(super) fn is_by_hook(request: &Request<'_>) -> bool {
    request.setting("startup") == "hook"
}

/// kubelet puts the output of a program into the pod's events, but never an HTTP response. The time
/// limit allows for a sidecar with very little CPU.
pub(super) fn probe() -> Value {
    json!({"exec": {"command": ["/quorate-sidecar", "probe"]}, "periodSeconds": 1, "timeoutSeconds": 30,
        "failureThreshold": 600})
}

/// Delays kubelet until the file exists, but not for long.
pub(super) fn lifecycle() -> Value {
    json!({"postStart": {"exec": {"command": ["/quorate-sidecar", "--await-start"]}}})
}

/// kubelet creates no container with this variable before the file exists.
pub(super) fn variable() -> Value {
    json!({"name": VARIABLE, "valueFrom": {"fileKeyRef": {"volumeName": "quorate", "path": FILE, "key": VARIABLE}}})
}
