//! The system calls of a publication, one method each. Tests end the process before any of them, or
//! make any of them fail.

use std::{
    fs::{self, File, OpenOptions, Permissions},
    io::{self, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink},
    path::Path,
};

/// The writing system calls. Files are read directly.
pub trait Disk {
    /// Whether this directory is, or would be, on a tmpfs.
    fn is_in_memory(&self, directory: &Path) -> bool {
        let mut systems = directory.ancestors().flat_map(rustix::fs::statfs);
        // TMPFS_MAGIC, whose type differs between platforms.
        systems
            .next()
            .is_some_and(|system| system.f_type == 0x0102_1994)
    }
    /// mkdir(2).
    ///
    /// # Errors
    /// The system's error, as for every method.
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::create_dir(path)
    }
    /// open(2), exclusively, and without access for others yet.
    fn create(&self, path: &Path) -> io::Result<File> {
        OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)
    }
    /// write(2).
    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<()> {
        file.write_all(bytes)
    }
    /// fchmod(2), of a file or directory.
    fn set_mode(&self, file: &File, mode: u32) -> io::Result<()> {
        file.set_permissions(Permissions::from_mode(mode))
    }
    /// fsync(2), of a file or directory.
    fn sync(&self, file: &File) -> io::Result<()> {
        file.sync_all()
    }
    /// symlink(2).
    fn link(&self, target: &Path, path: &Path) -> io::Result<()> {
        symlink(target, path)
    }
    /// rename(2).
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }
    /// unlink(2).
    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }
    /// rmdir(2).
    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir(path)
    }
}

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {}
