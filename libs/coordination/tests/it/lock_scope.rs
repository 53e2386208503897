//! Tests work that runs in the scope of a lock.

use std::{
    future::pending,
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_coordination::{Clock, Lock, LockError, Mode, Random, Session};
use tokio::time::{Instant, sleep, timeout};

use crate::support::{
    boxed::boxed,
    lease::{SimLease, TTL},
};

#[tokio::test(start_paused = true)]
async fn a_scope_holds_the_lock_until_its_work_ends() {
    let lease = &SimLease::new();
    let work = |token| async move {
        sleep(TTL * 3).await;
        (token, lease.state().held_by())
    };
    let result = lease.client("a").lock.scope(work).await;
    assert_eq!(result, Ok((1, "a".to_owned())));
    assert!(lease.state().is_free());
}

#[tokio::test(start_paused = true)]
async fn a_scope_is_cancelled_before_the_next_holder() {
    let lease = SimLease::new();
    let first = lease.client("a");
    let lock = first.lock.clone();
    let scope = tokio::spawn(async move { lock.scope(|_| pending::<()>()).await });
    lease.until(|state| !state.is_free()).await;
    first.set_online(false);
    let _held = lease.client("b").hold(Mode::Exclusive).await;
    assert!(scope.is_finished());
    assert!(matches!(scope.await, Ok(Err(LockError::Lost { .. }))));
}

#[tokio::test(start_paused = true)]
async fn a_loss_is_reported_a_tenth_of_the_ttl_early() {
    let lease = SimLease::new();
    let client = lease.client("a");
    let held = client.hold(Mode::Exclusive).await;
    client.set_online(false);
    let end = Instant::now() + held.valid_for();
    let reason = timeout(TTL, held.lost()).await.unwrap();
    let early = end.saturating_duration_since(Instant::now());
    assert!(early.abs_diff(TTL / 10) < TTL / 100, "{early:?}: {reason}");
}

#[tokio::test(start_paused = true)]
async fn a_forced_hand_over_cancels_a_scope_at_once() {
    let lease = SimLease::new();
    let held = lease.client("a").hold(Mode::Exclusive).await;
    let (claim, next) = (held.claim().to_owned(), lease.client("b"));
    let scope = tokio::spawn(held.scope(|_| pending::<()>()));
    let _waiting = lease.enqueue(&next, Mode::Exclusive).await;
    lease.until(|state| state.holders[0].renewals == 1).await;
    next.lock.force_release(&claim).await.unwrap();
    sleep(TTL / 100).await;
    assert!(scope.is_finished());
}

/// A clock that moves while timers do not, as when the machine sleeps.
#[derive(Default)]
struct Sleepy(Mutex<Duration>);

impl Clock for Sleepy {
    fn now(&self) -> Duration {
        *self.0.lock().unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn a_scope_takes_no_step_after_a_long_sleep() {
    let clock = Arc::new(Sleepy::default());
    let session = Session::with("a", clock.clone(), Arc::new(Random::from_seed("a")));
    let lock = Lock::new(boxed(SimLease::new().register), session, "n/l", TTL).unwrap();
    let mut continued = false;
    let work = async {
        tokio::spawn(async move { *clock.0.lock().unwrap() = TTL });
        sleep(TTL / 100).await;
        continued = true;
    };
    let result = lock.scope(|_| work).await;
    assert!(matches!(result, Err(LockError::Lost { .. })) && !continued);
}
