//! Names the way out for pods that cannot start: their config has come from Git without its
//! history, or they may not read it.

use std::collections::BTreeMap;

use quorate_crds::DistributedConfig;

use super::{ConditionSet, conditions::stalled};
use crate::{
    Key, Reason,
    decide::facts::{PodTable, words::name_list},
    observed::HeadSnapshot,
};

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
        conditions.message += ", so pods cannot start";
        // The status of a sidecar's config has that advice as its next step, so only a protected
        // workload gets it in the message.
        if config.spec.workload.is_some() {
            conditions.message += &format!(": {}", way_to_start(config));
        }
    }
    conditions
}

/// The next step for such a config.
pub(super) fn way_to_start(config: &DistributedConfig) -> String {
    let Key { namespace, name } = Key::of(config);
    format!(
        "restore the history from a backup, or publish the content of the layers with \
         `kubectl quorate start {name} -n {namespace}`"
    )
}

/// Sets `Ready` to False while pods cannot read a config. `listed` has the pods that a list has
/// shown, each with its remedy.
#[must_use]
pub fn with_waiting_pods(
    conditions: ConditionSet,
    listed: Vec<(String, String)>,
    table: &PodTable,
) -> ConditionSet {
    let mut pods: BTreeMap<_, _> = listed.into_iter().collect();
    // The list may be older than a change of `spec.access`, so the watch overrides it.
    for (name, wait) in table.without_access() {
        match wait.remedy.clone().filter(|_| wait.is_overdue) {
            Some(remedy) => pods.insert(name.to_owned(), remedy),
            None => pods.remove(name),
        };
    }
    let Some((first, remedy)) = pods
        .first_key_value()
        .filter(|_| conditions.ready == Some(true))
    else {
        return conditions;
    };
    let names = name_list(pods.keys().map(String::as_str));
    let message = format!("pods cannot read it and do not start: {names}; for {first}, {remedy}");
    stalled(Reason::PodsUnready, message)
}
