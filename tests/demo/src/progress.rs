//! Tells the viewer what a step is waiting for.

use std::{
    sync::mpsc::{RecvTimeoutError, sync_channel},
    thread,
    time::{Duration, Instant},
};

const INTERVAL: Duration = Duration::from_secs(3);

/// Awaits a step, and prints a line every few seconds until it ends.
pub async fn waiting_for<T>(what: &'static str, step: impl Future<Output = T>) -> T {
    let (_running, ended) = sync_channel::<()>(0);
    let start = Instant::now();
    // A thread, because some steps block while they run a program.
    thread::spawn(move || {
        while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            println!("   … waiting for {what} ({} s)", start.elapsed().as_secs());
        }
    });
    step.await
}
