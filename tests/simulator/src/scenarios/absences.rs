//! The API server or the operator is away, or the quota of Secrets is full, at any moment of a
//! change. Nothing else fails, so each change has one right outcome.

mod protected;
mod sidecars;

use std::{ops::Range, time::Duration};

use quorate_sim_kernel::now;
use quorate_testing::require;

use super::applications::Outcome;
use crate::{dice, world::World};

/// The first of each thousand seeds that has a protected workload in place of sidecars.
const FIRST_PROTECTED: u64 = 610;

/// How long an application lasts without the API server, as with the usual lease of an election.
const LEASE: Duration = Duration::from_secs(15);
/// How long the operator may take to notice an outage, and may therefore count as seen.
const NOTICE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
enum Story {
    BadChangeInOutage,
    GoodChangeInOutage,
    BadChangeWithoutOperator,
    FullQuota,
}

impl Story {
    const ALL: [Self; 4] = [
        Self::BadChangeInOutage,
        Self::GoodChangeInOutage,
        Self::BadChangeWithoutOperator,
        Self::FullQuota,
    ];

    const fn check(self) -> &'static str {
        match self {
            Self::BadChangeInOutage => "outage-passes-no-bad-change",
            Self::GoodChangeInOutage => "outage-costs-no-good-change",
            Self::BadChangeWithoutOperator => "unseen-failure-reverts",
            Self::FullQuota => "full-quota-does-no-harm",
        }
    }
}

pub fn run(world: &mut World) {
    let story = Story::ALL[(world.seed % 4) as usize];
    let result = if world.seed % 1000 >= FIRST_PROTECTED {
        protected::tell(world, story)
    } else {
        sidecars::tell(world, story)
    };
    world.trace.expect(story.check(), result);
}

/// Lets a part of a change pass. Its first seconds are the most likely, since they decide most.
fn pass_any_part(world: &mut World, seconds: f64) {
    world.run_for(dice::up_to(seconds * dice::pick(&[0.2, 1.0])));
}

/// Takes the API server away, and returns when kubelet reports again. `meanwhile` happens when an
/// election would be lost.
fn outage(world: &mut World, meanwhile: impl FnOnce(&mut World)) {
    let time = Duration::from_secs(20) + dice::up_to(dice::pick(&[40.0, 130.0]));
    world.lose_api_servers(time);
    world.run_for(LEASE);
    meanwhile(world);
    world.run_for(world.control_plane.reports_from.saturating_sub(now()));
}

/// Takes the operator away, often for longer than the confirmation of a step lasts.
fn absence_of_operator(world: &mut World) {
    let time = Duration::from_secs(dice::pick(&[20, 125, 125])) + dice::up_to(60.0);
    world.lose_operator(time);
    world.run_for(time);
}

/// Checks a wait that has ended with a verdict for a change. The operator must have seen all of its
/// bake time, and after an outage it must have given kubelet the time to report.
fn was_seen(world: &World, wait: &Range<Duration>, bake_time: Duration) -> Outcome {
    let outage = &world.control_plane.outage;
    let was_over_before = wait.start + bake_time <= outage.start;
    if was_over_before || wait.start >= outage.end || wait.end <= outage.start {
        return Ok(());
    }
    let before = outage.start.saturating_sub(wait.start);
    let seen = before + wait.end.saturating_sub(outage.end);
    require!(
        seen + NOTICE >= bake_time,
        "the wait {wait:.1?} was seen for {seen:.1?} of {bake_time:?}, around the outage {outage:.1?}"
    );
    let reports_from = world.control_plane.reports_from;
    require!(
        wait.end >= reports_from,
        "the wait {wait:.1?} has ended before kubelet could report, at {reports_from:.1?}"
    );
    Ok(())
}
