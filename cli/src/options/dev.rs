//! The options of `dev`.

use std::{ffi::OsString, path::PathBuf};

use clap::Args;

/// Arguments of dev.
#[derive(Args, Clone, Debug)]
pub struct DevArgs {
    /// YAML or JSON file, or folder of such files. Can be repeated. Edits take effect at once.
    /// Locks need no manifest.
    #[arg(short, long = "filename", num_args = 1..)]
    pub filename: Vec<PathBuf>,

    /// Folder to write the files to, in a subfolder for each config. Files with values from
    /// Secrets are readable by you alone.
    #[arg(long)]
    pub directory: Option<PathBuf>,

    /// Port of the local API on 127.0.0.1; 0 is any free one. By default 8082, and a free one with
    /// a command.
    #[arg(long)]
    pub port: Option<u16>,

    /// Command to run with QUORATE_URL set, after --. Its end is that of "dev", with its exit code.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}
