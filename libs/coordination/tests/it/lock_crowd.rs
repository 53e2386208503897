//! Tests locks with more than a few waiters: their size, their order and their cost.

use std::{
    sync::{Arc, Mutex, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures::future::join_all;
use jiff::Timestamp;
use kube::api::ObjectMeta;
use quorate_coordination::{
    KubeState, LockState,
    Mode::{self, Exclusive, Shared},
    Process, Step,
    lock::{Claim, FEW_WAITERS, Holder, MAX_HOLDERS, MAX_WAITERS, Probe, address},
};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::support::lease::{Client, SimLease, TTL};

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

/// Returns the claim of a pod with the longest name that a Deployment gives.
fn of_pod(number: usize, mode: Mode) -> Claim {
    let pod = format!("{number:063}");
    Claim {
        id: format!("{number:04x}{:016}", 1).into(),
        client: format!("{number:04x}{:016}", 2).into(),
        identity: pod.clone().into(),
        mode,
        ttl_millis: 15_000,
        process: Some(Box::new(Process {
            pod,
            uid: "u".repeat(36),
            container: Some("quorate-sidecar".to_owned()),
            instance: Some("i".repeat(20)),
        })),
    }
}

#[track_caller]
fn written<O>(step: Step<LockState, O>) -> LockState {
    let Step::Write(next, _) = step else {
        panic!("not written")
    };
    next
}

/// Returns the size of the Lease's annotations, and checks that both stored forms lose nothing.
fn stored_bytes(state: &LockState) -> usize {
    let lease = state.to_object(ObjectMeta::default());
    assert_eq!(LockState::from_object(&lease).unwrap(), *state);
    assert_eq!(
        serde_json::from_value::<LockState>(json!(state)).unwrap(),
        *state
    );
    lease
        .metadata
        .annotations
        .unwrap()
        .values()
        .map(String::len)
        .sum()
}

#[test]
fn a_lease_has_room_for_1024_pods() {
    let claim = |number| of_pod(number, Mode::Permits { take: 1, of: 512 });
    // Each claim measures all others, so most are added directly.
    let holder = |slot: u32| Holder {
        claim: claim(slot as usize),
        renewals: u64::MAX,
        provisional: false,
        slots: vec![slot],
    };
    let mut state = LockState {
        holders: (0..400).map(holder).collect(),
        ..LockState::default()
    };
    for number in 400..MAX_HOLDERS + MAX_WAITERS {
        if (520..1020).contains(&number) {
            let Claim { id, .. } = claim(number);
            let (client, last) = (address(&id).to_owned(), state.waiters[7].clone());
            Arc::make_mut(&mut state.waiters).push(Claim {
                id,
                client: client.into(),
                ..last
            });
        } else {
            state = written(state.acquire(&claim(number), true, NOW));
        }
    }
    // The last holders have no room for their names.
    assert!(state.holders[511].claim.is_anonymous());
    assert_eq!(state.introduce(&claim(511)), Step::Answer(()));
    let ids = state.waiters.iter().map(|claim| claim.id.clone());
    state.probes = ids.map(|id| (id.into(), Probe::Passed(u32::MAX))).collect();
    assert!(stored_bytes(&state) < 250 * 1024);
}

#[tokio::test(start_paused = true)]
async fn a_far_waiter_takes_16_bytes() {
    let (lease, mut sizes) = (SimLease::new(), Vec::new());
    let _held = lease.client("holder").hold(Exclusive).await;
    for number in 0..FEW_WAITERS + 2 {
        let client = lease.client(&format!("w{number}"));
        drop(lease.enqueue(&client, Exclusive).await);
        sizes.push(stored_bytes(&lease.state()));
    }
    assert!(sizes[FEW_WAITERS - 1] - sizes[FEW_WAITERS - 2] > 100);
    assert_eq!(sizes[FEW_WAITERS + 1] - sizes[FEW_WAITERS], 16);
}

#[test]
fn named_and_anonymous_waiters_keep_their_order() {
    let mut state = LockState::default();
    for number in 0..80 {
        let claim = Claim {
            ttl_millis: if number % 7 == 0 { 1000 } else { 2000 },
            ..of_pod(number, if number % 5 == 0 { Exclusive } else { Shared })
        };
        state = written(state.acquire(&claim, true, NOW));
        if state.waiters.len() == FEW_WAITERS + 4 {
            Arc::make_mut(&mut state.waiters).drain(..6);
        }
        stored_bytes(&state);
    }
    assert!(!state.waiters.is_sorted_by_key(Claim::is_anonymous));
}

#[test]
fn anonymous_waiters_are_checked_when_read() {
    let read = |ids: &[&str], ttl: u64| {
        let ids = ids.join(" ");
        let run = json!({"at": 9999, "mode": "shared", "ttlMillis": ttl, "ids": ids});
        serde_json::from_value::<LockState>(json!({"anonymous": [run]})).is_ok()
    };
    assert!(read(&["a"; MAX_WAITERS], 1000) && !read(&["a"; MAX_WAITERS + 1], 1000));
    assert!(!read(&["a"], 0) && !read(&["a", &"b".repeat(64), "c"], 1000));
}

#[tokio::test(start_paused = true)]
async fn far_waiters_are_served_in_order_by_one_write() {
    let lease = SimLease::new();
    let mut held = lease.client("holder").hold(Exclusive).await;
    let mut queue = Vec::new();
    for number in 0..FEW_WAITERS * 2 {
        queue.push(lease.client(&format!("w{number}")).spawn(Exclusive));
        lease.until(|state| state.waiters.len() > number).await;
    }
    queue.remove(FEW_WAITERS + 5).abort();
    lease
        .until(|state| state.waiters.len() == queue.len())
        .await;
    for waiting in queue {
        let (version, began) = (lease.register.now().version, Instant::now());
        held.release().await.unwrap();
        held = waiting.await.unwrap();
        assert_eq!(lease.register.now().version, version + 1);
        assert!(began.elapsed() < Duration::from_millis(50));
    }
    assert!(lease.state().holders[0].claim.is_anonymous());
    sleep(Duration::from_millis(450)).await;
    assert_eq!(lease.state().held_by(), "w63");
    sleep(TTL * 2).await;
    held.release().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn readers_granted_at_once_all_get_their_names() {
    let lease = SimLease::new();
    let held = lease.client("writer").hold(Exclusive).await;
    let readers: Vec<_> = (0..FEW_WAITERS + 16)
        .map(|number| lease.client(&format!("r{number}")).spawn(Shared))
        .collect();
    lease
        .until(|state| state.waiters.len() == readers.len())
        .await;
    held.release().await.unwrap();
    let is_named = |state: &LockState| state.holders.iter().all(|h| !h.claim.is_anonymous());
    assert!(!is_named(&lease.state()));
    lease.until(is_named).await;
    for reader in readers {
        assert!(reader.await.unwrap().valid_for() > TTL * 2 / 5);
    }
}

/// The previous holder claims again at once. Its write must not meet the next release, whether that
/// begins before or after its event.
#[tokio::test(start_paused = true)]
async fn brief_holders_in_a_loop_rarely_conflict() {
    let mut conflicts = Vec::new();
    for work in [0, 2, 4, 6].map(Duration::from_millis) {
        let lease = SimLease::new();
        let clients = (0..4).map(|number| lease.client(&format!("c{number}")));
        let repeat = async |client: Client| {
            for _ in 0..100 {
                let held = client.hold(Exclusive).await;
                sleep(work).await;
                held.release().await.unwrap();
            }
        };
        join_all(clients.map(repeat)).await;
        conflicts.push(lease.conflicts.load(Relaxed));
    }
    assert!(conflicts.iter().all(|count| *count < 60), "{conflicts:?}");
}

/// Clients do not know in their first turn that the others repeat, so their second claims conflict.
/// A whole round later, that says nothing about the claims that are on the way.
#[tokio::test(start_paused = true)]
async fn old_conflicts_do_not_slow_a_long_queue() {
    const CLIENTS: usize = 100;
    let lease = SimLease::new();
    let gate = lease.client("gate").hold(Exclusive).await;
    let ends = Mutex::new(Vec::new());
    let repeat = async |number: usize| {
        let client = lease.client(&format!("c{number}"));
        lease.until(|state| state.waiters.len() >= number).await;
        for _ in 0..5 {
            client.hold(Exclusive).await.release().await.unwrap();
            ends.lock().unwrap().push(Instant::now());
        }
    };
    let open = async {
        lease.until(|state| state.waiters.len() == CLIENTS).await;
        gate.release().await.unwrap();
    };
    tokio::join!(join_all((0..CLIENTS).map(repeat)), open);
    let ends = ends.into_inner().unwrap();
    let round = |number: usize| ends[number * CLIENTS] - ends[(number - 1) * CLIENTS];
    let rounds = [1, 2, 3, 4].map(round);
    assert!(rounds[1] < rounds[3].mul_f64(1.3), "{rounds:?}");
}
