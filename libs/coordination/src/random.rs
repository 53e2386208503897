//! Random ids and jitter. A seed makes a run repeatable.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use quorate_crds::head::hex;
use sha2::{Digest, Sha256};

/// Random numbers from SHA-256 over a seed and a counter.
#[derive(Debug)]
pub struct Random {
    seed: [u8; 32],
    count: AtomicU64,
}

impl Random {
    /// Takes its seed from the operating system, so that no other process generates the same ids.
    ///
    /// # Errors
    /// If the operating system provides no random bytes.
    pub fn from_system() -> std::io::Result<Self> {
        let mut seed = [0; 32];
        fill(&mut seed)?;
        #[cfg(feature = "simulation")]
        if let Some(system) = crate::SIM_SYSTEM.get() {
            (system.fill_random)(&mut seed);
        }
        Ok(Self {
            seed,
            count: AtomicU64::new(0),
        })
    }

    /// Returns the same sequence for the same seed.
    #[must_use]
    pub fn from_seed(seed: &str) -> Self {
        Self {
            seed: Sha256::digest(seed).into(),
            count: AtomicU64::new(0),
        }
    }

    fn block(&self) -> [u8; 32] {
        let count = self.count.fetch_add(1, Ordering::Relaxed);
        Sha256::new()
            .chain_update(self.seed)
            .chain_update(count.to_be_bytes())
            .finalize()
            .into()
    }

    /// Returns 64 random bits.
    pub fn bits(&self) -> u64 {
        self.block()
            .iter()
            .take(8)
            .fold(0, |bits, byte| bits << 8 | u64::from(*byte))
    }

    /// Returns a number from 0 up to, but not including, 1.
    #[expect(clippy::cast_precision_loss, reason = "53 bits are exact")]
    pub fn fraction(&self) -> f64 {
        (self.bits() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Returns a random duration up to `longest`.
    pub fn up_to(&self, longest: Duration) -> Duration {
        longest.mul_f64(self.fraction())
    }

    /// Returns an 80-bit id as 20 hexadecimal digits.
    pub fn id(&self) -> String {
        hex(&self.block()[..10])
    }

    /// Returns a 64-bit id as 11 letters and digits, for objects that list hundreds in each write.
    pub(crate) fn short_id(&self) -> String {
        const DIGITS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
        let bits = self.bits();
        let digit = |place| DIGITS[(bits / 62_u64.pow(place) % 62) as usize];
        (0..11).map(digit).map(char::from).collect()
    }
}

#[cfg(target_os = "linux")]
fn fill(seed: &mut [u8]) -> std::io::Result<()> {
    use rustix::rand::{GetRandomFlags, getrandom};
    let mut filled = 0;
    while filled < seed.len() {
        filled += getrandom(&mut seed[filled..], GetRandomFlags::empty())?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn fill(seed: &mut [u8]) -> std::io::Result<()> {
    Ok(getrandom::fill(seed)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_seeded_ids_repeat() {
        let ids = |random: Random| [random.id(), random.id()];
        assert_eq!(ids(Random::from_seed("a")), ids(Random::from_seed("a")));
        assert_ne!(ids(Random::from_seed("a")), ids(Random::from_seed("b")));
        let [first, second] = ids(Random::from_system().unwrap());
        assert_ne!(first, second);
        assert_ne!(first, ids(Random::from_system().unwrap())[0]);
        assert_eq!(first.len(), 20);
    }
}
