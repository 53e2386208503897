//! The parameters in paths and headers, as the `OpenAPI` document describes them.

use serde_json::{Value, json};

use super::{
    counters::IDEMPOTENCY_KEY,
    extract::{CONTAINER, INSTANCE},
};

/// A DNS label, apart from its length.
const LABEL: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";

/// Describes the parameter `name` of a path.
pub fn in_path(path: &str, name: &str) -> Value {
    let (description, schema) = match name {
        "name" if path.starts_with("/v1/queues/") => ("A DNS label", text(LABEL, 63)),
        "name" if path.contains("/locks/") => {
            ("Any text", json!({"type": "string", "minLength": 1}))
        }
        "name" | "quorum" => (
            "A DNS subdomain",
            text(&format!(r"{LABEL}(\.{LABEL})*"), 253),
        ),
        "lease" => (
            "The id of a lease",
            json!({"type": "string", "minLength": 1}),
        ),
        "subscriber" => (
            "The id that an open stream of events was requested with",
            json!({"type": "string", "minLength": 1}),
        ),
        "receipt" => (
            "The receipt of a received message",
            text("[-.a-z0-9]+:[-a-z0-9]+", 320),
        ),
        _ => (
            "The path of a file, relative to the config's directory",
            json!({"type": "string", "minLength": 1}),
        ),
    };
    json!({"name": name, "in": "path", "required": true, "description": description, "schema": schema})
}

/// Describes a header of a request.
pub fn in_header(name: &str) -> Value {
    let any = json!({"type": "string"});
    let (description, schema) = match name {
        CONTAINER => (
            "The name of the container that sends the request, as in the pod's spec",
            text(LABEL, 63),
        ),
        INSTANCE => (
            "The random id that the container wrote to its termination log at its start, in a \
             line \"quorate-instance ID\". Its locks are released as soon as the kubelet reports \
             its end, unless the request counts as one of another container",
            text("[-A-Za-z0-9]{16,64}", 64),
        ),
        IDEMPOTENCY_KEY => (
            "A key of your choice. A repeated request with the same key takes effect once and \
             returns the same result, for at least an hour",
            text(r"[!-~][\t -~]*", 255),
        ),
        "if-none-match" => ("The ETag of the file that the client has", any),
        "last-event-id" => (
            "The id of the last event received; the stream continues after it",
            any,
        ),
        _ => ("", any),
    };
    json!({"name": name, "in": "header", "description": description, "schema": schema})
}

fn text(pattern: &str, longest: usize) -> Value {
    json!({"type": "string", "pattern": format!("^{pattern}$"), "minLength": 1, "maxLength": longest})
}
