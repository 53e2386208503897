//! Pods and Jobs start during a change, and their programs read some settings only at their start.
//! Success without a warning must mean that they run the new values.

use std::{cell::Cell, rc::Rc, time::Duration};

use quorate_crds::{JOB_LABEL, WorkloadKind};
use quorate_operator::Settings;
use quorate_testing::{history::meta, require};
use serde_json::{Value, json};

use super::{
    applications::{Outcome, container, status, until},
    config,
    protection::controller::{Controller, Delivery, Shape, own_pods},
};
use crate::{checks, dice, lost_nodes::ANY_NODE, node, world::World};

/// How long a state may take to be reached, in seconds. It covers several back-offs of a container.
pub const PATIENCE: u64 = 500;

pub const STEP_BAKE_TIME: Duration = Duration::from_secs(15);

/// A workload whose pods have sidecars, under a Canary.
pub struct Team<'a> {
    pub world: &'a mut World,
    pub shape: Shape,
    pub replicas: usize,
    has_hook: bool,
    /// The number of the last edit, which is in its values.
    edit: usize,
}

type Story = (&'static str, fn(&mut Team<'_>) -> Outcome);

const STORIES: [Story; 7] = [
    ("restart-applies-change", |team| team.good_restart()),
    ("restart-keeps-canary", |team| team.bad_restart()),
    ("older-starts-are-told", |team| team.restart_with_trouble()),
    ("older-starts-are-told", |team| team.scale_up_during_wait()),
    ("job-gets-change", |team| team.jobs()),
    ("new-workload-gets-change", |team| team.second_deployment()),
    ("abort-tries-one-pod", |team| team.aborted_release()),
];

pub fn run(world: &mut World) {
    let mut team = Team::install(world);
    let (check, story) = dice::pick(&STORIES);
    team.world.trace.note("starts", check);
    let result = story(&mut team);
    team.world.trace.expect(check, result);
    team.check_heads();
}

impl<'a> Team<'a> {
    pub fn install(world: &'a mut World) -> Self {
        Self::install_with(world, |world, settings| {
            world.supervise("operator", async move |link| {
                crate::programs::operator(link, 0, settings.clone(), None).await;
            });
        })
    }

    /// The same, with another way to run the operator.
    pub fn install_with(world: &'a mut World, start_operator: fn(&mut World, Settings)) -> Self {
        world.end_faults();
        let shape = dice::pick(&[Shape::Rolling, Shape::Rolling, Shape::StatefulSet]);
        let mut team = Self {
            world,
            shape,
            replicas: 2 + dice::below(3),
            has_hook: dice::chance(0.5),
            edit: 0,
        };
        let bake_time = format!("{}s", STEP_BAKE_TIME.as_secs());
        let rollout = json!({"strategy": "Canary", "stepBakeTime": bake_time});
        let selector = json!({"matchLabels": {"app": "web"}});
        config::create(
            team.world,
            json!({"rollout": rollout, "selector": selector}),
        );
        team.write("good", "old");
        team.restart();
        Controller::start(team.world, shape, Delivery::Sidecar);
        // The right to evict comes with any kind of workload.
        let settings = Settings {
            disable_coordination: true,
            workload_kinds: vec![WorkloadKind::Deployment],
            ..Settings::default()
        };
        start_operator(team.world, settings);
        team.world.start_node();
        container::start(team.world);
        // A template that is older than this cannot have come with a change.
        team.pass(150);
        team.world.run_for(dice::up_to(1.0));
        team
    }

    pub fn check_heads(&mut self) {
        // These pods have no pre-publish check, and a rollback brings older settings back.
        let mut checks = checks::heads::CHECKS.to_vec();
        checks.retain(|(name, _)| !["checked-only", "content-forward"].contains(name));
        self.world.trace.check(&[&checks]);
    }

    pub fn pass(&mut self, seconds: usize) {
        self.world.run_for(Duration::from_secs(seconds as u64));
    }

    pub fn write(&mut self, quality: &str, keys: &str) -> usize {
        self.edit = write_settings(self.world, quality, keys);
        self.edit
    }

    /// Gives the template a new checksum, as `kubectl rollout restart` does too.
    fn restart(&mut self) {
        let mut template = container::injected_pod("web:1", "old", self.has_hook);
        template["metadata"]["annotations"]["checksum"] = self.edit.to_string().into();
        template["spec"]["nodeName"] = ANY_NODE.into();
        let spec = json!({
            "replicas": self.replicas, "selector": {"matchLabels": {"app": "web"}}, "template": template,
        });
        (self.world.api(self.shape.kind())).apply("web", json!({"spec": spec}));
    }

    /// Creates a pod of another controller, and waits for its files.
    fn start_guest(&mut self, name: &str, mut pod: Value, (kind, owner): (&str, &str)) -> Outcome {
        let (label, value) = match owner.rsplit_once('-') {
            Some((_, hash)) if kind == "ReplicaSet" => ("pod-template-hash", hash),
            _ => (JOB_LABEL, owner),
        };
        pod["metadata"]["labels"][label] = value.into();
        pod["metadata"]["ownerReferences"] = json!([{"apiVersion": "v1", "kind": kind, "name": owner, "uid": owner, "controller": true}]);
        self.world.api("Pod").apply(name, pod);
        (self.world.api("Pod")).set_status(name, json!({"phase": "Pending"}));
        until(self.world, (30, "files for a new pod"), |world| {
            started_on(world, name).is_some()
        })
    }

    /// Waits until all pods that can be reached serve with these settings, the config is in this
    /// phase, and both have lasted for a while.
    pub fn ends_on(&mut self, edit: usize, phase: &str) -> Outcome {
        let replicas = self.replicas;
        let is_there = |world: &World| {
            let mut pods = own_pods(world);
            let is_complete = pods.len() == replicas;
            pods.retain(|pod| !world.is_out_of_reach(pod));
            let serves = |pod: &Value| node::is_ready(pod) && edit_in(world, pod) == Some(edit);
            is_complete && pods.iter().all(|pod| serves(pod)) && status(world)["phase"] == phase
        };
        for _ in 0..2 {
            until(self.world, (PATIENCE, phase), is_there)?;
            self.pass(45);
        }
        until(self.world, (0, phase), is_there)
    }

    /// Whether each pod has started on the last edit.
    fn all_run_the_change(&self) -> bool {
        let pods = own_pods(self.world);
        (pods.iter()).all(|pod| started_on(self.world, meta(pod, "name")) == Some(self.edit))
    }

    fn warnings(&self) -> String {
        let status = status(self.world);
        let all = status["warnings"].as_array().into_iter().flatten();
        all.filter_map(Value::as_str).collect()
    }

    /// Expects that the change is published, and that there is a warning just if a pod has started
    /// on older files.
    fn arrives_or_warns(&mut self) -> Outcome {
        self.ends_on(self.edit, "Published")?;
        let (runs, warnings) = (self.all_run_the_change(), self.warnings());
        require!(
            runs == warnings.is_empty(),
            "all pods run the change: {runs}, and the status warns: {warnings}"
        );
        Ok(())
    }

    fn good_restart(&mut self) -> Outcome {
        self.write("good", "old");
        self.pass(dice::below(6));
        self.restart();
        self.arrives_or_warns()?;
        // A member of a StatefulSet cannot wait.
        require!(
            self.all_run_the_change() || self.shape == Shape::StatefulSet,
            "{}",
            self.warnings()
        );
        Ok(())
    }

    fn bad_restart(&mut self) -> Outcome {
        let before = self.edit;
        let bad = self.write(dice::pick(&["bad start", "crash"]), "old");
        self.restart();
        self.ends_on(before, "RolledBack")?;
        let created = self.world.trace.of("Pod").filter(|of| of.before.is_null());
        let victims = created.filter(|pod| started_on(self.world, pod.name()) == Some(bad));
        let victims = victims.count();
        require!(victims <= 1, "{victims} pods have started on a bad change");
        Ok(())
    }

    /// The operator ends during the restart.
    fn restart_with_trouble(&mut self) -> Outcome {
        self.write("good", "old");
        self.restart();
        self.world.run_for(dice::up_to(8.0));
        for operator in self.world.running("operator") {
            operator.process.kill();
        }
        self.arrives_or_warns()
    }

    fn scale_up_during_wait(&mut self) -> Outcome {
        self.write("good", "old");
        self.restart();
        self.pass(3 + dice::below(8));
        self.replicas += 3;
        self.restart();
        self.arrives_or_warns()
    }

    /// Every Job gets the change.
    fn jobs(&mut self) -> Outcome {
        let change = self.write("good", "old");
        for name in ["migrate", "report"].into_iter().take(1 + dice::below(2)) {
            self.world.run_for(dice::up_to(2.0));
            let mut pod = container::injected_pod("web:1", "old", false);
            pod["metadata"]["labels"]["app"] = dice::pick(&["web", "job"]).into();
            self.start_guest(name, pod, ("Job", name))?;
            let found = started_on(self.world, name);
            require!(found == Some(change), "{name} has started on {found:?}");
        }
        self.ends_on(change, "Published")?;
        let warnings = self.warnings();
        require!(!warnings.contains("Job"), "{warnings}");
        Ok(())
    }

    fn second_deployment(&mut self) -> Outcome {
        let change = self.write("good", "old new");
        self.pass(dice::below(6));
        let pod = container::injected_pod("worker:1", "new", self.has_hook);
        self.start_guest("worker", pod, ("ReplicaSet", "worker-abc"))?;
        let found = started_on(self.world, "worker");
        require!(found == Some(change), "it has started on {found:?}");
        self.ends_on(change, "Published")
    }

    /// A tool starts a pod of a new version with settings that the old version cannot use, and then
    /// removes that pod.
    fn aborted_release(&mut self) -> Outcome {
        let before = self.edit;
        let change = self.write("good", "new");
        let pod = container::injected_pod("web:2", "new", self.has_hook);
        self.start_guest("preview", pod, ("ReplicaSet", "web-preview"))?;
        let most = Rc::new(Cell::new(0));
        let seen = Rc::clone(&most);
        self.pass(70 + dice::below(60));
        self.world.control(move |world| {
            let mut pods = own_pods(world);
            pods.retain(|pod| edit_in(world, pod) == Some(change));
            seen.set(seen.get().max(pods.len()));
        });
        self.world.api("Pod").delete("preview");
        self.ends_on(before, "RolledBack")?;
        require!(most.get() <= 1, "{} old pods had it at once", most.get());
        Ok(())
    }
}

/// Writes settings, and returns their number.
pub fn write_settings(world: &mut World, quality: &str, keys: &str) -> usize {
    let edit = world.trace.writes.len();
    let layers = json!([
        {"name": "own", "inline": {"spec": edit, "quality": quality, "keys": keys}},
        {"name": "secret", "secretRef": {"name": "secret"}, "independent": true},
    ]);
    config::patch(world, json!({"layers": layers}));
    edit
}

/// The number of the edit in the content with this hash.
pub fn edit_of(world: &World, hash: &str) -> Option<usize> {
    usize::try_from(world.trace.values(hash)["spec"].as_u64()?).ok()
}

/// The number of the edit in the files of a pod.
pub fn edit_in(world: &World, pod: &Value) -> Option<usize> {
    edit_of(world, &world.trace.files_of(meta(pod, "name"))?.1)
}

/// The number of the edit in the first files of a pod.
fn started_on(world: &World, pod: &str) -> Option<usize> {
    let mut own = world.trace.files().filter(|(_, files)| files.pod == pod);
    let (_, hash) = own.find_map(|(_, files)| files.set.as_ref())?;
    edit_of(world, hash)
}
