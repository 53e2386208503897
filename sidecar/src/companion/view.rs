//! The companion's private directories at the paths where the application finds its files. Without
//! them, `include /etc/nginx/conf.d/*.conf` would check the active files, and pass.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Component, Path},
};

use crate::files::{
    atomic_writer::{MANIFEST, store_of},
    layout::DATA,
};

/// Makes `view/config` look as `files/config` would with `set` active. The directory itself stays,
/// because it may be mounted elsewhere too.
pub fn point(view: &Path, files: &Path, config: &str, set: &Path) -> io::Result<()> {
    let is_name = |path: &Path| {
        matches!(
            path.components().collect::<Vec<_>>()[..],
            [Component::Normal(_)]
        )
    };
    if !is_name(Path::new(config)) || !is_name(set) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    // Resolved now, so that a switch during the command mixes no sets.
    let set = store_of(&files.join(config)).join(set).canonicalize()?;
    let directory = view.join(config);
    fs::create_dir_all(&directory)?;
    for entry in fs::read_dir(&directory)? {
        let path = entry?.path();
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path))?;
    }
    symlink(&set, directory.join(DATA))?;
    for entry in fs::read_dir(&set)? {
        let name = entry?.file_name();
        if name != MANIFEST {
            symlink(Path::new(DATA).join(&name), directory.join(&name))?;
        }
    }
    Ok(())
}
