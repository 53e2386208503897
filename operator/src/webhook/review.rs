//! Answers an `AdmissionReview`. Pure.
//!
//! Callers are not authenticated, and a patch grows with containers times annotations. So request,
//! work and response have limits.

use base64::{Engine, engine::general_purpose::STANDARD};
use http::StatusCode;
use quorate_client::Scanner;
use quorate_injection::{
    Parameters,
    request::{PREFIX, list},
};
use serde_json::{Value, json};

/// The most memory that a parsed request may take.
const MAX_WEIGHT: usize = 16 << 20;
const MAX_UID_BYTES: usize = 64;
const MAX_CONTAINERS: usize = 100;
const MAX_VOLUMES: usize = 100;
const MAX_ANNOTATIONS: usize = 100;
const MAX_ANNOTATION_KIB: usize = 16;
const MAX_PATCH_KIB: usize = 128;
const MAX_MESSAGE_BYTES: usize = 16 << 10;

/// Returns the review that admits the request's pod with its sidecar, or rejects it.
///
/// # Errors
/// The body is too large, or no review.
pub fn review(body: &[u8], parameters: &Parameters) -> Result<Value, StatusCode> {
    let (request, uid) = parse(body)?;
    let response = admit(&request["object"], parameters).unwrap_or_else(|message| {
        let message = &message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)];
        json!({"allowed": false, "status": {"code": 400, "message": message}})
    });
    Ok(answer(&uid, response))
}

/// Returns the review that fits the sidecar of a pod among the containers of other injectors. It
/// admits every pod.
pub fn review_neighbours(body: &[u8], _: &Parameters) -> Result<Value, StatusCode> {
    let (request, uid) = parse(body)?;
    let operations = quorate_injection::neighbours::patch(&request["object"]);
    let mut response = json!({"allowed": true});
    if !operations.is_empty() {
        response["patchType"] = "JSONPatch".into();
        response["patch"] = STANDARD.encode(Value::from(operations).to_string()).into();
    }
    Ok(answer(&uid, response))
}

/// Returns the request of a review, and its uid.
pub(super) fn parse(body: &[u8]) -> Result<(Value, String), StatusCode> {
    if weight(body) > MAX_WEIGHT {
        return Err(StatusCode::PAYLOAD_TOO_LARGE);
    }
    let mut review: Value = serde_json::from_slice(body).map_err(|_| StatusCode::BAD_REQUEST)?;
    let request = review.get_mut("request").map_or_default(Value::take);
    let uid = request["uid"]
        .as_str()
        .filter(|uid| uid.len() <= MAX_UID_BYTES);
    let uid = uid.ok_or(StatusCode::BAD_REQUEST)?.to_owned();
    Ok((request, uid))
}

/// Returns the review with this response.
pub(super) fn answer(uid: &str, mut response: Value) -> Value {
    response["uid"] = uid.into();
    json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
}

fn weight(body: &[u8]) -> usize {
    let mut scanner = Scanner::default();
    // Every object becomes a map here, as otherwise only those deep within a resource do.
    scanner.depth = usize::MAX / 2;
    scanner.ends_value(body);
    scanner.weight
}

fn admit(pod: &Value, parameters: &Parameters) -> Result<Value, String> {
    check_size(pod)?;
    let operations = quorate_injection::patch(pod, parameters).map_err(|problems| {
        let texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
        texts.join("; ")
    })?;
    if operations.is_empty() {
        return Ok(json!({"allowed": true}));
    }
    let patch = Value::from(operations).to_string();
    at_most(
        patch.len().div_ceil(1024),
        MAX_PATCH_KIB,
        "KiB of additions",
    )?;
    let warnings = quorate_injection::warnings(pod, parameters);
    let warnings: Vec<String> = warnings.iter().map(ToString::to_string).collect();
    Ok(json!({
        "allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(patch),
        "warnings": warnings,
    }))
}

pub(super) fn check_size(pod: &Value) -> Result<(), String> {
    let containers = ["containers", "initContainers"].map(|key| list(&pod["spec"][key]).len());
    at_most(containers.iter().sum(), MAX_CONTAINERS, "containers")?;
    let annotations = pod["metadata"]["annotations"].as_object();
    let sizes: Vec<usize> = annotations
        .into_iter()
        .flatten()
        .filter(|(key, _)| key.starts_with(PREFIX))
        .map(|(key, value)| key.len() + value.as_str().map_or(0, str::len))
        .collect();
    // Each mount of a replaced volume is compared with the other mounts of its container.
    let mut names = annotations.into_iter().flatten().map(|(key, _)| key);
    if names.any(|key| key.starts_with("quorate.io/volume.")) {
        at_most(list(&pod["spec"]["volumes"]).len(), MAX_VOLUMES, "volumes")?;
        for key in ["containers", "initContainers"] {
            for container in list(&pod["spec"][key]) {
                let mounts = list(&container["volumeMounts"]).len();
                at_most(mounts, MAX_VOLUMES, "mounts in one container")?;
            }
        }
    }
    at_most(sizes.len(), MAX_ANNOTATIONS, "annotations of Quorate")?;
    let size = sizes.iter().sum::<usize>().div_ceil(1024);
    at_most(size, MAX_ANNOTATION_KIB, "KiB in annotations of Quorate")
}

fn at_most(count: usize, limit: usize, what: &str) -> Result<(), String> {
    if count <= limit {
        return Ok(());
    }
    Err(format!(
        "the pod has {count} {what}, and the webhook accepts {limit}: use `kubectl quorate inject`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(containers: usize, path_bytes: usize, pins: usize) -> Value {
        let path = format!("/{}", "a".repeat(path_bytes));
        let mut annotations = json!({"quorate.io/config": "web", "quorate.io/path": path});
        for n in 0..pins {
            annotations[format!("quorate.io/revision.c{n}")] = "1".into();
        }
        json!({
            "metadata": {"labels": {"quorate.io/inject": "true"}, "annotations": annotations},
            "spec": {"containers": vec![json!({"name": "app"}); containers]},
        })
    }

    fn response(pod: &Value) -> Value {
        let body = json!({"request": {"uid": "1", "object": pod}}).to_string();
        review(body.as_bytes(), &Parameters::default()).unwrap()["response"].take()
    }

    #[test]
    fn a_review_is_bounded_in_every_direction() {
        assert_eq!(response(&pod(100, 100, 98))["patchType"], "JSONPatch");
        let replacing = |path: &str| {
            let mut pod = pod(1, 1, 0);
            pod["metadata"]["annotations"]["quorate.io/volume.web"] = "v".into();
            pod["spec"]["volumes"] = json!([]);
            pod["spec"]["containers"][0]["volumeMounts"] = json!([]);
            *pod.pointer_mut(path).unwrap() = vec![json!({"name": "v"}); 101].into();
            pod
        };
        for (pod, limit) in [
            (replacing("/spec/volumes"), "101 volumes"),
            (replacing("/spec/containers/0/volumeMounts"), "101 mounts"),
            (pod(101, 1, 0), "101 containers"),
            (pod(1, 1, 99), "101 annotations"),
            (pod(1, 17_000, 0), "17 KiB in annotations"),
            (pod(100, 2000, 0), "KiB of additions"),
        ] {
            let response = response(&pod);
            assert_eq!(response["allowed"], false);
            assert!(response.to_string().contains(limit), "{response}");
        }

        let mut wordy = pod(1, 1, 0);
        let source = json!({"fileKeyRef": {"volumeName": "quorate"}});
        wordy["spec"]["containers"][0]["env"] =
            json!([{"name": "é".repeat(50_000), "valueFrom": source}]);
        let length = response(&wordy)["status"]["message"].as_str().map(str::len);
        assert_eq!(length, Some(MAX_MESSAGE_BYTES - 1));

        let heavy = format!("[{}0]", r#"{"":0},"#.repeat(30_000));
        let refused = review(heavy.as_bytes(), &Parameters::default());
        assert_eq!(refused, Err(StatusCode::PAYLOAD_TOO_LARGE));
    }
}
