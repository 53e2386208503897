//! Tests the renewals of many holders, in virtual time.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use futures::future::join_all;
use quorate_coordination::{
    Held, LockState, Mode,
    lock::{FEW_HOLDERS, FEW_WAITERS, holder_ttl, observer_ttl},
};
use tokio::time::{Instant, sleep};

use crate::support::{
    boxed::Boxed,
    lease::{Client, SimLease, TTL},
};

type Crowd = Vec<(Client, Held<Boxed<LockState>>)>;

async fn crowd(lease: &SimLease, count: usize, mode: Mode) -> Crowd {
    let mut crowd = Vec::new();
    for number in 0..count {
        let client = lease.client(&format!("holder-{number}"));
        let held = client.hold(mode).await;
        crowd.push((client, held));
    }
    sleep(TTL).await;
    crowd
}

/// Lets two TTLs pass, and returns the writes to the lock and their conflicts. All the while, each
/// holder has time to end its work, and client-go would not take the Lease before that.
async fn keep(lease: &SimLease, crowd: &Crowd) -> (u64, usize) {
    let before = (lease.register.now().version, lease.conflicts.load(Relaxed));
    let (mut renew_time, mut changed) = (None, Instant::now());
    for _ in 0..200 {
        sleep(TTL / 100).await;
        if std::mem::replace(&mut renew_time, lease.state().renewed) != renew_time {
            changed = Instant::now();
        }
        for (_, held) in crowd {
            let valid = held.valid_for();
            assert!(valid > TTL * 42 / 100, "{valid:?}");
            assert!(changed.elapsed() + valid <= holder_ttl(TTL));
        }
    }
    let writes = lease.register.now().version - before.0;
    (writes, lease.conflicts.load(Relaxed) - before.1)
}

fn take_relay(lease: &SimLease, crowd: &mut Crowd) -> (Client, Held<Boxed<LockState>>) {
    let relay = lease.state().relay.unwrap();
    let index = crowd.iter().position(|(_, held)| held.claim() == relay);
    crowd.remove(index.unwrap())
}

#[tokio::test(start_paused = true)]
async fn renewals_of_many_holders_do_not_conflict() {
    const COUNT: u32 = 48;
    let (lease, mode) = (SimLease::new(), Mode::Permits { take: 1, of: COUNT });
    let crowd = crowd(&lease, COUNT as usize, mode).await;
    for number in 0..COUNT {
        let client = lease.client(&format!("waiter-{number}"));
        let _waiting = lease.enqueue(&client, mode).await;
    }
    sleep(TTL / 3).await;
    let (writes, conflicts) = keep(&lease, &crowd).await;
    println!("{writes} writes, {conflicts} conflicts");
    assert!(writes <= 22 && conflicts == 0);
}

#[tokio::test(start_paused = true)]
async fn far_waiters_read_only_while_no_relay_writes() {
    let (lease, mode) = (SimLease::new(), Mode::Permits { take: 1, of: 12 });
    let crowd = crowd(&lease, 12, mode).await;
    lease.add_dead(FEW_WAITERS, mode).await;
    let waiting = lease.enqueue(&lease.client("far"), mode).await;
    sleep(TTL).await;
    let reads = lease.reads.load(Relaxed);
    keep(&lease, &crowd).await;
    assert_eq!(lease.reads.load(Relaxed), reads);
    let died = Instant::now();
    for (holder, _) in &crowd {
        holder.set_online(false);
    }
    sleep(TTL / 3).await;
    assert_eq!(lease.reads.load(Relaxed), reads, "the relay may be late");
    sleep(TTL / 2).await;
    assert!(lease.reads.load(Relaxed) > reads);
    waiting.await.unwrap();
    assert!(died.elapsed() < observer_ttl(TTL) + Duration::from_millis(500));
}

#[tokio::test(start_paused = true)]
async fn far_waiters_read_on_time_after_a_release() {
    let (lease, mode) = (SimLease::new(), Mode::Permits { take: 1, of: 12 });
    let crowd = crowd(&lease, 12, mode).await;
    lease.add_dead(2 * FEW_WAITERS, mode).await;
    let waiting = lease.enqueue(&lease.client("far"), mode).await;
    sleep(TTL).await;
    let renewed = lease.state().renewed;
    lease.until(|state| state.renewed != renewed).await;
    for (_, held) in crowd {
        held.release().await.unwrap();
    }
    let released = Instant::now();
    waiting.await.unwrap();
    assert!(released.elapsed() < observer_ttl(TTL) + Duration::from_millis(500));
}

#[tokio::test(start_paused = true)]
async fn only_deputies_try_to_replace_a_late_relay() {
    let lease = SimLease::new();
    let crowd = crowd(&lease, 128, Mode::Shared).await;
    let renewed = lease.state().renewed;
    lease.until(|state| state.renewed != renewed).await;
    let before = lease.lists.load(Relaxed);
    lease.lists_hang.store(true, Relaxed);
    sleep(TTL * 28 / 100).await;
    let lists = lease.lists.load(Relaxed) - before;
    assert!((2..16).contains(&lists), "{lists}");
    lease.lists_hang.store(false, Relaxed);
    sleep(TTL).await;
    assert!(crowd.iter().all(|(_, held)| !held.valid_for().is_zero()));
}

#[tokio::test(start_paused = true)]
async fn holders_renew_by_themselves_without_mailboxes() {
    let lease = SimLease::new();
    let crowd = crowd(&lease, 24, Mode::Shared).await;
    lease.forbids_mailboxes.store(true, Relaxed);
    let (writes, conflicts) = keep(&lease, &crowd).await;
    assert!(writes >= 24 * 6 && conflicts > 0, "{writes}, {conflicts}");
}

#[tokio::test(start_paused = true)]
async fn few_holders_need_no_mailboxes() {
    let lease = SimLease::new();
    let _crowd = crowd(&lease, FEW_HOLDERS, Mode::Shared).await;
    assert!(lease.mailboxes.lock().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_relay_that_releases_or_dies_is_replaced() {
    let lease = SimLease::new();
    let mut crowd = crowd(&lease, 16, Mode::Shared).await;
    take_relay(&lease, &mut crowd).1.release().await.unwrap();
    assert!(keep(&lease, &crowd).await.0 <= 22);
    let (relay, _held) = take_relay(&lease, &mut crowd);
    relay.set_online(false);
    assert!(keep(&lease, &crowd).await.0 <= 22);
}

#[tokio::test(start_paused = true)]
async fn a_relay_does_not_keep_a_dead_holder_alive() {
    let (lease, mode) = (SimLease::new(), Mode::Permits { take: 1, of: 12 });
    let mut crowd = crowd(&lease, 12, mode).await;
    let _relay = take_relay(&lease, &mut crowd);
    let waiting = lease.enqueue(&lease.client("next"), mode).await;
    let ((dead, held), died) = (&crowd[0], Instant::now());
    dead.set_online(false);
    assert_eq!(waiting.await.unwrap().slots(), held.slots());
    assert!(held.valid_for().is_zero());
    assert!(died.elapsed() < TTL / 8 + observer_ttl(TTL) + Duration::from_millis(200));
}

#[tokio::test(start_paused = true)]
async fn a_hanging_list_leaves_time_to_renew() {
    let lease = SimLease::new();
    let crowd = crowd(&lease, 12, Mode::Shared).await;
    lease.lists_hang.store(true, Relaxed);
    keep(&lease, &crowd).await;
}

#[tokio::test(start_paused = true)]
async fn a_small_crowd_does_not_wait_long_for_a_list() {
    let lease = SimLease::new();
    let crowd = crowd(&lease, 24, Mode::Shared).await;
    lease.lists_hang.store(true, Relaxed);
    for _ in 0..200 {
        sleep(TTL / 100).await;
        let valid = crowd.iter().map(|(_, held)| held.valid_for()).min();
        // `lock run` ends its command at this time.
        assert!(valid > Some(TTL * 30 / 100), "{valid:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_relay_removes_dead_holders_without_a_waiter() {
    let lease = SimLease::new();
    let crowd = crowd(&lease, 12, Mode::Shared).await;
    lease.add_dead(40, Mode::Shared).await;
    sleep(TTL * 2 / 3).await;
    assert_eq!(lease.state().holders.len(), 52);
    keep(&lease, &crowd).await;
    assert_eq!(lease.state().holders.len(), 12);
}

#[tokio::test(start_paused = true)]
async fn readers_granted_late_renew_by_the_relay() {
    let lease = SimLease::new();
    let _crowd = crowd(&lease, 12, Mode::Shared).await;
    let writer = lease.client("writer");
    let writing = lease.enqueue(&writer, Mode::Exclusive).await;
    let mut readers = Vec::new();
    for number in 0..128 {
        let reader = lease.client(&format!("reader-{number}"));
        readers.push(lease.enqueue(&reader, Mode::Shared).await);
    }
    sleep(TTL).await;
    let (before, granted) = (lease.conflicts.load(Relaxed), Instant::now());
    writing.abort();
    let readers = join_all(readers).await;
    assert!(granted.elapsed() < TTL / 4);
    let conflicts = lease.conflicts.load(Relaxed) - before;
    assert!(conflicts < 128, "{conflicts}");
    assert_eq!(lease.state().holders.len(), 12 + readers.len());
}

#[tokio::test(start_paused = true)]
async fn late_readers_without_a_relay_choose_one() {
    let lease = SimLease::new();
    let crowd = crowd(&lease, 12, Mode::Shared).await;
    let writer = lease.client("writer");
    let writing = lease.enqueue(&writer, Mode::Exclusive).await;
    let mut readers = Vec::new();
    for number in 0..128 {
        let reader = lease.client(&format!("reader-{number}"));
        readers.push(lease.enqueue(&reader, Mode::Shared).await);
    }
    sleep(TTL).await;
    for (_, held) in crowd {
        held.release().await.unwrap();
    }
    let held = writing.await.unwrap();
    let (before, granted) = (lease.conflicts.load(Relaxed), Instant::now());
    held.release().await.unwrap();
    let readers = join_all(readers).await;
    assert!(granted.elapsed() < TTL / 4);
    let conflicts = lease.conflicts.load(Relaxed) - before;
    assert!(conflicts < 128, "{conflicts}");
    let state = lease.state();
    assert!(state.relay.is_some() && state.holders.len() == readers.len());
}

#[tokio::test(start_paused = true)]
async fn a_forged_renewal_does_not_extend_a_validity() {
    for step in [1, 1 << 32] {
        let lease = SimLease::new();
        let mut crowd = crowd(&lease, 12, Mode::Shared).await;
        let _relay = take_relay(&lease, &mut crowd);
        let held = &crowd[0].1;
        let shown = |state: &LockState| state.holder(held.claim()).unwrap().renewals;
        let before = shown(&lease.state());
        lease.until(|state| shown(state) > before).await;
        // A relay copies a guess of the next number, before the holder posts that renewal.
        let forge = |state: &mut LockState| {
            let own = state
                .holders
                .iter_mut()
                .find(|h| h.claim.id == held.claim());
            own.unwrap().renewals += step;
        };
        lease.change(forge).await;
        let (mut heartbeat, mut changed) = (0, Instant::now());
        for _ in 0..100 {
            if std::mem::replace(&mut heartbeat, shown(&lease.state())) != heartbeat {
                changed = Instant::now();
            }
            assert!(held.valid_for() <= holder_ttl(TTL).saturating_sub(changed.elapsed()));
            sleep(TTL / 100).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_grant_does_not_trust_a_forged_renewal() {
    let lease = SimLease::new();
    let held = lease.client("writer").hold(Mode::Exclusive).await;
    let slow = lease.client("slow");
    let waiting = lease.enqueue(&slow, Mode::Shared).await;
    slow.set_online(false);
    sleep(TTL).await;
    held.release().await.unwrap();
    let claim = lease.state().holders[0].claim.id.clone();
    lease
        .change(|state| state.holders[0].renewals = u64::MAX)
        .await;
    sleep(TTL / 2).await;
    slow.set_online(true);
    assert_ne!(waiting.await.unwrap().claim(), claim);
}
