//! Clients that increment and read a counter, with and without idempotency keys.

mod bounded;
mod ids;
mod keys;

use std::{cell::RefCell, rc::Rc, time::Duration};

use futures::future::join_all;
use quorate_coordination::{
    Counter,
    counter::{IdempotencyKey, Operation},
};
use quorate_sim_kernel::now;
use quorate_testing::{
    history::{Counted, Event},
    require,
};
use serde_json::json;
use tokio::time::sleep;

use super::{locks::stop_all, stamps};
use crate::{
    dice,
    link::Link,
    targeted_faults::{Effect, TargetedFault},
    world::World,
};

pub const LIMIT: Duration = Duration::from_secs(10);

pub fn run(world: &mut World) {
    world
        .api("DistributedCounter")
        .apply("counter", json!({"spec": {"min": 0}}));
    match dice::below(7) {
        0 => ids::run(world),
        1..=3 => bounded::run(world),
        _ => {
            let callers = start(world, 0.4, async |link| Some(open(link)));
            disturb(world);
            cut_off_after_writes(world);
            finish(world, &callers);
            if dice::chance(0.5) {
                stop_all(world);
                keys::repeat_after_a_failed_move(world);
            }
        }
    }
}

fn open(link: &Link) -> Counter {
    Counter::on_object(&link.namespace(0), "counter", link.session(), LIMIT).unwrap()
}

fn disturb(world: &mut World) {
    for _ in 0..5 {
        world.run_for(dice::skewed(12.0));
        world.disturb(1);
    }
}

/// Lets writes land, and then nothing pass for longer than the time limit of their calls.
fn cut_off_after_writes(world: &mut World) {
    for _ in 0..2 {
        let effect = Effect::CutOff(LIMIT * 2 + dice::up_to(5.0));
        world.targeted_faults.push(TargetedFault::write(
            "client",
            "/distributedcounters",
            effect,
        ));
        world.run_for(LIMIT * 3);
    }
}

/// Waits for a moment at which calls begin together, so that they conflict.
async fn next_round() {
    let round = Duration::from_secs((now().as_secs() / 3 + dice::pick(&[1, 2, 3])) * 3);
    sleep(round.saturating_sub(now()) + dice::skewed(0.1)).await;
}

/// A caller, and the call that it is making. That outlives its process, like a job in a database.
#[derive(Clone, Default)]
pub struct Caller(Rc<RefCell<Option<Call>>>);

type Call = (Counted, Option<IdempotencyKey>);

/// Starts three processes with two callers each. `keyed` is the share of calls with a key.
pub fn start(
    world: &mut World,
    keyed: f64,
    open: impl AsyncFn(&Link) -> Option<Counter> + Copy + 'static,
) -> Vec<Caller> {
    let callers: Vec<Caller> = (0..6).map(|_| Caller::default()).collect();
    for (number, own) in callers.chunks(2).map(<[_]>::to_vec).enumerate() {
        world.supervise(&format!("client-{number}"), async move |link| {
            if let Some(counter) = open(&link).await {
                join_all(own.iter().map(|caller| caller.run(&counter, &link, keyed))).await;
            }
        });
    }
    callers
}

impl Caller {
    async fn run(&self, counter: &Counter, link: &Link, keyed: f64) {
        loop {
            next_round().await;
            if let Some((unknown, _)) = self.0.borrow_mut().take_if(|(_, key)| key.is_none()) {
                link.record(Event::Counted(unknown));
            }
            let (call, key) = self
                .0
                .borrow_mut()
                .get_or_insert_with(|| new_call(keyed))
                .clone();
            let operation = if call.increments {
                Operation::Add(1)
            } else {
                Operation::Get
            };
            match counter.perform(operation, key.clone()).await {
                Ok(reply) => {
                    link.tell(|world| world.trace.count("operations of counters"));
                    link.record(Event::Counted(Counted {
                        value: Some(reply.after),
                        ..call
                    }));
                }
                Err(error) if error.is_unknown() || key.is_some() => continue,
                // The error says that nothing was changed, so the history must do without the call.
                Err(_) => {}
            }
            self.0.take();
        }
    }
}

fn new_call(keyed: f64) -> Call {
    let call = Counted {
        counter: "counter".to_owned(),
        invoked: now(),
        increments: dice::chance(0.8),
        value: None,
    };
    let key = || IdempotencyKey::new(&dice::bits().to_string()).unwrap();
    (call, dice::chance(keyed).then(key))
}

/// Ends the faults, expects an answer, and checks the history.
pub fn finish(world: &mut World, callers: &[Caller]) {
    world.heal();
    let healed = now();
    world.settle("counter-progress", Duration::ZERO, |world| {
        let is_answered = world.trace.history.iter().any(|entry| {
            matches!(&entry.event, Event::Counted(call) if call.invoked > healed && call.value.is_some())
        });
        require!(is_answered, "no answer since {healed:?}");
        Ok(())
    });
    for (unknown, _) in callers.iter().filter_map(|caller| caller.0.take()) {
        world.trace.record(Event::Counted(unknown));
    }
    world.trace.check(&[&[stamps::RISE]]);
}
