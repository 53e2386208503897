//! Owns the list of rejections, for all ways of delivery.
//!
//! A way of delivery only divides its sources into *parts* ([`Split`](super::facts::Split)), and
//! says which of them a rollback is blamed on ([`Blame`]). The rest is here:
//!
//! | Module | Question |
//! |---|---|
//! | `blocking` | Which rejection keeps some content from the pods? |
//! | `review` | What does the list say after a rollback, or after a write of the sources? |
//! | `undone` | Do the sources still have the values that a person has undone? |
//! | `policy` | When does a rejection end? |
//! | `records` | What is written when a trial fails, begins, or is given another try? |
//!
//! [`Rejections`] alone writes the list, and `rolled_back`, which repeats the rejection that blocks
//! the present content.

mod blocking;
mod policy;
mod records;
mod review;
mod undone;

use quorate_crds::RolloutState;

pub use blocking::{Blocking, recent};
pub use policy::{
    Facts, Failure, LAST_EXCUSE, because, is_after_pause, least_bake_time, next_try, pause_after,
};
pub use review::Blame;
pub use undone::{awaiting_keys, undone_keys};

/// The rejections in a state that is about to be written.
pub struct Rejections<'a> {
    state: &'a mut RolloutState,
}

impl<'a> Rejections<'a> {
    /// The rejections of this state.
    pub const fn of(state: &'a mut RolloutState) -> Self {
        Self { state }
    }
}
