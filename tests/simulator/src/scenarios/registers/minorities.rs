//! Calls one after the other, each of which misses another member. Some writes reach only one.

use std::time::Duration;

use quorate_coordination::{Counter, CounterError, counter::Operation};
use quorate_sim_kernel::now;
use quorate_testing::history::{Counted, Event};
use tokio::time::sleep;

use super::{new_counter, open_named};
use crate::{
    dice,
    link::Link,
    targeted_faults::{Effect, TargetedFault},
    world::World,
};

const NAME: &str = "exposed";
const LIMIT: Duration = Duration::from_secs(2);

/// Adds the calls to the history, which the caller checks.
pub fn run(world: &mut World) {
    world.run_script("counter-progress", async |link| {
        let mut counters = Vec::new();
        for _ in 0..3 {
            let register = open_named(&link, NAME, new_counter()).await;
            let register = register.ok_or("the register cannot be opened")?;
            counters.push(Counter::new(register, link.session(), LIMIT));
        }
        let mut is_partial = false;
        for turn in 0..12 {
            let (counter, is_writers_turn) = (&counters[turn % 3], turn % 3 == 0);
            if is_writers_turn {
                // After this, its next write needs no promises.
                record(&link, counter, true).await;
                is_partial = dice::chance(0.7);
            }
            link.tell(move |world| {
                if is_writers_turn && is_partial {
                    let fault = TargetedFault::write("person", "/acceptors", Effect::Lost);
                    world.targeted_faults.push(fault.all_after(1));
                } else {
                    world.take_down(dice::below(3), 0..2, Duration::MAX);
                }
            });
            record(&link, counter, is_writers_turn || dice::chance(0.2)).await;
            sleep(LIMIT).await;
            link.tell(World::end_faults);
        }
        Ok(())
    });
}

async fn record(link: &Link, counter: &Counter, increments: bool) {
    let (invoked, operation) = (now(), [Operation::Get, Operation::Add(1)]);
    let result = counter
        .perform(operation[usize::from(increments)], None)
        .await;
    if result.is_ok() || result.as_ref().is_err_and(CounterError::is_unknown) {
        link.record(Event::Counted(Counted {
            counter: NAME.to_owned(),
            invoked,
            increments,
            value: result.ok().map(|reply| reply.after),
        }));
    }
}
