//! The ConfigMap `web` has several readers: a protected workload, configs with sidecars, and the
//! config `jobs` without pods. In some seeds, the sidecars' configs read the file of `jobs`
//! instead.

use std::{collections::BTreeSet, time::Duration};

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_crds::{RolloutMode, WorkloadKind, names};
use quorate_operator::Settings;
use quorate_sim_kernel::now;
use quorate_testing::{
    history::{annotation, meta},
    require,
};
use serde_json::{Value, json};

use super::{
    config::QUIET,
    protection::{
        self, container,
        controller::{Controller, Delivery, Shape, own_pods},
        kubelet, settings_of,
    },
    sharing::published,
};
use crate::{
    checks::PASSWORD,
    cluster::wall,
    dice,
    faults::FaultProfile,
    node::{BROKEN, READS, is_ready},
    world::World,
};

/// The config of the workload.
const PROTECTION: &str = "protection";

struct Platform {
    shape: Shape,
    /// The configs with sidecars. The pods of the first also name the config `extra`.
    configs: Vec<String>,
    /// Whether they read the file of `jobs`.
    is_by_file: bool,
    /// The last two good settings.
    good: [Value; 2],
}

/// Why a config need not wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exemption {
    None,
    FailingPods,
    EarlierContent,
    OtherConfig,
}

pub fn run(world: &mut World) {
    let faults = std::mem::take(&mut world.faults);
    world.end_faults();
    let mut platform = Platform::start(world);
    platform.good_edit(world);
    platform.bad_edit(world);
    platform.good_edit(world);
    if platform.shape == Shape::Rolling && !platform.is_by_file {
        platform.long_trial(world);
    }
    world.faults = FaultProfile {
        has_wrong_clocks: false,
        ..faults
    };
    for _ in 0..5 {
        edit(world, dice::pick(&["good", "crashes", "mixed"]));
        if dice::chance(0.3) {
            rotate(world);
        }
        world.run_for(dice::skewed(10.0));
        world.disturb(1);
        world.run_for(dice::skewed(30.0));
    }
    world.heal();
    platform.good_edit(world);
    world.trace.check(&[]);
}

fn edit(world: &mut World, quality: &str) -> Value {
    let settings = json!({"quality": quality, "edit": format!("e{}", world.trace.writes.len())});
    write(world, &settings);
    settings
}

fn write(world: &mut World, settings: &Value) {
    world.trace.note("shared edits", &settings.to_string());
    world
        .api("ConfigMap")
        .apply("web", json!({"data": settings}));
}

/// Changes the Secret of the configs, and returns the new password.
fn rotate(world: &mut World) -> String {
    let password = format!("{PASSWORD}-{}", world.trace.writes.len());
    let data = json!({"password": BASE64_STANDARD.encode(&password)});
    world.api("Secret").apply("login", json!({"data": data}));
    password
}

fn apply_config(world: &mut World, name: &str, mut spec: Value) {
    spec["files"] = json!([{"path": "app.json"}, {"path": "app.env"}]);
    world
        .api("DistributedConfig")
        .apply(name, json!({"spec": spec}));
}

fn edit_extra(world: &mut World) {
    let layers = json!([{"name": "own", "inline": {"number": world.trace.writes.len()}}]);
    apply_config(
        world,
        "extra",
        json!({"layers": layers, "rollout": {"strategy": "Immediate"}}),
    );
}

fn after_loss_of_readiness(pod: &Value) -> Value {
    let conditions = ["Ready", "ContainersReady"].map(|type_| {
        json!({"type": type_, "status": "False", "lastTransitionTime": format!("{:.0}", wall())})
    });
    let state = json!({"running": {"startedAt": meta(pod, "creationTimestamp")}});
    json!({"conditions": conditions, "containerStatuses": [{"name": "app", "state": state}]})
}

impl Platform {
    fn start(world: &mut World) -> Self {
        let settings = protection::edit(world, "good");
        let platform = Self {
            shape: dice::pick(&[
                Shape::Rolling,
                Shape::Rolling,
                Shape::Recreate,
                Shape::StatefulSet,
            ]),
            configs: (0..2 + dice::below(2))
                .map(|number| format!("app{number}"))
                .collect(),
            is_by_file: dice::chance(0.3),
            good: [settings.clone(), settings],
        };
        rotate(world);
        edit_extra(world);
        let of_map = json!({"name": "shared", "configMapRef": {"name": "web"}});
        let of_file = json!({"name": "shared", "configRef": {"name": "jobs", "file": "app.json"}});
        apply_config(world, "jobs", json!({"layers": [of_map]}));
        for name in &platform.configs {
            let shared = if platform.is_by_file {
                &of_file
            } else {
                &of_map
            };
            let spec = json!({
                "layers": [shared, {"name": "login", "secretRef": {"name": "login"}}],
                "selector": {"matchLabels": {"app": name}}, "rollout": {"stepBakeTime": "10s"},
            });
            apply_config(world, name, spec);
            let probe = dice::chance(0.5).then(|| json!({"periodSeconds": 1}));
            let mut pod = json!({
                "metadata": {"labels": {"app": name}, "annotations": {READS: name, "quorate.io/watches-files": "true"}},
                "spec": {"containers": [{"name": "app", "readinessProbe": probe}]},
            });
            if *name == platform.configs[0] {
                pod["metadata"]["annotations"][names::LABEL_CONFIG] =
                    format!("{name},extra").into();
            }
            for _ in 0..=dice::below(2) {
                world.create_pod(pod.clone());
            }
        }
        let labels = json!({"app": "web"});
        let strategy = if platform.shape == Shape::Recreate {
            "Recreate"
        } else {
            "RollingUpdate"
        };
        let workload = json!({
            "spec": {"replicas": 2, "selector": {"matchLabels": labels}, "strategy": {"type": strategy},
                     "template": {"metadata": {"labels": labels}, "spec": {"containers": [container("first")]}}},
        });
        world.api(platform.shape.kind()).apply("web", workload);
        platform.protect(world, "10s");
        Controller::start(world, platform.shape, Delivery::Copies);
        kubelet::start(world);
        world.start_node();
        world.start_operators(&Settings {
            workload_kinds: vec![WorkloadKind::Deployment, WorkloadKind::StatefulSet],
            protect_workloads: true,
            disable_coordination: true,
            ..Settings::default()
        });
        world.run_for(Duration::from_secs(65));
        if platform.is_by_file {
            world.trace.count("readers of a shared file");
        }
        platform
    }

    fn protect(&self, world: &mut World, bake_time: &str) {
        let workload = json!({"kind": self.shape.kind(), "name": "web"});
        let spec = json!({"workload": workload, "rollout": {"bakeTime": bake_time}});
        world
            .api("DistributedConfig")
            .apply(PROTECTION, json!({"spec": spec}));
    }

    /// The configs that have given these settings to a canary pod since a time.
    fn trying_configs(
        &self,
        world: &World,
        settings: &Value,
        since: Duration,
    ) -> BTreeSet<&String> {
        let has_tried = |name: &&String| {
            let head = names::head_name(name);
            let writes = world
                .trace
                .of("Secret")
                .filter(|write| write.at >= since && write.name() == head);
            let rollouts =
                writes.filter_map(|write| write.content.as_ref()?.rollout_state.rollout.as_ref());
            let mut trials = rollouts.filter(|active| {
                matches!(&active.mode, RolloutMode::CanaryPods { pods, .. } if !pods.is_empty())
            });
            trials
                .any(|active| world.trace.values(&active.proposal.hash)["edit"] == settings["edit"])
        };
        self.configs.iter().filter(has_tried).collect()
    }

    /// Checks that all readers have the last good settings.
    fn all_have_good_settings(&self, world: &World) -> Result<(), String> {
        let good = &self.good[1];
        for name in self.configs.iter().map(String::as_str).chain(["jobs"]) {
            let (found, config) = (published(world, name), world.get("DistributedConfig", name));
            require!(
                found["edit"] == good["edit"],
                "{name} has {found}, not {good}: {}",
                config["status"]["conditions"][0]
            );
        }
        let pods = own_pods(world);
        let is_good = |pod: &Value| is_ready(pod) && settings_of(world, pod) == *good;
        let config = world.get("DistributedConfig", PROTECTION);
        require!(
            pods.len() == 2 && pods.iter().all(|pod| is_good(pod)),
            "the workload lacks {good}: {}",
            config["status"]["conditions"][0]
        );
        Ok(())
    }

    fn good_edit(&mut self, world: &mut World) {
        self.good = [self.good[1].clone(), edit(world, "good")];
        world.settle("shared-edit-arrives", QUIET, |world| {
            self.all_have_good_settings(world)
        });
    }

    /// One reader tries an edit with which all would fail, whatever happens afterwards.
    fn bad_edit(&self, world: &mut World) {
        let (since, settings) = (now(), edit(world, "crashes"));
        world.run_for(dice::skewed(15.0));
        if dice::chance(0.5) {
            world.trace.note("restarts during a shared edit", "");
            for operator in world.running("operator") {
                operator.process.kill();
            }
        }
        world.run_for(Duration::from_secs(70));
        let password = rotate(world);
        world.settle("password-passes-shared-edit", QUIET, |world| {
            for name in &self.configs {
                let found = published(world, name);
                require!(found["password"] == *password, "{name} has {found}");
            }
            self.all_have_good_settings(world)
        });
        let has_workload_tried = (world.trace.of("ConfigMap"))
            .any(|copy| copy.name() != "web" && copy.after["data"] == settings);
        let configs = self.trying_configs(world, &settings, since);
        // The workload reads another source than the configs that read the file.
        let count = configs.len() + usize::from(has_workload_tried && !self.is_by_file);
        let result = (|| {
            require!(
                count <= 1,
                "{configs:?} have tried {settings}; the workload: {has_workload_tried}"
            );
            Ok(())
        })();
        world.trace.expect("one-reader-tries", result);
        world.trace.count(if configs.is_empty() {
            "workloads that went first"
        } else {
            "configs that went first"
        });
    }

    /// The configs wait for 100 s while the workload has no verdict, unless that would do harm.
    fn long_trial(&mut self, world: &mut World) {
        use Exemption::{EarlierContent, FailingPods, OtherConfig};
        let (exemption, what) = [
            (Exemption::None, "waits that ran out"),
            (FailingPods, "waits skipped for failing pods"),
            (EarlierContent, "waits skipped for earlier content"),
            (OtherConfig, "waits skipped for another config"),
        ][usize::try_from(world.seed % 4).unwrap()];
        world.trace.note(what, "");
        self.protect(world, "5m");
        if exemption == FailingPods {
            // Until then, the failure would roll the last edit back.
            world.run_for(protection::OBSERVATION);
            self.break_first_config(world, true);
        }
        world.run_for(Duration::from_secs(45));
        let (since, settings) = if exemption == EarlierContent {
            write(world, &self.good[0]);
            (now(), self.good[0].clone())
        } else {
            (now(), edit(world, "good"))
        };
        if exemption == OtherConfig {
            edit_extra(world);
        }
        // The first look comes before the pass of an exempt config, which frees the others.
        let (first_look, exempt) = match exemption {
            Exemption::None => (95, 0),
            // The operator counts the ten seconds of a failure from its own first list.
            FailingPods => (15, 1),
            OtherConfig => (8, 1),
            EarlierContent => (8, self.configs.len()),
        };
        for (seconds, count) in [(first_look, exempt), (110 - first_look, self.configs.len())] {
            world.run_for(Duration::from_secs(seconds));
            let trying = self.trying_configs(world, &settings, since);
            let is_expected = trying == self.configs.iter().take(count).collect();
            let wrong = format!(
                "{trying:?} have tried {settings} with the exemption {exemption:?}, not {count}"
            );
            world
                .trace
                .expect("turn-does-no-harm", is_expected.then_some(()).ok_or(wrong));
        }
        self.break_first_config(world, false);
        self.protect(world, "10s");
        self.good_edit(world);
    }

    fn break_first_config(&self, world: &mut World, is_broken: bool) {
        for pod in world.list("Pod") {
            if annotation(&pod, READS) == Some(&self.configs[0]) {
                let patch =
                    json!({"metadata": {"annotations": {BROKEN: is_broken.then_some("true")}}});
                world.api("Pod").apply(meta(&pod, "name"), patch);
                if is_broken {
                    world
                        .api("Pod")
                        .set_status(meta(&pod, "name"), after_loss_of_readiness(&pod));
                }
            }
        }
    }
}
