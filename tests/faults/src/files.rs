//! Reads the files of a pod as its application would, without the sidecar's code.

use std::{fs, os::unix::fs::MetadataExt, path::PathBuf};

use quorate_crds::head::hex;
use quorate_testing::history::{Event, Files};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::history::History;

pub struct FileReader {
    /// The link `..data`.
    pub data: PathBuf,
    last: Files,
    last_link: Option<(u64, i64)>,
}

impl FileReader {
    pub fn new(pod: &str, config: &str, data: PathBuf) -> Self {
        let last = Files {
            pod: pod.into(),
            config: config.into(),
            set: None,
            pin: None,
        };
        Self {
            data,
            last,
            last_link: None,
        }
    }

    /// Identifies the link itself, since a pod may return to an earlier target.
    fn link(&self) -> Option<(u64, i64)> {
        let link = fs::symlink_metadata(&self.data).ok()?;
        Some((link.ino(), link.ctime_nsec()))
    }

    pub fn has_switched(&self) -> bool {
        self.link() != self.last_link
    }

    /// Records the files if they have changed. A reading across a switch proves nothing.
    pub fn read(&mut self, history: &History) {
        self.last_link = self.link();
        let set = self.verified();
        if !self.has_switched() && set != self.last.set {
            self.last.set = set;
            history.record(Event::Files(self.last.clone()));
        }
    }

    fn verified(&self) -> Option<(i64, String)> {
        let read = |name: &str| fs::read(self.data.join(name)).ok();
        let manifest: Value = serde_json::from_slice(&read("..manifest.json")?).ok()?;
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
