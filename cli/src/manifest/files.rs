//! Reads the files, folders and standard input that `-f` names.

use std::{
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
};

use super::folders;
use crate::exit::{CliError, Result};

/// The size limit of one file.
const MAX_BYTES: u64 = 16 << 20;

/// The name and text of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestText {
    /// Path as given; `<stdin>` for standard input.
    pub name: String,
    /// Content of the file.
    pub text: String,
}

/// Reads all files, in order.
///
/// # Errors
/// Fails when a file does not exist, is not text, or is too large.
pub fn read(names: &[PathBuf]) -> Result<Vec<ManifestText>> {
    read_tree(names, false)
}

/// Like [`read`], and with `is_recursive` also the files in subfolders.
///
/// # Errors
/// Those of [`read`].
pub fn read_tree(names: &[PathBuf], is_recursive: bool) -> Result<Vec<ManifestText>> {
    let mut texts = Vec::new();
    for name in names {
        if name == Path::new("-") {
            texts.push(ManifestText {
                name: "<stdin>".into(),
                text: text("<stdin>", io::stdin().lock())?,
            });
        } else if name.is_dir() {
            let paths = manifests_in(name, is_recursive)?;
            let all = paths.iter().map(|path| file(path)).collect::<Result<_>>()?;
            texts.extend(folders::only_manifests(all));
        } else {
            texts.push(file(name)?);
        }
    }
    Ok(texts)
}

/// The manifests of a folder, sorted by path. Hidden subfolders such as `.github` have none, and a
/// link to a folder could lead in a circle, so both are skipped.
fn manifests_in(root: &Path, is_recursive: bool) -> Result<Vec<PathBuf>> {
    let (mut paths, mut folders) = (Vec::new(), vec![root.to_owned()]);
    let mut has_subfolders = false;
    while let Some(folder) = folders.pop() {
        let failed = |error: io::Error| CliError::new(format!("{}: {error}", folder.display()));
        for entry in fs::read_dir(&folder).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let path = entry.path();
            let is_hidden = entry.file_name().to_string_lossy().starts_with('.');
            let extension = path.extension().and_then(|extension| extension.to_str());
            if entry.file_type().map_err(failed)?.is_dir() && !is_hidden {
                has_subfolders = true;
                folders.extend(is_recursive.then_some(path));
            } else if matches!(extension, Some("yaml" | "yml" | "json")) && path.is_file() {
                paths.push(path);
            }
        }
    }
    paths.sort();
    if paths.is_empty() {
        let has_unread = has_subfolders && !is_recursive;
        let remark = if has_unread {
            " outside its subfolders"
        } else {
            ""
        };
        return Err(CliError::not_found(format!(
            "{} has no .yaml, .yml or .json files{remark}",
            root.display()
        )));
    }
    Ok(paths)
}

fn file(path: &Path) -> Result<ManifestText> {
    let name = path.display().to_string();
    let file = fs::File::open(path).map_err(|error| CliError {
        exit: if error.kind() == io::ErrorKind::NotFound {
            crate::exit::Exit::NotFound
        } else {
            crate::exit::Exit::Error
        },
        message: format!("{name}: {error}"),
    })?;
    Ok(ManifestText {
        text: text(&name, file)?,
        name,
    })
}

fn text(name: &str, from: impl Read) -> Result<String> {
    let mut bytes = Vec::new();
    let limited = from.take(MAX_BYTES + 1).read_to_end(&mut bytes);
    limited.map_err(|error| CliError::new(format!("{name}: {error}")))?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(CliError::new(format!(
            "{name}: larger than {MAX_BYTES} bytes"
        )));
    }
    // Like kubectl, this reads UTF-16 after a byte order mark, which PowerShell's `>` writes.
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    if is_malformed {
        return Err(CliError::new(format!("{name}: not UTF-8 text")));
    }
    Ok(text.into_owned())
}
