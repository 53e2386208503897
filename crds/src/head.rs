//! The Secrets that operator and pods exchange: a bundle of files with its manifest and metadata.
//!
//! Head, candidate and log entry share one format. Files are data keys, so that a plain kubelet
//! volume can mount them too. A manifest names each file's path, key, mode and SHA-256. Annotations
//! hold the revision, the hash and the chain value. The hash covers the manifest, and the manifest
//! covers the files, so a reader can verify everything ([`Head::from_secret`]). Files that do not
//! fit are compressed into one key ([`Bundle::is_compressed`]).

mod packed;
mod salt;

use std::{
    collections::{BTreeMap, BTreeSet},
    str::FromStr,
};

use jiff::Timestamp;
use k8s_openapi::{
    ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{Resource, ResourceExt, api::ObjectMeta};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};

use crate::{
    Cause, DistributedConfig, Freshness, HeadMetadata, HealthState, RolloutState, freshness_text,
    names, unknown_field,
};

pub use self::{
    packed::{COMPRESSED_KEY, MAX_PLAIN_BYTES, compressed_size},
    salt::{SALT_BYTES, Salting},
};

/// The limit for the data of a Secret (kube-apiserver's `MaxSecretSize`).
pub const MAX_BYTES: usize = 1024 * 1024;

/// One file of a bundle.
#[derive(Clone, PartialEq, Eq)]
pub struct BundleFile {
    /// Permission bits.
    pub mode: u32,
    /// Whether the file contains a value from a Secret.
    pub secret: bool,
    /// The file's content.
    pub bytes: Vec<u8>,
}

impl std::fmt::Debug for BundleFile {
    // Leaves the content out: it may be secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "BundleFile({:04o}, {} bytes)",
            self.mode,
            self.bytes.len()
        )
    }
}

/// A set of files that is published together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bundle {
    /// Files by relative path.
    pub files: BTreeMap<String, BundleFile>,
    /// The layer that supplied each value, as JSON without the values. Empty if it would not fit.
    pub provenance: Vec<u8>,
    /// What keeps readers of the hash from testing guesses of a password: see [`Salting`].
    pub salt: Option<String>,
}

/// A manifest's entry for one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ManifestFile {
    /// Relative path.
    pub path: String,
    /// The Secret's data key that holds its bytes.
    pub key: String,
    /// Permission bits, as a decimal number in JSON.
    pub mode: u32,
    /// Lower-case hexadecimal SHA-256 of the file's content.
    pub sha256: String,
    /// Whether the file contains a value from a Secret.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub secret: bool,
}

/// The files of a head, ordered by path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// One entry for each file.
    pub files: Vec<ManifestFile>,
    /// The salt, as the name of a field whose value is null. Older versions ignore such a field,
    /// and so go on after a downgrade.
    #[serde(flatten, with = "salt::field")]
    pub salt: Option<String>,
}

impl Bundle {
    /// The manifest. Equal files give an equal manifest.
    #[must_use]
    pub fn manifest(&self) -> Manifest {
        self.manifest_with(|bytes| Sha256::digest(bytes).into())
    }

    fn manifest_with(&self, digest: impl Fn(&[u8]) -> [u8; 32]) -> Manifest {
        let mut taken = BTreeSet::new();
        let files = self
            .files
            .iter()
            .map(|(path, file)| ManifestFile {
                path: path.clone(),
                key: data_key(path, &mut taken),
                mode: file.mode,
                sha256: hex(&digest(&file.bytes)),
                secret: file.secret,
            })
            .collect();
        let salt = self.salt.clone();
        Manifest { files, salt }
    }

    /// The hash that identifies the content.
    #[must_use]
    pub fn hash(&self) -> String {
        self.manifest().hash()
    }

    /// The bundle without files and provenance, for those who keep only a revision's metadata.
    #[must_use]
    pub fn emptied(&self) -> Self {
        Self {
            salt: self.salt.clone(),
            ..Self::default()
        }
    }

    /// The size of a Secret's data with this bundle: files, manifest and provenance, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        // All digests have the same length.
        self.file_bytes() + self.manifest_with(|_| [0; 32]).to_json().len() + self.provenance.len()
    }
}

impl Manifest {
    /// The manifest as it is stored.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        // Strings, numbers and booleans: serializing them cannot fail.
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// `sha256:…` of the stored manifest.
    #[must_use]
    pub fn hash(&self) -> String {
        format!("sha256:{}", hex(&Sha256::digest(self.to_json())))
    }
}

/// The data key for a path: the path itself, if the API allows it.
fn data_key(path: &str, taken: &mut BTreeSet<String>) -> String {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let mut key: String = path
        .replace('/', "__")
        .chars()
        .map(|c| if allowed(c) { c } else { '_' })
        .collect();
    let reserved = key == names::MANIFEST_KEY || key == names::PROVENANCE_KEY;
    if reserved || key.len() > 253 || key.starts_with("..") || key == "." || taken.contains(&key) {
        key.truncate(200);
        key = format!("_{key}-{}", &hex(&Sha256::digest(path))[..16]);
    }
    taken.insert(key.clone());
    key
}

/// A revision, as read from a Secret or to be written to one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The revision number. It rises with every publication.
    pub revision: i64,
    /// The hash that identifies the content.
    pub hash: String,
    /// The hash of the layers and sources behind the content, if it is known ([`names::INPUTS`]).
    pub inputs: Option<String>,
    /// The hash of the previous revision.
    pub previous_hash: Option<String>,
    /// A hash over this revision and all before it.
    pub chain: String,
    /// When the revision was decided, by the operator's clock.
    pub decided_at: Timestamp,
    /// The older revision whose content was restored.
    pub restored: Option<i64>,
    /// The newest earlier revision that is good to roll back to: pods ran it when this revision
    /// replaced it.
    pub last_good: Option<i64>,
    /// The author of the change behind this revision.
    pub changed_by: Option<String>,
    /// The operator's Lamport clock when it wrote the Secret.
    pub lamport: i64,
    /// The term of the leader that wrote the Secret; 0 without leader election.
    pub term: u64,
    /// The rollout state. Only the head's counts; log entries have none.
    pub rollout_state: RolloutState,
    /// How fresh a pod's copy must be.
    pub freshness: Freshness,
    /// The seconds over which pods spread their routine reports ([`names::REPORT_WINDOW`]).
    pub report_window: u16,
    /// The labels and annotations of `spec.headTemplate`. Only heads have them.
    pub template: Box<HeadMetadata>,
    /// The versions that the last writer had read; empty if unknown. Only heads have one.
    pub cause: Cause,
    /// What only a newer version knows of the Secret. The files are valid nonetheless, so pods
    /// follow them. An operator must not write it.
    pub unknown: Option<String>,
    /// The files.
    pub bundle: Bundle,
}

/// The role of a Secret, which determines its name, type and label.
#[derive(Clone, Copy)]
enum Role {
    Head,
    Candidate,
    LogEntry,
    AgreedContent,
}

/// Why a Secret is not a valid published Secret. The error never contains a value.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum HeadError {
    /// An annotation is missing or malformed.
    #[error("annotation {0} is missing or malformed")]
    Annotation(&'static str),
    /// The manifest is missing or not valid JSON.
    #[error("data key {} is missing or malformed", names::MANIFEST_KEY)]
    Manifest,
    /// The manifest does not match the hash in the annotation.
    #[error(
        "the manifest's hash is {found}, not {expected} as in annotation {}",
        names::HASH
    )]
    Hash {
        /// The hash in the annotation.
        expected: String,
        /// The manifest's actual hash.
        found: String,
    },
    /// A file is missing or does not match the manifest.
    #[error("file {path}: {reason}")]
    File {
        /// The file's path.
        path: String,
        /// The mismatch.
        reason: &'static str,
    },
}

impl Head {
    /// The revision after `previous`, or the first one. The number is at least `at_least`.
    ///
    /// Only the numbers and hashes of `previous` are used, not its files.
    #[must_use]
    pub fn next(previous: Option<&Head>, at_least: i64, bundle: Bundle, now: Timestamp) -> Self {
        let revision = previous
            .map_or(0, |p| p.revision)
            .max(at_least.saturating_sub(1))
            .saturating_add(1);
        let hash = bundle.hash();
        let chain = chain(previous.map(|p| p.chain.as_str()), revision, &hash);
        Self {
            revision,
            hash,
            inputs: None,
            previous_hash: previous.map(|p| p.hash.clone()),
            chain,
            decided_at: microseconds(now),
            restored: None,
            last_good: None,
            changed_by: None,
            lamport: previous.map_or(0, |p| p.lamport).saturating_add(1),
            term: previous.map_or(0, |p| p.term),
            rollout_state: RolloutState {
                rollout: None,
                baking_since: None,
                blamed: None,
                highest: revision.max(previous.map_or(0, |p| p.rollout_state.highest)),
                ..previous.map_or_default(|p| p.rollout_state.clone())
            },
            freshness: previous.map_or_default(|p| p.freshness.clone()),
            report_window: 0,
            cause: Cause::default(),
            template: Box::default(),
            unknown: None,
            bundle,
        }
    }

    /// The annotations that may change without a new revision.
    #[must_use]
    pub fn state_annotations(&self) -> BTreeMap<String, String> {
        let mut annotations = BTreeMap::from([
            // Strings and numbers: serializing them cannot fail.
            (
                names::ROLLOUT.to_owned(),
                serde_json::to_string(&self.rollout_state).unwrap_or_default(),
            ),
            (names::CAUSE.to_owned(), self.cause.to_text()),
            (names::FRESHNESS.to_owned(), freshness_text(&self.freshness)),
            (names::LAMPORT.to_owned(), self.lamport.to_string()),
        ]);
        let health = &self.rollout_state.health;
        if **health != HealthState::default() {
            let text = serde_json::to_string(health).unwrap_or_default();
            annotations.insert(names::HEALTH_STATE.to_owned(), text);
        }
        if self.term > 0 {
            annotations.insert(names::FENCING_TOKEN.to_owned(), self.term.to_string());
        }
        annotations
    }

    /// The candidate's Secret, immutable. `eligible_voters` lists the pods that were ready when the
    /// candidate was created.
    #[must_use]
    pub fn to_candidate_secret(&self, config: &DistributedConfig, eligible_voters: &str) -> Secret {
        let mut secret = self.secret(config, Role::Candidate);
        secret.immutable = Some(true);
        secret.metadata.annotations.get_or_insert_default().insert(
            names::ELIGIBLE_VOTERS.to_owned(),
            eligible_voters.to_owned(),
        );
        secret
    }

    /// The head's Secret, owned by the config. The caller sets its uid and resourceVersion.
    #[must_use]
    pub fn to_head_secret(&self, config: &DistributedConfig) -> Secret {
        let mut secret = self.secret(config, Role::Head);
        self.template.add_to(&mut secret.metadata);
        secret
            .metadata
            .annotations
            .get_or_insert_default()
            .extend(self.state_annotations());
        secret
    }

    /// The log entry's Secret, immutable.
    #[must_use]
    pub fn to_log_secret(&self, config: &DistributedConfig) -> Secret {
        let mut secret = self.secret(config, Role::LogEntry);
        secret.immutable = Some(true);
        secret
    }

    /// The Secret, immutable, in which clusters exchange the content, named by its hash. It has no
    /// owner, since each cluster has a copy.
    #[must_use]
    pub fn to_agreed_secret(&self, config: &DistributedConfig) -> Secret {
        let mut secret = self.secret(config, Role::AgreedContent);
        secret.immutable = Some(true);
        secret.metadata.owner_references = None;
        secret
    }

    /// The Secret, immutable, that fixes the content of one version of a pod template.
    #[must_use]
    pub fn to_version_secret(&self, metadata: ObjectMeta) -> Secret {
        Secret {
            metadata: ObjectMeta {
                annotations: Some(self.annotations()),
                ..metadata
            },
            type_: Some(names::VERSION_TYPE.into()),
            immutable: Some(true),
            data: Some(self.data()),
            ..Secret::default()
        }
    }

    fn secret(&self, config: &DistributedConfig, role: Role) -> Secret {
        let of = config.name_any();
        let (name, type_, kind) = match role {
            Role::Head => (names::head_name(&of), names::HEAD_TYPE, names::KIND_HEAD),
            Role::Candidate => (
                names::candidate_name(&of),
                names::CANDIDATE_TYPE,
                names::KIND_CANDIDATE,
            ),
            Role::LogEntry => (
                names::revision_name(&of, self.revision),
                names::REVISION_TYPE,
                names::KIND_REVISION,
            ),
            Role::AgreedContent => (
                names::agreed_content_name(&of, &self.hash),
                names::AGREED_TYPE,
                names::KIND_AGREED_CONTENT,
            ),
        };
        let workload = config.spec.workload.as_ref();
        let mut labels =
            (workload.and_then(|workload| workload.labels.clone())).unwrap_or_default();
        labels.extend([
            ("app.kubernetes.io/managed-by".into(), "quorate".into()),
            (names::LABEL_CONFIG.into(), of),
            (names::LABEL_KIND.into(), kind.into()),
        ]);
        Secret {
            metadata: ObjectMeta {
                name: Some(name),
                namespace: config.namespace(),
                annotations: Some(self.annotations()),
                labels: Some(labels),
                owner_references: owner(config).map(|owner| vec![owner]),
                ..ObjectMeta::default()
            },
            type_: Some(type_.into()),
            data: Some(self.data()),
            ..Secret::default()
        }
    }

    fn data(&self) -> BTreeMap<String, ByteString> {
        let manifest = self.bundle.manifest();
        let mut data: BTreeMap<String, ByteString> = if self.bundle.is_compressed() {
            [(
                COMPRESSED_KEY.into(),
                ByteString(packed::pack(&self.bundle)),
            )]
            .into()
        } else {
            let files = manifest.files.iter().zip(self.bundle.files.values());
            files
                .map(|(entry, file)| (entry.key.clone(), ByteString(file.bytes.clone())))
                .collect()
        };
        data.insert(names::MANIFEST_KEY.into(), ByteString(manifest.to_json()));
        data.insert(
            names::PROVENANCE_KEY.into(),
            ByteString(self.bundle.provenance.clone()),
        );
        data
    }

    fn annotations(&self) -> BTreeMap<String, String> {
        let mut a = BTreeMap::from([
            (names::REVISION.to_owned(), self.revision.to_string()),
            (names::HASH.to_owned(), self.hash.clone()),
            (names::CHAIN.to_owned(), self.chain.clone()),
            (
                names::DECIDED_AT.to_owned(),
                format!("{:.6}", self.decided_at),
            ),
            (names::LAMPORT.to_owned(), self.lamport.to_string()),
        ]);
        if let Some(inputs) = &self.inputs {
            a.insert(names::INPUTS.to_owned(), inputs.clone());
        }
        if let Some(previous) = &self.previous_hash {
            a.insert(names::PREVIOUS_HASH.to_owned(), previous.clone());
        }
        if let Some(restored) = self.restored {
            a.insert(names::RESTORED.to_owned(), restored.to_string());
        }
        if let Some(good) = self.last_good {
            a.insert(names::LAST_GOOD.to_owned(), good.to_string());
        }
        if self.report_window > 0 {
            a.insert(
                names::REPORT_WINDOW.to_owned(),
                self.report_window.to_string(),
            );
        }
        if let Some(who) = &self.changed_by {
            a.insert(names::CHANGED_BY.to_owned(), who.clone());
        }
        if self.term > 0 {
            a.insert(names::FENCING_TOKEN.to_owned(), self.term.to_string());
        }
        a
    }

    /// Reads a head, candidate or log entry, and verifies the manifest by its hash and every file
    /// by the manifest.
    ///
    /// # Errors
    /// [`HeadError`] names the annotation, data key or file that is invalid.
    pub fn from_secret(secret: &Secret) -> Result<Self, HeadError> {
        let annotation = |name: &'static str| {
            secret
                .annotations()
                .get(name)
                .ok_or(HeadError::Annotation(name))
        };
        let hash = annotation(names::HASH)?.clone();
        let empty = BTreeMap::new();
        let data = secret.data.as_ref().unwrap_or(&empty);
        let stored = &data.get(names::MANIFEST_KEY).ok_or(HeadError::Manifest)?.0;
        let found = format!("sha256:{}", hex(&Sha256::digest(stored)));
        if found != hash {
            return Err(HeadError::Hash {
                expected: hash,
                found,
            });
        }
        let manifest: Manifest = serde_json::from_slice(stored).map_err(|_| HeadError::Manifest)?;
        let mut unknown = serde_json::from_slice(stored)
            .ok()
            .and_then(|stored| unknown_field(stored, &manifest))
            .map(|field| format!("the field {field} in {}", names::MANIFEST_KEY));
        let mut members = packed::Members::of(data, &manifest);
        let mut files = BTreeMap::new();
        for entry in manifest.files {
            let fault = |reason| HeadError::File {
                path: entry.path.clone(),
                reason,
            };
            let bytes = match (&mut members, data.get(&entry.key)) {
                (Some(members), _) => members.inflate().map_err(fault)?,
                (None, Some(plain)) => plain.0.clone(),
                (None, None) => return Err(fault("its data key is missing")),
            };
            if hex(&Sha256::digest(&bytes)) != entry.sha256 {
                return Err(fault("its bytes are not those of the manifest"));
            }
            let file = BundleFile {
                mode: entry.mode,
                secret: entry.secret,
                bytes,
            };
            files.insert(entry.path, file);
        }
        Ok(Self {
            revision: annotation(names::REVISION)?
                .parse()
                .map_err(|_| HeadError::Annotation(names::REVISION))?,
            inputs: secret.annotations().get(names::INPUTS).cloned(),
            previous_hash: secret.annotations().get(names::PREVIOUS_HASH).cloned(),
            chain: annotation(names::CHAIN)?.clone(),
            decided_at: annotation(names::DECIDED_AT)?
                .parse()
                .map_err(|_| HeadError::Annotation(names::DECIDED_AT))?,
            restored: number(secret, names::RESTORED)?,
            last_good: number(secret, names::LAST_GOOD)?,
            changed_by: secret.annotations().get(names::CHANGED_BY).cloned(),
            lamport: number(secret, names::LAMPORT)?.unwrap_or_default(),
            term: number(secret, names::FENCING_TOKEN)?.unwrap_or_default(),
            rollout_state: crate::compat::rejections::convert(
                RolloutState {
                    health: json(secret, names::HEALTH_STATE, &mut None).unwrap_or_default(),
                    ..json(secret, names::ROLLOUT, &mut unknown)?
                },
                secret.annotations().get(names::HEALTH_STATE),
            ),
            freshness: json(secret, names::FRESHNESS, &mut unknown)?,
            unknown,
            report_window: number(secret, names::REPORT_WINDOW)?.unwrap_or_default(),
            template: json(secret, names::TEMPLATE, &mut None).unwrap_or_default(),
            // Without a cause, the next writer reads by quorum.
            cause: json(secret, names::CAUSE, &mut None).unwrap_or_default(),
            bundle: Bundle {
                files,
                provenance: data
                    .get(names::PROVENANCE_KEY)
                    .map_or_default(|p| p.0.clone()),
                salt: manifest.salt,
            },
            hash,
        })
    }
}

/// The reference by which a config owns the objects that are made for it. Deleting the config does
/// not wait for them.
#[must_use]
pub fn owner(config: &DistributedConfig) -> Option<OwnerReference> {
    let owner = config.controller_owner_ref(&())?;
    Some(OwnerReference {
        block_owner_deletion: None,
        ..owner
    })
}

fn number<N: FromStr>(secret: &Secret, name: &'static str) -> Result<Option<N>, HeadError> {
    let text = crate::compat::annotation(secret.annotations(), name);
    text.map(|text| text.parse().map_err(|_| HeadError::Annotation(name)))
        .transpose()
}

/// Reads an annotation with a JSON object, and notes in `unknown` what this version does not know
/// of it. With an unknown value, it returns the default.
fn json<T: Default + Serialize + DeserializeOwned>(
    secret: &Secret,
    name: &'static str,
    unknown: &mut Option<String>,
) -> Result<T, HeadError> {
    let Some(text) = &crate::compat::annotation(secret.annotations(), name) else {
        return Ok(T::default());
    };
    let stored = serde_json::from_str::<&RawValue>(text).ok();
    let stored = stored
        .filter(|stored| stored.get().starts_with('{'))
        .ok_or(HeadError::Annotation(name))?;
    let Ok(parsed) = serde_json::from_str(text) else {
        *unknown = Some(format!("a value in annotation {name}"));
        return Ok(T::default());
    };
    if let Some(field) = unknown_field(stored, &parsed) {
        *unknown = Some(format!("the field {field} in annotation {name}"));
    }
    Ok(parsed)
}

/// Truncates to the precision that is stored, so that a time read back is equal.
fn microseconds(time: Timestamp) -> Timestamp {
    Timestamp::from_microsecond(time.as_microsecond()).unwrap_or(time)
}

/// The chain value of a revision. A changed entry in the log breaks the chain values of all later
/// ones.
#[must_use]
pub fn chain(previous: Option<&str>, revision: i64, hash: &str) -> String {
    let text = format!("{}\n{revision}\n{hash}", previous.unwrap_or_default());
    format!("sha256:{}", hex(&Sha256::digest(text)))
}

/// Lower-case hexadecimal digits.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    use std::fmt::Write;
    bytes
        .iter()
        .fold(String::with_capacity(bytes.len() * 2), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bundle(files: &[(&str, &str)]) -> Bundle {
        let file = |text: &str| BundleFile {
            mode: 0o444,
            secret: false,
            bytes: text.into(),
        };
        Bundle {
            salt: None,
            files: files
                .iter()
                .map(|(path, text)| ((*path).to_owned(), file(text)))
                .collect(),
            provenance: b"{}".to_vec(),
        }
    }

    fn config() -> DistributedConfig {
        serde_json::from_value(serde_json::json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "web", "namespace": "shop", "uid": "u1"},
            "spec": {"layers": [{"name": "a", "inline": {}}], "files": [{"path": "a.yaml"}]}
        }))
        .unwrap()
    }

    #[test]
    fn a_head_survives_its_secret() {
        let first = Head::next(
            None,
            1,
            bundle(&[("a", "1")]),
            "2026-01-02T03:04:05.678901234Z".parse().unwrap(),
        );
        let next = Head::next(
            Some(&first),
            1,
            bundle(&[("a", "2"), ("b/c", "3")]),
            Timestamp::UNIX_EPOCH,
        );
        let second = Head {
            term: 4711,
            inputs: Some("v1:1".into()),
            ..next
        };
        assert_eq!((first.revision, second.revision), (1, 2));
        for head in [first, second] {
            assert_eq!(
                Head::from_secret(&head.to_head_secret(&config())),
                Ok(head.clone())
            );
            let stored = Head::from_secret(&head.to_log_secret(&config())).unwrap();
            assert_eq!(
                Head {
                    rollout_state: head.rollout_state.clone(),
                    ..stored
                },
                head
            );
            let candidate = head.to_candidate_secret(&config(), "a,b");
            assert_eq!(
                Head {
                    rollout_state: head.rollout_state.clone(),
                    ..Head::from_secret(&candidate).unwrap()
                },
                head
            );
        }
    }

    #[test]
    fn a_modified_file_or_manifest_is_detected() {
        let head = Head::next(
            None,
            1,
            bundle(&[("a", "1"), ("b", "2")]),
            Timestamp::UNIX_EPOCH,
        );
        let tamper = |change: &dyn Fn(&mut BTreeMap<String, ByteString>)| {
            let mut secret = head.to_head_secret(&config());
            change(secret.data.as_mut().unwrap());
            Head::from_secret(&secret).unwrap_err()
        };
        assert!(
            matches!(tamper(&|d| d.get_mut("a").unwrap().0[0] ^= 1), HeadError::File { path, .. } if path == "a")
        );
        assert!(
            matches!(tamper(&|d| drop(d.remove("b"))), HeadError::File { path, .. } if path == "b")
        );
        assert!(matches!(
            tamper(&|d| d.get_mut(names::MANIFEST_KEY).unwrap().0.push(b' ')),
            HeadError::Hash { .. }
        ));
    }

    #[test]
    fn data_keys_are_valid_and_unique() {
        let long = "x".repeat(300);
        let paths = ["a/b", "a__b", "a b", "a_b", names::MANIFEST_KEY, "…", &long];
        let manifest = bundle(&paths.map(|p| (p, "v"))).manifest();
        let keys: BTreeSet<_> = manifest.files.iter().map(|f| f.key.as_str()).collect();
        assert_eq!(keys.len(), paths.len());
        for key in keys {
            assert!(
                key.len() <= 253 && key != names::MANIFEST_KEY && !key.starts_with(".."),
                "{key}"
            );
            assert!(
                key.chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)),
                "{key}"
            );
        }
    }

    #[test]
    fn a_new_revision_is_above_all_known_ones() {
        let head = Head::next(None, 8, bundle(&[]), Timestamp::UNIX_EPOCH);
        assert_eq!(head.revision, 8);
    }

    #[test]
    fn debug_output_contains_no_file_content() {
        let text = format!("{:?}", bundle(&[("a", "hunter2")]).files);
        assert!(
            !text.contains("hunter2") && !text.contains("104, 117"),
            "{text}"
        );
    }
}
