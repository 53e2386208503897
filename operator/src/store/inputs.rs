//! Knows which Secrets with stored inputs exist, and caches their digests.

use std::{collections::BTreeMap, sync::Arc};

use kube::api::ObjectMeta;
use parking_lot::Mutex;
use quorate_crds::names;
use quorate_judge::Key;
use quorate_resolve::inputs::Parts;

/// What a run needs of stored inputs unless it renders them again.
pub struct KnownInputs {
    /// The salt of the digests.
    pub salt: String,
    /// The digests.
    pub parts: Parts,
    /// Whether they have a Secret that must not pass an edit, because an earlier version of the
    /// operator has stored them.
    pub binds_secrets: bool,
    /// The uid of the config that they were read for.
    pub config_uid: Option<String>,
}

struct Slot {
    uid: Option<String>,
    known: Option<Arc<KnownInputs>>,
}

/// The Secrets with stored inputs, by namespace and name.
#[derive(Default)]
pub struct InputSecrets(Mutex<BTreeMap<Key, Slot>>);

impl InputSecrets {
    /// Records that a Secret exists, if it has such a name.
    pub fn seen(&self, secret: &ObjectMeta, known: Option<Arc<KnownInputs>>) {
        if secret
            .name
            .as_deref()
            .and_then(names::parse_inputs_name)
            .is_none()
        {
            return;
        }
        let (mut all, key) = (self.0.lock(), Key::from(secret));
        let same = all.remove(&key).filter(|slot| slot.uid == secret.uid);
        let known = known.or(same.and_then(|slot| slot.known));
        all.insert(
            key,
            Slot {
                uid: secret.uid.clone(),
                known,
            },
        );
    }

    /// Forgets a Secret.
    pub fn forget(&self, secret: &Key) {
        self.0.lock().remove(secret);
    }

    /// Forgets those of a namespace (`None` is all), which are about to be listed.
    pub fn relisting(&self, namespace: Option<&str>) {
        (self.0.lock()).retain(|key, _| namespace.is_some_and(|listed| listed != key.namespace));
    }

    /// The digests of a Secret, if it was read.
    #[must_use]
    pub fn known(&self, secret: &Key) -> Option<Arc<KnownInputs>> {
        self.0.lock().get(secret)?.known.clone()
    }

    /// The Secrets of a config.
    #[must_use]
    pub fn of_config(&self, config: &Key) -> Vec<Key> {
        let bound = |digits| Key {
            namespace: config.namespace.clone(),
            name: names::inputs_name(&config.name, digits),
        };
        let all = self.0.lock();
        let alike = all
            .range(bound("0")..bound("g"))
            .map(|(key, _)| key.clone());
        alike
            .filter(|key| names::parse_inputs_name(&key.name) == Some(&config.name))
            .collect()
    }
}
