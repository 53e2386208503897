//! Prepares the companion's volume, in an init container with the sidecar's image.

use std::{
    env,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
};

use anyhow::{Context, Result};

use crate::files::volume::{Volume, VolumeOptions};

/// Where Kubernetes mounts a pod's token. The companion has a folder of its own there.
const CREDENTIALS: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Copies this program to `file`, and creates what the companion mounts.
pub fn run(file: &Path, volumes: &VolumeOptions) -> Result<()> {
    let prepared = volumes.all().iter().try_for_each(Volume::prepare_checks);
    prepared.context("cannot prepare the companion's copies of the volumes")?;
    create_placeholders();
    install(file).with_context(|| format!("cannot copy this program to {}", file.display()))
}

/// Creates empty files in place of the credentials, because checkers such as `promtool` reject a
/// configuration that names a missing file.
fn create_placeholders() {
    for name in ["token", "ca.crt", "namespace"] {
        // It exists after an interrupted attempt, and most checks work without it.
        let _ = fs::File::create_new(Path::new(CREDENTIALS).join(name))
            .and_then(|file| file.set_permissions(Permissions::from_mode(0o444)));
    }
}

fn install(file: &Path) -> Result<()> {
    let next = file.with_extension("new");
    // An interrupted attempt leaves a file that cannot be overwritten.
    let _ = fs::remove_file(&next);
    fs::copy(env::current_exe()?, &next)?;
    fs::set_permissions(&next, Permissions::from_mode(0o555))?;
    Ok(fs::rename(next, file)?)
}
