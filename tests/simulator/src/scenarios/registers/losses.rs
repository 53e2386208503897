//! Members of a RedLock that lose their Leases, and registers that lose their majority.

use std::time::Duration;

use quorate_coordination::Counter;
use quorate_crds::names;
use quorate_sim_kernel::now;
use quorate_testing::{history::annotation, require};
use serde_json::json;
use tokio::time::sleep;

use super::{MEMBERS, new_counter, open, red_lock};
use crate::{
    dice,
    link::Link,
    scenarios::locks::{TTL, grants},
    trace::{Trace, Write},
    world::{World, user},
};

fn majority() -> &'static [usize] {
    dice::pick::<&[usize]>(&[&[0, 1], &[1, 2], &[0, 1, 2]])
}

/// Deletes the Lease of one member of the RedLock, or those of most.
pub fn lose_leases(world: &mut World) {
    let one = [dice::below(3)];
    for cluster in if dice::chance(0.5) { &one } else { majority() } {
        world.trace.note("fault: Lease lost", MEMBERS[*cluster]);
        // The policy keeps a Lease with this annotation.
        let unmarked = json!({"metadata": {"annotations": {names::REDLOCK: null}}});
        world.api_in(*cluster, "Lease").apply("red", unmarked);
        assert!(world.api_in(*cluster, "Lease").delete("red"));
    }
}

/// Expects that one member joins again by itself, and that most wait for a person.
pub fn regain_leases(world: &mut World) {
    let losses = || world.trace.of("Lease").filter(|one| one.after.is_null());
    let (lost, count) = (losses().next().unwrap().at, losses().count());
    if count == 1 {
        return world.settle("redlock-rejoins", Duration::ZERO, |world| {
            has_rejoined(&world.trace, lost)
        });
    }
    world.run_for(TTL * 2);
    let result = has_failed_closed(&world.trace, lost);
    world.trace.expect("redlock-fails-closed", result);
    let mut highest = highest_token(&world.trace, now());
    if world.trace.has_wrong_clocks {
        highest = highest.max(world.trace.highest_reported_token);
    }
    world.spawn(user("person"), async move |link| {
        Box::pin(red_lock(&link).recover(highest)).await.unwrap();
    });
}

fn highest_token(trace: &Trace, before: Duration) -> u64 {
    let earlier = grants(trace).into_iter().filter(|one| one.from <= before);
    earlier.map(|grant| grant.token).max().unwrap_or(0)
}

fn creation(trace: &Trace, after: Duration) -> Option<&Write> {
    let mut writes = trace.of("Lease");
    writes.find(|write| write.before.is_null() && write.at > after)
}

fn has_rejoined(trace: &Trace, lost: Duration) -> Result<(), String> {
    let placeholder = creation(trace, lost).ok_or("the Lease stays missing")?.at;
    let has_token = |lease| annotation(lease, names::FENCING_TOKEN).is_some();
    let mut joins =
        (trace.of("Lease")).filter(|one| !has_token(&one.before) && has_token(&one.after));
    let join = joins.find(|write| write.at >= placeholder);
    let Write { at, after, .. } = join.ok_or("the Lease stays a placeholder")?;
    require!(
        *at >= placeholder + TTL,
        "created at {placeholder:?}, and back at {at:?}"
    );
    let token = annotation(after, names::FENCING_TOKEN).unwrap();
    let highest = highest_token(trace, lost);
    require!(
        token.parse::<u64>().unwrap() >= highest,
        "back with token {token}, after a grant with {highest}"
    );
    Ok(())
}

fn has_failed_closed(trace: &Trace, lost: Duration) -> Result<(), String> {
    if let Some(Write { by, at, .. }) = creation(trace, lost) {
        return Err(format!("{by} creates a Lease at {at:?}"));
    }
    let granted = grants(trace).into_iter().find(|grant| grant.asked > lost);
    granted.map_or(Ok(()), |grant| Err(format!("{grant:?}")))
}

/// Lets most acceptors vanish or fall silent, under a client that has the register open and before
/// one that opens it.
pub fn lose_majority(world: &mut World) {
    const LIMIT: Duration = Duration::from_secs(2);
    let client = async |link: Link| {
        let Some(register) = open(&link, new_counter()).await else {
            return;
        };
        let counter = Counter::new(register, link.session(), LIMIT);
        sleep(Duration::from_secs(1)).await;
        let began = now();
        let result = counter.add(dice::pick(&[0, 1])).await;
        let took = now().saturating_sub(began);
        // The limit is for the wait before a write, and again for the write.
        if result.is_ok() || took > LIMIT * 2 {
            let wrong = format!("{link:?} gets {result:?} after {took:?}");
            link.tell(|world| world.trace.expect("majority-needed", Err(wrong)));
        }
    };
    let old = world.spawn(user("old"), client);
    world.run_for(Duration::from_millis(500));
    world.trace.note("fault: majority lost", "");
    let is_outage = dice::chance(0.3);
    for cluster in majority() {
        if is_outage {
            world.take_down(*cluster, 0..2, Duration::MAX);
        } else {
            world.api_in(*cluster, "Acceptor").delete("register");
        }
    }
    world.spawn(user("new"), client);
    world.run_for(LIMIT * 3);
    if old.process.is_alive() {
        let hangs = "a call outlasts its time limit".to_owned();
        world.trace.expect("majority-needed", Err(hangs));
    }
}
