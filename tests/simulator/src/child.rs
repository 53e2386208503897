//! Runs a seed in a child process, and collects its report.

use std::{
    fs, io,
    path::{self, Path, PathBuf},
    process::{self, Command, Stdio},
};

use quorate_sim_kernel::host;
use tempfile::TempDir;

use crate::{Options, trace::Report};

pub const REPORT_FILE: &str = "report.json";

/// Returns the path of libfaketime, and installs it if necessary.
pub fn libfaketime() -> io::Result<PathBuf> {
    let output = Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../hack/faketime.sh"
    ))
    .output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    if output.status.success() {
        Ok(printed.trim().into())
    } else {
        Err(io::Error::other(printed.trim()))
    }
}

pub struct Child {
    process: process::Child,
    /// Its working directory. Paths get into reports, so they are relative.
    folder: TempDir,
}

impl Child {
    pub fn start(seed: u64, options: &Options, libfaketime: &Path) -> io::Result<Self> {
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
        let mut command = host::command(libfaketime, folder.path(), seed)?;
        command.arg(format!("--child={seed}"));
        if options.seed.is_some() {
            command.arg(format!("--seed={seed}"));
        } else {
            command.stdout(Stdio::null()).stderr(Stdio::null());
        }
        if let Some(file) = &options.history {
            command.arg("--history").arg(path::absolute(file)?);
        }
        let process = command.spawn()?;
        Ok(Self { process, folder })
    }

    pub fn wait(mut self) -> io::Result<Report> {
        let status = self.process.wait()?;
        if !status.success() {
            return Err(io::Error::other(status.to_string()));
        }
        let report = fs::read(self.folder.path().join(REPORT_FILE))?;
        Ok(serde_json::from_slice(&report)?)
    }
}
