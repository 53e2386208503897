//! Waits for conditions, with a deadline, instead of sleeping.

use std::{future::Future, time::Duration};

use anyhow::bail;
use tokio::time::{Instant, sleep};

/// The time limit for any step on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(60);
const SHORTEST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// Polls until `ask` succeeds, and returns its result. A slow `ask` and a long wait poll less
/// often, which leaves the processors to what is awaited. So this may return a tenth too late.
///
/// # Errors
/// When it does not succeed within [`DEADLINE`], with the last error.
pub async fn wait_for<T, F: Future<Output = Result<T, String>>>(
    what: &str,
    mut ask: impl FnMut() -> F,
) -> anyhow::Result<T> {
    let start = Instant::now();
    loop {
        let asked = Instant::now();
        match ask().await {
            Ok(answer) => return Ok(answer),
            Err(why) if start.elapsed() > DEADLINE => {
                bail!("waited {} s for {what}: {why}", DEADLINE.as_secs())
            }
            Err(_) => {
                let pause = (asked.elapsed() * 4).max(start.elapsed() / 10);
                sleep(pause.clamp(SHORTEST_PAUSE, LONGEST_PAUSE)).await;
            }
        }
    }
}
