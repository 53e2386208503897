//! The copy of a replaced volume that the companion mounts where the application has the volume.
//!
//! A `subPath` mount is bound to an inode, and the companion starts only once. So these files exist
//! before it does, and are overwritten in place. No command runs meanwhile.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt,
    path::Path,
};

use super::{Item, Volume};
use crate::files::atomic_writer::{FileSet, MANIFEST};

impl Volume {
    /// Creates what kubelet mounts into the companion. It would create a directory for a file.
    pub(crate) fn prepare_checks(&self) -> io::Result<()> {
        fs::create_dir_all(&self.checked)?;
        for path in &self.mount_points {
            fs::create_dir_all(self.checked.join(path))?;
        }
        for path in &self.sub_paths {
            let is_below = |item: &Item| item.path != *path && item.path.starts_with(path);
            let target = self.checked.join(path);
            if self.items.iter().any(is_below) {
                fs::create_dir_all(target)?;
            } else if !target.exists() {
                overwrite(&target, &[], 0o644)?;
            }
        }
        Ok(())
    }

    /// Shows the companion the set in this folder.
    pub(crate) fn show_to_checks(&self, folder: &Path) -> io::Result<()> {
        // Resolved now, so that no sets are mixed.
        let folder = folder.canonicalize()?;
        let set: FileSet = serde_json::from_slice(&fs::read(folder.join(MANIFEST))?)?;
        let files = self.files(&set);
        self.remove_others(Path::new(""), &files)?;
        for item in files {
            let bytes = fs::read(folder.join(&item.file))?;
            overwrite(&self.checked.join(&item.path), &bytes, self.mode_of(&item))?;
        }
        Ok(())
    }

    fn remove_others(&self, folder: &Path, files: &[Item]) -> io::Result<()> {
        for entry in fs::read_dir(self.checked.join(folder))? {
            let entry = entry?;
            let path = folder.join(entry.file_name());
            let mut mounted = self.sub_paths.iter().chain(&self.mount_points);
            let is_mounted = mounted.any(|other| other.starts_with(&path));
            if entry.file_type()?.is_dir() {
                self.remove_others(&path, files)?;
                if !is_mounted && fs::read_dir(entry.path())?.next().is_none() {
                    fs::remove_dir(entry.path())?;
                }
            } else if files.iter().all(|item| item.path != path) {
                if is_mounted {
                    overwrite(&entry.path(), &[], 0o644)?;
                } else {
                    fs::remove_file(entry.path())?;
                }
            }
        }
        Ok(())
    }
}

fn overwrite(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    if path.exists() {
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
    } else if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::write(path, bytes)?;
    fs::set_permissions(path, Permissions::from_mode(mode))
}
