//! A small file system that can be full or read-only.

use std::{
    env, fs,
    io::ErrorKind,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, ensure};

use crate::json_api::retry;

/// Is set in the mount namespace of a run.
const ISOLATED: &str = "QUORATE_OWN_MOUNTS";
const BYTES: usize = 8 << 20;

/// Starts this program again in a mount namespace, where that is allowed. So a killed run leaves
/// no mounts behind.
pub fn isolate_mounts() -> Result<()> {
    let unshare = || {
        let mut unshare = Command::new("unshare");
        let is_root = rustix::process::geteuid().is_root();
        unshare
            .arg("--mount")
            .args((!is_root).then_some("--map-root-user"))
            .env(ISOLATED, "1");
        unshare
    };
    if env::var_os(ISOLATED).is_some() || succeed(unshare().arg("true")).is_err() {
        return Ok(());
    }
    Err(unshare()
        .arg(env::current_exe()?)
        .args(env::args_os().skip(1))
        .exec()
        .into())
}

fn succeed(command: &mut Command) -> Result<()> {
    let output = command.output()?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

pub struct Disk(PathBuf);

impl Disk {
    /// Creates a folder, and mounts a disk there if the run has a mount namespace.
    pub fn mount(folder: &Path) -> Result<Option<Self>> {
        fs::create_dir(folder)?;
        if env::var_os(ISOLATED).is_none() {
            return Ok(None);
        }
        let size = format!("size={BYTES}");
        succeed(
            Command::new("mount")
                .args(["-t", "tmpfs", "-o", &size, "faults"])
                .arg(folder),
        )?;
        Ok(Some(Self(folder.to_owned())))
    }

    pub fn set_full(&self, is_full: bool) -> Result<()> {
        let filler = self.0.join("filler");
        if !is_full {
            return Ok(fs::remove_file(filler)?);
        }
        let written = fs::write(filler, vec![0; BYTES + 1]).map_err(|error| error.kind());
        ensure!(
            written == Err(ErrorKind::StorageFull),
            "the disk is not full: {written:?}"
        );
        Ok(())
    }

    pub async fn set_read_only(&self, is_read_only: bool) -> Result<()> {
        let mode = if is_read_only {
            "remount,ro"
        } else {
            "remount,rw"
        };
        // This fails while a file is open for writing.
        retry(|| async { succeed(Command::new("mount").args(["-o", mode]).arg(&self.0)) }).await
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // At the latest, the mount ends with this process.
        let _ = succeed(Command::new("umount").arg("--lazy").arg(&self.0));
    }
}
