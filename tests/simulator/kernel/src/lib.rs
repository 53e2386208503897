//! Runs unchanged Tokio programs as simulated processes: one at a time, in virtual time.
//!
//! Each process has a runtime and clocks of its own, and can be stopped and killed. It runs until
//! its runtime would wait. Then time jumps to the next moment at which a process may have work.
//!
//! For tests only: a failure of the system panics.
#![allow(
    clippy::expect_used,
    clippy::missing_panics_doc,
    clippy::must_use_candidate
)]

mod blocking;
pub mod host;
mod runtime;
mod system;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;

use host::WallClock;
use runtime::Runtime;
pub use system::{Clock, EPOCH, fill_random, now, since_boot};

/// Tokio does not tell when its next timer is due. So an idle process gets turns at intervals that
/// double between these two, and a timer may be that late, as on a busy machine.
const SHORTEST_NAP: Duration = Duration::from_millis(1);
const LONGEST_NAP: Duration = Duration::from_millis(32);

/// A handle of a process.
#[derive(Clone)]
pub struct Process(Arc<Mutex<State>>);

struct State {
    clock: Clock,
    is_alive: bool,
    wakes_at: Duration,
    next_nap: Duration,
    stopped_until: Duration,
}

impl Process {
    /// Creates a process that has no program yet.
    pub fn new(clock: Clock) -> Self {
        Self(Arc::new(Mutex::new(State {
            clock,
            is_alive: true,
            wakes_at: Duration::ZERO,
            next_nap: SHORTEST_NAP,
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
        let mut state = self.0.lock();
        (state.wakes_at, state.next_nap) = (Duration::ZERO, SHORTEST_NAP);
    }

    /// Returns the process's clock.
    pub fn clock(&self) -> Clock {
        self.0.lock().clock
    }

    /// Steps the wall clock to this many seconds ahead.
    pub fn set_wall_offset(&self, seconds: i64) {
        self.0.lock().clock.wall_offset = seconds;
    }

    fn nap(&self) {
        let mut state = self.0.lock();
        state.wakes_at = now() + state.next_nap;
        state.next_nap = LONGEST_NAP.min(state.next_nap * 2);
    }

    fn due(&self) -> Duration {
        let state = self.0.lock();
        state.wakes_at.max(state.stopped_until)
    }
}

/// The scheduler. A real process has only one: see [`host`].
pub struct Kernel {
    processes: Vec<(Process, Runtime)>,
    wall_clock: WallClock,
}

impl Kernel {
    /// Takes over clocks and randomness, within [`host::run`].
    pub fn boot(seed: u64) -> Self {
        system::seed(seed);
        Self {
            processes: Vec::new(),
            wall_clock: WallClock::open().expect("the file of the wall clock"),
        }
    }

    /// Gives a process its program.
    pub fn spawn(&mut self, process: &Process, program: impl Future<Output = ()> + 'static) {
        system::switch_to(process.clock());
        let own = process.clone();
        let runtime = Runtime::new(async move {
            program.await;
            own.kill();
        });
        self.processes
            .push((process.clone(), runtime.expect("a runtime")));
    }

    /// Runs the next process until it waits. If none is due by `limit`, advances the time to
    /// that, and returns false.
    pub fn step(&mut self, limit: Duration) -> bool {
        self.processes.retain(|(process, ..)| process.is_alive());
        let next = self.processes.iter_mut().min_by_key(|(one, ..)| one.due());
        let Some((process, runtime)) = next.filter(|(one, ..)| one.due() <= limit) else {
            system::advance_to(limit);
            return false;
        };
        system::advance_to(process.due());
        system::switch_to(process.clock());
        self.wall_clock.set(system::wall()).expect("a wall clock");
        runtime.run_until_idle();
        process.nap();
        if runtime.pool.run() {
            process.wake();
        }
        true
    }
}
