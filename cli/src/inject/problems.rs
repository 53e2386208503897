//! Validates the annotations of a pod, with the same messages as the chart's admission policy.

use std::collections::BTreeSet;

use quorate_crds::names::pinned_revision;
use regex::Regex;
use serde_json::Value;

use super::{
    parameters::SETTINGS,
    request::{InjectionProblem, PREFIX, Request, list},
    sidecar::TOKEN_PATH,
};

/// The annotations without a default. The last two are for other parts of Quorate.
const OTHERS: [&str; 11] = [
    "config",
    "tools-volume",
    "check-http",
    "check-exec",
    "notify-http",
    "notify-signal",
    "notify-exec",
    "hook-timeout",
    "api",
    "revision",
    "fencing-token",
];

/// Paths that the system or the sidecar uses.
const RESERVED: [&str; 5] = ["/dev", "/proc", "/sys", "/tools", TOKEN_PATH];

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
    problems.extend(hooks(request));
    let rules = [
        configs,
        path,
        order,
        port,
        user,
        hook_timeout,
        api,
        check_target,
        signal,
        tools,
        names,
        mounts,
    ];
    problems.extend(rules.into_iter().filter_map(|rule| rule(request)));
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
    let is_known =
        |name: &str| OTHERS.contains(&name) || SETTINGS.contains(&name) || name.starts_with(PIN);
    let names = request.annotations.keys().filter(|name| !is_known(name));
    names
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
        !less.is_empty() && !more.is_empty() && milli(less) > milli(more)
    };
    let above = pairs.into_iter().filter(is_above);
    above
        .map(|(less, more)| InjectionProblem::of(less, format!("must not be above {PREFIX}{more}")))
        .collect()
}

fn hooks(request: &Request<'_>) -> Vec<InjectionProblem> {
    let address = r"^http://[A-Za-z0-9.:_\[\]-]+(/[A-Za-z0-9._~:/?&=%+,;@!*-]*)?$";
    let is_invalid = |name: &&str| {
        request
            .annotation(name)
            .is_some_and(|text| !matches(text, address))
    };
    let addresses = ["check-http", "notify-http"]
        .into_iter()
        .filter(is_invalid)
        .map(|name| InjectionProblem::of(name, "must be an address such as http://host:8080/path"));
    let is_elsewhere = |name: &&str| {
        !matches(
            request.annotation(name).unwrap_or_default(),
            "^/tools/[!-~]+( +[!-~]+)*$",
        )
    };
    let programs = request.exec_hooks().filter(is_elsewhere).map(|name| {
        InjectionProblem::of(
            name,
            "must be a program below /tools, where quorate.io/tools-volume is mounted, and its arguments",
        )
    });
    addresses.chain(programs).collect()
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

fn path(request: &Request<'_>) -> Option<InjectionProblem> {
    let path = request.setting("path");
    let is_used = |other: &&str| is_at_or_below(other, path) || is_at_or_below(path, other);
    problem_if(
        !matches(path, "^(/[A-Za-z0-9_.-]+)+$")
            || matches(path, "/[.][.]?(/|$)")
            || RESERVED.iter().any(is_used),
        "path",
        "must be an absolute path such as /etc/quorate, and none that the system or the sidecar uses",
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

fn user(request: &Request<'_>) -> Option<InjectionProblem> {
    problem_if(
        !matches(request.setting("user"), "^[1-9][0-9]{0,8}$"),
        "user",
        "must be a UID other than 0",
    )
}

fn hook_timeout(request: &Request<'_>) -> Option<InjectionProblem> {
    let timeout = request.annotation("hook-timeout").unwrap_or("10s");
    problem_if(
        !matches(timeout, "^([1-9]|[123][0-9]|4[0-5])s$"),
        "hook-timeout",
        "must be 1s to 45s",
    )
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

/// The containers start after the first pre-publish check, so none of them can answer it.
fn check_target(request: &Request<'_>) -> Option<InjectionProblem> {
    let this_pod = r"^http://(localhost|127[.][0-9.]+|\[::1\])(:|/|$)";
    problem_if(
        request
            .annotation("check-http")
            .is_some_and(|text| matches(text, this_pod))
            && !request.has_earlier_sidecar(),
        "check-http",
        "calls this pod itself, whose containers start only after the first check: call another pod, or a native sidecar \
         that starts earlier (quorate.io/order: last)",
    )
}

fn signal(request: &Request<'_>) -> Option<InjectionProblem> {
    let signal = request.annotation("notify-signal")?;
    let problem = |reason: &str| Some(InjectionProblem::of("notify-signal", reason));
    if !matches(signal, "^(SIG)?(HUP|INT|QUIT|TERM|USR1|USR2|WINCH):[!-~]+$") {
        return problem("must be a signal and a program such as HUP:nginx");
    }
    if request.spec["shareProcessNamespace"] != true {
        return problem("needs shareProcessNamespace: true in the spec of the pod");
    }
    let user = request.setting("user");
    let user_of = |value: &Value| value["securityContext"]["runAsUser"].as_i64();
    let of_pod = user_of(request.spec).unwrap_or_default();
    problem_if(
        !request
            .readers()
            .any(|container| user_of(container).unwrap_or(of_pod).to_string() == user),
        "notify-signal",
        &format!(
            "reaches only processes of the same user, and no container has runAsUser {user}: give the UID of the program \
             as quorate.io/user, and as runAsUser of its container"
        ),
    )
}

/// Programs need a volume: the image of the sidecar has none, not even a shell.
fn tools(request: &Request<'_>) -> Option<InjectionProblem> {
    if request.annotation("tools-volume").is_none() {
        return Some(InjectionProblem::of(
            request.exec_hooks().next()?,
            "needs quorate.io/tools-volume: the image of the sidecar has no programs, so name a volume of the pod with \
             yours, such as an image volume",
        ));
    }
    let Some(volume) = request.tools() else {
        return Some(InjectionProblem::of(
            "tools-volume",
            "names no volume of the pod",
        ));
    };
    problem_if(
        request.is_first() && !volume["emptyDir"].is_null(),
        "tools-volume",
        "is an emptyDir, which is empty when the sidecar starts: fill it in an init container with \
         quorate.io/order: last, or use an image volume",
    )
}

fn names(request: &Request<'_>) -> Option<InjectionProblem> {
    let is_taken = request
        .containers()
        .iter()
        .any(|container| container["name"] == super::request::SIDECAR)
        || request
            .volumes()
            .iter()
            .any(|volume| volume["name"] == "quorate" || volume["name"] == "quorate-token");
    (!request.is_injected() && is_taken).then(|| {
        InjectionProblem::of_spec(
            "the names quorate-sidecar (of a container), quorate and quorate-token (of volumes) are those of injection: \
             use others",
        )
    })
}

fn mounts(request: &Request<'_>) -> Option<InjectionProblem> {
    let path = request.setting("path");
    let is_conflicting = |mount: &Value| {
        // Every container has the token mount, and `path` cannot overlap it.
        let other = mount["mountPath"].as_str().unwrap_or_default();
        other != TOKEN_PATH && is_at_or_below(other, path)
    };
    let is_taken = request
        .readers()
        .any(|container| list(&container["volumeMounts"]).iter().any(is_conflicting));
    (!request.is_injected() && is_taken).then(|| {
        InjectionProblem::of_spec(format!(
            "a container mounts something at or below {path} already: choose another quorate.io/path"
        ))
    })
}

fn is_at_or_below(path: &str, other: &str) -> bool {
    format!("{path}/").starts_with(&format!("{other}/"))
}

fn problem_if(is_invalid: bool, annotation: &str, reason: &str) -> Option<InjectionProblem> {
    is_invalid.then(|| InjectionProblem::of(annotation, reason))
}

fn matches(text: &str, pattern: &str) -> bool {
    Regex::new(pattern).is_ok_and(|pattern| pattern.is_match(text))
}

/// Converts a quantity to thousandths.
fn milli(quantity: &str) -> u128 {
    let units = [
        ("Ki", 1 << 10),
        ("Mi", 1 << 20),
        ("Gi", 1 << 30),
        ("k", 1000),
        ("M", 1_000_000),
        ("G", 1_000_000_000),
    ];
    if let Some(digits) = quantity.strip_suffix('m') {
        return digits.parse().unwrap_or_default();
    }
    let found = units
        .iter()
        .find_map(|(unit, factor)| Some((quantity.strip_suffix(unit)?, *factor)));
    let (number, factor) = found.unwrap_or((quantity, 1));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let thousandths = format!("{fraction:0<3}")
        .parse::<u128>()
        .unwrap_or_default();
    (whole.parse::<u128>().unwrap_or_default() * 1000 + thousandths) * factor
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_compare_by_value() {
        let rising = [
            "1m", "999m", "1", "1.5", "2", "1k", "1Ki", "1500k", "1536Ki", "2M", "2Mi", "1G", "1Gi",
        ];
        assert!(
            rising
                .windows(2)
                .all(|pair| milli(pair[0]) < milli(pair[1]))
        );
        assert_eq!(
            (milli("0.5"), milli("1024Ki")),
            (milli("500m"), milli("1Mi"))
        );
    }
}
