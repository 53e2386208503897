//! Idempotency keys: the counter stores a hash of the caller's text.

use quorate_crds::head::hex;
use sha2::{Digest, Sha256};

/// The most bytes of a key.
const LONGEST: usize = 255;

/// An idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct IdempotencyKey(String);

/// The text is not a valid key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "an idempotency key has 1 to {LONGEST} bytes: use a random one, such as a UUID, for each operation"
)]
pub struct InvalidKey;

impl IdempotencyKey {
    /// Creates a key from this text.
    ///
    /// # Errors
    /// If the text is empty or too long.
    pub fn new(text: &str) -> Result<Self, InvalidKey> {
        let good = (1..=LONGEST).contains(&text.len());
        if good {
            Ok(Self(hex(&Sha256::digest(text))[..32].to_owned()))
        } else {
            Err(InvalidKey)
        }
    }

    /// Returns the 128-bit hash that the counter stores.
    #[must_use]
    pub fn hash(&self) -> &str {
        &self.0
    }
}
