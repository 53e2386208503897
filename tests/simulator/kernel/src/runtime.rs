//! The Tokio runtime of a process. It never waits, and only the scheduler moves its clock.

use std::{io, mem::ManuallyDrop, sync::Arc, time::Duration};

use tokio::{
    runtime::{Builder, LocalOptions, LocalRuntime},
    sync::Notify,
    time::advance,
};

use crate::{blocking::BlockingPool, since_boot};

pub struct Runtime {
    /// A killed process runs no destructor.
    tokio: ManuallyDrop<LocalRuntime>,
    pub pool: BlockingPool,
    idle: Arc<Notify>,
    /// The time since boot that Tokio's clock stands at.
    time: Duration,
}

impl Runtime {
    pub fn new(program: impl Future<Output = ()> + 'static) -> io::Result<Self> {
        let (mut builder, idle) = (Builder::new_current_thread(), Arc::new(Notify::new()));
        let pool = BlockingPool::of(builder.enable_all().start_paused(true));
        let parks = Arc::clone(&idle);
        // With something woken, Tokio neither waits nor jumps to its next timer.
        builder.on_thread_park(move || parks.notify_waiters());
        let tokio = ManuallyDrop::new(builder.build_local(LocalOptions::default())?);
        tokio.spawn_local(program);
        Ok(Self {
            tokio,
            pool,
            idle,
            time: since_boot(),
        })
    }

    /// Brings the clock to the time of the running process, and runs until all tasks wait.
    pub fn run_until_idle(&mut self) {
        let passed = since_boot().saturating_sub(self.time);
        self.time += passed;
        self.tokio.block_on(async {
            // This yields, and so fires the timers that are due.
            advance(passed).await;
            let time = tokio::time::Instant::now();
            self.idle.notified().await;
            assert!(time.elapsed().is_zero(), "Tokio has moved the clock");
        });
    }
}
