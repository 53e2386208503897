//! Producers, consumers that fail and die, and the operator that looks after their queue.

mod delays;
mod last_consumer;
mod model;
mod receipts;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    future::pending,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use quorate_coordination::{Queue, Random, queue::Store};
use quorate_operator::Settings;
use quorate_sim_kernel::now;
use quorate_testing::{
    history::Event,
    queue::{
        history::{self, Notes},
        worker::{Consumer, Habits, Shared, consume},
    },
    require,
};
use serde_json::json;
use tokio::time::sleep;

use super::{counters::LIMIT, locks::stop_all, stamps};
use crate::{
    dice,
    link::Link,
    trace::{Trace, Write},
    world::World,
};

const HABITS: Habits = Habits {
    visibility: Duration::from_secs(4),
    work: Duration::from_secs(5),
    abandons: 15,
    releases: 15,
    extends: 25,
};

/// When the first send of each payload began.
type Sends = RefCell<BTreeMap<String, Duration>>;

pub fn run(world: &mut World) {
    let mut spec = json!({"maxAttempts": 3});
    if dice::chance(0.5) {
        spec["backoff"] = json!({"initial": "2s"});
    }
    world
        .api("DistributedQueue")
        .apply("queue", json!({"spec": spec}));
    world.start_operators(&Settings::default());
    let (sends, consumers) = (Rc::<Sends>::default(), dice::pick(&[1, 3, 3]));
    for number in 0..2 {
        let (next, sends) = (Cell::new(0), Rc::clone(&sends));
        world.supervise(&format!("producer-{number}"), async move |link| {
            produce(&link, &next, &sends, consumers > 1).await;
        });
    }
    for number in 0..consumers {
        world.supervise(&format!("consumer-{number}"), async |link| {
            let consumer = Consumer {
                queue: &open(&link),
                habits: HABITS,
                random: &Random::from_system().unwrap(),
                rate: link.process.clock().rate,
                now: &(Arc::new(now) as Shared),
                note: &notes(link.clone()),
            };
            Box::pin(consume(consumer, || false)).await;
        });
    }
    for _ in 0..6 {
        world.run_for(dice::skewed(15.0));
        world.disturb(1);
    }
    world.heal();
    world.settle("queue-drains", LIMIT, |world| {
        for item in world.list("QueueItem") {
            let state = &item["status"]["state"];
            require!(state == "Acknowledged" || state == "Dead", "{item}");
        }
        require!(world.trace.of("QueueItem").count() > 0, "nothing was sent");
        Ok(())
    });
    let result = is_in_order(&world.trace, &sends.borrow(), consumers);
    world.trace.expect("queue-order", result);
    world.trace.check(&[&[stamps::RISE]]);
    if dice::chance(0.6) {
        stop_all(world);
        model::run(world);
    }
    stop_all(world);
    receipts::run(world);
    if dice::chance(0.5) {
        delays::run(world);
    } else {
        last_consumer::run(world);
    }
}

/// Of two sends that do not overlap, the later one has the higher sequence number. A single
/// consumer claims no message before the first delivery of an earlier one.
fn is_in_order(
    trace: &Trace,
    sends: &BTreeMap<String, Duration>,
    consumers: usize,
) -> Result<(), String> {
    let created = || trace.of("QueueItem").filter(|write| write.before.is_null());
    let sequence = |write: &Write| write.after["spec"]["sequence"].as_i64();
    let first_claim = |of: &Write| {
        let mut writes = trace
            .of("QueueItem")
            .filter(|write| write.name() == of.name());
        let claim = writes.find(|write| write.after["status"]["state"] == "Claimed");
        claim.map_or(Duration::MAX, |claim| claim.at)
    };
    for later in created() {
        let began = sends[later.after["spec"]["payload"].as_str().unwrap()];
        for earlier in created().filter(|earlier| earlier.at < began) {
            let names = (later.name(), earlier.name());
            require!(
                sequence(earlier) < sequence(later),
                "numbered in the order {names:?}"
            );
            require!(
                consumers > 1 || first_claim(earlier) <= first_claim(later),
                "delivered in the order {names:?}"
            );
        }
    }
    Ok(())
}

fn open(link: &Link) -> Queue<impl Store + use<>> {
    Queue::on_object(&link.namespace(0), "queue", link.session(), LIMIT).unwrap()
}

fn notes(link: Link) -> Notes {
    Arc::new(move |event| {
        if matches!(event, history::Event::Delivered(_)) {
            link.tell(|world| world.trace.count("deliveries of messages"));
        }
        link.record(Event::Queue("queue".to_owned(), event));
    })
}

/// Sends messages from `next` on. One with a name is repeated until it is confirmed, also by the
/// next process. One without is tried once. Delays change the order of deliveries.
async fn produce(link: &Link, next: &Cell<u32>, sends: &Sends, has_delays: bool) {
    let (queue, note) = (open(link), notes(link.clone()));
    while let number @ ..5 = next.get() {
        sleep(dice::skewed(8.0)).await;
        let payload = format!("{}-{number}", link.name());
        sends
            .borrow_mut()
            .entry(payload.clone())
            .or_insert_with(now);
        let name = (number % 2 == 0).then_some(payload.as_str());
        next.set(number + u32::from(name.is_none()));
        let delay = Duration::from_secs(if has_delays {
            [0, 3, 12][number as usize % 3]
        } else {
            0
        });
        note(history::Event::Delays {
            payload: payload.clone(),
            receipt: None,
            until: now() + delay,
        });
        let sent = queue.send_after(payload.as_str(), name, delay.try_into().unwrap());
        if let Ok(sent) = Box::pin(sent).await {
            next.set(number + 1);
            note(history::Event::Sent {
                payload,
                item: sent.id,
            });
        }
    }
    pending::<()>().await;
}
