//! Deployment shop/web through several runs, each of which continues the account before it.

use jiff::Timestamp;
use quorate_crds::{
    Account, ChangedSource, DistributedConfig, RestartState, RestartStatus, WorkloadRef,
};
use quorate_resolve::{Problems, workload::Source};
use serde_json::{from_value, json};

use super::super::{Told, workload::Facts};
use crate::{
    decide::{
        Action, ApplyOutcome, BlockReason,
        sources::Hold,
        tests::verdicts::shop::{Doing, PUBLISHED, Shop},
    },
    observed::{LastWrite, Succession, Tool, protections::HelmRevision},
    status::{self, Findings, LackingSource},
};

pub const OLD: (&str, Doing) = ("old", Doing::Serving(900));
pub const CRASHING: (&str, Doing) = ("new", Doing::FailedStarts(2));

pub struct Story {
    pub shop: Shop,
    pub findings: Findings,
    pub restart: RestartState,
    /// Why the sources are refused.
    pub problems: Option<Problems>,
    /// The sources in which the content differs from the one before.
    pub changed: Vec<ChangedSource>,
    pub helm_history: Vec<HelmRevision>,
    pub told: Option<Told>,
}

pub fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

pub fn source(name: &str) -> Source {
    let (kind, name) = name.split_once('/').unwrap();
    Source {
        is_secret: kind == "secret",
        name: name.into(),
    }
}

pub fn worker() -> WorkloadRef {
    from_value(json!({"kind": "Deployment", "name": "worker"})).unwrap()
}

/// Revisions by their seconds after the release, and whether Helm has reported success.
pub fn helm_history(revisions: &[(i64, bool)]) -> Vec<HelmRevision> {
    let revision = |(number, &(offset, has_succeeded)): (i64, &(i64, bool))| HelmRevision {
        number,
        began: time(PUBLISHED + offset),
        has_succeeded,
    };
    (1..).zip(revisions).map(revision).collect()
}

fn write(manager: &str, second: i64) -> LastWrite {
    LastWrite {
        at: time(second),
        tool: Tool::of(manager),
        change_cause: None,
    }
}

impl Story {
    /// Three pods run the content `old`, with which protection has begun.
    pub fn at_rest() -> Self {
        let mut shop = Shop::new(Succession::Surge, 3).by_a_tool().at_first();
        (shop.pods, shop.now) = (vec![OLD; 3], PUBLISHED - 100);
        let story = Self {
            shop,
            findings: Findings::default(),
            restart: RestartState::Unchanged,
            problems: None,
            changed: Vec::new(),
            helm_history: helm_history(&[(-500, true), (0, false)]),
            told: None,
        };
        story.run()
    }

    /// A tool changes one field of the pod spec.
    pub fn release(field: &str, manager: &str) -> Self {
        let mut shop = Shop::new(Succession::Surge, 3)
            .by_a_tool()
            .release("image-b");
        shop.workload.template.spec = "b".into();
        let template = shop.workload.template.clone();
        shop.workload.versions[1].template = template;
        shop.workload.versions[0].differences = vec![field.into()];
        shop.workload.template_write = Some(write(manager, PUBLISHED));
        shop.workload.deployer.helm_release = Some("web".into());
        Self::at_rest().begin(shop)
    }

    /// Somebody edits the key `MODE` of the ConfigMap.
    pub fn edit() -> Self {
        let mut shop = Shop::new(Succession::Surge, 3).by_a_tool();
        shop.workload.template.metadata.clear();
        shop.workload.template.stamp = Some("3".into());
        let template = shop.workload.template.clone();
        shop.workload.versions[1].template = template;
        let mut story = Self::at_rest().written("configmap/web", PUBLISHED);
        story.changed = vec![lacking("configmap/web", None).as_changed()];
        story.begin(shop)
    }

    fn begin(mut self, shop: Shop) -> Self {
        (self.shop, self.restart) = (shop, RestartState::Restarting);
        self.shop.now = PUBLISHED;
        self.then(5, &[OLD, OLD, OLD, ("new", Doing::Starting(2))])
    }

    fn written(mut self, name: &str, second: i64) -> Self {
        let write = write("kubectl-edit", second);
        self.findings.writes.insert(source(name), write);
        self
    }

    /// A source is written, and its change is kept from the pods.
    pub fn holding(self, name: &str, hold: Option<Hold>) -> Self {
        let now = self.shop.now;
        self.lacking(name, hold).written(name, now)
    }

    /// The same for a deletion, which leaves no trace of its time or its tool.
    pub fn lacking(mut self, name: &str, hold: Option<Hold>) -> Self {
        let since = time(self.shop.now);
        self.findings.lacking.push(LackingSource {
            since,
            ..lacking(name, hold)
        });
        self
    }

    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// Time passes, and the operator runs with these pods.
    pub fn then(mut self, seconds: i64, pods: &[(&'static str, Doing)]) -> Self {
        self.shop = self.shop.after(seconds).with(pods);
        self.run()
    }

    /// The same with three old pods and one other.
    pub fn canary(self, seconds: i64, canary: (&'static str, Doing)) -> Self {
        self.then(seconds, &[OLD, OLD, OLD, canary])
    }

    pub fn run(mut self) -> Self {
        self.shop = self.shop.step().step();
        let is_taken_back = self.shop.head.rollout_state.rolled_back.is_some();
        let rejected = lacking("configmap/web", Some(Hold::Rejected));
        (self.findings.lacking).retain(|lacking| lacking.hold != rejected.hold);
        self.findings
            .lacking
            .extend(is_taken_back.then_some(rejected));
        let outcome = match (self.problems.clone(), self.shop.action()) {
            (Some(problems), _) => ApplyOutcome::Blocked(BlockReason::Invalid(problems)),
            (None, Action::NoOp(reason)) => ApplyOutcome::NoOp(reason),
            (None, Action::Block(reason)) => ApplyOutcome::Blocked(reason),
            (None, action) => panic!("the run has not ended: {action:?}"),
        };
        let (head, mut inputs, restart) = (&self.shop.head, self.shop.inputs(), self.restart());
        for origin in (inputs.pods.rows.iter_mut()).filter_map(|row| row.pod.health.origin.as_mut())
        {
            origin.copies = Some("suffix".into());
        }
        let conditions = status::conditions(&outcome, &self.shop.snapshot(), None, None);
        let conditions = status::with_holds(conditions, &self.findings.lacking);
        let conditions = status::with_restart(conditions, Some(&restart), head, &inputs);
        let conditions =
            status::with_leftovers(conditions, std::slice::from_ref(&restart), head, &inputs);
        let facts = Facts {
            config: &self.config(),
            conditions: &status::with_differing_secrets(conditions, &self.findings),
            outcome: &outcome,
            problems: None,
            findings: &self.findings,
            head,
            log: &self.shop.log,
            inputs: &inputs,
            workload: &self.shop.workload,
            restart: Some(&restart),
            configs: &[],
            helm_history: &self.helm_history,
            previous: self.told.as_ref().map(|told| &told.account),
        };
        self.told = Some(facts.tell(Some(self.changed.clone())));
        self
    }

    fn restart(&self) -> RestartStatus {
        let restart = json!({
            "workload": self.shop.workload.reference, "uid": "", "state": self.restart,
            "since": "1970-01-01T00:00:00.000000Z", "revision": 2, "hash": self.shop.head.hash,
        });
        from_value(restart).unwrap()
    }

    pub fn config(&self) -> DistributedConfig {
        let metadata = json!({
            "namespace": "shop", "name": "deployment-web", "creationTimestamp": time(0),
        });
        from_value(json!({"metadata": metadata, "spec": self.shop.spec})).unwrap()
    }

    pub fn account(&self) -> &Account {
        &self.told.as_ref().unwrap().account
    }

    /// The halted release of a variable, by Helm.
    pub fn halted() -> Self {
        Self::release("variable MODE", "helm").canary(25, CRASHING)
    }

    /// The edit, after its canary has crashed and is gone.
    pub fn taken_back() -> Self {
        let story = Self::edit().canary(25, CRASHING);
        (story.with(|story| story.restart = RestartState::Restarted)).then(5, &[OLD; 3])
    }

    /// All pods have the change, and have been well for longer than the bake time.
    pub fn passed(self) -> Self {
        let story = self.canary(20, ("new", Doing::Serving(20)));
        let mut story = story.then(90, &[("new", Doing::Serving(100)); 3]);
        story.shop = story.shop.observed_for(0);
        let code = story.shop.workload.template.code.clone();
        story.shop.head.rollout_state.health.baked_code = Some(code);
        story.restart = RestartState::Restarted;
        story.run()
    }

    /// The tool brings the first template and content back.
    pub fn rolled_back_by_its_tool(mut self, pods: &[(&'static str, Doing)]) -> Self {
        let (mut shop, now) = (Self::at_rest().shop, self.shop.now + 60);
        (shop.head.revision, shop.now) = (3, now);
        shop.workload
            .versions
            .push(self.shop.workload.versions.remove(1));
        shop.workload.versions[1].differences = vec!["variable MODE".into()];
        shop.workload.template_write = Some(write("helm", now));
        (self.shop, self.restart) = (shop, RestartState::Unchanged);
        self.changed.clear();
        self.then(0, pods)
    }
}

fn lacking(name: &str, hold: Option<Hold>) -> LackingSource {
    let source = source(name);
    let key = if source.is_secret { "password" } else { "MODE" };
    LackingSource {
        source,
        keys: [key.to_owned()].into(),
        since: time(PUBLISHED),
        hold,
    }
}
