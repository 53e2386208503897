//! What a decision is given, and what it returns. No rule of blame stands here.

mod causes;
mod defaults;
mod inputs;
mod inputs_hash;
mod pod_table;
pub mod proofs;
mod rule;
mod sharing;
mod split;
mod times;
mod types;
pub mod words;

use std::borrow::Cow;

use quorate_crds::{DistributedConfigSpec, Rollout};

pub use causes::Traits;
pub use defaults::Defaults;
pub use inputs::*;
pub use inputs_hash::{inputs_hash, secrets_hash, shared_digest};
pub use pod_table::{AccessWait, FixedContent, PodRow, PodTable, Runs};
pub use rule::Rule;
pub use sharing::{Sharing, Turn};
pub use split::Split;
pub use times::{Arrival, Phase, Timeline, Times, Window};
pub use types::*;

/// `spec.rollout`, or its default.
#[must_use]
pub fn rollout_of(spec: &DistributedConfigSpec) -> Cow<'_, Rollout> {
    spec.rules()
}
