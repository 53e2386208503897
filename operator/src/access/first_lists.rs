//! Checks the access of all configs by the first lists of the watches, so that a new leader reads
//! only the Roles and `RoleBindings` that it may have to write.

use std::collections::HashMap;

use kube::runtime::watcher::{self, Event};
use parking_lot::Mutex;
use quorate_client::Raw;
use quorate_crds::names;
use quorate_judge::Key;
use tokio::time::Instant;

use super::{ManagedObject, RbacChange, Request, change, granted, request, was_granted};
use crate::{observe::Scope, store::CachedAccess};

/// The lists of both kinds in a scope.
pub(super) struct FirstLists<'a> {
    scope: Scope<'a>,
    /// `None` when both lists are complete, or a watch has failed.
    progress: Mutex<Option<Progress>>,
}

#[derive(Default)]
struct Progress {
    has_one_list: bool,
    found: HashMap<Key, Found>,
}

/// Which of a config's two objects are as requested.
enum Found {
    One(Request),
    Both(Request),
    Other,
}

pub(super) fn config_of<K>(object: &Raw<K>) -> Option<Key> {
    Key::from(object.identity()).without_suffix(&names::access_name(""))
}

impl<'a> FirstLists<'a> {
    pub fn new(scope: Scope<'a>) -> Self {
        Self {
            scope,
            progress: Mutex::new(Some(Progress::default())),
        }
    }

    pub fn notice<K: ManagedObject>(&self, event: watcher::Result<Event<Raw<K>>>) {
        let (store, mut state) = (&self.scope.operator.store, self.progress.lock());
        let Some(progress) = &mut *state else { return };
        match event {
            Ok(Event::Init) => {}
            Ok(Event::InitApply(object)) => self.compare(&object, &mut progress.found),
            Ok(Event::Apply(object) | Event::Delete(object)) => {
                let key = config_of(&object).filter(|key| store.config(key).is_some());
                progress.found.extend(key.map(|key| (key, Found::Other)));
            }
            Ok(Event::InitDone) if !progress.has_one_list => progress.has_one_list = true,
            end @ (Ok(Event::InitDone) | Err(_)) => {
                if let Some(progress) = state.take().filter(|_| end.is_ok()) {
                    self.cache(progress.found);
                }
                store.access_listed.reach(self.scope.namespace);
            }
        }
    }

    fn compare<K: ManagedObject>(&self, object: &Raw<K>, found: &mut HashMap<Key, Found>) {
        let store = &self.scope.operator.store;
        let Some(config) = config_of(object).and_then(|key| store.config(&key)) else {
            return;
        };
        let (key, request) = (Key::of(&*config), request(store, &config));
        let change = change(
            &config,
            object.parse().ok().as_ref(),
            K::desired(&config, &request),
        );
        let is_right = !request.1.is_empty() && matches!(change, RbacChange::Nothing);
        let now = match found.get(&key) {
            None if is_right => Found::One(request),
            Some(Found::One(before)) if is_right && *before == request => Found::Both(request),
            _ => Found::Other,
        };
        found.insert(key, now);
    }

    fn cache(&self, mut found: HashMap<Key, Found>) {
        let (store, began) = (&self.scope.operator.store, Instant::now());
        for config in self.scope.published_configs() {
            let (key, of) = (Key::of(&*config), request(store, &config));
            let status = match found.remove(&key) {
                Some(Found::Both(listed)) if listed == of => Some(granted(&of.1)),
                // An object that has lost its label is not listed, but the status tells of it.
                None if of.1.is_empty() && !was_granted(&config) => None,
                _ => continue,
            };
            if store.access(&key).is_none() {
                store.cache_access(&key, CachedAccess { of, began, status });
            }
        }
    }
}
