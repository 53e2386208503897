//! Reads the files of a pod as its application would, without the sidecar's code.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use quorate_crds::head::hex;
use quorate_testing::history::{Event, Files};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::history::History;

pub struct FileReader {
    /// The link `..data`.
    pub data: PathBuf,
    /// The same link in the sidecar's store, which has the manifest.
    pub stored: PathBuf,
    last: Files,
    last_link: [Option<(u64, i64)>; 2],
}

impl FileReader {
    pub fn new(pod: &str, config: &str, directory: &Path) -> Self {
        let last = Files {
            pod: pod.into(),
            config: config.into(),
            set: None,
            pin: None,
        };
        Self {
            data: directory.join(config).join("..data"),
            stored: directory.join(format!("..store.{config}/..data")),
            last,
            last_link: [None; 2],
        }
    }

    /// Identifies the links themselves, since a pod may return to an earlier target.
    fn link(&self) -> [Option<(u64, i64)>; 2] {
        [&self.data, &self.stored].map(|path| {
            let link = fs::symlink_metadata(path).ok()?;
            Some((link.ino(), link.ctime_nsec()))
        })
    }

    /// Whether the directory has yet to follow the store. The name of each folder has the start of
    /// its hash.
    fn is_behind(&self) -> bool {
        let [shown, stored] = [&self.data, &self.stored].map(|path| {
            let name = fs::read_link(path).ok()?;
            Some(name.to_str()?.rsplit('.').nth(1)?.to_owned())
        });
        shown != stored
    }

    pub fn has_switched(&self) -> bool {
        self.link() != self.last_link
    }

    /// Records the files if they have changed. A reading across a switch proves nothing.
    pub fn read(&mut self, history: &History) {
        self.last_link = self.link();
        let set = self.verified();
        if !self.is_behind() && !self.has_switched() && set != self.last.set {
            self.last.set = set;
            history.record(Event::Files(self.last.clone()));
        }
    }

    fn verified(&self) -> Option<(i64, String)> {
        let read = |name: &str| fs::read(self.data.join(name)).ok();
        let manifest: Value =
            serde_json::from_slice(&fs::read(self.stored.join("..manifest.json")).ok()?).ok()?;
        for file in manifest["files"].as_array()? {
            if file["sha256"] != hex(&Sha256::digest(read(file["path"].as_str()?)?)) {
                return None;
            }
        }
        Some((
            manifest["revision"].as_i64()?,
            manifest["hash"].as_str()?.to_owned(),
        ))
    }
}
