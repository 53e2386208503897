//! A counter, a lock or a RedLock over three clusters, which fail and lose their data.

mod losses;
mod minorities;

use std::{sync::Arc, time::Duration};

use quorate_coordination::{
    Counter, CounterState, Lock, LockState, Mode, RedLock, RedLockError, Register,
    clusters::CALL_TIMEOUT,
    quorum::{self, KubeQuorum, QuorumClient},
    redlock::MemberState,
};
use quorate_sim_kernel::now;
use quorate_testing::lock::{
    client::TestEnv,
    history::{Event, Grant},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    counters,
    locks::{self, TTL},
};
use crate::{
    cluster::NAMESPACE,
    dice,
    link::Link,
    world::{World, user},
};

pub const MEMBERS: [&str; 3] = ["eu", "us", "asia"];

pub fn run(world: &mut World) {
    match dice::below(4) {
        0 => {
            let faults = world.faults.clone();
            world.heal();
            world.spawn(user("person"), async |link| {
                red_lock(&link).create().await.unwrap();
            });
            world.run_for(Duration::from_secs(1));
            world.faults = faults;
            world.after(
                Duration::from_secs(4) + dice::up_to(8.0),
                losses::lose_leases,
            );
            contend(world, hold_red_lock, losses::regain_leases);
            locks::stop_all(world);
            cut_off_a_red_holder(world);
        }
        1 => {
            contend(world, hold_lock, |_| {});
            locks::stop_all(world);
            minorities::run(world);
            world.trace.check(&[]);
        }
        _ => {
            let callers = counters::start(world, 0.0, async |link| {
                let register = open(link, new_counter()).await?;
                Some(Counter::new(register, link.session(), counters::LIMIT))
            });
            disturb(world, true);
            counters::finish(world, &callers);
            locks::stop_all(world);
            losses::lose_majority(world);
        }
    }
}

fn new_counter() -> CounterState {
    CounterState::new(quorate_crds::DistributedCounterSpec::default())
}

fn contend(
    world: &mut World,
    program: impl AsyncFn(Link) + Copy + 'static,
    repair: fn(&mut World),
) {
    for name in ["client-0", "client-1"] {
        world.supervise(name, program);
    }
    disturb(world, false);
    world.heal();
    repair(world);
    locks::is_granted_again(world);
    world.trace.check(&[]);
}

async fn hold_lock(link: Link) {
    if let Some(register) = open(&link, LockState::default()).await {
        let lock = Lock::new(register, link.session(), "lock", TTL).unwrap();
        let hold = dice::pick(&[TTL / 6, TTL]);
        locks::contend(&lock, &link, &[Mode::Exclusive], hold).await;
    }
}

async fn open<S: quorum::Value + Serialize + DeserializeOwned>(
    link: &Link,
    initial: S,
) -> Option<KubeQuorum<S>> {
    open_named(link, "register", initial).await
}

async fn open_named<S: quorum::Value + Serialize + DeserializeOwned>(
    link: &Link,
    name: &str,
    initial: S,
) -> Option<KubeQuorum<S>> {
    let client = QuorumClient {
        clusters: &[0, 1, 2].map(|index| (MEMBERS[index].to_owned(), link.client(index))),
        namespace: NAMESPACE,
        cluster_quorum: "world",
        session: &link.session(),
        limit: CALL_TIMEOUT,
    };
    Box::pin(client.open(name, initial)).await.ok()
}

/// Lets an outage move from cluster to cluster, so that successive majorities share one member.
fn disturb(world: &mut World, may_change_members: bool) {
    let mut backup = Arc::<Value>::default();
    world.run_for(dice::up_to(10.0));
    for round in 0..4 {
        let down = if dice::chance(0.2) { 0 } else { 1 + round % 2 };
        world.trace.note("fault: cluster down", MEMBERS[down]);
        for cluster in &mut world.clusters {
            cluster.servers = Default::default();
        }
        world.take_down(down, 0..2, now() + dice::up_to(40.0));
        let acceptors = world
            .clusters
            .each_ref()
            .map(|one| one.get("Acceptor", "register"));
        let is_created = acceptors.iter().all(|one| one["spec"]["epoch"] == 1);
        if is_created
            && !backup.is_null()
            && world.running("person").is_empty()
            && dice::chance(0.6)
        {
            world.trace.note("fault: acceptor lost", "");
            world.api("Acceptor").delete("register");
            if dice::chance(0.7) {
                world
                    .api("Acceptor")
                    .apply("register", json!({"spec": backup["spec"]}));
            } else if may_change_members {
                world.after(dice::up_to(10.0), change_members);
            }
        }
        backup = Arc::clone(&acceptors[0]);
        if dice::chance(0.4) {
            world.disturb(3);
        }
        world.run_for(Duration::from_secs(3) + dice::up_to(5.0));
    }
}

fn change_members(world: &mut World) {
    world.spawn(user("person"), async |link| {
        if let Some(register) = open(&link, new_counter()).await
            && Box::pin(register.reconfigure(&MEMBERS.map(str::to_owned)))
                .await
                .is_ok()
        {
            link.tell(|world| world.trace.note("changes of members", ""));
        }
    });
}

fn red_lock(link: &Link) -> RedLock<impl Register<State = MemberState> + use<>> {
    let members = [0, 1, 2].map(|index| (MEMBERS[index].to_owned(), link.namespace(index)));
    RedLock::on_leases(members.into(), "red", link.session(), TTL).unwrap()
}

fn cut_off_a_red_holder(world: &mut World) {
    let result = locks::cut_off::exclude_each_other(world, async |link: &Link| {
        let held = red_lock(link).acquire(None).await.unwrap();
        move || held.valid_for()
    });
    world.trace.expect("cut-off-holders", result);
}

async fn hold_red_lock(link: Link) {
    let lock = red_lock(&link);
    loop {
        sleep(dice::up_to(4.0)).await;
        let asked = now();
        let result = Box::pin(lock.acquire(Some(TTL * 2))).await;
        if let Err(RedLockError::Missing { highest_token, .. }) = result {
            link.tell(move |world| {
                world.trace.highest_reported_token =
                    world.trace.highest_reported_token.max(highest_token);
            });
        }
        let Ok(held) = result else { continue };
        let claim = || held.claim().to_owned();
        let until = || now() + held.valid_for().div_f64(link.process.clock().rate);
        link.note(Event::Granted(Grant {
            who: link.name().to_owned(),
            claim: claim(),
            mode: Mode::Exclusive,
            token: held.token(),
            asked,
            from: now(),
            until: until(),
        }));
        sleep(dice::skewed(6.0)).await;
        if !held.valid_for().is_zero() {
            link.note(Event::ValidUntil {
                claim: claim(),
                until: until(),
            });
        }
        link.note(Event::Ended {
            claim: claim(),
            at: now(),
        });
        let _ = held.release().await;
    }
}
