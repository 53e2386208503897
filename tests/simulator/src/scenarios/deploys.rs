//! A deploy tool writes a new image and its settings, to a workload whose pods have sidecars. Each
//! version of the application needs one key. The checks are the invariants of the twins for
//! deploys.

mod invariants;
mod plan;

use std::time::Duration;

use quorate_crds::WorkloadKind;
use quorate_operator::Settings;
use quorate_sim_kernel::now;
use quorate_testing::history::meta;
use serde_json::json;

use self::{
    invariants::Monitor,
    plan::{Plan, Sequel},
};
use super::{
    applications::{Outcome, container, until},
    config,
    protection::controller::{Controller, Delivery, Shape},
};
use crate::{
    checks, dice,
    node::{self, Database, Login},
    world::World,
};

/// How long a state may take to be reached, in seconds. It covers several back-offs of a container.
const PATIENCE: u64 = 500;

/// One version of the application, with the settings that were written for it.
#[derive(Clone, Copy, Debug)]
pub struct Version {
    image: &'static str,
    /// The key that the image needs.
    needs: &'static str,
    /// The keys that the settings have.
    keys: &'static str,
    quality: &'static str,
}

const FIRST: Version = Version {
    image: "web:1",
    needs: "old",
    keys: "old",
    quality: "good",
};

struct Team<'a> {
    world: &'a mut World,
    plan: Plan,
}

pub fn run(world: &mut World) {
    let (plan, faults) = (Plan::random(), world.faults.clone());
    world.end_faults();
    world.trace.note("deploys", &format!("{plan:?}"));
    let mut team = Team { world, plan };
    team.install();
    let monitor = Monitor::start(team.world, plan);
    if plan.has_faults {
        team.world.faults = crate::faults::FaultProfile {
            has_wrong_clocks: false,
            ..faults
        };
        for _ in 0..2 {
            team.world
                .after(dice::up_to(15.0), |world| world.disturb(1));
        }
        team.world.after(Duration::from_secs(30), World::end_faults);
        team.world.trace.count("deploys with faults");
    }
    team.deploy();
    let result = team.go_on();
    world.trace.expect("deploy-arrives", result);
    monitor.finish(world);
    // These pods have no pre-publish check. A rollback brings older settings back, and so does a
    // password that goes on beside rejected ones.
    let mut checks = checks::heads::CHECKS.to_vec();
    checks.retain(|(name, _)| !["checked-only", "content-forward"].contains(name));
    world.trace.check(&[&checks]);
}

impl Team<'_> {
    fn install(&mut self) {
        let Plan { shape, .. } = self.plan;
        let selector = json!({"matchLabels": {"app": "web"}});
        let spec = json!({"rollout": self.plan.rollout(), "selector": selector});
        config::create(self.world, spec);
        config::patch(self.world, json!({"revisionHistoryLimit": 10}));
        self.write_settings(FIRST);
        self.write_template(FIRST);
        Controller::start(self.world, shape, Delivery::Sidecar);
        self.world.supervise("operator", async |link| {
            // The right to evict comes with any kind of workload.
            let settings = Settings {
                disable_coordination: true,
                workload_kinds: vec![WorkloadKind::Deployment],
                ..Settings::default()
            };
            crate::programs::operator(link, 0, settings, None).await;
        });
        self.world.start_node();
        container::start(self.world);
        // Content that is older than this cannot have come with the release.
        self.pass(150);
        self.world.run_for(dice::up_to(1.0));
    }

    fn pass(&mut self, seconds: u64) {
        self.world.run_for(Duration::from_secs(seconds));
    }

    fn write_settings(
        &mut self,
        Version {
            keys,
            quality,
            image,
            ..
        }: Version,
    ) {
        let values = json!({
            "spec": self.world.trace.writes.len(), "quality": quality, "keys": keys, "for": image,
        });
        let layers = json!([
            {"name": "own", "inline": values},
            {"name": "secret", "secretRef": {"name": "secret"}, "independent": true},
        ]);
        config::patch(self.world, json!({"layers": layers}));
    }

    fn write_template(&mut self, version: Version) {
        let Plan {
            shape,
            replicas,
            has_hook,
            ..
        } = self.plan;
        let template = container::injected_pod(version.image, version.needs, has_hook);
        let spec = json!({
            "replicas": replicas, "selector": {"matchLabels": {"app": "web"}}, "template": template,
        });
        self.world
            .api(shape.kind())
            .apply("web", json!({"spec": spec}));
    }

    fn deploy(&mut self) {
        let Plan { next, gap, .. } = self.plan;
        if self.plan.is_template_first {
            self.write_template(next);
            self.pass(gap);
            self.write_settings(next);
        } else {
            self.write_settings(next);
            self.pass(gap);
            if self.plan.sequel == Sequel::RotationBetween {
                config::edit_secret(self.world);
                self.pass(2);
            }
            self.write_template(next);
        }
    }

    /// Plays what follows the deploy, and expects the right end.
    fn go_on(&mut self) -> Outcome {
        let Plan { next, sequel, .. } = self.plan;
        let corrected = Version {
            quality: "good",
            ..next
        };
        match sequel {
            Sequel::RotationBetween => self.ends_on(next),
            Sequel::Nothing if self.plan.is_good() => self.ends_on(next),
            Sequel::Nothing => {
                self.ends_on(Version {
                    image: next.image,
                    ..FIRST
                })?;
                self.world.trace.count("bad deploys stopped");
                Ok(())
            }
            Sequel::Rollback { after } => {
                self.pass(after);
                self.roll_back()
            }
            Sequel::Correction { after } => {
                self.pass(after);
                self.write_settings(corrected);
                self.ends_on(corrected)
            }
            Sequel::Outage { after, seconds } => {
                self.pass(after);
                Database::accept(&[], Login::InProbe);
                self.pass(seconds);
                Database::accept(&[&config::password(self.world)], Login::InProbe);
                self.ends_on(next)
            }
            Sequel::Rotation { after } => {
                self.pass(after);
                config::edit_secret(self.world);
                self.world.trace.count("rotations during a deploy");
                // Earlier files would unblock the controller, but no pod gets an older password.
                let has_begun = self.plan.is_template_first && self.plan.gap > 0;
                let may_come_first = !has_begun || after == 0 || self.plan.has_faults;
                let may_stay_stuck = may_come_first && self.plan.blocks_its_controller();
                let end = self.ends_on(next);
                if may_stay_stuck && invariants::is_told_as_broken(self.world) {
                    return Ok(());
                }
                end
            }
            Sequel::RotationsWhileStuck => {
                for _ in 0..2 {
                    self.pass(150);
                    config::edit_secret(self.world);
                    until(
                        self.world,
                        (PATIENCE, "new password"),
                        invariants::have_password,
                    )?;
                }
                self.pass(150);
                self.write_settings(corrected);
                self.ends_on(corrected)
            }
        }
    }

    /// Restores image and settings, as `helm rollback` does.
    fn roll_back(&mut self) -> Outcome {
        let mut writes = self.world.trace.of("DistributedConfig");
        let first =
            writes.find(|write| write.after["spec"]["layers"][0]["inline"]["for"] == FIRST.image);
        let layers = first.unwrap().after["spec"]["layers"].clone();
        drop(writes);
        config::patch(self.world, json!({"layers": layers}));
        self.write_template(FIRST);
        if self.plan.shape == Shape::StatefulSet {
            // A StatefulSet replaces no pod that is down, with or without Quorate.
            self.pass(60);
            for pod in self.world.list("Pod") {
                if container::image(&pod) != FIRST.image && !node::is_ready(&pod) {
                    self.world.api("Pod").delete(meta(&pod, "name"));
                }
            }
        }
        self.ends_on(FIRST)?;
        self.world.trace.count("deploys rolled back");
        Ok(())
    }

    /// Expects that all pods come to run this version, that the status says so, and that both stay.
    fn ends_on(&mut self, version: Version) -> Outcome {
        let (replicas, end) = (self.plan.replicas, now() + Duration::from_secs(PATIENCE));
        let mut since = now();
        loop {
            self.pass(2);
            match invariants::runs(self.world, version, replicas) {
                Ok(()) if now() >= since + Duration::from_secs(60) => return Ok(()),
                Ok(()) => {}
                Err(obstacle) if now() >= end => return Err(obstacle),
                Err(_) => since = now(),
            }
        }
    }
}
