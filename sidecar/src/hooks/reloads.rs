//! What the tasks that switch files and those that call reload hooks know of each other.

use std::collections::{BTreeMap, BTreeSet};

use super::trial::{Outcome, Phase};

/// The reloads of all configs.
#[derive(Debug, Default)]
pub struct Reloads {
    configs: BTreeMap<String, ConfigReloads>,
    /// How often files were switched. A refusal across a switch may be about either set.
    pub switches: u64,
    /// Whether the application could ever read a value of a Secret in the files of any config.
    pub has_shown_secrets: bool,
}

/// The reloads of one config. Hooks are known by their index.
#[derive(Debug, Default)]
pub struct ConfigReloads {
    /// The phase of the running trial.
    pub phase: Option<Phase>,
    /// Whether the trial has stopped waiting for unreachable hooks.
    pub is_counted: bool,
    /// The outcomes since the last switch.
    pub outcomes: BTreeMap<usize, Outcome>,
    /// The errors of broken hooks.
    pub errors: BTreeMap<usize, String>,
    /// The hooks that have succeeded at least once.
    pub have_worked: BTreeSet<usize>,
    /// The hooks that are to be called once with the active files, to learn whether they work.
    pub to_test: BTreeSet<usize>,
    /// How many sets have become active for good.
    pub accepted: u64,
}

impl Reloads {
    pub fn get(&self, config: &str) -> Option<&ConfigReloads> {
        self.configs.get(config)
    }

    pub fn of(&mut self, config: &str) -> &mut ConfigReloads {
        self.configs.entry(config.to_owned()).or_default()
    }

    /// Forgets the outcomes that a switch of this config's files makes obsolete.
    pub fn switched(&mut self, config: &str) {
        self.switches += 1;
        self.of(config).outcomes.clear();
        for ConfigReloads { outcomes, .. } in self.configs.values_mut() {
            outcomes.retain(|_, outcome| !matches!(outcome, Outcome::Refused(_)));
        }
    }

    /// Whether another config has files on disk that may be the reason for a refusal.
    pub fn others_are_tried(&self, config: &str) -> bool {
        self.others(config).any(|other| {
            !other.is_counted && matches!(other.phase, Some(Phase::First | Phase::Second(_)))
        })
    }

    /// A number that rises whenever another config gets new files for good.
    pub fn accepted_by_others(&self, config: &str) -> u64 {
        self.others(config).map(|other| other.accepted).sum()
    }

    fn others(&self, config: &str) -> impl Iterator<Item = &ConfigReloads> {
        let all = self.configs.iter();
        all.filter_map(move |(name, other)| (name != config).then_some(other))
    }
}
