//! What the highest seeds draw: a second event while a StatefulSet or DaemonSet waits at its
//! canary.

use super::{Dice, only_if, starts::quiet, trials::after};
use crate::{
    manifests::NODES,
    scenario::{DatabaseUse, Delivery, Event, Flaw, Kind, Role, Scenario, SourceUse, Spelling},
};

pub const FIRST_SEED: u64 = 80_000_000_000;

pub(super) fn scenario(dice: &Dice, seed: u64) -> Scenario {
    let members = Kind::StatefulSet {
        spelling: dice.pick(&[
            Spelling::Absent,
            Spelling::TypeOnly,
            Spelling::PartitionZero,
        ]),
        is_parallel: dice.percent(40),
        first_ordinal: dice.pick(&[0, 0, 5]),
    };
    let daemons = Kind::DaemonSet {
        max_unavailable: dice.pick(&[1, 1, 2]),
    };
    let kind = dice.weighted(&[(3, members), (2, daemons)]);
    let mut scenario = quiet(dice, seed, (kind, NODES.len()));
    let Scenario {
        workload,
        application,
        ..
    } = &mut scenario;
    (workload.sources, application.reloads) = (SourceUse::EnvFrom, false);
    workload.releases.settings = dice.pick(&[Delivery::InPlace, Delivery::Checksum]);
    application.database = DatabaseUse::InProbe;
    let has_quorum = workload.is_stateful() && dice.percent(40);
    if has_quorum {
        (application.role, workload.has_budget) = (Role::QuorumMember, true);
    }
    let can_scale = workload.is_stateful() && !has_quorum;
    let change = dice.pick(&[Event::GoodChange, Event::BadChange(Flaw::LateCrash)]);
    // Pods are young until the whole wait of 40 s fits.
    let mut steps = vec![after(dice.pick(&[3, 15, 50]), change)];
    let second = dice.weighted(&[
        (3, None),
        // All pods lose their readiness for a moment.
        (2, Some(Event::Outage { seconds: 6 })),
        // The successor meets what the pod of a new node does.
        (2, Some(Event::Drain)),
        (only_if(can_scale, 2), Some(Event::Scale { replicas: 4 })),
        (1, Some(Event::OperatorStop)),
        (2, Some(Event::GoodChange)),
    ]);
    steps.extend(second.map(|event| after(dice.pick(&[4, 8, 12]), event)));
    if dice.percent(15) {
        let rotation = Event::Rotation { early_seconds: 0 };
        steps = vec![
            after(50, rotation),
            after(dice.pick(&[14, 18]), Event::Revocation),
        ];
    }
    Scenario {
        config: None,
        steps,
        ..scenario
    }
}

#[cfg(test)]
mod tests {
    use super::FIRST_SEED;
    use crate::draw::scenario;

    #[test]
    fn both_kinds_meet_each_disturbance() {
        let all: Vec<_> = (FIRST_SEED..).take(200).map(scenario).collect();
        for is_stateful in [true, false] {
            let own = all
                .iter()
                .filter(|one| one.workload.is_stateful() == is_stateful);
            let text: String = own.map(ToString::to_string).collect();
            for word in ["after 3 s", "Outage", "Drain", "OperatorStop", "Revocation"] {
                assert!(text.contains(word), "{word}");
            }
        }
    }
}
