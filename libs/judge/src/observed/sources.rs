//! The ConfigMaps, Secrets and other configs that a config reads.

use std::{collections::BTreeMap, sync::Arc};

use jiff::Timestamp;
use kube_core::ResourceExt;
use quorate_crds::head::{Head, Salting, hex};
use quorate_crds::{
    Cause, DistributedConfig, ObjectVersion, ProtectedWorkload, head::Bundle, rank,
};
use quorate_resolve::workload::origin;
use quorate_resolve::{
    Keys, SourceKind, SourceRef, Sources,
    shared::SharedRef,
    workload::{Content, Found, Owner, Source, Use, copies, is_name},
};

use sha2::{Digest, Sha256};

use super::ObservedWorkload;
use super::{LastWrite, Members, Published, Tool, change_cause, config_ref};
use crate::Key;

/// What a key costs beside its name and its bytes. An object may have 100,000 empty ones.
const KEY_OVERHEAD: usize = 64;

/// The objects that a config refers to, as read for one run.
#[derive(Clone, Debug, Default)]
pub struct SourceSnapshot {
    /// Their content.
    pub content: Sources,
    /// Their size, without the configs that the store holds anyway.
    pub bytes: usize,
    /// What salts their files, if they stand for a workload's content that has its salt already.
    pub fixed_salting: Option<Salting>,
    /// The uids of the Secrets among them.
    pub secret_uids: BTreeMap<SourceRef, String>,
    /// The controllers that own ConfigMaps and Secrets among them.
    pub owners: BTreeMap<SourceRef, Owner>,
    /// The last write of each ConfigMap and Secret.
    pub writes: BTreeMap<SourceRef, SourceWrite>,
    /// What each config has published whose files are read.
    pub publications: BTreeMap<SourceRef, Arc<Published>>,
    /// The same with its tool, for selected ConfigMaps too.
    last_writes: BTreeMap<SourceRef, LastWrite>,
    /// The keys that ConfigMaps have in `binaryData`.
    binary_keys: BTreeMap<SourceRef, Arc<[String]>>,
    /// The versions of the ConfigMaps and Secrets.
    versions: BTreeMap<SourceRef, ObjectVersion>,
    /// One version for all ConfigMaps that the config selects.
    selected: Option<ObjectVersion>,
    /// Their version before the last list, which was by quorum and so has made none of them older.
    selected_before: Option<ObjectVersion>,
}

impl SourceSnapshot {
    /// Adds a file of another config, from the content of its published Secret.
    pub fn add_shared(&mut self, reference: SharedRef, secret: &SourceContent) {
        self.versions.insert(reference.secret(), secret.version());
        if let Some(Some(owner)) = self.content.configs.get(&reference.config)
            && let Some(published) = &secret.published
            && (published.owner.is_none() || published.owner == owner.metadata.uid)
        {
            let file = published.content.file(owner, &reference);
            self.bytes += published.bytes();
            self.publications
                .insert(reference.config.clone(), Arc::clone(published));
            self.content.shared.insert(reference, file);
        }
    }

    /// Adds the ConfigMaps that the config selects. Their version is a digest of all, so a view
    /// that lacks one of them, or has another version of it, proves nothing.
    pub fn add_selected(&mut self, members: &Members, before: &Members) {
        let version = |members: &Members| {
            let (mut all, mut newest) = (String::new(), 0_u128);
            for (uid, version) in members.values().map(|member| &member.version) {
                all += &format!("{uid} {version}\n");
                newest = newest.max(version.parse().unwrap_or_default());
            }
            ObjectVersion::new(Some(&all), None, Some(&newest.to_string()))
        };
        for (source, member) in members {
            let labelled = member.labelled.clone();
            self.content.labelled.insert(source.clone(), labelled);
            self.add_write(source, member.changed.as_ref());
        }
        (self.selected, self.selected_before) = (Some(version(members)), Some(version(before)));
    }

    fn add_write(&mut self, source: &SourceRef, change: Option<&SourceChange>) {
        (self.last_writes).extend(change.map(|change| (source.clone(), change.last_write())));
    }

    /// What these sources amount to for a workload that uses them so.
    #[must_use]
    pub fn of_workload(
        &self,
        namespace: &str,
        choices: &ProtectedWorkload,
        uses: &BTreeMap<Source, Use>,
    ) -> Content {
        let mut content = Content::of(choices, uses, |source| {
            let source = source.within(namespace);
            Some(Found {
                keys: self.content.keys.get(&source)?.as_deref()?,
                owner: self.owners.get(&source).copied(),
            })
        });
        for source in uses.keys() {
            let keys = self.binary_keys.get(&source.within(namespace));
            for key in keys.into_iter().flat_map(|keys| keys.iter()) {
                content.mark_as_binary(source, key);
            }
        }
        content
    }

    /// Gives the content of a workload the salt of its published revision, or else a new one.
    #[must_use]
    pub fn salted_for(
        &self,
        namespace: &str,
        content: Content,
        (workload, head): (&ObservedWorkload, Option<&Head>),
    ) -> Content {
        let paths = content.bundle.files.keys();
        let copied = paths.filter_map(|path| Some(origin(path)?.0.within(namespace)));
        let uids: Vec<_> = copied
            .filter_map(|source| self.secret_uids.get(&source))
            .collect();
        let stamped = workload
            .versions
            .iter()
            .filter_map(|version| version.hash());
        let salting = Salting::of_secrets(uids).after(head).knowing(stamped);
        content.salted(salting)
    }

    /// What salts the files of a config with these sources, which may return to the `logged`
    /// hashes.
    pub fn salting<'h>(
        &self,
        head: Option<&Head>,
        logged: impl Iterator<Item = &'h String>,
    ) -> Salting {
        self.fixed_salting.clone().unwrap_or_else(|| {
            let shared = self.publications.values().map(|published| &published.uid);
            let uids = self.secret_uids.values().chain(shared);
            Salting::of_secrets(uids).after(head).knowing(logged)
        })
    }

    /// These sources as they would be if they had the content of a revision.
    #[must_use]
    pub fn with_content(&self, namespace: &str, bundle: &Bundle) -> Self {
        let mut sources = self.clone();
        sources.fixed_salting = Some(Salting::like(bundle));
        for (source, keys) in copies(bundle) {
            (sources.content.keys).insert(source.within(namespace), Some(Arc::new(keys)));
        }
        sources
    }

    /// When and by which tool a ConfigMap or Secret was last written.
    #[must_use]
    pub fn last_write(&self, source: &SourceRef) -> Option<LastWrite> {
        self.last_writes.get(source).cloned()
    }

    /// The version of a ConfigMap or Secret.
    #[must_use]
    pub fn version(&self, source: &SourceRef) -> ObjectVersion {
        self.versions.get(source).cloned().unwrap_or_default()
    }

    /// What tells the contents of a ConfigMap or Secret apart. A deploy tool may rewrite only the
    /// labels of a ConfigMap, which must not look like another edit.
    #[must_use]
    pub fn content_version(&self, source: &SourceRef) -> String {
        if source.kind == SourceKind::Secret {
            return self
                .version(source)
                .resource_version()
                .unwrap_or_default()
                .to_owned();
        }
        let named = self.content.keys.get(source).and_then(Option::as_ref);
        let keys = named.or_else(|| self.content.labelled.get(source)?.keys.as_ref().ok());
        let digest =
            keys.into_iter()
                .flat_map(|keys| &keys.0)
                .fold(Sha256::new(), |all, (key, bytes)| {
                    all.chain_update(Sha256::digest(key))
                        .chain_update(Sha256::digest(bytes))
                });
        hex(&digest.finalize()[..8])
    }

    /// The versions of a config and of these sources.
    #[must_use]
    pub fn view(&self, config: &DistributedConfig) -> Cause {
        self.view_with(config, self.selected.as_ref())
    }

    /// Whether a config and these sources are provably as new as those of another view.
    #[must_use]
    pub fn is_at_least(&self, config: &DistributedConfig, other: &Cause) -> bool {
        let mut versions = [&self.selected, &self.selected_before].into_iter();
        versions.any(|of| self.view_with(config, of.as_ref()).is_at_least(other))
    }

    fn view_with(&self, config: &DistributedConfig, selected: Option<&ObjectVersion>) -> Cause {
        let version = |config: &DistributedConfig, resource_version| {
            let metadata = &config.metadata;
            ObjectVersion::new(
                metadata.uid.as_deref(),
                metadata.generation,
                resource_version,
            )
        };
        // Rollout commands are annotations, which do not change the generation.
        let own = version(config, config.metadata.resource_version.as_deref());
        let taken_in = self.content.configs.iter().map(|(source, config)| {
            let version = config.as_ref().map(|config| version(config, None));
            (source.clone(), version.unwrap_or_default())
        });
        taken_in
            .chain(self.versions.clone())
            .chain([(config_ref(&Key::of(config)), own)])
            .map(|(source, version)| (source.to_string(), version))
            .chain(
                selected
                    .cloned()
                    .map(|version| (quorate_resolve::files_from::selected_name(config), version)),
            )
            .collect()
    }
}

/// Names an object as kubectl takes it in the namespace of this config.
#[must_use]
pub fn kubectl_name(source: &SourceRef, config: &Key) -> String {
    let SourceRef {
        kind,
        namespace,
        name,
    } = source;
    let kind = match kind {
        SourceKind::DistributedConfig => "dcfg",
        SourceKind::ConfigMap => "configmap",
        SourceKind::Secret => "secret",
    };
    if *namespace == config.namespace {
        format!("{kind}/{name}")
    } else {
        format!("{kind}/{name} -n {namespace}")
    }
}

/// A ConfigMap or Secret as fetched. All fields are `None` if it does not exist.
#[derive(Clone, Debug, Default)]
pub struct SourceContent {
    /// metadata.resourceVersion.
    pub resource_version: Option<String>,
    /// metadata.uid.
    pub uid: Option<String>,
    /// Its keys with their bytes.
    pub keys: Option<Arc<Keys>>,
    /// Its last change.
    pub changed: Option<SourceChange>,
    /// The controller that owns it.
    pub owner: Option<Owner>,
    /// Its last write.
    pub write: Option<SourceWrite>,
    /// The keys of a ConfigMap's `binaryData`, if it has any.
    pub binary_keys: Option<Arc<[String]>>,
    /// Its files, if it is the published Secret of a config.
    pub published: Option<Arc<Published>>,
}

/// The last write of a ConfigMap or Secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceWrite {
    /// Its time, by the API server's clock.
    pub at: Timestamp,
    /// Who made it.
    pub writer: Writer,
    /// A digest of the name of the Helm release that the source belongs to.
    pub helm_release: Option<u64>,
}

/// Who has written a source, by the name of the field manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// Helm, or a program with its library, together with the workloads of a release.
    Helm,
    /// The same as a hook, which comes before them and which no rollback restores.
    HelmHook,
    /// Argo CD.
    ArgoCd,
    /// Anybody else.
    Other,
}

impl SourceWrite {
    /// Reads the last write from an object's managedFields.
    #[must_use]
    pub fn of(object: &impl ResourceExt) -> Option<Self> {
        let (at, manager) = last_write(object)?;
        let is_hook = object.annotations().contains_key("helm.sh/hook");
        let writer = match (manager.contains("helm"), is_hook) {
            (true, true) => Writer::HelmHook,
            (true, false) => Writer::Helm,
            (false, _) if manager.starts_with("argocd") => Writer::ArgoCd,
            (false, _) => Writer::Other,
        };
        let release = object.annotations().get(quorate_crds::names::HELM_RELEASE);
        Some(Self {
            at,
            writer,
            helm_release: release.map(|name| rank(quorate_crds::names::HELM_RELEASE, name)),
        })
    }

    /// Whether the source belongs to the Helm release with this name.
    #[must_use]
    pub fn is_of_release(self, name: &str) -> bool {
        self.helm_release == Some(rank(quorate_crds::names::HELM_RELEASE, name))
    }
}

/// The time and the field manager of an object's last change. Changes of the status do not count.
fn last_write(object: &impl ResourceExt) -> Option<(Timestamp, &String)> {
    let entries = object
        .managed_fields()
        .iter()
        .filter(|entry| entry.subresource.as_deref() != Some("status"));
    let writes =
        entries.filter_map(|entry| Some((entry.time.as_ref()?.0, entry.manager.as_ref()?)));
    writes.max_by_key(|(at, _)| *at)
}

impl SourceContent {
    /// Adds the object to the snapshot of a run.
    pub fn add_to(&self, source: &SourceRef, snapshot: &mut SourceSnapshot) {
        snapshot.bytes += self.key_bytes();
        let keys = self.keys.clone();
        snapshot.content.keys.insert(source.clone(), keys);
        snapshot.versions.insert(source.clone(), self.version());
        snapshot
            .owners
            .extend(self.owner.map(|owner| (source.clone(), owner)));
        (snapshot.writes).extend(self.write.map(|write| (source.clone(), write)));
        snapshot.add_write(source, self.changed.as_ref());
        (snapshot.binary_keys).extend(self.binary_keys.clone().map(|keys| (source.clone(), keys)));
        if let (SourceKind::Secret, Some(uid)) = (source.kind, &self.uid) {
            snapshot.secret_uids.insert(source.clone(), uid.clone());
        }
    }

    fn version(&self) -> ObjectVersion {
        ObjectVersion::new(self.uid.as_deref(), None, self.resource_version.as_deref())
    }

    /// What it takes of the cache.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key_bytes() + self.published.as_deref().map_or(0, Published::bytes)
    }

    /// The size of its keys and their bytes.
    fn key_bytes(&self) -> usize {
        let keys = self.keys.iter().flat_map(|keys| &keys.0);
        keys.map(|(name, value)| KEY_OVERHEAD + name.len() + value.len())
            .sum()
    }
}

/// The last change of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceChange {
    /// The time of the change, by the API server's clock, in whole seconds.
    pub at: Timestamp,
    /// The field manager, and the object it changed.
    pub changed_by: String,
    /// The field manager alone.
    pub manager: String,
    /// The annotation `kubernetes.io/change-cause` that describes it. A Secret's is not read.
    pub change_cause: Option<String>,
}

impl SourceChange {
    /// The object that the text of [`Self::changed_by`] names.
    #[must_use]
    pub fn object_in(changed_by: &str) -> Option<SourceRef> {
        let (_, object) = changed_by.strip_suffix(')')?.rsplit_once(" (")?;
        let (kind, key) = object.split_once(' ')?;
        let (namespace, name) = key.split_once('/')?;
        let kind = match kind {
            "ConfigMap" => SourceKind::ConfigMap,
            "Secret" => SourceKind::Secret,
            "DistributedConfig" => SourceKind::DistributedConfig,
            _ => return None,
        };
        (is_name(namespace) && is_name(name)).then(|| SourceRef {
            kind,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })
    }

    /// Whether the object is a Secret.
    #[must_use]
    pub fn is_of_secret(&self) -> bool {
        Self::object_in(&self.changed_by).is_some_and(|object| object.kind == SourceKind::Secret)
    }

    /// Its time and its tool.
    #[must_use]
    pub fn last_write(&self) -> LastWrite {
        LastWrite {
            at: self.at,
            tool: Tool::of(&self.manager),
            change_cause: self.change_cause.clone(),
        }
    }

    /// Reads the last change from an object's managedFields. Changes of the status do not count.
    #[must_use]
    pub fn of(object: &impl ResourceExt, kind: &str) -> Option<Self> {
        let (at, manager) = last_write(object)?;
        let namespace = object.namespace().unwrap_or_default();
        let is_secret = kind == "Secret";
        Some(Self {
            at,
            change_cause: change_cause(object.meta(), at).filter(|_| !is_secret),
            manager: manager.clone(),
            changed_by: format!("{manager} ({kind} {namespace}/{})", object.name_any()),
        })
    }
}
