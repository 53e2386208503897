//! What higher seeds draw: a deploy that changes the image and a config together.

use super::{
    Dice,
    configs::{WARM_UP, at_rest},
    only_if,
    trials::after,
};
use crate::scenario::{
    Application, Config, DatabaseUse, Deploy, Event, Flaw, Gate, KeyChange, Kind, Releases, Reload,
    Role, Rollout, Scenario, SourceUse, Spelling, Step, Strategy, Workload,
};

pub const FIRST_SEED: u64 = 20_000_000_000;
/// From this seed on, the settings are bad, and nobody corrects them.
pub const FIRST_BAD_SEED: u64 = 30_000_000_000;

pub(super) fn scenario(dice: &Dice, seed: u64) -> Scenario {
    let is_bad = seed >= FIRST_BAD_SEED;
    let rollout = dice.weighted(&[
        (6, Rollout::DefaultSteps),
        (4 + only_if(!is_bad, 2), Rollout::OwnSteps),
        (3, Rollout::Immediate),
        (2, Rollout::Quorum),
        (only_if(!is_bad, 1), Rollout::AtOnce),
    ]);
    let deploy = Deploy {
        keys: dice.weighted(&[
            (2, KeyChange::Same),
            (only_if(!is_bad, 3), KeyChange::Added),
            (only_if(!is_bad, 5), KeyChange::Renamed),
        ]),
        flaw: dice.weighted(&[
            (only_if(!is_bad, 3), None),
            (only_if(rollout != Rollout::AtOnce, 1), Some(Flaw::Crash)),
        ]),
        is_template_first: dice.percent(35),
        gap_seconds: dice.weighted(&[(5, 0), (2, 2), (1, 12)]),
    };
    Scenario {
        seed,
        workload: workload(dice, rollout),
        application: Application {
            role: Role::Server,
            database: dice.pick(&[DatabaseUse::AtStart, DatabaseUse::InProbe]),
            start_seconds: dice.weighted(&[(3, 1), (2, 3), (1, 11)]),
            reloads: true,
        },
        config: Some(Config {
            rollout,
            reload: dice.pick(&[Reload::Watch, Reload::Hook]),
            has_selector: dice.percent(50)
                || matches!(rollout, Rollout::Quorum | Rollout::Immediate),
        }),
        steps: [
            vec![after(WARM_UP, Event::Deploy(deploy))],
            if is_bad {
                disturbance(dice)
            } else {
                sequel(dice, deploy)
            },
        ]
        .concat(),
    }
}

fn workload(dice: &Dice, rollout: Rollout) -> Workload {
    let stateful = Kind::StatefulSet {
        spelling: Spelling::Absent,
        is_parallel: false,
        first_ordinal: 0,
    };
    let gate = dice.weighted(&[
        (3, Gate::Absent),
        (only_if(rollout != Rollout::AtOnce, 1), Gate::Answered),
    ]);
    Workload {
        kind: dice.weighted(&[
            (4, Kind::Deployment(Strategy::Default)),
            (2, Kind::Deployment(Strategy::Recreate)),
            (2, stateful),
        ]),
        replicas: dice.weighted(&[(2, 1), (4, 2), (3, 3), (1, 4)]),
        has_budget: false,
        sources: SourceUse::Volumes,
        refuses_copies: false,
        releases: Releases {
            gate,
            ..Releases::default()
        },
    }
}

/// What follows the deploy. If its new version cannot use the old settings either, only a person
/// can end a bad one.
fn sequel(dice: &Dice, deploy: Deploy) -> Vec<Step> {
    let soon = dice.pick(&[0, 2, 6]);
    let (back, correction) = (at_rest(Event::TakeBack), at_rest(Event::GoodChange));
    let is_good = deploy.flaw.is_none();
    let ends_by_itself = is_good || deploy.keys == KeyChange::Same;
    let rotation = after(soon, Event::Rotation { early_seconds: 0 });
    let outage = Event::Outage { seconds: 35 };
    let sequels: [(u64, &[Step]); 10] = [
        (only_if(ends_by_itself, 6), &[]),
        (
            only_if(ends_by_itself, 2),
            &[after(soon, Event::OperatorStop)],
        ),
        (3, &[back]),
        (1, &[after(soon + 4, Event::TakeBack)]),
        (2, &[correction]),
        (only_if(is_good, 1), &[after(soon, Event::GoodChange)]),
        (only_if(is_good, 1), &[rotation, at_rest(Event::Revocation)]),
        (only_if(is_good, 1), &[after(soon, Event::Drain)]),
        (only_if(is_good, 1), &[after(soon, outage)]),
        (only_if(is_good, 1), &[at_rest(outage)]),
    ];
    dice.weighted(&sequels).to_vec()
}

/// What happens while Quorate has to stop a bad deploy by itself.
fn disturbance(dice: &Dice) -> Vec<Step> {
    let soon = dice.pick(&[0, 2, 6]);
    let rotation = after(soon, Event::Rotation { early_seconds: 0 });
    let sequels: [(u64, &[Step]); 4] = [
        (5, &[]),
        (1, &[after(soon, Event::OperatorStop)]),
        (1, &[after(soon, Event::Drain)]),
        (1, &[rotation, at_rest(Event::Revocation)]),
    ];
    dice.weighted(&sequels).to_vec()
}

#[cfg(test)]
mod tests {
    use super::{FIRST_BAD_SEED, FIRST_SEED};
    use crate::draw::scenario;

    #[test]
    fn the_last_range_draws_only_bad_deploys_that_stay_in_the_sources() {
        for seed in (FIRST_BAD_SEED..).take(50) {
            let text = scenario(seed).to_string();
            assert!(text.contains("keys: Same, flaw: Some(Crash)"), "{text}");
            assert!(
                !text.contains("TakeBack") && !text.contains("GoodChange"),
                "{text}"
            );
        }
    }

    #[test]
    fn only_the_highest_seeds_deploy_image_and_config_together() {
        assert!(!scenario(FIRST_SEED - 1).has_deploy());
        let seeds = (FIRST_SEED..).take(150);
        let all: String = seeds.map(|seed| scenario(seed).to_string()).collect();
        let words = "Same;Added;Renamed;Some(Crash);is_template_first: true;gap_seconds: 12;\
            Recreate;StatefulSet;Immediate;Quorum;TakeBack;OperatorStop;Rotation;Drain;Outage";
        for word in words.split(';') {
            assert!(all.contains(word), "{word}");
        }
    }
}
