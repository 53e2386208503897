//! What still higher seeds draw: pods and Jobs that start during a change of a config.

use super::{
    Dice,
    configs::{WARM_UP, at_rest},
    trials::after,
};
use crate::scenario::{
    Application, Config, DatabaseUse, Delivery, Event, Flaw, Guest, Kind, Releases, Reload, Role,
    Rollout, Scenario, SourceUse, Spelling, Step, Strategy, Workload,
};

pub const FIRST_SEED: u64 = 40_000_000_000;

/// A workload under a Canary, to which nothing happens yet.
pub(super) fn quiet(dice: &Dice, seed: u64, (kind, replicas): (Kind, usize)) -> Scenario {
    Scenario {
        seed,
        workload: Workload {
            kind,
            replicas,
            has_budget: false,
            sources: SourceUse::Volumes,
            refuses_copies: false,
            releases: Releases::default(),
        },
        application: Application {
            role: Role::Server,
            database: DatabaseUse::AtStart,
            start_seconds: dice.pick(&[1, 3]),
            reloads: true,
        },
        config: Some(Config {
            rollout: dice.pick(&[Rollout::DefaultSteps, Rollout::OwnSteps]),
            reload: dice.pick(&[Reload::Watch, Reload::Hook]),
            has_selector: dice.percent(50),
        }),
        steps: Vec::new(),
    }
}

pub(super) fn scenario(dice: &Dice, seed: u64) -> Scenario {
    let stateful = Kind::StatefulSet {
        spelling: Spelling::Absent,
        is_parallel: false,
        first_ordinal: 0,
    };
    let kind = dice.weighted(&[
        (4, Kind::Deployment(Strategy::Default)),
        (2, Kind::Deployment(Strategy::Surge)),
        (1, stateful),
    ]);
    let replicas = dice.pick(&[2, 3, 4]);
    let mut scenario = quiet(dice, seed, (kind, replicas));
    let first = |event| after(WARM_UP, event);
    let (good, soon) = (first(Event::GoodChange), dice.pick(&[0, 2, 6]));
    let scale_up = Event::Scale {
        replicas: replicas + 3,
    };
    let abort = [at_rest(Event::Abort), at_rest(Event::TakeBack)];
    let (in_place, checksum) = (Delivery::InPlace, Delivery::Checksum);
    let stories: [(u64, (Delivery, &[Step])); 8] = [
        (3, (in_place, &[good, after(soon, Event::Restart)])),
        (2, (checksum, &[good])),
        (2, (checksum, &[good, after(soon + 3, scale_up)])),
        (1, (checksum, &[good, after(soon, Event::OperatorStop)])),
        (3, (checksum, &[first(Event::BadChange(Flaw::Crash))])),
        (2, (in_place, &[first(Event::Guest(Guest::Job))])),
        (
            2,
            (in_place, &[first(Event::Guest(Guest::SecondDeployment))]),
        ),
        (
            2,
            (
                in_place,
                &[first(Event::Guest(Guest::Preview)), abort[0], abort[1]],
            ),
        ),
    ];
    let (delivery, steps) = dice.weighted(&stories);
    (scenario.workload.releases.settings, scenario.steps) = (delivery, steps.to_vec());
    scenario
}

#[cfg(test)]
mod tests {
    use super::FIRST_SEED;
    use crate::draw::scenario;

    #[test]
    fn the_seeds_of_starts_draw_each_story() {
        let seeds = (FIRST_SEED..).take(100);
        let all: String = seeds.map(|seed| scenario(seed).to_string()).collect();
        for word in "Restart;Checksum;Scale;(Crash);Job;SecondDeployment;Abort".split(';') {
            assert!(all.contains(word), "{word}");
        }
    }
}
