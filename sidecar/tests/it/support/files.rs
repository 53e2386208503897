//! Damages published files.

use std::{fs, io, os::unix::fs::PermissionsExt, path::Path};

/// Writes a file and keeps its mode. A published one is read-only for everybody but root.
pub fn overwrite(path: &Path, text: impl AsRef<[u8]>) -> io::Result<()> {
    let Ok(before) = fs::metadata(path) else {
        return fs::write(path, text);
    };
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    fs::write(path, text)?;
    fs::set_permissions(path, before.permissions())
}
