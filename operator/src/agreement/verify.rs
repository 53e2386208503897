//! Checks what other members wrote. Only the content of their Secrets is used, never the metadata.
//! Pure.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Secret;
use quorate_coordination::lock::object_name;
use quorate_crds::{
    AgreedEntry,
    head::{Bundle, Head, MAX_BYTES, Manifest},
    names,
};
use quorate_resolve::check_paths;

/// Returns the files of a Secret, if they have this hash and layers could have produced them. The
/// hash alone proves little: the member that proposed the files chose it.
pub fn content(secret: &Secret, hash: &str) -> Option<Bundle> {
    let manifest = &secret.data.as_ref()?.get(names::MANIFEST_KEY)?.0;
    let Manifest { files, .. } = serde_json::from_slice(manifest).ok()?;
    // Files that share a key would multiply its bytes.
    let mut keys = BTreeSet::new();
    let is_valid = files
        .iter()
        .all(|file| file.mode <= 0o777 && keys.insert(&file.key))
        && check_paths(files.iter().map(|file| file.path.as_str())).is_empty();
    if !is_valid {
        return None;
    }
    let bundle = Head::from_secret(secret).ok()?.bundle;
    (bundle.hash() == hash && bundle.size() <= MAX_BYTES).then_some(bundle)
}

/// Parses a log entry.
pub fn entry(secret: &Secret) -> Option<AgreedEntry> {
    serde_json::from_slice(&secret.data.as_ref()?.get(names::AGREED_KEY)?.0).ok()
}

/// Returns whether an operator could have decided this. Its hash becomes part of a Secret's name,
/// and its origin part of the status.
pub fn is_decision(entry: &AgreedEntry) -> bool {
    let digits = entry.hash.strip_prefix("sha256:").unwrap_or_default();
    entry.revision > 0
        && digits.len() == 64
        && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
        && object_name(&entry.origin).is_ok()
}
