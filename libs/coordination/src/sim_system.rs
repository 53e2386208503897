//! Lets a simulator replace the two system calls that this crate makes without libc.

use std::{sync::OnceLock, time::Duration};

/// The system of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct SimSystem {
    /// Replaces the clock of [`crate::Boottime`].
    pub since_boot: fn() -> Duration,
    /// Replaces the seed of [`crate::Random::from_system`].
    pub fill_random: fn(&mut [u8]),
}

/// The system of this process, if it is simulated. Only the simulator sets it.
pub static SIM_SYSTEM: OnceLock<SimSystem> = OnceLock::new();
