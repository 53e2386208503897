//! etcd: objects, and the log of their changes under one rising revision.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use serde_json::Value;

/// A kind, and `NAMESPACE/NAME`.
pub type Key = (&'static str, String);

/// The type of an object that has only metadata, as members of JSON.
pub const PARTIAL: &str = r#""apiVersion":"meta.k8s.io/v1","kind":"PartialObjectMetadata""#;

/// A version of an object. Many clients read it, so its texts are kept.
pub struct Object {
    pub json: Arc<Value>,
    texts: [OnceLock<String>; 2],
}

impl Object {
    pub(crate) fn new(json: Value) -> Arc<Self> {
        Arc::new(Self {
            json: Arc::new(json),
            texts: Default::default(),
        })
    }

    pub fn text(&self, metadata_only: bool) -> &str {
        self.texts[usize::from(metadata_only)].get_or_init(|| {
            if metadata_only {
                format!(r#"{{{PARTIAL},"metadata":{}}}"#, self.json["metadata"])
            } else {
                self.json.to_string()
            }
        })
    }
}

#[derive(Clone)]
pub struct Change {
    pub key: Key,
    pub revision: u64,
    pub before: Option<Arc<Object>>,
    pub after: Option<Arc<Object>>,
}

impl Change {
    /// Returns the old object under the new revision, as a watch shows a deletion.
    pub fn tombstone(&self) -> Arc<Object> {
        let mut last = Value::clone(&self.before.as_ref().unwrap().json);
        last["metadata"]["resourceVersion"] = self.revision.to_string().into();
        Object::new(last)
    }
}

type Objects = BTreeMap<String, Arc<Object>>;

/// The objects of each kind.
#[derive(Clone, Default)]
pub struct Snapshot(BTreeMap<&'static str, Objects>);

pub struct Store {
    /// Makes the uids differ from those of other clusters.
    id: u32,
    objects: Snapshot,
    log: Vec<Change>,
    revision: u64,
    compacted: u64,
}

impl Store {
    pub fn new(id: u32) -> Self {
        Self {
            id,
            objects: Snapshot::default(),
            log: Vec::new(),
            // Versions soon get another digit, which shows a comparison of their texts.
            revision: 970,
            compacted: 970,
        }
    }

    pub const fn revision(&self) -> u64 {
        self.revision
    }

    pub(crate) const fn compacted(&self) -> u64 {
        self.compacted
    }

    pub(crate) fn next_uid(&self) -> String {
        format!("{:08x}-0000-4000-8000-{:012}", self.id, self.revision + 1)
    }

    pub fn get(&self, kind: &str, path: &str) -> Option<&Arc<Object>> {
        self.objects.0.get(kind)?.get(path)
    }

    pub(crate) fn of_kind(&self, kind: &str) -> impl Iterator<Item = (&String, &Arc<Object>)> {
        self.objects.0.get(kind).into_iter().flatten()
    }

    /// Returns the objects of a kind as they were at a revision.
    pub fn at(&self, kind: &str, revision: u64) -> Objects {
        let mut objects = self.objects.0.get(kind).cloned().unwrap_or_default();
        let later = self.since(revision).iter().rev();
        for change in later.filter(|change| change.key.0 == kind) {
            set(&mut objects, &change.key.1, change.before.clone());
        }
        objects
    }

    pub fn since(&self, revision: u64) -> &[Change] {
        &self.log[self.log.partition_point(|one| one.revision <= revision)..]
    }

    pub(crate) fn commit(&mut self, key: Key, object: Option<Value>) -> Option<Arc<Object>> {
        self.revision += 1;
        let after = object.map(|mut object| {
            object["metadata"]["resourceVersion"] = self.revision.to_string().into();
            Object::new(object)
        });
        let objects = self.objects.0.entry(key.0).or_default();
        self.log.push(Change {
            before: set(objects, &key.1, after.clone()),
            after: after.clone(),
            revision: self.revision,
            key,
        });
        after
    }

    /// Forgets the log. Watches and pages from older revisions get 410.
    pub fn compact(&mut self) {
        self.compacted = self.revision;
        self.log.clear();
    }

    /// Leaves out revisions, as the writes of other kinds would.
    pub const fn skip(&mut self, revisions: u64) {
        self.revision += revisions;
    }

    pub fn snapshot(&self) -> Snapshot {
        self.objects.clone()
    }

    /// Acts as `etcdutl snapshot restore --bump-revision --mark-compacted`.
    pub fn restore(&mut self, snapshot: Snapshot) {
        self.objects = snapshot;
        self.revision += 1_000_000;
        self.compact();
    }
}

fn set(objects: &mut Objects, path: &str, object: Option<Arc<Object>>) -> Option<Arc<Object>> {
    match object {
        Some(object) => objects.insert(path.to_owned(), object),
        None => objects.remove(path),
    }
}
