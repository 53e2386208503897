//! The stories for pods that have sidecars, under a Canary.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use quorate_crds::{CONFIRMATION_SECONDS, RolloutMode};
use quorate_testing::{history::meta, require};

use super::{Story, absence_of_operator, outage, pass_any_part, was_seen};
use crate::{
    dice,
    scenarios::{
        applications::{Outcome, status, until},
        protection::controller::own_pods,
        starts::{STEP_BAKE_TIME, Team, edit_in, edit_of},
    },
    world::World,
};

/// Each of them shows within the bake time of a step.
const BAD: [&str; 4] = ["crash", "late crash", "unready", "hang"];
/// The seconds from an edit to the end of its last step.
const CHANGE: f64 = 40.0;
/// The seconds in which an operator that is back must have rolled a bad change back.
const VERDICT: u64 = 90;
/// How long a canary may keep a candidate after the last confirmation.
const WAY_BACK: Duration = Duration::from_secs(CONFIRMATION_SECONDS.unsigned_abs() + 12);

pub fn tell(world: &mut World, story: Story) -> Outcome {
    let mut team = Team::install_with(world, |world, settings| {
        world.start_operators(&settings);
    });
    let before = edit_in(team.world, &own_pods(team.world)[0]).unwrap();
    let result = match story {
        Story::BadChangeInOutage => bad_change_in_outage(&mut team, before),
        Story::GoodChangeInOutage => good_change_in_outage(&mut team),
        Story::BadChangeWithoutOperator => bad_change_without_operator(&mut team, before),
        Story::FullQuota => full_quota(&mut team, before),
    };
    team.check_heads();
    result
}

fn bad_change_in_outage(team: &mut Team<'_>, before: usize) -> Outcome {
    let bad = team.write(dice::pick(&BAD), "old");
    pass_any_part(team.world, 12.0);
    team.world.after(WAY_BACK, move |world| {
        let is_kept = own_pods(world)
            .iter()
            .any(|pod| edit_in(world, pod) == Some(bad));
        if is_kept && world.control_plane.is_away() {
            let problem = "a pod keeps a candidate that nobody has confirmed".to_owned();
            world.trace.expect("canary-goes-back", Err(problem));
        }
    });
    outage(team.world, restart_some_sidecars);
    is_stopped(team, bad, before)
}

fn good_change_in_outage(team: &mut Team<'_>) -> Outcome {
    let change = team.write("good", "old");
    pass_any_part(team.world, CHANGE);
    outage(team.world, |world| {
        let mut victims = own_pods(world);
        match dice::below(3) {
            0 => victims.clear(),
            1 => victims.retain(|pod| edit_in(world, pod) == Some(change)),
            _ => {}
        }
        let names = victims.iter().map(|pod| meta(pod, "name").to_owned());
        world.control_plane.lost_elections.extend(names);
        restart_some_sidecars(world);
    });
    let result = team.ends_on(change, "Published");
    for step in passed_steps(team.world, change) {
        let seen = was_seen(team.world, &step, STEP_BAKE_TIME);
        team.world.trace.expect("only-seen-time-counts", seen);
    }
    result
}

fn bad_change_without_operator(team: &mut Team<'_>, before: usize) -> Outcome {
    let bad = team.write(dice::pick(&BAD), "old");
    pass_any_part(team.world, 12.0);
    absence_of_operator(team.world);
    is_stopped(team, bad, before)
}

fn full_quota(team: &mut Team<'_>, before: usize) -> Outcome {
    let quality = dice::pick(&["good", dice::pick(&BAD)]);
    let is_full_first = dice::chance(0.3);
    if is_full_first {
        team.world.fill_quota();
    }
    let change = team.write(quality, "old");
    if !is_full_first {
        pass_any_part(team.world, CHANGE);
        team.world.fill_quota();
    }
    team.pass(150);
    let mut pods = own_pods(team.world).into_iter();
    let is_in_use = pods.any(|pod| edit_in(team.world, &pod) == Some(change));
    require!(
        quality == "good" || !is_in_use,
        "a pod keeps a bad change: {}",
        status(team.world)
    );
    team.world.lift_quota();
    if quality == "good" {
        return team.ends_on(change, "Published");
    }
    team.ends_on(before, "RolledBack")?;
    stays_at_its_canary(team.world, change)
}

fn restart_some_sidecars(world: &mut World) {
    if dice::chance(0.5) {
        world.trace.note("fault: sidecars restart in an outage", "");
        for sidecar in world.running("web-") {
            sidecar.process.kill();
        }
    }
}

/// Expects that a bad change is rolled back soon, and that all pods then serve as before it.
fn is_stopped(team: &mut Team<'_>, bad: usize, before: usize) -> Outcome {
    let rollback = until(team.world, (VERDICT, "rollback"), |world| {
        status(world)["phase"] == "RolledBack"
    });
    stays_at_its_canary(team.world, bad)?;
    rollback.map_err(|_| format!("no rollback: {}", status(team.world)["account"]))?;
    // A crash during an outage may get the change a second try.
    team.pass(200);
    team.ends_on(before, "RolledBack")?;
    stays_at_its_canary(team.world, bad)
}

/// Checks that a bad change has passed no step, and was never on two pods at once.
fn stays_at_its_canary(world: &World, bad: usize) -> Outcome {
    let passed = passed_steps(world, bad);
    require!(passed.is_empty(), "a bad change has passed {passed:.1?}");
    let mut exposed = BTreeSet::new();
    for (at, files) in world.trace.files() {
        let edit = files
            .set
            .as_ref()
            .and_then(|(_, hash)| edit_of(world, hash));
        if edit == Some(bad) {
            exposed.insert(files.pod.as_str());
        } else {
            exposed.remove(files.pod.as_str());
        }
        // A pod that was deleted has the files no more.
        let deletions = world.trace.of("Pod").filter(|write| write.after.is_null());
        for deletion in deletions.take_while(|write| write.at <= at) {
            exposed.remove(deletion.name());
        }
        require!(
            exposed.len() <= 1,
            "at {at:.1?}, a bad change is on {exposed:?}"
        );
    }
    Ok(())
}

/// Returns the times of the steps that an edit has passed. A later step that adds no pod has no
/// bake time, and is left out.
fn passed_steps(world: &World, edit: usize) -> Vec<Range<Duration>> {
    let mut passed = Vec::new();
    // The index of the step, its start, and its number of pods.
    let mut present: Option<(usize, Duration, usize)> = None;
    let mut pods_before = 0;
    for (at, head) in world.trace.heads() {
        let rollout = head.rollout_state.rollout.as_ref();
        let step = match rollout.filter(|of| edit_of(world, &of.proposal.hash) == Some(edit)) {
            Some(rollout) => match &rollout.mode {
                RolloutMode::CanaryPods { step, pods } => Some((*step, at, pods.len())),
                other => panic!("a step does not list its pods: {other:?}"),
            },
            None => None,
        };
        let Some((index, began, pods)) = present else {
            (present, pods_before) = (step, 0);
            continue;
        };
        let next_index = step.map(|(next, ..)| next);
        if next_index == Some(index) {
            continue;
        }
        let is_published = edit_of(world, &head.hash) == Some(edit);
        let has_passed = is_published || next_index > Some(index);
        if has_passed && (index == 0 || pods > pods_before) {
            passed.push(began..at);
        }
        (present, pods_before) = (step, pods);
    }
    passed
}
