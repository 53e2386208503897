//! Unique ids in blocks: one write reserves a block, and ids from it need no further write.

use std::sync::Arc;

use tokio::sync::Mutex;

use super::{Counter, CounterError};

/// A source of unique ids. No two calls return the same id, in any process, as long as the counter
/// is used for nothing else. The ids of a handle and its clones rise. There are gaps, because the
/// rest of a block is lost when the process ends.
#[derive(Clone)]
pub struct Ids {
    counter: Counter,
    block: u32,
    left: Arc<Mutex<Left>>,
}

/// The rest of a block.
#[derive(Clone, Copy, Default)]
struct Left {
    /// The last id returned.
    last: i64,
    /// The last id of the block.
    end: i64,
}

impl Ids {
    pub(super) fn new(counter: Counter, block: u32) -> Self {
        Self {
            counter,
            block: block.max(1),
            left: Arc::default(),
        }
    }

    /// Returns the next id. The first id of a counter is `spec.initial` + 1, and the counter's
    /// value is the highest reserved id.
    ///
    /// # Errors
    /// If no block can be reserved. A block whose reservation is unconfirmed leaves a gap.
    pub async fn next(&self) -> Result<i64, CounterError> {
        let mut left = self.left.lock().await;
        if left.last == left.end {
            let block = self.counter.add(i64::from(self.block)).await?;
            *left = Left {
                last: block.before,
                end: block.after,
            };
        }
        left.last += 1;
        Ok(left.last)
    }
}
