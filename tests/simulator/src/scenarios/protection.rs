//! A workload with the annotation `quorate.io/protect`. People first do things whose results are
//! known exactly, and then anything, under faults.

pub mod controller;
pub mod kubelet;

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_crds::{WorkloadKind, names};
use quorate_operator::Settings;
use quorate_testing::{
    history::{annotation, meta},
    require,
};
use serde_json::{Value, json};

use self::{
    controller::{Controller, Shape, version},
    kubelet::{BROKEN, OUTAGE, image, sources},
};
use crate::{
    checks::PASSWORD, dice, lost_nodes::ANY_NODE, node::is_ready, trace::Trace, world::World,
};

const QUIET: Duration = Duration::from_secs(12);
const DEADLINE: Duration = Duration::from_secs(600);
pub const OBSERVATION: Duration = Duration::from_secs(660);
const BAD: [&str; 4] = ["crashes", "hangs", "crashes late", "leaks"];

/// The workload, and what its people know.
#[derive(Debug)]
struct Team {
    shape: Shape,
    replicas: usize,
    /// The settings that the pods are to run.
    good: Value,
}

pub fn run(world: &mut World) {
    let faults = std::mem::take(&mut world.faults);
    world.end_faults();
    let shape = dice::pick(&[
        Shape::Rolling,
        Shape::Rolling,
        Shape::Recreate,
        Shape::StatefulSet,
    ]);
    let mut team = Team {
        shape,
        replicas: 1 + dice::below(3),
        good: edit(world, "good"),
    };
    team.deploy(world);
    Controller::start(world, shape, controller::Delivery::Copies);
    kubelet::start(world);
    world.start_operators(&Settings {
        workload_kinds: vec![WorkloadKind::Deployment, WorkloadKind::StatefulSet],
        protect_workloads: true,
        disable_coordination: true,
        ..Settings::default()
    });
    world.run_for(Duration::from_secs(65));
    team.expect(world, "protection-begins", "Published");
    for _ in 0..3 {
        dice::pick(&STORIES)(&mut team, world);
    }
    world.faults = crate::faults::FaultProfile {
        has_wrong_clocks: false,
        ..faults
    };
    for _ in 0..8 {
        team.do_anything(world);
    }
    world.heal();
    team.release(world, json!({"spec": {"containers": [container("last")]}}));
    team.good = edit(world, "good");
    world.run_for(Duration::from_secs(60));
    if !world.list("Pod").iter().all(|pod| is_ready(pod)) {
        team.outwait_hang(world, "hangs");
    }
    team.expect(world, "protection-recovers", "Published");
    team.leave(world);
    world.trace.check(&[&[("secrets-stay", secrets_stay)]]);
}

const STORIES: [fn(&mut Team, &mut World); 7] = [
    Team::good_change,
    Team::bad_change,
    Team::bad_change,
    Team::bad_release,
    Team::undo,
    Team::change_in_an_outage,
    Team::lost_copy,
];

/// Starts a protected workload of two or three pods, on several nodes and without faults.
pub fn install(world: &mut World, shape: Shape) {
    world.end_faults();
    edit(world, "good");
    let (labels, replicas) = (json!({"app": "web"}), 2 + dice::below(2));
    let spec = json!({"nodeName": ANY_NODE, "containers": [container("first")]});
    let workload = json!({
        "metadata": {"annotations": {names::PROTECT: "true"}},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels},
                 "template": {"metadata": {"labels": labels}, "spec": spec}},
    });
    world.api(shape.kind()).apply("web", workload);
    Controller::start(world, shape, controller::Delivery::Copies);
    kubelet::start(world);
    world.start_operators(&Settings {
        workload_kinds: vec![WorkloadKind::Deployment, WorkloadKind::StatefulSet],
        protect_workloads: true,
        disable_coordination: true,
        ..Settings::default()
    });
    world.run_for(Duration::from_secs(90));
}

/// Changes both sources, and returns the new settings.
pub fn edit(world: &mut World, quality: &str) -> Value {
    let number = world.trace.writes.len();
    let settings = json!({"quality": quality, "edit": number.to_string()});
    world
        .api("ConfigMap")
        .apply("web", json!({"data": settings}));
    let password = STANDARD.encode(format!("{PASSWORD}{number}"));
    world
        .api("Secret")
        .apply("web", json!({"data": {"password": password}}));
    settings
}

pub fn container(image: &str) -> Value {
    json!({"name": "app", "image": image, "readinessProbe": {"periodSeconds": 1},
           "envFrom": [{"configMapRef": {"name": "web"}}, {"secretRef": {"name": "web"}}]})
}

/// The settings that a pod runs with. One without copies has read the ConfigMap when it started,
/// and nothing replaces it for a change that was taken back before it got there.
pub fn settings_of(world: &World, pod: &Value) -> Value {
    let has_restarted = pod["status"]["containerStatuses"][0]["restartCount"].as_i64() > Some(0);
    if annotation(pod, names::COPIES).is_some() || has_restarted {
        return sources(world, pod)[0].clone();
    }
    let writes = world.trace.writes.iter();
    let earlier =
        writes.take_while(|write| write.after["metadata"]["uid"] != pod["metadata"]["uid"]);
    let edits = earlier.filter(|write| write.kind == "ConfigMap" && write.name() == "web");
    edits
        .last()
        .map_or(Value::Null, |write| write.after["data"].clone())
}

fn created_pods(world: &World) -> impl Iterator<Item = &Value> {
    let creations = world.trace.of("Pod").filter(|write| write.before.is_null());
    creations
        .map(|write| &*write.after)
        .filter(|pod| kubelet::reads_variables(pod))
}

/// Checks that the copies of a new pod exist, and are those of all pods of its version.
fn pod_created(world: &mut World, uid: &str, pod: &Value, read: &[Value; 2]) {
    let Some(suffix) = annotation(pod, names::COPIES) else {
        return world.trace.note("pods without copies", uid);
    };
    world.trace.count("pods with copies");
    let name = format!("web.q-{suffix}");
    let result = (|| {
        for (kind, data) in ["ConfigMap", "Secret"].into_iter().zip(read) {
            let first = world.trace.of(kind).find(|write| write.name() == name);
            require!(
                first.is_some_and(|first| first.after["data"] == *data),
                "{kind} {name}: {data}"
            );
        }
        let mut siblings = created_pods(world).filter(|other| version(other) == version(pod));
        let has_others =
            siblings.any(|of| annotation(of, names::COPIES).is_some_and(|of| of != suffix));
        require!(!has_others, "{} has two sets of copies", version(pod));
        Ok(())
    })();
    world.trace.expect("template-keeps-content", result);
}

fn secrets_stay(trace: &Trace) -> Result<(), String> {
    let encoded = STANDARD.encode(PASSWORD);
    for write in trace.writes.iter().filter(|write| write.kind != "Secret") {
        let text = write.after.to_string();
        require!(
            !text.contains(PASSWORD) && !text.contains(&encoded[..8]),
            "{text}"
        );
    }
    Ok(())
}

impl Team {
    fn deploy(&self, world: &mut World) {
        // Admission stamps a new workload, and the operator one that it finds.
        let stamp = dice::chance(0.5).then(|| json!({names::STAMP: "0"}));
        let metadata = json!({"labels": {"app": "web"}, "annotations": stamp.unwrap_or(json!({}))});
        let is_recreated = self.shape == Shape::Recreate;
        let strategy = json!({"type": if is_recreated { "Recreate" } else { "RollingUpdate" }});
        let workload = json!({
            "metadata": {"annotations": {names::PROTECT: "true"}},
            "spec": {"replicas": self.replicas, "selector": {"matchLabels": {"app": "web"}},
                     "strategy": strategy,
                     "template": {"metadata": metadata, "spec": {"containers": [container("first")]}}},
        });
        world.api(self.shape.kind()).apply("web", workload);
    }

    fn config(&self, world: &World) -> Value {
        let name = format!("{}-web", self.shape.kind().to_lowercase());
        Value::clone(&world.get("DistributedConfig", &name))
    }

    fn template(&self, world: &World) -> Value {
        world.get(self.shape.kind(), "web")["spec"]["template"].clone()
    }

    /// Merges a patch into the template.
    fn release(&self, world: &mut World, patch: Value) {
        let patch = Value::from_iter([("template", patch)]);
        world
            .api(self.shape.kind())
            .apply("web", json!({"spec": patch}));
    }

    fn change_checksum(&self, world: &mut World) {
        let checksum = world.trace.writes.len().to_string();
        self.release(
            world,
            json!({"metadata": {"annotations": {"checksum": checksum}}}),
        );
    }

    fn change_image(&self, world: &mut World) -> String {
        let image = format!("image-{}", world.trace.writes.len());
        self.release(world, json!({"spec": {"containers": [container(&image)]}}));
        image
    }

    /// Expects that all pods come to run the good settings, in this phase or for this reason.
    fn expect(&self, world: &mut World, check: &str, state: &str) {
        world.settle(check, QUIET, |world| {
            let (status, pods) = (&self.config(world)["status"], world.list("Pod"));
            let runs = |pod: &Value| is_ready(pod) && settings_of(world, pod) == self.good;
            let shown: BTreeMap<_, _> = pods
                .iter()
                .map(|pod| (meta(pod, "name"), runs(pod)))
                .collect();
            let is_so = status["phase"] == state || status["restarts"][0]["state"] == state;
            require!(
                is_so && pods.len() == self.replicas && shown.values().all(|runs| *runs),
                "{self:?} is not {state}: {shown:?}, {}, {}",
                status["conditions"],
                status["restarts"]
            );
            Ok(())
        });
    }

    /// A pod that hangs at its start gets the deadline, unless it is a surplus pod.
    fn outwait_hang(&self, world: &mut World, quality: &str) {
        if quality == "hangs" && self.shape != Shape::Rolling {
            world.run_for(DEADLINE);
        }
    }

    /// Makes the sources good again.
    fn correct(&mut self, world: &mut World) {
        self.good = edit(world, "good");
        self.expect(world, "good-change-arrives", "Published");
    }

    fn good_change(&mut self, world: &mut World) {
        let before = created_pods(world).count();
        self.good = edit(world, dice::pick(&["good", "slow"]));
        world.run_for(dice::skewed(2.0));
        match dice::below(3) {
            0 => self.change_checksum(world),
            1 => drop(self.change_image(world)),
            _ => {}
        }
        self.expect(world, "good-change-arrives", "Published");
        let new = created_pods(world).count() - before;
        let result = (new == self.replicas)
            .then_some(())
            .ok_or(format!("{self:?} got {new} pods"));
        world.trace.expect("one-rollout", result);
        world.trace.count("good changes of protected workloads");
    }

    fn bad_change(&mut self, world: &mut World) {
        let quality = dice::pick(&BAD);
        if quality == "leaks" {
            // A late failure goes back to content that has passed its own observation period.
            world.run_for(OBSERVATION);
        }
        let bad = edit(world, quality);
        if dice::chance(0.4) {
            self.change_checksum(world);
        }
        world.run_for(Duration::from_secs(6) + dice::up_to(4.0));
        if dice::chance(0.4) {
            let mut old = world.list("Pod");
            old.retain(|pod| sources(world, pod)[0] != bad);
            dice::any(old).map(|pod| world.api("Pod").delete(meta(&pod, "name")));
        }
        world.run_for(Duration::from_secs(if quality == "leaks" {
            200
        } else {
            0
        }));
        self.outwait_hang(world, quality);
        self.expect(world, "bad-change-ends", "RolledBack");
        // A restart does not bring it back.
        self.change_checksum(world);
        self.expect(world, "rejected-content-stays-away", "RolledBack");
        if BAD[..2].contains(&quality) && dice::chance(0.5) {
            self.change_image(world);
            world.run_for(Duration::from_secs(5));
            self.outwait_hang(world, quality);
            self.expect(world, "bad-change-ends", "RolledBack");
        }
        world
            .trace
            .count("changes rolled back from protected workloads");
        self.correct(world);
    }

    fn bad_release(&mut self, world: &mut World) {
        let (before, is_content) = (self.template(world), dice::chance(0.5));
        let quality = if is_content {
            dice::pick(&BAD[..2])
        } else {
            "good"
        };
        edit(world, quality);
        let new = if is_content {
            self.change_image(world)
        } else {
            self.release(world, json!({"spec": {"containers": [container(BROKEN)]}}));
            BROKEN.to_owned()
        };
        world.run_for(Duration::from_secs(120));
        self.outwait_hang(world, quality);
        let ready = &self.config(world)["status"]["conditions"][0];
        let is_mixed =
            created_pods(world).any(|pod| image(pod) == new && sources(world, pod)[0] == self.good);
        let is_right = ready["reason"] == "PodsFailing" && !is_mixed;
        world.trace.expect(
            "release-is-reported",
            is_right.then_some(()).ok_or(ready.to_string()),
        );
        self.release(world, before);
        self.expect(world, "undo-brings-content-back", "Held");
        world.trace.count("failed releases of protected workloads");
        self.correct(world);
    }

    fn undo(&mut self, world: &mut World) {
        let (template, settings) = (self.template(world), self.good.clone());
        self.correct(world);
        self.release(world, template);
        self.good = settings;
        self.expect(world, "undo-brings-content-back", "Held");
        self.correct(world);
    }

    fn change_in_an_outage(&mut self, world: &mut World) {
        world.api("ConfigMap").apply(OUTAGE, json!({}));
        self.good = edit(world, "good");
        // Only a new pod on the old content can show that the change was not the cause.
        self.change_checksum(world);
        world.run_for(Duration::from_secs(60));
        world.api("ConfigMap").delete(OUTAGE);
        world.run_for(Duration::from_secs(60));
        self.expect(world, "change-outlasts-outage", "Published");
        world.trace.count("second tries");
    }

    #[expect(clippy::unused_self, reason = "it has the type of all episodes")]
    fn lost_copy(&mut self, world: &mut World) {
        let pod = &world.list("Pod")[0];
        let name = format!(
            "web.q-{}",
            annotation(pod, names::COPIES).unwrap_or_default()
        );
        world
            .api(dice::pick(&["ConfigMap", "Secret"]))
            .delete(&name);
        world.run_for(Duration::from_secs(2));
        let has_both = sources(world, pod).iter().all(|data| !data.is_null());
        world
            .trace
            .expect("copies-return", has_both.then_some(()).ok_or(name));
    }

    fn do_anything(&self, world: &mut World) {
        match dice::below(8) {
            0 | 1 => drop(edit(world, "good")),
            2 | 3 => drop(edit(world, dice::pick(&BAD))),
            4 => self.change_checksum(world),
            5 => drop(self.change_image(world)),
            6 => drop(
                dice::any(world.list("Pod")).map(|pod| world.api("Pod").delete(meta(&pod, "name"))),
            ),
            _ => world
                .running("operator")
                .iter()
                .for_each(|link| link.process.kill()),
        }
        if dice::chance(0.3) {
            world.disturb(1);
        }
        world.run_for(dice::skewed(20.0));
    }

    fn leave(&self, world: &mut World) {
        let before = created_pods(world).count();
        let patch = json!({"metadata": {"annotations": {names::PROTECT: null}}});
        world.api(self.shape.kind()).apply("web", patch);
        world.run_for(Duration::from_secs(45));
        let pod = meta(&world.list("Pod")[0], "name").to_owned();
        world.api("Pod").delete(&pod);
        world.run_for(Duration::from_secs(10));
        let new: Vec<_> = created_pods(world)
            .skip(before)
            .map(|pod| annotation(pod, names::COPIES))
            .collect();
        let has_left = new == [None]
            && self.config(world).is_null()
            && world.list("Pod").iter().all(|pod| is_ready(pod));
        let result = has_left.then_some(()).ok_or(format!("{new:?}"));
        world.trace.expect("leaving-leaves-pods", result);
    }
}
