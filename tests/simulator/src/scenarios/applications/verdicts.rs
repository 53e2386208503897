//! Changes that only a later pod, another workload or time shows to be bad, and disturbances that
//! make a good one look so. Each seed tells one story, and the odd seeds tell its control.

mod outages;
mod second_events;
mod undone_defaults;

use std::collections::BTreeSet;

use std::{cell::Cell, rc::Rc, time::Duration};

use quorate_crds::{WorkloadKind, names};
use quorate_operator::Settings;
use quorate_sim_kernel::now;
use quorate_testing::{history::meta, require};
use serde_json::{Value, json};

use super::{
    Outcome, await_phase, break_pods, container, exposed, has_reason, restart_operator, status,
    until,
};
use crate::{
    checks::{self, values},
    dice, node,
    scenarios::config,
    world::World,
};

type Story = fn(&mut Stage<'_>) -> Outcome;

const STORIES: [(&str, Story); 29] = [
    ("each-workload", each_workload),
    ("slow-leak", slow_leak),
    ("second-change", second_change),
    ("young-predecessor", young_predecessor),
    ("overload", overload),
    ("outage-under-watch", outage_under_watch),
    ("eviction", eviction),
    ("hung-victim", hung_victim),
    ("replaced-victims", replaced_victims),
    ("bad-start", bad_start),
    ("fallback", fallback),
    ("unconfirmed", unconfirmed),
    ("rejections-stay", rejections_stay),
    ("steps-without-gates", second_events::steps_without_gates),
    ("second-edit", second_events::second_edit),
    (
        "correction-beside-a-hung-pod",
        second_events::correction_beside_a_hung_pod,
    ),
    ("lost-canary", second_events::lost_canary),
    ("kept-value", second_events::kept_value),
    ("outage-of-one-pod", second_events::outage_of_one_pod),
    ("cure", second_events::cure),
    ("early-password", second_events::early_password),
    (
        "early-password-of-one-pod",
        second_events::early_password_of_one_pod,
    ),
    ("refused-password", second_events::refused_password),
    ("revoked-password", second_events::revoked_password),
    ("undone-defaults", undone_defaults::run),
    (
        "edit-beside-a-password",
        second_events::edit_beside_a_password,
    ),
    (
        "edit-after-an-early-password",
        second_events::edit_after_an_early_password,
    ),
    ("short-outage", outages::after_a_deploy),
    ("start-in-an-outage", outages::at_a_start),
];

/// A world with a Deployment `web`.
struct Stage<'a> {
    world: &'a mut World,
    is_control: bool,
    /// How many pods `web` wants: three, unless a story changes that.
    replicas: Rc<Cell<usize>>,
    /// Whether the application of new pods watches its files.
    watches_files: Rc<Cell<bool>>,
    /// While it is set, no operator starts.
    is_unattended: Rc<Cell<bool>>,
}

pub fn run(world: &mut World) {
    world.end_faults();
    // Each thousand has fifty such seeds, and goes on with the stories where the one before has
    // ended.
    let turn = usize::try_from(world.seed / 1000 * 50 + world.seed % 100).unwrap();
    let (name, story) = STORIES[turn / 2 % STORIES.len()];
    let mut stage = Stage {
        world,
        is_control: turn % 2 == 1,
        replicas: Rc::new(Cell::new(3)),
        watches_files: Rc::default(),
        is_unattended: Rc::default(),
    };
    let result = story(&mut stage);
    world.trace.count(name);
    world.trace.expect(name, result);
    let mut checks = checks::heads::CHECKS.to_vec();
    checks.retain(|(name, _)| *name != "checked-only");
    world.trace.check(&[&checks]);
}

fn canary() -> Value {
    let steps = json!([{"pods": 1, "bakeTime": "10s"}, {"pods": "50%", "bakeTime": "10s"}]);
    json!({"strategy": "Canary", "steps": steps, "gates": [{"name": "up", "podsReady": {}}]})
}

fn immediate() -> Value {
    json!({"strategy": "Immediate", "bakeTime": "5s", "gates": [{"name": "up", "podsReady": {}}]})
}

impl Stage<'_> {
    /// Starts everything. With `may_evict`, the operator has the rights of `workloads.enabled`.
    fn begin(&mut self, rollout: &Value, may_evict: bool) {
        // A Canary does without a selector, so its stories are told both ways.
        let has_selector = rollout["strategy"] != "Canary" || dice::chance(0.5);
        let selector = has_selector.then(|| json!({"matchLabels": {"app": "web"}}));
        config::create(
            self.world,
            json!({"rollout": rollout, "selector": selector}),
        );
        config::patch(self.world, json!({"revisionHistoryLimit": 5}));
        self.deploy("web", Rc::clone(&self.replicas));
        let is_unattended = Rc::clone(&self.is_unattended);
        self.world.supervise("operator", async move |link| {
            let settings = Settings {
                disable_coordination: true,
                workload_kinds: may_evict
                    .then_some(WorkloadKind::Deployment)
                    .into_iter()
                    .collect(),
                ..Settings::default()
            };
            if !is_unattended.get() {
                crate::programs::operator(link, 0, settings, None).await;
            }
        });
        self.world.start_node();
        container::start(self.world);
        self.pass(30);
        self.world.run_for(dice::up_to(1.0));
    }

    /// Keeps this many pods of a workload running.
    fn deploy(&mut self, name: &'static str, replicas: Rc<Cell<usize>>) {
        let watches_files = Rc::clone(&self.watches_files);
        self.world.control(move |world| {
            for _ in pods_of(world, name).len()..replicas.get() {
                let mut pod = container::pod();
                pod["metadata"]["labels"]["workload"] = name.into();
                if watches_files.get() {
                    pod["metadata"]["annotations"]["quorate.io/watches-files"] = "true".into();
                }
                pod["metadata"]["ownerReferences"] = json!([{
                    "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{name}-abc"),
                    "uid": name, "controller": true,
                }]);
                world.create_pod(pod);
            }
        });
    }

    fn pass(&mut self, seconds: u64) {
        self.world.run_for(Duration::from_secs(seconds));
    }

    /// Makes a change, which is good in the control.
    fn change(&mut self, quality: &str) {
        config::edit(self.world, if self.is_control { "good" } else { quality });
    }

    fn publish(&mut self, quality: &str) -> Outcome {
        self.change(quality);
        await_phase(self.world, 120, "Published")
    }

    /// The new leader has no history of the pods.
    fn may_fail_over(&mut self) {
        if dice::chance(0.5) {
            restart_operator(self.world);
        }
    }

    fn hash(&self) -> Result<String, String> {
        Ok(config::head(self.world)?.hash.clone())
    }

    fn ready(&self) -> usize {
        let pods = pods_of(self.world, "web").into_iter();
        pods.filter(|pod| node::is_ready(&self.world.get("Pod", pod)))
            .count()
    }

    fn shows(&self, part: &str) -> Outcome {
        let status = status(self.world);
        require!(status.to_string().contains(part), "no {part:?}: {status}");
        Ok(())
    }

    /// Expects that this content is published in time, and that it stays for five minutes.
    fn ends_on(&mut self, seconds: u64, hash: &str) -> Outcome {
        until(self.world, (seconds, "expected content"), |world| {
            config::head(world).is_ok_and(|head| head.hash == hash)
        })?;
        let revision = config::head(self.world)?.revision;
        self.pass(300);
        let head = config::head(self.world)?;
        require!(
            (head.revision, self.ready()) == (revision, self.replicas.get()),
            "it has not stayed: {}",
            status(self.world)
        );
        Ok(())
    }

    /// Expects that the content of the layers is published in time, and stays.
    fn ends_published(&mut self, seconds: u64) -> Outcome {
        await_phase(self.world, seconds, "Published")?;
        self.ends_on(0, &self.hash()?)?;
        await_phase(self.world, 0, "Published")
    }

    fn replace_a_pod(&mut self) {
        let pod = pods_of(self.world, "web").remove(0);
        self.world.api("Pod").delete(&pod);
    }

    fn candidates(&self) -> usize {
        let writes = self.world.trace.of("Secret");
        let creations = writes.filter(|write| write.before.is_null());
        creations
            .filter(|write| write.name() == names::candidate_name("web"))
            .count()
    }
}

fn pods_of(world: &World, workload: &str) -> Vec<String> {
    let all = world.list("Pod").into_iter();
    all.filter(|pod| pod["metadata"]["labels"]["workload"] == workload)
        .filter(|pod| pod["status"]["phase"] != "Failed")
        .map(|pod| meta(&pod, "name").to_owned())
        .collect()
}

/// A change that breaks only a small workload is never published, and a good one is tried there.
fn each_workload(stage: &mut Stage<'_>) -> Outcome {
    stage.deploy("billing", Rc::new(Cell::new(1)));
    stage.begin(&canary(), false);
    let billing = pods_of(stage.world, "billing").remove(0);
    for _ in 0..4 {
        let (before, began) = (stage.hash()?, now());
        stage.change("picky");
        until(stage.world, (90, "try in billing"), |world| {
            exposed(world, began).contains(&billing)
        })?;
        require!(
            stage.hash()? == before,
            "published before billing has tried it"
        );
        let phase = if stage.is_control {
            "Published"
        } else {
            "RolledBack"
        };
        await_phase(stage.world, 60, phase)?;
        require!(stage.is_control || stage.hash()? == before, "published");
        stage.pass(20);
    }
    Ok(())
}

/// Crashes that come minutes after the publication take it back, and one stray crash does not.
fn slow_leak(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&canary(), false);
    let good = stage.hash()?;
    stage.publish("leak")?;
    stage.may_fail_over();
    if !stage.is_control {
        return stage.ends_on(200, &good);
    }
    stage.pass(100);
    let pods = pods_of(stage.world, "web");
    break_pods(stage.world, &pods[..1], Some("late crash"));
    stage.pass(60);
    stage.ends_published(0)?;
    // The stray crash does not keep it from being the last good one.
    stage.pass(200);
    let revision = config::head(stage.world)?.revision;
    stage.publish("good")?;
    let good = config::head(stage.world)?.last_good;
    require!(good == Some(revision), "the last good revision is {good:?}");
    Ok(())
}

/// A second change that keeps the mistake of the first does not make that one good.
fn second_change(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&dice::pick(&[canary(), immediate()]), false);
    let good = stage.hash()?;
    stage.publish("leak")?;
    stage.pass(dice::pick(&[5, 115, 125]));
    stage.change("leak");
    if stage.is_control {
        return stage.ends_published(120);
    }
    until(stage.world, (400, "good content"), |world| {
        config::head(world).is_ok_and(|head| head.hash == good)
    })?;
    // The second change may get a try of its own, since no pod has failed with it.
    stage.pass(400);
    stage.ends_on(0, &good)
}

/// A change that fails in its bake time goes back to its predecessor, and further if that fails.
fn young_predecessor(stage: &mut Stage<'_>) -> Outcome {
    let mut rollout = immediate();
    rollout["bakeTime"] = "60s".into();
    stage.begin(&rollout, false);
    let first = stage.hash()?;
    stage.publish("leak")?;
    let second = stage.hash()?;
    stage.pass(60);
    config::edit(
        stage.world,
        if stage.is_control { "unready" } else { "leak" },
    );
    await_phase(stage.world, 60, "RolledBack")?;
    require!(stage.hash()? == second, "the predecessor was skipped");
    stage.ends_on(400, if stage.is_control { &second } else { &first })
}

/// A canary that brings all pods down is withdrawn twice. A good one is published after an outage.
fn overload(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&canary(), false);
    config::edit(stage.world, "good");
    await_phase(stage.world, 60, "Published")?;
    let (good, pods) = (stage.hash()?, pods_of(stage.world, "web"));
    stage.pass(15);
    stage.change("overload");
    stage.pass(2);
    if stage.is_control {
        break_pods(stage.world, &pods, Some("unready"));
    }
    await_phase(stage.world, 25, "RolledBack")?;
    stage.shows("tried once more")?;
    stage.may_fail_over();
    if stage.is_control {
        stage.pass(60);
        break_pods(stage.world, &pods, None);
        stage.ends_published(240)?;
        require!(stage.hash()? != good, "the change is lost");
        return Ok(());
    }
    stage.pass(300);
    require!(stage.candidates() == 3, "{} candidates", stage.candidates());
    stage.ends_on(0, &good)
}

/// A good change returns if the pods fail on the old content too, and a bad one does not.
fn outage_under_watch(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&dice::pick(&[canary(), immediate()]), false);
    let (old, pods) = (stage.hash()?, pods_of(stage.world, "web"));
    stage.publish("late hang")?;
    let new = stage.hash()?;
    if !stage.is_control {
        return stage.ends_on(200, &old);
    }
    stage.pass(100);
    break_pods(stage.world, &pods, Some(dice::pick(&["unready", "crash"])));
    await_phase(stage.world, 40, "RolledBack")?;
    stage.pass(dice::pick(&[70, 200]));
    break_pods(stage.world, &pods, None);
    stage.ends_on(400, &new)
}

/// An eviction for the pod's own limits costs one pod. One for the node's pressure says nothing.
fn eviction(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&canary(), false);
    let (good, began) = (stage.hash()?, now());
    stage.change("greedy");
    stage.pass(3);
    if stage.is_control {
        break_pods(stage.world, &exposed(stage.world, began), Some("displaced"));
        return stage.ends_published(120);
    }
    await_phase(stage.world, 15, "RolledBack")?;
    stage.shows("was evicted")?;
    stage.ends_on(0, &good)?;
    let pods = stage.world.list("Pod").len();
    require!(pods == 4, "{pods} pods");
    Ok(())
}

/// Further changes spare the healthy pods while one hangs, until a person has replaced it.
fn hung_victim(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&canary(), false);
    config::edit(stage.world, "hang");
    await_phase(stage.world, 30, "RolledBack")?;
    stage.may_fail_over();
    stage.pass(40);
    stage.shows("must be replaced")?;
    for _ in 0..2 {
        stage.change("hang");
        stage.pass(350);
        require!(stage.ready() == 2, "{} pods are ready", stage.ready());
        stage.shows("have not recovered from the last rollback")?;
    }
    stage.pass(300);
    let pods = pods_of(stage.world, "web").into_iter();
    let mut hung = pods.filter(|pod| !node::is_ready(&stage.world.get("Pod", pod)));
    let hung = hung.next().unwrap();
    stage.world.api("Pod").delete(&hung);
    let phase = if stage.is_control {
        "Published"
    } else {
        "RolledBack"
    };
    await_phase(stage.world, 90, phase)?;
    require!(stage.ready() >= 2, "{} pods are ready", stage.ready());
    Ok(())
}

/// Pods that stay hung on their old files are replaced, and those that recover are not.
fn replaced_victims(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&immediate(), true);
    let (good, pods) = (stage.hash()?, pods_of(stage.world, "web"));
    config::edit(
        stage.world,
        if stage.is_control { "unready" } else { "hang" },
    );
    await_phase(stage.world, 40, "RolledBack")?;
    stage.may_fail_over();
    stage.ends_on(0, &good)?;
    let mut kept = pods_of(stage.world, "web");
    kept.retain(|pod| pods.contains(pod));
    require!(
        kept.len() == if stage.is_control { 3 } else { 0 },
        "{kept:?} have stayed"
    );
    let events = stage.world.trace.of("Event").map(|write| &write.after);
    let told: BTreeSet<_> = events
        .filter(|event| event["reason"] == "PodEvicted")
        .map(|event| event["note"].as_str())
        .collect();
    // Pods that hang together may have met an outage, so one more pod has tried the change.
    require!(
        told.len() == if stage.is_control { 0 } else { 4 },
        "the evictions have these events: {told:?}"
    );
    Ok(())
}

/// Under watch, a pod that cannot start takes the change back.
fn bad_start(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&canary(), false);
    let good = stage.hash()?;
    stage.publish("bad start")?;
    stage.pass(60);
    stage.shows("untried")?;
    stage.may_fail_over();
    stage.replace_a_pod();
    if stage.is_control {
        stage.ends_published(0)?;
        require!(stage.shows("untried").is_err(), "a pod has started on it");
        return Ok(());
    }
    stage.ends_on(30, &good)
}

/// After the watch, such a pod alone gets older content, unless that has an older password.
fn fallback(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&immediate(), false);
    config::patch(stage.world, json!({"revisionHistoryLimit": 1}));
    for _ in 0..3 {
        config::edit(stage.world, "bad start");
        stage.pass(10);
    }
    if stage.is_control {
        config::edit_secret(stage.world);
    }
    stage.pass(1300);
    stage.may_fail_over();
    let published = stage.hash()?;
    stage.replace_a_pod();
    stage.pass(90);
    let has_fallen_back = has_reason(stage.world, "PodsHealthy", "FellBack");
    require!(
        (stage.ready(), has_fallen_back)
            == if stage.is_control {
                (2, false)
            } else {
                (3, true)
            },
        "{}",
        status(stage.world)
    );
    if stage.is_control {
        return Ok(());
    }
    await_phase(stage.world, 0, "Published")?;
    stage.replace_a_pod();
    await_phase(stage.world, 90, "Failed")?;
    require!(
        stage.hash()? == published && stage.ready() == 3,
        "{}",
        status(stage.world)
    );
    // The pods try the published revision again, which their processes survive.
    let revision = config::head(stage.world)?.revision.to_string();
    let retry = json!({"metadata": {"annotations": {names::RETRY: revision}}});
    stage.world.api("DistributedConfig").apply("web", retry);
    await_phase(stage.world, 20, "Published")?;
    stage.pass(5);
    let mut pods = pods_of(stage.world, "web").into_iter();
    let files = |pod: &str| stage.world.trace.files_of(pod).map(|set| &set.1);
    require!(
        pods.all(|pod| files(&pod) == Some(&published)),
        "older files stay"
    );
    Ok(())
}

/// A canary pod goes back by itself without operator and API server, and stays if it is confirmed.
fn unconfirmed(stage: &mut Stage<'_>) -> Outcome {
    let mut rollout = canary();
    rollout["steps"] = json!([{"pods": 1, "bakeTime": "300s"}]);
    stage.begin(&rollout, false);
    let (old, began) = (stage.hash()?, now());
    config::edit(stage.world, "good");
    stage.pass(5);
    let pod = exposed(stage.world, began).remove(0);
    if !stage.is_control {
        stage.is_unattended.set(true);
        restart_operator(stage.world);
        if dice::chance(0.5) {
            stage
                .world
                .take_down(0, 0..2, now() + Duration::from_secs(200));
        }
    }
    let has_old_files = |stage: &Stage<'_>| stage.world.trace.files_of(&pod).unwrap().1 == old;
    stage.pass(105);
    require!(!has_old_files(stage), "{pod} has gone back early");
    stage.pass(25);
    require!(
        has_old_files(stage) != stage.is_control,
        "wrong files in {pod}"
    );
    stage.pass(100);
    stage.is_unattended.set(false);
    // The time without the candidate is no bake time.
    stage.pass(if stage.is_control { 0 } else { 280 });
    require!(stage.hash()? == old, "published early");
    stage.ends_published(100)
}

/// Content that was rolled back is not tried again after other content, nor by a new leader.
fn rejections_stay(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&canary(), false);
    let mut layers = Vec::new();
    for _ in 0..2 {
        config::edit(stage.world, "unready");
        await_phase(stage.world, 40, "RolledBack")?;
        layers.push(stage.world.get("DistributedConfig", "web")["spec"]["layers"].clone());
        stage.pass(20);
    }
    restart_operator(stage.world);
    stage.pass(if stage.is_control { 3600 } else { 10 });
    config::patch(stage.world, json!({"layers": layers[0]}));
    stage.pass(5);
    await_phase(stage.world, 40, "RolledBack")?;
    let expected = if stage.is_control { 3 } else { 2 };
    require!(
        stage.candidates() == expected,
        "{} candidates",
        stage.candidates()
    );
    require!(
        values(config::head(stage.world)?)["quality"] == "good",
        "bad content is published"
    );
    Ok(())
}
