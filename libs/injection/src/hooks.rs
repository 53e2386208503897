//! Pre-publish checks and reload hooks. In CEL: `_injection-hooks.tpl`.

use super::{
    annotations, companion, files, platform,
    problems::{matches, problem_if},
    request::{InjectionProblem, PREFIX, Request},
};

/// The sidecar's folder for the volumes with credentials.
pub const CREDENTIALS_PATH: &str = "/var/run/secrets/quorate.io";

const ADDRESS: &str = r"^https?://[A-Za-z0-9.:_\[\]-]+(/[A-Za-z0-9._~:/?&=%+,;@!*-]*)?$";
const THIS_POD: &str = r"^https?://(localhost|127[.][0-9.]+|\[::1\])(:|/|$)";
/// A name has no comma, so that a list on one line does not pass for one program.
const SIGNAL: &str = "^(SIG)?(HUP|INT|QUIT|TERM|USR1|USR2|WINCH):[!-+.-~-]+$";

/// Returns the hooks of an annotation: patterns and action. Each line is a reload hook.
fn hooks<'r>(request: &'r Request<'_>, name: &str) -> Vec<(&'r str, &'r str)> {
    let of_line = |line: &'r str| match line.split_once(" -> ") {
        Some((patterns, action)) if !line.starts_with('/') && name.starts_with("notify") => {
            (patterns, action.trim())
        }
        _ => ("*", line),
    };
    match request.annotation(name) {
        None => Vec::new(),
        Some(text) if ["check-http", "check-exec"].contains(&name) || text.trim().is_empty() => {
            vec![("*", text)]
        }
        Some(text) => text
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .map(of_line)
            .collect(),
    }
}

pub(super) fn any_action(request: &Request<'_>, name: &str, is_so: impl Fn(&str) -> bool) -> bool {
    hooks(request, name)
        .into_iter()
        .any(|(_, action)| is_so(action))
}

pub(super) fn problems(request: &Request<'_>) -> Vec<InjectionProblem> {
    let mut problems = Vec::new();
    problems.extend(["check", "notify"].map(|kind| http(request, kind)));
    problems.extend(request.exec_hooks().map(|name| program(request, name)));
    problems.extend(
        [
            "notify-http",
            "notify-signal",
            "notify-exec",
            "notify-command",
        ]
        .map(|name| patterns(request, name)),
    );
    problems.extend(annotations::malformed(request).into_iter().map(Some));
    problems.extend([check_target, signal, tools].map(|rule| rule(request)));
    problems.into_iter().flatten().collect()
}

fn http(request: &Request<'_>, kind: &str) -> Option<InjectionProblem> {
    let (http, credentials) = (&format!("{kind}-http"), &format!("{kind}-credentials"));
    let problem = |name: &str, reason: &str| Some(InjectionProblem::of(name, reason));
    let leaves_pod_by = |scheme: &str| {
        any_action(request, http, |address| {
            address.starts_with(scheme) && !matches(address, THIS_POD)
        })
    };
    if any_action(request, http, |address| {
        matches(address, "^https?://[^/]*@")
    }) {
        let reason = format!(
            "must not contain credentials: put username and password into a Secret, and name its \
             volume in {PREFIX}{credentials}"
        );
        return problem(http, &reason);
    }
    if any_action(request, http, |address| !matches(address, ADDRESS)) {
        return problem(http, "must be an address such as http://host:8080/path");
    }
    let Some(name) = request.annotation(credentials) else {
        let reason = format!(
            "calls another host by https: name a volume with its ca.crt in {PREFIX}{credentials}"
        );
        return problem_if(leaves_pod_by("https:"), http, &reason);
    };
    if request.annotation(http).is_none() {
        return problem(credentials, &format!("needs {PREFIX}{http}"));
    }
    if !request
        .volumes()
        .iter()
        .any(|volume| volume["name"] == name)
    {
        return problem(credentials, "names no volume of the pod");
    }
    problem_if(
        leaves_pod_by("http:"),
        http,
        "would send credentials to another host unencrypted: use https",
    )
}

fn program(request: &Request<'_>, name: &str) -> Option<InjectionProblem> {
    problem_if(
        any_action(request, name, |command| {
            !matches(command, "^/tools/[!-~]+( +[!-~]+)*$")
        }),
        name,
        "must be a program below /tools, where quorate.io/tools-volume is mounted, and its \
         arguments",
    )
}

fn patterns(request: &Request<'_>, name: &str) -> Option<InjectionProblem> {
    let is_valid = |pattern: &str| {
        let config = pattern.split('/').next().unwrap_or_default();
        matches(pattern, r"^[^/]+(/[^/ ?\[{]+)*$")
            && (request.has_config(config) || ["*", "**"].contains(&config))
    };
    let patterns = hooks(request, name)
        .into_iter()
        .flat_map(|(patterns, _)| patterns.split(','));
    problem_if(
        !patterns.map(str::trim).all(is_valid),
        name,
        "must have configs of quorate.io/config or their files before ->, such as db, web/*.conf",
    )
}

/// The containers start after the first pre-publish check, so none of them can answer it.
fn check_target(request: &Request<'_>) -> Option<InjectionProblem> {
    problem_if(
        matches(request.annotation("check-http")?, THIS_POD)
            && !files::peers(request).iter().any(|peer| peer.is_earlier),
        "check-http",
        "calls this pod itself, whose containers start only after the first check: call another \
         pod, or a native sidecar that starts earlier (quorate.io/order: last)",
    )
}

fn signal(request: &Request<'_>) -> Option<InjectionProblem> {
    let name = "notify-signal";
    request.annotation(name)?;
    let problem = |reason: &str| Some(InjectionProblem::of(name, reason));
    if any_action(request, name, |signal| !matches(signal, SIGNAL)) {
        return problem("must be a signal and a program such as HUP:nginx, one on each line");
    }
    if request.spec["shareProcessNamespace"] != true {
        return problem("needs shareProcessNamespace: true in the spec of the pod");
    }
    if companion::is_requested(request) {
        return None;
    }
    if request.setting("user") == "0" {
        return problem(
            "reaches a program of root from its own image: name its container in \
             quorate.io/check-container, and remove quorate.io/user",
        );
    }
    // The user that a platform will assign is not known.
    let user = platform::user(request);
    problem_if(
        user != "0"
            && !files::peers(request)
                .iter()
                .any(|peer| peer.user.to_string() == user),
        name,
        &format!(
            "reaches only processes of the same user, and no container has runAsUser {user}: give \
             the UID of the program as quorate.io/user, and as runAsUser of its container"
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
