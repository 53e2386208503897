//! Replaces the three functions of libc by which a Tokio program learns anything unrepeatable. The
//! linker prefers these definitions, also for the standard library.

use std::{
    cell::Cell,
    future::poll_fn,
    task::{Poll, Waker},
    time::Duration,
};

use libc::{c_int, c_uint, clockid_t, epoll_event, timespec};
use parking_lot::Mutex;

/// The true wall-clock time at the start, in seconds since 1970.
pub const EPOCH: i64 = 1_800_000_000;

/// The time that a turn of a process takes. Without it, polling a clock would never end.
const TURN: Duration = Duration::from_micros(1);

/// The clocks of a process.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The rate of the monotonic clock.
    pub rate: f64,
    /// How many seconds the wall clock is ahead.
    pub wall_offset: i64,
}

impl Clock {
    /// Clocks that are right.
    pub const EXACT: Self = Self {
        rate: 1.0,
        wall_offset: 0,
    };
}

struct System {
    now: Duration,
    /// The clock of the running process.
    clock: Clock,
    random: u64,
}

static SYSTEM: Mutex<System> = Mutex::new(System {
    now: Duration::ZERO,
    clock: Clock::EXACT,
    random: 0,
});

thread_local! {
    static IS_SCHEDULER: Cell<bool> = const { Cell::new(false) };
    static ON_IDLE: Cell<Option<Waker>> = const { Cell::new(None) };
    static IDLE_UNTIL: Cell<Option<Duration>> = const { Cell::new(None) };
}

pub fn take_over(seed: u64) {
    SYSTEM.lock().random = seed;
    IS_SCHEDULER.set(true);
}

/// Returns the true time since the start.
pub fn now() -> Duration {
    SYSTEM.lock().now
}

pub fn advance_to(time: Duration) {
    let mut system = SYSTEM.lock();
    system.now = system.now.max(time);
}

pub fn switch_to(clock: Clock) {
    let mut system = SYSTEM.lock();
    system.clock = clock;
    system.now += TURN;
}

/// Returns the monotonic time of the running process, whose machine has been up for a day.
pub fn since_boot() -> Duration {
    let system = SYSTEM.lock();
    Duration::from_secs(86_400) + system.now.mul_f64(system.clock.rate)
}

/// Fills a buffer from the seed, by SplitMix64.
pub fn fill_random(buffer: &mut [u8]) {
    let mut system = SYSTEM.lock();
    for chunk in buffer.chunks_mut(8) {
        system.random = system.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = system.random;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        chunk.copy_from_slice(&(bits ^ (bits >> 31)).to_le_bytes()[..chunk.len()]);
    }
}

/// Ends when all tasks of the runtime wait. Returns the time of its next timer.
pub fn until_idle() -> impl Future<Output = Duration> {
    poll_fn(|context| {
        ON_IDLE.set(Some(context.waker().clone()));
        IDLE_UNTIL.take().map_or(Poll::Pending, Poll::Ready)
    })
}

/// Returns to the scheduler instead of waiting. No socket is ever ready.
#[unsafe(no_mangle)]
extern "C" fn epoll_wait(_: c_int, _: *mut epoll_event, _: c_int, milliseconds: c_int) -> c_int {
    let rate = SYSTEM.lock().clock.rate;
    let until = match u64::try_from(milliseconds) {
        Ok(0) => {
            SYSTEM.lock().now += TURN;
            return 0;
        }
        Ok(wait) => now() + Duration::from_millis(wait).div_f64(rate),
        Err(_) => Duration::MAX,
    };
    IDLE_UNTIL.set(Some(until));
    if let Some(scheduler) = ON_IDLE.take() {
        scheduler.wake();
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(id: clockid_t, result: *mut timespec) -> c_int {
    let (offset, time) = if id == libc::CLOCK_REALTIME {
        let system = SYSTEM.lock();
        (EPOCH + system.clock.wall_offset, system.now)
    } else if IS_SCHEDULER.get() {
        (0, since_boot())
    } else {
        // A blocking thread gives this time to the real kernel, as the deadline of a wait.
        // SAFETY: the arguments are the caller's.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, id, result) } as c_int;
    };
    let time = timespec {
        tv_sec: offset + time.as_secs() as i64,
        tv_nsec: time.subsec_nanos().into(),
    };
    // SAFETY: the caller provides room for a timespec.
    unsafe { result.write(time) };
    0
}

/// Seeds hash maps, and through them Tokio's `select!`.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _: c_uint) -> isize {
    let mut bytes = vec![0; length];
    fill_random(&mut bytes);
    // SAFETY: the caller provides room for `length` bytes.
    unsafe { buffer.copy_from(bytes.as_ptr(), length) };
    length as isize
}
