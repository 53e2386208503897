//! A process in a pod, and the mark by which its kubelet's report proves its end.
//!
//! The kubelet gives each instance of a container a new termination log, and publishes its content
//! when that instance has terminated. So a random id in it tells the instance from earlier and
//! later ones, without any clock.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
    path::Path,
};

use serde::{Deserialize, Serialize};

use crate::Random;

/// The default of a container's `terminationMessagePath`.
pub const TERMINATION_LOG: &str = "/dev/termination-log";
/// The text before the id of an instance, which ends its line.
const MARK: &str = "quorate-instance ";
/// The kubelet publishes this many bytes from the end of the log.
const PUBLISHED_BYTES: u64 = 4096;

/// A process, identified in the way its kubelet does.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Process {
    /// The pod's name.
    pub pod: String,
    /// The pod's uid.
    pub uid: String,
    /// The container's name. With it, the termination messages of other containers prove nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
    /// The random id in the termination log of the container's instance. Without one, only the end
    /// of the pod proves the end of the process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
}

impl Process {
    /// Describes a process in this container of this pod.
    #[must_use]
    pub const fn of_pod(pod: String, uid: String, container: Option<String>) -> Self {
        Self {
            pod,
            uid,
            container,
            instance: None,
        }
    }

    /// Ties the current process to its container's instance, by an id in the termination log, which
    /// is usually [`TERMINATION_LOG`]. The processes of an instance share the id, so that the log
    /// does not grow.
    ///
    /// # Errors
    /// If the log does not exist, or cannot be written. The process then stays tied to its pod.
    pub fn mark_instance(&mut self, termination_log: impl AsRef<Path>) -> io::Result<()> {
        let mut log = File::options()
            .read(true)
            .append(true)
            .open(termination_log)?;
        let start = log.metadata()?.len().saturating_sub(PUBLISHED_BYTES);
        log.seek(SeekFrom::Start(start))?;
        let mut published = Vec::new();
        (&log).take(PUBLISHED_BYTES).read_to_end(&mut published)?;
        if let Some(id) = instances(&String::from_utf8_lossy(&published)).next() {
            self.instance = Some(id.to_owned());
            return Ok(());
        }
        let id = Random::from_system()?.id();
        log.write_all(format!("{MARK}{id}\n").as_bytes())?;
        self.instance = Some(id);
        Ok(())
    }

    /// Returns whether this is the termination message of the instance that ran the process.
    #[must_use]
    pub fn is_marked_in(&self, message: &str) -> bool {
        instances(message).any(|id| self.instance.as_deref() == Some(id))
    }

    /// Returns whether an instance can have this id: 16 to 64 letters, digits and hyphens.
    #[must_use]
    pub fn is_instance_id(id: &str) -> bool {
        (16..=64).contains(&id.len()) && id.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    }
}

/// Returns the ids in a termination message. The kubelet may put a text before the first line.
fn instances(message: &str) -> impl Iterator<Item = &str> {
    let marked = message.lines().filter_map(|line| line.rsplit_once(MARK));
    marked
        .map(|(_, id)| id)
        .filter(|id| Process::is_instance_id(id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn each_termination_log_gets_one_id_of_its_own() {
        let log = std::env::temp_dir().join(Random::from_system().unwrap().id());
        let start = || {
            let mut process = Process::of_pod("p".into(), "u".into(), None);
            process.mark_instance(&log).map(|()| process)
        };
        assert!(
            start().is_err(),
            "no kubelet would read a log that is created here"
        );
        fs::write(&log, "the application's text").unwrap();
        let (first, sibling) = (start().unwrap(), start().unwrap());
        let message = fs::read_to_string(&log).unwrap();
        assert!(message.starts_with("the application's text") && message.lines().count() == 1);
        assert!(first.is_marked_in(&message) && sibling.is_marked_in(&message));
        fs::write(&log, "").unwrap();
        assert!(!start().unwrap().is_marked_in(&message));
        fs::remove_file(log).unwrap();
    }
}
