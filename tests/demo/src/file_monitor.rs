//! Monitors the pods' files. Reads them about twice a millisecond, to detect even short-lived
//! content.

use std::{
    fs,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::Duration,
};

use anyhow::Result;
use k8s_openapi::jiff::Timestamp;
use quorate_harness::wait::wait_for;

/// A change of a file.
#[derive(Clone)]
struct FileSeen {
    pod: usize,
    text: String,
    at: Timestamp,
}

/// Reads the pods' files until it is dropped.
pub struct FileMonitor {
    seen: Arc<Mutex<Vec<FileSeen>>>,
}

impl FileMonitor {
    /// Starts to read one file of each pod. Pods are identified by their index.
    pub fn start(files: Vec<PathBuf>) -> Self {
        let seen = Arc::default();
        let reader = Arc::downgrade(&seen);
        thread::spawn(move || {
            let mut last = vec![String::new(); files.len()];
            while let Some(seen) = reader.upgrade() {
                for (pod, (file, last)) in files.iter().zip(&mut last).enumerate() {
                    // The file does not exist at first, and its directory may have just been
                    // replaced.
                    let Ok(text) = fs::read_to_string(file) else {
                        continue;
                    };
                    if text != *last {
                        last.clone_from(&text);
                        lock(&seen).push(FileSeen {
                            pod,
                            text,
                            at: Timestamp::now(),
                        });
                    }
                }
                drop(seen);
                thread::sleep(Duration::from_micros(500));
            }
        });
        Self { seen }
    }

    /// Returns the pods whose file has had this line since then, in order of time, each with the
    /// first time.
    pub fn readers(&self, line: &str, since: Timestamp) -> Vec<(usize, Timestamp)> {
        let mut readers: Vec<(usize, Timestamp)> = Vec::new();
        for seen in lock(&self.seen)
            .iter()
            .filter(|seen| seen.at >= since && has(&seen.text, line))
        {
            if readers.iter().all(|(pod, _)| *pod != seen.pod) {
                readers.push((seen.pod, seen.at));
            }
        }
        readers
    }

    /// Waits until the files of this many pods have had a line since then.
    pub async fn until(
        &self,
        pods: usize,
        line: &str,
        since: Timestamp,
    ) -> Result<Vec<(usize, Timestamp)>> {
        wait_for(&format!("{pods} pods to read {line:?}"), || async {
            let readers = self.readers(line, since);
            if readers.len() >= pods {
                Ok(readers)
            } else {
                Err(format!("{} do", readers.len()))
            }
        })
        .await
    }

    /// Returns the pods whose file has this line now.
    pub fn now(&self, line: &str) -> Vec<usize> {
        let seen = lock(&self.seen);
        let is_last =
            |index: usize, pod: usize| seen[index + 1..].iter().all(|later| later.pod != pod);
        let last = seen
            .iter()
            .enumerate()
            .filter(|(index, seen)| is_last(*index, seen.pod) && has(&seen.text, line));
        let mut pods: Vec<usize> = last.map(|(_, seen)| seen.pod).collect();
        pods.sort_unstable();
        pods
    }
}

fn has(text: &str, line: &str) -> bool {
    text.lines().any(|found| found == line)
}

fn lock(seen: &Mutex<Vec<FileSeen>>) -> std::sync::MutexGuard<'_, Vec<FileSeen>> {
    // A panic cannot leave the list in an invalid state.
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}
