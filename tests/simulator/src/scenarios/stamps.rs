//! The stamps of the Lamport clock and of the hybrid logical clock.

use std::time::Duration;

use jiff::Timestamp;
use quorate_coordination::{Lock, Mode};
use quorate_crds::names;
use quorate_testing::{
    history::{Check, annotation},
    require,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::locks::{TTL, client_go};
use crate::{
    cluster::wall,
    dice,
    trace::{Trace, Write},
    world::{World, user},
};

pub const RISE: Check<Trace> = ("stamps-rise", rise);

/// Returns both stamps of an object, or zeros.
fn stamps(object: &Value) -> (i64, u64) {
    let of = |part: &Value| {
        let hlc = u64::from_str_radix(part["hlc"].as_str().unwrap_or("0"), 16).unwrap();
        (part["lamport"].as_i64().unwrap_or(0), hlc)
    };
    if let Some(lock) = annotation(object, names::LOCK) {
        return of(&lock.parse().unwrap());
    }
    // A message has its first stamps in the spec.
    let (spec, status) = (of(&object["spec"]), of(&object["status"]));
    (spec.0.max(status.0), spec.1.max(status.1))
}

/// Each write of a lock, a counter or a queue has higher stamps than the state before it.
fn rise(trace: &Trace) -> Result<(), String> {
    let is_stamped = |write: &&Write| match write.kind {
        _ if write.after.is_null() || ["admin", client_go::NAME].contains(&&*write.by) => false,
        "Lease" => annotation(&write.after, names::LOCK).is_some(),
        // The annotation that records the object's uid is no part of its state.
        _ if write.before["status"] == write.after["status"] => false,
        // The operator only writes its counts of the messages.
        "DistributedQueue" => !write.is_by_operator(),
        kind => ["DistributedCounter", "QueueItem"].contains(&kind),
    };
    for write in trace.writes.iter().filter(is_stamped) {
        let (before, after) = (stamps(&write.before), stamps(&write.after));
        require!(
            after.0 > before.0 && after.1 > before.1,
            "{} writes {after:x?} over {before:x?} in {} at {:?}",
            write.by,
            write.name(),
            write.at
        );
    }
    Ok(())
}

/// Hands a lock to a client whose clocks are behind, and which then writes another lock.
pub fn hand_over(world: &mut World) {
    let (is_forged, offset) = (dice::chance(0.3), dice::pick(&[0, 0, 2, 7200]));
    if is_forged {
        let annotations = json!({names::LOCK: json!({"lamport": 1_i64 << 62}).to_string()});
        let lease = json!({"metadata": {"annotations": annotations}, "spec": {}});
        world.api("Lease").apply("cause", lease);
    }
    let first = world.spawn(user("first"), async |link| {
        let session = link.session();
        let lock = Lock::on_lease(&link.namespace(0), "cause", session.clone(), TTL).unwrap();
        let held = Box::pin(lock.acquire(Mode::Exclusive, None)).await.unwrap();
        sleep(Duration::from_millis(200)).await;
        session.lamport.observe(1000);
        let _ = (session.hlc).now(Timestamp::now() + Duration::from_millis(400));
        Box::pin(held.release()).await.unwrap();
    });
    first.process.set_wall_offset(offset);
    world.run_for(Duration::from_millis(100));
    world.spawn(user("second"), async |link| {
        let (session, mut held) = (link.session(), Vec::new());
        for name in ["cause", "effect"] {
            let lock = Lock::on_lease(&link.namespace(0), name, session.clone(), TTL).unwrap();
            held.push(Box::pin(lock.acquire(Mode::Exclusive, None)).await.unwrap());
        }
    });
    world.run_for(Duration::from_millis(400));
    let release = world.trace.of("Lease").rfind(|one| one.by == "first");
    let claim = world.trace.of("Lease").find(|one| one.name() == "effect");
    let [cause, effect] = [release, claim].map(|write| stamps(&write.unwrap().after));
    let holds = |holds: bool| {
        require!(holds, "{effect:x?} follows {cause:x?}");
        Ok(())
    };
    let is_above = (is_forged || effect.0 > cause.0) && (offset > 0 || effect.1 > cause.1);
    world.trace.expect("stamps-follow-causes", holds(is_above));
    // The microseconds are in the upper 52 bits of a hybrid stamp.
    let micros = wall().as_microsecond();
    let is_near = effect.0 <= micros && (effect.1 >> 12).abs_diff(micros.unsigned_abs()) <= 500_000;
    world.trace.expect("wrong-stamps-stay", holds(is_near));
}
