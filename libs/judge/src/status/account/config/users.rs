//! Counts what the dependent configs of a config have made of its published revision.
//!
//! Guarantees that only their names and states are shown, and that a dependent config counts as
//! updated only if its status has seen this revision.

use std::collections::BTreeMap;

use quorate_crds::{ConfigUser, ConfigUsers, DistributedConfig, Layer, UserState};
use quorate_resolve::{config_reference, limits::MAX_HOPS};

use super::Facts;
use crate::{
    Key,
    decide::{
        facts::{rollout_of, words::name_list},
        rollout::passed,
    },
    observed::key_of,
    status,
};

/// The most dependent configs that are named for each state.
const MAX_NAMES: usize = 8;

/// The states in the order of the message, with the words for one dependent config and for several.
const WORDS: [(UserState, &str, &str); 4] = [
    (
        UserState::Rejected,
        "has rejected the published files",
        "have rejected the published files",
    ),
    (UserState::Waiting, "is waiting", "are waiting"),
    (UserState::Updated, "is up to date", "are up to date"),
    (
        UserState::Unreached,
        "lacks `file`, so no rollback reaches it",
        "lack `file`, so no rollback reaches them",
    ),
];

pub(super) fn count(facts: &Facts<'_>) -> Option<ConfigUsers> {
    if facts.users.is_empty() {
        return None;
    }
    let (states, namespace) = (states(facts), Key::of(facts.config).namespace);
    let having = |wanted| {
        states
            .iter()
            .filter(move |(_, state)| **state == wanted)
            .map(|(key, _)| *key)
    };
    let short = |key: &Key| {
        if key.namespace == namespace {
            key.name.clone()
        } else {
            key.to_string()
        }
    };
    let clauses = WORDS.iter().filter_map(|(state, one, several)| {
        let names: Vec<_> = having(*state).map(short).collect();
        let predicate = if names.len() == 1 { one } else { several };
        let list = name_list(names.iter().map(String::as_str));
        (!names.is_empty()).then(|| format!("{} {predicate} ({list})", names.len()))
    });
    let names = WORDS.iter().flat_map(|&(state, ..)| {
        let first = having(state).take(MAX_NAMES).cloned();
        first.map(move |Key { namespace, name }| ConfigUser {
            state,
            namespace,
            name,
        })
    });
    let [rejected, waiting, updated, unreached] =
        WORDS.map(|(state, ..)| status::count(having(state).count()));
    Some(ConfigUsers {
        updated,
        waiting,
        rejected,
        unreached,
        message: clauses.collect::<Vec<_>>().join("; "),
        names: names.collect(),
    })
}

/// The state of each dependent config. Each round settles one more hop of a chain, and the configs
/// of a cycle stay waiting.
fn states<'a>(facts: &Facts<'a>) -> BTreeMap<&'a Key, UserState> {
    let own = Key::of(facts.config);
    let mut states: BTreeMap<_, _> = facts
        .users
        .keys()
        .map(|key| (key, UserState::Waiting))
        .collect();
    for _ in 0..MAX_HOPS {
        let of_layer = |user: &DistributedConfig, layer: &Layer| {
            let reference = layer.config_ref.as_ref()?;
            let used = key_of(&config_reference(user, reference));
            let (before, revision) = if used == own {
                (UserState::Updated, facts.snapshot.published())
            } else {
                let status = facts.users.get(&used)?.status.as_ref();
                (
                    *states.get(&used)?,
                    status.and_then(|status| status.revision),
                )
            };
            Some(match before {
                _ if reference.file.is_none() => UserState::Unreached,
                UserState::Unreached => before,
                UserState::Updated => reported(user, layer, revision).unwrap_or(UserState::Waiting),
                UserState::Rejected if reported(user, layer, revision) == Some(before) => before,
                // The dependent config gets the change through another stage, so the layer for that
                // stage decides its state.
                UserState::Rejected | UserState::Waiting if is_bypassed(user, layer) => {
                    return None;
                }
                UserState::Rejected | UserState::Waiting => UserState::Waiting,
            })
        };
        let worst = |user: &DistributedConfig| {
            user.spec
                .layers
                .iter()
                .filter_map(|layer| of_layer(user, layer))
                .min()
        };
        let next: BTreeMap<_, _> = (facts.users.iter())
            .filter_map(|(key, user)| Some((key, worst(user)?)))
            .collect();
        if next == states {
            break;
        }
        states = next;
    }
    states
}

fn is_bypassed(user: &DistributedConfig, layer: &Layer) -> bool {
    let account = (user.status.as_ref()).and_then(|status| status.account.as_ref());
    let mut files = account.into_iter().flat_map(|account| &account.uses);
    files.any(|file| file.layer == layer.name && file.bypassed == Some(true))
}

fn reported(user: &DistributedConfig, layer: &Layer, revision: Option<i64>) -> Option<UserState> {
    let status = (user.status.as_ref())
        .filter(|status| status.observed_generation == user.metadata.generation)?;
    let mut files = status.account.as_ref()?.uses.iter();
    Some(
        files
            .find(|file| file.layer == layer.name && Some(file.revision) == revision)?
            .state,
    )
}

/// Says so if dependent configs wait for a trial that does not exist, or for a trial that goes on
/// beyond a bake time. While pods fail, the note does not suggest skipping the trial.
pub(super) fn trial(facts: &Facts<'_>, is_failing: bool) -> Option<String> {
    let head = facts.head().filter(|_| facts.is_awaited)?;
    if !passed::has_trial(&rollout_of(&facts.config.spec)) {
        return Some(
            "dependent configs with waitForRollout get each change at once, because this config has no trial; \
             remove its `strategy: Immediate`, or give it a `bakeTime`"
                .to_owned(),
        );
    }
    (passed::is_open(head) && !facts.is_baking()).then(|| {
        let skip = format!("; {} skips that", facts.command("promote --force"));
        format!(
            "dependent configs with waitForRollout get revision {} when the pods of this config have been \
             healthy with it for the bake time{}",
            head.revision,
            if is_failing { "" } else { &skip }
        )
    })
}
