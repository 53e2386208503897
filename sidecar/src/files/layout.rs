//! Writes a directory in the layout of kubelet's volumes, in which all files switch at once.
//!
//! ```text
//! DIR/config.yaml -> ..data/config.yaml      a link for each file or top-level folder
//! DIR/..data      -> ..r7.0f3a9c21.3         switched by one rename(2)
//! DIR/..r7.0f3a9c21.3/config.yaml
//! ```
//!
//! After a crash at any point, `..data` points to the complete old folder or the complete new one.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs::{self, File},
    io::{self, BufRead, BufReader, Read},
    os::unix::fs::PermissionsExt,
    path::{Component, Path, PathBuf},
};

use super::{
    atomic_writer::{FileSet, WriteError, io_error},
    disk::Disk,
};

/// The link to the active folder.
pub const DATA: &str = "..data";
/// The link that is renamed to [`DATA`].
const DATA_NEXT: &str = "..data_tmp";
/// How the name of each folder with files begins.
const FOLDER: &str = "..r";
/// Files are copied and compared in parts of this size, so that no further set is held in memory.
const PART_BYTES: usize = 32 << 10;

/// A file of a new folder.
pub struct Entry<'a> {
    pub path: &'a Path,
    pub mode: u32,
    pub content: Content<'a>,
}

/// Where the bytes of a file come from.
pub enum Content<'a> {
    Bytes(&'a [u8]),
    /// A hard link would keep the file alive after its folder is deleted, and wake no watcher.
    CopyOf(PathBuf),
}

impl Content<'_> {
    fn open(&self) -> io::Result<Box<dyn BufRead + '_>> {
        Ok(match self {
            Self::Bytes(bytes) => Box::new(*bytes),
            Self::CopyOf(file) => Box::new(BufReader::with_capacity(PART_BYTES, File::open(file)?)),
        })
    }

    fn is_in(&self, path: &Path) -> io::Result<bool> {
        let (mut own, mut other) = (self.open()?, File::open(path)?);
        let mut found = Vec::new();
        loop {
            let part = own.fill_buf()?;
            if part.is_empty() {
                return Ok(other.read(&mut [0])? == 0);
            }
            found.resize(part.len(), 0);
            other.read_exact(&mut found)?;
            if found != part {
                return Ok(false);
            }
            own.consume(found.len());
        }
    }
}

/// One directory with that layout.
pub struct Layout<'a, D> {
    pub disk: &'a D,
    pub directory: &'a Path,
}

impl<D: Disk> Layout<'_, D> {
    /// Switches to these files of a set unless they are active, and deletes all others at once, as
    /// kubelet does. That deletion wakes a watch on a file, and some programs would take files from
    /// any folder that they find. It also completes what a crash has interrupted.
    pub fn mirror(&self, set: &FileSet, files: &[Entry<'_>]) -> Result<(), WriteError> {
        let names = top_level_names(files.iter().map(|file| file.path));
        if !self.holds(files) {
            self.check_links(&names)?;
            let name = self.next_folder(set);
            let written = self.write_folder(&name, files);
            if let Err(error) = written.and_then(|_| self.switch(&name)) {
                // The disk may be full of what a crash has left.
                let _ = self.remove_folders(&[]);
                return Err(error);
            }
        }
        self.link(&names)?;
        self.clean(&names, &[])
    }

    /// Whether the active folder has exactly these files.
    fn holds(&self, files: &[Entry<'_>]) -> bool {
        let folder = self.directory.join(DATA);
        let is_there = |file: &Entry<'_>| {
            let path = folder.join(file.path);
            fs::metadata(&path).is_ok_and(|of| of.permissions().mode() & 0o7777 == file.mode)
                && file.content.is_in(&path).unwrap_or(false)
        };
        files.iter().all(is_there) && count_files(&folder) == Some(files.len())
    }

    /// The name of the active folder.
    pub fn active_folder(&self) -> Option<PathBuf> {
        fs::read_link(self.directory.join(DATA)).ok()
    }

    /// The name for a new folder. Its last part counts the switches, because a reader that
    /// remembers a path must not find a half-written folder there when a revision returns.
    pub fn next_folder(&self, set: &FileSet) -> PathBuf {
        let active = self.active_folder();
        let count = active.and_then(|name| name.extension()?.to_str()?.parse::<u64>().ok());
        let digest = set.hash.trim_start_matches("sha256:");
        let (revision, digest) = (set.revision, digest.get(..8).unwrap_or(digest));
        let count = count.unwrap_or_default().wrapping_add(1);
        format!("{FOLDER}{revision}.{digest}.{count}").into()
    }

    /// Writes a folder with this name, and returns its path. After an error, it is gone.
    pub fn write_folder(&self, name: &Path, files: &[Entry<'_>]) -> Result<PathBuf, WriteError> {
        if let Some(file) = files.iter().find(|file| !is_inside(file.path)) {
            return Err(WriteError::Path(file.path.display().to_string()));
        }
        self.make_directory()?;
        let folder = self.directory.join(name);
        if let Err(error) = self.fill(&folder, files) {
            // The disk may be full: make room.
            let _ = self.remove_tree(&folder);
            return Err(error);
        }
        Ok(folder)
    }

    fn fill(&self, folder: &Path, files: &[Entry<'_>]) -> Result<(), WriteError> {
        if fs::symlink_metadata(folder).is_ok() {
            self.remove_tree(folder)?;
        }
        let mut folders = BTreeSet::from([folder.to_owned()]);
        for file in files {
            let above = file.path.ancestors().skip(1);
            let above = above.filter(|ancestor| !ancestor.as_os_str().is_empty());
            folders.extend(above.map(|ancestor| folder.join(ancestor)));
        }
        for path in &folders {
            self.make_folder(path)?;
        }
        for file in files {
            self.write_file(&folder.join(file.path), &file.content, file.mode)?;
        }
        if self.disk.is_in_memory(folder) {
            return Ok(());
        }
        // After all writes: the first fsync commits the file system's journal for all of them.
        let written = files.iter().map(|file| folder.join(file.path));
        written.chain(folders).try_for_each(|path| self.sync(&path))
    }

    /// Creates the directory and its parents. Each is renamed into place after its mode is set, so
    /// that a crash leaves none with the wrong mode.
    pub fn make_directory(&self) -> Result<(), WriteError> {
        let place = self.directory.parent().zip(self.directory.file_name());
        let Some((parent, name)) = place.filter(|_| !self.directory.exists()) else {
            return Ok(());
        };
        let above = Layout {
            disk: self.disk,
            directory: parent,
        };
        above.make_directory()?;
        let temporary = parent.join(format!("..{}_tmp", name.display()));
        let create = || {
            if temporary.exists() {
                self.remove_tree(&temporary)?;
            }
            self.make_folder(&temporary)?;
            let renamed = self.disk.rename(&temporary, self.directory);
            renamed.map_err(io_error("rename", self.directory))
        };
        match create() {
            // The tasks of other configs create the same parents.
            Err(_) if self.directory.exists() => Ok(()),
            created => created,
        }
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

    fn write_file(&self, path: &Path, content: &Content<'_>, mode: u32) -> Result<(), WriteError> {
        let mut source = content.open().map_err(io_error("copy to", path))?;
        let mut file = self.disk.create(path).map_err(io_error("create", path))?;
        loop {
            let part = source.fill_buf().map_err(io_error("copy to", path))?;
            let length = part.len();
            if length == 0 {
                let set = self.disk.set_mode(&file, mode);
                return set.map_err(io_error("chmod", path));
            }
            let written = self.disk.write(&mut file, part);
            written.map_err(io_error("write", path))?;
            source.consume(length);
        }
    }

    /// Replaces a file beside the folders, atomically.
    pub fn replace_file(&self, name: &str, bytes: &[u8], mode: u32) -> Result<(), WriteError> {
        self.make_directory()?;
        let [path, next] = self.file_and_successor(name);
        if next.exists() {
            self.remove(&next)?;
        }
        if let Err(error) = self.write_file(&next, &Content::Bytes(bytes), mode) {
            // The disk may be full: make room.
            let _ = self.remove(&next);
            return Err(error);
        }
        self.sync(&next)?;
        self.disk
            .rename(&next, &path)
            .map_err(io_error("rename", &path))
    }

    /// Removes such a file, and what an interrupted replacement has left of it.
    pub fn remove_file(&self, name: &str) -> Result<(), WriteError> {
        for path in self.file_and_successor(name) {
            if path.exists() {
                self.remove(&path)?;
            }
        }
        Ok(())
    }

    fn file_and_successor(&self, name: &str) -> [PathBuf; 2] {
        [name, &format!("{name}_tmp")].map(|name| self.directory.join(name))
    }

    fn sync(&self, path: &Path) -> Result<(), WriteError> {
        let file = File::open(path).map_err(io_error("open", path))?;
        self.disk.sync(&file).map_err(io_error("fsync", path))
    }

    /// Makes the folder with this name the active one.
    pub fn switch(&self, name: &Path) -> Result<(), WriteError> {
        let (next, data) = (self.directory.join(DATA_NEXT), self.directory.join(DATA));
        if fs::symlink_metadata(&next).is_ok() {
            self.remove(&next)?;
        }
        self.disk
            .link(name, &next)
            .map_err(io_error("symlink", &next))?;
        self.disk
            .rename(&next, &data)
            .map_err(io_error("rename", &data))
    }

    /// Finds files in the way of a link before anything is switched.
    pub fn check_links(&self, names: &BTreeSet<&OsStr>) -> Result<(), WriteError> {
        let mut paths = names.iter().map(|name| self.directory.join(name));
        match paths.find(|path| fs::symlink_metadata(path).is_ok() && !is_our_link(path)) {
            Some(path) => Err(WriteError::Foreign(path)),
            None => Ok(()),
        }
    }

    /// Creates those of these links that are missing.
    pub fn link(&self, names: &BTreeSet<&OsStr>) -> Result<(), WriteError> {
        for name in names {
            let path = self.directory.join(name);
            if fs::symlink_metadata(&path).is_err() {
                self.disk
                    .link(&Path::new(DATA).join(name), &path)
                    .map_err(io_error("symlink", &path))?;
            }
        }
        Ok(())
    }

    /// Removes all links but these, and then all folders but the active one and those in `kept`. In
    /// this order, a watcher that the deletion wakes finds no dangling link.
    pub fn clean(&self, names: &BTreeSet<&OsStr>, kept: &[PathBuf]) -> Result<(), WriteError> {
        // A power failure must not keep a removal, but undo the switch before it.
        self.sync(self.directory)?;
        for path in entries(self.directory)? {
            let name = path.file_name().unwrap_or_default();
            if name == DATA_NEXT || (!names.contains(name) && is_our_link(&path)) {
                self.remove(&path)?;
            }
        }
        self.remove_folders(kept)
    }

    /// Removes all folders but the active one and those in `kept`.
    pub fn remove_folders(&self, kept: &[PathBuf]) -> Result<(), WriteError> {
        let active = self.active_folder();
        for path in entries(self.directory)? {
            let name = path.file_name().unwrap_or_default();
            let is_kept = kept.iter().chain(&active).any(|kept| kept.ends_with(name));
            if name.to_string_lossy().starts_with(FOLDER) && !is_kept {
                self.remove_tree(&path)?;
            }
        }
        Ok(())
    }

    pub fn remove_tree(&self, folder: &Path) -> Result<(), WriteError> {
        for entry in fs::read_dir(folder).map_err(io_error("read", folder))? {
            let entry = entry.map_err(io_error("read", folder))?;
            let path = entry.path();
            if entry.file_type().map_err(io_error("stat", &path))?.is_dir() {
                self.remove_tree(&path)?;
            } else {
                self.remove(&path)?;
            }
        }
        self.disk
            .remove_dir(folder)
            .map_err(io_error("rmdir", folder))
    }

    pub fn remove(&self, path: &Path) -> Result<(), WriteError> {
        self.disk.remove(path).map_err(io_error("unlink", path))
    }
}

/// The paths of all that a directory has.
pub fn entries(directory: &Path) -> Result<Vec<PathBuf>, WriteError> {
    let paths = || {
        fs::read_dir(directory)?
            .map(|entry| Ok(entry?.path()))
            .collect()
    };
    let paths: io::Result<_> = paths();
    paths.map_err(io_error("read", directory))
}

/// The names of the links for these files.
pub fn top_level_names<'a>(paths: impl Iterator<Item = &'a Path>) -> BTreeSet<&'a OsStr> {
    paths.filter_map(|path| path.iter().next()).collect()
}

fn is_inside(path: &Path) -> bool {
    let mut parts = path.components();
    parts.all(|part| matches!(part, Component::Normal(_)))
}

fn is_our_link(path: &Path) -> bool {
    fs::read_link(path).is_ok_and(|target| target.starts_with(DATA))
}

fn count_files(folder: &Path) -> Option<usize> {
    let count = |entry: fs::DirEntry| {
        if entry.file_type().ok()?.is_dir() {
            count_files(&entry.path())
        } else {
            Some(1)
        }
    };
    let entries = fs::read_dir(folder).ok()?;
    entries.map(|entry| count(entry.ok()?)).sum()
}
