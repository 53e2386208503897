//! Runs unchanged Tokio programs as simulated processes: one at a time, in virtual time.
//!
//! Each process has a runtime and clocks of its own, and can be stopped and killed. It runs until
//! its runtime would wait. Then time jumps to the next moment at which a process has work.
//!
//! For tests only: a failure of the system panics.

mod blocking;
#[allow(unsafe_code)]
mod fork;
#[allow(unsafe_code)]
mod system;

use std::{mem::ManuallyDrop, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::runtime::{Builder, LocalOptions, LocalRuntime};

use blocking::BlockingPool;
pub use fork::{Child, fork};
pub use system::{Clock, EPOCH, fill_random, now, since_boot};

/// A handle of a process.
#[derive(Clone)]
pub struct Process(Arc<Mutex<State>>);

struct State {
    clock: Clock,
    is_alive: bool,
    wakes_at: Duration,
    stopped_until: Duration,
}

impl Process {
    /// Creates a process that has no program yet.
    pub fn new(clock: Clock) -> Self {
        Self(Arc::new(Mutex::new(State {
            clock,
            is_alive: true,
            wakes_at: Duration::ZERO,
            stopped_until: Duration::ZERO,
        })))
    }

    /// Ends the process as SIGKILL does: no destructor runs.
    pub fn kill(&self) {
        self.0.lock().is_alive = false;
    }

    /// Returns whether the process was not killed, and its program has not returned.
    pub fn is_alive(&self) -> bool {
        self.0.lock().is_alive
    }

    /// Stops the process as SIGSTOP does: its clocks go on.
    pub fn stop_until(&self, time: Duration) {
        self.0.lock().stopped_until = time;
    }

    /// Returns whether the process is stopped, and will continue.
    pub fn is_stopped(&self) -> bool {
        self.is_alive() && self.0.lock().stopped_until >= now()
    }

    /// Lets the process run. Whoever wakes one of its tasks from outside must call this.
    pub fn wake(&self) {
        self.0.lock().wakes_at = Duration::ZERO;
    }

    /// Returns the process's clock.
    pub fn clock(&self) -> Clock {
        self.0.lock().clock
    }

    /// Steps the wall clock to this many seconds ahead.
    pub fn set_wall_offset(&self, seconds: i64) {
        self.0.lock().clock.wall_offset = seconds;
    }

    fn due(&self) -> Duration {
        let state = self.0.lock();
        state.wakes_at.max(state.stopped_until)
    }
}

/// The scheduler. A real process has only one: see [`fork`].
pub struct Kernel {
    processes: Vec<(Process, ManuallyDrop<LocalRuntime>, BlockingPool)>,
}

impl Kernel {
    /// Takes over clocks and randomness. The calling thread must not have made a hash map yet.
    pub fn boot(seed: u64) -> Self {
        system::take_over(seed);
        Self {
            processes: Vec::new(),
        }
    }

    /// Gives a process its program.
    pub fn spawn(&mut self, process: &Process, program: impl Future<Output = ()> + 'static) {
        system::switch_to(process.clock());
        let mut builder = Builder::new_current_thread();
        let pool = BlockingPool::of(builder.enable_all());
        let runtime = builder.build_local(LocalOptions::default());
        let (runtime, own) = (runtime.expect("a runtime"), process.clone());
        runtime.spawn_local(async move {
            program.await;
            own.kill();
        });
        self.processes
            .push((process.clone(), ManuallyDrop::new(runtime), pool));
    }

    /// Runs the next process until it waits. If none has work by `limit`, advances the time to
    /// that, and returns false.
    pub fn step(&mut self, limit: Duration) -> bool {
        self.processes.retain(|(process, ..)| process.is_alive());
        let next = self.processes.iter().min_by_key(|(one, ..)| one.due());
        let Some((process, runtime, pool)) = next.filter(|(one, ..)| one.due() <= limit) else {
            system::advance_to(limit);
            return false;
        };
        system::advance_to(process.due());
        system::switch_to(process.clock());
        let wakes_at = runtime.block_on(system::until_idle());
        process.0.lock().wakes_at = wakes_at;
        if pool.run() {
            process.wake();
        }
        true
    }
}
