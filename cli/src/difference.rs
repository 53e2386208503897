//! Compares the files of two revisions, and prints the result. Pure.
//!
//! A file with values from Secrets is compared in its masked form. Without one, only the fact of a
//! change is shown: even a size or a hash may be enough to guess a value.

mod public_text;

use std::{collections::BTreeSet, time::Duration};

use quorate_crds::{
    DistributedConfig,
    head::{Bundle, BundleFile, hex},
};
use quorate_resolve::{masked::MaskedFiles, workload::aligned};
use serde::Serialize;
use sha2::{Digest, Sha256};
use similar::{ChangeTag, TextDiff};

use self::public_text::PublicText;
use crate::format::{Style, Tone, bytes, printable, printable_line, short_hash};

/// The time after which the algorithm accepts a diff that is not minimal.
const DIFF_LIMIT: Duration = Duration::from_secs(2);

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
    /// Compares two public texts, of which one may be missing. Returns `None` if they are the same.
    pub(crate) fn of_texts(path: &str, texts: [Option<String>; 2]) -> Option<Self> {
        let [old, new] = texts.map(|text| {
            text.map(|text| BundleFile {
                mode: 0,
                secret: false,
                bytes: text.into_bytes(),
            })
        });
        let unmasked = [(); 2].map(|()| MaskedFiles::of(&Bundle::default()));
        compare_file(path, old.as_ref(), new.as_ref(), &unmasked).filter(|_| old != new)
    }

    /// Whether a value from a Secret may differ. Without a masked form, any change counts.
    pub(crate) fn may_change_a_secret(&self) -> bool {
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

/// Compares two revisions of a config. A workload's source is the same under each hashed name.
pub(crate) fn compare_revisions(
    config: &DistributedConfig,
    older: &Bundle,
    newer: &Bundle,
) -> Vec<FileDiff> {
    compare_files(&aligned(&config.spec, older, newer), newer)
}

fn compare_files(older: &Bundle, newer: &Bundle) -> Vec<FileDiff> {
    let paths: BTreeSet<&String> = older.files.keys().chain(newer.files.keys()).collect();
    let masked = [older, newer].map(MaskedFiles::of);
    let compare =
        |path: &String| compare_file(path, older.files.get(path), newer.files.get(path), &masked);
    paths.into_iter().filter_map(compare).collect()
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
pub(crate) fn unified(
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
            .map_or_default(|diff| colorize(style, diff));
    }
    text
}

pub(crate) fn colorize(style: Style, diff: &str) -> String {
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
