//! Containers whose command runs under a lock. In CEL: `_injection-locks.tpl`.

use super::{
    companion, files,
    request::{InjectionProblem, Request, list},
    sidecar::{api_address, literal},
};

/// The start of the annotations `lock.CONTAINER`.
pub const LOCK: &str = "lock.";

pub fn are_requested(request: &Request<'_>) -> bool {
    request.with_prefix(LOCK).next().is_some()
}

pub fn problems(request: &Request<'_>) -> Vec<InjectionProblem> {
    let of_container = |(name, lock): (&str, &str)| {
        let can_run = files::peers(request).iter().any(|peer| {
            let has_command = !list(&peer.spec["command"]).is_empty();
            peer.spec["name"] == name && peer.is_selected && !peer.is_earlier && has_command
        });
        let reason = if lock.is_empty() {
            "must be the name of a lock"
        } else if request.annotation("api").is_none() {
            "needs quorate.io/api, such as unix"
        } else if !can_run {
            "must end with the name of a container that has a command, starts after the sidecar, \
             and is not left out of quorate.io/containers"
        } else if companion::has_names(request) != request.is_injected() {
            "needs a pod without a sidecar, and without the names quorate-check and quorate-install"
        } else {
            return None;
        };
        Some(InjectionProblem::of(&format!("{LOCK}{name}"), reason))
    };
    request.with_prefix(LOCK).filter_map(of_container).collect()
}

/// Returns the words that go before the command of a container; none if it needs no lock.
pub fn prefix(request: &Request<'_>, container: &str) -> Vec<String> {
    let Some(lock) = request.annotation(&format!("{LOCK}{container}")) else {
        return Vec::new();
    };
    vec![
        companion::PROGRAM.to_owned(),
        "lock".to_owned(),
        format!("--api={}", api_address(request)),
        format!("--container={container}"),
        format!("--name={}", literal(lock)),
        "--".to_owned(),
    ]
}
