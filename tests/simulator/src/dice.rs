//! The simulator's own random choices, from the seed.

use std::time::Duration;

pub fn bits() -> u32 {
    let mut bytes = [0; 4];
    quorate_sim_kernel::fill_random(&mut bytes);
    u32::from_le_bytes(bytes)
}

fn fraction() -> f64 {
    f64::from(bits()) / (f64::from(u32::MAX) + 1.0)
}

pub fn below(limit: usize) -> usize {
    bits() as usize % limit
}

pub fn chance(probability: f64) -> bool {
    probability > 0.0 && fraction() < probability
}

pub fn pick<T: Clone>(among: &[T]) -> T {
    among[below(among.len())].clone()
}

pub fn any<T: Clone>(among: impl IntoIterator<Item = T>) -> Option<T> {
    let all: Vec<T> = among.into_iter().collect();
    (!all.is_empty()).then(|| pick(&all))
}

pub fn up_to(seconds: f64) -> Duration {
    Duration::from_secs_f64(seconds * fraction())
}

/// Returns a time that is often short enough for a race, and often long enough for a time-out.
pub fn skewed(seconds: f64) -> Duration {
    up_to(seconds * pick(&[0.003, 0.1, 1.0, 1.0]))
}
