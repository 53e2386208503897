//! How the containers after the sidecar wait for their files.
//! docs/adr/066-startup-hook.md has the reasons.

use serde_json::{Value, json};

use super::request::Request;

/// The file that the sidecar adds to the volume when it is ready for the first time.
pub(super) const FILE: &str = ".started";

/// The variable in that file. Its value is `.`.
pub(super) const VARIABLE: &str = "QUORATE_STARTED";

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
