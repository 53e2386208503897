//! Divides the files of a content into keys, so that one changed value can be told from the next
//! edit of the same file. No key has a value from a Secret.

use std::collections::BTreeMap;

use quorate_crds::head::hex;
use serde_json::Value as Json;
use sha2::{Digest, Sha256};

use crate::{
    Bundle, Syntax,
    masked::MaskedFiles,
    parse,
    workload::{origin, without_hash},
};

/// The most bytes of a content that are divided. Each further file is one key.
const MAX_TEXT_BYTES: usize = 256 << 10;

/// The most bytes that the names in one [`PublicKeys::changes_since`] have.
const MAX_NAME_BYTES: usize = 2 << 10;

/// The digests of some values, by the names of their keys. A key that is absent has an empty one.
pub type Values = BTreeMap<String, String>;

/// The public files of a content.
pub struct PublicKeys(BTreeMap<String, File>);

struct File {
    digest: String,
    /// The digests of its values: by pointer in a document, and otherwise by the digest of the word
    /// with which their lines begin.
    keys: BTreeMap<String, String>,
}

impl PublicKeys {
    /// Divides a content.
    #[must_use]
    pub fn of(bundle: &Bundle) -> Self {
        let (masked, mut room) = (MaskedFiles::of(bundle), MAX_TEXT_BYTES);
        let files = bundle.files.iter().filter_map(|(path, file)| {
            let bytes = if file.secret {
                masked.get(path)?.as_bytes()
            } else {
                &file.bytes
            };
            let rest = room.checked_sub(bytes.len());
            room = rest.unwrap_or(room);
            let file = File {
                digest: digest(bytes),
                keys: rest.map_or_default(|_| divide(path, bytes)),
            };
            Some((name_of_file(path), file))
        });
        Self(files.collect())
    }

    /// The values in which this content differs from an earlier one. If their keys are too many,
    /// those of the whole files.
    #[must_use]
    pub fn changes_since(&self, earlier: &Self) -> Values {
        let differs = |name: &String| self.value(name) != earlier.value(name);
        let values = |names: Vec<String>| -> Option<Values> {
            let fits = names.iter().map(String::len).sum::<usize>() <= MAX_NAME_BYTES;
            let with_value = |name: String| (name.clone(), self.value(&name).to_owned());
            fits.then(|| names.into_iter().map(with_value).collect())
        };
        let paths = self.0.keys().chain(earlier.0.keys());
        let mut files: Vec<_> = paths.filter(|path| differs(path)).cloned().collect();
        files.sort();
        files.dedup();
        let keys_of = |path: &String| {
            let sides = [self, earlier].into_iter();
            let all = sides.filter_map(|side| side.0.get(path));
            let names = all.flat_map(|file| file.keys.keys());
            let names = names.map(|key| format!("{path} {key}"));
            let mut changed: Vec<_> = names.filter(differs).collect();
            changed.sort();
            changed.dedup();
            if changed.is_empty() {
                changed.push(path.clone());
            }
            changed
        };
        let keys = files.iter().flat_map(keys_of).collect();
        values(keys).or_else(|| values(files)).unwrap_or_default()
    }

    /// The digest of the value of a key or a file; empty if there is none.
    #[must_use]
    pub fn value(&self, name: &str) -> &str {
        let of_key = || {
            let (path, key) = split(name)?;
            self.0.get(path)?.keys.get(key)
        };
        let whole = self.0.get(name).map(|file| &file.digest);
        whole.or_else(of_key).map_or("", String::as_str)
    }
}

/// The file and the key in a name.
fn split(name: &str) -> Option<(&str, &str)> {
    let end = name.find(" /").or_else(|| name.find(" #"))?;
    Some((&name[..end], &name[end + 1..]))
}

/// A key as people know it.
#[must_use]
pub fn describe(name: &str) -> String {
    match split(name) {
        Some((path, pointer)) if pointer.starts_with('/') => format!("{pointer} in {path}"),
        Some((path, _)) => format!("a line of {path}"),
        None => name.to_owned(),
    }
}

/// The path of a file. That of a protected workload names its source, which a generator renames
/// with each edit.
fn name_of_file(path: &str) -> String {
    match origin(path) {
        Some((source, Some(key))) if path.starts_with("configmap/") => {
            format!("configmap/{}/{key}", without_hash(&source.name))
        }
        _ => path.to_owned(),
    }
}

fn divide(path: &str, bytes: &[u8]) -> BTreeMap<String, String> {
    let document = Syntax::of_extension(path).and_then(|syntax| parse(bytes, syntax).ok());
    let mut keys = BTreeMap::new();
    if let Some(root @ Json::Object(_)) = document.and_then(|of| serde_json::to_value(of).ok()) {
        add_leaves(&mut keys, "", &root);
        return keys;
    }
    let text = String::from_utf8_lossy(bytes);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    if lines.clone().count() > 1 {
        for line in lines {
            let word = line.split([' ', '\t', '=', ':']).next().unwrap_or_default();
            let value: &mut String = keys.entry(format!("#{}", digest(word))).or_default();
            *value = digest(format!("{value}{line}"));
        }
    }
    keys
}

fn add_leaves(keys: &mut BTreeMap<String, String>, pointer: &str, value: &Json) {
    match value {
        Json::Object(members) => {
            for (key, member) in members {
                add_leaves(keys, &format!("{pointer}/{key}"), member);
            }
        }
        leaf => drop(keys.insert(pointer.to_owned(), digest(leaf.to_string()))),
    }
}

fn digest(bytes: impl AsRef<[u8]>) -> String {
    hex(&Sha256::digest(bytes)[..8])
}

#[cfg(test)]
mod tests {
    use quorate_crds::head::BundleFile;

    use super::*;

    fn keys(files: &[(&str, &str)]) -> PublicKeys {
        let file = |(path, text): &(&str, &str)| {
            let file = BundleFile {
                mode: 0o444,
                secret: path.starts_with("secret/"),
                bytes: (*text).into(),
            };
            ((*path).to_owned(), file)
        };
        PublicKeys::of(&Bundle {
            files: files.iter().map(file).collect(),
            ..Bundle::default()
        })
    }

    #[test]
    fn a_changed_value_is_told_from_a_later_edit_and_from_its_correction() {
        // The good text, the undone one, a later edit, a correction, and the name of the key.
        #[rustfmt::skip]
        let cases = [
            ("a.yaml", ["p: {s: 1}\nl: a", "p: {s: 9}\nl: a", "l: b\np:\n  s: 9", "p: {s: 2}\nl: a"], "/p/s in a.yaml"),
            ("a.json", [r#"{"s":1}"#, r#"{"s":9}"#, r#"{"l":0,"s":9}"#, r#"{"s":2}"#], "/s in a.json"),
            ("a.env", ["S=1\nL=a", "L=a", "L=b", "S=2\nL=a"], "/S in a.env"),
            ("a.conf", ["s 1;\nl a;", "s 9;\nl a;", "s 9;\r\nl b;\r\n", "s 2;\nl a;"], "a line of a.conf"),
            ("SIZE", ["1", "9", "9", "2"], "SIZE"),
        ];
        for (path, texts, name) in cases {
            let [good, undone, later, corrected] = texts.map(|text| keys(&[(path, text)]));
            let values = undone.changes_since(&good);
            let keeps = |of: &PublicKeys| values.iter().all(|(key, value)| of.value(key) == value);
            assert_eq!(
                Vec::from_iter(values.keys().map(|key| describe(key))),
                [name]
            );
            assert!(
                keeps(&later) && !keeps(&corrected) && !keeps(&good),
                "{path}"
            );
        }
    }

    #[test]
    fn neither_a_secret_nor_a_generated_name_is_a_key() {
        let old = keys(&[("configmap/a-h7m2g5k9tc/K", "1"), ("secret/a/K", "1")]);
        let new = keys(&[("configmap/a-5b8k2f6m4d/K", "1"), ("secret/a/K", "2")]);
        assert_eq!(new.changes_since(&old), Values::new());
    }

    #[test]
    fn a_large_change_is_known_by_its_files() {
        let text = |value| {
            (0..1000)
                .map(|key| format!("k{key}: {value}\n"))
                .collect::<Vec<_>>()
                .concat()
        };
        let [old, new] = [1, 2].map(|value| keys(&[("a.yaml", &text(value))]));
        assert_eq!(
            Vec::from_iter(new.changes_since(&old).into_keys()),
            ["a.yaml"]
        );
    }
}
