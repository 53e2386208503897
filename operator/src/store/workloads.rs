//! Holds what restarts and pins need to know of workloads, within a budget for each namespace.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

use jiff::Timestamp;
use quorate_crds::{OutputKind, RestartStatus, WorkloadKind, WorkloadRef};
use quorate_injection::protection::Level;

use super::{Inner, Priority, Store};
use crate::Key;

/// The estimated memory that the workloads of one namespace may take.
const BUDGET_BYTES: usize = 4 << 20;

/// One run covers the events of this time.
const BATCH_DELAY: Duration = Duration::from_millis(100);

/// A kind of object with a pod template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TemplateKind {
    /// A workload, which can be restarted.
    Workload(WorkloadKind),
    /// A version of the template of a Deployment or Rollout.
    ReplicaSet,
    /// A version of the template of another workload.
    ControllerRevision,
}

impl TemplateKind {
    /// The kind that stores the versions of a workload's template.
    #[must_use]
    pub const fn of_versions(workload: WorkloadKind) -> Self {
        match workload {
            WorkloadKind::Deployment | WorkloadKind::Rollout => Self::ReplicaSet,
            WorkloadKind::StatefulSet | WorkloadKind::DaemonSet => Self::ControllerRevision,
        }
    }
}

/// How far a workload has replaced its pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Availability {
    /// All pods have the template, and are available.
    Available,
    /// Some are not.
    #[default]
    Progressing,
    /// The workload's strategy waits for a person.
    Paused,
}

/// How a workload's controller replaces its pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Succession {
    /// A new pod starts beside the old ones.
    #[default]
    Surge,
    /// Some old pods end first, unready ones before others.
    InPlace,
    /// All old pods end first.
    Recreate,
    /// A StatefulSet that creates a member only while all lower ones are ready.
    Ordered,
    /// A StatefulSet that creates each missing member at once.
    Parallel,
}

/// An object with a pod template.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Template {
    /// metadata.uid.
    pub uid: String,
    /// metadata.resourceVersion.
    pub version: u64,
    /// metadata.creationTimestamp.
    pub created_at: Option<Timestamp>,
    /// The uid of its owner.
    pub owner: Option<String>,
    /// The configs in a workload's annotation `restart-on`.
    pub restart_on: Vec<String>,
    /// The configs that the template pins, and their revisions.
    pub pins: Vec<(String, i64)>,
    /// The configs whose outputs restarted it, and their generations.
    pub remaps: Vec<(String, i64)>,
    /// How many pods it has.
    pub pods: Option<i64>,
    /// The label selector of a workload, which also selects the versions of its template.
    pub selector: String,
    /// How many pods a workload wants.
    pub desired: usize,
    /// Whether it replaces none until a person does: it is paused, or its strategy is `OnDelete`.
    pub is_paused: bool,
    /// How its controller replaces them.
    pub succession: Succession,
    /// Whether its controller has tried to create a pod, and the API server has refused.
    pub lacks_pods: bool,
    /// How far a workload has replaced its pods.
    pub availability: Availability,
    /// Its pods with the current template, plus those of them that are surely available; `None`
    /// while its status is about an earlier template.
    pub progress: Option<i64>,
    /// Whether all pods of a workload have its current template.
    pub is_uniform: bool,
    /// The lowest ordinal of a StatefulSet's pods.
    pub first_ordinal: i64,
    /// How many of its lowest pods do not get a new template.
    pub partition: i64,
    /// Whether a StatefulSet's controller may make a deleted pod from its previous template. It
    /// does so under `RollingUpdate` without the block `rollingUpdate`.
    pub remakes_old_pods: bool,
    /// The ordinal of the highest pod with that previous template, during a rollout. Only the pods
    /// below it would be made from that again.
    pub remade_below: Option<i64>,
    /// What a workload says about its protection.
    pub marks: Marks,
    /// The objects that a workload's containers take variables from.
    pub variables: Vec<(OutputKind, String)>,
    /// The name of a checksum annotation in a workload's template.
    pub checksum: Option<String>,
}

/// What a workload says about its protection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Marks {
    /// The value of its annotation, or else of its template's.
    pub protect: Option<Level>,
    /// A digest of the settings that its other annotations give.
    pub settings: Option<u64>,
    /// Whether its strategy is `OnDelete`.
    pub keeps_its_pods: bool,
    /// Whether its status shows a verdict.
    pub has_verdict: bool,
    /// Whether a controller owns it.
    pub has_controller: bool,
    /// Whether its template has a stamp, and it has `minReadySeconds`.
    pub may_wait: bool,
    /// With a stamp: its generation and its ready pods, whose changes concern its config.
    pub activity: Option<(i64, i64)>,
}

impl Marks {
    /// Whether the workload is to be protected, in a namespace with this label. The label does not
    /// begin to protect a workload whose pods only a person replaces.
    #[must_use]
    pub fn asks(self, label: Level) -> bool {
        let has_stamp = self.activity.is_some();
        let is_exempt = self.has_controller || (self.keeps_its_pods && !has_stamp);
        let by_label = if is_exempt { Level::Off } else { label };
        self.protect.unwrap_or(by_label) != Level::Off
    }
}

impl Template {
    /// The pinned revision of a config.
    #[must_use]
    pub fn pin(&self, config: &str) -> Option<i64> {
        let pin = self.pins.iter().find(|(name, _)| name == config);
        pin.map(|(_, revision)| *revision)
    }

    /// The generation of a config whose outputs restarted it.
    #[must_use]
    pub fn remapped(&self, config: &str) -> Option<i64> {
        let remap = self.remaps.iter().find(|(name, _)| name == config);
        remap.map(|(_, generation)| *generation)
    }

    /// The pinned revision of a config, if it is one that this restart was about to set.
    #[must_use]
    pub fn due_pin(&self, config: &str, restart: &RestartStatus) -> Option<i64> {
        self.pin(config)
            .filter(|pin| *pin > restart.revision && Some(*pin) <= restart.due)
    }

    /// Whether this is a version of the workload's template, and not older than `since`.
    #[must_use]
    pub fn is_version_of(&self, workload: &Self, since: Option<Timestamp>) -> bool {
        self.created_at >= since && self.owner.as_ref() == Some(&workload.uid)
    }

    fn configs(&self) -> impl Iterator<Item = &String> {
        let pinned = self
            .pins
            .iter()
            .chain(&self.remaps)
            .map(|(config, _)| config);
        pinned.chain(&self.restart_on)
    }

    fn weight(&self) -> usize {
        let variables = self.variables.iter().map(|(_, name)| name);
        let names = self.configs().chain(variables).chain(&self.checksum);
        768 + self.selector.len() + names.map(|name| 64 + name.len()).sum::<usize>()
    }
}

/// Objects with pod templates, by kind and name.
pub type Templates = BTreeMap<(TemplateKind, String), Template>;

#[derive(Default)]
pub(super) struct Workloads {
    /// Whether workloads are watched at all.
    are_watched: bool,
    /// The watches whose first list is not complete, by namespace (`None` is all) and kind.
    unlisted: BTreeSet<(Option<String>, TemplateKind)>,
    /// When the last list of each kind began.
    listed_at: BTreeMap<TemplateKind, u64>,
    namespaces: HashMap<String, Namespace>,
}

#[derive(Default)]
struct Namespace {
    templates: Templates,
    weight: usize,
    /// The kinds of which objects exceeded the budget, and when they last did.
    dropped: BTreeMap<TemplateKind, u64>,
    /// When each object was last seen, so that a list can remove the others.
    seen: BTreeMap<(TemplateKind, String), u64>,
}

/// Why the workloads of a namespace are not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WorkloadsUnknown {
    /// The feature is off.
    #[error("the operator does not watch workloads: set the chart's value workloads.enabled")]
    Disabled,
    /// A first list is not complete.
    #[error("workloads are not listed yet; if this lasts, the operator's log says why")]
    Unlisted,
    /// Some are not held.
    #[error(
        "the workloads of this namespace would take more than {} MiB of the operator's memory: \
         delete some, or old ReplicaSets",
        BUDGET_BYTES >> 20
    )]
    OverBudget,
}

impl Store {
    /// Announces a watch. The workloads of its scope are unknown until it has listed them.
    pub fn expect_templates(&self, scope: Option<&str>, kind: TemplateKind) {
        let workloads = &mut self.lock().workloads;
        workloads.are_watched = true;
        workloads.unlisted.insert((scope.map(str::to_owned), kind));
    }

    /// Begins a list. Returns the mark for [`Store::templates_listed`].
    #[must_use]
    pub fn begin_templates(&self, kind: TemplateKind) -> u64 {
        let mut inner = self.lock();
        let now = inner.tick();
        inner.workloads.listed_at.insert(kind, now);
        now
    }

    /// Removes the objects that were not seen since a complete list began.
    pub fn templates_listed(&self, scope: Option<&str>, kind: TemplateKind, began: u64) {
        let mut inner = self.lock();
        let in_scope = |namespace: &str| scope.is_none_or(|scope| scope == namespace);
        let mut gone = Vec::new();
        let namespaces = inner.workloads.namespaces.iter_mut();
        for (namespace, known) in namespaces.filter(|(name, _)| in_scope(name)) {
            known.dropped.retain(|of, at| *of != kind || *at > began);
            let unseen = known
                .seen
                .iter()
                .filter(|((of, _), at)| *of == kind && **at < began);
            gone.extend(unseen.map(|((_, name), _)| Key {
                namespace: namespace.clone(),
                name: name.clone(),
            }));
        }
        let (watch, unlisted) = (scope.map(str::to_owned), &mut inner.workloads.unlisted);
        if unlisted.remove(&(watch.clone(), kind)) && unlisted.iter().all(|(of, _)| *of != watch) {
            for key in inner.entries.keys().filter(|key| in_scope(&key.namespace)) {
                self.queue
                    .schedule(key.clone(), Duration::ZERO, Priority::Routine);
            }
        }
        drop(inner);
        for key in gone {
            self.template_changed(kind, &key, None);
        }
    }

    /// Records an object or its deletion, and triggers the configs that it concerns.
    pub fn template_changed(&self, kind: TemplateKind, object: &Key, new: Option<Template>) {
        let mut inner = self.lock();
        let (now, id) = (inner.tick(), (kind, object.name.clone()));
        let listed_at = inner.workloads.listed_at.get(&kind).copied();
        let namespaces = &mut inner.workloads.namespaces;
        let known = namespaces.entry(object.namespace.clone()).or_default();
        let old = known.templates.remove(&id);
        let is_recent = known.seen.remove(&id) > listed_at;
        known.weight -= old.as_ref().map_or(0, Template::weight);
        // The watch may lag behind the response to a write. A new list counts in any case, since
        // versions fall when etcd is restored.
        let new = new.map(|new| {
            old.clone()
                .filter(|old| is_recent && old.version > new.version)
                .unwrap_or(new)
        });
        match &new {
            Some(new) if known.weight + new.weight() > BUDGET_BYTES => {
                known.dropped.insert(kind, now);
            }
            Some(new) => {
                known.weight += new.weight();
                known.seen.insert(id.clone(), now);
                known.templates.insert(id, new.clone());
            }
            None if known.templates.is_empty() && known.dropped.is_empty() => {
                namespaces.remove(&object.namespace);
            }
            None => {}
        }
        let [old, new] = [old, new].map(|of| of.map(|of| Template { version: 0, ..of }));
        if old == new {
            return;
        }
        let named = old.iter().chain(&new).flat_map(Template::configs);
        let named = named.map(|name| Key {
            namespace: object.namespace.clone(),
            name: name.clone(),
        });
        let mut protectors = Vec::new();
        if let TemplateKind::Workload(kind) = kind {
            let name = object.name.clone();
            let protections = &self.protections;
            protectors =
                protections.workload_changed(&object.namespace, &WorkloadRef { kind, name });
            let wish = |of: &Template| {
                let marks = Marks {
                    activity: None,
                    ..of.marks
                };
                (of.uid.clone(), marks)
            };
            if old.as_ref().map(wish) != new.as_ref().map(wish) {
                protections.touch(&object.namespace);
            }
        }
        for key in named
            .chain(inner.restarters_of(kind, object))
            .chain(protectors)
        {
            if let Some(entry) = inner.live_entry(&key) {
                // Pinned pods do not report, so nothing else shows that they come and go.
                if entry
                    .config
                    .as_ref()
                    .is_some_and(|config| config.spec.selects_pods())
                {
                    entry.pods.expire();
                }
                self.queue.add_after(key, BATCH_DELAY);
            }
        }
    }

    /// Whether objects of this watch exceeded a budget, so that only another list brings them back.
    #[must_use]
    pub fn has_dropped(&self, scope: Option<&str>, kind: TemplateKind) -> bool {
        let inner = self.lock();
        inner.workloads.namespaces.iter().any(|(namespace, known)| {
            scope.is_none_or(|scope| scope == namespace) && known.dropped.contains_key(&kind)
        })
    }

    /// The objects that name a config, and the workloads that the config names.
    pub fn templates(
        &self,
        key: &Key,
        named: &[WorkloadRef],
    ) -> Result<Templates, WorkloadsUnknown> {
        self.select_templates(&key.namespace, |kind, name, template| {
            template.configs().any(|config| *config == key.name)
                || named.iter().any(|named| refers_to(named, kind, name))
        })
    }

    /// The objects of a namespace that pass a test.
    pub fn select_templates(
        &self,
        namespace: &str,
        is_wanted: impl Fn(TemplateKind, &str, &Template) -> bool,
    ) -> Result<Templates, WorkloadsUnknown> {
        let workloads = &self.lock().workloads;
        let mut unlisted = workloads.unlisted.iter();
        if !workloads.are_watched {
            return Err(WorkloadsUnknown::Disabled);
        }
        if unlisted.any(|(scope, _)| scope.as_ref().is_none_or(|scope| scope == namespace)) {
            return Err(WorkloadsUnknown::Unlisted);
        }
        let Some(known) = workloads.namespaces.get(namespace) else {
            return Ok(Templates::new());
        };
        if !known.dropped.is_empty() {
            return Err(WorkloadsUnknown::OverBudget);
        }
        let all = known.templates.iter();
        let related = all.filter(|((kind, name), template)| is_wanted(*kind, name, template));
        Ok(related
            .map(|(id, template)| (id.clone(), template.clone()))
            .collect())
    }
}

impl Inner {
    pub(super) fn templates_in(&self, namespace: &str) -> impl Iterator<Item = &Template> {
        let known = self.workloads.namespaces.get(namespace);
        known.into_iter().flat_map(|known| known.templates.values())
    }

    /// The configs that restart a workload.
    fn restarters_of(&self, kind: TemplateKind, object: &Key) -> Vec<Key> {
        let restarters = self
            .deliveries_in(&object.namespace)
            .filter(|(_, delivery)| {
                let mut restarts = delivery.restarts.iter();
                restarts.any(|restart| refers_to(&restart.workload, kind, &object.name))
            });
        restarters.map(|(key, _)| key.clone()).collect()
    }
}

fn refers_to(workload: &WorkloadRef, kind: TemplateKind, name: &str) -> bool {
    TemplateKind::Workload(workload.kind) == kind && workload.name == name
}
