//! Operating system, user and group. In CEL: `_injection-platform.tpl`.

use serde_json::Value;

use super::{
    problems::{matches, problem_if},
    request::{InjectionProblem, Request, list},
    volumes,
};

/// Returns the UID of the sidecar, or "0" if the platform or the image decides.
#[must_use]
pub fn user(request: &Request<'_>) -> String {
    let of_pod = request.spec["securityContext"]["runAsUser"].as_i64();
    match request.setting("user") {
        "" => of_pod.unwrap_or_default().to_string(),
        user => user.to_owned(),
    }
}

/// Returns the group of the files. `None`: the platform assigns one.
#[must_use]
pub fn group(request: &Request<'_>) -> Option<i64> {
    let own = request.spec["securityContext"]["fsGroup"].as_i64();
    own.or_else(|| request.setting("group").parse().ok())
}

/// Returns the field of the pod's security context that makes all containers members of the files'
/// group, and its value.
#[must_use]
pub fn membership(request: &Request<'_>) -> Option<(&'static str, Value)> {
    let (group, context) = (
        Value::from(group(request)?),
        &request.spec["securityContext"],
    );
    // No application of such a pod can have come to rely on an fsGroup that injection added.
    let spares_volumes = request.annotation("group-as").is_none()
        && (request.configs.is_empty() || !volumes::replaced(request).is_empty());
    if request.setting("group-as") == "fsGroup" && !spares_volumes || !context["fsGroup"].is_null()
    {
        return Some(("fsGroup", group));
    }
    let others = list(&context["supplementalGroups"])
        .iter()
        .filter(|other| **other != group);
    let groups = [&group].into_iter().chain(others).cloned().collect();
    Some(("supplementalGroups", groups))
}

pub(super) fn problems(request: &Request<'_>) -> Vec<InjectionProblem> {
    let id = |name: &str, kind: &str| {
        let text = request.setting(name);
        let is_valid = text.is_empty() || matches(text, "^[1-9]") && text.parse::<i32>().is_ok();
        let reason = format!("must be a {kind} other than 0, or empty to leave it to the platform");
        problem_if(!is_valid, name, &reason)
    };
    let problems = [
        id("user", "UID"),
        id("group", "GID"),
        problem_if(
            !request.is_injected()
                && request.setting("user").is_empty()
                && request.spec["securityContext"]["runAsUser"] == 0,
            "user",
            "must be a UID in a pod with runAsUser 0: the sidecar does not run as root",
        ),
        problem_if(
            !["fsGroup", "supplementalGroups"].contains(&request.setting("group-as")),
            "group-as",
            "must be fsGroup or supplementalGroups",
        ),
        problem_if(
            !["probe", "hook"].contains(&request.setting("startup")),
            "startup",
            "must be probe or hook",
        ),
        is_windows(request.spec).then(|| {
            InjectionProblem::of_spec(
                "pods on Windows are not supported: set the label quorate.io/inject to false, and mount \
                 the published Secret CONFIG.quorate as a volume",
            )
        }),
    ];
    problems.into_iter().flatten().collect()
}

/// Whether a pod can run on Windows only.
fn is_windows(spec: &Value) -> bool {
    let affinity = &spec["affinity"]["nodeAffinity"];
    let terms =
        list(&affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]);
    let selects_by = |label: &str| {
        let excludes_linux = |rule: &Value| {
            let values = list(&rule["values"]);
            rule["key"] == label
                && (rule["operator"] == "In" && values == ["windows"]
                    || rule["operator"] == "NotIn" && values.contains(&"linux".into()))
        };
        let has_rule = |term: &Value| list(&term["matchExpressions"]).iter().any(excludes_linux);
        spec["nodeSelector"][label] == "windows" || !terms.is_empty() && terms.iter().all(has_rule)
    };
    spec["os"]["name"] == "windows"
        || !spec["nodeSelector"]["node.kubernetes.io/windows-build"].is_null()
        || ["kubernetes.io/os", "beta.kubernetes.io/os"]
            .into_iter()
            .any(selects_by)
}
