//! What these seeds draw: an outage of the API server or a full quota of Secrets, at any
//! moment of a good or bad change.

use quorate_harness::outage::Outage::{self, Frozen, Stopped};

use super::{
    Dice,
    configs::{WARM_UP, at_rest},
    only_if,
    starts::quiet,
    trials::after,
};
use crate::scenario::{
    ApiOutage, Event, Exits, Flaw, Kind, Scenario, SharedOutage, SourceUse, Spelling, Step,
    Strategy,
};

/// The first seed of protected workloads.
pub const FIRST_SEED: u64 = 60_000_000_000;
const FIRST_SEED_WITH_SIDECARS: u64 = 70_000_000_000;

/// So many seeds in a row have the same outage, so that they can share a control plane.
const BLOCK: u64 = 10;
/// The outages of the blocks, in turn. Any four in a row have both kinds, and one that outlasts the
/// confirmation of a step.
const OUTAGES: [(Outage, u64); 8] = [
    (Stopped, 60),
    (Frozen, 35),
    (Stopped, 150),
    (Stopped, 20),
    (Frozen, 90),
    (Stopped, 35),
    (Frozen, 150),
    (Frozen, 20),
];

/// The seconds from a change to a disturbance, from before its canary to after its last step.
const MOMENTS: [u64; 10] = [0, 1, 2, 3, 5, 8, 12, 18, 26, 34];

pub(super) fn scenario(dice: &Dice, seed: u64) -> Scenario {
    let has_quota = dice.percent(30);
    let stateful = Kind::StatefulSet {
        spelling: Spelling::Absent,
        is_parallel: false,
        first_ordinal: 0,
    };
    // An outage stops each twin's rollout at another point. So only workloads that can spare a pod
    // are drawn, for which that point does not decide whether they are down.
    let kind = dice.weighted(&[
        (4, Kind::Deployment(Strategy::Default)),
        (only_if(!has_quota, 1), stateful),
    ]);
    let mut scenario = quiet(dice, seed, (kind, dice.pick(&[2, 3, 3])));
    if seed < FIRST_SEED_WITH_SIDECARS {
        (scenario.config, scenario.application.reloads) = (None, false);
        scenario.workload.sources = dice.pick(&[SourceUse::EnvFrom, SourceUse::Volumes]);
    }
    let bad = Event::BadChange(dice.pick(&[Flaw::Crash, Flaw::NeverReady, Flaw::LateCrash]));
    let mut outage = ApiOutage {
        shared: shared_outage(seed),
        report_seconds: dice.pick(&[0, 4, 7, 10, 10]),
        exits: Exits::Nobody,
        restarts_sidecars: scenario.config.is_some() && dice.percent(50),
    };
    scenario.steps = if has_quota {
        // These seeds have the outage of their block first, so that it meets no change.
        let mut steps = vec![after(WARM_UP, Event::ApiOutage(outage))];
        steps.extend(full_quota(dice, bad));
        steps
    } else {
        let change = dice.pick(&[Event::GoodChange, bad]);
        outage.exits = dice.weighted(&[
            (if change == bad { 6 } else { 1 }, Exits::Nobody),
            (2, Exits::Canary),
            (1, Exits::Everybody),
        ]);
        let outage = after(dice.pick(&MOMENTS), Event::ApiOutage(outage));
        vec![after(WARM_UP, change), outage]
    };
    scenario
}

fn shared_outage(seed: u64) -> SharedOutage {
    let turn = usize::try_from(seed / BLOCK % OUTAGES.len() as u64).unwrap_or_default();
    let (kind, seconds) = OUTAGES[turn];
    SharedOutage { kind, seconds }
}

/// The quota is lifted at the end, because a config cannot be changed without a new Secret.
fn full_quota(dice: &Dice, bad: Event) -> Vec<Step> {
    let (good, quota) = (Event::GoodChange, Event::FullQuota);
    let change = dice.pick(&[good, bad, bad]);
    let stories: [&[Step]; 3] = [
        &[at_rest(quota), after(2, change)],
        &[at_rest(change), after(dice.pick(&MOMENTS), quota)],
        // The good change leaves pods without copies, to which the bad one must go back.
        &[
            at_rest(quota),
            after(2, good),
            after(40, Event::BadChange(Flaw::LateCrash)),
        ],
    ];
    [dice.pick(&stories), &[after(60, Event::QuotaLifted)]].concat()
}

#[cfg(test)]
mod tests {
    use super::{FIRST_SEED, FIRST_SEED_WITH_SIDECARS};
    use crate::draw::scenario;

    #[test]
    fn forty_seeds_draw_each_trouble_of_the_control_plane() {
        assert_eq!(scenario(FIRST_SEED - 1).api_outage(), None);
        for (first, has_config) in [(FIRST_SEED, false), (FIRST_SEED_WITH_SIDECARS, true)] {
            let all: Vec<_> = (first..).take(40).map(scenario).collect();
            assert!(all.iter().all(|one| one.config.is_some() == has_config));
            let text: String = all.iter().map(ToString::to_string).collect();
            let words =
                "Stopped;Frozen;seconds: 150;Canary,;Everybody;FullQuota;GoodChange;BadChange";
            for word in words.split(';') {
                assert!(text.contains(word), "{word}");
            }
            assert_eq!(text.contains("restarts_sidecars: true"), has_config);
        }
    }
}
