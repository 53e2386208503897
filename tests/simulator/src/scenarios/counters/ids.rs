//! Clients that take unique ids in blocks.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use futures::future::join;
use quorate_sim_kernel::now;
use quorate_testing::require;

use super::{disturb, next_round, open};
use crate::{dice, scenarios::stamps, world::World};

pub fn run(world: &mut World) {
    let given = Rc::new(RefCell::new(BTreeMap::new()));
    for number in 0..3 {
        let given = Rc::clone(&given);
        world.supervise(&format!("client-{number}"), async move |link| {
            let ids = open(&link).ids(dice::pick(&[1, 2, 5]));
            let caller = async || {
                loop {
                    next_round().await;
                    let Ok(id) = ids.next().await else { continue };
                    link.tell(move |world| world.trace.note("ids of counters", &id.to_string()));
                    if let Some(first) = given.borrow_mut().insert(id, now()) {
                        let twice = format!("{id} is given at {first:?} and at {:?}", now());
                        link.tell(|world| world.trace.expect("unique-ids", Err(twice)));
                    }
                }
            };
            join(caller(), caller()).await;
        });
    }
    disturb(world);
    world.heal();
    let healed = now();
    world.settle("counter-progress", Duration::ZERO, |_| {
        let is_served = given.borrow().values().any(|at| *at > healed);
        require!(is_served, "no id since {healed:?}");
        Ok(())
    });
    world.trace.check(&[&[stamps::RISE]]);
}
