//! An application that content or its surroundings can break, with kubelet's probes and back-off.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_testing::history::{annotation, meta};
use serde_json::{Value, json};

use crate::{cluster::wall, node, world::World};

/// The seconds until a probe has failed often enough: longer than a step's bake time.
const NOTICE: i64 = 6;

pub fn pod() -> Value {
    json!({
        "metadata": {"labels": {"app": "web"}, "annotations": {node::APPLICATION: "true"}},
        "spec": {"containers": [{"name": "app", "readinessProbe": {"periodSeconds": NOTICE / 3}}]},
    })
}

#[derive(Default)]
struct Container {
    hash: String,
    /// How the application behaves, and since when.
    behaviour: (String, i64),
    quality: String,
    /// The start of the present run, or of the next one.
    start: i64,
    last_run: Option<(i64, i64)>,
    crashes: u32,
    ready: (bool, i64),
    reported: Value,
}

impl Container {
    /// Returns whether it crashes now.
    fn advance(&mut self, behaviour: &str, now: i64) -> bool {
        if self.behaviour.0 != behaviour {
            self.behaviour = (behaviour.to_owned(), now);
        }
        let age = now - self.behaviour.1;
        let crashes =
            now > self.start && (behaviour == "crash" || behaviour == "late crash" && age == 7);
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
        }
        let is_ready = now > self.start
            && match behaviour {
                "unready" => age < NOTICE && self.ready.0,
                "flapping" => age % 4 < 2,
                "blip" => !(2..7).contains(&age),
                _ => true,
            };
        if is_ready != self.ready.0 {
            self.ready = (is_ready, now);
        }
        crashes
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
        json!({
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": since}],
            "containerStatuses": [
                {"name": "app", "restartCount": restarts, "state": state, "lastState": last},
            ],
        })
    }
}

/// Runs the application of each pod. It behaves as the quality of its files says, unless the pod's
/// annotation [`node::BROKEN`] names another behaviour.
pub fn start(world: &mut World) {
    let mut containers = BTreeMap::<String, Container>::new();
    world.control(move |world| {
        for pod in world.list("Pod") {
            let (name, now) = (meta(&pod, "name"), wall().as_second());
            let Some((_, hash)) = world.trace.files_of(name) else {
                continue;
            };
            let container = containers
                .entry(name.to_owned())
                .or_insert_with(|| Container {
                    start: now,
                    ready: (false, now),
                    ..Container::default()
                });
            if container.hash != *hash {
                container.hash.clone_from(hash);
                container.quality = world.trace.values(hash)["quality"].as_str().unwrap().into();
            }
            let behaviour = annotation(&pod, node::BROKEN)
                .unwrap_or(&container.quality)
                .to_owned();
            if container.advance(&behaviour, now) {
                world.trace.note("crashes of applications", name);
            }
            let status = container.status(now);
            if status != container.reported {
                container.reported = status.clone();
                world.api("Pod").set_status(name, status);
            }
        }
    });
}
