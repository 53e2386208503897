//! A kubelet, and an application that reads its variables once. What its ConfigMap says under
//! `quality` decides its fate.

use std::{collections::BTreeMap, time::Duration};

use quorate_sim_kernel::now;
use quorate_testing::history::meta;
use serde_json::{Value, json};

use crate::{cluster::wall, tries, world::World};

/// The name of a ConfigMap that exists while no process can start, as in a database's outage.
pub const OUTAGE: &str = "outage";

/// An image that never starts.
pub const BROKEN: &str = "broken";

/// One container, over its restarts.
#[derive(Default)]
struct Container {
    /// The start of the present run, and its seconds until readiness and until a crash.
    run: Option<(Duration, u64, u64)>,
    /// The start and the end of the last run.
    last: Option<(Duration, Duration)>,
    starts: u64,
    readiness: Option<(bool, Duration)>,
    /// Whether its status has changed since the last report.
    has_news: bool,
    /// If it has read harmful settings, the second up to which that is counted.
    harmed_until: Option<u64>,
}

/// Returns the ConfigMap and the Secret that a pod's container would read now.
pub fn sources(world: &World, pod: &Value) -> [Value; 2] {
    let from = &pod["spec"]["containers"][0]["envFrom"];
    [
        ("ConfigMap", &from[0]["configMapRef"]),
        ("Secret", &from[1]["secretRef"]),
    ]
    .map(|(kind, of)| world.get(kind, of["name"].as_str().unwrap())["data"].clone())
}

/// Returns whether this kubelet runs a pod. The others have a sidecar.
pub fn reads_variables(pod: &Value) -> bool {
    pod["spec"]["containers"][0]["envFrom"].is_array()
}

pub fn image(pod: &Value) -> &str {
    pod["spec"]["containers"][0]["image"].as_str().unwrap()
}

pub fn start(world: &mut World) {
    let mut containers = BTreeMap::<String, Container>::new();
    world.control(move |world| {
        for pod in world.list("Pod") {
            if world.is_out_of_reach(&pod) || !reads_variables(&pod) {
                continue;
            }
            let container = containers.entry(meta(&pod, "uid").to_owned()).or_default();
            container.has_news |= container.advance(world, &pod);
            if container.has_news && !world.control_plane.is_kubelet_silent() {
                container.has_news = false;
                world
                    .api("Pod")
                    .set_status(meta(&pod, "name"), container.status());
            }
        }
    });
}

impl Container {
    /// Returns whether the status has changed.
    fn advance(&mut self, world: &mut World, pod: &Value) -> bool {
        let before = (self.run, self.readiness);
        if let Some(counted) = &mut self.harmed_until {
            for _ in std::mem::replace(counted, now().as_secs())..now().as_secs() {
                world.trace.count(tries::ON_BAD_CONTENT);
            }
        }
        let has_lost_election = world.control_plane.lost_elections.remove(meta(pod, "name"));
        match self.run {
            Some((start, _, crash))
                if has_lost_election || now().saturating_sub(start).as_secs() >= crash =>
            {
                (self.run, self.last) = (None, Some((start, now())));
                world.trace.count("crashes of applications");
            }
            Some(_) => {}
            None => self.try_to_start(world, pod),
        }
        let is_ready = self
            .run
            .is_some_and(|(start, ready, _)| now().saturating_sub(start).as_secs() >= ready);
        if self
            .readiness
            .is_none_or(|(was_ready, _)| was_ready != is_ready)
        {
            self.readiness = Some((is_ready, now()));
        }
        before != (self.run, self.readiness)
    }

    fn try_to_start(&mut self, world: &World, pod: &Value) {
        let back_off = Duration::from_secs((self.starts.saturating_sub(1) * 10).min(30));
        let [settings, secret] = sources(world, pod);
        if settings.is_null()
            || secret.is_null()
            || self.last.is_some_and(|(_, end)| now() < end + back_off)
        {
            return;
        }
        let never = u64::MAX;
        let quality = settings["quality"].as_str().unwrap();
        self.harmed_until = tries::is_harmful(quality).then_some(now().as_secs());
        let (ready, crash) = match quality {
            _ if image(pod) == BROKEN || !world.get("ConfigMap", OUTAGE).is_null() => (never, 1),
            "crashes" => (never, 1),
            "hangs" => (never, never),
            "crashes late" => (2, 25),
            "crashes when warm" => (20, 25),
            "leaks" => (2, 150),
            "slow" => (20, never),
            _ => (2, never),
        };
        (self.run, self.starts) = (Some((now(), ready, crash)), self.starts + 1);
    }

    fn status(&self) -> Value {
        let time = |at: Duration| format!("{:.0}", wall() - now().saturating_sub(at));
        let (is_ready, since) = self.readiness.unwrap();
        let conditions = ["Ready", "ContainersReady"].map(|type_| {
            json!({"type": type_, "status": if is_ready { "True" } else { "False" }, "lastTransitionTime": time(since)})
        });
        let state = match (self.run, self.last) {
            (Some((start, ..)), _) => json!({"running": {"startedAt": time(start)}}),
            (None, Some(_)) => json!({"waiting": {"reason": "CrashLoopBackOff"}}),
            (None, None) => json!({"waiting": {"reason": "CreateContainerConfigError"}}),
        };
        let last = self.last.map_or(json!({}), |(start, end)| {
            json!({"terminated": {"exitCode": 1, "startedAt": time(start), "finishedAt": time(end)}})
        });
        json!({
            "phase": if self.starts == 0 { "Pending" } else { "Running" },
            "conditions": conditions,
            "containerStatuses": [{
                "name": "app", "restartCount": self.starts.saturating_sub(1), "state": state, "lastState": last,
            }],
        })
    }
}
