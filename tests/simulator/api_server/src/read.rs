//! Get, list and watch.

use std::{sync::Arc, time::Duration};

use serde_json::{Value, json};

use crate::{
    Object, Reply, Server, Status, Store, fixtures, request::Target, selector::Selector,
    store::PARTIAL,
};

impl Server {
    pub(crate) fn read(self, store: &Store, target: Target) -> Result<Reply, Status> {
        let asked: Option<u64> = target.parameter("resourceVersion").parse().ok();
        // Only a request without a version is a quorum read.
        let cached = self.cached.max(store.compacted());
        let revision = asked.map_or(store.revision(), |asked| asked.max(cached));
        if !target.name.is_empty() {
            let (kind, path) = target.key(&target.name);
            let object = if revision == store.revision() {
                store.get(kind, &path).cloned()
            } else {
                store.at(kind, revision).remove(&path)
            };
            let object = object.ok_or_else(|| Status::not_found(&target.name))?;
            return Ok(Reply::Json(200, object.text(target.metadata_only).into()));
        }
        if target.parameter("watch") != "true" {
            return self.list(store, &target, revision);
        }
        let from = asked.filter(|asked| *asked > 0);
        Ok(Reply::Watch(Box::new(Watch {
            selector: Selector::of(&target)?,
            target,
            revision: from.unwrap_or(revision),
            owes_state: from.is_none(),
        })))
    }

    fn list(self, store: &Store, target: &Target, revision: u64) -> Result<Reply, Status> {
        let (revision, after) = match target.parameter("continue").split_once(' ') {
            Some((revision, after)) => (revision.parse().unwrap(), after),
            None => (revision, ""),
        };
        if revision < store.compacted() {
            return Err(Status::expired());
        }
        let (selector, objects) = (Selector::of(target)?, store.at(&target.kind.name, revision));
        let mut selected = objects
            .iter()
            .filter(|(path, object)| path.as_str() > after && selector.matches(&object.json));
        let limit = target.parameter("limit").parse();
        let limit = limit.map_or(usize::MAX, |limit| self.page.min(limit));
        let page: Vec<_> = selected.by_ref().take(limit).collect();
        let mut metadata = json!({"resourceVersion": revision.to_string()});
        if let (Some((last, _)), Some(_)) = (page.last(), selected.next()) {
            metadata["continue"] = format!("{revision} {last}").into();
        }
        let texts = page.iter().map(|(_, one)| one.text(target.metadata_only));
        let items = texts.collect::<Vec<_>>().join(",");
        let list = format!(r#"{{"metadata":{metadata},"items":[{items}]}}"#);
        Ok(Reply::Json(200, list))
    }
}

/// A position in the log. Its events are lines of JSON.
pub struct Watch {
    target: Target,
    selector: Selector,
    revision: u64,
    /// Whether the watch has yet to show the objects that existed at its start.
    owes_state: bool,
}

impl Watch {
    pub fn kind(&self) -> &'static str {
        &self.target.kind.name
    }

    pub fn timeout(&self) -> Duration {
        Duration::from_secs(
            self.target
                .parameter("timeoutSeconds")
                .parse()
                .unwrap_or(1800),
        )
    }

    /// Returns the events since the last call; `None` if the watch has [expired](Self::expired).
    pub fn events(&mut self, store: &Store) -> Option<Vec<String>> {
        if self.revision < store.compacted() {
            return None;
        }
        let is_selected = |object: &&Arc<Object>| self.selector.matches(&object.json);
        let event = |type_, object: &Object| line(type_, object.text(self.target.metadata_only));
        let mut events = Vec::new();
        if self.owes_state {
            let state = store.at(self.kind(), self.revision);
            events.extend(
                state
                    .values()
                    .filter(is_selected)
                    .map(|one| event("ADDED", one)),
            );
        }
        let changes = store.since(self.revision).iter();
        for change in changes.filter(|change| change.key.0 == self.kind()) {
            let before = change.before.as_ref().filter(is_selected);
            events.push(match (before, change.after.as_ref().filter(is_selected)) {
                (None, Some(after)) => event("ADDED", after),
                (Some(_), Some(after)) => event("MODIFIED", after),
                (Some(_), None) => event("DELETED", &change.tombstone()),
                (None, None) => continue,
            });
        }
        (self.revision, self.owes_state) = (self.revision.max(store.revision()), false);
        Some(events)
    }

    /// Returns the event by which a stale server shows this object, if the watch selects it.
    pub fn replay(&self, path: &str, object: &Value) -> Option<String> {
        let (kind, object) = (fixtures::target(path).kind, Object::new(object.clone()));
        (kind.name == self.kind() && self.selector.matches(&object.json))
            .then(|| line("MODIFIED", object.text(self.target.metadata_only)))
    }

    /// Returns a bookmark, if the client wants them.
    pub fn bookmark(&self) -> Option<String> {
        let (kind, revision) = (self.target.kind, self.revision);
        let type_ = if self.target.metadata_only {
            PARTIAL.to_owned()
        } else {
            format!(
                r#""apiVersion":"{}","kind":"{}""#,
                kind.api_version, kind.name
            )
        };
        let object = format!(r#"{{{type_},"metadata":{{"resourceVersion":"{revision}"}}}}"#);
        (self.target.parameter("allowWatchBookmarks") == "true").then(|| line("BOOKMARK", &object))
    }

    /// Returns the last event of a watch whose revision was compacted.
    pub fn expired() -> String {
        line("ERROR", &Status::expired().to_json())
    }
}

fn line(type_: &str, object: &str) -> String {
    format!("{{\"type\":\"{type_}\",\"object\":{object}}}\n")
}
