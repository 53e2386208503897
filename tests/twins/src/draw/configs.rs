//! What high seeds draw instead of a protected workload: a config that sidecars read.

use super::{Dice, only_if, trials::after};
use crate::scenario::{
    Application, Config, DatabaseUse, Event, Flaw, Gate, Kind, Pause, Releases, Reload, Role,
    Rollout, Scenario, SourceUse, Spelling, Step, Strategy, Workload,
};

/// It is above the 32 bits from which `make soak` takes its seeds for protected workloads.
pub const FIRST_SEED: u64 = 10_000_000_000;

/// The percentage of the configs that have `spec.selector`, beside those that need one. Another
/// number changes nothing else in any scenario.
const WITH_SELECTOR: u64 = 50;

/// The seconds before the first event. Gates leave out a pod that has been ready for less than ten.
pub(super) const WARM_UP: u64 = 12;

#[derive(Clone, Copy, PartialEq)]
enum Story {
    BadChange,
    BadChangeInOutage,
    GoodChange,
    Password,
}

pub(super) fn scenario(dice: &Dice, seed: u64) -> Scenario {
    let story = dice.weighted(&[
        (9, Story::BadChange),
        (2, Story::BadChangeInOutage),
        (5, Story::GoodChange),
        (4, Story::Password),
    ]);
    let config = config(dice, story);
    let mut scenario = Scenario {
        seed,
        workload: workload(dice, story, config.rollout),
        application: Application {
            role: Role::Server,
            database: dice.pick(&[DatabaseUse::AtStart, DatabaseUse::InProbe]),
            start_seconds: dice.weighted(&[(3, 1), (2, 3), (1, 11)]),
            reloads: true,
        },
        config: Some(config),
        steps: Vec::new(),
    };
    scenario.steps = match story {
        Story::BadChange => bad_change(dice, flaw(dice, &scenario, config), config),
        Story::BadChangeInOutage => {
            let bad = Event::BadChange(flaw(dice, &scenario, config));
            vec![after(0, Event::Outage { seconds: 35 }), after(3, bad)]
        }
        Story::GoodChange => good_change(dice, config),
        Story::Password => password(dice, &scenario, config),
    };
    if scenario.has(Event::BadChange(Flaw::RefusedButKept)) {
        // Only a hook that has worked can tell a refused value from its own failure.
        scenario.steps[0].pause = Pause::UntilRest;
        scenario.steps.insert(0, after(0, Event::GoodChange));
    }
    scenario.steps[0].pause = Pause::Seconds(WARM_UP);
    scenario
}

fn config(dice: &Dice, story: Story) -> Config {
    let reload = dice.weighted(&[
        (3, Reload::Watch),
        (3, Reload::Hook),
        (1, Reload::HookWithLogin),
    ]);
    let needs_canary = story == Story::BadChangeInOutage;
    let needs_judge = needs_canary || (story == Story::BadChange && reload == Reload::Watch);
    let rollout = dice.weighted(&[
        (6, Rollout::DefaultSteps),
        (9, Rollout::OwnSteps),
        (only_if(!needs_canary, 2), Rollout::Immediate),
        (only_if(!needs_canary, 1), Rollout::Quorum),
        (only_if(!needs_judge, 1), Rollout::AtOnce),
    ]);
    Config {
        rollout,
        reload,
        has_selector: dice.percent(WITH_SELECTOR)
            || matches!(rollout, Rollout::Quorum | Rollout::Immediate),
    }
}

fn workload(dice: &Dice, story: Story, rollout: Rollout) -> Workload {
    let stateful = Kind::StatefulSet {
        spelling: Spelling::Absent,
        is_parallel: false,
        first_ordinal: 0,
    };
    let can_list = rollout != Rollout::AtOnce;
    let gate = dice.weighted(&[
        (3, Gate::Absent),
        (only_if(can_list, 3), Gate::Answered),
        (only_if(can_list, 2), Gate::ErrorRates),
        (
            only_if(rollout == Rollout::DefaultSteps, 4),
            Gate::DeclaredMetrics,
        ),
    ]);
    // In an outage, only another pod can show that the canary fails for a reason of its own.
    let may_be_alone = story != Story::BadChangeInOutage;
    Workload {
        kind: dice.weighted(&[(5, Kind::Deployment(Strategy::Default)), (1, stateful)]),
        replicas: dice.weighted(&[(only_if(may_be_alone, 2), 1), (4, 2), (3, 3), (1, 4)]),
        has_budget: dice.percent(20),
        sources: SourceUse::Volumes,
        refuses_copies: false,
        releases: Releases {
            gate,
            ..Releases::default()
        },
    }
}

/// Draws a flaw that this config promises to notice.
fn flaw(dice: &Dice, scenario: &Scenario, config: Config) -> Flaw {
    let (rollout, workload) = (config.rollout, &scenario.workload);
    let (has_hook, has_trial) = (config.reload != Reload::Watch, rollout != Rollout::AtOnce);
    // Error rates are compared with those of pods that lack the change.
    let has_other_side = rollout.is_canary() && workload.replicas > 1;
    let sees_requests = match workload.releases.gate {
        Gate::Answered => true,
        Gate::ErrorRates | Gate::DeclaredMetrics => has_other_side,
        Gate::Absent | Gate::Unreachable => false,
    };
    dice.weighted(&[
        (only_if(has_trial, 3), Flaw::Crash),
        (only_if(has_trial, 2), Flaw::NeverReady),
        (only_if(has_trial, 1), Flaw::LateCrash),
        (only_if(sees_requests, 6), Flaw::FailsRequests),
        (only_if(has_hook, 2), Flaw::Refused),
        // Only an eviction rids a pod of a value that it has kept.
        (only_if(has_hook && has_other_side, 6), Flaw::RefusedButKept),
    ])
}

pub(super) const fn at_rest(event: Event) -> Step {
    Step {
        pause: Pause::UntilRest,
        event,
    }
}

fn outage(dice: &Dice) -> Event {
    Event::Outage {
        seconds: dice.pick(&[15, 25, 35]),
    }
}

fn bad_change(dice: &Dice, flaw: Flaw, config: Config) -> Vec<Step> {
    let (bad, soon) = (Event::BadChange(flaw), dice.pick(&[2, 6]));
    let rotation = at_rest(Event::Rotation { early_seconds: 0 });
    let seconds: [(u64, &[Step]); 9] = [
        (3, &[]),
        (3, &[after(6, bad)]),
        (1, &[after(soon, Event::GoodChange)]),
        (1, &[at_rest(Event::GoodChange)]),
        (2, &[after(soon, outage(dice))]),
        (
            only_if(config.rollout.is_canary(), 3),
            &[after(1, Event::CanaryLoss)],
        ),
        (1, &[after(soon, Event::Drain)]),
        (1, &[after(soon, Event::OperatorStop)]),
        (2, &[rotation, at_rest(Event::Revocation)]),
    ];
    [[after(0, bad)].as_slice(), dice.weighted(&seconds)].concat()
}

fn good_change(dice: &Dice, config: Config) -> Vec<Step> {
    let (change, outage, soon) = (Event::GoodChange, outage(dice), dice.pick(&[2, 6]));
    let (first, second) = dice.weighted(&[
        (8, (change, outage)),
        (3, (outage, change)),
        (1, (change, change)),
        (1, (change, Event::Rotation { early_seconds: 0 })),
        (
            only_if(config.rollout.is_canary(), 1),
            (change, Event::CanaryLoss),
        ),
        (1, (change, Event::Drain)),
        (1, (change, Event::OperatorStop)),
    ]);
    vec![after(0, first), after(soon, second)]
}

fn password(dice: &Dice, scenario: &Scenario, config: Config) -> Vec<Step> {
    let early_seconds = dice.pick(&[0, 25, 37, 37]);
    // Where a try would take the only pod down, the new password waits for the old one to fail.
    let can_try = scenario.workload.replicas > 1 || config.reload == Reload::HookWithLogin;
    let switch = after(early_seconds, Event::Revocation);
    let seconds: [(u64, &[Step]); 5] = [
        (only_if(can_try, 3), &[]),
        (only_if(early_seconds > 0, 4), &[switch]),
        (2, &[at_rest(Event::Revocation)]),
        (only_if(can_try, 1), &[after(6, Event::GoodChange)]),
        (only_if(can_try, 1), &[after(20, Event::OperatorStop)]),
    ];
    let rotation = after(0, Event::Rotation { early_seconds });
    [[rotation].as_slice(), dice.weighted(&seconds)].concat()
}

#[cfg(test)]
mod tests {
    use super::FIRST_SEED;
    use crate::draw::scenario;

    #[test]
    fn only_the_highest_seeds_have_sidecars() {
        assert_eq!(scenario(FIRST_SEED - 1).config, None);
        let seeds = (FIRST_SEED..).take(150);
        let all: String = seeds.map(|seed| scenario(seed).to_string()).collect();
        let words = "DefaultSteps;OwnSteps;Immediate;Quorum;\
            rollout: AtOnce;Answered;ErrorRates;DeclaredMetrics;Watch;HookWithLogin;(Crash);\
            NeverReady;FailsRequests;(Refused);RefusedButKept;Outage;early_seconds: 37;Revocation;\
            CanaryLoss;Drain;OperatorStop";
        for word in words.split(';') {
            assert!(all.contains(word), "{word}");
        }
    }
}
