//! The stories for a protected workload.

use std::{ops::Range, time::Duration};

use quorate_testing::{history::meta, require};
use serde_json::Value;

use super::{Story, absence_of_operator, outage, pass_any_part, was_seen};
use crate::{
    dice,
    node::is_ready,
    scenarios::{
        applications::{Outcome, until},
        protection::{
            self,
            controller::{Shape, own_pods},
            edit, settings_of,
        },
        starts::PATIENCE,
    },
    trace::Write,
    world::World,
};

/// Each of them shows within the bake time.
const BAD: [&str; 3] = ["crashes", "crashes late", "crashes when warm"];
const BAKE_TIME: Duration = Duration::from_secs(60);
/// How long after a rollback a change may be tried again, since a start can fail by chance.
const FURTHER_TRIES: Duration = Duration::from_secs(600);
/// The seconds from an edit to its first pod.
const SETTLE_TIME: f64 = 5.0;
/// The seconds from an edit to the end of its bake time.
const CHANGE: f64 = 80.0;

struct Team<'a> {
    world: &'a mut World,
    shape: Shape,
    replicas: usize,
    /// The settings that the pods are to run in the end.
    good: Value,
}

pub fn tell(world: &mut World, story: Story) -> Outcome {
    let shape = dice::pick(&[Shape::Rolling, Shape::Rolling, Shape::StatefulSet]);
    protection::install(world, shape);
    let mut team = Team {
        shape,
        replicas: own_pods(world).len(),
        good: world.get("ConfigMap", "web")["data"].clone(),
        world,
    };
    team.ends_in("Published")?;
    let result = match story {
        Story::BadChangeInOutage => team.bad_change(|world| outage(world, |_| {})),
        Story::GoodChangeInOutage => team.good_change_in_outage(),
        Story::BadChangeWithoutOperator => team.bad_change(absence_of_operator),
        Story::FullQuota => team.full_quota(),
    };
    for bake in team.passed_bakes() {
        let seen = was_seen(team.world, &bake, BAKE_TIME);
        team.world.trace.expect("only-seen-time-counts", seen);
    }
    team.world.trace.check(&[]);
    result
}

impl Team<'_> {
    fn config_name(&self) -> String {
        format!("{}-web", self.shape.kind().to_lowercase())
    }

    fn status(&self) -> Value {
        self.world.get("DistributedConfig", &self.config_name())["status"].clone()
    }

    /// Waits until all pods serve with the good settings, and the config is in this phase.
    fn reaches(&mut self, phase: &str, seconds: u64) -> Outcome {
        let (name, good, replicas) = (self.config_name(), &self.good, self.replicas);
        let reached = until(self.world, (seconds, phase), |world| {
            let (config, pods) = (world.get("DistributedConfig", &name), own_pods(world));
            let serves = |pod: &Value| is_ready(pod) && settings_of(world, pod) == *good;
            config["status"]["phase"] == phase
                && config["status"]["bakingSince"].is_null()
                && pods.len() == replicas
                && pods.iter().all(|pod| serves(pod))
        });
        reached.map_err(|_| format!("it does not end {phase}: {}", self.status()["account"]))
    }

    /// The same, and both must last for a while.
    fn ends_in(&mut self, phase: &str) -> Outcome {
        for _ in 0..2 {
            self.reaches(phase, PATIENCE)?;
            self.world.run_for(Duration::from_secs(45));
        }
        self.reaches(phase, 0)
    }

    fn bad_change(&mut self, trouble: impl FnOnce(&mut World)) -> Outcome {
        edit(self.world, dice::pick(&BAD));
        pass_any_part(self.world, 40.0);
        trouble(self.world);
        self.reaches("RolledBack", PATIENCE)?;
        self.world.run_for(FURTHER_TRIES);
        self.ends_in("RolledBack")
    }

    fn good_change_in_outage(&mut self) -> Outcome {
        self.good = edit(self.world, "good");
        pass_any_part(self.world, CHANGE);
        outage(self.world, |world| {
            let mut victims = own_pods(world);
            match dice::below(3) {
                0 => victims.clear(),
                1 => victims.retain(|pod| settings_of(world, pod) == self.good),
                _ => {}
            }
            let names = victims.iter().map(|pod| meta(pod, "name").to_owned());
            world.control_plane.lost_elections.extend(names);
        });
        self.ends_in("Published")
    }

    /// The quota fills at any moment of a good change or of the bad one that follows it.
    fn full_quota(&mut self) -> Outcome {
        // In the settle time, the good change has its revision already, and gets no record.
        let moment = dice::pick(&[0.0, SETTLE_TIME, SETTLE_TIME, SETTLE_TIME, 4.0 * CHANGE]);
        let delay = dice::up_to(moment);
        self.world.after(delay, World::fill_quota);
        self.good = edit(self.world, "good");
        self.world.run_for(Duration::from_secs_f64(3.0 * CHANGE));
        let bad = edit(self.world, dice::pick(&[BAD[0], BAD[2], BAD[2]]));
        self.world.run_for(Duration::from_secs(300));
        self.spares_healthy_pods(&bad)?;
        let status = self.status();
        require!(
            moment > SETTLE_TIME || status.to_string().contains("quota"),
            "the status does not name the quota: {}",
            status["account"]
        );
        self.world.lift_quota();
        self.good = edit(self.world, "good");
        self.ends_in("Published")
    }

    /// After a rejection, the operator ends no ready pod in favour of one that reads the rejected
    /// settings, neither itself nor by a new pod template. The simulated controller does not wait
    /// at a canary, so what the rejected template itself replaces does not count.
    fn spares_healthy_pods(&self, bad: &Value) -> Outcome {
        let (world, trace) = (&*self.world, &self.world.trace);
        let is_rejection = |write: &&Write| {
            let head = write.content.as_ref();
            head.is_some_and(|head| head.rollout_state.rolled_back.is_some())
        };
        let Some(rejection) = trace.of("Secret").find(is_rejection) else {
            return Ok(());
        };
        let is_later = |write: &&Write| write.at >= rejection.at;
        let mut writes = trace.of(self.shape.kind()).filter(is_later);
        let stamp = writes
            .find(|write| write.before["spec"]["template"] != write.after["spec"]["template"]);
        let is_deletion = |write: &&Write| write.after.is_null() && is_ready(&write.before);
        for deletion in trace.of("Pod").filter(is_later).filter(is_deletion) {
            let follows_stamp = stamp.is_some_and(|stamp| stamp.at <= deletion.at);
            let is_caused = deletion.is_by_operator() || follows_stamp;
            if !is_caused || settings_of(world, &deletion.before) == *bad {
                continue;
            }
            // A Deployment starts the successor first, and a StatefulSet afterwards.
            let mut created = trace.of("Pod").filter(|write| write.before.is_null());
            let successor = if self.shape == Shape::Rolling && !deletion.is_by_operator() {
                created.rfind(|write| write.at <= deletion.at)
            } else {
                created.find(|write| write.at >= deletion.at)
            };
            require!(
                successor.is_none_or(|pod| settings_of(world, &pod.after) != *bad),
                "the ready pod {} was ended at {:.1?} for one that reads the rejected settings",
                deletion.name(),
                deletion.at
            );
        }
        Ok(())
    }

    /// Returns the bake times that contents have passed.
    fn passed_bakes(&self) -> Vec<Range<Duration>> {
        let name = format!("{}.quorate", self.config_name());
        let mut passed = Vec::new();
        let mut baking: Option<(&str, Duration)> = None;
        for write in self.world.trace.of("Secret") {
            let Some(head) = write.content.as_ref().filter(|_| write.name() == name) else {
                continue;
            };
            let same = baking.filter(|(hash, _)| *hash == head.hash);
            let began = same.map(|(_, began)| began);
            if head.rollout_state.baking_since.is_some() {
                baking = Some((&head.hash, began.unwrap_or(write.at)));
            } else {
                passed.extend(began.map(|began| began..write.at));
                baking = None;
            }
        }
        passed
    }
}
