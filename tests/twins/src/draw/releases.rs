//! What later seeds draw from a second stream: ways of shipping changes, and their events.

use super::{Dice, only_if};
use crate::scenario::{
    DatabaseUse, Delivery, Event, Gate, Kind, Releases, Scenario, SourceUse, Strategy, Workload,
};

pub const FIRST_SEED: u64 = 1000;

pub fn workload(dice: &Dice, mut workload: Workload) -> Workload {
    // Only a rolling Deployment is halted.
    if !workload.is_rolling_deployment() && dice.percent(30) {
        workload.kind = Kind::Deployment(Strategy::Surge);
    }
    workload.releases = Releases {
        settings: dice.weighted(&[
            (3, Delivery::InPlace),
            (2, Delivery::Checksum),
            (3, Delivery::GeneratedNames),
            (2, Delivery::OptionalSource),
        ]),
        are_guarded: dice.percent(50),
        gate: Gate::Absent,
        has_tool: matches!(workload.kind, Kind::Deployment(_)) && dice.percent(50),
    };
    workload.refuses_copies &= workload.releases == Releases::default();
    workload
}

/// Draws the next event, with `left` events to go, or leaves the choice to the first stream.
pub fn next_event(dice: &Dice, scenario: &Scenario, left: usize) -> Option<Event> {
    let (workload, last) = (&scenario.workload, scenario.events().last()?);
    if matches!(
        last,
        Event::BrokenImage | Event::BadVariable | Event::UncleanState
    ) {
        return None;
    }
    let count = |is_meant: fn(&Event) -> bool| scenario.events().filter(is_meant).count();
    let can_downgrade = count(|event| matches!(event, Event::Release { .. }))
        > count(|event| *event == Event::Downgrade);
    let has_bad_settings = count(|event| matches!(event, Event::BadChange(_))) > 0;
    let names_keys = matches!(workload.sources, SourceUse::Variables | SourceUse::SubPaths);
    let can_break = workload.releases.are_guarded && left > 1;
    let follows_a_typo_or_release = matches!(last, Event::BadChange(_) | Event::Release { .. });
    let can_rotate = scenario.application.database != DatabaseUse::Never;
    let after_rotation = if matches!(last, Event::Rotation { .. } | Event::Revocation) {
        8
    } else {
        1
    };
    let with_good_change = dice.percent(50);
    dice.weighted(&[
        (20, None),
        (4, Some(Event::Release { with_good_change })),
        (only_if(can_break, 5), Some(Event::BrokenImage)),
        (only_if(can_break, 8), Some(Event::BadVariable)),
        (
            only_if(can_downgrade, 4 * after_rotation),
            Some(Event::Downgrade),
        ),
        (only_if(names_keys, 4), Some(Event::UnusedKey)),
        (
            only_if(workload.is_stateful() && !has_bad_settings, 8),
            Some(Event::OrphaningRecreation),
        ),
        (
            only_if(can_rotate && follows_a_typo_or_release, 25),
            Some(Event::Rotation { early_seconds: 0 }),
        ),
    ])
}
