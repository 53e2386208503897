//! Runs the work of `spawn_blocking` in order, and only while nothing else runs.

use std::{
    sync::{
        Arc, Barrier,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::runtime::Builder;

/// The one blocking thread of a runtime. It starts with the first job, waits for its turn, does
/// all jobs, and ends.
#[derive(Clone)]
pub struct BlockingPool {
    has_work: Arc<AtomicBool>,
    turn: Arc<Barrier>,
}

impl BlockingPool {
    pub fn of(builder: &mut Builder) -> Self {
        let pool = Self {
            has_work: Arc::default(),
            turn: Arc::new(Barrier::new(2)),
        };
        let Self { has_work, turn } = pool.clone();
        let meet = move || {
            turn.wait();
        };
        builder
            .max_blocking_threads(1)
            .thread_keep_alive(Duration::ZERO)
            // Unlike the other hooks, this one runs on the thread that spawns.
            .thread_name_fn(move || {
                has_work.store(true, Ordering::SeqCst);
                "blocking".to_owned()
            })
            .on_thread_start(meet.clone())
            .on_thread_stop(meet);
        pool
    }

    /// Runs all jobs, and returns whether there were any.
    pub fn run(&self) -> bool {
        let has_work = self.has_work.swap(false, Ordering::SeqCst);
        if has_work {
            self.turn.wait();
            self.turn.wait();
        }
        has_work
    }
}
