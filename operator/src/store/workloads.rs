//! Holds what restarts and pins need to know of workloads, within a budget for each namespace.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

use quorate_crds::WorkloadRef;
use quorate_judge::{
    Key,
    observed::{Marks, TEMPLATE_BUDGET, Template, TemplateKind, Templates, WorkloadsUnknown},
};

use super::{Inner, Priority, Store};

/// One run covers the events of this time.
const BATCH_DELAY: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Workloads {
    /// Whether workloads are watched at all.
    pub(super) are_watched: bool,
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
            Some(new) if known.weight + new.weight() > TEMPLATE_BUDGET => {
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
