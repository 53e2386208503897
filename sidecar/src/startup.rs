//! The file that lets the other containers start, in a pod without a startup probe.
//! docs/adr/066-startup-hook.md has the reasons.

use std::{fs, path::Path, thread, time::Duration};

use anyhow::Context;

use crate::Shared;

/// What the `fileKeyRef` of each container reads. kubelet takes no incomplete line for a value.
const CONTENT: &str = "QUORATE_STARTED='.'\n";

/// How often the hook looks for the file, and the time in between. During a hook, kubelet neither
/// shows the sidecar's log nor deletes the pod.
const LOOKS: (u32, Duration) = (1500, Duration::from_millis(2));

/// Writes the file as soon as `/readyz` succeeds.
///
/// # Errors
/// When the file cannot be written.
pub async fn announce(shared: &Shared) -> anyhow::Result<()> {
    let file = shared.options.started_file.as_deref();
    let Some(file) = file.filter(|file| !is_announced(file)) else {
        return Ok(());
    };
    shared.health.until_ready().await;
    fs::write(file, CONTENT)
        .with_context(|| format!("--started-file {}: cannot write this file", file.display()))
}

/// The `postStart` hook. It never fails, since kubelet would kill the sidecar.
pub fn wait(file: &Path) {
    for _ in (0..LOOKS.0).take_while(|_| !is_announced(file)) {
        thread::sleep(LOOKS.1);
    }
}

fn is_announced(file: &Path) -> bool {
    fs::read_to_string(file).is_ok_and(|text| text == CONTENT)
}
