//! Direct access to stored objects by their addresses, past admission. With it, a test can store a
//! status, a uid, or what only another version of a CRD accepts.

use serde_json::Value;

use crate::{KINDS, Request, Store, request::Target};

pub fn target(path: &str) -> Target {
    let request = Request {
        uri: path.to_owned(),
        ..Request::default()
    };
    Target::of(&request).expect("not modelled: add the kind to kinds.rs")
}

impl Store {
    pub fn find(&self, path: &str) -> Option<&Value> {
        let target = target(path);
        let (kind, key) = target.key(&target.name);
        Some(&self.get(kind, &key)?.json)
    }

    /// Returns all objects with their addresses.
    pub fn all(&self) -> impl Iterator<Item = (String, &Value)> {
        KINDS.iter().flat_map(move |kind| {
            self.of_kind(&kind.name).map(move |(key, object)| {
                let (namespace, name) = key.split_once('/').unwrap();
                (format!("{}/{name}", kind.path(namespace)), &*object.json)
            })
        })
    }

    /// Stores an object at a new version, with its defaults. Without a uid, it gets that of the
    /// object that it replaces, or a new one.
    pub fn put(&mut self, path: &str, mut object: Value) -> Value {
        let target = target(path);
        if object["metadata"]["uid"].is_null() {
            let old = self.find(path).map(|old| old["metadata"]["uid"].clone());
            object["metadata"]["uid"] = old.unwrap_or_else(|| self.next_uid().into());
        }
        target.complete(&mut object);
        let stored = self.commit(target.key(&target.name), Some(object));
        Value::clone(&stored.unwrap().json)
    }

    pub fn remove(&mut self, path: &str) {
        assert!(self.find(path).is_some(), "no {path}");
        let target = target(path);
        self.commit(target.key(&target.name), None);
    }
}
