//! Programs of others, which the project's scripts build or install.

use std::{path::PathBuf, process::Command};

use anyhow::{Result, ensure};

use crate::cluster::root;

/// Runs a script of the repository, and returns the path that it prints.
///
/// # Errors
/// When the script fails, with its messages.
pub fn script(name: &str, arguments: &[&str]) -> Result<PathBuf> {
    let output = Command::new(root().join(name)).args(arguments).output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{name}: {errors}");
    Ok(String::from_utf8(output.stdout)?.trim().into())
}

/// Returns the path of a program from Debian's packages.
///
/// # Errors
/// When the program is not available.
pub fn debian(program: &str) -> Result<PathBuf> {
    script("tests/debian.sh", &[program])
}
