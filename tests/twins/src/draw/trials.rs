//! What later seeds draw from a third stream: gates, and a second event during a trial.

use super::{Dice, only_if};
use crate::scenario::{
    DatabaseUse, Delivery, Event, Gate, Kind, Pause, Role, Scenario, Step, Strategy,
};

pub const FIRST_SEED: u64 = 100_000;

#[derive(Clone, Copy)]
enum Story {
    /// The events come from the other streams.
    Open,
    BadRelease,
    GoodRelease,
    Standby,
    SharedPassword,
}

pub(super) const fn after(seconds: u64, event: Event) -> Step {
    Step {
        pause: Pause::Seconds(seconds),
        event,
    }
}

/// Gives some scenarios a gate, and half of them their events.
pub(super) fn add(dice: &Dice, scenario: &mut Scenario) {
    let story = dice.weighted(&[
        (10, Story::Open),
        (5, Story::BadRelease),
        (3, Story::GoodRelease),
        (1, Story::Standby),
        (1, Story::SharedPassword),
    ]);
    let Scenario {
        workload,
        application,
        ..
    } = scenario;
    if matches!(story, Story::Open) {
        let can_ask = application.role == Role::Server && !workload.refuses_copies;
        workload.releases.gate =
            dice.weighted(&[(3, Gate::Absent), (only_if(can_ask, 1), Gate::Unreachable)]);
        return;
    }
    (workload.kind, workload.replicas) = (
        Kind::Deployment(Strategy::Default),
        dice.pick(&[1, 2, 2, 3, 5, 12]),
    );
    (workload.refuses_copies, workload.releases.has_tool) = (false, false);
    (workload.releases.are_guarded, workload.releases.gate) = (true, Gate::Answered);
    (
        application.role,
        application.reloads,
        application.start_seconds,
    ) = (Role::Server, false, dice.pick(&[1, 3]));
    application.database = dice.pick(&[DatabaseUse::AtStart, DatabaseUse::InProbe]);
    let release = Event::Release {
        with_good_change: dice.percent(50),
    };
    let outage = Event::Outage {
        seconds: dice.pick(&[15, 25, 35]),
    };
    let scale = Event::Scale {
        replicas: dice.pick(&[1, 4]),
    };
    let second = dice.weighted(&[
        (4, outage),
        (2, Event::Replace),
        (1, scale),
        (1, Event::Restart),
    ]);
    let (soon, rotation) = (dice.pick(&[3, 6, 9]), Event::Rotation { early_seconds: 0 });
    scenario.steps = match story {
        Story::Open => Vec::new(),
        Story::BadRelease => {
            let first = dice.percent(40).then_some(after(3, release));
            let bad = dice.weighted(&[(3, Event::FailingRequests), (1, Event::BadVariable)]);
            let rest = [
                after(soon, bad),
                after(dice.pick(&[3, 8, 25]), second),
                after(70, Event::Revert),
            ];
            first.into_iter().chain(rest).collect()
        }
        Story::GoodRelease => vec![
            after(
                3,
                dice.pick(&[release, release, Event::GoodChange, rotation]),
            ),
            after(soon, dice.pick(&[second, outage, release])),
        ],
        Story::Standby => {
            (workload.kind, workload.replicas) = (Kind::Deployment(Strategy::Recreate), 2);
            application.role = Role::Leader;
            vec![after(
                35,
                dice.pick(&[Event::GoodChange, rotation, release]),
            )]
        }
        Story::SharedPassword => {
            (workload.releases.gate, workload.releases.settings) =
                (Gate::Absent, Delivery::InPlace);
            (workload.replicas, application.role) = (dice.pick(&[1, 2]), Role::Client);
            vec![after(10, rotation)]
        }
    };
}
