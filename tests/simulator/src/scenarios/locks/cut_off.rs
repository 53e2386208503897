//! A holder with the slowest allowed clock is cut off, beside a waiter with the fastest one.

use std::{cell::Cell, future::pending, rc::Rc, time::Duration};

use quorate_sim_kernel::{Clock, now};
use quorate_testing::require;
use tokio::time::sleep;

use super::TTL;
use crate::{
    dice,
    faults::CLOCK_RATES,
    link::Link,
    world::{World, user},
};

/// Expects that the waiter gets the lock, and only after the holder's validity. `acquire` waits for
/// the lock, and returns a function for its remaining validity.
pub fn exclude_each_other<V: Fn() -> Duration>(
    world: &mut World,
    acquire: impl AsyncFn(&Link) -> V + Copy + 'static,
) -> Result<(), String> {
    let start = |world: &mut World, name: &str, rate: f64, hold: Duration| {
        let span = Rc::new(Cell::new(None::<(Duration, Duration)>));
        let (shared, clock) = (
            Rc::clone(&span),
            Clock {
                rate,
                ..Clock::EXACT
            },
        );
        world.spawn_with(user(name), clock, async move |link| {
            let (valid_for, from) = (Box::pin(acquire(&link)).await, now());
            while !valid_for().is_zero() && now() < from + hold {
                shared.set(Some((from, now() + valid_for().div_f64(rate))));
                sleep(TTL / 60).await;
            }
            drop(valid_for);
            pending::<()>().await;
        });
        world.run_for(TTL / 30);
        span
    };
    let cut_off = |world: &mut World, until: Duration| {
        for cluster in 0..3 {
            let link = ("holder".to_owned(), cluster);
            world.network.partitions.insert(link, until);
        }
    };
    let is_handed_over = dice::chance(0.5);
    if is_handed_over {
        start(world, "first", 1.0, TTL / 8);
    }
    let holder = start(world, "holder", CLOCK_RATES[0], TTL * 100);
    if is_handed_over {
        // The holder learns of its grant late, and hears nothing after that. The waiter comes after
        // the grant, so that its first read shows it.
        cut_off(world, now() + TTL / 6 + dice::up_to(0.8));
        world.run_for(TTL / 12);
    }
    let waiter = start(world, "waiter", CLOCK_RATES[2], TTL * 100);
    if !is_handed_over {
        world.run_for(dice::up_to(6.0));
    }
    cut_off(world, now() + TTL * 100);
    world.run_for(TTL * 3);
    let (granted, _) = waiter.get().ok_or("the waiter gets no lock")?;
    // It may have been cut off before it could confirm its grant.
    if let Some((_, until)) = holder.get() {
        world.trace.count("holders that were cut off");
        require!(
            until <= granted,
            "granted at {granted:?}, but held until {until:?}"
        );
    }
    Ok(())
}
