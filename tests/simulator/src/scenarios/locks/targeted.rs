//! Single faults at the moments that matter, which random ones rarely hit.

use std::{future::pending, time::Duration};

use quorate_coordination::Mode;
use quorate_testing::require;
use tokio::time::{sleep, timeout};

use super::{TTL, cut_off, on_lease, state};
use crate::{
    checks::no_resurrection,
    dice,
    link::Link,
    targeted_faults::{Effect, TargetedFault},
    world::{World, user},
};

const LOCK: &str = "exposed";

pub fn run(world: &mut World) {
    let (check, result) = match dice::below(6) {
        0 => ("clock-steps", step_clocks(world)),
        1 => ("no-resurrection", delete_known_lease(world)),
        2 => ("waiters-leave", give_up_a_late_claim(world)),
        _ => ("cut-off-holders", cut_off_a_holder(world)),
    };
    world.trace.expect(check, result);
}

fn claim(world: &mut World, name: &str) -> Link {
    let link = world.spawn(user(name), async |link| {
        let lock = on_lease(&link, LOCK);
        let _held = Box::pin(lock.acquire(Mode::Exclusive, None)).await;
        pending::<()>().await;
    });
    world.run_for(TTL / 30);
    link
}

/// A step forward takes the lock from nobody, and a step back keeps no dead holder.
fn step_clocks(world: &mut World) -> Result<(), String> {
    let (holder, waiter) = (claim(world, "holder"), claim(world, "waiter"));
    let before = state(world, LOCK);
    let next = &before.waiters.first().ok_or("nobody waits")?.id;
    let step = dice::pick(&[20, 7200]);
    dice::pick(&[&holder, &waiter])
        .process
        .set_wall_offset(step);
    // Its claim wakes the others before the next renewal does.
    claim(world, "newcomer");
    world.run_for(TTL);
    let after = state(world, LOCK);
    require!(!after.holds(next), "a live holder has expired: {after:?}");
    holder.process.kill();
    world.run_for(TTL / 6);
    for link in [waiter, world.running("newcomer").remove(0)] {
        link.process.set_wall_offset(-step);
    }
    world.run_for(TTL + Duration::from_millis(500));
    let after = state(world, LOCK);
    require!(after.holds(next), "a dead holder stays: {after:?}");
    Ok(())
}

/// Deletes a free Lease under a client that remembers it, and that takes the lock again.
fn delete_known_lease(world: &mut World) -> Result<(), String> {
    world.spawn(user("holder"), async |link| {
        let lock = on_lease(&link, LOCK);
        for _ in 0..2 {
            let held = Box::pin(lock.acquire(Mode::Exclusive, None)).await;
            held.unwrap().release().await.unwrap();
            sleep(TTL / 6).await;
        }
    });
    world.run_for(TTL / 12);
    world.faults.lagging_kind = "Lease";
    assert!(world.api("Lease").delete(LOCK));
    world.run_for(TTL);
    require!(!world.get("Lease", LOCK).is_null(), "no new Lease");
    no_resurrection(&world.trace)
}

/// A claim arrives after its client has stopped waiting for it.
fn give_up_a_late_claim(world: &mut World) -> Result<(), String> {
    let late = Effect::Late(TTL / 12 + dice::up_to(1.0));
    world
        .targeted_faults
        .push(TargetedFault::write("impatient", "/leases", late));
    world.spawn(user("impatient"), async |link| {
        let lock = on_lease(&link, LOCK);
        drop(timeout(TTL / 30, Box::pin(lock.acquire(Mode::Exclusive, None))).await);
        pending::<()>().await;
    });
    world.run_for(TTL * 3 / 4);
    require!(
        !world.get("Lease", LOCK).is_null(),
        "the claim has not arrived"
    );
    let after = state(world, LOCK);
    require!(after.is_free(), "{after:?}");
    Ok(())
}

fn cut_off_a_holder(world: &mut World) -> Result<(), String> {
    cut_off::exclude_each_other(world, async |link: &Link| {
        let held = on_lease(link, LOCK)
            .acquire(Mode::Exclusive, None)
            .await
            .unwrap();
        move || held.valid_for()
    })
}

/// The operator's watch shows no renewals for several TTLs.
pub fn hide_renewals(world: &mut World) -> Result<(), String> {
    const HIDDEN: &str = "hidden";
    world.spawn(user("hidden"), async |link| {
        let _held = Box::pin(on_lease(&link, HIDDEN).acquire(Mode::Exclusive, None)).await;
        pending::<()>().await;
    });
    world.run_for(TTL);
    world.faults.lagging_kind = "Lease";
    world.run_for(TTL * 4);
    world.faults.lagging_kind = "";
    require!(!state(world, HIDDEN).is_free(), "a live holder was removed");
    Ok(())
}
