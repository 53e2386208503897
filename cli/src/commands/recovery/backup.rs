//! Reads and verifies a backup: the published Secrets (heads) and log entries of configs.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};

use k8s_openapi::api::core::v1::Secret;
use kube::{ResourceExt, api::ObjectMeta};
use quorate_crds::{head::Head, names};
use quorate_resolve::{cost, inputs::StoredInputs};
use serde::Deserialize;
use serde_json::Value;

use crate::exit::CliError;

/// The size limit of one file.
const MAX_MIB: u64 = 1024;

/// The Secrets of one config, ready to be created.
#[derive(Debug, Default)]
pub struct History {
    pub head: Option<Secret>,
    pub entries: BTreeMap<i64, Secret>,
    /// The stored inputs of a config with an independent source, by name.
    pub inputs: BTreeMap<String, Secret>,
}

/// The histories of a backup, by namespace and name of their configs.
#[derive(Debug, Default)]
pub struct Backup(pub BTreeMap<(String, String), History>);

impl Backup {
    /// Reads files with objects or lists of them. Secrets without a namespace get `namespace`.
    pub fn read(paths: &[PathBuf], namespace: &str) -> Result<Self, CliError> {
        let mut backup = Self::default();
        for path in paths {
            let added = bytes_of(path).and_then(|bytes| backup.add_text(&bytes, namespace));
            added.map_err(|problem| {
                let path = path.display();
                CliError::new(format!("{path}: {problem}; nothing was restored"))
            })?;
        }
        Ok(backup)
    }

    /// The errors of parsers are not shown, since they quote values.
    fn add_text(&mut self, bytes: &[u8], namespace: &str) -> Result<(), String> {
        if bytes.trim_ascii_start().starts_with(b"{") {
            cost::check_json(bytes)?;
            for document in serde_json::Deserializer::from_slice(bytes).into_iter() {
                let invalid = |error: serde_json::Error| format!("line {}", error.line());
                let document = document.map_err(|error| invalid(error) + " is not valid JSON")?;
                self.add(document, namespace)?;
            }
        } else {
            cost::check_yaml(bytes)?;
            for document in serde_yaml::Deserializer::from_slice(bytes) {
                let document = Value::deserialize(document).map_err(|error| {
                    let line = error.location().map_or(1, |at| at.line());
                    format!("line {line} is not valid YAML")
                })?;
                self.add(document, namespace)?;
            }
        }
        Ok(())
    }

    /// Adds an object, or the items of a list. Only heads, log entries and inputs count.
    fn add(&mut self, mut object: Value, namespace: &str) -> Result<(), String> {
        if let Some(Value::Array(items)) = object.get_mut("items").map(Value::take) {
            return (items.into_iter()).try_for_each(|item| self.add(item, namespace));
        }
        let is_head = object["type"] == names::HEAD_TYPE;
        let is_inputs = object["type"] == names::INPUTS_TYPE;
        if !is_head && !is_inputs && object["type"] != names::REVISION_TYPE {
            return Ok(());
        }
        let what = format!("Secret {}", object["metadata"]["name"]);
        let secret: Secret =
            serde_json::from_value(object).map_err(|_| format!("{what} is malformed"))?;
        let config = secret.labels().get(names::LABEL_CONFIG).cloned();
        let config = config.unwrap_or_default();
        let namespace = secret.namespace().unwrap_or_else(|| namespace.to_owned());
        if is_inputs {
            StoredInputs::from_secret(&secret).ok_or_else(|| {
                format!("{what} is damaged, or of a newer version: remove it from the file")
            })?;
            let history = self.0.entry((namespace, config)).or_default();
            history.inputs.insert(secret.name_any(), portable(secret));
            return Ok(());
        }
        let revision = Head::from_secret(&secret)
            .map_err(|error| format!("{what} is damaged ({error}): remove it from the file"))?
            .revision;
        let name = if is_head {
            names::head_name(&config)
        } else {
            names::revision_name(&config, revision)
        };
        if secret.name_any() != name {
            return Err(format!(
                "{what} does not have the name that its label {} and its revision give",
                names::LABEL_CONFIG
            ));
        }
        let history = self.0.entry((namespace, config)).or_default();
        let secret = portable(secret);
        let first = if is_head {
            history.head.get_or_insert_with(|| secret.clone())
        } else {
            history
                .entries
                .entry(revision)
                .or_insert_with(|| secret.clone())
        };
        // An archive of Velero has two copies of each object.
        if *first != secret {
            return Err(format!(
                "{what} is in the backup twice, and the copies differ"
            ));
        }
        Ok(())
    }
}

fn bytes_of(path: &Path) -> Result<Vec<u8>, String> {
    let read = || {
        let from: Box<dyn Read> = if path == Path::new("-") {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(path)?)
        };
        let mut bytes = Vec::new();
        from.take((MAX_MIB << 20) + 1).read_to_end(&mut bytes)?;
        Ok::<_, io::Error>(bytes)
    };
    let bytes = read().map_err(|error| error.to_string())?;
    if bytes.len() as u64 > MAX_MIB << 20 {
        return Err(format!(
            "it is larger than {MAX_MIB} MiB: split it by namespace"
        ));
    }
    Ok(bytes)
}

/// Drops what belongs to the old cluster. The operator adopts a Secret that has no owner.
fn portable(mut secret: Secret) -> Secret {
    secret.annotations_mut().remove(names::FENCING_TOKEN);
    secret.metadata = ObjectMeta {
        name: secret.metadata.name.take(),
        labels: secret.metadata.labels.take(),
        annotations: secret.metadata.annotations.take(),
        ..ObjectMeta::default()
    };
    secret
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_crds::head::Bundle;
    use serde_json::json;

    use super::*;
    use crate::testing::config;

    fn read(text: &str) -> Result<Backup, String> {
        let mut backup = Backup::default();
        backup.add_text(text.as_bytes(), "other").map(|()| backup)
    }

    fn secrets() -> [Value; 2] {
        let mut head = Head::next(None, 3, Bundle::default(), Timestamp::UNIX_EPOCH);
        head.term = 9;
        let config = config();
        [head.to_head_secret(&config), head.to_log_secret(&config)].map(|secret| json!(secret))
    }

    #[test]
    fn lists_and_streams_in_json_and_yaml_are_read() {
        let [head, entry] = secrets();
        let list = json!({"items": [{"type": "Opaque"}, head, entry, 7]});
        for text in [
            list.to_string(),
            serde_yaml::to_string(&list).unwrap(),
            format!("{entry}\n{head}"),
            format!("{entry}{head}{entry}{head}"),
            format!("---\n{entry}\n---\n{head}\n---\n"),
        ] {
            let backup = read(&text).unwrap();
            let history = &backup.0[&("shop".to_owned(), "web".to_owned())];
            assert!(history.entries.keys().eq(&[3]), "{text}");
            let head = history.head.as_ref().unwrap();
            assert!(head.owner_references().is_empty());
            assert_eq!(Head::from_secret(head).unwrap().term, 0);
        }
    }

    #[test]
    fn a_bad_backup_is_refused_without_its_values() {
        let [head, _] = secrets();
        let with = |pointer: &str, value: Value| {
            let mut head = head.clone();
            *head.pointer_mut(pointer).unwrap() = value;
            head.to_string()
        };
        let mut other = head.clone();
        other["metadata"]["labels"]["team"] = json!("shop");
        for (text, problem) in [
            ("{\"a\":\n hunter2".to_owned(), "line 2 is not valid JSON"),
            ("a: [hunter2".to_owned(), "is not valid YAML"),
            (
                format!(
                    "a: &a {}\nb: [{}]",
                    "hunter2".repeat(30_000),
                    "*a,".repeat(20_000)
                ),
                "aliases add more than 12 MiB",
            ),
            ("[".repeat(1_000_000), "line 1"),
            (
                format!("{{\"a\": [{}0]}}", "0,".repeat(4_000_000)),
                "values",
            ),
            (with("/data", json!("hunter2")), "is malformed"),
            (with("/data", json!({})), "is damaged"),
            (with("/metadata/name", json!("x")), "does not have the name"),
            (format!("{head}{other}"), "twice"),
        ] {
            let error = read(&text).unwrap_err();
            assert!(error.contains(problem), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
