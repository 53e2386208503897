//! What injection changes for an application, where it cannot avoid that. In CEL:
//! `injection-warnings.yaml`.

use serde_json::Value;

use super::{
    files, platform,
    problems::problem_if,
    request::{InjectionProblem, Request},
    resources,
    volumes::{self, VOLUME},
};

pub fn of(request: &Request<'_>) -> Vec<InjectionProblem> {
    let mut warnings = Vec::new();
    for (config, _) in request.with_prefix(VOLUME) {
        let any = |is_so: fn(&Request<'_>, &str) -> bool| {
            let mut all = volumes::replaced(request).into_iter();
            all.any(|volume| volume.config == config && is_so(request, volume.name))
        };
        let annotation = format!("{VOLUME}{config}");
        let is_pinned = request.annotation(&format!("revision.{config}")).is_some();
        warnings.extend(problem_if(
            any(has_sub_path) && !is_pinned,
            &annotation,
            "is mounted by subPath, which gets changes only when the container restarts: name the \
             workload in spec.restart of the config",
        ));
        warnings.extend(problem_if(
            any(loses_privacy) || any(is_read_by_root),
            &annotation,
            "gives files of the sidecar's user that their group can read: if a program insists on \
             its own files or root's, set quorate.io/user to its UID, or keep the plain volume",
        ));
        warnings.extend(problem_if(
            any(is_exposed),
            &annotation,
            "is a Secret that some containers do not mount, but can read with the pod's token: \
             name the others in quorate.io/containers, or set automountServiceAccountToken: false",
        ));
    }
    warnings.extend(fs_group(request));
    warnings.extend(resources::warning(request));
    warnings
}

fn has_sub_path(request: &Request<'_>, name: &str) -> bool {
    let containers = files::containers(request).into_iter();
    containers
        .flat_map(|container| volumes::mounts_in(container.spec, name))
        .any(volumes::is_partial)
}

/// Injection cannot know whether a container needs the token, so it takes it only when asked to.
fn is_exposed(request: &Request<'_>, name: &str) -> bool {
    let is_secret = |volume: &Value| volume["name"] == name && volume["secret"].is_object();
    let lacks_it = |of: &files::Container<'_>| volumes::mounts_in(of.spec, name).is_empty();
    request.spec["automountServiceAccountToken"] != false
        && request.annotation("containers").is_none()
        && request.volumes().iter().any(is_secret)
        && files::containers(request).iter().any(lacks_it)
}

/// Whether the group can read a file of the volume although its mode says otherwise.
fn loses_privacy(request: &Request<'_>, name: &str) -> bool {
    volumes::is_private(request, name) && !volumes::is_owned_by_its_readers(request, name)
}

/// Programs of root are those that ask who owns their files.
fn is_read_by_root(request: &Request<'_>, name: &str) -> bool {
    let user = |of: &Value| of["securityContext"]["runAsUser"].as_i64();
    files::containers(request).iter().any(|container| {
        user(container.spec).or(user(request.spec)) == Some(0)
            && !volumes::mounts_in(container.spec, name).is_empty()
    })
}

fn fs_group(request: &Request<'_>) -> Option<InjectionProblem> {
    let is_added = request.spec["securityContext"]["fsGroup"].is_null()
        && platform::membership(request).is_some_and(|(field, _)| field == "fsGroup");
    let is_changed = |volume: &Value| {
        !volume["persistentVolumeClaim"].is_null()
            || volumes::is_private(request, volume["name"].as_str().unwrap_or_default())
    };
    problem_if(
        is_added && request.volumes().iter().any(is_changed),
        "group-as",
        "is fsGroup, which changes group and modes of the pod's other volumes: set it to \
         supplementalGroups",
    )
}
