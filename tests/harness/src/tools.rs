//! Programs of others, which the project's scripts build or install.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    process::{Command, Stdio},
    sync::{Mutex, PoisonError},
};

use anyhow::{Context, Result, ensure};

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

/// Like [`script`], for a build that many tests need. It runs once in a process, since its checks
/// alone take a moment, and prints its progress.
///
/// # Errors
/// When the script fails.
pub fn built(name: &str, arguments: &[&str]) -> Result<PathBuf> {
    static BUILT: Mutex<BTreeMap<String, PathBuf>> = Mutex::new(BTreeMap::new());
    let line = [&[name], arguments].concat().join(" ");
    let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(path) = built.get(&line) {
        return Ok(path.clone());
    }
    let mut command = Command::new(root().join(name));
    let output = command.args(arguments).stderr(Stdio::inherit()).output();
    let output = output.with_context(|| line.clone())?;
    ensure!(
        output.status.success(),
        "{line} failed; the reason is above"
    );
    let path = PathBuf::from(String::from_utf8(output.stdout)?.trim());
    Ok(built.entry(line).or_insert(path).clone())
}

/// Returns the path of a program from Debian's packages.
///
/// # Errors
/// When the program is not available.
pub fn debian(program: &str) -> Result<PathBuf> {
    script("hack/debian.sh", &[program])
}
