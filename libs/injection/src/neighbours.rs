//! Fits the added containers among those of other injectors, in whichever order they have run. In
//! CEL: `injection-neighbours.yaml`. docs/adr/085-other-injectors.md has the reasons.
//!
//! Guarantees that the other containers keep their order, that one which uses the files stays after
//! the sidecar, and that a second pass changes nothing.

use serde_json::{Value, json};

use super::{
    companion,
    request::{PREFIX, SIDECAR, list},
    sidecar::{NO_TOKEN, TOKEN_PATH},
    startup, volumes,
};

const OWN: [&str; 3] = [companion::INSTALLER, companion::NAME, SIDECAR];
/// As native sidecars, these carry the pod's traffic.
const PROXIES: [&str; 2] = ["istio-proxy", "linkerd-proxy"];
/// These send the pod's traffic to a proxy, which may not run yet.
const REDIRECTS: [&str; 2] = ["istio-init", "linkerd-init"];
const VALIDATORS: [&str; 2] = ["istio-validation", "linkerd-network-validator"];
const VAULT: [&str; 2] = ["vault-agent-init", "vault-agent"];

/// Lists are compared with each other, so larger pods stay as they are.
const MAX_CONTAINERS: usize = 100;
const MAX_ENTRIES: usize = 1000;

/// Returns the operations of the JSON patch for a pod that has its sidecar; mostly none.
#[must_use]
pub fn patch(pod: &Value) -> Vec<Value> {
    let Some(pod) = Pod::of(pod) else {
        return Vec::new();
    };
    let (inits, sidecar) = (pod.inits, pod.sidecar);
    let has_proxy = inits.iter().any(|of| is_named(of, &PROXIES));
    let cuts_off = |of: &Value| !has_proxy && is_named(of, &REDIRECTS);
    let barrier = (sidecar + 1..inits.len())
        .find(|index| pod.uses_files(&inits[*index]) || cuts_off(&inits[*index]))
        .unwrap_or(inits.len());
    let is_awaited = |of: &Value| is_named(of, &PROXIES) || pod.provided(of).next().is_some();
    let place = (sidecar + 1..barrier)
        .rfind(|index| is_awaited(&inits[*index]))
        .unwrap_or(sidecar);

    let mut operations = Vec::new();
    for (key, containers) in [("initContainers", inits), ("containers", pod.containers)] {
        for (index, container) in containers.iter().enumerate() {
            let path = format!("/spec/{key}/{index}");
            operations.extend(pod.token(container, &path));
            let is_earlier = key == "initContainers" && index <= place;
            if is_earlier && pod.is_known(container) && (index > sidecar || has_guard(container)) {
                operations.extend(without_files(container, &path));
            } else if !is_earlier
                && has_guard(container)
                && !has_variable(container, startup::VARIABLE)
            {
                operations.extend(append(container, &path, "env", &startup::variable()));
            }
        }
    }
    operations.extend(pod.late_mounts());
    let skip = json!({"name": "QUORATE_SKIP_FIRST_CHECK", "value": "true"});
    if inits[barrier..].iter().any(|of| pod.is_late_provider(of))
        && !has_variable(&inits[sidecar], "QUORATE_SKIP_FIRST_CHECK")
    {
        operations.extend(append(&inits[sidecar], &init_path(sidecar), "env", &skip));
    }
    let shift = |from, to| json!({"op": "move", "from": init_path(from), "path": init_path(to)});
    if place > sidecar {
        operations.extend((pod.first..=sidecar).map(|_| shift(pod.first, place)));
    } else if inits[..pod.first].last().is_some_and(cuts_off) {
        operations.push(shift(pod.first - 1, sidecar));
    }
    operations
}

/// A pod whose added containers stand together.
struct Pod<'v> {
    annotations: &'v Value,
    inits: &'v [Value],
    containers: &'v [Value],
    volumes: &'v [Value],
    /// The indexes of the first added container, and of the last.
    first: usize,
    sidecar: usize,
    /// The volumes that have the files.
    own_volumes: Vec<&'v str>,
    /// The mounts of empty directories in the container that the companion imitates, with their
    /// paths in the pod.
    shared: Vec<(String, &'v Value)>,
}

impl<'v> Pod<'v> {
    fn of(pod: &'v Value) -> Option<Self> {
        let (spec, annotations) = (&pod["spec"], &pod["metadata"]["annotations"]);
        let [inits, containers, volumes] =
            ["initContainers", "containers", "volumes"].map(|key| list(&spec[key]));
        let lengths = inits.iter().chain(containers).map(|of| mounts(of).len());
        let first = inits.iter().position(|of| is_named(of, &OWN))?;
        let sidecar = inits.iter().position(|of| of["name"] == SIDECAR)?;
        if !super::is_requested(pod)
            || inits.len() + containers.len() > MAX_CONTAINERS
            || lengths.chain([volumes.len()]).any(|of| of > MAX_ENTRIES)
            || !inits[first..sidecar].iter().all(|of| is_named(of, &OWN))
        {
            return None;
        }
        let replaced = (mounts(&inits[sidecar]).iter())
            .filter(|mount| text(&mount["mountPath"]).starts_with(volumes::PATH))
            .map(|mount| text(&mount["name"]));
        let own_volumes: Vec<_> = ["quorate", companion::NAME]
            .into_iter()
            .chain(replaced)
            .collect();
        let is_shared = |mount: &Value| {
            let is_empty = |of: &Value| of["name"] == mount["name"] && !of["emptyDir"].is_null();
            !is_named(mount, &own_volumes)
                && !text(&mount["mountPath"]).starts_with(TOKEN_PATH)
                && volumes.iter().any(is_empty)
        };
        let application = &annotations["quorate.io/check-container"];
        let lists = [("initContainers", inits), ("containers", containers)].into_iter();
        let mut places = lists.flat_map(|(key, all)| all.iter().zip(0..).map(move |of| (key, of)));
        let found =
            places.find(|(_, (of, _))| application.is_string() && of["name"] == *application);
        let shared = found
            .into_iter()
            .flat_map(|(key, (of, index)): (_, (_, usize))| {
                let all = mounts(of).iter().enumerate();
                all.map(move |(at, mount)| {
                    (format!("/spec/{key}/{index}/volumeMounts/{at}"), mount)
                })
            });
        let shared = shared.filter(|(_, mount)| is_shared(mount)).collect();
        Some(Self {
            annotations,
            inits,
            containers,
            volumes,
            first,
            sidecar,
            own_volumes,
            shared,
        })
    }

    fn annotation(&self, name: &str) -> Option<&str> {
        self.annotations[format!("{PREFIX}{name}")].as_str()
    }

    /// Whether another injector has added the container. If that one ran first, the container has
    /// got the files like any other, although nobody asked for that.
    fn is_known(&self, container: &Value) -> bool {
        let mut selected = self.annotation("containers").unwrap_or_default().split(',');
        [PROXIES, REDIRECTS, VALIDATORS, VAULT]
            .iter()
            .any(|names| is_named(container, names))
            && !selected.any(|name| container["name"] == name.trim())
    }

    fn uses_files(&self, container: &Value) -> bool {
        let has_copies =
            !self.annotations["vault.hashicorp.com/agent-copy-volume-mounts"].is_null();
        let is_unasked = self.is_known(container) && !(has_copies && is_named(container, &VAULT));
        let is_own = |name: &Value| {
            self.own_volumes.contains(&text(name)) && !(is_unasked && name == "quorate")
        };
        let variables = list(&container["env"]).iter();
        let mut names = (variables.map(|of| &of["valueFrom"]["fileKeyRef"]["volumeName"]))
            .chain(mounts(container).iter().map(|mount| &mount["name"]));
        names.any(is_own)
    }

    /// Returns the volumes that a container can write, and that the check command may read.
    fn provided(&self, container: &'v Value) -> impl Iterator<Item = &'v Value> {
        let has_check = self.annotation("check-command").is_some();
        let written = mounts(container).iter();
        written
            .filter(move |mount| has_check && mount["readOnly"] != true)
            .map(|mount| &mount["name"])
            .filter(|name| self.shared.iter().any(|(_, of)| of["name"] == **name))
    }

    /// Whether another injector has added the container, and it writes what the check may read. The
    /// companion has the pod's own volumes read-only, so any other came after the injection.
    fn is_late_provider(&self, container: &'v Value) -> bool {
        let theirs = self.companion().map_or(&[][..], |(_, of)| mounts(of));
        let is_late = |name: &Value| {
            !theirs
                .iter()
                .any(|of| of["name"] == *name && of["readOnly"] == true)
        };
        let is_known = self.is_known(container);
        (is_known || !self.uses_files(container))
            && self
                .provided(container)
                .any(|name| is_known || is_late(name))
    }

    fn companion(&self) -> Option<(usize, &'v Value)> {
        let mut inits = self.inits.iter().enumerate();
        inits.find(|(_, of)| of["name"] == companion::NAME)
    }

    /// Gives the companion the directories that only the application has got.
    fn late_mounts(&self) -> Vec<Value> {
        let Some((index, companion)) = self.companion() else {
            return Vec::new();
        };
        let path = |mount: &'v Value| text(&mount["mountPath"]).trim_end_matches('/');
        let is_missing = |mount| mounts(companion).iter().all(|of| path(of) != path(mount));
        let end = init_path(index) + "/volumeMounts/-";
        (self.shared.iter())
            .filter(|(_, mount)| is_missing(mount))
            .map(|(from, _)| json!({"op": "copy", "from": from, "path": end}))
            .collect()
    }

    /// Vault's injector takes the token's volume from the first container, which may have none.
    fn token(&self, container: &Value, path: &str) -> Option<Value> {
        let index = (mounts(container).iter())
            .position(|mount| is_named(container, &VAULT) && mount["name"] == NO_TOKEN)?;
        let mut names = self.volumes.iter().map(|volume| text(&volume["name"]));
        let name = names.find(|name| name.starts_with("kube-api-access-"))?;
        Some(
            json!({"op": "replace", "path": format!("{path}/volumeMounts/{index}/name"), "value": name}),
        )
    }
}

/// Removes what would make a container wait for the sidecar.
fn without_files(container: &Value, path: &str) -> Vec<Value> {
    let mut operations = Vec::new();
    for (key, name) in [("volumeMounts", "quorate"), ("env", startup::VARIABLE)] {
        let items = list(&container[key]).iter().enumerate().rev();
        operations.extend(
            items
                .filter(|(_, item)| item["name"] == name)
                .map(|(index, _)| json!({"op": "remove", "path": format!("{path}/{key}/{index}")})),
        );
    }
    operations
}

fn append(container: &Value, path: &str, key: &str, item: &Value) -> Vec<Value> {
    let create = json!({"op": "add", "path": format!("{path}/{key}"), "value": []});
    let add = json!({"op": "add", "path": format!("{path}/{key}/-"), "value": item});
    container[key]
        .is_null()
        .then_some(create)
        .into_iter()
        .chain([add])
        .collect()
}

/// Whether a container has the mount that needs [`startup::VARIABLE`], perhaps as a copy.
fn has_guard(container: &Value) -> bool {
    let guard = format!("$({})", startup::VARIABLE);
    mounts(container)
        .iter()
        .any(|of| of["subPathExpr"] == guard)
}

fn has_variable(container: &Value, name: &str) -> bool {
    list(&container["env"]).iter().any(|of| of["name"] == name)
}

fn is_named(item: &Value, names: &[&str]) -> bool {
    names.contains(&text(&item["name"]))
}

fn mounts(container: &Value) -> &[Value] {
    list(&container["volumeMounts"])
}

fn init_path(index: usize) -> String {
    format!("/spec/initContainers/{index}")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
