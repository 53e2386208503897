//! `diff`: compares the files of two revisions.

use kube::ResourceExt;
use quorate_crds::{ChangeOutcome, DistributedConfig, head::Head, names};
use serde::Serialize;

use crate::{
    cluster::Cluster,
    commands::watch::ConfigTarget,
    difference::{FileDiff, compare_revisions, files_text},
    exit::{CliError, Exit, Result},
    format::Style,
    options::{self, Side},
    printer::note,
    revision_store,
};

/// The differences between two revisions.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RevisionDiff {
    /// Namespace of the config.
    pub namespace: String,
    /// Name of the config.
    pub name: String,
    /// The older revision.
    pub from: i64,
    /// The newer revision.
    pub to: i64,
    /// Whether both have the same content.
    pub same: bool,
    /// All files of both revisions.
    pub files: Vec<FileDiff>,
}

/// Runs the command.
///
/// # Errors
/// Fails when a revision is missing or damaged, or cannot be read.
pub async fn run(target: ConfigTarget<'_>, options: &options::DiffArgs) -> Result {
    let ConfigTarget {
        cluster,
        printer,
        name,
    } = target;
    let to = options.to.unwrap_or(Side::Current);
    let config = cluster.config(name).await?;
    let is_unpublished = matches!(to, Side::Candidate | Side::Rejected);
    let from = options.from.unwrap_or(if is_unpublished {
        Side::Current
    } else {
        Side::Previous
    });
    if (options.from, options.to) == (None, None) && rejected(&config).is_some() {
        note("the last change was rolled back; `--to rejected` shows it");
    }
    let difference = between(cluster, &config, from, to).await?;
    printer.print(&difference, |style| text(style, &difference))?;
    Ok(if options.exit_code && !difference.same {
        Exit::Different
    } else {
        Exit::Ok
    })
}

/// Reads two revisions, and compares them.
pub(super) async fn fetch(
    cluster: &Cluster,
    name: &str,
    from: Side,
    to: Side,
) -> Result<RevisionDiff> {
    between(cluster, &cluster.config(name).await?, from, to).await
}

pub(super) async fn between(
    cluster: &Cluster,
    config: &DistributedConfig,
    from: Side,
    to: Side,
) -> Result<RevisionDiff> {
    let newer = read(cluster, config, to, None).await?;
    let older = read(cluster, config, from, Some(newer.revision)).await?;
    Ok(compare(config, &older, &newer))
}

/// The revision of the change that was taken back, by a rollback or by a pin.
fn rejected(config: &DistributedConfig) -> Option<i64> {
    let status = config.status.as_ref()?;
    let change = (status.account.as_ref()).and_then(|account| account.change.as_ref());
    let undone = change.filter(|change| change.outcome == ChangeOutcome::TakenBack);
    status.rolled_back.or_else(|| undone?.to.as_ref()?.revision)
}

/// Reads one side. [`Side::Previous`] is the revision before `before`, the newer side.
async fn read(
    cluster: &Cluster,
    config: &DistributedConfig,
    side: Side,
    before: Option<i64>,
) -> Result<Head> {
    let name = config.name_any();
    let gone = |what: &str| {
        CliError::not_found(format!(
            "DistributedConfig {}/{name} has no {what}",
            cluster.namespace
        ))
    };
    match side {
        Side::Candidate => revision_store::read(
            cluster,
            config,
            &names::candidate_name(&name),
            names::CANDIDATE_TYPE,
        )
        .await?
        .filter(|candidate| Some(candidate.revision) != rejected(config))
        .ok_or_else(|| gone("candidate: no rollout is in progress")),
        Side::Rejected => {
            let revision = rejected(config).ok_or_else(|| gone("change that was rolled back"))?;
            read_revision(cluster, config, revision).await
        }
        Side::Current => {
            revision_store::read(cluster, config, &names::head_name(&name), names::HEAD_TYPE)
                .await?
                .ok_or_else(|| gone("published Secret: nothing is published yet"))
        }
        Side::Previous => {
            let current = before.or_else(|| config.status.as_ref()?.revision);
            let previous =
                previous(config, current).ok_or_else(|| gone("earlier revision in its history"))?;
            read_revision(cluster, config, previous).await
        }
        Side::Revision(revision) => read_revision(cluster, config, revision).await,
    }
}

/// The newest kept revision before `current`.
fn previous(config: &DistributedConfig, current: Option<i64>) -> Option<i64> {
    let history = &config.status.as_ref()?.history;
    history
        .iter()
        .map(|entry| entry.revision)
        .filter(|revision| current.is_none_or(|current| *revision < current))
        .max()
}

pub(super) async fn read_revision(
    cluster: &Cluster,
    config: &DistributedConfig,
    revision: i64,
) -> Result<Head> {
    let name = config.name_any();
    revision_store::revision(cluster, config, revision).await?.ok_or_else(|| {
        CliError::not_found(format!(
            "revision {revision} of DistributedConfig {}/{name} is no longer kept; `history` lists the kept ones",
            cluster.namespace
        ))
    })
}

fn compare(config: &DistributedConfig, older: &Head, newer: &Head) -> RevisionDiff {
    let files = compare_revisions(config, &older.bundle, &newer.bundle);
    RevisionDiff {
        namespace: config.namespace().unwrap_or_default(),
        name: config.name_any(),
        from: older.revision,
        to: newer.revision,
        same: older.hash == newer.hash,
        files,
    }
}

fn text(style: Style, difference: &RevisionDiff) -> String {
    let mut text = files_text(style, &difference.files);
    if difference.same {
        text += &format!(
            "revisions {} and {} have the same content\n",
            difference.from, difference.to
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{PLAIN, at, config};
    use quorate_crds::head::{Bundle, BundleFile};

    fn head(revision: i64, files: &[(&str, &[u8], bool)]) -> Head {
        let file = |bytes: &[u8], secret| BundleFile {
            mode: if secret { 0o440 } else { 0o444 },
            secret,
            bytes: bytes.to_vec(),
        };
        let files = files
            .iter()
            .map(|(path, bytes, secret)| ((*path).to_owned(), file(bytes, *secret)))
            .collect();
        Head::next(
            None,
            revision,
            Bundle {
                salt: None,
                files,
                provenance: Vec::new(),
            },
            at(0),
        )
    }

    fn shown(older: &Head, newer: &Head) -> String {
        text(PLAIN, &compare(&config(), older, newer))
    }

    #[test]
    fn changed_lines_are_shown_with_context() {
        let older = head(
            1,
            &[
                ("app.yaml", b"a: 1\nb: 2\nc: 3\n", false),
                ("old", b"x", false),
            ],
        );
        let newer = head(
            2,
            &[
                ("app.yaml", b"a: 1\nb: 4\nc: 3\n", false),
                ("new", b"y\n", false),
            ],
        );
        assert_eq!(
            shown(&older, &newer),
            "--- a/app.yaml\n+++ b/app.yaml\n@@ -1,3 +1,3 @@\n a: 1\n-b: 2\n+b: 4\n c: 3\n\
             --- /dev/null\n+++ b/new\n@@ -0,0 +1 @@\n+y\n\
             --- a/old\n+++ /dev/null\n@@ -1 +0,0 @@\n-x\n\\ No newline at end of file\n"
        );
    }

    #[test]
    fn secret_files_reveal_no_value_size_or_hash() {
        let older = head(
            1,
            &[
                ("db.env", b"PASSWORD=hunter2\n", true),
                ("same", b"s", true),
                ("was", b"plain", false),
            ],
        );
        let newer = head(
            2,
            &[
                ("db.env", b"PASSWORD=correct-horse\n", true),
                ("same", b"s", true),
                ("was", b"s3cret", true),
            ],
        );
        let difference = compare(&config(), &older, &newer);
        assert_eq!(
            text(PLAIN, &difference),
            "db.env: changed (values from a Secret are not shown)\n\
             same: unchanged (values from a Secret are not shown)\n\
             was: changed (values from a Secret are not shown)\n\
             was: mode 0444 -> 0440\n"
        );
        let json = serde_json::to_string(&difference).unwrap();
        for value in ["hunter2", "horse", "plain", "s3cret", "17", "23"] {
            assert!(!json.contains(value), "{value}: {json}");
        }
    }

    #[test]
    fn binary_files_are_compared_by_size_and_hash() {
        let (older, newer) = (
            head(1, &[("key", b"\0a", false)]),
            head(2, &[("key", b"\0ab", false)]),
        );
        let text = shown(&older, &newer);
        assert!(
            text.starts_with("key: changed, binary: 2 bytes (") && text.contains(") -> 3 bytes ("),
            "{text}"
        );
    }

    #[test]
    fn revisions_with_the_same_content_are_equal() {
        let (older, newer) = (
            head(1, &[("a", b"1", false)]),
            head(3, &[("a", b"1", false)]),
        );
        assert_eq!(
            shown(&older, &newer),
            "revisions 1 and 3 have the same content\n"
        );
        assert!(compare(&config(), &older, &newer).same);
    }

    #[test]
    fn control_characters_of_files_are_replaced() {
        let (older, newer) = (head(1, &[]), head(2, &[("a", b"\x1b[2J\r\n", false)]));
        let text = text(
            Style {
                colour: true,
                live: true,
                wide: false,
            },
            &compare(&config(), &older, &newer),
        );
        assert!(
            text.contains("+\u{fffd}[2J\u{fffd}") && !text.contains("\x1b[2J"),
            "{text:?}"
        );
    }

    #[test]
    fn previous_is_the_newest_older_revision() {
        assert_eq!(previous(&config(), Some(3)), Some(2));
        assert_eq!(previous(&config(), Some(1)), None);
        assert_eq!(previous(&config(), None), Some(3));
    }
}
