//! An application that content or its surroundings can break, with kubelet's probes and back-off.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_testing::history::{annotation, meta};
use serde_json::{Value, json};

use crate::{cluster::wall, node, world::World};

/// The seconds until a probe has failed often enough: longer than a step's bake time.
const NOTICE: i64 = 6;

/// The seconds after which a leak ends a process, or a late hang begins.
const LATE: i64 = 150;

pub fn pod() -> Value {
    json!({
        "metadata": {"labels": {"app": "web"}, "annotations": {node::APPLICATION: "true"}},
        "spec": {"containers": [{"name": "app", "readinessProbe": {"periodSeconds": NOTICE / 3}}]},
    })
}

/// A pod as injection leaves it. Its application needs one key of its files. Without a reload hook
/// that refuses other files, it watches them, and crashes on them.
pub fn injected_pod(image: &str, key: &str, has_hook: bool) -> Value {
    let mut pod = pod();
    let (metadata, reload) = (
        &mut pod["metadata"],
        if has_hook {
            node::HOOK
        } else {
            "quorate.io/watches-files"
        },
    );
    metadata["labels"]["quorate.io/inject"] = "true".into();
    for (name, value) in [
        ("quorate.io/config", "web"),
        (node::NEEDS, key),
        (reload, "true"),
    ] {
        metadata["annotations"][name] = value.into();
    }
    pod["spec"]["nodeName"] = "node".into();
    pod["spec"]["containers"][0]["image"] = image.into();
    pod["spec"]["initContainers"] = json!([{
        "name": "quorate-sidecar", "restartPolicy": "Always", "startupProbe": {"periodSeconds": 1},
    }]);
    pod
}

pub fn image(pod: &Value) -> &str {
    pod["spec"]["containers"][0]["image"].as_str().unwrap()
}

/// How the application of a pod takes these values.
fn quality(pod: &Value, values: &Value) -> String {
    match annotation(pod, node::HOOK) {
        _ if node::has_key(values, annotation(pod, node::NEEDS)) => {
            values["quality"].as_str().unwrap()
        }
        Some(_) => "bad start",
        None => "crash",
    }
    .to_owned()
}

#[derive(Default)]
struct Container {
    hash: String,
    /// How the application behaves, and since when.
    behaviour: (String, i64),
    quality: String,
    password: String,
    /// The start of the present run, or of the next one.
    start: i64,
    last_run: Option<(i64, i64)>,
    crashes: u32,
    ready: (bool, i64),
    /// The quality of the files when the present run began.
    started_on: String,
    is_hung: bool,
    /// When an injected sidecar had its first files.
    initialized_at: Option<i64>,
    reported: Value,
}

impl Container {
    /// Returns whether it crashes now.
    fn advance(&mut self, behaviour: &str, now: i64) -> bool {
        if self.behaviour.0 != behaviour {
            self.behaviour = (behaviour.to_owned(), now);
        }
        let age = now - self.behaviour.1;
        if now <= self.start {
            self.started_on.clone_from(&self.quality);
        }
        self.is_hung |= behaviour == "hang" && age >= NOTICE;
        let crashes = now > self.start
            && match behaviour {
                _ if self.started_on == "bad start" => true,
                "crash" => true,
                "late crash" => age == 7,
                "leak" => age.min(now - self.start) >= LATE,
                _ => false,
            };
        if crashes {
            // The first restart is immediate, and later ones outlast a step's deadline.
            let back_off = if self.last_run.is_some_and(|(_, end)| now - end < 50) {
                40
            } else {
                0
            };
            self.last_run = Some((self.start, now));
            self.start = now + back_off;
            self.crashes += 1;
            self.started_on.clone_from(&self.quality);
        }
        let is_ready = now > self.start
            && !self.is_hung
            && match behaviour {
                "unready" => age < NOTICE && self.ready.0,
                "late hang" => age < LATE,
                "slow start" => false,
                "flapping" => age % 4 < 2,
                "blip" => !(2..7).contains(&age),
                _ => true,
            };
        if is_ready != self.ready.0 {
            self.ready = (is_ready, now);
        }
        crashes
    }

    /// The status of a pod that kubelet evicts now.
    fn eviction(&self, now: i64) -> Option<Value> {
        let message = match self.behaviour.0.as_str() {
            _ if now - self.behaviour.1 < 5 => return None,
            "greedy" => "Usage of EmptyDir volume \"logs\" exceeds the limit \"1Mi\". ",
            "displaced" => "The node was low on resource: ephemeral-storage. ",
            _ => return None,
        };
        let mut status = self.status(now);
        let at = Timestamp::from_second(now).unwrap().to_string();
        status["conditions"] =
            json!([{"type": "Ready", "status": "False", "lastTransitionTime": at}]);
        (status["phase"], status["reason"]) = ("Failed".into(), "Evicted".into());
        status["message"] = message.into();
        Some(status)
    }

    fn status(&self, now: i64) -> Value {
        let time = |second| Timestamp::from_second(second).unwrap().to_string();
        let (state, restarts) = if now >= self.start {
            (
                json!({"running": {"startedAt": time(self.start)}}),
                self.crashes,
            )
        } else {
            (
                json!({"waiting": {"reason": "CrashLoopBackOff"}}),
                self.crashes - 1,
            )
        };
        let last = self.last_run.map_or_else(|| json!({}), |(start, end)| {
            json!({"terminated": {"exitCode": 1, "startedAt": time(start), "finishedAt": time(end)}})
        });
        let (ready, since) = (
            if self.ready.0 { "True" } else { "False" },
            time(self.ready.1),
        );
        let mut status = json!({
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": since}],
            "containerStatuses": [
                {"name": "app", "restartCount": restarts, "state": state, "lastState": last},
            ],
        });
        if let Some(at) = self.initialized_at {
            let initialized =
                json!({"type": "Initialized", "status": "True", "lastTransitionTime": time(at)});
            status["conditions"]
                .as_array_mut()
                .unwrap()
                .push(initialized);
            status["initContainerStatuses"] = json!([{"name": "quorate-sidecar", "ready": true}]);
        }
        status
    }
}

/// Runs the application of each pod. It behaves as the quality of its files says, unless the pod's
/// annotation [`node::BROKEN`] names another behaviour.
pub fn start(world: &mut World) {
    let mut containers = BTreeMap::<String, Container>::new();
    world.control(move |world| {
        let mut pods = world.list("Pod");
        pods.retain(|pod| !world.is_out_of_reach(pod));
        let mut known = pods
            .iter()
            .filter_map(|pod| containers.get(meta(pod, "name")));
        let is_overloaded = known.any(|container| container.quality == "overload");
        for pod in pods.iter().filter(|pod| pod["status"]["phase"] != "Failed") {
            let (name, now) = (meta(pod, "name"), wall().as_second());
            let Some((_, hash)) = world.trace.files_of(name) else {
                continue;
            };
            let container = containers
                .entry(name.to_owned())
                .or_insert_with(|| Container {
                    start: now,
                    ready: (false, now),
                    initialized_at: annotation(pod, node::NEEDS).map(|_| now),
                    ..Container::default()
                });
            if container.hash != *hash {
                container.hash.clone_from(hash);
                let values = world.trace.values(hash);
                container.quality = quality(pod, &values);
                container.password = values["password"].as_str().unwrap().into();
            }
            let is_locked_out = !node::Database::accepts(&container.password, node::Login::InProbe);
            let is_picky = pod["metadata"]["labels"]["workload"] == "billing";
            let has_lost_election = world.control_plane.lost_elections.remove(name);
            let behaviour = match annotation(pod, node::BROKEN).unwrap_or(&container.quality) {
                _ if has_lost_election => "crash",
                _ if is_overloaded || is_locked_out => "unready",
                "picky" if is_picky => "unready",
                behaviour => behaviour,
            }
            .to_owned();
            if container.advance(&behaviour, now) {
                world.trace.note("crashes of applications", name);
            }
            let status = container
                .eviction(now)
                .unwrap_or_else(|| container.status(now));
            if status != container.reported && !world.control_plane.is_kubelet_silent() {
                container.reported = status.clone();
                world.api("Pod").set_status(name, status);
            }
        }
    });
}
