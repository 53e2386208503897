//! Ports for servers that cannot choose one themselves, such as kube-apiserver.
//!
//! A port that was free a moment ago may be taken when the server binds it: the kernel gives ports
//! to outgoing connections, and other tests start servers at the same time. So these ports are
//! below those of outgoing connections (`ip_local_port_range`), and locked for other processes.

use std::{
    env,
    fs::{self, File},
    net::TcpListener,
    ops::Range,
    path::PathBuf,
    process,
    sync::{Mutex, PoisonError},
};

use anyhow::{Context, Result, ensure};

/// Above the ports of well-known servers, and below Kubernetes' node ports.
const PORTS: Range<u16> = 10_000..30_000;

/// The locks of this process, by port. They last until it ends, so that a server can be restarted
/// on its port.
static LOCKS: Mutex<Vec<(u16, File)>> = Mutex::new(Vec::new());

/// Each user has a folder, because nobody else could write to one that root has made.
fn lock_folder() -> PathBuf {
    let user = rustix::process::geteuid().as_raw();
    env::temp_dir().join(format!("quorate-ports-{user}"))
}

/// Returns ports on which no other server listens or will listen while this process runs.
///
/// # Errors
/// Fails when all ports are taken, or the folder of their locks cannot be written.
pub fn reserve(count: usize) -> Result<Vec<u16>> {
    let folder = lock_folder();
    fs::create_dir_all(&folder).with_context(|| folder.display().to_string())?;
    let mut locks = LOCKS.lock().unwrap_or_else(PoisonError::into_inner);
    // Processes begin at different ports, so that they seldom meet.
    let start = process::id() as usize * 97 + locks.len();
    let mut reserved = Vec::new();
    for offset in 0..PORTS.len() {
        if reserved.len() == count {
            break;
        }
        let index = (start + offset) % PORTS.len();
        let port = PORTS.start + u16::try_from(index)?;
        if locks.iter().any(|(own, _)| *own == port) {
            continue;
        }
        let lock = File::create(folder.join(port.to_string()))?;
        // A server of somebody else may listen without a lock.
        if lock.try_lock().is_ok() && TcpListener::bind(("127.0.0.1", port)).is_ok() {
            locks.push((port, lock));
            reserved.push(port);
        }
    }
    ensure!(reserved.len() == count, "no free port in {PORTS:?}");
    Ok(reserved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reserved_port_is_given_once_and_locked() {
        let ports = [reserve(3).unwrap(), reserve(2).unwrap()].concat();
        let lock = lock_folder();
        for (index, port) in ports.iter().enumerate() {
            assert!(PORTS.contains(port) && !ports[..index].contains(port));
            let other = File::open(lock.join(port.to_string())).unwrap();
            assert!(other.try_lock().is_err(), "{port} is not locked");
        }
    }
}
