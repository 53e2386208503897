//! Virtual time and seeded randomness.

use std::time::Duration;

use parking_lot::Mutex;

/// The true wall-clock time at the start, in seconds since 1970.
pub const EPOCH: i64 = 1_800_000_000;

/// The time that a turn of a process takes. Within a turn, its clocks stand still.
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

pub fn seed(seed: u64) {
    SYSTEM.lock().random = seed;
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

/// Returns the time since 1970 by the wall clock of the running process.
pub fn wall() -> Duration {
    let system = SYSTEM.lock();
    Duration::from_secs((EPOCH + system.clock.wall_offset).unsigned_abs()) + system.now
}

/// Fills a buffer from the seed, by `SplitMix64`.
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
