//! The salt in the manifest of files with a Secret's value.
//!
//! The hash of a manifest appears in statuses, events and pod templates, which the role `view` can
//! read. Without a salt, somebody who knows the rest of the files could test guesses of a password
//! against it. The manifest itself is only in Secrets.

use std::collections::BTreeSet;

use sha2::{Digest, Sha256};

use super::{Bundle, Head, hex};

/// At least what a salt adds to a manifest.
pub const SALT_BYTES: usize = 48;

/// Gives the contents of one config their salt, so that equal files keep having an equal hash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Salting {
    salt: Option<String>,
    /// The hashes by which contents are known already, of which older ones have no salt.
    known: BTreeSet<String>,
}

impl Salting {
    /// Derives a salt from the uids of Secrets, which are random, and known only to their readers.
    /// All who make the first content of a config thus choose the same.
    pub fn of_secrets<'u>(uids: impl IntoIterator<Item = &'u String>) -> Self {
        let start = Sha256::new().chain_update("salt");
        let all = (uids.into_iter()).fold(start, Digest::chain_update);
        Self {
            salt: Some(hex(&all.finalize()[..16])),
            known: BTreeSet::new(),
        }
    }

    /// Gives files the salt of these, or none if they have none.
    #[must_use]
    pub fn like(bundle: &Bundle) -> Self {
        Self {
            salt: bundle.salt.clone(),
            known: BTreeSet::new(),
        }
    }

    /// Continues with the salt of the published revision, which so outlasts the Secrets and a
    /// restore, and leaves the contents that it names their hashes.
    #[must_use]
    pub fn after(mut self, head: Option<&Head>) -> Self {
        let Some(head) = head else {
            return self;
        };
        let state = &head.rollout_state;
        let rejections = state.health.rejections.iter();
        let rollbacks = (rejections.map(|rejection| &rejection.rollback))
            .chain(&state.rolled_back)
            .map(|rollback| &rollback.hash);
        let proposed = state.rollout.iter().map(|active| &active.proposal.hash);
        self.salt = head.bundle.salt.clone().or(self.salt);
        self.knowing(rollbacks.chain(proposed).chain([&head.hash]))
    }

    /// Leaves the contents with these hashes as they are.
    #[must_use]
    pub fn knowing<'h>(mut self, hashes: impl IntoIterator<Item = &'h String>) -> Self {
        self.known.extend(hashes.into_iter().cloned());
        self
    }

    /// Salts files if one has a Secret's value, unless they are known without a salt.
    pub fn apply(&self, bundle: &mut Bundle) {
        bundle.salt = None;
        let has_secret = bundle.files.values().any(|file| file.secret);
        if has_secret && !self.known.contains(&bundle.hash()) {
            bundle.salt.clone_from(&self.salt);
        }
    }
}

/// Writes and reads the field `"salt-…": null`.
pub(super) mod field {
    use serde::{Deserialize, Deserializer, Serializer};

    const PREFIX: &str = "salt-";

    #[expect(clippy::ref_option, reason = "the signature that serde calls")]
    pub fn serialize<S: Serializer>(salt: &Option<String>, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(salt.iter().map(|salt| (format!("{PREFIX}{salt}"), ())))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
        let fields = serde_json::Map::deserialize(from)?;
        let mut names = fields.keys();
        Ok(names.find_map(|name| name.strip_prefix(PREFIX).map(str::to_owned)))
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use kube::api::ObjectMeta;

    use super::*;
    use crate::head::BundleFile;

    fn files(text: &str, secret: bool, salting: &Salting) -> Bundle {
        let (mode, bytes) = (0o444, text.into());
        let mut bundle = Bundle::default();
        let file = BundleFile {
            mode,
            secret,
            bytes,
        };
        bundle.files.insert("a".to_owned(), file);
        salting.apply(&mut bundle);
        bundle
    }

    fn of(uid: &str) -> Salting {
        Salting::of_secrets([&uid.to_owned()])
    }

    fn head(bundle: Bundle) -> Head {
        Head::next(None, 1, bundle, Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn only_the_hash_of_secret_files_depends_on_the_uids() {
        let hash = |secret, uid| files("hunter2", secret, &of(uid)).hash();
        assert_ne!(hash(true, "one"), hash(true, "other"));
        assert_eq!(hash(false, "one"), hash(false, "other"));
    }

    #[test]
    fn a_stored_salt_outlasts_its_secrets() {
        let salted = files("hunter2", true, &of("one"));
        assert!(salted.size() - files("hunter2", true, &Salting::default()).size() <= SALT_BYTES);
        let stored = head(salted.clone()).to_version_secret(ObjectMeta::default());
        let read = Head::from_secret(&stored).unwrap();
        assert_eq!((&read.bundle, &read.unknown), (&salted, &None));
        assert_eq!(
            files("hunter2", true, &of("other").after(Some(&read))),
            salted
        );
    }

    #[test]
    fn published_files_without_a_salt_keep_their_hash_until_they_change() {
        let old = head(files("hunter2", true, &Salting::default()));
        let salting = of("one").after(Some(&old));
        assert_eq!(files("hunter2", true, &salting).hash(), old.hash);
        assert!(files("hunter3", true, &salting).salt.is_some());
    }
}
