//! Tests how long dead holders and dead waiters delay the live ones, in virtual time.

use std::{sync::atomic::Ordering, time::Duration};

use quorate_coordination::{
    LockError,
    Mode::{self, Exclusive, Shared},
    lock::{Foreign, MAX_WAITERS, observer_ttl},
};
use tokio::time::{Instant, sleep};

use crate::support::lease::{SimLease, TTL};

#[track_caller]
fn assert_within(since: Instant, millis: u64) {
    let (took, limit) = (since.elapsed(), Duration::from_millis(millis));
    assert!(took <= observer_ttl(TTL) + limit, "{took:?}");
}

/// Lets a holder die after a renewal, with dead waiters before a live one that arrives at `phase`.
/// Returns the time of the renewal, once the live one holds the lock.
async fn crash(dead: usize, phase: Duration, mode: Mode) -> Instant {
    let lease = SimLease::new();
    let holder = lease.client("holder");
    let _held = holder.hold(mode).await;
    lease.add_dead(dead, mode).await;
    sleep(phase).await;
    let waiting = lease.client("live").spawn(mode);
    let renewed = lease
        .until(|state| state.holders[0].renewal_count() == 2)
        .await;
    holder.set_online(false);
    waiting.await.unwrap();
    assert!(renewed.elapsed() >= observer_ttl(TTL));
    renewed
}

#[tokio::test(start_paused = true)]
async fn fail_over_counts_from_the_last_renewal() {
    for phase in 0..20 {
        assert_within(crash(0, TTL * phase / 60, Exclusive).await, 200);
    }
}

#[tokio::test(start_paused = true)]
async fn dead_waiters_add_no_ttl_to_a_crash() {
    for dead in [1, 8, MAX_WAITERS - 1] {
        assert_within(crash(dead, TTL / 7, Exclusive).await, 500);
    }
    let permits = Mode::Permits { take: 2, of: 3 };
    assert_within(crash(8, TTL / 7, permits).await, 500);
}

#[tokio::test(start_paused = true)]
async fn a_lock_full_of_dead_waiters_recovers() {
    assert_within(crash(MAX_WAITERS, TTL / 7, Exclusive).await, 500);
}

#[tokio::test(start_paused = true)]
async fn a_full_lock_is_reported_after_the_wait() {
    let lease = SimLease::new();
    let _held = lease.client("holder").hold(Exclusive).await;
    lease.add_dead(MAX_WAITERS, Exclusive).await;
    let (late, began) = (lease.client("late"), Instant::now());
    let full = late.lock.acquire(Exclusive, Some(TTL)).await;
    assert!(matches!(full, Err(LockError::Full { .. })) && began.elapsed() >= TTL);
}

#[tokio::test(start_paused = true)]
async fn try_acquire_passes_over_dead_waiters_too() {
    let lease = SimLease::new();
    lease.add_dead(9, Exclusive).await;
    let lock = lease.client("live").lock;
    assert!(lock.try_acquire(Exclusive).await.is_err());
    sleep(TTL * 11 / 10).await;
    lock.try_acquire(Exclusive).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn dead_waiters_cost_one_ttl_after_a_release() {
    for phase in 0..20 {
        let lease = SimLease::new();
        let held = lease.client("holder").hold(Exclusive).await;
        lease.add_dead(3, Exclusive).await;
        let first = lease.enqueue(&lease.client("first"), Exclusive).await;
        // In some phases, the second one learns of the release long before the first one.
        sleep(TTL / 8).await;
        let second = lease.enqueue(&lease.client("second"), Exclusive).await;
        sleep(TTL * phase / 60).await;
        held.release().await.unwrap();
        let released = Instant::now();
        let held = first.await.unwrap();
        assert_within(released, 500);
        // The dead cost nothing a second time, and the last holder removes them.
        let passed = Instant::now();
        held.release().await.unwrap();
        let _held = second.await.unwrap();
        assert!(passed.elapsed() < TTL / 100);
        let removed = lease.until(|state| state.waiters.is_empty()).await;
        assert!(removed - passed > TTL && lease.state().probes.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_waiter_is_passed_over_and_keeps_its_place() {
    let lease = SimLease::new();
    lease.add_dead(1, Exclusive).await;
    let slow = lease.client("slow");
    let first = lease.enqueue(&slow, Exclusive).await;
    let second = lease.enqueue(&lease.client("second"), Exclusive).await;
    let _third = lease.enqueue(&lease.client("third"), Exclusive).await;
    let claim = lease.state().waiters[0].id.clone();
    slow.set_online(false);
    let held = second.await.unwrap();
    sleep(TTL * 9 / 10).await;
    assert!(lease.state().is_passed_over(&claim));
    slow.set_online(true);
    sleep(TTL * 2).await;
    held.release().await.unwrap();
    assert_eq!(first.await.unwrap().claim(), claim);
}

#[tokio::test(start_paused = true)]
async fn only_a_live_writer_keeps_readers_waiting() {
    let lease = SimLease::new();
    let _held = lease.client("holder").hold(Shared).await;
    let writer = lease.client("writer");
    let _writing = lease.enqueue(&writer, Exclusive).await;
    lease.add_dead(8, Exclusive).await;
    let reading = lease.enqueue(&lease.client("reader"), Shared).await;
    sleep(TTL * 5).await;
    assert_eq!(lease.state().waiters.len(), 10);
    writer.set_online(false);
    let died = Instant::now();
    reading.await.unwrap();
    assert_within(died + TTL, 1000);
}

#[tokio::test(start_paused = true)]
async fn a_foreign_release_reaches_the_first_live_waiter() {
    let lease = SimLease::new();
    lease.add_dead(4, Exclusive).await;
    let waiting = lease.enqueue(&lease.client("live"), Exclusive).await;
    // client-go keeps the label as it is.
    let foreign = Some(Foreign {
        identity: "go".to_owned(),
        ttl: TTL * 9,
        renewed: None,
    });
    lease
        .change(|state| (state.holders, state.foreign) = (Vec::new(), foreign))
        .await;
    sleep(TTL * 11 / 10).await;
    lease.change(|state| state.foreign = None).await;
    let released = Instant::now();
    waiting.await.unwrap();
    assert!(released.elapsed() < Duration::from_millis(500));
}

#[tokio::test(start_paused = true)]
async fn a_hand_over_is_one_write_after_any_wait() {
    for phase in 0..20 {
        let lease = SimLease::new();
        let held = lease.client("holder").hold(Exclusive).await;
        let first = lease.enqueue(&lease.client("first"), Exclusive).await;
        let _second = lease.enqueue(&lease.client("second"), Exclusive).await;
        sleep(TTL * 41 / 40 + TTL * phase / 95).await;
        let reads = lease.reads.load(Ordering::Relaxed);
        held.release().await.unwrap();
        let held = first.await.unwrap();
        assert_eq!(lease.state().holders[0].renewals, 0);
        assert_eq!(lease.reads.load(Ordering::Relaxed), reads);
        // The grant is provisional, and its holder knows.
        assert!(held.valid_for() < TTL * 3 / 4);
        for _ in 0..100 {
            sleep(TTL / 100).await;
            assert!(held.valid_for() > TTL * 2 / 5);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_failing_repair_ends_with_the_time_to_wait() {
    let lease = SimLease::new();
    lease.add_dead(1, Exclusive).await;
    let (client, began, limit) = (lease.client("live"), Instant::now(), TTL * 11 / 10);
    let cut = async {
        // After its last read, and before the holder expires.
        sleep(TTL * 103 / 100).await;
        client.set_online(false);
    };
    let (busy, ()) = tokio::join!(client.lock.acquire(Exclusive, Some(limit)), cut);
    assert!(matches!(busy, Err(LockError::Busy { .. })));
    assert!(began.elapsed() <= limit + Duration::from_secs(4));
}

#[tokio::test(start_paused = true)]
async fn a_new_client_passes_the_dead_with_any_wait() {
    for wait in [0, 1, 30, 100, 200, 1000] {
        for dead in [1, 9, MAX_WAITERS] {
            let lease = SimLease::new();
            lease.add_dead(dead + 1, Exclusive).await;
            let (holder, _) = lease.state().heartbeats().next().unwrap();
            lease.client("operator").lock.steal(&holder).await.unwrap();
            let (lock, began) = (lease.client("new").lock, Instant::now());
            let held = lock.acquire(Exclusive, Some(Duration::from_millis(wait)));
            assert!(held.await.is_ok(), "{dead} dead, {wait} ms");
            assert!(began.elapsed() < Duration::from_millis(600));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_holder_removes_the_dead_that_block_others() {
    let permits = |take| Mode::Permits { take, of: 3 };
    for (small, large) in [(Shared, Exclusive), (permits(1), permits(3))] {
        let lease = SimLease::new();
        let _held = lease.client("holder").hold(small).await;
        lease.add_dead(8, large).await;
        assert!(lease.client("early").lock.try_acquire(small).await.is_err());
        sleep(TTL * 5 / 2).await;
        lease.client("late").lock.try_acquire(small).await.unwrap();
    }
}
