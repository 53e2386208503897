//! `diff`: compares the files of two revisions.
//!
//! A file with values from Secrets is compared in its masked form. Without one, only the fact of a
//! change is shown: even a size or a hash may be enough to guess a value.

mod public_text;

use std::{collections::BTreeSet, time::Duration};

use kube::ResourceExt;
use quorate_crds::{
    ChangeOutcome, DistributedConfig,
    head::{Bundle, BundleFile, Head, hex},
    names,
};
use quorate_resolve::masked::MaskedFiles;
use serde::Serialize;
use sha2::{Digest, Sha256};
use similar::{ChangeTag, TextDiff};

use self::public_text::PublicText;
use crate::{
    cluster::Cluster,
    commands::watch::ConfigTarget,
    exit::{CliError, Exit, Result},
    format::{Style, Tone, bytes, printable, printable_line, short_hash},
    options::{self, Side},
    printer::note,
    revision_store,
};

/// The time after which the algorithm accepts a diff that is not minimal.
const DIFF_LIMIT: Duration = Duration::from_secs(2);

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

/// The differences of one file.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FileDiff {
    /// Path of the file.
    pub path: String,
    /// The kind of change.
    pub change: FileChange,
    /// Whether either side has a value from a Secret.
    pub secret: bool,
    /// Whether lines that `diff` shows in their masked form have changed too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hidden_change: bool,
    /// The permission bits before and after, if they differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<[String; 2]>,
    /// The changed lines, as a unified diff.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diff: Option<String>,
    /// The sizes and hashes, instead of a diff, for binary files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binary: Option<String>,
}

impl FileDiff {
    /// Whether a value from a Secret may differ. Without a masked form, any change counts.
    pub(super) fn may_change_a_secret(&self) -> bool {
        let is_unexplained = self.change == FileChange::Changed && self.diff.is_none();
        self.hidden_change || self.secret && is_unexplained
    }
}

/// The kind of change of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum FileChange {
    /// Only the newer revision has the file.
    Added,
    /// Only the older revision has the file.
    Removed,
    /// The content or mode differs.
    Changed,
    /// Content and mode are the same.
    Unchanged,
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
        note("the last change was taken back; `--to rejected` shows it");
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
            let revision = rejected(config).ok_or_else(|| gone("change that was taken back"))?;
            read_revision(cluster, config, revision).await
        }
        Side::Current => {
            revision_store::read(cluster, config, &names::head_name(&name), names::HEAD_TYPE)
                .await?
                .ok_or_else(|| gone("head: nothing is published yet"))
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

pub(crate) fn compare_files(older: &Bundle, newer: &Bundle) -> Vec<FileDiff> {
    let paths: BTreeSet<&String> = older.files.keys().chain(newer.files.keys()).collect();
    let masked = [older, newer].map(MaskedFiles::of);
    let compare =
        |path: &String| compare_file(path, older.files.get(path), newer.files.get(path), &masked);
    paths.into_iter().filter_map(compare).collect()
}

fn compare(config: &DistributedConfig, older: &Head, newer: &Head) -> RevisionDiff {
    let files = compare_files(&older.bundle, &newer.bundle);
    RevisionDiff {
        namespace: config.namespace().unwrap_or_default(),
        name: config.name_any(),
        from: older.revision,
        to: newer.revision,
        same: older.hash == newer.hash,
        files,
    }
}

fn compare_file(
    path: &str,
    older: Option<&BundleFile>,
    newer: Option<&BundleFile>,
    [older_masked, newer_masked]: &[MaskedFiles; 2],
) -> Option<FileDiff> {
    let change = match (older, newer) {
        (None, None) => return None,
        (None, Some(_)) => FileChange::Added,
        (Some(_), None) => FileChange::Removed,
        (Some(older), Some(newer)) if older == newer => FileChange::Unchanged,
        (Some(_), Some(_)) => FileChange::Changed,
    };
    let secret = [older, newer].into_iter().flatten().any(|file| file.secret);
    let mode = match (older, newer) {
        (Some(older), Some(newer)) if older.mode != newer.mode => {
            Some([octal(older.mode), octal(newer.mode)])
        }
        _ => None,
    };
    let same_bytes = older.map(|file| &file.bytes) == newer.map(|file| &file.bytes);
    let mut difference = FileDiff {
        path: path.to_owned(),
        change,
        secret,
        hidden_change: false,
        mode,
        diff: None,
        binary: None,
    };
    if same_bytes {
        return Some(difference);
    }
    if secret {
        if let Some(old) = PublicText::of(older, older_masked.get(path))
            && let Some(new) = PublicText::of(newer, newer_masked.get(path))
        {
            let (before, after) = (old.beside(&new), new.beside(&old));
            if before != after {
                difference.diff = Some(unified(
                    path,
                    (older.is_some(), &before),
                    (newer.is_some(), &after),
                ));
                difference.hidden_change =
                    change == FileChange::Changed && !old.hides_the_same_as(&new);
            }
        }
        return Some(difference);
    }
    let side =
        |file: Option<&BundleFile>| file.map_or(Some(String::new()), |file| as_text(&file.bytes));
    if let (Some(a), Some(b)) = (side(older), side(newer)) {
        difference.diff = Some(unified(path, (older.is_some(), &a), (newer.is_some(), &b)));
    } else {
        let sides = [older, newer]
            .map(|file| file.map_or("nothing".to_owned(), |file| describe_bytes(&file.bytes)));
        difference.binary = Some(sides.join(" -> "));
    }
    Some(difference)
}

fn octal(mode: u32) -> String {
    format!("{mode:04o}")
}

/// The bytes as text, if they are text.
fn as_text(bytes: &[u8]) -> Option<String> {
    String::from_utf8(bytes.to_vec())
        .ok()
        .filter(|text| !text.contains('\0'))
}

fn describe_bytes(content: &[u8]) -> String {
    format!(
        "{} ({})",
        bytes(content.len()),
        short_hash(&hex(&Sha256::digest(content)))
    )
}

/// A unified diff in the format of `patch`.
pub(super) fn unified(
    path: &str,
    (had, older): (bool, &str),
    (has, newer): (bool, &str),
) -> String {
    let side = |there: bool, letter: char| {
        if there {
            format!("{letter}/{path}")
        } else {
            "/dev/null".to_owned()
        }
    };
    let diff = TextDiff::configure()
        .timeout(DIFF_LIMIT)
        .diff_lines(older, newer);
    let mut text = format!("--- {}\n+++ {}\n", side(had, 'a'), side(has, 'b'));
    for hunk in diff.unified_diff().context_radius(3).iter_hunks() {
        text += &format!("{}\n", hunk.header());
        for change in hunk.iter_changes() {
            let sign = match change.tag() {
                ChangeTag::Equal => ' ',
                ChangeTag::Delete => '-',
                ChangeTag::Insert => '+',
            };
            let line = change.value();
            text += &format!("{sign}{}\n", line.strip_suffix('\n').unwrap_or(line));
            if change.missing_newline() {
                text += "\\ No newline at end of file\n";
            }
        }
    }
    text
}

pub(crate) fn files_text(style: Style, files: &[FileDiff]) -> String {
    let mut text = String::new();
    for file in files {
        let path = printable(&file.path);
        let verb = match file.change {
            FileChange::Added => "added",
            FileChange::Removed => "removed",
            FileChange::Changed => "changed",
            FileChange::Unchanged => "unchanged",
        };
        if file.secret {
            text += &format!("{path}: {verb} (values from a Secret are not shown)\n");
        }
        if file.hidden_change {
            text += &format!("{path}: lines with values from a Secret have changed too\n");
        }
        if let Some([before, after]) = &file.mode {
            text += &format!("{path}: mode {before} -> {after}\n");
        }
        if let Some(binary) = &file.binary {
            text += &format!("{path}: {verb}, binary: {binary}\n");
        }
        text += &file
            .diff
            .as_deref()
            .map(|diff| colorize(style, diff))
            .unwrap_or_default();
    }
    text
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

pub(super) fn colorize(style: Style, diff: &str) -> String {
    let paint = |(number, line): (usize, &str)| {
        let tone = match line.chars().next() {
            _ if number < 2 => Some(Tone::Strong),
            Some('+') => Some(Tone::Good),
            Some('-') => Some(Tone::Bad),
            Some('@' | '\\') => Some(Tone::Faint),
            _ => None,
        };
        let line = printable_line(line);
        tone.map_or_else(|| line.clone(), |tone| style.paint(tone, &line)) + "\n"
    };
    diff.split_terminator('\n').enumerate().map(paint).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{PLAIN, at, config};
    use quorate_crds::head::Bundle;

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
