//! Draws the scenario of a seed. Any change here gives the seeds other scenarios.

mod configs;
mod deploys;
pub mod halts;
mod nodes;
mod outages;
mod releases;
mod sets;
mod starts;
mod trials;

use quorate_coordination::Random;

use crate::{
    manifests::NODES,
    scenario::{
        Application, DatabaseUse, Delivery, Event, Flaw, Kind, Pause, Releases, Role, Scenario,
        SourceUse, Spelling, Step, Strategy, Workload,
    },
};

struct Dice(Random);

impl Dice {
    /// Returns one of the choices, each as often as its weight says.
    fn weighted<T: Copy>(&self, choices: &[(u64, T)]) -> T {
        let total: u64 = choices.iter().map(|(weight, _)| weight).sum();
        let mut rest = self.0.bits() % total;
        for (weight, choice) in choices {
            if rest < *weight {
                return *choice;
            }
            rest -= weight;
        }
        choices[0].1
    }

    fn pick<T: Copy>(&self, choices: &[T]) -> T {
        let weighted: Vec<_> = choices.iter().map(|choice| (1, *choice)).collect();
        self.weighted(&weighted)
    }

    fn percent(&self, chance: u64) -> bool {
        self.0.bits() % 100 < chance
    }
}

/// Returns a weight for a choice that needs a condition.
fn only_if(is_possible: bool, weight: u64) -> u64 {
    if is_possible { weight } else { 0 }
}

pub fn scenario(seed: u64) -> Scenario {
    if seed >= sets::FIRST_SEED {
        return sets::scenario(&Dice(Random::from_seed(&format!("sets {seed}"))), seed);
    }
    if seed >= outages::FIRST_SEED {
        return outages::scenario(&Dice(Random::from_seed(&format!("outages {seed}"))), seed);
    }
    if seed >= nodes::FIRST_SEED {
        return nodes::scenario(&Dice(Random::from_seed(&format!("nodes {seed}"))), seed);
    }
    if seed >= starts::FIRST_SEED {
        return starts::scenario(&Dice(Random::from_seed(&format!("starts {seed}"))), seed);
    }
    if seed >= deploys::FIRST_SEED {
        return deploys::scenario(&Dice(Random::from_seed(&format!("deploys {seed}"))), seed);
    }
    if seed >= configs::FIRST_SEED {
        return configs::scenario(&Dice(Random::from_seed(&format!("configs {seed}"))), seed);
    }
    let dice = Dice(Random::from_seed(&format!("twins {seed}")));
    let second = (seed >= releases::FIRST_SEED)
        .then(|| Dice(Random::from_seed(&format!("releases {seed}"))));
    let workload = workload(&dice);
    let workload = (second.as_ref()).map_or(workload, |dice| releases::workload(dice, workload));
    let mut scenario = Scenario {
        seed,
        workload,
        application: application(&dice, &workload),
        config: None,
        steps: Vec::new(),
    };
    scenario.workload.has_budget |= scenario.application.role == Role::QuorumMember;
    if seed >= trials::FIRST_SEED {
        trials::add(
            &Dice(Random::from_seed(&format!("trials {seed}"))),
            &mut scenario,
        );
    }
    if seed >= halts::FIRST_SEED {
        halts::add(
            &Dice(Random::from_seed(&format!("halts {seed}"))),
            &mut scenario,
        );
    }
    if !scenario.steps.is_empty() {
        return scenario;
    }
    let length = dice.weighted(&[(4, 3), (3, 4), (2, 5), (1, 6)]);
    while scenario.steps.len() < length {
        let left = length - scenario.steps.len();
        let event = (second.as_ref()).and_then(|dice| releases::next_event(dice, &scenario, left));
        let event = event.unwrap_or_else(|| next_event(&dice, &scenario, left));
        let pause = pause(&dice, scenario.events().last(), event);
        scenario.steps.push(Step { pause, event });
    }
    scenario
}

fn workload(dice: &Dice) -> Workload {
    let max_unavailable = dice.pick(&[1, 2]);
    let stateful = Kind::StatefulSet {
        spelling: dice.pick(&[
            Spelling::Absent,
            Spelling::TypeOnly,
            Spelling::PartitionZero,
        ]),
        is_parallel: dice.percent(25),
        first_ordinal: dice.pick(&[0, 0, 5]),
    };
    let kind = dice.weighted(&[
        (5, Kind::Deployment(Strategy::Surge)),
        (3, Kind::Deployment(Strategy::NoSurge { max_unavailable })),
        (2, Kind::Deployment(Strategy::Recreate)),
        (8, stateful),
        (2, Kind::DaemonSet { max_unavailable }),
    ]);
    let replicas = match kind {
        Kind::Deployment(Strategy::NoSurge { .. }) => max_unavailable + dice.pick(&[1, 2]),
        Kind::Deployment(_) => dice.pick(&[1, 1, 2, 3]),
        Kind::StatefulSet { .. } => dice.pick(&[1, 1, 2, 3, 3, 3]),
        Kind::DaemonSet { .. } => NODES.len(),
    };
    Workload {
        kind,
        replicas,
        has_budget: dice.percent(30),
        sources: dice.pick(&[
            SourceUse::EnvFrom,
            SourceUse::Variables,
            SourceUse::Volumes,
            SourceUse::SubPaths,
        ]),
        refuses_copies: dice.percent(6),
        releases: Releases::default(),
    }
}

fn application(dice: &Dice, workload: &Workload) -> Application {
    let is_trio = workload.is_stateful() && workload.replicas == 3;
    let recycle_seconds = dice.pick(&[20, 30]);
    let role = dice.weighted(&[
        (6, Role::Server),
        (only_if(is_trio, 7), Role::QuorumMember),
        (1, Role::Worker { recycle_seconds }),
    ]);
    let database = dice.weighted(&[
        (only_if(role != Role::QuorumMember, 1), DatabaseUse::Never),
        (only_if(role != Role::QuorumMember, 3), DatabaseUse::AtStart),
        (
            only_if(!matches!(role, Role::Worker { .. }), 2),
            DatabaseUse::InProbe,
        ),
    ]);
    Application {
        role,
        database,
        start_seconds: dice.weighted(&[(6, 1), (2, 3), (only_if(role == Role::Server, 1), 11)]),
        reloads: workload.sources == SourceUse::Volumes
            && workload.releases.settings != Delivery::OptionalSource
            && dice.percent(50),
    }
}

/// Draws the next event, with `left` events to go. Most bugs need two events that meet, so an event
/// makes those more likely that it can interfere with.
fn next_event(dice: &Dice, scenario: &Scenario, left: usize) -> Event {
    let (workload, application) = (&scenario.workload, &scenario.application);
    let last = scenario.events().last();
    let protects_late = dice.percent(if workload.refuses_copies { 70 } else { 8 });
    match last {
        None if protects_late => return Event::Protection,
        Some(Event::BrokenImage | Event::BadVariable) => return Event::Revert,
        Some(Event::Revert) if dice.percent(60) => return Event::Restart,
        Some(Event::UncleanState) => return Event::GoodChange,
        _ => {}
    }
    let is_daemon = matches!(workload.kind, Kind::DaemonSet { .. });
    let is_member = application.role == Role::QuorumMember;
    let uses_database = application.database != DatabaseUse::Never;
    let is_whole = !scenario.has(Event::FullCluster) && !scenario.has(Event::NodeLoss);
    let has_scaled = (scenario.events()).any(|event| matches!(event, Event::Scale { .. }));
    let can_lose_pod = is_whole && !has_scaled && workload.replicas > 1 && left > 1;
    let can_recover = workload.is_stateful() && application.has_probe() && left > 1;
    let can_scale = is_whole && !is_daemon && !is_member;
    let can_stop = !scenario.has(Event::OperatorStop) && left > 1;
    let passwords = scenario.events();
    let can_revoke = passwords
        .filter(|event| matches!(event, Event::Rotation { .. } | Event::Revocation))
        .last()
        .is_some_and(|event| event != Event::Revocation);

    let boost = |is_related: bool| if is_related { 5 } else { 1 };
    let after_change = boost(matches!(
        last,
        Some(Event::GoodChange | Event::Rotation { .. })
    ));
    let after_trouble = boost(matches!(
        last,
        Some(Event::Outage { .. } | Event::FullCluster | Event::NodeLoss | Event::OperatorStop)
    ));
    let after_bad_change = boost(matches!(last, Some(Event::BadChange(_))));
    let after_revocation = boost(last == Some(Event::Revocation));

    let early_seconds = dice.pick(&[0, 0, 25]);
    let seconds = dice.pick(&[15, 25, 35]);
    let replicas = dice.pick(&[1, 2, 3, 4]);
    let with_good_change = dice.percent(50);
    dice.weighted(&[
        (14 * after_trouble, Event::GoodChange),
        (
            if left == 1 { 35 } else { 15 },
            Event::BadChange(flaw(dice, scenario)),
        ),
        (5, Event::Release { with_good_change }),
        (only_if(left > 1, 3 * after_bad_change), Event::BrokenImage),
        (2 * after_revocation, Event::Restart),
        (only_if(uses_database, 8), Event::Rotation { early_seconds }),
        (only_if(can_revoke, 40), Event::Revocation),
        (
            only_if(
                uses_database,
                if is_member { 20 } else { 10 } * after_change,
            ),
            Event::Outage { seconds },
        ),
        (only_if(can_recover, 7), Event::UncleanState),
        (2 * after_change, Event::StrayCrash),
        (4 * after_revocation, Event::Drain),
        (only_if(can_scale, 4), Event::Scale { replicas }),
        (only_if(can_lose_pod && !is_daemon, 8), Event::FullCluster),
        (only_if(can_lose_pod && is_daemon, 12), Event::NodeLoss),
        (only_if(is_whole, 2), Event::Recreation),
        (only_if(can_stop, 2), Event::OperatorStop),
    ])
}

fn flaw(dice: &Dice, scenario: &Scenario) -> Flaw {
    let has_probe = scenario.application.has_probe();
    dice.weighted(&[
        (4, Flaw::Crash),
        (only_if(has_probe, 2), Flaw::NeverReady),
        (2, Flaw::LateCrash),
        (
            only_if(scenario.workload.is_stateful(), 8),
            Flaw::FirstMemberCrash,
        ),
        (2, Flaw::Uncreatable),
    ])
}

fn pause(dice: &Dice, last: Option<Event>, next: Event) -> Pause {
    match (last, next) {
        (None | Some(Event::UncleanState | Event::OperatorStop), _) => Pause::Seconds(1),
        // A password is revoked only after its successor was due in both twins.
        (_, Event::Revocation | Event::UnusedKey | Event::OrphaningRecreation)
        | (Some(Event::Protection), _) => Pause::UntilRest,
        (_, Event::Revert) => Pause::Seconds(dice.pick(&[15, 40])),
        (Some(Event::Outage { .. }), _) => Pause::Seconds(dice.pick(&[1, 1, 5, 40])),
        _ => dice.weighted(&[
            (6, Pause::UntilRest),
            (1, Pause::Seconds(3)),
            (1, Pause::Seconds(12)),
        ]),
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::HashSet, mem::discriminant};

    use super::*;

    #[test]
    fn a_seed_repeats_its_scenario() {
        assert_eq!(scenario(7), scenario(7));
        assert_ne!(scenario(7).steps, scenario(8).steps);
    }

    #[test]
    fn a_run_draws_every_event_and_flaw() {
        let scenarios: Vec<_> = (0..300).map(scenario).collect();
        let events = scenarios.iter().flat_map(Scenario::events);
        let kinds: HashSet<_> = events.map(|event| discriminant(&event)).collect();
        assert_eq!(kinds.len(), 18);
        let of_configs = [Flaw::FailsRequests, Flaw::Refused, Flaw::RefusedButKept];
        for flaw in (Flaw::ALL.into_iter()).filter(|flaw| !of_configs.contains(flaw)) {
            let has_flaw = |scenario: &Scenario| scenario.has(Event::BadChange(flaw));
            assert!(scenarios.iter().any(has_flaw), "{flaw:?}");
        }
    }

    #[test]
    fn no_scenario_ends_on_a_broken_image() {
        for scenario in (0..1300).map(scenario) {
            let last = scenario.events().last();
            assert!(!matches!(
                last,
                Some(Event::BrokenImage | Event::BadVariable)
            ));
        }
    }

    #[test]
    fn the_latest_seeds_disturb_trials() {
        let all: String = (halts::FIRST_SEED..)
            .take(300)
            .map(|seed| scenario(seed).to_string())
            .collect();
        for word in [
            "FailingRequests",
            "Replace",
            "Refusal",
            "Answered",
            "Unreachable",
            "Leader",
            "Client",
            "replicas: 12",
        ] {
            assert!(all.contains(word), "{word}");
        }
    }

    #[test]
    fn later_seeds_add_the_ways_of_releasing() {
        let is_plain = |seed| scenario(seed).workload.releases == Releases::default();
        assert!((0..releases::FIRST_SEED).all(is_plain));
        let scenarios: Vec<_> = (releases::FIRST_SEED..).take(300).map(scenario).collect();
        let events = scenarios.iter().flat_map(Scenario::events);
        let kinds: HashSet<_> = events.map(|event| discriminant(&event)).collect();
        assert_eq!(kinds.len(), 22);
        let ways = scenarios.iter().map(|scenario| scenario.workload.releases);
        let ways: HashSet<_> = ways.map(|way| format!("{way:?}")).collect();
        assert_eq!(ways.len(), 16);
    }
}
