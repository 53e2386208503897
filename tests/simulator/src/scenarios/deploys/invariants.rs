//! What must hold during a deploy and at its end. The names in parentheses are those of the twins.

use std::{cell::RefCell, rc::Rc, time::Duration};

use quorate_sim_kernel::now;
use quorate_testing::{history::meta, require};
use serde_json::Value;

use super::{
    FIRST, Version,
    plan::{Plan, Sequel},
};
use crate::{
    node,
    scenarios::{
        applications::{Outcome, container::image, status},
        config,
        protection::controller::Shape,
    },
    world::World,
};

/// How long two pods may have bad settings while one canary takes over from another.
const HAND_OVER: Duration = Duration::from_secs(3);
/// How long `Ready` may stay True over bad settings that keep the service down.
const NOTICE: Duration = Duration::from_secs(20);

/// The values in the files of a pod, or null.
fn settings(world: &World, pod: &Value) -> Value {
    let files = world.trace.files_of(meta(pod, "name"));
    files.map_or(Value::Null, |(_, hash)| world.trace.values(hash))
}

fn holds(status: &Value, type_: &str) -> bool {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|one| one["type"] == type_ && one["status"] == "True")
}

pub fn is_told_as_broken(world: &World) -> bool {
    !holds(&status(world), "Ready")
}

/// Whether all pods have the newest password (`PasswordLost`).
pub fn have_password(world: &World) -> bool {
    let password = config::password(world);
    let pods = world.list("Pod");
    pods.iter()
        .all(|pod| settings(world, pod)["password"] == password)
}

/// Checks that all pods serve with this version, and that the status tells whether its settings are
/// those that were written last (`ReleaseLost`, `GoodChangeLost`, `BadChangeStays`, `StaysDown`,
/// `PodsMissing`, `BakeNeverEnds`).
pub fn runs(world: &World, version: Version, replicas: usize) -> Outcome {
    let (pods, status) = (world.list("Pod"), status(world));
    let config = world.get("DistributedConfig", "web");
    let written = &config["spec"]["layers"][0]["inline"];
    let is_written = written["quality"] == "good";
    let message = &status["conditions"][0]["message"];
    require!(
        pods.len() == replicas,
        "{} pods exist: {message}",
        pods.len()
    );
    for pod in &pods {
        let (name, settings) = (meta(pod, "name"), settings(world, pod));
        let has_settings = settings["quality"] == version.quality
            && settings["keys"] == version.keys
            && (!is_written || settings["spec"] == written["spec"]);
        require!(
            image(pod) == version.image,
            "{name} has {}: {message}",
            image(pod)
        );
        require!(has_settings, "{name} has {settings}: {message}");
        require!(node::is_ready(pod), "{name} is down: {message}");
    }
    require!(have_password(world), "the password is lost: {message}");
    require!(
        holds(&status, "Ready") == is_written,
        "the status is wrong: {message}"
    );
    Ok(())
}

/// For how long each wrong state has been seen.
#[derive(Default)]
struct Seen {
    /// Several pods of the old image have bad settings.
    spread: Duration,
    /// `Ready` is True while bad settings keep all pods down.
    green: Duration,
    /// No pod is ready.
    down: Duration,
    /// The condition is True on which deploy tools give up.
    stalled: Duration,
    /// A pod of the new image has crashed.
    crashed: Duration,
}

/// Follows the pods and the status from the deploy on.
pub struct Monitor {
    plan: Plan,
    seen: Rc<RefCell<Seen>>,
}

impl Monitor {
    pub fn start(world: &mut World, plan: Plan) -> Self {
        let seen = Rc::new(RefCell::new(Seen::default()));
        let (shared, mut last) = (Rc::clone(&seen), now());
        world.control(move |world| {
            let (pods, status) = (world.list("Pod"), status(world));
            let mut flawed = pods.clone();
            if plan.is_good() {
                flawed.clear();
            }
            flawed.retain(|pod| settings(world, pod)["quality"] == "crash");
            let is_old = |pod: &Value| image(pod) == FIRST.image;
            let is_down = !pods.iter().any(|pod| node::is_ready(pod));
            let has_crashed = |pod: &Value| {
                pod["status"]["containerStatuses"][0]["restartCount"].as_u64() > Some(0)
            };
            let seen = &mut *shared.borrow_mut();
            for (time, is_seen) in [
                (
                    &mut seen.spread,
                    flawed.iter().filter(|pod| is_old(pod)).count() > 1,
                ),
                (
                    &mut seen.green,
                    is_down && !flawed.is_empty() && holds(&status, "Ready"),
                ),
                (&mut seen.down, is_down),
                (&mut seen.stalled, holds(&status, "Stalled")),
                (
                    &mut seen.crashed,
                    pods.iter().any(|pod| !is_old(pod) && has_crashed(pod)),
                ),
            ] {
                if is_seen {
                    *time += now().saturating_sub(last);
                }
            }
            last = now();
        });
        Self { plan, seen }
    }

    pub fn finish(self, world: &mut World) {
        let (plan, seen) = (self.plan, self.seen.borrow());
        let is_calm = !plan.has_faults;
        let is_canary = plan.rules.is_canary();
        let is_plain_deploy = is_calm && plan.is_good() && plan.sequel == Sequel::Nothing;
        // Settings that come long before their image are an edit like any other for the old pods,
        // and bad ones that come long after it are one for the new pods.
        let come_together = plan.gap == 0 || (plan.is_template_first && plan.is_good());
        let has_outage = matches!(plan.sequel, Sequel::Outage { .. });
        let keeps_serving = is_calm
            && is_canary
            && come_together
            && plan.shape == Shape::Rolling
            && !has_outage
            && !matches!(plan.sequel, Sequel::Rollback { .. });

        let pods = || world.trace.of("Pod");
        let created = pods().filter(|write| write.before.is_null()).count();
        let evicted = pods()
            .filter(|write| write.after.is_null() && write.is_by_operator())
            .count();
        let has_cause = !plan.is_good() || has_outage || !plan.next.keys.contains(FIRST.needs);
        let may_evict = has_cause;

        let checks = [
            ("bad-change-spreads", is_canary && seen.spread > HAND_OVER),
            ("green-over-broken-service", is_calm && seen.green > NOTICE),
            ("down-longer", keeps_serving && !seen.down.is_zero()),
            (
                "good-deploy-fails",
                is_plain_deploy
                    && plan.gap == 0
                    && !plan.blocks_its_controller()
                    && !seen.stalled.is_zero(),
            ),
            (
                "release-starts-on-old-files",
                is_plain_deploy && is_canary && !plan.is_template_first && !seen.crashed.is_zero(),
            ),
            ("needless-eviction", evicted > 0 && !may_evict),
            ("too-many-pods", created > plan.replicas * 7),
        ];
        for (check, is_violated) in checks {
            if is_violated {
                world.trace.expect(check, Err(format!("{plan:?}")));
            }
        }
    }
}
