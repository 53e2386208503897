//! Names the way out for a config that has come from Git without its history.

use quorate_crds::DistributedConfig;

use super::ConditionSet;
use crate::{Key, Reason, store::HeadSnapshot};

/// Adds the command that starts the pods, if a pin or a suspension leaves them without files.
#[must_use]
pub fn with_start_command(
    mut conditions: ConditionSet,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> ConditionSet {
    let is_held = matches!(
        conditions.reason,
        Reason::Suspended | Reason::PinnedRevisionGone
    );
    if is_held && snapshot.head().is_none() {
        let Key { namespace, name } = Key::of(config);
        conditions.message += &format!(
            ", so pods cannot start: restore the history from a backup, or publish the content of \
             the layers with `kubectl quorate start {name} -n {namespace}`"
        );
    }
    conditions
}
