//! Writes a directory that shows one set and nothing else, as kubelet's volumes do. Some programs
//! walk all folders of a volume, and would take files from any other set, or from a manifest.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use quorate_crds::head::Bundle;

use super::{AtomicWriter, DATA, FileSet, MANIFEST, WriteError, io_error};
use crate::files::disk::Disk;

impl<D: Disk> AtomicWriter<D> {
    /// Switches to these files unless they are active, and removes all others at once. It also
    /// completes what a crash has interrupted.
    pub(in crate::files) fn mirror(
        &self,
        bundle: &Bundle,
        set: &FileSet,
    ) -> Result<(), WriteError> {
        if holds(&self.directory.join(DATA), bundle) {
            self.link(set)?;
        } else {
            let staged = self.stage_set(bundle, set.clone())?;
            let manifest = staged.folder.join(MANIFEST);
            let removed = self.disk.remove(&manifest);
            removed.map_err(io_error("unlink", &manifest))?;
            self.activate(staged)?;
        }
        self.clean(set, None)
    }
}

/// Whether a folder has exactly these files.
fn holds(folder: &Path, bundle: &Bundle) -> bool {
    count_files(folder) == Some(bundle.files.len())
        && bundle.files.iter().all(|(path, file)| {
            let path = folder.join(path);
            fs::metadata(&path).is_ok_and(|of| of.permissions().mode() & 0o7777 == file.mode)
                && fs::read(&path).is_ok_and(|bytes| bytes == file.bytes)
        })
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
