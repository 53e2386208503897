//! What still later seeds draw from a fourth stream: trouble before a bad release, and in its halt.

use super::{Dice, trials::after};
use crate::scenario::{DatabaseUse, Event, Scenario};

pub const FIRST_SEED: u64 = 1_000_000;

/// Replaces the second event in most stories of a bad release.
pub(super) fn add(dice: &Dice, scenario: &mut Scenario) {
    let is_bad = |event: &Event| matches!(event, Event::FailingRequests | Event::BadVariable);
    let Some(bad) = scenario.events().find(is_bad).filter(|_| dice.percent(75)) else {
        return;
    };
    let (release, rotation) = (
        after(3, bad),
        after(30, Event::Rotation { early_seconds: 0 }),
    );
    let stories: [(u64, &[_]); 5] = [
        (2, &[release, rotation]),
        (
            4,
            &[
                release,
                rotation,
                after(dice.pick(&[0, 20]), Event::Revocation),
            ],
        ),
        (
            4,
            &[
                release,
                after(
                    30,
                    Event::Refusal {
                        seconds: dice.pick(&[15, 30]),
                    },
                ),
            ],
        ),
        (1, &[release, after(30, Event::OperatorStop)]),
        (3, &[after(8, Event::Outage { seconds: 25 }), release]),
    ];
    scenario.steps = dice.weighted(&stories).to_vec();
    scenario.steps.push(after(70, Event::Revert));
    if matches!(scenario.steps[0].event, Event::Outage { .. }) {
        // Nothing waits where no old pod is ready.
        scenario.application.database = DatabaseUse::AtStart;
    }
}
