//! CPU and memory of the added containers. In CEL: `_injection-resources.tpl`.
//!
//! The defaults give way to the pod: a Guaranteed pod stays Guaranteed if it still scales, and a
//! resource that the pod has as a whole is shared. Annotations come before both.

use serde_json::{Map, Value, json};

use super::{
    companion,
    problems::problem_if,
    request::{InjectionProblem, Request},
};

const NAMES: [&str; 2] = ["cpu", "memory"];

/// The CPU in a Guaranteed pod. The usual request, as a limit, would make checks time out.
const GUARANTEED_CPU: &str = "100m";

/// The most that is added to a pod's own requests to keep its class: a tenth, with room for
/// rounding. At its limit, the application then reads as 90 %, and a target of 80 % scales out.
const MAX_SHARE: f64 = 0.100_001;

/// The request and the limit of a resource. An empty one is left out.
type Amounts<'r> = [&'r str; 2];

/// Returns the resources of the sidecar.
pub fn of_sidecar(request: &Request<'_>) -> Value {
    to_value(NAMES.map(|name| amounts(request, name)))
}

/// Returns the resources of the companion, which follow the sidecar's but for the memory limit.
pub fn of_companion(request: &Request<'_>, limit: &str) -> Value {
    let [own_request, own_limit] = amounts(request, "memory");
    let [memory_request, memory_limit] = if is_shared(request, "memory") {
        let limit = request.annotation("check-memory").unwrap_or_default();
        [shared_request(limit), limit]
    } else if own_request.is_empty() {
        ["16Mi", limit]
    } else if own_request == own_limit || amount(own_request) > amount(limit) {
        [limit, limit]
    } else {
        [own_request, limit]
    };
    let [own_request, own_limit] = amounts(request, "cpu");
    let cpu_limit = request.annotation("check-cpu-limit").unwrap_or(own_limit);
    let cpu_request = if own_request != own_limit || cpu_limit.is_empty() {
        own_request
    } else if own_limit.is_empty() && is_shared(request, "cpu") {
        shared_request(cpu_limit)
    } else {
        cpu_limit
    };
    let asked = |name, usual| request.annotation(name).unwrap_or(usual);
    to_value([
        [asked("check-cpu-request", cpu_request), cpu_limit],
        [asked("check-memory-request", memory_request), memory_limit],
    ])
}

/// Says that a Guaranteed pod becomes Burstable, unless it has chosen its request.
pub fn warning(request: &Request<'_>) -> Option<InjectionProblem> {
    problem_if(
        is_guaranteed(request)
            && !keeps_class(request)
            && request.annotation("cpu-request").is_none(),
        "cpu-request",
        "stays low so that autoscalers see the application's load, which makes this Guaranteed pod \
         Burstable: to keep the class, set it and quorate.io/cpu-limit to 100m, and scale by a \
         ContainerResource metric",
    )
}

/// Whether the added containers get requests that equal their limits. An autoscaler divides the use
/// of a pod by the requests of all its containers, so large ones would hide a busy application.
fn keeps_class(request: &Request<'_>) -> bool {
    let cpu = request.setting("cpu-limit");
    let is_chosen = !cpu.is_empty() && cpu == request.setting("cpu-request");
    let cpu = if cpu.is_empty() { GUARANTEED_CPU } else { cpu };
    let of_checks = request.annotation("check-cpu-limit");
    let of_checks = of_checks.filter(|of| !of.is_empty()).unwrap_or(cpu);
    let added = [
        [cpu, of_checks],
        [request.setting("memory-limit"), companion::memory(request)],
    ];
    let count = 1 + usize::from(companion::is_requested(request));
    let is_small = |(name, added): (&str, [&str; 2])| {
        let native =
            (request.init_containers().iter()).filter(|of| of["restartPolicy"] == "Always");
        let own = native.chain(request.containers());
        let own: f64 = own
            .filter_map(|of| thousandths(&of["resources"]["limits"][name]))
            .sum();
        let added: f64 = added.into_iter().take(count).map(amount).sum();
        is_shared(request, name) || added <= own * MAX_SHARE
    };
    is_guaranteed(request) && (is_chosen || NAMES.into_iter().zip(added).all(is_small))
}

fn amount(quantity: &str) -> f64 {
    super::quantity::thousandths(quantity).unwrap_or_default()
}

/// Returns the resources whose limit for the whole pod must be set to their request. The API server
/// does that only if all containers have a limit, which the sidecar lacks here.
pub fn implied_limits(request: &Request<'_>) -> Vec<&'static str> {
    let is_implied = |name: &&str| {
        is_shared(request, name)
            && request.spec["resources"]["limits"][*name].is_null()
            && amounts(request, name)[1].is_empty()
            && is_guaranteed(request)
    };
    NAMES.into_iter().filter(is_implied).collect()
}

fn amounts<'r>(request: &'r Request<'_>, name: &str) -> Amounts<'r> {
    let keys = ["request", "limit"].map(|bound| format!("{name}-{bound}"));
    let [asked_request, asked_limit] = keys.each_ref().map(|key| request.annotation(key));
    let [usual_request, limit] = keys.each_ref().map(|key| request.setting(key));
    if is_shared(request, name) {
        let limit = asked_limit.unwrap_or_default();
        [asked_request.unwrap_or(shared_request(limit)), limit]
    } else if asked_request.is_some() || !keeps_class(request) {
        [usual_request, limit]
    } else if !limit.is_empty() {
        [limit, limit]
    } else if name == "cpu" && asked_limit.is_none() {
        [GUARANTEED_CPU, GUARANTEED_CPU]
    } else {
        [usual_request, limit]
    }
}

/// Kubernetes would take the limit for a missing request, and count it against the pod's.
const fn shared_request(limit: &str) -> &'static str {
    if limit.is_empty() { "" } else { "0" }
}

fn is_shared(request: &Request<'_>, name: &str) -> bool {
    let has = |bound: &str| !request.spec["resources"][bound][name].is_null();
    has("requests") || has("limits")
}

/// Whether the requests of all containers equal their limits.
fn is_guaranteed(request: &Request<'_>) -> bool {
    let is_fixed = |resources: &Value, name: &str| {
        let asked = thousandths(&resources["requests"][name]);
        thousandths(&resources["limits"][name])
            .is_some_and(|limit| limit > 0.0 && (asked.unwrap_or(limit) - limit).abs() < 0.5)
    };
    let mut containers = request.init_containers().iter().chain(request.containers());
    containers.all(|one| NAMES.iter().all(|name| is_fixed(&one["resources"], name)))
}

/// Reads a quantity, which a manifest may also give as a number.
fn thousandths(quantity: &Value) -> Option<f64> {
    match quantity.as_str() {
        Some(text) => super::quantity::thousandths(text),
        None => Some(quantity.as_f64()? * 1e3),
    }
}

fn to_value(amounts: [Amounts<'_>; 2]) -> Value {
    let [requests, limits] = [0, 1].map(|bound| {
        let all = NAMES.into_iter().zip(amounts.map(|pair| pair[bound]));
        all.filter(|(_, amount)| !amount.is_empty())
            .map(|(name, amount)| (name.to_owned(), amount.into()))
            .collect::<Map<_, _>>()
    });
    json!({"requests": requests, "limits": limits})
}
