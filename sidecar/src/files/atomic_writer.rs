//! Keeps the sets of a config's files in a hidden store, and shows the active one to the
//! application. Both places have kubelet's layout, which `layout.rs` writes.
//!
//! ```text
//! DIR/web/                           a copy of the active set, and nothing else
//! DIR/..store.web/..data             the link that says which set is active
//! DIR/..store.web/..r8.5d41402a.4/   a set with its ..manifest.json: active, staged or earlier
//! DIR/..store.web/..notified         state that outlives a restart, one file each
//! ```
//!
//! The store switches first. After a crash, the next start brings the copies up to date from it,
//! and removes leftovers.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs, io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

use quorate_crds::{
    ContentRef,
    head::{Head, ManifestFile, hex},
};
use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

use crate::files::{
    disk::Disk,
    layout::{Content, DATA, Entry, Layout, top_level_names},
    volume::Volume,
};

/// How the name of a store begins. Programs that know kubelet's layout skip names with two dots.
const STORE: &str = "..store";
/// The file of a set that lists its files.
pub(crate) const MANIFEST: &str = "..manifest.json";

/// A set of files on disk. The store has it beside the files, as `..manifest.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSet {
    /// The head's revision.
    pub revision: i64,
    /// The hash of the content.
    pub hash: String,
    /// The uid of the candidate that the set was read from; absent when it was read from the head.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub candidate: Option<String>,
    /// The files.
    pub files: Vec<ManifestFile>,
}

impl FileSet {
    /// Whether the set has this content.
    #[must_use]
    pub fn holds(&self, content: &ContentRef) -> bool {
        self.revision == content.revision && self.hash == content.hash
    }

    /// The names of its links.
    fn names(&self) -> BTreeSet<&OsStr> {
        top_level_names(self.files.iter().map(|file| Path::new(&file.path)))
    }
}

/// Why a set could not be written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// A system call failed.
    #[error("{call} {}: {source}", path.display())]
    Io {
        /// The system call.
        call: &'static str,
        /// The path it was called on.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A file that Quorate did not create has the name of a link.
    #[error("{} exists, but Quorate did not create it: remove it", .0.display())]
    Foreign(PathBuf),
    /// A path would leave the directory.
    #[error("{0:?} is not a path inside the directory")]
    Path(String),
}

/// A set that is written but not active yet.
#[derive(Debug)]
pub struct StagedSet {
    /// The set's folder.
    pub folder: PathBuf,
    /// The set, as it will be on disk.
    pub set: FileSet,
}

/// Writes the sets of one config.
#[derive(Clone, Debug)]
pub struct AtomicWriter<D> {
    disk: D,
    directory: PathBuf,
    store: PathBuf,
    /// The places that show the active set. The first is `directory`.
    volumes: Vec<Volume>,
}

/// The store of the config that has this directory.
#[must_use]
pub fn store_of(directory: &Path) -> PathBuf {
    let inside = directory.join(STORE);
    match directory.file_name() {
        Some(config) if !inside.exists() => {
            directory.with_file_name(format!("{STORE}.{}", config.display()))
        }
        _ => inside,
    }
}

/// Whether a config's directory is a mount of its own, beside which nothing can be kept.
fn is_mounted_alone(directory: &Path) -> bool {
    let Some(parent) = directory.parent() else {
        return false;
    };
    let [own, above] = [directory, parent].map(|path| fs::metadata(path).ok().map(|of| of.dev()));
    own.is_some() && above.is_some() && (own != above || access(parent, Access::WRITE_OK).is_err())
}

impl<D: Disk> AtomicWriter<D> {
    /// Writes to `directory`, which is created when the first set becomes active.
    pub fn new(disk: D, directory: PathBuf) -> Self {
        Self {
            disk,
            store: store_of(&directory),
            volumes: vec![Volume::plain(directory.clone())],
            directory,
        }
    }

    /// Like [`Self::new`], for a directory that the pod may have set up.
    pub fn open(disk: D, directory: PathBuf) -> Self {
        let mut writer = Self::new(disk, directory);
        let directory = writer.directory.display();
        if is_mounted_alone(&writer.directory) {
            tracing::warn!(
                "candidates and earlier files are kept within {directory}, where a program that \
                 enters all folders finds them: mount the volume at --directory instead"
            );
            writer.store = writer.directory.join(STORE);
        }
        writer
    }

    /// Lets these volumes follow the active set too. A switch is complete only when they have.
    #[must_use]
    pub fn with_volumes(mut self, volumes: Vec<Volume>) -> Self {
        self.volumes.extend(volumes);
        self
    }

    fn stored(&self) -> Layout<'_, D> {
        Layout {
            disk: &self.disk,
            directory: &self.store,
        }
    }

    fn shown(&self) -> Layout<'_, D> {
        Layout {
            disk: &self.disk,
            directory: &self.directory,
        }
    }

    /// Says which file of a volume a set lacks.
    pub(crate) fn lack(&self, set: &FileSet) -> Option<String> {
        self.volumes.iter().find_map(|volume| volume.lack(set))
    }

    /// The directory with the config's files.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Whether no write waits for a device.
    pub fn is_in_memory(&self) -> bool {
        self.disk.is_in_memory(&self.directory)
    }

    /// Returns the active set if it is complete, after showing it and removing what a crash left
    /// behind. The folders in `kept` stay.
    ///
    /// # Errors
    /// [`WriteError`] when the set cannot be shown: readers may lack its files then.
    pub fn recover(&self, kept: &[PathBuf]) -> Result<Option<FileSet>, WriteError> {
        let Some(set) = self.verified() else {
            return Ok(None);
        };
        // The next switch removes what cannot be removed now.
        let _ = self.clean(&set, kept);
        self.show(&set)?;
        Ok(Some(set))
    }

    /// Returns the active set if every byte and mode in the store matches its manifest.
    pub fn verified(&self) -> Option<FileSet> {
        self.verified_in(Path::new(DATA))
    }

    /// Like [`Self::verified`], for the set in the folder with this name.
    pub(crate) fn verified_in(&self, name: &Path) -> Option<FileSet> {
        verify(&self.store.join(name))
    }

    /// Writes the files of a head, or of the candidate with this uid, to a new folder of the store.
    /// The active set stays.
    ///
    /// # Errors
    /// [`WriteError`]; what was written is removed again.
    pub fn stage(&self, head: &Head, candidate: Option<&str>) -> Result<StagedSet, WriteError> {
        let set = FileSet {
            revision: head.revision,
            hash: head.hash.clone(),
            candidate: candidate.map(str::to_owned),
            files: head.bundle.manifest().files,
        };
        if let Some(path) = head.bundle.files.keys().find(|path| path.starts_with("..")) {
            return Err(WriteError::Path(path.clone()));
        }
        let files = head.bundle.files.iter().map(|(path, file)| Entry {
            path: Path::new(path),
            mode: file.mode,
            content: Content::Bytes(&file.bytes),
        });
        let folder = self.store_set(&self.stored().next_folder(&set), &set, files.collect())?;
        let staged = StagedSet { folder, set };
        if let Err(error) = self.shown().check_links(&staged.set.names()) {
            self.discard(&staged);
            return Err(error);
        }
        Ok(staged)
    }

    fn store_set(
        &self,
        name: &Path,
        set: &FileSet,
        files: Vec<Entry<'_>>,
    ) -> Result<PathBuf, WriteError> {
        // Strings and numbers always serialize.
        let manifest = serde_json::to_vec(set).unwrap_or_default();
        let mut files = files;
        files.push(Entry {
            path: Path::new(MANIFEST),
            mode: 0o444,
            content: Content::Bytes(&manifest),
        });
        self.stored().write_folder(name, &files)
    }

    /// Removes a staged set.
    pub fn discard(&self, staged: &StagedSet) {
        // The next switch removes what stays.
        let _ = self.stored().remove_tree(&staged.folder);
    }

    /// Makes the set in this folder of the store the active one, and removes the others, except for
    /// those in `kept`.
    ///
    /// # Errors
    /// [`WriteError`]; either set may be active. [`Self::recover`] finds out which.
    pub fn activate(
        &self,
        folder: &Path,
        set: &FileSet,
        kept: &[PathBuf],
    ) -> Result<(), WriteError> {
        let previous = self.active_folder().zip(manifest(&self.store.join(DATA)));
        let shown_before = self.shown().active_folder();
        self.stored()
            .switch(Path::new(folder.file_name().unwrap_or_default()))?;
        // The previous set goes first, so that the volume never holds both sets twice. The next
        // switch removes what stays.
        let _ = self.clean(set, kept);
        let shown = self.show(set);
        if let (Err(_), Some((name, previous))) = (&shown, previous)
            && self.shown().active_folder() == shown_before
        {
            // A set that does not fit must not cost the pod the files that it has.
            let _ = self.return_to_shown(&name, &previous);
        }
        shown
    }

    /// Makes a set active under this name, if the directory still shows it.
    fn return_to_shown(&self, name: &Path, set: &FileSet) -> Result<(), WriteError> {
        let shown = self.directory.join(DATA);
        if !has_files_of(&shown, set) {
            return Ok(());
        }
        if self.verified_in(name).as_ref() != Some(set) {
            let files = set.files.iter().map(|file| Entry {
                path: Path::new(&file.path),
                mode: file.mode,
                content: Content::CopyOf(shown.join(&file.path)),
            });
            self.store_set(name, set, files.collect())?;
        }
        self.stored().switch(name)
    }

    /// The name of the active set's folder in the store.
    pub fn active_folder(&self) -> Option<PathBuf> {
        self.stored().active_folder()
    }

    /// Copies the active set into the directory and the volumes.
    fn show(&self, set: &FileSet) -> Result<(), WriteError> {
        let folder = self.store.join(DATA);
        for volume in &self.volumes {
            volume.follow(&self.disk, &folder, set)?;
        }
        // With these links, a check finds the active files above its own folder.
        self.stored().link(&set.names())
    }

    /// Removes all other sets than the active one from the store, except for those in `kept`.
    ///
    /// # Errors
    /// [`WriteError`]; the set stays active, and cleaning can be repeated.
    pub fn clean(&self, set: &FileSet, kept: &[PathBuf]) -> Result<(), WriteError> {
        self.stored().clean(&set.names(), kept)
    }

    /// Saves a value beside the sets, atomically, under a name such as `..notified`.
    ///
    /// # Errors
    /// [`WriteError`]; the previous value stays.
    pub fn save(&self, name: &str, value: &impl Serialize) -> Result<(), WriteError> {
        self.save_with_mode(name, value, 0o444)
    }

    /// Like [`Self::save`], for a value that other users must not read.
    pub(crate) fn save_privately(
        &self,
        name: &str,
        value: &impl Serialize,
    ) -> Result<(), WriteError> {
        self.save_with_mode(name, value, 0o400)
    }

    fn save_with_mode(
        &self,
        name: &str,
        value: &impl Serialize,
        mode: u32,
    ) -> Result<(), WriteError> {
        // The types that are saved always serialize.
        let bytes = serde_json::to_vec(value).unwrap_or_default();
        self.stored().replace_file(name, &bytes, mode)
    }

    /// Removes the value that was saved under a name, if there is one.
    pub(crate) fn forget(&self, name: &str) -> Result<(), WriteError> {
        self.stored().remove_file(name)
    }

    /// Loads the value that was saved under a name.
    pub fn load<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&fs::read(self.store.join(name)).ok()?).ok()
    }
}

/// Reads the manifest of the set in a folder.
pub(crate) fn manifest(folder: &Path) -> Option<FileSet> {
    serde_json::from_slice(&fs::read(folder.join(MANIFEST)).ok()?).ok()
}

fn verify(folder: &Path) -> Option<FileSet> {
    manifest(folder).filter(|set| has_files_of(folder, set))
}

/// Whether every byte and mode in a folder matches a set.
fn has_files_of(folder: &Path, set: &FileSet) -> bool {
    let is_good = |file: &ManifestFile| {
        let path = folder.join(&file.path);
        let mode = fs::symlink_metadata(&path)
            .ok()
            .filter(fs::Metadata::is_file)?
            .permissions()
            .mode()
            & 0o7777;
        Some(mode == file.mode && hex(&Sha256::digest(fs::read(&path).ok()?)) == file.sha256)
    };
    set.files.iter().all(|file| is_good(file) == Some(true))
}

pub(super) fn io_error(call: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WriteError {
    move |source| WriteError::Io {
        call,
        path: path.to_owned(),
        source,
    }
}
