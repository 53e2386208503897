//! Reads the revisions that this pod is pinned to, and whether it watches its files, from its
//! annotations. Reads the hash of its template and the uid of its Job from its labels.
//!
//! They come from a file of the downward API, since a restart changes nothing of a pod template but
//! an annotation, also in manifests that were injected ahead.

use std::{collections::BTreeMap, fs, io, path::Path};

use anyhow::Context;
use quorate_crds::{JOB_LABEL, TEMPLATE_LABELS, names};

/// Returns the pinned revisions by config. Without the file, there are none.
///
/// # Errors
/// The file or a pin cannot be read. Following the head instead would give the pod other files.
pub fn read(path: &Path) -> anyhow::Result<BTreeMap<String, i64>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        text => parse(&text.with_context(|| format!("cannot read {}", path.display()))?),
    }
}

/// Whether the pod says that its application watches its files.
pub fn watches_files(path: &Path) -> bool {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines()
        .any(|line| line == r#"quorate.io/watches-files="true""#)
}

/// The hash of the pod's template, if this file of labels has one.
pub fn template(labels: &Path) -> Option<String> {
    first_label(labels, &TEMPLATE_LABELS)
}

/// The uid of the pod's Job, if this file of labels has one.
pub fn job(labels: &Path) -> Option<String> {
    first_label(labels, &[JOB_LABEL])
}

fn first_label(labels: &Path, names: &[&str]) -> Option<String> {
    let text = fs::read_to_string(labels).ok()?;
    let value_of = |label: &&str| {
        let mut lines = text.lines();
        lines.find_map(|line| line.strip_prefix(*label)?.strip_prefix('='))
    };
    let quoted = names.iter().find_map(value_of)?;
    Some(quoted.trim_matches('"').to_owned())
}

/// Parses lines of the form `KEY="VALUE"`, in which kubelet has escaped all line breaks.
fn parse(text: &str) -> anyhow::Result<BTreeMap<String, i64>> {
    text.lines()
        .filter_map(|line| line.strip_prefix(names::PIN_PREFIX)?.split_once('='))
        .map(|(config, value)| {
            let revision = names::pinned_revision(value.trim_matches('"'))
                .with_context(|| format!("{} must be a revision such as 7", names::pin(config)))?;
            Ok((config.to_owned(), revision))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn only_a_revision_number_is_a_pin() {
        let text = "quorate.io/revision=\"web=3\"\nquorate.io/revision.web=\"7\"";
        assert_eq!(parse(text).unwrap(), [("web".to_owned(), 7)].into());
        for value in ["", "0", "07", "+7", "latest"] {
            assert!(parse(&format!("quorate.io/revision.web=\"{value}\"")).is_err());
        }
    }
}
