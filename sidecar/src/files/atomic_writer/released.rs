//! Takes over a volume from a sidecar that kept all sets and its state in the config's directory.
//! The application sees no switch, and each step can be repeated after a crash.

use std::path::{Path, PathBuf};

use super::{AtomicWriter, MANIFEST, WriteError, io_error, verify};
use crate::files::{
    disk::Disk,
    layout::{DATA, entries},
};

impl<D: Disk> AtomicWriter<D> {
    /// Moves the saved state and all sets but the active one to the store.
    pub(super) fn move_released_files(&self) -> Result<(), WriteError> {
        if !self.directory.exists() {
            return Ok(());
        }
        let active = self.shown().active_folder();
        for path in entries(&self.directory)? {
            let name = Path::new(path.file_name().unwrap_or_default());
            let is_ours = name.to_string_lossy().starts_with("..") && !path.is_symlink();
            let is_other_set = path.join(MANIFEST).exists() && active.as_deref() != Some(name);
            if is_ours && (path.is_file() || is_other_set) {
                self.stored().make_directory()?;
                let target = self.store.join(name);
                if target.is_dir() {
                    self.stored().remove_tree(&target)?;
                }
                let moved = self.disk.rename(&path, &target);
                moved.map_err(io_error("rename", &path))?;
            }
        }
        Ok(())
    }

    /// Copies the active set to the store, if the directory still has its manifest.
    pub(super) fn copy_released_set(&self, kept: &[PathBuf]) -> Result<(), WriteError> {
        let folder = self.directory.join(DATA);
        let Some((set, name)) = verify(&folder).zip(self.shown().active_folder()) else {
            return Ok(());
        };
        self.stored().make_directory()?;
        self.stored().remove_folders(kept)?;
        self.return_to_shown(&name, &set)?;
        self.shown().remove(&folder.join(MANIFEST))
    }
}
