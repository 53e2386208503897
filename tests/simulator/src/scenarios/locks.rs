//! Pods and scripts that contend for a lock, and an operator that releases those of ended pods.

pub mod client_go;
mod crowds;
pub mod cut_off;
mod jobs;
mod reclaim;
mod targeted;

use std::{
    future::{pending, ready},
    time::Duration,
};

use quorate_coordination::{KubeState, Lock, LockState, Mode, Random, Register};
use quorate_operator::Settings;
use quorate_sim_api_server::User;
use quorate_sim_kernel::now;
use quorate_testing::{
    history::{Event, meta},
    lock::{
        client::{Script, TestEnv, Variant, run_client},
        history::{self, Grant},
    },
    require,
};
use serde::Deserialize;
use serde_json::json;
use tokio::time::timeout;

use super::stamps;
use crate::{
    dice,
    link::Link,
    trace::Trace,
    world::{World, user},
};

pub const TTL: Duration = Duration::from_secs(6);

pub fn run(world: &mut World) {
    world.api("Node").apply("node", json!({}));
    world.api("Node").set_status(
        "node",
        json!({"conditions": [{"type": "Ready", "status": "True"}]}),
    );
    world.start_operators(&Settings::default());
    let modes = dice::pick::<&[Mode]>(&[
        &[Mode::Exclusive],
        &[Mode::Exclusive, Mode::Shared, Mode::Shared],
        &[
            Mode::Permits { take: 1, of: 2 },
            Mode::Permits { take: 2, of: 2 },
        ],
        // A rollout changes the number of permits.
        &[
            Mode::Permits { take: 1, of: 2 },
            Mode::Permits { take: 2, of: 3 },
        ],
    ]);
    let mut holds = [TTL / 6, TTL];
    if dice::chance(0.35) {
        world.supervise(client_go::NAME, client_go::lead);
        // Only renewals keep client-go from a holder that stays longer than its TTL.
        holds[1] = TTL * 3;
    }
    let program = async move |link: Link| {
        contend(&on_lease(&link, "lock"), &link, modes, dice::pick(&holds)).await;
    };
    world.supervise("script", program);
    for _ in 0..2 {
        let mut running = None::<Link>;
        world.control(move |world| {
            if let Some(ended) = running.take_if(|link| !link.process.is_alive()) {
                report_end(world, ended.name());
            }
            running.get_or_insert_with(|| {
                let name = world.create_pod(json!({}));
                let pod_uid = Some(meta(&world.get("Pod", &name), "uid").to_owned());
                world.spawn(User { name, pod_uid }, program)
            });
        });
    }
    for _ in 0..10 {
        world.run_for(dice::skewed(10.0));
        if dice::chance(0.5) {
            world.disturb(1);
        } else if let Some(pod) = dice::any(world.running("pod")).filter(|_| dice::chance(0.2)) {
            world.trace.note("fault: pod deleted by force", pod.name());
            world.api("Pod").delete(pod.name());
        }
        if let Some(client) = dice::any(world.running("pod")) {
            world.step_clock(&client);
        }
        let LockState {
            waiters, foreign, ..
        } = state(world, "lock");
        let is_unused = world.is_drained() && waiters.is_empty() && foreign.is_none();
        if is_unused && world.api("Lease").delete("lock") {
            world.trace.note("hostile objects", "the Lease is deleted");
        }
    }
    world.heal();
    is_granted_again(world);
    if dice::chance(0.2) {
        reclaim::run(world);
    } else if dice::chance(0.1) {
        let result = targeted::hide_renewals(world);
        world.trace.expect("live-holders-stay", result);
    }
    world.trace.check(&[&[
        ("client-go", client_go::is_respected),
        ("lease-fields-stay", client_go::fields_stay),
        stamps::RISE,
    ]]);
    stop_all(world);
    stamps::hand_over(world);
    match dice::below(20) {
        0..8 => waiters(world),
        8 | 9 => crowds::many_waiters(world),
        10 | 11 => crowds::many_holders(world),
        _ => {}
    }
    stop_all(world);
    targeted::run(world);
    if dice::chance(0.3) {
        stop_all(world);
        jobs::run(world);
    }
}

/// Stops all processes for good, before a part that needs only its own.
pub fn stop_all(world: &World) {
    for link in world.running("") {
        link.process.stop_until(Duration::MAX);
    }
}

fn on_lease(link: &Link, name: &str) -> Lock<impl Register<State = LockState> + use<>> {
    Lock::on_lease(&link.namespace(0), name, link.session(), TTL).unwrap()
}

fn state(world: &World, name: &str) -> LockState {
    let lease = Deserialize::deserialize(&*world.get("Lease", name));
    lease.map_or_else(
        |_| LockState::default(),
        |lease| LockState::from_object(&lease).unwrap(),
    )
}

impl TestEnv for Link {
    fn now(&self) -> Duration {
        now()
    }

    fn note(&self, event: history::Event) {
        if matches!(event, history::Event::Granted(_)) {
            self.tell(|world| world.trace.count("grants of locks"));
        }
        self.record(Event::Lock("lock".to_owned(), event));
    }

    /// The checks compare the tokens themselves, so there is no resource.
    fn write(&self, _: &Grant, _: &[u32]) -> impl Future<Output = Option<bool>> + Send {
        ready(None)
    }
}

/// Takes a lock again and again, each time for up to `hold`.
pub async fn contend(
    lock: &Lock<impl Register<State = LockState>>,
    link: &Link,
    modes: &[Mode],
    hold: Duration,
) {
    let script = Script {
        who: link.name().to_owned(),
        ttl: TTL,
        modes: modes.to_vec(),
        cycles: usize::MAX,
        hold,
        pause: TTL,
        rate: link.process.clock().rate,
        variant: Variant::Right,
    };
    Box::pin(run_client(
        lock,
        &script,
        &Random::from_system().unwrap(),
        link,
    ))
    .await
    .unwrap();
}

/// Returns the grants so far, each with the time for which its holder relied on it.
pub fn grants(trace: &Trace) -> Vec<Grant> {
    let events = trace.history.iter().filter_map(|entry| match &entry.event {
        Event::Lock(_, event) => Some(event.clone()),
        _ => None,
    });
    history::grants(&events.collect::<Vec<_>>())
}

pub fn is_granted_again(world: &mut World) {
    let healed = now();
    world.settle("lock-progress", Duration::ZERO, |world| {
        require!(
            grants(&world.trace)
                .iter()
                .any(|grant| grant.asked > healed),
            "no grant since {healed:?}"
        );
        Ok(())
    });
}

/// A dead process holds nothing, and its kubelet says so.
fn report_end(world: &mut World, pod: &str) {
    let claim = grants(&world.trace)
        .into_iter()
        .rfind(|grant| grant.who == pod)
        .map(|grant| grant.claim);
    if let Some(claim) = claim {
        world.trace.record(Event::Lock(
            "lock".to_owned(),
            history::Event::Ended { claim, at: now() },
        ));
    }
    if !world.get("Pod", pod).is_null() {
        world.finish_pod(pod);
    }
}

/// Checks the promises about waiters, which are for an API server that answers.
fn waiters(world: &mut World) {
    let claim = |world: &mut World, name: &str, patience: Duration| {
        world.spawn(user(name), async move |link| {
            let lock = on_lease(&link, "calm");
            let _held = timeout(patience, Box::pin(lock.acquire(Mode::Exclusive, None))).await;
            pending::<()>().await;
        });
        world.run_for(TTL / 30 + dice::up_to(0.5));
    };
    let doomed = 2 + dice::below(4);
    for _ in 0..doomed {
        claim(world, "doomed", TTL * 100);
    }
    claim(world, "impatient", dice::skewed(0.1));
    claim(world, "survivor", TTL * 100);
    world.run_for(TTL / 6 + dice::up_to(2.0));
    let waiters = state(world, "calm").waiters;
    let has_left = (waiters.len() == doomed).then_some(());
    world
        .trace
        .expect("waiters-leave", has_left.ok_or(format!("{waiters:?}")));
    for link in world.running("doomed") {
        link.process.kill();
    }
    world.run_for(TTL.mul_f64(1.05) + Duration::from_millis(500));
    let state = state(world, "calm");
    let holds = waiters
        .last()
        .filter(|last| state.holds(&last.id))
        .map(drop);
    world
        .trace
        .expect("dead-waiters", holds.ok_or(format!("{state:?}")));
}
