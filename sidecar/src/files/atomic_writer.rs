//! Writes a config's files as one set that readers see switch atomically, in the layout of
//! kubelet's `AtomicWriter`.
//!
//! ```text
//! DIR/web/config.yaml -> ..data/config.yaml      a link for each file or top-level folder
//! DIR/web/..data      -> ..r7.0f3a9c21           switched by one rename(2)
//! DIR/web/..r7.0f3a9c21/{config.yaml, ..manifest.json}
//! DIR/web/..notified  state that outlives a restart, one file each
//! ```
//!
//! After a crash at any point, `..data` points to the complete old set or the complete new one. The
//! next publication or start creates missing links and removes leftovers.

mod mirror;

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs::{self, File},
    io,
    os::unix::fs::PermissionsExt,
    path::{Component, Path, PathBuf},
};

use quorate_crds::{
    ContentRef,
    head::{Bundle, Head, ManifestFile, hex},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

use crate::files::{disk::Disk, volume::Volume};

/// The link to the active set's folder.
pub(crate) const DATA: &str = "..data";
/// The link that is renamed to [`DATA`].
const DATA_NEXT: &str = "..data_tmp";
/// The file of a set that lists its files.
pub(crate) const MANIFEST: &str = "..manifest.json";

/// A set of files on disk. Stored beside the files as `..data/..manifest.json`.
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

/// Writes the sets of one config to one directory.
#[derive(Clone, Debug)]
pub struct AtomicWriter<D> {
    disk: D,
    directory: PathBuf,
    volumes: Vec<Volume>,
}

impl<D: Disk> AtomicWriter<D> {
    /// Writes to `directory`, which is created by the first write.
    pub const fn new(disk: D, directory: PathBuf) -> Self {
        Self {
            disk,
            directory,
            volumes: Vec::new(),
        }
    }

    /// Lets these volumes follow the active set. A switch is complete only when they have.
    #[must_use]
    pub fn with_volumes(self, volumes: Vec<Volume>) -> Self {
        Self { volumes, ..self }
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

    /// Returns the active set if it is complete, after creating missing links and removing what a
    /// crash left behind.
    ///
    /// # Errors
    /// [`WriteError`] when the links cannot be created: readers do not see a complete set then.
    pub fn recover(&self) -> Result<Option<FileSet>, WriteError> {
        self.recover_keeping(None)
    }

    /// Like [`Self::recover`], but the folder `kept` stays.
    pub(crate) fn recover_keeping(
        &self,
        kept: Option<&Path>,
    ) -> Result<Option<FileSet>, WriteError> {
        let Some(set) = self.verified() else {
            return Ok(None);
        };
        self.link(&set)?;
        // The next publication removes what cannot be removed now.
        let _ = self.clean(&set, kept);
        Ok(Some(set))
    }

    /// Returns the active set if every byte and mode matches its manifest.
    pub fn verified(&self) -> Option<FileSet> {
        self.verified_in(Path::new(DATA))
    }

    /// Like [`Self::verified`], for the set in the folder with this name.
    pub(crate) fn verified_in(&self, name: &Path) -> Option<FileSet> {
        let folder = self.directory.join(name);
        let set: FileSet = serde_json::from_slice(&fs::read(folder.join(MANIFEST)).ok()?).ok()?;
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
        set.files
            .iter()
            .all(|file| is_good(file) == Some(true))
            .then_some(set)
    }

    /// Writes the files of a head, or of the candidate with this uid, to a new folder. The active
    /// set stays.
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
        self.stage_set(&head.bundle, set)
    }

    /// Like [`Self::stage`], for any files.
    pub(super) fn stage_set(&self, bundle: &Bundle, set: FileSet) -> Result<StagedSet, WriteError> {
        for path in bundle.files.keys() {
            let inside = Path::new(path)
                .components()
                .all(|c| matches!(c, Component::Normal(_)));
            if !inside || path.starts_with("..") {
                return Err(WriteError::Path(path.clone()));
            }
        }
        self.make_directory()?;
        self.check_links(bundle.files.keys().map(String::as_str))?;
        let digest = set.hash.trim_start_matches("sha256:");
        let name = format!("..r{}.{}", set.revision, digest.get(..8).unwrap_or(digest));
        let active = self.active_folder();
        let is_active = |name: &str| active.as_deref() == Some(Path::new(name));
        // A folder of this name is a damaged active one, or the previous one after a canary, which
        // a reader may still use.
        let is_taken = is_active(&name) || self.directory.join(&name).exists();
        let again = format!("{name}.again");
        let name = if is_taken && !is_active(&again) {
            again
        } else {
            name
        };
        let folder = self.directory.join(name);
        match self.write_set(&folder, bundle, &set) {
            Ok(()) => Ok(StagedSet { folder, set }),
            Err(error) => {
                // The disk may be full: make room.
                let _ = self.remove_tree(&folder);
                Err(error)
            }
        }
    }

    fn write_set(&self, folder: &Path, bundle: &Bundle, set: &FileSet) -> Result<(), WriteError> {
        if fs::symlink_metadata(folder).is_ok() {
            self.remove_tree(folder)?;
        }
        let mut folders = BTreeSet::from([folder.to_owned()]);
        for path in bundle.files.keys() {
            let below = Path::new(path)
                .ancestors()
                .skip(1)
                .filter(|a| !a.as_os_str().is_empty());
            folders.extend(below.map(|ancestor| folder.join(ancestor)));
        }
        for path in &folders {
            self.make_folder(path)?;
        }
        // Strings and numbers always serialize.
        let manifest = serde_json::to_vec(set).unwrap_or_default();
        let mut written = vec![self.write_file(folder.join(MANIFEST), &manifest, 0o444)?];
        for (path, file) in &bundle.files {
            written.push(self.write_file(folder.join(path), &file.bytes, file.mode)?);
        }
        // After all writes: the first fsync commits the file system's journal for all of them.
        for (path, file) in &written {
            self.disk.sync(file).map_err(io_error("fsync", path))?;
        }
        folders.iter().try_for_each(|path| self.sync_folder(path))
    }

    /// Creates the config's directory and its parents. The directory is renamed into place after
    /// its mode is set, so that a crash leaves none with the wrong mode.
    fn make_directory(&self) -> Result<(), WriteError> {
        if self.directory.exists() {
            return Ok(());
        }
        let parent = self.directory.parent().unwrap_or_else(|| Path::new(""));
        let missing: Vec<&Path> = parent
            .ancestors()
            .take_while(|path| *path != Path::new("") && !path.exists())
            .collect();
        missing
            .into_iter()
            .rev()
            .try_for_each(|path| self.make_folder(path))?;
        let name = self
            .directory
            .file_name()
            .unwrap_or_else(|| OsStr::new(""))
            .to_string_lossy();
        let temporary = parent.join(format!("..{name}_tmp"));
        if temporary.exists() {
            self.disk
                .remove_dir(&temporary)
                .map_err(io_error("rmdir", &temporary))?;
        }
        self.make_folder(&temporary)?;
        self.disk
            .rename(&temporary, &self.directory)
            .map_err(io_error("rename", &self.directory))
    }

    /// Creates a folder that everybody may read, whatever the umask is.
    fn make_folder(&self, path: &Path) -> Result<(), WriteError> {
        self.disk
            .create_dir(path)
            .map_err(io_error("mkdir", path))?;
        let folder = File::open(path).map_err(io_error("open", path))?;
        // The inherited set-group-ID bit gives files the pod's fsGroup, also one that the platform
        // assigned after the injection.
        let inherited = folder
            .metadata()
            .map_err(io_error("stat", path))?
            .permissions()
            .mode();
        self.disk
            .set_mode(&folder, 0o755 | (inherited & 0o2000))
            .map_err(io_error("chmod", path))
    }

    fn write_file(
        &self,
        path: PathBuf,
        bytes: &[u8],
        mode: u32,
    ) -> Result<(PathBuf, File), WriteError> {
        let mut file = self.disk.create(&path).map_err(io_error("create", &path))?;
        self.disk
            .write(&mut file, bytes)
            .map_err(io_error("write", &path))?;
        self.disk
            .set_mode(&file, mode)
            .map_err(io_error("chmod", &path))?;
        Ok((path, file))
    }

    fn sync_folder(&self, path: &Path) -> Result<(), WriteError> {
        let folder = File::open(path).map_err(io_error("open", path))?;
        self.disk.sync(&folder).map_err(io_error("fsync", path))
    }

    /// Removes a staged set.
    pub fn discard(&self, staged: &StagedSet) {
        // The next publication removes what stays.
        let _ = self.remove_tree(&staged.folder);
    }

    /// Makes a staged set the active one: one rename switches all files, then links are created for
    /// new ones.
    ///
    /// # Errors
    /// [`WriteError`]; either the previous set stays active, or the new one lacks links.
    /// [`Self::recover`] finds out which.
    pub fn activate(&self, staged: StagedSet) -> Result<FileSet, WriteError> {
        let name = Path::new(staged.folder.file_name().unwrap_or_else(|| OsStr::new("")));
        if let Err(error) = self.switch(name) {
            self.discard(&staged);
            return Err(error);
        }
        self.link(&staged.set)?;
        Ok(staged.set)
    }

    /// Makes the set in the folder with this name active once more. The folder outlasts an error.
    pub(crate) fn reactivate(&self, name: &Path, set: &FileSet) -> Result<(), WriteError> {
        self.switch(name)?;
        self.link(set)
    }

    fn switch(&self, name: &Path) -> Result<(), WriteError> {
        let (next, data) = (self.directory.join(DATA_NEXT), self.directory.join(DATA));
        if fs::symlink_metadata(&next).is_ok() {
            self.disk.remove(&next).map_err(io_error("unlink", &next))?;
        }
        self.disk
            .link(name, &next)
            .map_err(io_error("symlink", &next))?;
        self.disk
            .rename(&next, &data)
            .map_err(io_error("rename", &data))
    }

    /// The name of the active set's folder.
    pub fn active_folder(&self) -> Option<PathBuf> {
        fs::read_link(self.directory.join(DATA)).ok()
    }

    /// Creates the links that the active set lacks, and copies it into the volumes.
    fn link(&self, set: &FileSet) -> Result<(), WriteError> {
        for name in top_level_names(&set.files) {
            let path = self.directory.join(name);
            if fs::symlink_metadata(&path).is_err() {
                self.disk
                    .link(&Path::new(DATA).join(name), &path)
                    .map_err(io_error("symlink", &path))?;
            }
        }
        let mut volumes = self.volumes.iter();
        volumes.try_for_each(|volume| volume.follow(&self.directory.join(DATA), set))
    }

    /// Removes everything that is not part of the active set, except for the folder `kept`: a
    /// reader may just have resolved `..data` to the previous set.
    ///
    /// # Errors
    /// [`WriteError`]; the set stays active, and cleaning can be repeated.
    pub fn clean(&self, set: &FileSet, kept: Option<&Path>) -> Result<(), WriteError> {
        self.clean_keeping(set, kept.map(Path::to_owned).as_slice())
    }

    /// Like [`Self::clean`], but several folders stay.
    pub(crate) fn clean_keeping(&self, set: &FileSet, kept: &[PathBuf]) -> Result<(), WriteError> {
        // A power failure must not keep a removal, but undo the switch before it.
        self.sync_folder(&self.directory)?;
        let names = top_level_names(&set.files);
        let active = fs::read_link(self.directory.join(DATA))
            .map_err(io_error("readlink", &self.directory.join(DATA)))?;
        let is_kept = |name: &Path| name == active || kept.iter().any(|kept| kept.ends_with(name));
        let entries = fs::read_dir(&self.directory).map_err(io_error("read", &self.directory))?;
        for entry in entries {
            let entry = entry.map_err(io_error("read", &self.directory))?;
            let (name, path) = (entry.file_name(), entry.path());
            let text = name.to_string_lossy();
            if text == DATA_NEXT || (is_our_link(&path) && !names.contains(name.as_os_str())) {
                self.disk.remove(&path).map_err(io_error("unlink", &path))?;
            } else if text.starts_with("..r") && !is_kept(Path::new(&name)) {
                self.remove_tree(&path)?;
            }
        }
        Ok(())
    }

    fn remove_tree(&self, folder: &Path) -> Result<(), WriteError> {
        for entry in fs::read_dir(folder).map_err(io_error("read", folder))? {
            let entry = entry.map_err(io_error("read", folder))?;
            let path = entry.path();
            if entry.file_type().map_err(io_error("stat", &path))?.is_dir() {
                self.remove_tree(&path)?;
            } else {
                self.disk.remove(&path).map_err(io_error("unlink", &path))?;
            }
        }
        self.disk
            .remove_dir(folder)
            .map_err(io_error("rmdir", folder))
    }

    /// Saves a value beside the sets, atomically, under a name such as `..notified`.
    ///
    /// # Errors
    /// [`WriteError`]; the previous value stays.
    pub fn save(&self, name: &str, value: &impl Serialize) -> Result<(), WriteError> {
        self.make_directory()?;
        let (path, next) = (
            self.directory.join(name),
            self.directory.join(format!("{name}_tmp")),
        );
        if next.exists() {
            self.disk.remove(&next).map_err(io_error("unlink", &next))?;
        }
        // The types that are saved always serialize.
        let bytes = serde_json::to_vec(value).unwrap_or_default();
        let (next, file) = self.write_file(next, &bytes, 0o444)?;
        self.disk.sync(&file).map_err(io_error("fsync", &next))?;
        self.disk
            .rename(&next, &path)
            .map_err(io_error("rename", &path))
    }

    /// Loads the value that was saved under a name.
    pub fn load<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&fs::read(self.directory.join(name)).ok()?).ok()
    }

    /// Finds files in the way of a link before anything is switched.
    fn check_links<'a>(&self, paths: impl Iterator<Item = &'a str>) -> Result<(), WriteError> {
        for name in paths.filter_map(top_level_name).collect::<BTreeSet<_>>() {
            let path = self.directory.join(name);
            if fs::symlink_metadata(&path).is_ok() && !is_our_link(&path) {
                return Err(WriteError::Foreign(path));
            }
        }
        Ok(())
    }
}

/// The names of a set's links.
fn top_level_names(files: &[ManifestFile]) -> BTreeSet<&OsStr> {
    files
        .iter()
        .filter_map(|file| top_level_name(&file.path))
        .collect()
}

fn top_level_name(path: &str) -> Option<&OsStr> {
    Path::new(path)
        .components()
        .next()
        .map(Component::as_os_str)
}

fn is_our_link(path: &Path) -> bool {
    fs::read_link(path).is_ok_and(|target| target.starts_with(DATA))
}

pub(super) fn io_error(call: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WriteError {
    move |source| WriteError::Io {
        call,
        path: path.to_owned(),
        source,
    }
}
