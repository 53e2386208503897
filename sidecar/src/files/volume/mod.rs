//! A place that shows a config's active set: its directory, that of `mount.CONFIG`, or a ConfigMap
//! or Secret volume of the pod that the config replaces. It gets a copy of each active set, with
//! the names and modes that the volume asked for, and in kubelet's layout.

mod checked;
mod options;

use std::{
    fs,
    path::{Path, PathBuf},
};

pub use options::VolumeOptions;

use super::{
    atomic_writer::{FileSet, WriteError, io_error},
    disk::Disk,
    layout::{Content, Entry, Layout},
};

/// A replaced volume.
#[derive(Clone, Debug, Default)]
pub struct Volume {
    name: String,
    pub(crate) config: String,
    mode: u32,
    /// Whether files have the modes of the config instead.
    keeps_modes: bool,
    /// Whether its readers have the sidecar's user.
    is_private: bool,
    is_optional: bool,
    items: Vec<Item>,
    sub_paths: Vec<PathBuf>,
    mount_points: Vec<PathBuf>,
    directory: PathBuf,
    /// The companion's copy.
    checked: PathBuf,
}

/// A file of the config, as the volume has it.
#[derive(Clone, Debug)]
struct Item {
    file: String,
    mode: u32,
    path: PathBuf,
}

impl Volume {
    /// Returns a directory with all files of a config, as they are.
    pub(crate) fn plain(directory: PathBuf) -> Self {
        Self {
            keeps_modes: true,
            directory,
            ..Self::default()
        }
    }

    /// The sidecar cannot give files away, so programs of other users read them as members of their
    /// group.
    const fn mode_of(&self, item: &Item) -> u32 {
        let runs = if item.mode & 0o101 == 0 { 0 } else { 0o010 };
        if self.keeps_modes {
            item.mode
        } else if self.is_private {
            item.mode | 0o400
        } else {
            item.mode | 0o440 | runs
        }
    }

    /// Returns the volume's files for a set.
    fn files(&self, set: &FileSet) -> Vec<Item> {
        let mut files = self.items.clone();
        files.retain(|item| set.files.iter().any(|file| file.path == item.file));
        if self.items.is_empty() {
            files.extend(set.files.iter().map(|file| Item {
                file: file.path.clone(),
                mode: if self.keeps_modes {
                    file.mode
                } else {
                    self.mode
                },
                path: PathBuf::from(&file.path),
            }));
        }
        // As with kubelet, the directory of a mount point takes the place of a link.
        files.retain(|item| {
            let mut taken = self.mount_points.iter();
            !taken.any(|other| other.iter().next() == item.path.iter().next())
        });
        files
    }

    /// Says which file a set lacks. Without it, kubelet would not start the pod, or would mount an
    /// empty directory in its place.
    pub(crate) fn lack(&self, set: &FileSet) -> Option<String> {
        let files = self.files(set);
        let mut keys = self.items.iter().map(|item| &item.file);
        let key = keys.find(|key| set.files.iter().all(|file| file.path != **key));
        let mut paths = self.sub_paths.iter();
        let path = paths.find(|path| files.iter().all(|item| !item.path.starts_with(path)));
        let missing = key.map(Path::new).or(path.map(PathBuf::as_path));
        let missing = missing.filter(|_| !self.is_optional)?.display();
        Some(format!(
            "the volume {} needs the file {missing}: add it to the config",
            self.name
        ))
    }

    /// Switches the volume to the set in this folder, unless that changes none of its files.
    pub(super) fn follow(
        &self,
        disk: &impl Disk,
        folder: &Path,
        set: &FileSet,
    ) -> Result<(), WriteError> {
        for path in &self.mount_points {
            let path = self.directory.join(path);
            fs::create_dir_all(&path).map_err(io_error("mkdir", &path))?;
        }
        let items = self.files(set);
        let files = items.iter().map(|item| Entry {
            path: &item.path,
            mode: self.mode_of(item),
            content: Content::CopyOf(folder.join(&item.file)),
        });
        let directory = &self.directory;
        Layout { disk, directory }.mirror(set, &files.collect::<Vec<_>>())
    }
}
