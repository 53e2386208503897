//! Single faults at the moments that matter, which random ones rarely hit.

use std::{future::pending, time::Duration};

use quorate_coordination::Mode;
use quorate_testing::require;
use tokio::time::sleep;

use super::{TTL, on_lease, state};
use crate::{
    checks::no_resurrection,
    dice,
    link::Link,
    world::{World, user},
};

const LOCK: &str = "exposed";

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
pub fn step_clocks(world: &mut World) -> Result<(), String> {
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
pub fn delete_known_lease(world: &mut World) -> Result<(), String> {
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
