//! Idempotency keys that are repeated after their move to the buckets has failed in part.

use quorate_coordination::{
    Counter,
    counter::{IdempotencyKey, Operation},
};
use quorate_testing::require;
use serde_json::json;

use super::LIMIT;
use crate::{
    dice,
    targeted_faults::{Effect, TargetedFault},
    world::World,
};

/// More than the counter keeps before it moves them.
const KEYS: i64 = 20;

pub fn repeat_after_a_failed_move(world: &mut World) {
    world
        .api("DistributedCounter")
        .apply("keyed", json!({"spec": {}}));
    let fault = TargetedFault::write("person", "/counterkeybuckets", Effect::Lost);
    world.targeted_faults.push(fault.all_after(dice::below(4)));
    world.run_script("counter-keys", async |link| {
        let counter = Counter::on_object(&link.namespace(0), "keyed", link.session(), LIMIT);
        let counter = counter.unwrap();
        for number in (1..=KEYS).chain(1..=KEYS) {
            let key = IdempotencyKey::new(&number.to_string()).unwrap();
            let reply = counter.perform(Operation::Add(1), Some(key)).await;
            let value = reply.map(|reply| reply.after);
            require!(
                value.as_ref().is_ok_and(|value| *value == number),
                "key {number} gives {value:?}"
            );
        }
        Ok(())
    });
}
