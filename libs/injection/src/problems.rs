//! Validates the annotations of a pod, with the same messages as the chart's admission policy.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use quorate_crds::names::pinned_revision;
use regex::Regex;

use super::{
    annotations, companion, files, hooks, locks, platform,
    quantity::thousandths,
    request::{InjectionProblem, PREFIX, Request},
    volumes,
};

/// The start of the annotations that pin a revision.
const PIN: &str = "revision.";

/// The pattern of a quantity of memory.
const MEMORY: &str = "[1-9][0-9]{0,11}(Ki|Mi|Gi|k|M|G)?";

/// Returns all problems, in the order of the admission policy.
#[must_use]
pub fn of(request: &Request<'_>) -> Vec<InjectionProblem> {
    let mut problems = unknown(request);
    problems.extend(pins(request));
    problems.extend(quantities(request));
    let rules = [configs, order, port, api, names];
    problems.extend(rules.into_iter().filter_map(|rule| rule(request)));
    problems.extend(files::problems(request));
    problems.extend(hooks::problems(request));
    problems.extend(companion::problems(request));
    problems.extend(platform::problems(request));
    problems.extend(volumes::problems(request));
    problems.extend(locks::problems(request));
    problems
}

fn pins(request: &Request<'_>) -> Vec<InjectionProblem> {
    let pins = request
        .annotations
        .keys()
        .filter(|name| name.starts_with(PIN));
    pins.filter(|name| request.annotation(name).and_then(pinned_revision).is_none())
        .map(|name| InjectionProblem::of(name, "must be a revision such as 7"))
        .collect()
}

fn unknown(request: &Request<'_>) -> Vec<InjectionProblem> {
    let names = request.annotations.keys();
    names
        .filter(|name| !annotations::is_known(name))
        .map(|name| InjectionProblem::of(name, "is not an injection annotation"))
        .collect()
}

fn quantities(request: &Request<'_>) -> Vec<InjectionProblem> {
    let (memory, size) = (format!("^({MEMORY})?$"), format!("^{MEMORY}$"));
    let cpu = "^([1-9][0-9]{0,5}m?|[0-9]{1,3}[.][0-9]{1,3})?$";
    let forms = [
        ("memory-request", memory.as_str(), "64Mi"),
        ("memory-limit", &memory, "64Mi"),
        ("volume-size", &size, "64Mi"),
        ("cpu-request", cpu, "500m"),
        ("cpu-limit", cpu, "500m"),
    ];
    let invalid: Vec<InjectionProblem> = forms
        .into_iter()
        .filter(|(name, form, _)| !matches(request.setting(name), form))
        .map(|(name, _, example)| {
            InjectionProblem::of(name, format!("must be a quantity such as {example}"))
        })
        .collect();
    if !invalid.is_empty() {
        return invalid;
    }
    let pairs = [
        ("memory-request", "memory-limit"),
        ("cpu-request", "cpu-limit"),
        ("volume-size", "memory-limit"),
    ];
    let is_above = |(less, more): &(&str, &str)| {
        let (less, more) = (request.setting(less), request.setting(more));
        !less.is_empty() && !more.is_empty() && thousandths(less) > thousandths(more)
    };
    let above = pairs.into_iter().filter(is_above);
    above
        .map(|(less, more)| InjectionProblem::of(less, format!("must not be above {PREFIX}{more}")))
        .collect()
}

fn configs(request: &Request<'_>) -> Option<InjectionProblem> {
    let configs = &request.configs;
    if configs.len() == 1 && configs.iter().all(String::is_empty) {
        return Some(InjectionProblem::of(
            "config",
            "is missing: it names the configs to mount, such as web,db",
        ));
    }
    let are_names = configs
        .iter()
        .all(|name| matches(name, "^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$"));
    let distinct: BTreeSet<_> = configs.iter().collect();
    problem_if(
        !are_names || distinct.len() < configs.len(),
        "config",
        "must be names of DistributedConfigs, each once, with commas between",
    )
}

fn order(request: &Request<'_>) -> Option<InjectionProblem> {
    problem_if(
        !["first", "last"].contains(&request.setting("order")),
        "order",
        "must be first or last",
    )
}

fn port(request: &Request<'_>) -> Option<InjectionProblem> {
    let text = request.setting("port");
    let port = text
        .parse::<u32>()
        .ok()
        .filter(|port| matches(text, "^[1-9]") && (1024..=65535).contains(port));
    problem_if(port.is_none(), "port", "must be 1024 to 65535")
}

fn api(request: &Request<'_>) -> Option<InjectionProblem> {
    let address = request.annotation("api")?;
    if address == "unix" {
        // The path of a socket has at most 107 bytes.
        return problem_if(
            request.setting("path").chars().count() > 90,
            "api",
            "as a socket needs a quorate.io/path of at most 90 characters",
        );
    }
    if request.spec["hostNetwork"] == true {
        return Some(InjectionProblem::of(
            "api",
            "must be unix in a pod with hostNetwork: every process of the node could call a port",
        ));
    }
    let port = address
        .strip_prefix("127.0.0.1:")
        .filter(|port| matches(port, "^[1-9][0-9]{3,4}$"));
    let is_in_range = |port: &str| {
        port.parse()
            .is_ok_and(|port: u32| (1024..=65535).contains(&port))
    };
    problem_if(
        !port.is_some_and(|port| is_in_range(port) && port != request.setting("port")),
        "api",
        "must be unix, or 127.0.0.1 and a port from 1024 to 65535 other than quorate.io/port, such as 127.0.0.1:8082",
    )
}

fn names(request: &Request<'_>) -> Option<InjectionProblem> {
    let has_placeholder = files::has_placeholder(request);
    let is_taken = request
        .containers()
        .iter()
        .any(|container| container["name"] == super::request::SIDECAR)
        || request.volumes().iter().any(|volume| {
            volume["name"] == "quorate" && !has_placeholder
                || volume["name"] == "quorate-token"
                || volume["name"] == "quorate-no-token"
        });
    (!request.is_injected() && is_taken).then(|| {
        InjectionProblem::of_spec(
            "the names quorate-sidecar (of a container), quorate, quorate-token and quorate-no-token (of volumes) are those of injection: \
             use others",
        )
    })
}

pub(super) fn problem_if(
    is_invalid: bool,
    annotation: &str,
    reason: &str,
) -> Option<InjectionProblem> {
    is_invalid.then(|| InjectionProblem::of(annotation, reason))
}

/// Whether a text has the form of a pattern from the table of annotations.
#[must_use]
pub fn matches(text: &str, pattern: &str) -> bool {
    thread_local! {
        // No pattern comes from a pod, so their number is fixed.
        static COMPILED: RefCell<BTreeMap<String, Option<Regex>>> = RefCell::default();
    }
    COMPILED.with_borrow_mut(|compiled| {
        let regex = compiled
            .entry(pattern.to_owned())
            .or_insert_with(|| Regex::new(pattern).ok());
        regex.as_ref().is_some_and(|regex| regex.is_match(text))
    })
}
