//! Locks with many waiters or many holders, on an API server that answers.

use std::{collections::BTreeSet, future::pending, time::Duration};

use futures::future::join_all;
use quorate_coordination::Mode;
use quorate_sim_kernel::now;
use quorate_testing::{history::lease_versions, lock::history, require};
use tokio::time::sleep;

use super::{TTL, on_lease, state};
use crate::{
    dice,
    trace::Trace,
    world::{World, user},
};

/// Lets a claim wait behind more than 32 others, which all die.
pub fn many_waiters(world: &mut World) {
    world.trace.count("crowds of waiters");
    let claims = dice::pick(&[33, 34, 36]);
    let doomed = world.spawn(user("doomed"), async move |link| {
        let lock = &on_lease(&link, "crowd");
        let claim = async |number: u32| {
            sleep(Duration::from_millis(20) * number).await;
            Box::pin(lock.acquire(Mode::Exclusive, None)).await
        };
        join_all((0..claims).map(claim)).await;
    });
    world.run_for(Duration::from_secs(1));
    doomed.process.kill();
    world.spawn(user("survivor"), async |link| {
        let lock = on_lease(&link, "crowd");
        let _held = Box::pin(lock.acquire(Mode::Exclusive, None)).await;
        pending::<()>().await;
    });
    // The bounds for dead waiters and for the name of a single holder, and time for two writes.
    world.run_for(TTL.mul_f64(1.05) + Duration::from_millis(500 + 400 + 100));
    let holders = state(world, "crowd").holders;
    let result = if holders.iter().any(|one| one.claim.identity == "survivor") {
        only_far_claims_are_anonymous(&world.trace)
    } else {
        Err(format!("the survivor does not hold by name: {holders:?}"))
    };
    world.trace.expect("anonymous-waiters", result);
}

fn only_far_claims_are_anonymous(trace: &Trace) -> Result<(), String> {
    let versions = lease_versions(&trace.history, "crowd")?;
    for (before, after) in versions.iter().zip(&versions[1..]) {
        let found = before.state.waiters.len();
        if let Some(new) = after.state.waiters.get(found) {
            let is_anonymous = new.identity == "(anonymous)";
            require!(is_anonymous == (found >= 32), "{new:?} behind {found}");
        }
    }
    history::versions(&versions)
}

/// Lets more than eight holders share a lock, and kills the one that writes their renewals.
pub fn many_holders(world: &mut World) {
    world.trace.count("crowds of holders");
    for number in 0..10 {
        world.spawn(user(&format!("holder-{number}")), async |link| {
            let lock = on_lease(&link, "crowd");
            let held = Box::pin(lock.acquire(Mode::Shared, None)).await.unwrap();
            let lost = format!("{link:?} loses the lock: {}", held.lost().await);
            link.tell(|world| world.trace.expect("relayed-renewals", Err(lost)));
        });
        world.run_for(dice::up_to(0.1));
    }
    world.run_for(TTL);
    let since = now();
    world.run_for(TTL * 2 / 3);
    let writes = world.trace.of("Lease");
    let writes = writes.filter(|write| write.name() == "crowd" && write.at > since);
    let writers: BTreeSet<_> = writes.map(|write| write.by.clone()).collect();
    if writers.len() != 1 {
        let wrong = format!("{writers:?} write their renewals to the lock");
        return world.trace.expect("relayed-renewals", Err(wrong));
    }
    world.running(writers.first().unwrap())[0].process.kill();
    world.run_for(TTL);
}
