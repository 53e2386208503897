//! What the next seeds draw: a node that is lost at any moment of a change, and may come back.

use super::{Dice, configs::WARM_UP, starts::quiet, trials::after};
use crate::{
    manifests::NODES,
    scenario::{Event, Flaw, Kind, Scenario, SourceUse},
};

pub const FIRST_SEED: u64 = 50_000_000_000;

pub(super) fn scenario(dice: &Dice, seed: u64) -> Scenario {
    let daemons = Kind::DaemonSet {
        max_unavailable: dice.pick(&[1, 2]),
    };
    let mut scenario = quiet(dice, seed, (daemons, NODES.len()));
    if dice.percent(35) {
        (scenario.config, scenario.application.reloads) = (None, false);
        scenario.workload.sources = SourceUse::EnvFrom;
    }
    let change = dice.weighted(&[(3, Event::GoodChange), (1, Event::BadChange(Flaw::Crash))]);
    let loss = Event::NodeOutage {
        node: dice.pick(&[0, 1, 2]),
        seconds: dice.pick(&[None, None, Some(25), Some(70)]),
    };
    let (first, second) = dice.pick(&[(change, loss), (loss, change)]);
    let gap = dice.pick(&[0, 3, 10, 20, 45]);
    scenario.steps = vec![after(WARM_UP, first), after(gap, second)];
    scenario
}

#[cfg(test)]
mod tests {
    use super::FIRST_SEED;
    use crate::draw::scenario;

    #[test]
    fn nodes_are_lost_and_return_for_both_ways_of_delivery() {
        let all: Vec<_> = (FIRST_SEED..).take(60).map(scenario).collect();
        for has_config in [true, false] {
            let own = all.iter().filter(|one| one.config.is_some() == has_config);
            let text: String = own.map(ToString::to_string).collect();
            assert!(text.contains("seconds: None") && text.contains("Some(70)"));
        }
    }
}
